//! Compares the simulated network with real sockets: the same scenarios run on
//! `sim::environment::network` and on the server's network code over loopback, and every host must
//! get the same events in the same order.
//!
//! Not compared: the timing, the interleaving of events at two hosts, and faults that loopback does
//! not have (cuts, partial losses, hosts without power).
#![allow(clippy::disallowed_methods, reason = "the real network reads the clock")]

mod real_network;
mod simulated_network;

use bytes::Bytes;
use node::step::{ConnId, Input, Listener};
use rustc_hash::FxHasher;
use std::hash::Hasher;

/// The index of a host.
type HostIndex = usize;
const ONE: HostIndex = 0;
const TWO: HostIndex = 1;

const FIRST: ConnId = ConnId(ConnId::DIALED);
const SECOND: ConnId = ConnId(ConnId::DIALED + 1);
/// The ids of the first two connections at the accepting host.
const INBOUND: ConnId = ConnId(1);
const INBOUND_SECOND: ConnId = ConnId(2);

#[derive(Clone, Copy)]
enum Target {
    Listening(HostIndex, Listener),
    /// A port of that host without a listener.
    Closed(HostIndex),
}

/// Two hosts with a network between them.
trait TestNetwork {
    fn dial(&mut self, index: HostIndex, conn: ConnId, to: Target);
    fn send(&mut self, index: HostIndex, conn: ConnId, parts: Vec<Bytes>);
    fn close(&mut self, index: HostIndex, conn: ConnId);
    fn kill_process(&mut self, index: HostIndex);
    /// Runs the network until a host has got this many events in total.
    fn until(&mut self, index: HostIndex, count: usize);
    /// Runs the network until nothing is in flight.
    fn until_quiet(&mut self);
    /// All events of a host.
    fn events(&self, index: HostIndex) -> Vec<String>;
}

fn name(input: &Input) -> String {
    match input {
        Input::Opened { conn, listener, .. } => format!("opened {} at {listener:?}", conn.0),
        Input::Dialed { conn } => format!("dialed {:x}", conn.0),
        Input::DialFailed { conn, refused } => format!("failed {:x} refused={refused}", conn.0),
        Input::Frame { conn, bytes } => format!("frame {:x} {}", conn.0, digest(bytes)),
        Input::Closed { conn } => format!("closed {:x}", conn.0),
        other => panic!("unexpected input {other:?}"),
    }
}

fn digest(bytes: &[u8]) -> String {
    let mut hasher = FxHasher::default();
    hasher.write(bytes);
    format!("{} bytes {:x}", bytes.len(), hasher.finish())
}

/// A frame with different bytes at different offsets.
fn frame(len: usize) -> Bytes {
    (0..len).map(|i| (i * 7 + i / 251 + len) as u8).collect::<Vec<u8>>().into()
}

/// Runs a scenario on the real network, and on the simulated one with several network models.
fn on_both(scenario: impl Fn(&mut dyn TestNetwork), expected: [&[&str]; 2]) {
    let mut real = real_network::RealNetwork::new();
    scenario(&mut real);
    real.until_quiet();
    let events = [real.events(ONE), real.events(TWO)];
    for index in [ONE, TWO] {
        let kinds: Vec<&str> =
            events[index].iter().map(|events| events.split(' ').next().expect("a word")).collect();
        assert_eq!(kinds, expected[index], "the real network, host {index}");
    }
    for seed in 0..20 {
        let mut simulated = simulated_network::SimulatedNetwork::new(seed);
        scenario(&mut simulated);
        simulated.until_quiet();
        assert_eq!(
            [simulated.events(ONE), simulated.events(TWO)],
            events,
            "simulated, seed {seed}"
        );
    }
}

/// Establishes a connection from host one to host two.
fn connect(network: &mut dyn TestNetwork) {
    network.dial(ONE, FIRST, Target::Listening(TWO, Listener::Broker));
    network.until(ONE, 1);
    network.until(TWO, 1);
}

#[test]
fn dialing_a_port_that_listens() {
    on_both(connect, [&["dialed"], &["opened"]]);
}

#[test]
fn dialing_both_listeners() {
    on_both(
        |network| {
            connect(network);
            network.dial(ONE, SECOND, Target::Listening(TWO, Listener::Controller));
            network.until(TWO, 2);
            network.until(ONE, 2);
        },
        [&["dialed", "dialed"], &["opened", "opened"]],
    );
}

#[test]
fn dialing_a_closed_port_is_refused() {
    on_both(
        |network| {
            network.dial(ONE, FIRST, Target::Closed(TWO));
            network.until(ONE, 1);
            network.send(ONE, FIRST, vec![frame(10)]);
        },
        [&["failed"], &[]],
    );
}

#[test]
fn dialing_a_killed_process_is_refused() {
    on_both(
        |network| {
            network.kill_process(TWO);
            network.dial(ONE, FIRST, Target::Listening(TWO, Listener::Broker));
            network.until(ONE, 1);
        },
        [&["failed"], &[]],
    );
}

#[test]
fn frames_travel_in_both_directions() {
    on_both(
        |network| {
            connect(network);
            network.send(ONE, FIRST, vec![frame(3), frame(0), frame(70)]);
            network.until(TWO, 2);
            network.send(TWO, INBOUND, vec![frame(5)]);
            network.until(ONE, 2);
            network.send(ONE, FIRST, vec![]);
            network.until(TWO, 3);
        },
        [&["dialed", "frame"], &["opened", "frame", "frame"]],
    );
}

