//! Anomalies of share groups, and histories that almost have one.

use super::groups::{ONE, OTHER};
use super::history::*;
use crate::{Checker, Options};
use model::finding::{CheckVerdict, Kind, NEAR_DELIVERY_LIMIT};
use model::history::AcknowledgeType::{Accept, Reject, Release};
use model::history::operations::OperationConverter;
use model::history::*;
use model::operation::Function;
use model::settings::ShareGroupSettings;
use std::ops::Range;

const LIMIT: u16 = 5;

/// A member of a group whose locks and sessions last 100 ms together, which is the time of ten
/// events.
pub(super) fn member(session: u32) -> Event {
    let group = ShareGroupSettings {
        name: "g".into(),
        delivery_count_limit: LIMIT,
        record_lock_ms: 60,
        session_timeout_ms: 40,
    };
    Event::ShareSubscribed { reader: Session(session), group }
}

/// A history with ten records in log 0 and two members of a share group.
fn history() -> History {
    let began = Event::PassBegan { reader: Session(ONE), pass: 0, kind: PassKind::Live };
    History::new().written(0..10).event(member(ONE)).event(member(OTHER)).event(began)
}

impl History {
    fn next_event_ns(&self) -> u64 {
        (self.events.len() as u64 + 1) * 10_000_000
    }

    /// Broker 1 delivers the records at these offsets for a request that is sent now.
    fn acquires(self, reader: u32, offsets: Range<i64>, delivery_count: u16) -> History {
        let asked_ns = self.next_event_ns();
        self.acquires_since(asked_ns, reader, offsets, delivery_count)
    }

    fn acquires_since(
        self,
        asked_mono_ns: u64,
        reader: u32,
        offsets: Range<i64>,
        delivery_count: u16,
    ) -> History {
        let ranges = vec![AcquiredRange { from: offsets.start, to: offsets.end, delivery_count }];
        let records: Vec<(i64, u64)> = offsets.map(|offset| (offset, offset as u64)).collect();
        let acquired = Event::Acquired {
            reader: Session(reader),
            log: log(0),
            broker: 1,
            asked_mono_ns,
            ranges,
        };
        self.polled(reader, &records).event(acquired)
    }

