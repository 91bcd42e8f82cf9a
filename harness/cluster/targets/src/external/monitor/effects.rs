//! The effect that each fault must have, and the effects that refute it.
//!
//! A fault is confirmed soon after the target has become silent or replication has stopped, so that
//! a short fault stays short. It is refuted if that does not last until it is healed, if a process
//! ends in another way than expected, or if another broker goes down.
//!
//! A *bystander* is a broker that is the target of no fault. A *handover* is the part of a
//! controlled shutdown in which a broker leaves its ISRs. A *pulse* is one active phase of a
//! periodic fault.

use super::Setup;
use super::events::Events;
use super::recovery::Progress;
use super::state::{Activity, CONTROLLER_DOWN_MS, Link, Sample, Span, State};
use inject::nodes::cluster_probe::{Effect, FaultOnNode};
use model::evidence;
use model::evidence::{EvidenceItem, List};
use model::fault::Destroys;
use plan::fault::{Connections, ProcessEffect};
use plan::{Fault, Peer};
use std::collections::{BTreeMap, BTreeSet};

/// Responses or replication count as stopped after a time within this range, which depends on their
/// usual interval.
const QUIET_MIN_MS: u64 = 250;
const QUIET_MAX_MS: u64 = 2_000;
/// Replication across a cut refutes it only if it lasts this long. A follower may still append what
/// it had received before the cut, and a broker's metadata may lag behind an election.
const REPLICATION_GRACE_MS: u64 = 1_000;
/// Another broker that is silent during the whole of a fault of at least this length was hit by it.
const COINCIDENCE_MS: u64 = 1_000;
/// A shorter silence of another broker is not worth a warning.
const PAUSE_MS: u64 = 2_000;
/// A fault begins only if every other broker has responded within this time.
const FRESH_MS: u64 = 700;
/// The time that the commands of a periodic fault may add to a cycle.
const PULSE_DELAY_MS: u64 = 10_000;

/// What a fault does to the responses of its target.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Outage {
    /// The process ends without a controlled shutdown.
    Crash,
    Shutdown,
    /// The connections stay open.
    Stall,
    /// Clients get no response, whether their connections are closed or stay open.
    Unreachable,
}

fn outage_of(fault: Fault, peers: &[Peer]) -> Option<Outage> {
    match fault.process() {
        ProcessEffect::Stalls => Some(Outage::Stall),
        ProcessEffect::ShutsDown => Some(Outage::Shutdown),
        ProcessEffect::Crashes => Some(Outage::Crash),
        ProcessEffect::Runs => {
            (cuts_all(fault) && peers.contains(&Peer::Clients)).then_some(Outage::Unreachable)
        }
    }
}

fn cuts_all(fault: Fault) -> bool {
    fault.cut().is_some_and(|cut| cut.connections == Connections::All)
}

/// Whether the protocol can show all of the fault's effect on a broker that replicates the run's
/// topic.
pub fn is_ever_visible(fault: Fault) -> bool {
    (cuts_all(fault) || outage_of(fault, &[]).is_some()) && fault.destroys() == Destroys::Nothing
}

/// How closely a broker has to be watched.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Attention {
    None,
    Fault,
    /// Its process is about to end.
    Exit,
}

/// The ISR of a partition in the metadata of one broker.
#[derive(Debug)]
struct IsrView {
    viewer: i32,
    partition: u32,
}

impl IsrView {
    /// Whether the node is a replica, but not in this ISR now.
    fn lacks(&self, node: i32, state: &State) -> bool {
        let known = &state.nodes[&self.viewer].partitions;
        let Some(partition) = known.get(self.partition as usize) else { return false };
        partition.replicas.contains(&node) && !partition.isr.contains(&node)
    }
}