#[test]
fn frames_sent_while_dialing_arrive_in_order() {
    on_both(
        |network| {
            network.dial(ONE, FIRST, Target::Listening(TWO, Listener::Broker));
            network.send(ONE, FIRST, vec![frame(1)]);
            network.send(ONE, FIRST, vec![frame(2)]);
            network.until(ONE, 1);
            network.send(ONE, FIRST, vec![frame(3)]);
            network.until(TWO, 4);
        },
        [&["dialed"], &["opened", "frame", "frame", "frame"]],
    );
}

#[test]
fn large_frames_arrive_whole_between_small_ones() {
    let frames = [4, 3_000_000, 0, 1_048_576, 40_000, 1].map(frame);
    on_both(
        |network| {
            connect(network);
            for body in &frames {
                let at = body.len() / 3;
                network.send(ONE, FIRST, vec![body.slice(..at), body.slice(at..)]);
            }
            network.until(TWO, 7);
        },
        [&["dialed"], &["opened", "frame", "frame", "frame", "frame", "frame", "frame"]],
    );
}

#[test]
fn frames_of_two_connections_do_not_mix() {
    let mut expected = vec!["frame"; 202];
    expected[..2].fill("opened");
    on_both(
        |network| {
            connect(network);
            network.dial(ONE, SECOND, Target::Listening(TWO, Listener::Broker));
            network.until(ONE, 2);
            network.until(TWO, 2);
            // One after the other, because the order between two connections is not guaranteed.
            for (conn, count) in [(FIRST, 100), (SECOND, 200)] {
                (0..100).for_each(|len| network.send(ONE, conn, vec![frame(len)]));
                network.until(TWO, 2 + count);
            }
        },
        [&["dialed", "dialed"], &expected],
    );
}

#[test]
fn frames_arrive_before_the_close() {
    on_both(
        |network| {
            connect(network);
            for len in [10, 200_000, 20] {
                network.send(TWO, INBOUND, vec![frame(len)]);
            }
            network.close(TWO, INBOUND);
            network.until(ONE, 5);
        },
        [&["dialed", "frame", "frame", "frame", "closed"], &["opened"]],
    );
}

#[test]
fn a_closing_dialer_gets_no_close_event() {
    on_both(
        |network| {
            connect(network);
            network.send(ONE, FIRST, vec![frame(9)]);
            network.close(ONE, FIRST);
            network.until(TWO, 3);
        },
        [&["dialed"], &["opened", "frame", "closed"]],
    );
}

#[test]
fn the_dialer_closes_right_after_connecting() {
    on_both(
        |network| {
            network.dial(ONE, FIRST, Target::Listening(TWO, Listener::Broker));
            network.until(ONE, 1);
            network.send(ONE, FIRST, vec![frame(9)]);
            network.close(ONE, FIRST);
            network.until(TWO, 3);
        },
        [&["dialed"], &["opened", "frame", "closed"]],
    );
}

#[test]
fn both_close_and_neither_gets_an_event() {
    on_both(
        |network| {
            connect(network);
            network.close(ONE, FIRST);
            network.close(TWO, INBOUND);
        },
        [&["dialed"], &["opened"]],
    );
}

#[test]
fn the_peer_process_is_killed() {
    on_both(
        |network| {
            connect(network);
            network.send(TWO, INBOUND, vec![frame(9)]);
            network.until(ONE, 2);
            network.kill_process(TWO);
            network.until(ONE, 3);
        },
        [&["dialed", "frame", "closed"], &["opened"]],
    );
}

#[test]
fn the_dialing_process_is_killed() {
    on_both(
        |network| {
            connect(network);
            network.dial(ONE, SECOND, Target::Listening(TWO, Listener::Broker));
            network.until(TWO, 2);
            network.until(ONE, 2);
            network.close(TWO, INBOUND_SECOND);
            network.until(ONE, 3);
            network.kill_process(ONE);
            network.until(TWO, 3);
        },
        [&["dialed", "dialed", "closed"], &["opened", "opened", "closed"]],
    );
}

#[test]
fn a_frame_sent_to_a_closed_peer_is_lost_silently() {
    on_both(
        |network| {
            connect(network);
            network.close(TWO, INBOUND);
            network.send(ONE, FIRST, vec![frame(9)]);
            network.until(ONE, 2);
            network.send(ONE, FIRST, vec![frame(9)]);
        },
        [&["dialed", "closed"], &["opened"]],
    );
}

/// Real sockets never buffer the whole frame. The simulated network may, and then delivers it
/// completely.
#[test]
fn an_incomplete_frame_is_not_delivered() {
    let large = frame(60_000_000);
    let scenario = |network: &mut dyn TestNetwork| {
        connect(network);
        network.send(ONE, FIRST, vec![large.clone()]);
        network.kill_process(ONE);
        network.until(TWO, 2);
        network.until_quiet();
    };
    let mut real = real_network::RealNetwork::new();
    scenario(&mut real);
    assert_eq!(real.events(TWO), ["opened 1 at Broker", "closed 1"]);
    let mut cut_short = 0;
    for seed in 0..8 {
        let mut simulated = simulated_network::SimulatedNetwork::new(seed);
        scenario(&mut simulated);
        let mut events = simulated.events(TWO);
        cut_short += usize::from(events.len() == 2);
        events.retain(|events| !events.starts_with("frame 1 60000000 bytes"));
        assert_eq!(events, real.events(TWO), "simulated, seed {seed}");
    }
    assert!(cut_short > 0, "no seed behaved like the real network");
}
