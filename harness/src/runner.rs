//! Runs a plan: starts the cluster, runs load, faults and observer, heals, waits for full ISRs, reads every log, judges and reports.
//!
//! Guarantees: faults are healed and processes are stopped however the run ends. Every step is saved before the next one begins, so that an
//! error in a later step does not lose the history.

mod baseline;
mod client_control;
mod cluster_log;
mod collect;
mod defaults;
mod fault_log;
mod faults;
mod final_reads;
mod load;
mod load_status;
mod log_bounds;
mod log_starts;
mod members;
mod refusals;
pub mod rehearsal;
mod settings;
mod share_group;
pub mod startup;
mod steady_load;
mod streams;
mod target;
mod topic_changes;
mod unrecovered_nodes;
mod vanished;

use crate::analysis::{self, Analysis, Recorded};
use crate::cli::ProgressMode;
use crate::exit::Exit;
use crate::interrupt::Interrupt;
use crate::live_analysis::LiveAnalysis;
use crate::lost_records;
use crate::measure::Measure;
use crate::metrics::{self, Collection};
use crate::nearby;
use crate::progress::Progress;
use crate::recorder::{Clock, Recorder, wall_ms};
use crate::replicas::{self, FinalLog};
use crate::run_record::{self, RunRecord, State};
use crate::spill::FileSpill;
use crate::stderr::note;
use crate::store::{REPLICAS, RunDir, Store};
use crate::target::{Cluster, external};
use anyhow::{Context, Result};
use checker::Checker;
use clients::producer::Sessions;
use clients::streams::Application;
use clients::{ClientKind, TopicInUse};
use faults::{FaultStage, InjectedFaults};
use inject::{NetworkNamespaces, UndoLog};
pub use load::TOPIC;
use load::{Load, Shared};
use model::history::{Event, Phase, TopicRef};
use model::replicas::ReplicaReport;
use plan::{Plan, Schedule, TargetKind, WorkloadName};
use reports::facts::Facts;
use reports::formatting::grouped;
use share_group::ShareGroup;
use startup::CreatedTopic;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;
use target::{Found, Prepared};

/// The arguments of a run.
pub struct Request<'a> {
    pub plan: &'a Plan,
    /// The plan's source text, which is stored with the run.
    pub text: &'a str,
    pub seed: u64,
    pub store: &'a Store,
    pub progress: ProgressMode,
    pub quiet: bool,
    pub keep_data: bool,
    /// The command that repeats the fault schedule.
    pub again: String,
    pub interrupt: &'a Interrupt,
    /// The run's network namespaces ([`crate::target::isolation::enter`]), if the plan's faults need them.
    pub namespaces: Option<NetworkNamespaces>,
}

