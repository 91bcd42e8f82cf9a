//! Faults on a node's process: kill, terminate, upgrade, stall, stutter and crash loop; and those
//! that also change its data while no process runs: wipe, power loss, damaged files, an old
//! snapshot.
//!
//! The undo record of a stopped process is on disk before the process is stopped. A process that
//! was killed, or exited during the fault, is started again when the fault is healed, and only
//! after the old process has exited.

mod data_dir;
pub(crate) mod file_damage;

use super::restart::running_process;
use super::{Context, Mechanism, seed_of, still_running};
use crate::nodes::Nodes;
use crate::probe::{NOT_INJECTED, ProbeResult, milliseconds, nothing_to_undo, process};
use crate::process::{CpuTimes, Process, State};
use crate::undo::UndoLog;
use data_dir::delete_data;
use file_damage::Snapshot;
use model::evidence;
use model::evidence::{Count, EvidenceItem};
use plan::Fault;
use plan::fault::ProcessEffect;
use plan::target::Peer;
use running_time::Instant;
use std::collections::BTreeMap;
use std::io;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

/// One fault on one node's process.
#[derive(Debug)]
struct ProcessFault {
    fault: Fault,
    /// The process that was signalled last.
    process: Process,
    injected: Instant,
    /// The undo record of a stopped process.
    undo: Option<u64>,
    /// Later pulses have no effect.
    healed: bool,
    /// CPU time used when a stopped process was continued.
    cpu_at_heal: Option<CpuTimes>,
    /// Stutter: how often the kernel reported the process as stopped.
    stops: u32,
    /// Crash loop: how often the process was killed, and how often it exited before that.
    kills: u32,
    exits: u32,
    /// Crash loop: the process was started again and not killed since.
    restarted: bool,
    /// Wipe: the deleted data.
    wiped: Option<EvidenceItem>,
    /// Wipe: the emptied directory was formatted.
    formatted: bool,
    /// Power loss: the time of the cut.
    power_cut: Option<EvidenceItem>,
    /// What healing restored or changed.
    restored: Option<Vec<EvidenceItem>>,
    /// The process was still running after the grace period, and was killed.
    grace_exceeded: bool,
    /// The damage to the node's files.
    damage: Option<Vec<EvidenceItem>>,
    /// Old snapshot: the copy, until it is restored, and its size.
    snapshot: Option<Snapshot>,
    copied: Option<EvidenceItem>,
}

/// How long one attempt to heal waits for a killed process to exit.
const EXIT_TIMEOUT: Duration = Duration::from_millis(500);

#[derive(Debug)]
pub(crate) struct Processes {
    undo: UndoLog,
    seed: u64,
    faults: BTreeMap<(u32, String), ProcessFault>,
}

impl Mechanism for Processes {
    fn inject(
        &mut self,
        fault_id: u32,
        node: &str,
        fault: Fault,
        _peers: &[Peer],
        context: &mut Context<'_>,
    ) -> io::Result<()> {
        let nodes = &mut *context.nodes;
        let running = running_process(node, nodes).filter(Process::is_alive);
        let process = running.ok_or_else(|| io::Error::other("it was not running"))?;
        let undo = match is_stopping(fault) {
            // `Nodes` keeps the undo record of a process that is killed and started again.
            false => None,
            true => Some(self.undo.stopping(&process)?),
        };
        let done = ProcessFault {
            fault,
            process: process.clone(),
            injected: Instant::now(),
            undo,
            healed: false,
            cpu_at_heal: None,
            stops: 0,
            kills: 1,
            exits: 0,
            restarted: false,
            wiped: None,
            formatted: false,
            power_cut: None,
            restored: None,
            grace_exceeded: false,
            damage: None,
            snapshot: None,
            copied: None,
        };
        let done = self.faults.entry((fault_id, node.to_string())).insert_entry(done).into_mut();
        match fault {
            Fault::PowerLoss => {
                // The disk first: otherwise it would keep writes that the process makes before it
                // exits.
                let disk = nodes.require_disk(node)?;
                disk.cut()?;
                let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
                done.power_cut = Some(evidence!(
                    "power_cut",
                    "the power of its disk was cut at {unix_time_ms:.3} ms Unix time",
                    unix_time_ms = milliseconds(now),
                ));
                process.kill()
            }
            Fault::Terminate { .. } | Fault::Upgrade { .. } => process.terminate(),
            Fault::OldSnapshot => {
                // The process is stopped while its data is copied, so that the copy is consistent.
                let record = self.undo.stopping(&process)?;
                process.stop()?;
                let taken = Snapshot::take(fault_id, &nodes.data_dir(node));
                process.resume()?;
                self.undo.undone(record)?;
                let (snapshot, copied) = taken?;
                (done.snapshot, done.copied) = (Some(snapshot), Some(copied));
                Ok(())
            }
            fault if is_stopping(fault) => process.stop(),
            _ => process.kill(),
        }
    }

