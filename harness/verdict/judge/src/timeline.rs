//! The state of a log over time: leaders and ISRs as observed, and copies that faults or
//! reassignments destroyed.
//!
//! Changes between two observations may be missed. Where this matters, the result says so.

use crate::Inputs;
use model::cluster::{Observation, PartitionState};
use model::facts::{LogFacts, TopicFacts};
use model::fault::{Consequence, Destroys, FaultRecord, FaultState};
use model::settings::TopicSettings;
use std::collections::BTreeSet;

/// An observation may be later than its effect on clients by this time.
pub(crate) const SLACK_MS: u64 = 1_000;
/// How long a stalled or isolated leader may continue to act as the leader after its fault has
/// cleared.
const ZOMBIE_MS: u64 = 10_000;

/// The leadership of a log moved to another broker.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct LeaderChange {
    /// When it was observed.
    pub(crate) at_ms: u64,
    /// The earliest possible time: the observer got no response since then.
    pub(crate) since_ms: u64,
    pub(crate) from: i32,
    pub(crate) to: i32,
    pub(crate) election: Election,
    /// It looks like a preferred election or a reassignment. In a failover with an ISR, the former
    /// leader leaves the ISR in the same step, and remains a replica.
    pub(crate) looks_requested: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Election {
    /// The new leader was in the ISR or the ELR when last observed.
    Clean,
    /// The new leader was in neither of them.
    Unclean,
    /// There was a further change that was not observed.
    Unseen,
}

/// Copies of a log that were destroyed at one time.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Destruction {
    /// The earliest time at which it can have happened.
    pub(crate) from_ms: u64,
    /// The time at which it counts as done.
    pub(crate) at_ms: u64,
    /// Until then, an observed ISR may be the one from before the destruction.
    until_ms: u64,
    /// When the fault was over.
    pub(crate) cleared_ms: u64,
    /// What the fault destroyed; `None`: a reassignment removed the copies.
    pub(crate) by_fault: Option<Destroys>,
    pub(crate) brokers: BTreeSet<i32>,
    /// A probe confirmed the fault.
    pub(crate) is_confirmed: bool,
}

/// The observed states of a log, oldest first.
pub(crate) struct Timeline<'a> {
    pub(crate) states: Vec<&'a PartitionState>,
    /// Periods in which the observer got no response.
    unobserved: Vec<(u64, u64)>,
    /// [`LogFacts::replicated_ms`]
    replicated_ms: &'a [(u64, u64)],
    faults: &'a [FaultRecord],
    brokers: &'a std::collections::BTreeMap<String, i32>,
}

