//! The keys of `[workload]`.

use super::{Property, RawAcks, RawCommits, RawGroupProtocol, RawWorkloadName};
use crate::plan::Client;
use crate::units::{Millis, Rate, SizeRange};
use schemars::JsonSchema;
use serde::Deserialize;
use std::collections::BTreeMap;

#[derive(Clone, Default, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
#[schemars(rename = "Workload")]
pub struct RawWorkload {
    /// The kind of load, below.
    /// Default: `"queue"`
    pub name: Option<RawWorkloadName>,
    /// The [client library](../guide/clients.md): also `"java"`, `"java:VERSION"`, `"franz-go"`, or
    /// the command of a driver.
    /// Default: `"librdkafka"`
    #[serde(default)]
    pub client: Client,
    /// 1 to 100, each with its own thread, or its own driver process.
    /// Default: 2
    pub producers: Option<u32>,
    /// `queue`, `transactions`: 0 to 100 consumers that are assigned all partitions from the start
    /// and commit no offsets. `groups`, `exactly-once`, `share-groups`, `streams`: 1 to 100 group
    /// members.
    /// Default: 2
    pub consumers: Option<u32>,
    /// Of all producers together. The schedule is open-loop: a send is due at its time, whatever
    /// happened to earlier ones. If the producers cannot keep up with the rate, they leave sends
    /// out, and the report says how many. With `"up to 1000/s"`, the run halves the rate after each
    /// fifth of `time.warm_up` without a healthy baseline, and a warning names the result; not for
    /// the paired settings of a comparison. Shipped plans use it, unless their faults or figures
    /// depend on the rate.
    /// Default: `"1000/s"`
    pub rate: Option<Rate>,
    /// The producers send at `rate` for so long, and then pause for `idle`, in turn.
    pub burst: Option<Millis>,
    /// At most half of `time.heal`. An outage counts from the first send that it delays, so such a
    /// plan cannot have `[objectives]`.
    pub idle: Option<Millis>,
    /// Size of a record's value: 64 B (it contains a stamp of 44 bytes) to 998,976 B. More, up to
    /// 10 MiB, needs `message.max.bytes` in the properties here and `max.message.bytes` in those of
    /// the topic.
    /// Default: `"1KiB"`
    pub record_bytes: Option<SizeRange>,
    /// `queue`, `groups`, `transactions`: 1 to 20 topics that each producer writes to,
    /// [below](#a-load-like-an-applications).
    /// Default: 1
    pub topics: Option<u32>,
    /// `"all"`, `"1"` or `"0"`.
    /// Default: `"all"`
    pub acks: Option<RawAcks>,
    /// Rejected with any other acks.
    /// Default: true with acks=all, else false
    pub idempotence: Option<bool>,
    /// Retries of one send inside the client library, at most 2147483647. 0 with idempotence is
    /// rejected.
    /// Default: 2147483647
    pub retries: Option<u32>,
    /// `max.in.flight.requests.per.connection`, 1 to 1,000,000. Above 5 with idempotence is
    /// rejected.
    /// Default: 5
    pub in_flight: Option<u32>,
    /// `groups` only: when a member commits its offsets. `"before"` processing (at most once),
    /// `"after"` processing (at least once), or `"automatic"`: librdkafka commits the offsets that
    /// were stored after processing (at least once).
    /// Default: `"after"`
    pub commits: Option<RawCommits>,
    /// `transactions`, `exactly-once`: maximum number of sends in a transaction, 1 to 1000; the
    /// actual number is random, from 1.
    /// Default: `10`
    pub transaction_records: Option<u32>,
    /// `transactions`, `exactly-once`: share of transactions that are aborted on purpose, `0.0` to
    /// `1.0`.
    /// Default: `0.1`
    pub aborts: Option<f64>,
    /// How often a client is replaced, below; 1 s or more. `"0s"`: never.
    /// Default: `"5s"`; `streams`: `"20s"`
    pub churn: Option<Millis>,
    /// Who assigns the partitions. `"classic"`: one of the members. The coordinator: `"consumer"`
    /// with `groups` and `exactly-once` (KIP-848; Apache Kafka 4.0 or later), `"streams"` with
    /// `streams` (KIP-1071).
    /// Default: `"classic"`; `streams`: `"streams"`
    pub group_protocol: Option<RawGroupProtocol>,
    /// The `consumers` are in these racks in turn (`client.rack`), and read from followers there
    /// (KIP-392), as in the plan `rack-lost`. The brokers need `racks` and
    /// `replica.selector.class`. With `-v`, each consumer logs the followers that it reads from.
    /// The final reads use the leaders. Not with `share-groups` and `streams`.
    #[serde(default)]
    pub consumer_racks: Vec<String>,
    /// `streams` only: the directory with the `libs/*.jar` of Kafka Streams. It may be another
    /// release than the target.
    /// Default: that of `[target]`, else `HIGHWATER_KAFKA_HOME`
    pub kafka_home: Option<String>,
    /// Further producer properties by librdkafka's names; they override the profile. Rejected:
    /// `acks`, `request.required.acks`, `enable.idempotence`, `retries`,
    /// `message.send.max.retries`, `max.in.flight`, `max.in.flight.requests.per.connection`,
    /// `bootstrap.servers`, `statistics.interval.ms`, and those of TLS and SASL.
    #[serde(default)]
    pub properties: BTreeMap<String, Property>,
}
