//! Groups the outages of partitions into incidents, and divides each into phases
//! (docs/reference/outages.md).
//!
//! Guarantees: the phases of an incident cover its outage exactly. A phase has a kind only if an
//! observation shows it, and a timeout only if its value agrees with the length of the phase. All
//! other time is unexplained. Nothing here changes a verdict.

mod bar;
mod clients;
mod cluster;
mod settings;

use crate::measure::{Gap, Gaps};
use bar::Bar;
use clients::ClientPhases;
use cluster::ClusterPhases;
use model::cluster::{Observation, PartitionState};
use model::facts::TopicFacts;
use model::fault::FaultRecord;
use model::history::LogRef;
use model::outage_incident::{Operation, OutageIncident, OutagePhase, PhaseKind};
use reports::facts::Facts;
use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

/// The most incidents of writes, and of reads.
const INCIDENTS_MAX: usize = 200;
/// Two times that are this close may belong to the same event: the observer polls, and a client
/// notices an outage only with its next send.
const TOLERANCE_MS: u64 = 1_000;
/// A shorter backlog is the ordinary latency of the last sends.
const BACKLOG_MS_MIN: u64 = 100;

/// What a run has recorded about the time of its outages.
struct Evidence<'a> {
    facts: &'a Facts,
    gaps: &'a Gaps,
    topics: &'a [TopicFacts],
    /// The names and ids of the controllers.
    controllers: &'a [(String, i32)],
    /// The observed states by topic and partition, in the order of time.
    states: BTreeMap<(&'a str, u32), Vec<&'a PartitionState>>,
}

/// The outage of one partition.
struct Subject<'a> {
    operation: Operation,
    gap: &'a Gap,
    topic: &'a TopicFacts,
    /// The partition's observed states during the whole run, in the order of time.
    states: &'a [&'a PartitionState],
    /// The fault during which the outage began.
    fault: Option<&'a FaultRecord>,
}

/// Adds the incidents to the availability in the verdict.
pub(crate) fn add(
    facts: &mut Facts,
    gaps: &Gaps,
    topics: &[TopicFacts],
    controllers: &[(String, i32)],
) {
    let mut states: BTreeMap<_, Vec<_>> = BTreeMap::new();
    for observation in &facts.observations {
        if let Observation::Partition(state) = observation {
            states.entry((state.topic.as_str(), state.partition)).or_default().push(state);
        }
    }
    let evidence = Evidence { facts, gaps, topics, controllers, states };
    let (mut incidents, omitted_writes) = evidence.incidents(Operation::Write, &gaps.writes);
    let (read_incidents, omitted_reads) =
        evidence.incidents(Operation::Read, &unexplained_reads(gaps));
    incidents.extend(read_incidents);
    incidents.sort_by_key(|incident| (incident.from_ms, incident.operation));
    facts.verdict.availability.incidents = incidents;
    facts.verdict.availability.omitted_outages = omitted_writes + omitted_reads;
}

/// The outages of reads that an outage of writes does not explain.
fn unexplained_reads(gaps: &Gaps) -> Vec<Gap> {
    let mut writes: BTreeMap<_, Vec<&Gap>> = BTreeMap::new();
    gaps.writes.iter().for_each(|write| writes.entry(write.log).or_default().push(write));
    let is_explained = |read: &Gap| {
        writes.get(&read.log).is_some_and(|own| own.iter().any(|write| is_within(read, write)))
    };
    gaps.reads.iter().copied().filter(|read| !is_explained(read)).collect()
}

/// Whether `other` overlaps `gap` and, apart from the tolerance, contains it.
fn is_within(gap: &Gap, other: &Gap) -> bool {
    let overlaps = gap.from_ms < other.to_ms && other.from_ms < gap.to_ms;
    overlaps
        && gap.from_ms + TOLERANCE_MS >= other.from_ms
        && gap.to_ms <= other.to_ms + TOLERANCE_MS
}

