//! When the cluster has recovered from a fault: the target responds, is in all its ISRs,
//! replication has caught up, and its peers can fetch from it.
//!
//! Only samples from after the target's return count, because a controller lists a dead broker as
//! in sync until its session expires. A fault does not wait for what another fault still prevents.

use super::effects::{Outage, Tracked, Tracker};
use super::state::{Link, Offsets, out_of_sync};
use inject::nodes::cluster_probe::{FaultOnNode, Recovery};
use model::evidence;
use model::evidence::{EvidenceItem, List};

#[derive(Debug, Default)]
pub struct Progress {
    /// Since when the target responds again.
    up_ms: Option<u64>,
    /// The log end offsets of the leaders after that time, which the high watermarks have to reach.
    goals: Offsets,
}

impl Tracker {
    /// How far the cluster has recovered from a healed fault. To be called until it is complete.
    pub fn recovery(&mut self, now_ms: u64, on: FaultOnNode) -> Recovery {
        let Some(tracked) = self.faults.get(&on) else { return Recovery::Complete(Vec::new()) };
        let node = &self.state.nodes[&on.node_id];
        // If the node has another fault, that one keeps it counted against the damage limit.
        let has_other = self.unhealed().any(|other| other.node == on.node_id);
        if has_other || node.responses.is_none() {
            return Recovery::Complete(Vec::new());
        }
        let healed_ms = tracked.healed_ms.unwrap_or(now_ms);
        let has_returned =
            node.closed == 0 && node.is_up(now_ms) && node.has_responded_since(healed_ms);
        let is_up =
            has_returned && tracked.bystanders.iter().all(|id| self.state.nodes[id].is_up(now_ms));
        let progress = &mut self.faults.get_mut(&on).expect("it was found").progress;
        if !is_up {
            *progress = Progress::default();
            return Recovery::Down;
        }
        let up_ms = *progress.up_ms.get_or_insert(now_ms);
        // This comes first in any case, because it records the offsets that have to be reached.
        let behind = self.check_replication(on, up_ms);
        let missing = self.missing_broker(now_ms).or_else(|| self.why_out_of_sync(on, up_ms));
        if let Some(why) = missing.or(behind).or_else(|| self.check_peers(now_ms)) {
            return Recovery::CatchingUp(why);
        }
        let tracked = &self.faults[&on];
        let evidence = self.summary(tracked, healed_ms, now_ms);
        match tracked.restarted.contains_key(&on.node_id) {
            true => Recovery::CompleteAfterRestart(evidence),
            false => Recovery::Complete(evidence),
        }
    }

    /// Makes the tests of peers due, and says which broker has not passed its test yet. Of faults
    /// that overlap, the last one waits for the tests of all their targets.
    fn check_peers(&mut self, now_ms: u64) -> Option<String> {
        if self.unhealed().next().is_some() {
            return None;
        }
        self.state.peers.due_ms.get_or_insert(now_ms);
        let untested = self.state.name(self.state.peers.due()?);
        Some(format!(
            "{untested} is in sync, but the other brokers have not fetched from it; check that \
             they reach its inter-broker listener"
        ))
    }

    fn unhealed(&self) -> impl Iterator<Item = &Tracked> {
        self.faults.values().filter(|tracked| tracked.healed_ms.is_none())
    }

    /// A replica that the fault has taken out of an ISR, according to any broker.
    fn why_out_of_sync(&self, on: FaultOnNode, up_ms: u64) -> Option<String> {
        let (state, tracked) = (&self.state, &self.faults[&on]);
        let viewers: Vec<_> =
            self.bystanders().chain([on.node_id]).map(|id| &state.nodes[&id]).collect();
        let (span, in_all_topics) = &state.out_of_sync;
        if span.from_ms <= up_ms || !viewers.iter().all(|node| node.has_responded_since(up_ms)) {
            return Some("the cluster has not described its topics since the node returned".into());
        }
        let in_own_topic = viewers.iter().flat_map(|node| &node.partitions).flat_map(out_of_sync);
        let counts = |link: &Link| {
            let is_affected =
                tracked.involves(link.follower) || tracked.bystanders.contains(&link.follower);
            let prevents =
                |other: &Tracked| other.node == link.leader || other.involves(link.follower);
            is_affected && !self.unhealed().any(prevents)
        };
        let link = in_own_topic.chain(in_all_topics.iter().copied()).find(counts)?;
        Some(format!(
            "{} is not in sync with {}",
            state.name(link.follower),
            state.name(link.leader)
        ))
    }

