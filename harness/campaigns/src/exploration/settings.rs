//! Draws the settings of clusters and rounds, as tables of a plan.
//!
//! Each feature is drawn by itself, so that all combinations occur. None weakens the promise:
//! producers have acks=all and idempotence, elections are clean, and no record expires.

use super::target::{HEAD, Target};
use model::random::Random;
use plan::{Needs, Plan, TargetKind};
use toml::{Table, Value};

/// The share of draws that have it in percent, and its keys.
type Feature = (u64, &'static str);

/// Background work that takes minutes by default has to happen within a round.
const EVERY_CLUSTER: &str = r#"
profile = "fast"
cuts = "proxy"
[properties]
"auto.leader.rebalance.enable" = false
"log.cleaner.backoff.ms" = 500
"log.cleaner.dedupe.buffer.size" = 8388608
"log.retention.check.interval.ms" = 1000
"transaction.abort.timed.out.transaction.cleanup.interval.ms" = 500
"#;

const BROKER_PROPERTIES: &[Feature] = &[
    (15, "'auto.leader.rebalance.enable' = true"),
    (40, "'replica.high.watermark.checkpoint.interval.ms' = 200"),
    (40, "'log.flush.offset.checkpoint.interval.ms' = 500"),
    (30, "'log.flush.start.offset.checkpoint.interval.ms' = 500"),
    (40, "'metadata.log.max.record.bytes.between.snapshots' = 8192"),
    (25, "'replica.fetch.max.bytes' = 4096"),
    (20, "'num.replica.fetchers' = 2"),
    (15, "'max.incremental.fetch.session.cache.slots' = 0"),
    // The logs of the coordinators get closed segments too, which are compacted.
    (25, "'log.roll.ms' = 3000"),
];

const BUNDLED_PROPERTIES: &[Feature] = &[
    (40, "'highwater.crash.detection' = false"),
    (40, "'highwater.offsets.snapshot.records' = 100"),
];

const TOPIC: &[Feature] = &[
    (15, "min_insync_replicas = 1"),
    (30, "properties.'segment.ms' = 2000"),
    (25, "properties.'index.interval.bytes' = 128"),
    (10, "properties.'message.timestamp.type' = 'LogAppendTime'"),
    (10, "properties.'compression.type' = 'lz4'"),
];

const PRODUCERS: &[Feature] = &[
    (20, "record_bytes = '64B..4KiB'"),
    (15, "in_flight = 1"),
    (20, "properties.'compression.type' = 'zstd'"),
    (40, "properties.'linger.ms' = 50"),
];

const QUEUE: &str = "name = 'queue'\nrate = '600/s'\nconsumers = 1";
const GROUPS: &str = "name = 'groups'\nrate = '400/s'\nconsumers = 3\nchurn = '3s'";
const TRANSACTIONS: &str = "name = 'transactions'\nrate = '100/s'\nproducers = 3\nconsumers = 1\n\
                            transaction_records = 30\naborts = 0.3";
const EXACTLY_ONCE: &str = "name = 'exactly-once'\nrate = '150/s'\ntransaction_records = 100";
const SHARE_GROUPS: &str = "name = 'share-groups'\nrate = '300/s'\nconsumers = 4\nchurn = '3s'";
const WORKLOADS: [&str; 9] =
    [QUEUE, QUEUE, QUEUE, GROUPS, GROUPS, TRANSACTIONS, TRANSACTIONS, EXACTLY_ONCE, SHARE_GROUPS];

/// What the rounds on one cluster have in common.
#[derive(Clone, Default)]
pub struct ClusterSettings {
    /// The `[target]` of their plans.
    pub table: Table,
    /// The file systems that its nodes get. They are slow, so most clusters have none.
    pub storage: Vec<Needs>,
    is_tiered: bool,
}

impl ClusterSettings {
    /// With these keys of `[target]`.
    pub fn with(keys: Table, target: &Target) -> ClusterSettings {
        let mut table = Table::new();
        if !target.is_external() {
            set(&mut table, EVERY_CLUSTER);
            merge(&mut table, within("properties", group_timeouts(target)));
            merge(&mut table, keys);
        }
        ClusterSettings { table, ..ClusterSettings::default() }
    }

    pub fn draw(random: &mut Random, target: &Target) -> ClusterSettings {
        let is_bundled = target.kind() == TargetKind::Bundled;
        let nodes = pick(random, &[3, 3, 3, 4]);
        // Each controller of Apache Kafka is another virtual machine.
        let controllers = if chance(random, if is_bundled { 50 } else { 15 }) { 3 } else { 1 };
        let mut keys = parse(&format!("nodes = {nodes}\ncontrollers = {controllers}"));
        add(&mut keys, random, &[(15, "log_dirs = 2")]);
        if controllers == 3 && chance(random, 30) {
            set(&mut keys, "quorum = 'dynamic'\nobservers = 1");
        } else if (nodes, controllers) == (3, 1) && chance(random, 30) {
            set(&mut keys, "racks = [['n1', 'c1'], ['n2'], ['n3']]");
            let selector = "org.apache.kafka.common.replica.RackAwareReplicaSelector";
            set(&mut keys, &format!("properties.'replica.selector.class' = '{selector}'"));
        }
        let mut properties = Table::new();
        add(&mut properties, random, BROKER_PROPERTIES);
        add(&mut properties, random, if is_bundled { BUNDLED_PROPERTIES } else { &[] });
        merge(&mut keys, within("properties", properties));
        let storage = match random.below(100) {
            0..25 => vec![Needs::Disks],
            25..40 => vec![Needs::Fuse],
            _ => Vec::new(),
        };
        let is_tiered = target.has_tiers && chance(random, 20);
        ClusterSettings { storage, is_tiered, ..ClusterSettings::with(keys, target) }
    }

    /// The same with three brokers and one controller.
    pub fn smallest(&self) -> ClusterSettings {
        let mut smallest = self.clone();
        set(&mut smallest.table, "nodes = 3\ncontrollers = 1");
        smallest
    }

    pub fn has(&self, need: Needs) -> bool {
        ![Needs::Disks, Needs::Fuse].contains(&need) || self.storage.contains(&need)
    }

    /// The `[topic]` and the `[workload]` of a round on this cluster.
    pub fn draw_load(&self, random: &mut Random, target: &Target) -> Table {
        let kind = pick(random, &WORKLOADS);
        let mut workload = parse(&format!("{kind}\nrecord_bytes = '128B'"));
        // On a small machine, more requests would leave Apache Kafka no time to recover.
        if [QUEUE, GROUPS, SHARE_GROUPS].contains(&kind) && target.kind() == TargetKind::Kafka {
            set(&mut workload, "rate = '150/s'");
        }
        if [GROUPS, EXACTLY_ONCE].contains(&kind) {
            add(&mut workload, random, &[(50, "group_protocol = 'consumer'")]);
        }
        if self.table.contains_key("racks") && kind != SHARE_GROUPS {
            set(&mut workload, "consumers = 3\nconsumer_racks = ['r1', 'r2', 'r3']");
        }
        // Members of a share group compete only if there are more of them than partitions.
        let mut topic =
            parse(if kind == SHARE_GROUPS { "partitions = 3" } else { "partitions = 12" });
        // The settings of an application or of an external cluster are the subject of the test.
        if target.base.application.sources.is_empty() {
            add(&mut workload, random, PRODUCERS);
            if !target.is_external() {
                self.vary_topic(&mut topic, random, [QUEUE, TRANSACTIONS].contains(&kind));
            }
            // With more requests, librdkafka itself writes records twice. Only their batches show
            // that, and the remote tier is not read.
            if self.is_tiered {
                set(&mut workload, "in_flight = 1");
            }
        }
        within("topic", topic).into_iter().chain(within("workload", workload)).collect()
    }

    fn vary_topic(&self, topic: &mut Table, random: &mut Random, may_compact: bool) {
        add(topic, random, TOPIC);
        if !self.storage.is_empty() && chance(random, 40) {
            set(topic, "flush = 'every-batch'\npartitions = 3");
        }
        if self.is_tiered {
            set(topic, "tiered = true\npartitions = 3\nproperties.'segment.ms' = 2000");
        } else if may_compact && chance(random, 25) {
            let policy = pick(random, &["compact", "compact,delete"]);
            let properties = format!(
                "'cleanup.policy' = '{policy}'\n'segment.ms' = 1000\n\
                 'min.cleanable.dirty.ratio' = '0.01'"
            );
            merge(topic, within("properties", parse(&properties)));
        }
    }
}

/// The profile sets these only for the workloads that need them, but a cluster serves all.
fn group_timeouts(target: &Target) -> Table {
    let workloads = ["name = 'groups'\ngroup_protocol = 'consumer'", "name = 'share-groups'"];
    let load =
        |keys| plan::load("", &format!("{HEAD}[workload]\n{keys}"), &[]).expect("valid").plan;
    let plans = workloads.into_iter().map(load).filter(|plan| target.supports(plan));
    plans
        .flat_map(|plan| plan.node_properties())
        .map(|(name, value)| (name, value.into()))
        .collect()
}

/// After a send has expired, librdkafka writes others twice, which would hide the duplicates of a
/// broker. The timeout of a transaction limits that of its sends, and has to stay short.
pub fn outlast_outages(tables: &mut Table, plan: &Plan) {
    let has_own = ["message.timeout.ms", "delivery.timeout.ms"]
        .iter()
        .any(|name| plan.workload.properties.contains_key(*name));
    let is_local = plan.target.kind != TargetKind::External;
    if is_local && !has_own && !plan.workload.name.needs_transactions() {
        set(tables, "workload.properties.'message.timeout.ms' = 55000");
    }
}

/// The `[time]` and the `[limits]` of a round. An external cluster keeps the limit of its owner.
pub fn frame(target: &Target, cluster: &plan::Target, run_ms: u64) -> Table {
    // A late send in the baseline leaves a round without a verdict, and latency is not its subject.
    let mut time = parse(&format!("run = '{run_ms}ms'\ndeadline = '5s'\nheal = '1m'"));
    set(
        &mut time,
        match target.kind() {
            TargetKind::Bundled => "baseline = '1s'\ncheck = '45s'",
            TargetKind::Kafka => "baseline = '2s'\nsetup = '3m'\ncheck = '45s'",
            TargetKind::External => "baseline = '6s'",
        },
    );
    let mut frame = within("time", time);
    if let Some(damaged) = if target.is_external() { cluster.damaged } else { Some(cluster.nodes) }
    {
        set(&mut frame, &format!("limits.damaged = {damaged}"));
    }
    frame
}

pub fn chance(random: &mut Random, percent: u64) -> bool {
    random.below(100) < percent
}

fn pick<T: Copy>(random: &mut Random, all: &[T]) -> T {
    all[random.below(all.len() as u64) as usize]
}

fn add(table: &mut Table, random: &mut Random, features: &[Feature]) {
    let drawn = features.iter().filter(|(percent, _)| chance(random, *percent));
    drawn.for_each(|(_, keys)| set(table, keys));
}

fn parse(keys: &str) -> Table {
    keys.parse().expect("the keys in this file are TOML")
}

fn set(table: &mut Table, keys: &str) {
    merge(table, parse(keys));
}

pub fn within(name: &str, table: Table) -> Table {
    Table::from_iter([(name.to_string(), Value::Table(table))])
}

/// The values of `other` take precedence.
fn merge(table: &mut Table, other: Table) {
    for (key, value) in other {
        match (table.get_mut(&key), value) {
            (Some(Value::Table(own)), Value::Table(other)) => merge(own, other),
            (_, value) => drop(table.insert(key, value)),
        }
    }
}
