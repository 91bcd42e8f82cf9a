//! Finds the nodes that have not returned after all faults were undone, with the exit status and
//! the end of their logs.
//!
//! A running broker has `time.settle` to be unfenced and to respond to a request. A dedicated
//! controller has to run and, as a voter, to fetch from the quorum's leader. The judge decides
//! whether a missing node breaks a promise.

use super::incomplete_logs::IncompleteLog;
use crate::testbed::Testbed;
use admin::{Admin, QuorumState};
use anyhow::Result;
use forensics::wall_ms;
use model::cluster::Observation;
use model::fault::{Consequence, FaultRecord};
use model::unrecovered_log::UnrecoveredLog;
use model::unrecovered_node::UnrecoveredNode;
use plan::Member;
use running_time::wait_for;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;
use store::Store;

/// Maximum number of log lines that are kept, and of characters in a line.
const LINES_MAX: usize = 20;
const LINE_CHARACTERS_MAX: usize = 300;
/// A node exits within this time of the error that is the cause.
const EXIT_MS: i64 = 10_000;
/// Apache Kafka logs refused requests as errors with these words. The excerpt does not begin there.
const REFUSALS: [&str; 2] = ["Error processing append operation", "unable to start processing"];

/// Causes outside the cluster, by the text in the exit status or in the log that shows them.
const EXCUSES: [(&str, &str); 4] = [
    ("SIGKILL", "another process or the kernel (out of memory) killed it"),
    ("Address already in use", "another process used its port"),
    ("Address in use", "another process used its port"),
    ("No space left on device", "its disk was full"),
];

/// Waits until all nodes have returned, and returns those that have not. `on_wait` is called after
/// each attempt in which a running node does not serve. Fails if no node is known to be absent, but
/// the cluster does not describe its brokers or its quorum.
pub fn find(
    testbed: &mut Testbed,
    topic: &str,
    faults: &[FaultRecord],
    observations: &[Observation],
    limit: Duration,
    interrupted: &dyn Fn() -> bool,
    on_wait: &mut dyn FnMut(&str),
) -> Result<Vec<UnrecoveredNode>> {
    let cluster = &mut testbed.cluster;
    let mut exits: BTreeMap<String, String> = BTreeMap::new();
    for observation in observations {
        if let Observation::Node { node, state, .. } = observation {
            exits.insert(node.clone(), state.clone());
        }
    }
    let mut admin = Admin::new(&cluster.bootstrap(), Duration::from_secs(2));
    // A voter has returned only if it fetches after this first description of the quorum.
    let mut first_quorum = None;
    // If the wait times out, these are the running nodes that do not serve.
    let mut silent: BTreeSet<String> = BTreeSet::new();
    let waited = wait_for("every node serves", limit, interrupted, || -> Result<(), String> {
        exits.extend(cluster.take_exited());
        let topology = cluster.topology();
        let brokers = topology.brokers.iter().filter(|broker| !cluster.is_down(&broker.name));
        silent = silent_brokers(&mut admin, brokers, topic)?;
        let mut controllers = topology.controllers;
        controllers.retain(|controller| !cluster.is_down(&controller.name));
        let mut unconfirmed_voter = None;
        if !controllers.is_empty() {
            let quorum =
                admin.quorum().map_err(|error| format!("cannot describe the quorum: {error}"))?;
            let unconfirmed = unconfirmed_voters(&mut first_quorum, &quorum);
            unconfirmed_voter =
                controllers.iter().find(|controller| unconfirmed.contains(&controller.id));
            for controller in &controllers {
                if is_silent_voter(controller, &quorum, faults) {
                    silent.insert(controller.name.clone());
                }
            }
        }
        if let Some(node) = silent.first() {
            on_wait(node);
            return Err(format!("{node} does not serve requests"));
        }
        match unconfirmed_voter {
            Some(voter) => Err(format!("{} has not fetched again", voter.name)),
            None => Ok(()),
        }
    });
    let mut absent = Vec::new();
    for node in cluster.topology().nodes() {
        let state = if cluster.is_down(&node) {
            exits.remove(&node).unwrap_or_else(|| "it was not started".to_string())
        } else if !silent.contains(&node) {
            continue;
        } else if cluster.pid(&node).is_none() {
            "it does not serve requests".to_string()
        } else {
            "it runs but does not serve requests".to_string()
        };
        let mut missing =
            unrecovered_node(node.clone(), state, faults, &cluster.log_since_start(&node));
        if testbed.is_external {
            missing.excuse =
                Some("highwater could not bring it back, and cannot read its log".into());
        } else if interrupted() && !cluster.is_down(&node) {
            missing.excuse = Some("highwater was interrupted while it waited for the node".into());
        }
        absent.push(missing);
    }
    if absent.is_empty() {
        waited?;
    }
    Ok(absent)
}

