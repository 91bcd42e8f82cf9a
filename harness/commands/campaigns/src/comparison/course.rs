//! Finds out whether the outage and the loss of a trial ended with the failover, later, or only
//! with its fault.

use analysis::measure::union_ms;
use model::cluster::{Observation, PartitionState};
use model::fault::FaultRecord;
use model::history::Phase;
use model::outage_incident::Operation;
use model::settings::Acks;
use nemesis::operator::is_by_operator;
use reports::compare::year::{Course, End};
use reports::facts::Facts;
use std::collections::{BTreeMap, BTreeSet};

/// Records are lost in batches: a loss that ended this shortly before a time may have continued.
const LOSS_PAUSE_MS: u64 = 500;
/// Clients that notice a failover follow it within this time.
const FOLLOW_MS: u64 = 10_000;

/// Measures how the outages and losses of a trial ended. `brokers` has their ids by name. `None`:
/// no fault was injected and healed, or the load did not end.
pub(super) fn measure(facts: &Facts, brokers: &BTreeMap<String, i32>) -> Option<Course> {
    // The outage of one cluster is not that of an application that can fail over.
    if facts.mirror.is_some() {
        return None;
    }
    let (series, verdict) = (&facts.series, &facts.verdict);
    let end_ms = phase_start_ms(facts, Phase::Heal)?;
    let baseline_ms = phase_start_ms(facts, Phase::Baseline)?;
    let sent: f64 = series.offered.iter().copied().map(f64::from).sum();
    if end_ms <= baseline_ms || sent == 0.0 {
        return None;
    }
    let load_ms = (end_ms - baseline_ms) as f64;
    let writes = verdict.availability.writes.as_ref()?;
    let mut outages =
        Vec::from_iter(writes.longest.iter().map(|outage| (outage.from_ms, outage.to_ms)));
    let incidents = verdict.availability.incidents.iter();
    let incidents = incidents.filter(|incident| incident.operation == Operation::Write);
    outages.extend(incidents.map(|incident| (incident.from_ms, incident.to_ms)));
    outages.sort_unstable();
    let listed_ms = union_ms(outages.iter().copied());
    let downtime_ms = verdict.availability.total_outage_ms;
    // At a low rate, the time between two records of a partition may exceed `LOSS_PAUSE_MS`.
    let partitions: u32 = facts.topics.values().map(|topic| topic.partitions).sum();
    let pause_ms = LOSS_PAUSE_MS + (f64::from(partitions) * load_ms / sent) as u64;
    let losses = verdict.losses.iter().map(|loss| (loss.first_ack_ms, loss.last_ack_ms + pause_ms));
    let faults = failures(facts, brokers);
    let mut outage_end = worst_end(&outages, &faults, Failure::end_of_outage);
    // The verdict does not have the times of every outage.
    if downtime_ms > listed_ms && faults.iter().any(|fault| fault.failover_ms.is_none()) {
        outage_end = outage_end.max(End::Unclear);
    }
    // An outage without a later acknowledgement is closed at the end of the load.
    if outages.iter().any(|(_, to_ms)| *to_ms == end_ms) {
        outage_end = End::NotObserved;
    }
    let lengths_ms = faults.iter().map(|fault| fault.healed_ms.saturating_sub(fault.asked_ms));
    Some(Course {
        records_per_s: 1000.0 / load_ms * sent,
        fault_ms: lengths_ms.clone().min()?,
        longest_fault_ms: lengths_ms.max()?,
        downtime_ms,
        outage_end,
        loss_end: worst_end(&Vec::from_iter(losses), &faults, Failure::end),
        needed_operator: verdict.faults.iter().any(is_by_operator),
    })
}

/// `None`: the run did not reach this phase.
pub(super) fn phase_start_ms(facts: &Facts, phase: Phase) -> Option<u64> {
    facts.series.phases.iter().find(|(begun, _)| *begun == phase).map(|(_, at_ms)| *at_ms)
}

/// The times of a fault that was healed.
struct Failure {
    asked_ms: u64,
    /// Since when no partition needed the failed brokers. `None`: one did until the healing.
    failover_ms: Option<u64>,
    healed_ms: u64,
}

impl Failure {
    /// Like [`Failure::end`], but a short pause after the failover is not the outage that the fault
    /// began.
    fn end_of_outage(&self, from_ms: u64, to_ms: u64) -> End {
        let is_separate =
            self.failover_ms.is_some_and(|at_ms| from_ms > at_ms) && to_ms < from_ms + FOLLOW_MS;
        if is_separate { End::Independent } else { self.end(from_ms, to_ms) }
    }

    /// How an outage or a loss with these times ended, in relation to this fault.
    fn end(&self, from_ms: u64, to_ms: u64) -> End {
        if from_ms > self.healed_ms || to_ms < self.asked_ms {
            return End::Independent;
        }
        let lasted_until_healing = to_ms >= self.healed_ms;
        let Some(failover_ms) = self.failover_ms else {
            return if lasted_until_healing { End::WithFault } else { End::Independent };
        };
        let outlasted_failover = to_ms.min(self.healed_ms) > failover_ms + FOLLOW_MS;
        match (lasted_until_healing, outlasted_failover) {
            (false, false) => End::WithFailover,
            (false, true) => End::AfterFailover,
            (true, false) => End::Unclear,
            (true, true) => End::Persistent,
        }
    }
}