/// A fault on one node that is not over.
#[derive(Debug)]
pub(super) struct Tracked {
    pub fault: Fault,
    pub node: i32,
    /// The nodes on the other side of a cut.
    pub peers: BTreeSet<i32>,
    /// The expected outage. `None`: the target may respond, or it did not before the fault either.
    pub outage: Option<Outage>,
    /// Data was replicated across the cut before the fault.
    stops_replication: bool,
    pub injected_ms: u64,
    pub confirmed_ms: Option<u64>,
    pub healed_ms: Option<u64>,
    /// The ISRs that listed the target before a crash or shutdown.
    in_sync: Vec<IsrView>,
    /// By this time, the target had left one of these ISRs.
    left_isr_ms: Option<u64>,
    /// When a connection to the target was first closed or refused.
    pub closed_ms: Option<u64>,
    /// The target's last response before its outage, and its first one afterwards.
    pub silent_from_ms: u64,
    pub returned_ms: Option<u64>,
    /// Since when, and until when, data has been replicated across the confirmed cut without a
    /// pause.
    leak: Option<Span>,
    /// Other brokers that went down.
    pub bystanders: BTreeSet<i32>,
    /// Other brokers that were silent, for too short a time to count as down.
    pub paused: BTreeSet<i32>,
    /// The nodes that others have restarted, and when that was first noticed.
    pub restarted: BTreeMap<i32, u64>,
    /// The target has refused connections.
    pub has_exited: bool,
    pub progress: Progress,
    /// The target was seen to leave an ISR before it exited.
    has_handed_over: bool,
    /// When a periodic fault last showed its effect.
    pulse_ms: u64,
    is_refuted: bool,
}

/// The faults that are not over, and the state of the cluster.
#[derive(Debug)]
pub struct Tracker {
    pub(super) state: State,
    pub(super) faults: BTreeMap<FaultOnNode, Tracked>,
    pub refuted: Vec<plan::Event>,
    /// The brokers that have stopped responding while there was no fault.
    pub failed: Vec<String>,
    pub(super) events: Events,
    /// Why the run must end: an event has begun during a fault.
    pub(super) collision: Option<String>,
    /// The brokers that were not silent at the last sample; before the first one, all.
    up: BTreeSet<i32>,
}

impl Tracker {
    /// A tracker without samples. All times are milliseconds since the monitor started.
    pub fn new(setup: Setup) -> Tracker {
        let up = setup.topology.brokers.iter().map(|broker| broker.id).collect();
        Tracker {
            state: State::new(setup),
            faults: BTreeMap::new(),
            refuted: Vec::new(),
            failed: Vec::new(),
            events: Events::default(),
            collision: None,
            up,
        }
    }

    /// Tracks a fault; to be called before its injection. `peers`: the other side of a cut.
    pub fn injecting(&mut self, now_ms: u64, on: FaultOnNode, fault: Fault, peers: &[Peer]) {
        let state = &self.state;
        let node = on.node_id;
        let outage = self.expected_outage(now_ms, node, fault, peers);
        let id = |peer: &Peer| state.setup.topology.id(&peer.to_string());
        let mut tracked = Tracked {
            fault,
            node,
            peers: peers.iter().filter_map(id).collect(),
            outage,
            stops_replication: false,
            injected_ms: now_ms,
            confirmed_ms: None,
            healed_ms: None,
            in_sync: Vec::new(),
            left_isr_ms: None,
            closed_ms: None,
            silent_from_ms: now_ms,
            returned_ms: None,
            leak: None,
            bystanders: BTreeSet::new(),
            paused: BTreeSet::new(),
            restarted: BTreeMap::new(),
            has_exited: false,
            progress: Progress::default(),
            has_handed_over: false,
            pulse_ms: now_ms,
            is_refuted: false,
        };
        tracked.stops_replication =
            tracked.last_replication(state).is_some_and(|(_, last)| last.is_recent(now_ms));
        // The ISRs show a handover only without another fault, which may take the target out of an
        // ISR at any time.
        if tracked.awaits_exit() && !self.faults.values().any(|fault| fault.involves(node)) {
            for (&viewer, viewer_state) in &state.nodes {
                for partition in &viewer_state.partitions {
                    if partition.isr.contains(&node) {
                        tracked.in_sync.push(IsrView { viewer, partition: partition.partition });
                    }
                }
            }
        }
        self.faults.insert(on, tracked);
        self.state.peers.due_ms = None;
        if self.state.setup.has_isr && self.state.is_broker(node) {
            self.state.peers.untested.insert(node);
        }
    }

