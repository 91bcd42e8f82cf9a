//! The proxies in front of local nodes, by node name, and the addresses at which probes reach them.

use plan::Peer;
use proxy::probe::{self, Caller};
use proxy::{
    BrokerByClientId, Distribution, Effect, End, Links, Proxy, Route, Rule, TrafficDirection,
    UsedBy,
};
use std::collections::BTreeMap;
use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

const RESPONSE_TIMEOUT: Duration = Duration::from_secs(10);

/// The proxies in front of a cluster's nodes.
#[derive(Debug)]
pub struct Proxies {
    pub(crate) proxy: Arc<Proxy>,
    pub(crate) ids: BTreeMap<String, i32>,
    broker_by_client_id: BrokerByClientId,
    /// The client id of a broker in requests to other brokers.
    broker_client_id: fn(i32) -> String,
    pub(crate) seed: u64,
    /// What they add to a round trip between two nodes without any fault.
    pub(crate) distance: Duration,
}

/// The addresses for probes of one node, through its proxy and directly, and the client that they
/// connect as.
#[derive(Clone, Debug)]
pub(crate) struct ProbeTarget {
    pub proxy: SocketAddr,
    pub direct: SocketAddr,
    pub caller: Caller,
}

impl Proxies {
    /// Starts the proxies, in this process. `ids`: of the nodes, by name. `broker_by_client_id` and
    /// `broker_client_id`: how nodes identify themselves to each other.
    ///
    /// # Errors
    /// A route's address cannot be bound, or its thread cannot be started.
    pub fn start(
        routes: Vec<Route>,
        ids: BTreeMap<String, i32>,
        broker_by_client_id: BrokerByClientId,
        broker_client_id: fn(i32) -> String,
        seed: u64,
    ) -> io::Result<Proxies> {
        let proxy = Arc::new(Proxy::start(routes, broker_by_client_id)?);
        Ok(Proxies {
            proxy,
            ids,
            broker_by_client_id,
            broker_client_id,
            seed,
            distance: Duration::ZERO,
        })
    }

    /// Adds this time to every round trip between two nodes.
    pub fn with_distance(self, round_trip: Duration) -> Proxies {
        if round_trip.is_zero() {
            return self;
        }
        let delay = Effect::Delay {
            delay: round_trip / 2,
            jitter: Duration::ZERO,
            distribution: Distribution::Uniform,
            direction: TrafficDirection::Both,
        };
        for node in self.ids.values().copied() {
            let peers = self.ids.values().copied().filter(|peer| *peer != node).map(End::Node);
            let links = Links { node, peers: peers.collect() };
            self.proxy.add(Arc::new(Rule::new(Rule::DISTANCE, links, delay.clone(), self.seed)));
        }
        Proxies { distance: round_trip, ..self }
    }

    /// Measures how much longer a request from one broker to another takes than a direct one.
    ///
    /// # Errors
    /// There is no proxy between these brokers, or a request gets no response.
    pub fn measure_round_trip(&self, from: i32, to: i32) -> io::Result<Duration> {
        let target = self.link_targets(to, &[End::Node(from)])?.remove(0);
        let time = |address| probe::round_trip(address, &target.caller, RESPONSE_TIMEOUT);
        Ok(time(target.proxy)?.saturating_sub(time(target.direct)?))
    }

    /// Shows the traffic of all further connections of clients to this tap.
    pub fn set_tap(&self, tap: Arc<dyn proxy::Tap>) {
        self.proxy.set_tap(tap);
    }

    /// The address that clients connect to.
    pub fn clients(&self, id: i32) -> Option<SocketAddr> {
        self.route(id, UsedBy::Clients).map(|route| route.listen)
    }

    /// The address that other brokers connect to.
    pub fn brokers(&self, id: i32) -> Option<SocketAddr> {
        self.route(id, UsedBy::Brokers).map(|route| route.listen)
    }

    /// The address in front of the node's controller listener.
    pub fn controller(&self, id: i32) -> Option<SocketAddr> {
        self.route(id, UsedBy::Quorum).map(|route| route.listen)
    }

    /// To be called before each start of a node.
    pub fn node_starts(&self, id: i32) {
        self.proxy.node_starts(id);
    }

    pub(crate) fn route(&self, id: i32, used_by: UsedBy) -> Option<&Route> {
        let is_shared = |route: &Route| route.used_by == UsedBy::Both && used_by != UsedBy::Quorum;
        let fits =
            |route: &&Route| route.node == id && (route.used_by == used_by || is_shared(route));
        self.proxy.routes().iter().find(fits)
    }

    pub(crate) fn id(&self, node: &str) -> io::Result<i32> {
        let missing = || io::Error::other(format!("{node} has no proxy in front of it"));
        self.ids.get(node).copied().ok_or_else(missing)
    }

    pub(crate) fn name(&self, id: i32) -> Option<&str> {
        self.ids.iter().find(|(_, known)| **known == id).map(|(name, _)| name.as_str())
    }

    pub(crate) fn node_of_client_id(&self, client_id: &str) -> Option<&str> {
        self.name((self.broker_by_client_id)(client_id)?)
    }

    pub(crate) fn end(&self, peer: &Peer) -> io::Result<End> {
        match peer {
            Peer::Clients => Ok(End::Clients),
            Peer::Node(name) => self.id(name).map(End::Node),
        }
    }

    /// Whether the node reaches its peers through routes of its own.
    pub(crate) fn is_redirected(&self, node: i32) -> bool {
        self.proxy.routes().iter().any(|route| route.used_by == UsedBy::Only(node))
    }

    /// The targets of which any one shows a fault on these links; at least one. Probes connect like
    /// one of the peers (like a client, if clients are among them), or like a redirected node.
    pub(crate) fn link_targets(&self, node: i32, peers: &[End]) -> io::Result<Vec<ProbeTarget>> {
        let from = peers.iter().min().ok_or_else(|| {
            io::Error::other("the fault names no peers whose connections it affects")
        })?;
        let own = End::Node(node);
        let targets: Vec<_> = match self.is_redirected(node) {
            true => peers.iter().flat_map(|peer| self.probe_targets(own, *peer)).collect(),
            false => self.probe_targets(*from, own).into_iter().take(1).collect(),
        };
        match targets.is_empty() {
            true => Err(io::Error::other("it has no proxy for these peers")),
            false => Ok(targets),
        }
    }

    /// Each listener of `to` that `from` connects to; that of a controller is the last one.
    pub(crate) fn probe_targets(&self, from: End, to: End) -> Vec<ProbeTarget> {
        let End::Node(to) = to else { return Vec::new() };
        let (listeners, client_id): (&[UsedBy], _) = match from {
            End::Node(id) => (&[UsedBy::Brokers, UsedBy::Quorum], (self.broker_client_id)(id)),
            End::Clients => (&[UsedBy::Clients], "highwater-probe".to_string()),
        };
        let target = |route: &Route| {
            // From the node's own network: a packet filter between it and the peer is another
            // fault.
            let caller = Caller { client_id: client_id.clone(), network: route.network.clone() };
            ProbeTarget { proxy: route.listen, direct: route.upstream, caller }
        };
        let is_own = |route: &&Route| {
            route.node == to && matches!(route.used_by, UsedBy::Only(id) if from == End::Node(id))
        };
        let shared = listeners.iter().filter_map(|used_by| self.route(to, *used_by));
        self.proxy.routes().iter().filter(is_own).chain(shared).map(target).collect()
    }
}
