//! Finds partitions of the run's topic whose replication has stopped. A broker without connections
//! to its peers can respond to clients and to the quorum, and stays in the ISR for
//! `replica.lag.time.max.ms`.
//!
//! Only the high watermark shows that. A follower that cannot send its next fetch may have every
//! record, because the producers wait for the acknowledgement of the last one.

use super::state::{Node, State, out_of_sync};
use admin::Partition;
use std::collections::{BTreeMap, BTreeSet};

/// A fault begins only if all records are known to be replicated that their leader had so long ago.
/// It is longer than a follower's pause after an election (`replica.fetch.backoff.ms`).
const LAG_MAX_MS: u64 = 1_500;

/// A leader's log end offset, and when it was requested.
#[derive(Clone, Copy, Debug)]
struct LogEnd {
    offset: i64,
    at_ms: u64,
}

/// How far the high watermark of one leader has followed its log end offset.
#[derive(Debug, Default)]
struct Lag {
    /// The latest log end offset that the high watermark has reached.
    reached: Option<LogEnd>,
    /// The log end offset that it has to reach next.
    awaited: Option<LogEnd>,
}

/// The replication of one partition, according to its leaders.
#[derive(Debug, Default)]
pub struct Replication {
    /// The lag by leader. There can be several: a former leader may not know of its successor.
    lags: BTreeMap<i32, Lag>,
    /// The replicas that were seen in the ISR. Any others are being added by a reassignment, and
    /// may lag for any time.
    were_in_sync: BTreeSet<i32>,
}

impl Replication {
    /// Applies a new sample of this broker's offsets.
    pub fn update(&mut self, broker: i32, node: &Node, partition: &Partition) {
        if partition.leader != broker {
            self.lags.remove(&broker);
            return;
        }
        self.were_in_sync.retain(|id| partition.replicas.contains(id));
        self.were_in_sync.extend(&partition.isr);
        let number = partition.partition;
        let Some(&offset) = node.log_ends.get(&number) else { return };
        let lag = self.lags.entry(broker).or_default();
        let latest = LogEnd { offset, at_ms: node.offsets_ms };
        for log_end in lag.awaited.take().into_iter().chain([latest]) {
            if !node.has_replicated(number, log_end.offset) {
                lag.awaited = Some(log_end);
                break;
            }
            lag.reached = Some(log_end);
        }
    }
}

impl State {
    /// Why the partition is not known to replicate. The caller ensures that no fault involves one
    /// of its replicas.
    pub(super) fn why_not_replicating(&self, partition: &Partition, now_ms: u64) -> Option<String> {
        let number = partition.partition;
        if partition.leader < 0 {
            return Some(format!("partition {number} has no leader"));
        }
        let leader = self.name(partition.leader);
        let unreported = || format!("{leader} does not report the offsets of partition {number}");
        let Some(Replication { lags, were_in_sync }) = self.replication.get(&number) else {
            return Some(unreported());
        };
        if let Some(link) =
            out_of_sync(partition).find(|link| were_in_sync.contains(&link.follower))
        {
            let follower = self.name(link.follower);
            return Some(format!("{follower} is not in sync with {leader} in partition {number}"));
        }
        match lags.get(&partition.leader) {
            Some(Lag { reached: Some(end), .. }) if now_ms <= end.at_ms + LAG_MAX_MS => None,
            Some(Lag { awaited: Some(_), .. }) => {
                Some(format!("a follower of partition {number} does not fetch from {leader}"))
            }
            _ => Some(unreported()),
        }
    }
}
