//! Client libraries in other processes (docs/reference/driver-protocol.md, decision 0052).
//!
//! [`Drivers`] is what the drivers of a run share. A [`Driver`] is the process of one client, which
//! holds the library's instances.
//!
//! Guarantees: no call blocks for ever, whatever a driver does. A driver that has failed is in
//! [`Drivers::failures`], and is not started again. Secrets reach a driver only through its stdin.

mod channel;
mod instance;
mod process;
pub(crate) mod protocol;

use crate::connection::Connection;
use crate::connection::token::{Renewal, Token};
use crate::error::DRIVER_ENDED;
use crate::{ClientError, History, profile};
use anyhow::Context as _;
use channel::{Channel, OnFailure, OnOutcomes};
pub(crate) use instance::Instance;
use model::settings::{ConsumerSettings, ProducerSettings};
use process::Process;
pub use protocol::Capability;
use protocol::{Hello, Open, Position, Properties, Reply, Request, printable};
use running_time::Instant;
use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::fs::File;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, OnceLock, Weak};

/// In the run directory.
const LOGS: &str = "clients";
/// The client that only asks what the driver can do.
const PROBE: &str = "probe";
/// Numbers all driver processes, because a pod must not have the name of an earlier one.
static PROCESSES: AtomicUsize = AtomicUsize::new(1);

/// How the drivers of a run are started, and the properties that only their library knows.
#[derive(Clone, Debug, Default)]
pub struct DriverSettings {
    /// Programs with their arguments, which the clients use in turn. `{client}` stands for a name
    /// that no other process has, such as `p1-3`.
    pub commands: Vec<Vec<String>>,
    /// By the library's own names.
    pub producer_properties: BTreeMap<String, String>,
    pub consumer_properties: BTreeMap<String, String>,
}

/// A driver has crashed, hung or violated the protocol.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Failure {
    pub client: String,
    /// When it last worked, by the run's clock.
    pub at_ms: u64,
    /// Continues "the driver …".
    pub reason: String,
}

impl fmt::Display for Failure {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Failure { client, reason, .. } = self;
        let of_client = if client == PROBE { String::new() } else { format!(" of {client}") };
        write!(
            formatter,
            "the driver{of_client} {reason}; see {LOGS}/{client}.log in the run directory"
        )
    }
}

/// What the drivers of a run share: their settings, their library's capabilities, their failures.
pub struct Drivers {
    settings: DriverSettings,
    logs: PathBuf,
    /// Of the first process. All others must have the same.
    hello: OnceLock<Hello>,
    failures: Arc<Mutex<Vec<Failure>>>,
    untranslated: Mutex<BTreeSet<String>>,
    /// Of the load, with their names.
    clients: Mutex<Vec<(String, Weak<Driver>)>>,
}

fn locked<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().expect("no holder of this lock panics")
}

impl Drivers {
    /// Runs each command until its hello.
    ///
    /// # Errors
    /// There is no command, the logs cannot be created, or a driver sends no acceptable hello.
    pub fn start(settings: DriverSettings, run_directory: &Path) -> anyhow::Result<Arc<Drivers>> {
        anyhow::ensure!(!settings.commands.is_empty(), "the driver has no command");
        let logs = run_directory.join(LOGS);
        std::fs::create_dir_all(&logs)
            .with_context(|| format!("cannot create {}", logs.display()))?;
        let (hello, failures, untranslated, clients) = Default::default();
        let drivers = Arc::new(Drivers { settings, logs, hello, failures, untranslated, clients });
        for turn in 0..drivers.settings.commands.len() {
            drivers.probe(turn).channel()?;
        }
        Ok(drivers)
    }

    fn hello(&self) -> &Hello {
        self.hello.get().expect("`start` has received it")
    }

    /// Name and version.
    pub fn library(&self) -> (String, String) {
        (self.hello().library.clone(), self.hello().version.clone())
    }

    /// Whether the driver announced the capability in its hello.
    pub fn has(&self, capability: Capability) -> bool {
        self.hello().capabilities.contains(&capability)
    }

    /// Complete once all clients have ended: a hang is detected only after some time.
    pub fn failures(&self) -> Vec<Failure> {
        locked(&self.failures).clone()
    }

    /// The properties that had no effect so far, without highwater's own tuning of librdkafka.
    pub fn untranslated(&self) -> Vec<String> {
        locked(&self.untranslated).iter().cloned().collect()
    }

    /// Fails if the library refuses these settings. Needs no cluster.
    ///
    /// # Errors
    /// The library refuses the settings or cannot translate an essential one, or the driver fails.
    pub fn check(
        self: &Arc<Self>,
        producer: &ProducerSettings,
        consumer: Option<&ConsumerSettings>,
    ) -> Result<(), ClientError> {
        let probe = self.probe(0);
        let mut instances = vec![probe.open_producer(producer, Box::new(|_| Ok(())))?.0];
        if let Some(settings) = consumer {
            let opened = match settings.group {
                Some(_) => probe.open_member(settings, vec![PROBE.to_owned()]),
                None => probe.open_reader(settings, Position::list(PROBE, &[(0, 0)].into())),
            };
            instances.push(opened?.0);
        }
        // Closing the instances could wait for a broker.
        probe.stop();
        Ok(())
    }

