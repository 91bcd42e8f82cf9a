//! Finds out before the first fault whether the cluster will allow what a run asks of it later, by
//! requests that change nothing.

use super::{REQUEST_TIMEOUT, group_of};
use crate::Cluster;
use admin::refusals::{explained, explained_attempt};
use admin::{Admin, AdminError};
use anyhow::{Context, Result, bail};
use console::Refused;
use model::fault::{Destroys, Role};
use plan::fault::Fault;
use plan::fault::topic::TopicFault;
use plan::{Client, FaultName, Plan};
use running_time::wait_for;
use std::time::Duration;

/// Refuses a cluster that deletes no topics: its lock would stay for ever.
pub(super) fn require_deletion(admin: &mut Admin, prefix: &str) -> Result<(), Refused> {
    // This deletes nothing, because no topic has the name of a group.
    match admin.delete_topic(&group_of(prefix, 0)) {
        Err(error) if error.has_code("TOPIC_DELETION_DISABLED") => {
            Err(Refused::could_not_run(explained(&error, prefix)))
        }
        _ => Ok(()),
    }
}

/// Refuses a plan with a fault that the cluster would refuse, or whose target it does not reveal.
/// The plan's topic exists.
///
/// # Errors
/// The cluster refuses the requests of a fault, does not respond, or is unfit for the plan.
pub fn require_for_faults(
    plan: &Plan,
    cluster: &dyn Cluster,
    interrupted: &dyn Fn() -> bool,
) -> Result<()> {
    let mut admin = Admin::new(&cluster.bootstrap(), REQUEST_TIMEOUT);
    let mut ask = |request: &dyn Fn(&mut Admin) -> Result<(), AdminError>| {
        wait_for(
            "the cluster responds",
            Duration::from_millis(plan.time.setup.0),
            interrupted,
            || request(&mut admin).map_err(|error| explained_attempt(&error, &plan.target.prefix)),
        )
    };
    for fault in plan.faults() {
        if let Fault::Topic(topic_fault) = fault {
            ask(&|admin| send_without_effect(admin, topic_fault, plan))
                .with_context(|| format!("`{}` could not be injected", fault.as_str()))?;
        }
    }
    let has_operator = plan.time.operator.is_some_and(|reaction| reaction.0 > 0);
    if has_operator && plan.faults().any(|fault| fault.destroys() == Destroys::Disk) {
        ask(&|admin| send_without_effect(admin, TopicFault::ElectUnclean, plan))
            .context("after a lost disk, highwater could not elect a leader for its topics")?;
    }
    let needs_voters = plan.uses_role(&Role::ControllerFollower);
    if needs_voters || plan.uses_role(&Role::Controller) {
        ask(&|admin| admin.quorum().map(drop)).context("cannot find the active controller")?;
    }
    if needs_voters && cluster.topology().controllers.is_empty() {
        bail!(
            "the cluster does not report its voters, so no node has the role \
             `controller-follower`; use another role"
        );
    }
    let has_storm = plan.faults().any(|fault| fault.name() == FaultName::ConnectionStorm);
    if has_storm && cluster.brokers().keys().all(|node| cluster.listener(node).is_none()) {
        bail!("`connection-storm` needs a listener without TLS and SASL; remove it from the plan");
    }
    refuse_automatic_recreation(plan, cluster, &mut admin)
}

/// Refuses to delete the topic of a Java producer if the cluster creates topics automatically. That
/// producer always asks for a missing topic to be created, with the cluster's defaults.
fn refuse_automatic_recreation(
    plan: &Plan,
    cluster: &dyn Cluster,
    admin: &mut Admin,
) -> Result<()> {
    let creates_topics = |broker| {
        let settings = admin.broker_settings(broker).unwrap_or_default();
        let setting = settings.get("auto.create.topics.enable");
        setting.is_some_and(|setting| setting.value.as_deref() == Some("true"))
    };
    if matches!(plan.workload.client, Client::Java(_))
        && plan.faults().any(|fault| fault.name() == FaultName::DeleteAndRecreateTopic)
        && cluster.brokers().into_values().any(creates_topics)
    {
        bail!(
            "the cluster has auto.create.topics.enable=true, so the Java producer would create a \
             deleted topic with other settings; remove `delete-and-recreate-topic` from the plan, \
             or use another client"
        );
    }
    Ok(())
}

/// Sends the requests of a fault so that they leave a new topic as it is.
fn send_without_effect(
    admin: &mut Admin,
    fault: TopicFault,
    plan: &Plan,
) -> Result<(), AdminError> {
    let topic = plan.topic.name.as_str();
    match fault {
        TopicFault::ElectPreferred | TopicFault::ElectUnclean => {
            let unclean = false;
            admin.elect_leaders(topic, &[0], unclean)
        }
        TopicFault::ChangeConfig { key, value } => {
            admin.validate_topic_setting(topic, &key.to_string(), &value.to_string())
        }
        TopicFault::Reassign { .. } | TopicFault::TransferLeadership => {
            admin.cancel_reassignment(topic, 0).map(drop)
        }
        TopicFault::DeleteRecords { .. } => {
            let leader = admin.first_leader(topic)?;
            let (partition, before_offset) = (0, 0);
            admin.delete_records(leader, topic, partition, before_offset).map(drop)
        }
        TopicFault::AddPartitions { count } => {
            admin.validate_partitions(topic, plan.topic.partitions + u32::from(count))
        }
        // Every run creates and deletes its topic.
        TopicFault::Recreate => Ok(()),
    }
}
