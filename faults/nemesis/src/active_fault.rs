//! One injected fault, from its injection until a probe sees that it is over.

use super::Targets;
use super::view::View;
use model::evidence;
use model::evidence::EvidenceItem;
use model::fault::{FaultRecord, FaultState};
use plan::fault::{DutyCycle, Fault, Resource};
use plan::target::{Action, Event, Expect, Peer, Topology};
use std::collections::BTreeSet;

/// The time between two probes of one fault.
const PROBE_EVERY_MS: u64 = 10;
/// The time between two attempts to heal.
const HEAL_AGAIN_MS: u64 = 1_000;
/// How long the controller may take to list a broker as alive after a fault that does not stop
/// nodes. After that time the broker has a problem that healing cannot solve, and the fault counts
/// as over.
const AGREE_WITHIN_MS: u64 = 20_000;
/// The maximum number of evidence items of one fault: there are up to ten for each node, and a
/// fault that follows its role has many nodes.
const EVIDENCE_MAX: usize = 100;

const NOT_ALIVE: &str = "the controller does not list the broker as alive";

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Stage {
    /// Not requested yet.
    Due,
    /// Requested; probes check whether it took effect.
    Confirming,
    /// In effect until the given time, or until it is healed explicitly.
    Holding {
        until_ms: Option<u64>,
        /// Of a periodic fault: whether it is on, and until when.
        phase: Option<Phase>,
    },
    /// Being undone; probes check whether it is over.
    Healing,
    Over,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Phase {
    duty_cycle: DutyCycle,
    on: bool,
    until_ms: u64,
}

/// What a fault needs to know about the cluster and the other faults.
pub struct ClusterState<'a> {
    pub view: &'a View,
    pub topology: &'a Topology,
    /// Nodes that the controller may not list as alive because of another fault.
    pub impaired_by_others: BTreeSet<String>,
}

/// The state of the fault on one of its targets.
#[derive(Clone, Debug)]
struct TargetState {
    node: String,
    peers: Vec<Peer>,
    /// When the injection was reported as done, or its command was last seen to run.
    done_ms: Option<u64>,
    confirmed: bool,
    /// When the pending probe was requested. There is at most one, because a slow machine may take
    /// long to respond.
    probe_asked_ms: Option<u64>,
    /// A probe that was requested after the time limit did not see the fault in effect.
    is_given_up: bool,
    /// Why the last probe did not see what it checked.
    reason: Option<String>,
    /// When healing was last requested, and whether it was carried out.
    heal_asked_ms: Option<u64>,
    heal_done: bool,
    /// The result of the last attempt to heal.
    healed: Option<Result<(), String>>,
    /// What the probe saw at the end of the fault, until the controller also lists the node as
    /// alive.
    seen_over: Option<Vec<EvidenceItem>>,
    over: bool,
}

/// An injected fault.
#[derive(Clone, Debug)]
pub struct ActiveFault {
    id: u32,
    fault: Fault,
    targets: Vec<TargetState>,
    stage: Stage,
    hold_ms: Option<u64>,
    probed_ms: Option<u64>,
    /// One of its actions was executed.
    has_answer: bool,
}

impl TargetState {
    /// Requests a probe, unless the previous one is pending.
    fn probe(&mut self, fault_id: u32, expect: Expect, now_ms: u64) -> Option<Action> {
        if self.probe_asked_ms.is_some() {
            return None;
        }
        self.probe_asked_ms = Some(now_ms);
        Some(Action::Probe { fault_id, node: self.node.clone(), expect })
    }
}

impl ActiveFault {
    pub fn new(id: u32, fault: Fault, targets: Targets, hold_ms: Option<u64>) -> ActiveFault {
        let target = |(node, peers): (String, BTreeSet<Peer>)| TargetState {
            node,
            peers: peers.into_iter().collect(),
            done_ms: None,
            confirmed: false,
            probe_asked_ms: None,
            is_given_up: false,
            reason: None,
            heal_asked_ms: None,
            heal_done: false,
            healed: None,
            seen_over: None,
            over: false,
        };
        let targets = targets.into_iter().map(target).collect();
        ActiveFault {
            id,
            fault,
            targets,
            stage: Stage::Due,
            hold_ms,
            probed_ms: None,
            has_answer: false,
        }
    }

    pub fn fault(&self) -> Fault {
        self.fault
    }

    pub fn resource(&self) -> Resource {
        self.fault.resource()
    }

    pub fn nodes(&self) -> impl Iterator<Item = &str> {
        self.targets.iter().map(|target| target.node.as_str())
    }