/// The names of the `running` brokers that are fenced, are not registered, or do not respond.
fn silent_brokers<'a>(
    admin: &mut Admin,
    running: impl Iterator<Item = &'a Member>,
    topic: &str,
) -> Result<BTreeSet<String>, String> {
    let registered = admin.registered_brokers().map_err(|error| error.to_string())?;
    let mut silent = BTreeSet::new();
    for broker in running {
        let is_unfenced = registered.iter().any(|known| known.id == broker.id && !known.fenced);
        // A broker that restarts within its session is never fenced, and a new process may be about
        // to exit: it must also respond to a request.
        if !is_unfenced || admin.topic_known_to(broker.id, topic).is_err() {
            silent.insert(broker.name.clone());
        }
    }
    Ok(silent)
}

/// Whether the controller is a voter that has not fetched from the quorum's leader lately.
fn is_silent_voter(controller: &Member, quorum: &QuorumState, faults: &[FaultRecord]) -> bool {
    let was_wiped = faults
        .iter()
        .any(|fault| fault.has(Consequence::EmptyDisk) && fault.nodes.contains(&controller.name));
    // After a wipe, a voter of a dynamic quorum fetches as an observer (KIP-853).
    let fetches_as_observer = was_wiped && quorum.observers.contains(&controller.id);
    quorum.silent_voters.contains(&controller.id) && !fetches_as_observer
}

/// The voters without a fetch since the `first` description of the quorum, which this function sets
/// and resets. A voter that has just stopped is not among [`QuorumState::silent_voters`] yet.
fn unconfirmed_voters(first: &mut Option<QuorumState>, latest: &QuorumState) -> Vec<i32> {
    let clock_ms = |quorum: &QuorumState| quorum.fetched_ms(quorum.leader);
    // Before Kafka 3.3, the leader reports no times.
    if clock_ms(latest) < 0 {
        return Vec::new();
    }
    // Times cannot be compared with those of another leader, or after the clock was set back.
    first.take_if(|first| first.epoch != latest.epoch || clock_ms(first) > clock_ms(latest));
    let first = first.get_or_insert_with(|| latest.clone());
    let mut voters = latest.silent_since(clock_ms(first));
    // After its clock was set back, Kafka's leader keeps the later times. Then only a new record
    // shows a fetch; an idle controller writes two in a second (KIP-835).
    voters.extend(latest.voters.iter().filter(|id| {
        **id != latest.leader
            && latest.fetched_ms(**id) == first.fetched_ms(**id)
            && latest.log_ends.get(id) <= first.log_ends.get(&first.leader)
    }));
    // A voter that is also an observer has the fetch time of its other directory (KIP-853).
    voters.retain(|id| !latest.observers.contains(id));
    voters
}

/// What the user has to do for the nodes of an external cluster. `unhealed`: those that have undo
/// records.
pub fn repair(
    absent: &[UnrecoveredNode],
    unhealed: BTreeSet<String>,
    store: &Store,
) -> Option<String> {
    let has_records = !unhealed.is_empty();
    let mut nodes = unhealed;
    nodes.extend(absent.iter().map(|absent| absent.node.clone()));
    let nodes = Vec::from_iter(nodes).join(", ");
    let by_hand = "read the log on the host, and restore the node there";
    if has_records {
        let root = store.outermost_root().to_string_lossy();
        let root = plan::shell::quoted(&root);
        return Some(format!(
            "repair {nodes}: `highwater doctor --clean --store {root}`; if that fails, {by_hand}"
        ));
    }
    (!nodes.is_empty()).then(|| format!("repair {nodes}: {by_hand}"))
}

