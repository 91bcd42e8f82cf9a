//! Faults in the middle of a change: when a log is truncated, a vote is written, an ISR change is
//! requested, the markers of a transaction are sent.
//!
//! Such a change takes a few milliseconds, which a random time hardly ever meets. An event that
//! does not occur by itself is drawn together with faults that cause it.

use super::features::{self, Feature};
use super::{Draw, clients, log, messages, target, topic_changes};
use scenario::{ClusterEvent, FailingOp, FaultKind, FaultTarget, Scenario, ScheduledFault};

const CHANCE_PERCENT: u64 = 40;

/// What makes an event likely.
#[derive(Clone, Copy)]
enum Cause {
    /// The load, or faults that the schedule has anyway.
    Nothing,
    LeaderCrash,
    LeaderShutdown,
    /// The leader appends records that its successor does not have.
    LeaderIsolation,
    FollowerCrashes,
    ControllerIsolation,
    CoordinatorCrash,
    ClientRestart,
    Reassignment,
}

const EVENTS: &[(Feature, &[(ClusterEvent, Cause)])] = {
    use {Cause::*, ClusterEvent::*};
    &[
        (
            features::ANY,
            &[
                (BrokerRegistered, LeaderCrash),
                (ShutdownBegan, LeaderShutdown),
                (ProducerIdsRequested, ClientRestart),
                (EpochsWritten, LeaderCrash),
                (CheckpointWritten, Nothing),
                (CheckpointWritten, LeaderShutdown),
            ],
        ),
        (
            features::REPLICATION,
            &[
                (IsrChangeRequested, LeaderCrash),
                (IsrChangeRequested, FollowerCrashes),
                (LeaderAlone, FollowerCrashes),
                (ElrJoined, FollowerCrashes),
                (LastKnownElrJoined, FollowerCrashes),
                (LogTruncated, LeaderIsolation),
                (ReplicaAdded, Reassignment),
                (ReplicaRemoved, Reassignment),
            ],
        ),
        (
            features::QUORUM,
            &[
                (VoteRequested, ControllerIsolation),
                (VoteWritten, ControllerIsolation),
                (MetadataTruncated, ControllerIsolation),
            ],
        ),
        (
            features::SNAPSHOTS,
            &[(SnapshotWritten, LeaderCrash), (SnapshotRequested, LeaderIsolation)],
        ),
        // The events of rare features are repeated, so that they are drawn about as often.
        (features::DYNAMIC_QUORUM, &[(VotersChanged, Nothing); 6]),
        (rolls_segments, &[(SegmentRolled, Nothing); 2]),
        (features::RETENTION, &[(SegmentDeleted, Nothing); 6]),
        (features::COMPACTION, &[(SegmentsCompacted, Nothing); 6]),
        (features::DIRECTORIES, &[(ReplicaMoved, Nothing); 6]),
        (features::COORDINATORS, &[(CoordinatorElected, CoordinatorCrash); 2]),
        (features::GROUPS, &[(GroupStateWritten, Nothing), (GroupStateWritten, ClientRestart)]),
        (
            features::CLASSIC_GROUPS,
            &[(MemberJoining, ClientRestart), (MemberSyncing, ClientRestart)],
        ),
        (features::SHARE_GROUPS, &[(ShareStateWritten, Nothing); 4]),
        (
            features::TRANSACTIONS,
            &[
                (TransactionStateWritten, Nothing),
                (ProducerInitializing, ClientRestart),
                (TransactionVerifying, Nothing),
                (TransactionEnding, Nothing),
                (MarkersSent, Nothing),
                (MarkersSent, ClientRestart),
            ],
        ),
        (features::COPIERS, &[(OffsetsInTransaction, Nothing); 4]),
    ]
};

fn rolls_segments(scenario: &Scenario) -> bool {
    let mut keys = scenario.topics.iter().flat_map(|topic| topic.properties.keys());
    keys.any(|key| key.starts_with("segment."))
}

