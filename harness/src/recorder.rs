//! Records the history: one clock, one file, and a copy of every event for the analysis that runs during the load.
//!
//! Guarantees: a committed event is in the file (in the page cache) before the send that it announces; events are in the file in the order
//! in which they were recorded; a pause of the harness comes before all events that were recorded after it. A file that cannot be written
//! ends the run, because load without a history proves nothing.

use crate::obstacles::Obstacles;
use anyhow::{Context, Result};
use clients::{ClientKind, History};
use model::history::codec::{BLOCK_BYTES_TARGET, Encoder};
use model::history::{Event, Time};
use running_time::Instant;
use std::fs::File;
use std::io::Write;
use std::path::Path;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::mpsc::Sender;
use std::sync::{Arc, Mutex};
use std::time::{SystemTime, UNIX_EPOCH};

/// Events in the order in which they were recorded.
pub type EventBatch = Vec<(Time, Event)>;

/// The clock of a run. It stops while the harness does not run.
#[derive(Clone, Copy, Debug)]
pub struct Clock {
    began: Instant,
}

impl Clock {
    pub fn start() -> Clock {
        Clock { began: Instant::now() }
    }

    pub fn now(&self) -> Time {
        Time { mono_ns: self.began.elapsed().as_nanos() as u64, wall_ms: wall_ms() }
    }

    /// Milliseconds since the run began.
    pub fn ms(&self) -> u64 {
        self.began.elapsed().as_millis() as u64
    }
}

/// Milliseconds since the Unix epoch.
pub fn wall_ms() -> i64 {
    SystemTime::now().duration_since(UNIX_EPOCH).map_or(0, |d| d.as_millis() as i64)
}

pub struct Recorder {
    pub obstacles: Obstacles,
    clock: Clock,
    inner: Mutex<Inner>,
    failed: AtomicBool,
}

struct Inner {
    encoder: Encoder,
    encoded: Vec<u8>,
    file: File,
    batch: EventBatch,
    /// `None` after the end of the run.
    subscriber: Option<Sender<EventBatch>>,
    error: Option<String>,
    /// Number of pauses of the harness that are in the history.
    pauses: usize,
}

impl Recorder {
    /// Creates the history file. Every recorded event is also sent to `subscriber`. While the file cannot be written, the harness counts as
    /// paused, because its clients wait.
    pub fn create(
        path: &Path,
        clock: Clock,
        subscriber: Sender<EventBatch>,
    ) -> Result<Arc<Recorder>> {
        let file = File::create_new(path)
            .with_context(|| format!("cannot create the history {}", path.display()))?;
        let inner = Inner {
            encoder: Encoder::new(),
            encoded: Vec::with_capacity(2 * BLOCK_BYTES_TARGET),
            file,
            batch: Vec::new(),
            subscriber: Some(subscriber),
            error: None,
            pauses: 0,
        };
        let (inner, failed) = (Mutex::new(inner), AtomicBool::new(false));
        let recorder = Arc::new(Recorder { obstacles: Obstacles::default(), clock, inner, failed });
        let checked = Arc::downgrade(&recorder);
        running_time::add_check(move || checked.upgrade().map(|it| drop(it.lock())).is_some());
        Ok(recorder)
    }

    /// Records an event with the current time, and commits it.
    pub fn note(&self, event: Event) {
        self.record(self.clock.now(), event);
        self.commit();
    }

    /// The first error that occurred when the history was written.
    pub fn error(&self) -> Option<String> {
        if !self.failed.load(Ordering::Relaxed) {
            return None;
        }
        self.lock().error.clone()
    }

    /// Commits and syncs the file. Events that are recorded later are ignored: the thread of a client whose library hangs may still have
    /// this recorder.
    pub fn finish(&self) -> Result<()> {
        self.commit();
        self.lock().subscriber = None;
        if let Some(error) = self.error() {
            anyhow::bail!("the history could not be written: {error}");
        }
        self.lock().file.sync_all().context("cannot sync the history")
    }

    fn lock(&self) -> std::sync::MutexGuard<'_, Inner> {
        // A client thread that panics while it records leaves only complete events behind.
        self.inner.lock().unwrap_or_else(|poisoned| poisoned.into_inner())
    }
}

impl History for Recorder {
    fn now(&self) -> Time {
        self.clock.now()
    }

    fn throttled(&self, client: ClientKind, for_ms: u64) {
        self.obstacles.add_throttling(client, for_ms);
    }

    fn failed(&self, error: &str) {
        self.obstacles.add_error(error);
    }

    fn record(&self, time: Time, event: Event) {
        self.obstacles.add_event(&event);
        running_time::wait_for_heartbeat();
        let inner = &mut *self.lock();
        if inner.subscriber.is_none() {
            return;
        }
        // The first event of a file describes its run.
        if running_time::pause_count() > inner.pauses && !matches!(event, Event::Run { .. }) {
            self.record_pauses(inner);
        }
        inner.encoder.append(&time, &event, &mut inner.encoded);
        inner.batch.push((time, event));
        // One poll may return many outcomes, which are not committed one by one. This bounds the memory.
        if inner.batch.len() >= 4096 {
            self.flush(inner);
        }
    }

    fn commit(&self) {
        self.flush(&mut self.lock());
    }
}

impl Recorder {
    fn record_pauses(&self, inner: &mut Inner) {
        for pause in running_time::pauses_since(inner.pauses) {
            inner.pauses += 1;
            let mono_ns = (pause.resumed - self.clock.began).as_nanos() as u64;
            let time = Time { mono_ns, wall_ms: wall_ms() };
            let event = Event::HarnessPaused { for_ms: pause.length.as_millis() as u64 };
            inner.encoder.append(&time, &event, &mut inner.encoded);
            inner.batch.push((time, event));
        }
    }

    fn flush(&self, inner: &mut Inner) {
        inner.encoder.flush_block(&mut inner.encoded);
        if !inner.encoded.is_empty()
            && let Err(error) = inner.file.write_all(&inner.encoded)
        {
            inner.error.get_or_insert(error.to_string());
            self.failed.store(true, Ordering::Relaxed);
        }
        inner.encoded.clear();
        if let Some(subscriber) = &inner.subscriber
            && !inner.batch.is_empty()
        {
            // The receiving thread may have ended.
            let _ = subscriber.send(std::mem::take(&mut inner.batch));
        }
    }
}
