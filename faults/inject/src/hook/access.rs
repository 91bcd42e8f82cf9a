//! What can be done with a node before and after a run: check whether faults can reach it, and heal what killed runs have left there.

use super::{HookTarget, Invocation, RunningAction};
use plan::Fault;
use plan::external::Via;
use std::time::{SystemTime, UNIX_EPOCH};

/// In what a script prints, the time of the node in seconds since the epoch.
const CLOCK: &str = ", clock ";

/// The result of a check.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Access {
    /// What the check found on the node.
    pub found: String,
    /// By how many seconds the node's clock is ahead of this machine's, at least.
    pub clock_ahead_s: Option<i64>,
}

impl HookTarget {
    /// Whether the fault could be injected now. Changes nothing. `None`: the plan has no command or request that tells.
    pub fn check(&self, node: &str, fault: Fault) -> Option<Result<Access, String>> {
        // The user's own probes must succeed, because no fault is in effect.
        let action = if self.has_own_actions() { "probe-cleared" } else { "check" };
        let began = seconds_now();
        let printed = self.act(node, fault, action)?;
        Some(printed.map(|text| access(&text, began, seconds_now())))
    }

    /// Heals the faults of killed runs, for which the node itself has records. `None`: it has none, because only the user's commands know
    /// the faults. The text is empty if nothing was left.
    pub fn clean(&self, node: &str) -> Option<Result<String, String>> {
        if self.has_own_actions() {
            return None;
        }
        // The action is the same for every fault.
        let done = self.act(node, Fault::Kill, "clean")?;
        Some(done.map(|text| if text.starts_with("healed") { text } else { String::new() }))
    }

    /// Whether the user's own commands or requests act on the node.
    pub fn has_own_actions(&self) -> bool {
        matches!(self.via, Via::Command { .. } | Via::Http { .. })
    }

    fn act(&self, node: &str, fault: Fault, action: &str) -> Option<Result<String, String>> {
        let invocation = Invocation::new(self.clone(), node, fault, &[], "check");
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
