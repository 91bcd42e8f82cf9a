//! Timelines of lost records in clusters of three brokers, from the leader changes and files that a
//! run leaves.

use super::*;
use log::EpochEntry;
use log::checkpoint::format_epochs;
use model::cluster::{Observation, PartitionState};
use model::facts::HarnessPause;
use model::fault::{Destroys, FaultRecord, FaultState, Role};
use model::history::{LogRef, TopicRef};
use model::loss_timeline::{CopyFate, ElectedFrom, LogEvent, LossTimeline, LostRecords, Removal};
use model::settings::Acks;
use std::collections::BTreeMap;
use uuid::Uuid;
use wire::batch::{Batch, BatchBuilder, Compression, Producer};
use wire::metadata::{MetadataRecord, PartitionChangeRecord, PartitionRecord};

const LOG: LogRef = LogRef { topic: TopicRef(0), partition: 0 };

fn lost(first_offset: i64, count: u64, acknowledged_ms: u64) -> LostRecords {
    let (first_offset, acks) = (Some(first_offset), Some(Acks::All));
    let first_id = model::history::RecordId { session: model::history::Session(1), sequence: 0 };
    LostRecords { log: LOG, first_id, first_offset, count, acknowledged_ms, acks }
}

fn change(at_ms: u64, leader: i32, leader_epoch: i32, isr: &[i32]) -> PartitionChange {
    let (replicas, isr) = (vec![1, 2, 3], isr.to_vec());
    PartitionChange { at_ms, replicas, isr, elr: Vec::new(), leader, leader_epoch }
}

/// A replica with these leader epochs, each with the offset at which it begins.
fn replica(node: &str, epochs: &[(i32, i64)], end: i64) -> ReplicaLog {
    let mut log = ReplicaLog::new(node);
    for (index, (epoch, start)) in epochs.iter().enumerate() {
        let next = epochs.get(index + 1).map_or(end, |(_, start)| *start);
        for offset in *start..next {
            let mut builder = BatchBuilder::new(Compression::None);
            builder.append(0, None, None, &[]);
            log.batch(Batch::new(builder.build(offset, *epoch)).expect("a batch").header());
        }
    }
    let entries = epochs.iter().map(|&(epoch, start_offset)| EpochEntry { epoch, start_offset });
    log.checkpoint(&format_epochs(&entries.collect::<Vec<_>>())).expect("Kafka's format");
    log
}

fn event(at_ms: u64, node: &str, kind: NodeEventKind) -> NodeEvent {
    NodeEvent { at_ms, node: node.to_string(), kind }
}

fn truncated(at_ms: u64, node: &str, from_offset: i64, to_offset: i64) -> NodeEvent {
    event(at_ms, node, NodeEventKind::Truncated { from_offset: Some(from_offset), to_offset })
}

fn fault(id: u32, name: &str, node: &str, asked_ms: u64, destroys: Destroys) -> FaultRecord {
    FaultRecord {
        id,
        name: name.to_string(),
        recipe: None,
        role: Role::Leader,
        partition: None,
        nodes: vec![node.to_string()],
        state: FaultState::Cleared,
        destroys,
        consequences: Vec::new(),
        planned_ms: asked_ms,
        asked_ms: Some(asked_ms),
        confirmed_ms: Some(asked_ms),
        healed_ms: Some(asked_ms + 10),
        cleared_ms: Some(asked_ms + 20),
        for_ms: None,
        evidence: Vec::new(),
        parameters: BTreeMap::new(),
        legs: Vec::new(),
    }
}

fn explained(
    changes: Vec<PartitionChange>,
    replicas: Vec<ReplicaLog>,
    node_events: Vec<NodeEvent>,
    faults: &[FaultRecord],
    lost: &[LostRecords],
) -> Vec<LossTimeline> {
    let brokers = BTreeMap::from([1, 2, 3].map(|id| (id, format!("n{id}"))));
    let (topic, brokers) = ("orders", &brokers);
    loss_timelines(
        &Evidence { log: LOG, topic, changes, replicas, node_events, faults, brokers },
        lost,
    )
}

