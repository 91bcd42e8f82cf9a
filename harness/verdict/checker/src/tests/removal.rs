//! Missing records that a removal explains, and those that it only seems to explain.

use super::history::*;
use crate::Checker;
use model::finding::{CheckVerdict, Kind};
use model::history::*;
use model::settings::{Commits, ConsumerSettings, GroupSettings, Isolation, TopicSettings};
use std::ops::Range;

/// A history with a live reader, and values of 872 bytes: at most 1,000 bytes for each offset.
pub(super) fn retaining(retention_ms: i64, retention_bytes: i64) -> History {
    let mut history = History::with(TopicSettings { retention_ms, retention_bytes, ..settings() });
    for event in &mut history.events {
        if let Event::ProducerOpened { settings, .. } = event {
            settings.record_bytes = Some(872);
        }
    }
    history.live()
}

pub(super) fn in_place(sequences: Range<u64>) -> Vec<(i64, u64)> {
    sequences.map(|sequence| (sequence as i64, sequence)).collect()
}

pub(super) fn written_and_read(history: History, sequences: Range<u64>) -> History {
    history.written(sequences.clone()).polled(LIVE, &in_place(sequences))
}

pub(super) fn seen_with(history: History, start: i64, end: i64) -> History {
    history.event(Event::LogBounds { log: log(0), leader_epoch: 3, start, end, settled: false })
}

/// The numbers of lost, undecided and removed records if the log has these at the end.
pub(super) fn keeping(history: History, kept: Range<u64>) -> [u64; 3] {
    let mut history = history.bounds(0, kept.start as i64, kept.end as i64).bounds(1, 0, 0);
    for reader in FINAL {
        history = history
            .begin_final(reader)
            .polled(reader, &in_place(kept.clone()))
            .end_final(reader, true);
    }
    let report = history.check();
    let (lost, counts) = (check(&report, Kind::LostWrite), &report.counts);
    assert_eq!(lost.verdict == CheckVerdict::Valid, lost.count + counts.ok_undecided == 0);
    [lost.count, counts.ok_undecided, counts.ok_removed]
}

#[test]
fn no_removal_explains_a_record_that_a_reader_had_found_missing() {
    let deleted = Event::RecordsDeleted { log: log(0), from: 0, before: 3 };
    for (begun, request) in [
        (retaining(1, -1), None),
        (retaining(-1, 0), None),
        (retaining(-1, -1), Some(deleted)),
        (retaining(-1, -1), Some(Event::TopicDeleted { topic: TopicRef(0) })),
    ] {
        let replace = |history: History| history.send(2).ok(2, 1).polled(LIVE, &[(1, 2)]);
        for mut history in [
            begun.clone().written(0..3).polled(LIVE, &[(0, 0), (2, 2)]),
            replace(begun.clone().written(0..2).polled(LIVE, &[(0, 0)])),
            replace(written_and_read(begun, 0..2)),
        ] {
            history.events.extend(request.clone());
            assert_eq!(keeping(history.clone(), 3..3), [1, 0, 2], "{history:#?}");
        }
    }
}

#[test]
fn the_deletion_of_the_first_copy_of_a_duplicate_reorders_nothing() {
    for (before, reordered) in [(0, 1), (1, 0)] {
        let copies = [(0, 0), (1, 1), (2, 0), (3, 1)];
        let deleted = Event::RecordsDeleted { log: log(0), from: 0, before };
        let history = retaining(-1, -1).written(0..2).polled(LIVE, &copies).event(deleted);
        let report = history.finally(4, &copies[1..]).check();
        assert_eq!(check(&report, Kind::Reordered).count, reordered, "{before}");
    }
}

#[test]
fn a_record_that_expired_unread_is_undecided() {
    let begun = || written_and_read(retaining(1, -1), 0..1);
    assert_eq!(keeping(begun().written(1..3), 2..3), [0, 1, 1]);
    assert_eq!(keeping(begun().send(1).ok_somewhere(1), 1..1), [0, 1, 1]);
    assert_eq!(keeping(begun().send(1).ok(1, 0), 1..1), [0, 1, 1], "either of the two was lost");
    let settings = ConsumerSettings {
        isolation: Isolation::ReadUncommitted,
        group: Some(GroupSettings { name: "g".into(), commits: Commits::After }),
        properties: Default::default(),
        library: String::new(),
    };
    let member =
        begun().event(Event::ConsumerOpened { session: Session(LIVE), name: "m".into(), settings });
    assert_eq!(
        keeping(member.written(1..3).polled(LIVE, &[(2, 2)]), 2..3),
        [0, 1, 1],
        "a member is reset"
    );
}

