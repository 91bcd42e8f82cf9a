//! `highwater compare`: runs the same load with several settings and recipes, and compares the
//! results in one report.

use crate::cli::CompareArgs;
use anyhow::Result;
use campaigns::comparison::layout::Layout;
use campaigns::comparison::{self, Runs, overview, year};
use campaigns::plans;
use console::{Interrupt, ProgressMode, Refused, note};
use plan::{Override, shipped};
use reports::facts::RunInfo;
use runner::environment;
use running_time::wall_ms;
use std::collections::BTreeSet;
use std::io::Write;
use std::process::ExitCode;
use store::Store;
use targets::local::isolation;

pub fn compare(args: CompareArgs, quiet: bool) -> Result<ExitCode> {
    let name = args.plan.clone().unwrap_or_else(|| shipped::DEFAULT_COMPARISON.to_string());
    // The overrides of `--quick` come first, so the user's cluster and `--set` take precedence.
    let quick = shipped::QUICK_COMPARISON.iter().filter(|_| args.quick);
    let mut overrides =
        Vec::from_iter(quick.map(|(key, text)| Override::parse(key, text).by_option("--quick")));
    overrides.extend(args.options.overrides()?);
    let found = plans::load_to_run(&name, &overrides)?;
    let (whole, cells) = (&found.loaded.plan, &found.loaded.cells);
    if cells.is_empty() {
        let sets: String = args.options.set.words().map(|word| format!(" {word}")).collect();
        let no_matrix =
            if sets.is_empty() { "has no [matrix]" } else { "has no [matrix] left after --set" };
        return Err(Refused::usage(format!(
            "{name} {no_matrix}, so there is nothing to compare; run it once with `highwater run \
             {name}{sets}`, or choose a plan from `highwater list plans`"
        ))
        .into());
    }
    let layout = Layout { jobs: args.jobs, ..Layout::for_plan(&found.loaded) };
    let assumptions = args.year.as_deref().map(year::assumptions::read).transpose()?;
    for failure in assumptions.iter().flat_map(|year| &year.failures).filter(|_| !quiet) {
        if let Some(why) = year::unmeasured(failure, &layout.columns) {
            note!("note     {}: {why}", failure.name);
        }
    }
    if args.dry_run {
        writeln!(console::terminal::stdout(), "{}", overview(&layout, args.trials))?;
        return Ok(ExitCode::SUCCESS);
    }
    let browser = args.output.browser();
    let progress = args.output.progress.unless(quiet);
    if progress != ProgressMode::None {
        note!("{}", overview(&layout, args.trials));
    }
    args.options.fetch_kafka(progress)?;
    cells.iter().try_for_each(|cell| runner::fetch(&cell.plan, progress))?;
    // Without root, a process can enter new namespaces only while it has a single thread. If that
    // fails, the runs that need them report the error.
    let mut entered = BTreeSet::new();
    for cell in cells {
        if entered.insert(cell.plan.needs()) {
            let _ = isolation::enter(&cell.plan);
        }
    }
    let interrupt = &Interrupt::install()?;
    let (seed, started_wall_ms) = (args.seed.unwrap_or_else(plans::drawn_seed), wall_ms());
    let outer = args.output.store();
    let directory = &outer.create_run(&whole.name, seed, started_wall_ms)?;
    directory.write("plan.toml", found.text.as_bytes())?;
    let info = RunInfo {
        plan: whole.name.clone(),
        target: whole.target.title(whole.target.kind.as_str()),
        seed,
        started_wall_ms,
        again: repeat_command(&args, &name, seed),
        directory: directory.path().display().to_string(),
        versions: environment::versions(),
        machine: environment::machine(),
        workload: whole.workload.name.as_str().to_string(),
        ..RunInfo::default()
    };
    let store = &Store::at(directory.file("cells")).inside(&outer);
    let runs = Runs {
        layout: &layout,
        text: &found.text,
        directory,
        store,
        assumptions,
        progress,
        interrupt,
    };
    let (comparison, exit) = runs.execute(comparison::planned(&layout, info, args.trials))?;
    args.output.print(&comparison, &reports::compare::text(&comparison))?;
    browser.show(&directory.file("report.html"));
    Ok(exit.into())
}

fn repeat_command(args: &CompareArgs, name: &str, seed: u64) -> String {
    let plan = if args.quick { "--quick".to_string() } else { plans::quoted(name) };
    let mut words = vec!["highwater compare".to_string(), plan];
    words.extend(args.options.words());
    words.extend(args.year.iter().map(|file| plans::option("--year", file)));
    words.extend(args.jobs.map(|jobs| format!("--jobs {jobs}")));
    words.push(format!("--trials {} --seed {seed}", args.trials));
    words.join(" ")
}
