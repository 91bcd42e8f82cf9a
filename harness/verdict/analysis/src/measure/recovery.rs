//! The cost of each fault, and the time until the cluster had recovered from it.

use super::{Gap, Measure};
use model::cluster::{Observation, PartitionState};
use model::fault::FaultRecord;
use model::verdict::Recovery;
use std::collections::BTreeMap;

/// Recovery is the start of the first sequence of this many good seconds: those in which at least
/// 99 % of the sends succeeded.
const GOOD_SECONDS: usize = 10;
/// An effect still belongs to a fault if it is this close to the fault's beginning or end.
const GRACE_MS: u64 = 1_000;

/// One entry for each injected fault.
pub fn recoveries(
    measure: &Measure,
    faults: &[FaultRecord],
    observations: &[Observation],
    end_ms: u64,
) -> Vec<Recovery> {
    let good: Vec<bool> = measure.windows.seconds().map(|second| second.is_good()).collect();
    let mut recoveries = Vec::new();
    for fault in faults {
        let Some(at_ms) = fault.asked_ms else { continue };
        let requested_ms = faults.iter().filter_map(|other| other.asked_ms);
        let next_ms = requested_ms.filter(|other_ms| *other_ms > at_ms).min();
        recoveries.push(recovery_from(measure, fault, at_ms, next_ms, end_ms, &good, observations));
    }
    recoveries
}

/// `good`: for each second of the run, whether enough of its sends succeeded.
fn recovery_from(
    measure: &Measure,
    fault: &FaultRecord,
    at_ms: u64,
    next_fault_ms: Option<u64>,
    end_ms: u64,
    good: &[bool],
    observations: &[Observation],
) -> Recovery {
    let next_ms = next_fault_ms.unwrap_or(end_ms).max(at_ms);
    // Late sends after the end of the fault, and a grace period of a second, have another cause. A
    // gap starts with the last success before it, so the gap of the next fault may start before
    // that fault.
    let over_ms = fault.cleared_ms.or(fault.healed_ms).unwrap_or(next_ms).saturating_add(GRACE_MS);
    let until_ms = over_ms.min(next_ms);
    // The gaps that were open when the fault began, or started while it was the current one.
    let caused_gaps = || {
        measure.gaps.iter().filter(|gap| {
            gap.to_ms > at_ms && gap.from_ms < until_ms && gap.from_ms + GRACE_MS > at_ms
        })
    };
    // Detection and the number of bad sends cover the same time. An outage may outlast its fault,
    // and the next fault explains later sends.
    let outage_end_ms = caused_gaps().map(|gap| gap.to_ms).max().unwrap_or(0);
    let sends_until_ms = over_ms.max(outage_end_ms).min(next_ms.saturating_sub(1));
    let began_with_fault =
        |gap: &&Gap| gap.from_ms <= fault.confirmed_ms.unwrap_or(at_ms) + GRACE_MS;
    let detection_ms = measure.windows.first_bad_ms(at_ms, sends_until_ms);
    let recovery_time_ms =
        recovered_at(good, at_ms, next_ms, end_ms).map(|at| at.saturating_sub(at_ms));
    let unrecovered_ms = match recovery_time_ms {
        Some(_) => None,
        None => bad_until(good, at_ms, next_ms.min(end_ms)).map(|at| at - at_ms),
    };
    // Replicas also catch up without load, so after the last fault this may be after the end of the
    // load.
    let (full_isr_ms, incomplete_isr_ms) =
        match isr_after(observations, at_ms, next_fault_ms, end_ms) {
            IsrAfter::NeverShrunk => (None, None),
            IsrAfter::Full { at_ms: full_ms } => (Some(full_ms - at_ms), None),
            IsrAfter::Incomplete { until_ms } => (None, Some(until_ms - at_ms)),
        };
    Recovery {
        fault: fault.id,
        detection_ms: detection_ms.map(|at| at - at_ms),
        first_success_ms: caused_gaps().filter(began_with_fault).map(|gap| gap.to_ms - at_ms).max(),
        recovery_time_ms,
        unrecovered_ms,
        full_isr_ms,
        incomplete_isr_ms,
        next_fault_ms: next_fault_ms.map(|at| at - at_ms),
        pause_ms: caused_gaps().map(|gap| gap.to_ms - gap.from_ms.max(at_ms)).max().unwrap_or(0),
        in_flight: measure.windows.open_at(fault.confirmed_ms.unwrap_or(at_ms)),
        bad_sends: measure.windows.bad_sends(at_ms, sends_until_ms),
    }
}

