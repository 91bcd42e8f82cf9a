//! Records the history: one clock, and one file, which the analysis reads while it grows.
//!
//! Guarantees: a committed event is in the file (in the page cache) before the send that it
//! announces; events are in the file in the order in which they were recorded; a pause of the
//! harness comes before all events that were recorded after it. A file that cannot be written ends
//! the run, because load without a history proves nothing.

mod obstacles;

use anyhow::{Context, Result};
use clients::{ClientKind, History};
use model::history::codec::{BLOCK_BYTES_TARGET, Encoder};
use model::history::{Event, Time};
use obstacles::Obstacles;
use running_time::{Clock, Instant, wall_ms};
use std::fs::File;
use std::io::{self, Read, Write};
use std::path::Path;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::mpsc::{Receiver, SyncSender, sync_channel};
use std::sync::{Arc, Mutex};

pub struct Recorder {
    pub obstacles: Obstacles,
    clock: Clock,
    inner: Mutex<Inner>,
    /// Whether `Inner::error` is set. It can be read without the lock.
    failed: AtomicBool,
}

struct Inner {
    encoder: Encoder,
    /// Complete blocks that are not written to the file yet.
    encoded: Vec<u8>,
    file: File,
    /// Wakes the [`Tail`]. `None` after the end of the run.
    written: Option<SyncSender<()>>,
    error: Option<String>,
    /// Number of pauses of the harness that are in the history.
    pauses: usize,
}

/// Reads a history while it is recorded. It waits at the end of the file, until the recorder is
/// finished. A slow reader delays no client and needs no memory for its backlog.
pub struct Tail {
    file: File,
    written: Receiver<()>,
}

impl Read for Tail {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        loop {
            // Every write leaves a message in the channel, which is received even if the recorder
            // has finished since.
            let count = self.file.read(buffer)?;
            if count > 0 || self.written.recv().is_err() {
                return Ok(count);
            }
        }
    }
}

impl Recorder {
    /// Creates the history file. While it cannot be written, the harness counts as paused, because
    /// its clients wait.
    pub fn create(path: &Path, clock: Clock) -> Result<(Arc<Recorder>, Tail)> {
        let cannot_create = || format!("cannot create the history {}", path.display());
        let file = File::create_new(path).with_context(cannot_create)?;
        let (sender, written) = sync_channel(1);
        let tail = Tail { file: File::open(path).with_context(cannot_create)?, written };
        let inner = Inner {
            encoder: Encoder::new(),
            encoded: Vec::with_capacity(2 * BLOCK_BYTES_TARGET),
            file,
            written: Some(sender),
            error: None,
            pauses: 0,
        };
        let (inner, failed) = (Mutex::new(inner), AtomicBool::new(false));
        let recorder = Arc::new(Recorder { obstacles: Obstacles::default(), clock, inner, failed });
        // The check blocks while a write holds the lock, and is removed when it returns false.
        let checked = Arc::downgrade(&recorder);
        running_time::add_check(move || {
            let Some(recorder) = checked.upgrade() else { return false };
            drop(recorder.lock());
            true
        });
        Ok((recorder, tail))
    }

    /// The first error that occurred when the history was written.
    pub fn error(&self) -> Option<String> {
        if !self.failed.load(Ordering::Relaxed) {
            return None;
        }
        self.lock().error.clone()
    }

    /// Commits and syncs the file. Events that are recorded later are ignored: the thread of a
    /// client whose library hangs may still have this recorder.
    pub fn finish(&self) -> Result<()> {
        let mut inner = self.lock();
        self.flush(&mut inner);
        inner.written = None;
        if let Some(error) = &inner.error {
            anyhow::bail!("the history could not be written: {error}");
        }
        // Under the lock, a long sync would count as a pause of the harness, also for the other
        // loads of this process.
        let file = inner.file.try_clone();
        drop(inner);
        file.and_then(|file| file.sync_all()).context("cannot sync the history")
    }

