//! Random sequences of appends, truncations, rolls and restarts, compared to a model. IO operations
//! complete in any order that the interface in `crate::io` permits.

use proptest::prelude::*;

use super::*;

#[derive(Clone, Debug)]
enum Action {
    Append { count: usize, bytes: usize, new_epoch: bool },
    Truncate { back: i64 },
    Restart { forward: i64 },
    Read { back: i64 },
    Sync,
    Maintain,
    HighWatermark { back: i64 },
    Steps { choices: Vec<usize> },
    Close,
    Kill,
    PowerCut,
}

fn actions() -> impl Strategy<Value = Vec<Action>> {
    let action = prop_oneof![
        10 => (1..4usize, 0..120usize, prop::bool::weighted(0.2))
            .prop_map(|(count, bytes, new_epoch)| Action::Append { count, bytes, new_epoch }),
        2 => (0..30i64).prop_map(|back| Action::Truncate { back }),
        1 => (0..20i64).prop_map(|forward| Action::Restart { forward }),
        3 => (0..40i64).prop_map(|back| Action::Read { back }),
        1 => Just(Action::Sync),
        1 => Just(Action::Maintain),
        2 => (0..10i64).prop_map(|back| Action::HighWatermark { back }),
        6 => prop::collection::vec(0..50usize, 0..30).prop_map(|choices| Action::Steps { choices }),
        1 => Just(Action::Close),
        1 => Just(Action::Kill),
        1 => Just(Action::PowerCut),
    ];
    prop::collection::vec(action, 1..60)
}

/// The expected content of the log.
struct Model {
    batches: Vec<Batch>,
    /// The content before a truncation that may not have completed.
    uncut: Option<Vec<Batch>>,
    epoch: i32,
    sequence: i32,
}

impl Model {
    fn end(&self, start: i64) -> i64 {
        self.batches.last().map_or(start, |batch| batch.last_offset() + 1)
    }
}

fn play(config: &LogConfig, actions: &[Action]) {
    let mut test = TestLog::new(config.clone());
    let mut model = Model { batches: Vec::new(), uncut: None, epoch: 0, sequence: 0 };
    for action in actions {
        match action {
            Action::Append { count, bytes, new_epoch } => {
                model.epoch += i32::from(*new_epoch);
                let from = producer(5, 0, model.sequence);
                let sent = batch_from(*count, *bytes, NOW_MS, from);
                if let Ok(appended) = test.try_append(sent.clone(), model.epoch) {
                    let mut sent = sent;
                    sent.assign(appended.base_offset, model.epoch);
                    model.batches.push(sent);
                    model.sequence += *count as i32;
                }
            }
            Action::Truncate { back } => {
                let offset = (test.log.next_offset() - back).max(0);
                if test.log.is_ready() {
                    test.log.set_high_watermark(offset.min(test.log.high_watermark()));
                    let before = model.batches.clone();
                    if test.log.truncate_to(offset, &mut test.io) {
                        model.uncut = Some(before);
                        cut(&mut model, offset);
                    }
                }
            }
            Action::Restart { forward } => {
                let offset = test.log.next_offset() + forward;
                if test.log.is_ready() {
                    assert!(test.log.truncate_fully_and_start_at(offset, &mut test.io));
                    model.batches.clear();
                    test.run();
                }
            }
            Action::Read { back } => {
                let from = test.log.next_offset() - back;
                let _ = test.log.read(from, 500, i64::MAX, true, &mut test.io);
                let _ = test.log.offset_for_timestamp(NOW_MS, i64::MAX, &mut test.io);
            }
            Action::Sync => test.log.sync(&mut test.io),
            Action::Maintain => test.log.maintain(NOW_MS, &mut test.io),
            Action::HighWatermark { back } => {
                let offset = test.log.log_end_offset() - back;
                test.log.set_high_watermark(offset.max(test.log.high_watermark()));
            }
            Action::Steps { choices } => {
                for &choice in choices {
                    test.step(choice);
                    check_reads(&mut test, &model);
                }
            }
            Action::Close | Action::Kill | Action::PowerCut => {
                test = reopen(test, config, action, &mut model);
            }
        }
        if test.log.is_ready() {
            model.uncut = None;
        }
        assert!(test.log.failure().is_none(), "{:?}", test.log.failure());
        assert!(test.log.synced_offset() <= test.log.log_end_offset());
    }
    test.run();
    check_all(&mut test, &model);
}

