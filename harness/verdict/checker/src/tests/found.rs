//! All other kinds of anomalies, and histories that almost have one.

use super::history::*;
use crate::{Checker, Options};
use model::finding::{CheckVerdict, Kind};
use model::history::*;
use model::replicas::ProducerEpoch;

#[test]
fn a_record_at_two_offsets_is_a_duplicate() {
    let report = History::new().written(0..2).finally(3, &[(0, 0), (1, 1), (2, 0)]).check();
    assert_eq!(found(&report), [(Kind::Duplicate, 1)]);
    let because = &check(&report, Kind::Duplicate).findings[0].because;
    assert!(because.contains("sequence 0 of session 1 is at offsets 0 and 2"), "{because}");
}

#[test]
fn duplicates_across_producer_epochs_are_distinguished() {
    // Sequences 0 and 1 were sent again in epoch 1. Sequence 2 has two copies within that epoch.
    let places = [(0, 0), (1, 1), (2, 0), (3, 1), (4, 2), (5, 2)];
    let outcomes = |first_offset: i64| {
        let history = History::new().written(0..3).finally(6, &places);
        let mut checker = history.fed_to(Checker::new(Options::default()));
        let epoch = |producer_epoch, first_offset| ProducerEpoch {
            producer_id: 7,
            producer_epoch,
            first_offset,
        };
        checker.producer_epochs(log(0), &[epoch(0, 0), epoch(1, first_offset)]);
        let report = checker.finish();
        let check = check(&report, Kind::Duplicate);
        assert_eq!(check.count, 3);
        let findings = check.findings.iter();
        findings
            .map(|found| (found.outcome.clone().unwrap_or_default(), found.count))
            .collect::<Vec<_>>()
    };
    let new = |count| ("new epoch".to_string(), count);
    let old = |count| ("ok".to_string(), count);
    assert_eq!(outcomes(2), [old(1), new(2)]);
    // The epoch begins after the second copy of sequence 0, so it explains only that of sequence 1.
    assert_eq!(outcomes(3), [old(1), old(1), new(1)]);
    // The epoch begins after both copies, so it explains neither.
    assert_eq!(outcomes(4), [old(2), old(1)]);
}

#[test]
fn a_record_read_twice_at_one_offset_is_not_a_duplicate() {
    let report = History::new()
        .live()
        .written(0..2)
        .polled(LIVE, &[(0, 0), (1, 1)])
        .finally(2, &[(0, 0), (1, 1)])
        .check();
    all_valid(&report);
}

#[test]
fn readers_that_disagree_about_an_offset() {
    let history = History::new().written(0..2).bounds(0, 0, 3).bounds(1, 0, 0);
    let history = history.begin_final(60).polled(60, &[(0, 0), (1, 1)]).end_final(60, true);
    let history = history.begin_final(61).polled(61, &[(0, 1), (1, 0)]).end_final(61, true);
    let report = history.check();
    let kinds: Vec<Kind> = found(&report).iter().map(|(kind, _)| *kind).collect();
    assert_eq!(check(&report, Kind::InconsistentOffsets).count, 2);
    assert!(kinds.contains(&Kind::Duplicate), "both records have two offsets");
    let finding = &check(&report, Kind::InconsistentOffsets).findings[0];
    assert_eq!(finding.outcome, None);
    assert!(finding.because.contains("sequence 0 of session 1 (reader session 60"), "{finding:?}");
}

#[test]
fn the_evidence_of_a_duplicate_names_the_reader_of_each_offset() {
    let history = History::new().written(0..1).bounds(0, 0, 2).bounds(1, 0, 0);
    let history = history.begin_final(60).polled(60, &[(0, 0)]).end_final(60, false);
    let history = history.begin_final(61).polled(61, &[(0, 0), (1, 0)]).end_final(61, true);
    let report = history.check();
    let evidence = check(&report, Kind::Duplicate).findings[0].evidence.iter();
    let reads = evidence.filter(|step| step.what == "polled");
    let reads = Vec::from_iter(reads.map(|step| (step.session, step.offset)));
    assert_eq!(reads, [(60, Some(0)), (61, Some(1))]);
}

