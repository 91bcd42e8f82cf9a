//! Stage 1: creates the run directories, the workloads, and a cluster that is not running yet.

use crate::driver::Driver;
use crate::environment;
use crate::gate::Gate;
use crate::request::{Mode, Request, Round};
use crate::testbed::Testbed;
use crate::variant::Variant;
use crate::watch::Watch;
use anyhow::{Context, Result};
use clients::profile::{ProducerChoice, Profile};
use console::{Interrupt, Progress};
use generator::open_loop::Bursts;
use generator::sizes::Sizes;
use model::obligation::Planned;
use model::premise::{Basis, Premise};
use model::settings::{Commits, GroupProtocol};
use plan::{ClusterName, Millis, Mirror, Plan, Schedule, Site, TargetKind};
use running_time::{Clock, wall_ms};
use std::time::Duration;
use store::RunDir;
use store::run_record::{self, RunRecord, State};
use suite::Settings;
use targets::Found;
use targets::external::group_of;

/// How the stages tell the time, show their progress, and learn that they must end.
pub struct Control<'a> {
    pub mode: Mode,
    pub round: Option<Round<'a>>,
    pub watch: Option<&'a Watch>,
    pub clock: Clock,
    pub progress: Progress,
    pub interrupt: &'a Interrupt,
}

impl<'a> Control<'a> {
    fn new(mode: Mode, request: &Request<'a>, clock: Clock) -> Control<'a> {
        let time = request.plan.time;
        // A rough estimate of the run's length, only for the progress bar.
        let mirror_ms = if request.plan.mirror.is_some() { 40_000 } else { 0 };
        let program_ms =
            if request.plan.program.is_some() { plan::Program::EXPECTED_MS } else { 0 };
        let expected_ms = 2_000 + time.baseline.0 + time.run.0 + 12_000 + mirror_ms + program_ms;
        let progress = Progress::start(request.progress, clock, expected_ms);
        let round = request.explore.map(|guidance| Round { plan: request.plan, guidance });
        Control { mode, round, watch: None, clock, progress, interrupt: request.interrupt }
    }

    pub fn for_site(&self, site: Site) -> Control<'a> {
        // The explorer steers only cluster A: the faults on B are drawn before a round begins.
        let round = self.round.filter(|_| site == Site::A);
        let shows_state = false;
        Control { progress: self.progress.for_part(site.as_str(), shows_state), round, ..*self }
    }

    pub fn for_mirror(&self) -> Control<'a> {
        let (label, shows_state) = (ClusterName::Mirror.as_str(), true);
        Control { progress: self.progress.for_part(label, shows_state), ..*self }
    }
}

pub fn prepare<'a>(
    mode: Mode,
    request: &mut Request<'a>,
    paired: &[Plan],
) -> Result<(Testbed, Vec<Variant>, Control<'a>)> {
    // Missing software is reported before anything is created.
    let found = Found::for_plan(request.plan)?;
    if mode == Mode::Run {
        Gate::admit(&found, request)?;
    }
    running_time::start().context("the operating system refused a thread")?;
    let (started_wall_ms, clock) = (wall_ms(), Clock::start());
    let plans = with_own_topics(request, paired, started_wall_ms);
    let variants =
        plans.iter().map(|(id, plan)| create_variant(request, *id, plan, None, started_wall_ms));
    let mut variants: Vec<Variant> = variants.collect::<Result<_>>()?;
    let first = &variants[0].directory;
    let testbed = Testbed::create(found, request, &plans, first.clone(), started_wall_ms)?;
    variants[1..].iter().try_for_each(|other| other.directory.link("nodes", first))?;
    variants.iter_mut().try_for_each(|variant| record_target(variant, &testbed))?;
    Ok((testbed, variants, Control::new(mode, request, clock)))
}