fn cut(model: &mut Model, offset: i64) {
    while model.batches.last().is_some_and(|batch| batch.last_offset() >= offset) {
        let batch = model.batches.pop().expect("checked above");
        model.sequence = batch.header().base_sequence;
    }
    if let Some(last) = model.batches.last() {
        model.sequence = last.header().last_sequence().expect("all have a producer") + 1;
    }
}

fn reopen(mut test: TestLog, config: &LogConfig, how: &Action, model: &mut Model) -> TestLog {
    if matches!(how, Action::Close) {
        let disk = test.close();
        let mut test = TestLog::open(disk, config.clone(), clean());
        check_all(&mut test, model);
        return test;
    }
    let cut_end = model.end(test.log.log_start_offset());
    if let Some(uncut) = model.uncut.take() {
        // The truncation may have been completed, partly completed or not started.
        model.batches = uncut;
    }
    let recovery_point = Some(test.log.synced_offset());
    let durable_end = match how {
        _ if config.flush_messages == 1 => test.log.log_end_offset(),
        Action::Kill => test.log.log_end_offset(),
        _ => test.log.synced_offset(),
    };
    let durable_end = durable_end.min(cut_end);
    // The caller restores the log start offset from its checkpoint.
    let log_start_offset = Some(test.log.log_start_offset());
    if matches!(how, Action::Kill) {
        test.disk.kill()
    } else {
        test.disk.power_cut()
    }
    let recovery = Recovery { clean: false, recovery_point, log_start_offset };
    let mut test = TestLog::open(test.disk, config.clone(), recovery);
    let end = test.log.log_end_offset();
    assert!(end >= durable_end, "{how:?} left {end}, {durable_end} was durable");
    cut(model, end);
    // A truncation below the first segment restarts the log, so the first segments may already be
    // deleted.
    let start = test.log.log_start_offset();
    model.batches.retain(|batch| batch.last_offset() >= start);
    check_all(&mut test, model);
    test
}

/// Checks that completed reads returned the model's batches, also after a truncation.
fn check_reads(test: &mut TestLog, model: &Model) {
    for event in std::mem::take(&mut test.events) {
        let Event::Read { result: Ok(data), .. } = event else { continue };
        for found in split_batches(whole(&data)).expect("whole batches") {
            let base_offset = found.base_offset();
            let expected = model.batches.iter().find(|batch| batch.base_offset() == base_offset);
            assert_eq!(Some(found.to_contiguous()), expected.map(Batch::to_contiguous));
        }
    }
    if test.log.is_ready() {
        assert_eq!(test.log.next_offset(), model.end(test.log.next_offset()));
    }
}

fn check_all(test: &mut TestLog, model: &Model) {
    let start = test.log.log_start_offset();
    assert_eq!(test.log.log_end_offset(), model.end(start));
    let expected: Vec<Batch> =
        model.batches.iter().filter(|batch| batch.last_offset() >= start).cloned().collect();
    assert_same(&test.all(), &expected);
    if let Some(last) = expected.last() {
        let known = test.log.producer_state().get(5).map(|entry| entry.last_sequence());
        assert_eq!(known, last.header().last_sequence());
        let epoch = Some(last.header().partition_leader_epoch);
        assert_eq!(test.log.latest_epoch(), epoch);
    }
    for epoch in test.log.epochs().entries() {
        let first = expected
            .iter()
            .find(|batch| batch.header().partition_leader_epoch >= epoch.epoch)
            .map_or(test.log.next_offset(), Batch::base_offset);
        assert_eq!(epoch.start_offset.max(start), first.max(start));
    }
    test.check_indexes();
    test.events.clear();
}

/// More cases: `HIGHWATER_CHAOS_CASES=200000 cargo test -p highwater-log random_operations`.
fn cases() -> u32 {
    let requested = std::env::var("HIGHWATER_CHAOS_CASES").ok();
    requested.and_then(|cases| cases.parse().ok()).unwrap_or(skipped::cases(1_000))
}

proptest! {
    #![proptest_config(ProptestConfig {
        cases: cases(),
        failure_persistence: None,
        ..ProptestConfig::default()
    })]

    #[test]
    fn log_matches_the_model_after_random_operations(
        actions in actions(),
        flush_messages in prop_oneof![Just(1u64), Just(3), Just(u64::MAX)],
        segment_bytes in prop_oneof![Just(400u32), Just(1_000), Just(1 << 20)],
        tail_cache_bytes in prop_oneof![Just(0u32), Just(600)],
    ) {
        let config = LogConfig {
            flush_messages,
            segment_bytes,
            tail_cache_bytes,
            index_interval_bytes: 150,
            ..LogConfig::default()
        };
        play(&config, &actions);
    }
}
