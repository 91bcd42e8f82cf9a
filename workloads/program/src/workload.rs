//! The program from its start to its final reads, as a [`Workload`].

use crate::baseline::Baseline;
use crate::history::History;
use crate::ids::Ids;
use crate::input::{Channel, Feed};
use crate::instances::{self, Instance, Supervisor};
use crate::log::Log;
use crate::outputs::{Readers, Sink};
use crate::placeholders::Placeholders;
use crate::topics;
use crate::traffic::{self, Traffic};
use admin::{Admin, Bootstrap};
use anyhow::{Context as _, Result};
use console::{Progress, Refused};
use inject::Proxies;
use inject::nodes::clients::Instances;
use model::cluster::Coordinated;
use model::finding::Scope;
use model::text::{counted, number};
use plan::fault::client::{ClientFault, Interruption};
use plan::{Fault, Input, Millis, Plan, Program};
use program_checker::history::{self, Client, Event, Output, OutputKind, Phase};
use program_checker::observed::{Observed, Record};
use proxy::{Network, Proxy, Route, UsedBy};
use running_time::background::Background;
use running_time::{Clock, wait_for};
use std::net::Ipv4Addr;
use std::path::Path;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;
use store::RunDir;
use suite::{Context, Load, LogAdmin, Recovery, TopicBounds, Workload};
use targets::local::Ports;

const REQUEST_TIMEOUT: Duration = Duration::from_secs(2);
/// A program may flush its buffers after a fault, and still drop or hold back new records. So the
/// next fault waits until it delivers again, this long after its first records.
const PAUSE_MS: u64 = 2_000;
/// For the program's shutdown at the end of the run.
const GRACE: Millis = Millis(30_000);
/// `docker run` passes SIGTERM on to its container, but not SIGKILL.
const GRACE_AFTER_ERROR: Millis = Millis(3_000);
const POLL_INTERVAL: Duration = Duration::from_millis(100);

/// What a run provides for the start of a program.
pub struct Setup<'a> {
    pub program: &'a Program,
    pub plan: &'a Plan,
    /// The number of the run.
    pub run: u64,
    pub directory: RunDir,
    pub bootstrap: Bootstrap,
    /// Those of the cluster, through which all clients connect.
    pub proxies: &'a Proxies,
    pub clock: Clock,
}

/// A program that has passed its baseline. Dropping it ends the instances.
pub struct Running {
    program: Program,
    history: Arc<History>,
    bootstrap: Bootstrap,
    supervisor: Arc<Supervisor>,
    readers: Readers,
    sink: Option<Sink>,
    feeders: Mutex<Vec<Background>>,
    /// The supervisor's, and those that read the outputs.
    threads: Mutex<Vec<Background>>,
    /// These exist for as long as the instances may use them.
    _directories: Vec<Placeholders>,
    _ports: Ports,
    _fixed_port: Option<Proxy>,
}

/// Creates the program's topics, starts it, and runs its baseline.
///
/// # Errors
///
/// A [`Refused`] if the program does not start, or does not deliver every record without faults.
pub fn start(
    setup: Setup<'_>,
    progress: &mut Progress,
    interrupted: &dyn Fn() -> bool,
) -> Result<Running> {
    let Setup { program, plan, directory, bootstrap, clock, .. } = &setup;
    let ids = Ids::for_run(setup.run);
    let keys = plan.topic.partitions.max(program.instances);
    directory.subdirectory(store::PROGRAM)?;
    let history = Arc::new(History::create(directory, *clock)?);
    history.record(Event::Setup(describe(program, keys, &ids)));

    let mut admin = Admin::new(bootstrap, REQUEST_TIMEOUT);
    let topic_ids = topics::create(plan, program, &mut admin, interrupted)?;
    let topic = |name: &str| traffic::Topic { name: name.into(), id: topic_ids[name] };
    let output_topics = Vec::from_iter(output_topics(program));
    setup.proxies.set_tap(Arc::new(Traffic {
        history: history.clone(),
        ids: ids.clone(),
        input: program.input_topic().map(topic),
        outputs: output_topics.iter().map(|name| topic(name)).collect(),
    }));

    let ports = Ports::choose(program.instances as usize)?;
    let (mut values, mut instances) = (Vec::new(), Vec::new());
    for (number, port) in (1..).zip(&ports.numbers) {
        let template = program.config.as_deref().map(Path::new);
        let own = Placeholders::prepare(number, bootstrap.servers(), *port, template)?;
        let log = Log::new(directory.create(&store::program_log(number))?, *clock);
        instances.push(Instance::new(&program.command.words, &own, log));
        values.push(own);
    }

    let connection = targets::connection::for_cluster(bootstrap);
    let feed = Feed {
        history: history.clone(),
        ids: ids.clone(),
        template: program.record.clone(),
        interval: Duration::from_secs(keys.into()) / program.rate.per_second.unwrap_or(1) as u32,
    };
    let channel = |key: u32| {
        let instance = &values[key as usize % values.len()];
        Channel::open(&program.input, key % plan.topic.partitions, instance, &connection)
    };
    // An input file exists before the program looks for it.
    let channels = (0..keys).map(channel).collect::<Result<Vec<_>>>()?;
    let sink = program.output_command.as_ref().map(|script| Sink {
        output: output_topics.len(),
        script: values[0].expand(script),
        environment: values[0].environment(),
    });
    let readers =
        Readers { history: history.clone(), ids, connection, partitions: plan.topic.partitions };
    let followers =
        output_topics.iter().enumerate().map(|(at, name)| readers.follow_topic(at, name));
    let mut threads = followers.collect::<Result<Vec<_>>>()?;
    threads.extend(sink.clone().map(|sink| readers.follow_sink(sink)));

    let fixed_port = program.port.map(|port| forward(port, bootstrap)).transpose()?;
    let supervisor = Arc::new(Supervisor::new(instances, history.clone()));
    let shared = supervisor.clone();
    threads.push(Background::repeat("supervisor", instances::POLL_INTERVAL, move || {
        shared.supervise()
    }));
    let running = Running {
        program: (*program).clone(),
        feeders: Mutex::new((0..).zip(channels).map(|(key, to)| feed.start(key, to)).collect()),
        threads: Mutex::new(threads),
        history,
        bootstrap: bootstrap.clone(),
        supervisor,
        readers,
        sink,
        _directories: values,
        _ports: ports,
        _fixed_port: fixed_port,
    };
    let Running { history, supervisor, .. } = &running;
    let has_faults_on_instances =
        plan.faults().any(|fault| matches!(fault, Fault::Client(ClientFault::Program(_))));
    Baseline { history, supervisor, bootstrap: bootstrap.servers(), has_faults_on_instances }
        .run(progress, interrupted)?;
    Ok(running)
}