/// The faults that stand for a real failure. Of a recipe, only the kind of fault that is healed
/// last counts: the others prepare it.
fn failures(facts: &Facts, brokers: &BTreeMap<String, i32>) -> Vec<Failure> {
    let injected = || facts.verdict.faults.iter().filter(|fault| !is_by_operator(fault));
    let is_failure = |fault: &&FaultRecord| {
        let in_recipe = injected().filter(|other| other.recipe == fault.recipe);
        let last = in_recipe.max_by_key(|other| other.healed_ms);
        fault.recipe.is_none() || last.is_some_and(|last| last.name == fault.name)
    };
    let failure = |fault: &FaultRecord| {
        let (asked_ms, healed_ms) = (fault.asked_ms?, fault.healed_ms?);
        let in_effect = injected().filter(is_failure).filter(|other| {
            other.asked_ms <= Some(healed_ms) && other.healed_ms >= Some(healed_ms)
        });
        let nodes = in_effect.flat_map(|other| &other.nodes);
        let targets = Vec::from_iter(nodes.filter_map(|node| brokers.get(node).copied()));
        let failover_ms = failover_ms(&targets, facts, asked_ms, healed_ms);
        Some(Failure { asked_ms, failover_ms, healed_ms })
    };
    injected().filter(is_failure).filter_map(failure).collect()
}

/// The time since which all partitions were writable without the targets, until the healing.
fn failover_ms(targets: &[i32], facts: &Facts, asked_ms: u64, healed_ms: u64) -> Option<u64> {
    if targets.is_empty() {
        return None;
    }
    let changes = partition_states(facts).map(|state| state.at_ms).chain([asked_ms]);
    let changes =
        BTreeSet::from_iter(changes.filter(|at_ms| (asked_ms..=healed_ms).contains(at_ms)));
    changes.into_iter().rev().take_while(|at_ms| is_writable_without(targets, facts, *at_ms)).last()
}

fn partition_states(facts: &Facts) -> impl Iterator<Item = &PartitionState> {
    facts.observations.iter().filter_map(|observation| match observation {
        Observation::Partition(state) => Some(state),
        _ => None,
    })
}

/// Whether every partition had a leader, and enough replicas, on other brokers.
fn is_writable_without(targets: &[i32], facts: &Facts, at_ms: u64) -> bool {
    let earlier = partition_states(facts).filter(|state| state.at_ms <= at_ms);
    let latest = BTreeMap::from_iter(earlier.map(|state| ((&state.topic, state.partition), state)));
    let waits_for_all = facts.producers.iter().any(|producer| producer.acks == Acks::All);
    latest.into_values().all(|PartitionState { topic, leader, replicas, .. }| {
        let Some(settings) = facts.topics.get(topic) else { return true };
        let needed = if waits_for_all { settings.min_insync_replicas.into() } else { 1 };
        let others = Vec::from_iter(replicas.iter().filter(|id| !targets.contains(id)));
        others.contains(&leader) && others.len() >= needed
    })
}

/// The greatest [`End`] of any period in relation to any fault. `periods` has the start and the
/// end of each outage or loss.
fn worst_end(
    periods: &[(u64, u64)],
    faults: &[Failure],
    end_of: fn(&Failure, u64, u64) -> End,
) -> End {
    let ends =
        faults.iter().flat_map(|fault| periods.iter().map(|(from, to)| end_of(fault, *from, *to)));
    ends.max().unwrap_or(End::Independent)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_end_of_an_outage_is_related_to_the_failover_and_the_healing() {
        for (failover_ms, healed_ms, to_ms, expected) in [
            (Some(9_000), 70_000, 10_000, End::WithFailover),
            (Some(9_000), 70_000, 61_000, End::AfterFailover),
            (Some(9_000), 70_000, 71_000, End::Persistent),
            (Some(9_000), 10_000, 71_000, End::Unclear),
            (None, 10_000, 11_000, End::WithFault),
            (None, 10_000, 5_000, End::Independent),
            (Some(50), 300, 400, End::Independent),
            (None, 99, 5_000, End::Independent),
        ] {
            let failure = Failure { asked_ms: 0, failover_ms, healed_ms };
            assert_eq!(failure.end_of_outage(100, to_ms), expected);
        }
    }

    /// At a low rate, each lost record is a loss of its own.
    #[test]
    fn a_short_loss_after_the_failover_counts_and_a_short_pause_does_not() {
        let split = Failure { asked_ms: 0, failover_ms: Some(9_000), healed_ms: 70_000 };
        assert_eq!(split.end(69_000, 70_500), End::Persistent);
        assert_eq!(split.end_of_outage(69_000, 70_500), End::Independent);
    }
}
