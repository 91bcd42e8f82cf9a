//! Finds partitions of the run's topic whose replication has stopped. A broker without connections
//! to its peers can respond to clients and to the quorum, and stays in the ISR for
//! `replica.lag.time.max.ms`.
//!
//! Only the high watermark shows that. A follower that cannot send its next fetch may have every
//! record, because the producers wait for the acknowledgement of the last one.

use super::state::{Node, State};
use admin::Partition;
use std::collections::{BTreeMap, BTreeSet};

/// No fault begins while a record is not replicated that its leader had so long ago. It is longer
/// than a follower's pause after an election (`replica.fetch.backoff.ms`).
const LAG_MAX_MS: u64 = 1_500;

/// A log end offset of a leader that its high watermark is not known to have reached.
#[derive(Clone, Copy, Debug)]
struct Lag {
    offset: i64,
    since_ms: u64,
}

/// The replication of one partition, according to its leaders.
#[derive(Debug, Default)]
pub struct Replication {
    /// By leader: a former one may not know of its successor.
    lags: BTreeMap<i32, Lag>,
    /// The other replicas are being added by a reassignment, and may lag for any time.
    were_in_sync: BTreeSet<i32>,
}

impl Replication {
    /// After a sample of this broker's offsets.
    pub fn update(&mut self, broker: i32, node: &Node, partition: &Partition, now_ms: u64) {
        let earlier = self.lags.remove(&broker);
        if partition.leader != broker {
            return;
        }
        self.were_in_sync.retain(|id| partition.replicas.contains(id));
        self.were_in_sync.extend(&partition.isr);
        let Some(&log_end) = node.log_ends.get(&partition.partition) else { return };
        let watermark = node.watermarks.get(&partition.partition).copied();
        // The log may have been truncated since.
        let is_open = |lag: &Lag| watermark < Some(lag.offset.min(log_end));
        let mut lags = earlier.into_iter().chain([Lag { offset: log_end, since_ms: now_ms }]);
        self.lags.extend(lags.find(is_open).map(|lag| (broker, lag)));
    }
}

impl State {
    /// Why no fault may begin, if no fault involves a replica of this partition.
    pub(super) fn stopped_replication(&self, of: &Partition, now_ms: u64) -> Option<String> {
        let Replication { lags, were_in_sync } = self.replication.get(&of.partition)?;
        let (number, leader) = (of.partition, self.setup.topology.name(of.leader)?);
        let has_left = |id: &&i32| were_in_sync.contains(id) && !of.isr.contains(id);
        if let Some(id) = of.replicas.iter().find(has_left) {
            let follower = self.name(*id);
            return Some(format!("{follower} is not in sync with {leader} in partition {number}"));
        }
        (now_ms > lags.get(&of.leader)?.since_ms + LAG_MAX_MS)
            .then(|| format!("a follower of partition {number} does not fetch from {leader}"))
    }
}
