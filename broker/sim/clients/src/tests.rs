//! Model clients against a real broker, and against scripted responses.

mod live;
mod outcomes;
mod reads;
mod retries;
mod scripted;
mod test_cluster;

use crate::time::MS;
use crate::*;
use bytes::Bytes;
use model::history::{Event, TopicRef};
use model::random::Random;
use model::settings::Acks;
use node::step::{ConnId, Endpoint, Input, Now};
use std::sync::Arc;

const TOPIC: &str = "orders";
const RUN: u64 = 77;
/// The wall-clock time at the start of each test, in milliseconds since the epoch.
const WALL_MS: i64 = 1_700_000_000_000;

fn setup(name: &str, brokers: &[u16], sessions: &Sessions, seed: u64) -> Setup {
    Setup {
        user: None,
        run: RUN,
        name: name.to_owned(),
        brokers: brokers.to_vec(),
        sessions: sessions.clone(),
        random: Random::new(seed, name),
        incarnation: 0,
    }
}

fn target(partitions: u32) -> Target {
    Target {
        topic: TopicRef(0),
        name: TOPIC.to_owned(),
        partitions,
        create_time: true,
        read_committed: false,
        is_compacted: false,
    }
}

fn producer_settings() -> scenario::Producer {
    scenario::Producer {
        topic: 0,
        acks: Acks::All,
        idempotence: false,
        retries: 1_000,
        in_flight_requests_max: 5,
        send_every_us: 10_000,
        batch_records_max: 10,
        record_bytes: 100,
        request_timeout_ms: 900,
        delivery_timeout_ms: 5_000,
        retry_backoff_ms: 20,
        metadata_refresh_ms: 1_000,
        compression: 0,
        first_sequence: 0,
        burst_records: 0,
        aborts_after_timeout: false,
        transactions: None,
    }
}

fn consumer_settings(group: Option<&str>) -> scenario::Consumer {
    scenario::Consumer {
        topic: 0,
        group: group.map(str::to_owned),
        fetch_wait_ms: 50,
        fetch_bytes_max: 1 << 16,
        request_timeout_ms: 1_000,
        metadata_refresh_ms: 1_000,
        lag_every_ms: 0,
        session_timeout_ms: scenario::SESSION_TIMEOUT_MS,
        protocol: scenario::GroupProtocol::Classic,
        switches_protocol: false,
        is_static: false,
        fetch_bytes_min: None,
        rack: None,
    }
}
