//! Draws a scenario from a seed: sizes, timeouts, network and disk model, clients and faults.
//!
//! Guarantee: the seed alone decides; a seeded defect is enabled afterwards. A schedule is either
//! focused on one or two features (`focus`), or broad. Swarm testing (Groce et al., ISSTA 2012):
//! each broad schedule leaves out most kinds of faults and so tests the remaining ones more deeply.
//! Sizes and times are drawn towards their extremes, or near each other (`timing`). Faults that are
//! dangerous together are drawn together (`combination`) or one shortly after the other
//! (`sequence`).

mod clients;
mod combination;
mod compaction;
mod copiers;
mod events;
mod features;
mod focus;
mod foreign;
pub(crate) mod limits;
mod load;
mod log_directories;
mod messages;
mod metadata;
mod operator;
mod racks;
mod retention;
mod sequence;
mod settings;
mod share_groups;
mod throughput;
mod timing;
mod topic_changes;
mod voters;

use model::random::Random;
use model::settings::Acks;
use scenario::{
    Cluster, Consumer, Disk, FailingOp, FaultKind, FaultTarget, GroupProtocol, Network, Phases,
    Producer, SCHEMA, SESSION_TIMEOUT_MS, Scenario, ScheduledFault, Topic, Transactions,
};
use std::collections::BTreeMap;

const FOCUSED_PERCENT: u64 = 65;

/// A random stream with the distributions used here.
pub(crate) struct Draw(Random);

impl Draw {
    fn new(seed: u64, salt: &str) -> Draw {
        Draw(Random::new(seed, salt))
    }

    /// Uniform in `from..=to`.
    pub(crate) fn between(&mut self, from: u64, to: u64) -> u64 {
        from + self.0.below(to - from + 1)
    }

    pub(crate) fn percent(&mut self, chance: u64) -> bool {
        self.0.below(100) < chance
    }

    pub(crate) fn of<T: Clone>(&mut self, choices: &[T]) -> T {
        choices[self.0.below(choices.len() as u64) as usize].clone()
    }

    /// One of the choices, each as often as its weight says.
    fn weighted<T: Clone>(&mut self, choices: &[(usize, T)]) -> T {
        let each = choices.iter().flat_map(|(weight, choice)| std::iter::repeat_n(choice, *weight));
        self.of(&each.collect::<Vec<_>>()).clone()
    }

    /// Every power of two is equally likely, so that short values are as common as long ones.
    pub(crate) fn scaled(&mut self, from: u64, to: u64) -> u64 {
        let doublings = (to / from.max(1)).max(1).ilog2();
        let low = from.max(1) << self.0.below(u64::from(doublings) + 1);
        self.between(low.min(to), (2 * low).min(to))
    }

    fn u32(&mut self, from: u32, to: u32) -> u32 {
        u32::try_from(self.between(from.into(), to.into())).expect("both bounds have 32 bits")
    }
}

/// Draws the scenario of a seed.
pub fn draw(seed: u64) -> Scenario {
    if Draw::new(seed, "style").percent(FOCUSED_PERCENT) { focused(seed) } else { broad(seed) }
}

/// A cluster with topics, producers and consumers.
fn without_faults(seed: u64) -> Scenario {
    let mut size = Draw::new(seed, "size");
    let cluster = cluster(&mut size);
    let topics = topics(&mut size, &cluster);
    let exceeds_promise = size.percent(8);
    let mut scenario = Scenario {
        schema: SCHEMA.to_owned(),
        seed,
        defects: Vec::new(),
        exceeds_promise,
        check_invariants: true,
        phases: Phases {
            faults_ms: size.between(3_000, 6_000),
            liveness_ms: 20_000,
            left_out: Vec::new(),
        },
        cluster,
        network: network(&mut Draw::new(seed, "network")),
        disk: disk(&mut Draw::new(seed, "disk")),
        topics,
        groups: BTreeMap::new(),
        producers: Vec::new(),
        consumers: Vec::new(),
        share_consumers: Vec::new(),
        copiers: Vec::new(),
        operator: None,
        faults: Vec::new(),
    };
    let mut clients = Draw::new(seed, "clients");
    scenario.producers = (0..2).map(|index| producer(&mut clients, index, &scenario)).collect();
    let same_group = scenario.topics[0].partitions >= 2 && clients.percent(25);
    scenario.consumers =
        (0..2).map(|index| consumer(&mut clients, index, same_group, &scenario)).collect();
    scenario
}