    /// The outage that has to confirm a new fault; `None`: the samples could not show one.
    fn expected_outage(
        &self,
        now_ms: u64,
        node: i32,
        fault: Fault,
        peers: &[Peer],
    ) -> Option<Outage> {
        let outage = outage_of(fault, peers)?;
        // The monitor does not connect to dedicated controllers.
        if outage == Outage::Unreachable && !self.state.is_broker(node) {
            return None;
        }
        let is_silenced =
            self.faults.values().any(|other| other.node == node && other.outage.is_some());
        if !self.state.nodes[&node].is_up(now_ms) || is_silenced {
            return None;
        }
        Some(outage)
    }

    /// Stops tracking a fault that is over.
    pub fn cleared(&mut self, on: FaultOnNode) {
        if self.faults.remove(&on).is_some_and(|tracked| tracked.has_exited) {
            self.state.pods.yield_to_operator();
        }
    }

    pub(crate) fn attention(&self, broker: i32) -> Attention {
        let attention = |tracked: &Tracked| match tracked.node == broker && tracked.awaits_exit() {
            true => Attention::Exit,
            false => Attention::Fault,
        };
        let faults = self.faults.values().filter(|tracked| tracked.involves(broker));
        faults.map(attention).max().unwrap_or(Attention::None)
    }

    /// Applies a sample, and refutes the faults that it contradicts. `span`: request to response.
    pub fn observe(&mut self, span: Span, sample: Sample) {
        if self.events.is_watch {
            // Events are also updated before the sample is applied: the first response after a
            // total outage must not hide that broker's silence.
            self.update_events(span.to_ms);
        }
        self.state.apply(span, sample);
        self.update_events(span.to_ms);
        let brokers = self.state.setup.topology.brokers.iter().map(|broker| broker.id);
        let up = brokers.filter(|id| !self.state.is_silent(*id, span.to_ms)).collect();
        let were_up = std::mem::replace(&mut self.up, up);
        if self.faults.is_empty() {
            let down = were_up.difference(&self.up).copied().collect();
            let failed = self.events.take_unexplained(down, &self.state, span.to_ms);
            self.failed.extend(failed.into_iter().map(|id| self.state.name(id).into()));
            return;
        }
        self.check_faults(span.to_ms);
    }

    /// Refutes the faults that the state contradicts, and records the other nodes that are silent.
    fn check_faults(&mut self, now_ms: u64) {
        let down: Vec<i32> = self
            .bystanders()
            .filter(|id| !self.state.nodes[id].is_up(now_ms))
            .chain(self.lost_controllers(now_ms))
            .collect();
        let down = self.events.take_unexplained(down, &self.state, now_ms);
        let is_paused = |id: &i32| {
            !self.events.involves(*id)
                && self.state.nodes[id]
                    .responses
                    .is_some_and(|responses| now_ms >= responses.last.to_ms + PAUSE_MS)
        };
        let paused: Vec<i32> = self.bystanders().filter(is_paused).collect();
        for on in self.faults.keys().copied().collect::<Vec<_>>() {
            let tracked = self.faults.get_mut(&on).expect("it was listed");
            tracked.paused.extend(&paused);
            if let Err(reason) = tracked.check(&self.state, now_ms)
                && !self.events.involves(on.node_id)
            {
                self.refute(on, reason);
            }
            down.iter().for_each(|id| self.record_bystander_down(on, *id));
        }
    }

