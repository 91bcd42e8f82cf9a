//! Watches the topics of others during the faults.
//!
//! If one of their partitions has no leader for too long, or no broker responds, the run must end:
//! it heals all faults then. While they or the quorum lack a replica, the next fault waits.

use super::placements::Placements;
use super::{health, is_ours, monitor};
use admin::{Admin, Bootstrap};
use plan::harm::Placement;
use running_time::Instant;
use std::collections::BTreeMap;
use std::sync::mpsc::{RecvTimeoutError, Sender, channel};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::thread::JoinHandle;
use std::time::Duration;

const INTERVAL: Duration = Duration::from_secs(1);
const REQUEST_TIMEOUT: Duration = Duration::from_secs(2);

/// Runs until it is dropped.
pub struct Watch {
    found: Arc<Mutex<Found>>,
    stop: Option<Sender<()>>,
    thread: Option<JoinHandle<()>>,
}

#[derive(Default)]
struct Found {
    reason: Option<String>,
    problem: Option<String>,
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
        let problem = Some("the cluster has not described its topics yet".to_string());
        let found = Arc::new(Mutex::new(Found { problem, ..Found::default() }));
        let (stop, stops) = channel();
        let (shared, mut admin) = (found.clone(), Admin::new(bootstrap, REQUEST_TIMEOUT));
        let thread = std::thread::Builder::new().name("other topics".into()).spawn(move || {
            let (mut outages, mut pause) = (Outages::default(), Duration::ZERO);
            while stops.recv_timeout(pause) == Err(RecvTimeoutError::Timeout) {
                let began = Instant::now();
                let now = watcher.look(&mut admin, &mut outages);
                // The metadata of a large cluster has megabytes.
                pause = (10 * began.elapsed()).clamp(INTERVAL / 4, INTERVAL);
                let mut found = shared.lock().unwrap_or_else(PoisonError::into_inner);
                *found = Found { reason: found.reason.take().or(now.reason), ..now };
            }
        });
        // Without the thread, a run could harm others without noticing.
        let thread = Some(thread.expect("the operating system refused a thread"));
        Watch { found, stop: Some(stop), thread }
    }

    /// Why the run must end, if it must.
    pub fn reason(&self) -> Option<String> {
        self.found().reason.clone()
    }

    /// What has not recovered, as of a second ago.
    pub fn problem(&self) -> Option<String> {
        self.found().problem.clone()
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
    fn look(&mut self, admin: &mut Admin, outages: &mut Outages) -> Found {
        let (sent, mut found, mut cause) = (Instant::now(), Found::default(), String::new());
        match admin.cluster_and_failed_topics(None) {
            Ok((mut cluster, failed)) => {
                self.monitor.record_topics(sent, &cluster.topics);
                outages.update(&cluster.topics);
                cluster.topics.retain(|topic| !is_ours(&topic.name));
                found.problem = health::problem(admin, self.has_voters, &cluster.topics)
                    .or_else(|| health::undescribed(&failed));
                match self.placements.of(admin, &cluster.topics) {
                    Ok(placements) => found.placements = Some(placements),
                    Err(error) => found.problem = Some(error.to_string()),
                }
            }
            Err(error) => {
                outages.all_begin();
                (found.problem, cause) = (Some(error.to_string()), format!(": {error}"));
            }
        }
        found.reason = outages.longer_than(self.limit).map(|partition| {
            format!(
                "{partition} of another topic has been unavailable for {} s ([limits] \
                 others_offline){cause}",
                self.limit.as_secs()
            )
        });
        found
    }
}

impl Drop for Watch {
    fn drop(&mut self) {
        drop(self.stop.take());
        let _ = self.thread.take().map(JoinHandle::join);
    }
}

/// The partitions of others, and since when they are unavailable.
#[derive(Default)]
struct Outages(BTreeMap<String, Option<Instant>>);

impl Outages {
    fn update(&mut self, topics: &[admin::Topic]) {
        let others = topics.iter().filter(|topic| !is_ours(&topic.name));
        let partitions = others.flat_map(|t| t.partitions.iter().map(move |p| (&t.name, p)));
        let now = Instant::now();
        self.0 = partitions
            .map(|(topic, partition)| {
                let name = format!("{topic}-{}", partition.partition);
                let since = self.0.get(&name).copied().flatten().unwrap_or(now);
                (name, (partition.leader < 0).then_some(since))
            })
            .collect();
    }

    /// No broker responds.
    fn all_begin(&mut self) {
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
        outages.update(&[topic("orders", -1), topic(OWN, -1), topic("mail", 2)]);
        assert_eq!(outages.longer_than(Duration::ZERO).map(String::as_str), Some("orders-0"));
        assert_eq!(outages.longer_than(Duration::from_secs(3600)), None);
        outages.update(&[topic("orders", 3)]);
        assert_eq!(outages.longer_than(Duration::ZERO), None);
    }

    #[test]
    fn without_any_broker_all_others_are_unavailable() {
        let mut outages = Outages::default();
        outages.update(&[topic(OWN, 1)]);
        outages.all_begin();
        assert_eq!(outages.longer_than(Duration::ZERO), None, "there are no others");
        outages.update(&[topic("orders", 1)]);
        outages.all_begin();
        assert_eq!(outages.longer_than(Duration::ZERO).map(String::as_str), Some("orders-0"));
    }
}
