//! Finds followers that have stopped replicating the run's topic. Such a broker can respond to
//! clients and to the quorum, and stays in the ISR for `replica.lag.time.max.ms`.

use super::state::State;
use std::collections::BTreeMap;

/// No fault begins while a follower lacks a record that its leader had so long ago. It is longer
/// than a follower's pause after an election (`replica.fetch.backoff.ms`).
const LAG_MAX_MS: u64 = 1_500;

/// A log end offset of a leader that a follower is not known to have reached.
#[derive(Clone, Copy, Debug)]
pub struct Lag {
    offset: i64,
    since_ms: u64,
}

/// By partition and follower.
pub type Lags = BTreeMap<(u32, i32), Lag>;

impl State {
    /// The lags in the partitions that this broker leads, after a sample of its offsets.
    pub(super) fn lags_behind(&self, leader: i32, now_ms: u64) -> Lags {
        let node = &self.nodes[&leader];
        let mut lags = Lags::new();
        for led in node.partitions.iter().filter(|partition| partition.leader == leader) {
            let Some(&log_end) = node.log_ends.get(&led.partition) else { continue };
            let watermark = node.watermarks.get(&led.partition).filter(|_| self.setup.has_isr);
            for &follower in &led.replicas {
                let (key, is_in_isr) = ((led.partition, follower), led.isr.contains(&follower));
                let implied = watermark.copied().filter(|_| is_in_isr);
                let reached = self.log_end(follower, led.partition).max(implied);
                // The leader's log may have been truncated since.
                let is_open = |lag: &Lag| reached < Some(lag.offset.min(log_end));
                let earlier = node.lags.get(&key).copied();
                // A replica that a reassignment adds may lag for any time.
                let new = (is_in_isr && reached.is_some())
                    .then_some(Lag { offset: log_end, since_ms: now_ms });
                lags.extend(earlier.into_iter().chain(new).find(is_open).map(|lag| (key, lag)));
            }
        }
        lags
    }

    /// `None`: the broker does not report it.
    fn log_end(&self, broker: i32, partition: u32) -> Option<i64> {
        self.nodes.get(&broker)?.log_ends.get(&partition).copied()
    }

    /// Why no fault may begin. `targets`: the nodes with a fault, whose lags are expected.
    pub(super) fn lagging_follower(&self, targets: &[i32], now_ms: u64) -> Option<String> {
        for (leader, node) in self.nodes.iter().filter(|(id, _)| !targets.contains(id)) {
            for (&(partition, follower), lag) in &node.lags {
                if now_ms <= lag.since_ms + LAG_MAX_MS || targets.contains(&follower) {
                    continue;
                }
                let who = match self.log_end(follower, partition) {
                    Some(_) => self.name(follower),
                    // The high watermark does not show for which follower it waits.
                    None if targets.is_empty() => "a follower",
                    None => continue,
                };
                return Some(format!(
                    "{who} does not replicate partition {partition} from {}; check their disks, \
                     and the connection between them",
                    self.name(*leader)
                ));
            }
        }
        None
    }
}