    /// Nodes that the controller may not list as alive because of this fault: its targets, and the
    /// peers of its cuts.
    pub fn impaired_nodes(&self) -> BTreeSet<String> {
        // A removed voter can still be a broker that is alive.
        let holds = self.is_active() && self.resource() != Resource::Quorum;
        let targets = self.targets.iter().filter(|target| holds && target.seen_over.is_none());
        let mut held = BTreeSet::new();
        for target in targets.filter(|target| !target.over) {
            held.insert(target.node.clone());
            held.extend(target.peers.iter().filter_map(|peer| match peer {
                Peer::Node(name) => Some(name.clone()),
                Peer::Clients => None,
            }));
        }
        held
    }

    /// Of a replacement: the lost broker, the spare, and whether the lost broker was already
    /// killed.
    pub fn replaces(&self) -> Option<(&str, &str, bool)> {
        if self.fault != Fault::ReplaceBroker {
            return None;
        }
        let target = self.targets.first()?;
        match target.peers.first()? {
            Peer::Node(spare) => Some((&target.node, spare, target.done_ms.is_some())),
            Peer::Clients => None,
        }
    }

    /// Whether its nodes may still be damaged.
    pub fn is_active(&self) -> bool {
        self.stage != Stage::Over
    }

    /// Whether everything was undone, but nodes that the fault may have stopped have not returned
    /// although they were restarted.
    pub fn awaits_nodes(&self) -> bool {
        let mut missing = self.targets.iter().filter(|target| !target.over);
        self.is_active()
            && self.resource().can_stop_nodes()
            && missing.all(|target| target.healed == Some(Ok(())))
    }

    /// Whether probes have yet to see it in effect.
    pub fn awaits_confirmation(&self) -> bool {
        matches!(self.stage, Stage::Due | Stage::Confirming)
    }

    /// Whether it is confirmed and not being healed.
    pub fn is_held(&self) -> bool {
        matches!(self.stage, Stage::Holding { .. })
    }

    /// Whether it is a hold that waits for its request or response.
    pub fn is_armed(&self) -> bool {
        self.fault.is_hold()
            && self.stage == Stage::Confirming
            && self.targets.iter().all(|target| target.done_ms.is_some())
    }

    /// Until when it is held, if that is known.
    pub fn held_until_ms(&self) -> Option<u64> {
        match self.stage {
            Stage::Holding { until_ms, .. } => until_ms,
            _ => None,
        }
    }

    /// Holds a confirmed fault at least until this time.
    pub fn extend(&mut self, least_ms: u64) {
        if let Stage::Holding { until_ms: Some(until_ms), .. } = &mut self.stage {
            *until_ms = least_ms.max(*until_ms);
        }
    }

    /// Whether healing has begun.
    pub fn is_healed(&self) -> bool {
        matches!(self.stage, Stage::Healing | Stage::Over)
    }

    /// Ends it if none of its actions was executed, and returns whether it did.
    pub fn withdraw(&mut self) -> bool {
        let is_possible = self.is_active() && !self.has_answer;
        if is_possible {
            self.stage = Stage::Over;
        }
        is_possible
    }

    /// Begins to heal it in any state.
    pub fn heal(&mut self, now_ms: u64) {
        match self.stage {
            // Nothing was requested yet.
            Stage::Due => self.stage = Stage::Over,
            Stage::Confirming | Stage::Holding { .. } => self.stage = Stage::Healing,
            Stage::Healing | Stage::Over => return,
        }
        self.probed_ms = Some(now_ms);
        for target in &mut self.targets {
            target.reason = None;
        }
    }

    /// For each node on which no probe has seen the end of the fault: the reason.
    pub fn not_cleared(&self) -> impl Iterator<Item = EvidenceItem> {
        self.targets.iter().filter(|target| !target.over).flat_map(|target| {
            let reason = match (&target.seen_over, &target.reason) {
                (Some(_), _) => NOT_ALIVE,
                (None, Some(reason)) => reason,
                (None, None) => "no probe has answered",
            };
            let mut items =
                vec![evidence!("not_cleared", "not seen to end: {reason}", reason = reason)];
            if let Some(Err(error)) = &target.healed {
                let error = error.as_str();
                items.push(evidence!("heal_failed", "healing failed: {error}", error = error));
            }
            items.into_iter().map(|item| item.on(&target.node))
        })
    }

