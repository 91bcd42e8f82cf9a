//! Compares the files of two nodes, with equal and different content.

use super::*;
use model::history::TopicRef;
use std::fs;
use std::slice::from_ref;
use wire::batch::{BatchBuilder, Compression, Producer};

fn batch(base_offset: i64, leader_epoch: i32, value: &[u8]) -> Vec<u8> {
    let mut builder = BatchBuilder::new(Compression::None);
    builder.append(1_000, None, Some(value), &[]);
    builder.append(1_000, None, Some(value), &[]);
    builder.build(base_offset, leader_epoch).to_vec()
}

/// Three batches of two records.
fn three() -> Vec<Vec<u8>> {
    vec![batch(0, 1, b"a"), batch(2, 1, b"b"), batch(4, 2, b"c")]
}

/// Compares the replicas of n1 and n2. Each inner list is a segment of batches.
fn compared(one: &[Vec<Vec<u8>>], two: &[Vec<Vec<u8>>], end: i64) -> LogReplicas {
    let place = tempfile::tempdir().expect("a directory");
    for (node, segments) in [("n1", one), ("n2", two)] {
        let directory = place.path().join(node).join("orders-0");
        fs::create_dir_all(&directory).expect("a directory");
        for (at, batches) in segments.iter().enumerate() {
            fs::write(directory.join(format!("{at:020}.log")), batches.concat()).expect("a file");
            fs::write(directory.join(format!("{at:020}.index")), b"junk").expect("a file");
        }
    }
    let ended = FinalLog {
        log: LogRef { topic: TopicRef(0), partition: 0 },
        topic: "orders".into(),
        end,
        cleanup: Cleanup::Trimmed,
        nodes: Ok(vec!["n1".into(), "n2".into()]),
    };
    compare(&[ended], |node| place.path().join(node)).logs.remove(0)
}

fn span(log: &LogReplicas) -> Option<(i64, i64, u64)> {
    assert_eq!(log.not_compared, None);
    log.differences
        .first()
        .map(|difference| (difference.first_offset, difference.last_offset, difference.offsets))
}

#[test]
fn equal_batches_in_different_segments_are_equal_logs() {
    let [a, b, c] = <[_; 3]>::try_from(three()).expect("three");
    let one = [vec![a.clone(), b.clone()], vec![c.clone()]];
    let two = [vec![a], vec![b, c]];
    let log = compared(&one, &two, 6);
    assert_eq!((span(&log), log.from, log.to), (None, 0, 6));
    let check = check(&ReplicaReport { logs: vec![log], omitted: Vec::new() });
    assert_eq!((check.verdict, check.count), (CheckVerdict::Valid, 0));
}

#[test]
fn records_removed_by_retention_or_above_the_end_are_not_compared() {
    let two = three().split_off(1);
    assert_eq!(span(&compared(&[three()], &[two], 6)), None);
    let longer = [three(), vec![batch(6, 2, b"d")]].concat();
    assert_eq!(span(&compared(&[longer], &[three()], 6)), None);
    // Preallocated space, and an incomplete batch.
    let reserved = [three(), vec![vec![0; 500]]].concat();
    let torn = [three(), vec![batch(6, 2, b"d")[..70].to_vec()]].concat();
    assert_eq!(span(&compared(&[reserved], &[torn], 6)), None);
}

#[test]
fn every_difference_is_found() {
    let with = |at: usize, batch: Vec<u8>| {
        let mut batches = three();
        batches[at] = batch;
        batches
    };
    let other_value = with(1, batch(2, 1, b"x"));
    let other_epoch = with(1, batch(2, 2, b"b"));
    let mut flipped = batch(2, 1, b"b");
    *flipped.last_mut().expect("bytes") ^= 1;
    for two in [other_value, other_epoch, with(1, flipped)] {
        assert_eq!(span(&compared(&[three()], from_ref(&two), 6)), Some((2, 3, 2)));
        assert_eq!(span(&compared(from_ref(&two), &[three()], 6)), Some((2, 3, 2)));
    }
    let short = three()[..1].to_vec();
    assert_eq!(span(&compared(&[three()], &[short], 6)), Some((2, 5, 4)));
    let hole = vec![three()[0].clone(), three()[2].clone()];
    let log = compared(&[three()], &[hole], 6);
    assert_eq!(span(&log), Some((2, 3, 2)));
    let check = check(&ReplicaReport { logs: vec![log], omitted: Vec::new() });
    assert_eq!((check.verdict, check.count), (CheckVerdict::Invalid, 2));
    assert!(check.findings[0].because.contains("n1 has a batch of offsets 2 to 3"), "{check:#?}");
}

