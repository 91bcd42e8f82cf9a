//! The user's command that removes what launched drivers leave behind, such as their pods.

use super::{Record, UndoLog};
use crate::hook::HealCommand;
use std::io;
use std::path::Path;

const TIMEOUT_MS: u64 = 60_000;

/// A command that [`super::clean()`] runs, unless [`Cleanup::run`] has succeeded.
pub struct Cleanup {
    log: UndoLog,
    command: HealCommand,
}

impl Cleanup {
    /// `directory`: that of the undo records.
    ///
    /// # Errors
    /// The working directory is unknown, or the undo record cannot be written.
    pub fn record(directory: &Path, command: String) -> io::Result<Cleanup> {
        let command = HealCommand {
            command,
            directory: std::env::current_dir()?.display().to_string(),
            environment: Default::default(),
            input: String::new(),
            timeout_ms: TIMEOUT_MS,
        };
        let log = UndoLog::create(directory)?;
        log.record(true, |id| Record::Launching { id, cleanup: command.clone() })?;
        Ok(Cleanup { log, command })
    }

    /// Runs the command for at most 60 s. After a failure, its undo record stays.
    ///
    /// # Errors
    /// The command fails, or the undo records cannot be updated.
    pub fn run(self) -> Result<(), String> {
        let result = super::clean::remove_drivers(&self.command);
        let recorded = match result {
            Ok(_) => self.log.finish().map(drop),
            Err(_) => self.log.record(false, |_| Record::Ended).map(drop),
        };
        result.and(recorded.map_err(|error| format!("cannot update the undo records: {error}")))
    }
}
