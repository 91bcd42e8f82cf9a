//! Faults on nodes that only commands or HTTP requests reach.
//!
//! The fault and the node are in the environment of each command (`docs/reference/external.md`). No call waits for a command. What a
//! command prints or a server answers is the evidence, together with the [`silence`] of the broker. Faults that are still in effect are
//! healed when [`Hooks`] is dropped, however the run ends.

mod rhythm;
mod silence;

use super::{Context, Mechanism};
use crate::hook::{Invocation, RunningAction};
use crate::probe::{NOT_INJECTED, ProbeResult, RUNNING, nothing_to_undo};
use crate::undo::UndoLog;
use model::evidence;
use plan::Fault;
use plan::target::Peer;
use rhythm::Rhythm;
use silence::Silence;
use std::collections::BTreeMap;
use std::time::Duration;
use std::{io, mem};

/// How often a fault that is dropped checks whether its last command has ended.
const POLL_INTERVAL: Duration = Duration::from_millis(10);

/// A command that is started when its result is first needed.
#[derive(Debug, Default)]
enum Step {
    #[default]
    Idle,
    Running(RunningAction),
    Ended(Result<String, String>),
}

impl Step {
    /// The result of the command, if it has ended.
    fn result(&mut self) -> Option<&Result<String, String>> {
        if let Step::Running(command) = self
            && let Some(result) = command.poll()
        {
            *self = Step::Ended(result);
        }
        match self {
            Step::Ended(result) => Some(result),
            Step::Idle | Step::Running(_) => None,
        }
    }
}

#[derive(Debug)]
struct HookedFault {
    invocation: Invocation,
    /// The undo record.
    record: u64,
    inject: Step,
    /// The commands of a periodic fault after the first one.
    rhythm: Rhythm,
    heal: Step,
    probe: Step,
    /// `None`: the node may respond to clients during the fault.
    silence: Option<Silence>,
    /// What the probe command printed when it saw the fault in effect.
    effect: Option<String>,
    /// A probe has seen its end.
    is_over: bool,
}

impl HookedFault {
    fn start(&self, action: &str) -> io::Result<Step> {
        let command = self.invocation.command(action).ok_or(io::ErrorKind::Unsupported)?;
        RunningAction::start(&command).map(Step::Running)
    }

    /// The result of the probe command; without one, what the other command printed.
    fn probe(&mut self, action: &str, done: String) -> Result<String, String> {
        if self.invocation.command(action).is_none() {
            return Ok(done);
        }
        if let Some(result) = self.probe.result().cloned() {
            // The next call needs a new result.
            self.probe = Step::Idle;
            return result;
        }
        if matches!(self.probe, Step::Idle) {
            self.probe = self.start(action).map_err(|error| error.to_string())?;
        }
        Err(RUNNING.to_string())
    }

    /// The probe command and the request to the broker run at the same time, and each is repeated until it has seen the fault.
    fn probe_effect(&mut self) -> ProbeResult {
        let injected = self.inject.result().cloned().ok_or(RUNNING)??;
        let silence = self.silence.as_mut().map_or(Ok(Vec::new()), Silence::probe);
        let output = match self.effect.clone() {
            Some(output) => output,
            None => self.probe("probe-effect", injected)?,
        };
        self.effect = Some(output.clone());
        let said = evidence!("command_confirmed", "the command says: {output}", output = output,);
        Ok([vec![said], silence?].concat())
    }

    /// Whether a command that injects the fault runs. Healing at the same time could leave the fault in effect.
    fn is_injecting(&mut self) -> bool {
        let is_pulsing = self.rhythm.stop();
        self.inject.result().is_none() || is_pulsing
    }

