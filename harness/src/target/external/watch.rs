//! Watches the topics of others during the faults.
//!
//! If one of their partitions has no leader for too long, or no broker responds, the run must end: it heals all faults then.

use super::is_ours;
use admin::Admin;
use running_time::Instant;
use std::collections::BTreeMap;
use std::sync::mpsc::{RecvTimeoutError, Sender, channel};
use std::sync::{Arc, Mutex, PoisonError};
use std::thread::JoinHandle;
use std::time::Duration;

const INTERVAL: Duration = Duration::from_secs(1);
const REQUEST_TIMEOUT: Duration = Duration::from_secs(2);

/// Runs until it is dropped.
pub struct Watch {
    reason: Arc<Mutex<Option<String>>>,
    stop: Option<Sender<()>>,
    thread: Option<JoinHandle<()>>,
}

impl Watch {
    /// `limit`: how long a partition may have no leader.
    pub fn start(bootstrap: &str, limit: Duration) -> Watch {
        let reason: Arc<Mutex<Option<String>>> = Arc::default();
        let (stop, stops) = channel();
        let (found, mut admin) = (reason.clone(), Admin::new(bootstrap, REQUEST_TIMEOUT));
        let thread = std::thread::Builder::new().name("other topics".into()).spawn(move || {
            let mut outages = Outages::default();
            while stops.recv_timeout(INTERVAL) == Err(RecvTimeoutError::Timeout) {
                let response = admin.cluster(None);
                match &response {
                    Ok(cluster) => outages.update(&cluster.topics),
                    Err(_) => outages.all_begin(),
                }
                if let Some(partition) = outages.longer_than(limit) {
                    let why = response.err().map(|error| format!(": {error}")).unwrap_or_default();
                    let text = format!(
                        "{partition} of another topic has been unavailable for {} s ([limits] others_offline){why}",
                        limit.as_secs()
                    );
                    *found.lock().unwrap_or_else(PoisonError::into_inner) = Some(text);
                    return;
                }
            }
        });
        // Without the thread, a run could harm others without noticing.
        let thread = Some(thread.expect("the operating system refused a thread"));
        Watch { reason, stop: Some(stop), thread }
    }

    /// Why the run must end, if it must.
    pub fn reason(&self) -> Option<String> {
        self.reason.lock().unwrap_or_else(PoisonError::into_inner).clone()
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