fn focused(seed: u64) -> Scenario {
    let mut scenario = without_faults(seed);
    sequence_numbers(&mut scenario);
    focus::draw(&mut scenario);
    finish(scenario)
}

fn broad(seed: u64) -> Scenario {
    let mut scenario = without_faults(seed);
    let mut faults = Draw::new(seed, "faults");
    if faults.percent(30) && quorum_stands_without_one(&scenario) {
        let node = faults.between(1, scenario.cluster.brokers.into());
        scenario.phases.left_out = vec![u16::try_from(node).expect("few nodes")];
    }
    scenario.faults = draw_faults(&mut faults, &scenario);
    // Each has its own random stream, so that a change of one does not shift the others.
    clients::share_a_topic(&mut scenario);
    messages::draw(&mut scenario);
    sequence::draw(&mut scenario);
    timing::draw(&mut scenario);
    retention::draw(&mut scenario);
    compaction::draw(&mut scenario);
    metadata::draw(&mut scenario);
    foreign::draw(&mut scenario);
    topic_changes::draw(&mut scenario);
    share_groups::draw(&mut scenario);
    sequence_numbers(&mut scenario);
    transactions(&mut scenario);
    group_protocol(&mut scenario);
    copiers::draw(&mut scenario);
    racks::draw(&mut scenario);
    topic_changes::delete_records(&mut scenario);
    voters::draw(&mut scenario);
    log_directories::draw(&mut scenario);
    operator::draw(&mut scenario);
    transaction_timeouts(&mut scenario);
    switch_protocols(&mut scenario);
    static_members(&mut scenario);
    finish(scenario)
}

/// Draws what applies to the features of any schedule.
fn finish(mut scenario: Scenario) -> Scenario {
    fetch_min_bytes(&mut scenario);
    load::draw(&mut scenario);
    settings::draw(&mut scenario);
    clients::draw(&mut scenario);
    events::draw(&mut scenario);
    limits::apply(&mut scenario);
    scenario.faults.sort_by_key(|fault| fault.at_ms);
    scenario
}

/// Lets no member of a group, some of them, or all use the protocol of KIP-848; or makes them
/// threads of a Kafka Streams application.
fn group_protocol(scenario: &mut Scenario) {
    let mut draw = Draw::new(scenario.seed, "group protocol");
    let share = draw.of(&[0, 50, 100]);
    let is_application = Draw::new(scenario.seed, "streams group").percent(25);
    for consumer in scenario.consumers.iter_mut().filter(|consumer| consumer.group.is_some()) {
        consumer.protocol = match draw.percent(share) {
            _ if is_application => GroupProtocol::Streams,
            true => GroupProtocol::Consumer,
            false => GroupProtocol::Classic,
        };
    }
}

/// Restarts some members of groups with the other protocol (KIP-848).
fn switch_protocols(scenario: &mut Scenario) {
    let mut draw = Draw::new(scenario.seed, "switched protocols");
    let is_drawn = draw.percent(20);
    for (consumer, client) in scenario.consumers.iter_mut().zip(scenario.producers.len()..) {
        if is_drawn && consumer.group.is_some() && consumer.protocol != GroupProtocol::Streams {
            consumer.switches_protocol = true;
            for _ in 0..draw.between(1, 2) {
                let at_ms = draw.between(0, scenario.phases.faults_ms);
                scenario.faults.push(ScheduledFault::at(
                    at_ms,
                    0,
                    FaultKind::RestartClient { client },
                ));
            }
        }
    }
}

/// Makes some members of groups static (KIP-345). Streams groups refuse them.
fn static_members(scenario: &mut Scenario) {
    let mut draw = Draw::new(scenario.seed, "static members");
    for consumer in scenario.consumers.iter_mut().filter(|consumer| consumer.group.is_some()) {
        consumer.is_static = draw.percent(25) && consumer.protocol != GroupProtocol::Streams;
    }
}

