//! How faults reach the nodes of a cluster, and whether they could now.

use super::commands::{self, Commands};
use super::{External, Survey, volume};
use anyhow::Result;
use console::Refused;
use inject::{ClusterFacts, HookTarget, Nodes};
use model::fault::Role;
use plan::Plan;
use plan::external::{NodeAccess, NodeIds};
use plan::fault::{Fault, Resource};
use std::collections::BTreeMap;

/// What was checked, and its state or what to do next.
pub type Line = (String, Result<String, String>);

/// Clocks that differ by more make it hard to compare logs. Nodes report whole seconds.
const CLOCK_DIFFERENCE_MAX_S: i64 = 2;

/// What to do about errors of `ssh` and `kubectl`, by a part of their text.
const ADVICE: [(&str, &str); 10] = [
    (
        "violates PodSecurity",
        "cuts need root and NET_ADMIN, which only the Pod Security level `privileged` allows; \
         change the namespace's level, or leave out the faults on the network",
    ),
    (
        "executable file not found",
        "the container needs sh, coreutils, grep and sed; otherwise use via = \"command\"",
    ),
    ("sudo:", "allow the user in /etc/sudoers.d to run commands as root without a password"),
    ("Host key verification failed", "log in once with `ssh HOST`, and compare the host's key"),
    ("Permission denied", "`ssh -o BatchMode=yes HOST true` has to work without a password"),
    (
        "kex_exchange_identification",
        "the SSH server or its jump host refuses so many logins at once: raise MaxStartups there, \
         or share connections with ControlMaster in `ssh_config`",
    ),
    ("Could not resolve hostname", "correct `host` in [[target.node]]"),
    ("ssh: connect to host", "check `host` in [[target.node]], and whether it has an SSH server"),
    ("NotFound", "correct `pod` and `namespace` in [[target.node]]"),
    ("forbidden", "grant the account the verbs get and delete on pods, and create on pods/exec"),
];

/// How faults would reach each node.
///
/// # Errors
/// As [`Survey::take`].
pub fn reach(plan: &Plan) -> Result<String> {
    let survey = Survey::take(plan)?;
    let mut lines = volume::text(volume::bytes_max(plan, survey.broker_ids().len()));
    lines += "\nhow faults reach each node\n";
    let mut faults = node_faults(plan);
    faults.dedup_by_key(|fault| fault.name());
    for (id, node) in survey.names() {
        let entry = NodeAccess::for_node(&plan.target.node, id);
        let host = entry.as_ref().map(|entry| entry.host.clone()).unwrap_or_default();
        let Some(via) = entry.and_then(|entry| entry.via) else {
            lines += &format!("{node} {host}: nothing reaches it, so it must not be harmed\n");
            continue;
        };
        lines += &format!("{node} {host} {}:\n", commands::place(&via));
        for name in faults.iter().map(|fault| fault.name()) {
            lines += &match commands::for_fault(&via, name) {
                Some(Commands { inject, undo }) => {
                    format!("  {}: {inject}\n    undone by: {undo}\n", name.as_str())
                }
                None => format!("  {}: not possible there\n", name.as_str()),
            };
        }
    }
    Ok(lines)
}

/// Why the plan's nodes are not those of the cluster, if they are not.
pub fn unknown_nodes(plan: &Plan, survey: &Survey) -> Option<String> {
    let known = survey.names();
    if let Some(named) =
        plan.named_nodes().iter().find(|named| known.values().all(|name| name != *named))
    {
        let known: Vec<String> = known.into_values().collect();
        return Some(format!(
            "the plan names {named}, but the cluster's nodes are {}; use these names, or a role",
            known.join(", ")
        ));
    }
    // If the voters are not known, every other id may be a controller.
    if survey.voters.is_empty() {
        return None;
    }
    let entries = plan.target.node.iter().filter_map(|entry| match entry.id {
        NodeIds::One(id) => Some(id),
        NodeIds::Others => None,
    });
    let unknown: Vec<String> =
        entries.filter(|id| !known.contains_key(id)).map(|id| id.to_string()).collect();
    let known: Vec<String> = known.keys().map(i32::to_string).collect();
    (!unknown.is_empty()).then(|| {
        format!(
            "[[target.node]] has id = {}, but the cluster's nodes are {}; correct the plan, \
             or start the node",
            unknown.join(", "),
            known.join(", ")
        )
    })
}