    fn acknowledges(
        self,
        reader: u32,
        offsets: Range<i64>,
        r#type: AcknowledgeType,
        error: Option<&str>,
    ) -> History {
        let (reader, log, error) = (Session(reader), log(0), error.map(String::from));
        let ranges = vec![AcknowledgedRange { from: offsets.start, to: offsets.end, r#type }];
        self.event(Event::AcknowledgeBegan { reader, log, broker: 1, ranges })
            .event(Event::AcknowledgeEnded { reader, log, error })
    }

    fn reported(self, start_offset: Option<i64>, lag: i64) -> History {
        self.event(Event::ShareProgressSeen {
            group: "g".into(),
            log: log(0),
            start_offset,
            lag: Some(lag),
        })
    }

    fn accepts(self, reader: u32, offsets: Range<i64>) -> History {
        self.acquires(reader, offsets.clone(), 1).acknowledges(reader, offsets, Accept, None)
    }
}

#[test]
fn members_may_get_records_in_any_order_and_again_until_they_are_complete() {
    let history = history()
        .accepts(ONE, 6..10)
        .acquires(OTHER, 0..3, 1)
        .acknowledges(OTHER, 0..3, Release, None)
        .acquires(ONE, 0..6, 2)
        .acknowledges(ONE, 0..6, Accept, Some("RequestTimedOut"))
        .acquires(OTHER, 0..6, 3)
        .acknowledges(OTHER, 0..6, Reject, None)
        .reported(Some(10), 0)
        .all_read();
    all_valid(&history.check());
}

#[test]
fn a_record_below_the_start_offset_must_have_been_accepted_or_rejected() {
    let released =
        history().accepts(ONE, 0..2).acquires(ONE, 2..4, 1).acknowledges(ONE, 2..4, Release, None);
    let report = released.accepts(OTHER, 6..10).reported(Some(10), 0).all_read().check();
    assert_eq!(found(&report), [(Kind::ShareNotProcessed, 4)]);
    let finding = &check(&report, Kind::ShareNotProcessed).findings[0];
    assert_eq!(
        finding.because,
        "No member of share group g accepted or rejected 4 records of queue-0 (offsets 2 to 5), \
         and the group's start offset is 10, so it will not get them again."
    );
    assert_eq!(finding.outcome, None);
}

#[test]
fn a_record_is_given_up_after_its_last_delivery() {
    let check_with = |delivery_count| {
        let history = history().acquires(ONE, 0..1, delivery_count).accepts(OTHER, 1..10);
        history.reported(Some(10), 0).all_read().check()
    };
    all_valid(&check_with(LIMIT));
    for (delivery_count, outcome) in [(LIMIT - 2, Some(NEAR_DELIVERY_LIMIT)), (LIMIT - 3, None)] {
        let report = check_with(delivery_count);
        assert_eq!(check(&report, Kind::ShareNotProcessed).findings[0].outcome.as_deref(), outcome);
    }
}

#[test]
fn a_group_passes_deleted_records_without_a_delivery() {
    // The final readers still get them, from a leader that has not learned of the deletion.
    let deleted = Event::RecordsDeleted { log: log(0), from: 0, before: 4 };
    let history = history().event(deleted).accepts(ONE, 4..10).reported(Some(10), 0);
    all_valid(&history.all_read().check());
}

#[test]
fn records_that_are_still_due_leave_the_answer_open() {
    for start_offset in [None, Some(4)] {
        let report = history().accepts(ONE, 0..4).reported(start_offset, 6).all_read().check();
        let check = check(&report, Kind::ShareNotProcessed);
        assert_eq!(check.verdict, CheckVerdict::Unknown);
        let because = "share group g had not finished with 6 records when its members left";
        assert_eq!(check.because.as_deref(), Some(because));
    }
}

#[test]
fn failed_acknowledgements_count_only_if_the_cluster_reports_no_lag() {
    for (lag, verdict) in [(0, CheckVerdict::Valid), (6, CheckVerdict::Unknown)] {
        let history = history().accepts(ONE, 0..4).acquires(ONE, 4..10, 1);
        let history = history.acknowledges(ONE, 4..10, Accept, Some("RequestTimedOut"));
        let report = history.reported(Some(4), lag).all_read().check();
        assert_eq!(check(&report, Kind::ShareNotProcessed).verdict, verdict);
    }
}

#[test]
fn a_group_that_works_only_after_the_faults_has_tested_nothing() {
    let history = history().event(Event::Phase { phase: Phase::Heal }).accepts(ONE, 0..10);
    let report = history.reported(Some(10), 0).all_read().check();
    assert_eq!(check(&report, Kind::ShareDeliveredAgain).verdict, CheckVerdict::Unknown);
}

#[test]
fn a_group_is_stuck_only_after_its_locks_and_sessions_have_expired() {
    let stuck_after = |events: usize| {
        let phase = |phase| Event::Phase { phase };
        let mut history = history().accepts(ONE, 0..4).event(phase(Phase::CatchUp));
        for _ in 0..events {
            history = history.reported(Some(4), 6);
        }
        let checker = Checker::new(Options { stuck_ms: Some(20), ..Options::default() });
        let report = history.event(phase(Phase::FinalReads)).all_read().check_by(checker);
        check(&report, Kind::Stuck).count
    };
    assert_eq!((stuck_after(8), stuck_after(9)), (0, 6));
}

#[test]
fn a_confirmed_record_must_not_be_delivered_again() {
    let history =
        history().accepts(ONE, 0..4).acquires(ONE, 4..6, 1).acknowledges(ONE, 4..6, Reject, None);
    let report = history.accepts(OTHER, 2..10).reported(Some(10), 0).all_read().check();
    assert_eq!(found(&report), [(Kind::ShareDeliveredAgain, 4)]);
    let finding = &check(&report, Kind::ShareDeliveredAgain).findings[0];
    let because = &finding.because;
    assert!(
        because
            .starts_with("Broker 1 delivered 2 records of queue-0 (offsets 2 to 3) to session 71"),
        "{because}"
    );
    let last: Vec<_> =
        finding.evidence.iter().rev().map(|step| (step.what.as_str(), step.broker)).collect();
    assert_eq!(last[..2], [("delivered", Some(1)), ("confirmed", Some(1))]);
}

/// The lock of the first member expired while the response waited in its library.
#[test]
fn a_delivery_that_was_requested_before_the_confirmation_may_arrive_after_it() {
    let history = history();
    let asked_ns = history.next_event_ns();
    let history = history.accepts(OTHER, 0..10).acquires_since(asked_ns, ONE, 0..10, 1);
    all_valid(&history.reported(Some(10), 0).all_read().check());
}

#[test]
fn the_polls_of_members_do_not_become_operations() {
    let (mut converter, mut polls) = (OperationConverter::new(), 0);
    for event in &history().accepts(ONE, 6..10).accepts(ONE, 0..6).events {
        converter.feed(&Time::default(), event, |operation| {
            polls += usize::from(operation.function == Some(Function::Poll));
        });
    }
    assert_eq!(polls, 0);
}