/// Start of the first ten good seconds after `at_ms`. `None` if the next fault came first.
fn recovered_at(good: &[bool], at_ms: u64, next_ms: u64, end_ms: u64) -> Option<u64> {
    let (first, last) = ((at_ms / 1000) as usize, (next_ms.min(end_ms) / 1000) as usize);
    // A load that is slower than its schedule ends before the clock does: the seconds without due
    // sends are unknown.
    let start = (first..last).find(|&second| {
        let stretch = good.get(second..second + GOOD_SECONDS);
        second + GOOD_SECONDS <= last && stretch.is_some_and(|seconds| !seconds.contains(&false))
    })?;
    Some((start as u64 * 1000).max(at_ms))
}

/// The end of the last second between these times with too few successful sends.
fn bad_until(good: &[bool], from_ms: u64, to_ms: u64) -> Option<u64> {
    let mut seconds = (from_ms / 1000..to_ms / 1000).rev();
    let last = seconds.find(|second| good.get(*second as usize) == Some(&false))?;
    Some(((last + 1) * 1000).max(from_ms))
}

enum IsrAfter {
    NeverShrunk,
    /// All ISRs were full again.
    Full {
        at_ms: u64,
    },
    /// At least one was not full until the next fault, or until the end of the load.
    Incomplete {
        until_ms: u64,
    },
}

/// The ISRs after a fault, until the next one if there is one.
fn isr_after(
    observations: &[Observation],
    at_ms: u64,
    next_fault_ms: Option<u64>,
    end_ms: u64,
) -> IsrAfter {
    let mut states: BTreeMap<(&str, u32), &PartitionState> = BTreeMap::new();
    let is_full = |states: &BTreeMap<_, &PartitionState>| {
        states.values().all(|state| state.isr.len() == state.replicas.len())
    };
    let (mut shrunk, until_ms) = (false, next_fault_ms.unwrap_or(end_ms).max(at_ms));
    for observation in observations {
        let Observation::Partition(state) = observation else { continue };
        if next_fault_ms.is_some_and(|next_ms| state.at_ms > next_ms) {
            break;
        }
        let is_after_fault = state.at_ms >= at_ms;
        // The ISR may have been incomplete before this fault.
        shrunk |= is_after_fault && !is_full(&states);
        states.insert((&state.topic, state.partition), state);
        if shrunk && is_full(&states) {
            return IsrAfter::Full { at_ms: state.at_ms };
        }
    }
    match is_full(&states) {
        true => IsrAfter::NeverShrunk,
        false => IsrAfter::Incomplete { until_ms },
    }
}

/// The periods from the injection of each fault until the cluster had recovered. Outside of them,
/// no fault explains a failed send.
pub fn affected(faults: &[FaultRecord], recoveries: &[Recovery], gaps: &[Gap]) -> Vec<(u64, u64)> {
    let mut periods = Vec::new();
    for fault in faults {
        let Some(from_ms) = fault.asked_ms else { continue };
        let healed_ms =
            fault.cleared_ms.or(fault.healed_ms).or(fault.confirmed_ms).unwrap_or(from_ms);
        let outages =
            gaps.iter().filter(|gap| gap.to_ms > from_ms && gap.from_ms < healed_ms + GRACE_MS);
        let outage_end_ms = outages.map(|gap| gap.to_ms).max().unwrap_or(0);
        let recovery = recoveries.iter().find(|recovery| recovery.fault == fault.id);
        let full_isr_ms =
            recovery.and_then(|recovery| recovery.full_isr_ms).map_or(0, |ms| from_ms + ms);
        periods.push((from_ms, healed_ms.max(outage_end_ms).max(full_isr_ms) + GRACE_MS));
    }
    periods
}
