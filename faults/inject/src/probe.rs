//! The result of a probe, and evidence that several mechanisms use.

use crate::process::State;
use model::evidence;
use model::evidence::{Count, EvidenceItem};
use std::time::Duration;

/// The evidence, or the reason why the probe cannot confirm it yet.
pub type ProbeResult = Result<Vec<EvidenceItem>, String>;

/// The error of a probe of a fault that was not injected.
pub const NOT_INJECTED: &str = "the fault was not injected here";

/// The error of a probe that has no result yet, because a command on another machine runs.
pub const RUNNING: &str = "the command runs";

/// Ends the error of a probe of a fault on files that has changed none, and never will.
pub const NO_FILE: &str = "no file of the node matches the fault's `path`";

/// The evidence for the end of a fault that was not injected.
pub fn nothing_to_undo() -> EvidenceItem {
    evidence!("nothing_to_undo", "there was nothing to undo")
}

/// The state of a process.
pub fn process(pid: u32, state: &State) -> EvidenceItem {
    match state {
        State::Alive(letter) => evidence!(
            "process_runs",
            "pid {pid} runs (state {state})",
            pid = pid,
            state = letter.to_string(),
        ),
        State::Stopped { threads } => evidence!(
            "process_stopped",
            "pid {pid} is stopped, with {threads}",
            pid = pid,
            threads = Count(*threads as u64, "thread"),
        ),
        State::Zombie | State::Gone => evidence!("process_dead", "pid {pid} is dead", pid = pid),
    }
}

/// Another fault with the same effect is still in effect.
pub fn other_fault_still_holds(fault_id: u32) -> EvidenceItem {
    evidence!("other_fault_still_holds", "fault {fault} still holds it", fault = fault_id)
}

/// The result of a probe's operation on a node's disk.
pub fn operation(operation: &str, error: Option<&str>, took: Duration) -> EvidenceItem {
    match error {
        Some(error) => evidence!(
            "disk_probe_failed",
            "a probe's {operation} failed: {error}",
            operation = operation,
            error = error,
        ),
        None => evidence!(
            "disk_probe_completed",
            "a probe's {operation} took {took_ms:.3} ms",
            operation = operation,
            took_ms = milliseconds(took),
        ),
    }
}

/// To the microsecond.
pub fn milliseconds(time: Duration) -> f64 {
    time.as_micros() as f64 / 1_000.0
}

/// Accessors for evidence in tests.
#[cfg(test)]
pub mod testing {
    use model::evidence::{EvidenceItem, Value};

    pub fn kinds(evidence: &[EvidenceItem]) -> Vec<&str> {
        evidence.iter().map(|item| item.kind.as_ref()).collect()
    }

    /// The field of the first item of a kind.
    #[track_caller]
    pub fn field<'a>(evidence: &'a [EvidenceItem], kind: &str, name: &str) -> &'a Value {
        let item = evidence.iter().find(|item| item.kind == kind);
        let field = item.and_then(|item| item.fields.get(name));
        field.unwrap_or_else(|| panic!("no `{name}` of `{kind}` in {evidence:#?}"))
    }
}
