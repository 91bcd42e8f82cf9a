//! Anomalies of consumer groups, and histories that almost have one.

use super::history::*;
use crate::Report;
use crate::operations::OperationChecker;
use model::finding::{Check, CheckVerdict, Kind};
use model::history::operations::OperationConverter;
use model::history::*;
use model::operation::Names;
use model::settings::{Commits, ConsumerSettings, GroupSettings, Isolation};

pub(super) const ONE: u32 = 70;
pub(super) const OTHER: u32 = 71;

pub(super) fn member(session: u32, commits: Commits) -> Event {
    let settings = ConsumerSettings {
        isolation: Isolation::ReadUncommitted,
        group: Some(GroupSettings { name: "g".into(), commits }),
        properties: Default::default(),
        library: "test".into(),
    };
    Event::ConsumerOpened { session: Session(session), name: "member".into(), settings }
}

/// A history with ten records in log 0 and two members of a group.
pub(super) fn history(commits: Commits) -> History {
    History::new().written(0..10).event(member(ONE, commits)).event(member(OTHER, commits))
}

impl History {
    /// The member receives the records at these offsets, which equal their sequences.
    pub(super) fn receives(self, reader: u32, offsets: std::ops::Range<i64>) -> History {
        let assigned = ReaderEvent::Assigned { logs: vec![(log(0), Some(offsets.start))] };
        let records: Vec<(i64, u64)> = offsets.map(|offset| (offset, offset as u64)).collect();
        self.reader(reader, assigned).polled(reader, &records)
    }

    pub(super) fn processed(self, reader: u32, offsets: std::ops::Range<i64>) -> History {
        let (reader, from, to) = (Session(reader), offsets.start, offsets.end);
        self.event(Event::Processed { reader, log: log(0), from, to })
    }

    pub(super) fn begins_commit(self, reader: u32, commit: u64, offset: i64) -> History {
        let offsets = vec![(log(0), offset)];
        self.event(Event::CommitBegan { reader: Session(reader), commit, offsets })
    }

    pub(super) fn ends_commit(self, reader: u32, commit: u64, ending: Ending) -> History {
        let reader = Session(reader);
        self.event(Event::CommitEnded { reader, commit, ending, error: None })
    }

    pub(super) fn commits(self, reader: u32, commit: u64, offset: i64) -> History {
        self.begins_commit(reader, commit, offset).ends_commit(reader, commit, Ending::Committed)
    }

    /// The committed offset is fetched, and the coordinator responds immediately.
    pub(super) fn seen(self, offset: Option<i64>) -> History {
        let asked_mono_ns = (self.events.len() as u64 + 1) * 10_000_000;
        let group = "g".to_owned();
        self.event(Event::CommittedSeen { group, log: log(0), offset, asked_mono_ns })
    }

    pub(super) fn all_read(self) -> History {
        let all: Vec<(i64, u64)> = (0..10).map(|at| (at, at as u64)).collect();
        self.finally(10, &all)
    }
}

#[test]
fn a_group_that_processes_every_record_once_is_valid() {
    let joined =
        |reader, generation, logs| Event::Joined { reader: Session(reader), generation, logs };
    let report = history(Commits::After)
        .event(joined(ONE, 1, vec![log(0)]))
        .receives(ONE, 0..6)
        .processed(ONE, 0..6)
        .commits(ONE, 0, 6)
        .event(joined(OTHER, 2, vec![log(0)]))
        .event(joined(ONE, 2, vec![log(1)]))
        .seen(Some(6))
        .receives(OTHER, 6..10)
        .processed(OTHER, 6..10)
        .commits(OTHER, 0, 10)
        .seen(Some(10))
        .all_read()
        .check();
    all_valid(&report);
}

#[test]
fn only_librdkafka_with_a_reset_policy_moves_a_reader_by_itself() {
    let opened = |session, library: &str, policy: &str| {
        let settings = ConsumerSettings {
            isolation: Isolation::ReadUncommitted,
            group: None,
            properties: [("auto.offset.reset".into(), policy.into())].into(),
            library: library.into(),
        };
        Event::ConsumerOpened { session: Session(session), name: "reader".into(), settings }
    };
    let history = History::new()
        .event(opened(70, "librdkafka 2.16.0", "earliest"))
        .event(opened(71, "librdkafka 2.16.0", "error"))
        .event(opened(72, "java 4.3.1", "earliest"));
    assert_eq!(history.check().facts.self_resetting_readers, [70].into());
}