pub(super) fn draw(scenario: &mut Scenario) {
    let mut draw = Draw::new(scenario.seed, "events");
    if draw.percent(CHANCE_PERCENT) {
        for _ in 0..draw.between(1, 3) {
            scenario.faults.extend(faults(&mut draw, scenario));
        }
    }
}

/// One or two faults that wait for the same event, and then those that cause it.
pub(super) fn faults(draw: &mut Draw, scenario: &Scenario) -> Vec<ScheduledFault> {
    let (event, cause) = *draw.of(&features::applicable(EVENTS, scenario));
    let at_ms = draw.between(0, scenario.phases.faults_ms / 2);
    let mut faults = Vec::new();
    for _ in 0..draw.of(&[1, 1, 2]) {
        let (for_ms, kind) = reaction(draw, scenario);
        let after_ms = if draw.percent(40) { 0 } else { draw.scaled(1, 60) };
        faults.push(ScheduledFault { at_ms, for_ms, upon: Some(event), after_ms, kind });
    }
    for kind in causes(draw, scenario, cause) {
        faults.push(ScheduledFault::at(at_ms, draw.between(600, 1_600), kind));
    }
    faults
}

/// A duration, and a fault; mostly on the node of the event.
fn reaction(draw: &mut Draw, scenario: &Scenario) -> (u64, FaultKind) {
    let target = match draw.between(0, 9) {
        0..=6 => FaultTarget::Same,
        7 => FaultTarget::Controller,
        _ => target(draw, scenario),
    };
    let (short_ms, silence_ms) = (draw.scaled(10, 1_500), draw.between(300, 2_000));
    match draw.between(0, 18) {
        0..=3 => (short_ms, FaultKind::Kill { target }),
        4..=6 => (short_ms, FaultKind::PowerLoss { target }),
        7 => (short_ms, FaultKind::Shutdown { target }),
        8 | 9 => (silence_ms, FaultKind::Stall { target }),
        10 => (silence_ms, FaultKind::Isolate { target }),
        11 => (0, FaultKind::Reset { target }),
        12 => {
            (0, FaultKind::DiskError { target, op: draw.of(&[FailingOp::Write, FailingOp::Sync]) })
        }
        13 => (short_ms, FaultKind::SlowDisk { target, factor: draw.u32(50, 1_000) }),
        14 => messages::fault(draw, scenario),
        15..=17 => {
            let (topic, partition) = log(draw, scenario);
            (0, topic_changes::any(draw, scenario, topic, partition))
        }
        _ => {
            let fault = clients::fault(draw, scenario);
            (fault.for_ms, fault.kind)
        }
    }
}

fn causes(draw: &mut Draw, scenario: &Scenario, cause: Cause) -> Vec<FaultKind> {
    let (topic, partition) = log(draw, scenario);
    let target = FaultTarget::Leader(topic, partition);
    let follower = |nth| FaultTarget::Follower(topic, partition, nth);
    match cause {
        Cause::Nothing => Vec::new(),
        Cause::LeaderCrash => vec![FaultKind::Kill { target }],
        Cause::LeaderShutdown => vec![FaultKind::Shutdown { target }],
        Cause::LeaderIsolation => {
            let others = scenario.node_ids().map(FaultTarget::Node);
            others.map(|to| FaultKind::Cut { from: target.clone(), to, one_way: false }).collect()
        }
        Cause::FollowerCrashes => {
            [0, 1].map(|nth| FaultKind::Kill { target: follower(nth) }).into()
        }
        Cause::ControllerIsolation => vec![FaultKind::Isolate { target: FaultTarget::Controller }],
        Cause::CoordinatorCrash => {
            vec![FaultKind::Kill { target: FaultTarget::Coordinator(draw.of(&[0, 1, 2, 3, 4, 5])) }]
        }
        Cause::ClientRestart => {
            vec![FaultKind::RestartClient { client: clients::client(draw, scenario) }]
        }
        Cause::Reassignment => {
            let mut replicas = || topic_changes::some_brokers(draw, scenario.cluster.brokers);
            (0..2).map(|_| FaultKind::Reassign { topic, partition, replicas: replicas() }).collect()
        }
    }
}
