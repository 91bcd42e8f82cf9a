//! One request or response is held while others pass, and arrives after its release.

#![allow(clippy::disallowed_methods, reason = "a test uses threads and sockets")]

mod support;

use highwater_proxy::{
    Delivery, Effect, End, Hold, Message, Proxy, Rule, Selection, TrafficDirection, UsedBy,
};
use std::io::Write;
use std::net::{SocketAddr, TcpListener, TcpStream};
use std::sync::Arc;
use std::time::Duration;
use support::*;

const END_TXN: i16 = 26;
const HEARTBEAT: i16 = 12;
const INVALID_TXN_STATE: u8 = 48;

fn selection(message: Message) -> Selection {
    let (api, direction) = (END_TXN, TrafficDirection::Both);
    Selection { message, api, is_of_controllers: false, direction, spared: &["admin"] }
}

/// Commits the transaction of producer 7 in epoch 2.
fn end_txn(correlation: i32, client: &str) -> Vec<u8> {
    request(END_TXN, 1, correlation, client, &[0, 1, b't', 0, 0, 0, 0, 0, 0, 0, 7, 0, 2, 1])
}

fn heartbeat(correlation: i32) -> Vec<u8> {
    request(HEARTBEAT, 0, correlation, "c", &[])
}

fn rejection(correlation: i32) -> Vec<u8> {
    response(correlation, &[0, 0, 0, 0, 0, INVALID_TXN_STATE])
}

fn reset(stream: TcpStream) {
    rustix::net::sockopt::set_socket_linger(&stream, Some(Duration::ZERO)).unwrap();
}

fn carries(from: &mut TcpStream, to: &mut TcpStream, message: Vec<u8>) {
    from.write_all(&message).unwrap();
    assert_eq!(frame(to), Some(message));
}

/// A proxy with a hold, in front of sockets that the test itself serves.
struct Bench {
    listener: TcpListener,
    proxy: Proxy,
    at: SocketAddr,
    hold: Arc<Hold>,
    rule: Arc<Rule>,
}

impl Bench {
    fn new(message: Message) -> Bench {
        Bench::on(UsedBy::Both, selection(message), 1, End::Clients)
    }

    fn on(used_by: UsedBy, selection: Selection, node: i32, peer: End) -> Bench {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let (proxy, at) = proxy(listener.local_addr().unwrap(), used_by);
        let hold = Arc::new(Hold::new(selection));
        let rule = add_rule_for(&proxy, 1, node, &[peer], Effect::Hold(hold.clone()));
        Bench { listener, proxy, at, hold, rule }
    }

    /// The client's end, and the broker's.
    fn connect(&self) -> (TcpStream, TcpStream) {
        let client = connect(self.at);
        let (broker, _) = self.listener.accept().unwrap();
        broker.set_read_timeout(Some(TIMEOUT)).unwrap();
        (client, broker)
    }

    /// A round trip on a new connection. The proxy has then handled all earlier events too.
    fn passes(&self, client_id: &str) {
        let (mut client, mut broker) = self.connect();
        carries(&mut client, &mut broker, end_txn(9, client_id));
        carries(&mut broker, &mut client, rejection(9));
    }

    fn until(&self, delivery: Delivery) {
        let is_so = || self.hold.caught().is_some_and(|caught| caught.delivery == delivery);
        until(&format!("{delivery:?}"), is_so);
    }

    /// Until then, the receiver has got neither data nor the end of its connection.
    fn release(&self, receiver: &TcpStream) {
        receiver.set_nonblocking(true).unwrap();
        assert_eq!(receiver.peek(&mut [0]).unwrap_err().kind(), std::io::ErrorKind::WouldBlock);
        receiver.set_nonblocking(false).unwrap();
        remove_rule(&self.proxy, &self.rule);
    }
}