/// Like [`prepare`], for a local cluster that exists already.
pub fn on_testbed<'a>(testbed: &Testbed, request: &Request<'a>) -> Result<(Variant, Control<'a>)> {
    running_time::start().context("the operating system refused a thread")?;
    let (started_wall_ms, clock) = (wall_ms(), Clock::start());
    let run_id = run_id(request.seed, started_wall_ms);
    let mut variant = create_variant(request, run_id, request.plan, None, started_wall_ms)?;
    record_target(&mut variant, testbed)?;
    Ok((variant, Control::new(Mode::Run, request, clock)))
}

/// Like [`prepare`], for the clusters A and B of a plan with a mirror.
pub fn two_sites<'a>(
    mode: Mode,
    request: &Request<'a>,
    mirror: &Mirror,
) -> Result<([Testbed; 2], [Variant; 2], Control<'a>)> {
    let [found_a, found_b] = Found::for_sites(request.plan, mirror)?;
    if mode == Mode::Run {
        Gate::admit(&found_a, request).context("cluster A")?;
        Gate::admit(&found_b, request).context("cluster B")?;
    }
    running_time::start().context("the operating system refused a thread")?;
    let (started_wall_ms, clock) = (wall_ms(), Clock::start());
    targets::mirror::check_properties(request.plan)?;
    targets::mirror::check_software(request.plan)?;
    let prepare_site = |found, plan: &Plan, cluster: ClusterName, directory_a| {
        let seed = cluster.seed(request.seed);
        let run_id = run_id(seed, started_wall_ms);
        let mut plan = plan.clone();
        // The copy of a local topic may be on an external cluster.
        if request.plan.has_external_site() {
            name_topic_after_run(&mut plan, run_id);
        }
        let mut variant = create_variant(request, run_id, &plan, directory_a, started_wall_ms)?;
        let site_request =
            &mut Request { plan: &plan, seed, again: String::new(), namespaces: None, ..*request };
        let (plans, directory) = ([(run_id, plan.clone())], variant.directory.clone());
        let testbed = Testbed::create(found, site_request, &plans, directory, started_wall_ms)?;
        record_target(&mut variant, &testbed)?;
        anyhow::Ok((testbed, variant))
    };
    let (testbed_a, variant_a) = prepare_site(found_a, request.plan, ClusterName::A, None)?;
    let directory_a = Some(&variant_a.directory);
    let (testbed_b, variant_b) = prepare_site(found_b, &mirror.b, ClusterName::B, directory_a)?;
    Ok(([testbed_a, testbed_b], [variant_a, variant_b], Control::new(mode, request, clock)))
}

fn record_target(variant: &mut Variant, testbed: &Testbed) -> Result<()> {
    let Variant { plan, record, directory, .. } = variant;
    record.target = plan.target.title(&testbed.software);
    record.versions.extend(testbed.versions.clone());
    record.brokers = testbed.cluster.brokers();
    let controllers = testbed.cluster.topology().controllers.into_iter();
    record.controllers = controllers.map(|member| (member.name, member.id)).collect();
    directory.write_json("run.json", record)
}

fn run_id(seed: u64, started_wall_ms: i64) -> u64 {
    seed ^ (started_wall_ms as u64).rotate_left(24)
}

fn name_topic_after_run(plan: &mut Plan, run_id: u64) {
    plan.topic.name = format!("{}-{}", group_of(&plan.target.prefix, run_id), plan.topic.name);
}

/// The plan of the request and those that are paired with it, each with a run id and with topics
/// that no other run uses.
pub fn with_own_topics(
    request: &Request<'_>,
    paired: &[Plan],
    started_wall_ms: i64,
) -> Vec<(u64, Plan)> {
    assert!(paired.iter().all(|other| request.plan.can_pair_with(other)));
    let first_id = run_id(request.seed, started_wall_ms);
    let with_own_topic = |(number, plan): (u64, &Plan)| {
        let (run_id, mut plan) = (first_id.wrapping_add(number), plan.clone());
        if plan.target.kind == TargetKind::External {
            name_topic_after_run(&mut plan, run_id);
        } else if !paired.is_empty() {
            plan.topic.name = format!("{}{}", plan.topic.name, number + 1);
        }
        (run_id, plan)
    };
    (0..).zip([request.plan].into_iter().chain(paired)).map(with_own_topic).collect()
}

