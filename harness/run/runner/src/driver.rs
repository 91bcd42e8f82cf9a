//! Builds and starts the driver of a plan's client library, and records what it reports.
//!
//! A driver is a program that runs the clients with another library than the built-in librdkafka.
//! It runs on this machine, or at the *places* that the plan lists in `target.launch`.

use anyhow::{Context, Result};
use clients::driver::{Capability, DriverSettings, Drivers};
use console::{ProgressMode, Refused, note};
use drivers::{Jars, Shipped};
use inject::undo::Cleanup;
use plan::{Client, Plan, release_numbers};
use reports::facts::{CLIENT, DRIVERS};
use std::collections::BTreeSet;
use std::ffi::{OsStr, OsString};
use std::path::Path;
use std::sync::Arc;
use store::Store;
use store::run_record::RunRecord;
use suite::Settings;

/// Builds the plan's driver, if it is a shipped one that runs on this machine. That may need the
/// network, so it precedes entering namespaces.
pub(crate) fn build(plan: &Plan, progress: ProgressMode) -> Result<()> {
    // The commands are dropped, so their run id does not matter.
    commands(plan, 0, progress).map(drop)
}

/// The command that starts the driver, for each place. Builds a shipped driver if it must.
fn commands(plan: &Plan, run: u64, progress: ProgressMode) -> Result<Vec<Vec<String>>> {
    let (client, launch) = (&plan.workload.client, &plan.target.launch);
    let show = |line: &str| {
        if progress != ProgressMode::None {
            note!("{line}");
        }
    };
    Ok(match client {
        Client::Librdkafka => Vec::new(),
        _ if !launch.is_empty() => launch.iter().map(|place| place.words(client, run)).collect(),
        Client::Command(command) => vec![command.words.clone()],
        Client::Java(_) | Client::FranzGo => {
            let program = shipped(plan, client)?.program(&show).map_err(refused)?;
            vec![vec![program.display().to_string()]]
        }
    })
}

fn shipped(plan: &Plan, client: &Client) -> Result<Shipped, Refused> {
    let home = plan.target.kafka_home.as_deref().map(Path::new);
    Shipped::parse(&client.to_string(), home).map_err(Refused::usage)
}

fn refused(error: anyhow::Error) -> Refused {
    Refused::could_not_run(format!("{error:#}"))
}

/// The release whose defaults apply to an application's properties. `None`: it is no Java client.
pub fn java_release(plan: &Plan, client: &Client) -> Option<[u32; 3]> {
    let Ok(Shipped::Java(jars)) = shipped(plan, client) else { return None };
    let known = match jars {
        Jars::Release(release) => release_numbers(&release),
        Jars::Home(home) => release_in(&home).filter(|_| plan.target.launch.is_empty()),
    };
    known.or(release_numbers(drivers::DEFAULT_RELEASE))
}

/// Fails if the plan depends on another release of the Java client than the driver reports. The
/// defaults of a later release would test a safer producer than the application has.
fn require_release(plan: &Plan, actual: &str) -> Result<(), Refused> {
    let client = &plan.workload.client;
    let depends_on_release = matches!(client, Client::Java(Some(_)))
        || plan.application.sources.producer_config.is_some();
    let Some(expected) = java_release(plan, client) else { return Ok(()) };
    if !depends_on_release || release_numbers(actual) == Some(expected) {
        return Ok(());
    }
    let [major, minor, patch] = expected;
    Err(Refused::could_not_run(format!(
        "the driver of `{client}` has kafka-clients {actual}, but this run assumes \
         {major}.{minor}.{patch} and its defaults; name the application's release with \
         --client java:VERSION, and use a driver of that release"
    )))
}

/// The release of a Kafka installation, by the name of its kafka-clients jar. If `--kafka` has yet
/// to fetch the installation, only the name of its directory shows the release.
fn release_in(home: &Path) -> Option<[u32; 3]> {
    let mut names: Vec<OsString> = match std::fs::read_dir(home.join("libs")) {
        Ok(jars) => jars.flatten().map(|jar| jar.file_name()).collect(),
        Err(_) => Vec::new(),
    };
    names.extend(home.file_name().map(OsStr::to_os_string));
    names.iter().find_map(|name| {
        release_numbers(
            name.to_str()?.trim_start_matches("kafka-clients-").trim_end_matches(".jar"),
        )
    })
}

/// The driver processes of one variant. Dropping it ends them, and runs the cleanup commands.
pub(crate) struct Driver {
    pub processes: Arc<Drivers>,
    /// The name of the place of each command.
    places: Vec<String>,
    _cleanups: Cleanups,
}

