//! Describes the existing topic whose settings and replica placement a run copies.
//!
//! Guarantees: it sends only requests that describe, and none that creates a missing topic.

use super::{REQUEST_TIMEOUT, Survey, is_ours};
use admin::{Admin, AdminError};
use plan::Plan;
use plan::present::PresentTopic;
use plan::problem::did_you_mean;

/// The topic `name` of the plan's cluster.
///
/// # Errors
/// The topic cannot be described, belongs to a run, or its reassignment is not complete.
pub fn describe(plan: &Plan, name: &str) -> Result<PresentTopic, String> {
    if is_ours(name) {
        return Err("runs delete the topics of earlier runs; use a topic of an application".into());
    }
    let survey = Survey::connect(plan).map_err(|error| format!("{error:#}"))?;
    let mut admin = Admin::new(&survey.bootstrap, REQUEST_TIMEOUT);
    let topic = admin.topics(&[name]).map_err(explained)?.pop();
    let topic = topic.ok_or_else(|| unknown(&mut admin, name))?;
    let replicas = Vec::from_iter(topic.partitions.into_iter().map(|partition| partition.replicas));
    // The account may lack the right to list them.
    if admin.reassignments().is_ok_and(|all| all.iter().any(|(topic, _)| topic == name)) {
        return Err("its partitions are being reassigned; wait until that is complete".into());
    }
    if replicas.windows(2).any(|pair| pair[0].len() != pair[1].len()) {
        return Err("its partitions have different numbers of replicas, which a new topic cannot \
                    have; complete their reassignment, or use [topic] of the plan"
            .into());
    }
    Ok(PresentTopic {
        name: name.to_string(),
        replicas,
        own: admin.own_topic_settings(name).map_err(explained)?,
        effective: admin.topic_settings(name).map_err(explained)?,
    })
}

fn explained(error: AdminError) -> String {
    match error.has_code("TOPIC_AUTHORIZATION_FAILED") {
        true => format!("{error}; allow this account Describe and DescribeConfigs on the topic"),
        false => format!("cannot describe the topic: {error}"),
    }
}

fn unknown(admin: &mut Admin, name: &str) -> String {
    let topics = admin.cluster(None).map(|cluster| cluster.topics).unwrap_or_default();
    match did_you_mean(name, topics.iter().map(|topic| topic.name.as_str())) {
        Some(meant) => format!("the cluster has no such topic; did you mean `{meant}`?"),
        None => "the cluster has no such topic; check its name, and that this account may \
                 describe it"
            .into(),
    }
}