fn fates(timeline: &LossTimeline) -> Vec<(&str, Option<&CopyFate>)> {
    timeline.copies.iter().map(|copy| (copy.node.as_str(), copy.fate.as_ref())).collect()
}

/// n1 acknowledges alone and is killed. n2, which is not in sync, is elected, and n1 truncates its
/// log.
#[test]
fn an_unclean_election_removes_what_only_the_leader_had() {
    let changes =
        vec![change(0, 1, 0, &[1, 2, 3]), change(50, 1, 0, &[1]), change(100, 2, 1, &[2])];
    let epochs = [(0, 0), (1, 10)];
    let replicas = ["n1", "n2", "n3"].map(|node| replica(node, &epochs, 30)).to_vec();
    let events = vec![truncated(120, "n1", 16, 10)];
    let faults = [fault(1, "kill", "n1", 90, Destroys::Nothing)];
    // Offset 12 was acknowledged in another millisecond.
    let lost = [lost(10, 2, 60), lost(12, 1, 61), lost(13, 3, 70)];
    let found = explained(changes, replicas, events, &faults, &lost);
    let [timeline] = &found[..] else { panic!("records with the same fate: {found:#?}") };

    assert_eq!(
        (timeline.count, timeline.first_offset, timeline.last_offset),
        (6, Some(10), Some(15))
    );
    assert_eq!((timeline.first_ack_ms, timeline.last_ack_ms), (60, 70));
    let by = timeline.acknowledged_by.as_ref().expect("a leader");
    assert_eq!(
        (by.leader.as_str(), by.leader_epoch, &by.isr[..]),
        ("n1", 0, &["n1".to_string()][..])
    );
    assert_eq!(
        timeline.removal,
        Some(Removal::Election {
            at_ms: Some(100),
            leader: Some("n2".into()),
            leader_epoch: 1,
            log_end_offset: 10,
            elected_from: Some(ElectedFrom::Neither),
        })
    );
    let truncated = CopyFate::Truncated { at_ms: 120, to_offset: 10 };
    assert_eq!(fates(timeline), [("n1", Some(&truncated)), ("n2", None), ("n3", None)]);
    let times: Vec<u64> = timeline.events.iter().map(LogEvent::at_ms).collect();
    assert_eq!(times, [50, 90, 100, 120], "{:#?}", timeline.events);
}

/// All replicas have the records, but the leader loses its disk, returns first and is elected
/// again. n3 is down and keeps its copy.
#[test]
fn a_destroyed_leader_makes_complete_followers_truncate() {
    let changes =
        vec![change(0, 1, 0, &[1, 2, 3]), change(100, -1, 1, &[]), change(110, 1, 2, &[1])];
    let replicas =
        vec![replica("n1", &[(2, 0)], 5), replica("n2", &[(2, 0)], 5), replica("n3", &[(0, 0)], 8)];
    let events = vec![truncated(130, "n2", 8, 0)];
    let faults = [fault(4, "wipe", "n1", 90, Destroys::Disk)];
    let found = explained(changes, replicas, events, &faults, &[lost(0, 8, 60)]);
    let [timeline] = &found[..] else { panic!("one fate: {found:#?}") };
    assert!(
        matches!(
            timeline.removal,
            Some(Removal::Election { leader_epoch: 2, log_end_offset: 0, .. })
        ),
        "{:?}",
        timeline.removal
    );
    let wiped = CopyFate::Destroyed { at_ms: 90, fault: 4, name: "wipe".into() };
    let truncated = CopyFate::Truncated { at_ms: 130, to_offset: 0 };
    assert_eq!(
        fates(timeline),
        [("n1", Some(&wiped)), ("n2", Some(&truncated)), ("n3", Some(&CopyFate::Kept))]
    );
}

/// n1 is cut off from the controller and still acknowledges with acks=1, while n2 leads.
#[test]
fn a_deposed_leader_is_named_by_its_own_epoch() {
    let changes = vec![change(0, 1, 0, &[1, 2, 3]), change(100, 2, 1, &[2, 3])];
    let replicas = vec![replica("n2", &[(0, 0), (1, 10)], 30)];
    let found = explained(changes, replicas, Vec::new(), &[], &[lost(12, 2, 150)]);
    let by = found[0].acknowledged_by.as_ref().expect("a leader");
    assert_eq!((by.leader.as_str(), by.leader_epoch), ("n1", 0));
    assert!(matches!(found[0].removal, Some(Removal::Election { leader_epoch: 1, .. })));
}

