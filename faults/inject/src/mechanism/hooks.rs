//! Faults on nodes that only commands or HTTP requests reach.
//!
//! The fault and the node are in the environment of each command (`docs/reference/external.md`). No
//! call waits for a command. The success of a command proves nothing: the [`ClusterProbe`] confirms
//! the fault and the recovery, together with the probe on the host if there is one. Faults that are
//! still in effect are healed when [`Hooks`] is dropped, however the run ends.

mod rhythm;

use super::{Context, Mechanism};
use crate::hook::{Attempt, HealActions, Healing, Invocation, Repeated, RunningAction};
use crate::nodes::cluster_probe::{ClusterProbe, Effect, FaultOnNode, Recovery};
use crate::probe::{NOT_INJECTED, ProbeResult, RUNNING, nothing_to_undo};
use crate::undo::UndoLog;
use model::evidence;
use model::evidence::EvidenceItem;
use plan::Fault;
use plan::fault::ProcessEffect;
use plan::target::Peer;
use rhythm::Rhythm;
use std::collections::BTreeMap;
use std::time::Duration;
use std::{io, mem};

/// How often a fault that is dropped checks whether its last command has ended.
const POLL_INTERVAL: Duration = Duration::from_millis(10);

#[derive(Debug)]
struct HookedFault {
    on: FaultOnNode,
    fault: Fault,
    invocation: Invocation,
    /// The undo record, until the fault is undone.
    record: Option<u64>,
    inject: Attempt,
    is_withdrawn: bool,
    /// The commands of a periodic fault after the first one.
    rhythm: Rhythm,
    effect_probe: Option<Repeated>,
    /// What the probe on the host printed when it saw the fault in effect.
    effect: Option<String>,
    heal: HealActions,
    healing: Option<Healing>,
    /// The evidence of its end; empty before that.
    cleared: Vec<EvidenceItem>,
}

impl HookedFault {
    fn probe_effect(&mut self, cluster: Option<&mut dyn ClusterProbe>) -> ProbeResult {
        let injected = self.inject.result().ok_or(RUNNING)?.0?;
        let output = match (self.effect.clone(), &mut self.effect_probe) {
            (Some(output), _) => output,
            (None, Some(probe)) => {
                probe.latest().ok_or(RUNNING)?.map_err(|why| format!("the probe failed: {why}"))?
            }
            (None, None) => injected,
        };
        self.effect = Some(output.clone());
        let mut evidence =
            vec![evidence!("command_confirmed", "the command says: {output}", output = output,)];
        match cluster.map(|cluster| cluster.effect(self.on)) {
            None => {}
            Some(Effect::Seen(seen)) => evidence.extend(seen),
            Some(Effect::Missing(why)) => {
                return Err(format!(
                    "the command succeeded, but {why}; check what its entry in [[target.node]] \
                     does to this node"
                ));
            }
            Some(Effect::Invisible) if self.effect_probe.is_none() => {
                return Err("the Kafka protocol cannot show its effect here; add `probe` to \
                            [[target.node]]"
                    .into());
            }
            Some(Effect::Invisible) => evidence.push(evidence!(
                "effect_invisible",
                "the Kafka protocol cannot show the effect, so only the probe on the host confirms \
                 it"
            )),
        }
        Ok(evidence)
    }

    fn probe_cleared(&mut self, recovery: Option<Recovery>, undo: &UndoLog) -> ProbeResult {
        let healing = self.healing.as_mut().ok_or(RUNNING)?;
        let responds = match recovery {
            Some(Recovery::Down) => Some(false),
            // Only these faults are over on the host if the node responds.
            Some(_) if self.fault.process() != ProcessEffect::Runs => Some(true),
            _ => None,
        };
        let output = healing.poll(responds)?;
        let mut evidence =
            vec![evidence!("command_cleared", "the command says: {output}", output = output,)];
        // On the host, a restart by others looks like a start that has failed.
        let was_restarted = matches!(recovery, Some(Recovery::CompleteAfterRestart(_)));
        if !was_restarted && let attempts @ 2.. = healing.attempts() {
            evidence.push(evidence!(
                "heal_repeated",
                "healing took {attempts} attempts",
                attempts = attempts
            ));
        }
        match recovery {
            None => {}
            Some(Recovery::Complete(seen) | Recovery::CompleteAfterRestart(seen)) => {
                evidence.extend(seen);
            }
            Some(Recovery::Down) => return Err("the node does not respond".to_string()),
            Some(Recovery::CatchingUp(why)) => return Err(why),
        }
        // If this fails, `doctor --clean` heals the fault again.
        let _ = self.record.take().map(|record| undo.undone(record));
        Ok(evidence)
    }

    /// Returns whether all commands that inject the fault have ended. Healing before that could
    /// leave the fault in effect.
    fn stop_injecting(&mut self) -> bool {
        let is_pulsing = self.rhythm.stop();
        let has_ended = self.inject.result().is_some();
        if !has_ended && !mem::replace(&mut self.is_withdrawn, true) {
            // If this fails or is too late, the fault is healed as usual.
            let _ = self.invocation.withdrawal().as_ref().map(RunningAction::start);
        }
        has_ended && !is_pulsing
    }

    /// Heals the fault unless the run has tried that, and waits for the result.
    fn finish(mut self) -> Result<(), String> {
        while !self.stop_injecting() {
            std::thread::park_timeout(POLL_INTERVAL);
        }
        match self.healing {
            Some(mut healing) => healing.wait().and(Err("no probe has seen its end".to_string())),
            None => Healing::start(self.heal).finish().map(drop),
        }
    }
}