/// In the order of the history's outputs. A sink follows them.
fn output_topics(program: &Program) -> impl Iterator<Item = &String> {
    program.output.iter().chain(&program.dead_letter)
}

fn describe(program: &Program, keys: u32, ids: &Ids) -> history::Setup {
    let output_of = |kind| move |name: &String| Output { name: name.clone(), kind };
    let mut outputs = Vec::from_iter(program.output.iter().map(output_of(OutputKind::Topic)));
    outputs.extend(program.dead_letter.iter().map(output_of(OutputKind::DeadLetterTopic)));
    let sink = Output { name: "the sink".into(), kind: OutputKind::Sink };
    outputs.extend(program.output_command.is_some().then_some(sink));
    history::Setup {
        command: program.command.text.clone(),
        instances: program.instances,
        delivery: program.promise,
        is_ordered: program.ordered,
        keys,
        first_id: ids.first,
        input: match &program.input {
            Input::Topic(name) => format!("the topic {name}"),
            Input::File(path) => format!("the file {path}"),
            Input::Http(url) => url.clone(),
            Input::Command(_) => "the input command".into(),
        },
        is_input_topic: program.input_topic().is_some(),
        outputs,
        patience_ms: program.patience.0,
    }
}

/// Makes the first broker reachable at this port. A client learns the other addresses from it.
fn forward(port: u16, bootstrap: &Bootstrap) -> Result<Proxy> {
    let upstream = bootstrap.addresses().next().context("the cluster has no broker")?.parse()?;
    let listen = (Ipv4Addr::LOCALHOST, port).into();
    let route =
        Route { node: 1, used_by: UsedBy::Only(0), listen, upstream, network: Network::own() };
    Proxy::start(vec![route], |_| None).map_err(|error| {
        let why = format!("cannot listen at {listen}: {error}; stop what uses this port");
        Refused::could_not_run(why).into()
    })
}

impl Running {
    /// For faults on them.
    pub fn instances(&self) -> Arc<dyn Instances> {
        self.supervisor.clone()
    }

    /// The workload of both. The records of `own` show what the cluster does meanwhile.
    pub fn beside(self, own: Box<dyn Workload>) -> Box<dyn Workload> {
        Box::new(Both { program: self, own })
    }

    fn groups(&self, group_of: fn(&Client) -> Option<&String>) -> Vec<String> {
        self.history.ask(|observed| observed.clients.iter().filter_map(group_of).cloned().collect())
    }

    fn recovery(&self, healed_ms: u64) -> Recovery {
        let now_ms = self.history.clock.ms();
        self.history.ask(|observed| {
            let since_ms = observed.resumed_ms(healed_ms).map_or(healed_ms, |ms| ms + PAUSE_MS);
            match observed.resumed_ms(since_ms) {
                None if observed.is_idle(since_ms, now_ms) => Recovery::Failed,
                None => Recovery::Pending,
                // A restart before that commit would undo the loss (FLINK-35749).
                Some(_) if observed.may_commit_past_gap(healed_ms, now_ms) => Recovery::Pending,
                Some(_) => Recovery::Complete,
            }
        })
    }

