//! Draws the settings of a cluster, as tables of a plan.
//!
//! Each feature is drawn by itself, so that all combinations occur. None weakens the promise of
//! durability.

use super::draw::{Feature, add, chance, merge, parse, pick, set, within};
use super::target::{HEAD, Target};
use explorer::Subject;
use model::random::Random;
use plan::{Needs, TargetKind};
use toml::Table;

/// The keys of `[target]` for every local cluster. Background work that takes minutes by default
/// has to happen within a round.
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

/// What the rounds on one cluster have in common.
#[derive(Clone, Default)]
pub struct ClusterSettings {
    /// The `[target]` of their plans.
    pub table: Table,
    /// The file systems that its nodes get. They are slow, so most clusters have none.
    pub storage: Vec<Needs>,
    pub is_tiered: bool,
}

impl ClusterSettings {
    /// The common settings, with these further keys of `[target]`. An external cluster gets none.
    pub fn from_keys(keys: Table, target: &Target) -> ClusterSettings {
        let mut table = Table::new();
        if !target.is_external() {
            set(&mut table, EVERY_CLUSTER);
            merge(&mut table, within("properties", group_timeouts(target)));
            merge(&mut table, keys);
        }
        ClusterSettings { table, ..ClusterSettings::default() }
    }

    pub fn draw(random: &mut Random, target: &Target) -> ClusterSettings {
        let mut keys = parse("nodes = 3\ncontrollers = 1");
        match target.subject {
            Subject::Replication => return ClusterSettings::draw_for_replication(random, target),
            // The cluster stays small, because the client or the mirror needs the processors.
            Subject::Client | Subject::Mirror => {}
            Subject::Tiers => {
                let mut properties = Table::new();
                add(&mut properties, random, BROKER_PROPERTIES);
                merge(&mut keys, within("properties", properties));
            }
        }
        let is_tiered = target.subject == Subject::Tiers;
        ClusterSettings { is_tiered, ..ClusterSettings::from_keys(keys, target) }
    }

    fn draw_for_replication(random: &mut Random, target: &Target) -> ClusterSettings {
        let is_bundled = target.kind() == TargetKind::Bundled;
        let nodes = pick(random, &[3, 3, 3, 4]);
        // Each controller of Apache Kafka is another JVM.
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
        ClusterSettings { storage, is_tiered, ..ClusterSettings::from_keys(keys, target) }
    }

    /// The same with three brokers and one controller.
    pub fn smallest(&self) -> ClusterSettings {
        let mut smallest = self.clone();
        set(&mut smallest.table, "nodes = 3\ncontrollers = 1");
        smallest
    }

    /// Whether the cluster meets a need. Only the file systems differ between clusters.
    pub fn has(&self, need: Needs) -> bool {
        ![Needs::Disks, Needs::Fuse].contains(&need) || self.storage.contains(&need)
    }
}

/// The brokers' timeouts for consumer groups (KIP-848) and share groups. The profile sets these
/// only for the workloads that need them, but a cluster serves all.
fn group_timeouts(target: &Target) -> Table {
    let workloads = ["name = 'groups'\ngroup_protocol = 'consumer'", "name = 'share-groups'"];
    let load =
        |keys| plan::load("", &format!("{HEAD}[workload]\n{keys}"), &[]).expect("valid").plan;
    let plans = workloads.into_iter().map(load).filter(|plan| target.has_features_of(plan));
    plans
        .flat_map(|plan| plan.node_properties())
        .map(|(name, value)| (name, value.into()))
        .collect()
}

/// The `[time]` and the `[limits]` of a round. An external cluster keeps the limit of its owner.
pub fn time_and_limits(target: &Target, cluster: &plan::Target, run_ms: u64) -> Table {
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
    // JVMs start while the load runs already.
    if target.subject != Subject::Replication {
        set(&mut time, "warm_up = '30s'\ncheck = '1m'");
    }
    let mut tables = within("time", time);
    let damaged_max = if target.is_external() { cluster.damaged } else { Some(cluster.nodes) };
    if let Some(damaged) = damaged_max {
        set(&mut tables, &format!("limits.damaged = {damaged}"));
    }
    tables
}