fn unrecovered_node(
    node: String,
    state: String,
    faults: &[FaultRecord],
    log: &str,
) -> UnrecoveredNode {
    let hit = faults.iter().filter(|fault| fault.asked_ms.is_some() && fault.nodes.contains(&node));
    let last = hit.max_by_key(|fault| fault.asked_ms);
    let name = |fault: &FaultRecord| format!("fault {} ({})", fault.id, fault.name);
    let because = match last {
        None => format!("{node} is down, although no fault had hit it: {state}"),
        Some(fault) => format!("{node} did not return after {}: {state}", name(fault)),
    };
    let lines = excerpt(log);
    let contains =
        |words: &str| state.contains(words) || lines.iter().any(|line| line.contains(words));
    let excuse = EXCUSES.iter().find(|(words, _)| contains(words)).map(|(_, why)| why.to_string());
    UnrecoveredNode {
        node,
        fault: last.map(|fault| fault.id),
        state,
        because,
        excuse,
        logs: Vec::new(),
        lines,
    }
}

/// The lines of a log without stack frames: from the first error near its end, or else from its
/// first error. Without an error, its last lines.
fn excerpt(log: &str) -> Vec<String> {
    let is_frame =
        |line: &str| line.starts_with(char::is_whitespace) && line.trim_start().starts_with("at ");
    let lines: Vec<&str> = log.lines().filter(|line| !is_frame(line)).collect();
    let is_error = |line: &&str| {
        [" ERROR ", " FATAL ", "Exception in thread", "panicked at"]
            .iter()
            .any(|word| line.contains(word))
            && !REFUSALS.iter().any(|words| line.contains(words))
    };
    let end_ms = lines.iter().rev().find_map(|line| wall_ms(line));
    let is_old = |line: &&str| match (wall_ms(line), end_ms) {
        (Some(at_ms), Some(end_ms)) => at_ms + EXIT_MS < end_ms,
        _ => false,
    };
    let first_recent = lines.iter().rposition(is_old).map_or(0, |old| old + 1);
    let recent_error = (first_recent..lines.len()).find(|at| is_error(&lines[*at]));
    let error = recent_error.or_else(|| (0..first_recent).find(|at| is_error(&lines[*at])));
    let from = error.unwrap_or(lines.len().saturating_sub(LINES_MAX));
    let kept = lines[from..].iter().take(LINES_MAX);
    kept.map(|line| line.chars().take(LINE_CHARACTERS_MAX).collect()).collect()
}

