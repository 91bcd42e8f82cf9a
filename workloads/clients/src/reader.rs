//! Readers: consumers that are assigned all partitions of a topic and record everything
//! they receive.
//!
//! A live reader reads each log from its start while the load runs. A final pass reads every log
//! from its start to its settled end. If a position is out of range, the reader records it and the
//! new position, instead of letting the library reset it silently. A new live reader starts from
//! the beginning if the library of the old one has deadlocked, or if the topic was re-created: no
//! position in the old topic is valid in the new one, and not every client library discards them.

pub(crate) mod driver;
pub(crate) mod follower_reads;
pub mod historical;
pub(crate) mod librdkafka;
mod topics;

use crate::connection::Connection;
use crate::driver::Driver;
use crate::error::{Class, ClientError};
use crate::librdkafka::watchdog;
use crate::producer::Sessions;
use crate::{History, TopicInUse};
use driver::DriverReader;
use generator::stamp;
use librdkafka::LibrdkafkaReader;
use model::history::{Event, LogRef, PassKind, ReaderEvent, Seen, Session, TopicRef};
use model::settings::ConsumerSettings;
use std::collections::{BTreeMap, BTreeSet};
use std::mem;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};
use std::thread::JoinHandle;
use std::time::Duration;

/// The most records of one batch.
pub(crate) const BATCH_RECORDS_MAX: usize = 2000;
/// How often a reader of a deleted topic checks whether there is a new one.
const TOPIC_POLL_INTERVAL: Duration = Duration::from_millis(5);
/// How long a final pass waits if a broker reports the end of a log before its settled end. A new
/// leader has a lower high watermark than the former one until its followers have fetched.
const LOWER_END_WAIT: Duration = Duration::from_secs(10);
/// After so many polls without a record, a final pass checks whether its unread logs are empty.
const IDLE_POLLS_MAX: u32 = 10;

/// The parameters of a reader.
#[derive(Clone)]
pub struct ReaderTask {
    pub name: String,
    pub run: u64,
    pub connection: Connection,
    /// `None`: librdkafka, in this process.
    pub driver: Option<Arc<Driver>>,
    pub topic: String,
    pub topic_ref: TopicRef,
    /// The other topics of a group member, which follow `topic_ref` in the history.
    pub further_topics: Vec<String>,
    /// Of each topic.
    pub partitions: u32,
    /// The topic uses CreateTime, so the timestamp of a record must be the one that was sent.
    pub create_time: bool,
    pub settings: ConsumerSettings,
    pub session: Session,
}

/// The first offset of each partition; `None`: the start of its log.
pub(crate) type Assignment = BTreeMap<u32, Option<i64>>;

/// What a reader needs of a client library: a consumer with one assignment.
trait Reader: Send {
    /// Waits for the first record, and returns those that are available.
    fn poll(&mut self, task: &ReaderTask, wait: Duration) -> Batch;
    /// The start and the end of a log.
    fn watermarks(&mut self, task: &ReaderTask, partition: u32) -> Result<(i64, i64), ClientError>;
    /// Whether it will return no more records.
    fn is_dead(&self) -> bool;
    /// Returns in bounded time.
    fn close(self: Box<Self>, name: &str);
}

/// A running live reader.
pub struct RunningReader {
    stop: Arc<AtomicBool>,
    positions: Arc<Mutex<BTreeMap<u32, i64>>>,
    thread: JoinHandle<()>,
}

impl RunningReader {
    /// The next offset of each partition that it has read from.
    pub fn positions(&self) -> BTreeMap<u32, i64> {
        self.positions.lock().expect("no holder of this lock panics").clone()
    }

    /// Requests that it ends after its current poll. Does not wait.
    pub fn stop(&self) {
        self.stop.store(true, Ordering::Relaxed);
    }

    /// Waits until its thread has ended, or abandons a blocked one. Call [`RunningReader::stop`]
    /// first.
    ///
    /// # Errors
    /// The thread has panicked.
    pub fn join(self) -> std::thread::Result<()> {
        watchdog::join(self.thread)
    }
}

