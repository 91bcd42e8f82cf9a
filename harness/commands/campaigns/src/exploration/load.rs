//! Draws the `[topic]` and the `[workload]` of a round.
//!
//! Producers always have acks=all, and elections are clean. Only the subject `client` gives up
//! idempotence, and only `tiers` lets records expire.

use super::draw::{Feature, add, chance, merge, parse, pick, set, within};
use super::settings::ClusterSettings;
use super::target::Target;
use explorer::Subject;
use model::random::Random;
use plan::{Plan, TargetKind};
use toml::Table;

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

/// The values of `batch.size`. The first is the default of the Java client.
const BATCH_BYTES: [u64; 4] = [16 << 10, 16 << 10, 32 << 10, 64 << 10];
/// What the producers of a client's round send, at most. A stalled connection carries less.
const BYTES_PER_SECOND: u64 = 3 << 20;
const RATE_MAX: u64 = 2_000;

const CLIENTS: &[Feature] = &[
    (15, "in_flight = 1"),
    (40, "properties.'linger.ms' = 50"),
    (40, "properties.'socket.send.buffer.bytes' = 16384"),
    (15, "properties.'queue.buffering.max.kbytes' = 4096"),
];

const COMPRESSION: &[Feature] = &[
    (20, "properties.'compression.type' = 'zstd'"),
    (20, "properties.'compression.type' = 'lz4'"),
];

/// The number of topics, and of the partitions of each, that strain a client. A request has at most
/// one batch for each partition of its broker. With fewer partitions, it fits into the buffers of
/// the sockets, and is never half sent.
const STRAINED_TOPICS: [(u64, u32); 3] = [(4, 24), (2, 48), (3, 48)];

/// The timeouts of a request and of a send for a strained client. Most faults outlast them.
const SHORT_TIMEOUTS_MS: [(u32, u32); 3] = [(1_500, 2_000), (2_000, 2_500), (3_000, 3_500)];
/// The same timeouts for other rounds. The last are nearly the defaults of the Java client.
const OTHER_TIMEOUTS_MS: [(u32, u32); 3] = [(1_000, 1_500), (1_500, 20_000), (30_000, 50_000)];

/// Segments are uploaded every few seconds, and the retention deletes them within a round.
const RETENTIONS: [&str; 4] = [
    "",
    "'retention.ms' = 30000",
    "'retention.bytes' = 8388608",
    "'retention.ms' = 40000\n'retention.bytes' = 12582912",
];

struct Load {
    topic: Table,
    workload: Table,
}

pub fn draw(random: &mut Random, cluster: &ClusterSettings, target: &Target) -> Table {
    let Load { topic, workload } = match target.subject {
        Subject::Replication => for_replication(random, cluster, target),
        Subject::Client => for_client(random, target),
        Subject::Tiers => for_tiers(random),
        Subject::Mirror => for_mirror(random),
    };
    within("topic", topic).into_iter().chain(within("workload", workload)).collect()
}

fn for_replication(random: &mut Random, cluster: &ClusterSettings, target: &Target) -> Load {
    let kind = pick(random, &WORKLOADS);
    let mut workload = parse(&format!("{kind}\nrecord_bytes = '128B'"));
    // On a small machine, more requests would leave Apache Kafka no time to recover.
    if [QUEUE, GROUPS, SHARE_GROUPS].contains(&kind) && target.kind() == TargetKind::Kafka {
        set(&mut workload, "rate = '150/s'");
    }
    if [GROUPS, EXACTLY_ONCE].contains(&kind) {
        add(&mut workload, random, &[(50, "group_protocol = 'consumer'")]);
    }
    if cluster.table.contains_key("racks") && kind != SHARE_GROUPS {
        set(&mut workload, "consumers = 3\nconsumer_racks = ['r1', 'r2', 'r3']");
    }
    // Members of a share group compete only if there are more of them than partitions.
    let mut topic = parse(if kind == SHARE_GROUPS { "partitions = 3" } else { "partitions = 12" });
    if !target.is_external() && kind == QUEUE {
        add(&mut topic, random, &[(25, "partitions = 60")]);
        add_bursts(&mut workload, random, 30);
    }
    // The settings of an application or of an external cluster are the subject of the test.
    if target.has_application() {
        return Load { topic, workload };
    }
    add(&mut workload, random, PRODUCERS);
    if !target.is_external() {
        vary_topic(&mut topic, random, cluster, [QUEUE, TRANSACTIONS].contains(&kind));
    }
    if cluster.is_tiered {
        avoid_duplicates(&mut workload);
    }
    Load { topic, workload }
}

