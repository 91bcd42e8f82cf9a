//! Starts the cluster, waits until it serves requests, creates the plan's topics, and reads back
//! the settings in force.

mod settings;

use crate::local::clocks;
use crate::{Cluster, tiering, topics};
use admin::refusals::explained_attempt;
use admin::{Admin, AdminError, Topic};
use anyhow::Result;
use console::Refused;
use model::settings::BrokerSettings;
use plan::Plan;
use running_time::{Clock, WaitError, wait_for, wall_ms};
use std::collections::BTreeMap;
use std::time::Duration;
use suite::CreatedTopic;

/// The cluster after its start.
pub struct StartedCluster {
    /// In the order of the plan's topics.
    pub topics: Vec<CreatedTopic>,
    /// The settings in force, by node.
    pub brokers: BTreeMap<String, BrokerSettings>,
    pub warnings: Vec<String>,
    /// Time from the start of the first process until the topics existed, milliseconds.
    pub up_ms: u64,
}

/// Makes the cluster ready, and waits until every partition of the plans' topics has a leader and a
/// full ISR. Returns one result for each plan. The topics of all plans have the same replica
/// placement.
///
/// # Errors
/// The cluster is refused or not ready within `time.setup`, or the wait is interrupted.
pub fn start(
    plans: &[&Plan],
    cluster: &mut dyn Cluster,
    clock: Clock,
    interrupted: &dyn Fn() -> bool,
) -> Result<Vec<StartedCluster>> {
    cluster.make_ready(interrupted)?;
    let limit = Duration::from_millis(plans[0].time.setup.0);
    let mut admin = Admin::new(&cluster.bootstrap(), Duration::from_secs(2));
    let brokers = cluster.topology().brokers.len();
    wait_for_brokers(cluster, &mut admin, brokers, limit, interrupted)?;
    let stamping_brokers = cluster.stamping_brokers();
    if !stamping_brokers.is_empty() {
        wait_for("the topic for clock readings is created", limit, interrupted, || {
            clocks::make_topic(&mut admin, &stamping_brokers)
        })?;
    }
    let (mut started, mut created) = (Vec::new(), Vec::new());
    for plan in plans {
        created = create_topics(plan, &created, &mut admin, limit, interrupted)?;
        let up_ms = clock.ms();
        let (topics, warnings) = read_settings(plan, &created, &mut admin, limit, interrupted)?;
        started.push(StartedCluster { topics, brokers: BTreeMap::new(), warnings, up_ms });
    }
    let (brokers, differences) = settings::read_back(&cluster.requested_settings(), &mut admin);
    for result in &mut started {
        result.brokers.clone_from(&brokers);
        result.warnings.extend_from_slice(&differences);
    }
    Ok(started)
}

/// Waits until at least `wanted` brokers are registered and unfenced.
///
/// # Errors
/// A node has exited, `limit` has passed, or the wait is interrupted.
pub fn wait_for_brokers(
    cluster: &mut dyn Cluster,
    admin: &mut Admin,
    wanted: usize,
    limit: Duration,
    interrupted: &dyn Fn() -> bool,
) -> Result<()> {
    wait_for("every broker is registered", limit, interrupted, || {
        if let Some((name, how)) = cluster.take_exited().into_iter().next() {
            let log = last_lines(&cluster.log_since_start(&name), 5);
            return Err(WaitError::Fatal(format!(
                "{name} exited ({how}); its log ends with:\n{log}"
            )));
        }
        let alive =
            admin.registered_brokers().map_err(|error| WaitError::Retry(error.to_string()))?;
        let ready = alive.iter().filter(|broker| !broker.fenced).count();
        let reason =
            || WaitError::Retry(format!("{ready} of {wanted} brokers are registered and unfenced"));
        if ready >= wanted { Ok(()) } else { Err(reason()) }
    })
    .map_err(|error| Refused::could_not_run(format!("the cluster did not start: {error:#}")).into())
}

