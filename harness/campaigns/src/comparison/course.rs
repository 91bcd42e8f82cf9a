//! Finds out whether the outage and the loss of a trial ended by themselves, or only with its
//! fault.

use analysis::measure::union_ms;
use model::cluster::{Observation, PartitionState};
use model::fault::FaultRecord;
use model::history::Phase;
use model::settings::Acks;
use plan::operator::is_by_operator;
use reports::compare::Comparison;
use reports::compare::year::{Course, End};
use reports::facts::Facts;
use std::collections::BTreeMap;
use store::RunDir;
use store::run_record::RunRecord;

/// Records are lost in batches: a loss that ended this shortly before a time may have continued.
const LOSS_PAUSE_MS: u64 = 500;
/// Clients that notice a failover follow it within this time.
const FOLLOW_MS: u64 = 10_000;

/// `brokers`: their ids by name. `None`: no fault was injected and healed, or the load did not end.
pub(super) fn of(facts: &Facts, brokers: &BTreeMap<String, i32>) -> Option<Course> {
    // The outage of one cluster is not that of an application that can fail over.
    if facts.mirror.is_some() {
        return None;
    }
    let (series, verdict) = (&facts.series, &facts.verdict);
    let start = |phase| series.phases.iter().find(|(of, _)| *of == phase).map(|(_, at_ms)| *at_ms);
    let end_ms = start(Phase::Heal)?;
    let load_ms = end_ms.checked_sub(start(Phase::Baseline)?).filter(|ms| *ms > 0)? as f64;
    let sent: f64 =
        Some(series.offered.iter().copied().map(f64::from).sum()).filter(|n| *n > 0.0)?;
    let writes = verdict.availability.writes.as_ref()?;
    let mut outages = Vec::from_iter(writes.longest.iter().map(|one| (one.from_ms, one.to_ms)));
    outages.sort_unstable();
    let listed_ms = union_ms(outages.iter().copied());
    let downtime_ms = verdict.availability.total_outage_ms;
    let losses = verdict.losses.iter().map(|of| (of.first_ack_ms, of.last_ack_ms + LOSS_PAUSE_MS));
    let faults = healings(facts, brokers);
    let outage_end = match end(&outages, &faults) {
        // An outage without a later acknowledgement is closed at the end of the load.
        _ if outages.iter().any(|(_, to_ms)| *to_ms == end_ms) => End::NotObserved,
        // The verdict has the times of only the longest outage of each partition.
        End::Independent
            if downtime_ms > listed_ms
                && faults.iter().any(|fault| fault.end == End::WithFault) =>
        {
            End::Unclear
        }
        end => end,
    };
    Some(Course {
        records_per_s: 1000.0 / load_ms * sent,
        fault_ms: faults.iter().map(|fault| fault.after_ms).min()?,
        downtime_ms,
        outage_end,
        loss_end: end(&Vec::from_iter(losses), &faults),
        needed_operator: verdict.faults.iter().any(is_by_operator),
    })
}

/// Completes the trials of an older comparison from their runs, where these still exist.
pub(super) fn add_missing(comparison: &mut Comparison, directory: &RunDir) {
    let stored = |report: &str| {
        let run = RunDir::with_file(directory.file(report).parent()?, "facts.json")?;
        let record: RunRecord = run.read_json("run.json").ok()?;
        of(&run.read_json("facts.json").ok()?, &record.brokers)
    };
    let cells = comparison.settings.iter_mut().flat_map(|setting| &mut setting.cells);
    for trial in cells.flat_map(|cell| &mut cell.trials) {
        trial.course = trial.course.or_else(|| stored(&trial.report));
    }
}

/// The request to heal a fault.
struct Healing {
    at_ms: u64,
    /// Since the injection.
    after_ms: u64,
    /// That of an outage or a loss that is in progress.
    end: End,
}

/// Of a recipe, only the kind of fault that is healed last counts: the others prepare it.
fn healings(facts: &Facts, brokers: &BTreeMap<String, i32>) -> Vec<Healing> {
    let injected = || facts.verdict.faults.iter().filter(|fault| !is_by_operator(fault));
    let is_failure = |fault: &&FaultRecord| {
        let of_recipe = injected().filter(|other| other.recipe == fault.recipe);
        let last = of_recipe.max_by_key(|other| other.healed_ms);
        fault.recipe.is_none() || last.is_some_and(|last| last.name == fault.name)
    };
    let healing = |fault: &FaultRecord| {
        let at_ms = fault.healed_ms?;
        let targets = Vec::from_iter(fault.nodes.iter().filter_map(|of| brokers.get(of).copied()));
        let after_ms = at_ms.saturating_sub(fault.asked_ms?);
        let has_failed_over =
            |at_ms| !targets.is_empty() && is_writable_without(&targets, facts, at_ms);
        let end = match has_failed_over(at_ms) {
            false => End::WithFault,
            true if after_ms > FOLLOW_MS && has_failed_over(at_ms - FOLLOW_MS) => End::Persistent,
            true => End::Unclear,
        };
        Some(Healing { at_ms, after_ms, end })
    };
    injected().filter(is_failure).filter_map(healing).collect()
}

/// Whether every partition had a leader, and enough replicas, on other brokers.
fn is_writable_without(targets: &[i32], facts: &Facts, at_ms: u64) -> bool {
    let mut latest = BTreeMap::new();
    for observation in &facts.observations {
        if let Observation::Partition(state) = observation
            && state.at_ms <= at_ms
        {
            latest.insert((&state.topic, state.partition), state);
        }
    }
    let waits_for_all = facts.producers.iter().any(|producer| producer.acks == Acks::All);
    latest.into_values().all(|PartitionState { topic, leader, replicas, .. }| {
        let Some(settings) = facts.topics.get(topic) else { return true };
        let needed = if waits_for_all { settings.min_insync_replicas.into() } else { 1 };
        let others = Vec::from_iter(replicas.iter().filter(|id| !targets.contains(id)));
        others.contains(&leader) && others.len() >= needed
    })
}

/// `periods`: the begin and the end of each outage or loss.
fn end(periods: &[(u64, u64)], faults: &[Healing]) -> End {
    let ends = faults
        .iter()
        .filter(|fault| periods.iter().any(|(from, to)| (*from..=*to).contains(&fault.at_ms)))
        .map(|fault| fault.end);
    ends.max().unwrap_or(End::Independent)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_healing_during_an_outage_may_have_ended_it() {
        let of = |at_ms| end(&[(100, 900)], &[Healing { at_ms, after_ms: 0, end: End::Unclear }]);
        assert_eq!([99, 800, 901].map(of), [End::Independent, End::Unclear, End::Independent]);
    }
}
