//! Compaction of a log that is compared with the list of all records that were ever appended.

mod defects;
mod random;

use wire::control::{ControlRecord, end_transaction_batch};

use super::*;
use crate::config::CleanupPolicy;

/// `delete.retention.ms`.
const RETENTION_MS: i64 = 1_000;

/// A record, as consumers see it. The value `None` is a tombstone.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct Row {
    offset: i64,
    key: u8,
    value: Option<i32>,
}

fn compacted() -> LogConfig {
    LogConfig {
        cleanup: CleanupPolicy::COMPACT,
        min_cleanable_dirty_ppm: 0,
        delete_retention_ms: RETENTION_MS,
        segment_bytes: 900,
        ..small()
    }
}

/// A key that only [`TestLog::roll_segment`] writes.
const FILLER: u8 = 255;

fn keyed(rows: &[(u8, Option<i32>)], mut builder: BatchBuilder) -> Batch {
    for (key, value) in rows {
        let value = value.map(|value| value.to_be_bytes().repeat(5));
        builder.append(NOW_MS, Some(&[*key]), value.as_deref(), &[]);
    }
    Batch::new(builder.build(0, -1)).expect("built just now")
}

fn plain() -> BatchBuilder {
    BatchBuilder::new(Compression::None)
}

fn rows(batches: &[Batch]) -> Vec<Row> {
    let data = batches.iter().filter(|batch| !batch.header().is_control());
    let records = data.flat_map(|batch| batch.records().expect("valid"));
    let row = |record: Result<wire::batch::Record, _>| {
        let record: wire::batch::Record = record.expect("valid");
        let value =
            record.value.map(|value| i32::from_be_bytes(value[..4].try_into().expect("20 bytes")));
        Row { offset: record.offset, key: record.key.expect("all have a key")[0], value }
    };
    records.map(row).collect()
}

/// What compaction leaves if it includes all records below `end`.
fn latest_below(end: i64, all: &[Row]) -> Vec<Row> {
    let is_superseded = |row: &Row| {
        all.iter()
            .any(|later| row.offset < later.offset && later.offset < end && later.key == row.key)
    };
    all.iter().filter(|row| row.offset >= end || !is_superseded(row)).copied().collect()
}

impl TestLog {
    fn rows(&mut self) -> Vec<Row> {
        let batches = self.all();
        rows(&batches)
    }

    fn append_rows(&mut self, rows: &[(u8, Option<i32>)]) {
        self.append(keyed(rows, plain()), 0);
    }

    /// Appends until a new segment begins, and commits all records.
    fn roll_segment(&mut self) {
        let active = self.log.active_base();
        while self.log.active_base() == active {
            self.append_rows(&[(FILLER, Some(0))]);
        }
        self.log.set_high_watermark(i64::MAX);
    }

    /// Compacts the log if that is due, and waits until it is done.
    fn compact(&mut self, now_ms: i64) -> bool {
        let started = self.log.compact(now_ms, 1 << 20, &mut self.io);
        self.run();
        assert!(!self.log.is_compacting());
        started
    }
}

#[test]
fn consumers_get_an_empty_batch_only_at_the_end() {
    let mut test = TestLog::new(compacted());
    for epoch in 1..=3 {
        test.append(keyed(&[(0, Some(epoch))], plain()), epoch);
    }
    while test.log.active_base() == 0 {
        test.append(keyed(&[(FILLER, Some(0))], plain()), 3);
    }
    test.log.set_high_watermark(i64::MAX);
    assert!(test.compact(NOW_MS));
    let mut first_batch = |below| {
        let read = test.log.read_records(0, 1, below, true, &mut test.io);
        let data = test.finish_read(read).expect("readable");
        let header = *split_batches(whole(&data)).expect("whole batches")[0].header();
        (header.base_offset, header.record_count)
    };
    assert_eq!(first_batch(i64::MAX), (2, 1));
    assert_eq!(first_batch(2), (1, 0));
}

#[test]
fn compaction_waits_while_a_read_opens_an_old_segment() {
    let mut test = TestLog::new(compacted());
    test.roll_segment();
    assert!(test.log.compact(NOW_MS, 1 << 20, &mut test.io));
    while test.disk.content(&(path(0, "log") + ".swap")).is_none() {
        assert!(test.step(0));
    }
    // Holds the compaction back while the log closes the old segment.
    let of_compaction = Vec::from_iter(test.held.drain(..).chain(test.io.drain()));
    test.close_idle_files();
    let read = test.read_until_open(0);
    test.held.extend(of_compaction);
    test.run_with_late_open();
    assert_eq!(test.log.failure(), None);
    assert!(!test.log.is_compacting());
    test.finish_read(read).expect("readable");
}