/// Regression test, found on Apache Kafka: the partition had no leader during the final reads.
#[test]
fn a_member_skips_no_deleted_record_although_the_final_reads_are_missing() {
    let found_after_deletion = |before| {
        let history = history(Commits::After)
            .live()
            .polled(LIVE, &[(0, 0), (1, 1), (2, 2), (3, 3), (4, 4)])
            .receives(ONE, 0..2)
            .processed(ONE, 0..2)
            .event(Event::RecordsDeleted { log: log(0), from: 0, before })
            .polled(ONE, &[(4, 4)])
            .processed(ONE, 4..5)
            .commits(ONE, 0, 5)
            .seen(Some(5));
        let report = history.check();
        [Kind::PollSkip, Kind::Skipped].map(|kind| check(&report, kind).count)
    };
    assert_eq!(found_after_deletion(4), [0, 0]);
    assert_eq!(found_after_deletion(3), [1, 1]);
}

#[test]
fn a_committed_record_that_was_never_processed_is_skipped() {
    let report = history(Commits::Before)
        .receives(ONE, 0..6)
        .commits(ONE, 0, 6)
        .processed(ONE, 0..2)
        .seen(Some(6))
        .receives(OTHER, 6..10)
        .commits(OTHER, 0, 10)
        .processed(OTHER, 6..10)
        .all_read()
        .check();
    assert_eq!(found(&report), [(Kind::Skipped, 4)]);
    let because = &check(&report, Kind::Skipped).findings[0].because;
    assert_eq!(
        because,
        "Group g never processed 4 records of queue-0 (offsets 2 to 5), and committed offset 10, \
         so it will not read them again."
    );
    // Records above the committed offset will still be processed.
    let open = history(Commits::After).receives(ONE, 0..6).commits(ONE, 0, 3).processed(ONE, 0..3);
    assert_eq!(check(&open.all_read().check(), Kind::Skipped).count, 0);
}

#[test]
fn a_record_that_was_processed_again_is_repeated() {
    let report = history(Commits::After)
        .receives(ONE, 0..6)
        .processed(ONE, 0..6)
        .receives(OTHER, 2..10)
        .processed(OTHER, 2..10)
        .processed(OTHER, 5..6)
        .all_read()
        .check();
    assert_eq!(found(&report), [(Kind::Repeated, 4)]);
    let because = &check(&report, Kind::Repeated).findings[0].because;
    assert!(because.contains("the second time by session 71"), "{because}");
}

#[test]
fn an_acknowledged_commit_that_the_coordinator_no_longer_has_is_lost() {
    let acknowledged = || history(Commits::After).commits(ONE, 0, 3).commits(ONE, 1, 6);
    for answer in [None, Some(3), Some(0)] {
        let report = acknowledged().seen(answer).all_read().check();
        assert_eq!(check(&report, Kind::LostCommit).count, 1, "{answer:?}");
    }
    assert_eq!(check(&acknowledged().seen(Some(6)).check(), Kind::LostCommit).count, 0);
    let reset = Event::GroupReset { group: "g".into(), log: log(0), offset: Some(0) };
    let reset = acknowledged().event(reset).seen(Some(0)).check();
    assert_eq!(check(&reset, Kind::LostCommit).count, 0);
    // The second commit is indeterminate, so either may be in force.
    let pending = || history(Commits::After).commits(ONE, 0, 6).begins_commit(OTHER, 0, 8);
    for answer in [6, 8] {
        assert_eq!(check(&pending().seen(Some(answer)).check(), Kind::LostCommit).count, 0);
    }
    let unknown = pending().ends_commit(OTHER, 0, Ending::Info).seen(Some(7)).check();
    assert_eq!(check(&unknown, Kind::LostCommit).count, 0, "above the acknowledged offset");
    let never_asked = acknowledged().all_read().check();
    assert_eq!(check(&never_asked, Kind::LostCommit).verdict, CheckVerdict::Unknown);
}

