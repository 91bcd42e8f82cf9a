//! Holds a fault on a leader, or on the active controller, until the cluster has replaced it.
//!
//! The evidence says how that ended: `failover`, `no_failover` after the limit, or
//! `failover_impossible` if the cluster's layout allows none. Then the fault is not extended.

use super::{Fault, Nemesis, Role};
use model::evidence;

/// The old and the new leader exist side by side for at least this time.
const OVERLAP_MS: u64 = 500;

/// A failover that has not been observed yet.
#[derive(Clone, Copy)]
pub(super) struct Awaited {
    /// The id of the target node.
    former: i32,
    /// `None`: the target is the active controller.
    partition: Option<u32>,
}

impl Nemesis {
    /// Sets [`plan::Plan::failover_limit_ms`], once the cluster's timeouts are known.
    pub fn set_failover_limit(&mut self, limit_ms: u64) {
        self.failover_limit_ms = limit_ms;
    }

    /// For a fault that has just got its target.
    pub(super) fn await_failover(&mut self, id: u32, fault: Fault, partition: u32) {
        let record = &self.records[&id];
        let Some(former) = self.topology.id(&record.nodes[0]) else { return };
        let awaited =
            Awaited { former, partition: (record.role == Role::Leader).then_some(partition) };
        if let Some(reason) = self.prevents_failover(awaited, fault) {
            let item = evidence!(
                "failover_impossible",
                "no failover is possible: {reason}",
                reason = reason
            );
            self.records.get_mut(&id).expect("every fault has a record").evidence.push(item);
        } else {
            self.failovers.insert(id, awaited);
        }
    }

    fn prevents_failover(&self, awaited: Awaited, fault: Fault) -> Option<&'static str> {
        let voters = self.view.voters();
        let state = awaited.partition.and_then(|partition| self.view.partition(partition));
        if state.is_some_and(|state| state.replicas.len() == 1) {
            Some("the partition has one replica")
        } else if voters.contains(&awaited.former) && voters.len() < 3 {
            Some("the quorum has no majority without this node")
        } else if self.topology.controllers.is_empty() && fault.cut().is_some() {
            Some("a cut does not reach ZooKeeper, or controllers that the cluster does not report")
        } else if self.topology.nodes().len() == 1 {
            Some("the cluster has one node")
        } else {
            None
        }
    }

    pub(super) fn hold_for_failovers(&mut self, now_ms: u64) {
        for (id, Awaited { former, partition }) in self.failovers.clone() {
            let active = self.active_faults.get_mut(&id).expect("it was injected");
            let record = self.records.get_mut(&id).expect("every fault has a record");
            if active.is_healed() {
                self.failovers.remove(&id);
                continue;
            }
            let Some(until_ms) = active.held_until_ms() else { continue };
            let took_ms = now_ms - record.asked_ms.expect("it was injected");
            let holder =
                partition.map_or(self.view.controller(), |number| self.view.leader(number));
            if let Some(successor) = holder.filter(|holder| *holder != former) {
                active.extend(now_ms + OVERLAP_MS);
                record.evidence.push(evidence!(
                    "failover",
                    "{successor} was seen in its role after {took_ms} ms",
                    successor = self.topology.name(successor).unwrap_or("another node"),
                    took_ms = took_ms,
                ));
            } else if took_ms < self.failover_limit_ms {
                active.extend(now_ms + 1);
                continue;
            } else if now_ms < until_ms {
                continue;
            } else {
                record.evidence.push(evidence!(
                    "no_failover",
                    "the cluster had not replaced it after {took_ms} ms",
                    took_ms = took_ms,
                ));
            }
            self.failovers.remove(&id);
            self.changed.insert(id);
        }
    }
}