    fn update_events(&mut self, now_ms: u64) {
        self.events.update(&self.state, now_ms, !self.faults.is_empty());
        for (node, noticed_ms) in self.events.ongoing() {
            for tracked in self.faults.values_mut() {
                tracked.restarted.entry(node).or_insert(noticed_ms);
            }
        }
        let unhealed = self.faults.iter().find(|(_, tracked)| tracked.healed_ms.is_none());
        if let Some((on, tracked)) = unhealed
            && let Some(node) = self.events.disturbed_node()
        {
            self.collision.get_or_insert_with(|| format!(
                "another program or person restarted {node} during fault {} ({}); repeat the run \
                 when the update or the drain has ended",
                on.fault_id, tracked.fault
            ));
        }
    }

    /// What the samples show of a fault. Unless its effect is missing, this confirms the fault.
    pub fn effect(&mut self, now_ms: u64, on: FaultOnNode) -> Effect {
        let Some(tracked) = self.faults.get_mut(&on) else { return Effect::Invisible };
        match tracked.evidence(&self.state, now_ms) {
            Err(why) => Effect::Missing(why),
            Ok(evidence) => {
                tracked.confirmed_ms.get_or_insert(now_ms);
                match evidence.is_empty() || !is_ever_visible(tracked.fault) {
                    true => Effect::Invisible,
                    false => Effect::Seen(evidence),
                }
            }
        }
    }

    /// Ends the time in which the effect must last. To be called before the fault is healed.
    pub fn healing(&mut self, now_ms: u64, on: FaultOnNode) {
        let Some(tracked) = self.faults.get_mut(&on) else { return };
        tracked.healed_ms = Some(now_ms);
        // A fault that has not shown on its target may have hit another broker.
        let recently_ms = now_ms.saturating_sub(COINCIDENCE_MS).max(tracked.injected_ms);
        let since_ms = tracked.confirmed_ms.unwrap_or(recently_ms);
        if now_ms >= since_ms + COINCIDENCE_MS {
            let is_silent = |id: &i32| !self.state.nodes[id].has_responded_since(since_ms);
            let silent: Vec<i32> = self.bystanders().filter(is_silent).collect();
            let silent = self.events.take_unexplained(silent, &self.state, now_ms);
            silent.into_iter().for_each(|id| self.record_bystander_down(on, id));
        }
    }

    /// The brokers that are the target of no fault.
    pub(super) fn bystanders(&self) -> impl Iterator<Item = i32> {
        let brokers = self.state.setup.topology.brokers.iter().map(|broker| broker.id);
        brokers.filter(|id| self.faults.keys().all(|on| on.node_id != *id))
    }

    /// Dedicated controllers that have become silent during a fault on a single broker. Other
    /// faults can hide the quorum.
    fn lost_controllers(&self, now_ms: u64) -> Vec<i32> {
        let state = &self.state;
        let topology = &state.setup.topology;
        let mut faults = self.faults.values();
        let (Some(fault), None) = (faults.next(), faults.next()) else { return Vec::new() };
        if topology.is_controller(state.name(fault.node)) || !fault.peers.is_empty() {
            return Vec::new();
        }
        let mut lost = Vec::new();
        for controller in &topology.controllers {
            let Some(responses) = state.nodes[&controller.id].responses else { continue };
            let silent_from_ms = responses.last.to_ms.max(fault.injected_ms);
            if !state.is_broker(controller.id) && now_ms > silent_from_ms + CONTROLLER_DOWN_MS {
                lost.push(controller.id);
            }
        }
        lost
    }

    /// Why the quorum is not known to be complete. Always `None` during a fault, because a fault
    /// can hide the quorum.
    pub fn missing_voter(&self, now_ms: u64) -> Option<String> {
        self.state.missing_voter(now_ms).filter(|_| self.faults.is_empty())
    }