#[test]
fn an_indeterminate_commit_may_be_applied_after_later_ones() {
    let late = || {
        let indeterminate = history(Commits::After).begins_commit(ONE, 0, 3);
        indeterminate.ends_commit(ONE, 0, Ending::Info).commits(ONE, 1, 6)
    };
    // The next member continues at the lower offset.
    let report = late().seen(Some(3)).commits(OTHER, 0, 5).seen(Some(5)).check();
    assert_eq!(check(&report, Kind::LostCommit).verdict, CheckVerdict::Valid);
    assert_eq!(check(&report, Kind::CommitRegression).count, 0);
    let lost = late().seen(Some(4)).check();
    assert_eq!(check(&lost, Kind::LostCommit).count, 1, "no member committed this offset");
}

#[test]
fn commits_that_were_never_asked_for_are_unknown() {
    let verdict = |history: History| check(&history.all_read().check(), Kind::LostCommit).verdict;
    let group = || history(Commits::After);
    assert_eq!(verdict(group().seen(None)), CheckVerdict::Unknown, "there was no commit");
    let asked_before = group().commits(ONE, 0, 3).seen(Some(3)).commits(ONE, 1, 6);
    assert_eq!(verdict(asked_before.clone()), CheckVerdict::Unknown, "the last one may be lost");
    assert_eq!(verdict(asked_before.seen(Some(6))), CheckVerdict::Valid);
}

#[test]
fn an_offset_that_was_requested_before_the_commit_completed_proves_nothing() {
    let asked_mono_ns = (history(Commits::After).events.len() as u64) * 10_000_000;
    let group = "g".to_owned();
    let early = Event::CommittedSeen { group, log: log(0), offset: None, asked_mono_ns };
    let report = history(Commits::After).commits(ONE, 0, 6).event(early).check();
    assert_eq!(check(&report, Kind::LostCommit).count, 0);
}

#[test]
fn a_later_commit_of_a_lower_offset_is_a_regression() {
    let zombie = history(Commits::After).commits(OTHER, 0, 8).commits(ONE, 0, 3);
    let report = zombie.seen(Some(3)).check();
    assert_eq!(check(&report, Kind::CommitRegression).count, 1);
    assert_eq!(check(&report, Kind::LostCommit).count, 0, "reported only once");
    // Concurrent commits have no order.
    let together = history(Commits::After)
        .begins_commit(ONE, 0, 3)
        .commits(OTHER, 0, 8)
        .ends_commit(ONE, 0, Ending::Committed)
        .check();
    assert_eq!(check(&together, Kind::CommitRegression).count, 0);
    let sought = history(Commits::After)
        .commits(ONE, 0, 8)
        .reader(ONE, ReaderEvent::Seek { log: log(0), offset: 3 })
        .commits(ONE, 1, 3)
        .check();
    assert_eq!(check(&sought, Kind::CommitRegression).count, 0);
    let refused = history(Commits::After)
        .commits(OTHER, 0, 8)
        .begins_commit(ONE, 0, 3)
        .ends_commit(ONE, 0, Ending::Aborted)
        .seen(Some(8))
        .check();
    assert_eq!(check(&refused, Kind::CommitRegression).count, 0);
    assert_eq!(check(&refused, Kind::LostCommit).count, 0);
}

#[test]
fn two_owners_in_one_generation() {
    let joined = |reader, generation| Event::Joined {
        reader: Session(reader),
        generation,
        logs: vec![log(0)],
    };
    let check_of = |second: Event| {
        let report = history(Commits::After).event(joined(ONE, 4)).event(second).check();
        check(&report, Kind::DoubleOwner).count
    };
    assert_eq!(check_of(joined(OTHER, 4)), 1);
    assert_eq!(check_of(joined(OTHER, 5)), 0);
    assert_eq!(check_of(joined(ONE, 4)), 0);
}

