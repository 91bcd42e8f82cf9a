//! Tiered storage: the proof of remote reads, historical readers, searches by time, and retention.

use super::history::*;
use super::removal::{in_place, keeping, retaining, seen_with, written_and_read};
use model::finding::Kind;
use model::history::*;
use model::settings::{ConsumerSettings, Isolation};
use model::tiers::{Search, TierOffsets};
use std::ops::Range;

const OLD: u32 = 70;

/// A segment has two records.
fn tiered(retention_ms: i64, retention_bytes: i64) -> History {
    let mut history = retaining(retention_ms, retention_bytes);
    let Event::Topic { settings, .. } = &mut history.events[1] else { unreachable!() };
    let properties =
        [("remote.storage.enable", "true"), ("segment.bytes", "2000"), ("local.retention.ms", "1")];
    settings.properties.extend(properties.map(|(key, value)| (key.into(), value.into())));
    history.event(Event::TieringTested).local_from(0, 0)
}

impl History {
    fn local_from(self, local_start: i64, leader_epoch: i32) -> History {
        let offsets = TierOffsets { local_start, leader_epoch, ..Default::default() };
        self.event(Event::TiersSeen { log: log(0), offsets })
    }

    fn historical(self, reader: u32, isolation: Isolation, from: i64) -> History {
        let (properties, library, name) = Default::default();
        let settings = ConsumerSettings { isolation, group: None, properties, library };
        let session = Session(reader);
        self.event(Event::ConsumerOpened { session, name, settings })
            .event(Event::PassBegan { reader: session, pass: 0, kind: PassKind::Historical })
            .reader(reader, ReaderEvent::Assigned { logs: vec![(log(0), Some(from))] })
    }

    /// One record at this offset in a transaction of its own.
    fn alone(self, sequence: u64, offset: i64, ending: Ending) -> History {
        let (session, transaction) = (Session(PRODUCER), sequence);
        self.event(Event::TransactionBegan { session, transaction, reader: None })
            .send(sequence)
            .ok(sequence, offset)
            .event(Event::TransactionEnded { session, transaction, ending, error: None })
    }

    /// The anomalies if the log has these offsets and records at the end.
    fn found_with(self, kept: Range<i64>, records: &[(i64, u64)]) -> Vec<(Kind, u64)> {
        found(&self.bounds(0, kept.start, kept.end).finally(kept.end, records).check())
    }
}

#[test]
fn a_record_is_remote_if_no_replica_had_it_when_its_reader_began() {
    let history = tiered(-1, -1)
        .written(0..6)
        .local_from(2, 0)
        .historical(OLD, Isolation::ReadCommitted, 1)
        .local_from(4, 0)
        .polled(OLD, &in_place(1..6))
        .end_final(OLD, false);
    let tiers = history.finally(6, &in_place(0..6)).check().facts.tiers.expect("it is tested");
    assert_eq!((tiers.reads[0].remote_records, tiers.final_remote_records), (1, 8));
    assert_eq!(History::new().written(0..1).check().facts.tiers, None);
}

#[test]
fn a_missing_segment_may_cause_an_error_but_no_gap_even_if_it_expires_later() {
    let begun =
        || written_and_read(tiered(1, -1), 0..6).historical(OLD, Isolation::ReadCommitted, 1);
    let error = ReaderEvent::Error { code: "Unknown".into(), fatal: false };
    assert_eq!(begun().polled(OLD, &[(1, 1)]).reader(OLD, error).found_with(6..6, &[]), []);
    assert_eq!(begun().polled(OLD, &[(1, 1), (4, 4)]).found_with(6..6, &[]), [(Kind::PollSkip, 2)]);
    assert_eq!(begun().polled(OLD, &[(2, 2)]).found_with(6..6, &[]), [(Kind::PollSkip, 1)]);
    assert_eq!(begun().polled(OLD, &[(0, 0)]).found_with(6..6, &[]), [(Kind::NonmonotonicPoll, 1)]);
}

