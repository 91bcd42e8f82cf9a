//! The admin requests of workloads. The harness implements them, so that this crate shares no
//! protocol code with the bundled broker.

use anyhow::Result;
use model::admin::{LogBounds, ShareProgress};
use model::settings::ShareGroupSettings;
use running_time::WaitError;
use std::collections::BTreeMap;

/// Requests about the logs of the topics that the producers write to.
pub trait LogAdmin {
    /// Adds the final bounds of further partitions of a topic to `known`. The error says why one is
    /// missing.
    ///
    /// # Errors
    /// A request fails, or the bounds of a partition are not final yet.
    fn log_bounds(
        &mut self,
        topic: &str,
        known: &mut BTreeMap<u32, LogBounds>,
    ) -> Result<(), WaitError>;

    /// Makes the share group begin at the start of each log, waits until every broker has applied
    /// that, and returns the group's settings.
    ///
    /// # Errors
    /// The cluster has no share groups, refuses the settings, or does not apply them in time.
    fn configure_share_group(&mut self, group: &str) -> Result<ShareGroupSettings>;

    /// The progress of the share group, by partition.
    ///
    /// # Errors
    /// The request fails.
    fn share_progress(&mut self, group: &str) -> Result<BTreeMap<u32, ShareProgress>, WaitError>;

    /// The key by which FindCoordinator finds the coordinator of a share partition.
    fn share_key(&self, group: &str, partition: u32) -> String;
}
