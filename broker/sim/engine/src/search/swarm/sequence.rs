//! Sequences: faults that begin shortly after an earlier one, or shortly after an event that it
//! causes, often on the same node.
//!
//! Independent random times hardly ever put two faults within some milliseconds of each other.
//! Examples that are drawn here: a broker goes silent just before the active controller fails;
//! power is lost during the start that follows a clean shutdown; a replaced leader is elected again
//! while its producers still wait.

use super::{Draw, messages, target};
use scenario::{ClusterEvent, FaultKind, FaultTarget, Messages, Peers, Scenario, ScheduledFault};

const CHANCE_PERCENT: u64 = 40;
/// The longest gap between a fault and the next one.
const GAP_MS_MAX: u64 = 400;

/// What usually follows when a process ends.
const AFTER_AN_END: &[ClusterEvent] = &[
    ClusterEvent::ProcessStarted,
    ClusterEvent::ProcessStarted,
    ClusterEvent::ProcessStarted,
    ClusterEvent::ProcessEnded,
    ClusterEvent::LeaderElected,
    ClusterEvent::BrokerUnfenced,
    ClusterEvent::IsrExpanded,
];
/// What usually follows when a node is silent for a while.
const AFTER_SILENCE: &[ClusterEvent] = &[
    ClusterEvent::BrokerFenced,
    ClusterEvent::LeaderReplaced,
    ClusterEvent::LeaderElected,
    ClusterEvent::LeaderElected,
    ClusterEvent::ControllerElected,
    ClusterEvent::BrokerUnfenced,
    ClusterEvent::IsrExpanded,
];

pub(super) fn draw(scenario: &mut Scenario) {
    let mut draw = Draw::new(scenario.seed, "sequences");
    if !draw.percent(CHANCE_PERCENT) {
        return;
    }
    for _ in 0..draw.between(1, 2) {
        let at_ms = draw.between(0, scenario.phases.faults_ms * 3 / 4);
        let first = target(&mut draw, scenario);
        let (for_ms, kind) = step(&mut draw, scenario, first);
        let mut last = ScheduledFault::at(at_ms, for_ms, kind);
        for _ in 0..draw.between(1, 3) {
            let next = next(&mut draw, scenario, &last);
            scenario.faults.push(std::mem::replace(&mut last, next));
        }
        scenario.faults.push(last);
    }
}

/// The fault after `last`.
fn next(draw: &mut Draw, scenario: &Scenario, last: &ScheduledFault) -> ScheduledFault {
    let target = match draw.between(0, 9) {
        0..=4 => FaultTarget::Same,
        5..=7 => FaultTarget::Controller,
        _ => target(draw, scenario),
    };
    let (for_ms, kind) = step(draw, scenario, target);
    let gap_ms = if draw.percent(20) { 0 } else { draw.scaled(1, GAP_MS_MAX) };
    let mut fault = ScheduledFault::at(last.at_ms, for_ms, kind);
    match last.upon {
        // After the same event.
        Some(_) if draw.percent(50) => {
            (fault.upon, fault.after_ms) = (last.upon, last.after_ms + gap_ms);
        }
        None if draw.percent(50) => {
            let from_end = draw.percent(30);
            fault.at_ms += gap_ms + if from_end { last.for_ms } else { 0 };
        }
        _ => {
            let events = if ends_process(&last.kind) { AFTER_AN_END } else { AFTER_SILENCE };
            (fault.upon, fault.after_ms) = (Some(draw.of(events)), gap_ms);
        }
    }
    fault
}

fn ends_process(kind: &FaultKind) -> bool {
    matches!(
        kind,
        FaultKind::Kill { .. } | FaultKind::PowerLoss { .. } | FaultKind::Shutdown { .. }
    )
}

/// A duration, and one fault of a sequence.
fn step(draw: &mut Draw, scenario: &Scenario, target: FaultTarget) -> (u64, FaultKind) {
    // Long enough for the session to expire in most schedules.
    let silence_ms = draw.between(300, 2_500);
    match draw.between(0, 13) {
        0..=2 => (draw.scaled(10, 1_500), FaultKind::Kill { target }),
        3..=4 => (draw.scaled(10, 1_500), FaultKind::PowerLoss { target }),
        5..=6 => (0, FaultKind::Shutdown { target }),
        7..=8 => (silence_ms, FaultKind::Stall { target }),
        9 => (silence_ms, FaultKind::Isolate { target }),
        // The broker is fenced although it serves its clients, and learns of that from the
        // metadata.
        10..=11 => {
            let api = "broker-heartbeat".to_owned();
            let (target, peers) = (Some(target), Peers::Nodes);
            let messages = Messages { target, peers, api, messages: 0, delay_ms: 0 };
            (silence_ms, FaultKind::LoseRequest(messages))
        }
        12 => (0, FaultKind::ElectPreferred),
        _ => messages::fault(draw, scenario),
    }
}
