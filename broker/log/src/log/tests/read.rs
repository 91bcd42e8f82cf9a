use wire::batch::{Codec, Compressor};

use super::*;

fn filled(config: LogConfig, batches: i64) -> TestLog {
    let mut test = TestLog::new(config);
    for index in 0..batches {
        test.append(batch(3, 100, NOW_MS + index * 10), (index / 4) as i32);
    }
    test
}

#[test]
fn cached_and_disk_reads_return_the_same_bytes() {
    let mut disk = filled(small(), 30);
    let mut memory = filled(LogConfig { tail_cache_bytes: 1 << 20, ..small() }, 30);
    for from in 0..90 {
        for max_bytes in [0, 500, 1_500] {
            let from_memory = memory.fetch(from, max_bytes, 88).expect("readable");
            let from_disk = disk.fetch(from, max_bytes, 88).expect("readable");
            if from_disk.next_offset == from_memory.next_offset {
                assert_eq!(whole(&from_memory), whole(&from_disk), "{from} {max_bytes}");
            } else {
                // A read from disk ends at the end of a segment.
                let segments: Vec<_> = disk.log.segments().map(|(base, _)| base).collect();
                assert!(segments.contains(&from_disk.next_offset), "{from} {max_bytes}");
            }
        }
    }
    assert!(memory.held.is_empty());
}

#[test]
fn retention_waits_while_a_read_opens_the_segment() {
    let mut test = filled(small(), 30);
    test.log.set_high_watermark(90);
    test.close_idle_files();
    let read = test.read_until_open(0);
    assert!(test.log.set_log_start_offset(45, &mut test.io));
    test.log.maintain(NOW_MS, &mut test.io);
    test.run_with_late_open();
    assert_eq!(test.log.failure(), None);
    assert!(matches!(test.finish_read(read), Ok(_) | Err(ReadError::OutOfRange)));

    test.log.maintain(NOW_MS, &mut test.io);
    test.run();
    assert_eq!(test.disk.content(&path(0, "log")), None);
}

#[test]
fn batches_stay_in_the_cache_until_they_are_committed() {
    let mut test = filled(LogConfig { tail_cache_bytes: 1_000, ..small() }, 30);
    let all = test.log.cached_bytes();
    assert_eq!(all as u64, test.log.size_bytes());
    test.log.set_high_watermark(45);
    assert_eq!(test.log.cached_bytes(), all / 2);
    test.log.set_high_watermark(90);
    assert!((1..=1_000).contains(&test.log.cached_bytes()));
    let stuck = filled(LogConfig { tail_cache_bytes: 100, ..small() }, 30);
    assert!(stuck.log.cached_bytes() <= 6_400, "also if nothing is committed");
}

#[test]
fn reads_respect_max_bytes_and_the_upper_bound() {
    let mut test = filled(small(), 10);
    let read = |test: &mut TestLog, from, max, below, at_least_one| match test.log.read(
        from,
        max,
        below,
        at_least_one,
        &mut test.io,
    ) {
        Read::Ready(data) => data,
        Read::Pending(_) => {
            test.run();
            match test.events.pop() {
                Some(Event::Read { result: Ok(data), .. }) => data,
                other => panic!("{other:?}"),
            }
        }
        other => panic!("{other:?}"),
    };
    assert_eq!(read(&mut test, 0, 100, i64::MAX, false).bytes, 0, "no batch is small enough");
    assert_eq!(read(&mut test, 0, 100, i64::MAX, true).next_offset, 3);
    assert_eq!(read(&mut test, 4, 10_000, 9, true).next_offset, 9, "starts in a batch");
    assert_eq!(read(&mut test, 4, 10_000, 8, true).next_offset, 6, "returns whole batches only");
    assert_eq!(read(&mut test, 4, 10_000, 4, true).next_offset, 4);
    assert_eq!(read(&mut test, 30, 10_000, i64::MAX, true).next_offset, 30);
    assert_eq!(test.fetch(31, 100, i64::MAX), Err(ReadError::OutOfRange));
    assert_eq!(test.fetch(-1, 100, i64::MAX), Err(ReadError::OutOfRange));
}