    /// Heals the fault unless that was done before, and waits for the result.
    fn finish(mut self) -> Result<(), String> {
        if let Step::Running(injecting) = mem::take(&mut self.inject) {
            let _ = injecting.wait();
        }
        while self.rhythm.stop() {
            std::thread::park_timeout(POLL_INTERVAL);
        }
        let healing = match mem::take(&mut self.heal) {
            Step::Ended(Ok(_)) => return Err("no probe has seen its end".to_string()),
            Step::Running(healing) => healing,
            Step::Idle | Step::Ended(Err(_)) => {
                let heal = self.invocation.command("heal").ok_or("it cannot be healed")?;
                RunningAction::start(&heal).map_err(|error| error.to_string())?
            }
        };
        healing.wait().map(drop)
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
    /// The run may have failed, or has stopped waiting. All faults are healed at the same time. Those that cannot be healed stay in the undo
    /// records.
    fn drop(&mut self) {
        let left = mem::take(&mut self.faults).into_iter().filter(|(_, hooked)| !hooked.is_over);
        let undo = &self.undo;
        std::thread::scope(|scope| {
            for ((fault_id, node), hooked) in left {
                let heal = move || {
                    let record = hooked.record;
                    match hooked.finish() {
                        Ok(()) => drop(undo.undone(record)),
                        Err(why) => {
                            tracing::warn!(fault_id, %node, "the fault may still be in effect: {why}");
                        }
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
        let silence =
            target.broker.as_deref().and_then(|broker| Silence::expected(fault, peers, broker));
        let invocation = Invocation::new(target, node, fault, peers, &unique);
        let heal = invocation.command("heal").ok_or(io::ErrorKind::Unsupported)?;
        let record = self.undo.injecting(node, heal)?;
        let mut hooked = HookedFault {
            invocation,
            record,
            inject: Step::Idle,
            rhythm: Rhythm::default(),
            heal: Step::Idle,
            probe: Step::Idle,
            silence,
            effect: None,
            is_over: false,
        };
        hooked.inject = hooked.start("inject")?;
        self.faults.insert((fault_id, node.to_string()), hooked);
        Ok(())
    }

    fn probe_effect(
        &mut self,
        fault_id: u32,
        node: &str,
        _context: &mut Context<'_>,
    ) -> ProbeResult {
        self.find(fault_id, node).ok_or(NOT_INJECTED)?.probe_effect()
    }

    fn pulse(
        &mut self,
        fault_id: u32,
        node: &str,
        on: bool,
        _context: &mut Context<'_>,
    ) -> io::Result<()> {
        let Some(hooked) = self.find(fault_id, node) else { return Ok(()) };
        let command = hooked.invocation.command(if on { "inject" } else { "heal" });
        hooked.rhythm.run(command.ok_or(io::ErrorKind::Unsupported)?)
    }

    fn heal(&mut self, fault_id: u32, node: &str, _context: &mut Context<'_>) -> io::Result<()> {
        let Some(hooked) = self.find(fault_id, node) else { return Ok(()) };
        if hooked.is_injecting() {
            return Err(io::Error::other("the command that injects the fault still runs"));
        }
        if let Some(Ok(_)) = hooked.heal.result() {
            return Ok(());
        }
        if !matches!(hooked.heal, Step::Running(_)) {
            hooked.probe = Step::Idle;
            hooked.heal = hooked.start("heal")?;
        }
        Ok(())
    }

    fn probe_cleared(
        &mut self,
        fault_id: u32,
        node: &str,
        _context: &mut Context<'_>,
    ) -> ProbeResult {
        let Some(hooked) = self.find(fault_id, node) else { return Ok(vec![nothing_to_undo()]) };
        let healed = hooked.heal.result().cloned();
        let printed = match healed {
            None => return Err(RUNNING.to_string()),
            Some(Err(why)) => {
                hooked.heal = hooked.start("heal").map_err(|error| format!("{why}; {error}"))?;
                return Err(format!("{why}; it is repeated"));
            }
            Some(Ok(printed)) => printed,
        };
        let output = hooked.probe("probe-cleared", printed)?;
        hooked.is_over = true;
        let record = hooked.record;
        // If this fails, the fault is healed again after the run, which does no harm.
        let _ = self.undo.undone(record);
        Ok(vec![evidence!("command_cleared", "the command says: {output}", output = output,)])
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
#[cfg(test)]
mod ssh_tests;
#[cfg(test)]
mod tests;
#[cfg(all(test, target_os = "linux"))]
mod unit_tests;