#[test]
fn a_read_for_consumers_continues_after_an_empty_batch() {
    let mut test = TestLog::new(compacted());
    for epoch in 1..=3 {
        test.append(keyed(&[(0, Some(epoch))], plain()), epoch);
        test.append(keyed(&[(epoch as u8, Some(epoch))], plain()), epoch);
    }
    while test.log.active_base() == 0 {
        test.append(keyed(&[(FILLER, Some(0))], plain()), 3);
    }
    test.log.set_high_watermark(i64::MAX);
    assert!(test.compact(NOW_MS));
    let read = test.log.read_records(0, 1 << 20, 6, true, &mut test.io);
    let data = test.finish_read(read).expect("readable");
    let batches = split_batches(whole(&data)).expect("whole batches");
    assert_eq!(batches.iter().map(Batch::base_offset).collect::<Vec<_>>(), [1, 3, 4, 5]);
    assert_eq!(data.bytes, whole(&data).len());
}

#[test]
fn the_latest_record_of_each_key_is_kept() {
    let compressions = [Compression::None, Compression::Gzip, Compression::Zstd];
    for compression in compressions {
        let mut test = TestLog::new(compacted());
        for index in 0..60 {
            let rows = [(index as u8 % 4, Some(index)), (10 + index as u8 % 7, Some(index))];
            test.append(keyed(&rows, BatchBuilder::new(compression)), index / 20);
        }
        test.roll_segment();
        let (all, active) = (test.rows(), test.log.active_base());
        assert!(test.compact(NOW_MS));
        let kept = latest_below(active, &all);
        assert_eq!(test.rows(), kept);
        assert_eq!(test.log.compacted_below(), active);
        let smaller = |event: &Event| {
            matches!(event, Event::Compacted { end_offset, bytes_before, bytes_after }
            if *end_offset == active && bytes_after < bytes_before)
        };
        assert!(test.events.iter().any(smaller), "{:?}", test.events);
        // A read in a gap continues with the next record.
        for row in &kept {
            let before = kept.iter().rev().find(|other| other.offset < row.offset);
            let (from, mut found) = (before.map_or(0, |before| before.offset + 1), Vec::new());
            let mut at = from;
            while !found.contains(row) {
                let data = test.fetch(at, 1, i64::MAX).expect("readable");
                assert!(data.next_offset > at, "no progress at {at}");
                at = data.next_offset;
                found.extend(rows(&split_batches(whole(&data)).expect("whole batches")));
            }
            assert!(found.iter().all(|other| other.offset < from || kept.contains(other)));
        }
        assert!(!test.compact(NOW_MS), "nothing is new");
        test.check_indexes();
        let mut test = TestLog::open(test.kill(), compacted(), unclean());
        assert_eq!(test.rows(), kept);
        let mut test = TestLog::open(test.close(), compacted(), clean());
        assert_eq!(test.rows(), kept);
        assert!(!test.opened().recovered);
    }
}

/// Regression test, found by the simulation: a follower of the earlier epoch kept records that the
/// leader never had.
#[test]
fn an_epoch_keeps_its_start_when_its_first_records_are_gone() {
    let mut test = TestLog::new(compacted());
    test.append(keyed(&[(1, Some(0))], plain()), 0);
    while test.log.active_base() == 0 {
        test.append(keyed(&[(1, Some(3))], plain()), 3);
    }
    test.log.set_high_watermark(i64::MAX);
    assert!(test.compact(NOW_MS));
    assert!(test.rows()[0].offset > 1);
    assert_eq!(test.log.end_offset_for_epoch(0), (0, 1));
    let mut copy = TestLog::new(compacted());
    copy.log.append_as_follower(test.all(), &mut copy.io).expect("accepted");
    copy.run();
    assert_eq!(copy.log.end_offset_for_epoch(0), (0, 1), "a follower learns it from the batches");
    test.log.assign_epoch_start(5, test.log.log_end_offset(), &mut test.io);
    test.run();
    copy.log.take_over(&test.log, &mut copy.io);
    assert_eq!(copy.log.latest_epoch(), Some(5), "no batch has this epoch");
    let test = TestLog::open(test.kill(), compacted(), unclean());
    assert_eq!(test.log.end_offset_for_epoch(0), (0, 1));
    let test = TestLog::open(test.close(), compacted(), clean());
    assert_eq!(test.log.end_offset_for_epoch(0), (0, 1));
}

