//! Routes: which listener of which node is behind an address of the proxy.

use crate::network::Network;
use std::net::SocketAddr;

/// The id of the broker that uses this client id; `None`: it is not a broker's.
pub type BrokerByClientId = fn(&str) -> Option<i32>;

/// Who connects to a listener.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum UsedBy {
    Clients,
    Brokers,
    /// Both, distinguished by the client id. Nothing is forwarded until the first request has it.
    Both,
    /// Voters and observers of the metadata quorum: a controller's listener. Only cuts, holds and
    /// the distance apply to it.
    Quorum,
    /// The node with this id, whatever its client ids are. The proxy is not told when the broker
    /// restarts, so the port stays open while the broker is down.
    Only(i32),
}

/// From an address of the proxy to a broker's listener.
#[derive(Clone, Debug)]
pub struct Route {
    /// The broker's id.
    pub node: i32,
    pub used_by: UsedBy,
    /// The proxy's address; port 0: any free port.
    pub listen: SocketAddr,
    /// The broker's address.
    pub upstream: SocketAddr,
    /// The broker's network, which both addresses belong to.
    pub network: Network,
}
