//! `highwater run`.

use crate::cli::{FailRunOn, RunArgs};
use anyhow::Result;
use campaigns::plans;
use console::{Exit, Interrupt, Refused, note};
use metadata::defect::Defect;
use model::verdict::VerdictKind;
use plan::{Millis, Override, Schedule, TargetKind, shipped};
use runner::{Finished, Request};
use std::io::Write;
use std::process::ExitCode;
use targets::external;
use targets::local::isolation;

pub fn run(args: RunArgs, quiet: bool) -> Result<ExitCode> {
    run_repeated_by(&args, quiet, |seed| repeat_command(&args, seed))
}

/// Loads the plan and runs it. `again` returns the command that repeats the run with a given seed.
pub(super) fn run_repeated_by(
    args: &RunArgs,
    quiet: bool,
    again: impl Fn(u64) -> String,
) -> Result<ExitCode> {
    let mut overrides = args.options.overrides()?;
    overrides.extend(args.time.map(time_override));
    let name = match (&args.plan, &args.defect) {
        (Some(plan), _) => plan.clone(),
        (None, Some(defect)) => {
            let plan = plan_of_defect(defect)?;
            if shipped::plan_for_defect(defect).is_none() && !quiet {
                note!("note: no shipped plan provokes {defect}; running {plan} with it");
            }
            plan.to_string()
        }
        (None, None) => shipped::DEFAULT_PLAN.to_string(),
    };
    let found = plans::load_to_run(&name, &overrides)?;
    let mut plan = found.loaded.plan;
    plans::is_one(&plan, &name, "run")?;
    if let Some(defect) = &args.defect {
        require_known_defect(defect)?;
        if plan.target.kind != TargetKind::Bundled {
            let message = "--defect applies to the bundled broker only; remove it or the option \
                           that selects another target";
            return Err(Refused::usage(message.to_string()).into());
        }
        if !plan.target.defects.contains(defect) {
            plan.target.defects.push(defect.clone());
        }
    } else if args.plan.is_some()
        && shipped::plan(&name).is_some_and(|shipped| shipped.defect.is_some())
        && !quiet
    {
        note!("note: {name} provokes a seeded defect, which is off; enable it with --defect");
    }
    plan.target.defects.iter().try_for_each(|name| require_known_defect(name))?;
    let seed = args.seed.unwrap_or_else(plans::drawn_seed);
    if args.dry_run {
        dry_run(&plan, seed, args)?;
        return Ok(ExitCode::SUCCESS);
    }
    let browser = args.output.browser();
    args.options.fetch_kafka(args.output.progress.unless(quiet))?;
    runner::fetch(&plan, args.output.progress.unless(quiet))?;
    let store = args.output.store();
    // Namespaces must be entered before the process has a second thread.
    let namespaces = isolation::enter(&plan)?;
    let interrupt = Interrupt::install()?;
    let finished = runner::run(Request {
        plan: &plan,
        text: &found.text,
        seed,
        store: &store,
        progress: args.output.progress.unless(quiet),
        keep_data: args.keep_data,
        again: again(seed),
        interrupt: &interrupt,
        namespaces,
        explore: None,
        allows_repeated_failures: false,
    })?;
    let mut text = reports::text::run(&finished.facts);
    if let Some(defect) = &args.defect
        && let Some(hint) = hint_if_missed(defect, &name, finished.facts.verdict.verdict)
    {
        text += &format!("{hint}\n");
    }
    args.output.print(&finished.facts.verdict_json(), &text)?;
    browser.show(&finished.run.file("report.html"));
    Ok(exit_of(&finished, args.fail_on).into())
}

/// Prints the plan, and as comments what a run would do.
fn dry_run(plan: &plan::Plan, seed: u64, args: &RunArgs) -> Result<()> {
    let warnings = targets::mirror::check_properties(plan)?;
    let mut out = secrets::stdout();
    write!(out, "{}\n{}", plan.to_toml(), commented(&schedules(plan, seed)))?;
    for item in &plan.application.not_checked {
        writeln!(out, "# not checked: {item}")?;
    }
    for warning in warnings {
        writeln!(out, "# warning: {warning}")?;
    }
    for (cluster, site) in
        plan.clusters().filter(|(_, site)| site.target.kind == TargetKind::External)
    {
        if plan.mirror.is_some() {
            writeln!(out, "# cluster {}:", cluster.as_str())?;
        }
        write!(out, "{}", commented(&external::reach(site)?))?;
        if let Some(mirror) = &plan.mirror {
            write!(out, "{}", commented(&external::reach_of_mirror(mirror, site)))?;
        }
    }
    write!(out, "{}", commented(&about_driver(plan, args)?))?;
    Ok(())
}

/// What `--time` changes in a plan.
pub(super) fn time_override(time: Millis) -> Override {
    Override::new("time.run", time.to_string()).by_option(format!("--time {time}"))
}

