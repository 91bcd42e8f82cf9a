//! Timeout profiles of the nodes, for real processes and for the simulation. The clients' timeouts
//! are in `workloads/clients`.

use super::{Consumers, Plan};
use model::settings::GroupProtocol;
use serde::Serialize;
use std::collections::BTreeMap;

/// Timeouts of about a second, for a machine on which only the cluster and its clients run.
const FAST: &[(&str, &str)] = &[
    ("broker.session.timeout.ms", "1000"),
    ("broker.heartbeat.interval.ms", "200"),
    ("controller.quorum.fetch.timeout.ms", "1000"),
    ("controller.quorum.election.timeout.ms", "500"),
    ("controller.quorum.election.backoff.max.ms", "200"),
    ("controller.quorum.request.timeout.ms", "1000"),
    ("replica.lag.time.max.ms", "1500"),
    ("replica.fetch.wait.max.ms", "250"),
    ("replica.fetch.backoff.ms", "100"),
    ("replica.socket.timeout.ms", "1500"),
    ("leader.imbalance.check.interval.seconds", "5"),
    ("group.initial.rebalance.delay.ms", "0"),
    ("group.min.session.timeout.ms", "500"),
];

/// In addition for groups with the protocol of KIP-848, whose timeouts are set on the brokers.
const FAST_CONSUMER_GROUPS: &[(&str, &str)] = &[
    ("group.consumer.min.heartbeat.interval.ms", "400"),
    ("group.consumer.heartbeat.interval.ms", "400"),
    ("group.consumer.min.session.timeout.ms", "2000"),
    ("group.consumer.session.timeout.ms", "2000"),
];

/// In addition for the workload `share-groups`. The timeouts of share groups are set on the
/// brokers, and not by the members.
const FAST_SHARE_GROUPS: &[(&str, &str)] = &[
    ("group.share.min.heartbeat.interval.ms", "400"),
    ("group.share.heartbeat.interval.ms", "400"),
    ("group.share.min.session.timeout.ms", "2000"),
    ("group.share.session.timeout.ms", "2000"),
    ("group.share.min.record.lock.duration.ms", "2000"),
    ("group.share.record.lock.duration.ms", "2000"),
    // Kafka's highest value. Short locks expire more often, and each expiry uses up a delivery.
    ("group.share.delivery.count.limit", "10"),
];

/// In addition for the workload `streams`.
const FAST_STREAMS: &[(&str, &str)] = &[
    ("group.streams.min.heartbeat.interval.ms", "400"),
    ("group.streams.heartbeat.interval.ms", "400"),
    ("group.streams.min.session.timeout.ms", "2000"),
    ("group.streams.session.timeout.ms", "2000"),
    ("group.streams.initial.rebalance.delay.ms", "0"),
    // Only the coordinator ends the transaction of an instance that crashed.
    ("transaction.abort.timed.out.transaction.cleanup.interval.ms", "500"),
];

/// The timeouts of the nodes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "kebab-case")]
pub enum Profile {
    /// Session timeouts, quorum timeouts and replica lag of about a second.
    Fast,
    /// The defaults of Apache Kafka.
    KafkaDefaults,
}

impl Profile {
    /// The name as it is written in plans.
    pub fn as_str(self) -> &'static str {
        match self {
            Profile::Fast => "fast",
            Profile::KafkaDefaults => "kafka-defaults",
        }
    }

    /// `broker.session.timeout.ms` under this profile.
    pub fn session_timeout_ms(self) -> u64 {
        match self {
            Profile::Fast => 1_000,
            Profile::KafkaDefaults => 9_000,
        }
    }

    /// `replica.lag.time.max.ms` under this profile.
    pub fn replica_lag_time_max_ms(self) -> u64 {
        match self {
            Profile::Fast => 1_500,
            Profile::KafkaDefaults => 30_000,
        }
    }

    /// The profile as broker properties. Properties of the plan take precedence.
    pub fn properties(self) -> &'static [(&'static str, &'static str)] {
        match self {
            Profile::Fast => FAST,
            Profile::KafkaDefaults => &[],
        }
    }
}

impl Plan {
    /// The broker properties that take precedence over [`Profile::properties`]: the profile's for
    /// this workload, and the plan's own.
    pub fn node_properties(&self) -> BTreeMap<String, String> {
        let for_workload = match (self.target.profile, self.workload.name.consumers()) {
            (Profile::Fast, Consumers::ShareGroup) => FAST_SHARE_GROUPS,
            (Profile::Fast, Consumers::Streams) => FAST_STREAMS,
            (Profile::Fast, _) if self.workload.group_protocol == Some(GroupProtocol::Consumer) => {
                FAST_CONSUMER_GROUPS
            }
            _ => &[],
        };
        let owned = |(name, value): &(&str, &str)| ((*name).to_owned(), (*value).to_owned());
        for_workload.iter().map(owned).chain(self.target.properties.clone()).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_constants_match_the_properties_of_the_fast_profile() {
        let fast_value =
            |name| FAST.iter().find(|(known, _)| *known == name).map(|(_, value)| *value);
        let session_ms = Profile::Fast.session_timeout_ms().to_string();
        assert_eq!(fast_value("broker.session.timeout.ms"), Some(session_ms.as_str()));
        let lag_ms = Profile::Fast.replica_lag_time_max_ms().to_string();
        assert_eq!(fast_value("replica.lag.time.max.ms"), Some(lag_ms.as_str()));
    }
}
