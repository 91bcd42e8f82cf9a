//! Restarts of nodes that exited because of a disk fault or a limit, and the evidence of which
//! process runs afterwards.

use super::Context;
use crate::nodes::Nodes;
use crate::probe::{ProbeResult, other_fault_still_holds, process};
use crate::process::{Process, State};
use std::io;

/// Starts a node that has exited, unless another fault keeps it down, or `others`, faults of the
/// same kind, are still in effect on it.
pub fn restart_exited(node: &str, others: &[u32], context: &mut Context<'_>) -> io::Result<()> {
    let process = running_process(node, context.nodes);
    let runs = process.is_some_and(|process| process.is_alive());
    if !runs && context.kept_down_by.is_none() && others.is_empty() {
        context.nodes.start(node)?;
    }
    Ok(())
}

/// The node's newest process, which may have exited.
pub fn running_process(node: &str, nodes: &dyn Nodes) -> Option<Process> {
    nodes.pid(node).and_then(Process::find)
}

/// The evidence that the node runs again after a fault: `before` is its process when the fault was
/// injected, `now` the newest one. An error if no process runs although no other fault keeps the
/// node down.
pub fn process_after_fault(
    now: Option<Process>,
    before: Option<&Process>,
    kept_down_by: Option<u32>,
    others: &[u32],
) -> ProbeResult {
    let mut evidence = Vec::new();
    if kept_down_by.is_none() {
        let state = now.as_ref().map_or(State::Gone, Process::state);
        let runs = matches!(state, State::Alive(_) | State::Stopped { .. });
        if !runs && others.is_empty() {
            return Err("its process has exited, and no new one runs yet".to_string());
        }
        let has_exited = |before: &&Process| !runs || now.as_ref() != Some(before);
        evidence.extend(before.filter(has_exited).map(|before| process(before.pid, &State::Gone)));
        evidence.extend(now.filter(|_| runs).map(|now| process(now.pid, &state)));
    }
    evidence.extend(kept_down_by.iter().chain(others).copied().map(other_fault_still_holds));
    Ok(evidence)
}
