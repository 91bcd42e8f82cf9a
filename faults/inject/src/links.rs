//! Faults on connections and on Kafka requests, by proxies in front of the brokers.
//!
//! In effect: the fault affected a probe's connection, or requests of the cluster's clients, by the proxy's counts and by what the probe
//! measured. Ended: the rule is removed from every connection, and a probe is answered, unless the node itself does not answer. Faults
//! can overlap and end in any order. Nothing has to be undone after a crash of highwater: the proxies run in its process.

mod audit;
mod cuts;
mod evidence;
mod translate;

pub(crate) use cuts::ProxyCuts;

use crate::mechanism::{Context, Mechanism, not_carried_out_here};
use crate::probe::{NOT_INJECTED, ProbeResult, nothing_to_undo};
use evidence::Probes;
use plan::link::Link;
use plan::{Fault, Peer};
use proxy::probe::{Caller, snapshot};
use proxy::{BrokerByClientId, Effect, End, Proxy, Route, Rule, UsedBy};
use std::collections::BTreeMap;
use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

/// How long a probe waits for an answer to ApiVersions, which a broker answers at once.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(1);

/// The proxies in front of a cluster's nodes.
#[derive(Debug)]
pub struct Proxies {
    proxy: Arc<Proxy>,
    ids: BTreeMap<String, i32>,
    /// The client id of a broker in requests to other brokers.
    broker_client_id: fn(i32) -> String,
    seed: u64,
}

/// The addresses for probes of one node, through its proxy and directly, and the client that they connect as.
#[derive(Clone, Debug)]
struct ProbeTarget {
    proxy: SocketAddr,
    direct: SocketAddr,
    caller: Caller,
}

impl Proxies {
    /// Starts the proxies, in this process. `ids`: of the nodes, by name. `broker_by_client_id` and `broker_client_id`: how nodes identify
    /// themselves to each other.
    pub fn start(
        routes: Vec<Route>,
        ids: BTreeMap<String, i32>,
        broker_by_client_id: BrokerByClientId,
        broker_client_id: fn(i32) -> String,
        seed: u64,
    ) -> io::Result<Proxies> {
        let proxy = Arc::new(Proxy::start(routes, broker_by_client_id)?);
        Ok(Proxies { proxy, ids, broker_client_id, seed })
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

    fn route(&self, id: i32, used_by: UsedBy) -> Option<&Route> {
        let is_shared = |route: &Route| route.used_by == UsedBy::Both && used_by != UsedBy::Quorum;
        let fits =
            |route: &&Route| route.node == id && (route.used_by == used_by || is_shared(route));
        self.proxy.routes().iter().find(fits)
    }

    fn id(&self, node: &str) -> io::Result<i32> {
        let missing = || io::Error::other(format!("{node} has no proxy in front of it"));
        self.ids.get(node).copied().ok_or_else(missing)
    }

    fn end(&self, peer: &Peer) -> io::Result<End> {
        match peer {
            Peer::Clients => Ok(End::Clients),
            Peer::Node(name) => self.id(name).map(End::Node),
        }
    }

    /// Probes connect like one of the peers: like a client, if clients are among them.
    fn probe_target(&self, node: i32, peers: &[End]) -> io::Result<ProbeTarget> {
        let from = peers.iter().min().ok_or_else(|| {
            io::Error::other("the fault names no peers whose connections it affects")
        })?;
        let first = self.probe_targets(*from, End::Node(node)).into_iter().next();
        first.ok_or_else(|| io::Error::other("it has no proxy for these peers"))
    }

    /// Each listener of `to` that `from` connects to; that of a controller is the last one.
    fn probe_targets(&self, from: End, to: End) -> Vec<ProbeTarget> {
        let End::Node(to) = to else { return Vec::new() };
        let (listeners, client_id): (&[UsedBy], _) = match from {
            End::Node(id) => (&[UsedBy::Brokers, UsedBy::Quorum], (self.broker_client_id)(id)),
            End::Clients => (&[UsedBy::Clients], "highwater-probe".to_string()),
        };
        let target = |route: &Route| {
            // From the node's own network: a packet filter between it and the peer is another fault.
            let caller = Caller { client_id: client_id.clone(), network: route.network.clone() };
            ProbeTarget { proxy: route.listen, direct: route.upstream, caller }
        };
        listeners.iter().filter_map(|used_by| self.route(to, *used_by)).map(target).collect()
    }
}

/// One fault on the connections of one node.
#[derive(Debug)]
struct LinkFault {
    link: Link,
    rule: Arc<Rule>,
    target: ProbeTarget,
    probes: Probes,
    /// Stale metadata: the leader of each partition when the fault was injected.
    leaders: BTreeMap<String, i32>,
    healed: bool,
}

#[derive(Debug, Default)]
pub(crate) struct Links {
    faults: BTreeMap<(u32, String), LinkFault>,
}

impl Links {
    /// The earlier rule of the same fault that has the link of this rule's probes. Only that one applies to a link between two nodes of
    /// the fault, so the two have to count together.
    fn applied_instead(&self, rule: &Rule) -> Option<&Rule> {
        let probing_as = rule.links.peers.iter().min()?;
        self.faults.values().filter(|fault| !fault.healed).map(|fault| &*fault.rule).find(
            |earlier| {
                earlier.fault == rule.fault
                    && End::Node(earlier.links.node) == *probing_as
                    && earlier.links.peers.contains(&End::Node(rule.links.node))
            },
        )
    }
}

impl Mechanism for Links {
    fn inject(
        &mut self,
        fault_id: u32,
        node: &str,
        fault: Fault,
        peers: &[Peer],
        context: &mut Context<'_>,
    ) -> io::Result<()> {
        let Fault::Link(link) = fault else { return Err(not_carried_out_here(fault)) };
        let proxies = context.nodes.require_proxies()?;
        let id = proxies.id(node)?;
        let ends: Vec<End> =
            peers.iter().map(|peer| proxies.end(peer)).collect::<io::Result<_>>()?;
        let target = proxies.probe_target(id, &ends)?;
        let (effect, leaders) = match translate::effect(link) {
            Some(effect) => (effect, BTreeMap::new()),
            None => {
                let now = snapshot(target.direct, &target.caller, ANSWER_TIMEOUT)?;
                let leaders = now.leaders();
                (Effect::StaleMetadata(Arc::new(now)), leaders)
            }
        };
        let links = proxy::Links { node: id, peers: ends.into_iter().collect() };
        let seed = proxies.seed ^ (u64::from(fault_id) << 32) ^ id as u64;
        let mut rule = Rule::new(fault_id, links, effect, seed);
        if let Some(applied) = self.applied_instead(&rule) {
            rule.tally = applied.tally.clone();
        }
        let rule = Arc::new(rule);
        let probes = match link {
            Link::Reset { .. } => Probes::connected(&target, &proxies.proxy, &rule),
            _ => {
                proxies.proxy.add(rule.clone());
                Probes::default()
            }
        };
        let fault = LinkFault { link, rule, target, probes, leaders, healed: false };
        self.faults.insert((fault_id, node.to_string()), fault);
        Ok(())
    }