    /// Waits until all records have arrived, for as long as any of them does. A few further records
    /// follow them: some programs retry only then, and they show which ones it has moved past.
    fn drain(&self, interrupted: &dyn Fn() -> bool) {
        let clock = self.history.clock;
        // What the program drops after the last fault counts as after any other.
        let healed_ms = clock.ms();
        while self.recovery(healed_ms) == Recovery::Pending && !interrupted() {
            std::thread::sleep(POLL_INTERVAL);
        }
        self.history.record(Event::Phase { phase: Phase::Probing });
        let ended_ms = clock.ms();
        let is_over = |observed: &Observed| {
            // The acknowledgement of a record may still be on its way.
            let may_be_due = |record: &&Record| {
                record.phase != Phase::Probing
                    && (record.is_acknowledged || record.outcome_ms.is_none())
            };
            let mut due = observed.records().filter(may_be_due);
            observed.is_idle(ended_ms, clock.ms())
                || observed.resumed_ms(ended_ms).is_some()
                    && due.all(|record| record.delivered_ms.is_some())
        };
        while !self.history.ask(is_over) {
            if interrupted() {
                return;
            }
            std::thread::sleep(POLL_INTERVAL);
        }
        self.history.record(Event::Drained);
    }

    /// Shuts the program down, so that it writes what it has buffered, and reads everything.
    fn read(&self, limit: Duration) -> Result<()> {
        join(&self.feeders)?;
        self.supervisor.stop(Interruption::Terminate { grace: GRACE });
        join(&self.threads)?;
        let mut admin = Admin::new(&self.bootstrap, REQUEST_TIMEOUT);
        if let Some(input) = self.program.input_topic()
            && self.read_offsets(input, &mut admin, limit).is_ok()
        {
            self.readers.read_topic(None, input, &mut admin, limit);
        }
        for (output, topic) in output_topics(&self.program).enumerate() {
            self.readers.read_topic(Some(output), topic, &mut admin, limit);
        }
        self.sink.iter().for_each(|sink| self.readers.read_sink(sink));
        Ok(())
    }

    fn read_offsets(&self, input: &str, admin: &mut Admin, limit: Duration) -> Result<()> {
        let groups = self.groups(|client| match client {
            Client::Committer { group } => Some(group),
            _ => None,
        });
        for group in groups {
            let all = wait_for("the offsets are known", limit, &|| false, || {
                admin.group_offsets(&group)
            })?;
            let own = all.into_iter().filter(|((topic, _), _)| topic == input);
            let offsets = own.map(|((_, partition), offset)| (partition, offset)).collect();
            self.history.record(Event::Offsets { group, offsets });
        }
        Ok(())
    }
}

fn join(threads: &Mutex<Vec<Background>>) -> Result<()> {
    let threads = std::mem::take(&mut *threads.lock().unwrap_or_else(PoisonError::into_inner));
    threads.iter().for_each(Background::stop);
    threads.into_iter().try_for_each(Background::join)
}

impl Drop for Running {
    fn drop(&mut self) {
        self.supervisor.stop(Interruption::Terminate { grace: GRACE_AFTER_ERROR });
    }
}

struct Both {
    program: Running,
    own: Box<dyn Workload>,
}

/// The methods that precede `start` were called on `own` alone.
impl Workload for Both {
    fn start(&mut self, context: &Context, admin: &mut dyn LogAdmin) -> Result<Load> {
        let mut load = self.own.start(context, admin)?;
        let groups = self.program.groups(|client| match client {
            Client::Member { group } => Some(group),
            _ => None,
        });
        load.coordinated.extend(groups.into_iter().map(Coordinated::Group));
        self.program.history.record(Event::Phase { phase: Phase::Load });
        Ok(load)
    }

    fn starts_slowly(&self) -> bool {
        self.own.starts_slowly()
    }

    fn status(&self) -> Option<String> {
        let (sent, delivered) =
            self.program.history.ask(|observed| (observed.sent(), observed.delivered()));
        let sent = counted(sent.into(), "record", "records");
        Some(format!("{sent} sent, {} in the outputs", number(delivered)))
    }

    fn recovery(&self, healed_ms: u64) -> Recovery {
        self.program.recovery(healed_ms)
    }

    fn catch_up(
        &self,
        context: &Context,
        load: &Load,
        admin: &mut dyn LogAdmin,
        interrupted: &dyn Fn() -> bool,
    ) -> Result<()> {
        self.program.drain(interrupted);
        self.own.catch_up(context, load, admin, interrupted)
    }

    fn final_reads(&self, context: &Context, topics: &[TopicBounds<'_>]) -> Result<()> {
        self.program.read(context.settings.read_max)?;
        self.own.final_reads(context, topics)
    }

    fn warnings(&self) -> Vec<String> {
        self.own.warnings().into_iter().chain(self.program.history.error()).collect()
    }

    fn checks(&self) -> &'static [Scope] {
        self.own.checks()
    }
}