/// Creates the plan's topics, and waits until every partition has a leader and a full ISR.
/// `of_previous_plan`: the topics of the previous variant of the run, if there is one.
fn create_topics(
    plan: &Plan,
    of_previous_plan: &[Topic],
    admin: &mut Admin,
    limit: Duration,
    interrupted: &dyn Fn() -> bool,
) -> Result<Vec<Topic>> {
    let names = topics::names(plan);
    let mut all_so_far: Vec<Topic> = Vec::new();
    for (at, name) in names.iter().enumerate() {
        let new = topics::creation(&plan.topic_named(name), name.clone());
        let is_producers_topic = at < plan.workload.topics as usize;
        // A role, such as `leader`, must be the same node in all variants, and in all topics of
        // the producers.
        let placement = match (of_previous_plan.get(at), all_so_far.first()) {
            (Some(counterpart), _) => placement_like(counterpart),
            (None, Some(first)) if is_producers_topic => placement_like(first),
            (None, _) => planned_placement(plan),
        };
        wait_for("the topic is created", limit, interrupted, || {
            match admin.create_topic_on(&new, &placement) {
                Ok(_) => Ok(()),
                // The response to an earlier request was lost.
                Err(AdminError::Broker { code, .. }) if code == "TOPIC_ALREADY_EXISTS" => Ok(()),
                Err(error) => Err(explained_attempt(&error, &plan.target.prefix)),
            }
        })?;
        all_so_far = wait_for(
            "every partition has a leader and all its replicas in sync",
            limit,
            interrupted,
            || topics::in_sync(admin, &names[..=at], plan.topic.partitions),
        )?;
    }
    Ok(all_so_far)
}

fn placement_like(topic: &Topic) -> Vec<Vec<i32>> {
    topic.partitions.iter().map(|partition| partition.replicas.clone()).collect()
}

/// The replicas of each partition of the plan's topic. Empty: the cluster chooses them.
fn planned_placement(plan: &Plan) -> Vec<Vec<i32>> {
    if plan.program.is_none() || !plan.topic.replicas.is_empty() {
        return plan.topic.replicas.clone();
    }
    // A program may write to any one partition. A fault on `leader` must hit it all the same.
    let first_brokers = Vec::from_iter(1..=i32::from(plan.topic.replication_factor));
    vec![first_brokers; plan.topic.partitions as usize]
}

/// The topics with their settings in force, and warnings about those that differ from the plan's.
fn read_settings(
    plan: &Plan,
    created: &[Topic],
    admin: &mut Admin,
    limit: Duration,
    interrupted: &dyn Fn() -> bool,
) -> Result<(Vec<CreatedTopic>, Vec<String>)> {
    let (mut topics, mut warnings) = (Vec::new(), Vec::new());
    for topic in created {
        let properties = wait_for("the topic's settings can be read", limit, interrupted, || {
            admin
                .topic_settings(&topic.name)
                .map_err(|error| explained_attempt(&error, &plan.target.prefix))
        })?;
        let planned = plan.topic_named(&topic.name);
        if planned.tiered {
            tiering::require_on_topic(&properties)?;
        }
        let replicas = topic.partitions.iter().map(|partition| partition.replicas.len()).min();
        let settings = topics::settings_in_force(
            plan.topic.partitions,
            replicas.unwrap_or(0) as u16,
            properties,
        );
        let differences = topics::differences(&planned, &settings).into_iter();
        for warning in differences.chain(topics::other_placement(&plan.topic, topic)) {
            if !warnings.contains(&warning) {
                warnings.push(warning);
            }
        }
        topics.push(CreatedTopic {
            name: topic.name.clone(),
            id: *topic.id.as_bytes(),
            created_wall_ms: wall_ms(),
            settings,
        });
    }
    Ok((topics, warnings))
}

/// The last lines of a log, for an error message.
fn last_lines(log: &str, count: usize) -> String {
    let lines: Vec<&str> = log.lines().collect();
    if lines.is_empty() {
        return "(it is empty; is the disk full?)".to_string();
    }
    lines[lines.len().saturating_sub(count)..].join("\n")
}