#[test]
fn batch_larger_than_the_chunk_is_read_whole() {
    let mut test = TestLog::new(LogConfig { tail_cache_bytes: 0, ..LogConfig::default() });
    test.append(batch(1, 900_000, NOW_MS), 0);
    test.append(batch(1, 10, NOW_MS), 0);
    let data = test.fetch(0, 1, i64::MAX).expect("readable");
    assert_eq!(data.next_offset, 1);
    assert!(data.bytes > 900_000);
}

#[test]
fn timestamp_lookup_finds_the_first_record_at_or_after_the_timestamp() {
    let mut test = filled(small(), 30);
    let check = |test: &mut TestLog| {
        for (time, offset) in [(-1, 0), (0, 0), (1, 1), (2, 2), (3, 3), (105, 33), (292, 89)] {
            let found = test.lookup(Some(NOW_MS + time));
            assert_eq!(found.map(|found| found.offset), Some(offset), "{time}");
            assert!(found.is_some_and(|found| found.timestamp >= NOW_MS + time));
        }
        assert_eq!(test.lookup(Some(NOW_MS + 293)), None);
        let newest = test.lookup(None).expect("not empty");
        assert_eq!((newest.offset, newest.timestamp), (89, NOW_MS + 292));
        assert_eq!(newest.leader_epoch, 7);
    };
    check(&mut test);
    // Older segments free their indexes and load them again.
    for _ in 0..2 {
        test.log.maintain(NOW_MS, &mut test.io);
        test.run();
    }
    assert!(test.disk.open_files() <= 3, "idle files are closed");
    check(&mut test);
    let mut test = TestLog::open(test.close(), small(), clean());
    check(&mut test);
}

#[test]
fn timestamp_lookups_respect_the_log_start_offset_and_the_upper_bound() {
    let mut test = filled(small(), 10);
    test.log.set_high_watermark(30);
    assert!(test.log.set_log_start_offset(4, &mut test.io));
    assert_eq!(test.lookup(Some(0)).map(|found| found.offset), Some(4));
    let bounded = test.log.offset_for_timestamp(NOW_MS + 90, 27, &mut test.io);
    assert!(matches!(bounded, TimestampLookup::Pending(_)));
    test.run();
    assert!(matches!(test.events.last(), Some(Event::Lookup { result: Ok(None), .. })));
    assert!(!test.log.set_log_start_offset(31, &mut test.io));
    let mut empty = TestLog::new(small());
    assert_eq!(empty.lookup(Some(0)), None);
    assert_eq!(empty.lookup(None), None);
}

#[test]
fn invalid_indexes_of_older_segments_are_rebuilt_on_first_use() {
    let test = filled(small(), 30);
    let bases: Vec<i64> = test.log.segments().map(|(base, _)| base).collect();
    let mut disk = test.close();
    let before = disk.content(&path(bases[1], "index")).expect("there").to_vec();
    let time_before = disk.content(&path(bases[1], "timeindex")).expect("there").to_vec();
    assert!(!before.is_empty() && !time_before.is_empty());
    disk.put(&path(bases[1], "index"), &[0xff; 16]);
    disk.put(&path(bases[2], "timeindex"), b"short");
    let mut test = TestLog::open(disk, small(), clean());
    assert!(!test.opened().recovered);
    assert_eq!(test.all().len(), 30);
    assert_eq!(test.lookup(Some(NOW_MS + 105)).map(|found| found.offset), Some(33));
    assert_eq!(test.disk.content(&path(bases[1], "index")), Some(&before[..]));
    assert_eq!(test.disk.content(&path(bases[1], "timeindex")), Some(&time_before[..]));
}

#[test]
fn index_that_points_to_the_wrong_position_is_rebuilt() {
    let test = filled(small(), 30);
    let bases: Vec<i64> = test.log.segments().map(|(base, _)| base).collect();
    let disk = test.close();
    let valid = disk.content(&path(bases[1], "index")).expect("there").to_vec();
    for position in [7u8, 0xff] {
        // Either a position in the middle of a batch, or the position of a later batch.
        let mut damaged = valid.clone();
        if position == 7 {
            damaged[7] ^= 1;
        } else {
            damaged.copy_within(12..16, 4);
            damaged.truncate(8);
        }
        let mut disk = disk.clone();
        disk.put(&path(bases[1], "index"), &damaged);
        let mut test = TestLog::open(disk, small(), clean());
        for from in bases[1]..bases[2] {
            let data = test.fetch(from, 100, i64::MAX).expect("readable");
            let batch = &split_batches(whole(&data)).expect("whole")[0];
            assert!((batch.base_offset()..=batch.last_offset()).contains(&from));
        }
        assert_eq!(test.disk.content(&path(bases[1], "index")), Some(&valid[..]));
    }
}

