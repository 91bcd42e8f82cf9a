//! Recognises what others do to the cluster (docs/decisions/0069-observed-events.md).
//!
//! In a watch, every disturbance of a node is an event. In a run with faults, only a deliberate one
//! is an event: a deleted pod, or a controlled shutdown between faults.

use super::state::{Node, State};
use model::evidence;
use model::fault::{Destroys, FaultRecord, FaultState, OBSERVED, Role};
use std::collections::{BTreeMap, BTreeSet};

/// A rolling update goes on to its next node within this time, so no fault begins before.
const CALM_MS: u64 = 30_000;
/// An election is seen at most so long after it has happened.
const ELECTION_MS: u64 = 500;

/// An observation that shows a disturbance of a node. An event is named after the last of its signs
/// in this order.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Sign {
    Election,
    OutOfSync,
    Silence,
    Exit,
    Shutdown,
    PodDeleted,
}

impl Sign {
    fn event_name(self) -> &'static str {
        match self {
            Sign::Election => "election",
            Sign::OutOfSync => "isr-shrink",
            Sign::Silence => "outage",
            Sign::Exit | Sign::Shutdown => "restart",
            Sign::PodDeleted => "pod-replacement",
        }
    }

    fn observation(self) -> &'static str {
        match self {
            Sign::Election => "leadership moved to another broker",
            Sign::OutOfSync => "it was not in sync",
            Sign::Silence => "it did not respond",
            Sign::Exit => "it refused connections",
            Sign::Shutdown => "it had left its ISRs before, as in a controlled shutdown",
            Sign::PodDeleted => "its pod was deleted",
        }
    }
}

/// One disturbance of one node.
#[derive(Clone, Debug)]
pub struct Event {
    /// Events are numbered from 1.
    number: u32,
    node: String,
    signs: BTreeSet<Sign>,
    began_ms: u64,
    noticed_ms: u64,
    last_sign_ms: u64,
    ended_ms: Option<u64>,
}

impl Event {
    /// The event as the record of a fault. `offset_ms`: the run's time when the monitor started.
    pub fn record(&self, offset_ms: u64) -> FaultRecord {
        let seen = Vec::from_iter(self.signs.iter().map(|sign| sign.observation())).join(", ");
        let evidence = evidence!("observed", "not injected by highwater: {seen}", seen = seen);
        let ended_ms = self.ended_ms.map(|ms| ms + offset_ms);
        FaultRecord {
            id: self.number,
            name: self.signs.last().expect("an event has a sign").event_name().into(),
            recipe: None,
            role: Role::Node(self.node.clone()),
            partition: None,
            nodes: vec![self.node.clone()],
            state: ended_ms.map_or(FaultState::Confirmed, |_| FaultState::Cleared),
            destroys: Destroys::Nothing,
            consequences: Vec::new(),
            planned_ms: self.began_ms + offset_ms,
            asked_ms: Some(self.began_ms + offset_ms),
            confirmed_ms: Some(self.noticed_ms + offset_ms),
            healed_ms: ended_ms,
            cleared_ms: ended_ms,
            for_ms: None,
            evidence: vec![evidence],
            parameters: [(OBSERVED.into(), "true".into())].into(),
            legs: Vec::new(),
        }
    }
}

#[derive(Clone, Copy, Debug)]
struct Leader {
    id: i32,
    epoch: i32,
}

#[derive(Debug, Default)]
pub struct Events {
    pub is_watch: bool,
    /// A copy of an event for each time that it has begun, changed or ended.
    pub changes: Vec<Event>,
    /// The events that have not ended, by node.
    open: BTreeMap<i32, Event>,
    count: u32,
    last_end_ms: Option<u64>,
    /// The last known leader of each partition of the run's topic.
    leaders: BTreeMap<u32, Leader>,
    /// The nodes that went down after the last list of pods, each with the time.
    suspects: BTreeMap<i32, u64>,
}

impl Events {
    pub fn involves(&self, node: i32) -> bool {
        self.open.contains_key(&node)
    }

    /// The events that have not ended: the node of each, and when it was noticed.
    pub fn ongoing(&self) -> impl Iterator<Item = (i32, u64)> {
        self.open.iter().map(|(id, event)| (*id, event.noticed_ms))
    }

    /// The name of a node with an event that has not ended.
    pub fn disturbed_node(&self) -> Option<&str> {
        self.open.values().next().map(|event| event.node.as_str())
    }

    /// No fault begins during an event or soon after it, or while one is suspected.
    pub fn why_no_fault_may_begin(&self, now_ms: u64) -> Option<String> {
        let is_recent = self.last_end_ms.is_some_and(|ms| now_ms < ms + CALM_MS);
        let is_busy = is_recent || !self.open.is_empty() || !self.suspects.is_empty();
        is_busy.then(|| "another program or person is restarting nodes".into())
    }