/// The result of a run.
pub struct Finished {
    pub facts: Facts,
    pub run: RunDir,
    pub exit: Exit,
    /// What could not be removed from the cluster, and why.
    pub left_behind: Vec<String>,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Mode {
    Run,
    /// See [`rehearsal`].
    Rehearsal,
}

/// Time for a controlled shutdown at the end of a run.
const STOP_GRACE: Duration = Duration::from_secs(10);

/// Runs a plan from start to end.
pub fn run(request: Request<'_>) -> Result<Finished> {
    run_as(Mode::Run, request)
}

fn run_as(mode: Mode, request: Request<'_>) -> Result<Finished> {
    let started_wall_ms = wall_ms();
    let run_id = request.seed ^ (started_wall_ms as u64).rotate_left(24);
    // Missing software is reported before anything is created.
    let found = Found::of(request.plan)?;
    let streams = streams::find(request.plan)?;
    let own_topics = external::with_own_topics(request.plan, run_id);
    let mut request = Request { plan: &own_topics, ..request };
    let run = request.store.create_run(&request.plan.name, request.seed, started_wall_ms)?;
    running_time::start().context("the operating system refused a thread")?;
    let clock = Clock::start();
    let mut record = first_record(&request, &run, run_id, started_wall_ms);
    run.write("plan.toml", request.text.as_bytes())?;
    run.write("plan.resolved.toml", request.plan.to_toml().as_bytes())?;
    run.write_json("run.json", &record)?;
    let application = streams.map(|kafka| streams::build(kafka, &run).map(Arc::new)).transpose()?;
    let undo = UndoLog::create(&request.store.undo_dir()).with_context(|| {
        format!(
            "cannot write undo records in {}; without them a killed run could not be cleaned up",
            request.store.undo_dir().display()
        )
    })?;
    let namespaces = request.namespaces.take();
    let Prepared { cluster, software, versions } =
        found.prepare(&request, &run, run_id, started_wall_ms, namespaces, &undo)?;
    record.target = request.plan.target.title(&software);
    record.versions.extend(versions);
    record.versions.extend(application.iter().map(|one| ("streams".into(), one.library.clone())));
    record.brokers = cluster.brokers();
    run.write_json("run.json", &record)?;

    let shortened = (mode == Mode::Rehearsal).then(|| rehearsal::shortened(request.plan));
    let mut active =
        ActiveRun::new(mode, &request, run.clone(), record, cluster, clock, undo.clone());
    let recorded = active.execute(application, shortened.as_ref());
    let ActiveRun { cluster: mut stopped, progress, final_logs, .. } = active;
    stopped.stop(STOP_GRACE);
    let mut recorded = match recorded {
        Ok(recorded) => recorded,
        Err(error) => {
            progress.finish();
            stopped.remove(request.keep_data);
            if !request.keep_data {
                // It may have filled the disk, so that the next run would fail too.
                collect::delete_data(&run, &stopped.names());
            }
            let _ = finish_undo(undo);
            return Err(error);
        }
    };
    if request.plan.target.kind == TargetKind::External {
        recorded.record.warnings.extend(fault_log::may_arrive_late(&recorded.faults));
        recorded.record.repair =
            unrecovered_nodes::repair(&recorded.record.absent, undo.unhealed(), request.store);
        run.write_json("run.json", &recorded.record)?;
    }
    if recorded.record.interrupted.is_none() {
        let replicas = compare_replicas(&request, stopped.as_ref(), &final_logs);
        run.write_json(REPLICAS, &replicas)?;
        recorded.replicas = Some(replicas);
    }
    let interrupted = recorded.record.interrupted.is_some();
    let Analysis { mut facts, losses } = analysis::analyse(recorded);
    facts.excerpts = collect::excerpts(&run, &facts);
    facts.nearby = nearby::operations(&run.file("history.hwh"), &facts.verdict);
    if !losses.records.is_empty() {
        // The verdict is saved first: it does not depend on the explanation.
        run.write_json("verdict.json", &facts.verdict)?;
        let data_dir = |node: &str| stopped.stopped_data_dir(node);
        let explained = lost_records::explain(&run, &facts, &losses, data_dir);
        run.write_json(lost_records::FILE, &explained)?;
        facts.forensics = Some(explained);
    }
    // From here on, `highwater check` can repeat every step from the stored files.
    stopped.remove(collect::keeps_data(&facts, request.keep_data));
    collect::save(&run, &mut facts, request.keep_data)?;
    progress.finish();
    finish_undo(undo)?;
    let exit = match (Exit::of(facts.verdict.verdict), interrupted) {
        (Exit::Broken, _) => Exit::Broken,
        (_, true) => request.interrupt.exit(),
        (exit, false) => exit,
    };
    Ok(Finished { facts, run, exit, left_behind: stopped.left_behind() })
}

/// Compares the files of stopped nodes, or what the brokers of an external cluster return.
fn compare_replicas(
    request: &Request<'_>,
    cluster: &dyn Cluster,
    logs: &[FinalLog],
) -> ReplicaReport {
    let plan = request.plan;
    if plan.target.kind != TargetKind::External {
        return replicas::compare(logs, |node| cluster.stopped_data_dir(node).unwrap_or_default());
    }
    let limit = Duration::from_millis(plan.time.check.0);
    let running = replicas::RunningCluster {
        // A broker that throttles a client does not read its next request for a while.
        admin: admin::Admin::new(&cluster.bootstrap(), limit.min(Duration::from_secs(30))).into(),
        brokers: &cluster.brokers(),
        durability: plan.target.durability.unwrap_or_default(),
        deadline: running_time::Instant::now() + limit,
        interrupted: &|| request.interrupt.is_set(),
    };
    running.compare(logs)
}

/// Removes the undo records, except those of faults that could not be healed.
fn finish_undo(undo: UndoLog) -> Result<()> {
    let nodes = undo.finish().context("cannot remove the undo records")?;
    if !nodes.is_empty() {
        let nodes = nodes.into_iter().collect::<Vec<_>>().join(", ");
        note!("a fault may still be in effect on {nodes}; `highwater doctor --clean` heals it");
    }
    Ok(())
}

fn first_record(
    request: &Request<'_>,
    run: &RunDir,
    run_id: u64,
    started_wall_ms: i64,
) -> RunRecord {
    let plan = request.plan;
    RunRecord {
        schema: run_record::SCHEMA.to_string(),
        state: State::Running,
        plan: plan.name.clone(),
        seed: request.seed,
        run: run_id,
        started_wall_ms,
        target: plan.target.kind.as_str().to_string(),
        defects: plan.target.defects.clone(),
        brokers: BTreeMap::new(),
        deadline_ms: plan.time.deadline.0,
        partitions: plan.topic.partitions,
        up_ms: None,
        workload: plan.workload.name.as_str().to_string(),
        profile: format!(
            "timeouts: {} profile, deadline {} ms",
            plan.target.profile.as_str(),
            plan.time.deadline.0
        ),
        again: request.again.clone(),
        directory: run.path().display().to_string(),
        versions: run_record::versions(),
        machine: run_record::machine(),
        broker_settings: BTreeMap::new(),
        durability: plan.target.durability.unwrap_or_default(),
        weaker_defaults: Vec::new(),
        not_checked: plan.left_out.iter().cloned().collect(),
        consumers: Vec::new(),
        warnings: Vec::new(),
        metrics_missing: None,
        never_recovered: None,
        absent: Vec::new(),
        repair: None,
        settle_ms: plan.time.settle.0,
        throttled_ms: 0,
        interrupted: None,
        cut: None,
    }
}

/// A run whose cluster may be running.
struct ActiveRun<'a> {
    mode: Mode,
    plan: &'a Plan,
    seed: u64,
    interrupt: &'a Interrupt,
    directory: RunDir,
    record: RunRecord,
    cluster: Box<dyn Cluster>,
    clock: Clock,
    undo: UndoLog,
    progress: Progress,
    /// The logs after the final reads.
    final_logs: Vec<FinalLog>,
}