#[test]
fn an_acknowledged_offset_that_contradicts_all_readers() {
    let report =
        History::new().send(0).ok(0, 7).written(1..2).finally(2, &[(0, 0), (1, 1)]).check();
    assert_eq!(found(&report), [(Kind::InconsistentOffsets, 1)]);
    let read_first = History::new().live().send(0).polled(LIVE, &[(0, 0)]).ok(0, 7);
    assert_eq!(found(&read_first.finally(1, &[(0, 0)]).check()), [(Kind::InconsistentOffsets, 1)]);
}

/// Regression test, found by the simulation: a retry had written the record again, and the topic
/// was deleted before a reader came there.
#[test]
fn an_acknowledged_offset_that_no_reader_reached_contradicts_nobody() {
    let report = History::new().live().send(0).polled(LIVE, &[(0, 0)]).ok(0, 7).check();
    assert_eq!(found(&report), []);
}

/// Regression test, found by the simulation: a late request had written the record again, and
/// DeleteRecords removed the acknowledged copy.
#[test]
fn an_acknowledged_copy_that_was_removed_contradicts_no_reader() {
    for deleted_before in [0, 1] {
        let mut history = History::new()
            .written(0..1)
            .event(Event::RecordsDeleted { log: log(0), from: 0, before: deleted_before })
            .bounds(0, 1, 2)
            .bounds(1, 0, 0);
        for reader in FINAL {
            history = history.begin_final(reader).polled(reader, &[(1, 0)]).end_final(reader, true);
        }
        let unexplained = (deleted_before == 0).then_some((Kind::InconsistentOffsets, 1));
        assert_eq!(found(&history.check()), unexplained.as_slice());
    }
}

#[test]
fn a_disagreement_that_may_be_an_overwrite_has_that_outcome() {
    let report = History::new()
        .live()
        .written(0..1)
        .polled(LIVE, &[(0, 0)])
        .send(1)
        .ok(1, 0)
        .event(Event::PassBegan { reader: Session(51), pass: 0, kind: PassKind::Live })
        .reader(51, ReaderEvent::Assigned { logs: vec![(log(0), None)] })
        .polled(51, &[(0, 1)])
        .check();
    assert_eq!(found(&report), [(Kind::InconsistentOffsets, 1)]);
    let finding = &check(&report, Kind::InconsistentOffsets).findings[0];
    assert_eq!(finding.outcome.as_deref(), Some("overwritten"));
}

#[test]
fn records_in_another_order_than_sent() {
    let report = History::new()
        .send(0)
        .send(1)
        .send(2)
        .ok(0, 2)
        .ok(1, 0)
        .ok(2, 1)
        .finally(3, &[(0, 1), (1, 2), (2, 0)])
        .check();
    assert_eq!(found(&report), [(Kind::Reordered, 2)]);
    assert_eq!(
        check(&report, Kind::Reordered).findings[0].because,
        "Session 1 sent sequence 0 before sequence 1 to queue-0, but the log has them in the \
         opposite order: 1 at offset 0, 0 at offset 2. 2 records precede a record that was sent \
         earlier."
    );
}

#[test]
fn order_between_logs_and_of_later_copies_does_not_matter() {
    let two_logs = History::new().send_to(0, 0).ok(0, 5).send_to(1, 1).ok(1, 0);
    let mut two_logs = two_logs.bounds(0, 0, 6).bounds(1, 0, 1);
    for reader in FINAL {
        two_logs = two_logs
            .begin_final(reader)
            .polled(reader, &[(5, 0)])
            .polled_as(reader, 1, &[(0, Seen::Record(id(1)))])
            .end_final(reader, true);
    }
    all_valid(&two_logs.check());
    // A second copy of the first record after the second record is only a duplicate.
    let copy = History::new().written(0..2).finally(3, &[(0, 0), (1, 1), (2, 0)]);
    assert_eq!(found(&copy.check()), [(Kind::Duplicate, 1)]);
}

