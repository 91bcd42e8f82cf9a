//! Logs with gaps between offsets, which compaction leaves and followers copy, compared to the list
//! of their batches.

use proptest::prelude::*;

use super::*;

/// One batch of a compacted log.
#[derive(Clone, Debug)]
struct Step {
    gap: i64,
    records: usize,
    kind: Kind,
    new_epoch: bool,
}

#[derive(Clone, Copy, Debug)]
enum Kind {
    Records,
    /// Compaction removes all records, but keeps the batch for its producer's sequence number.
    Empty,
    /// The marker that ends a transaction.
    Marker,
    /// Compaction removed the marker, but kept its batch.
    EmptyMarker,
}

fn steps() -> impl Strategy<Value = Vec<Step>> {
    let gap = prop_oneof![3 => Just(0i64), 2 => 1..5i64, 1 => 1..3_000i64];
    let kind = prop_oneof![
        5 => Just(Kind::Records),
        1 => Just(Kind::Empty),
        1 => Just(Kind::Marker),
        1 => Just(Kind::EmptyMarker)
    ];
    let step = (gap, 1..4usize, kind, prop::bool::weighted(0.2))
        .prop_map(|(gap, records, kind, new_epoch)| Step { gap, records, kind, new_epoch });
    prop::collection::vec(step, 1..40)
}

fn build(steps: &[Step]) -> Vec<Batch> {
    let (mut offset, mut epoch, mut sequence) = (0, 0, 0);
    let mut batches = Vec::new();
    for (index, step) in steps.iter().enumerate() {
        offset += step.gap;
        epoch += i32::from(step.new_epoch);
        let timestamp = NOW_MS + index as i64 * 10;
        let batch = match step.kind {
            Kind::Records => {
                let from = producer(5, 0, sequence);
                sequence += step.records as i32;
                let mut batch = batch_from(step.records, 50, timestamp, from);
                batch.assign(offset, epoch);
                batch
            }
            Kind::Empty => {
                let from = producer(5, 0, sequence);
                sequence += step.records as i32;
                emptied(&batch_from(step.records, 50, timestamp, from), offset, epoch)
            }
            Kind::Marker => marker(offset, epoch, timestamp),
            Kind::EmptyMarker => emptied(&marker(offset, epoch, timestamp), offset, epoch),
        };
        offset = batch.last_offset() + 1;
        batches.push(batch);
    }
    batches
}

fn marker(offset: i64, epoch: i32, timestamp: i64) -> Batch {
    let marker = wire::control::ControlRecord::Commit { coordinator_epoch: 3 };
    let marker = wire::control::end_transaction_batch(&marker, 5, 0, timestamp);
    let mut batch = Batch::new(marker).expect("one batch");
    batch.assign(offset, epoch);
    batch
}

/// The batch without its records, as Kafka's log cleaner writes it.
fn emptied(batch: &Batch, offset: i64, epoch: i32) -> Batch {
    let mut header = *batch.header();
    header.batch_length = (wire::batch::HEADER_BYTES - wire::batch::LOG_OVERHEAD_BYTES) as i32;
    header.record_count = 0;
    header.crc = crc32c::crc32c(&header.to_bytes()[21..]);
    let mut batch = Batch::new(Bytes::copy_from_slice(&header.to_bytes())).expect("a header");
    batch.assign(offset, epoch);
    batch
}

/// Checks everything that a log derives from its batches.
fn check(test: &mut TestLog, batches: &[Batch]) {
    assert_same(&test.all(), batches);
    let end = batches.last().map_or(0, |batch| batch.last_offset() + 1);
    assert_eq!(test.log.next_offset(), end);
    for batch in batches {
        let data = test.fetch(batch.last_offset(), 1, i64::MAX).expect("readable");
        let found = &split_batches(whole(&data)).expect("whole")[0];
        assert_eq!(found.to_contiguous(), batch.to_contiguous());
        let epoch = batch.header().partition_leader_epoch;
        assert_eq!(test.log.epochs().epoch_for_offset(batch.base_offset()), Some(epoch));
        let expected = batches.iter().find(|other| {
            other.header().record_count > 0
                && other.header().max_timestamp >= batch.header().max_timestamp
        });
        let found = test.lookup(Some(batch.header().max_timestamp));
        let holds =
            |other: &Batch, offset| (other.base_offset()..=other.last_offset()).contains(&offset);
        assert_eq!(found.is_some(), expected.is_some());
        assert!(found.is_none_or(|found| expected.is_some_and(|other| holds(other, found.offset))));
    }
    let sequences = batches.iter().filter_map(|batch| batch.header().last_sequence());
    let known = test.log.producer_state().get(5).map(|entry| entry.last_sequence());
    assert_eq!(known.filter(|&sequence| sequence >= 0), sequences.last());
    test.check_indexes();
}