#[test]
fn the_removed_first_record_of_an_epoch_does_not_have_the_largest_timestamp() {
    let mut test = TestLog::new(compacted());
    let mut latest = plain();
    latest.append(NOW_MS + 1, Some(&[1]), Some(&[0; 20]), &[]);
    test.append(Batch::new(latest.build(0, -1)).expect("built just now"), 3);
    while test.log.active_base() == 0 {
        test.append(keyed(&[(1, Some(3))], plain()), 3);
    }
    test.log.set_high_watermark(i64::MAX);
    assert!(test.compact(NOW_MS));
    assert_eq!(test.lookup(None).map(|found| found.offset), Some(test.rows()[0].offset));
}

#[test]
fn removed_records_are_not_served_from_the_tail_cache() {
    let mut test = TestLog::new(LogConfig { tail_cache_bytes: 1 << 20, ..compacted() });
    for index in 0..60 {
        test.append_rows(&[(index as u8 % 4, Some(index))]);
    }
    test.roll_segment();
    let (all, active) = (test.rows(), test.log.active_base());
    assert!(test.compact(NOW_MS));
    assert_eq!(test.rows(), latest_below(active, &all));
}

#[test]
fn small_segments_are_merged() {
    let mut test = TestLog::new(compacted());
    for _ in 0..20 {
        test.roll_segment();
    }
    assert!(test.compact(NOW_MS));
    test.roll_segment();
    let (before, rows) = (test.log.segments().count(), test.rows());
    let active = test.log.active_base();
    assert!(test.compact(NOW_MS));
    assert!(test.log.segments().count() < before / 2);
    assert_eq!(test.rows(), latest_below(active, &rows));
    test.log.maintain(NOW_MS + compacted().file_delete_delay_ms, &mut test.io);
    test.run();
    let logs = test.disk.paths().filter(|path| path.contains(".log")).count();
    assert_eq!(logs, test.log.segments().count(), "the files of old segments are deleted");
}

#[test]
fn tombstones_are_removed_after_their_retention() {
    let mut test = TestLog::new(compacted());
    test.append_rows(&[(1, Some(1)), (2, Some(2))]);
    test.append_rows(&[(1, None)]);
    test.roll_segment();
    assert!(test.compact(NOW_MS));
    let of_key = |test: &mut TestLog| -> Vec<Row> {
        test.rows().into_iter().filter(|row| row.key == 1).collect()
    };
    let tombstone = Row { offset: 2, key: 1, value: None };
    assert_eq!(of_key(&mut test), [tombstone]);
    test.roll_segment();
    assert!(test.compact(NOW_MS + RETENTION_MS - 1));
    assert_eq!(of_key(&mut test), [tombstone]);
    test.roll_segment();
    assert!(test.compact(NOW_MS + RETENTION_MS));
    assert_eq!(of_key(&mut test), []);
}

fn in_transaction(producer_id: i64, base_sequence: i32) -> BatchBuilder {
    plain().producer(Producer { id: producer_id, epoch: 0, base_sequence }).transactional()
}

impl TestLog {
    fn next_sequence(&self, producer_id: i64) -> i32 {
        self.log.producer_state().get(producer_id).map_or(0, |entry| entry.last_sequence() + 1)
    }

    fn append_marker(&mut self, producer_id: i64, commit: bool) {
        let marker = match commit {
            true => ControlRecord::Commit { coordinator_epoch: 1 },
            false => ControlRecord::Abort { coordinator_epoch: 1 },
        };
        let marker = end_transaction_batch(&marker, producer_id, 0, NOW_MS);
        let batches = vec![Batch::new(marker).expect("one batch")];
        let (origin, unpack) = (AppendOrigin::Coordinator, &mut Decompressor::default());
        let appended = self.log.append_as_leader(NOW_MS, batches, 0, origin, unpack, &mut self.io);
        appended.expect("accepted");
        self.run();
    }

    fn markers(&mut self) -> usize {
        self.all().iter().filter(|batch| batch.header().is_control()).count()
    }
}

