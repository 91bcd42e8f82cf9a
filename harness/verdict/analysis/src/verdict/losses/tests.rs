use super::*;
use crate::measure::tests::fault;
use model::finding::{CheckVerdict, Finding};
use model::history::TopicRef;
use model::settings::TopicSettings;
use std::collections::BTreeMap;

pub fn lost(partition: u32, count: u64, first_ack_ms: u64, last_ack_ms: u64) -> Finding {
    Finding {
        kind: Kind::LostWrite,
        log: LogRef { topic: TopicRef(0), partition },
        topic: "queue".into(),
        count,
        first_offset: None,
        last_offset: None,
        ids: Vec::new(),
        outcome: None,
        first_ack_ms: Some(first_ack_ms),
        last_ack_ms: Some(last_ack_ms),
        last_sent_ms: None,
        because: String::new(),
        evidence: Vec::new(),
        cycle: Vec::new(),
    }
}

fn topic() -> TopicFacts {
    let settings = TopicSettings {
        partitions: 2,
        replication_factor: 3,
        min_insync_replicas: 2,
        unclean_leader_election: true,
        cleanup_policy: "delete".into(),
        retention_ms: -1,
        retention_bytes: -1,
        message_timestamp_type: "CreateTime".into(),
        flush_messages: i64::MAX,
        flush_ms: i64::MAX,
        properties: BTreeMap::new(),
    };
    TopicFacts {
        topic: TopicRef(0),
        name: "queue".into(),
        topic_id: [1; 16],
        settings: vec![(0, settings)],
        deleted_ms: None,
    }
}

fn isr(at_ms: u64, isr: &[i32]) -> Observation {
    Observation::Partition(PartitionState {
        at_ms,
        topic: "queue".into(),
        partition: 0,
        leader: 1,
        leader_epoch: 0,
        replicas: vec![1, 2, 3],
        isr: isr.to_vec(),
        elr: Vec::new(),
        offline: Vec::new(),
        recreated_id: None,
    })
}

fn windows(findings: Vec<Finding>, observations: &[Observation]) -> Vec<LossWindow> {
    windows_with(Destroys::Nothing, findings, observations)
}

/// `destroys`: by the second fault.
fn windows_with(
    destroys: Destroys,
    findings: Vec<Finding>,
    observations: &[Observation],
) -> Vec<LossWindow> {
    let check = Check {
        name: Kind::LostWrite.as_str().into(),
        verdict: CheckVerdict::Invalid,
        count: 1,
        because: None,
        findings,
    };
    let faults = [fault(4_000), FaultRecord { id: 2, destroys, ..fault(9_000) }];
    loss_windows(&[check], &[], &[topic()], &faults, observations)
}

#[test]
fn a_loss_window_has_its_fault_its_exposure_and_the_time_with_too_few_replicas() {
    let observations =
        [isr(100, &[1, 2, 3]), isr(5_000, &[1, 2]), isr(6_500, &[1]), isr(9_500, &[3])];
    let found = windows(vec![lost(0, 3, 8_000, 9_100), lost(0, 7, 6_000, 7_900)], &observations);
    let expected = LossWindow {
        partition: "queue-0".into(),
        count: 10,
        first_ack_ms: 6_000,
        last_ack_ms: 9_100,
        fault: Some(2),
        exposure_ms: Some(3_000),
        one_copy_ms: Some(2_600),
        below_min_isr_ms: Some(2_600),
    };
    assert_eq!(found, [expected]);
    assert_eq!(found[0].length_ms(), 3_100);
}

#[test]
fn losses_of_other_partitions_and_of_later_times_are_separate() {
    let findings =
        vec![lost(1, 1, 8_000, 8_000), lost(0, 1, 4_500, 5_000), lost(0, 1, 15_001, 15_002)];
    let found = windows(findings, &[isr(100, &[1, 2, 3])]);
    let summary: Vec<_> = found
        .iter()
        .map(|window| {
            (window.partition.as_str(), window.first_ack_ms, window.fault, window.exposure_ms)
        })
        .collect();
    // The first ones were acknowledged during the fault: none of them was older.
    let expected = [
        ("queue-0", 4_500, Some(1), Some(0)),
        ("queue-0", 15_001, Some(2), Some(0)),
        ("queue-1", 8_000, Some(2), Some(1_000)),
    ];
    assert_eq!(summary, expected);
    assert_eq!((found[0].one_copy_ms, found[2].one_copy_ms), (Some(0), None), "not observed");
}

#[test]
fn records_may_be_destroyed_after_the_log_has_stopped_to_acknowledge() {
    let lost_from = |ms| vec![lost(0, 5, ms, ms + 1_000)];
    let fault = |destroys, ms| {
        let window = windows_with(destroys, lost_from(ms), &[]).remove(0);
        (window.fault, window.exposure_ms)
    };
    assert_eq!(fault(Destroys::Disk, 3_500), (Some(2), Some(5_500)));
    assert_eq!(fault(Destroys::Nothing, 3_500), (Some(1), Some(500)));
    // That disk was lost long before.
    assert_eq!(fault(Destroys::Disk, 30_000), (Some(2), Some(0)));
}

#[test]
fn records_that_are_missing_with_acks_0_have_a_loss_window() {
    let log = LogRef { topic: TopicRef(0), partition: 1 };
    let missing = [2_000, 3_000, 6_000].map(|acknowledged_ms| LostRecords {
        log,
        first_id: model::history::RecordId { session: model::history::Session(1), sequence: 0 },
        first_offset: None,
        count: 4,
        acknowledged_ms,
        acks: Some(Acks::None),
    });
    let window = &loss_windows(&[], &missing, &[topic()], &[], &[])[0];
    assert_eq!((&*window.partition, window.count, window.length_ms()), ("queue-1", 8, 1_000));
}