fn replicate(config: &LogConfig, batches: &[Batch]) -> TestLog {
    let mut test = TestLog::new(config.clone());
    for batch in batches {
        let appended = test.log.append_as_follower(vec![batch.clone()], &mut test.io);
        assert_eq!(appended.map(|info| info.last_offset), Ok(batch.last_offset()));
        test.run();
    }
    test
}

proptest! {
    #![proptest_config(ProptestConfig {
        cases: skipped::cases(200),
        failure_persistence: None,
        ..ProptestConfig::default()
    })]

    #[test]
    fn logs_with_gaps_are_replicated_recovered_and_truncated(
        steps in steps(),
        cut in 0..40usize,
        within in 0..3i64,
        is_recent in any::<bool>(),
    ) {
        let batches = build(&steps);
        let config = LogConfig { segment_bytes: 900, ..small() };
        let mut test = replicate(&config, &batches);
        check(&mut test, &batches);
        // Segments only, some with gaps between them, as in a directory that was copied by hand.
        let mut copied = MemoryDisk::new();
        for segment in batches.chunks(3) {
            let content: Vec<u8> = segment.iter().flat_map(Batch::to_contiguous).collect();
            copied.put(&path(segment[0].base_offset(), "log"), &content);
        }
        check(&mut TestLog::open(copied, config.clone(), unclean()), &batches);
        let mut test = TestLog::open(test.kill(), config.clone(), unclean());
        check(&mut test, &batches);
        let mut test = TestLog::open(test.close(), config.clone(), clean());
        prop_assert!(!test.opened().recovered);
        check(&mut test, &batches);

        let cut = &batches[cut % batches.len()];
        let offset = (cut.base_offset() - within).max(0);
        if !is_recent {
            test.log.set_high_watermark(i64::MAX);
        }
        if test.log.truncate_to(offset, &mut test.io) {
            test.run();
        }
        let kept: Vec<Batch> =
            batches.iter().filter(|batch| batch.last_offset() < offset).cloned().collect();
        check(&mut test, &kept);
        check(&mut TestLog::open(test.kill(), config, unclean()), &kept);
    }
}

/// After DeleteRecords, the leader's log can start in the middle of a batch, and so does that of a
/// new replica.
#[test]
fn a_log_can_start_in_the_middle_of_its_first_batch() {
    let steps =
        [0, 0, 3].map(|gap| Step { gap, records: 3, kind: Kind::Records, new_epoch: false });
    let batches = build(&steps);
    let check = |test: &mut TestLog| {
        assert_eq!((test.log.log_start_offset(), test.log.next_offset()), (1, 12));
        assert_same(&test.all(), &batches);
        assert_eq!(test.lookup(Some(0)).map(|found| found.offset), Some(1));
        let known = test.log.producer_state().get(5).map(|entry| entry.last_sequence());
        assert_eq!(known, Some(8));
        assert_eq!(test.log.epochs().earliest().map(|entry| entry.start_offset), Some(1));
    };
    let mut test = TestLog::new(small());
    assert!(test.log.truncate_fully_and_start_at(1, &mut test.io));
    test.run();
    for batch in &batches {
        test.log.append_as_follower(vec![batch.clone()], &mut test.io).expect("accepted");
        test.run();
    }
    check(&mut test);
    let again = test.log.append_as_follower(vec![batches[0].clone()], &mut test.io);
    assert_eq!(again, Err(AppendError::OffsetMismatch { expected: 12, found: 0 }));

    let mut test = TestLog::open(test.close(), small(), clean());
    check(&mut test);
    test.log.roll(&mut test.io);
    test.run();
    let mut disk = test.close();
    disk.put(&path(1, "index"), b"damaged");
    let mut test = TestLog::open(disk, small(), clean());
    check(&mut test);
    let mut test = TestLog::open(test.kill(), small(), unclean());
    check(&mut test);
    assert!(test.log.truncate_to(2, &mut test.io));
    test.run();
    assert_eq!((test.log.log_start_offset(), test.log.next_offset()), (1, 1));
}

#[test]
fn overlapping_batches_are_not_replicated() {
    let batches = build(&[Step { gap: 4, records: 3, kind: Kind::Records, new_epoch: false }]);
    let mut test = replicate(&small(), &batches);
    let mut again = batches[0].clone();
    again.set_base_offset(6);
    let result = test.log.append_as_follower(vec![again], &mut test.io);
    assert_eq!(result, Err(AppendError::OffsetMismatch { expected: 7, found: 6 }));
    let contiguous = LogConfig { contiguous_offsets: true, ..small() };
    let mut test = TestLog::new(contiguous);
    let result = test.log.append_as_follower(batches, &mut test.io);
    assert_eq!(result, Err(AppendError::OffsetMismatch { expected: 0, found: 4 }));
}
