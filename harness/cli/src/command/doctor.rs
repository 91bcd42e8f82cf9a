//! `highwater doctor`: what this machine supports, and what interrupted runs have left behind.

mod cluster;

use crate::cli::DoctorArgs;
use anyhow::{Context, Result};
use console::{Exit, ProgressMode, Refused};
use inject::undo;
use plan::fault::{FaultName, Needs};
use serde::Serialize;
use serde_json::json;
use std::collections::BTreeMap;
use std::io::Write;
use std::path::Path;
use std::process::ExitCode;
use store::Store;
use store::quarantine::Quarantine;
use suite::workloads::streams;
use targets::local::isolation;
use targets::software::Software;
use targets::software::kafka::Kafka;

/// Width of the first column in bytes; a longer text has its explanation on the next line.
const COLUMN_BYTES: usize = 34;

pub fn doctor(args: &DoctorArgs, quiet: bool) -> Result<ExitCode> {
    if args.try_packet_filter {
        let Err(error) = inject::machine::net::try_packet_filter() else {
            return Ok(ExitCode::SUCCESS);
        };
        writeln!(secrets::stdout(), "{error}")?;
        return Ok(Exit::CouldNotRun.into());
    }
    let store = Store::at(&args.store.root);
    if let Some(cluster) = &args.lift_quarantine {
        return lift_quarantine(&store, cluster, args.json.is_json);
    }
    if args.plan.is_some() || args.options.name_more_than_software() {
        return cluster::doctor(args, quiet);
    }
    let undo_dir = store.undo_dir();
    let mut out = console::terminal::stdout_unless(args.json.is_json);
    if args.clean {
        let results = undo::clean(&undo_dir).with_context(|| {
            format!("cannot clean up the undo records in {}", undo_dir.display())
        })?;
        let is_clean = results.iter().all(Result::is_ok);
        let done = Vec::from_iter(results.into_iter().map(|line| line.unwrap_or_else(|why| why)));
        if args.json.is_json {
            serde_json::to_writer_pretty(&mut out, &json!({ "cleaned": done }))?;
            writeln!(out)?;
        } else if done.is_empty() {
            writeln!(out, "nothing was left behind")?;
        } else {
            done.iter().try_for_each(|line| writeln!(out, "{line}"))?;
        }
        return Ok(if is_clean { Exit::Held } else { Exit::CouldNotRun }.into());
    }
    let leftovers = undo::leftovers(&undo_dir)
        .with_context(|| format!("cannot read the undo records in {}", undo_dir.display()))?;
    let (running, left): (Vec<_>, Vec<_>) =
        leftovers.iter().partition(|leftover| matches!(leftover, undo::Leftover::InUse { .. }));
    let left: Vec<String> = left.iter().map(ToString::to_string).collect();
    let quarantines = quarantines(&store);
    args.options.fetch_kafka(ProgressMode::Auto.unless(quiet))?;
    let abilities = abilities(&store, args.options.kafka_home()?.as_deref());
    if args.json.is_json {
        let all =
            json!({ "abilities": abilities, "left_behind": left, "quarantines": quarantines });
        serde_json::to_writer_pretty(&mut out, &all)?;
        writeln!(out)?;
        return Ok(ExitCode::SUCCESS);
    }
    for Ability { what, is_possible, how } in &abilities {
        write_line(&mut out, if *is_possible { "yes" } else { "no " }, what, how)?;
    }
    quarantines.values().try_for_each(|text| writeln!(out, "{text}"))?;
    running.iter().try_for_each(|leftover| writeln!(out, "{leftover}: left alone"))?;
    if left.is_empty() {
        writeln!(out, "nothing was left behind in {}", store.root().display())?;
    } else {
        writeln!(out, "left behind by an interrupted run; `highwater doctor --clean` removes it:")?;
        left.iter().try_for_each(|leftover| writeln!(out, "  {leftover}"))?;
    }
    Ok(ExitCode::SUCCESS)
}

/// The description of each quarantine, by cluster.
fn quarantines(store: &Store) -> BTreeMap<String, String> {
    let describe = |quarantine: Quarantine| {
        let text = runner::gate::describe(store, &quarantine, &quarantine.record()?);
        Some((quarantine.name().to_string(), text))
    };
    Quarantine::all(store).into_iter().filter_map(describe).collect()
}

fn lift_quarantine(store: &Store, cluster: &str, is_json: bool) -> Result<ExitCode> {
    let quarantine = Quarantine::for_cluster(store, cluster);
    let Some(record) = quarantine.record() else {
        let root = store.root().display();
        let message = format!(
            "{root} has no quarantine of the cluster {cluster}; `highwater doctor` lists the \
             quarantines, and --store selects another store"
        );
        return Err(Refused::usage(message).into());
    };
    quarantine.lift()?;
    let text = match is_json {
        true => json!({ "lifted": record }).to_string(),
        false => format!("lifted the quarantine of the cluster {cluster}: {}", record.because),
    };
    writeln!(console::terminal::stdout_unless(is_json), "{text}")?;
    Ok(ExitCode::SUCCESS)
}

