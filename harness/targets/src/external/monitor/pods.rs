//! Lists the pods of the nodes, because Kubernetes knows of a rolling update before Kafka does.

use inject::HookTarget;
use std::collections::{BTreeMap, BTreeSet};

/// No fault begins if the last list is older.
const FRESH_MS: u64 = 10_000;
/// An update that was requested during a fault waits for the same pod as the next fault does.
/// Strimzi 1.2 deleted a pod within 1.4 s after that one was ready.
const OPERATOR_FIRST_MS: u64 = 5_000;

/// The uid of each node's pod. `None`: it is being deleted, or does not exist.
pub type Uids = BTreeMap<i32, Option<String>>;

/// Makes one request for each namespace.
pub fn list(targets: &[(String, HookTarget)]) -> Result<Uids, String> {
    let mut by_name = BTreeMap::new();
    for (node, target) in targets {
        if !by_name.contains_key(node) {
            by_name.extend(target.pods(node)?);
        }
    }
    Ok(targets
        .iter()
        .filter_map(|(node, target)| Some((target.id, by_name.remove(node)?)))
        .collect())
}

#[derive(Debug, Default)]
pub struct Pods {
    /// When the last list was requested. `None`: no node is a pod.
    pub listed_ms: Option<u64>,
    /// The nodes whose pod is being deleted, or is new in the last list.
    pub replaced: BTreeSet<i32>,
    uids: Uids,
    error: Option<String>,
    /// The operator's turn lasts until a list of this time.
    awaited_ms: u64,
}

impl Pods {
    pub fn unlisted() -> Pods {
        Pods { listed_ms: Some(0), error: Some("no response yet".into()), ..Pods::default() }
    }

    pub fn apply(&mut self, requested_ms: u64, listed: Result<Uids, String>) {
        (self.listed_ms, self.error) = (Some(requested_ms), listed.clone().err());
        let Ok(uids) = listed else { return };
        let is_replaced = |id: &&i32| {
            uids[id].is_none() || self.uids.get(id).is_some_and(|known| *known != uids[id])
        };
        self.replaced = uids.keys().filter(is_replaced).copied().collect();
        self.uids = uids;
    }

    /// For a pod that highwater itself may have deleted.
    pub fn forget(&mut self, node: i32) {
        self.uids.remove(&node);
        self.replaced.remove(&node);
    }

    /// For a broker that has returned from a fault. Lets a waiting operator act first.
    pub fn yield_to_operator(&mut self) {
        self.awaited_ms = self.listed_ms.unwrap_or(0) + OPERATOR_FIRST_MS;
    }

    pub fn is_operators_turn(&self) -> bool {
        self.listed_ms.is_some_and(|ms| ms < self.awaited_ms)
    }

    /// Why no fault may begin.
    pub fn obstacle(&self, now_ms: u64) -> Option<String> {
        let late = (now_ms > self.listed_ms? + FRESH_MS).then_some("kubectl does not respond");
        self.error.as_deref().or(late).map(|why| format!("cannot list the pods: {why}"))
    }
}