/// Lets the fetches of some consumers wait although there are records, which the broker then has to
/// read again after any change.
fn fetch_min_bytes(scenario: &mut Scenario) {
    let mut draw = Draw::new(scenario.seed, "fetch min bytes");
    for consumer in &mut scenario.consumers {
        consumer.fetch_bytes_min = draw.percent(15).then(|| draw.scaled(100, 100_000) as u32);
    }
}

/// Lets some producers wrap their sequence numbers, which takes 2^31 records otherwise.
fn sequence_numbers(scenario: &mut Scenario) {
    let mut draw = Draw::new(scenario.seed, "sequence numbers");
    for producer in scenario.producers.iter_mut().filter(|producer| producer.idempotence) {
        if draw.percent(10) {
            producer.first_sequence = i32::MAX - draw.u32(0, 60).cast_signed();
        }
    }
}

/// Lets a producer with acks=all send in transactions in some schedules.
fn transactions(scenario: &mut Scenario) {
    let mut draw = Draw::new(scenario.seed, "transactions");
    if scenario.exceeds_promise || !draw.percent(30) {
        return;
    }
    let Some(producer) = scenario.producers.first_mut() else { return };
    producer.idempotence = true;
    producer.first_sequence = 0;
    producer.transactions = Some(Transactions {
        records_max: draw.u32(1, 20),
        abort_percent: draw.of(&[0, 10, 50]),
        epoch_per_transaction: draw.percent(50),
        timeout_ms: i32::try_from(draw.scaled(1_000, 20_000)).expect("seconds"),
    });
}

/// Lets coordinators look for transactions that have timed out, and hold back their responses to
/// EndTxn, as they do by default.
fn transaction_timeouts(scenario: &mut Scenario) {
    let mut draw = Draw::new(scenario.seed, "transaction timeouts");
    let producers = scenario.producers.iter();
    if scenario.copiers.is_empty()
        && producers.filter_map(|producer| producer.transactions).count() == 0
    {
        return;
    }
    let mut set =
        |key: &str, ms: u64| scenario.cluster.properties.insert(key.to_owned(), ms.to_string());
    if draw.percent(50) {
        set("transaction.abort.timed.out.transaction.cleanup.interval.ms", draw.scaled(50, 2_000));
    }
    if draw.percent(50) {
        set("highwater.end.txn.wait.max.ms", 20);
    }
}

fn quorum_stands_without_one(scenario: &Scenario) -> bool {
    scenario.cluster.brokers >= 3
        && (scenario.cluster.dedicated_controllers > 0
            || scenario.cluster.combined_controllers >= 3)
}

fn cluster(draw: &mut Draw) -> Cluster {
    let brokers = draw.of(&[3, 3, 3, 3, 3, 3, 4, 5, 2, 1]);
    let dedicated_controllers = if draw.percent(30) { draw.of(&[1, 3, 3]) } else { 0 };
    let combined_controllers = if brokers >= 3 { 3 } else { 1 };
    let mut properties = BTreeMap::new();
    let mut set = |key: &str, value: String| properties.insert(key.to_owned(), value);
    if draw.percent(25) {
        // Session timeouts close to the lag and quorum timeouts.
        set("broker.session.timeout.ms", draw.between(250, 1_500).to_string());
        set("broker.heartbeat.interval.ms", draw.between(40, 120).to_string());
    }
    if draw.percent(25) {
        set("replica.lag.time.max.ms", draw.between(250, 2_000).to_string());
        set("replica.fetch.wait.max.ms", draw.between(20, 120).to_string());
    }
    if draw.percent(25) {
        set("controller.quorum.fetch.timeout.ms", draw.between(200, 1_200).to_string());
        set("controller.quorum.election.timeout.ms", draw.between(100, 600).to_string());
        set("controller.quorum.fetch.max.wait.ms", draw.between(20, 100).to_string());
    }
    if draw.percent(40) {
        // A metadata snapshot every few records, with segments small enough to be deleted after it.
        let bytes = draw.scaled(400, 20_000);
        set("metadata.log.max.record.bytes.between.snapshots", bytes.to_string());
        set("metadata.log.segment.bytes", draw.scaled(500, 20_000).to_string());
    }
    if draw.percent(30) {
        set("num.replica.fetchers", draw.between(2, 3).to_string());
    }
    if draw.percent(30) {
        set("replica.fetch.max.bytes", draw.scaled(200, 100_000).to_string());
    }
    if draw.percent(20) {
        set("log.flush.offset.checkpoint.interval.ms", draw.scaled(20, 5_000).to_string());
        set("replica.high.watermark.checkpoint.interval.ms", draw.scaled(20, 5_000).to_string());
    }
    if draw.percent(20) {
        set("highwater.elr", "false".to_owned());
    }
    if draw.percent(20) {
        set("leader.imbalance.check.interval.seconds", "1".to_owned());
    }
    if draw.percent(20) {
        set("highwater.tail.cache.bytes", draw.of(&["0", "500", "20000"]).to_owned());
    }
    let nodes = brokers + dedicated_controllers;
    let clock_drift_ppm = if draw.percent(30) {
        (0..nodes).map(|_| i32::try_from(draw.between(0, 20_000)).unwrap_or(0) - 10_000).collect()
    } else {
        Vec::new()
    };
    Cluster {
        brokers,
        dedicated_controllers,
        combined_controllers,
        dynamic_quorum: false,
        observers: 0,
        racks: 0,
        properties,
        clock_drift_ppm,
    }
}