    /// Records the log end offsets that have to be replicated, and says which partition has not
    /// reached its offset. The ISR cannot show that: after a short fault it is full, whether or not
    /// the fault was healed.
    fn check_replication(&mut self, on: FaultOnNode, up_ms: u64) -> Option<String> {
        if self.unhealed().next().is_some() {
            return None;
        }
        let goals = &mut self.faults.get_mut(&on)?.progress.goals;
        let mut behind = None;
        for (leader, node) in self.state.nodes.iter().filter(|(_, node)| node.offsets_ms > up_ms) {
            for partition in node.watermarks.keys() {
                let Some(log_end) = node.log_ends.get(partition) else { continue };
                let goal = *goals.entry(*partition).or_insert(*log_end);
                if !node.has_replicated(*partition, goal) {
                    behind.get_or_insert((partition, *leader));
                }
            }
        }
        let (partition, leader) = behind?;
        let leader = self.state.name(leader);
        Some(format!("the followers of partition {partition} have not caught up with {leader}"))
    }

    /// The evidence about a fault from which the cluster has recovered.
    fn summary(&self, tracked: &Tracked, healed_ms: u64, now_ms: u64) -> Vec<EvidenceItem> {
        let mut evidence = Vec::new();
        let restarted_ms = tracked.restarted.get(&tracked.node);
        if let Some(returned_ms) = tracked.returned_ms
            && tracked.fault.duty_cycle().is_none()
            && restarted_ms.is_none_or(|restarted_ms| returned_ms < *restarted_ms)
        {
            evidence.push(evidence!(
                "node_outage",
                "the node did not respond for {outage_ms} ms",
                outage_ms = returned_ms.saturating_sub(tracked.silent_from_ms),
            ));
            if returned_ms < healed_ms {
                evidence.push(evidence!(
                    "returned_early",
                    "a supervisor or the command restored it {early_ms} ms before the end of the \
                     fault",
                    early_ms = healed_ms - returned_ms,
                ));
            }
        }
        if let Some(error) = &self.state.peers.refusal {
            evidence.push(evidence!(
                "peers_unknown",
                "whether other brokers reach a node after its fault: {error}",
                error = error.as_str(),
            ));
        }
        if tracked.lacks_handover() {
            evidence.push(evidence!(
                "no_handover",
                "the broker was not seen to hand over its partitions, so it may have crashed \
                 instead"
            ));
        }
        if !tracked.bystanders.is_empty() {
            evidence.push(evidence!(
                "others_down",
                "{brokers} stopped responding too",
                brokers = List(tracked.bystanders.iter().map(|id| self.state.name(*id)).collect()),
            ));
        }
        let paused = Vec::from_iter(
            tracked.paused.difference(&tracked.bystanders).map(|id| self.state.name(*id)),
        );
        if !paused.is_empty() {
            evidence.push(evidence!(
                "others_paused",
                "{brokers} did not respond for 2 to 3 s either; check that the fault acts only on \
                 its target",
                brokers = List(paused),
            ));
        }
        if tracked.outage == Some(Outage::Stall) && tracked.has_exited && restarted_ms.is_none() {
            evidence.push(evidence!(
                "stall_ended_by_restart",
                "the broker refused connections, so its process was probably restarted and not \
                 resumed"
            ));
        }
        evidence.push(self.recovery_time(tracked, now_ms.saturating_sub(healed_ms)));
        evidence
    }

    fn recovery_time(&self, tracked: &Tracked, took_ms: u64) -> EvidenceItem {
        if tracked.restarted.is_empty() {
            return evidence!(
                "caught_up",
                "it had caught up {took_ms} ms after healing began",
                took_ms = took_ms,
            );
        }
        evidence!(
            "recovery_disturbed",
            "its time to catch up is unknown, because another program or person restarted {nodes}",
            nodes = List(tracked.restarted.keys().map(|id| self.state.name(*id)).collect()),
        )
    }
}
