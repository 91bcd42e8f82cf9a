//! How an idempotent producer retries.

use super::scripted::{PendingRequest, Script};
use super::*;
use generator::stamp::Filler;
use model::history::Outcome;
use std::collections::BTreeSet;
use wire::batch::{BatchHeader, BatchView};
use wire::error::ErrorCode;
use wire::messages::ProduceRequest;

/// One partition and one record in each batch, so that sequence numbers count batches.
fn producer(settings: scenario::Producer) -> Script<Producer> {
    let settings = scenario::Producer { batch_records_max: 1, ..settings };
    let sessions = Sessions::default();
    let filler = Arc::new(Filler::new(1, 1_000));
    let producer = Producer::new(setup("p1", &[1, 2], &sessions, 1), &settings, target(1), filler);
    Script::new(producer, 1)
}

fn idempotent() -> scenario::Producer {
    scenario::Producer { idempotence: true, ..producer_settings() }
}

fn header(pending: &PendingRequest) -> BatchHeader {
    let request: ProduceRequest = pending.read();
    let records = request.topic_data[0].partition_data[0].records.clone().expect("records");
    let view = BatchView::new(&records).expect("a batch");
    view.check().expect("a valid batch");
    *view.header()
}

fn sequence(pending: &PendingRequest) -> (i16, i32) {
    let header = header(pending);
    assert_eq!(header.producer_id, 7);
    (header.producer_epoch, header.base_sequence)
}

fn next_sequence(script: &mut Script<Producer>) -> ((i16, i32), PendingRequest) {
    let pending = script.next(3_000);
    (sequence(&pending), pending)
}

fn outcomes(script: &Script<Producer>) -> Vec<Outcome> {
    let outcome = |event: &Event| match event {
        Event::Sent { outcome, .. } => Some(*outcome),
        _ => None,
    };
    script.history.iter().filter_map(outcome).collect()
}

const NOT_LEADER: i16 = ErrorCode::NotLeaderOrFollower as i16;
const OUT_OF_ORDER: i16 = ErrorCode::OutOfOrderSequenceNumber as i16;

#[test]
fn an_idempotent_producer_has_at_most_five_requests_in_flight() {
    let mut script = producer(idempotent());
    script.run_for(300);
    let sent: Vec<_> = script.pending.iter().map(sequence).collect();
    assert_eq!(sent, [(0, 0), (0, 1), (0, 2), (0, 3), (0, 4)]);
    let more = scenario::Producer { in_flight_requests_max: 12, ..idempotent() };
    let mut script = producer(more.clone());
    script.run_for(300);
    assert_eq!(script.pending.len(), 5);
    let opened = script.history.iter().find_map(|event| match event {
        Event::ProducerOpened { settings, .. } => Some(settings.clone()),
        _ => None,
    });
    let opened = opened.expect("a session was opened");
    assert_eq!((opened.in_flight_requests_max, opened.acks), (5, Acks::All));
    let mut script = producer(scenario::Producer { idempotence: false, ..more });
    script.run_for(300);
    assert_eq!(script.pending.len(), 12);
}

#[test]
fn failed_batches_are_retried_in_order_with_their_sequence_numbers() {
    let mut script = producer(idempotent());
    script.run_for(60);
    let pending: Vec<PendingRequest> = script.pending.drain(..).collect();
    script.produced(&pending[0], NOT_LEADER, -1);
    script.leader = (2, 2);
    for request in &pending[1..] {
        script.produced(request, OUT_OF_ORDER, -1);
    }
    for wanted in 0..5 {
        let (sent, pending) = next_sequence(&mut script);
        assert_eq!(sent, (0, wanted));
        assert_eq!(pending.broker, 2, "metadata was refreshed");
        // Failed batches are retried one at a time.
        if wanted < 4 {
            script.run_for(200);
            assert!(script.pending.is_empty(), "{:?}", script.pending);
        }
        script.produced(&pending, 0, i64::from(wanted));
    }
    script.run_for(50);
    assert!(script.pending.len() > 1, "several requests in flight again");
    let ok = |offset| Outcome::Ok { offset: Some(offset) };
    assert_eq!(outcomes(&script), [ok(0), ok(1), ok(2), ok(3), ok(4)]);
}

#[test]
fn a_sequence_gap_bumps_the_producer_epoch() {
    let mut script = producer(idempotent());
    script.run_for(15);
    let pending: Vec<PendingRequest> = script.pending.drain(..).collect();
    assert_eq!(pending.len(), 2);
    script.produced(&pending[0], ErrorCode::MessageTooLarge.code(), -1);
    script.produced(&pending[1], OUT_OF_ORDER, -1);
    let (sent, pending) = next_sequence(&mut script);
    assert_eq!(sent, (1, 0), "the second batch, with a new epoch");
    script.produced(&pending, 0, 10);
    let (sent, _) = next_sequence(&mut script);
    assert_eq!(sent, (1, 1));
    assert_eq!(outcomes(&script), [Outcome::Fail, Outcome::Ok { offset: Some(10) }]);
}