/// The faults that commands have injected, by id and node.
#[derive(Debug)]
pub(crate) struct Hooks {
    faults: BTreeMap<(u32, String), HookedFault>,
    undo: UndoLog,
}

impl Hooks {
    pub fn new(undo: UndoLog) -> Hooks {
        Hooks { faults: BTreeMap::new(), undo }
    }

    fn find(&mut self, fault_id: u32, node: &str) -> Option<&mut HookedFault> {
        self.faults.get_mut(&(fault_id, node.to_string()))
    }
}

impl Drop for Hooks {
    /// The run may have failed, or has stopped waiting. All faults are healed at the same time.
    /// Those that cannot be healed stay in the undo records.
    fn drop(&mut self) {
        let left = mem::take(&mut self.faults);
        let undo = &self.undo;
        std::thread::scope(|scope| {
            for ((fault_id, node), hooked) in left {
                let Some(record) = hooked.record else { continue };
                let heal = move || match hooked.finish() {
                    Ok(()) => drop(undo.undone(record)),
                    Err(why) => {
                        tracing::warn!(fault_id, %node, "the fault may still be in effect: {why}");
                    }
                };
                // Without a thread, the record stays.
                let _ = std::thread::Builder::new().name("heal".into()).spawn_scoped(scope, heal);
            }
        });
    }
}

impl Mechanism for Hooks {
    fn inject(
        &mut self,
        fault_id: u32,
        node: &str,
        fault: Fault,
        peers: &[Peer],
        context: &mut Context<'_>,
    ) -> io::Result<()> {
        let not_listed = || io::Error::other("highwater reaches this node itself");
        let target = context.nodes.hook(node).ok_or_else(not_listed)??;
        // Other runs may use the same host.
        let unique = format!("{}_{fault_id}_{}", std::process::id(), target.id);
        let on = FaultOnNode { fault_id, node_id: target.id };
        let is_idempotent = !target.has_own_actions();
        let broker = target.broker.clone().filter(|_| fault.resource().can_stop_nodes());
        let invocation = Invocation::new(target, node, fault, peers, &unique);
        let required = |action| invocation.command(action).ok_or(io::ErrorKind::Unsupported);
        let (inject, probe) = (required("inject")?, invocation.command("probe-cleared"));
        let heal = HealActions { heal: required("heal")?, probe, is_idempotent, broker };
        let record = Some(self.undo.injecting(node, heal.clone())?);
        if let Some(cluster) = context.nodes.cluster_probe() {
            cluster.injecting(on, fault, peers);
        }
        let hooked = HookedFault {
            on,
            fault,
            record,
            inject: Attempt::from_start(RunningAction::start(&inject)),
            is_withdrawn: false,
            rhythm: Rhythm::default(),
            effect_probe: invocation.command("probe-effect").map(Repeated::new),
            effect: None,
            heal,
            healing: None,
            cleared: Vec::new(),
            invocation,
        };
        self.faults.insert((fault_id, node.to_string()), hooked);
        Ok(())
    }

    fn probe_effect(
        &mut self,
        fault_id: u32,
        node: &str,
        context: &mut Context<'_>,
    ) -> ProbeResult {
        self.find(fault_id, node).ok_or(NOT_INJECTED)?.probe_effect(context.nodes.cluster_probe())
    }

    fn pulse(
        &mut self,
        fault_id: u32,
        node: &str,
        on: bool,
        context: &mut Context<'_>,
    ) -> io::Result<()> {
        let Some(hooked) = self.find(fault_id, node) else { return Ok(()) };
        let command = hooked.invocation.command(if on { "inject" } else { "heal" });
        if let Some((why, cluster)) = hooked.rhythm.take_error().zip(context.nodes.cluster_probe())
        {
            cluster.refute(hooked.on, format!("`inject` failed in a later pulse: {why}"));
        }
        // A crash loop may find no process to kill.
        let must_succeed = on && !matches!(hooked.fault, Fault::CrashLoop { .. });
        hooked.rhythm.run(command.ok_or(io::ErrorKind::Unsupported)?, must_succeed)
    }

    fn heal(&mut self, fault_id: u32, node: &str, context: &mut Context<'_>) -> io::Result<()> {
        let Some(hooked) = self.find(fault_id, node) else { return Ok(()) };
        if !hooked.stop_injecting() {
            return Err(io::Error::other("the command that injects the fault still runs"));
        }
        if hooked.healing.is_none() {
            if let Some(cluster) = context.nodes.cluster_probe() {
                cluster.healing(hooked.on);
            }
            hooked.healing = Some(Healing::start(hooked.heal.clone()));
        }
        Ok(())
    }

    fn probe_cleared(
        &mut self,
        fault_id: u32,
        node: &str,
        context: &mut Context<'_>,
    ) -> ProbeResult {
        let undo = self.undo.clone();
        let Some(hooked) = self.find(fault_id, node) else { return Ok(vec![nothing_to_undo()]) };
        if hooked.cleared.is_empty() {
            let mut cluster = context.nodes.cluster_probe();
            let recovery = cluster.as_mut().map(|cluster| cluster.recovery(hooked.on));
            hooked.cleared = hooked.probe_cleared(recovery, &undo)?;
            if let Some(cluster) = cluster {
                cluster.cleared(hooked.on);
            }
        }
        Ok(hooked.cleared.clone())
    }
}

#[cfg(test)]
mod container_tests;
#[cfg(test)]
mod http_tests;
#[cfg(test)]
mod login_tests;
#[cfg(test)]
mod pod_tests;
#[cfg(all(test, target_os = "linux"))]
mod script_tests;
#[cfg(test)]
mod ssh_tests;
#[cfg(test)]
mod tests;
