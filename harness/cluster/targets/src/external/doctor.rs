//! Checks each address and node of a cluster before a rehearsal, and removes what killed runs have
//! left there.
//!
//! Guarantees: a check changes nothing. Nothing is removed while another run has the cluster's
//! lock.

use super::access::{self, Line};
use super::lock::LockError;
use super::names::lock_topic;
use super::{External, REQUEST_TIMEOUT, Size, Survey, client, run_of};
use admin::{Admin, AdminError, Bootstrap};
use anyhow::Result;
use console::Refused;
use plan::Plan;
use plan::external::NodeIds;
use std::collections::BTreeSet;
use std::time::Duration;

const RESPONDS_WITHIN: Duration = Duration::from_secs(5);

/// The result of a check.
pub struct Checked {
    pub lines: Vec<Line>,
    /// `None`: the cluster did not respond.
    pub size: Option<Size>,
}

/// Checks the secrets, each address, other runs and the access to each node. Changes nothing.
pub fn check(plan: &Plan) -> Checked {
    let mut lines = Vec::new();
    let size = add_lines(plan, &mut lines);
    Checked { lines, size }
}

/// Adds the checks in the order in which a run would fail.
fn add_lines(plan: &Plan, lines: &mut Vec<Line>) -> Option<Size> {
    let bootstrap = match client::bootstrap(&plan.target) {
        Ok(bootstrap) => bootstrap,
        Err(why) => {
            lines.push(("secrets".to_string(), Err(why)));
            return None;
        }
    };
    lines.extend(check_connections(&plan.target.bootstrap, &bootstrap));
    if lines.iter().all(|(_, result)| result.is_err()) {
        return None;
    }
    let survey = match Survey::connect(plan) {
        Ok(survey) => survey,
        Err(error) => {
            lines.push(("cluster".to_string(), Err(format!("{error:#}"))));
            return None;
        }
    };
    // Clients connect to these addresses after the first request.
    let mut advertised = survey.addresses();
    advertised.retain(|address| !plan.target.bootstrap.contains(address));
    for (address, result) in check_connections(&advertised, &bootstrap) {
        let advice = "the broker advertises this address; correct its advertised.listeners, \
                      or make the address reachable from here";
        lines.push((address, result.map_err(|why| format!("{why}; {advice}"))));
    }
    let size = survey.size();
    let nodes = match access::unknown_nodes(plan, &survey) {
        None => Ok(reports::formatting::counted(u64::from(size.brokers), "broker", "brokers")),
        Some(why) => Err(why),
    };
    lines.push((survey.software.clone(), nodes));
    let cluster = External::new(plan, survey, Vec::new(), true);
    lines.push(("other runs".to_string(), check_other_runs(&cluster)));
    let (targets, faults) = (cluster.targets(), access::node_faults(plan));
    for node in cluster.topology.nodes() {
        if !faults.is_empty() && !targets.iter().any(|(listed, _)| *listed == node) {
            let text = "not in [[target.node]], so faults on it are refused";
            lines.push((node, Ok(text.to_string())));
        }
    }
    lines.extend(access::check(&targets, &faults));
    Some(size)
}

/// Connects to all addresses at the same time.
fn check_connections(addresses: &[String], bootstrap: &Bootstrap) -> Vec<Line> {
    std::thread::scope(|scope| {
        let connect = |address: &String| {
            let address = address.clone();
            scope.spawn(move || {
                let result = Admin::new(bootstrap, RESPONDS_WITHIN).check_connection(&address);
                let result = result.map_err(connection_problem);
                (address, result.map(|()| format!("responds ({})", bootstrap.security())))
            })
        };
        let connections: Vec<_> = addresses.iter().map(connect).collect();
        connections.into_iter().map(|thread| thread.join().expect("no panic")).collect()
    })
}

