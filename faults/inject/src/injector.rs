//! Carries out the nemesis' actions, and responds to each with an event.
//!
//! Guarantees: [`Event::Done`] means that the fault was injected or healed; [`Event::Confirmed`]
//! and [`Event::Cleared`] mean that a probe measured its effect, or its end, with the measurement
//! as evidence. No call waits: a probe that cannot tell yet responds with the reason, and the
//! nemesis asks again.

use crate::mechanism::{
    Context, Hooks, Mechanism, Mechanisms, PermanentChange, ProxyCuts, Refuted,
};
use crate::nodes::Nodes;
use crate::probe::{NO_FILE, NOT_INJECTED, ProbeResult, RUNNING, nothing_to_undo};
use crate::undo::UndoLog;
use plan::fault::{Fault, Resource};
use plan::target::{Action, Event, Expect};
use std::collections::BTreeMap;
use std::io;

/// Injects, probes and heals the faults of one cluster, each with its mechanism.
#[derive(Debug)]
pub struct Injector {
    /// By fault id. The fault determines its mechanism.
    faults: BTreeMap<u32, Fault>,
    mechanisms: Mechanisms,
    /// For nodes that only the user's commands reach.
    hooks: Hooks,
    /// For nodes without network namespaces.
    proxy_cuts: ProxyCuts,
}

impl Injector {
    /// `seed`: of the random choices of faults on disks and files.
    pub fn new(undo: UndoLog, seed: u64) -> Injector {
        let hooks = Hooks::new(undo.clone());
        Injector {
            faults: BTreeMap::new(),
            mechanisms: Mechanisms::new(undo, seed),
            hooks,
            proxy_cuts: ProxyCuts::default(),
        }
    }

    fn mechanism(&mut self, fault: Fault, node: &str, nodes: &dyn Nodes) -> &mut dyn Mechanism {
        match fault.resource() {
            Resource::Topic | Resource::Quorum | Resource::Clients => {
                self.mechanisms.for_fault(fault)
            }
            _ if nodes.hook(node).is_some() => &mut self.hooks,
            Resource::Network if nodes.network().is_none() && nodes.proxies().is_some() => {
                &mut self.proxy_cuts
            }
            _ => self.mechanisms.for_fault(fault),
        }
    }

    /// Carries out the action without waiting. A failure is an event too.
    pub fn act(&mut self, action: &Action, nodes: &mut dyn Nodes) -> Event {
        let (Action::Inject { node, .. }
        | Action::Pulse { node, .. }
        | Action::Heal { node, .. }
        | Action::Probe { node, .. }) = action;
        let kept_down_by = self.mechanisms.processes.kept_down_by(node);
        let context = &mut Context { nodes, kept_down_by };
        match action {
            Action::Inject { fault_id, node, fault, peers } => {
                self.faults.insert(*fault_id, *fault);
                if fault.resource().can_stop_nodes() {
                    self.mechanisms.disk_faults.hand_over(node);
                }
                let mechanism = self.mechanism(*fault, node, context.nodes);
                let result = mechanism.inject(*fault_id, node, *fault, peers, context);
                tracing::info!(
                    fault_id,
                    %node,
                    fault = fault.as_str(),
                    ok = result.is_ok(),
                    "inject"
                );
                answer(*fault_id, node, result)
            }
            Action::Pulse { fault_id, node, on } => {
                let result = match self.fault(*fault_id) {
                    None => Ok(()),
                    Some(fault) => {
                        let mechanism = self.mechanism(fault, node, context.nodes);
                        mechanism.pulse(*fault_id, node, *on, context)
                    }
                };
                tracing::debug!(fault_id, %node, on, ok = result.is_ok(), "pulse");
                answer(*fault_id, node, result)
            }
            Action::Heal { fault_id, node } => {
                let result = match self.fault(*fault_id) {
                    None => Ok(()),
                    Some(fault) => {
                        let mechanism = self.mechanism(fault, node, context.nodes);
                        mechanism.heal(*fault_id, node, context)
                    }
                };
                let error = result.as_ref().err().map(tracing::field::display);
                tracing::info!(fault_id, %node, ok = result.is_ok(), error, "heal");
                answer(*fault_id, node, result)
            }
            Action::Probe { fault_id, node, expect } => {
                let (fault_id, node) = (*fault_id, node.clone());
                let probed = self.probe(fault_id, &node, *expect, context);
                match (expect, probed) {
                    (Expect::InEffect, Ok(evidence)) => {
                        Event::Confirmed { fault_id, node, evidence }
                    }
                    // The time limits of the nemesis are for probes on this machine; a command has
                    // its own.
                    (_, Err(reason)) if reason == RUNNING => Event::Probing { fault_id, node },
                    (Expect::InEffect, Err(reason)) if reason.ends_with(NO_FILE) => {
                        Event::NothingToActOn { fault_id, node, reason }
                    }
                    (Expect::InEffect, Err(reason)) => {
                        Event::NotConfirmed { fault_id, node, reason }
                    }
                    (Expect::Over, Ok(evidence)) => Event::Cleared { fault_id, node, evidence },
                    (Expect::Over, Err(reason)) => Event::NotCleared { fault_id, node, reason },
                }
            }
        }
    }