#[test]
fn possibly_appended_batches_are_not_renumbered() {
    let mut script = producer(idempotent());
    script.run_for(15);
    let pending: Vec<PendingRequest> = script.pending.drain(..).collect();
    script.produced(&pending[0], ErrorCode::MessageTooLarge.code(), -1);
    // The outcome of the second batch is unknown, because its connection is closed.
    script.close(&pending[1]);
    let (sent, retry) = next_sequence(&mut script);
    assert_eq!(sent, (0, 1));
    script.produced(&retry, OUT_OF_ORDER, -1);
    let (sent, _) = next_sequence(&mut script);
    assert_eq!(sent, (1, 0));
    assert_eq!(outcomes(&script), [Outcome::Fail, Outcome::Info]);
}

#[test]
fn an_expired_batch_that_was_appended_leaves_no_gap() {
    let settings =
        scenario::Producer { delivery_timeout_ms: 600, send_every_us: 300_000, ..idempotent() };
    let mut script = producer(settings);
    script.run_for(310);
    let pending: Vec<PendingRequest> = script.pending.drain(..).collect();
    assert_eq!(pending.iter().map(sequence).collect::<Vec<_>>(), [(0, 0), (0, 1)]);
    script.close(&pending[0]);
    // The first batch is retried, and expires before the response.
    let (sent, first) = next_sequence(&mut script);
    assert_eq!(sent, (0, 0));
    let (sent, second) = next_sequence(&mut script);
    assert_eq!(sent, (0, 1));
    assert_eq!(outcomes(&script), [Outcome::Info]);
    // New batches wait until it is known whether there is a gap.
    script.run_for(50);
    assert!(script.pending.is_empty());
    script.produced(&first, 0, 4);
    script.produced(&second, 0, 5);
    assert_eq!(outcomes(&script), [Outcome::Info, Outcome::Ok { offset: Some(5) }]);
    assert_eq!(next_sequence(&mut script).0, (0, 2));
}

#[test]
fn an_acknowledgement_after_the_delivery_timeout_is_progress() {
    let settings = scenario::Producer { delivery_timeout_ms: 200, ..idempotent() };
    let mut script = producer(settings);
    let first = script.next(100);
    script.run_for(250);
    assert_eq!(outcomes(&script)[0], Outcome::Info);
    script.produced(&first, 0, 0);
    assert_eq!(script.client.progress(), 1, "a late acknowledgement shows that the cluster works");
}

#[test]
fn partitions_are_sent_round_robin() {
    let settings = scenario::Producer {
        in_flight_requests_max: 1,
        send_every_us: 2_000,
        delivery_timeout_ms: 60_000,
        ..producer_settings()
    };
    // The seeds cover both dialects: one partition in each request, or all of them.
    for seed in 1..6 {
        let sessions = Sessions::default();
        let filler = Arc::new(Filler::new(1, 1_000));
        let of_producer = setup("p1", &[1], &sessions, seed);
        let mut script = Script::new(Producer::new(of_producer, &settings, target(3), filler), 3);
        script.run_for(1_000);
        let mut seen = BTreeSet::new();
        for _ in 0..3 {
            let pending = script.next(1_000);
            let request: ProduceRequest = pending.read();
            seen.extend(request.topic_data[0].partition_data.iter().map(|data| data.index));
            script.produced(&pending, 0, 0);
        }
        assert_eq!(seen, BTreeSet::from([0, 1, 2]), "seed {seed}");
    }
}

#[test]
fn out_of_order_for_the_next_sequence_bumps_the_producer_epoch() {
    let mut script = producer(idempotent());
    let (_, first) = next_sequence(&mut script);
    script.produced(&first, 0, 0);
    let (sent, second) = next_sequence(&mut script);
    assert_eq!(sent, (0, 1));
    script.pending.clear();
    script.produced(&second, OUT_OF_ORDER, -1);
    // Nothing is renumbered while a request is in flight.
    assert!(script.pending.is_empty());
    script.close(&second);
    let (sent, _) = next_sequence(&mut script);
    assert_eq!(sent, (1, 0));
}

#[test]
fn one_request_in_flight_also_across_a_leader_change() {
    let settings = scenario::Producer { in_flight_requests_max: 1, ..producer_settings() };
    let mut script = producer(settings);
    script.next(100);
    script.leader = (2, 2);
    script.run_for(1_050);
    assert!(
        script.pending.is_empty(),
        "the first request is still in flight: {:?}",
        script.pending
    );
}
