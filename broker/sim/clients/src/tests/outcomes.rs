//! A test for each row of the table in `producer/outcome.rs`.

use super::scripted::Script;
use super::*;
use generator::stamp::Filler;
use model::history::Outcome;
use wire::error::ErrorCode;

/// A producer that sends a single record.
fn one_send(settings: scenario::Producer) -> Script<Producer> {
    let settings = scenario::Producer { send_every_us: 3_600_000_000, ..settings };
    let sessions = Sessions::default();
    let filler = Arc::new(Filler::new(1, 1_000));
    let producer = Producer::new(setup("p1", &[1, 2], &sessions, 1), &settings, target(1), filler);
    Script::new(producer, 1)
}

/// A single attempt.
fn no_retries() -> scenario::Producer {
    scenario::Producer { retries: 0, ..producer_settings() }
}

/// The recorded outcome after the delivery timeout.
fn outcome(mut script: Script<Producer>) -> (Outcome, Option<String>) {
    script.run_for(20_000);
    let sends = script.history.iter().filter(|event| matches!(event, Event::Send { .. }));
    assert_eq!(sends.count(), 1);
    let sent: Vec<_> = script
        .history
        .iter()
        .filter_map(|event| match event {
            Event::Sent { outcome, error, .. } => Some((*outcome, error.clone())),
            _ => None,
        })
        .collect();
    assert_eq!(sent.len(), 1, "every send has one outcome: {:?}", script.history);
    sent[0].clone()
}

/// The outcome after these responses, one for each attempt.
fn after(settings: scenario::Producer, responses: &[(ErrorCode, i64)]) -> Outcome {
    let mut script = one_send(settings);
    for (error, base_offset) in responses {
        let pending = script.next(3_000);
        script.produced(&pending, error.code(), *base_offset);
    }
    outcome(script).0
}

const OK: Outcome = Outcome::Ok { offset: Some(42) };

#[test]
fn acknowledged() {
    assert_eq!(after(producer_settings(), &[(ErrorCode::None, 42)]), OK);
    let leader = scenario::Producer { acks: Acks::Leader, ..producer_settings() };
    assert_eq!(after(leader, &[(ErrorCode::None, 42)]), OK);
}

#[test]
fn acknowledged_after_not_leader_or_follower() {
    let responses = [(ErrorCode::NotLeaderOrFollower, -1), (ErrorCode::None, 42)];
    assert_eq!(after(producer_settings(), &responses), OK);
}

#[test]
fn a_duplicate_sequence_number_is_acknowledged_without_an_offset() {
    let responses = [(ErrorCode::RequestTimedOut, -1), (ErrorCode::DuplicateSequenceNumber, -1)];
    assert_eq!(after(producer_settings(), &responses), Outcome::Ok { offset: None });
}

#[test]
fn a_request_timeout_is_indeterminate() {
    let mut script = one_send(no_retries());
    script.next(100);
    let (outcome, error) = outcome(script);
    assert_eq!((outcome, error.as_deref()), (Outcome::Info, Some("OperationTimedOut")));
}

#[test]
fn a_closed_connection_is_indeterminate() {
    let mut script = one_send(no_retries());
    let pending = script.next(100);
    script.close(&pending);
    let (outcome, error) = outcome(script);
    assert_eq!((outcome, error.as_deref()), (Outcome::Info, Some("BrokerTransportFailure")));
}

#[test]
fn a_delivery_timeout_after_a_send_is_indeterminate() {
    let (outcome, error) = outcome(one_send(producer_settings()));
    assert_eq!((outcome, error.as_deref()), (Outcome::Info, Some("MessageTimedOut")));
}

#[test]
fn a_delivery_timeout_before_any_send_is_a_failure() {
    for acks in [Acks::None, Acks::Leader, Acks::All] {
        let settings = scenario::Producer { acks, ..producer_settings() };
        let sessions = Sessions::default();
        let filler = Arc::new(Filler::new(1, 1_000));
        let of_producer = setup("p1", &[1, 2], &sessions, 1);
        let settings = scenario::Producer { send_every_us: 3_600_000_000, ..settings };
        let producer = Producer::new(of_producer, &settings, target(1), filler);
        let mut script = Script::new(producer, 1);
        script.refuses_connections = true;
        let conns: Vec<ConnId> = (0..4).map(|n| ConnId(ConnId::DIALED + n)).collect();
        conns.into_iter().for_each(|conn| script.step(Input::Closed { conn }));
        assert_eq!(outcome(script).0, Outcome::Fail);
    }
}

#[test]
fn errors_before_the_append_are_failures() {
    for error in [
        ErrorCode::MessageTooLarge,
        ErrorCode::InvalidRecord,
        ErrorCode::InvalidTimestamp,
        ErrorCode::TopicAuthorizationFailed,
    ] {
        assert_eq!(after(producer_settings(), &[(error, -1)]), Outcome::Fail, "{error}");
    }
    // Every attempt was rejected before the append.
    assert_eq!(after(no_retries(), &[(ErrorCode::NotEnoughReplicas, -1)]), Outcome::Fail);
}

#[test]
fn a_later_definite_error_does_not_make_an_earlier_attempt_definite() {
    for first in [
        ErrorCode::RequestTimedOut,
        ErrorCode::NotLeaderOrFollower,
        ErrorCode::NotEnoughReplicasAfterAppend,
    ] {
        let responses = [(first, -1), (ErrorCode::MessageTooLarge, -1)];
        assert_eq!(after(producer_settings(), &responses), Outcome::Info, "{first}");
    }
}

#[test]
fn errors_after_a_possible_append_are_indeterminate() {
    for error in [
        ErrorCode::NotEnoughReplicasAfterAppend,
        ErrorCode::RequestTimedOut,
        ErrorCode::NotLeaderOrFollower,
        ErrorCode::KafkaStorageError,
        ErrorCode::UnknownTopicOrPartition,
        ErrorCode::UnknownServerError,
    ] {
        assert_eq!(after(no_retries(), &[(error, -1)]), Outcome::Info, "{error}");
    }
}

#[test]
fn acks_0_sends_are_unacknowledged() {
    let settings = scenario::Producer { acks: Acks::None, ..producer_settings() };
    let (outcome, error) = outcome(one_send(settings));
    assert_eq!((outcome, error), (Outcome::Unacknowledged, None));
}