/// Prints the result of one check. `word`, such as "yes" or "no ", is three columns wide.
fn write_line(out: &mut impl Write, word: &str, what: &str, how: &str) -> std::io::Result<()> {
    if what.len() <= COLUMN_BYTES && !how.contains('\n') {
        return writeln!(out, "{word}  {what:<COLUMN_BYTES$}  {how}");
    }
    writeln!(out, "{word}  {what}")?;
    how.lines().try_for_each(|line| writeln!(out, "       {line}"))
}

/// `dir`, or its nearest parent that exists, so that a check needs to create nothing.
fn existing_ancestor(dir: &Path) -> &Path {
    let above =
        dir.ancestors().find(|above| above.exists()).filter(|above| above != &Path::new(""));
    above.unwrap_or(Path::new("."))
}

fn check_writable(dir: &Path) -> std::io::Result<()> {
    let above = existing_ancestor(dir);
    if !above.is_dir() {
        return Err(std::io::Error::other(format!("{} is not a directory", above.display())));
    }
    Ok(rustix::fs::access(above, rustix::fs::Access::WRITE_OK)?)
}

/// A feature that this machine may support.
#[derive(Serialize)]
struct Ability {
    what: String,
    #[serde(rename = "possible")]
    is_possible: bool,
    /// How it works, or what is missing.
    how: String,
}

fn abilities(store: &Store, kafka_home: Option<&str>) -> Vec<Ability> {
    let mut abilities = vec![
        ability("bundled cluster", Ok("part of this binary, nothing to install".to_string())),
        ability(
            "Apache Kafka cluster",
            Kafka::find(kafka_home, 0)
                .map(|kafka| format!("{}, {}", kafka.name(), kafka.distribution.java))
                .map_err(|error| error.to_string()),
        ),
    ];
    if let Ok(kafka) = Kafka::find(kafka_home, 0) {
        let how = "the JMX exporter is installed beside the jars".to_string();
        let metrics = kafka.missing_metrics().map_or(Ok(how), Err);
        abilities.push(ability("metrics of Apache Kafka", metrics));
        let how = format!("Kafka Streams {} and javac", kafka.distribution.version);
        let workload = streams::missing(&kafka.distribution).map_or(Ok(how), Err);
        abilities.push(ability("workload streams", workload));
    }
    for need in Needs::ALL {
        let faults: Vec<&str> = need.faults().map(FaultName::as_str).collect();
        let possible = match need {
            Needs::Nothing => inject::Process::own().map(drop).map_err(|error| error.to_string()),
            // The bundled broker follows a clock file on any system.
            Needs::Clocks if clock::SHIM.is_empty() => Err(
                "only for the bundled broker; Apache Kafka's clock can be changed on Linux only"
                    .to_string(),
            ),
            Needs::Clocks => Ok(()),
            // Threads and ports need no privilege.
            Needs::Proxy | Needs::Cuts => Ok(()),
            Needs::Disks => inject::machine::disk::can_make(&std::env::temp_dir()),
            Needs::ControlGroups => inject::machine::control_group::can_make(),
            Needs::Fuse => inject::machine::fuse::can_make(&std::env::temp_dir()),
        };
        let how = possible
            .map(|()| if need == Needs::Cuts { how_cuts_work() } else { need.about().to_string() });
        abilities.push(ability(&format!("faults {}", faults.join(", ")), how));
    }
    let root = store.root().display();
    abilities.push(ability(
        "run directory",
        check_writable(store.root())
            .map(|()| format!("{root} is writable"))
            .map_err(|error| format!("{root}: {error}; choose another directory with --store")),
    ));
    let cores = runner::environment::cores();
    let wanted = format!("{cores} cores; the default plan needs two for its load");
    let enough = if cores >= 2 { Ok(wanted) } else { Err(wanted) };
    abilities.push(ability("three brokers, clients and checker", enough));
    abilities
}

fn how_cuts_work() -> String {
    match isolation::has_packet_filter() {
        Ok(()) => {
            "by a packet filter, in a network namespace for each node; by the proxy with cuts = \
             \"proxy\" in [target]"
                .to_string()
        }
        Err(why) => {
            format!("by the proxy inside highwater; a packet filter is not available: {why}")
        }
    }
}

fn ability(what: &str, how: Result<String, String>) -> Ability {
    Ability { what: what.to_string(), is_possible: how.is_ok(), how: how.unwrap_or_else(|why| why) }
}
