//! Histories without anomalies.

use super::history::*;
use model::finding::Kind;
use model::history::*;
use model::settings::TopicSettings;
use proptest::prelude::*;

#[test]
fn records_that_are_written_and_read_are_valid() {
    let report = History::new()
        .live()
        .written(0..3)
        .polled(LIVE, &[(0, 0), (1, 1), (2, 2)])
        .finally(3, &[(0, 0), (1, 1), (2, 2)])
        .check();
    all_valid(&report);
    assert!(report.facts.final_reads_complete, "{}", report.facts.final_reads);
    assert_eq!((report.counts.ok, report.counts.ok_read, report.counts.read), (3, 3, 3));
    assert_eq!(report.counts.polled, 9);
    assert_eq!(report.facts.logs[0].end, Some(3));
    assert_eq!(report.facts.producers[0].ok, 3);
}

#[test]
fn gaps_between_offsets_are_valid() {
    let report = History::new()
        .live()
        .send(0)
        .ok(0, 1_000_000_000_000)
        .send(1)
        .ok(1, 2_000_000_000_000)
        .polled(LIVE, &[(1_000_000_000_000, 0), (2_000_000_000_000, 1)])
        .finally(2_000_000_000_009, &[(1_000_000_000_000, 0), (2_000_000_000_000, 1)])
        .check();
    all_valid(&report);
}

#[test]
fn an_indeterminate_send_may_or_may_not_be_in_the_log() {
    let report = History::new()
        .send(0)
        .info(0)
        .send(1)
        .info(1)
        .send(2)
        .ok(2, 1)
        .send(3)
        .finally(2, &[(0, 1), (1, 2)])
        .check();
    all_valid(&report);
    assert_eq!((report.counts.info, report.counts.info_read), (3, 1));
    assert_eq!(report.facts.producers[0].info, 3);
}

#[test]
fn the_first_send_that_exceeds_the_message_timeout_is_recorded() {
    let timed_out_ms = |outcome: Outcome, error: &str| {
        let error = Some(error.to_owned());
        let history = History::new().send(0).event(Event::Sent { id: id(0), outcome, error });
        history.send(1).info(1).finally(0, &[]).check().facts.producers[0].timed_out_ms
    };
    for error in ["MessageTimedOut", "TimeoutException", "ErrRecordTimeout"] {
        assert!(timed_out_ms(Outcome::Info, error).is_some(), "{error}");
    }
    assert_eq!(timed_out_ms(Outcome::Info, "PurgeQueue"), None);
    assert_eq!(timed_out_ms(Outcome::Fail, "MessageTimedOut"), None);
}

#[test]
fn a_failed_send_that_is_not_in_the_log_is_valid() {
    all_valid(&History::new().send(0).fail(0).written(1..2).finally(2, &[(1, 1)]).check());
}

#[test]
fn unacknowledged_sends_are_counted_separately() {
    let report = History::new()
        .send(0)
        .unacknowledged(0)
        .send(1)
        .unacknowledged(1)
        .send(2)
        .ok(2, 1)
        .finally(2, &[(0, 1), (1, 2)])
        .check();
    all_valid(&report);
    let counts = report.counts;
    assert_eq!((counts.unacknowledged, counts.unacknowledged_read), (2, 1));
    assert_eq!(counts.unacknowledged_missing, 1);
    assert_eq!(report.lost.iter().map(|lost| lost.count).sum::<u64>(), 1);
}

#[test]
fn a_reader_may_restart_and_seek() {
    let report = History::new()
        .live()
        .written(0..4)
        .polled(LIVE, &[(0, 0), (1, 1)])
        .reader(LIVE, ReaderEvent::Seek { log: log(0), offset: 0 })
        .polled(LIVE, &[(0, 0)])
        .reader(LIVE, ReaderEvent::Seek { log: log(0), offset: 3 })
        .polled(LIVE, &[(3, 3)])
        .reader(LIVE, ReaderEvent::Assigned { logs: vec![(log(0), Some(1))] })
        .polled(LIVE, &[(1, 1)])
        .reader(LIVE, ReaderEvent::OutOfRange { log: log(0), offset: 2, reset_to: Some(3) })
        .polled(LIVE, &[(3, 3)])
        .reader(LIVE, ReaderEvent::OutOfRange { log: log(0), offset: 4, reset_to: None })
        .polled(LIVE, &[(2, 2)])
        .reader(LIVE, ReaderEvent::Revoked { logs: vec![log(0)] })
        .polled(LIVE, &[(0, 0)])
        .finally(4, &[(0, 0), (1, 1), (2, 2), (3, 3)])
        .check();
    all_valid(&report);
}

