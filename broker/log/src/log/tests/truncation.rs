use super::*;
use crate::types::ReadId;

fn filled(batches: i64) -> TestLog {
    let mut test = TestLog::new(small());
    for index in 0..batches {
        let from = producer(5, 0, index as i32 * 2);
        test.append(batch_from(2, 40, NOW_MS + index, from), (index / 4) as i32);
    }
    test
}

fn truncated(test: &TestLog) -> Option<i64> {
    test.events.iter().rev().find_map(|event| match event {
        Event::Truncated { log_end_offset } => Some(*log_end_offset),
        _ => None,
    })
}

fn check(test: &mut TestLog, kept: &[Batch]) {
    let end = kept.last().map_or(0, |batch| batch.last_offset() + 1);
    assert_eq!(truncated(test), Some(end));
    assert_eq!(test.all(), kept);
    assert_eq!(test.log.next_offset(), end);
    assert_eq!(test.log.synced_offset(), end, "the truncation is durable");
    let last = test.log.producer_state().get(5).map(|entry| entry.last_sequence());
    assert_eq!(last, kept.last().and_then(|batch| batch.header().last_sequence()));
    let epochs = test.log.epochs().entries();
    assert_eq!(
        epochs.last().map(|entry| entry.epoch),
        kept.last().map(|batch| batch.header().partition_leader_epoch)
    );
    test.check_indexes();
    let end_of_lookup = test.lookup(None).map(|found| found.offset);
    assert_eq!(end_of_lookup, (end > 0).then_some(end - 1));
}

#[test]
fn truncation_to_any_offset_keeps_exactly_the_batches_below_it() {
    for forget in [false, true] {
        for offset in 0..40 {
            let mut test = filled(20);
            let all = test.all();
            if forget {
                // With the high watermark at the end, the truncation has to be done by recovery.
                test.log.set_high_watermark(i64::MAX);
            }
            assert!(test.log.truncate_to(offset, &mut test.io));
            assert!(!test.log.is_ready());
            let refused = test.try_append(batch(1, 10, NOW_MS), 9);
            assert_eq!(refused, Err(AppendError::NotReady));
            test.run();
            let kept: Vec<Batch> =
                all.into_iter().filter(|batch| batch.last_offset() < offset).collect();
            check(&mut test, &kept);
            let end = test.log.next_offset();
            test.append(batch_from(2, 60, NOW_MS, producer(5, 0, end as i32)), 50);
            test.check_indexes();
            // Truncated records do not reappear, even if later appends were not synced.
            test.disk.power_cut();
            let recovery = Recovery { recovery_point: Some(end), ..Recovery::default() };
            let mut test = TestLog::open(test.disk, small(), recovery);
            assert_eq!(test.all(), kept);
        }
    }
}

#[test]
fn a_kill_during_a_truncation_leaves_every_record_its_epoch() {
    for steps in 0.. {
        let mut test = filled(20);
        test.log.sync(&mut test.io);
        test.run();
        let recovery_point = Some(test.log.synced_offset());
        assert!(test.log.truncate_to(4, &mut test.io));
        let finished = !(0..steps).all(|_| test.step(0));

        let recovery = Recovery { recovery_point, ..Recovery::default() };
        let mut test = TestLog::open(test.kill(), small(), recovery);
        for batch in test.all() {
            let header = batch.header();
            let epoch = test.log.epochs().epoch_for_offset(header.base_offset);
            assert_eq!(epoch, Some(header.partition_leader_epoch), "after {steps} operations");
        }
        if finished {
            break;
        }
    }
}

#[test]
fn truncating_at_or_after_the_end_does_nothing() {
    let mut test = filled(3);
    assert!(!test.log.truncate_to(6, &mut test.io));
    assert!(!test.log.truncate_to(60, &mut test.io));
    assert!(test.log.is_ready());
}

#[test]
fn truncation_removes_appends_in_progress() {
    for offset in [6, 7, 8, 9, 10, 12, 13, 14] {
        let mut test = filled(3);
        for index in 3..6 {
            let from = producer(5, 0, index * 2);
            test.try_append(batch_from(2, 40, NOW_MS + i64::from(index), from), 3).expect("taken");
        }
        assert!(test.log.truncate_to(offset, &mut test.io) == (offset < 12));
        test.run();
        let end = offset.min(12) / 2 * 2;
        assert_eq!(test.log.log_end_offset(), end);
        assert_eq!(test.all().len() as i64, end / 2);
        let highest = test.events.iter().filter_map(|event| match event {
            Event::Appended { log_end_offset } => Some(*log_end_offset),
            _ => None,
        });
        assert!(highest.max() <= Some(end.max(6)), "truncated appends were never acknowledged");
        test.check_indexes();
    }
}

