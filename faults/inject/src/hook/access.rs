//! What can be done with a node before and after a run: check whether faults can reach it, and heal
//! what killed runs have left there.

use super::{HookTarget, Invocation, NodeAction, RunningAction, outcome, scripts};
use plan::Fault;
use plan::external::Via;
use plan::target::Peer;
use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::{SystemTime, UNIX_EPOCH};

/// In what a script prints, the time of the node in seconds since the epoch.
const CLOCK: &str = ", clock ";
/// After that, the addresses of its host, each with a semicolon at its end.
const ADDRESSES: &str = ", addresses";

/// What the scripts need in order to recognise a node and its peers.
#[derive(Clone, Debug, Default)]
pub struct ClusterFacts {
    pub id: Option<String>,
    /// The `host:port` of the brokers by id.
    pub advertised: BTreeMap<i32, String>,
    /// How faults reach the nodes, by name.
    pub vias: BTreeMap<String, Via>,
    pub addresses: HostAddresses,
    /// A fault of the plan has the clients as a peer.
    pub are_clients_peers: bool,
}

/// All addresses that checks have found on the hosts, by node: brokers may replicate over a network
/// that clients do not see. Clones share them.
#[derive(Clone, Debug, Default)]
pub struct HostAddresses(Arc<Mutex<BTreeMap<String, Vec<IpAddr>>>>);

impl HostAddresses {
    pub(super) fn for_node(&self, node: &str) -> Vec<IpAddr> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner).get(node).cloned().unwrap_or_default()
    }

    /// Takes the addresses from the output of a check, and returns the rest.
    fn take_from<'a>(&self, node: &str, printed: &'a str) -> &'a str {
        let Some((rest, list)) = printed.rsplit_once(ADDRESSES) else { return printed };
        // Long output is cut off.
        let complete = list.trim().split_inclusive(';').filter_map(|entry| entry.strip_suffix(';'));
        let addresses = complete.filter_map(|address| address.parse().ok()).collect();
        self.0.lock().unwrap_or_else(PoisonError::into_inner).insert(node.to_string(), addresses);
        rest
    }
}

/// The result of a check.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Access {
    /// What the check found on the node.
    pub found: String,
    /// By how many seconds the node's clock is ahead of this machine's, at least.
    pub clock_ahead_s: Option<i64>,
}

/// A node's pod, as Kubernetes lists it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Pod {
    pub uid: String,
    pub is_being_deleted: bool,
}

/// The pods of nodes at one time.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct PodList<Node> {
    /// `None`: the pod does not exist.
    pub pods: BTreeMap<Node, Option<Pod>>,
    /// The uids of the pods that highwater has deleted, in order to inject or to heal a fault.
    pub own_deletions: BTreeSet<String>,
}

impl HookTarget {
    /// Whether the fault could be injected now, and would hit this node. Harms nothing. `None`: the
    /// plan has no command or request that tells.
    pub fn check(&self, node: &str, fault: Fault) -> Option<Result<Access, String>> {
        // The user's own probes must succeed, because no fault is in effect.
        let action = if self.has_own_actions() { "probe-cleared" } else { "check" };
        let began = seconds_now();
        let printed = self.act(node, fault, action)?;
        Some(printed.map(|text| {
            access(self.cluster.addresses.take_from(node, &text), began, seconds_now())
        }))
    }

    /// Heals the faults of killed runs, for which the node itself has records. `None`: it has none,
    /// because only the user's commands know the faults. The text is empty if nothing was left.
    pub fn clean(&self, node: &str) -> Option<Result<String, String>> {
        if self.has_own_actions() {
            return None;
        }
        // The action is the same for every fault.
        let done = self.act(node, Fault::Kill, "clean")?;
        Some(done.map(|text| if text.starts_with("healed") { text } else { String::new() }))
    }

    /// The pods in this one's namespace, by node name. Empty unless the node is a pod.
    ///
    /// # Errors
    /// The command that lists the pods cannot be started, or fails.
    pub fn pods(&self, node: &str) -> Result<PodList<String>, String> {
        let nodes = scripts::pods_beside(self);
        let list = Invocation::new(self.clone(), node, Fault::Kill, &[], "list").command("list");
        let (Some(NodeAction::Command(list)), false) = (list, nodes.is_empty()) else {
            return Ok(PodList::default());
        };
        // `outcome` shortens the text.
        let running = RunningAction::run(&list, |output| {
            outcome(output).map(|_| String::from_utf8_lossy(&output.stdout).into_owned())
        });
        let listed = running.map_err(|error| error.to_string())?.wait()?;
        let (mut by_name, mut own_deletions) = (BTreeMap::new(), BTreeSet::new());
        for entry in listed.split_whitespace() {
            if let [name, uid, deleted_at] = Vec::from_iter(entry.split(','))[..] {
                let is_being_deleted = !deleted_at.is_empty();
                by_name.insert(name, Pod { uid: uid.into(), is_being_deleted });
            } else {
                own_deletions.insert(entry.to_string());
            }
        }
        let pods = nodes.into_iter().map(|(name, node)| (node, by_name.remove(name.as_str())));
        Ok(PodList { pods: pods.collect(), own_deletions })
    }

    /// Whether the user's own commands or requests act on the node.
    pub fn has_own_actions(&self) -> bool {
        matches!(self.via, Via::Command { .. } | Via::Http { .. })
    }

    fn act(&self, node: &str, fault: Fault, action: &str) -> Option<Result<String, String>> {
        let clients =
            (action == "check" && self.cluster.are_clients_peers).then_some(Peer::Clients);
        let invocation = Invocation::new(self.clone(), node, fault, clients.as_slice(), "check");
        let running = RunningAction::start(&invocation.command(action)?);
        Some(running.map_err(|error| error.to_string()).and_then(RunningAction::wait))
    }
}

/// `began`, `ended`: the time of this machine before and after the check.
fn access(printed: &str, began: i64, ended: i64) -> Access {
    let (found, clock) = match printed.rsplit_once(CLOCK) {
        Some((found, clock)) => (found, clock.trim().parse::<i64>().ok()),
        None => (printed, None),
    };
    let ahead = |clock: i64| match clock {
        _ if clock > ended => clock - ended,
        // The node has cut off less than a second.
        _ if clock < began => clock - began,
        _ => 0,
    };
    Access { found: found.to_string(), clock_ahead_s: clock.map(ahead) }
}

fn seconds_now() -> i64 {
    SystemTime::now().duration_since(UNIX_EPOCH).map_or(0, |since| since.as_secs() as i64)
}

#[cfg(test)]
mod tests {
    use super::access;

    #[test]
    fn the_clock_is_compared_with_the_time_of_the_check() {
        let ahead = |printed: &str| access(printed, 100, 103).clock_ahead_s;
        assert_eq!(access("pid 7, clock 101", 100, 103).found, "pid 7");
        assert_eq!(ahead("pid 7, clock 100"), Some(0));
        assert_eq!(ahead("pid 7, clock 110"), Some(7));
        assert_eq!(ahead("pid 7, clock 95"), Some(-5));
        assert_eq!(ahead("the container is running"), None);
    }
}
