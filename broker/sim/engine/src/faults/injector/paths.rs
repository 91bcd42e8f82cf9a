//! Faults on the paths of the network.

use super::Undo;
use crate::environment::network::{Host, MessageFault};
use crate::simulation::{FIRST_CLIENT, Simulation};
use scenario::{FaultKind, MessageEffect, Messages, PathEffect, Peers};

pub(super) fn affect(paths: Vec<(Host, Host)>, effect: PathEffect, sim: &mut Simulation) -> Undo {
    match effect {
        PathEffect::Cut => {
            paths.iter().for_each(|(from, to)| sim.network.cut(*from, *to));
            Undo::HealCuts(paths)
        }
        PathEffect::Reset => {
            Undo::Reset { connections: sim.network.reset_links(sim.now_ns, &paths) }
        }
        PathEffect::Impair(impairment) => {
            Undo::RestoreLinks(sim.network.impair_links(paths, impairment))
        }
        PathEffect::Messages { api, effect, percent, messages_max } => {
            let paths = paths.into_iter().collect();
            let fault = MessageFault { paths, api, effect, percent, messages_max };
            Undo::PassMessages(sim.network.add_message_fault(fault))
        }
    }
}

/// The directions that a fault blocks.
pub(super) fn cut_pairs(kind: &FaultKind, nodes: &[u16], sim: &Simulation) -> Vec<(Host, Host)> {
    let hosts: Vec<Host> =
        sim.machines.keys().copied().chain(sim.client_hosts()).map(Host).collect();
    let first = Host(nodes[0]);
    let both = |a: Host, b: Host| [(a, b), (b, a)];
    match kind {
        FaultKind::Cut { one_way: true, .. } => vec![(first, Host(nodes[1]))],
        FaultKind::Cut { .. } => both(first, Host(nodes[1])).to_vec(),
        FaultKind::Isolate { .. } => hosts
            .iter()
            .filter(|host| **host != first)
            .flat_map(|host| both(first, *host))
            .collect(),
        _ => {
            // Half of the clients are on each side.
            let is_left = |host: &Host| {
                if host.0 >= FIRST_CLIENT {
                    host.0.is_multiple_of(2)
                } else {
                    nodes.contains(&host.0)
                }
            };
            let (left, right): (Vec<Host>, Vec<Host>) =
                hosts.iter().partition(|host| is_left(host));
            left.iter().flat_map(|l| right.iter().flat_map(move |r| both(*l, *r))).collect()
        }
    }
}

/// The paths, from requester to server, on which a fault affects messages. `node`: `None` for all
/// nodes.
pub(super) fn message_paths(
    messages: &Messages,
    node: Option<u16>,
    sim: &Simulation,
) -> Vec<(Host, Host)> {
    let hosts: Vec<u16> = sim.machines.keys().copied().chain(sim.client_hosts()).collect();
    let is_client = |host: u16| host >= FIRST_CLIENT;
    let is_peer = |host: u16| match messages.peers {
        Peers::All => true,
        Peers::Nodes => !is_client(host),
        Peers::Clients => is_client(host),
    };
    let is_affected = |host: u16, other: u16| {
        node.map_or(!is_client(host), |node| node == host) && is_peer(other)
    };
    let all = hosts.iter().flat_map(|from| hosts.iter().map(move |to| (*from, *to)));
    all.filter(|(from, to)| from != to && (is_affected(*from, *to) || is_affected(*to, *from)))
        .map(|(from, to)| (Host(from), Host(to)))
        .collect()
}

pub(super) fn message_effect(kind: &FaultKind, messages: &Messages) -> MessageEffect {
    let delay_ns = messages.delay_ms * 1_000_000;
    match kind {
        FaultKind::LoseRequest(_) => MessageEffect::LoseRequest,
        FaultKind::LoseResponse(_) => MessageEffect::LoseResponse,
        FaultKind::DelayApi(_) => MessageEffect::DelayRequest { delay_ns },
        FaultKind::HoldRequest(_) => MessageEffect::HoldRequest { delay_ns },
        _ => MessageEffect::DelayResponse { delay_ns },
    }
}