/// The first election is visible only in the log of n2, because the next leader had an even shorter
/// log.
#[test]
fn records_with_different_fates_are_separated() {
    let changes =
        vec![change(0, 1, 0, &[1, 2, 3]), change(100, 2, 1, &[2]), change(200, 3, 2, &[3])];
    let replicas = vec![replica("n3", &[(0, 0), (2, 5)], 30)];
    let start = NodeEventKind::EpochStart { leader_epoch: 1, offset: 10 };
    let found =
        explained(changes, replicas, vec![event(100, "n2", start)], &[], &[lost(5, 10, 60)]);
    let removed: Vec<_> = found
        .iter()
        .map(|timeline| match &timeline.removal {
            Some(Removal::Election { leader_epoch, .. }) => {
                (timeline.first_offset, timeline.count, *leader_epoch)
            }
            other => panic!("{other:?}"),
        })
        .collect();
    assert_eq!(removed, [(Some(10), 5, 1), (Some(5), 5, 2)]);
}

#[test]
fn losses_without_an_election_are_described_by_the_log() {
    let changes = || vec![change(0, 1, 0, &[1, 2, 3])];
    let logs = || vec![replica("n1", &[(0, 10)], 30)];
    let removal = |lost| explained(changes(), logs(), Vec::new(), &[], &[lost])[0].removal.clone();
    assert_eq!(removal(lost(3, 1, 50)), Some(Removal::LogStart { log_start_offset: 10 }));
    assert_eq!(removal(lost(12, 1, 50)), Some(Removal::OtherRecords));
    assert_eq!(removal(lost(40, 1, 50)), None);
    let unknown = LostRecords { first_offset: None, ..lost(0, 3, 50) };
    let found = explained(changes(), logs(), Vec::new(), &[], &[unknown]);
    assert_eq!((found[0].count, &found[0].removal), (3, &None));
}

#[test]
fn without_any_file_the_records_are_still_counted() {
    let found =
        explained(Vec::new(), Vec::new(), Vec::new(), &[], &[lost(3, 4, 50), lost(9, 1, 60)]);
    let [timeline] = &found[..] else { panic!("nothing separates them: {found:#?}") };
    assert_eq!((timeline.count, &timeline.acknowledged_by, &timeline.removal), (5, &None, &None));
}

#[test]
fn each_record_with_a_leader_begins_a_leader_epoch() {
    let topic_id = Uuid::from_u128(7);
    let mut history = MetadataHistory::new([(*topic_id.as_bytes(), 0)]);
    let change = |leader: Option<i32>, isr: Option<Vec<i32>>| {
        let record =
            PartitionChangeRecord { leader, isr, ..PartitionChangeRecord::new(topic_id, 0) };
        MetadataRecord::PartitionChange(record)
    };
    // A change without the state before it, and one of another partition.
    history.feed(&change(Some(9), None), 5);
    let created = PartitionRecord {
        partition_id: 0,
        topic_id,
        replicas: vec![1, 2],
        isr: vec![1, 2],
        leader: 1,
        leader_epoch: 3,
        ..PartitionRecord::default()
    };
    let other = PartitionRecord { partition_id: 1, ..created.clone() };
    history.feed(&MetadataRecord::Partition(created), 10);
    history.feed(&MetadataRecord::Partition(other), 10);
    history.feed(&change(None, Some(vec![1])), 20);
    history.feed(&change(Some(-1), None), 30);
    history.feed(&change(Some(1), None), 40);
    let changes = history.take(*topic_id.as_bytes(), 0);
    let states: Vec<_> =
        changes.iter().map(|c| (c.at_ms, c.leader, c.leader_epoch, c.isr.len())).collect();
    assert_eq!(states, [(10, 1, 3, 2), (20, 1, 3, 1), (30, -1, 4, 1), (40, 1, 5, 1)]);
}