/// The error without the address, and with its probable cause.
fn connection_problem(error: AdminError) -> String {
    match error {
        AdminError::Unreachable { reason, .. } if reason.contains("did not respond") => {
            let seconds = RESPONDS_WITHIN.as_secs();
            format!("it does not respond within {seconds} s: it is stopped, overloaded or cut off")
        }
        AdminError::Unreachable { reason, .. }
            if reason.contains("closed") || reason.contains("Kafka listener") =>
        {
            format!("{reason}; check security.protocol")
        }
        AdminError::Unreachable { reason, .. } | AdminError::Login { reason, .. } => reason,
        other => other.to_string(),
    }
}

/// Checks that no other run has topics on the cluster. A rehearsal would delete those that a run
/// has kept, or has left together with its faults.
fn check_other_runs(cluster: &External) -> Result<String, String> {
    let mut admin = Admin::new(&cluster.bootstrap, REQUEST_TIMEOUT);
    let topics = admin.cluster(None).map_err(|error| error.to_string())?.topics;
    let is_of_run =
        |name: &str| run_of(&cluster.prefix, name).is_some() || name == lock_topic(&cluster.prefix);
    match topics.iter().filter(|topic| is_of_run(&topic.name)).count() {
        0 => Ok("no other run uses the cluster".to_string()),
        left => Err(format!(
            "a run is in progress or was killed: it has {}; if it was killed, \
             use `highwater doctor --clean` with this plan",
            reports::formatting::counted(left as u64, "topic", "topics")
        )),
    }
}

/// Heals the nodes, deletes the topics and groups of all runs, and releases the lock. `has_healed`:
/// faults were healed before, so that brokers may be starting now.
///
/// # Errors
/// Another run is in progress. Every other problem is one of the lines.
pub fn clean(plan: &Plan, has_healed: bool) -> Result<Vec<Line>> {
    let mut lines = Vec::new();
    let survey = survey_for_cleaning(plan, &mut lines);
    let cluster = External::new(plan, survey, Vec::new(), true);
    let has_responded = lines.is_empty();
    let mut lock = None;
    if has_responded {
        let mut admin = Admin::new(&cluster.bootstrap, REQUEST_TIMEOUT);
        let topic = lock_topic(&cluster.prefix);
        let was_locked = admin.cluster(Some(&[&topic])).is_ok_and(|all| !all.topics.is_empty());
        match cluster.acquire_lock(&|| false) {
            Ok(acquired) => lock = Some((acquired, admin)),
            Err(LockError::Held) => {
                return Err(Refused::could_not_run(LockError::Held.to_string()).into());
            }
            // A fault that is still in effect may be the reason.
            Err(error) => lines.push((topic.clone(), Err(error.to_string()))),
        }
        if was_locked && lock.is_some() {
            lines.push((topic, Ok("released the lock of a killed run".into())));
        }
    }
    let healed = heal(&cluster);
    if healed.is_empty() && !has_healed && !cluster.brokers.is_empty() {
        lines.extend(silent_brokers(plan));
    }
    lines.extend(healed);
    if let Some((_lock, mut admin)) = lock {
        lines.extend(delete_topics(&mut admin, &cluster.prefix));
    }
    Ok(lines)
}

/// Surveys the cluster. If that fails, adds a line, and uses the nodes that the plan lists.
fn survey_for_cleaning(plan: &Plan, lines: &mut Vec<Line>) -> Survey {
    match Survey::from_running_nodes(plan) {
        Ok(mut survey) => {
            // The known nodes are healed in any case.
            if let Err(error) = survey.add_brokers_with_replicas() {
                console::note!("brokers that are down may not be healed: {error}");
            }
            survey
        }
        Err(error) => {
            let known = Survey::from_entries(plan);
            let next = if known.voters.is_empty() {
                "without it only the nodes are known that [[target.node]] lists by their id; \
                 add their ids, and repeat this command"
            } else {
                "the nodes in [[target.node]] are healed; repeat this command to delete topics"
            };
            lines.push(("cluster".to_string(), Err(format!("{error:#}\n{next}"))));
            known
        }
    }
}