#[test]
fn foreign_records_are_only_counted() {
    let mut history = History::new().written(0..1).send(1).ok(1, 2).bounds(0, 0, 3).bounds(1, 0, 0);
    for reader in FINAL {
        history = history
            .begin_final(reader)
            .polled_as(reader, 0, &[(0, Seen::Record(id(0))), (1, Seen::Foreign)])
            .polled(reader, &[(2, 1)])
            .end_final(reader, true);
    }
    let report = history.check();
    all_valid(&report);
    assert_eq!((report.counts.foreign, report.counts.polled), (1, 6));
}

#[test]
fn records_removed_by_retention_are_not_lost() {
    let mut settings = settings();
    settings.retention_ms = 50;
    let mut history = History::with(settings).live().written(0..2).polled(LIVE, &[(0, 0), (1, 1)]);
    for _ in 0..10 {
        history = history.event(Event::Phase { phase: Phase::Settle });
    }
    history = history.written(2..3).bounds(0, 2, 3).bounds(1, 0, 0);
    for reader in FINAL {
        history = history.begin_final(reader).polled(reader, &[(2, 2)]).end_final(reader, true);
    }
    all_valid(&history.check());
}

/// The clock of the run stops during a pause, and that of the brokers does not.
#[test]
fn records_removed_by_retention_during_a_pause_are_not_lost() {
    let mut settings = settings();
    settings.retention_ms = 60_000;
    let mut history = History::with(settings)
        .live()
        .written(0..2)
        .polled(LIVE, &[(0, 0), (1, 1)])
        .event(Event::HarnessPaused { for_ms: 60_000 })
        .written(2..3)
        .bounds(0, 2, 3)
        .bounds(1, 0, 0);
    for reader in FINAL {
        history = history.begin_final(reader).polled(reader, &[(2, 2)]).end_final(reader, true);
    }
    all_valid(&history.check());
}

#[test]
fn records_removed_by_delete_records_are_not_lost() {
    let mut history = History::new()
        .written(0..3)
        .event(Event::RecordsDeleted { log: log(0), from: 0, before: 2 })
        .bounds(0, 2, 3)
        .bounds(1, 0, 0);
    for reader in FINAL {
        history = history.begin_final(reader).polled(reader, &[(2, 2)]).end_final(reader, true);
    }
    let report = history.check();
    all_valid(&report);
    // Counted separately from records that were read.
    assert_eq!((report.counts.ok, report.counts.ok_read, report.counts.ok_removed), (3, 1, 2));
}

/// Regression test, found by the simulation: the leader changed after the final reads, before the
/// deletion had reached its successor.
#[test]
fn deleted_records_that_return_after_the_final_reads_are_not_lost() {
    let deleted = Event::RecordsDeleted { log: log(0), from: 0, before: 2 };
    let mut history = History::new().written(0..3).event(deleted).bounds(0, 2, 3).bounds(1, 0, 0);
    for reader in FINAL {
        history = history.begin_final(reader).polled(reader, &[(2, 2)]).end_final(reader, true);
    }
    all_valid(&history.bounds(0, 0, 3).check());
}

/// Regression test, found by the simulation: both the deletion and the change of the leader
/// happened during the final reads.
#[test]
fn records_that_only_the_former_leader_deleted_are_not_lost() {
    let found_with = |before: i64, leader_epoch: i32, read| {
        let deleted = Event::RecordsDeleted { log: log(0), from: 0, before };
        let mut history =
            History::new().written(0..3).event(deleted).bounds(0, 0, 3).bounds(1, 0, 0);
        for reader in FINAL {
            history = history.begin_final(reader).polled(reader, &[read]).end_final(reader, true);
        }
        let after = Event::LogBounds { log: log(0), leader_epoch, start: 0, end: 3, settled: true };
        check(&history.event(after).check(), Kind::LostWrite).count
    };
    assert_eq!(found_with(2, 4, (2, 2)), 0);
    assert_eq!(found_with(1, 4, (2, 2)), 1);
    assert_eq!(found_with(2, 3, (2, 2)), 2, "the same leader has deleted nothing");
    assert_eq!(found_with(3, 4, (0, 0)), 2, "a deletion removes the oldest records first");
}