fn topics(draw: &mut Draw, cluster: &Cluster) -> Vec<Topic> {
    let topic = |draw: &mut Draw, index: usize| {
        let replication_factor = cluster.brokers.min(draw.of(&[3, 3, 3, 3, 2, 1]));
        let least = if draw.percent(75) { 2 } else { 1 };
        let mut properties = BTreeMap::from([(
            "min.insync.replicas".to_owned(),
            least.min(replication_factor).to_string(),
        )]);
        let mut set = |key: &str, value: String| properties.insert(key.to_owned(), value);
        if draw.percent(15) {
            set("flush.messages", "1".to_owned());
        }
        if draw.percent(20) {
            set("segment.ms", draw.scaled(100, 3_000).to_string());
        }
        if draw.percent(10) {
            set("message.timestamp.type", "LogAppendTime".to_owned());
        }
        let partitions = draw.u32(1, 3);
        Topic { name: format!("t{index}"), partitions, replication_factor, properties }
    };
    (0..2).map(|index| topic(draw, index)).collect()
}

fn network(draw: &mut Draw) -> Network {
    let is_rough = draw.percent(30);
    Network {
        delay_us_min: draw.scaled(20, 500),
        delay_us_mean: draw.scaled(20, if is_rough { 20_000 } else { 1_000 }),
        split_frames: draw.percent(30),
        reset_per_million: if is_rough { draw.u32(0, 3_000) } else { 0 },
        clog_per_million: if draw.percent(30) { draw.u32(0, 5_000) } else { 0 },
        clog_ms_max: draw.scaled(5, 600),
        dial_timeout_ms: draw.between(200, 1_500),
    }
}

fn disk(draw: &mut Draw) -> Disk {
    Disk {
        cached_us_min: draw.scaled(1, 50),
        cached_us_mean: draw.scaled(1, 200),
        sync_us_min: draw.scaled(50, 2_000),
        sync_us_mean: draw.scaled(50, 8_000),
        sector_bytes: draw.of(&[512, 4096]),
        unsynced_survives_percent: draw.of(&[0, 10, 50, 90, 100]),
        stall_per_million: if draw.percent(30) { draw.u32(0, 5_000) } else { 0 },
        stall_ms_max: draw.scaled(10, 700),
    }
}

fn producer(draw: &mut Draw, index: usize, scenario: &Scenario) -> Producer {
    let acks = draw.of(&[Acks::All, Acks::All, Acks::All, Acks::All, Acks::Leader, Acks::None]);
    // The first producer always uses acks=all: without a durability promise a schedule tests
    // little.
    let acks = if index == 0 { Acks::All } else { acks };
    let idempotence = acks == Acks::All && draw.percent(75);
    Producer {
        topic: index % scenario.topics.len(),
        acks,
        idempotence,
        retries: if idempotence || draw.percent(70) { 1_000_000 } else { 0 },
        in_flight_requests_max: draw.of(&[1, 5, 5, 5]),
        // The CPU time of a schedule grows with its records, and few bugs need many.
        send_every_us: match draw.percent(10) {
            true => draw.scaled(3_000, 20_000),
            false => draw.scaled(20_000, 120_000),
        },
        batch_records_max: draw.u32(1, 8),
        record_bytes: u32::try_from(draw.scaled(64, 1_500)).expect("small records"),
        request_timeout_ms: draw.between(300, 2_000),
        delivery_timeout_ms: draw.between(2_000, 10_000),
        retry_backoff_ms: draw.scaled(5, 100),
        metadata_refresh_ms: draw.scaled(50, 1_000),
        compression: if draw.percent(20) { draw.of(&[1, 2, 3, 4]) } else { 0 },
        first_sequence: 0,
        burst_records: 0,
        aborts_after_timeout: false,
        transactions: None,
    }
}

