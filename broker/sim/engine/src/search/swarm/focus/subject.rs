//! The features that a focused schedule can aim at: their clients, nodes, requests and operations.

use super::set;
use crate::search::swarm::log_directories::{self, LOG_DIRS};
use crate::search::swarm::{self, Draw, compaction, copiers, operator, racks, retention};
use crate::search::swarm::{share_groups, topic_changes, voters};
use scenario::{FaultKind, FaultTarget, GroupProtocol, Peers, Scenario, ScheduledFault, Setting};

/// In the order in which they are prepared.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Subject {
    Replication,
    Reassignment,
    Deletion,
    Compaction,
    LogDirectories,
    Quorum,
    Group,
    Transactions,
    ShareGroup,
    Copiers,
    Settings,
}

use Subject::*;

/// With their weights.
const SUBJECTS: &[(usize, Subject)] = &[
    (5, Replication),
    (1, Reassignment),
    (2, Deletion),
    (2, Compaction),
    (1, LogDirectories),
    (2, Quorum),
    (4, Group),
    (3, Transactions),
    (2, ShareGroup),
    (1, Copiers),
    (2, Settings),
];

/// The check of the copies needs all records.
const EXCLUSIVE: &[[Subject; 2]] = &[[Deletion, Copiers], [Compaction, Copiers]];
/// As the number of a coordinator: the last of one, two or three internal topics, which is
/// `__transaction_state`.
const LAST: u16 = 5;

impl Subject {
    /// One subject, or two.
    pub fn draw_some(draw: &mut Draw) -> Vec<Subject> {
        let (one, other) = (draw.weighted(SUBJECTS), draw.weighted(SUBJECTS));
        let both = [one.min(other), one.max(other)];
        match draw.percent(50) && one != other && !EXCLUSIVE.contains(&both) {
            true => both.into(),
            false => vec![one],
        }
    }

    /// Adds the clients and settings that use the feature.
    pub fn prepare(self, draw: &mut Draw, scenario: &mut Scenario, others: &[Subject]) {
        match self {
            Replication if draw.percent(25) => racks::place_consumers(draw, scenario, 3),
            Replication | Reassignment => {}
            Deletion if draw.percent(50) => retention::limit(draw, scenario),
            Deletion => set(scenario, "log.segment.bytes", draw.scaled(1_000, 50_000)),
            Compaction => {
                compaction::compact(draw, scenario);
                if others.contains(&Deletion) {
                    let settings = &mut scenario.topics[0].properties;
                    settings.insert("cleanup.policy".to_owned(), "compact,delete".to_owned());
                }
            }
            LogDirectories => add_log_directory(draw, scenario),
            Quorum => add_controllers(draw, scenario),
            Group => form_group(draw, scenario),
            Transactions => use_transactions(draw, scenario),
            ShareGroup => share_groups::join(draw, scenario, 0),
            Copiers => {
                scenario.topics[0].partitions = 2;
                copiers::add(draw, scenario, 0, 2);
            }
            Settings => {
                let secured = draw.percent(60);
                operator::add(draw, scenario, secured);
                snapshot_often(draw, scenario);
                if draw.percent(20) {
                    throttle_severely(draw, scenario);
                }
            }
        }
    }

    /// The nodes that have the feature's state, its leader first.
    pub fn replicas(self, draw: &mut Draw) -> [FaultTarget; 3] {
        let nth = draw.of(&[0, 1]);
        let follower = |nth| FaultTarget::Follower(0, 0, nth);
        let of_partition = [FaultTarget::Leader(0, 0), follower(nth), follower(1 - nth)];
        let of_coordinator = |log| {
            let follower = |nth| FaultTarget::CoordinatorFollower(log, nth);
            [FaultTarget::Coordinator(log), follower(nth), follower(1 - nth)]
        };
        match self {
            Replication | Reassignment | Deletion | Compaction | LogDirectories => of_partition,
            Transactions | ShareGroup | Settings if draw.percent(50) => of_partition,
            Quorum => {
                [FaultTarget::Controller, FaultTarget::Voter(nth), FaultTarget::Voter(1 - nth)]
            }
            Group | Settings => of_coordinator(0),
            ShareGroup => of_coordinator(draw.of(&[0, 1, 1])),
            Transactions => of_coordinator(LAST),
            Copiers => of_coordinator(draw.of(&[0, LAST])),
        }
    }