#[test]
fn equal_replicas_that_end_below_the_high_watermark_are_not_compared() {
    let log = compared(&[three()], &[three()], 7);
    assert!(log.not_compared.expect("a reason").contains("all replicas end at offset 6"));
}

#[test]
fn a_replica_that_cannot_be_read_makes_the_check_unknown() {
    let ended = |nodes| FinalLog {
        log: LogRef { topic: TopicRef(0), partition: 0 },
        topic: "orders".into(),
        end: 6,
        cleanup: Cleanup::Nothing,
        nodes,
    };
    for nodes in [Err("no broker answered".to_string()), Ok(vec!["n1".into(), "n2".into()])] {
        let report = compare(&[ended(nodes)], |_| PathBuf::from("/nowhere"));
        let check = check(&report);
        assert_eq!(check.verdict, CheckVerdict::Unknown);
        assert!(check.because.expect("why").contains("orders-0 were not compared"));
    }
}

#[test]
fn the_first_offset_of_each_producer_epoch_is_reported() {
    let by = |base_offset: i64, producer_id: i64, producer_epoch: i16| {
        let mut builder = BatchBuilder::new(Compression::None).producer(Producer {
            id: producer_id,
            epoch: producer_epoch,
            base_sequence: 0,
        });
        builder.append(1_000, None, Some(b"a"), &[]);
        builder.build(base_offset, 1).to_vec()
    };
    let batches =
        vec![by(0, 7, 0), by(1, 8, 0), by(2, 7, 0), batch(3, 1, b"b"), by(5, 7, 1), by(6, 8, 1)];
    let log = compared(from_ref(&batches), from_ref(&batches), 6);
    let epochs = log
        .producer_epochs
        .iter()
        .map(|epoch| (epoch.producer_id, epoch.producer_epoch, epoch.first_offset));
    assert_eq!(
        epochs.collect::<Vec<_>>(),
        [(7, 0, 0), (8, 0, 1), (7, 1, 5)],
        "below the end, and only once"
    );
}

/// Compares [`three`] on n1 and n2 with these bytes on n3, after which n3 returns `error`.
fn with_third(
    cleanup: Cleanup,
    bytes: &[u8],
    error: fn() -> Option<anyhow::Error>,
) -> ReplicaReport {
    let log = LogRef { topic: TopicRef(0), partition: 0 };
    let nodes = Ok(vec!["n1".into(), "n2".into(), "n3".into()]);
    compare_all(&[FinalLog { log, topic: "orders".into(), end: 6, cleanup, nodes }], |_, node| {
        let (bytes, error) =
            if node == "n3" { (bytes.to_vec(), error()) } else { (three().concat(), None) };
        Ok(Box::new(fetched::complete_batches(&bytes)?.into_iter().map(Ok).chain(error.map(Err))))
    })
}

#[test]
fn a_replica_may_lack_its_oldest_records_only_if_something_can_have_removed_them() {
    let span_with = |bytes: &[u8]| span(&with_third(Cleanup::Nothing, bytes, || None).logs[0]);
    assert_eq!(span_with(&three().concat()), None);
    assert_eq!(span_with(&three()[1..].concat()), Some((0, 1, 2)));
    assert_eq!(span_with(&three()[0][..70]), Some((0, 5, 6)));
}

#[test]
fn an_omitted_log_is_named_and_hides_no_difference() {
    let refused = || Some(Omitted("refused".into()).into());
    let report = with_third(Cleanup::Nothing, &three()[0], refused);
    assert_eq!(
        (report.logs, report.omitted),
        (vec![], vec![("orders-0".into(), "refused".into())])
    );
    let report = with_third(Cleanup::Nothing, &batch(0, 1, b"x"), refused);
    assert_eq!(check(&report).verdict, CheckVerdict::Invalid);
    assert_eq!(with_third(Cleanup::Compacted, &[], || None).omitted.len(), 1);
}
