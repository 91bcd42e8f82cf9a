//! A producer on its own thread that follows an open-loop schedule.
//!
//! Guarantees: every recorded send gets exactly one outcome, at the latest when the thread ends:
//! sends that are then still open are purged, and classified by their persistence status. A new
//! session replaces the producer after a fatal error, when it has the leader epochs of a deleted
//! topic, and when a fault kills it. A killed session does not wait for its open sends, and sends
//! that are due until its successor starts are dropped, as with a process that is down.

mod driver;
mod library;
mod librdkafka;

use crate::connection::Connection;
use crate::driver::Driver;
use crate::error::DRIVER_ENDED;
use crate::{ClientError, History, TopicInUse};
use driver::DriverProducer;
use generator::open_loop::{Due, OpenLoop};
use generator::sizes::Sizes;
use generator::stamp::{self, Filler, Stamp};
pub(crate) use library::{Membership, Producer};
use librdkafka::LibrdkafkaProducer;
use model::history::{Event, LogRef, RecordId, Session};
use model::settings::ProducerSettings;
use std::sync::atomic::{AtomicBool, AtomicU8, AtomicU32, AtomicU64, Ordering};
use std::sync::{Arc, Mutex};
use std::thread::JoinHandle;
use std::time::Duration;

/// Numbers the sessions of all clients of a run. Numbers are never reused.
#[derive(Debug, Default)]
pub struct Sessions(AtomicU32);

impl Sessions {
    /// Allocates the next number, from 0. It records nothing in the history.
    pub fn open(&self) -> Session {
        Session(self.0.fetch_add(1, Ordering::Relaxed))
    }
}

/// The parameters of a producer's sessions and records.
#[derive(Clone)]
pub struct SessionTask {
    /// `p1`, `p2`, …: the client's name in the history.
    pub name: String,
    pub run: u64,
    pub connection: Connection,
    /// `None`: librdkafka, in this process.
    pub driver: Option<Arc<Driver>>,
    pub topic: String,
    /// Its other topics, which have the numbers from 1 on in the history.
    pub further_topics: Vec<String>,
    pub settings: ProducerSettings,
    pub record_bytes: Sizes,
    /// Its records have [`crate::headers`]. Drivers send none.
    pub has_headers: bool,
    pub filler: Arc<Filler>,
    pub sessions: Arc<Sessions>,
    /// How long open sends may still be acknowledged once the load has stopped.
    pub drain_max: Duration,
}

impl SessionTask {
    fn topic_of(&self, log: LogRef) -> &str {
        let further = (log.topic.0 as usize).checked_sub(1);
        further.and_then(|at| self.further_topics.get(at)).unwrap_or(&self.topic)
    }

    /// Writes the stamped value of a record, and returns its key.
    pub(crate) fn write_record(
        &self,
        id: RecordId,
        log: LogRef,
        timestamp_ms: i64,
        value: &mut Vec<u8>,
    ) -> Option<[u8; 16]> {
        let stamp = Stamp { run: self.run, id, log, timestamp_ms };
        let key = self.settings.sends_per_key.map(|sends| {
            let number = id.sequence / u64::from(sends.get());
            (u128::from(id.session.0) << 64 | u128::from(number)).to_be_bytes()
        });
        let bytes = key.as_ref().map(|key| &key[..]);
        stamp::write(&stamp, bytes, self.record_bytes.for_record(id), &self.filler, value);
        key
    }
}

/// The longest time for which the library delays a send to fill a batch (`linger.ms`), plus 1 ms.
const LINGER_MAX_NS: u64 = 6_000_000;
/// A driver is killed after this time also without open sends: one that acknowledges too early
/// never has any.
const DRIVER_KILL_DELAY_MAX_NS: u64 = 300_000_000;
/// The same for the built-in library. At a low rate, a fast broker acknowledges every send before
/// the producer counts as busy.
const LIBRARY_KILL_DELAY_MAX_NS: u64 = 5_000_000_000;
/// How often an idle producer checks its signals and its topic.
const IDLE_POLL_INTERVAL: Duration = Duration::from_millis(20);
/// How often a killed producer checks whether it may restart.
const RESTART_POLL_INTERVAL: Duration = Duration::from_millis(5);

/// A producer that is behind its schedule for longer cannot keep up with the rate.
const BEHIND_MAX_NS: u64 = 500_000_000;

/// The parameters of a producer thread.
pub struct ProducerTask {
    pub session: SessionTask,
    pub topic: Arc<TopicInUse>,
    pub schedule: OpenLoop,
}