#[test]
fn the_observer_completes_the_metadata_log_and_corrects_its_times() {
    let seen = |at_ms, leader, leader_epoch| {
        Observation::Partition(PartitionState {
            at_ms,
            topic: "orders".into(),
            partition: 0,
            leader,
            leader_epoch,
            replicas: vec![1, 2, 3],
            isr: vec![1, 2],
            elr: Vec::new(),
            offline: Vec::new(),
            recreated_id: None,
        })
    };
    let observations = [seen(100, 1, 0), seen(5_100, 2, 1), seen(9_100, 3, 2)];
    let completed = |changes| {
        let changes = with_observations(changes, &observations, "orders", 0, [0; 16]);
        changes.iter().map(|c| (c.at_ms, c.leader_epoch)).collect::<Vec<_>>()
    };
    assert_eq!(completed(Vec::new()), [(100, 0), (5_100, 1), (9_100, 2)]);
    let snapshot = vec![change(5_000, 2, 1, &[2]), change(9_000, 3, 2, &[3])];
    assert_eq!(completed(snapshot), [(100, 0), (5_000, 1), (9_000, 2)]);
    // The controller's clock is an hour ahead. An ISR change keeps its distance from the election.
    let ahead = vec![
        change(10, 1, 0, &[1]),
        change(3_605_000, 2, 1, &[2]),
        change(3_605_700, 2, 1, &[2, 3]),
        change(3_609_000, 3, 2, &[3]),
    ];
    assert_eq!(completed(ahead), [(10, 0), (5_100, 1), (5_800, 1), (9_100, 2)]);
}

#[test]
fn lines_of_both_brokers_are_understood() {
    let start = NodeEventKind::EpochStart { leader_epoch: 2, offset: 17 };
    let truncated = |from_offset| NodeEventKind::Truncated { from_offset, to_offset: 17 };
    for (line, expected) in [
        (
            "INFO  a-b-0: became leader in leader epoch 2 at offset 17 (high watermark 0, ISR [2])",
            start,
        ),
        (
            "INFO [Broker id=1] Leader a-b-0 with topic id Some(XX6BNH7ER0-HzMH5Wz7Wvg) starts at \
             leader epoch 2 from offset 17 with partition epoch 0, high watermark 0",
            start,
        ),
        (
            "WARN  a-b-0: truncating from 20 to 17 (high watermark 18): its log diverges",
            truncated(Some(20)),
        ),
        (
            "INFO [UnifiedLog partition=a-b-0, dir=/data] Truncating to offset 17 (UnifiedLog)",
            truncated(None),
        ),
    ] {
        let line = format!("2026-11-21T07:34:00.123Z {line}");
        assert_eq!(parse_line(&line), Some((1_795_246_440_123, "a-b-0", expected)), "{line}");
    }
    for line in [
        "",
        "a-b-0: became leader in leader epoch 2 at offset 17 (without a time)",
        "2026-11-21T07:34:00.123Z INFO [UnifiedLog partition=a-b-0, dir=/d] Truncating to 0 has no \
         effect",
        "2026-11-21T07:34:00.123Z INFO [Broker id=1] Follower a-b-0 starts at leader epoch 0 from \
         offset 0 with",
        "2026-11-21T07:34:00.123Z INFO a: truncating from x to 5",
        "2026-1é-21T07:34:00.123Z INFO  a-b-0: truncating from 20 to 17 (",
    ] {
        assert_eq!(parse_line(line), None, "{line}");
    }
    let leap_day = "2024-02-29T00:00:00.000Z INFO  a-0: truncating from 20 to 17 (";
    assert_eq!(parse_line(leap_day).map(|(wall_ms, ..)| wall_ms), Some(1_709_164_800_000));
}

#[test]
fn the_time_of_a_run_leaves_out_its_pauses() {
    let pauses = [
        HarnessPause { until_ms: 100, length_ms: 250 },
        HarnessPause { until_ms: 300, length_ms: 1_200 },
    ];
    let time = RunTime { started_wall_ms: 10_000, pauses: &pauses };
    let at = [9_000, 10_100, 10_120, 10_150, 10_200, 10_350, 10_900, 11_350, 11_450];
    assert_eq!(
        at.map(|wall_ms| time.at_wall(wall_ms)),
        [0, 100, 100, 100, 150, 300, 300, 300, 400]
    );
}

