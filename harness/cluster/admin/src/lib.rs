//! A small admin client for Kafka's protocol: topics, settings, leaders, replicas, the metadata
//! quorum, coordinators and offsets.
//!
//! Guarantees: every request is blocking and has a timeout. A broker that timed out is asked last
//! from then on. Errors name the broker, the API and what the broker returned. Versions are
//! negotiated, so it works with every implementation of the protocol.
//!
//! The records of the workload are sent and read by librdkafka, never by this client.
#![allow(clippy::disallowed_methods, reason = "requests to real brokers have real timeouts")]

mod acls;
mod alter;
mod append;
mod bootstrap;
mod broker_sampler;
mod connection;
mod controller;
mod coordinators;
mod describe;
mod disks;
mod fetch;
mod group_offsets;
mod inventory;
pub mod log_bounds;
pub mod refusals;
mod replicas;
mod share_groups;
pub mod tiers;
mod time;
mod topics;
mod voters;

pub use acls::TopicAcl;
pub use bootstrap::Bootstrap;
pub use broker_sampler::{BrokerSampler, PartitionOffsets};
pub use connection::{Admin, AdminError, Api};
pub use coordinators::KeyType;
pub use describe::{Broker, BrokerSetting, Cluster, Partition, QuorumState, Topic};
pub use fetch::{BatchCounts, Fetched};
pub use group_offsets::GroupOffsets;
pub use inventory::TopicConfig;
pub use replicas::Reassignment;
pub use topics::{NewTopic, OffsetSpec};
pub use voters::Endpoint;
