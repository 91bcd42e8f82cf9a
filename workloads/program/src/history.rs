//! The file of the program's history, and what it has shown so far.
//!
//! Guarantees: an event is in the file (in the page cache) when its call returns. Times never
//! decrease. Nothing is written after an error, so the history then lacks its end.

use crate::ids::RECORDS_MAX;
use anyhow::Result;
use program_checker::history::{Client, Entry, Event};
use program_checker::observed::Observed;
use running_time::Clock;
use std::fs::File;
use std::sync::{Mutex, MutexGuard, PoisonError};
use store::{PROGRAM_HISTORY, RunDir};

pub struct History {
    pub clock: Clock,
    state: Mutex<State>,
}

struct State {
    /// The error: why the last write has failed.
    file: Result<File, String>,
    observed: Observed,
}

impl History {
    pub fn create(run: &RunDir, clock: Clock) -> Result<History> {
        let state = State { file: Ok(run.create(PROGRAM_HISTORY)?), observed: Observed::default() };
        Ok(History { clock, state: Mutex::new(state) })
    }

    pub fn record(&self, event: Event) {
        self.state().add(event, self.clock);
    }

    /// Records the send of the next record, and returns its number. `None`: there are no more ids.
    pub fn record_send(&self, key: u32) -> Option<u32> {
        let mut state = self.state();
        let record = Some(state.observed.sent()).filter(|record| *record < RECORDS_MAX)?;
        state.add(Event::Send { record, key }, self.clock);
        Some(record)
    }

    /// Records it only the first time.
    pub fn record_client(&self, client: Client) {
        let mut state = self.state();
        if !state.observed.clients.contains(&client) {
            state.add(Event::Client { client }, self.clock);
        }
    }

    /// All threads that record wait until the question is answered.
    pub fn ask<T>(&self, question: impl FnOnce(&Observed) -> T) -> T {
        question(&self.state().observed)
    }

    pub fn error(&self) -> Option<String> {
        self.state().file.as_ref().err().cloned()
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl State {
    fn add(&mut self, event: Event, clock: Clock) {
        let entry = Entry { at_ms: clock.ms(), event };
        if let Ok(file) = &mut self.file
            && let Err(error) = store::write_line(file, &entry)
        {
            self.file = Err(format!("{error:#}"));
        }
        self.observed.add(entry);
    }
}
