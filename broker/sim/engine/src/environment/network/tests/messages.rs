use super::*;
use scenario::MessageEffect;

/// Requests: API key, version, correlation id, and a name. Fetch has the key 1, Produce 0.
const FETCH: &str = "\0\x01\0\0\0\0\0\x07fetch";
const PRODUCE: &str = "\0\0\0\0\0\0\0\x08produce";
/// The responses begin with the correlation id.
const FETCHED: &str = "\0\0\0\x07fetched";
const PRODUCED: &str = "\0\0\0\x08produced";

fn on_fetch(effect: MessageEffect) -> MessageFault {
    MessageFault { paths: [(A, B)].into(), api: 1, effect, percent: 100, messages_max: 0 }
}

fn exchange(bench: &mut Bench, request: &'static str, response: &'static str) {
    bench.send(A, DIALED, request);
    bench.pass_ms(10);
    bench.send(B, ConnId(1), response);
    bench.pass_ms(10);
}

#[test]
fn a_lost_request_closes_its_connection_after_earlier_messages() {
    let mut bench = Bench::connected(settings(), 1);
    bench.network.add_message_fault(on_fetch(MessageEffect::LoseRequest));
    exchange(&mut bench, PRODUCE, PRODUCED);
    assert_eq!((bench.take(B), bench.take(A)), (vec![PRODUCE.into()], vec![PRODUCED.into()]));
    bench.send(A, DIALED, PRODUCE);
    bench.send(A, DIALED, FETCH);
    bench.send(A, DIALED, PRODUCE);
    bench.pass_ms(100);
    assert_eq!(bench.take(B), [PRODUCE, "closed"]);
    assert_eq!(bench.take(A), ["closed"]);
    assert_eq!((bench.network.stats().requests_lost, bench.network.connections()), (1, 0));
}

#[test]
fn a_lost_response_closes_its_connection_after_the_request_was_delivered() {
    let mut bench = Bench::connected(settings(), 1);
    let fault = bench.network.add_message_fault(on_fetch(MessageEffect::LoseResponse));
    // Produce with acks=0 has no response.
    bench.send(A, DIALED, PRODUCE);
    bench.send(A, DIALED, FETCH);
    bench.pass_ms(100);
    assert_eq!(bench.take(B), [PRODUCE, FETCH]);
    bench.send(B, ConnId(1), FETCHED);
    bench.pass_ms(100);
    assert_eq!((bench.take(A), bench.take(B)), (vec!["closed".into()], vec!["closed".into()]));
    assert_eq!(bench.network.messages_affected(fault), 1);
}

#[test]
fn a_late_request_delays_what_is_behind_it_and_arrives_after_its_sender_gave_up() {
    let mut bench = Bench::connected(settings(), 1);
    let effect = MessageEffect::DelayRequest { delay_ns: 1_000 * MS };
    let fault = bench.network.add_message_fault(on_fetch(effect));
    bench.send(A, DIALED, FETCH);
    bench.send(A, DIALED, PRODUCE);
    bench.close(A, DIALED);
    bench.network.remove_message_fault(fault);
    bench.pass_ms(990);
    assert!(bench.delivered.is_empty());
    bench.pass_ms(100);
    assert_eq!(bench.take(B), [FETCH, PRODUCE, "closed"]);
}

#[test]
fn a_held_request_arrives_after_its_sender_has_lost_the_connection() {
    let mut bench = Bench::connected(settings(), 1);
    bench.network.add_message_fault(on_fetch(MessageEffect::HoldRequest { delay_ns: 1_000 * MS }));
    bench.send(A, DIALED, FETCH);
    bench.send(A, DIALED, PRODUCE);
    bench.pass_ms(100);
    assert_eq!((bench.take(A), bench.take(B)), (vec!["closed".into()], vec![]));
    bench.pass_ms(1_000);
    assert_eq!(bench.take(B), [FETCH, "closed"]);
    assert_eq!((bench.network.stats().requests_held, bench.network.connections()), (1, 0));
}

#[test]
fn a_late_response_arrives_behind_earlier_ones() {
    let mut bench = Bench::connected(settings(), 1);
    let effect = MessageEffect::DelayResponse { delay_ns: 1_000 * MS };
    bench.network.add_message_fault(on_fetch(effect));
    exchange(&mut bench, PRODUCE, PRODUCED);
    exchange(&mut bench, FETCH, FETCHED);
    assert_eq!(bench.take(A), [PRODUCED]);
    bench.pass_ms(1_100);
    assert_eq!(bench.take(A), [FETCHED]);
}

#[test]
fn a_fault_ends_after_its_number_of_messages() {
    let mut bench = Bench::connected(settings(), 1);
    let effect = MessageEffect::DelayRequest { delay_ns: 1_000 * MS };
    let fault = MessageFault { messages_max: 1, ..on_fetch(effect) };
    let fault = bench.network.add_message_fault(fault);
    bench.send(A, DIALED, FETCH);
    bench.pass_ms(1_100);
    bench.send(A, DIALED, FETCH);
    bench.pass_ms(100);
    assert_eq!(bench.take(B), [FETCH, FETCH]);
    assert_eq!(bench.network.messages_affected(fault), 1);
}
