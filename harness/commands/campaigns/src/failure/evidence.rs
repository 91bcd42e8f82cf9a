//! The records of a run by which known findings are recognised.

use forensics::RunTime;
use known_bugs::Component;
use model::cluster::{Observation, PartitionState};
use model::fault::FaultRecord;
use reports::facts::{CLIENT, Facts, MIRROR};
use std::collections::BTreeMap;
use std::fs::File;
use std::io::{BufRead, BufReader};
use store::RunDir;
use store::run_record::RunRecord;

pub const FETCHER_FAILED: &str = "Unexpected error occurred while processing data for partition";
pub const START_RAISED: &str = "Incremented log start offset to ";
pub const OVER_SIZE: &str = "due to retention size";
pub const BELOW_START: &str = "due to log-start-offset";
pub const UPLOAD_FAILED: &str = "Error occurred while copying log segments";
pub const REBUILD_FAILED: &str = "Error building remote log auxiliary state";
pub const RELOADED: &str = "Reloading the producer state snapshots";
pub const EMPTY_SNAPSHOT: &str = " with 0 producer ids";
pub const MARKER_SKIPPED: &str = "Couldn't find leader endpoint for partitions";
/// Only entries of Apache Kafka's logs with one of these are kept.
const MESSAGES: [&str; 9] = [
    FETCHER_FAILED,
    START_RAISED,
    OVER_SIZE,
    BELOW_START,
    UPLOAD_FAILED,
    REBUILD_FAILED,
    RELOADED,
    EMPTY_SNAPSHOT,
    MARKER_SKIPPED,
];
/// An entry gets no further lines beyond this length, which is enough for the top of a stack trace.
const ENTRY_BYTES_MAX: usize = 2_000;

#[derive(Default)]
pub struct Evidence<'a> {
    /// `None`: the brokers are not one release of Apache Kafka that highwater started.
    pub release: Option<[u32; 3]>,
    pub is_bundled_without_defects: bool,
    pub client: &'a str,
    /// Some sends have no known outcome, such as those that expired.
    pub has_indeterminate_sends: bool,
    pub mirror: Option<MirrorEvidence<'a>>,
    pub workload: &'a str,
    pub is_compacted: bool,
    pub is_tiered: bool,
    pub faults: &'a [FaultRecord],
    pub observations: &'a [Observation],
    /// The broker ids by node name.
    pub brokers: BTreeMap<String, i32>,
    /// The entries of the brokers' logs that have one of the `MESSAGES`, oldest first.
    pub entries: Vec<LogEntry>,
}

#[derive(Clone, Copy, Default)]
pub struct MirrorEvidence<'a> {
    /// For example `MirrorMaker 4.3.1, 2 workers`.
    pub name: &'a str,
    pub has_duplicates: bool,
    /// The faults on its workers.
    pub faults: &'a [FaultRecord],
}

/// A line of a broker's log, with its stack trace.
pub struct LogEntry {
    pub broker: i32,
    pub at_ms: u64,
    pub text: String,
}

impl<'a> Evidence<'a> {
    /// Collects the evidence of a run. A broker's log that cannot be read only leaves a known
    /// finding unrecognised.
    pub fn read(facts: &'a Facts, record: &RunRecord, run: &RunDir) -> Evidence<'a> {
        let (versions, faults) = (&facts.info.versions, &facts.verdict.faults);
        let is_upgraded = faults.iter().any(|fault| fault.name == "upgrade");
        let release = versions.get("kafka").and_then(|release| plan::release_numbers(release));
        let pauses = &facts.verdict.harness_pauses;
        let time = RunTime { started_wall_ms: facts.info.started_wall_ms, pauses };
        let mut entries = Vec::new();
        for (node, broker) in record.brokers.iter().filter(|_| release.is_some()) {
            if let Ok(file) = File::open(run.node_dir(node).join("broker.log")) {
                entries.extend(parse(BufReader::new(file), *broker, &time));
            }
        }
        entries.sort_by_key(|entry| entry.at_ms);
        Evidence {
            release: release.filter(|_| !is_upgraded),
            is_bundled_without_defects: record.target.starts_with("bundled")
                && record.defects.is_empty(),
            client: versions.get(CLIENT).map_or("", String::as_str),
            has_indeterminate_sends: facts.verdict.counts.info > 0,
            mirror: facts.mirror.as_ref().map(|mirror| MirrorEvidence {
                name: versions.get(MIRROR).map_or("", String::as_str),
                has_duplicates: mirror.report.flows.iter().any(|flow| flow.duplicates > 0),
                faults: &mirror.faults,
            }),
            workload: &facts.info.workload,
            is_compacted: facts
                .topics
                .values()
                .any(|topic| topic.cleanup_policy.contains("compact")),
            is_tiered: facts.tiers.is_some(),
            faults,
            observations: &facts.observations,
            brokers: record.brokers.clone(),
            entries,
        }
    }

    /// The release of a component of Apache Kafka. `None`: the run had other software in its place.
    pub fn release_of(&self, component: Component) -> Option<[u32; 3]> {
        let release = match component {
            Component::Broker => return self.release,
            Component::JavaClient => self.client.strip_prefix("kafka-clients ")?,
            Component::MirrorMaker => self.mirror?.name.strip_prefix("MirrorMaker ")?,
        };
        plan::release_numbers(release.split(',').next()?)
    }

    /// The observed states of a partition, oldest first.
    pub fn states(&self, partition: (&str, u32)) -> Vec<&'a PartitionState> {
        let states = self.observations.iter().filter_map(|observation| match observation {
            Observation::Partition(state) => Some(state),
            _ => None,
        });
        states.filter(|state| (state.topic.as_str(), state.partition) == partition).collect()
    }

    /// The entries with this message about a partition, oldest first.
    pub fn logged(&self, message: &str, (topic, number): (&str, u32)) -> Vec<&LogEntry> {
        let name = format!("{topic}-{number}");
        let is_about =
            |text: &str| text.split([' ', '=', ':', ',', ']', '(', ')']).any(|word| word == name);
        self.entries
            .iter()
            .filter(|entry| entry.text.contains(message) && is_about(&entry.text))
            .collect()
    }

    /// The confirmed faults with this name.
    pub fn confirmed(&self, name: &str) -> impl Iterator<Item = &'a FaultRecord> {
        self.faults.iter().filter(move |fault| fault.name == name && fault.confirmed_ms.is_some())
    }
}

/// The entries of a broker's log that have one of the `MESSAGES`. A line without a time continues
/// the entry before it.
pub fn parse(log: impl BufRead, broker: i32, time: &RunTime) -> Vec<LogEntry> {
    let (mut entries, mut is_kept) = (Vec::<LogEntry>::new(), false);
    for line in log.split(b'\n').map_while(Result::ok) {
        let line = String::from_utf8_lossy(&line);
        if let Some(wall_ms) = forensics::wall_ms(&line) {
            is_kept = MESSAGES.iter().any(|message| line.contains(message));
            let at_ms = time.at_wall(wall_ms);
            entries.extend(is_kept.then(|| LogEntry { broker, at_ms, text: line.into() }));
        } else if let Some(last) = entries.last_mut()
            && is_kept
            && last.text.len() < ENTRY_BYTES_MAX
        {
            last.text.extend([" ", &line]);
        }
    }
    entries
}
