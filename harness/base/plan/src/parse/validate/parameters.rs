//! Builds a [`Fault`] from the keys of a plan: its parameters, its target and its peers.

use super::Validator;
use super::external::larger_cluster;
use super::readers::Row;
use crate::fault::shape::{Racks, Shape};
use crate::fault::voter::VoterFault;
use crate::fault::{Cut, Fault, FaultName, Resource};
use crate::parse::raw::RawParameters;
use crate::plan::*;
use crate::problem::{did_you_mean, suggest};
use model::fault::Role;
use std::collections::BTreeSet;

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
        if self.is_of_workers() && !self.applies_to_workers(path, name) {
            return None;
        }
        let mut peers = match name {
            FaultName::Cut | FaultName::Flap | FaultName::Isolate if self.is_of_workers() => {
                self.worker_peers(path, raw)
            }
            FaultName::Cut | FaultName::Flap => self.peers(path, raw, plan),
            _ => None,
        };
        let fault = match self.read_row(path, name, raw, plan)? {
            Row::Complete(fault) => fault,
            Row::Cut => Fault::Cut(Cut {
                direction: raw.direction.take().unwrap_or_default(),
                how: raw.how.take().unwrap_or_default(),
                connections: raw.connections.take().unwrap_or_default(),
            }),
            Row::Link => {
                let (link, other_side) = self.link(path, name, raw, plan)?;
                peers = Some(other_side);
                Fault::Link(link)
            }
            Row::Clock => Fault::Clock(self.clock_fault(path, name, raw)?),
            Row::Topic => Fault::Topic(self.topic_fault(path, name, raw, plan)?),
            Row::Store => Fault::Store(self.store_fault(path, name, raw, plan)),
            Row::Voter if name == FaultName::AddVoter => Fault::Voter(VoterFault::Add),
            Row::Voter => Fault::Voter(VoterFault::Remove),
            Row::Client => Fault::Client(self.client_fault(path, name, raw, plan)?),
        };
        assert_eq!(fault.name(), name, "the family of a fault must read it");
        if let Some(stray) = raw.stray() {
            let keys: Vec<&str> = parameter_keys(fault).collect();
            let help = match keys.is_empty() {
                true => format!("remove `{stray}`"),
                false => format!("use only {}", keys.join(", ")),
            };
            self.error(
                &format!("{path}.{stray}"),
                format!("`{stray}` is not a parameter of `{name}`"),
                help,
            );
        }
        let on = self.target_role(path, fault, on, plan)?;
        let is_on_controllers = fault.held_api().is_some_and(|api| api.is_of_controllers());
        if fault.resource() == Resource::Links && !is_on_controllers {
            self.has_links(&format!("{path}.on"), &on, plan);
        }
        if fault.resource() == Resource::Clock {
            self.reports_time(&format!("{path}.on"), &on, plan);
        }
        if matches!(fault, Fault::Client(_)) {
            self.has_clients(&format!("{path}.on"), &on, plan);
        }
        (self.problems.len() == before).then_some(ResolvedFault { fault, on, peers })
    }

    /// The target of the fault.
    fn target_role(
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
            (Fault::Topic(fault), on) => self.topic_target(path, fault, on),
            (Fault::Store(fault), on) => Some(self.store_target(path, fault, on)),
            (Fault::Voter(fault), on) => self.voter_target(path, fault, on, plan),
            (Fault::Client(fault), on) if fault.targets_clients() => {
                self.client_target(path, fault, on, plan)
            }
            (_, Some(on)) => self.role(&format!("{path}.on"), on, plan),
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
    pub(super) fn role_among(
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

    fn peers(&mut self, path: &str, raw: &mut RawParameters, plan: &Plan) -> Option<Peers> {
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
        let known = ROLES.iter().any(|(role, _, _)| *role == text);
        if !known && let Some(meant) = did_you_mean(&text, words) {
            let message = format!("unknown peers `{text}`");
            self.error(&format!("{path}.peers"), message, format!("did you mean `{meant}`?"));
            return None;
        }
        self.role(&format!("{path}.peers"), &text, plan).map(Peers::Role)
    }

    pub(super) fn shape(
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
            Some("racks") => {
                let help = "add racks = [[\"n1\"], [\"n2\", \"n3\"]], with every node in one rack";
                match (&racks, &plan.target.racks) {
                    // The plan is checked again with the nodes and racks of its cluster.
                    _ if !self.knows_cluster => return Some(Shape::Halves),
                    (Some(lists), _) | (None, Some(lists)) => {
                        let nodes = node_names(&plan.target);
                        let has_other_ids =
                            lists.iter().flatten().any(|node| !nodes.contains(node));
                        if has_other_ids && plan.target.kind == crate::TargetKind::External {
                            let message =
                                "a split by racks needs node ids from 1 to the number of nodes";
                            self.error(path, message, "use `isolate` with on = \"rack\"");
                            return None;
                        }
                        Shape::Racks(self.racks(&path_of("racks"), lists, &nodes)?)
                    }
                    (None, None) => {
                        self.error(path, "`racks` is missing", help);
                        return None;
                    }
                }
            }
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

    /// Checks that every node is in exactly one of at least two racks.
    pub(super) fn racks(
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
    pub(super) fn split_within_limits(&mut self, path: &str, shape: Shape, plan: &Plan) {
        // The size of an external cluster is known only after it was asked.
        if !self.knows_cluster {
            return;
        }
        let damages = shape.damages(node_names(&plan.target).len());
        let groups = [
            (plan.target.nodes as usize, "brokers"),
            (plan.controller_count() as usize, "controllers"),
        ];
        for (among, what) in groups {
            let hit = damages.min(among);
            let allowed = plan.limits.damaged.among(among);
            if hit > allowed {
                let message = format!(
                    "`{}` may damage {hit} of {among} {what} at the same time, \
                     but the limit is {allowed}",
                    shape.as_str()
                );
                self.error(path, message, format!("allow it with [limits] damaged = {hit}"));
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
        Role::Node(name) => name.starts_with('c'),
        _ => false,
    }
}

/// The keys of a fault's parameters.
fn parameter_keys(fault: Fault) -> impl Iterator<Item = &'static str> {
    let named = matches!(fault, Fault::Cut(_) | Fault::Flap { .. } | Fault::Link(_));
    let own = fault.parameters().into_iter().map(|(key, _)| key);
    named.then_some("peers").into_iter().chain(own)
}

/// The names of all nodes of the cluster.
pub(super) fn node_names(target: &Target) -> Vec<String> {
    let brokers = (1..=target.nodes).map(|n| format!("n{n}"));
    brokers.chain((1..=target.dedicated_controllers()).map(|n| format!("c{n}"))).collect()
}