fn vary_topic(
    topic: &mut Table,
    random: &mut Random,
    cluster: &ClusterSettings,
    may_compact: bool,
) {
    add(topic, random, TOPIC);
    if !cluster.storage.is_empty() && chance(random, 40) {
        set(topic, "flush = 'every-batch'\npartitions = 3");
    }
    if cluster.is_tiered {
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

/// Half of the rounds strain the client: its buffers fill, and batches expire in them. That needs
/// full batches, many partitions and short timeouts together.
fn for_client(random: &mut Random, target: &Target) -> Load {
    let is_strained = chance(random, 50);
    let kind = match is_strained {
        true => pick(random, &[QUEUE, QUEUE, GROUPS]),
        false => pick(random, &[QUEUE, GROUPS, TRANSACTIONS, EXACTLY_ONCE]),
    };
    let has_transactions = [TRANSACTIONS, EXACTLY_ONCE].contains(&kind);
    let mut workload = parse(kind);
    let batch_bytes = pick(random, &BATCH_BYTES);
    // The sizes of records, and their mean: each record fills a batch, or some exceed one, or many
    // fit into one.
    let filling = (format!("{}B", batch_bytes * 5 / 8), batch_bytes * 5 / 8);
    let mixed = (format!("64B..{}B", 2 * batch_bytes), batch_bytes / 3);
    let small = ("256B".to_string(), 256);
    let (sizes, mean_bytes) = match (is_strained, random.below(4)) {
        (true, 1..) => filling,
        (false, 2..) => small,
        _ => mixed,
    };
    set(&mut workload, &format!("record_bytes = '{sizes}'"));
    if !has_transactions {
        let rate = RATE_MAX.min(BYTES_PER_SECOND / mean_bytes);
        let producers = pick(random, &[1, 1, 2]);
        set(&mut workload, &format!("rate = 'up to {rate}/s'\nproducers = {producers}"));
    }
    let (topics, partitions) = match is_strained {
        true => pick(random, &STRAINED_TOPICS),
        false => (random.between(1, 4), pick(random, &[3, 12])),
    };
    if kind != EXACTLY_ONCE {
        set(&mut workload, &format!("topics = {topics}"));
    }
    if [GROUPS, EXACTLY_ONCE].contains(&kind) {
        add(&mut workload, random, &[(50, "group_protocol = 'consumer'")]);
    }
    add_bursts(&mut workload, random, if is_strained { 10 } else { 40 });
    if !target.has_application() {
        add(&mut workload, random, CLIENTS);
        // Compressed records fill no batch.
        add(&mut workload, random, if is_strained { &[] } else { COMPRESSION });
        set(&mut workload, &format!("properties.'batch.size' = {batch_bytes}"));
    }
    // The timeout of a transaction limits that of its sends.
    if !target.has_application() && !has_transactions {
        add(&mut workload, random, &[(50, "idempotence = false")]);
        let timeouts_ms = if is_strained { SHORT_TIMEOUTS_MS } else { OTHER_TIMEOUTS_MS };
        let (request_ms, send_ms) = pick(random, &timeouts_ms);
        let timeouts = format!(
            "'request.timeout.ms' = {request_ms}\n'socket.timeout.ms' = {request_ms}\n\
             'message.timeout.ms' = {send_ms}"
        );
        merge(&mut workload, within("properties", parse(&timeouts)));
    }
    Load { topic: parse(&format!("partitions = {partitions}")), workload }
}

fn for_tiers(random: &mut Random) -> Load {
    let mut workload = parse(pick(random, &[QUEUE, GROUPS, TRANSACTIONS, TRANSACTIONS]));
    // Only with one size of records does the history show what retention by size may delete.
    set(&mut workload, "record_bytes = '16KiB'\nrate = '40/s'");
    avoid_duplicates(&mut workload);
    add_bursts(&mut workload, random, 30);
    let mut topic = parse(&format!("partitions = {}", pick(random, &[2, 3, 3, 6])));
    merge(&mut topic, within("properties", parse(pick(random, &RETENTIONS))));
    let features = [
        (50, "properties.'segment.ms' = 2000"),
        (25, "properties.'index.interval.bytes' = 128"),
        (10, "properties.'message.timestamp.type' = 'LogAppendTime'"),
    ];
    add(&mut topic, random, &features);
    Load { topic, workload }
}

fn for_mirror(random: &mut Random) -> Load {
    let kind = pick(random, &[QUEUE, QUEUE, QUEUE, TRANSACTIONS]);
    let mut workload = parse(kind);
    set(&mut workload, pick(random, &["record_bytes = '128B'", "record_bytes = '1KiB'"]));
    if kind == QUEUE {
        set(&mut workload, &format!("rate = 'up to {}/s'", pick(random, &[500, 1_500, 3_000])));
    }
    add_bursts(&mut workload, random, 25);
    let topic = parse(&format!("partitions = {}", pick(random, &[1, 2, 3, 6, 12])));
    Load { topic, workload }
}

/// Makes the producers send in bursts, in `percent` of the draws. The longer idle times outlast a
/// fetch request and a segment.
fn add_bursts(workload: &mut Table, random: &mut Random, percent: u64) {
    if chance(random, percent) {
        let (burst, idle) = (pick(random, &["1s", "2s", "5s"]), pick(random, &["700ms", "3s"]));
        set(workload, &format!("burst = '{burst}'\nidle = '{idle}'"));
    }
}

/// Allows only one request in flight. With more, librdkafka itself writes records twice. Only their
/// batches show that, and the remote tier is not read.
fn avoid_duplicates(workload: &mut Table) {
    set(workload, "in_flight = 1");
}

/// Gives sends a timeout that outlasts outages, unless the plan has its own or uses transactions.
///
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
