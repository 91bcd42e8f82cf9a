//! The ranges of the numbers in a plan.
//!
//! Beyond a limit, a run would measure this machine or highwater itself, and not the cluster, or
//! librdkafka refuses the value. `docs/reference/plan.md` has the same numbers.

use super::Validator;
use crate::plan::{Consumers, Profile, Target, TargetKind, Workload};
use crate::units::Millis;

/// A range with both ends, and the reason for its upper end.
pub(super) struct Range {
    pub least: u64,
    pub most: u64,
    pub because: &'static str,
}

impl Range {
    const fn new(least: u64, most: u64, because: &'static str) -> Range {
        Range { least, most, because }
    }
}

pub(super) const NODES: Range = Range::new(1, 31, "each is a process on this machine");
pub(super) const PARTITIONS: Range = Range::new(1, 5_000, "no run was tried with more partitions");
pub(super) const TOPICS: Range = Range::new(1, 20, "each has readers of its own");
pub(super) const PRODUCERS: Range = Range::new(
    1,
    100,
    "each has threads of its own, so with more of them the run would measure this machine",
);
pub(super) const CONSUMERS: Range = Range::new(0, PRODUCERS.most, PRODUCERS.because);
pub(super) const RATE: Range = Range::new(
    1,
    1_000_000,
    "no machine has sent more; for the highest rate that this one reaches, use \"unlimited\"",
);
pub(super) const RETRIES: Range = Range::new(0, 2_147_483_647, "librdkafka accepts no more");
pub(super) const IN_FLIGHT: Range = Range::new(1, 1_000_000, "librdkafka accepts no more");
pub(super) const TRANSACTION_RECORDS: Range =
    Range::new(1, 1_000, "longer transactions reach their timeout");

/// A record's value contains at least the data by which highwater identifies the record.
pub(super) const RECORD_BYTES_MIN: u64 = 64;
/// The largest record that librdkafka sends by default.
pub(super) const RECORD_BYTES_MAX: u64 = 1_000_000 - 1024;
/// The largest record with a higher `message.max.bytes`.
pub(super) const LARGE_RECORD_BYTES_MAX: u64 = 10 << 20;
/// With less, group members are replaced before they have partitions.
pub(super) const CHURN_MIN: Millis = Millis(1_000);
/// No run is longer. Longer ones would lose metrics.
pub(super) const RUN_MAX: Millis = Millis(7 * 24 * 3_600_000);

/// The shortest `settle`. A healthy cluster may need that long until all replicas are in sync: a
/// follower has to notice that its leader is gone, and catch up.
pub(super) fn settle_min(profile: Profile) -> Millis {
    match profile {
        Profile::Fast => Millis(5_000),
        Profile::KafkaDefaults => Millis(15_000),
    }
}

/// The shortest `settle` if a group may have lost a member: it waits for the end of that member's
/// session, 45 s by default. Kafka Streams also waits for the timeout of its transaction, and has
/// its sessions set by the brokers.
pub(super) fn settle_min_of_group(target: &Target, workload: &Workload) -> Millis {
    let is_fast = target.profile == Profile::Fast;
    match workload.name.consumers() {
        Consumers::Streams if is_fast && target.kind != TargetKind::External => Millis(20_000),
        Consumers::Streams => Millis(60_000),
        Consumers::Group | Consumers::Copiers if !is_fast => Millis(60_000),
        _ => Millis(0),
    }
}

impl Validator<'_> {
    /// Rejects a number outside of its range. `what`: what is counted, in the plural.
    pub(super) fn check_range(&mut self, path: &str, value: u64, what: &str, range: &Range) {
        let Range { least, most, because } = range;
        if !(*least..=*most).contains(&value) {
            let help = format!("use {least} to {most}: {because}");
            self.error(path, format!("{value} {what} are out of range"), help);
        }
    }
}
