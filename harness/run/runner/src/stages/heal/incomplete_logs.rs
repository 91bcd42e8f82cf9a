//! Waits until every ISR is full, and finds the logs whose ISR is not.

use admin::{Admin, Bootstrap, Partition, Topic, log_bounds};
use running_time::{WaitError, wait_for};
use std::time::Duration;
use targets::topics;

/// A log without a leader or a full ISR after `time.settle`.
#[derive(Default)]
pub struct IncompleteLog {
    /// `topic-partition`; the names of all topics if no broker returned their metadata.
    pub log: String,
    pub why: String,
    pub partition: Option<(String, u32)>,
    pub leader: Option<i32>,
    /// The brokers that it needs; `None`: unknown.
    pub waits_for: Option<Vec<i32>>,
}

/// Waits until every ISR is full and its members have all records. Returns the logs for which that
/// took longer than `limit`. The error says why this is not known: the wait was interrupted, or the
/// cluster refused the request.
pub fn wait_for_full_isrs(
    bootstrap: &Bootstrap,
    names: &[String],
    partitions: u32,
    limit: Duration,
    interrupted: &dyn Fn() -> bool,
) -> Result<Vec<IncompleteLog>, String> {
    let mut admin = Admin::new(bootstrap, Duration::from_secs(2));
    let settled = wait_for("every ISR is full", limit, interrupted, || {
        // A member that has stopped fetching leaves the ISR only after `replica.lag.time.max.ms`.
        for topic in topics::in_sync(&mut admin, names, partitions)? {
            log_bounds::check_replicated(&mut admin, &topic.name, topic.partitions.len() as u32)?;
        }
        Ok::<(), WaitError>(())
    });
    let incomplete_logs = match settled {
        Ok(()) => Vec::new(),
        Err(error) => incomplete_logs(&mut admin, names, &format!("{error:#}"))?,
    };
    if interrupted() { Err("the wait was interrupted".to_string()) } else { Ok(incomplete_logs) }
}

/// Finds the logs without a leader or a full ISR, or else the topics whose followers are behind.
/// Fails if the cluster refuses the request, which says nothing about its logs. `error` is why the
/// wait has failed.
fn incomplete_logs(
    admin: &mut Admin,
    names: &[String],
    error: &str,
) -> Result<Vec<IncompleteLog>, String> {
    let topics = match topics::describe(admin, names) {
        Ok(topics) => topics,
        Err(refused) if !refused.is_retriable() => return Err(refused.to_string()),
        Err(_) => {
            let (log, why) = (names.join(", "), error.to_string());
            return Ok(vec![IncompleteLog { log, why, ..Default::default() }]);
        }
    };
    expect_all(names, &topics)?;
    let mut incomplete = Vec::new();
    for topic in &topics {
        for partition in &topic.partitions {
            if partition.isr.len() < partition.replicas.len() || partition.leader < 0 {
                incomplete.push(incomplete_partition(&topic.name, partition));
            }
        }
    }
    if !incomplete.is_empty() {
        return Ok(incomplete);
    }
    for topic in &topics {
        match log_bounds::check_replicated(admin, &topic.name, topic.partitions.len() as u32) {
            Ok(()) => {}
            Err(WaitError::Fatal(refused)) => return Err(refused),
            Err(WaitError::Retry(why)) => {
                incomplete.push(IncompleteLog {
                    log: topic.name.clone(),
                    why,
                    ..Default::default()
                });
            }
        }
    }
    Ok(incomplete)
}

fn incomplete_partition(topic: &str, state: &Partition) -> IncompleteLog {
    let Partition { partition, leader, replicas, isr, .. } = state;
    // Without a leader, only a member of the last ISR can be elected.
    let waits_for = match *leader {
        0.. => replicas.iter().filter(|id| !isr.contains(id)).copied().collect(),
        _ => isr.clone(),
    };
    IncompleteLog {
        log: format!("{topic}-{partition}"),
        why: format!("leader {leader}, in-sync replicas {isr:?} of {replicas:?}"),
        partition: Some((topic.to_string(), *partition)),
        leader: Some(*leader),
        waits_for: Some(waits_for),
    }
}

/// An error if a topic of the run does not exist any more.
fn expect_all(names: &[String], topics: &[Topic]) -> Result<(), String> {
    match names.iter().find(|name| topics.iter().all(|topic| topic.name != **name)) {
        None => Ok(()),
        Some(name) => Err(format!("the topic {name} does not exist any more")),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_deleted_topic_has_not_recovered() {
        let name = "highwater-7-queue".to_string();
        let topic = Topic {
            name: name.clone(),
            id: Default::default(),
            internal: false,
            partitions: vec![],
        };
        assert_eq!(expect_all(std::slice::from_ref(&name), &[topic]), Ok(()));
        let why = expect_all(&[name], &[]).expect_err("it is missing");
        assert!(why.contains("highwater-7-queue does not exist any more"), "{why}");
    }
}