/// `same_group`: both consumers are members of one group on the first topic, which has a partition
/// for each.
fn consumer(draw: &mut Draw, index: usize, same_group: bool, scenario: &Scenario) -> Consumer {
    let topic = if same_group { 0 } else { index % scenario.topics.len() };
    let is_member = same_group || draw.percent(30);
    Consumer {
        topic,
        group: is_member.then(|| format!("g{topic}")),
        fetch_wait_ms: draw.scaled(20, 500),
        fetch_bytes_max: u32::try_from(draw.scaled(200, 100_000)).expect("few bytes"),
        request_timeout_ms: draw.between(600, 2_500),
        metadata_refresh_ms: draw.scaled(50, 1_000),
        lag_every_ms: 0,
        session_timeout_ms: SESSION_TIMEOUT_MS,
        protocol: GroupProtocol::Classic,
        switches_protocol: false,
        is_static: false,
        fetch_bytes_min: None,
        rack: None,
    }
}

/// Categories of faults. Each schedule draws which of them it uses.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum FaultCategory {
    Process,
    Power,
    Stall,
    Network,
    Disk,
    Destroy,
    Clock,
    Client,
    Admin,
    Combination,
}

const CATEGORIES: &[FaultCategory] = &[
    FaultCategory::Process,
    FaultCategory::Power,
    FaultCategory::Stall,
    FaultCategory::Network,
    FaultCategory::Disk,
    FaultCategory::Destroy,
    FaultCategory::Clock,
    FaultCategory::Client,
    FaultCategory::Admin,
    FaultCategory::Combination,
    FaultCategory::Combination,
];

fn draw_faults(draw: &mut Draw, scenario: &Scenario) -> Vec<ScheduledFault> {
    let chance = draw.of(&[20, 40, 60, 100]);
    let categories: Vec<FaultCategory> =
        CATEGORIES.iter().copied().filter(|_| draw.percent(chance)).collect();
    if categories.is_empty() {
        return Vec::new();
    }
    let count = draw.between(1, 10);
    let mut faults = Vec::new();
    for _ in 0..count {
        let at_ms = draw.between(0, scenario.phases.faults_ms);
        let category = draw.of(&categories);
        if category == FaultCategory::Combination {
            combination::draw(draw, scenario, at_ms, &mut faults);
        } else {
            let for_ms = draw.scaled(10, 2_500);
            faults.push(ScheduledFault::at(at_ms, for_ms, kind(draw, category, scenario)));
        }
    }
    faults.sort_by_key(|fault: &ScheduledFault| fault.at_ms);
    faults
}

fn kind(draw: &mut Draw, category: FaultCategory, scenario: &Scenario) -> FaultKind {
    let target = target(draw, scenario);
    match category {
        FaultCategory::Process if draw.percent(25) => FaultKind::Shutdown { target },
        FaultCategory::Process => FaultKind::Kill { target },
        FaultCategory::Power if draw.percent(25) => {
            FaultKind::PowerLossOfAll { nodes: node_subset(draw, scenario) }
        }
        FaultCategory::Power => FaultKind::PowerLoss { target },
        FaultCategory::Stall => FaultKind::Stall { target },
        FaultCategory::Network => network_fault(draw, scenario, target),
        FaultCategory::Disk => disk_fault(draw, target),
        FaultCategory::Destroy => match draw.between(0, 3) {
            0 | 1 => FaultKind::Wipe { target },
            2 => FaultKind::OldSnapshot { target, age_ms: draw.scaled(300, 4_000) },
            _ => FaultKind::BitRot { target },
        },
        FaultCategory::Clock => {
            let by_ms = i64::try_from(draw.scaled(10, 100_000)).expect("minutes");
            FaultKind::ClockJump { target, by_ms: if draw.percent(50) { by_ms } else { -by_ms } }
        }
        FaultCategory::Client => {
            let clients = scenario.producers.len() + scenario.consumers.len();
            FaultKind::RestartClient { client: draw.between(0, clients as u64 - 1) as usize }
        }
        FaultCategory::Admin | FaultCategory::Combination => admin_fault(draw, scenario),
    }
}

