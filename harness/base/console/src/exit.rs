//! The exit codes of the process.

use model::objective::{ObjectiveResult, ObjectiveStatus};
use model::verdict::VerdictKind;
use std::process::ExitCode;

/// Exit codes, as documented in docs/reference/exit-codes.md. The end-to-end tests provoke every
/// one.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Exit {
    /// Held, or nothing was promised.
    Held,
    /// A promise was broken.
    Broken,
    /// The evidence is insufficient.
    Unknown,
    /// For example: no free port, missing privileges, a cluster that did not start.
    CouldNotRun,
    /// An objective of the plan was missed.
    Missed,
    /// Invalid usage or an invalid plan.
    Usage,
    /// A bug in highwater.
    Bug,
    /// SIGINT: faults are healed and the history is kept.
    Interrupted,
    /// SIGTERM: faults are healed and the history is kept.
    Terminated,
}

impl Exit {
    /// The number that the process exits with.
    pub fn code(self) -> u8 {
        match self {
            Exit::Held => 0,
            Exit::Broken => 1,
            Exit::Unknown => 2,
            Exit::CouldNotRun => 3,
            Exit::Missed => 4,
            Exit::Usage => 64,
            Exit::Bug => 70,
            Exit::Interrupted => 130,
            Exit::Terminated => 143,
        }
    }

    /// A run in which nothing was promised exits like one that held.
    pub fn for_verdict(verdict: VerdictKind) -> Exit {
        match verdict {
            VerdictKind::Held | VerdictKind::NotPromised => Exit::Held,
            VerdictKind::Broken => Exit::Broken,
            VerdictKind::Unknown => Exit::Unknown,
        }
    }

    /// The exit code of the worst result; `Held` if there is none.
    pub fn for_objectives<'a>(results: impl IntoIterator<Item = &'a ObjectiveResult>) -> Exit {
        match results.into_iter().map(|result| result.status).max() {
            None | Some(ObjectiveStatus::Met) => Exit::Held,
            Some(ObjectiveStatus::Unknown) => Exit::Unknown,
            Some(ObjectiveStatus::Missed) => Exit::Missed,
        }
    }

    /// The exit code of a command that failed with this error.
    pub fn for_error(error: &anyhow::Error) -> Exit {
        error.downcast_ref::<Refused>().map_or(Exit::CouldNotRun, |refused| refused.exit)
    }

    /// The exit code of several results, in the order 1, 130 or 143, 70, 64, 3, 4, 2, 0: a broken
    /// promise is always visible, and an interruption ends the whole command.
    pub fn worst(self, other: Exit) -> Exit {
        let rank = |exit: Exit| match exit {
            Exit::Held => 0,
            Exit::Unknown => 1,
            Exit::Missed => 2,
            Exit::CouldNotRun => 3,
            Exit::Usage => 4,
            Exit::Bug => 5,
            Exit::Terminated => 6,
            Exit::Interrupted => 7,
            Exit::Broken => 8,
        };
        if rank(self) >= rank(other) { self } else { other }
    }
}

impl From<Exit> for ExitCode {
    fn from(exit: Exit) -> ExitCode {
        ExitCode::from(exit.code())
    }
}

/// An error that determines the exit code: invalid usage, or a machine on which the command cannot
/// run.
#[derive(Debug, thiserror::Error)]
#[error("{message}")]
pub struct Refused {
    pub exit: Exit,
    pub message: String,
}

impl Refused {
    /// An error with the exit code 64: the user has to change the command or the plan.
    pub fn usage(message: impl Into<String>) -> Refused {
        Refused { exit: Exit::Usage, message: message.into() }
    }

    /// An error with the exit code 3: the machine or the cluster does not allow the command.
    pub fn could_not_run(message: impl Into<String>) -> Refused {
        Refused { exit: Exit::CouldNotRun, message: message.into() }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_broken_promise_determines_the_exit_code_of_several_results() {
        let all = [Exit::Held, Exit::Unknown, Exit::Missed, Exit::CouldNotRun, Exit::Bug];
        for exit in all {
            assert_eq!(exit.worst(Exit::Broken), Exit::Broken);
            assert_eq!(Exit::Broken.worst(exit), Exit::Broken);
        }
        assert_eq!(Exit::CouldNotRun.worst(Exit::Bug), Exit::Bug);
        assert_eq!(Exit::Unknown.worst(Exit::CouldNotRun), Exit::CouldNotRun);
        assert_eq!(Exit::Unknown.worst(Exit::Missed), Exit::Missed);
        assert_eq!(Exit::Held.worst(Exit::Unknown), Exit::Unknown);
    }
}