    /// Why no fault may begin: others restart nodes, or a node does not respond or replicate.
    pub fn missing_node(&self, now_ms: u64) -> Option<String> {
        self.events
            .why_no_fault_may_begin(now_ms)
            .or_else(|| self.state.pods.why_no_fault_may_begin(now_ms))
            .or_else(|| self.missing_broker(now_ms))
            .or_else(|| self.missing_voter(now_ms))
            .or_else(|| self.missing_follower(now_ms))
    }

    fn missing_follower(&self, now_ms: u64) -> Option<String> {
        let has_fault = |id: &i32| self.faults.values().any(|tracked| tracked.involves(*id));
        let partitions = self.state.partitions(now_ms);
        if partitions.is_empty() && self.bystanders().next().is_some() {
            return Some("no broker describes the run's topic".into());
        }
        partitions
            .into_iter()
            .filter(|partition| !partition.replicas.iter().any(has_fault))
            .find_map(|partition| self.state.why_not_replicating(partition, now_ms))
    }

    pub(crate) fn missing_broker(&self, now_ms: u64) -> Option<String> {
        let is_missing = |id: &i32| {
            let node = &self.state.nodes[id];
            node.closed > 0
                || node.responses.is_none_or(|responses| now_ms > responses.last.to_ms + FRESH_MS)
        };
        let id = self.bystanders().find(is_missing)?;
        Some(format!("{} does not respond", self.state.name(id)))
    }

    /// Records that another node went down during a fault, as happens if brokers share a process or
    /// a host. That refutes the fault, unless all brokers may be harmed and the fault destroys
    /// nothing: the judge has to know every disk that a fault has destroyed.
    fn record_bystander_down(&mut self, on: FaultOnNode, id: i32) {
        let tracked = self.faults.get_mut(&on).expect("the fault is not over");
        tracked.bystanders.insert(id);
        if !self.state.setup.may_harm_all || tracked.fault.destroys() != Destroys::Nothing {
            let (other, target) = (self.state.name(id), self.state.name(on.node_id));
            self.refute(
                on,
                format!(
                    "{other} stopped responding, although the target was {target}; \
                     it failed by itself, was stopped by others, or the \
                     entry of {target} in [[target.node]] acts on it"
                ),
            );
        }
    }

    pub(crate) fn refute(&mut self, on: FaultOnNode, reason: String) {
        let Some(tracked) = self.faults.get_mut(&on) else { return };
        // After a collision the run ends, and no effect can be attributed to a fault.
        if self.collision.is_none() && !tracked.is_refuted {
            tracked.is_refuted = true;
            let node = self.state.name(on.node_id).to_string();
            self.refuted.push(plan::Event::Refuted { fault_id: on.fault_id, node, reason });
        }
    }
}

impl Tracked {
    pub fn involves(&self, node: i32) -> bool {
        self.node == node || self.peers.contains(&node)
    }

    /// Whether the target's process is expected to end, and nothing has shown that yet.
    fn awaits_exit(&self) -> bool {
        let has_happened =
            self.closed_ms.is_some() || self.confirmed_ms.is_some() || self.healed_ms.is_some();
        matches!(self.outage, Some(Outage::Crash | Outage::Shutdown))
            && !has_happened
            && !self.has_handed_over
    }

    /// The most recent replication across the cut.
    fn last_replication(&self, state: &State) -> Option<(Link, Activity)> {
        if !cuts_all(self.fault) {
            return None;
        }
        let both = |peer: &i32| [(self.node, *peer), (*peer, self.node)];
        let links = self.peers.iter().flat_map(both);
        let links = links.map(|(follower, leader)| Link { follower, leader });
        let active = links.filter_map(|link| Some((link, *state.links.get(&link)?)));
        active.max_by_key(|(_, activity)| activity.last.to_ms)
    }

