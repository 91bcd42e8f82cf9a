//! Checks the health of a cluster. No fault is injected while a partition of any topic is offline
//! or under-replicated, or a voter is missing.

use super::is_ours;
use admin::{Admin, AdminError, Topic};
use console::note;
use running_time::Instant;
use std::time::Duration;

/// The pause between two requests. It is long, because a large cluster's metadata has megabytes.
const INTERVAL: Duration = Duration::from_millis(500);

/// Waits until every replica is in sync, for at most `limit`: the cluster may recover from a
/// restart, or from the faults of a killed run. Returns the problem that is left.
pub fn wait(
    admin: &mut Admin,
    has_voters: bool,
    limit: Duration,
    interrupted: &dyn Fn() -> bool,
) -> Result<Option<String>, AdminError> {
    let began = Instant::now();
    let mut is_announced = false;
    loop {
        let topics = admin.cluster(None)?.topics;
        let Some(problem) = why_unhealthy(admin, has_voters, &topics) else { return Ok(None) };
        if began.elapsed() >= limit || interrupted() {
            return Ok(Some(problem));
        }
        if !is_announced {
            is_announced = true;
            let seconds = limit.as_secs();
            note!("waiting up to {seconds} s until every replica is in sync: {problem}");
        }
        std::thread::park_timeout(INTERVAL);
    }
}

/// Why no fault may be injected into a cluster with these topics. The quorum is checked only with
/// `has_voters`, which says that the cluster has described it before. Managed services refuse that
/// request, and it would go to one broker after the other.
pub fn why_unhealthy(admin: &mut Admin, has_voters: bool, topics: &[Topic]) -> Option<String> {
    if let Some(why) = damaged_partitions(topics) {
        return Some(why);
    }
    if !has_voters {
        return None;
    }
    let silent = match admin.quorum() {
        Ok(quorum) => quorum.silent_voters,
        Err(error) => return Some(format!("cannot describe the quorum: {error}")),
    };
    if silent.is_empty() {
        return None;
    }
    Some(format!("the controllers {silent:?} do not fetch from the quorum's leader"))
}

/// Why no fault may be injected if Metadata has errors instead of the replicas of these topics.
pub fn why_undescribed(failed: &[String]) -> Option<String> {
    let name = failed.iter().find(|name| !is_ours(name))?;
    Some(format!("the metadata of the topic {name} has an error, so its replicas are unknown"))
}

/// The number of partitions that are not in sync, and the first of them.
fn damaged_partitions(topics: &[Topic]) -> Option<String> {
    let mut damaged = Vec::new();
    for topic in topics {
        for partition in &topic.partitions {
            if partition.leader < 0 || partition.isr.len() < partition.replicas.len() {
                damaged.push((&topic.name, partition));
            }
        }
    }
    let (name, first) = damaged.first()?;
    let example = format!(
        "{name}-{} (leader {}, in sync {:?} of {:?})",
        first.partition, first.leader, first.isr, first.replicas
    );
    Some(format!("{} partitions are offline or under-replicated, such as {example}", damaged.len()))
}