impl Evidence<'_> {
    /// Groups the gaps into incidents, each described by its longest gap. Also returns the number
    /// of gaps that were omitted because of [`INCIDENTS_MAX`].
    fn incidents(&self, operation: Operation, gaps: &[Gap]) -> (Vec<OutageIncident>, u64) {
        let mut longest_first = Vec::from_iter(gaps);
        longest_first.sort_by_key(|gap| (Reverse(gap.to_ms - gap.from_ms), gap.from_ms, gap.log));
        let mut groups: Vec<(Subject<'_>, BTreeSet<LogRef>)> = Vec::new();
        let mut omitted = 0;
        for subject in longest_first.into_iter().filter_map(|gap| self.subject(operation, gap)) {
            let log = subject.gap.log;
            let has_room = groups.len() < INCIDENTS_MAX;
            // A partition that has several short outages has an incident for each.
            let group = groups.iter_mut().find(|(longest, logs)| {
                longest.has_same_cause(&subject)
                    && is_within(subject.gap, longest.gap)
                    && !logs.contains(&log)
            });
            match group {
                Some((_, logs)) => logs.extend([log]),
                None if has_room => groups.push((subject, BTreeSet::from([log]))),
                None => omitted += 1,
            }
        }
        let incidents = groups.iter().map(|(longest, logs)| self.incident(longest, logs.len()));
        (incidents.collect(), omitted)
    }

    /// `None`: the history does not name the topic.
    fn subject<'a>(&'a self, operation: Operation, gap: &'a Gap) -> Option<Subject<'a>> {
        let topic = self.topics.iter().find(|topic| topic.topic == gap.log.topic)?;
        let states = self.states.get(&(topic.name.as_str(), gap.log.partition));
        let states = states.map_or(&[][..], Vec::as_slice);
        let subject = Subject { operation, gap, topic, states, fault: None };
        Some(Subject { fault: self.fault_at_start(&subject), ..subject })
    }

    /// The most likely cause of the outage. Of several faults, one that had not ended is preferred,
    /// then one on the leader, then one on an in-sync follower, then the later one.
    fn fault_at_start(&self, subject: &Subject<'_>) -> Option<&FaultRecord> {
        let Gap { from_ms, to_ms, .. } = *subject.gap;
        let in_effect = self.faults_between(from_ms.saturating_sub(TOLERANCE_MS), to_ms);
        let at_start =
            in_effect.filter(|fault| fault.asked_ms.is_some_and(|ms| ms <= from_ms + TOLERANCE_MS));
        at_start.max_by_key(|fault| {
            let state = fault.asked_ms.and_then(|asked_ms| subject.state_at(asked_ms));
            let hits = |broker: &i32| self.is_target(fault, *broker);
            let hits_leader = state.is_some_and(|state| hits(&state.leader));
            let hits_replica = state.is_some_and(|state| state.isr.iter().any(hits));
            (end_ms(fault) >= from_ms, hits_leader, hits_replica, fault.asked_ms)
        })
    }

    /// The faults that were in effect at some time between these two.
    fn faults_between(&self, from_ms: u64, to_ms: u64) -> impl Iterator<Item = &FaultRecord> {
        self.facts.verdict.faults.iter().filter(move |fault| {
            fault.asked_ms.is_some_and(|asked_ms| asked_ms < to_ms) && end_ms(fault) > from_ms
        })
    }

    fn broker_id(&self, node: &str) -> Option<i32> {
        self.facts.loss_context.broker_ids.get(node).copied()
    }

    fn is_target(&self, fault: &FaultRecord, broker: i32) -> bool {
        fault.nodes.iter().any(|node| self.broker_id(node) == Some(broker))
    }

    fn incident(&self, subject: &Subject<'_>, partitions: usize) -> OutageIncident {
        let Gap { from_ms, to_ms, is_open, drained_ms, .. } = *subject.gap;
        let mut bar = Bar::new(from_ms..to_ms);
        // From the strongest evidence to the weakest: an earlier claim takes precedence.
        let clients = ClientPhases::new(self, subject);
        ClusterPhases::new(self, subject, &mut bar).claim_observed();
        if let Some(clients) = &clients {
            clients.claim_rebalances(&mut bar);
        }
        ClusterPhases::new(self, subject, &mut bar).claim_undetected_faults();
        if let Some(clients) = &clients {
            clients.claim_recoveries(&mut bar);
        }
        let mut phases = bar.finish();
        if drained_ms >= to_ms + BACKLOG_MS_MIN {
            let kind = PhaseKind::Backlog;
            phases.push(OutagePhase { kind, from_ms: to_ms, to_ms: drained_ms, setting: None });
        }
        OutageIncident {
            operation: subject.operation,
            partition: subject.partition(),
            partitions: partitions as u64,
            from_ms,
            to_ms,
            is_open,
            fault: subject.fault_id(),
            phases,
        }
    }
}

/// When the effect of a fault was over.
fn end_ms(fault: &FaultRecord) -> u64 {
    fault.cleared_ms.or(fault.healed_ms).unwrap_or(u64::MAX)
}

impl Subject<'_> {
    fn partition(&self) -> String {
        format!("{}-{}", self.topic.name, self.gap.log.partition)
    }

    fn fault_id(&self) -> Option<u32> {
        self.fault.map(|fault| fault.id)
    }

    /// Whether both began during the same fault, or during simultaneous events of one kind: a watch
    /// has an event for each of the brokers that fail together.
    fn has_same_cause(&self, other: &Subject<'_>) -> bool {
        if self.fault_id() == other.fault_id() {
            return true;
        }
        let (Some(first), Some(second)) = (self.fault, other.fault) else { return false };
        let (Some(first_ms), Some(second_ms)) = (first.asked_ms, second.asked_ms) else {
            return false;
        };
        first.is_observed()
            && first.name == second.name
            && first_ms.abs_diff(second_ms) <= TOLERANCE_MS
    }

    fn state_at(&self, at_ms: u64) -> Option<&PartitionState> {
        let later = self.states.partition_point(|state| state.at_ms <= at_ms);
        Some(self.states[later.checked_sub(1)?])
    }

    /// The states before and after each change that was seen in this time.
    fn changes(
        &self,
        from_ms: u64,
        to_ms: u64,
    ) -> impl Iterator<Item = (&PartitionState, &PartitionState)> {
        let pairs = self.states.windows(2).map(|pair| (pair[0], pair[1]));
        pairs.filter(move |(_, after)| (from_ms..=to_ms).contains(&after.at_ms))
    }
}

#[cfg(test)]
mod tests;