/// Starts a live reader of all partitions of its topic, from the start of each log. It follows
/// changes of `topic`. `sessions` numbers the readers that may have to replace it.
///
/// # Errors
/// The library refuses the settings or the assignment, or the driver fails.
pub fn start_live(
    task: ReaderTask,
    sessions: Arc<Sessions>,
    topic: Arc<TopicInUse>,
    history: Arc<dyn History>,
) -> Result<RunningReader, ClientError> {
    let stop = Arc::new(AtomicBool::new(false));
    let positions: Arc<Mutex<BTreeMap<u32, i64>>> = Arc::default();
    let mut pass = Pass::open(task, 0, PassKind::Live, history.clone())?;
    let thread = {
        let (stop, positions) = (stop.clone(), Arc::clone(&positions));
        std::thread::Builder::new()
            .name(pass.task.name.clone())
            .spawn(move || {
                while !stop.load(Ordering::Relaxed) {
                    let now = topic.current();
                    let is_recreated = now.topic != pass.task.topic_ref;
                    if now.is_deleted {
                        // Records received now could be from the old topic or from the new one.
                        std::thread::park_timeout(TOPIC_POLL_INTERVAL);
                        continue;
                    }
                    if !is_recreated {
                        pass.poll_batch_while(Duration::from_millis(50), || topic.current() == now);
                    }
                    if is_recreated || pass.consumer.is_dead() {
                        let session = sessions.open();
                        let task =
                            ReaderTask { session, topic_ref: now.topic, ..pass.task.clone() };
                        if is_recreated {
                            pass.close(false)
                        } else {
                            pass.abandon()
                        }
                        match Pass::open(task.clone(), 0, PassKind::Live, history.clone()) {
                            Ok(next) => pass = next,
                            Err(error) => {
                                error.log(&task.name, "cannot replace the previous reader");
                                return;
                            }
                        }
                    }
                    pass.set_partitions(topic.partitions());
                    positions
                        .lock()
                        .expect("no holder of this lock panics")
                        .clone_from(&pass.positions);
                }
                pass.close(false);
            })
            .expect("the operating system refused a thread")
    };
    Ok(RunningReader { stop, positions, thread })
}

/// Reads every log of the topic from its start to `ends` (exclusive end offset by partition), on
/// the calling thread. Returns whether it reached them before `deadline`; what it read is recorded
/// in either case.
///
/// # Errors
/// The consumer cannot be opened. Errors of polls are recorded in the history instead.
pub fn final_pass(
    mut task: ReaderTask,
    pass: u32,
    ends: &BTreeMap<u32, i64>,
    deadline: Duration,
    history: Arc<dyn History>,
) -> Result<bool, ClientError> {
    let deadline_ns = history.now().mono_ns + deadline.as_nanos() as u64;
    // No more records arrive, and a fetch that waits at the end of one log delays the other logs of
    // its broker.
    task.settings.properties.insert("fetch.wait.max.ms".into(), "20".into());
    let mut pass = Pass::open(task, pass, PassKind::Final, history)?;
    let complete = pass.read_to(ends, deadline_ns);
    match pass.consumer.is_dead() {
        true => pass.abandon(),
        false => pass.close(complete),
    }
    Ok(complete)
}

/// The result of several polls.
#[derive(Default)]
pub(crate) struct Batch {
    /// By partition.
    pub(crate) records: BTreeMap<u32, Vec<(i64, Seen)>>,
    /// Partitions whose end was reached, with the library's position if it is known.
    pub(crate) ends: Vec<(u32, Option<i64>)>,
    /// Positions after these records that may not be at the end.
    pub(crate) positions: Vec<(u32, i64)>,
    pub(crate) errors: Vec<ClientError>,
}

impl Batch {
    pub(crate) fn from_error(error: ClientError) -> Batch {
        Batch { errors: vec![error], ..Batch::default() }
    }
}

impl ReaderTask {
    /// Also returns the settings that the library uses.
    fn open(
        &self,
        assignment: &Assignment,
        kind: PassKind,
        history: &Arc<dyn History>,
    ) -> Result<(Box<dyn Reader>, ConsumerSettings), ClientError> {
        if let Some(driver) = &self.driver {
            let (reader, settings) = DriverReader::open(driver, self, assignment, history)?;
            return Ok((Box::new(reader), settings));
        }
        let reader = LibrdkafkaReader::create(self, history)?;
        reader.assign(&self.topic, assignment, kind)?;
        Ok((Box::new(reader), self.settings.clone()))
    }

    /// Which record of the run this is, and whether it is unchanged.
    pub(crate) fn identify(
        &self,
        partition: u32,
        key: Option<&[u8]>,
        value: Option<&[u8]>,
        create_time: Option<i64>,
    ) -> Seen {
        let log = self.log(partition);
        stamp::read(self.run, log, key, value, create_time.filter(|_| self.create_time))
    }
}

/// One pass of one reader over its topic.
pub(crate) struct Pass {
    pub(crate) task: ReaderTask,
    pass: u32,
    consumer: Box<dyn Reader>,
    history: Arc<dyn History>,
    /// The next offset of each partition, from the records received.
    positions: BTreeMap<u32, i64>,
    /// Partitions whose end was reached by the last poll that returned anything of them.
    at_end: BTreeSet<u32>,
    /// At least one position is out of range.
    is_out_of_range: bool,
}