/// A group member that copies from log 0 to log 1, one record per transaction.
fn copying(copies: &[(i64, u64, Ending)]) -> History {
    let mut history = history(Commits::InTransaction).receives(ONE, 0..3);
    let session = Session(9);
    let (mut at, mut seen) = (0, Vec::new());
    for (transaction, (offset, sequence, ending)) in copies.iter().enumerate() {
        let transaction = transaction as u64;
        let id = RecordId { session, sequence: *sequence };
        let outcome = Outcome::Ok { offset: Some(at) };
        let commit = *ending == Ending::Committed;
        let offsets = vec![(log(0), *offset + 1)];
        let reader = Session(ONE);
        for event in [
            Event::TransactionBegan { session, transaction, reader: Some(reader) },
            Event::Copied { id, log: log(0), offset: *offset, count: None },
            Event::Send { id, log: log(1), intended_mono_ns: 0 },
            Event::Sent { id, outcome, error: None },
            Event::OffsetsInTransaction { session, transaction, reader, offsets },
            Event::TransactionEnding { session, transaction, commit },
            Event::TransactionEnded { session, transaction, ending: *ending, error: None },
        ] {
            history = history.event(event);
        }
        if commit {
            seen.push((at, Seen::Record(id)));
        }
        at += 2;
    }
    let all: Vec<(i64, u64)> = (0..10).map(|at| (at, at as u64)).collect();
    history = history.bounds(0, 0, 10).bounds(1, 0, at);
    for reader in FINAL {
        history = history.begin_final(reader).polled(reader, &all);
        history = history.polled_as(reader, 1, &seen).end_final(reader, true);
    }
    history
}

#[test]
fn a_copying_group_is_valid_if_each_input_has_one_visible_output() {
    use Ending::{Aborted, Committed};
    let clean = [(0, 0, Committed), (1, 1, Aborted), (1, 2, Committed), (2, 3, Committed)];
    all_valid_but_unasked(copying(&clean));
    let twice = [(0, 0, Committed), (1, 1, Committed), (1, 2, Committed), (2, 3, Committed)];
    assert_eq!(found(&copying(&twice).check()), [(Kind::Repeated, 1)]);
    let skipped = [(0, 0, Committed), (1, 1, Aborted), (2, 2, Committed)];
    assert_eq!(found(&copying(&skipped).check()), [(Kind::Skipped, 1)]);
}

/// The group's state has these counts for its outputs.
fn counting(copies: &[(i64, u64, Ending)], counts: &[u64]) -> History {
    let (mut history, mut counts) = (copying(copies), counts.iter());
    for event in &mut history.events {
        if let Event::Copied { count, .. } = event {
            *count = counts.next().copied();
        }
    }
    history
}

#[test]
fn the_state_counts_the_inputs_of_committed_transactions() {
    use Ending::{Aborted, Committed, Info};
    for ending in [Aborted, Info] {
        let copies = [(0, 0, Committed), (1, 1, ending), (1, 2, Committed), (2, 3, Committed)];
        all_valid_but_unasked(counting(&copies, &[1, 2, 2, 3]));
        for (counts, cause) in [
            (
                [1, 2, 3, 4],
                "as number 3, and committed that; it is number 2. Its state had 1 update",
            ),
            ([1, 2, 1, 2], "as number 1, and committed that; it is number 2. Its state lacked 1"),
        ] {
            let report = counting(&copies, &counts).check();
            assert_eq!(found(&report), [(Kind::WrongState, 1)]);
            let because = &check(&report, Kind::WrongState).findings[0].because;
            assert!(because.contains(cause), "{because}");
        }
    }
    let twice = [(0, 0, Committed), (1, 1, Committed), (1, 2, Committed), (2, 3, Committed)];
    assert_eq!(found(&counting(&twice, &[1, 2, 3, 4]).check()), [(Kind::Repeated, 1)]);
}

#[test]
fn a_state_that_begins_after_the_faults_was_not_tested() {
    let mut history = counting(&[(0, 0, Ending::Committed)], &[1]);
    history.events.insert(0, Event::Phase { phase: Phase::Heal });
    assert_eq!(check(&history.check(), Kind::WrongState).verdict, CheckVerdict::Unknown);
}

#[test]
fn without_final_reads_an_output_may_be_late() {
    use Ending::{Aborted, Committed, Info};
    let mut history = copying(&[(0, 0, Committed), (1, 1, Info), (2, 2, Committed)]);
    // The final readers did not read log 1, which has the outputs.
    history.events.retain(|event| match event {
        Event::Polled { log: polled, .. } => *polled != log(1),
        Event::LogBounds { log: ended, .. } => *ended != log(1),
        _ => true,
    });
    let skipped_in = |history: &History| check(&history.check(), Kind::Skipped).clone();
    assert_eq!(
        (skipped_in(&history).verdict, skipped_in(&history).count),
        (CheckVerdict::Unknown, 0)
    );
    let aborted = copying(&[(0, 0, Committed), (1, 1, Aborted), (2, 2, Committed)]);
    assert_eq!(skipped_in(&aborted).count, 1);
}