/// Creates the run directory with its first files, builds the workload, and starts the driver.
/// `directory_a` is the directory of cluster A, if the plan is that of B.
fn create_variant(
    request: &Request<'_>,
    run_id: u64,
    plan: &Plan,
    directory_a: Option<&RunDir>,
    started_wall_ms: i64,
) -> Result<Variant> {
    let mut workload = suite::workloads::new(plan.workload.name);
    let mut settings = settings(plan);
    workload.require(&settings)?;
    let (directory, site) = match directory_a {
        Some(directory_a) => (directory_a.subdirectory(store::CLUSTER_B)?, run_record::Site::B),
        None => (
            request.store.create_run(&plan.name, request.seed, started_wall_ms)?,
            run_record::Site::A,
        ),
    };
    let mut record = first_record(request, plan, &directory, run_id, started_wall_ms);
    record.site = request.plan.mirror.is_some().then_some(site);
    let cluster = if directory_a.is_some() { ClusterName::B } else { ClusterName::A };
    record.planned = Planned {
        // A round chooses its faults while it runs.
        faults: match request.explore {
            Some(_) if cluster == ClusterName::A => 0,
            _ => Schedule::new(plan, cluster.seed(request.seed)).fault_count(),
        },
        has_aborts: settings.aborts_per_mille > 0,
        is_tiered: plan.topic.tiered,
        is_watch: false,
    };
    record.has_program = plan.program.is_some();
    directory.write("plan.toml", request.text.as_bytes())?;
    directory.write("plan.resolved.toml", plan.to_toml().as_bytes())?;
    directory.write_json("run.json", &record)?;
    record.versions.extend(workload.build(&settings, directory.path())?);
    record.checks = workload.checks().to_vec();
    let driver = Driver::start(plan, run_id, &mut settings, directory.path(), request.store)?;
    if let Some(driver) = &driver {
        driver.add_to_record(&mut record);
    }
    Ok(Variant { plan: plan.clone(), driver, directory, record, workload, settings })
}

/// What the plan sets for its workload.
pub fn settings(plan: &Plan) -> Settings {
    let (workload, target) = (plan.workload.clone(), &plan.target);
    let duration = |time: Millis| Duration::from_millis(time.0);
    // A fault that stalls a member also sets for how long the group tolerates that.
    let grace =
        plan.max_poll_interval().map(|grace| ("max.poll.interval.ms".into(), grace.0.to_string()));
    Settings {
        profile: match target.profile {
            plan::Profile::Fast => Profile::Fast,
            plan::Profile::KafkaDefaults => Profile::KafkaDefaults,
        },
        prefix: target.prefix.clone(),
        topic_keys: plan.topic.all_properties().into_keys().collect(),
        kafka_home: workload.kafka_home.or(target.kafka_home.clone()),
        drivers: None,
        producers: workload.producers,
        producer: ProducerChoice {
            acks: workload.acks,
            idempotence: workload.idempotence,
            retries: Some(workload.retries),
            in_flight_requests_max: Some(workload.in_flight),
            transactional_id: None,
            properties: workload.properties,
        },
        rate_per_s: workload.rate.per_second,
        bursts: workload.bursts.map(|plan::Bursts { burst, idle }| Bursts {
            burst_ns: burst.0.saturating_mul(1_000_000),
            idle_ns: idle.0.saturating_mul(1_000_000),
        }),
        record_bytes: Sizes {
            least: workload.record_bytes.least.0 as usize,
            most: workload.record_bytes.most.0 as usize,
        },
        topics: workload.topics,
        compresses: plan.workload.compression().is_some(),
        transaction_records_max: workload.transaction_records.unwrap_or(1).into(),
        aborts_per_mille: (workload.aborts.unwrap_or(0.0) * 1000.0) as u64,
        consumers: workload.consumers,
        consumer_racks: workload.consumer_racks,
        isolation: plan.application.isolation.unwrap_or(workload.name.isolation()),
        consumer_properties: plan.application.consumer_properties.clone(),
        commits: workload.commits.unwrap_or(Commits::After),
        group_protocol: workload.group_protocol.unwrap_or(GroupProtocol::Classic),
        member_properties: grace.into_iter().collect(),
        churn: workload.churn.filter(|churn| churn.0 > 0).map(duration),
        setup_max: duration(plan.time.setup),
        drain_max: duration(plan.time.heal),
        settle_max: duration(plan.time.settle),
        read_max: duration(plan.time.check),
    }
}