    /// Begins, continues and ends events according to the state. `has_faults`: a fault is not over.
    pub fn update(&mut self, state: &State, now_ms: u64, has_faults: bool) {
        let needs_partitions = self.is_watch || !self.open.is_empty();
        let partitions = if needs_partitions { state.partitions(now_ms) } else { Vec::new() };
        for (id, node) in &state.nodes {
            let is_out = partitions
                .iter()
                .any(|partition| partition.replicas.contains(id) && !partition.isr.contains(id));
            let signs = [
                (Sign::OutOfSync, is_out),
                (Sign::Silence, !node.has_exited() && state.is_silent(*id, now_ms)),
                (Sign::Exit, node.has_exited()),
                (Sign::Shutdown, node.has_exited() && has_handed_over(*id, node)),
                (Sign::PodDeleted, state.pods.replaced.contains(id)),
            ];
            let seen = signs.into_iter().filter_map(|(sign, is_seen)| is_seen.then_some(sign));
            let signs = BTreeSet::from_iter(seen);
            let begins_event = |sign: &Sign| match sign {
                Sign::PodDeleted => true,
                Sign::Shutdown => !has_faults,
                _ => self.is_watch,
            };
            if !self.involves(*id) && signs.iter().any(begins_event) {
                let silent_ms = node.responses.map_or(now_ms, |responses| responses.last.to_ms);
                // A fault may have silenced the node long before its pod was deleted.
                let began_ms = match state.pods.undisturbed_ms.get(id) {
                    Some(undisturbed_ms) if has_faults => silent_ms.max(*undisturbed_ms),
                    _ => silent_ms,
                };
                let event = self.begin(state.name(*id), began_ms, now_ms);
                self.open.insert(*id, event);
            }
            self.advance(*id, node, signs, now_ms);
        }
        if self.is_watch {
            self.note_elections(state, now_ms);
        }
    }

    fn begin(&mut self, node: &str, began_ms: u64, now_ms: u64) -> Event {
        self.count += 1;
        Event {
            number: self.count,
            node: node.into(),
            signs: BTreeSet::new(),
            began_ms,
            noticed_ms: now_ms,
            last_sign_ms: now_ms,
            ended_ms: None,
        }
    }

    /// Adds these signs to the node's event. Without any, ends the event once the node responds.
    fn advance(&mut self, id: i32, node: &Node, signs: BTreeSet<Sign>, now_ms: u64) {
        let Some(event) = self.open.get_mut(&id) else { return };
        if !signs.is_empty() {
            event.last_sign_ms = now_ms;
            if !event.signs.is_superset(&signs) {
                event.signs.extend(signs);
                self.changes.push(event.clone());
            }
        } else if node.responses.is_none() || node.has_responded_since(event.last_sign_ms) {
            event.ended_ms = Some(now_ms);
            self.last_end_ms = Some(now_ms);
            self.changes.extend(self.open.remove(&id));
        }
    }

    /// Adds an event for each broker that has lost a leadership and has no other event.
    fn note_elections(&mut self, state: &State, now_ms: u64) {
        let mut replaced = BTreeSet::new();
        for partition in state.partitions(now_ms) {
            let current = Leader { id: partition.leader, epoch: partition.leader_epoch };
            let known = self.leaders.entry(partition.partition).or_insert(current);
            if current.epoch > known.epoch {
                if current.id != known.id {
                    replaced.insert(known.id);
                }
                *known = current;
            }
        }
        replaced.retain(|id| state.is_broker(*id) && !self.involves(*id));
        for id in replaced {
            let event = self.begin(state.name(id), now_ms.saturating_sub(ELECTION_MS), now_ms);
            self.changes.push(Event {
                signs: [Sign::Election].into(),
                ended_ms: Some(now_ms),
                ..event
            });
        }
    }

    /// Adds the nodes in `down` to the suspects, and takes the suspects that no event explains. A
    /// broker can exit before the deletion of its pod is seen, so it is taken only after the next
    /// list of pods.
    pub fn take_unexplained(&mut self, down: Vec<i32>, state: &State, now_ms: u64) -> Vec<i32> {
        for id in down {
            self.suspects.entry(id).or_insert(now_ms);
        }
        self.suspects.retain(|id, _| !self.open.contains_key(id));
        let decided = self
            .suspects
            .extract_if(.., |_, since_ms| state.pods.listed_ms.is_none_or(|ms| ms >= *since_ms));
        decided.map(|(id, _)| id).collect()
    }
}

/// Whether the broker's own last response listed it in none of its ISRs.
fn has_handed_over(id: i32, node: &Node) -> bool {
    node.partitions.iter().any(|partition| partition.replicas.contains(&id))
        && node.partitions.iter().all(|partition| !partition.isr.contains(&id))
}
