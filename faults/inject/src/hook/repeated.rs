//! An action that is repeated with backoff, without waiting for it.

use super::{NodeAction, RunningAction};
use running_time::Instant;
use std::time::Duration;

const PAUSE_MIN: Duration = Duration::from_millis(20);
const PAUSE_MAX: Duration = Duration::from_secs(1);

/// One execution of an action.
#[derive(Debug)]
pub(crate) enum Attempt {
    Running(RunningAction),
    Ended { result: Result<String, String>, at: Instant },
}

impl Attempt {
    pub fn from_start(started: std::io::Result<RunningAction>) -> Attempt {
        started.map_or_else(|error| Attempt::ended(Err(error.to_string())), Attempt::Running)
    }

    fn ended(result: Result<String, String>) -> Attempt {
        Attempt::Ended { result, at: Instant::now() }
    }

    /// The result and the time since the action ended, if it has.
    pub fn result(&mut self) -> Option<(Result<String, String>, Duration)> {
        if let Attempt::Running(action) = self {
            *self = Attempt::ended(action.poll()?);
        }
        match self {
            Attempt::Ended { result, at } => Some((result.clone(), at.elapsed())),
            Attempt::Running(_) => None,
        }
    }
}

/// A probe, which runs again and again for as long as its result is asked for.
#[derive(Debug)]
pub(crate) struct Repeated {
    action: NodeAction,
    attempt: Option<Attempt>,
    last: Option<Result<String, String>>,
    pause: Duration,
}

impl Repeated {
    pub fn new(action: NodeAction) -> Repeated {
        Repeated { action, attempt: None, last: None, pause: PAUSE_MIN }
    }

    /// The result of the last attempt that has ended.
    pub fn latest(&mut self) -> Option<Result<String, String>> {
        let start = || Attempt::from_start(RunningAction::start(&self.action));
        if let Some((result, since)) = self.attempt.get_or_insert_with(start).result() {
            self.last = Some(result);
            if since >= self.pause {
                (self.attempt, self.pause) = (None, PAUSE_MAX.min(2 * self.pause));
            }
        }
        self.last.clone()
    }
}