#[test]
fn a_corrupted_record_is_not_also_lost() {
    let mut history = History::new().written(0..3).bounds(0, 0, 3).bounds(1, 0, 0);
    for reader in FINAL {
        history = history
            .begin_final(reader)
            .polled(reader, &[(0, 0)])
            .polled_as(reader, 0, &[(1, Seen::Corrupted(id(1)))])
            .polled(reader, &[(2, 2)])
            .end_final(reader, true);
    }
    assert_eq!(found(&history.check()), [(Kind::Corrupted, 1)]);
}

#[test]
fn a_record_without_a_send_is_a_phantom() {
    let records = [(0, 0), (1, 99), (2, 98)];
    let history = History::new().written(0..1).finally(3, &records);
    assert_eq!(found(&history.check()), [(Kind::Phantom, 2)]);
    let mut cut = history;
    cut.cut = true;
    let report = cut.check();
    assert_eq!(found(&report), []);
    let phantom = check(&report, Kind::Phantom);
    assert_eq!(phantom.verdict, CheckVerdict::Unknown);
    assert!(
        phantom
            .because
            .as_deref()
            .is_some_and(|why| why.starts_with("2 records were read whose sends are not in"))
    );
}

#[test]
fn a_record_sent_to_another_log_is_a_phantom() {
    let history = History::new().written(0..1).send_to(1, 1).ok(1, 0);
    let mut history = history.bounds(0, 0, 3).bounds(1, 0, 1);
    for reader in FINAL {
        let misplaced = Seen::Misplaced { id: id(1), sent_to: log(1) };
        history = history
            .begin_final(reader)
            .polled(reader, &[(0, 0), (1, 1)])
            .polled_as(reader, 0, &[(2, misplaced)])
            .polled_as(reader, 1, &[(0, Seen::Record(id(1)))])
            .end_final(reader, true);
    }
    history.cut = true;
    let report = history.check();
    assert_eq!(found(&report), [(Kind::Phantom, 2)]);
}

#[test]
fn a_read_may_be_recorded_before_the_send() {
    let history = History::new().live().polled(LIVE, &[(0, 0)]).written(0..1);
    all_valid(&history.finally(1, &[(0, 0)]).check());
    let wrong_log = History::new().live().polled(LIVE, &[(0, 0)]).send_to(1, 0);
    assert_eq!(found(&wrong_log.check()), [(Kind::Phantom, 1)]);
}

#[test]
fn a_failed_send_that_was_read_is_resurrected() {
    let report = History::new().send(0).fail(0).written(1..2).finally(2, &[(0, 0), (1, 1)]).check();
    assert_eq!(found(&report), [(Kind::Resurrected, 1)]);
}

#[test]
fn a_reader_starts_at_the_log_start_offset_of_its_replica() {
    for (retention_bytes, expected) in
        [(-1, vec![(Kind::Reappeared, 2), (Kind::PollSkip, 2)]), (1_000, vec![])]
    {
        let report =
            History::with(model::settings::TopicSettings { retention_bytes, ..settings() })
                .written(0..4)
                .reader(51, ReaderEvent::Assigned { logs: vec![(log(0), None)] })
                .polled(51, &[(2, 2), (3, 3)])
                .finally(4, &[(0, 0), (1, 1), (2, 2), (3, 3)])
                .check();
        assert_eq!(found(&report), expected, "{retention_bytes}");
    }
}

#[test]
fn a_live_reader_that_skips_records_that_others_received() {
    let report_of = |settings| {
        History::with(settings)
            .live()
            .written(0..4)
            .reader(51, ReaderEvent::Assigned { logs: vec![(log(0), None)] })
            .polled(51, &[(0, 0), (1, 1), (2, 2), (3, 3)])
            .polled(LIVE, &[(0, 0), (3, 3)])
            .finally(4, &[(0, 0), (1, 1), (2, 2), (3, 3)])
            .check()
    };
    let cleanup_policy = "compact".to_owned();
    let compacted = model::settings::TopicSettings { cleanup_policy, ..settings() };
    assert_eq!(found(&report_of(compacted)), [], "the replicas were compacted at other times");
    let report = report_of(settings());
    assert_eq!(found(&report), [(Kind::PollSkip, 2)]);
    let because = &check(&report, Kind::PollSkip).findings[0].because;
    assert!(
        because.starts_with("Reader session 50 of queue-0 went from offset 0 to 3"),
        "{because}"
    );
}