    fn pulse(
        &mut self,
        fault_id: u32,
        node: &str,
        on: bool,
        context: &mut Context<'_>,
    ) -> io::Result<()> {
        let done = self.faults.get_mut(&(fault_id, node.to_string()));
        let Some(done) = done.filter(|done| !done.healed) else { return Ok(()) };
        if matches!(done.fault, Fault::CrashLoop { .. }) {
            return done.pulse_crash_loop(node, on, context.nodes);
        }
        let state = done.process.state();
        if matches!(state, State::Gone | State::Zombie) {
            return Err(io::Error::other(format!("pid {} has exited", done.process.pid)));
        }
        if on {
            return done.process.stop();
        }
        done.stops += u32::from(matches!(state, State::Stopped { .. }));
        done.process.resume()
    }

    fn heal(&mut self, fault_id: u32, node: &str, context: &mut Context<'_>) -> io::Result<()> {
        let nodes = &mut *context.nodes;
        let done = self.faults.get_mut(&(fault_id, node.to_string()));
        let Some(done) = done else { return Ok(()) };
        done.healed = true;
        if is_stopping(done.fault) {
            done.stops += u32::from(matches!(done.process.state(), State::Stopped { .. }));
            if done.cpu_at_heal.is_none() {
                done.cpu_at_heal = done.process.cpu_times();
            }
            done.process.resume()?;
            if let Some(undo) = done.undo.take() {
                self.undo.undone(undo)?;
            }
            if done.process.is_alive() {
                return Ok(());
            }
        }
        done.kill_after_grace()?;
        if done.fault == Fault::OldSnapshot {
            done.restore_snapshot(node, nodes)?;
            if done.restored.is_none() {
                // No copy was made, and so the process was not killed.
                return Ok(());
            }
        }
        // The fault killed the process, or it exited by itself since.
        let started = running_process(node, nodes);
        if done.fault == Fault::PowerLoss && !done.process.is_alive() {
            if !nodes.require_disk(node)?.has_power() {
                // The FUSE file system has files open on the disk as it was before the power loss.
                if let Some(fuse) = nodes.fuse(node) {
                    fuse.unmount();
                }
                done.restored = Some(vec![nodes.require_disk(node)?.restore()?]);
            }
            if let Some(fuse) = nodes.fuse(node) {
                fuse.mount()?;
            }
        }
        if matches!(done.fault, Fault::Upgrade { .. }) && !done.process.is_alive() {
            let version = nodes.upgrade(node)?;
            let changed =
                evidence!("version_changed", "its version is {version}", version = version);
            done.restored = Some(vec![changed]);
        }
        match started.filter(|now| *now != done.process && now.is_alive()) {
            Some(_) => Ok(()),
            None if done.process.is_alive() => Err(still_running(&done.process)),
            None => nodes.start(node).map(|_| ()),
        }
    }

    fn probe_effect(
        &mut self,
        fault_id: u32,
        node: &str,
        context: &mut Context<'_>,
    ) -> ProbeResult {
        let seed = seed_of(self.seed, fault_id, node);
        let done = self.faults.get_mut(&(fault_id, node.to_string())).ok_or(NOT_INJECTED)?;
        let state = done.process.state();
        let seen = process(done.process.pid, &state);
        if done.fault == Fault::OldSnapshot {
            return done.copied.clone().map(|copied| vec![copied]).ok_or("no copy was made".into());
        }
        match (is_stopping(done.fault), state) {
            (true, State::Stopped { .. }) => Ok(vec![seen]),
            (false, State::Zombie | State::Gone) => {
                Ok([vec![seen], done.after_exit(seed, node, context.nodes)?].concat())
            }
            _ => {
                done.kill_after_grace().map_err(|error| error.to_string())?;
                Err(seen.text)
            }
        }
    }