    fn probe(self: &Arc<Self>, turn: usize) -> Driver {
        // The port of the discard service: no broker listens there.
        self.driver(PROBE, turn, Connection::plaintext("127.0.0.1:9"), None)
    }

    /// For measurements without a history, by the first command.
    pub fn meter(self: &Arc<Self>, connection: Connection) -> Driver {
        self.driver("meter", 0, connection, None)
    }

    /// The driver of a further client. Its process runs from its first instance until it is
    /// dropped.
    pub fn client(
        self: &Arc<Self>,
        name: &str,
        connection: &Connection,
        history: &Arc<dyn History>,
    ) -> Arc<Driver> {
        let mut clients = locked(&self.clients);
        let driver = self.driver(name, clients.len(), connection.clone(), Some(history.clone()));
        let driver = Arc::new(driver);
        clients.push((name.to_owned(), Arc::downgrade(&driver)));
        driver
    }

    fn driver(
        self: &Arc<Self>,
        name: &str,
        turn: usize,
        connection: Connection,
        history: Option<Arc<dyn History>>,
    ) -> Driver {
        let command = self.settings.commands[turn % self.settings.commands.len()].clone();
        let (drivers, name, state) = (self.clone(), name.to_owned(), Mutex::new(State::Idle));
        Driver { drivers, name, command, connection, history, state }
    }

    /// Each client so far, with the index of its command.
    pub fn placements(&self) -> Vec<(String, usize)> {
        let turns = (0..self.settings.commands.len()).cycle();
        locked(&self.clients).iter().map(|(name, _)| name.clone()).zip(turns).collect()
    }

    /// Ends all processes.
    pub fn stop(&self) {
        let clients = locked(&self.clients).clone();
        std::thread::scope(|scope| {
            for driver in clients.iter().filter_map(|(_, driver)| driver.upgrade()) {
                scope.spawn(move || driver.stop());
            }
        });
    }
}

/// The driver process of one client. It starts with the first instance, and again after a kill.
pub struct Driver {
    drivers: Arc<Drivers>,
    name: String,
    command: Vec<String>,
    connection: Connection,
    /// For the time of a failure. `None`: the run has not begun.
    history: Option<Arc<dyn History>>,
    state: Mutex<State>,
}

enum State {
    /// The next instance starts a process.
    Idle,
    /// Also after its failure.
    Started { process: Process, _renewal: Option<Renewal> },
    /// No process starts, for this reason.
    Ended(String),
}

impl Driver {
    /// Also returns the settings that the library really uses.
    pub(crate) fn open_producer(
        &self,
        settings: &ProducerSettings,
        on_outcomes: OnOutcomes,
    ) -> Result<(Instance, ProducerSettings), ClientError> {
        let open = self.fields(&settings.properties, &self.drivers.settings.producer_properties);
        let (instance, reply) = self.open(Request::OpenProducer, open, Some(on_outcomes))?;
        let missing = || instance.fail("replied to \"open_producer\" without \"producer\"");
        let used = reply.producer.ok_or_else(missing)?;
        let settings = ProducerSettings {
            acks: used.acks,
            idempotence: used.idempotence,
            retries: used.retries,
            in_flight_requests_max: used.in_flight_requests_max,
            properties: without_secrets(reply.properties),
            library: self.library(),
            ..settings.clone()
        };
        Ok((instance, settings))
    }

    pub(crate) fn open_reader(
        &self,
        settings: &ConsumerSettings,
        offsets: Vec<Position>,
    ) -> Result<(Instance, ConsumerSettings), ClientError> {
        self.open_consumer(settings, |open| Request::OpenReader(Open { offsets, ..open }))
    }

    pub(crate) fn open_member(
        &self,
        settings: &ConsumerSettings,
        topics: Vec<String>,
    ) -> Result<(Instance, ConsumerSettings), ClientError> {
        self.open_consumer(settings, |open| Request::OpenMember(Open { topics, ..open }))
    }

    fn open_consumer<'a>(
        &'a self,
        settings: &'a ConsumerSettings,
        request: impl FnOnce(Open<'a>) -> Request<'a>,
    ) -> Result<(Instance, ConsumerSettings), ClientError> {
        let open = self.fields(&settings.properties, &self.drivers.settings.consumer_properties);
        let (instance, reply) = self.open(request, open, None)?;
        let (properties, library) = (without_secrets(reply.properties), self.library());
        Ok((instance, ConsumerSettings { properties, library, ..settings.clone() }))
    }

    fn library(&self) -> String {
        let Hello { library, version, .. } = self.drivers.hello();
        format!("{library} {version}")
    }