    fn lock(&self) -> std::sync::MutexGuard<'_, Inner> {
        // A client thread that panics while it records leaves only complete events behind.
        self.inner.lock().unwrap_or_else(|poisoned| poisoned.into_inner())
    }
}

impl History for Recorder {
    fn now(&self) -> Time {
        Time { mono_ns: self.clock.ns_at(Instant::now()), wall_ms: wall_ms() }
    }

    fn throttled(&self, client: ClientKind, for_ms: u64) {
        self.obstacles.add_throttling(client, for_ms);
    }

    fn failed(&self, error: &str) {
        self.obstacles.add_error(error);
    }

    fn record(&self, time: Time, event: Event) {
        self.record_all(time, &mut std::iter::once(event));
    }

    fn record_all(&self, time: Time, events: &mut dyn Iterator<Item = Event>) {
        running_time::wait_for_heartbeat();
        let inner = &mut *self.lock();
        if inner.written.is_none() {
            return;
        }
        for event in events {
            self.obstacles.add_event(&event);
            // No pause may precede `Event::Run`, which has to be the first event of the file.
            if running_time::pause_count() > inner.pauses && !matches!(event, Event::Run { .. }) {
                self.record_pauses(inner);
            }
            inner.encoder.append(&time, &event, &mut inner.encoded);
        }
        // Consumers never call `commit`, so their events would otherwise pile up in memory.
        self.write_blocks(inner);
    }

    fn commit(&self) {
        self.flush(&mut self.lock());
    }
}

impl Recorder {
    fn record_pauses(&self, inner: &mut Inner) {
        for pause in running_time::pauses_since(inner.pauses) {
            inner.pauses += 1;
            let mono_ns = self.clock.ns_at(pause.resumed);
            let time = Time { mono_ns, wall_ms: wall_ms() };
            let event = Event::HarnessPaused { for_ms: pause.length.as_millis() as u64 };
            inner.encoder.append(&time, &event, &mut inner.encoded);
        }
    }

    fn flush(&self, inner: &mut Inner) {
        inner.encoder.flush_block(&mut inner.encoded);
        self.write_blocks(inner);
    }

    /// Writes the blocks that are complete.
    fn write_blocks(&self, inner: &mut Inner) {
        if inner.encoded.is_empty() {
            return;
        }
        if let Err(error) = inner.file.write_all(&inner.encoded) {
            inner.error.get_or_insert(error.to_string());
            self.failed.store(true, Ordering::Relaxed);
        }
        inner.encoded.clear();
        if let Some(written) = &inner.written {
            // One message is enough, and the reader may have ended.
            let _ = written.try_send(());
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use model::history::{LogRef, Seen, Session, TopicRef};

    fn poll_of(records: i64) -> Event {
        let log = LogRef { topic: TopicRef(0), partition: 0 };
        let records = (0..records).map(|offset| (offset, Seen::Foreign)).collect();
        Event::Polled { reader: Session(0), pass: 0, log, records }
    }

    #[test]
    fn large_polls_do_not_stay_in_memory_until_a_commit() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("history.hwh");
        let (recorder, _tail) = Recorder::create(&path, Clock::start()).unwrap();
        (0..100).for_each(|_| recorder.record(recorder.now(), poll_of(2_000)));
        let before = path.metadata().unwrap().len();
        recorder.finish().unwrap();
        assert!(path.metadata().unwrap().len() - before <= BLOCK_BYTES_TARGET as u64);
    }

    #[test]
    fn the_tail_ends_with_the_last_byte_of_the_finished_history() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("history.hwh");
        let (recorder, mut tail) = Recorder::create(&path, Clock::start()).unwrap();
        let mut read = Vec::new();
        std::thread::scope(|scope| {
            scope.spawn(|| tail.read_to_end(&mut read).unwrap());
            (0..1_000).for_each(|_| recorder.note(poll_of(1)));
            recorder.record(recorder.now(), poll_of(1));
            recorder.finish().unwrap();
            recorder.note(poll_of(1));
        });
        assert!(read == std::fs::read(path).unwrap());
    }
}
