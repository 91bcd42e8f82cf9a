//! The EDN lines that events are converted to.

use super::*;
use crate::history::PassKind;
use crate::history::edn::to_line;
use crate::operation::Names;

fn log(partition: u32) -> LogRef {
    LogRef { topic: TopicRef(0), partition }
}

fn id(session: u32, sequence: u64) -> RecordId {
    RecordId { session: Session(session), sequence }
}

fn send(session: u32, sequence: u64, partition: u32) -> Event {
    Event::Send { id: id(session, sequence), log: log(partition), intended_mono_ns: 0 }
}

fn ok(session: u32, sequence: u64, offset: i64) -> Event {
    let outcome = Outcome::Ok { offset: Some(offset) };
    Event::Sent { id: id(session, sequence), outcome, error: None }
}

fn lines(events: &[Event]) -> Vec<String> {
    let mut converter = OperationConverter::new();
    let mut lines = Vec::new();
    let mut take = |operation: &Operation| {
        let line = to_line(operation, &Names::default());
        // Index and time come first and only count up.
        lines.push(
            line.split_once(":process").expect("a process").1.trim_end_matches('}').to_owned(),
        );
    };
    for (at, event) in events.iter().enumerate() {
        converter.feed(&Time { mono_ns: at as u64 * 10, wall_ms: 0 }, event, &mut take);
    }
    converter.finish(&mut take);
    lines
}

#[test]
fn concurrent_sends_have_separate_processes() {
    let actual = lines(&[
        send(0, 0, 5),
        send(0, 1, 5),
        ok(0, 1, 8),
        Event::Sent { id: id(0, 0), outcome: Outcome::Info, error: Some("MessageTimedOut".into()) },
        send(0, 2, 5),
        send(0, 3, 5),
    ]);
    let beside = PROCESS_STRIDE;
    assert_eq!(
        actual,
        [
            " 0, :type :invoke, :f :send, :value [[:send 5 0]]".to_owned(),
            format!(" {beside}, :type :invoke, :f :send, :value [[:send 5 1]]"),
            format!(" {beside}, :type :ok, :f :send, :value [[:send 5 [8 1]]]"),
            " 0, :type :info, :f :send, :value [[:send 5 0]], :error \"MessageTimedOut\""
                .to_owned(),
            format!(" {beside}, :type :invoke, :f :send, :value [[:send 5 2]]"),
            format!(" {}, :type :invoke, :f :send, :value [[:send 5 3]]", 2 * beside),
        ]
    );
}

#[test]
fn a_transaction_is_one_operation_with_its_readers_polls() {
    let (session, reader) = (Session(0), Session(7));
    let records = vec![(3, Seen::Record(id(0, 9))), (4, Seen::Foreign)];
    let actual = lines(&[
        Event::PassBegan { reader, pass: 0, kind: PassKind::Live },
        Event::TransactionBegan { session, transaction: 0, reader: Some(reader) },
        send(0, 0, 1),
        Event::Polled { reader, pass: 0, log: log(2), records: records.clone() },
        Event::Reader { reader, pass: 0, what: ReaderEvent::Seek { log: log(2), offset: 3 } },
        ok(0, 0, 6),
        Event::TransactionEnded { session, transaction: 0, ending: Ending::Committed, error: None },
        Event::Polled { reader, pass: 0, log: log(2), records },
        Event::TransactionBegan { session, transaction: 1, reader: None },
        send(0, 1, 1),
    ]);
    assert_eq!(
        actual,
        [
            " 0, :type :invoke, :f :txn, :value []",
            " 0, :type :ok, :f :txn, :value [[:send 1 [6 0]] [:poll {2 [[3 9]]}]], \
             :rebalance-log [{:type :assigned, :keys [2]}]",
            " 7, :type :invoke, :f :poll, :value [[:poll]]",
            " 7, :type :ok, :f :poll, :value [[:poll {2 [[3 9]]}]], :rebalance-log [{:type \
             :assigned, :keys [2]}]",
            " 0, :type :invoke, :f :txn, :value []",
            " 0, :type :info, :f :txn, :value [[:send 1 1]]",
        ]
    );
}

#[test]
fn a_poll_after_a_seek_or_an_assignment_has_a_rebalance_log() {
    let (reader, pass) = (Session(7), 0);
    let event = |what| Event::Reader { reader, pass, what };
    let poll = |offset| {
        let records = vec![(offset, Seen::Record(id(0, offset as u64)))];
        Event::Polled { reader, pass, log: log(2), records }
    };
    let actual = lines(&[
        event(ReaderEvent::Assigned { logs: vec![(log(2), None)] }),
        poll(0),
        event(ReaderEvent::Seek { log: log(2), offset: 5 }),
        poll(5),
        event(ReaderEvent::Assigned { logs: vec![(log(2), Some(9))] }),
        poll(9),
        poll(10),
    ]);
    let moved = ", :rebalance-log [{:type :assigned, :keys [2]}]";
    let polls = actual.iter().filter(|line| line.contains(":type :ok, :f :poll"));
    let have_moved: Vec<bool> = polls.map(|line| line.ends_with(moved)).collect();
    assert_eq!(have_moved, [false, true, true, false], "{actual:?}");
}

#[test]
fn keys_and_values_convert_back_to_logs_and_records() {
    let last = LogRef { topic: TopicRef(u32::MAX), partition: (1 << 31) - 1 };
    for log in [log(0), LogRef { topic: TopicRef(3), partition: 77 }, last] {
        assert_eq!(log_of(key_of(log)), Some(log));
    }
    for id in [id(0, 0), id(9, 1 << 35)] {
        assert_eq!(id_of(value_of(id)), Some(id));
    }
    assert_eq!((log_of(Atom::from_raw(-1)), id_of(Atom::from_raw(-1))), (None, None));
}