#[test]
fn records_of_a_deleted_topic_are_not_lost() {
    let report = History::new()
        .live()
        .written(0..3)
        .polled(LIVE, &[(0, 0), (1, 1), (2, 2)])
        .event(Event::TopicDeleted { topic: TopicRef(0) })
        .check();
    assert_eq!(found(&report), vec![]);
}

#[test]
fn a_history_without_evidence_is_unknown() {
    let failed = || History::new().send(0).fail(0);
    let foreign = failed().finally(1, &[]).polled_as(FINAL[0], 0, &[(0, Seen::Foreign)]);
    for history in [History::default(), History::new(), failed(), foreign] {
        let report = history.check();
        assert_eq!(found(&report), vec![]);
        let lost = check(&report, Kind::LostWrite);
        let because = "nothing was acknowledged and nothing was read";
        assert_eq!(lost.because.as_deref(), Some(because));
    }
    let report = History::default()
        .ok(3, 4)
        .end_final(9, true)
        .polled(LIVE, &[(-1, 0), (i64::MAX, 1), (i64::MIN, 2)])
        .reader(LIVE, ReaderEvent::EndOfLog { log: log(7), offset: -5 })
        .bounds(9, i64::MIN, i64::MAX)
        .check();
    assert_eq!(report.warnings.len(), 2, "{:?}", report.warnings);
}

#[test]
fn an_outcome_without_its_send_makes_the_checks_unknown() {
    let complete = || History::new().written(0..2).finally(2, &[(0, 0), (1, 1)]);
    assert_eq!(check(&complete().check(), Kind::LostWrite).because, None);

    let report = complete().ok(2, 2).check();
    assert_eq!(found(&report), vec![]);
    let because = "the history is incomplete: it has outcomes without their sends";
    assert_eq!(check(&report, Kind::LostWrite).because.as_deref(), Some(because));
}

/// One step of a cluster that loses nothing: a send to one partition, and a poll of the live
/// reader.
#[derive(Clone, Debug)]
pub(super) struct Step {
    producer: u32,
    partition: u32,
    outcome: u8,
    hole: bool,
    read: usize,
    restart_reader: bool,
}

fn any_step() -> impl Strategy<Value = Step> {
    (0..3u32, 0..2u32, 0..10u8, prop::bool::weighted(0.2), 0..4usize, prop::bool::weighted(0.05))
        .prop_map(|(producer, partition, outcome, hole, read, restart_reader)| Step {
            producer,
            partition,
            outcome,
            hole,
            read,
            restart_reader,
        })
}

pub(super) fn clean_history(steps: &[Step]) -> History {
    let mut history = History::new().live();
    let mut logs: [Vec<(i64, Seen)>; 2] = Default::default();
    let mut next = [0i64; 2];
    let mut sequences = [0u64; 3];
    let mut position = [0usize; 2];
    for step in steps {
        let partition = step.partition as usize;
        let sequence = sequences[step.producer as usize];
        sequences[step.producer as usize] += 1;
        let id = RecordId { session: Session(step.producer + 1), sequence };
        let log_ref = log(step.partition);
        history = history.event(Event::Send { id, log: log_ref, intended_mono_ns: 0 });
        next[partition] += i64::from(step.hole);
        let offset = next[partition];
        let written = step.outcome != 0 && step.outcome != 1;
        if written {
            logs[partition].push((offset, Seen::Record(id)));
            next[partition] += 1;
        }
        let outcome = match step.outcome {
            0 => Some(Outcome::Fail),
            1 | 2 => Some(Outcome::Info),
            3 => None,
            4 => Some(Outcome::Unacknowledged),
            5 => Some(Outcome::Ok { offset: None }),
            _ => Some(Outcome::Ok { offset: Some(offset) }),
        };
        if let Some(outcome) = outcome {
            history = history.event(Event::Sent { id, outcome, error: None });
        }
        if step.restart_reader {
            position = [0; 2];
            let logs = vec![(log(0), None), (log(1), None)];
            history = history.reader(LIVE, ReaderEvent::Assigned { logs });
        }
        let from = position[partition];
        let to = (from + step.read).min(logs[partition].len());
        position[partition] = to;
        let records = logs[partition][from..to].to_vec();
        history = history.polled_as(LIVE, step.partition, &records);
    }
    history = history.bounds(0, 0, next[0]).bounds(1, 0, next[1]);
    for reader in FINAL {
        history = history.begin_final(reader);
        for (partition, records) in logs.iter().enumerate() {
            for some in records.chunks(3) {
                history = history.polled_as(reader, partition as u32, some);
            }
        }
        history = history.end_final(reader, true);
    }
    history
}

