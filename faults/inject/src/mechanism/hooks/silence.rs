//! Checks from this machine that a broker does not respond while a fault is in effect that should make it unreachable.
//!
//! A command can succeed without this effect: the plan names the host of another broker, a rule has the address of a jump host, or the
//! user's command does nothing. Not guaranteed: that a broker which needs longer than [`WAIT`] for its response is noticed.

use crate::probe::{ProbeResult, RUNNING, milliseconds};
use model::evidence;
use plan::fault::{Connections, Resource};
use plan::{Fault, FaultName, Peer};
use proxy::Network;
use proxy::probe::{Caller, Probe, Seen};
use std::net::{SocketAddr, ToSocketAddrs};
use std::time::Duration;

/// Enough for TCP, TLS and SCRAM within a region. The fault's duration begins after it, so a longer wait would prolong short stalls.
const WAIT: Duration = Duration::from_millis(250);

#[derive(Debug)]
pub(super) struct Silence {
    /// All addresses of the broker's name: it may listen on only one of them.
    addresses: Vec<SocketAddr>,
    /// One for each address, or none.
    probes: Vec<Probe>,
}

impl Silence {
    /// `broker`: its `host:port` for clients. `None`: it may respond during this fault, or its name has no address now.
    pub fn expected(fault: Fault, peers: &[Peer], broker: &str) -> Option<Silence> {
        let is_unreachable = match fault.cut() {
            Some(cut) => cut.connections == Connections::All && peers.contains(&Peer::Clients),
            // The process runs until `old-snapshot` is healed.
            None => fault.resource() == Resource::Process && fault.name() != FaultName::OldSnapshot,
        };
        let addresses = is_unreachable.then(|| broker.to_socket_addrs().ok())??.collect();
        Some(Silence { addresses, probes: Vec::new() })
    }

    /// Sends a request, and after a response the next one. A request without a response decides for good, because a supervisor may restart
    /// the broker at any time.
    pub fn probe(&mut self) -> ProbeResult {
        if self.probes.is_empty() {
            let caller = Caller { client_id: "highwater".to_string(), network: Network::own() };
            let ask = |address: &SocketAddr| Probe::ask(*address, &caller, 1, WAIT);
            self.probes = self.addresses.iter().map(ask).collect();
        }
        let seen: Vec<Seen> =
            self.probes.iter().map(Probe::seen).collect::<Option<_>>().ok_or(RUNNING)?;
        let nearest_to_a_response =
            seen.into_iter().max_by_key(|seen| (seen.round_trips, seen.took));
        let Some(seen) = nearest_to_a_response else { return Ok(Vec::new()) };
        if seen.is_answered() {
            self.probes.clear();
            return Err(format!(
                "the command succeeded, but the broker still responds ({seen}); check that its entry in [[target.node]] acts on this broker"
            ));
        }
        Ok(vec![evidence!(
            "broker_silent",
            "the broker did not respond to ApiVersions from this machine ({result} after {took_ms:.0} ms)",
            result = seen.ended.as_str(),
            took_ms = milliseconds(seen.took),
        )])
    }
}