fn network_fault(draw: &mut Draw, scenario: &Scenario, target: FaultTarget) -> FaultKind {
    match draw.between(0, 7) {
        0 | 1 => {
            let to = self::target(draw, scenario);
            FaultKind::Cut { from: target, to, one_way: draw.percent(50) }
        }
        2 | 3 => FaultKind::Isolate { target },
        4 => FaultKind::Partition { left: node_subset(draw, scenario) },
        5 => FaultKind::Reset { target },
        6 => FaultKind::ForgetConnections { target },
        _ => FaultKind::SlowNetwork { target, delay_us_mean: draw.scaled(1_000, 200_000) },
    }
}

fn disk_fault(draw: &mut Draw, target: FaultTarget) -> FaultKind {
    match draw.between(0, 3) {
        0 => FaultKind::SlowDisk { target, factor: draw.u32(10, 1_000) },
        1 | 2 => {
            let op = draw.of(&[FailingOp::Write, FailingOp::Read, FailingOp::Sync]);
            FaultKind::DiskError { target, op }
        }
        _ => FaultKind::DiskFull { target },
    }
}

fn admin_fault(draw: &mut Draw, scenario: &Scenario) -> FaultKind {
    let topic = draw.between(0, scenario.topics.len() as u64 - 1) as usize;
    match draw.between(0, 2) {
        0 => FaultKind::ElectPreferred,
        1 => FaultKind::AlterTopic {
            topic,
            key: "segment.ms".to_owned(),
            value: draw.scaled(200, 5_000).to_string(),
        },
        _ => FaultKind::CreatePartitions { topic, count: scenario.topics[topic].partitions + 1 },
    }
}

pub(crate) fn target(draw: &mut Draw, scenario: &Scenario) -> FaultTarget {
    let nodes = u64::from(scenario.cluster.brokers + scenario.cluster.dedicated_controllers);
    let (topic, partition) = log(draw, scenario);
    match draw.between(0, 9) {
        0..=3 => FaultTarget::Leader(topic, partition),
        4 | 5 => FaultTarget::Follower(topic, partition, u16::from(draw.percent(50))),
        6 | 7 => FaultTarget::Controller,
        8 => FaultTarget::Voter(u16::from(draw.percent(50))),
        _ => FaultTarget::Node(u16::try_from(draw.between(1, nodes)).expect("few nodes")),
    }
}

/// Draws a partition: topic index, partition.
pub(crate) fn log(draw: &mut Draw, scenario: &Scenario) -> (usize, u32) {
    let topic = draw.between(0, scenario.topics.len() as u64 - 1) as usize;
    (topic, draw.u32(0, scenario.topics[topic].partitions - 1))
}

fn node_subset(draw: &mut Draw, scenario: &Scenario) -> Vec<u16> {
    let nodes: Vec<u16> = scenario.node_ids().collect();
    let some: Vec<u16> = nodes.iter().copied().filter(|_| draw.percent(60)).collect();
    if some.is_empty() { nodes } else { some }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn drawn_schedules_can_be_stored() {
        let mut faults = Vec::new();
        for seed in 0..200 {
            let scenario = draw(seed);
            assert_eq!(scenario.check(), Ok(()), "seed {seed}");
            let text = scenario.to_toml();
            assert_eq!(toml::from_str::<Scenario>(&text), Ok(scenario.clone()), "seed {seed}");
            faults.extend(scenario.faults);
        }
        let count =
            |is_it: fn(&ScheduledFault) -> bool| faults.iter().filter(|fault| is_it(fault)).count();
        assert!(count(|fault| fault.upon.is_some()) > 50);
        assert!(count(|fault| matches!(fault.kind, FaultKind::LoseResponse(_))) > 30);
        assert!(count(|fault| matches!(fault.kind, FaultKind::DelayApi(_))) > 30);
    }
}
