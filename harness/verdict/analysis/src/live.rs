//! Checks and measures the history while it is recorded, and provides counters for the progress
//! line and the nemesis.
//!
//! The checker and the measurement receive the events from the history's file. So checking the
//! stored history gives the same result.

mod truncations;

pub use truncations::Truncation;

use crate::measure::{Measure, OpenSends};
use anyhow::{Context, Result, bail};
use checker::Checker;
use model::finding::Kind;
use model::history::codec::{BLOCK_BYTES_TARGET, Decoder, FileEnd};
use model::history::{Ending, Event, Outcome, RecordId, TOPIC, Time, TopicRef};
use std::io::Read;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Mutex};
use std::thread::JoinHandle;
use truncations::{Position, Positions};

/// Counters of the events that were processed so far.
#[derive(Debug)]
pub struct Counters {
    pub sent: AtomicU64,
    pub ok: AtomicU64,
    pub fail: AtomicU64,
    pub info: AtomicU64,
    pub polled: AtomicU64,
    /// Aborted transactions.
    pub aborted: AtomicU64,
    /// [`Checker::all_written_since_ms`], or 0.
    pub all_written_since_ms: AtomicU64,
    /// When a send last failed or got its response after the deadline, on the recorder's clock.
    pub late_ns: AtomicU64,
    /// The latest intended time of a send that was acknowledged in time.
    pub in_time_ns: AtomicU64,
    /// The intended time of the oldest send in flight; `u64::MAX`: there is none.
    pub oldest_open_ns: AtomicU64,
    /// [`Measure::is_baseline_healthy`]
    pub is_baseline_healthy: AtomicBool,
    /// Acknowledged sends by partition. With acks=0, which has no acknowledgements, transmitted
    /// sends count.
    pub acknowledged: Vec<AtomicU64>,
    /// Started sends by partition.
    pub offered: Vec<AtomicU64>,
    /// Anomalies that later events cannot explain, by kind.
    pub found: Mutex<Vec<(Kind, u64)>>,
    truncations: Mutex<Vec<Truncation>>,
}

impl Counters {
    /// Counters before the first event, for a topic with this number of partitions.
    pub fn new(partitions: u32) -> Counters {
        let zero = AtomicU64::default;
        Counters {
            sent: zero(),
            ok: zero(),
            fail: zero(),
            info: zero(),
            polled: zero(),
            aborted: zero(),
            all_written_since_ms: zero(),
            late_ns: zero(),
            in_time_ns: zero(),
            oldest_open_ns: AtomicU64::new(u64::MAX),
            is_baseline_healthy: AtomicBool::new(false),
            acknowledged: (0..partitions).map(|_| zero()).collect(),
            offered: (0..partitions).map(|_| zero()).collect(),
            found: Mutex::default(),
            truncations: Mutex::default(),
        }
    }

    /// Returns the truncations of the load's first topic that were noticed since the last call.
    pub fn take_truncations(&self) -> Vec<Truncation> {
        std::mem::take(&mut self.truncations.lock().expect("no holder of this lock panics"))
    }

    /// By kind, the number of anomalies so far that later events cannot explain.
    pub fn found(&self) -> Vec<(Kind, u64)> {
        self.found.lock().expect("no holder of this lock panics").clone()
    }

    /// Whether a send that was due after this time was acknowledged in time.
    pub fn acknowledged_since(&self, ms: u64) -> bool {
        self.in_time_ns.load(Ordering::Relaxed) / 1_000_000 > ms
    }

    /// Whether every partition with sends has an acknowledged one.
    pub fn acknowledged_everywhere(&self) -> bool {
        let is_zero = |counter: &AtomicU64| counter.load(Ordering::Relaxed) == 0;
        let mut each = self.acknowledged.iter().zip(&self.offered);
        each.all(|(acknowledged, offered)| !is_zero(acknowledged) || is_zero(offered))
    }

    /// Whether the load still lacks evidence: a write to each partition after `since_ms`, or with
    /// `needs_abort` an aborted transaction. It is false for a load without any successful send.
    pub fn awaits_writes(&self, since_ms: u64, needs_abort: bool) -> bool {
        let value = |counter: &AtomicU64| counter.load(Ordering::Relaxed);
        let has_evidence = value(&self.all_written_since_ms) > since_ms
            && self.acknowledged.iter().all(|counter| value(counter) > 0)
            && (!needs_abort || value(&self.aborted) > 0);
        value(&self.ok) > 0 && !has_evidence
    }

    /// The acknowledged sends by partition; with acks=0, the transmitted ones.
    pub fn acknowledged(&self) -> Vec<u64> {
        self.acknowledged.iter().map(|count| count.load(Ordering::Relaxed)).collect()
    }
}

/// The thread that processes the recorded events. It ends when the recorder is finished.
pub struct LiveAnalysis {
    pub counters: Arc<Counters>,
    thread: JoinHandle<Result<(Checker, Measure)>>,
}