impl<'a> Timeline<'a> {
    pub(crate) fn new(log: &'a LogFacts, inputs: &Inputs<'a>) -> Timeline<'a> {
        let recreated_id = recreated_id(log, &inputs.facts.topics);
        let mut states = Vec::new();
        let mut unobserved = Vec::new();
        let mut unobserved_since = None;
        for observation in inputs.cluster {
            if let Observation::Blind { at_ms, .. } = observation {
                unobserved_since.get_or_insert(*at_ms);
                continue;
            }
            // The exit of a process is observed without a request to the cluster, and describe
            // requests have a thread of their own.
            let at_ms = match observation {
                Observation::Partition(state) => state.at_ms,
                Observation::Quorum { at_ms, .. }
                | Observation::Brokers { at_ms, .. }
                | Observation::Coordinator { at_ms, .. } => *at_ms,
                Observation::Node { .. }
                | Observation::Blind { .. }
                | Observation::Describe { .. } => continue,
            };
            if let Some(since) = unobserved_since.take() {
                unobserved.push((since, at_ms));
            }
            match observation {
                Observation::Partition(state)
                    if state.topic == log.topic
                        && state.partition == log.log.partition
                        && state.recreated_id == recreated_id =>
                {
                    states.push(state);
                }
                _ => {}
            }
        }
        unobserved.extend(unobserved_since.map(|since| (since, u64::MAX)));
        states.sort_by_key(|state| state.at_ms);
        let (replicated_ms, faults, brokers) = (&log.replicated_ms, inputs.faults, inputs.brokers);
        Timeline { states, unobserved, replicated_ms, faults, brokers }
    }

    pub(crate) fn is_known(&self) -> bool {
        !self.states.is_empty()
    }

    /// All brokers that were in the ISR between these times, ± [`SLACK_MS`].
    pub(crate) fn in_sync(&self, from_ms: u64, to_ms: u64) -> Option<BTreeSet<i32>> {
        let seen = self.between(from_ms, to_ms);
        (!seen.is_empty())
            .then(|| seen.iter().flat_map(|state| state.isr.iter().copied()).collect())
    }

    /// All brokers that led the log between these times, ± [`SLACK_MS`].
    pub(crate) fn leaders(&self, from_ms: u64, to_ms: u64) -> BTreeSet<i32> {
        self.between(from_ms, to_ms).iter().map(|state| state.leader).collect()
    }

    /// The smallest number of replicas between these times, ± [`SLACK_MS`].
    pub(crate) fn fewest_replicas(&self, from_ms: u64, to_ms: u64) -> Option<usize> {
        let seen = self.between(from_ms, to_ms).iter().map(|state| state.replicas.len());
        seen.filter(|count| *count > 0).min()
    }

    /// The first state with the fewest replicas, and the first one with the final number of them.
    /// While a reassignment is in progress, a partition has more than before and after it.
    pub(crate) fn lasting_replicas(&self) -> impl Iterator<Item = &'a PartitionState> {
        let known = || self.states.iter().copied().filter(|state| !state.replicas.is_empty());
        let fewest = known().min_by_key(|state| state.replicas.len());
        let final_count = known().next_back().map(|state| state.replicas.len());
        let last = known().rev().take_while(|state| Some(state.replicas.len()) == final_count);
        fewest.into_iter().chain(last.last())
    }

    /// The states that were in force between these times, ± [`SLACK_MS`].
    fn between(&self, from_ms: u64, to_ms: u64) -> &[&'a PartitionState] {
        let (from_ms, to_ms) = (from_ms.saturating_sub(SLACK_MS), to_ms.saturating_add(SLACK_MS));
        let first = self.states.partition_point(|state| state.at_ms <= from_ms).saturating_sub(1);
        let after = self.states.partition_point(|state| state.at_ms <= to_ms);
        self.states.get(first..after).unwrap_or(&[])
    }

    pub(crate) fn leader_changes(&self) -> Vec<LeaderChange> {
        let mut changes = Vec::new();
        let mut leader = None;
        for pair in self.states.windows(2) {
            let (before, after) = (pair[0], pair[1]);
            if before.leader >= 0 {
                leader = Some(before.leader);
            }
            let Some(from) = leader else { continue };
            if after.leader < 0 {
                continue;
            }
            // Each election increments the leader epoch: a larger difference means that one was not
            // observed.
            let epochs = i64::from(after.leader_epoch) - i64::from(before.leader_epoch);
            let missed = epochs > 1 || self.was_unobserved(before.at_ms, after.at_ms);
            let may_be_reelected = missed && epochs > 0;
            if after.leader == from && !may_be_reelected {
                continue;
            }
            let eligible = before.isr.contains(&after.leader) || before.elr.contains(&after.leader);
            let election = match (eligible, missed) {
                (false, _) => Election::Unclean,
                (true, true) => Election::Unseen,
                (true, false) => Election::Clean,
            };
            let (at_ms, to) = (after.at_ms, after.leader);
            let since_ms = self.unobserved_since_ms(at_ms).unwrap_or(at_ms);
            let is_preferred = after.replicas.first() == Some(&to) && after.isr.contains(&from);
            let looks_requested =
                election == Election::Clean && (is_preferred || !after.replicas.contains(&from));
            changes.push(LeaderChange { at_ms, since_ms, from, to, election, looks_requested });
        }
        changes
    }

    /// The start of the period without responses that ended just before this time.
    fn unobserved_since_ms(&self, at_ms: u64) -> Option<u64> {
        let just_before = |until: u64| until <= at_ms && until.saturating_add(SLACK_MS) >= at_ms;
        let ended = self.unobserved.iter().filter(|(_, until)| just_before(*until));
        ended.map(|(since, _)| *since).min()
    }

    fn was_unobserved(&self, from_ms: u64, to_ms: u64) -> bool {
        self.unobserved.iter().any(|(since, until)| *since < to_ms && *until > from_ms)
    }

    pub(crate) fn was_unobserved_after(&self, at_ms: u64) -> bool {
        self.unobserved.iter().any(|(_, until)| *until > at_ms)
    }

    /// When the ISR was full for the first time after `at_ms`.
    pub(crate) fn full_after(&self, at_ms: u64) -> Option<u64> {
        let full = |state: &&&PartitionState| {
            state.at_ms >= at_ms
                && !state.replicas.is_empty()
                && state.replicas.iter().all(|replica| state.isr.contains(replica))
        };
        self.states.iter().find(full).map(|state| state.at_ms)
    }

    /// Destroyed copies of records that were acknowledged from `first_ms` to `last_ms`. Only
    /// destructions at `last_ms` or later count.
    pub(crate) fn destructions(
        &self,
        topic: Option<&TopicFacts>,
        first_ms: u64,
        last_ms: u64,
    ) -> Vec<Destruction> {
        let replicas: BTreeSet<i32> =
            self.states.iter().flat_map(|state| state.replicas.iter().copied()).collect();
        let mut destructions: Vec<Destruction> = Vec::new();
        for fault in self.faults {
            let Some(at_ms) = destroyed_ms(fault) else { continue };
            if at_ms.saturating_add(SLACK_MS) < last_ms
                || !destroys_records(fault, topic, first_ms, at_ms)
            {
                continue;
            }
            let ids = fault.nodes.iter().filter_map(|node| self.brokers.get(node).copied());
            let brokers: BTreeSet<i32> =
                ids.filter(|id| replicas.is_empty() || replicas.contains(id)).collect();
            if brokers.is_empty() {
                continue;
            }
            let from_ms = match fault.destroys {
                Destroys::Newer => fault.healed_ms,
                _ => fault.asked_ms,
            };
            destructions.push(Destruction {
                from_ms: from_ms.unwrap_or(at_ms).min(at_ms),
                at_ms,
                until_ms: at_ms.saturating_add(2 * SLACK_MS),
                cleared_ms: fault.cleared_ms.unwrap_or(u64::MAX),
                by_fault: Some(fault.destroys),
                brokers,
                is_confirmed: fault.confirmed_ms.is_some(),
            });
        }
        destructions.extend(
            self.removals().filter(|removal| removal.at_ms.saturating_add(SLACK_MS) >= last_ms),
        );
        destructions.sort_by_key(|destruction| destruction.at_ms);
        destructions
    }

    /// Copies on brokers that a reassignment removed from the replicas. The observation that lacks
    /// them also has the ISR without them.
    fn removals(&self) -> impl Iterator<Item = Destruction> + '_ {
        self.states.windows(2).filter_map(|pair| {
            let (before, after) = (pair[0], pair[1]);
            let kept = |broker: &&i32| after.replicas.contains(broker);
            let brokers: BTreeSet<i32> =
                before.replicas.iter().filter(|broker| !kept(broker)).copied().collect();
            let at_ms = after.at_ms;
            let removal = Destruction {
                from_ms: at_ms,
                at_ms,
                until_ms: at_ms,
                cleared_ms: at_ms,
                by_fault: None,
                brokers,
                is_confirmed: true,
            };
            (!removal.brokers.is_empty()).then_some(removal)
        })
    }

    /// Whether one of these destructions left no in-sync or eligible replica with its copy. `None`:
    /// the observer did not see the ISR.
    pub(crate) fn left_no_intact_replica(&self, destructions: &[Destruction]) -> Option<bool> {
        let mut known = destructions.is_empty();
        for (index, destruction) in destructions.iter().enumerate() {
            let mut destroyed = destruction.brokers.clone();
            for earlier in &destructions[..index] {
                let is_restored = |broker: i32| {
                    self.has_rejoined(broker, earlier.at_ms, destruction.from_ms)
                        || self.has_replicated(broker, earlier.cleared_ms, destruction.from_ms)
                };
                destroyed.extend(earlier.brokers.iter().filter(|broker| !is_restored(**broker)));
            }
            let first = self
                .states
                .partition_point(|state| state.at_ms <= destruction.from_ms)
                .saturating_sub(1);
            let after = self.states.partition_point(|state| state.at_ms <= destruction.until_ms);
            for state in self.states.get(first..after).unwrap_or(&[]) {
                known = true;
                let mut eligible = state.isr.iter().chain(&state.elr);
                if eligible.all(|broker| destroyed.contains(broker)) {
                    return Some(true);
                }
            }
        }
        known.then_some(false)
    }

    /// Whether the broker left the ISR and returned to it between these times: it has fetched all
    /// records again.
    fn has_rejoined(&self, broker: i32, from_ms: u64, to_ms: u64) -> bool {
        let within = |state: &&&PartitionState| (from_ms..=to_ms).contains(&state.at_ms);
        let mut states = self.states.iter().filter(within);
        states.any(|state| !state.isr.contains(&broker))
            && states.any(|state| state.isr.contains(&broker))
    }

    /// Whether, between these times, a record was sent and acknowledged with acks=all, and the
    /// broker was in the ISR after that. It has then fetched the log up to this record, even if it
    /// left and rejoined the ISR between two observations.
    fn has_replicated(&self, broker: i32, from_ms: u64, to_ms: u64) -> bool {
        let first = self.replicated_ms.partition_point(|(sent_ms, _)| *sent_ms <= from_ms);
        let Some(&(_, acknowledged_ms)) = self.replicated_ms.get(first) else { return false };
        let visible_ms = acknowledged_ms.saturating_add(SLACK_MS);
        let (earlier, later) =
            self.states.split_at(self.states.partition_point(|state| state.at_ms <= visible_ms));
        let is_current = visible_ms <= to_ms && !self.was_unobserved(acknowledged_ms, visible_ms);
        let current = earlier.last().filter(|_| is_current);
        let later = later.iter().take_while(|state| state.at_ms <= to_ms);
        current.into_iter().chain(later).any(|state| state.isr.contains(&broker))
    }

    /// Whether a fault may have kept the broker from learning that it was replaced, so that it
    /// still acted as the leader at `at_ms`.
    pub(crate) fn was_held_back(&self, broker: i32, at_ms: u64) -> bool {
        let is_broker = |node: &str| self.brokers.get(node) == Some(&broker);
        let may_act = |asked_ms: Option<u64>, cleared_ms: Option<u64>| {
            let begun =
                asked_ms.is_some_and(|requested| requested <= at_ms.saturating_add(SLACK_MS));
            let over = cleared_ms.map_or(u64::MAX, |cleared| cleared.saturating_add(ZOMBIE_MS));
            begun && over >= at_ms
        };
        self.faults.iter().any(|fault| match fault.legs.as_slice() {
            // Nodes on both sides of a network partition may continue to act as leaders.
            [] => fault.sides().any(is_broker) && may_act(fault.asked_ms, fault.cleared_ms),
            // A fault that follows its role has released the former nodes.
            legs => legs.iter().any(|leg| {
                let cleared_ms = leg.cleared_ms.or(fault.cleared_ms);
                let mut sides = leg.nodes.iter().chain(&leg.peers);
                sides.any(|node| is_broker(node)) && may_act(Some(leg.asked_ms), cleared_ms)
            }),
        })
    }
}