/// A running producer. Dropping this handle does not stop it.
pub struct RunningProducer {
    signals: Arc<ProducerSignals>,
    thread: JoinHandle<()>,
}

/// Requests to a producer's thread, and its state.
#[derive(Debug, Default)]
pub(crate) struct ProducerSignals {
    stop: AtomicBool,
    restart_schedule: AtomicBool,
    /// Of the rate, at the next restart of the schedule.
    halvings: AtomicU8,
    killed: AtomicBool,
    baseline_over: AtomicBool,
    /// Sends that were never made, because the producer could not keep up with the rate.
    dropped: AtomicU64,
    state: Mutex<Option<ProducerState>>,
}

/// The state of a producer's latest session.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ProducerState {
    /// This session sends.
    Running(Session),
    /// This session was killed with this many sends in flight, and has no successor yet.
    Killed { session: Session, in_flight: u64 },
}

/// Kills and restarts the session of a running producer.
#[derive(Clone)]
pub struct ProducerControl(Arc<ProducerSignals>);

impl ProducerControl {
    /// Ends the session as soon as it has requests in flight, or has waited too long for one.
    pub fn kill(&self) {
        self.0.killed.store(true, Ordering::Relaxed);
    }

    /// Lets a new session start.
    pub fn restart(&self) {
        self.0.killed.store(false, Ordering::Relaxed);
    }

    /// `None`: the producer has not started yet, or is transactional and cannot be killed.
    pub fn state(&self) -> Option<ProducerState> {
        *self.0.state.lock().expect("no holder of this lock panics")
    }
}

impl ProducerSignals {
    pub(crate) fn is_stopped(&self) -> bool {
        self.stop.load(Ordering::Relaxed)
    }

    /// Once for each request: how often the rate is halved.
    pub(crate) fn take_schedule_restart(&self) -> Option<u8> {
        let is_requested = self.restart_schedule.swap(false, Ordering::Acquire);
        is_requested.then(|| self.halvings.swap(0, Ordering::Relaxed))
    }

    pub(crate) fn is_baseline_over(&self) -> bool {
        self.baseline_over.load(Ordering::Acquire)
    }

    fn is_killed(&self) -> bool {
        self.killed.load(Ordering::Relaxed)
    }

    fn set_state(&self, state: ProducerState) {
        *self.state.lock().expect("no holder of this lock panics") = Some(state);
    }
}

impl RunningProducer {
    pub(crate) fn spawn(
        name: String,
        work: impl FnOnce(Arc<ProducerSignals>) + Send + 'static,
    ) -> RunningProducer {
        let signals = Arc::new(ProducerSignals::default());
        let shared = signals.clone();
        let thread = std::thread::Builder::new()
            .name(name)
            .spawn(move || work(shared))
            .expect("the operating system refused a thread");
        RunningProducer { signals, thread }
    }

    /// A handle with which faults kill and restart its session from another thread.
    pub fn control(&self) -> ProducerControl {
        ProducerControl(self.signals.clone())
    }

    /// Drops overdue sends and restarts the schedule now. Used when the measurement starts.
    pub fn restart_schedule(&self) {
        self.signals.restart_schedule.store(true, Ordering::Release);
    }

    /// Also restarts the schedule.
    pub fn halve_rate(&self) {
        self.signals.halvings.fetch_add(1, Ordering::Relaxed);
        self.restart_schedule();
    }

    /// From now on a transactional producer fences its own sessions, which makes sends fail.
    pub fn end_baseline(&self) {
        self.signals.baseline_over.store(true, Ordering::Release);
    }

    /// Stops sending. Open sends may still be acknowledged.
    pub fn stop(&self) {
        self.signals.stop.store(true, Ordering::Relaxed);
    }

    /// The sends that were due, but not made, because this machine was too slow for the rate.
    pub fn dropped(&self) -> u64 {
        self.signals.dropped.load(Ordering::Relaxed)
    }

    /// Waits until every send has its outcome. Call [`RunningProducer::stop`] first.
    ///
    /// # Errors
    /// The thread has panicked.
    pub fn join(self) -> std::thread::Result<()> {
        self.thread.join()
    }
}

/// Starts the thread. Invalid client properties are reported here, before anything is sent.
///
/// # Errors
/// The library refuses the settings, or the driver fails.
pub fn start(
    mut task: ProducerTask,
    history: Arc<dyn History>,
) -> Result<RunningProducer, ClientError> {
    let first = open(&task.session, &history)?;
    if task.session.driver.is_some() {
        // Its process may have taken seconds to start.
        task.schedule.restart_schedule(history.now().mono_ns);
    }
    let name = task.session.name.clone();
    Ok(RunningProducer::spawn(name, move |signals| {
        Worker {
            task,
            history,
            signals,
            busy_since_ns: None,
            kill_requested_ns: None,
            value: Vec::new(),
        }
        .run(first)
    }))
}

