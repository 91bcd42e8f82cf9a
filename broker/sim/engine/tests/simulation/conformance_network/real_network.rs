//! The real network of the conformance test: the server's own network code for each host, on
//! loopback ports chosen by the kernel.

use super::{HostIndex, Target, TestNetwork, name};
use bytes::Bytes;
use metadata::config::NodeConfig;
use node::step::{ConnId, Endpoint, Input, Listener};
use server::network::{Network, NetworkEvent};
use std::net::{SocketAddr, TcpListener};
use std::time::{Duration, Instant};

/// Far longer than any test takes.
const TIMEOUT: Duration = Duration::from_secs(20);
/// Data arrives on loopback at once: if neither host gets an event within this time, nothing is in
/// flight.
const QUIET: Duration = Duration::from_millis(30);

const CONFIG: &str = "process.roles=broker,controller\nnode.id=1\n\
    controller.quorum.voters=1@127.0.0.1:9093\ncontroller.listener.names=CONTROLLER\n\
    listeners=PLAINTEXT://127.0.0.1:0,CONTROLLER://127.0.0.1:0\nlog.dirs=unused\n";

pub struct RealNetwork {
    hosts: [Option<RealHost>; 2],
    /// The addresses of each host's broker and controller listeners, kept after its process was
    /// killed.
    addresses: [[SocketAddr; 2]; 2],
    events: [Vec<String>; 2],
}

struct RealHost {
    network: Network,
    events: mio::Events,
    network_events: Vec<NetworkEvent>,
}

impl RealNetwork {
    pub fn new() -> RealNetwork {
        let (config, _) = NodeConfig::parse(CONFIG).expect("a valid configuration");
        let hosts = [RealHost::new(&config), RealHost::new(&config)];
        let addresses = hosts.each_ref().map(RealHost::addresses);
        RealNetwork { hosts: hosts.map(Some), addresses, events: Default::default() }
    }

    /// Polls both hosts, each for at most `wait`. Returns whether one of them got an event.
    fn turn(&mut self, wait: Duration) -> bool {
        let mut any = false;
        for (host, events) in self.hosts.iter_mut().zip(&mut self.events) {
            let Some(host) = host else { continue };
            host.turn(wait);
            any |= !host.network_events.is_empty();
            for event in host.network_events.drain(..) {
                events.extend(inputs(event).iter().map(name));
            }
        }
        any
    }

    fn host(&mut self, index: HostIndex) -> &mut RealHost {
        self.hosts[index].as_mut().expect("the process was killed")
    }
}

impl RealHost {
    fn new(config: &NodeConfig) -> RealHost {
        let network = Network::bind(config).expect("binds");
        RealHost { network, events: mio::Events::with_capacity(64), network_events: Vec::new() }
    }

    fn addresses(&self) -> [SocketAddr; 2] {
        [Listener::Broker, Listener::Controller]
            .map(|kind| self.network.local_address(kind).expect("bound"))
    }

    /// Polls the network as the server's main loop does.
    fn turn(&mut self, wait: Duration) {
        self.network.flush(&mut self.network_events);
        self.network.wait(&mut self.events, Some(wait)).expect("polls");
        let now = Instant::now();
        for event in &self.events {
            self.network.on_event(event, now, &mut self.network_events);
        }
        self.network.read_ready(now, &mut self.network_events);
        self.network.retry_accept(now, &mut self.network_events);
        self.network.flush(&mut self.network_events);
    }
}

impl TestNetwork for RealNetwork {
    fn dial(&mut self, index: HostIndex, conn: ConnId, to: Target) {
        let address = match to {
            Target::Listening(other, Listener::Broker) => self.addresses[other][0],
            Target::Listening(other, Listener::Controller) => self.addresses[other][1],
            Target::Closed(_) => {
                let unused = TcpListener::bind("127.0.0.1:0").expect("binds");
                unused.local_addr().expect("bound")
            }
        };
        let to = Endpoint { host: address.ip().to_string(), port: address.port() };
        let host = self.host(index);
        let (now, events) = (Instant::now(), &mut host.network_events);
        let lookup = host.network.dial(conn, to, None, now, events);
        assert_eq!(lookup, None, "an address needs no lookup");
    }

    fn send(&mut self, index: HostIndex, conn: ConnId, parts: Vec<Bytes>) {
        let host = self.host(index);
        host.network.send(conn, parts, &mut host.network_events);
        host.network.flush(&mut host.network_events);
    }

    fn close(&mut self, index: HostIndex, conn: ConnId) {
        let host = self.host(index);
        host.network.close(conn);
        host.network.flush(&mut host.network_events);
    }

    fn kill_process(&mut self, index: HostIndex) {
        self.hosts[index] = None;
    }

    fn until(&mut self, index: HostIndex, count: usize) {
        let started = Instant::now();
        while self.events[index].len() < count {
            self.turn(Duration::from_millis(1));
            let events = &self.events[index];
            assert!(started.elapsed() < TIMEOUT, "host {index} got only {events:?}");
        }
    }

    fn until_quiet(&mut self) {
        while self.turn(QUIET) {}
    }

    fn events(&self, index: HostIndex) -> Vec<String> {
        self.events[index].clone()
    }
}

fn inputs(event: NetworkEvent) -> Vec<Input> {
    match event {
        NetworkEvent::Opened { conn, listener, peer_host } => {
            vec![Input::Opened { conn, listener, peer_host }]
        }
        NetworkEvent::Certificate { conn, certificate } => {
            vec![Input::Certificate { conn, certificate }]
        }
        NetworkEvent::Dialed { conn } => vec![Input::Dialed { conn }],
        NetworkEvent::DialFailed { conn, refused } => vec![Input::DialFailed { conn, refused }],
        NetworkEvent::Frames { conn, frames } => {
            frames.into_iter().map(|bytes| Input::Frame { conn, bytes }).collect()
        }
        NetworkEvent::Closed { conn } => vec![Input::Closed { conn }],
    }
}