#[test]
fn reads_of_a_damaged_segment_fail() {
    let test = filled(small(), 4);
    let mut disk = test.close();
    let mut bytes = disk.content(&path(0, "log")).expect("there").to_vec();
    bytes[16] = 9;
    disk.put(&path(0, "log"), &bytes);
    disk.put(&path(0, "index"), &[]);
    let mut test = filled(small(), 4);
    test.disk.put(&path(0, "log"), &bytes);
    let result = test.fetch(0, 100, i64::MAX);
    assert!(matches!(result, Err(ReadError::Corrupt { position: 0, .. })), "{result:?}");
    // The file is shorter than the segment.
    test.disk.put(&path(0, "log"), &bytes[..100]);
    let result = test.fetch(9, 100, i64::MAX);
    assert!(matches!(result, Err(ReadError::Corrupt { .. })), "{result:?}");
}

/// Found by fuzzing.
#[test]
fn read_of_a_batch_with_a_damaged_last_offset_fails() {
    let mut test = filled(small(), 4);
    let mut bytes = test.disk.content(&path(0, "log")).expect("there").to_vec();
    bytes[23] = 7;
    test.disk.put(&path(0, "log"), &bytes);
    let result = test.fetch(0, 100, i64::MAX);
    assert!(matches!(result, Err(ReadError::Corrupt { position: 0, .. })), "{result:?}");
}

#[test]
fn batches_that_are_large_when_decompressed_are_validated_and_searched_elsewhere() {
    let mut test = TestLog::new(LogConfig::default());
    let mut builder = BatchBuilder::new(Compression::Zstd);
    for time in 0..3 {
        builder.append(NOW_MS + time, None, Some(&vec![0; 1 << 20]), &[]);
    }
    let batch = Batch::new(builder.build(0, -1)).expect("a batch");
    let unvalidated = match test.try_append(batch, 0) {
        Err(AppendError::Unvalidated(unvalidated)) => unvalidated,
        other => panic!("{other:?}"),
    };
    assert_eq!(test.log.next_offset(), 0);
    let (mut unpack, mut pack) = (Decompressor::default(), Compressor::default());
    let batch = unvalidated.validate(&mut unpack, &mut pack).expect("valid");
    test.append(batch, 0);
    assert_eq!(test.lookup(Some(NOW_MS + 2)).map(|found| found.offset), Some(2));
    assert_eq!(test.lookup(Some(NOW_MS + 3)), None);
}

#[test]
fn batches_with_another_compression_than_the_topics_are_compressed_elsewhere() {
    for compression in [Compression::None, Compression::Gzip, Compression::Lz4, Compression::Zstd] {
        let codec = Codec { compression, level: 1 };
        let config = LogConfig { compression: Some(codec), ..LogConfig::default() };
        let mut test = TestLog::new(config);
        let mut builder = BatchBuilder::new(Compression::Snappy);
        builder.append(NOW_MS, Some(b"key"), Some(&[7; 1_000]), &[]);
        let sent = Batch::new(builder.build(0, -1)).expect("a batch");
        let unvalidated = match test.try_append(sent.clone(), 0) {
            Err(AppendError::Unvalidated(unvalidated)) => unvalidated,
            other => panic!("{other:?}"),
        };
        let (mut unpack, mut pack) = (Decompressor::default(), Compressor::default());
        let stored = unvalidated.validate(&mut unpack, &mut pack).expect("valid");
        assert_eq!(stored.header().compression(), Some(compression));
        assert_eq!(stored.view().check(), Ok(()));
        let value = |batch: &Batch| {
            let mut records = batch.records().expect("readable");
            records.next().expect("a record").expect("readable").value
        };
        assert_eq!(value(&stored), value(&sent));
        test.append(stored, 0);
        assert_eq!(test.log.next_offset(), 1);
    }
}