    fn fields<'a>(&'a self, properties: &'a Properties, native: &'a Properties) -> Open<'a> {
        Open {
            bootstrap_servers: &self.connection.bootstrap_servers,
            properties,
            native_properties: native,
            security: self.connection.portable_properties(),
            java_security: &self.connection.java_properties,
            offsets: Vec::new(),
            topics: Vec::new(),
        }
    }

    fn open<'a>(
        &self,
        request: impl FnOnce(Open<'a>) -> Request<'a>,
        open: Open<'a>,
        on_outcomes: Option<OnOutcomes>,
    ) -> Result<(Instance, Reply), ClientError> {
        let Open { properties, native_properties, .. } = open;
        let instance = Instance::new(self.channel()?, on_outcomes);
        let reply = instance.request(&request(open))?;
        if let Some(error) = &reply.error {
            return Err(instance.fail(&format!("refused its settings: {error}")));
        }
        let chosen = properties.iter().filter(|(name, value)| !profile::is_tuning(name, value));
        for (name, value) in chosen.chain(native_properties) {
            if reply.untranslated.contains(name) {
                if is_decisive(name, value) {
                    return Err(instance.fail(&format!("cannot translate {name}={value}")));
                }
                locked(&self.drivers.untranslated).insert(name.clone());
            }
        }
        Ok((instance, *reply))
    }

    /// Starts the process if there is none, and waits for its hello.
    fn channel(&self) -> Result<Arc<Channel>, ClientError> {
        let ended = |why: &str| ClientError::fatal(DRIVER_ENDED, why);
        let mut state = locked(&self.state);
        let channel = loop {
            match &*state {
                State::Started { process, .. } => break process.channel.clone(),
                State::Ended(why) => return Err(ended(why)),
                State::Idle => {}
            }
            let failed = |why: String| State::Ended(self.on_failure()(&why, Instant::now()));
            *state = self.spawn().unwrap_or_else(failed);
        };
        drop(state);
        if let Some(why) = channel.hello().and_then(|hello| self.refusal(&hello)) {
            channel.fail(&why, Instant::now());
        }
        channel.failure().map_or(Ok(channel), |why| Err(ended(&why)))
    }

    /// Why a process with this hello cannot be used.
    fn refusal(&self, hello: &Hello) -> Option<String> {
        if self.drivers.hello.get_or_init(|| hello.clone()) != hello {
            let (Hello { library, version, .. }, first) = (hello, self.library());
            return Some(format!("({library} {version}) differs from the first one ({first})"));
        }
        (self.connection.tokens.is_some() && !self.drivers.has(Capability::Tokens))
            .then(|| "lacks the capability \"tokens\", which OAUTHBEARER needs".to_owned())
    }

    fn spawn(&self) -> Result<State, String> {
        let unique = format!("{}-{}", self.name, PROCESSES.fetch_add(1, Ordering::Relaxed));
        let words = Vec::from_iter(self.command.iter().map(|w| w.replace("{client}", &unique)));
        let log = self.drivers.logs.join(format!("{}.log", self.name));
        let log = File::options().create(true).append(true).open(log);
        let log = log.map_err(|error| format!("has no log: {error}"))?;
        let process = Process::spawn(&words, log, self.on_failure()).map_err(|error| {
            format!("cannot be started with `{}`: {error}", printable(&words.join(" ")))
        })?;
        Ok(State::Started { _renewal: self.send_tokens(process.channel.clone()), process })
    }

    fn send_tokens(&self, channel: Arc<Channel>) -> Option<Renewal> {
        let source =
            self.connection.tokens.clone().filter(|_| self.drivers.has(Capability::Tokens))?;
        let send = move |Token { text, expires_wall_ms, extensions }: &Token| {
            let (expires_wall_ms, extensions) =
                (*expires_wall_ms, extensions.iter().cloned().collect());
            channel.send(None, &Request::Token { text, expires_wall_ms, extensions });
        };
        // The first token precedes the first instance.
        source().iter().for_each(&send);
        Some(Renewal::start(source, send))
    }

    fn on_failure(&self) -> OnFailure {
        let (client, history) = (self.name.clone(), self.history.clone());
        let failures = self.drivers.failures.clone();
        Box::new(move |reason, since| {
            let now_ms = history.as_ref().map_or(0, |history| history.now().mono_ns / 1_000_000);
            let at_ms = now_ms.saturating_sub(since.elapsed().as_millis() as u64);
            let failure = Failure { client: client.clone(), at_ms, reason: reason.to_owned() };
            let message = failure.to_string();
            tracing::info!("{message}");
            locked(&failures).push(failure);
            message
        })
    }

    /// Ends the process as in a crash. The next instance starts another one.
    pub(crate) fn kill(&self) {
        let mut state = locked(&self.state);
        if let State::Started { process, .. } = &mut *state {
            process.kill();
            *state = process.channel.failure().map_or(State::Idle, State::Ended);
        }
    }

    fn stop(&self) {
        *locked(&self.state) = State::Ended("the driver was stopped".to_owned());
    }
}

/// Whether the history would be false if the library ignored this property.
fn is_decisive(name: &str, value: &str) -> bool {
    matches!(
        (name, value),
        ("isolation.level", "read_committed")
            | ("group.protocol", "consumer")
            | ("transactional.id", _)
    )
}

fn without_secrets(properties: Properties) -> Properties {
    let public = properties.iter().filter(|(name, _)| !secrets::is_secret_name(name));
    public.map(|(name, value)| (printable(name), printable(value))).collect()
}