    /// For how long an activity has not recurred since the injection, if that is long enough to say
    /// that it has stopped.
    fn quiet_ms(&self, activity: Activity, now_ms: u64) -> Option<u64> {
        let quiet_ms = now_ms.saturating_sub(activity.last.to_ms.max(self.injected_ms));
        let needed_ms = (activity.period_ms * 3 / 2).clamp(QUIET_MIN_MS, QUIET_MAX_MS);
        (quiet_ms >= needed_ms).then_some(quiet_ms)
    }

    /// What confirms the fault, or what is missing.
    fn evidence(&self, state: &State, now_ms: u64) -> Result<Vec<EvidenceItem>, String> {
        let mut evidence = Vec::new();
        if self.outage.is_some()
            && let Some(responses) = state.nodes[&self.node].responses
        {
            let observed_until_ms = state.observed_until(self.node, now_ms);
            let (result, took_ms) = if let Some(closed_ms) = self.closed_ms {
                ("closed", closed_ms.saturating_sub(self.injected_ms))
            } else if let Some(quiet_ms) = self.quiet_ms(responses, observed_until_ms) {
                ("timed_out", quiet_ms)
            } else if state.is_broker(self.node) {
                return Err("the broker still responds".into());
            } else {
                return Err("the controller still takes part in the quorum".into());
            };
            evidence.push(evidence!(
                "broker_silent",
                "the node does not respond ({result} after {took_ms} ms)",
                result = result,
                took_ms = took_ms,
            ));
        }
        if self.stops_replication
            && let Some((link, last)) = self.last_replication(state)
        {
            let Some(quiet_ms) = self.quiet_ms(last, now_ms) else {
                return Err(still_replicates(link, state));
            };
            evidence.push(evidence!(
                "replication_stopped",
                "nothing was replicated between it and {peers} for {quiet_ms} ms",
                peers = List(self.peers.iter().map(|id| state.name(*id)).collect()),
                quiet_ms = quiet_ms,
            ));
        }
        Ok(evidence)
    }

    /// Takes note of the latest sample. The error refutes the fault.
    fn check(&mut self, state: &State, now_ms: u64) -> Result<(), String> {
        if state.nodes[&self.node].closed > 0 {
            self.closed_ms.get_or_insert(now_ms);
        }
        self.has_exited |= state.nodes[&self.node].has_exited();
        self.check_outage(state)?;
        self.check_handover(state, now_ms)?;
        self.check_pulses(state, now_ms)?;
        self.check_replication(state)
    }

    /// Whether the effect has to be there without a pause now.
    fn must_last(&self) -> bool {
        self.healed_ms.is_none() && self.fault.duty_cycle().is_none()
    }

    /// Notes when the target became silent and when it returned. Fails if its outage is of another
    /// kind than expected, or ends too early.
    fn check_outage(&mut self, state: &State) -> Result<(), String> {
        let node = &state.nodes[&self.node];
        let Some(outage) = self.outage else { return Ok(()) };
        let Some(responses) = node.responses else { return Ok(()) };
        let has_closed = self.closed_ms.is_some();
        if outage == Outage::Stall && has_closed && self.confirmed_ms.is_none() {
            return Err("the broker closed its connections, so its process has ended; \
                        a stall needs SIGSTOP"
                .into());
        }
        let Some(down_ms) = self.closed_ms.or(self.confirmed_ms) else {
            self.silent_from_ms = responses.last.to_ms.max(self.injected_ms);
            return Ok(());
        };
        if self.returned_ms.is_some() || !node.has_responded_since(down_ms) {
            return Ok(());
        }
        self.returned_ms = Some(responses.last.to_ms);
        match outage {
            Outage::Crash | Outage::Shutdown if !has_closed && state.is_broker(self.node) => {
                Err("the broker never closed or refused a connection, so its process has not ended"
                    .into())
            }
            // A supervisor has restarted the process.
            Outage::Crash | Outage::Shutdown => Ok(()),
            Outage::Stall if has_closed => Ok(()),
            _ if self.must_last() => Err("the node responded before the fault was healed".into()),
            _ => Ok(()),
        }
    }

