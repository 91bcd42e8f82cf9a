//! Sends valid and invalid requests of Kafka's protocol to the bundled brokers.
//!
//! Every supported version of every API has a valid response. Unsupported, malformed and truncated
//! requests get the same error as from Kafka or a closed connection. After each test, all brokers
//! are still the same processes and serve requests.
#![allow(
    clippy::disallowed_methods,
    reason = "the broker under test is a real process, and polling it takes a clock"
)]

mod admin_requests;
#[path = "../support/cluster.rs"]
mod cluster;
mod connection;
mod connection_limits;
mod consumer_groups;
mod data;
mod error_codes;
mod fixture;
mod flips;
mod frames;
#[allow(dead_code, reason = "another test program uses the rest")]
#[path = "../compared/kafka.rs"]
mod kafka;
mod librdkafka;
mod log_dirs;
mod requests;
mod share_requests;
mod topic_id_requests;
mod transactional_requests;
mod versions;