#[test]
fn exactly_the_read_uncommitted_readers_receive_aborted_records() {
    let (all, committed) = (&[(0, 0), (2, 1)][..], &[(2, 1)][..]);
    let report_with = |isolation, records| {
        let history = tiered(-1, -1).alone(0, 0, Ending::Aborted).alone(1, 2, Ending::Committed);
        let history =
            history.historical(OLD + 1, Isolation::ReadUncommitted, 0).polled(OLD + 1, all);
        let report = history.historical(OLD, isolation, 0).polled(OLD, records).check();
        let mut aborted = check(&report, Kind::G1a).findings.iter();
        assert!(aborted.all(|finding| finding.because.contains("by session 70")));
        [Kind::G1a, Kind::PollSkip].map(|kind| check(&report, kind).count)
    };
    assert_eq!(report_with(Isolation::ReadUncommitted, all), [0, 0]);
    assert_eq!(report_with(Isolation::ReadCommitted, committed), [0, 0]);
    assert_eq!(report_with(Isolation::ReadCommitted, all), [1, 0]);
    assert_eq!(report_with(Isolation::ReadUncommitted, committed), [0, 1]);
}

#[test]
fn a_search_returns_the_first_record_that_is_not_older() {
    // The records are sent 10 ms apart. Offset 1 is a marker, and 3 is older than 2.
    let begun = tiered(-1, -1).send(0);
    let first_ms = begun.events.len() as i64 * 10;
    let begun = begun.send(1).send(2).send(3).polled(LIVE, &[(0, 0), (2, 2), (3, 1), (4, 3)]);
    for (after_ms, found, (start, end), wrong) in [
        (0, Some(0), (0, 5), 0),
        (5, Some(0), (0, 5), 1),
        (5, Some(1), (0, 5), 0),
        (5, Some(2), (0, 5), 0),
        (5, Some(3), (0, 5), 1),
        (5, Some(4), (0, 5), 1),
        (5, Some(4), (4, 5), 0),
        (25, None, (0, 5), 1),
        (25, None, (0, 4), 0),
        (35, None, (0, 5), 0),
    ] {
        let search = Search { timestamp_ms: first_ms + after_ms, found, start, end };
        let report = begun.clone().event(Event::Searched { log: log(0), search }).check();
        assert_eq!(check(&report, Kind::WrongOffsetForTime).count, wrong, "{search:?}");
    }
}

#[test]
fn local_retention_explains_no_missing_record() {
    assert_eq!(keeping(written_and_read(tiered(60_000, -1), 0..4), 2..4), [2, 0, 0]);
    assert_eq!(keeping(written_and_read(tiered(1, -1), 0..4), 2..4), [0, 0, 2]);
}

#[test]
fn the_segment_whose_upload_ends_may_count_in_both_tiers() {
    let ten = || written_and_read(tiered(-1, 6_000), 0..10);
    assert_eq!(keeping(ten(), 6..10), [0, 0, 6]);
    assert_eq!(keeping(ten(), 8..10), [2, 0, 6]);
}

#[test]
fn each_leader_epoch_may_store_one_segment_twice() {
    let ten = || written_and_read(tiered(-1, 8_000), 0..10);
    assert_eq!(keeping(ten(), 6..10), [2, 0, 4]);
    assert_eq!(keeping(ten().local_from(8, 1), 6..10), [0, 0, 6]);
    assert_eq!(keeping(ten().local_from(8, 1), 8..10), [2, 0, 6]);
    let mut unobserved = ten();
    unobserved.events.retain(|event| *event != Event::TieringTested);
    assert_eq!(keeping(unobserved, 8..10), [0, 0, 8], "it ends in leader epoch 3");
}

/// KAFKA-17062 deletes segments of a log that is smaller than its limit.
#[test]
fn markers_and_aborted_records_do_not_hide_a_removal_below_the_size_limit() {
    let lost = |retention_bytes| {
        let mut history = tiered(-1, retention_bytes);
        for sequence in 0..200 {
            let ending = if sequence == 128 { Ending::Committed } else { Ending::Aborted };
            history = history.alone(sequence, 2 * sequence as i64, ending);
        }
        keeping(seen_with(history.polled(LIVE, &[(256, 128)]), 258, 400), 400..400)[0]
    };
    assert_eq!((lost(77_000), lost(87_000)), (0, 1));
}