/// The plan's faults on nodes, sorted by name. A fault is listed once for each set of parameters,
/// because a node may reject it for its parameters.
pub fn node_faults(plan: &Plan) -> Vec<Fault> {
    let acts_on_node = |fault: &Fault| {
        !matches!(fault.resource(), Resource::Topic | Resource::Clients | Resource::Quorum)
    };
    let mut faults: Vec<Fault> = Vec::new();
    for fault in plan.faults().filter(acts_on_node) {
        if !faults.contains(&fault) {
            faults.push(fault);
        }
    }
    faults.sort_by_key(|fault| fault.name());
    faults
}

/// Refuses a run if one of its faults could not be injected into a node that the plan lists. The
/// user's own commands do not run before the first fault.
pub fn require_reachable(cluster: &External, faults: &[Fault]) -> Result<()> {
    let mut targets = cluster.targets();
    targets.retain(|(_, target)| !target.has_own_actions());
    let problems = check(&targets, faults).into_iter();
    let problems = problems.filter_map(|(node, result)| Some(format!("{node}: {}", result.err()?)));
    let problems: Vec<String> = problems.collect();
    match problems.is_empty() {
        true => Ok(()),
        false => Err(Refused::could_not_run(format!(
            "not every fault of the plan can reach every node of [[target.node]]:\n{}",
            problems.join("\n")
        ))
        .into()),
    }
}

/// Refuses a plan whose faults on nodes a run would refuse. Changes nothing.
///
/// # Errors
/// The cluster does not respond, or a fault is unsafe or cannot reach a node.
pub fn require_possible(plan: &Plan) -> Result<()> {
    let mut cluster = External::new(plan, Survey::take(plan)?, Vec::new(), false);
    let mut admin = admin::Admin::new(&cluster.bootstrap, super::REQUEST_TIMEOUT);
    if plan.uses_role(&Role::ControllerFollower) && !cluster.has_voters() {
        anyhow::bail!("the cluster does not report its voters");
    }
    cluster.require_safe_faults(&mut admin).map_err(Refused::could_not_run)?;
    require_reachable(&cluster, &cluster.faults)
}

/// The facts that do not depend on the current brokers. `id`: that of the cluster.
pub fn facts(plan: &Plan, id: Option<String>) -> ClusterFacts {
    ClusterFacts { id, are_clients_peers: plan.has_clients_as_peers(), ..ClusterFacts::default() }
}

impl External {
    pub(super) fn current_facts(&self) -> ClusterFacts {
        let address = |broker: &admin::Broker| (broker.id, broker.address());
        let via = |node: String| {
            let (_, entry) = self.entry(&node)?;
            Some((node, entry.via?))
        };
        ClusterFacts {
            advertised: self.brokers.iter().map(address).collect(),
            vias: self.topology.nodes().into_iter().filter_map(via).collect(),
            ..self.facts.clone()
        }
    }

    /// The host of a node for other nodes: as the plan names it, or as the broker advertises it.
    pub fn host(&self, node: &str) -> Option<String> {
        let id = self.topology.id(node)?;
        if let Some(entry) = NodeAccess::for_node(&self.nodes, id)
            && !entry.host.is_empty()
        {
            return Some(entry.host);
        }
        let broker = self.brokers.iter().find(|broker| broker.id == id)?;
        Some(broker.host.clone())
    }

    /// The nodes that the plan allows to harm.
    pub fn targets(&self) -> Vec<(String, HookTarget)> {
        let target = |node: String| match self.hook(&node) {
            Some(Ok(target)) => Some((node, target)),
            _ => None,
        };
        self.topology.nodes().into_iter().filter_map(target).collect()
    }
}