#[test]
fn a_deletion_does_not_explain_records_that_were_removed_before_it() {
    let deleting = |retention_ms, ranges: [Range<i64>; 2]| {
        let mut history = written_and_read(retaining(retention_ms, -1), 0..10);
        for Range { start: from, end: before } in ranges {
            history = history.event(Event::RecordsDeleted { log: log(0), from, before });
        }
        keeping(history, 8..10)
    };
    assert_eq!(deleting(-1, [1..3, 5..8]), [3, 0, 5]);
    assert_eq!(deleting(-1, [0..3, 2..8]), [0, 0, 8], "a new leader begins earlier");
    assert_eq!(deleting(1, [1..3, 5..8]), [0, 0, 8], "retention has removed the others");
}

#[test]
fn a_deletion_does_not_explain_two_records_at_one_offset() {
    let history = written_and_read(retaining(-1, -1), 0..1).send(1).ok(1, 0);
    let deleted = Event::RecordsDeleted { log: log(0), from: 0, before: 1 };
    assert_eq!(keeping(history.event(deleted), 1..1), [0, 1, 1]);
}

#[test]
fn compaction_does_not_explain_an_unread_record_without_an_offset() {
    let mut begun = History::with(TopicSettings { cleanup_policy: "compact".into(), ..settings() });
    for event in &mut begun.events {
        if let Event::ProducerOpened { settings, .. } = event {
            settings.sends_per_key = std::num::NonZero::new(10);
        }
    }
    assert_eq!(keeping(begun.written(0..2).send(2).ok_somewhere(2), 0..2), [0, 1, 0]);
}

#[test]
fn retention_by_size_keeps_that_many_bytes() {
    let ten = || written_and_read(retaining(-1, 4_000), 0..10);
    assert_eq!(keeping(ten(), 6..10), [0, 0, 6]);
    assert_eq!(keeping(ten(), 8..10), [2, 0, 6]);
    let foreign = ten().polled_as(LIVE, 0, &[(10, Seen::Foreign)]);
    assert_eq!(keeping(foreign, 8..10), [0, 8, 0], "its size is unknown");
}

#[test]
fn retention_trims_no_replica_of_a_log_that_cannot_have_reached_its_size() {
    let may_expire = |history: History, value_bytes_max| {
        let checker = history.bounds(0, 0, 4).fed_to(Checker::new(Default::default()));
        checker.may_expire_on_a_replica(log(0), 0, 1_000, value_bytes_max)
    };
    // With values of 744 bytes, an offset takes at most 1,000 bytes.
    let (four, size) = (|retention_bytes| retaining(-1, retention_bytes).written(0..4), Some(744));
    assert!(may_expire(four(4_000), size));
    assert!(!may_expire(four(4_001), size));
    assert!(may_expire(four(4_001), None));
    assert!(may_expire(four(4_001).send(4).info(4), size), "a replica may have truncated it");
    assert!(may_expire(four(4_001).polled_as(LIVE, 0, &[(4, Seen::Foreign)]), size));
    let settings = TopicSettings { retention_ms: 1_000, ..settings() };
    assert!(may_expire(four(-1).event(Event::Settings { topic: TopicRef(0), settings }), size));
}

#[test]
fn a_size_that_the_log_never_had_does_not_explain_a_later_start_of_a_reader() {
    for (retention_bytes, skipped) in [(2_000, 0), (1_000_000, 2)] {
        let report = retaining(-1, retention_bytes)
            .written(0..4)
            .reader(51, ReaderEvent::Assigned { logs: vec![(log(0), None)] })
            .polled(51, &in_place(2..4))
            .finally(4, &in_place(0..4))
            .check();
        assert_eq!(check(&report, Kind::PollSkip).count, skipped, "{retention_bytes}");
    }
}

#[test]
fn records_that_were_removed_too_early_are_lost_although_they_would_have_expired() {
    for begun in [retaining(10_000, -1), retaining(-1, 4_000)] {
        let begun = written_and_read(begun, 0..2);
        let continued = |history| written_and_read(history, 2..600);
        assert_eq!(keeping(continued(seen_with(begun.clone(), 2, 2)), 2..600), [2, 0, 0]);
        assert_eq!(keeping(seen_with(continued(begun), 2, 600), 2..600), [0, 0, 2]);
    }
}

#[test]
fn all_records_of_a_vanished_log_are_lost() {
    let history = written_and_read(retaining(1, -1), 0..2)
        .written(2..3)
        .event(Event::LogVanished { log: log(0) });
    let report = history.check();
    assert_eq!(found(&report), [(Kind::LostWrite, 3), (Kind::ReadThenLost, 2)]);
    assert!(report.facts.logs[0].has_vanished);
    let report = history.event(Event::TopicDeleted { topic: TopicRef(0) }).check();
    assert_eq!((found(&report), report.counts.ok_removed_unread), (vec![], 1));
}