#[test]
fn aborted_records_are_removed_before_their_marker() {
    let mut test = TestLog::new(compacted());
    test.append_rows(&[(1, Some(1))]);
    test.append(keyed(&[(1, Some(2)), (3, Some(3))], in_transaction(7, 0)), 0);
    test.append_marker(7, false);
    test.append(keyed(&[(4, Some(4))], in_transaction(7, 2)), 0);
    test.append_marker(7, true);
    // The log remembers the last five batches of a producer.
    for sequence in 3..8 {
        let from = Producer { id: 7, epoch: 0, base_sequence: sequence };
        test.append(keyed(&[(5, Some(sequence))], plain().producer(from)), 0);
    }
    test.roll_segment();
    assert!(test.compact(NOW_MS));
    let kept: Vec<(u8, Option<i32>)> = test.rows().iter().map(|row| (row.key, row.value)).collect();
    assert_eq!(kept[..3], [(1, Some(1)), (4, Some(4)), (5, Some(7))]);
    assert_eq!(test.markers(), 2);
    assert_eq!(test.log.aborted_transactions(0..i64::MAX).len(), 1);
    for (now_ms, markers) in [(NOW_MS, 2), (NOW_MS + RETENTION_MS, 1)] {
        test.roll_segment();
        assert!(test.compact(now_ms));
        assert_eq!(test.markers(), markers, "the committed record still needs its marker");
        assert_eq!(test.log.aborted_transactions(0..i64::MAX), []);
    }
}

#[test]
fn producers_are_known_after_their_records_are_gone() {
    let mut test = TestLog::new(compacted());
    for sequence in 0..3 {
        let from = Producer { id: 7, epoch: 0, base_sequence: sequence };
        test.append(keyed(&[(1, Some(sequence))], plain().producer(from)), 0);
    }
    test.append_rows(&[(1, Some(9))]);
    test.roll_segment();
    assert!(test.compact(NOW_MS));
    assert!(test.rows().iter().all(|row| row.offset >= 3));
    let mut test = TestLog::open(test.kill(), compacted(), unclean());
    let from = Producer { id: 7, epoch: 0, base_sequence: 2 };
    let retried = keyed(&[(1, Some(2))], plain().producer(from));
    let appended = test.append(retried, 0);
    assert!(appended.duplicate, "{appended:?}");
    assert_eq!(appended.base_offset, 2);
}

#[test]
fn compaction_waits_for_its_settings() {
    let mut test = TestLog::new(LogConfig { min_cleanable_dirty_ppm: 800_000, ..compacted() });
    for _ in 0..8 {
        test.roll_segment();
    }
    assert!(test.compact(NOW_MS));
    let mut rounds = 0;
    while !test.compact(NOW_MS) {
        test.roll_segment();
        rounds += 1;
    }
    assert!(rounds > 1, "{rounds}");
    // One segment is not enough for the dirty ratio, but for the lag.
    test.append_rows(&[(1, Some(1))]);
    test.roll_segment();
    let lag = |min_ms, max_ms| LogConfig {
        min_cleanable_dirty_ppm: 1_000_000,
        min_compaction_lag_ms: min_ms,
        max_compaction_lag_ms: max_ms,
        ..compacted()
    };
    test.log.update_config(lag(0, 500));
    assert!(!test.compact(NOW_MS + 500));
    test.log.update_config(lag(600, 500));
    assert!(!test.compact(NOW_MS + 501));
    test.log.update_config(lag(500, 500));
    assert!(test.compact(NOW_MS + 501));
    test.roll_segment();
    test.log.update_config(LogConfig { cleanup: CleanupPolicy::DELETE, ..compacted() });
    assert!(!test.compact(NOW_MS));
}

#[test]
fn uncommitted_records_are_not_compacted() {
    let mut test = TestLog::new(compacted());
    test.append_rows(&[(1, Some(1))]);
    test.roll_segment();
    let committed = test.log.log_end_offset();
    test.append(keyed(&[(2, Some(2))], in_transaction(7, 0)), 0);
    for _ in 0..3 {
        test.append_rows(&[(1, Some(3))]);
        test.roll_segment();
    }
    assert!(test.compact(NOW_MS));
    assert!(test.log.compacted_below() <= committed, "the transaction is open");
    assert_eq!(test.rows()[0], Row { offset: 0, key: 1, value: Some(1) });
    test.append_marker(7, true);
    test.log.set_high_watermark(i64::MAX);
    assert!(test.compact(NOW_MS));
    assert!(test.rows()[0].offset > 0);
}

