//! Logs from which followers a consumer with a rack reads (KIP-392). Without
//! `replica.selector.class` on the brokers it reads from none, and nothing else shows that.

use super::ReaderTask;
use serde::Deserialize;
use std::collections::BTreeSet;
use std::sync::Mutex;

/// In librdkafka's statistics; -1: no broker.
#[derive(Deserialize)]
struct Partition {
    broker: i32,
    leader: i32,
}

pub(crate) struct FollowerReads {
    name: String,
    rack: Option<String>,
    logged: Mutex<BTreeSet<i32>>,
}

impl FollowerReads {
    pub(crate) fn for_task(task: &ReaderTask) -> FollowerReads {
        let rack = task.settings.properties.get(crate::profile::RACK).cloned();
        FollowerReads { name: task.name.clone(), rack, logged: Mutex::default() }
    }

    pub(crate) fn on_statistics(&self, statistics: &[u8]) {
        let Some(rack) = &self.rack else { return };
        let mut logged = self.logged.lock().expect("no holder of this lock panics");
        for Partition { broker, leader } in crate::librdkafka::statistics::partitions(statistics) {
            if broker >= 0 && leader >= 0 && broker != leader && logged.insert(broker) {
                tracing::info!(
                    "{} in rack {rack} reads from a follower on broker {broker}",
                    self.name
                );
            }
        }
    }
}
