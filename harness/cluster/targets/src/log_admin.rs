//! The admin client through which a workload asks for offsets and sets up its share group.

use admin::{Admin, Api, Bootstrap, log_bounds};
use anyhow::Result;
use model::admin::{LogBounds, ShareProgress};
use model::settings::ShareGroupSettings;
use running_time::WaitError;
use std::collections::BTreeMap;
use std::time::Duration;
use suite::{Context, CreatedTopic, LogAdmin};

const REQUEST_TIMEOUT: Duration = Duration::from_secs(2);

/// Implements [`LogAdmin`] with requests to the cluster.
pub struct LogAdminClient<'a> {
    admin: Admin,
    topic: &'a CreatedTopic,
    partitions: u32,
    /// The time limit of a change of settings.
    limit: Duration,
    interrupted: &'a dyn Fn() -> bool,
}

impl<'a> LogAdminClient<'a> {
    /// For the first topic of `context`. `interrupted` ends the wait for a share group's settings.
    pub fn new(
        bootstrap: &Bootstrap,
        context: &'a Context,
        interrupted: &'a dyn Fn() -> bool,
    ) -> Self {
        let (topic, partitions) = (&context.topics[0], context.topic.partitions());
        let (admin, limit) = (Admin::new(bootstrap, REQUEST_TIMEOUT), context.settings.setup_max);
        LogAdminClient { admin, topic, partitions, limit, interrupted }
    }

    /// Makes the group start at the earliest offset. Returns its settings if every broker has
    /// applied that.
    fn try_configure(&mut self, group: &str) -> Result<ShareGroupSettings, WaitError> {
        let admin = &mut self.admin;
        admin.require(Api::DESCRIBE_SHARE_GROUP_OFFSETS)?;
        // A cluster whose feature `share.version` is 0 lists the API, and refuses the request.
        admin.share_progress(group, &self.topic.name, self.partitions)?;
        admin.start_share_group_at_earliest(group)?;
        let brokers: Vec<i32> =
            admin.cluster(Some(&[]))?.brokers.iter().map(|broker| broker.id).collect();
        for broker in &brokers {
            if !admin.share_group_starts_at_earliest(*broker, group)? {
                return Err(WaitError::Retry(format!("broker {broker} has not applied them")));
            }
        }
        read_settings(admin, group, brokers.first().copied())
    }
}

impl LogAdmin for LogAdminClient<'_> {
    fn log_bounds(
        &mut self,
        topic: &str,
        known: &mut BTreeMap<u32, LogBounds>,
    ) -> Result<(), WaitError> {
        log_bounds::determine(&mut self.admin, topic, self.partitions, known)
    }

    fn configure_share_group(&mut self, group: &str) -> Result<ShareGroupSettings> {
        running_time::wait_for(
            "the share group has its settings",
            self.limit,
            self.interrupted,
            || self.try_configure(group),
        )
    }

    fn share_progress(&mut self, group: &str) -> Result<BTreeMap<u32, ShareProgress>, WaitError> {
        Ok(self.admin.share_progress(group, &self.topic.name, self.partitions)?)
    }

    fn share_key(&self, group: &str, partition: u32) -> String {
        let id = log::checkpoint::format_uuid(uuid::Uuid::from_bytes(self.topic.id));
        format!("{group}:{id}:{partition}")
    }
}

/// Reads a share group's settings. `broker` is asked for those that the group does not report.
fn read_settings(
    admin: &mut Admin,
    group: &str,
    broker: Option<i32>,
) -> Result<ShareGroupSettings, WaitError> {
    let group_settings = admin.group_settings(group)?;
    let mut number = |name: &str| -> Result<u32, WaitError> {
        // Before Kafka 4.3, only brokers have the limit of deliveries.
        let value = match (group_settings.get(name), broker) {
            (None, Some(broker)) => admin
                .broker_settings(broker)?
                .remove(&format!("group.{name}"))
                .and_then(|setting| setting.value),
            (value, _) => value.cloned(),
        };
        let number = value.and_then(|value| value.parse().ok());
        number.ok_or_else(|| WaitError::Fatal(format!("the cluster does not report {name}")))
    };
    Ok(ShareGroupSettings {
        name: group.to_string(),
        delivery_count_limit: u16::try_from(number("share.delivery.count.limit")?)
            .unwrap_or(u16::MAX),
        record_lock_ms: number("share.record.lock.duration.ms")?,
        session_timeout_ms: number("share.session.timeout.ms")?,
    })
}