    fn probe(
        &mut self,
        fault_id: u32,
        node: &str,
        expect: Expect,
        context: &mut Context<'_>,
    ) -> ProbeResult {
        match (self.fault(fault_id), expect) {
            (None, Expect::InEffect) => Err(NOT_INJECTED.to_string()),
            (None, Expect::Over) => Ok(vec![nothing_to_undo()]),
            (Some(fault), Expect::InEffect) => {
                self.mechanism(fault, node, context.nodes).probe_effect(fault_id, node, context)
            }
            (Some(fault), Expect::Over) => {
                self.mechanism(fault, node, context.nodes).probe_cleared(fault_id, node, context)
            }
        }
    }

    /// A node has exited while no fault that may end it was in effect. If a disk fault that was
    /// healed a short time ago explains the exit, the node is started again, as it would have been
    /// when that fault was healed. Returns whether it was started.
    pub fn restart_after_late_exit(&mut self, node: &str, nodes: &mut dyn Nodes) -> bool {
        let Some(fault_id) = self.mechanisms.disk_faults.explains_exit(node) else { return false };
        let started = nodes.start(node);
        let error = started.as_ref().err().map(tracing::field::display);
        tracing::info!(
            fault_id,
            %node,
            error,
            "exited because of a fault that was already healed; starting it again"
        );
        started.is_ok()
    }

    /// A node may still exit because of a fault that was just healed
    /// ([`Injector::restart_after_late_exit`]): the run should wait.
    pub fn expects_late_exits(&self) -> bool {
        self.mechanisms.disk_faults.expects_exits()
    }

    /// The fault with this id, also after healing; `None`: its injection was never attempted.
    pub fn fault(&self, fault_id: u32) -> Option<Fault> {
        self.faults.get(&fault_id).copied()
    }

    /// What a fault changed on the topic, or on a partition of it, that healing does not restore.
    pub fn permanent_change(&self, fault_id: u32, target: &str) -> Option<PermanentChange> {
        self.mechanisms.topic.permanent_change(fault_id, target)
    }
}

fn answer(fault_id: u32, node: &str, result: io::Result<()>) -> Event {
    let node = node.to_string();
    match result {
        Ok(()) => Event::Done { fault_id, node },
        Err(error) => match error.downcast() {
            Ok(Refuted(reason)) => Event::Refuted { fault_id, node, reason },
            Err(error) => Event::Failed { fault_id, node, error: error.to_string() },
        },
    }
}

#[cfg(test)]
mod disk_tests;
#[cfg(test)]
mod limit_tests;
#[cfg(test)]
pub(crate) mod tests;