pub(super) fn clean_histories() -> impl Strategy<Value = History> {
    prop::collection::vec(any_step(), 1..60).prop_map(|steps| clean_history(&steps))
}

/// The same, without restarts of the live reader.
pub(super) fn plain_histories() -> impl Strategy<Value = History> {
    let step = any_step().prop_map(|step| Step { restart_reader: false, ..step });
    prop::collection::vec(step, 1..60).prop_map(|steps| clean_history(&steps))
}

proptest! {
    #![proptest_config(ProptestConfig {
        cases: 256,
        failure_persistence: None,
        ..Default::default()
    })]

    #[test]
    fn any_clean_interleaving_is_valid(history in clean_histories()) {
        let report = history.check();
        prop_assert_eq!(found(&report), vec![]);
        let nothing_read = report.counts.polled == 0;
        for check in &report.checks {
            let valid = check.verdict == model::finding::CheckVerdict::Valid;
            prop_assert!(valid || nothing_read, "{:?}", check);
        }
    }
}

/// A re-created topic contains nothing of the old one, and its offsets start at 0 again.
#[test]
fn a_re_created_topic_has_other_logs() {
    let new = TopicRef(1);
    let new_log = LogRef { topic: new, partition: 0 };
    let (name, settings) = ("queue".to_string(), TopicSettings { partitions: 1, ..settings() });
    let seen = vec![(0, Seen::Record(id(3)))];
    // Sequence 2 was in flight during the re-creation. It may be in either topic, or in neither.
    let mut history = History::new()
        .written(0..2)
        .send(2)
        .event(Event::TopicDeleted { topic: TopicRef(0) })
        .event(Event::Topic { topic: new, name, topic_id: [2; 16], settings })
        .info(2)
        .event(Event::Send { id: id(3), log: new_log, intended_mono_ns: 0 })
        .ok(3, 0)
        .event(Event::LogBounds { log: new_log, leader_epoch: 0, start: 0, end: 1, settled: true });
    for reader in FINAL {
        let assigned = ReaderEvent::Assigned { logs: vec![(new_log, None)] };
        let polled =
            Event::Polled { reader: Session(reader), pass: 0, log: new_log, records: seen.clone() };
        history = history.begin_final(reader).reader(reader, assigned).event(polled);
        history = history.end_final(reader, true);
    }
    all_valid(&history.check());
}

/// The sequences of its new session start at 0 again.
#[test]
fn records_of_a_restarted_producer_are_neither_duplicates_nor_reordered() {
    let again = Session(2);
    let settings = producer(model::settings::Acks::All);
    let mut history = History::new().written(0..3).event(Event::ProducerOpened {
        session: again,
        name: "producer-1".into(),
        settings,
    });
    let mut records: Vec<(i64, Seen)> =
        (0..3).map(|at| (at, Seen::Record(id(at as u64)))).collect();
    for sequence in 0..3 {
        let (id, offset) = (RecordId { session: again, sequence }, 3 + sequence as i64);
        let outcome = Outcome::Ok { offset: Some(offset) };
        history = history
            .event(Event::Send { id, log: log(0), intended_mono_ns: 0 })
            .event(Event::Sent { id, outcome, error: None });
        records.push((offset, Seen::Record(id)));
    }
    history = history.bounds(0, 0, 6).bounds(1, 0, 0);
    for reader in FINAL {
        history =
            history.begin_final(reader).polled_as(reader, 0, &records).end_final(reader, true);
    }
    all_valid(&history.check());
}

#[test]
fn sends_with_acks_all_are_sampled_once_a_second() {
    // Events are 10 ms apart.
    let report = History::new().written(0..60).check();
    assert_eq!(report.facts.logs[0].replicated_ms, [(40, 50), (1_040, 1_050)]);
    let mut weaker = History::new().written(0..60);
    let Event::ProducerOpened { settings, .. } = &mut weaker.events[2] else { panic!() };
    settings.acks = model::settings::Acks::Leader;
    assert_eq!(weaker.check().facts.logs[0].replicated_ms, []);
}
