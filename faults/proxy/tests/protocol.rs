//! The effect of rules on requests and responses, measured by a client and a broker.
#![allow(clippy::disallowed_methods, reason = "tests of sockets use real time and threads")]

mod support;

use highwater_proxy::{Effect, UsedBy};
use std::io::{Read, Write};
use std::time::{Duration, Instant};
use support::*;

const PRODUCE: i16 = 0;
const HEARTBEAT: i16 = 12;
const API_VERSIONS: i16 = 18;
/// No topics: tagged fields of the header, no transactional id, acks=all, a timeout, nothing,
/// tagged fields.
const PRODUCE_9: [u8; 10] = [0, 0, 0xff, 0xff, 0, 0, 0, 1, 1, 0];
const ALL: u8 = 100;

fn correlation(frame: &[u8]) -> i32 {
    i32::from_be_bytes([frame[4], frame[5], frame[6], frame[7]])
}

#[test]
fn a_request_reaches_the_broker_and_its_response_is_lost() {
    let (upstream, log) = broker(10);
    let (proxy, at) = proxy(upstream, UsedBy::Both);
    let rule = add_rule(&proxy, 1, Effect::LoseResponse { api: PRODUCE, percent: ALL });
    let mut stream = connect(at);
    stream.write_all(&request(API_VERSIONS, 0, 1, "c", &[])).unwrap();
    assert_eq!(correlation(&frame(&mut stream).unwrap()), 1);
    stream.write_all(&request(PRODUCE, 9, 2, "c", &PRODUCE_9)).unwrap();
    assert_eq!(frame(&mut stream), None);
    let seen: Vec<_> =
        log.requests.lock().unwrap().iter().map(|request| (request.0, request.1)).collect();
    assert_eq!(seen, [(API_VERSIONS, 1), (PRODUCE, 2)]);
    assert_eq!(rule.tally.affected(), 1);
    remove_rule(&proxy, &rule);
    let mut stream = connect(at);
    stream.write_all(&request(PRODUCE, 9, 3, "c", &PRODUCE_9)).unwrap();
    assert_eq!(correlation(&frame(&mut stream).unwrap()), 3);
}

#[test]
fn responses_before_the_lost_one_arrive_however_the_stream_is_split() {
    let (upstream, _) = broker(3);
    let (proxy, at) = proxy(upstream, UsedBy::Both);
    let _lost = add_rule(&proxy, 1, Effect::LoseResponse { api: PRODUCE, percent: ALL });
    for bytes in 1..12 {
        let sliced = add_rule(&proxy, 2, Effect::Slice { bytes, pause: Duration::from_millis(1) });
        let mut stream = connect(at);
        let all = [
            request(API_VERSIONS, 0, 1, "c", &[]),
            request(HEARTBEAT, 0, 2, "c", &[1, 2, 3]),
            request(PRODUCE, 9, 3, "c", &PRODUCE_9),
            request(HEARTBEAT, 0, 4, "c", &[1, 2, 3]),
        ];
        stream.write_all(&all.concat()).unwrap();
        let mut got = Vec::new();
        // The connection is closed, or reset if the proxy had unread data.
        let _ = stream.read_to_end(&mut got);
        let whole = [response(1, b"rrr"), response(2, b"rrr")].concat();
        assert!(whole.starts_with(&got) && got.len() == whole.len(), "{got:?}");
        remove_rule(&proxy, &sliced);
    }
}

#[test]
fn delayed_requests_keep_their_order_with_later_ones() {
    let (upstream, log) = broker(3);
    let (proxy, at) = proxy(upstream, UsedBy::Both);
    let delay = Duration::from_millis(150);
    let rule = add_rule(&proxy, 1, Effect::DelayApi { api: HEARTBEAT, delay });
    let mut stream = connect(at);
    let begun = Instant::now();
    let both = [
        request(API_VERSIONS, 0, 1, "c", &[]),
        request(HEARTBEAT, 0, 2, "c", &[]),
        request(API_VERSIONS, 0, 3, "c", &[]),
    ];
    stream.write_all(&both.concat()).unwrap();
    let order: Vec<i32> = (0..3).map(|_| correlation(&frame(&mut stream).unwrap())).collect();
    assert_eq!(order, [1, 2, 3]);
    assert!(begun.elapsed() >= delay);
    assert_eq!((rule.tally.affected(), log.requests.lock().unwrap().len()), (1, 3));
}