#[test]
fn truncations_during_a_truncation_are_queued() {
    let mut test = filled(10);
    assert!(test.log.truncate_to(12, &mut test.io));
    assert!(test.log.truncate_to(4, &mut test.io));
    assert!(test.log.truncate_to(8, &mut test.io));
    test.run();
    let truncations = test.events.iter().filter(|event| matches!(event, Event::Truncated { .. }));
    assert_eq!(truncations.count(), 1);
    assert_eq!(test.log.log_end_offset(), 4);
    assert_eq!(test.all().len(), 2);
    assert!(test.log.is_ready());
}

fn read_result(test: &TestLog, wanted: ReadId) -> Result<FetchData, ReadError> {
    let found = test.events.iter().find_map(|event| match event {
        Event::Read { id, result } if *id == wanted => Some(result.clone()),
        _ => None,
    });
    found.expect("the read completes")
}

#[test]
fn read_in_progress_never_returns_truncated_records() {
    let mut test = filled(4);
    let Read::Pending(above) = test.log.read(6, 1_000, i64::MAX, true, &mut test.io) else {
        panic!("from disk")
    };
    let Read::Pending(across) = test.log.read(2, 1_000, i64::MAX, true, &mut test.io) else {
        panic!("from disk")
    };
    assert!(test.log.truncate_to(4, &mut test.io));
    let Read::OutOfRange = test.log.read(5, 1_000, i64::MAX, true, &mut test.io) else {
        panic!("at once")
    };
    test.run();
    assert_eq!(read_result(&test, above), Err(ReadError::OutOfRange));
    assert_eq!(read_result(&test, across).map(|data| data.next_offset), Ok(4));

    // A truncation by recovery closes the files: reads fail and can be repeated.
    let mut test = filled(30);
    test.log.set_high_watermark(i64::MAX);
    let Read::Pending(read) = test.log.read(2, 1_000, i64::MAX, true, &mut test.io) else {
        panic!("from disk")
    };
    assert!(test.log.truncate_to(20, &mut test.io));
    test.run();
    assert_eq!(read_result(&test, read), Err(ReadError::NotReady));
    assert_eq!(test.all().len(), 10);
}

#[test]
fn truncating_fully_restarts_the_log_at_the_given_offset() {
    for start in [0, 5, 24, 1_000] {
        let mut test = filled(20);
        assert!(test.log.truncate_fully_and_start_at(start, &mut test.io));
        assert_eq!(test.log.next_offset(), start);
        test.run();
        assert_eq!(truncated(&test), Some(start));
        assert_eq!((test.log.log_start_offset(), test.log.high_watermark()), (start, start));
        assert_eq!(test.log.synced_offset(), start);
        assert_eq!(test.log.epochs().latest(), None);
        assert!(test.log.producer_state().is_empty());
        assert_eq!(test.append(batch(2, 10, NOW_MS), 70).base_offset, start);
        test.check_indexes();
        test.log.sync(&mut test.io);
        test.run();
        assert_eq!(test.log.synced_offset(), start + 2);
        test.disk.power_cut();
        let mut test = TestLog::open(test.disk, small(), unclean());
        assert_eq!((test.log.log_start_offset(), test.log.log_end_offset()), (start, start + 2));
        assert_eq!(test.all().len(), 1);
    }
}

#[test]
fn truncation_below_the_first_segment_restarts_the_log_there() {
    let mut test = filled(20);
    test.log.truncate_fully_and_start_at(100, &mut test.io);
    test.run();
    test.append(batch(2, 10, NOW_MS), 70);
    assert!(test.log.truncate_to(90, &mut test.io));
    test.run();
    assert_eq!((test.log.log_start_offset(), test.log.log_end_offset()), (90, 90));
}

#[test]
fn truncation_below_the_log_start_offset_lowers_it() {
    let mut test = filled(4);
    test.log.set_high_watermark(8);
    assert!(test.log.set_log_start_offset(5, &mut test.io));
    assert!(test.log.truncate_to(2, &mut test.io));
    test.run();
    assert_eq!((test.log.log_start_offset(), test.log.log_end_offset()), (2, 2));
}