    fn probe_cleared(
        &mut self,
        fault_id: u32,
        node: &str,
        context: &mut Context<'_>,
    ) -> ProbeResult {
        let Some(done) = self.faults.get(&(fault_id, node.to_string())) else {
            return Ok(vec![nothing_to_undo()]);
        };
        let state = done.process.state();
        let former = process(done.process.pid, &state);
        let is_alive = matches!(state, State::Alive(_) | State::Stopped { .. });
        if done.fault == Fault::OldSnapshot && done.restored.is_none() && is_alive {
            return Ok(vec![former]);
        }
        if is_stopping(done.fault) && is_alive {
            return done.has_resumed(former, &state);
        }
        let now = running_process(node, context.nodes).filter(|now| *now != done.process);
        let now = now.ok_or_else(|| format!("{}, and no new process runs", former.text))?;
        let state = now.state();
        let runs = process(now.pid, &state);
        if !matches!(state, State::Alive(_)) {
            return Err(runs.text);
        }
        // A fault that only stops a process is not the reason that it exited: the evidence has
        // both.
        let mut evidence = if is_stopping(done.fault) { vec![former, runs] } else { vec![runs] };
        evidence.extend(done.restored.iter().flatten().cloned());
        if let Fault::CrashLoop { .. } = done.fault {
            evidence.extend(done.crash_loop_counts());
        }
        Ok(evidence)
    }
}

impl Processes {
    pub fn new(undo: UndoLog, seed: u64) -> Processes {
        Processes { undo, seed, faults: BTreeMap::new() }
    }

    /// The fault that ended the node's process and will start it again when it is healed.
    pub fn kept_down_by(&self, node: &str) -> Option<u32> {
        let keeps_down = |done: &ProcessFault| {
            !done.healed && !is_stopping(done.fault) && done.fault != Fault::OldSnapshot
        };
        let mut here = self.faults.iter().filter(|((_, at), _)| at == node);
        here.find(|(_, done)| keeps_down(done)).map(|((fault_id, _), _)| *fault_id)
    }
}

impl ProcessFault {
    /// Crash loop: kills the node's process, or starts it. If the killed process has not exited
    /// yet, the next pulse starts it.
    fn pulse_crash_loop(
        &mut self,
        node: &str,
        kill: bool,
        nodes: &mut dyn Nodes,
    ) -> io::Result<()> {
        let now = running_process(node, nodes).filter(Process::is_alive);
        match (kill, now) {
            (true, Some(now)) if now != self.process => {
                self.process = now;
                self.kills += 1;
                self.restarted = false;
                self.process.kill()
            }
            (true, None) => {
                // It exited by itself, unless the previous pulse could not start it.
                self.exits += u32::from(self.restarted);
                self.restarted = false;
                Ok(())
            }
            (false, None) if !self.process.is_alive() => {
                self.restarted = true;
                nodes.start(node).map(|_| ())
            }
            _ => Ok(()),
        }
    }

    fn crash_loop_counts(&self) -> Vec<EvidenceItem> {
        let killed = Count(self.kills.into(), "time");
        let mut evidence = vec![evidence!("times_killed", "killed {count}", count = killed)];
        if self.exits > 0 {
            let exited = Count(self.exits.into(), "time");
            evidence.push(evidence!("times_exited", "exited by itself {count}", count = exited));
        }
        evidence
    }