    /// Handles the response to one of its actions.
    pub fn on_answer(&mut self, now_ms: u64, node: &str, event: &Event, record: &mut FaultRecord) {
        self.has_answer = true;
        let healing = self.stage == Stage::Healing;
        let Some(target) = self.targets.iter_mut().find(|target| target.node == node) else {
            return;
        };
        let probe_asked_ms = match event {
            Event::Done { .. } | Event::Failed { .. } | Event::Refuted { .. } => None,
            _ => target.probe_asked_ms.take(),
        };
        match event {
            Event::Done { .. } if healing => {
                (target.heal_done, target.healed) = (true, Some(Ok(())))
            }
            Event::Done { .. } => {
                target.done_ms.get_or_insert(now_ms);
            }
            // Healing is repeated, so only the result of the last attempt counts.
            Event::Failed { error, .. } if healing => target.healed = Some(Err(error.clone())),
            Event::Failed { error, .. } => {
                let item = evidence!(
                    "injection_failed",
                    "injection failed: {error}",
                    error = error.as_str()
                );
                add_evidence(record, [item.on(node)]);
                if self.is_held() {
                    // A periodic fault could not be switched on or off.
                    self.heal(now_ms);
                } else if self.stage != Stage::Over {
                    self.not_confirmed(now_ms, record);
                }
            }
            Event::Confirmed { evidence, .. }
                if self.stage == Stage::Confirming && !target.confirmed =>
            {
                target.confirmed = true;
                add_evidence(record, evidence.iter().map(|item| item.clone().on(node)));
            }
            // A slow command must not use up the time in which the cluster shows its effect.
            Event::Probing { .. } if self.stage == Stage::Confirming && target.reason.is_none() => {
                target.done_ms = Some(now_ms);
            }
            // The machine may have been stalled since the injection, so only a probe that was
            // requested after the time limit counts.
            Event::NotConfirmed { reason, .. } => {
                target.reason = Some(reason.clone());
                let within_ms = self.fault.confirm_ms();
                // In a recipe, any later step may cause the message that a hold waits for.
                let has_limit = !self.fault.is_hold() || self.hold_ms.is_some();
                let times = target.done_ms.zip(probe_asked_ms).filter(|_| has_limit);
                target.is_given_up =
                    times.is_some_and(|(done, requested)| requested >= done + within_ms);
            }
            Event::NothingToActOn { reason, .. } if self.stage == Stage::Confirming => {
                let reason = reason.as_str();
                let item =
                    evidence!("nothing_to_act_on", "nothing to act on: {reason}", reason = reason);
                record.evidence.push(item.on(node));
                self.not_confirmed(now_ms, record);
            }
            Event::Refuted { reason, .. } => {
                let reason = reason.as_str();
                let item = evidence!("refuted", "unexpected effect: {reason}", reason = reason);
                record.evidence.push(item.on(node));
                self.not_confirmed(now_ms, record);
            }
            Event::Cleared { evidence, .. } if healing => target.seen_over = Some(evidence.clone()),
            Event::NotCleared { reason, .. } if healing => {
                (target.seen_over, target.reason) = (None, Some(reason.clone()));
            }
            _ => {}
        }
    }

    fn not_confirmed(&mut self, now_ms: u64, record: &mut FaultRecord) {
        record.state = FaultState::NotConfirmed;
        self.heal(now_ms);
    }

    /// Requests the next actions. Returns whether the record changed.
    pub fn drive(
        &mut self,
        now_ms: u64,
        around: &ClusterState<'_>,
        record: &mut FaultRecord,
        actions: &mut Vec<Action>,
    ) -> bool {
        match self.stage {
            Stage::Due => {
                for target in &self.targets {
                    let (fault_id, node, fault) = (self.id, target.node.clone(), self.fault);
                    actions.push(Action::Inject {
                        fault_id,
                        node,
                        fault,
                        peers: target.peers.clone(),
                    });
                }
                self.stage = Stage::Confirming;
                false
            }
            Stage::Confirming => self.confirm(now_ms, record, actions),
            Stage::Holding { until_ms, phase } => {
                if until_ms.is_some_and(|until_ms| now_ms >= until_ms) {
                    self.heal(now_ms);
                    return self.undo(now_ms, around, record, actions);
                }
                let phase = phase.map(|phase| self.pulse(now_ms, phase, actions));
                self.stage = Stage::Holding { until_ms, phase };
                false
            }
            Stage::Healing => self.undo(now_ms, around, record, actions),
            Stage::Over => false,
        }
    }

    /// Switches a periodic fault on or off when it is time.
    fn pulse(&self, now_ms: u64, phase: Phase, actions: &mut Vec<Action>) -> Phase {
        if now_ms < phase.until_ms {
            return phase;
        }
        let on = !phase.on;
        for target in &self.targets {
            actions.push(Action::Pulse { fault_id: self.id, node: target.node.clone(), on });
        }
        let period = if on { phase.duty_cycle.on } else { phase.duty_cycle.off };
        Phase { on, until_ms: now_ms + period.0, ..phase }
    }