#[test]
fn a_reader_that_starts_above_the_log_start_offset() {
    let report = History::new()
        .live()
        .written(0..2)
        .polled(LIVE, &[(1, 1)])
        .finally(2, &[(0, 0), (1, 1)])
        .check();
    assert_eq!(found(&report), [(Kind::Reappeared, 1), (Kind::PollSkip, 1)]);
    // Valid if the log start offset has moved.
    let mut moved = History::new()
        .live()
        .written(0..2)
        .polled(LIVE, &[(0, 0), (1, 1)])
        .event(Event::RecordsDeleted { log: log(0), from: 0, before: 1 })
        .bounds(0, 1, 2)
        .bounds(1, 0, 0);
    for reader in FINAL {
        moved = moved.begin_final(reader).polled(reader, &[(1, 1)]).end_final(reader, true);
    }
    all_valid(&moved.check());
}

#[test]
fn a_complete_final_pass_that_ended_before_the_end_of_the_log() {
    let history = History::new().written(0..3).bounds(0, 0, 3).bounds(1, 0, 0);
    let history = history.begin_final(60).polled(60, &[(0, 0), (1, 1), (2, 2)]).end_final(60, true);
    let history = history.begin_final(61).polled(61, &[(0, 0), (1, 1)]).end_final(61, true);
    assert_eq!(found(&history.check()), [(Kind::PollSkip, 1)]);
}

#[test]
fn a_record_that_is_missing_first_and_present_later_reappeared() {
    let report = History::new()
        .live()
        .written(0..3)
        .polled(LIVE, &[(0, 0), (2, 2)])
        .finally(3, &[(0, 0), (1, 1), (2, 2)])
        .check();
    assert_eq!(found(&report), [(Kind::Reappeared, 1), (Kind::PollSkip, 1)]);
}

#[test]
fn a_record_that_did_not_exist_yet_was_not_skipped() {
    // After the reader had passed, the log was truncated to offset 1 and another record was
    // appended there.
    let report = History::new()
        .live()
        .written(0..1)
        .send(2)
        .info(2)
        .polled(LIVE, &[(0, 0), (2, 2)])
        .send(3)
        .ok(3, 1)
        .finally(2, &[(0, 0), (1, 3)])
        .check();
    assert_eq!(found(&report), [(Kind::ReadThenLost, 1)]);
}

#[test]
fn a_reader_that_moves_backward() {
    let report = History::new()
        .live()
        .written(0..3)
        .polled(LIVE, &[(0, 0), (1, 1)])
        .polled(LIVE, &[(1, 1), (2, 2)])
        .finally(3, &[(0, 0), (1, 1), (2, 2)])
        .check();
    assert_eq!(found(&report), [(Kind::NonmonotonicPoll, 1)]);
}

#[test]
fn a_seek_excuses_only_one_move_in_its_own_log() {
    let records =
        |sequence: u64| vec![(0, Seen::Record(id(sequence))), (1, Seen::Record(id(sequence + 1)))];
    let history = History::new()
        .live()
        .send_to(0, 0)
        .send_to(0, 1)
        .send_to(1, 2)
        .send_to(1, 3)
        .polled_as(LIVE, 0, &records(0))
        .polled_as(LIVE, 1, &records(2))
        .reader(LIVE, ReaderEvent::Seek { log: log(0), offset: 0 })
        .polled_as(LIVE, 0, &records(0))
        .polled_as(LIVE, 0, &records(0))
        .polled_as(LIVE, 1, &records(2));
    assert_eq!(found(&history.check()), [(Kind::NonmonotonicPoll, 2)]);
}

