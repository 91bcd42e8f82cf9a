//! Lists the pods of the nodes, because Kubernetes knows of a rolling update before Kafka does.

use inject::{HookTarget, PodList};
use std::collections::{BTreeMap, BTreeSet};

/// No fault begins if the last list is older.
const FRESH_MS: u64 = 10_000;
/// How long a Kubernetes operator may act first after a broker has returned. An update that was
/// requested during a fault waits for the same pod as the next fault does. Strimzi 1.2 deleted a
/// pod within 1.4 s after that one was ready.
const OPERATOR_FIRST_MS: u64 = 5_000;

/// The pods by node id, or why they cannot be listed.
pub type Listed = Result<PodList<i32>, String>;

/// Lists the pods of these nodes, with one request for each namespace.
pub fn list(targets: &[(String, HookTarget)]) -> Listed {
    let (mut by_name, mut own_deletions) = (BTreeMap::new(), BTreeSet::new());
    for (node, target) in targets {
        if !by_name.contains_key(node) {
            let list = target.pods(node)?;
            by_name.extend(list.pods);
            own_deletions.extend(list.own_deletions);
        }
    }
    let pods = targets.iter().filter_map(|(node, target)| Some((target.id, by_name.remove(node)?)));
    Ok(PodList { pods: pods.collect(), own_deletions })
}

/// What the lists have shown so far.
#[derive(Debug, Default)]
pub struct Pods {
    /// When the last list was requested. `None`: no node is a pod.
    pub listed_ms: Option<u64>,
    /// The nodes whose pod others have deleted, up to the first list that has its successor.
    pub replaced: BTreeSet<i32>,
    /// By node, when the last list was requested that showed no such deletion.
    pub undisturbed_ms: BTreeMap<i32, u64>,
    /// The last pod that was seen of each node.
    uids: BTreeMap<i32, String>,
    /// Why the last list has failed.
    error: Option<String>,
    /// The operator may act first until a list is requested at or after this time.
    operators_turn_until_ms: u64,
}

impl Pods {
    pub fn unlisted() -> Pods {
        Pods { listed_ms: Some(0), error: Some("no response yet".into()), ..Pods::default() }
    }

    pub fn apply(&mut self, requested_ms: u64, listed: Listed) {
        self.listed_ms = Some(requested_ms);
        self.error = listed.as_ref().err().cloned();
        let Ok(PodList { pods, own_deletions }) = listed else { return };
        self.replaced.clear();
        for (id, pod) in pods {
            let is_replaced = match pod {
                None => self.uids.get(&id).is_none_or(|uid| !own_deletions.contains(uid)),
                Some(pod) => {
                    let before = self.uids.insert(id, pod.uid.clone());
                    let was_deleted =
                        before.is_some_and(|uid| uid != pod.uid && !own_deletions.contains(&uid));
                    was_deleted || (pod.is_being_deleted && !own_deletions.contains(&pod.uid))
                }
            };
            if is_replaced {
                self.replaced.insert(id);
            } else {
                self.undisturbed_ms.insert(id, requested_ms);
            }
        }
    }

    /// Lets a waiting operator act first. Is called when a broker has returned from a fault.
    pub fn yield_to_operator(&mut self) {
        self.operators_turn_until_ms = self.listed_ms.unwrap_or(0) + OPERATOR_FIRST_MS;
    }

    pub fn is_operators_turn(&self) -> bool {
        self.listed_ms.is_some_and(|ms| ms < self.operators_turn_until_ms)
    }

    /// A fault needs a list that has succeeded and is recent.
    pub fn why_no_fault_may_begin(&self, now_ms: u64) -> Option<String> {
        let listed_ms = self.listed_ms?;
        let why = match &self.error {
            Some(error) => error.as_str(),
            None if now_ms > listed_ms + FRESH_MS => "kubectl does not respond",
            None => return None,
        };
        Some(format!("cannot list the pods: {why}"))
    }
}
