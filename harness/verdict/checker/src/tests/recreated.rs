//! Topics that were deleted and re-created with the same name, and sends that were in flight
//! meanwhile.

use super::history::*;
use model::finding::Kind;
use model::history::*;
use model::settings::TopicSettings;

/// Brokers identify a topic by name, so a send that was in flight during the deletion may reach the
/// new topic.
#[test]
fn a_send_in_flight_while_its_topic_is_re_created_may_reach_either_topic() {
    let new = LogRef { topic: TopicRef(1), partition: 0 };
    let old = LogRef { topic: TopicRef(0), partition: 0 };
    // In this order: acknowledged before the deletion; acknowledged meanwhile and in neither topic;
    // read in the old topic, then twice in the new one, and out of order; indeterminate;
    // acknowledged by the new topic.
    let found = |at: i64, sequence: u64| (at, Seen::Misplaced { id: id(sequence), sent_to: old });
    let seen = vec![found(0, 4), found(1, 3), found(2, 3), (3, Seen::Record(id(6))), found(4, 0)];
    let mut history = recreate_topic(
        History::new().live().written(0..2).send(2).send(3).polled(LIVE, &[(2, 2), (3, 3)]),
        |history| history.send(4).send(5),
    );
    history = history.ok(2, 2).ok(3, 1).info(4).ok(5, 17);
    let to_new = Event::Send { id: id(6), log: new, intended_mono_ns: 0 };
    let report = read_new_topic(history.event(to_new).ok(6, 3), seen).check();
    all_valid(&report);
    let counts = &report.counts;
    assert_eq!((counts.ok, counts.ok_read, counts.ok_removed), (6, 2, 4));
    assert_eq!(report.warnings.len(), 1, "{:?}", report.warnings);
    assert!(report.warnings[0].starts_with("2 records were acknowledged while"));
}

/// The new topic must not serve the deleted log.
#[test]
fn a_record_acknowledged_before_the_deletion_must_not_be_in_the_new_topic() {
    let old = LogRef { topic: TopicRef(0), partition: 0 };
    let history = recreate_topic(History::new().written(0..2), |history| history);
    let seen = |sequence| Seen::Misplaced { id: id(sequence), sent_to: old };
    let report = read_new_topic(history, vec![(0, seen(0)), (1, seen(1))]).check();
    assert_eq!(found(&report), vec![(Kind::Phantom, 2)]);
}

/// Missing records of the new topic are lost, including those sent to the old one that a reader
/// found in the new one.
#[test]
fn records_of_the_new_topic_can_be_lost() {
    let new = LogRef { topic: TopicRef(1), partition: 0 };
    let old = LogRef { topic: TopicRef(0), partition: 0 };
    let to_new = Event::Send { id: id(2), log: new, intended_mono_ns: 0 };
    let carried = vec![(0, Seen::Misplaced { id: id(1), sent_to: old })];
    let mut history =
        recreate_topic(History::new().live().written(0..1).send(1), |history| history);
    history = history.event(to_new).ok(2, 1).ok(1, 0);
    let polled = Event::Polled { reader: Session(LIVE), pass: 0, log: new, records: carried };
    let report = read_new_topic(history.event(polled), Vec::new()).check();
    assert_eq!(found(&report), vec![(Kind::LostWrite, 2), (Kind::ReadThenLost, 1)]);
}

/// Deletes and re-creates the topic. `meanwhile` adds events before clients know that.
fn recreate_topic(history: History, meanwhile: impl Fn(History) -> History) -> History {
    let settings = TopicSettings { partitions: 1, ..settings() };
    let history = meanwhile(history.event(Event::TopicDeleted { topic: TopicRef(0) }));
    let (topic, name) = (TopicRef(1), "queue".to_string());
    history.event(Event::Topic { topic, name, topic_id: [2; 16], settings })
}

/// Both final readers find these records in the new topic.
fn read_new_topic(mut history: History, seen: Vec<(i64, Seen)>) -> History {
    let log = LogRef { topic: TopicRef(1), partition: 0 };
    let end = seen.last().map_or(0, |(offset, _)| offset + 1);
    history =
        history.event(Event::LogBounds { log, leader_epoch: 0, start: 0, end, settled: true });
    for reader in FINAL {
        let assigned = ReaderEvent::Assigned { logs: vec![(log, None)] };
        let records = seen.clone();
        history = history.begin_final(reader).reader(reader, assigned);
        history = history.event(Event::Polled { reader: Session(reader), pass: 0, log, records });
        history = history.end_final(reader, true);
    }
    history
}