impl Pass {
    pub(crate) fn open(
        task: ReaderTask,
        pass: u32,
        kind: PassKind,
        history: Arc<dyn History>,
    ) -> Result<Self, ClientError> {
        let assignment = (0..task.partitions).map(|partition| (partition, None)).collect();
        Pass::open_at(task, pass, kind, &assignment, history)
    }

    fn open_at(
        task: ReaderTask,
        pass: u32,
        kind: PassKind,
        assignment: &Assignment,
        history: Arc<dyn History>,
    ) -> Result<Self, ClientError> {
        let (consumer, settings) = task.open(assignment, kind, &history)?;
        let (session, name) = (task.session, task.name.clone());
        history.record(history.now(), Event::ConsumerOpened { session, name, settings });
        let this = Pass {
            task,
            pass,
            consumer,
            history,
            positions: BTreeMap::new(),
            at_end: BTreeSet::new(),
            is_out_of_range: false,
        };
        this.record(Event::PassBegan { reader: session, pass, kind });
        let logs =
            assignment.iter().map(|(partition, from)| (this.log(*partition), *from)).collect();
        this.record_reader(ReaderEvent::Assigned { logs });
        Ok(this)
    }

    fn log(&self, partition: u32) -> LogRef {
        LogRef { topic: self.task.topic_ref, partition }
    }

    fn record(&self, event: Event) {
        self.history.record(self.history.now(), event);
    }

    fn record_reader(&self, what: ReaderEvent) {
        self.record(Event::Reader { reader: self.task.session, pass: self.pass, what });
    }

    fn is_at_or_after(&self, partition: u32, offset: i64) -> bool {
        self.positions.get(&partition).is_some_and(|&position| position >= offset)
    }

    /// Whether it has reached these offsets, or an earlier end that a broker reported.
    fn reached(&self, ends: &BTreeMap<u32, i64>) -> bool {
        ends.iter().all(|(&partition, &end)| {
            self.is_at_or_after(partition, end) || self.at_end.contains(&partition)
        })
    }

    /// Polls until it has reached `ends`, and returns whether it has. It accepts an earlier end
    /// only after [`LOWER_END_WAIT`], or at the deadline.
    fn read_to(&mut self, ends: &BTreeMap<u32, i64>, deadline_ns: u64) -> bool {
        let mut accepts_lower_end_ns = None;
        let mut idle_polls = 0;
        while !ends.iter().all(|(&partition, &end)| self.is_at_or_after(partition, end)) {
            let now_ns = self.history.now().mono_ns;
            let wait_ends_ns = now_ns + LOWER_END_WAIT.as_nanos() as u64;
            accepts_lower_end_ns =
                self.reached(ends).then(|| accepts_lower_end_ns.unwrap_or(wait_ends_ns));
            let has_waited = accepts_lower_end_ns.is_some_and(|at_ns| now_ns >= at_ns);
            if has_waited || now_ns > deadline_ns || self.consumer.is_dead() {
                break;
            }
            let count = self.poll_batch(Duration::from_millis(100));
            idle_polls = if count == 0 { idle_polls + 1 } else { 0 };
            if idle_polls == IDLE_POLLS_MAX && !self.consumer.is_dead() {
                idle_polls = 0;
                self.locate_empty_logs(ends);
            }
        }
        self.reached(ends)
    }

    /// Records the ends of logs from which retention or a request has removed all records. A client
    /// library knows its position only after a record. Stops at a log that still has to be polled.
    fn locate_empty_logs(&mut self, ends: &BTreeMap<u32, i64>) {
        for (&partition, &settled_end) in ends {
            if settled_end == 0 || self.is_at_or_after(partition, 1) {
                continue;
            }
            match self.consumer.watermarks(&self.task, partition) {
                Ok((start, end)) if start == end => self.reached_end(partition, Some(end)),
                Ok(_) => return,
                Err(error) => return tracing::debug!(%error, "cannot get the offsets of a log"),
            }
        }
    }

    /// Polls until no records are available, and records the result. Returns the number of records.
    pub(crate) fn poll_batch(&mut self, wait: Duration) -> usize {
        self.poll_batch_while(wait, || true)
    }

    /// The same, but discards the result if `is_current` has become false, because the records may
    /// be from another topic.
    fn poll_batch_while(&mut self, wait: Duration, is_current: impl Fn() -> bool) -> usize {
        let batch = self.consumer.poll(&self.task, wait);
        if !is_current() {
            return 0;
        }
        let count = self.record_batch(batch);
        if self.is_out_of_range
            && !self.consumer.is_dead()
            && let Err(error) = self.reset_positions()
        {
            tracing::debug!(%error, "cannot reset the positions yet");
        }
        count
    }

