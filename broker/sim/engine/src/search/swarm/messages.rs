//! Faults on single requests and responses: one is lost or late, or all of one API for a while.
//!
//! Many of them wait for an event, because a lost or late message matters most across a change of
//! leader or controller.

use super::{Draw, log, target};
use scenario::{ClusterEvent, FaultKind, FaultTarget, Messages, Peers, Scenario, ScheduledFault};

const CHANCE_PERCENT: u64 = 45;

const OF_PRODUCERS_AND_CONSUMERS: &[&str] =
    &["produce", "produce", "produce", "fetch", "metadata", "list-offsets", "init-producer-id"];
const OF_GROUP_MEMBERS: &[&str] = &[
    "offset-commit",
    "offset-commit",
    "offset-fetch",
    "join-group",
    "sync-group",
    "heartbeat",
    "consumer-group-heartbeat",
    "streams-group-heartbeat",
    "find-coordinator",
];
const OF_BROKERS: &[&str] = &[
    "fetch",
    "fetch",
    "alter-partition",
    "alter-partition",
    "broker-heartbeat",
    "broker-heartbeat",
    "broker-registration",
    "allocate-producer-ids",
];
const OF_THE_QUORUM: &[&str] =
    &["fetch", "vote", "begin-quorum-epoch", "end-quorum-epoch", "fetch-snapshot"];

/// Events around which a lost message is most interesting.
const EVENTS: &[ClusterEvent] = &[
    ClusterEvent::LeaderElected,
    ClusterEvent::ControllerElected,
    ClusterEvent::ProcessStarted,
    ClusterEvent::BrokerFenced,
    ClusterEvent::IsrShrunk,
    ClusterEvent::IsrExpanded,
];

pub(super) fn draw(scenario: &mut Scenario) {
    let mut draw = Draw::new(scenario.seed, "messages");
    if draw.percent(40) {
        // Metadata takes several requests, any of which can be lost or late.
        let properties = &mut scenario.cluster.properties;
        for key in
            ["controller.quorum.fetch.max.bytes", "controller.quorum.fetch.snapshot.max.bytes"]
        {
            properties.insert(key.to_owned(), draw.scaled(500, 8_000).to_string());
        }
    }
    if !draw.percent(CHANCE_PERCENT) {
        return;
    }
    for _ in 0..draw.between(1, 4) {
        let at_ms = draw.between(0, scenario.phases.faults_ms);
        let (for_ms, kind) = fault(&mut draw, scenario);
        let mut fault = ScheduledFault::at(at_ms, for_ms, kind);
        if draw.percent(40) {
            (fault.upon, fault.after_ms) = (Some(draw.of(EVENTS)), draw.scaled(1, 200));
            fault.at_ms /= 2;
        }
        scenario.faults.push(fault);
    }
}

/// A duration, and a fault on messages.
pub(super) fn fault(draw: &mut Draw, scenario: &Scenario) -> (u64, FaultKind) {
    let messages = messages(draw, scenario);
    fault_on(draw, messages)
}

/// A duration, and a fault on some of these messages.
pub(super) fn fault_on(draw: &mut Draw, mut messages: Messages) -> (u64, FaultKind) {
    messages.messages = draw.of(&[1, 1, 1, 2, 3, 0]);
    let for_ms =
        if messages.messages == 0 { draw.scaled(20, 1_500) } else { draw.scaled(200, 3_000) };
    let delay_ms = draw.scaled(5, 2_000);
    let kind = match draw.between(0, 9) {
        0..=1 => FaultKind::LoseRequest(messages),
        2..=4 => FaultKind::LoseResponse(messages),
        5..=7 => FaultKind::DelayApi(Messages { delay_ms, ..messages }),
        _ => FaultKind::DelayResponse(Messages { delay_ms, ..messages }),
    };
    (for_ms, kind)
}

fn messages(draw: &mut Draw, scenario: &Scenario) -> Messages {
    let has_groups = scenario.consumers.iter().any(|consumer| consumer.group.is_some());
    let messages_for = |api: &str, target, peers| Messages {
        target,
        peers,
        api: api.to_owned(),
        messages: 0,
        delay_ms: 0,
    };
    match draw.between(0, 9) {
        // The coordinator is not among the targets, so every broker is affected.
        0..=2 if has_groups => messages_for(draw.of(OF_GROUP_MEMBERS), None, Peers::Clients),
        0..=4 => {
            let (topic, partition) = log(draw, scenario);
            let leader = draw.percent(70).then_some(FaultTarget::Leader(topic, partition));
            messages_for(draw.of(OF_PRODUCERS_AND_CONSUMERS), leader, Peers::Clients)
        }
        5..=7 => messages_for(draw.of(OF_BROKERS), Some(target(draw, scenario)), Peers::Nodes),
        _ => {
            let voter = FaultTarget::Voter(u16::from(draw.percent(50)));
            let target = draw.of(&[FaultTarget::Controller, voter]);
            messages_for(draw.of(OF_THE_QUORUM), Some(target), Peers::Nodes)
        }
    }
}
