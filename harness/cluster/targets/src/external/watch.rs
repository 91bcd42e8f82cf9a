//! Watches the topics of others during the faults.
//!
//! If one of their partitions has no leader for too long, or no broker responds, the run must end:
//! it heals all faults then. While they or the quorum lack a replica, the next fault waits.

use super::placements::Placements;
use super::{health, is_ours, monitor};
use admin::{Admin, Bootstrap};
use plan::harm::Placement;
use running_time::Instant;
use running_time::background::Background;
use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

const INTERVAL: Duration = Duration::from_secs(1);
const REQUEST_TIMEOUT: Duration = Duration::from_secs(2);

/// Runs until it is dropped.
pub struct Watch {
    found: Arc<Mutex<Found>>,
    _thread: Background,
}

/// The result of the last poll.
#[derive(Default)]
struct Found {
    /// Once it is set, later polls keep it.
    why_run_must_end: Option<String>,
    why_unrecovered: Option<String>,
    placements: Option<Vec<Placement>>,
}

/// The state of the watch's thread.
pub struct Watcher {
    pub has_voters: bool,
    /// How long a partition may have no leader.
    pub limit: Duration,
    pub placements: Placements,
    pub monitor: monitor::Shared,
}

impl Watch {
    pub fn start(bootstrap: &Bootstrap, mut watcher: Watcher) -> Watch {
        let why_unrecovered = Some("the cluster has not described its topics yet".to_string());
        let found = Arc::new(Mutex::new(Found { why_unrecovered, ..Found::default() }));
        let (shared, mut admin) = (found.clone(), Admin::new(bootstrap, REQUEST_TIMEOUT));
        let thread = Background::spawn("other topics", move |stop| {
            let (mut outages, mut pause) = (Outages::default(), Duration::ZERO);
            while stop.sleep(pause) {
                let began = Instant::now();
                let latest = watcher.poll(&mut admin, &mut outages);
                // A slow poll is repeated less often: a large cluster's metadata has megabytes.
                pause = (10 * began.elapsed()).clamp(INTERVAL / 4, INTERVAL);
                let mut found = shared.lock().unwrap_or_else(PoisonError::into_inner);
                let why_run_must_end = found.why_run_must_end.take().or(latest.why_run_must_end);
                *found = Found { why_run_must_end, ..latest };
            }
        });
        Watch { found, _thread: thread }
    }

    /// Why the run must end, if it must.
    pub fn why_run_must_end(&self) -> Option<String> {
        self.found().why_run_must_end.clone()
    }

    /// What has not recovered, as of a second ago.
    pub fn why_unrecovered(&self) -> Option<String> {
        self.found().why_unrecovered.clone()
    }

    /// The replicas of the other topics, if they were described since the last call.
    pub fn take_placements(&self) -> Option<Vec<Placement>> {
        self.found().placements.take()
    }

    fn found(&self) -> MutexGuard<'_, Found> {
        self.found.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Watcher {
    fn poll(&mut self, admin: &mut Admin, outages: &mut Outages) -> Found {
        let sent = Instant::now();
        let mut found = Found::default();
        let mut cause = String::new();
        match admin.cluster_and_failed_topics(None) {
            Ok((mut cluster, failed)) => {
                self.monitor.record_topics(sent, &cluster.topics);
                outages.update(&cluster.topics, &failed);
                cluster.topics.retain(|topic| !is_ours(&topic.name));
                found.why_unrecovered =
                    health::why_unhealthy(admin, self.has_voters, &cluster.topics)
                        .or_else(|| health::why_undescribed(&failed));
                match self.placements.describe(admin, &cluster.topics) {
                    Ok(placements) => found.placements = Some(placements),
                    Err(error) => found.why_unrecovered = Some(error.to_string()),
                }
            }
            Err(error) => {
                outages.mark_all_unavailable();
                found.why_unrecovered = Some(error.to_string());
                cause = format!(": {error}");
            }
        }
        found.why_run_must_end = outages.longer_than(self.limit).map(|partition| {
            format!(
                "{partition} of another topic has been unavailable for {} s ([limits] \
                 others_offline){cause}",
                self.limit.as_secs()
            )
        });
        found
    }
}

/// The partitions of others as `TOPIC-PARTITION`, and since when each is unavailable, if it is.
#[derive(Default)]
struct Outages(BTreeMap<String, Option<Instant>>);

impl Outages {
    /// Applies new metadata. `failed`: the topics that have an error instead of partitions. Their
    /// known partitions count as unavailable.
    fn update(&mut self, topics: &[admin::Topic], failed: &[String]) {
        let now = Instant::now();
        let before = std::mem::take(&mut self.0);
        for (name, since) in &before {
            let topic = name.rsplit_once('-').map_or("", |(topic, _)| topic);
            if failed.iter().any(|failed| failed == topic) {
                self.0.insert(name.clone(), since.or(Some(now)));
            }
        }
        for topic in topics.iter().filter(|topic| !is_ours(&topic.name)) {
            for partition in &topic.partitions {
                let name = format!("{}-{}", topic.name, partition.partition);
                let since = before.get(&name).copied().flatten().unwrap_or(now);
                self.0.insert(name, (partition.leader < 0).then_some(since));
            }
        }
    }

    /// Is called when no broker responds. Outages that have begun before keep their time.
    fn mark_all_unavailable(&mut self) {
        let now = Instant::now();
        self.0.values_mut().for_each(|since| *since = since.or(Some(now)));
    }

    fn longer_than(&self, limit: Duration) -> Option<&String> {
        let is_long = |since: &Option<Instant>| since.is_some_and(|since| since.elapsed() >= limit);
        self.0.iter().find(|(_, since)| is_long(since)).map(|(name, _)| name)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const OWN: &str = "highwater-00000000000000000001-queue";

    fn topic(name: &str, leader: i32) -> admin::Topic {
        let partition = admin::Partition {
            partition: 0,
            leader,
            leader_epoch: 1,
            replicas: vec![1],
            isr: vec![1],
            offline: Vec::new(),
            elr: Vec::new(),
        };
        admin::Topic {
            name: name.to_string(),
            id: Default::default(),
            internal: false,
            partitions: vec![partition],
        }
    }

    #[test]
    fn only_lasting_outages_of_others_count() {
        let mut outages = Outages::default();
        outages.update(&[topic("orders", -1), topic(OWN, -1), topic("mail", 2)], &[]);
        assert_eq!(outages.longer_than(Duration::ZERO).map(String::as_str), Some("orders-0"));
        assert_eq!(outages.longer_than(Duration::from_secs(3600)), None);
        outages.update(&[topic("orders", 3)], &[]);
        assert_eq!(outages.longer_than(Duration::ZERO), None);
    }

    #[test]
    fn a_topic_with_an_error_is_unavailable() {
        let mut outages = Outages::default();
        outages.update(&[topic("new-orders", 1)], &[]);
        outages.update(&[], &["new-orders".into()]);
        assert_eq!(outages.longer_than(Duration::ZERO).map(String::as_str), Some("new-orders-0"));
    }

    #[test]
    fn without_any_broker_all_others_are_unavailable() {
        let mut outages = Outages::default();
        outages.update(&[topic(OWN, 1)], &[]);
        outages.mark_all_unavailable();
        assert_eq!(outages.longer_than(Duration::ZERO), None, "there are no others");
        outages.update(&[topic("orders", 1)], &[]);
        outages.mark_all_unavailable();
        assert_eq!(outages.longer_than(Duration::ZERO).map(String::as_str), Some("orders-0"));
    }
}
