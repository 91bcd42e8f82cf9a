//! The admin client through which faults add and remove voters of a dynamic metadata quorum.
//!
//! If the active controller does not respond, two brokers at a time are asked, so that no request
//! takes longer than a second. A request without a response may still have been carried out.

use admin::{Admin, Endpoint};
use inject::QuorumAdmin;
use model::admin::{QuorumReplica, QuorumReplicas};
use std::collections::BTreeMap;
use std::io;
use std::net::SocketAddr;
use std::time::Duration;

/// The quorum is described repeatedly while other faults wait, also when it has no leader.
const REQUEST_TIMEOUT: Duration = Duration::from_millis(500);

pub struct QuorumAdminClient {
    admin: Admin,
    /// The ids and listener addresses of the controllers, by name.
    controllers: BTreeMap<String, (i32, SocketAddr)>,
    /// The name of the controllers' listener.
    listener: &'static str,
}

impl QuorumAdminClient {
    /// `bootstrap`: the addresses of all brokers, separated by commas.
    pub fn new(
        bootstrap: &str,
        controllers: BTreeMap<String, (i32, SocketAddr)>,
        listener: &'static str,
    ) -> QuorumAdminClient {
        QuorumAdminClient {
            admin: Admin::plaintext(bootstrap, REQUEST_TIMEOUT),
            controllers,
            listener,
        }
    }
}

impl QuorumAdmin for QuorumAdminClient {
    fn controller_id(&self, node: &str) -> Option<i32> {
        self.controllers.get(node).map(|(id, _)| *id)
    }

    fn quorum(&mut self) -> io::Result<QuorumReplicas> {
        self.admin.quorum_replicas().map_err(io::Error::other)
    }

    fn add_voter(&mut self, voter: QuorumReplica) -> io::Result<()> {
        let mut controllers = self.controllers.values();
        let address = controllers.find(|(id, _)| *id == voter.id).map(|(_, address)| *address);
        let unknown = || io::Error::other(format!("controller {} has no known address", voter.id));
        let address = address.ok_or_else(unknown)?;
        let endpoint = Endpoint {
            name: self.listener.to_string(),
            host: address.ip().to_string(),
            port: address.port(),
        };
        self.admin.add_voter(voter, &endpoint).map_err(io::Error::other)
    }

    fn remove_voter(&mut self, voter: QuorumReplica) -> io::Result<()> {
        self.admin.remove_voter(voter).map_err(io::Error::other)
    }
}