/// When the fault destroyed copies, if it destroys any. `None`: it did not begin.
fn destroyed_ms(fault: &FaultRecord) -> Option<u64> {
    let begun_ms = match fault.has(Consequence::Decommissioned) {
        true => fault.asked_ms,
        false => fault.confirmed_ms.or(fault.healed_ms).or(fault.asked_ms),
    };
    // Healing restores the old copy, which contains all records from before the fault.
    match fault.destroys {
        Destroys::Newer => fault.cleared_ms.or(fault.healed_ms).or(begun_ms),
        _ => begun_ms,
    }
}

/// Whether the fault, at `at_ms`, destroys records that were acknowledged from `first_ms` on.
fn destroys_records(
    fault: &FaultRecord,
    topic: Option<&TopicFacts>,
    first_ms: u64,
    at_ms: u64,
) -> bool {
    if matches!(fault.state, FaultState::Planned | FaultState::NotInjected) {
        return false;
    }
    match fault.destroys {
        Destroys::Nothing => false,
        Destroys::Disk => true,
        // If some of the records were in the old copy, it does not explain their loss.
        Destroys::Newer => {
            fault.asked_ms.is_none_or(|requested| first_ms.saturating_add(SLACK_MS) >= requested)
        }
        // With flush.messages=1 every batch was synced before it counted.
        Destroys::Unsynced => topic
            .and_then(|topic| settings_at(topic, at_ms))
            .is_none_or(|settings| settings.flush_messages != 1),
    }
}