    /// Once the process has exited: changes the node's data, if the fault does, and returns the
    /// evidence.
    fn after_exit(&mut self, seed: u64, node: &str, nodes: &mut dyn Nodes) -> ProbeResult {
        match self.fault {
            Fault::Terminate { .. } | Fault::Upgrade { .. } => Ok(vec![self.termination()]),
            Fault::PowerLoss => {
                let disk = nodes.require_disk(node).map_err(|error| error.to_string())?;
                match disk.has_power() {
                    true => Err("its disk has power".to_string()),
                    false => Ok(self.power_cut.iter().cloned().collect()),
                }
            }
            // The node may have been started again: its data must not be deleted now.
            Fault::Wipe if self.healed && self.wiped.is_none() => {
                Err("it was healed before its disk was wiped".to_string())
            }
            Fault::Wipe => {
                let wiped = match &self.wiped {
                    Some(wiped) => wiped.clone(),
                    None => delete_data(&nodes.data_dir(node)).map_err(on_disk)?,
                };
                self.wiped = Some(wiped.clone());
                if !self.formatted {
                    nodes.format(node).map_err(on_disk)?;
                    self.formatted = true;
                }
                Ok(vec![wiped])
            }
            fault if file_damage::is_file_damage(fault) => {
                let damage = match &self.damage {
                    Some(damage) => damage.clone(),
                    None => file_damage::inflict(seed, node, fault, nodes).map_err(on_disk)?,
                };
                self.damage = Some(damage.clone());
                Ok(damage)
            }
            _ => Ok(Vec::new()),
        }
    }

    /// Kills the node's process and replaces its data by the snapshot; an error until the process
    /// has exited.
    fn restore_snapshot(&mut self, node: &str, nodes: &mut dyn Nodes) -> io::Result<()> {
        let Some(snapshot) = &mut self.snapshot else { return Ok(()) };
        if let Some(process) = running_process(node, nodes).filter(Process::is_alive) {
            // Another fault may have restarted the node since the copy was made.
            self.process = process;
            self.process.kill()?;
            self.process.wait_gone(EXIT_TIMEOUT);
        }
        if self.process.is_alive() {
            return Err(still_running(&self.process));
        }
        self.restored = Some(snapshot.restore(&nodes.data_dir(node), nodes.disk(node).as_deref())?);
        self.snapshot = None;
        Ok(())
    }

    /// Kills a process that is still running after the grace period.
    fn kill_after_grace(&mut self) -> io::Result<()> {
        let (Fault::Terminate { grace } | Fault::Upgrade { grace }) = self.fault else {
            return Ok(());
        };
        let late = self.injected.elapsed() >= Duration::from_millis(grace.0);
        if late && !self.grace_exceeded && self.process.is_alive() {
            self.grace_exceeded = true;
            return self.process.kill();
        }
        Ok(())
    }

    fn termination(&self) -> EvidenceItem {
        match self.fault {
            Fault::Terminate { grace } | Fault::Upgrade { grace } if self.grace_exceeded => {
                evidence!(
                    "grace_period_exceeded",
                    "still running {grace_ms} ms after SIGTERM, killed with SIGKILL",
                    grace_ms = grace.0,
                )
            }
            _ => evidence!(
                "exited_after_sigterm",
                "exited within {took_ms:.0} ms of SIGTERM",
                took_ms = milliseconds(self.injected.elapsed()),
            ),
        }
    }

    /// Whether a continued process has used CPU time since SIGCONT. `seen`: the evidence of its
    /// state.
    fn has_resumed(&self, seen: EvidenceItem, state: &State) -> ProbeResult {
        if matches!(state, State::Stopped { .. }) {
            return Err(seen.text);
        }
        let mut evidence = vec![seen];
        if let Fault::Stutter { .. } = self.fault {
            let stopped = Count(self.stops.into(), "time");
            evidence.push(evidence!("times_stopped", "stopped {count}", count = stopped));
        }
        // On a system that does not report CPU time, the state has to do.
        if let Some((before, now)) = self.cpu_at_heal.as_ref().zip(self.process.cpu_times()) {
            let used = now.since(before);
            if used.is_zero() {
                return Err(format!("{}, and has not run since SIGCONT", evidence[0].text));
            }
            evidence.push(evidence!(
                "process_resumed",
                "used {cpu_ms:.3} ms of CPU time since SIGCONT",
                cpu_ms = milliseconds(used),
            ));
        }
        Ok(evidence)
    }
}

/// Whether the fault stops the process instead of ending it.
fn is_stopping(fault: Fault) -> bool {
    fault.process() == ProcessEffect::Stalls
}

fn on_disk(error: io::Error) -> String {
    format!("cannot change the node's data: {error}")
}
