//! `highwater watch`: runs the load without faults on a running cluster, while others act on it.

use crate::cli::WatchArgs;
use crate::plan_options::PlanOptions;
use anyhow::Result;
use campaigns::plans;
use console::{Exit, Interrupt, ProgressMode, Refused, note};
use runner::Request;
use runner::watch::{Exporter, Watch};
use std::process::ExitCode;

pub fn watch(args: WatchArgs, quiet: bool) -> Result<ExitCode> {
    let WatchArgs { set, cluster, application, command, .. } = args;
    let options = PlanOptions { set, cluster, application, ..PlanOptions::default() };
    let mut overrides = options.overrides()?;
    overrides.extend(args.time.map(super::run::time_override));
    let found = plans::load_to_watch(&overrides)?;
    let browser = args.output.browser();

    let mut words = options.words();
    words.extend(args.time.map(|time| format!("--time {time}")));
    // The command that repeats the watch leaves out the user's, whose arguments may be secrets.
    words.extend((!command.is_empty()).then(|| "-- COMMAND".to_string()));
    // A bar has no known end, and would overwrite the output of the command.
    let progress = ProgressMode::Lines.unless(quiet || args.output.progress == ProgressMode::None);
    runner::fetch(&found.loaded.plan, progress)?;
    let exporter = args.metrics.as_deref().map(serve).transpose()?;
    let watch = Watch { command, exporter, ..Watch::default() };
    let request = Request {
        plan: &found.loaded.plan,
        text: &found.text,
        seed: plans::drawn_seed(),
        store: &args.output.store(),
        progress,
        keep_data: args.keep_data,
        again: format!("highwater watch {}", words.join(" ")),
        interrupt: &Interrupt::install()?,
        namespaces: None,
        explore: None,
        allows_repeated_failures: false,
    };
    let finished = runner::watch(request, &watch)?;
    args.output.print(&finished.facts.verdict_json(), &reports::text::run(&finished.facts))?;
    browser.show(&finished.run.file("report.html"));
    let exit = super::run::exit_of(&finished, args.fail_on);
    // If the user's command has failed, a watch in which nothing else went wrong does not pass.
    match watch.failure.get() {
        Some(why) if finished.exit == Exit::Held && exit != Exit::Broken => {
            Err(Refused::could_not_run(why).into())
        }
        _ => Ok(exit.into()),
    }
}

fn serve(address: &str) -> Result<Exporter, Refused> {
    let exporter = Exporter::start(address).map_err(|error| {
        Refused::could_not_run(format!("--metrics {address}: {error}; name a free HOST:PORT"))
    })?;
    note!("metrics: http://{}/metrics", exporter.address);
    Ok(exporter)
}
