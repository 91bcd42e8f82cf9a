//! Loss windows: which times of a partition's acknowledged writes are gone, and how exposed the
//! partition was then.

use model::cluster::{Observation, PartitionState};
use model::facts::TopicFacts;
use model::fault::{Destroys, FaultRecord};
use model::finding::{Check, Kind};
use model::history::LogRef;
use model::loss_timeline::LostRecords;
use model::outages::LossWindow;
use model::settings::Acks;

/// Losses of a log whose acknowledgements are further apart are separate.
const APART_MS: u64 = 10_000;
/// The same with acks=0, where each record has its own time and a producer does not wait during an
/// outage.
const SENT_APART_MS: u64 = 1_000;
/// A log may acknowledge records for this long after the request of the fault that destroys them.
const AFTER_REQUEST_MS: u64 = 1_000;

/// Lost records of one log. The order of the fields is the order of sorting.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct Loss {
    log: LogRef,
    first_ack_ms: u64,
    last_ack_ms: u64,
    count: u64,
    /// It begins a new window if the one before has ended longer ago than this.
    apart_ms: u64,
}

/// The loss windows of all logs, by log and time. Records with acks=0 have no findings, and count
/// from when they were reported as sent.
pub fn loss_windows(
    checks: &[Check],
    records: &[LostRecords],
    topics: &[TopicFacts],
    faults: &[FaultRecord],
    observations: &[Observation],
) -> Vec<LossWindow> {
    let mut windows: Vec<(LogRef, LossWindow)> = Vec::new();
    for Loss { log, first_ack_ms, last_ack_ms, count, apart_ms } in sorted_losses(checks, records) {
        match windows.last_mut() {
            Some((last_log, window))
                if *last_log == log
                    && first_ack_ms <= window.last_ack_ms.saturating_add(apart_ms) =>
            {
                window.count += count;
                window.last_ack_ms = window.last_ack_ms.max(last_ack_ms);
            }
            _ => {
                let topic = topic_of(log, topics).map_or("", |topic| &topic.name);
                let partition = format!("{topic}-{}", log.partition);
                let window = LossWindow {
                    partition,
                    count,
                    first_ack_ms,
                    last_ack_ms,
                    ..LossWindow::default()
                };
                windows.push((log, window));
            }
        }
    }
    for (log, window) in &mut windows {
        add_exposure(window, faults);
        add_isr(window, &states_of(*log, topics, observations), topic_of(*log, topics));
    }
    windows.into_iter().map(|(_, window)| window).collect()
}

fn sorted_losses(checks: &[Check], records: &[LostRecords]) -> Vec<Loss> {
    let mut losses = Vec::new();
    let lost = checks.iter().filter(|check| check.name == Kind::LostWrite.as_str());
    for finding in lost.flat_map(|check| &check.findings) {
        let Some(first_ack_ms) = finding.first_ack_ms else { continue };
        let Some(last_ack_ms) = finding.last_ack_ms else { continue };
        losses.push(Loss {
            log: finding.log,
            first_ack_ms,
            last_ack_ms,
            count: finding.count,
            apart_ms: APART_MS,
        });
    }
    for record in records.iter().filter(|record| record.acks == Some(Acks::None)) {
        losses.push(Loss {
            log: record.log,
            first_ack_ms: record.acknowledged_ms,
            last_ack_ms: record.acknowledged_ms,
            count: record.count,
            apart_ms: SENT_APART_MS,
        });
    }
    losses.sort_unstable();
    losses
}

/// Adds the fault that caused the loss, and the time from the first lost acknowledgement to it.
/// That is the first destructive fault near the end of the window; the log may have stopped
/// acknowledging before it. Without such a fault, an election lost the records, and the last fault
/// before it counts.
fn add_exposure(window: &mut LossWindow, faults: &[FaultRecord]) {
    let last_ms = window.last_ack_ms;
    // Each as the time of its request and its id.
    let mut destructive = Vec::new();
    let mut earlier = Vec::new();
    for fault in faults {
        let Some(asked_ms) = fault.asked_ms else { continue };
        let is_near = asked_ms + AFTER_REQUEST_MS >= last_ms && asked_ms <= last_ms + APART_MS;
        if fault.destroys != Destroys::Nothing && is_near {
            destructive.push((asked_ms, fault.id));
        }
        if asked_ms <= last_ms + AFTER_REQUEST_MS {
            earlier.push((asked_ms, fault.id));
        }
    }
    let fault = destructive.into_iter().min().or(earlier.into_iter().max());
    window.fault = fault.map(|(_, id)| id);
    window.exposure_ms = fault.map(|(asked_ms, _)| asked_ms.saturating_sub(window.first_ack_ms));
}

/// Adds for how long the ISR was too small. A state lasts until the next observed one. Before the
/// first one, all ISRs were full: the run waits for that.
fn add_isr(window: &mut LossWindow, states: &[&PartitionState], topic: Option<&TopicFacts>) {
    let (first_ms, last_ms) = (window.first_ack_ms, window.last_ack_ms);
    if states.is_empty() {
        return;
    }
    let (mut one_copy_ms, mut below_min_isr_ms) = (0, 0);
    for (index, state) in states.iter().enumerate() {
        let until_ms = states.get(index + 1).map_or(last_ms, |next| next.at_ms.min(last_ms));
        let length_ms = until_ms.saturating_sub(state.at_ms.max(first_ms));
        let settings = topic.map_or(&[][..], |topic| &topic.settings);
        let in_force = settings.iter().rev().find(|(since_ms, _)| *since_ms <= state.at_ms);
        let in_force = in_force.or(settings.first());
        let min_isr = in_force.map_or(1, |(_, settings)| usize::from(settings.min_insync_replicas));
        one_copy_ms += if state.isr.len() <= 1 { length_ms } else { 0 };
        below_min_isr_ms += if state.isr.len() < min_isr { length_ms } else { 0 };
    }
    window.one_copy_ms = Some(one_copy_ms);
    window.below_min_isr_ms = Some(below_min_isr_ms);
}

fn topic_of(log: LogRef, topics: &[TopicFacts]) -> Option<&TopicFacts> {
    topics.iter().find(|topic| topic.topic == log.topic)
}

/// The observed states of a log, without those of other topics that had the same name.
fn states_of<'a>(
    log: LogRef,
    topics: &[TopicFacts],
    observations: &'a [Observation],
) -> Vec<&'a PartitionState> {
    let Some(topic) = topic_of(log, topics) else { return Vec::new() };
    let is_recreated =
        topics.iter().any(|other| other.name == topic.name && other.topic < topic.topic);
    let id = is_recreated.then_some(topic.topic_id);
    let log_state = |observation: &'a Observation| match observation {
        Observation::Partition(state)
            if state.topic == topic.name
                && state.partition == log.partition
                && state.recreated_id == id =>
        {
            Some(state)
        }
        _ => None,
    };
    observations.iter().filter_map(log_state).collect()
}

#[cfg(test)]
pub mod tests;