impl LiveAnalysis {
    /// Starts the thread. A read of `history` must block until there are more bytes, or the
    /// recorder is finished.
    pub fn start(
        history: impl Read + Send + 'static,
        partitions: u32,
        checker: Checker,
        measure: Measure,
    ) -> LiveAnalysis {
        let counters = Arc::new(Counters::new(partitions));
        let mut state = State {
            counters: counters.clone(),
            checker,
            measure,
            load_topics: vec![TOPIC],
            load_topic_name: None,
            open: OpenSends::default(),
            positions: Positions::default(),
        };
        let thread = std::thread::Builder::new()
            .name("live-analysis".into())
            .spawn(move || {
                state.follow(history).context("cannot read the history while it is recorded")?;
                Ok((state.checker, state.measure))
            })
            .expect("the operating system refused a thread");
        LiveAnalysis { counters, thread }
    }

    /// Waits until all events are processed. The recorder must be finished.
    ///
    /// # Errors
    /// If the history cannot be read or decoded, or is truncated.
    pub fn join(self) -> Result<(Checker, Measure)> {
        match self.thread.join() {
            Ok(results) => results,
            // The checker panicked: this is a bug in highwater and must end the process as one.
            Err(panic) => std::panic::resume_unwind(panic),
        }
    }
}

/// The state of the thread.
struct State {
    counters: Arc<Counters>,
    checker: Checker,
    measure: Measure,
    /// The load's topic, and the topics that replaced it under its name.
    load_topics: Vec<TopicRef>,
    load_topic_name: Option<String>,
    /// For each send in flight to these topics: its partition, and that partition's position when
    /// the send began.
    open: OpenSends<(u32, Position)>,
    positions: Positions,
}

impl State {
    fn follow(&mut self, mut history: impl Read) -> Result<()> {
        let (mut decoder, mut piece) = (Decoder::new(), vec![0; BLOCK_BYTES_TARGET]);
        while let count @ 1.. = history.read(&mut piece)? {
            decoder.feed(&piece[..count]);
            while let Some((time, event)) = decoder.next()? {
                self.feed(&time, &event);
            }
            self.publish();
        }
        match decoder.finish()? {
            FileEnd::Complete => Ok(()),
            FileEnd::Truncated { byte, because } => bail!("at byte {byte}: {because}"),
        }
    }

    fn publish(&self) {
        let State { counters, checker, measure, .. } = self;
        counters.late_ns.store(measure.late_ns(), Ordering::Relaxed);
        counters.in_time_ns.store(measure.in_time_ns(), Ordering::Relaxed);
        let oldest_ns = measure.oldest_open_ns().unwrap_or(u64::MAX);
        counters.oldest_open_ns.store(oldest_ns, Ordering::Relaxed);
        counters.is_baseline_healthy.store(measure.is_baseline_healthy(), Ordering::Relaxed);
        let written_ms = checker.all_written_since_ms().unwrap_or(0);
        counters.all_written_since_ms.store(written_ms, Ordering::Relaxed);
        let found = checker.findings_so_far();
        *counters.found.lock().expect("no holder of this lock panics") = found;
    }

    fn feed(&mut self, time: &Time, event: &Event) {
        self.count(event);
        self.measure.feed(time, event);
        self.checker.feed(time, event);
    }

    fn count(&mut self, event: &Event) {
        match event {
            Event::Topic { topic, name, .. } => {
                if *topic == TOPIC {
                    self.load_topic_name = Some(name.clone());
                } else if self.load_topic_name.as_ref() == Some(name) {
                    self.load_topics.push(*topic);
                }
            }
            Event::Send { id, log, .. } => {
                add(&self.counters.sent, 1);
                if self.load_topics.contains(&log.topic) {
                    self.open.insert(*id, (log.partition, self.positions.get(log.partition)));
                    if let Some(counter) = self.counters.offered.get(log.partition as usize) {
                        add(counter, 1);
                    }
                }
            }
            Event::Sent { id, outcome, .. } => self.count_outcome(id, *outcome),
            Event::TransactionEnded { ending: Ending::Aborted, .. } => {
                add(&self.counters.aborted, 1)
            }
            Event::Polled { records, .. } => add(&self.counters.polled, records.len() as u64),
            _ => {}
        }
    }

    fn count_outcome(&mut self, id: &RecordId, outcome: Outcome) {
        let counters = &self.counters;
        let send = self.open.remove(id);
        if let Some((partition, at_send)) = send
            && let Outcome::Ok { offset: Some(offset) } = outcome
            && let Some(truncation) = self.positions.acknowledge(partition, offset, at_send)
        {
            counters.truncations.lock().expect("no holder of this lock panics").push(truncation);
        }
        match outcome {
            Outcome::Fail => add(&counters.fail, 1),
            Outcome::Info => add(&counters.info, 1),
            Outcome::Ok { .. } | Outcome::Unacknowledged => {
                add(&counters.ok, 1);
                if let Some((partition, _)) = send
                    && let Some(counter) = counters.acknowledged.get(partition as usize)
                {
                    add(counter, 1);
                }
            }
        }
    }
}

fn add(counter: &AtomicU64, count: u64) {
    counter.fetch_add(count, Ordering::Relaxed);
}