impl Driver {
    /// Adds the plan's driver, if it has one, to `settings`, and checks that it can run the
    /// workload.
    pub fn start(
        plan: &Plan,
        run: u64,
        settings: &mut Settings,
        directory: &Path,
        store: &Store,
    ) -> Result<Option<Driver>> {
        if plan.workload.client.is_built_in() {
            return Ok(None);
        }
        let driver_settings = DriverSettings {
            commands: commands(plan, run, ProgressMode::Lines)?,
            producer_properties: plan.application.native_producer_properties.clone(),
            consumer_properties: plan.application.native_consumer_properties.clone(),
        };
        let cleanups = Cleanups::record(plan, run, store)?;
        let processes = Drivers::start(driver_settings, directory).map_err(refused)?;
        settings.drivers = Some(processes.clone());
        let driver = Driver { processes, places: places(plan), _cleanups: cleanups };
        let (_, version) = driver.processes.library();
        require_release(plan, &version)?;
        suite::check_driver(plan.workload.name, settings).map_err(refused)?;
        Ok(Some(driver))
    }

    /// The name and the version of the client library.
    pub fn library(&self) -> String {
        let (name, version) = self.processes.library();
        format!("{name} {version}")
    }

    pub fn has_failed(&self) -> bool {
        !self.processes.failures().is_empty()
    }

    /// Records the library, and where each client has run so far.
    pub fn add_to_record(&self, record: &mut RunRecord) {
        let placements = BTreeSet::from_iter(self.processes.placements());
        let places = self.places.iter().enumerate().map(|(index, place)| {
            let clients = placements.iter().filter(|(_, at)| *at == index);
            let names = Vec::from_iter(clients.map(|(name, _)| name.as_str())).join(", ");
            format!("{} on {place}", if names.is_empty() { "no client" } else { &names })
        });
        record.versions.insert(DRIVERS.into(), Vec::from_iter(places).join("; "));
        record.versions.insert(CLIENT.into(), self.library());
    }

    /// Adds the driver's failures, and what it could not check, to the record, and ends its
    /// processes. The clients must have ended.
    pub fn finish(self, record: &mut RunRecord) {
        self.add_to_record(record);
        record.driver_failures =
            self.processes.failures().iter().map(ToString::to_string).collect();
        if !self.processes.has(Capability::Reader) && !self.processes.has(Capability::Group) {
            record
                .not_checked
                .push(format!("the consumer of {}: its driver has none", self.library()));
        }
        let names = self.processes.untranslated().join(", ");
        if !names.is_empty() {
            record.not_checked.push(format!("{names}: not translated for {}", self.library()));
        }
    }
}

impl Drop for Driver {
    fn drop(&mut self) {
        self.processes.stop();
    }
}

fn places(plan: &Plan) -> Vec<String> {
    if plan.target.launch.is_empty() {
        return vec!["highwater's machine".into()];
    }
    let numbered = plan.target.launch.iter().zip(1..);
    numbered
        .map(|(place, number)| place.name.clone().unwrap_or(format!("place {number}")))
        .collect()
}

/// Commands that run when this is dropped.
struct Cleanups(Vec<Cleanup>);

impl Cleanups {
    fn record(plan: &Plan, run: u64, store: &Store) -> Result<Cleanups> {
        let commands = plan.target.launch.iter().filter_map(|place| place.cleanup_of(run));
        let (directory, commands) = (store.undo_dir(), BTreeSet::from_iter(commands));
        let recorded = commands.into_iter().map(|command| Cleanup::record(&directory, command));
        let recorded = recorded.collect::<Result<_, _>>().map(Cleanups);
        recorded.with_context(|| format!("cannot write undo records in {}", directory.display()))
    }
}

impl Drop for Cleanups {
    fn drop(&mut self) {
        for why in self.0.drain(..).filter_map(|cleanup| cleanup.run().err()) {
            note!("{why}; `highwater doctor --clean` tries again");
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_driver_must_have_the_release_whose_defaults_are_tested() {
        let text = "schema = 1\nname = \"p\"\n[[fault]]\nname = \"elect-preferred\"\n";
        let mut plan = plan::load("p", text, &[]).expect("a valid plan").plan;
        plan.target.kafka_home = Some("of-an-unknown-release".into());
        plan.workload.client = Client::Java(Some("3.9.1".into()));
        assert!(require_release(&plan, "3.9.1").is_ok());
        assert!(require_release(&plan, "2.8.2").is_err());
        plan.workload.client = Client::Java(None);
        assert!(require_release(&plan, "2.8.2").is_ok());
        plan.application.sources.producer_config = Some("producer.properties".into());
        assert!(require_release(&plan, "2.8.2").is_err());
        assert!(require_release(&plan, drivers::DEFAULT_RELEASE).is_ok());
    }
}