    /// The feature's APIs, and their senders.
    pub fn apis(self, scenario: &Scenario) -> Vec<(&'static str, Peers)> {
        let (of_clients, of_nodes): (&[&str], &[&str]) = match self {
            Replication | Reassignment | Deletion | Compaction => (
                &["produce", "produce", "fetch"],
                &["fetch", "alter-partition", "broker-heartbeat", "broker-registration"],
            ),
            LogDirectories => (&[], &["assign-replicas-to-dirs"]),
            Quorum => (&[], &["fetch", "vote", "begin-quorum-epoch", "fetch-snapshot"]),
            Group => (group_apis(scenario.consumers[0].protocol), &[]),
            Transactions => (
                &["produce", "add-partitions-to-txn", "end-txn", "init-producer-id"],
                &["write-txn-markers", "write-txn-markers", "add-partitions-to-txn"],
            ),
            ShareGroup => (share_groups::OF_MEMBERS, share_groups::OF_BROKERS),
            Copiers => (copiers::OF_COPIERS, copiers::OF_BROKERS),
            Settings => (&[], &["fetch", "fetch-snapshot"]),
        };
        let of_clients = of_clients.iter().map(|api| (*api, Peers::Clients));
        of_clients.chain(of_nodes.iter().map(|api| (*api, Peers::Nodes))).collect()
    }

    /// What clients or administrators do at one moment to change the feature's state; each with its
    /// duration.
    pub fn operation(self, draw: &mut Draw, scenario: &Scenario) -> Vec<(u64, FaultKind)> {
        let (topic, partition) = (0, 0);
        let consumers = scenario.producers.len();
        let share_consumers = consumers + scenario.consumers.len();
        let copiers = share_consumers + scenario.share_consumers.len();
        let kinds = match self {
            Replication if draw.percent(30) => return on_clients(draw, 0..consumers),
            Transactions => return on_clients(draw, 0..consumers),
            Group => return on_clients(draw, consumers..share_consumers),
            ShareGroup => return on_clients(draw, share_consumers..copiers),
            Copiers => return on_clients(draw, copiers..copiers + scenario.copiers.len()),
            Reassignment => {
                let cancels = draw.percent(15);
                let replicas =
                    if cancels { Vec::new() } else { topic_changes::some_brokers(draw, 3) };
                vec![FaultKind::Reassign { topic, partition, replicas }]
            }
            Deletion if !retention::is_short(&scenario.topics[0]) || draw.percent(30) => {
                let percent = draw.of(&[30, 60, 90, 100]);
                vec![FaultKind::DeleteRecords { topic, partition, percent }]
            }
            LogDirectories => {
                let log_dir = draw.of(&LOG_DIRS);
                let moved = |broker| FaultKind::MoveReplica {
                    topic,
                    partition,
                    broker,
                    log_dir: log_dir.to_owned(),
                };
                (1..=3).map(moved).collect()
            }
            Quorum if scenario.cluster.dynamic_quorum => {
                (0..draw.between(1, 2)).map(|_| voters::addition_or_removal(draw)).collect()
            }
            // Any change of the metadata will do.
            Quorum => {
                let (key, value) = ("segment.ms".to_owned(), draw.scaled(200, 5_000).to_string());
                vec![FaultKind::AlterTopic { topic, key, value }]
            }
            Settings => {
                let some = Setting::all(scenario).into_iter().filter(|_| draw.percent(30));
                some.map(|setting| toggle(setting, scenario)).collect()
            }
            Replication | Deletion | Compaction => vec![FaultKind::ElectPreferred],
        };
        kinds.into_iter().map(|kind| (0, kind)).collect()
    }
}

/// A fault on one of these clients, or a restart of all at once.
fn on_clients(draw: &mut Draw, clients: std::ops::Range<usize>) -> Vec<(u64, FaultKind)> {
    if draw.percent(25) {
        return clients.map(|client| (0, FaultKind::RestartClient { client })).collect();
    }
    let client = draw.of(&clients.collect::<Vec<_>>());
    let pause_ms = draw.between(200, 1_600);
    vec![match draw.between(0, 4) {
        0 | 1 => (0, FaultKind::RestartClient { client }),
        2 | 3 => (pause_ms, FaultKind::PauseClient { client }),
        _ => (pause_ms, FaultKind::OverlapClient { client }),
    }]
}