/// A live reader that received the first of three records, and then nothing for `healed` events
/// before and `whole` events after the cluster had recovered.
fn waits(healed: usize, whole: usize, closed: bool, read_on: bool) -> crate::Report {
    let mut history = History::new().live().written(0..3).polled(LIVE, &[(0, 0)]);
    let ended = Event::PassEnded { reader: Session(LIVE), pass: 0, complete: false };
    if closed {
        history = history.event(ended.clone());
    }
    for (phase, events) in [(Phase::Settle, healed), (Phase::CatchUp, whole)] {
        history = history.event(Event::Phase { phase });
        // Events without an effect, so that time passes.
        for _ in 0..events {
            history = history.event(Event::SessionClosed { session: Session(99) });
        }
    }
    if read_on {
        history = history.polled(LIVE, &[(1, 1), (2, 2)]);
    }
    history = history.event(Event::Phase { phase: Phase::FinalReads });
    if !closed {
        history = history.event(ended);
    }
    let all = [(0, 0), (1, 1), (2, 2)];
    let options = crate::Options { stuck_ms: Some(200), ..crate::Options::default() };
    history.finally(3, &all).check_by(crate::Checker::new(options))
}

#[test]
fn a_reader_that_receives_nothing_from_a_healthy_cluster_is_stuck() {
    let stuck = waits(0, 30, false, false);
    assert_eq!(found(&stuck), [(Kind::Stuck, 2)]);
    let because = &check(&stuck, Kind::Stuck).findings[0].because;
    assert!(because.starts_with("Reader session 50 is at offset 1 of queue-0"), "{because}");
    for (healed, whole, closed, read_on) in
        [(30, 5, false, false), (0, 30, true, false), (0, 30, false, true)]
    {
        let near = waits(healed, whole, closed, read_on);
        assert_eq!(found(&near), [], "{healed} {whole} {closed} {read_on}");
        assert_eq!(check(&near, Kind::Stuck).count, 0);
    }
    let unlimited = History::new().written(0..1).finally(1, &[(0, 0)]).check();
    assert!(unlimited.checks.iter().all(|check| check.name != "stuck"));
}

#[test]
fn a_reader_is_not_stuck_while_another_one_receives_or_after_a_pause_of_the_harness() {
    let wait = |between: &dyn Fn(History) -> History| {
        let idle = |history: History, events: u32| {
            (0..events).fold(history, |history, _| {
                history.event(Event::SessionClosed { session: Session(99) })
            })
        };
        let history = History::new().live().written(0..3).polled(LIVE, &[(0, 0)]);
        let history = idle(history.event(Event::Phase { phase: Phase::CatchUp }), 25);
        let history = idle(between(history), 15).event(Event::Phase { phase: Phase::FinalReads });
        let options = crate::Options { stuck_ms: Some(200), ..crate::Options::default() };
        let all = [(0, 0), (1, 1), (2, 2)];
        let report = history.finally(3, &all).check_by(crate::Checker::new(options));
        check(&report, Kind::Stuck).count
    };
    let paused =
        |for_ms: u64| move |history: History| history.event(Event::HarnessPaused { for_ms });
    assert_eq!(wait(&|history| history), 2);
    assert_eq!(wait(&paused(14_000)), 0);
    assert_eq!(wait(&paused(300)), 2, "too short to break a connection");
    assert_eq!(wait(&|history| history.polled(LIVE + 1, &[(0, 0)])), 0, "the machine may be slow");
}

#[test]
fn reads_from_another_log_before_the_send_are_no_duplicates() {
    let early = History::new().live().polled(LIVE, &[(5, 0), (6, 0)]);
    // The send is acknowledged at another offset than the one at which the record is read.
    let mut history = early.send_to(1, 0).ok(0, 1).bounds(0, 0, 0).bounds(1, 0, 1);
    for reader in FINAL {
        let read = [(0, Seen::Record(id(0)))];
        history = history.begin_final(reader).polled_as(reader, 1, &read).end_final(reader, true);
    }
    let found = found(&history.check());
    assert!(found.iter().all(|(kind, _)| *kind != Kind::Duplicate), "{found:?}");
}