#[test]
fn a_stalled_request_blocks_its_sender_and_arrives_whole_after_healing() {
    let (upstream, log) = broker(3);
    let (proxy, at) = proxy(upstream, UsedBy::Both);
    let rule = add_rule(&proxy, 1, Effect::StallRequest { api: HEARTBEAT, pause: 10 * TIMEOUT });
    let mut stream = connect(at);
    stream.write_all(&request(API_VERSIONS, 0, 1, "c", &[])).unwrap();
    assert_eq!(correlation(&frame(&mut stream).unwrap()), 1);
    // More than the buffers of the kernel hold, and less than the queue of the proxy.
    let large = request(HEARTBEAT, 0, 2, "c", &vec![7; 7 << 20]);
    let mut sent = stream.write(&large[..1000]).unwrap();
    until("the request is stalled", || rule.tally.affected() == 1);
    stream.set_write_timeout(Some(Duration::from_millis(100))).unwrap();
    while let Ok(count) = stream.write(&large[sent..]) {
        sent += count;
        assert!(sent < large.len(), "the proxy has read the whole request");
    }
    assert_eq!(log.requests.lock().unwrap().len(), 1);

    remove_rule(&proxy, &rule);
    stream.set_write_timeout(Some(TIMEOUT)).unwrap();
    stream.write_all(&large[sent..]).unwrap();
    assert_eq!(correlation(&frame(&mut stream).unwrap()), 2);
    assert!(log.requests.lock().unwrap()[1].2 == large);
}

#[test]
fn small_requests_are_stalled_too_and_continue_after_the_pause() {
    let (upstream, _) = broker(3);
    let (proxy, at) = proxy(upstream, UsedBy::Both);
    let pause = Duration::from_millis(50);
    let rule = add_rule(&proxy, 1, Effect::StallRequest { api: HEARTBEAT, pause });
    let (mut stream, begun) = (connect(at), Instant::now());
    for number in 1..=3 {
        stream.write_all(&request(HEARTBEAT, 0, number, "c", &[])).unwrap();
        assert_eq!(correlation(&frame(&mut stream).unwrap()), number);
    }
    assert!(begun.elapsed() >= 3 * pause);
    assert_eq!(rule.tally.affected(), 3);
}

#[test]
fn rejected_requests_are_answered_in_order_and_never_reach_the_broker() {
    let (upstream, log) = broker(3);
    let (proxy, at) = proxy(upstream, UsedBy::Both);
    let rule = add_rule(&proxy, 1, Effect::FailApi { api: PRODUCE, error: ERROR, percent: ALL });
    let mut stream = connect(at);
    let all = [
        request(API_VERSIONS, 0, 1, "c", &[]),
        request(PRODUCE, 9, 2, "c", &PRODUCE_9),
        request(API_VERSIONS, 0, 3, "c", &[]),
        request(PRODUCE, 9, 4, "c", &PRODUCE_9),
        request(PRODUCE, 9, 5, "c", &PRODUCE_9),
        request(API_VERSIONS, 0, 6, "c", &[]),
    ]
    .concat();
    for step in [1, 7, all.len()] {
        all.chunks(step).for_each(|part| stream.write_all(part).unwrap());
        let order: Vec<i32> = (0..6).map(|_| correlation(&frame(&mut stream).unwrap())).collect();
        assert_eq!(order, [1, 2, 3, 4, 5, 6]);
    }
    assert_eq!(rule.tally.affected(), 9);
    assert!(log.requests.lock().unwrap().iter().all(|request| request.0 == API_VERSIONS));
    // A request that cannot be decoded is forwarded unchanged.
    let odd = request(PRODUCE, 9, 7, "c", &[0, 0, 0xff, 0xff, 9, 9]);
    stream.write_all(&odd).unwrap();
    assert_eq!(correlation(&frame(&mut stream).unwrap()), 7);
    assert!(log.requests.lock().unwrap().last().unwrap().2 == odd);
}

#[test]
fn a_share_of_the_requests_is_rejected() {
    let (upstream, _) = broker(3);
    let (proxy, at) = proxy(upstream, UsedBy::Both);
    let rule = add_rule(&proxy, 1, Effect::FailApi { api: PRODUCE, error: ERROR, percent: 30 });
    let mut stream = connect(at);
    for correlation in 0..200 {
        stream.write_all(&request(PRODUCE, 9, correlation, "c", &PRODUCE_9)).unwrap();
        frame(&mut stream).unwrap();
    }
    assert!((20..120).contains(&rule.tally.affected()), "{}", rule.tally.affected());
}