/// The producer of a session.
pub(crate) type Client = Box<dyn Producer>;

fn open(task: &SessionTask, history: &Arc<dyn History>) -> Result<Client, ClientError> {
    let client = create(task, history)?;
    record_opened(&client, task, history);
    Ok(client)
}

/// Creates the client of a new session without recording the session.
pub(crate) fn create(
    task: &SessionTask,
    history: &Arc<dyn History>,
) -> Result<Client, ClientError> {
    Ok(match &task.driver {
        Some(driver) => Box::new(DriverProducer::open(driver, task, history)?),
        None => Box::new(LibrdkafkaProducer::open(task, history)?),
    })
}

/// Records the session. Must be called before its first send.
pub(crate) fn record_opened(client: &Client, task: &SessionTask, history: &Arc<dyn History>) {
    let (session, name) = (client.session(), task.name.clone());
    let opened = Event::ProducerOpened { session, name, settings: client.settings().clone() };
    history.record(history.now(), opened);
}

/// Waits for open sends, then purges the rest. Each gets its outcome.
pub(crate) fn drain(client: &Client, history: &Arc<dyn History>, wait: Duration) {
    let deadline_ns = history.now().mono_ns + wait.as_nanos() as u64;
    while client.open_sends() > 0 && history.now().mono_ns < deadline_ns {
        client.poll(Duration::from_millis(20));
    }
    if client.open_sends() > 0 {
        client.purge();
    }
}

/// A record to be sent, with its scheduled time.
#[derive(Clone, Copy)]
pub(crate) struct ScheduledRecord {
    pub(crate) id: RecordId,
    pub(crate) log: LogRef,
    pub(crate) intended_mono_ns: u64,
}

/// Records the sends, then sends them. `value` is a reusable buffer.
pub(crate) fn send_all(
    client: &Client,
    task: &SessionTask,
    sends: &[ScheduledRecord],
    history: &Arc<dyn History>,
    value: &mut Vec<u8>,
) {
    if sends.is_empty() {
        return;
    }
    let now = history.now();
    let send =
        |ScheduledRecord { id, log, intended_mono_ns }| Event::Send { id, log, intended_mono_ns };
    history.record_all(now, &mut sends.iter().copied().map(send));
    // The sends are on disk before the first byte leaves the process.
    history.commit();
    client.send(task, sends, now.wall_ms, value);
}

/// Ends a session without open sends.
pub(crate) fn close(client: Client, history: &Arc<dyn History>) {
    let session = client.session();
    drop(client);
    history.record(history.now(), Event::SessionClosed { session });
    history.commit();
}

struct Worker {
    task: ProducerTask,
    history: Arc<dyn History>,
    signals: Arc<ProducerSignals>,
    /// Since when there has always been at least one open send.
    busy_since_ns: Option<u64>,
    kill_requested_ns: Option<u64>,
    value: Vec<u8>,
}

impl Worker {
    fn run(mut self, first: Client) {
        let mut client = first;
        let mut due = Vec::new();
        self.signals.set_state(ProducerState::Running(client.session()));
        while !self.signals.is_stopped() {
            if self.is_kill_due(&client) {
                client = match self.kill(client) {
                    Some(client) => client,
                    None => return,
                };
            }
            if client.fatal_error().is_some() || client.has_deleted_topic() {
                client = match self.replace(client) {
                    Some(client) => client,
                    None => return,
                };
            }
            if let Some(halvings) = self.signals.take_schedule_restart() {
                self.task.schedule.restart_slower(self.history.now().mono_ns, halvings);
            }
            self.follow_topic(&client);
            self.add_partitions(&client);
            due.clear();
            let now_ns = self.history.now().mono_ns;
            if !client.is_congested() {
                self.task.schedule.take_due(now_ns, &mut due);
            }
            let dropped = self.task.schedule.drop_backlog(now_ns, BEHIND_MAX_NS);
            self.signals.dropped.fetch_add(dropped, Ordering::Relaxed);
            self.send_all(&client, &due);
            client.poll(self.pause());
        }
        let wait =
            if self.signals.is_killed() { Duration::ZERO } else { self.task.session.drain_max };
        drain(&client, &self.history, wait);
        close(client, &self.history);
    }

