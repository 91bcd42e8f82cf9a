//! The nodes' listeners, the proxies in front of them, and the addresses that the nodes advertise.
//!
//! A listener with a proxy is advertised only with the proxy's address, so that all its connections
//! pass the proxy. If the software supports it, such brokers have a second listener for
//! replication, which separates the connections of clients from those of brokers.

use super::{Local, Node};
use anyhow::{Context, Result};
use inject::{Network, Proxies, Route, UsedBy};
use std::net::SocketAddr;
use std::time::Duration;

/// Name of the listener for connections between brokers.
pub const INTERNAL: &str = "INTERNAL";
/// The most proxies of one node.
pub const PROXIES_MAX: u32 = 3;

/// The proxies of a cluster.
#[derive(Clone, Copy, Debug)]
pub struct ProxyLayout {
    /// The seed of their random choices.
    pub seed: u64,
    /// Controllers have them too, and not only brokers.
    pub has_controllers: bool,
    /// What they add to a round trip between two nodes.
    pub round_trip: Duration,
}

/// A listener of a broker.
pub struct Listener {
    pub name: &'static str,
    pub bound: SocketAddr,
    pub advertised: SocketAddr,
}

impl Local {
    /// Starts the proxies of all nodes. `ports` has [`PROXIES_MAX`] free ports for each node.
    pub(super) fn start_proxies(&self, layout: ProxyLayout, ports: &[u16]) -> Result<Proxies> {
        let mut routes = Vec::new();
        for (node, ports) in self.nodes.iter().zip(ports.chunks(PROXIES_MAX as usize)) {
            let network = match &self.namespaces {
                Some(namespaces) => Network::entered_by(namespaces.entrance(&node.member.name)?),
                None => Network::own(),
            };
            let proxied = self.proxied_ports(node, layout);
            for ((used_by, node_port), proxy_port) in proxied.into_iter().zip(ports) {
                routes.push(Route {
                    node: node.member.id,
                    used_by,
                    listen: (node.address, *proxy_port).into(),
                    upstream: (node.address, node_port).into(),
                    network: network.clone(),
                });
            }
        }
        let (by_client_id, client_id) =
            (self.software.broker_of_client_id(), self.software.client_id());
        Proxies::start(routes, self.ids(), by_client_id, client_id, layout.seed)
            .map(|proxies| proxies.with_distance(layout.round_trip))
            .context("cannot start the nodes' proxies")
    }

    /// The ports of the node's listeners that get a proxy, each with who connects to it.
    fn proxied_ports(&self, node: &Node, layout: ProxyLayout) -> Vec<(UsedBy, u16)> {
        let mut ports = match (node.roles.has_broker(), self.software.has_internal_listener()) {
            (true, true) => {
                vec![(UsedBy::Clients, node.broker_port), (UsedBy::Brokers, node.internal_port)]
            }
            (true, false) => vec![(UsedBy::Both, node.broker_port)],
            (false, _) => Vec::new(),
        };
        if layout.has_controllers && node.roles.has_controller() {
            ports.push((UsedBy::Quorum, node.controller_port));
        }
        ports
    }

    /// A broker's listeners; the one for clients comes first.
    pub(super) fn listeners(&self, node: &Node) -> Vec<Listener> {
        let listener = |name, port, proxy: Option<SocketAddr>| {
            let bound = SocketAddr::from((node.address, port));
            Listener { name, bound, advertised: proxy.unwrap_or(bound) }
        };
        let clients = self.proxies.as_ref().and_then(|proxies| proxies.clients(node.member.id));
        let brokers = self.proxies.as_ref().and_then(|proxies| proxies.brokers(node.member.id));
        let mut listeners = vec![listener("PLAINTEXT", node.broker_port, clients)];
        if brokers != clients {
            listeners.push(listener(INTERNAL, node.internal_port, brokers));
        }
        listeners
    }

    pub(super) fn controller_proxy(&self, node: &Node) -> Option<SocketAddr> {
        self.proxies.as_ref()?.controller(node.member.id)
    }

    /// The address at which other nodes reach a controller.
    pub(super) fn controller_address(&self, node: &Node) -> SocketAddr {
        self.controller_proxy(node).unwrap_or((node.address, node.controller_port).into())
    }
}