/// The command that repeats the steps that the explorer took in a round.
fn repeat_command(round: &RunDir, seed: u64) -> String {
    let steps = plan::shell::quoted(&round.file(explorer::STEPS_FILE).to_string_lossy());
    format!("highwater run {steps} --seed {seed}")
}

/// The command that compares settings under the faults of this run. `None`: `plan.resolved.toml`
/// cannot repeat the run, because it lacks the faults of a round and the properties of an
/// application's consumer or own library; or the plan has no faults, or has a mirror or a program.
fn compare_command(request: &Request<'_>, plan: &Plan, run: &RunDir) -> Option<String> {
    let sources = &plan.application.sources;
    let lacks_properties = sources.consumer_config.is_some()
        || sources.producer_config.is_some() && !plan.workload.client.is_built_in();
    let has_own_faults = request.explore.is_none() && plan.faults().next().is_some();
    let has_other_subject = request.plan.mirror.is_some() || plan.program.is_some();
    if lacks_properties || !has_own_faults || has_other_subject {
        return None;
    }
    let file = plan::shell::quoted(&run.file("plan.resolved.toml").to_string_lossy());
    // By default a comparison adds the highest load, and an operator with unclean elections.
    let operator = if plan.time.operator.is_none() { " --set time.operator=0s" } else { "" };
    let seed = request.seed;
    Some(format!("highwater compare {file} --seed {seed} --set time.throughput=0s{operator}"))
}

fn first_record(
    request: &Request<'_>,
    plan: &Plan,
    run: &RunDir,
    run_id: u64,
    started_wall_ms: i64,
) -> RunRecord {
    RunRecord {
        schema: run_record::SCHEMA.to_string(),
        state: State::Running,
        plan: plan.name.clone(),
        seed: request.seed,
        run: run_id,
        started_wall_ms,
        target: plan.target.kind.as_str().to_string(),
        is_external: plan.target.kind == TargetKind::External,
        defects: plan.target.defects.clone(),
        deadline_ms: plan.time.deadline.0,
        objectives: plan.objectives,
        partitions: plan.topic.partitions,
        workload: plan.workload.name.as_str().to_string(),
        profile: format!(
            "timeouts: {} profile, deadline {} ms",
            plan.target.profile.as_str(),
            plan.time.deadline.0
        ),
        again: match request.explore {
            Some(_) => repeat_command(run, request.seed),
            None => request.again.clone(),
        },
        compare: compare_command(request, plan, run),
        directory: run.path().display().to_string(),
        versions: environment::versions(),
        machine: environment::machine(),
        durability: plan.target.durability.unwrap_or_default(),
        not_checked: plan.left_out.iter().chain(&plan.application.not_checked).cloned().collect(),
        settle_ms: plan.time.settle.0,
        premises: vec![durability_premise(plan)],
        user_names: plan.application.user_names.clone(),
        ..RunRecord::default()
    }
}

/// Where the cluster stores a record before it acknowledges it. No request shows that, so it is a
/// premise of the verdict.
fn durability_premise(plan: &Plan) -> Premise {
    let basis = match (plan.target.kind, plan.target.durability) {
        (TargetKind::External, Some(_)) => Basis::Stated,
        (TargetKind::External, None) => Basis::Assumed,
        _ => Basis::Set,
    };
    let model = serde_json::json!(plan.target.durability.unwrap_or_default());
    let value = model.as_str().expect("a model has a name").into();
    Premise { subject: "cluster".into(), name: "durability".into(), value, basis, at_ms: None }
}