#[test]
fn a_lost_output_is_neither_a_skipped_input_nor_a_wrong_state() {
    use Ending::Committed;
    let mut history =
        counting(&[(0, 0, Committed), (1, 1, Committed), (2, 2, Committed)], &[1, 2, 3]);
    for event in &mut history.events {
        if let Event::Polled { log: polled, records, .. } = event
            && *polled == log(1)
        {
            records.remove(1);
        }
    }
    assert_eq!(found(&history.check()), [(Kind::LostWrite, 1)]);
}

/// The checks of a history's operations, as in a converted file.
fn checked_operations(history: &History) -> Vec<Check> {
    let (mut converter, mut checker) =
        (OperationConverter::new(), OperationChecker::new(Default::default()));
    for (at, event) in (0..).zip(&history.events) {
        let time = Time { mono_ns: at * 10_000_000, wall_ms: 0 };
        converter.feed(&time, event, |operation| checker.feed(operation));
    }
    converter.finish(|operation| checker.feed(operation));
    checker.finish(&Names::default()).checks
}

#[test]
fn members_that_move_are_valid_as_operations() {
    let seek = |offset| ReaderEvent::Seek { log: log(0), offset };
    let moving = history(Commits::After)
        .receives(ONE, 0..4)
        .reader(ONE, seek(2))
        .polled(ONE, &[(2, 2), (3, 3)])
        .reader(ONE, taken())
        .receives(OTHER, 4..7)
        .receives(ONE, 7..10);
    let (session, reader) = (Session(PRODUCER), Session(ONE));
    let begin =
        |transaction| Event::TransactionBegan { session, transaction, reader: Some(reader) };
    let end =
        |transaction, ending| Event::TransactionEnded { session, transaction, ending, error: None };
    let all: Vec<(i64, u64)> = (0..10).map(|at| (at, at as u64)).collect();
    let copying = history(Commits::InTransaction)
        .reader(ONE, given(0))
        .event(begin(0))
        .polled(ONE, &all[..2])
        .event(end(0, Ending::Committed))
        .event(begin(1))
        .polled(ONE, &all[2..4])
        .event(end(1, Ending::Aborted))
        // Its partition was revoked after this poll.
        .polled(ONE, &all[4..5])
        .reader(ONE, given(7))
        .event(begin(2))
        .polled(ONE, &all[7..9])
        .event(end(2, Ending::Committed))
        .polled(ONE, &all[9..]);
    for history in [moving, copying] {
        let checks = checked_operations(&history.all_read());
        let found: Vec<&Check> = checks.iter().filter(|check| check.count > 0).collect();
        assert!(found.is_empty(), "{found:?}");
    }
}

fn all_valid_but_unasked(history: History) {
    let report = history.check();
    assert_eq!(found(&report), []);
    let unknown: Vec<&str> = report
        .checks
        .iter()
        .filter(|check| check.verdict == CheckVerdict::Unknown)
        .map(|check| check.name.as_str())
        .collect();
    assert_eq!(unknown, ["lost-commit"], "no committed offset was fetched");
    assert!(
        report.checks.iter().all(|check| check.name != "double-owner"),
        "there are no generations"
    );
}

/// A group whose member had received the first of three records when the cluster recovered.
/// `next_event` is the member's next event, and `later` adds events before the final reads.
fn healed(next_event: Option<ReaderEvent>, later: impl Fn(History) -> History) -> Report {
    let (reader, pass) = (Session(ONE), 0);
    let mut history = History::new()
        .written(0..3)
        .event(member(ONE, Commits::After))
        .event(Event::PassBegan { reader, pass, kind: PassKind::Live })
        .receives(ONE, 0..1)
        .event(Event::Phase { phase: Phase::CatchUp });
    if let Some(next_event) = next_event {
        history = history.reader(ONE, next_event);
    }
    // Events without an effect, so that time passes.
    for _ in 0..30 {
        history = history.event(Event::SessionClosed { session: Session(99) });
    }
    let all = [(0, 0), (1, 1), (2, 2)];
    let options = crate::Options { stuck_ms: Some(200), ..crate::Options::default() };
    later(history)
        .event(Event::Phase { phase: Phase::FinalReads })
        .finally(3, &all)
        .check_by(crate::Checker::new(options))
}