/// Sets the setting, or deletes it if it was set last.
fn toggle(setting: Setting, scenario: &Scenario) -> FaultKind {
    let was_set = |fault: &ScheduledFault| match fault.kind {
        FaultKind::ChangeSetting { setting: changed, set } if changed == setting => Some(set),
        _ => None,
    };
    let is_set = scenario.faults.iter().rev().find_map(was_set).unwrap_or(false);
    FaultKind::ChangeSetting { setting, set: !is_set }
}

fn group_apis(protocol: GroupProtocol) -> &'static [&'static str] {
    const CONSUMER: &str = "consumer-group-heartbeat";
    const STREAMS: &str = "streams-group-heartbeat";
    match protocol {
        GroupProtocol::Classic => {
            &["join-group", "sync-group", "heartbeat", "offset-commit", "offset-fetch"]
        }
        GroupProtocol::Consumer => &[CONSUMER, CONSUMER, CONSUMER, "offset-commit", "offset-fetch"],
        GroupProtocol::Streams => &[STREAMS, STREAMS, STREAMS, "offset-commit"],
    }
}

fn add_log_directory(draw: &mut Draw, scenario: &mut Scenario) {
    log_directories::add_directory(scenario);
    // Other replicas would repair what a move has lost.
    if draw.percent(40) {
        scenario.topics[0].replication_factor = 1;
        scenario.topics[0].properties.insert("min.insync.replicas".to_owned(), "1".to_owned());
    }
}

fn add_controllers(draw: &mut Draw, scenario: &mut Scenario) {
    scenario.cluster.dedicated_controllers = draw.of(&[0, 3]);
    if draw.percent(50) {
        (scenario.cluster.dynamic_quorum, scenario.cluster.observers) = (true, draw.of(&[1, 2]));
    }
    if draw.percent(50) {
        snapshot_often(draw, scenario);
    }
}

/// A follower that leaves the ISR cannot return until the faults end. So nothing may disturb it
/// before they begin.
fn throttle_severely(draw: &mut Draw, scenario: &mut Scenario) {
    operator::throttle_replication(scenario, draw.scaled(1, 30));
    scenario.cluster.properties.remove("connections.max.reauth.ms");
    (scenario.network.reset_per_million, scenario.network.clog_per_million) = (0, 0);
    scenario.disk.stall_per_million = 0;
}

fn snapshot_often(draw: &mut Draw, scenario: &mut Scenario) {
    set(scenario, "metadata.log.max.record.bytes.between.snapshots", draw.scaled(300, 2_000));
    set(scenario, "metadata.log.segment.bytes", draw.scaled(500, 2_000));
}

/// All consumers form one group, mostly with sessions that expire within an episode.
fn form_group(draw: &mut Draw, scenario: &mut Scenario) {
    scenario.topics[0].partitions = draw.u32(2, 3);
    let session_ms = draw.of(&[600, 1_000, 3_000]);
    for consumer in &mut scenario.consumers {
        (consumer.group, consumer.session_timeout_ms) = (Some("g0".to_owned()), session_ms);
    }
    for kind in ["consumer", "streams"] {
        set(scenario, &format!("group.{kind}.session.timeout.ms"), session_ms);
        set(scenario, &format!("group.{kind}.heartbeat.interval.ms"), draw.between(100, 400));
        set(scenario, &format!("group.{kind}.assignment.interval.ms"), draw.of(&[0, 100]));
    }
    swarm::group_protocol(scenario);
    swarm::static_members(scenario);
}

/// The first producer or both send in transactions, which may time out within an episode.
fn use_transactions(draw: &mut Draw, scenario: &mut Scenario) {
    scenario.topics[0].partitions = draw.u32(2, 3);
    let epoch_per_transaction = draw.percent(50);
    for producer in scenario.producers.iter_mut().take(draw.of(&[1, 2])) {
        producer.acks = model::settings::Acks::All;
        (producer.idempotence, producer.retries) = (true, 1_000_000);
        producer.first_sequence = 0;
        producer.transactions = Some(scenario::Transactions {
            records_max: draw.of(&[1, 4, 12]),
            abort_percent: draw.of(&[10, 50, 50]),
            epoch_per_transaction,
            timeout_ms: draw.of(&[1_000, 10_000]),
        });
    }
    let interval_ms = draw.scaled(50, 500);
    set(scenario, "transaction.abort.timed.out.transaction.cleanup.interval.ms", interval_ms);
}
