//! The faults from which a round chooses, as the text of a `[[mix]]`.
//!
//! As part of the plan they pass all checks of a plan, and the cluster is prepared for them. Left
//! out are faults that may lose records or keep a node down on a correct cluster: unclean
//! elections, damaged files, wrong clocks, late offset commits.

use crate::subject::Subject;
use model::settings::GroupProtocol;
use plan::{Consumers, Plan, TargetKind};

/// The weight among the steps with the same purpose, the fault, its role, and its other keys.
type Entry = (u32, &'static str, &'static str, &'static str);

/// These destroy no data, and the protocol shows their effect.
const ANY_CLUSTER: &[Entry] = &[
    (4, "stall", "follower", ""),
    (2, "kill", "follower", ""),
    (1, "terminate", "follower", ""),
    (6, "cut", "follower", "peers = 'leader'"),
    (3, "stall", "followers", ""),
    (1, "kill", "followers", ""),
    (5, "cut", "leader", "peers = 'followers'"),
    (12, "kill", "leader", ""),
    (3, "terminate", "leader", ""),
    (4, "stall", "leader", ""),
    (1, "isolate", "leader", ""),
    (4, "cut", "leader", "peers = 'nodes'"),
    (5, "transfer-leadership", "topic", ""),
    (3, "elect-preferred", "topic", ""),
    (10, "kill", "coordinator", ""),
    (2, "terminate", "coordinator", ""),
    (4, "stall", "coordinator", ""),
    (6, "cut", "coordinator", "peers = 'nodes'"),
    (4, "kill", "controller", ""),
    (4, "stall", "controller", ""),
    (2, "stall", "controller-follower", ""),
    (1, "kill", "controller-follower", ""),
];

/// Not for a mirror's source: no check could tell whether the mirror has skipped deleted records.
const DELETIONS: &[Entry] =
    &[(3, "delete-records", "topic", "keep = 3"), (1, "delete-records", "topic", "percent = 50")];

const LOCAL_CLUSTER: &[Entry] = &[
    (1, "cut", "follower", "peers = 'controller'"),
    (2, "delay", "leader", "peers = 'brokers', delay = '100ms'"),
    (10, "delay", "coordinator", "peers = 'brokers', delay = '150ms'"),
    (2, "cut", "leader", "peers = 'controller'"),
    (1, "cut", "leader", "peers = 'controller', direction = 'in'"),
    (2, "cut", "leader", "peers = 'nodes', how = 'reject'"),
    (2, "cut", "controller", "peers = 'nodes'"),
    (2, "cut", "controller", "peers = 'controller-follower'"),
    (1, "wipe", "follower", ""),
    (4, "wipe", "leader", ""),
    (2, "power-loss", "follower", ""),
    (6, "power-loss", "leader", ""),
    (8, "power-loss", "all", ""),
    (3, "torn-write", "leader", ""),
    (2, "io-error", "leader", ""),
    (2, "io-error", "follower", "operation = 'fsync', probability = 20"),
    (2, "fsync-error", "follower", "path = 'index'"),
    (1, "full", "follower", ""),
    (3, "log-dir-offline", "leader", ""),
    (3, "reassign", "topic", "replicas = 1"),
    (2, "reassign", "topic", "replicas = 2"),
    (2, "reassign", "topic", "replicas = 4"),
    (1, "reassign", "topic", "to = ['n3', 'n2']"),
    (3, "store-unavailable", "", ""),
    (1, "store-slow", "", ""),
    (2, "stall-upload", "", ""),
    (4, "reset", "leader", "peers = 'clients'"),
    (2, "lose-response", "leader", "percent = 30"),
    (2, "fail-api", "leader", "error = 'NOT_ENOUGH_REPLICAS', percent = 20"),
    (2, "hold-request", "leader", "api = 'fetch', peers = 'brokers', direction = 'in'"),
    (2, "hold-response", "leader", "api = 'fetch', peers = 'brokers', direction = 'out'"),
    (3, "hold-request", "leader", "api = 'alter-partition'"),
    (3, "hold-request", "leader", "api = 'alter-partition', disconnect = false"),
    (3, "hold-response", "leader", "api = 'alter-partition'"),
    (1, "hold-request", "leader", "api = 'broker-heartbeat'"),
    (2, "hold-response", "leader", "api = 'quorum-fetch'"),
    (1, "kill-producer", "producer", ""),
    (2, "stall-consumer", "member", ""),
    (2, "fence", "", ""),
];

const DYNAMIC_QUORUM: &[Entry] = &[
    (3, "remove-voter", "controller", ""),
    (3, "remove-voter", "controller-follower", ""),
    (3, "add-voter", "controller-observer", ""),
];

const TRANSACTIONS: &[Entry] = &[
    (3, "lose-response", "coordinator", "api = 'end-txn', percent = 50"),
    (2, "hold-request", "coordinator", "api = 'add-partitions-to-txn'"),
    (3, "hold-response", "coordinator", "api = 'write-txn-markers', peers = 'brokers'"),
];

/// Without KIP-890 these end a later transaction. That is a finding in Apache Kafka; the bundled
/// broker can only follow its protocol.
const LATE_TRANSACTION_ENDS: &[Entry] = &[
    (3, "hold-request", "coordinator", "api = 'end-txn'"),
    (3, "hold-request", "coordinator", "api = 'write-txn-markers', peers = 'brokers'"),
];

/// Likewise, a late batch can become part of a later transaction.
const LATE_BATCHES: &[Entry] = &[(2, "hold-request", "leader", "api = 'produce'")];

/// Requests that are slow, half sent, refused or answered wrongly, so that the client's queues fill
/// and its timeouts expire.
const CLIENT_LINKS: &[Entry] = &[
    // Only these make a client's writes block. The longest is just below the short request timeouts
    // of a round, so that a queue grows while some requests still succeed.
    (4, "stall-request", "leader", "pause = '300ms'"),
    (4, "stall-request", "leader", "pause = '600ms'"),
    (24, "stall-request", "leader", "pause = '1200ms'"),
    (2, "rate", "leader", "peers = 'clients', bytes_per_second = '32KiB'"),
    (1, "slice", "leader", "peers = 'clients', bytes = '1000B', pause = '2ms'"),
    (2, "limit-bytes", "leader", "peers = 'clients', bytes = '200KiB'"),
    (2, "half-open", "leader", "peers = 'clients'"),
    (2, "reset", "leader", "peers = 'clients', again = '300ms'"),
    (2, "delay-api", "leader", "delay = '2s'"),
    (1, "delay-api", "leader", "api = 'api-versions', delay = '2s'"),
    (1, "delay-api", "all", "api = 'metadata', delay = '1s'"),
    (2, "stale-metadata", "all", ""),
    (2, "lose-response", "leader", ""),
    (1, "lose-response", "leader", "api = 'fetch', percent = 30"),
    (2, "fail-api", "leader", "error = 'NOT_LEADER_OR_FOLLOWER', percent = 50"),
    (1, "fail-api", "leader", "error = 'REQUEST_TIMED_OUT', percent = 50"),
    (1, "fail-api", "coordinator", "api = 'offset-commit', error = 'NOT_COORDINATOR'"),
    (2, "kill-consumer", "member", ""),
];

const TIERS: &[Entry] = &[(2, "lose-object", "", "")];

/// The mix for the rounds of a plan; empty if no fault is possible. `accepts`: whether the plan is
/// valid with this text at its end, and the machine and the cluster can run it.
pub fn repertoire(plan: &Plan, subject: Subject, mut accepts: impl FnMut(&str) -> bool) -> String {
    let mix = |entries: &str| format!("\n[[mix]]\nfault = [\n{entries}]\n");
    let all = entries(plan, subject).into_iter();
    let accepted: String = all.filter(|entry| accepts(&mix(entry))).collect();
    if accepted.is_empty() { accepted } else { mix(&accepted) }
}

fn entries(plan: &Plan, subject: Subject) -> Vec<String> {
    let is_local = plan.target.kind != TargetKind::External;
    let has_transactions = plan.workload.name.needs_transactions();
    let is_kafka = plan.target.kind == TargetKind::Kafka;
    let tables = [
        (ANY_CLUSTER, true),
        (DELETIONS, subject != Subject::Mirror),
        (LOCAL_CLUSTER, is_local),
        (CLIENT_LINKS, subject == Subject::Client),
        (TIERS, subject == Subject::Tiers),
        (DYNAMIC_QUORUM, plan.target.quorum != plan::Quorum::Static),
        (TRANSACTIONS, is_local && has_transactions),
        (LATE_TRANSACTION_ENDS, is_kafka && has_transactions),
        (LATE_BATCHES, is_kafka || (is_local && !has_transactions)),
    ];
    let applying = tables.into_iter().filter(|(_, applies)| *applies).flat_map(|(table, _)| table);
    let mut entries: Vec<String> = applying.copied().map(line).collect();
    for (on, api) in group_requests(plan).iter().filter(|_| is_local) {
        entries.push(line((4, "hold-request", on, &format!("api = '{api}'"))));
        entries.push(line((4, "lose-response", on, &format!("api = '{api}', percent = 50"))));
    }
    entries
}

/// The requests of the workload's group, each with the role of its receiver.
fn group_requests(plan: &Plan) -> &'static [(&'static str, &'static str)] {
    match (plan.workload.name.consumers(), plan.workload.group_protocol) {
        (Consumers::Assigned, _) => &[],
        (Consumers::ShareGroup, _) => {
            &[("coordinator", "share-group-heartbeat"), ("leader", "share-acknowledge")]
        }
        (_, Some(GroupProtocol::Consumer)) => &[("coordinator", "consumer-group-heartbeat")],
        (_, Some(GroupProtocol::Streams)) => &[("coordinator", "streams-group-heartbeat")],
        _ => &[("coordinator", "heartbeat"), ("coordinator", "sync-group")],
    }
}

fn line((weight, name, on, keys): (u32, &str, &str, &str)) -> String {
    let on = if on.is_empty() { String::new() } else { format!(", on = '{on}'") };
    let comma = if keys.is_empty() { "" } else { ", " };
    // The hosts of an external cluster heal a fault themselves after the plan's longest `for`.
    format!("  {{ name = '{name}'{on}{comma}{keys}, weight = {weight}, for = '3m' }},\n")
}
