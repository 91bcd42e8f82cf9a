//! Stage 2: starts the cluster, creates the topics, begins the histories, and starts the clients.

mod client_control;

use super::prepare::Control;
use crate::recorder::Recorder;
use crate::testbed::Testbed;
use crate::variant::{ActiveVariant, Loads, Variant};
use admin::Bootstrap;
use analysis::live::LiveAnalysis;
use analysis::measure::Measure;
use analysis::stored::checker_over;
use analysis::verdict::checker_options;
use anyhow::Result;
use client_control::ClientControl;
use clients::{History, TopicInUse};
use console::Refused;
use model::history::{Event, TOPIC, TopicRef};
use std::collections::BTreeMap;
use std::sync::Arc;
use store::run_record::RunRecord;
use suite::{Context, CreatedTopic};
use targets::external::{defaults, group_of, rights, volume};
use targets::startup::{self, StartedCluster};
use targets::{LogAdminClient, connection};

/// Starts the cluster and the clients of each variant. After a signal, any error becomes a
/// [`Refused`], because it says nothing about the cluster.
pub fn start(
    variants: Vec<Variant>,
    testbed: &mut Testbed,
    control: &mut Control<'_>,
) -> Result<Loads> {
    match start_all(variants, testbed, control) {
        Err(error) if control.interrupt.is_set() && !error.is::<Refused>() => {
            Err(Refused::could_not_run(format!("{error:#}")).into())
        }
        result => result,
    }
}

fn start_all(
    variants: Vec<Variant>,
    testbed: &mut Testbed,
    control: &mut Control<'_>,
) -> Result<Loads> {
    let Variant { plan, record, .. } = &variants[0];
    let cluster = testbed.cluster.as_mut();
    let action = if testbed.is_external { "connecting to" } else { "starting" };
    control.progress.phase("up", &format!("{action} {}, seed {}", record.target, record.seed));
    if testbed.is_external {
        let bytes = volume::bytes_max(plan, cluster.brokers().len());
        let text = volume::text(bytes.saturating_mul(variants.len() as u64));
        let more =
            if record.site.is_some() { ", and more for the mirror and its drill" } else { "" };
        control.progress.event(&format!("{text}{more}"));
    }
    let interrupt = control.interrupt;
    let interrupted = || interrupt.is_set();
    let plans = Vec::from_iter(variants.iter().map(|variant| &variant.plan));
    let started = startup::start(&plans, cluster, control.clock, &interrupted)?;
    if testbed.is_external {
        rights::require_for_faults(plan, cluster, &interrupted)?;
    }
    let (mut loads, mut instances) = (Loads::default(), None);
    for (mut variant, started) in variants.into_iter().zip(started) {
        record_settings(&mut variant.record, &started, testbed);
        if let Some(described) = &variant.plan.program {
            let setup = program::Setup {
                program: described,
                plan: &variant.plan,
                run: variant.record.run,
                directory: variant.directory.clone(),
                bootstrap: testbed.cluster.bootstrap(),
                proxies: testbed.cluster.require_proxies()?,
                clock: control.clock,
            };
            let running = program::start(setup, &mut control.progress, &interrupted)?;
            instances = Some(running.instances());
            variant.workload = running.beside(variant.workload);
        }
        loads.push(start_clients(variant, started.topics, testbed.cluster.bootstrap(), control)?);
    }
    // Plans with faults on their clients are not paired.
    let controls = loads[0].load.controls.clone();
    testbed.cluster.set_clients(Box::new(ClientControl { controls, instances }));
    Ok(loads)
}

/// Adds the settings in force, and the weaker defaults of an external cluster.
fn record_settings(record: &mut RunRecord, started: &StartedCluster, testbed: &Testbed) {
    let cluster = &testbed.cluster;
    record.brokers = cluster.brokers();
    record.up_ms = Some(started.up_ms);
    record.warnings.clone_from(&started.warnings);
    let names = cluster.names().into_iter().map(|name| (name, BTreeMap::new()));
    record.broker_settings = names.chain(started.brokers.clone()).collect();
    if !testbed.is_external {
        return;
    }
    let (brokers, tested) = (record.brokers.values().copied(), &started.topics[0].settings);
    let (weaker, error) =
        defaults::compare(&cluster.bootstrap(), brokers, tested, record.durability);
    record.weaker_defaults = weaker;
    record.not_checked.extend(error.map(|error| {
        format!("whether the cluster's defaults are weaker than the tested settings: {error}")
    }));
    if !record.weaker_defaults.is_empty() {
        record.warnings.push(format!(
            "the verdict does not apply to topics with the cluster's defaults {}; to test them, \
             use --like with such a topic, or these values in [topic]",
            record.weaker_defaults.join(", ")
        ));
    }
}

fn start_clients(
    variant: Variant,
    topics: Vec<CreatedTopic>,
    bootstrap: Bootstrap,
    control: &Control<'_>,
) -> Result<ActiveVariant> {
    let tests_tiering = variant.plan.topic.tiered;
    let Variant { directory, mut record, mut workload, settings, driver, .. } = variant;
    let (recorder, tail) = Recorder::create(&directory.file("history.hwh"), control.clock)?;
    let checker = checker_over(directory.path(), checker_options(record.settle_ms));
    let analysis =
        LiveAnalysis::start(tail, record.partitions, checker, Measure::new(record.deadline_ms));
    recorder.note(Event::Run { run: record.run, seed: record.seed, plan: record.plan.clone() });
    for (topic, made) in (0..).map(TopicRef).zip(&topics) {
        let (name, topic_id, settings) = (made.name.clone(), made.id, made.settings.clone());
        recorder.note(Event::Topic { topic, name, topic_id, settings });
    }
    if tests_tiering {
        recorder.note(Event::TieringTested);
    }
    // A driver reports the settings of its consumers itself, and only in the history.
    if driver.is_none() {
        record.consumers = vec![settings.live_reader("reader")];
    }
    directory.write_json("run.json", &record)?;
    let context = Context {
        run: record.run,
        seed: record.seed,
        group: group_of(&settings.prefix, record.run),
        connection: connection::for_cluster(&bootstrap),
        history: recorder.clone(),
        sessions: Arc::default(),
        filler: Arc::new(settings.filler(record.seed)),
        topic: Arc::new(TopicInUse::new(TOPIC, record.partitions)),
        topics,
        settings,
    };
    let interrupted = || control.interrupt.is_set();
    let load =
        workload.start(&context, &mut LogAdminClient::new(&bootstrap, &context, &interrupted))?;
    Ok(ActiveVariant {
        directory,
        record,
        workload,
        context,
        load,
        bootstrap,
        recorder,
        analysis,
        tests_tiering,
        driver,
    })
}