/// The brokers that do not respond although there was nothing to heal.
fn silent_brokers(plan: &Plan) -> Vec<Line> {
    let Ok(bootstrap) = client::bootstrap(&plan.target) else { return Vec::new() };
    let checked = check_connections(&plan.target.bootstrap, &bootstrap).into_iter();
    let silent = checked.filter_map(|(address, result)| Some((address, result.err()?)));
    let advice = "no record of a fault was found for it; start or continue the broker, \
                  or repeat this command with the --store of the run that has stopped it";
    silent.map(|(address, why)| (address, Err(format!("{why}; {advice}")))).collect()
}

/// Heals all nodes at the same time.
fn heal(cluster: &External) -> Vec<Line> {
    let targets = cluster.targets();
    std::thread::scope(|scope| {
        let heal = |(node, target): &(String, inject::HookTarget)| {
            let (node, target) = (node.clone(), target.clone());
            scope.spawn(move || {
                let done = target.clean(&node)?;
                if done.as_ref().is_ok_and(String::is_empty) {
                    return None;
                }
                Some((access::title(&node, &target), done))
            })
        };
        let healed: Vec<_> = targets.iter().map(heal).collect();
        healed.into_iter().filter_map(|node| node.join().expect("no panic")).collect()
    })
}

fn delete_topics(admin: &mut Admin, prefix: &str) -> Vec<Line> {
    let topics = match admin.cluster(None) {
        Ok(cluster) => cluster.topics,
        Err(error) => return vec![("topics".to_string(), Err(error.to_string()))],
    };
    let names = topics.into_iter().map(|topic| topic.name);
    let left: Vec<String> = names.filter(|name| run_of(prefix, name).is_some()).collect();
    delete_with_groups(admin, prefix, &left)
}

/// Deletes topics of killed runs, with the groups and ACLs of these runs.
pub(super) fn delete_with_groups(admin: &mut Admin, prefix: &str, left: &[String]) -> Vec<Line> {
    let mut lines = Vec::new();
    super::delete_acls_of(admin, left);
    match super::delete_groups_of(admin, prefix, left) {
        // The topics stay, because only they say which groups there are.
        Err(error) if error.has_code("NON_EMPTY_GROUP") => {
            let why = format!(
                "{error}; repeat this command when the sessions of the killed members have expired \
                 (45 s by default), to delete the groups and their topics"
            );
            return vec![("consumer groups".to_string(), Err(why))];
        }
        Err(error) if error.is_retriable() => {
            let why = format!("{error}; repeat this command to delete the groups and their topics");
            return vec![("consumer groups".to_string(), Err(why))];
        }
        Err(error) => lines.push(("consumer groups".to_string(), Err(error.to_string()))),
        Ok(()) => {}
    }
    for topic in left {
        let deleted = admin.delete_topic(topic);
        let deleted = deleted.map(|()| "deleted".to_string()).map_err(|error| error.to_string());
        lines.push((topic.clone(), deleted));
    }
    lines
}

impl Survey {
    /// The `host:port` of every broker, as the cluster advertises them.
    pub(super) fn addresses(&self) -> Vec<String> {
        self.brokers.iter().map(admin::Broker::address).collect()
    }

    /// The survey of a cluster that does not respond. The nodes that the plan lists by their id
    /// count as its voters, because the addresses of brokers are not known.
    pub(super) fn from_entries(plan: &Plan) -> Survey {
        let ids = plan.target.node.iter().filter_map(|entry| match entry.id {
            NodeIds::One(id) => Some(id),
            NodeIds::Others => None,
        });
        Survey {
            bootstrap: Bootstrap::plaintext(&plan.target.bootstrap.join(",")),
            software: String::new(),
            cluster_id: None,
            brokers: Vec::new(),
            with_replicas: BTreeSet::new(),
            racks: Default::default(),
            voters: ids.collect(),
            replication_factor: None,
        }
    }
}