/// The exit code of the verdict, the objectives and `--fail-on` together.
pub(super) fn exit_of(finished: &Finished, fail_on: Option<FailRunOn>) -> Exit {
    if fail_on == Some(FailRunOn::Loss) && finished.facts.acknowledged_lost() > 0 {
        return Exit::Broken;
    }
    finished.exit.worst(Exit::for_objectives(&finished.facts.verdict.objectives))
}

/// The fault schedule of each cluster.
fn schedules(plan: &plan::Plan, seed: u64) -> String {
    let describe = |(cluster, own): (plan::ClusterName, &plan::Plan)| {
        let name = plan.mirror.as_ref().map(|_| format!(" for {}", cluster.as_str()));
        let mut schedule = Schedule::new(own, cluster.seed(seed)).to_string();
        if let Some(drill) = own.mirror.as_ref().and_then(|mirror| mirror.drill) {
            schedule += &format!("{:>9.3} s       the failover drill\n", drill.at.0 as f64 / 1e3);
        } else if schedule.is_empty() {
            schedule += "    no fault\n";
        }
        format!("the fault schedule of seed {seed}{}\n{schedule}", name.unwrap_or_default())
    };
    plan.clusters().map(describe).collect()
}

/// Says whether the client's driver accepts the workload. A dry run starts nothing on other
/// machines and fetches no brokers, so a driver that needs either is not checked.
fn about_driver(plan: &plan::Plan, args: &RunArgs) -> Result<String> {
    let client = &plan.workload.client;
    Ok(if client.is_built_in() {
        String::new()
    } else if plan.target.launch.is_empty() && args.options.software.kafka.version.is_none() {
        let library = runner::rehearsal::check_client(plan, &args.output.store())?;
        format!("client: {library} accepts this workload")
    } else {
        format!(
            "not checked: the driver of {client}; `highwater doctor` with these options starts it"
        )
    })
}

/// A text as comments, so that the output is a valid plan.
fn commented(text: &str) -> String {
    text.lines().map(|line| format!("# {line}\n")).collect()
}

pub(super) fn require_known_defect(name: &str) -> Result<()> {
    if Defect::all().iter().any(|defect| defect.name() == name) {
        return Ok(());
    }
    let known = Defect::all().iter().map(|defect| defect.name());
    Err(Refused::usage(plans::unknown("defect", name, known, "highwater list defects")).into())
}

/// What to run instead of `plan`, which did not detect the defect. `None`: it did, or no better
/// plan is known.
fn hint_if_missed(defect: &str, plan: &str, verdict: VerdictKind) -> Option<String> {
    let has_better = shipped::plan_for_defect(defect).is_some_and(|better| better.name != plan);
    (has_better && verdict != VerdictKind::Broken).then(|| {
        format!(
            "The seeded defect was not detected: this plan does not provoke it; \
             `highwater run --defect {defect}` uses the plan that does."
        )
    })
}

/// The shipped plan that provokes the defect; without one the default plan, which may not detect
/// it.
fn plan_of_defect(defect: &str) -> Result<&'static str> {
    require_known_defect(defect)?;
    Ok(shipped::plan_for_defect(defect).map_or(shipped::DEFAULT_PLAN, |plan| plan.name))
}

/// The command that repeats the fault schedule.
fn repeat_command(args: &RunArgs, seed: u64) -> String {
    let mut words = vec!["highwater".to_string(), "run".to_string()];
    words.extend(args.plan.as_deref().map(plans::quoted));
    if let Some(defect) = &args.defect {
        words.push(format!("--defect {defect}"));
    }
    words.extend(args.options.words());
    words.extend(args.time.map(|time| format!("--time {time}")));
    words.push(format!("--seed {seed}"));
    words.join(" ")
}

#[cfg(test)]
mod tests {
    use super::{hint_if_missed, plan_of_defect};
    use metadata::defect::Defect;
    use model::verdict::VerdictKind;
    use plan::shipped;

    #[test]
    fn every_defect_has_a_plan() {
        for defect in Defect::all() {
            let name = plan_of_defect(defect.name()).expect("a known defect");
            let own = shipped::plan(name).expect("it is shipped").defect;
            assert!(own == Some(defect.name()) || name == shipped::DEFAULT_PLAN, "{name}");
        }
        assert_eq!(plan_of_defect("ack-before-isr").expect("known"), "defect-ack-before-isr");
        assert_eq!(plan_of_defect("unsynced-vote").expect("known"), shipped::DEFAULT_PLAN);
        assert!(plan_of_defect("rot").is_err());
    }

    #[test]
    fn a_plan_that_does_not_detect_the_defect_refers_to_the_one_that_does() {
        let hint = hint_if_missed("ack-before-isr", "smoke", VerdictKind::Held).expect("a hint");
        assert!(hint.contains("`highwater run --defect ack-before-isr`"), "{hint}");
        assert_eq!(hint_if_missed("ack-before-isr", "smoke", VerdictKind::Broken), None);
        let own = hint_if_missed("ack-before-isr", "defect-ack-before-isr", VerdictKind::Held);
        assert_eq!(own, None);
        assert_eq!(hint_if_missed("unsynced-vote", "smoke", VerdictKind::Held), None);
    }
}