/// The id of the log's topic, if an earlier topic had the same name.
fn recreated_id(log: &LogFacts, topics: &[TopicFacts]) -> Option<[u8; 16]> {
    let own_topic = topics.iter().find(|topic| topic.topic == log.log.topic)?;
    let is_earlier =
        |other: &TopicFacts| other.name == own_topic.name && other.topic < own_topic.topic;
    topics.iter().any(is_earlier).then_some(own_topic.topic_id)
}

/// The settings in force at a time; for times before the first record, the first ones.
pub(crate) fn settings_at(topic: &TopicFacts, at_ms: u64) -> Option<&TopicSettings> {
    let after = topic.settings.partition_point(|(since_ms, _)| *since_ms <= at_ms);
    topic.settings.get(after.saturating_sub(1)).map(|(_, settings)| settings)
}

/// All settings that were in force between these times.
pub(crate) fn settings_between(
    topic: &TopicFacts,
    from_ms: u64,
    to_ms: u64,
) -> impl Iterator<Item = &TopicSettings> {
    let first = topic.settings.partition_point(|(since_ms, _)| *since_ms <= from_ms);
    let within = topic.settings.iter().skip(first.saturating_sub(1));
    let until = to_ms.max(from_ms);
    // The first one always counts, as in `settings_at`.
    within
        .enumerate()
        .take_while(move |(index, (since_ms, _))| *index == 0 || *since_ms <= until)
        .map(|(_, (_, settings))| settings)
}
