//! Builds a [`Fault`] from the keys of a plan: its parameters, its target and its peers.
//!
//! Each parameter is taken out of [`RawParameters`] when it is read, so one that remains does not
//! belong to the fault. Errors are recorded in the [`Validator`].

use super::external::larger_cluster;
use super::readers::FaultOrFamily;
use super::{CONTROLLER_PREFIX, Validator};
use crate::fault::shape::{Racks, Shape};
use crate::fault::voter::VoterFault;
use crate::fault::{Cut, Fault, FaultName, Resource};
use crate::parse::raw::RawParameters;
use crate::plan::*;
use crate::problem::{did_you_mean, suggest};
use model::fault::Role;
use std::collections::BTreeSet;

/// Stands in for a split by racks while the nodes and racks of an external cluster are unknown. The
/// plan is loaded again when they are known.
const PLACEHOLDER_SHAPE: Shape = Shape::Halves;

/// A fault with its target role and its peers.
pub(super) struct ResolvedFault {
    pub fault: Fault,
    pub on: Role,
    pub peers: Option<Peers>,
}

impl Validator<'_> {
    /// Builds and checks a fault. `path`: the fault or the step.
    pub(super) fn resolve_fault(
        &mut self,
        path: &str,
        name: FaultName,
        on: Option<&str>,
        mut raw: RawParameters,
        plan: &Plan,
    ) -> Option<ResolvedFault> {
        let before = self.problems.len();
        let raw = &mut raw;
        if self.is_of_workers() && !self.require_worker_fault(path, name) {
            return None;
        }
        let cut_peers = match name {
            FaultName::Cut | FaultName::Flap | FaultName::Isolate if self.is_of_workers() => {
                self.read_worker_peers(path, raw)
            }
            FaultName::Cut | FaultName::Flap => self.read_cut_peers(path, raw, plan),
            _ => None,
        };
        // A family is a group of faults that share a variant of `Fault`, such as all on links.
        let (fault, peers) = match self.read_catalogue_parameters(path, name, raw, plan)? {
            FaultOrFamily::Complete(fault) => (fault, cut_peers),
            FaultOrFamily::Cut => {
                let cut = Cut {
                    direction: raw.direction.take().unwrap_or_default(),
                    how: raw.how.take().unwrap_or_default(),
                    connections: raw.connections.take().unwrap_or_default(),
                };
                (Fault::Cut(cut), cut_peers)
            }
            FaultOrFamily::Link => {
                let (link, link_peers) = self.read_link(path, name, raw, plan)?;
                (Fault::Link(link), Some(link_peers))
            }
            FaultOrFamily::Clock => (Fault::Clock(self.read_clock_fault(path, name, raw)?), None),
            FaultOrFamily::Topic => {
                (Fault::Topic(self.read_topic_fault(path, name, raw, plan)?), None)
            }
            FaultOrFamily::Store => {
                (Fault::Store(self.read_store_fault(path, name, raw, plan)), None)
            }
            FaultOrFamily::Voter if name == FaultName::AddVoter => {
                (Fault::Voter(VoterFault::Add), None)
            }
            FaultOrFamily::Voter => (Fault::Voter(VoterFault::Remove), None),
            FaultOrFamily::Client => {
                (Fault::Client(self.read_client_fault(path, name, raw, plan)?), None)
            }
        };
        assert_eq!(fault.name(), name, "the family of a fault must read it");
        self.reject_stray_parameter(path, fault, raw);
        let on = self.read_target_role(path, fault, on, plan)?;
        let holds_controller_api = fault.held_api().is_some_and(|api| api.is_of_controllers());
        if fault.resource() == Resource::Links && !holds_controller_api {
            self.require_links(&format!("{path}.on"), &on, plan);
        }
        if fault.resource() == Resource::Clock {
            self.require_reported_time(&format!("{path}.on"), &on, plan);
        }
        if matches!(fault, Fault::Client(_)) {
            self.require_client_listener(&format!("{path}.on"), &on, plan);
        }
        (self.problems.len() == before).then_some(ResolvedFault { fault, on, peers })
    }

    /// Rejects a parameter that is left in `raw` after the fault has taken its own.
    fn reject_stray_parameter(&mut self, path: &str, fault: Fault, raw: &RawParameters) {
        let Some(stray) = raw.stray() else { return };
        let keys: Vec<&str> = parameter_keys(fault).collect();
        let help = match keys.is_empty() {
            true => format!("remove `{stray}`"),
            false => format!("use only {}", keys.join(", ")),
        };
        let message = format!("`{stray}` is not a parameter of `{fault}`");
        self.error(&format!("{path}.{stray}"), message, help);
    }

    /// Reads the key `on`: the target of the fault.
    fn read_target_role(
        &mut self,
        path: &str,
        fault: Fault,
        on: Option<&str>,
        plan: &Plan,
    ) -> Option<Role> {
        match (fault, on) {
            (Fault::Split { .. }, None | Some("all")) => Some(Role::All),
            (Fault::Split { .. }, Some(_)) => {
                self.error(
                    &format!("{path}.on"),
                    "a split affects the whole cluster",
                    "remove `on`",
                );
                None
            }
            (Fault::Topic(fault), on) => self.read_topic_target(path, fault, on),
            (Fault::Store(fault), on) => Some(self.read_store_target(path, fault, on)),
            (Fault::Voter(fault), on) => self.read_voter_target(path, fault, on, plan),
            (Fault::Client(fault), on) if fault.targets_clients() => {
                self.read_client_target(path, fault, on, plan)
            }
            (_, Some(on)) => self.read_role(&format!("{path}.on"), on, plan),
            (_, None) => {
                let role = if self.is_of_workers() { "one" } else { "leader" };
                self.error(
                    path,
                    "`on` is missing",
                    format!("add the target, such as on = \"{role}\""),
                );
                None
            }
        }
    }

    /// The one of `roles` that `on` names, by default the first. `subject`: what the fault targets
    /// instead of nodes.
    pub(super) fn read_role_among(
        &mut self,
        path: &str,
        name: FaultName,
        on: Option<&str>,
        roles: &[Role],
        subject: &str,
    ) -> Option<Role> {
        let Some(on) = on else { return roles.first().cloned() };
        let found = roles.iter().find(|role| role_name(role) == on).cloned();
        if found.is_none() {
            let words: Vec<String> =
                roles.iter().map(|role| format!("\"{}\"", role_name(role))).collect();
            let message = format!("`{name}` targets {subject}, not nodes");
            let help = format!("use on = {}, or remove `on`", words.join(" or "));
            self.error(&format!("{path}.on"), message, help);
        }
        found
    }

    /// Reads the peers of a cut: one of [`Peers::WORDS`], a role, or the name of a node.
    fn read_cut_peers(
        &mut self,
        path: &str,
        raw: &mut RawParameters,
        plan: &Plan,
    ) -> Option<Peers> {
        let Some(text) = raw.peers.take() else {
            let help = "add the nodes or clients to cut off, such as peers = \"followers\"";
            self.error(path, "`peers` is missing", help);
            return None;
        };
        if let Some((_, peers, _)) = Peers::WORDS.iter().find(|(word, _, _)| *word == text) {
            if *peers == Peers::Nodes && plan.target.nodes == 1 {
                self.error(
                    &format!("{path}.peers"),
                    "there is no other node",
                    larger_cluster(plan, "nodes = 3"),
                );
            }
            return Some(peers.clone());
        }
        let words = Peers::WORDS.iter().map(|(word, _, _)| *word);
        let is_role = ROLES.iter().any(|(role, _, _)| *role == text);
        if !is_role && let Some(meant) = did_you_mean(&text, words) {
            let message = format!("unknown peers `{text}`");
            self.error(&format!("{path}.peers"), message, format!("did you mean `{meant}`?"));
            return None;
        }
        self.read_role(&format!("{path}.peers"), &text, plan).map(Peers::Role)
    }

    /// Reads the parameters `shape` and `racks` of a split.
    pub(super) fn read_shape(
        &mut self,
        path: &str,
        word: Option<String>,
        racks: Option<Vec<Vec<String>>>,
        plan: &Plan,
    ) -> Option<Shape> {
        let path_of = |key: &str| format!("{path}.{key}");
        let shape = match word.as_deref() {
            Some("halves") => Shape::Halves,
            Some("bridge") => Shape::Bridge,
            Some("majorities-ring") => Shape::MajoritiesRing,
            Some("racks") if !self.knows_cluster => return Some(PLACEHOLDER_SHAPE),
            Some("racks") => Shape::Racks(self.read_split_racks(path, racks.as_deref(), plan)?),
            Some(other) => {
                let help = suggest(other, &Shape::NAMES);
                self.error(&path_of("shape"), format!("unknown shape `{other}`"), help);
                return None;
            }
            None => {
                let help = format!("add shape = one of {}", Shape::NAMES.join(", "));
                self.error(path, "`shape` is missing", help);
                return None;
            }
        };
        if racks.is_some() && !matches!(shape, Shape::Racks(_)) {
            let message = "`racks` applies only to shape = \"racks\"";
            self.error(&path_of("racks"), message, "remove `racks`");
        }
        let nodes = node_names(&plan.target).len();
        if nodes < shape.nodes_min() {
            let (word, min) = (shape.as_str(), shape.nodes_min());
            let message =
                format!("the shape `{word}` needs at least {min} nodes, but there are {nodes}");
            self.error(
                &path_of("shape"),
                message,
                larger_cluster(plan, &format!("nodes = {min} or more")),
            );
        }
        Some(shape)
    }

    /// Reads the racks that a split separates: the fault's own, or by default the target's.
    fn read_split_racks(
        &mut self,
        path: &str,
        given: Option<&[Vec<String>]>,
        plan: &Plan,
    ) -> Option<Racks> {
        let Some(lists) = given.or(plan.target.racks.as_deref()) else {
            let help = "add racks = [[\"n1\"], [\"n2\", \"n3\"]], with every node in one rack";
            self.error(path, "`racks` is missing", help);
            return None;
        };
        let nodes = node_names(&plan.target);
        let has_other_ids = lists.iter().flatten().any(|node| !nodes.contains(node));
        if has_other_ids && plan.target.kind == TargetKind::External {
            let message = "a split by racks needs node ids from 1 to the number of nodes";
            self.error(path, message, "use `isolate` with on = \"rack\"");
            return None;
        }
        self.read_racks(&format!("{path}.racks"), lists, &nodes)
    }

    /// Checks that every node is in exactly one of at least two racks.
    pub(super) fn read_racks(
        &mut self,
        path: &str,
        lists: &[Vec<String>],
        nodes: &[String],
    ) -> Option<Racks> {
        let help = "use racks = [[\"n1\"], [\"n2\", \"n3\"]], with every node in one rack";
        let listed: BTreeSet<&String> = lists.iter().flatten().collect();
        if let Some(unknown) = listed.iter().find(|node| !nodes.contains(node)) {
            self.error(path, format!("there is no node `{unknown}`"), help);
            return None;
        }
        if let Some(missing) = nodes.iter().find(|node| !listed.contains(node)) {
            self.error(path, format!("`{missing}` is in no rack"), help);
            return None;
        }
        if lists.len() < 2 || lists.iter().any(Vec::is_empty) {
            self.error(path, "at least two racks are needed, and none may be empty", help);
            return None;
        }
        let racks = Racks::new(lists);
        if racks.is_none() {
            self.error(path, "a node is in two racks", help);
        }
        racks
    }

    /// Rejects splits that may damage more nodes than the limits allow. A split damages all nodes
    /// outside of the largest side, and the sides are drawn at random.
    pub(super) fn check_split_damage(&mut self, path: &str, shape: Shape, plan: &Plan) {
        // The size of an external cluster is known only after it was asked.
        if !self.knows_cluster {
            return;
        }
        let damages = shape.damages(node_names(&plan.target).len());
        let groups = [
            (plan.target.nodes as usize, "brokers"),
            (plan.controller_count() as usize, "controllers"),
        ];
        for (total, kind) in groups {
            let damaged = damages.min(total);
            let allowed = plan.limits.damaged.among(total);
            if damaged > allowed {
                let message = format!(
                    "`{}` may damage {damaged} of {total} {kind} at the same time, \
                     but the limit is {allowed}",
                    shape.as_str()
                );
                self.error(path, message, format!("allow it with [limits] damaged = {damaged}"));
                return;
            }
        }
    }
}

/// Whether the role selects a controller that is not a broker too.
pub(super) fn is_dedicated_controller(role: &Role, plan: &Plan) -> bool {
    match role {
        Role::Controller | Role::ControllerFollower => {
            plan.target.controllers != Controllers::Combined
        }
        Role::ControllerObserver => true,
        Role::Node(name) => name.starts_with(CONTROLLER_PREFIX),
        _ => false,
    }
}

/// The keys of a fault's parameters.
fn parameter_keys(fault: Fault) -> impl Iterator<Item = &'static str> {
    let has_peers = matches!(fault, Fault::Cut(_) | Fault::Flap { .. } | Fault::Link(_));
    let own = fault.parameters().into_iter().map(|(key, _)| key);
    has_peers.then_some("peers").into_iter().chain(own)
}

/// The names of all nodes of the cluster.
pub(super) fn node_names(target: &Target) -> Vec<String> {
    let brokers = (1..=target.nodes).map(|n| format!("n{n}"));
    brokers.chain((1..=target.dedicated_controllers()).map(|n| format!("c{n}"))).collect()
}