    fn is_kill_due(&mut self, client: &Client) -> bool {
        if !self.signals.is_killed() {
            self.kill_requested_ns = None;
            return false;
        }
        let now_ns = self.history.now().mono_ns;
        let waited_ns = now_ns.saturating_sub(*self.kill_requested_ns.get_or_insert(now_ns));
        let delay_max_ns = match self.task.session.driver {
            Some(_) => DRIVER_KILL_DELAY_MAX_NS,
            None => LIBRARY_KILL_DELAY_MAX_NS,
        };
        self.is_busy(client) || waited_ns > delay_max_ns
    }

    /// Whether there are probably requests in flight: sends have been open for longer than the
    /// library delays them to fill a batch.
    fn is_busy(&mut self, client: &Client) -> bool {
        let now_ns = self.history.now().mono_ns;
        if client.open_sends() == 0 {
            self.busy_since_ns = None;
            return false;
        }
        now_ns > *self.busy_since_ns.get_or_insert(now_ns) + LINGER_MAX_NS
    }

    /// Ends the session with all its open sends. Opens a new one once that is allowed, or once the
    /// load has stopped. `None`: the library cannot create it.
    fn kill(&mut self, client: Client) -> Option<Client> {
        let session = client.session();
        let in_flight = client.open_sends();
        if let Some(driver) = &self.task.session.driver {
            driver.kill();
        }
        drain(&client, &self.history, Duration::ZERO);
        close(client, &self.history);
        self.busy_since_ns = None;
        self.signals.set_state(ProducerState::Killed { session, in_flight });
        while self.signals.is_killed() && !self.signals.is_stopped() {
            std::thread::park_timeout(RESTART_POLL_INTERVAL);
        }
        let next = self.next_session();
        self.task.schedule.restart_schedule(self.history.now().mono_ns);
        next
    }

    /// Switches to a re-created topic. Earlier sends that are still open may reach either topic.
    fn follow_topic(&mut self, client: &Client) {
        let topic = self.task.topic.current().topic;
        if topic == self.task.schedule.topic() {
            return;
        }
        self.task.schedule.set_topic(topic);
        client.on_topic_recreated(&self.task.session.topic);
    }

    /// Sends to added partitions once the library knows them; before that it refuses such sends.
    fn add_partitions(&mut self, client: &Client) {
        let wanted = self.task.topic.partitions();
        if wanted == self.task.schedule.partitions() {
            return;
        }
        if client.knows_partitions(&self.task.session.topic, wanted) {
            self.task.schedule.set_partitions(wanted);
        }
    }

    /// The time until the next send is due, but at least 1 ms, to leave the processor to the
    /// brokers.
    fn pause(&self) -> Duration {
        let now_ns = self.history.now().mono_ns;
        let until_due =
            Duration::from_nanos(self.task.schedule.next_due_ns().saturating_sub(now_ns));
        // A kill waits for the short time in which requests are in flight.
        let longest =
            if self.signals.is_killed() { Duration::from_millis(2) } else { IDLE_POLL_INTERVAL };
        until_due.clamp(Duration::from_millis(1), longest)
    }

    fn send_all(&mut self, client: &Client, due: &[Due]) {
        let session = client.session();
        let to_send = |due: &Due| {
            let id = RecordId { session, sequence: due.sequence };
            ScheduledRecord { id, log: due.log, intended_mono_ns: due.intended_mono_ns }
        };
        let sends: Vec<ScheduledRecord> = due.iter().map(to_send).collect();
        send_all(client, &self.task.session, &sends, &self.history, &mut self.value);
    }

    /// Purges the open sends and opens a new session, which continues the schedule. A
    /// producer is unusable after a fatal error, or with the leader epochs of a deleted topic.
    fn replace(&mut self, client: Client) -> Option<Client> {
        let producer = &self.task.session.name;
        match client.fatal_error() {
            Some(error) if error.name == DRIVER_ENDED => {}
            Some(error) => {
                tracing::warn!(
                    producer,
                    error.name,
                    "a producer of highwater had a fatal error, and opens a new session: {error}"
                )
            }
            None => {
                tracing::warn!(producer, "the library knows a deleted topic; opening a new session")
            }
        }
        drain(&client, &self.history, Duration::ZERO);
        close(client, &self.history);
        self.next_session()
    }

    fn next_session(&mut self) -> Option<Client> {
        self.task.schedule.restart_sequence();
        match open(&self.task.session, &self.history) {
            Ok(client) => {
                self.signals.set_state(ProducerState::Running(client.session()));
                Some(client)
            }
            Err(error) => {
                error.log(&self.task.session.name, "cannot open a new session");
                None
            }
        }
    }
}
