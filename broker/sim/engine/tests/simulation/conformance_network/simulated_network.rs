//! The simulated network of the conformance test.

use super::{HostIndex, Target, TestNetwork, name};
use bytes::Bytes;
use model::random::Random;
use node::step::{ConnId, Input, Listener};
use sim::environment::network::{Host, Network};

pub struct SimulatedNetwork {
    network: Network,
    now_ns: u64,
    received: Vec<(Host, Input)>,
    events: [Vec<String>; 2],
}

impl SimulatedNetwork {
    pub fn new(seed: u64) -> SimulatedNetwork {
        let settings = scenario::Network {
            delay_us_min: 50,
            delay_us_mean: 100 + 10 * seed,
            split_frames: !seed.is_multiple_of(2),
            reset_per_million: 0,
            clog_per_million: if seed % 3 == 2 { 100_000 } else { 0 },
            clog_ms_max: 50,
            dial_timeout_ms: 10_000,
        };
        let mut network = Network::new(settings, Random::new(seed, "network"));
        for index in [super::ONE, super::TWO] {
            network.listen(host(index), port(Listener::Broker), Listener::Broker);
            network.listen(host(index), port(Listener::Controller), Listener::Controller);
        }
        SimulatedNetwork { network, now_ns: 0, received: Vec::new(), events: Default::default() }
    }

    /// Processes the next event. Returns whether there was one.
    fn turn(&mut self) -> bool {
        let Some(next_ns) = self.network.next_ns() else { return false };
        self.now_ns = next_ns;
        self.network.advance(next_ns, &mut self.received);
        for (to, input) in self.received.drain(..) {
            self.events[usize::from(to.0) - 1].push(name(&input));
        }
        true
    }
}

impl TestNetwork for SimulatedNetwork {
    fn dial(&mut self, index: HostIndex, conn: ConnId, to: Target) {
        let to = match to {
            Target::Listening(other, listener) => (host(other), port(listener)),
            Target::Closed(other) => (host(other), 1),
        };
        self.network.dial(self.now_ns, host(index), conn, Some(to));
    }

    fn send(&mut self, index: HostIndex, conn: ConnId, parts: Vec<Bytes>) {
        self.network.send(self.now_ns, host(index), conn, parts);
    }

    fn close(&mut self, index: HostIndex, conn: ConnId) {
        self.network.close(self.now_ns, host(index), conn);
    }

    fn kill_process(&mut self, index: HostIndex) {
        self.network.process_ended(self.now_ns, host(index));
    }

    fn until(&mut self, index: HostIndex, count: usize) {
        while self.events[index].len() < count {
            assert!(self.turn(), "host {index} got only {:?}", self.events[index]);
        }
    }

    fn until_quiet(&mut self) {
        while self.turn() {}
    }

    fn events(&self, index: HostIndex) -> Vec<String> {
        self.events[index].clone()
    }
}

fn host(index: HostIndex) -> Host {
    Host(u16::try_from(index).expect("one of two") + 1)
}

fn port(listener: Listener) -> u16 {
    match listener {
        Listener::Broker => 9001,
        Listener::Controller => 9101,
    }
}
