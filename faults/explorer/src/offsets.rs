//! The offsets that each broker reports of its own replicas.
//!
//! Under load, every follower is always a little behind. So offsets are compared with the leader's
//! log end offset in its previous report.

use std::collections::BTreeMap;

/// An older report says nothing about the present.
const VALID_MS: u64 = 700;

/// One broker's responses about the topic, by partition.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct OffsetReport {
    pub broker: i32,
    pub at_ms: u64,
    pub log_ends: BTreeMap<u32, i64>,
    /// Of the partitions for which it responds as the leader.
    pub led: BTreeMap<u32, LeaderOffsets>,
}

/// The offsets that only the leader of a partition reports.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct LeaderOffsets {
    pub high_watermark: i64,
    pub last_stable: i64,
}

/// The last two reports of each broker.
#[derive(Default)]
pub(crate) struct Offsets {
    latest: BTreeMap<i32, OffsetReport>,
    previous: BTreeMap<i32, OffsetReport>,
}

impl Offsets {
    pub fn observe(&mut self, report: OffsetReport) {
        if let Some(previous) = self.latest.insert(report.broker, report) {
            self.previous.insert(previous.broker, previous);
        }
    }

    /// The broker's report, if it is recent.
    pub fn recent(&self, now_ms: u64, broker: i32) -> Option<&OffsetReport> {
        self.latest.get(&broker).filter(|report| now_ms <= report.at_ms + VALID_MS)
    }

    /// False for a broker that has never reported offsets: it may not support the requests.
    pub fn is_silent(&self, now_ms: u64, broker: i32) -> bool {
        self.latest.contains_key(&broker) && self.recent(now_ms, broker).is_none()
    }

    /// By the leader's last report, however old: a dead leader keeps its tail.
    pub fn has_tail(&self, leader: i32, partition: u32) -> bool {
        let led = self.latest.get(&leader).and_then(|report| report.led.get(&partition));
        led.zip(self.earlier_end(leader, partition))
            .is_some_and(|(led, end)| led.high_watermark < end)
    }

    /// `None`: the offsets are not known.
    pub fn lags(&self, now_ms: u64, replica: i32, leader: i32, partition: u32) -> Option<bool> {
        let end = self.recent(now_ms, replica)?.log_ends.get(&partition)?;
        Some(*end < self.earlier_end(leader, partition)?)
    }

    fn earlier_end(&self, broker: i32, partition: u32) -> Option<i64> {
        self.previous.get(&broker)?.log_ends.get(&partition).copied()
    }
}