/// Adds events before the final reads.
type Later<'a> = &'a dyn Fn(History) -> History;

fn taken() -> ReaderEvent {
    ReaderEvent::Revoked { logs: vec![log(0)] }
}

fn given(from: i64) -> ReaderEvent {
    ReaderEvent::Assigned { logs: vec![(log(0), Some(from))] }
}

#[test]
fn a_member_without_progress_is_stuck_and_so_is_a_group_whose_log_has_no_owner() {
    let member = "Reader session 70 is at offset 1";
    let group = "No member of group g received records of queue-0";
    let same = |history: History| history;
    let found_by: [(Option<ReaderEvent>, Later, &str); 5] = [
        (None, &same, member),
        (Some(taken()), &same, group),
        // Assigned again at its current position, which is not progress.
        (Some(given(1)), &same, member),
        (None, &|history| history.reader(ONE, given(1)), member),
        // Assigned again just before the final reads, after a time without an owner.
        (Some(taken()), &|history| history.reader(ONE, given(1)), group),
    ];
    for (next_event, later, reason) in found_by {
        let report = healed(next_event, later);
        assert_eq!(found(&report), [(Kind::Stuck, 2)]);
        let because = &check(&report, Kind::Stuck).findings[0].because;
        assert!(because.starts_with(reason), "{because}");
    }
}

/// Regression test: only logs that a member had owned were checked.
#[test]
fn a_group_is_stuck_on_a_log_that_was_never_assigned() {
    let other_log = ReaderEvent::Assigned { logs: vec![(log(1), Some(0))] };
    let report = healed(Some(other_log), |mut history| {
        let is_of_first_log = |event: &Event| match event {
            Event::Reader { what, .. } => *what == given(0),
            other => matches!(other, Event::Polled { .. }),
        };
        history.events.retain(|event| !is_of_first_log(event));
        history
    });
    assert_eq!(found(&report), [(Kind::Stuck, 3)]);
}

/// Regression test: a group that received the same records again and again counted as making
/// progress.
#[test]
fn a_group_whose_transactions_no_longer_commit_is_stuck() {
    let copies = [(0, 0, Ending::Committed), (1, 1, Ending::Aborted)];
    let stuck_after = |attempts: usize| {
        let mut history = copying(&copies);
        let is_final = |event: &Event| matches!(event, Event::LogBounds { .. });
        let final_reads = history.events.iter().position(is_final).expect("there are final reads");
        let final_reads = history.events.split_off(final_reads);
        history = history
            .event(Event::PassBegan { reader: Session(ONE), pass: 0, kind: PassKind::Live })
            .event(Event::Phase { phase: Phase::CatchUp });
        for _ in 0..attempts {
            history = history.receives(ONE, 1..10);
        }
        history = history.event(Event::Phase { phase: Phase::FinalReads });
        history.events.extend(final_reads);
        let options = crate::Options { stuck_ms: Some(200), ..crate::Options::default() };
        check(&history.check_by(crate::Checker::new(options)), Kind::Stuck).count
    };
    assert_eq!((stuck_after(5), stuck_after(15)), (0, 9));
}

#[test]
fn a_group_with_progress_or_without_members_is_not_stuck() {
    let near: [(Option<ReaderEvent>, Later); 3] = [
        // Another member received the next record just before the final reads.
        (Some(taken()), &|history| {
            history.event(member(OTHER, Commits::After)).receives(OTHER, 1..2)
        }),
        // A member that has left had received all records.
        (None, &|history| {
            let other = history.event(member(OTHER, Commits::After)).receives(OTHER, 1..3);
            other.reader(OTHER, taken()).reader(ONE, taken())
        }),
        // No member is left.
        (Some(taken()), &|history| {
            let (reader, pass) = (Session(ONE), 0);
            history.event(Event::PassEnded { reader, pass, complete: false })
        }),
    ];
    for (next_event, later) in near {
        let report = healed(next_event, later);
        assert_eq!(check(&report, Kind::Stuck).count, 0);
    }
}