    fn probe_effect(
        &mut self,
        fault_id: u32,
        node: &str,
        context: &mut Context<'_>,
    ) -> ProbeResult {
        let proxies = context.nodes.require_proxies().map_err(|error| error.to_string())?;
        let fault = self.faults.get_mut(&(fault_id, node.to_string())).ok_or(NOT_INJECTED)?;
        if !proxies.proxy.is_in_force() {
            return Err("its rule does not apply to every connection yet".to_string());
        }
        fault.probe_effect(&proxies.proxy)
    }

    fn heal(&mut self, fault_id: u32, node: &str, context: &mut Context<'_>) -> io::Result<()> {
        let fault = self.faults.get_mut(&(fault_id, node.to_string()));
        if let (Some(fault), Some(proxies)) = (fault, context.nodes.proxies()) {
            proxies.proxy.remove(&fault.rule);
            if !fault.healed {
                fault.healed = true;
                fault.probes = Probes::default();
            }
        }
        Ok(())
    }

    fn probe_cleared(
        &mut self,
        fault_id: u32,
        node: &str,
        context: &mut Context<'_>,
    ) -> ProbeResult {
        let fault = self.faults.get_mut(&(fault_id, node.to_string()));
        let (Some(fault), Some(proxies)) = (fault, context.nodes.proxies()) else {
            return Ok(vec![nothing_to_undo()]);
        };
        if !fault.healed || !proxies.proxy.is_in_force() {
            return Err("its rule still applies to some connections".to_string());
        }
        let others: Vec<u32> =
            proxies.proxy.faults().into_iter().filter(|other| *other != fault_id).collect();
        fault.probe_cleared(&others)
    }
}

#[cfg(test)]
mod tests;