#[test]
fn a_request_arrives_after_its_retry_however_its_sender_disconnects() {
    let is_closed = |mut client: TcpStream| assert_eq!(frame(&mut client), None);
    let ends: [(bool, fn(TcpStream)); 3] = [(true, is_closed), (false, drop), (false, reset)];
    for (disconnect, end) in ends {
        let bench = Bench::new(Message::Request { disconnect });
        bench.passes("admin");
        let (mut client, mut broker) = bench.connect();
        client.write_all(&[heartbeat(1), end_txn(2, "c"), heartbeat(3)].concat()).unwrap();
        assert_eq!(frame(&mut broker), Some(heartbeat(1)));
        bench.until(Delivery::Waiting);
        end(client);
        broker.write_all(&response(1, &[0, 0])).unwrap();
        bench.passes("c");
        bench.passes("other");
        bench.release(&broker);
        assert_eq!(frame(&mut broker), Some(end_txn(2, "c")));
        bench.until(Delivery::Unanswered);
        broker.write_all(&rejection(2)).unwrap();
        assert_eq!(frame(&mut broker), None, "nothing follows the held request");
        let caught = bench.hold.caught().unwrap();
        assert_eq!((caught.client_id.as_str(), caught.overtaken_by), ("c", 1));
        assert_eq!(caught.summary.unwrap().details, ["commit of producer 7 in epoch 2"]);
        let Delivery::Answered(Some(answer)) = caught.delivery else { panic!("no response") };
        assert_eq!(Vec::from_iter(answer.error_codes), [i16::from(INVALID_TXN_STATE)]);
    }
}

#[test]
fn a_connection_that_stays_open_keeps_its_order_wherever_its_data_is_split() {
    let requests = [end_txn(1, "c"), end_txn(2, "c"), heartbeat(3)];
    let stream = requests.concat();
    for at in 1..stream.len() {
        let bench = Bench::new(Message::Request { disconnect: false });
        let (mut client, mut broker) = bench.connect();
        for part in [&stream[..at], &stream[at..]] {
            client.write_all(part).unwrap();
            bench.passes("admin");
        }
        bench.until(Delivery::Waiting);
        bench.release(&broker);
        assert_eq!([(); 3].map(|()| frame(&mut broker).unwrap()), requests);
        carries(&mut broker, &mut client, rejection(1));
        carries(&mut client, &mut broker, end_txn(4, "c"));
    }
}

#[test]
fn a_response_arrives_before_the_reset_of_a_broker_that_has_exited() {
    let bench = Bench::new(Message::Response);
    let (mut client, mut broker) = bench.connect();
    carries(&mut client, &mut broker, end_txn(1, "c"));
    carries(&mut client, &mut broker, end_txn(2, "c"));
    broker.write_all(&[rejection(1), rejection(2)].concat()).unwrap();
    bench.until(Delivery::Waiting);
    reset(broker);
    client.write_all(&heartbeat(3)).unwrap();
    bench.passes("c");
    bench.release(&client);
    let received = [(); 3].map(|()| frame(&mut client));
    assert_eq!(received, [Some(rejection(1)), Some(rejection(2)), None]);
    bench.until(Delivery::Sent);
}

#[test]
fn a_message_is_lost_with_the_connection_of_its_receiver() {
    for end in [drop as fn(TcpStream), reset] {
        let bench = Bench::new(Message::Request { disconnect: true });
        let (mut client, broker) = bench.connect();
        client.write_all(&end_txn(1, "c")).unwrap();
        bench.until(Delivery::Waiting);
        end(broker);
        bench.until(Delivery::Lost);

        let bench = Bench::new(Message::Response);
        let (mut client, mut broker) = bench.connect();
        carries(&mut client, &mut broker, end_txn(1, "c"));
        broker.write_all(&rejection(1)).unwrap();
        bench.until(Delivery::Waiting);
        end(client);
        bench.until(Delivery::Lost);
    }
}

#[test]
fn a_hold_catches_only_on_its_listeners_and_in_its_direction() {
    use TrafficDirection::{In, Out};
    // Node 2 sends the request to node 1.
    for (used_by, is_of_controllers, node, direction, catches) in [
        (UsedBy::Quorum, true, 1, In, true),
        (UsedBy::Quorum, true, 2, Out, true),
        (UsedBy::Quorum, true, 1, Out, false),
        (UsedBy::Quorum, true, 2, In, false),
        (UsedBy::Quorum, false, 1, In, false),
        (UsedBy::Brokers, true, 1, In, false),
        (UsedBy::Brokers, false, 1, In, true),
    ] {
        let message = Message::Request { disconnect: true };
        let selection = Selection { is_of_controllers, direction, ..selection(message) };
        let bench = Bench::on(used_by, selection, node, End::Node(3 - node));
        if catches {
            let (mut client, _broker) = bench.connect();
            client.write_all(&end_txn(1, "broker-2")).unwrap();
            bench.until(Delivery::Waiting);
        }
        bench.passes("broker-2");
    }
}
