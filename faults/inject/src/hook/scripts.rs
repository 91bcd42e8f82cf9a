//! Assembles the scripts for hosts, containers and pods with their variables. Each script describes
//! those that it reads.

use super::HookTarget;
use plan::Fault;
use plan::external::Via;
use plan::fault::Direction;
use plan::fault::link::{Distribution, Link};
use plan::shell::quoted;
use plan::target::Peer;
use std::collections::BTreeMap;

const COMMON: &str = include_str!("common.sh");
/// Shell functions that find out which node a process is. They only read.
pub const IDENTITY: &str = include_str!("identity.sh");
const SIGNALS: &str = include_str!("signals.sh");
const CUT: &str = include_str!("cut.sh");
const SHAPE: &str = include_str!("shape.sh");
const FULL: &str = include_str!("full.sh");
const NODE: &str = include_str!("node.sh");
const CONTAINER: &str = include_str!("container.sh");
const POD: &str = include_str!("pod.sh");

/// The variables of a fault on a node.
#[derive(Clone, Debug)]
pub(super) struct Variables(BTreeMap<&'static str, String>);

impl Variables {
    pub fn new(target: &HookTarget, fault: Fault, peers: &[Peer], unique: &str) -> Variables {
        let peers = if matches!(fault, Fault::Isolate { .. }) { &[] } else { peers };
        let entries: Vec<String> = peers.iter().map(|peer| peer_entry(target, peer)).collect();
        let lookups = peers
            .iter()
            .zip(&entries)
            .map(|(peer, entry)| format!("{entry} {}", lookup(target, peer).unwrap_or_default()));
        let cut = fault.cut().unwrap_or_default();
        let mut variables = BTreeMap::from([
            ("fault", fault.to_string()),
            ("id", unique.to_string()),
            ("node_id", target.id.to_string()),
            ("cluster_id", given(&target.cluster.id)),
            ("advertised", target.cluster.advertised.get(&target.id).cloned().unwrap_or_default()),
            ("unit", String::new()),
            ("process", String::new()),
            ("peers", entries.join(" ")),
            ("peer_lookups", lookups.collect::<Vec<_>>().join("\n")),
            ("all_pods", Vec::from_iter(pods_beside(target).into_keys()).join(" ")),
            ("direction", cut.direction.as_str().to_string()),
            ("how", cut.how.as_str().to_string()),
            ("connections", cut.connections.as_str().to_string()),
            ("healed_within_s", target.healed_within.as_secs().max(1).to_string()),
        ]);
        variables.extend(parameters(fault));
        Variables(variables)
    }

    /// The input of the shell that performs an action. It is empty for the user's own commands and
    /// requests.
    pub fn script(&self, via: &Via, action: &str) -> String {
        let all = self.clone().with("action", action);
        match via {
            Via::Ssh { unit, process, data, .. } => all
                .with("place", "host")
                .with("unit", given(unit))
                .with("process", given(process))
                .with("data", given(data))
                .before(&[COMMON, IDENTITY, SIGNALS, CUT, SHAPE, FULL, NODE]),
            Via::Container { container, program, debug_image } => all
                .with_inner(&[COMMON, IDENTITY, CUT])
                .with("debug_image", given(debug_image))
                .with("container", container)
                .with("program", program)
                .before(&[COMMON, CONTAINER]),
            Via::Kubernetes { pod, namespace, container, process, program, debug_image } => all
                .with("process", process)
                .with_inner(&[COMMON, IDENTITY, SIGNALS, CUT, NODE])
                .with("kubectl", kubectl(program, namespace))
                .with("pod", pod)
                .with("container", given(container))
                .with("debug_image", given(debug_image))
                .before(&[COMMON, POD]),
            Via::Command { .. } | Via::Http { .. } => String::new(),
        }
    }

    fn with(mut self, name: &'static str, value: impl Into<String>) -> Variables {
        self.0.insert(name, value.into());
        self
    }

    /// Adds scripts that run inside a container, with the variables so far except `peer_lookups`,
    /// which may have options with credentials.
    fn with_inner(self, scripts: &[&str]) -> Variables {
        let variables = self.clone().with("peer_lookups", "").before(&[]);
        self.with("inner_variables", variables).with("inner_script", scripts.concat())
    }

    fn before(&self, scripts: &[&str]) -> String {
        let lines = self.0.iter().map(|(name, value)| format!("{name}={}\n", quoted(value)));
        lines.collect::<String>() + &scripts.concat()
    }
}

fn parameters(fault: Fault) -> Vec<(&'static str, String)> {
    match fault {
        Fault::Terminate { grace } => vec![("grace_s", grace.0.div_ceil(1000).to_string())],
        Fault::Link(Link::Loss { percent, .. }) => vec![("percent", percent.to_string())],
        Fault::Link(Link::Rate { bytes_per_second }) => {
            vec![("bytes_per_second", bytes_per_second.0.to_string())]
        }
        Fault::Link(Link::Delay { delay, spread, distribution, direction }) => {
            // tc delays only what the host sends, so that direction gets the delay of the whole
            // round trip.
            let factor = if direction == Direction::Both { 2 } else { 1 };
            let mut netem = format!("delay {}ms {}ms", delay.0 * factor, spread.0 * factor);
            if spread.0 > 0 && distribution != Distribution::Uniform {
                netem += &format!(" distribution {}", distribution.as_str());
            }
            vec![("netem", netem), ("direction", direction.as_str().to_string())]
        }
        _ => Vec::new(),
    }
}

/// The host of a peer and its addresses, with commas between them. It is never empty, because a cut
/// without peers isolates the node.
fn peer_entry(target: &HookTarget, peer: &Peer) -> String {
    let Peer::Node(node) = peer else { return peer.to_string() };
    // A host of several nodes, such as a load balancer, would also cut off those that are no peers.
    let is_own = |host: &&String| target.hosts.values().filter(|other| other == host).count() == 1;
    let host = target.hosts.get(node).filter(is_own).cloned();
    let addresses =
        target.cluster.addresses.for_node(node).into_iter().map(|address| address.to_string());
    host.into_iter().chain(addresses).collect::<Vec<_>>().join(",") + ","
}

/// The command that describes a peer on the target's platform.
fn lookup(target: &HookTarget, peer: &Peer) -> Option<String> {
    match (&target.via, target.cluster.vias.get(&peer.to_string())?) {
        (Via::Kubernetes { .. }, Via::Kubernetes { pod, namespace, program, .. }) => {
            Some(format!("{} get pod {pod}", kubectl(program, namespace)))
        }
        // The addresses in another engine's networks mean other containers here.
        (Via::Container { program: own, .. }, Via::Container { container, program, .. }) => {
            (own == program).then(|| format!("{program} inspect {container}"))
        }
        _ => None,
    }
}

/// By their pods, the nodes that the target's `kubectl` reaches, including the target.
pub(super) fn pods_beside(target: &HookTarget) -> BTreeMap<String, String> {
    let place = |via: &Via| match via {
        Via::Kubernetes { pod, namespace, program, .. } => {
            Some((kubectl(program, namespace), pod.clone()))
        }
        _ => None,
    };
    let own = place(&target.via).map(|(kubectl, _)| kubectl);
    let beside = |(node, via): (&String, &Via)| {
        let (kubectl, pod) = place(via)?;
        (own == Some(kubectl)).then(|| (pod, node.clone()))
    };
    target.cluster.vias.iter().filter_map(beside).collect()
}

/// A shell splits this without removing quotes, which names do not need.
fn kubectl(program: &str, namespace: &Option<String>) -> String {
    let option = namespace.as_ref().map(|namespace| format!(" --namespace {namespace}"));
    format!("{program}{}", given(&option)).replace('\'', "")
}

fn given(text: &Option<String>) -> String {
    text.clone().unwrap_or_default()
}