#[test]
fn only_a_confirmed_fault_destroys_a_copy_and_the_first_one_counts() {
    let wipe = |id, at_ms| fault(id, "wipe", "n1", at_ms, Destroys::Disk);
    let faults = [FaultRecord { confirmed_ms: None, ..wipe(1, 70) }, wipe(2, 80), wipe(3, 900)];
    let changes = vec![change(0, 1, 0, &[1])];
    let found = explained(changes, Vec::new(), Vec::new(), &faults, &[lost(0, 8, 60)]);
    assert!(matches!(found[0].copies[0].fate, Some(CopyFate::Destroyed { fault: 2, .. })));
}

#[test]
fn a_timeline_claims_only_what_the_evidence_shows() {
    let explain = |changes, epochs: &[(i32, i64)], lost| {
        explained(changes, vec![replica("n1", epochs, 30)], Vec::new(), &[], &[lost]).remove(0)
    };
    let first = || change(0, 1, 1, &[1]);
    let overwritten = explain(vec![first()], &[(1, 0)], lost(12, 1, 50));
    assert_eq!(overwritten.copies[0].fate, None, "these offsets have other records");
    let older = explain(vec![first()], &[(0, 0), (1, 20)], lost(12, 1, 50));
    assert_eq!(older.removal, None, "the record there is of another leader epoch");
    let missed = explain(vec![first(), change(90, 2, 3, &[2])], &[(1, 0), (3, 9)], lost(12, 1, 50));
    assert!(matches!(missed.removal, Some(Removal::Election { elected_from: None, .. })));
    let inferred = LostRecords { first_offset: None, ..lost(0, 1, 50) };
    assert_eq!(explain(vec![first()], &[(1, 0)], inferred).acknowledged_by, None);
}

#[test]
fn records_without_offsets_are_separated_by_time() {
    let at = |ms| LostRecords { first_offset: None, ..lost(0, 1, ms) };
    let found = explained(Vec::new(), Vec::new(), Vec::new(), &[], &[at(50), at(9_000), at(90)]);
    assert_eq!(found.iter().map(|timeline| timeline.count).collect::<Vec<_>>(), [2, 1]);
}

#[test]
fn retention_does_not_hide_that_a_replaced_leader_acknowledged() {
    let changes = vec![change(0, 2, 1, &[1, 2]), change(100, 1, 2, &[1, 2])];
    let events = vec![
        event(110, "n1", NodeEventKind::EpochStart { leader_epoch: 2, offset: 10 }),
        event(700, "n2", NodeEventKind::Truncated { from_offset: Some(19), to_offset: 10 }),
    ];
    let found =
        explained(changes, vec![replica("n1", &[(2, 20)], 30)], events, &[], &[lost(10, 8, 150)]);
    assert!(
        matches!(found[0].removal, Some(Removal::Election { leader_epoch: 2, .. })),
        "{found:?}"
    );
}

#[test]
fn a_follower_that_truncates_after_its_restart_does_not_show_an_election_as_the_cause() {
    let removal_if_truncated_by = |node| {
        let changes = vec![change(0, 2, 1, &[1, 2]), change(100, 1, 2, &[1, 2])];
        let events = vec![
            event(110, "n1", NodeEventKind::EpochStart { leader_epoch: 2, offset: 10 }),
            event(700, node, NodeEventKind::Truncated { from_offset: None, to_offset: 5 }),
        ];
        let replicas = vec![replica("n1", &[(2, 20)], 30)];
        explained(changes, replicas, events, &[], &[lost(10, 8, 150)]).remove(0).removal
    };
    assert_eq!(removal_if_truncated_by("n3"), Some(Removal::LogStart { log_start_offset: 20 }));
    assert!(matches!(removal_if_truncated_by("n2"), Some(Removal::Election { .. })));
}

