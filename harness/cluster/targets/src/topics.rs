//! The topics of a run: their names, their creation, their health and their settings in force.

use admin::{Admin, AdminError, NewTopic, Topic};
use model::settings::TopicSettings;
use plan::Plan;
use running_time::WaitError;
use std::collections::BTreeMap;

/// The topics that the run creates for its workload, the plan's own first.
pub(crate) fn names(plan: &Plan) -> Vec<String> {
    let workload = suite::workloads::new(plan.workload.name);
    plan.loaded_topics().iter().flat_map(|topic| workload.topics(topic)).collect()
}

/// The request that creates a topic of the plan.
pub fn creation(topic: &plan::Topic, name: String) -> NewTopic {
    NewTopic {
        name,
        partitions: topic.partitions,
        replication_factor: topic.replication_factor,
        settings: topic.all_properties(),
    }
}

/// The metadata of these topics, in any order.
///
/// # Errors
/// As [`Admin::topics`].
pub fn describe(admin: &mut Admin, names: &[String]) -> Result<Vec<Topic>, AdminError> {
    let names: Vec<&str> = names.iter().map(String::as_str).collect();
    admin.topics(&names)
}

/// These topics, if each has at least so many partitions, all with a leader and a full ISR.
///
/// # Errors
/// The request fails, or a topic is missing or not in sync.
pub fn in_sync(
    admin: &mut Admin,
    names: &[String],
    partitions: u32,
) -> Result<Vec<Topic>, WaitError> {
    select_in_sync(describe(admin, names)?, names, partitions)
}

/// Like [`in_sync`], for a response of [`describe`].
///
/// # Errors
/// [`WaitError::Retry`] with the first topic that is missing or not in sync.
pub fn select_in_sync(
    mut topics: Vec<Topic>,
    names: &[String],
    partitions: u32,
) -> Result<Vec<Topic>, WaitError> {
    let mut whole = Vec::new();
    for name in names {
        let at = topics.iter().position(|topic| topic.name == *name);
        let at = at.ok_or_else(|| format!("the topic {name} is not in the metadata"))?;
        let topic = topics.swap_remove(at);
        check_in_sync(&topic, partitions as usize)?;
        whole.push(topic);
    }
    Ok(whole)
}

fn check_in_sync(topic: &Topic, partitions: usize) -> Result<(), String> {
    // A fault may have added partitions.
    if topic.partitions.len() < partitions {
        return Err(format!("it has {} of {partitions} partitions", topic.partitions.len()));
    }
    for partition in &topic.partitions {
        if partition.leader < 0 || partition.isr.len() < partition.replicas.len() {
            return Err(format!(
                "partition {} has leader {} and in-sync replicas {:?} of {:?}",
                partition.partition, partition.leader, partition.isr, partition.replicas
            ));
        }
    }
    Ok(())
}

/// Parses the topic settings that determine durability. One that is missing gets Kafka's default.
pub fn settings_in_force(
    partitions: u32,
    replication_factor: u16,
    properties: BTreeMap<String, String>,
) -> TopicSettings {
    fn number<T: std::str::FromStr>(
        properties: &BTreeMap<String, String>,
        name: &str,
        absent: T,
    ) -> T {
        properties.get(name).and_then(|value| value.parse().ok()).unwrap_or(absent)
    }
    let text = |name: &str, absent: &str| {
        properties.get(name).cloned().unwrap_or_else(|| absent.to_string())
    };
    TopicSettings {
        partitions,
        replication_factor,
        min_insync_replicas: number(&properties, "min.insync.replicas", 1),
        unclean_leader_election: text("unclean.leader.election.enable", "false")
            .eq_ignore_ascii_case("true"),
        cleanup_policy: text("cleanup.policy", "delete"),
        retention_ms: number(&properties, "retention.ms", 604_800_000),
        retention_bytes: number(&properties, "retention.bytes", -1),
        message_timestamp_type: text("message.timestamp.type", "CreateTime"),
        flush_messages: number(&properties, "flush.messages", i64::MAX),
        flush_ms: number(&properties, "flush.ms", i64::MAX),
        properties,
    }
}

/// Warnings about settings in force that differ from the plan's.
pub(crate) fn differences(topic: &plan::Topic, in_force: &TopicSettings) -> Vec<String> {
    let (replication_factor, properties) = (in_force.replication_factor, &in_force.properties);
    let mut warnings = Vec::new();
    if replication_factor != topic.replication_factor {
        warnings.push(format!(
            "the run asked for replication factor {}, but {replication_factor} is in force",
            topic.replication_factor
        ));
    }
    for (name, requested) in topic.all_properties() {
        match properties.get(&name) {
            Some(got) if *got == requested => {}
            Some(got) => warnings
                .push(format!("the plan sets {name}={requested}, but {name}={got} is in force")),
            None => warnings.push(format!(
                "the plan sets {name}={requested}, but the cluster does not report this setting"
            )),
        }
    }
    warnings
}

/// A warning if the cluster has not placed the replicas as the plan says.
pub(crate) fn other_placement(planned: &plan::Topic, actual: &Topic) -> Option<String> {
    let mut both = planned.replicas.iter().zip(&actual.partitions);
    let (brokers, actual) = both.find(|(brokers, actual)| **brokers != actual.replicas)?;
    Some(format!(
        "the run asked for partition {} on the brokers {brokers:?}, but it is on {:?}",
        actual.partition, actual.replicas
    ))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_settings_in_force_are_those_that_were_read_back() {
        let text = plan::shipped::plan("smoke").expect("it is shipped").text;
        let plan = plan::load("smoke", text, &[]).expect("a valid plan").plan;
        let settings = settings_in_force(3, 1, plan.topic.all_properties());
        let warnings = differences(&plan.topic, &settings);
        assert_eq!(settings.replication_factor, 1);
        assert_eq!(warnings, ["the run asked for replication factor 3, but 1 is in force"]);
    }
}