#[test]
fn keys_that_exceed_the_memory_are_compacted_in_parts() {
    let mut test = TestLog::new(compacted());
    for index in 0..200u8 {
        test.append_rows(&[(index % 100, Some(index.into()))]);
    }
    test.roll_segment();
    let (all, active) = (test.rows(), test.log.active_base());
    let mut rounds = 0;
    while test.log.compact(NOW_MS, 24 * 40, &mut test.io) {
        test.run();
        rounds += 1;
        assert_eq!(test.rows(), latest_below(test.log.compacted_below(), &all));
    }
    assert!(rounds > 3, "{rounds}");
    assert_eq!(test.log.compacted_below(), active);
}

/// No CRC covers the base offset, the length, the leader epoch and the format of a batch.
#[test]
fn a_flipped_bit_in_a_batch_header_costs_no_other_record() {
    const UNCOVERED_BYTES: usize = 17;
    const OFFSET_BYTES: usize = 8;
    let mut test = TestLog::new(LogConfig { index_interval_bytes: 0, ..compacted() });
    for _ in 0..2 {
        for index in 0..3 {
            let mut builder = plain();
            builder.append(NOW_MS + i64::from(index), Some(&[2]), None, &[]);
            test.append(keyed(&[(1, Some(index))], builder), 0);
        }
        test.roll_segment();
    }
    let config = test.log.config().clone();
    let base = test.log.segment_after(0).expect("a second segment");
    let (all, newest_ms) = (test.all(), test.log.segments[&base].newest_ms());
    let disk = test.close();
    let content = disk.content(&path(base, "log")).expect("there").to_vec();
    let mut at = 0;
    for batch in split_batches(content.clone().into()).expect("whole batches") {
        for bit in 0..UNCOVERED_BYTES * 8 {
            let mut test = TestLog::open(disk.clone(), config.clone(), clean());
            test.log.set_high_watermark(i64::MAX);
            let mut damaged = content.clone();
            damaged[at + bit / 8] ^= 1 << (bit % 8);
            test.disk.put(&path(base, "log"), &damaged);
            for offset in 0..test.log.log_end_offset() {
                let Ok(data) = test.fetch(offset, 300, i64::MAX) else { continue };
                if bit / 8 < OFFSET_BYTES {
                    let found = split_batches(whole(&data)).expect("whole batches");
                    let first = all.partition_point(|batch| batch.last_offset() < offset);
                    assert!(!found.is_empty(), "bit {bit} at byte {at}, offset {offset}");
                    assert_same(&found, &all[first..][..found.len()]);
                }
            }
            assert_eq!(test.log.segments[&base].newest_ms(), newest_ms);
            assert!(test.compact(NOW_MS));
            if bit / 8 < OFFSET_BYTES {
                let failed = |event: &Event| matches!(event, Event::CompactionFailed { .. });
                assert!(test.events.iter().any(failed), "bit {bit} at byte {at}");
                assert_eq!(test.disk.content(&path(base, "log")), Some(&damaged[..]));
                assert_eq!(test.disk.content(&path(0, "log")), disk.content(&path(0, "log")));
            }
        }
        at += batch.len();
    }
}

#[test]
fn a_damaged_batch_ends_compaction_and_nothing_else() {
    let mut test = TestLog::new(compacted());
    test.append_rows(&[(1, Some(1))]);
    test.append_rows(&[(1, Some(2))]);
    test.roll_segment();
    let all = test.rows();
    let mut content = test.disk.content(&path(0, "log")).expect("there").to_vec();
    let last = content.len() - 1;
    content[last] ^= 1;
    test.disk.put(&path(0, "log"), &content);
    assert!(test.compact(NOW_MS));
    let failed = |event: &Event| {
        matches!(
            event,
            Event::CompactionFailed { reason } if reason.contains("CRC")
        )
    };
    assert!(test.events.iter().any(failed), "{:?}", test.events);
    assert!(test.disk.paths().all(|path| !path.ends_with(".cleaned")));
    assert!(!test.compact(NOW_MS), "it would fail again");
    content[last] ^= 1;
    test.disk.put(&path(0, "log"), &content);
    assert_eq!(test.rows(), all);
}