#[test]
fn a_tiered_log_does_not_begin_with_its_local_segments() {
    let faults = [fault(1, "wipe", "n1", 90, Destroys::Disk)];
    let explain = |first_offset| {
        let mut log = replica("n1", &[(0, 20)], 30);
        log.tiered_start = Some(5);
        let changes = vec![change(0, 1, 0, &[1, 2, 3])];
        explained(changes, vec![log], Vec::new(), &faults, &[lost(first_offset, 2, 60)]).remove(0)
    };
    assert_eq!(explain(0).removal, Some(Removal::LogStart { log_start_offset: 5 }));
    assert_eq!((explain(10).removal, fates(&explain(10))[0]), (None, ("n1", None)));
    let (changes, remote) = (vec![change(0, 1, 0, &[1])], vec![ReplicaLog::remote_tier(5)]);
    let without_files = explained(changes, remote, Vec::new(), &faults, &[lost(0, 2, 60)]);
    assert_eq!(without_files[0].removal, explain(0).removal);
}

#[test]
fn a_later_truncation_does_not_hide_that_the_elected_leader_was_wiped() {
    let changes = vec![change(0, 1, 0, &[1, 2, 3]), change(100, 1, 1, &[1])];
    let replicas = vec![replica("n1", &[(1, 0)], 5)];
    let faults = [fault(1, "wipe", "n1", 90, Destroys::Disk)];
    let events = vec![truncated(500, "n1", 7, 5)];
    let found = explained(changes, replicas, events, &faults, &[lost(0, 10, 60)]);
    assert!(matches!(fates(&found[0])[0], ("n1", Some(CopyFate::Destroyed { .. }))), "{found:#?}");
}

#[test]
fn a_first_batch_explains_the_inferred_acknowledgements_that_its_sequence_skips() {
    let mut log = replica("n1", &[(0, 0)], 7);
    let producer = Producer { id: 5, epoch: 0, base_sequence: 2 };
    let mut builder = BatchBuilder::new(Compression::None).producer(producer);
    builder.append(0, None, None, &[]);
    log.batch(Batch::new(builder.build(7, 0)).expect("a batch").header());
    let removal = |first_offset, count, at_ms| {
        let changes = vec![change(0, 1, 0, &[1, 2, 3]), change(100, 2, 1, &[2, 3])];
        let lost = LostRecords { first_offset, ..lost(0, count, at_ms) };
        explained(changes, vec![log.clone()], Vec::new(), &[], &[lost]).remove(0).removal
    };
    let skipped = Removal::SkippedSequences { offset: 7, base_sequence: 2 };
    assert_eq!(removal(None, 2, 60), Some(skipped));
    assert_eq!(removal(None, 3, 60), None, "another number of records");
    assert_eq!(removal(None, 2, 9_000), None, "another leader epoch");
    assert_eq!(removal(Some(20), 2, 60), None, "a broker has acknowledged them");
}

#[test]
fn a_leader_epoch_that_a_wiped_broker_replays_has_removed_nothing() {
    let changes = vec![
        change(0, 2, 0, &[1, 2]),
        change(100, 1, 1, &[1]),
        change(200, -1, 2, &[1]),
        change(400, 1, 3, &[1]),
    ];
    let start =
        |at_ms, offset| event(at_ms, "n1", NodeEventKind::EpochStart { leader_epoch: 1, offset });
    let (replicas, events) =
        (vec![replica("n1", &[(3, 0)], 5)], vec![start(101, 10), start(150, 0)]);
    let found = explained(changes, replicas, events, &[], &[lost(0, 10, 60)]);
    assert!(
        matches!(found[0].removal, Some(Removal::Election { leader_epoch: 3, .. })),
        "{found:#?}"
    );
}

#[test]
fn no_election_has_removed_records_that_a_marker_aborts() {
    let changes = vec![change(0, 1, 0, &[1, 2]), change(50, 2, 1, &[2])];
    let mut log = replica("n2", &[(0, 0), (1, 5)], 10);
    log.abort_markers.insert(5, 9);
    let found = explained(changes, vec![log], Vec::new(), &[], &[lost(5, 2, 60)]).remove(0);
    assert_eq!(found.removal, Some(Removal::Aborted { marker_offset: 9 }));
    assert_eq!(found.acknowledged_by.map(|by| by.leader_epoch), Some(1));
}