/// Assigns the logs that need only absent nodes to those nodes. Returns the other logs, each with
/// the reason.
pub fn assign_logs(
    absent: &mut [UnrecoveredNode],
    incomplete_logs: Vec<IncompleteLog>,
    brokers: &BTreeMap<String, i32>,
) -> Vec<UnrecoveredLog> {
    let absent_ids: BTreeSet<i32> =
        absent.iter().filter_map(|node| brokers.get(&node.node)).copied().collect();
    let mut others = Vec::new();
    for log in incomplete_logs {
        let needs_only_absent = match &log.waits_for {
            Some(ids) => !ids.is_empty() && ids.iter().all(|id| absent_ids.contains(id)),
            None => absent_ids.len() == brokers.len(),
        };
        if !needs_only_absent {
            let because = format!("{}: {}", log.log, log.why);
            others.push(UnrecoveredLog { partition: log.partition, leader: log.leader, because });
            continue;
        }
        for node in absent.iter_mut() {
            let id = brokers.get(&node.node);
            let waits = |ids: &Vec<i32>| id.is_some_and(|id| ids.contains(id));
            if log.waits_for.as_ref().is_none_or(waits) {
                node.logs.push(log.log.clone());
            }
        }
    }
    for node in absent.iter_mut().filter(|node| !node.logs.is_empty()) {
        let count = node.logs.len();
        let logs = if count == 1 { "1 log has".to_string() } else { format!("{count} logs have") };
        node.because.push_str(&format!("; {logs} no leader or no full ISR without it"));
    }
    others
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_repair_names_the_store_that_has_the_undo_records() {
        let of_night = Store::at("my store/nights/runs").inside(&Store::at("my store"));
        let advice = repair(&[], BTreeSet::from(["n1".to_string()]), &of_night).expect("advice");
        assert!(advice.contains("`highwater doctor --clean --store 'my store'`"), "{advice}");
    }

    #[test]
    fn the_excerpt_of_a_log_begins_at_the_fatal_error_and_has_no_stack_frames() {
        let log = "\
2026-11-21T07:33:00.123Z ERROR Error in response for fetch request
2026-11-21T07:34:00.123Z ERROR Error processing append operation on partition t-1
2026-11-21T07:34:00.456Z ERROR Exiting Kafka due to fatal exception
java.lang.RuntimeException: No readable meta.properties files found.
\tat org.apache.kafka.metadata.properties.MetaPropertiesEnsemble.verify(X.java:1)
Caused by: java.io.IOException
2026-11-21T07:34:00.789Z INFO bye
";
        let lines = excerpt(log);
        assert_eq!(lines.len(), 4, "{lines:?}");
        assert!(lines[0].contains("ERROR Exiting") && lines[2].starts_with("Caused by"));
        let quiet: String = (0..50).map(|n| format!("line {n}\n")).collect();
        let lines = excerpt(&quiet);
        assert_eq!((lines.len(), lines[0].as_str()), (LINES_MAX, "line 30"));
        assert!(excerpt("").is_empty());
        assert_eq!(excerpt(&"ä".repeat(1000))[0].chars().count(), LINE_CHARACTERS_MAX);
    }

    #[test]
    fn a_voter_is_confirmed_by_a_fetch_after_the_first_description_of_the_same_clock() {
        let mut first = None;
        for (epoch, now_ms, fetched_ms, is_confirmed) in [
            (1, 5_000, 4_990, false),
            (1, 6_000, 5_400, false),
            (1, 6_000, 5_900, true),
            (2, 9_000, 8_990, false),
            (2, 1_000, 990, false),
            (2, 2_000, 1_990, true),
            // Before Kafka 3.3.
            (3, -1, -1, true),
        ] {
            let (voters, last_fetch_ms) = (vec![1, 2], [(1, now_ms), (2, fetched_ms)].into());
            let latest =
                QuorumState { leader: 1, epoch, voters, last_fetch_ms, ..Default::default() };
            let unconfirmed = unconfirmed_voters(&mut first, &latest);
            assert_eq!(unconfirmed.is_empty(), is_confirmed, "{latest:?}");
        }
    }

    #[test]
    fn a_voter_whose_time_is_in_the_future_is_confirmed_only_by_a_new_record() {
        let mut first = None;
        for (now_ms, log_end, is_confirmed) in
            [(1_000, 2, false), (9_500, 2, false), (9_500, 3, true)]
        {
            let latest = QuorumState {
                leader: 1,
                voters: vec![1, 2],
                last_fetch_ms: [(1, now_ms), (2, 9_000)].into(),
                log_ends: [(1, now_ms / 500), (2, log_end)].into(),
                ..Default::default()
            };
            assert_eq!(unconfirmed_voters(&mut first, &latest).is_empty(), is_confirmed);
        }
    }

    #[test]
    fn causes_outside_the_cluster_excuse_a_node() {
        let excuse =
            |state: &str, log: &str| unrecovered_node("n1".into(), state.into(), &[], log).excuse;
        assert!(excuse("signal: 9 (SIGKILL)", "").is_some());
        assert!(excuse("exit status: 1", "cannot listen: Address already in use").is_some());
        assert_eq!(excuse("exit status: 1", "ERROR no meta.properties"), None);
        assert_eq!(excuse("signal: 6 (SIGABRT) (core dumped)", ""), None);
    }

    #[test]
    fn a_log_that_needs_only_absent_nodes_is_reported_with_them() {
        let brokers: BTreeMap<String, i32> =
            [("n1", 1), ("n2", 2), ("n3", 3)].map(|(name, id)| (name.to_string(), id)).into();
        let log = |log: &str, waits_for: Option<&[i32]>| IncompleteLog {
            log: log.to_string(),
            why: "why".to_string(),
            waits_for: waits_for.map(<[i32]>::to_vec),
            ..IncompleteLog::default()
        };
        let mut absent = [unrecovered_node("n3".into(), "exit status: 1".into(), &[], "")];
        let incomplete_logs = vec![
            log("a-0", Some(&[3])),
            log("a-1", Some(&[2, 3])),
            log("a-2", Some(&[])),
            log("a-3", None),
        ];
        let others = assign_logs(&mut absent, incomplete_logs, &brokers);
        assert_eq!(
            Vec::from_iter(others.iter().map(|log| &log.because)),
            ["a-1: why", "a-2: why", "a-3: why"]
        );
        assert_eq!(absent[0].logs, ["a-0"]);
        assert!(absent[0].because.ends_with("; 1 log has no leader or no full ISR without it"));
    }
}