/// Checks all nodes at the same time, so that one that does not respond delays no other.
pub fn check(targets: &[(String, HookTarget)], faults: &[Fault]) -> Vec<Line> {
    if faults.is_empty() {
        return Vec::new();
    }
    std::thread::scope(|scope| {
        let check = |(node, target): &(String, HookTarget)| {
            let (node, target) = (node.clone(), target.clone());
            scope.spawn(move || check_node(&node, &target, faults))
        };
        let checks: Vec<_> = targets.iter().map(check).collect();
        let checked = checks.into_iter().flat_map(|check| check.join().expect("no panic"));
        checked.chain(same_processes(targets)).collect()
    })
}

/// An error for each node whose entry names the same process as that of an earlier node. The user's
/// own commands and requests get the node as an argument, so they may be equal.
fn same_processes(targets: &[(String, HookTarget)]) -> impl Iterator<Item = Line> {
    let scripted = targets.iter().enumerate().filter(|(_, (_, target))| !target.has_own_actions());
    scripted.filter_map(|(at, (node, target))| {
        let is_same = |other: &HookTarget| other.host == target.host && other.via == target.via;
        let (first, _) = targets[..at].iter().find(|(_, other)| is_same(other))?;
        let why = format!(
            "its entry names the same process as that of {first}; use {{id}} in [[target.node]], \
             or an entry for each node"
        );
        Some((title(node, target), Err(why)))
    })
}

/// The node with its host, if the plan names one.
pub fn title(node: &str, target: &HookTarget) -> String {
    format!("{node} {}", target.host).trim_end().to_string()
}

/// Checks each fault on one node. Returns lines about its clock, about the possible faults, and
/// about each reason why others are not possible.
fn check_node(node: &str, target: &HookTarget, faults: &[Fault]) -> Vec<Line> {
    let name = title(node, target);
    let mut found = None;
    // The names of the faults that are not possible, by the reason.
    let mut problems: BTreeMap<String, Vec<&str>> = BTreeMap::new();
    for fault in faults {
        match target.check(node, *fault) {
            None => {
                let unknown = "not checked: its entry in [[target.node]] has no `probe`";
                return vec![(name, Ok(unknown.to_string()))];
            }
            Some(Ok(access)) => found = Some(access),
            Some(Err(why)) if inject::is_unreachable(&why) => {
                problems.insert(why, faults.iter().map(|fault| fault.as_str()).collect());
                break;
            }
            Some(Err(why)) => problems.entry(why).or_default().push(fault.as_str()),
        }
    }
    let mut lines = Vec::new();
    if let Some(access) = found {
        if let Some(why) = why_clock_differs(access.clock_ahead_s.unwrap_or_default()) {
            lines.push((name.clone(), Err(why)));
        }
        let mut possible: Vec<&str> = faults.iter().map(|fault| fault.as_str()).collect();
        possible.retain(|fault| !problems.values().any(|refused| refused.contains(fault)));
        possible.dedup();
        let untried = if target.has_own_actions() {
            " (`probe` only; `inject` and `heal` were not tried)"
        } else {
            ""
        };
        lines.push((
            name.clone(),
            Ok(format!("{}: {}{untried}", possible.join(", "), access.found)),
        ));
    }
    for (why, mut refused) in problems {
        refused.dedup();
        let advice = ADVICE.iter().find(|(part, _)| why.contains(part));
        let advice = advice.map(|(_, advice)| format!("; {advice}")).unwrap_or_default();
        lines.push((name.clone(), Err(format!("{}: {why}{advice}", refused.join(", ")))));
    }
    lines
}

fn why_clock_differs(ahead_s: i64) -> Option<String> {
    let direction = if ahead_s > 0 { "ahead of" } else { "behind" };
    (ahead_s.abs() > CLOCK_DIFFERENCE_MAX_S).then(|| {
        format!(
            "its clock is {} s {direction} this machine's; synchronise both, \
             for example with chrony",
            ahead_s.abs()
        )
    })
}
