//! `highwater watch`.

use crate::cli::{TargetArgs, WatchArgs};
use crate::overrides;
use anyhow::Result;
use campaigns::plans;
use console::{Exit, Interrupt, ProgressMode, Refused, note};
use runner::Request;
use runner::watch::{Exporter, Watch};
use std::io::Write;
use std::process::ExitCode;
use store::Store;

pub fn watch(args: WatchArgs, quiet: bool) -> Result<ExitCode> {
    let WatchArgs { bootstrap, cluster, command_config, application, set, command, .. } = args;
    let target = TargetArgs { bootstrap, cluster, command_config, ..TargetArgs::default() };
    let limit = args.limit.map(|limit| plan::Millis(limit.as_millis() as u64).to_string());
    let mut overrides = overrides::of(&target, &application, &set)?;
    overrides.extend(limit.clone().map(|limit| ("time.run".into(), limit)));
    let found = plans::load_to_watch(&overrides)?;

    let mut words = overrides::words(&target, &application, &set);
    words.extend(limit.map(|limit| plans::option("--for", &limit)));
    // Its arguments may be secrets.
    words.extend(command.first().map(|_| "-- COMMAND".into()));
    // A bar has no known end, and would overwrite the output of the command.
    let progress = ProgressMode::Lines.unless(quiet);
    runner::fetch(&found.loaded.plan, progress)?;
    let exporter = args.metrics.as_deref().map(serve).transpose()?;
    let watch = Watch { command, exporter, ..Watch::default() };
    let request = Request {
        plan: &found.loaded.plan,
        text: &found.text,
        seed: plans::drawn_seed(),
        store: &Store::at(&args.store.out),
        progress,
        keep_data: args.keep_data,
        again: format!("highwater watch {}", words.join(" ")),
        interrupt: &Interrupt::install()?,
        namespaces: None,
        explore: None,
        allows_repeated_failures: false,
    };
    let finished = runner::watch(request, &watch)?;
    let printed = match args.json {
        true => serde_json::to_string_pretty(&finished.facts.verdict_json())? + "\n",
        false => reports::text::run(&finished.facts),
    };
    write!(console::terminal::stdout_unless(args.json), "{printed}")?;
    let exit = super::run::exit_of(&finished, args.fail_on);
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