    fn confirm(
        &mut self,
        now_ms: u64,
        record: &mut FaultRecord,
        actions: &mut Vec<Action>,
    ) -> bool {
        if self.targets.iter().all(|target| target.confirmed) {
            record.state = FaultState::Confirmed;
            // Of a fault that follows its role, the time of the first leg.
            record.confirmed_ms.get_or_insert(now_ms);
            let until_ms = self.hold_ms.map(|hold| now_ms + hold);
            let phase = self.fault.duty_cycle().map(|duty_cycle| Phase {
                duty_cycle,
                on: true,
                until_ms: now_ms + duty_cycle.on.0,
            });
            self.stage = Stage::Holding { until_ms, phase };
            return true;
        }
        if let Some(target) = self.targets.iter().find(|target| target.is_given_up) {
            let within_ms = self.fault.confirm_ms();
            let item = evidence!(
                "not_confirmed",
                "not seen in effect within {within_ms} ms: {reason}",
                within_ms = within_ms,
                reason = target.reason.clone().unwrap_or_default(),
            );
            record.evidence.push(item.on(&target.node));
            self.not_confirmed(now_ms, record);
            return true;
        }
        if self.probe_is_due(now_ms) {
            for target in self
                .targets
                .iter_mut()
                .filter(|target| !target.confirmed && target.done_ms.is_some())
            {
                actions.extend(target.probe(self.id, Expect::InEffect, now_ms));
            }
        }
        false
    }

    fn undo(
        &mut self,
        now_ms: u64,
        around: &ClusterState<'_>,
        record: &mut FaultRecord,
        actions: &mut Vec<Action>,
    ) -> bool {
        let mut changed = false;
        if record.healed_ms.is_none() {
            record.healed_ms = Some(now_ms);
            changed = true;
        }
        let fault_id = self.id;
        let waited_ms = now_ms - record.healed_ms.unwrap_or(now_ms);
        let patient = self.fault.resource().can_stop_nodes() || waited_ms < AGREE_WITHIN_MS;
        let probe_now = self.probe_is_due(now_ms);
        for target in self.targets.iter_mut().filter(|target| !target.over) {
            let asked_long_ago =
                target.heal_asked_ms.is_none_or(|asked_ms| now_ms >= asked_ms + HEAL_AGAIN_MS);
            if !target.heal_done && asked_long_ago {
                target.heal_asked_ms = Some(now_ms);
                actions.push(Action::Heal { fault_id, node: target.node.clone() });
                continue;
            }
            let agrees = cluster_agrees(&target.node, around);
            if let Some(mut seen) = target.seen_over.take_if(|_| agrees || !patient) {
                if !agrees {
                    seen.push(evidence!("broker_not_alive", "{NOT_ALIVE}"));
                }
                add_evidence(record, seen.into_iter().map(|item| item.on(&target.node)));
                target.over = true;
                changed = true;
                continue;
            }
            if target.heal_done && target.seen_over.is_none() && asked_long_ago {
                // Healing had no effect: a node that exited while it started is started again.
                target.heal_done = false;
            } else if target.heal_done && probe_now {
                actions.extend(target.probe(fault_id, Expect::Over, now_ms));
            }
        }
        if self.targets.iter().all(|target| target.over) {
            self.end(now_ms, record);
            changed = true;
        }
        changed
    }

    /// Every probe has seen the end of the fault. A fault that was healed before it was confirmed
    /// is recorded as not confirmed.
    fn end(&mut self, now_ms: u64, record: &mut FaultRecord) {
        self.stage = Stage::Over;
        record.cleared_ms = Some(now_ms);
        if record.state == FaultState::NotConfirmed {
            return;
        }
        if self.replaces().is_some_and(|(_, _, begun)| begun) {
            // A replacement takes effect when it ends, which may be while everything is being
            // healed.
            record.confirmed_ms.get_or_insert(now_ms);
        }
        record.state = match record.confirmed_ms {
            Some(_) => FaultState::Cleared,
            None => {
                record.evidence.push(evidence!(
                    "healed_before_confirmed",
                    "healed before any probe saw it in effect"
                ));
                FaultState::NotConfirmed
            }
        };
    }

    fn probe_is_due(&mut self, now_ms: u64) -> bool {
        let due = self.probed_ms.is_none_or(|probed_ms| now_ms >= probed_ms + PROBE_EVERY_MS);
        if due {
            self.probed_ms = Some(now_ms);
        }
        due
    }
}

/// Whether the controller lists the broker as alive. If this was never observed, or another fault
/// may prevent it, the probe alone decides.
fn cluster_agrees(node: &str, around: &ClusterState<'_>) -> bool {
    let broker = around.topology.brokers.iter().find(|member| member.name == node);
    around.impaired_by_others.contains(node)
        || broker.is_none_or(|member| around.view.is_alive(member.id) != Some(false))
}

/// Adds what probes saw, up to [`EVIDENCE_MAX`] items. Evidence of a failure to confirm or to heal
/// is added without this limit.
pub(super) fn add_evidence(
    record: &mut FaultRecord,
    items: impl IntoIterator<Item = EvidenceItem>,
) {
    let room = EVIDENCE_MAX.saturating_sub(record.evidence.len());
    record.evidence.extend(items.into_iter().take(room));
}