impl<'a> ActiveRun<'a> {
    fn new(
        mode: Mode,
        request: &Request<'a>,
        directory: RunDir,
        record: RunRecord,
        cluster: Box<dyn Cluster>,
        clock: Clock,
        undo: UndoLog,
    ) -> ActiveRun<'a> {
        let time = &request.plan.time;
        let expected_ms = 2_000 + time.baseline.0 + time.run.0 + 12_000;
        let progress = Progress::start(request.progress, request.quiet, expected_ms);
        let (plan, interrupt, seed) = (request.plan, request.interrupt, request.seed);
        let final_logs = Vec::new();
        ActiveRun {
            mode,
            plan,
            seed,
            interrupt,
            directory,
            record,
            cluster,
            clock,
            undo,
            progress,
            final_logs,
        }
    }

    /// Runs everything from the start of the cluster to the end of the history. `shortened`: replaces the plan once the cluster is ready.
    fn execute(
        &mut self,
        application: Option<Arc<Application>>,
        shortened: Option<&'a Plan>,
    ) -> Result<Recorded> {
        let target = self.record.target.clone();
        self.progress.phase(
            self.clock.ms(),
            "up",
            &format!("starting {target}, seed {}", self.seed),
        );
        if self.plan.target.kind == TargetKind::External {
            let bytes = external::volume::bytes_max(self.plan, self.cluster.brokers().len());
            self.progress.event(self.clock.ms(), &external::volume::text(bytes));
        }
        let interrupt = self.interrupt;
        let made =
            startup::start(self.plan, self.cluster.as_mut(), self.clock, &|| interrupt.is_set())?;
        if self.plan.target.kind == TargetKind::External {
            external::rights::require_for_faults(self.plan, self.cluster.as_ref(), &|| {
                interrupt.is_set()
            })?;
        }
        self.record.brokers = self.cluster.brokers();
        self.record.up_ms = Some(made.up_ms);
        self.record.warnings = made.warnings.clone();
        let names = self.cluster.names().into_iter().map(|name| (name, BTreeMap::new()));
        self.record.broker_settings = names.collect();
        self.record.broker_settings.extend(made.brokers.clone());
        if self.plan.target.kind == TargetKind::External {
            defaults::compare(
                &self.cluster.bootstrap(),
                &made.topics[0].settings,
                &mut self.record,
            );
        }
        let share_group = (self.plan.workload.name == WorkloadName::ShareGroups).then(|| {
            let bootstrap = self.cluster.bootstrap();
            let name = external::group_of(&self.plan.target.prefix, self.record.run);
            ShareGroup::prepare(self.plan, &bootstrap, &name, &made.topics[0], &|| {
                interrupt.is_set()
            })
        });
        let share_group = share_group.transpose()?;
        self.plan = shortened.unwrap_or(self.plan);

        let (recorder, recorded_events) =
            Recorder::create(&self.directory.file("history.hwh"), self.clock)?;
        let spill = Box::new(FileSpill::new(self.directory.path()));
        let options = analysis::checker_options(self.record.settle_ms);
        let checker = Checker::with_spill(options, spill);
        let measure = Measure::new(self.plan.time.deadline.0);
        let live_analysis =
            LiveAnalysis::start(recorded_events, self.plan.topic.partitions, checker, measure);
        let shared = Shared {
            run: self.record.run,
            prefix: self.plan.target.prefix.clone(),
            seed: self.seed,
            bootstrap: self.cluster.bootstrap(),
            recorder: recorder.clone(),
            sessions: Arc::new(Sessions::default()),
            topic: Arc::new(TopicInUse::new(TOPIC, self.plan.topic.partitions)),
            settings: made.topics[0].settings.clone(),
            share_group,
            application,
        };
        let (run, seed, plan) = (self.record.run, self.seed, self.plan.name.clone());
        recorder.note(Event::Run { run, seed, plan });
        for (topic, made) in (0..).map(TopicRef).zip(&made.topics) {
            let (name, topic_id, settings) = (made.name.clone(), made.id, made.settings.clone());
            recorder.note(Event::Topic { topic, name, topic_id, settings });
        }
        let mut load = load::start(self.plan, &made.topics, &shared)?;
        self.record.consumers = vec![load.reader_settings(self.plan)];
        self.cluster.set_clients(Box::new(load.client_control()));
        self.directory.write_json("run.json", &self.record)?;

        let stages = self.measured_stages(&mut load, &made.topics, &shared, &live_analysis);
        // After an error clients may still be running. The history ends only after the last of them has.
        let finished = load.finish_producers().and(load.finish_readers());
        recorder.note(Event::Phase { phase: Phase::Done });
        self.record.warnings.extend(recorder.obstacles.quotas());
        let history = recorder.finish();
        // The analysis ends when all senders are dropped.
        drop(load);
        drop(shared);
        drop(recorder);
        let analysed = live_analysis.join();
        let (faults, observations) = stages?;
        finished?;
        history?;
        let (checker, measure) = analysed?;
        self.record.state = State::Recorded;
        self.directory.write_json("run.json", &self.record)?;
        let (record, replicas) = (self.record.clone(), None);
        let metrics = metrics::series::of(&self.directory);
        Ok(Recorded { record, checker, measure, faults, observations, replicas, metrics })
    }

    /// Runs all stages while the nodes' metrics are collected.
    fn measured_stages(
        &mut self,
        load: &mut Load,
        topics: &[CreatedTopic],
        shared: &Shared,
        live_analysis: &LiveAnalysis,
    ) -> Result<(Vec<model::fault::FaultRecord>, Vec<model::cluster::Observation>)> {
        let collection = match self.cluster.metrics() {
            Ok(nodes) => {
                let excluded = self.cluster.excluded();
                Some(metrics::start(
                    nodes,
                    excluded,
                    self.clock,
                    &self.directory.file(metrics::FILE),
                )?)
            }
            Err(why) => {
                self.record.metrics_missing = Some(why);
                None
            }
        };
        let stages = log_starts::recorded_during(self.plan, topics, shared, || {
            self.stages(load, topics, shared, live_analysis)
        });
        // Also after an error: the metrics until then are part of the run.
        if let Some(why) = collection.and_then(Collection::stop) {
            let file = metrics::FILE;
            self.record.warnings.push(format!("{file} is incomplete: {why}"));
        }
        stages
    }

    /// Baseline, faults, healing and final reads.
    fn stages(
        &mut self,
        load: &mut Load,
        topics: &[CreatedTopic],
        shared: &Shared,
        live_analysis: &LiveAnalysis,
    ) -> Result<(Vec<model::fault::FaultRecord>, Vec<model::cluster::Observation>)> {
        let mut schedule = Schedule::new(self.plan, self.seed);
        if self.mode == Mode::Rehearsal {
            schedule.items.clear();
        }
        let mut stage = FaultStage::new(self, schedule, shared, live_analysis.counters.clone())?;
        let executed = stage.execute(load);
        let InjectedFaults { faults, cluster_log, interrupted } = stage.finish()?;
        if interrupted.is_some() {
            self.record.interrupted = interrupted;
        }
        executed?;
        if self.mode == Mode::Rehearsal {
            self.end_failed_rehearsal(shared)?;
        }
        self.record.warnings.extend(fault_log::warnings(&faults));
        self.progress.phase(self.clock.ms(), "settle", "waiting until every ISR is full");
        shared.recorder.note(Event::Phase { phase: Phase::Settle });
        let dropped = load.finish_producers()?;
        if dropped > 0 {
            self.record.warnings.push(format!(
                "the producers could not keep up with {}: {} sends were not made; use a lower [workload] rate, or a faster machine",
                self.plan.workload.rate,
                grouped(dropped)
            ));
        }
        let interrupt = self.interrupt;
        let twice = || interrupt.is_urgent();
        // A fault may have replaced brokers.
        let shared = &Shared { bootstrap: self.cluster.bootstrap(), ..shared.clone() };
        let incomplete_logs = final_reads::wait_for_full_isrs(self.plan, &shared.bootstrap, &twice);
        // The observer stops only now: the time until all ISRs are full belongs to the recovery from a fault.
        let observations = cluster_log.finish()?;
        if let Err(why) = &incomplete_logs {
            let warning = format!("whether the cluster had recovered is not known: {why}");
            self.record.warnings.push(warning);
        }
        if let Ok(incomplete_logs) = incomplete_logs {
            let mut absent = unrecovered_nodes::find(
                self.plan,
                self.cluster.as_mut(),
                &faults,
                &observations,
                &twice,
            );
            let brokers = &self.record.brokers;
            let never_recovered =
                unrecovered_nodes::assign_logs(&mut absent, incomplete_logs, brokers);
            for node in &absent {
                self.progress.event(self.clock.ms(), &format!("not returned: {}", node.because));
            }
            for log in &never_recovered {
                self.progress.event(self.clock.ms(), &format!("never recovered: {log}"));
            }
            self.record.absent = absent;
            self.record.never_recovered = Some(never_recovered);
        }
        // A group is stuck only if the same members have waited for `time.settle`.
        load.stop_replacing_members()?;
        shared.recorder.note(Event::Phase { phase: Phase::CatchUp });
        let vanished = vanished::logs(topics, shared);
        if vanished.is_empty() {
            final_reads::catch_up(self.plan, shared, load, &twice);
        }
        self.progress.phase(
            self.clock.ms(),
            "read",
            "two readers read every partition from start to end",
        );
        shared.recorder.note(Event::Phase { phase: Phase::FinalReads });
        load.finish_readers()?;
        self.record.throttled_ms = shared.recorder.obstacles.throttled_ms_max(ClientKind::Consumer);
        self.record
            .warnings
            .extend(shared.application.iter().flat_map(|one| streams::warnings(one)));
        let brokers = &self.record.brokers;
        self.final_logs = final_reads::read(self.plan, topics, &vanished, brokers, shared, &twice)?;
        let counters = &live_analysis.counters;
        let polled = counters.polled.load(std::sync::atomic::Ordering::Relaxed);
        self.progress.phase(
            self.clock.ms(),
            "judge",
            &format!("all readers received {} records in total", grouped(polled)),
        );
        Ok((faults, observations))
    }
}