    fn record_batch(&mut self, batch: Batch) -> usize {
        let Batch { records, ends, positions, errors } = batch;
        let count = records.values().map(Vec::len).sum();
        for (partition, records) in &records {
            self.at_end.remove(partition);
            self.positions.extend(records.last().map(|(offset, _)| (*partition, offset + 1)));
        }
        for (partition, records) in records {
            let (reader, pass, log) = (self.task.session, self.pass, self.log(partition));
            self.record(Event::Polled { reader, pass, log, records });
        }
        for (partition, position) in positions {
            let known = self.positions.entry(partition).or_insert(position);
            *known = position.max(*known);
        }
        for (partition, position) in ends {
            self.reached_end(partition, position);
        }
        for error in errors {
            self.record_error(&error);
        }
        count
    }

    fn reached_end(&mut self, partition: u32, position: Option<i64>) {
        let position = position.or(self.positions.get(&partition).copied()).unwrap_or(0);
        let moved = self.positions.insert(partition, position) != Some(position);
        if self.at_end.insert(partition) || moved {
            self.record_reader(ReaderEvent::EndOfLog {
                log: self.log(partition),
                offset: position,
            });
        }
    }

    /// Records an error. Those about a position that is out of range also cause
    /// [`Pass::reset_positions`]; the library retries after all others.
    fn record_error(&mut self, error: &ClientError) {
        let fatal = error.class == Class::Fatal;
        self.record_reader(ReaderEvent::Error { code: error.name.clone(), fatal });
        self.is_out_of_range |= error.class == Class::OutOfRange;
    }

    /// Changes the assignment by replacing the consumer: if a partition is assigned again while
    /// librdkafka is still stopping it, the library may stop it twice, and then fails an assertion
    /// that aborts the process (librdkafka issue 5573).
    fn reassign(&mut self, assignment: &Assignment) -> Result<(), ClientError> {
        let (consumer, _) = self.task.open(assignment, PassKind::Live, &self.history)?;
        mem::replace(&mut self.consumer, consumer).close(&self.task.name);
        Ok(())
    }

    /// Moves positions that are out of range to the nearest valid offset. If the offsets of a log
    /// are not available, the next poll tries again.
    ///
    /// The library has stopped fetching the affected partitions and ignores seeks for them, so all
    /// partitions are assigned again, each at its position.
    fn reset_positions(&mut self) -> Result<(), ClientError> {
        let mut assignment = Assignment::new();
        let mut moved = Vec::new();
        for partition in 0..self.task.partitions {
            let (start, end) = self.consumer.watermarks(&self.task, partition)?;
            let position = self.positions.get(&partition).copied().unwrap_or(start);
            let inside = position.clamp(start, end.max(start));
            if inside != position {
                moved.push((partition, position, inside));
            }
            assignment.insert(partition, Some(inside));
        }
        self.reassign(&assignment)?;
        self.is_out_of_range = false;
        for (partition, offset, inside) in moved {
            let log = self.log(partition);
            self.at_end.remove(&partition);
            self.positions.insert(partition, inside);
            self.record_reader(ReaderEvent::OutOfRange { log, offset, reset_to: Some(inside) });
            self.record_reader(ReaderEvent::Seek { log, offset: inside });
        }
        Ok(())
    }

    /// Also reads partitions that were added, from their start. If the assignment fails, the next
    /// poll tries again.
    fn set_partitions(&mut self, partitions: u32) {
        if partitions == self.task.partitions || self.is_out_of_range {
            return;
        }
        let mut assignment = Assignment::new();
        let mut logs = Vec::new();
        for partition in 0..partitions {
            let position = self.positions.get(&partition).copied();
            assignment.insert(partition, position);
            logs.push((self.log(partition), position));
        }
        match self.reassign(&assignment) {
            Ok(()) => {
                self.task.partitions = partitions;
                self.record_reader(ReaderEvent::Assigned { logs });
            }
            Err(error) => tracing::debug!(%error, "cannot assign the added partitions yet"),
        }
    }

    pub(crate) fn close(self, complete: bool) {
        let session = self.task.session;
        self.record(Event::PassEnded { reader: session, pass: self.pass, complete });
        self.consumer.close(&self.task.name);
        self.history.record(self.history.now(), Event::SessionClosed { session });
        self.history.commit();
    }

    /// Ends a pass whose library is dead.
    fn abandon(self) {
        self.record_reader(ReaderEvent::Error {
            code: watchdog::DEADLOCKED.to_string(),
            fatal: true,
        });
        self.close(false);
    }
}

#[cfg(test)]
pub(crate) mod tests;
