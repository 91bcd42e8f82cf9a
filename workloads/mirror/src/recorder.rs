//! The file of the mirror history.
//!
//! Guarantees: an event is in the file (in the page cache) when its call returns. Times never
//! decrease. Nothing is written after an error or after the end.

use anyhow::{Context, Result};
use mirror_checker::history::{Entry, Event};
use running_time::Clock;
use std::fs::{self, File};
use std::io::Write;
use std::path::Path;
use std::sync::{Mutex, MutexGuard, OnceLock, PoisonError};

pub struct Recorder {
    clock: Clock,
    file: Mutex<Option<File>>,
    error: OnceLock<String>,
}

impl Recorder {
    pub fn create(path: &Path, clock: Clock) -> Result<Recorder> {
        let directory = path.parent().map_or(Ok(()), fs::create_dir_all);
        let file = directory
            .and_then(|()| File::create_new(path))
            .with_context(|| format!("cannot create the mirror history {}", path.display()))?;
        Ok(Recorder { clock, file: Mutex::new(Some(file)), error: OnceLock::new() })
    }

    pub fn record(&self, event: Event) {
        let mut file = self.file();
        let entry = Entry { at_ms: self.clock.ms(), event };
        let mut line = serde_json::to_vec(&entry).expect("all keys of an event are strings");
        line.push(b'\n');
        if let Some(Err(error)) = file.as_mut().map(|file| file.write_all(&line)) {
            *file = None;
            self.fail(format!("cannot write the mirror history: {error}"));
        }
    }

    /// Notes why the history will lack events. The run must end then.
    pub fn fail(&self, why: String) {
        self.error.get_or_init(|| why);
    }

    pub fn error(&self) -> Option<String> {
        self.error.get().cloned()
    }

    pub fn close(&self) {
        *self.file() = None;
    }

    fn file(&self) -> MutexGuard<'_, Option<File>> {
        self.file.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
