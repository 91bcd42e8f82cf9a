use super::*;
use crate::verdict::losses::tests::lost;

const LOG: LogRef = LogRef { topic: TopicRef(0), partition: 0 };
const OTHER: LogRef = LogRef { topic: TopicRef(0), partition: 1 };
const PRODUCER: Session = Session(1);
const READER: Session = Session(2);

fn at(ms: u64) -> Time {
    Time { mono_ns: ms * 1_000_000, wall_ms: 0 }
}

fn id(sequence: u64) -> RecordId {
    RecordId { session: PRODUCER, sequence }
}

/// The operations near a finding over 100 s, in which a record is sent every second and
/// acknowledged at offset 0, 1, ….
fn near(finding: &Finding, others: &[(u64, Event)]) -> NearbyOperations {
    let view = View::new("lost-write", 1, finding).expect("its time is known");
    let mut nearby = Nearby::new(vec![view]);
    nearby.topics.insert(TopicRef(0), "queue".into());
    nearby.clients.insert(PRODUCER, "p1".into());
    let mut events = others.to_vec();
    for sequence in 0..100 {
        let ms = sequence * 1_000;
        let outcome = Outcome::Ok { offset: Some(sequence as i64) };
        events.push((ms, Event::Send { id: id(sequence), log: LOG, intended_mono_ns: 0 }));
        events.push((ms + 3, Event::Sent { id: id(sequence), outcome, error: None }));
    }
    events.sort_by_key(|(ms, _)| *ms);
    events.iter().for_each(|(ms, event)| nearby.feed(&at(*ms), event));
    nearby.finish().remove(0)
}

fn offsets(found: &NearbyOperations) -> Vec<Option<i64>> {
    found.operations.iter().map(|operation| operation.first_offset).collect()
}

#[test]
fn the_operations_before_during_and_after_a_finding_are_listed_with_their_results() {
    let finding = Finding { ids: vec![id(50)], ..lost(0, 1, 50_003, 50_003) };
    let records = vec![(48, model::history::Seen::Foreign), (49, model::history::Seen::Foreign)];
    let polled = |log| Event::Polled { reader: READER, pass: 0, log, records: records.clone() };
    let fails = [
        (50_500, Event::Send { id: id(1_000), log: LOG, intended_mono_ns: 0 }),
        (
            50_600,
            Event::Sent {
                id: id(1_000),
                outcome: Outcome::Info,
                error: Some("MessageTimedOut".into()),
            },
        ),
        (50_700, polled(LOG)),
        (50_701, polled(OTHER)),
    ];
    let found = near(&finding, &fails);
    let expected: Vec<Option<i64>> = [45, 46, 47, 48, 49, 50]
        .map(Some)
        .into_iter()
        .chain([None, Some(48), Some(51), Some(52), Some(53)])
        .collect();
    assert_eq!(offsets(&found), expected);
    let own: Vec<_> = found.operations.iter().filter(|operation| operation.concerned).collect();
    assert_eq!(own.iter().map(|operation| operation.at_ms).collect::<Vec<_>>(), [50_003]);
    let rows: Vec<String> = found.operations[5..8]
        .iter()
        .map(|operation| {
            format!(
                "{} {} {} {}",
                operation.client, operation.operation, operation.partition, operation.result
            )
        })
        .collect();
    let expected = [
        "p1 send queue-0 ok",
        "p1 send queue-0 indeterminate: MessageTimedOut",
        "session 2 poll queue-0 2 records",
    ];
    assert_eq!(rows, expected);
}

#[test]
fn of_a_long_finding_the_first_operations_are_listed_and_the_others_counted() {
    let finding =
        Finding { first_offset: Some(20), last_offset: Some(59), ..lost(0, 40, 20_003, 59_003) };
    let found = near(&finding, &[]);
    let expected: Vec<Option<i64>> = (15..25).chain(60..65).map(Some).collect();
    assert_eq!((offsets(&found), found.omitted), (expected, 35));
    assert!(found.operations[5..10].iter().all(|operation| operation.concerned));
}

#[test]
fn the_end_of_a_transaction_is_an_operation_on_the_logs_that_it_wrote_to() {
    let finding = lost(0, 1, 99_500, 99_500);
    let began = Event::TransactionBegan { session: PRODUCER, transaction: 0, reader: None };
    let ended = Event::TransactionEnded {
        session: PRODUCER,
        transaction: 0,
        ending: Ending::Aborted,
        error: None,
    };
    let found = near(&finding, &[(98_500, began), (99_600, ended)]);
    let last = found.operations.last().expect("an operation");
    assert_eq!((last.operation.as_str(), last.result.as_str()), ("end transaction", "aborted"));
}