    /// Notes a handover, and fails if the fault should have been a crash. A broker that shuts down
    /// leaves its ISRs while it still responds; a crashed one leaves them later. If the exit
    /// follows within a round trip, only the time since the last response distinguishes the two.
    fn check_handover(&mut self, state: &State, now_ms: u64) -> Result<(), String> {
        let is_too_early_for_crash =
            state.setup.in_isr_after_crash_ms.is_some_and(|ms| now_ms < self.silent_from_ms + ms);
        if !self.awaits_exit() && !is_too_early_for_crash {
            return Ok(());
        }
        let node = self.node;
        for view in self.in_sync.iter().filter(|view| view.lacks(node, state)) {
            let left_ms = *self.left_isr_ms.get_or_insert(now_ms);
            self.has_handed_over |= is_too_early_for_crash
                || view.viewer == node
                || state.nodes[&node].has_responded_since(left_ms);
        }
        match self.has_handed_over && self.outage == Some(Outage::Crash) {
            true => Err(
                "the broker handed over its partitions before it exited, which is a controlled \
                 shutdown; a crash needs SIGKILL for the broker's own process"
                    .into(),
            ),
            false => Ok(()),
        }
    }

    /// Whether a shutdown may have been a crash. The handover can be too short to be seen, so this
    /// refutes nothing.
    pub fn lacks_handover(&self) -> bool {
        self.outage == Some(Outage::Shutdown) && !self.in_sync.is_empty() && !self.has_handed_over
    }

    /// A periodic fault has to interrupt the responses, or the replication, again and again. Short
    /// pulses fall between two samples.
    fn check_pulses(&mut self, state: &State, now_ms: u64) -> Result<(), String> {
        let Some(cycle) = self.fault.duty_cycle() else { return Ok(()) };
        let Some(confirmed_ms) = self.confirmed_ms else { return Ok(()) };
        let node = &state.nodes[&self.node];
        let activity = match (self.outage, node.responses, self.last_replication(state)) {
            (Some(_), Some(responses), _) => responses,
            (_, _, Some((_, replication))) => replication,
            _ => return Ok(()),
        };
        let gap_ms = activity.period_ms.max(now_ms.saturating_sub(activity.last.to_ms));
        if node.closed > 0 || gap_ms >= QUIET_MIN_MS {
            self.pulse_ms = now_ms;
        }
        let is_visible = self.outage == Some(Outage::Crash) || cycle.on.0 > QUIET_MIN_MS;
        if !is_visible || self.healed_ms.is_some() {
            return Ok(());
        }
        let calm_ms = now_ms.saturating_sub(self.pulse_ms.max(confirmed_ms));
        if calm_ms > cycle.on.0 + cycle.off.0 + PULSE_DELAY_MS {
            return Err(format!("its pulses have had no effect for {calm_ms} ms"));
        }
        Ok(())
    }

    /// Fails if data is replicated across a confirmed cut for [`REPLICATION_GRACE_MS`].
    fn check_replication(&mut self, state: &State) -> Result<(), String> {
        let Some((link, Activity { last, .. })) = self.last_replication(state) else {
            return Ok(());
        };
        if !self.must_last() || self.confirmed_ms.is_none_or(|ms| last.from_ms <= ms) {
            return Ok(());
        }
        let ongoing = self.leak.filter(|leak| last.to_ms <= leak.to_ms + QUIET_MAX_MS);
        let from_ms = ongoing.map_or(last.to_ms, |leak| leak.from_ms);
        self.leak = Some(Span { from_ms, to_ms: last.to_ms });
        match last.to_ms >= from_ms + REPLICATION_GRACE_MS {
            true => Err(still_replicates(link, state)),
            false => Ok(()),
        }
    }
}

fn still_replicates(link: Link, state: &State) -> String {
    let (follower, leader) = (state.name(link.follower), state.name(link.leader));
    format!("{follower} still replicates from {leader} across the cut")
}
