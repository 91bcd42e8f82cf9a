//! Carries a recipe out, step by step.

use super::view::View;
use super::{Nemesis, ROLE_WAIT_MS, Targets};
use model::evidence;
use model::fault::FaultState;
use model::random::Random;
use plan::Pick;
use plan::fault::Resource;
use plan::recipe::{Change, Damage, OnTimeout, Recipe, Step, Wait};
use plan::target::Action;
use std::collections::{BTreeMap, BTreeSet};

/// How long a tentative step waits until it is possible, and then for its confirmation.
const TENTATIVE_MS: u64 = 2_000;
/// The parameter that marks its record.
const TENTATIVE: &str = "tentative";

/// The state of a running recipe.
#[derive(Clone, Debug)]
pub struct RecipeRun {
    pub recipe: Recipe,
    /// Further steps may be added.
    pub is_open: bool,
    pub partition: u32,
    /// The partition's leader when the recipe began.
    pub first_leader: Option<i32>,
    /// Its other replicas at that time, in their order.
    pub first_followers: Vec<i32>,
    /// The random number for the role `coordinator`, the same in all steps.
    pub draw: u64,
    /// Nodes that earlier steps stalled, slowed or cut off.
    pub starved: BTreeSet<String>,
    step: usize,
    /// When the current step began.
    pub since_ms: u64,
    /// The fault of each `do` step, by step id.
    faults: BTreeMap<String, u32>,
    /// Whether the current `do` step has injected its fault.
    begun: bool,
    next_fault: u32,
    /// For each step, the number of acknowledged sends to the partition when the step was confirmed
    /// or healed.
    marks: BTreeMap<String, u64>,
    /// For each step, the cluster when the step was injected or healed.
    views: BTreeMap<String, View>,
    stream: Random,
    /// The duration of the current time wait, drawn when it begins.
    wait_ms: Option<u64>,
    /// No further steps; only healing is left.
    stopped: bool,
}

/// The result of working on a step.
enum Progress {
    Next,
    Stay,
    GiveUp(String),
}

/// Why a step cannot be injected now.
pub enum Refusal {
    NoTarget(String),
    Forbidden(String),
}

impl RecipeRun {
    pub fn new(
        recipe: Recipe,
        first_fault: u32,
        partition: u32,
        view: &View,
        draw: u64,
        now_ms: u64,
    ) -> RecipeRun {
        RecipeRun {
            recipe,
            partition,
            is_open: false,
            first_leader: view.leader(partition),
            first_followers: view.followers(partition),
            draw,
            starved: BTreeSet::new(),
            step: 0,
            since_ms: now_ms,
            faults: BTreeMap::new(),
            begun: false,
            next_fault: first_fault,
            marks: BTreeMap::new(),
            views: BTreeMap::new(),
            stream: Random::for_faults(draw, "recipe"),
            wait_ms: None,
            stopped: false,
        }
    }

    pub fn awaits_steps(&self) -> bool {
        self.is_open && !self.stopped && self.step == self.recipe.steps.len()
    }

    /// Ends the steps. The nemesis heals the faults.
    pub fn stop(&mut self) {
        self.stopped = true;
    }
}

impl Nemesis {
    pub(super) fn drive_recipe(&mut self, now_ms: u64, actions: &mut Vec<Action>) {
        // Taken out of `self`, because its steps need the whole nemesis.
        let Some(mut run) = self.recipe.take() else { return };
        while !run.stopped && !run.awaits_steps() {
            let Some(step) = run.recipe.steps.get(run.step).cloned() else {
                run.stop();
                break;
            };
            match self.step(now_ms, &mut run, &step) {
                Progress::Stay => break,
                Progress::Next => {
                    run.step += 1;
                    run.since_ms = now_ms;
                    run.begun = false;
                    run.wait_ms = None;
                }
                Progress::GiveUp(why) => {
                    self.give_up(&mut run, &why);
                }
            }
            self.drive_faults(now_ms, actions);
        }
        if run.stopped {
            for id in run.faults.values() {
                if let Some(active) = self.active_faults.get_mut(id) {
                    active.heal(now_ms);
                }
            }
            self.drive_faults(now_ms, actions);
            let damaging = |id: &u32| self.active_faults.get(id).is_some_and(|d| d.is_active());
            if !run.faults.values().any(damaging) {
                // The next item may start after the recovery wait.
                self.quiet_since_ms = now_ms;
                return;
            }
        }
        self.recipe = Some(run);
    }

    fn step(&mut self, now_ms: u64, run: &mut RecipeRun, step: &Step) -> Progress {
        match step {
            Step::Do { id, .. } => self.do_step(now_ms, run, step, id),
            Step::Heal { step } => {
                if let Some(active) =
                    run.faults.get(step).and_then(|id| self.active_faults.get_mut(id))
                {
                    active.heal(now_ms);
                    run.marks.insert(step.clone(), self.acked_on(run.partition));
                    run.views.insert(step.clone(), self.view.clone());
                }
                Progress::Next
            }
            Step::Wait { until, timeout, otherwise } => {
                let timeout_ms = match until {
                    Wait::Time(time) => {
                        let stream = &mut run.stream;
                        *run.wait_ms
                            .get_or_insert_with(|| stream.between(time.least.0, time.most.0))
                    }
                    _ => timeout.0,
                };
                let late = now_ms >= run.since_ms + timeout_ms;
                match (self.is_reached(run, until), late, until, otherwise) {
                    (true, _, Wait::Held { step }, _) => {
                        run.marks.insert(step.clone(), self.acked_on(run.partition));
                        Progress::Next
                    }
                    (true, _, _, _) => Progress::Next,
                    (false, false, _, _) => Progress::Stay,
                    (false, true, Wait::Time(_), _) | (false, true, _, OnTimeout::GoOn) => {
                        Progress::Next
                    }
                    (false, true, until, OnTimeout::GiveUp) => Progress::GiveUp(format!(
                        "timed out after {timeout} waiting for {}",
                        describe(until)
                    )),
                }
            }
        }
    }

    fn do_step(
        &mut self,
        now_ms: u64,
        run: &mut RecipeRun,
        step: &Step,
        step_id: &str,
    ) -> Progress {
        let Step::Do { fault, on, .. } = step else { return Progress::Next };
        let fault = *fault;
        let (id, waited_ms) = (run.next_fault, now_ms - run.since_ms);
        if run.begun {
            let fault_id = run.faults[step_id];
            // On an external cluster, no fault follows one on a node that is not confirmed.
            let may_pass = run.recipe.tentative && self.recovery_ms.is_none();
            let is_late = waited_ms >= TENTATIVE_MS && fault.resource() != Resource::Process;
            return match self.active_faults.get(&fault_id) {
                Some(active) if active.is_held() || active.is_armed() => {
                    run.marks.insert(step_id.to_string(), self.acked_on(run.partition));
                    Progress::Next
                }
                Some(active) if may_pass && (is_late || active.is_healed()) => Progress::Next,
                Some(active) if active.is_healed() && self.is_tentative_on_topic(fault_id) => {
                    Progress::Next
                }
                Some(active) if active.is_healed() => {
                    Progress::GiveUp(format!("step `{step_id}` was not confirmed"))
                }
                _ => Progress::Stay,
            };
        }
        let targets = match self.admit_step(run, step) {
            Ok(targets) => targets,
            Err(_) if run.recipe.tentative && waited_ms < TENTATIVE_MS => return Progress::Stay,
            Err(Refusal::NoTarget(why) | Refusal::Forbidden(why)) if run.recipe.tentative => {
                return self.skip(run, step_id, &why);
            }
            Err(_) if self.are_others_degraded() && Some(waited_ms) < self.recovery_ms => {
                return Progress::Stay;
            }
            Err(Refusal::NoTarget(_)) if waited_ms < ROLE_WAIT_MS => return Progress::Stay,
            Err(Refusal::NoTarget(why) | Refusal::Forbidden(why)) => return Progress::GiveUp(why),
        };
        if fault.holds_back() {
            run.starved.extend(targets.keys().cloned());
        }
        let draw = run.stream.next();
        run.faults.insert(step_id.to_string(), id);
        run.views.insert(step_id.to_string(), self.view.clone());
        run.next_fault += 1;
        (run.begun, run.since_ms) = (true, now_ms);
        self.note_tentative(id, run);
        self.note_coordinated(id, on, draw, Some(run));
        self.inject(now_ms, id, fault, targets, None);
        Progress::Stay
    }

    /// The targets of a `do` step, if the limits and the cluster's owner allow it now.
    pub(super) fn admit_step(&self, run: &RecipeRun, step: &Step) -> Result<Targets, Refusal> {
        let Step::Do { id, fault, on, pick, peers, of } = step else { return Ok(Targets::new()) };
        let (fault, draw) = (*fault, run.stream.clone().next());
        let no_target = |why: &str| Refusal::NoTarget(format!("step `{id}`: {why}"));
        if let Some(why) = &self.obstacle {
            return Err(no_target(why));
        }
        let found = self.targets(fault, on, *pick, peers.as_ref(), run.partition, draw, Some(run));
        let mut targets = found.map_err(|why| no_target(&why))?;
        let logs = Vec::from_iter(of.iter().map(|number| format!("{}-{number}", self.topic)));
        targets.retain(|log, _| logs.is_empty() || logs.contains(log));
        if targets.is_empty() {
            return Err(no_target("it applies to none of its partitions"));
        }
        let is_allowed = match run.recipe.damage {
            Damage::Limited => self.within_limits(fault, &targets),
            Damage::Any => self.has_consent(fault, &targets),
        };
        Err(Refusal::Forbidden(if let Some(node) = self.conflicting_target(fault, &targets) {
            format!("step `{id}`: {node} has a conflicting fault")
        } else if !is_allowed {
            format!("step `{id}` would damage more nodes than the limits allow")
        } else if let Some(why) = self.harm_to_others(fault, &targets) {
            format!("step `{id}`: {why}")
        } else if self.are_others_degraded() {
            format!("step `{id}`: other topics have not recovered")
        } else {
            return Ok(targets);
        }))
    }

    /// Passes over a step of a tentative recipe.
    fn skip(&mut self, run: &mut RecipeRun, step_id: &str, why: &str) -> Progress {
        self.note_tentative(run.next_fault, run);
        self.not_injected(run.next_fault, why);
        run.faults.insert(step_id.to_string(), run.next_fault);
        run.next_fault += 1;
        Progress::Next
    }

    /// Tentative faults on the topic that their recipe has passed, as long as nodes are down or cut
    /// off. Each of their probes could block the injector for several request timeouts.
    pub(super) fn deferred_probes(&self, now_ms: u64) -> Vec<u32> {
        let impairs =
            |resource: Resource| resource.can_stop_nodes() || resource == Resource::Network;
        let may_defer = !self.healing && self.recovery_ms.is_none();
        if !may_defer || !self.ongoing().any(|active| impairs(active.resource())) {
            return Vec::new();
        }
        let on_topic = self.active_faults.iter().filter(|(id, _)| self.is_tentative_on_topic(**id));
        let passed = on_topic.filter(|(id, active)| {
            let record = &self.records[*id];
            match active.is_healed() {
                true => record.healed_ms.is_some(),
                false => record.asked_ms.is_some_and(|asked_ms| now_ms > asked_ms + TENTATIVE_MS),
            }
        });
        passed.map(|(id, _)| *id).collect()
    }

    /// Such a step may find nothing to change. Unlike a command, it cannot have hit a wrong node.
    pub(super) fn is_tentative_on_topic(&self, id: u32) -> bool {
        self.records[&id].parameters.contains_key(TENTATIVE)
            && self
                .active_faults
                .get(&id)
                .is_some_and(|active| active.resource() == Resource::Topic)
    }

    /// For the judge. A step whose turn never came does not get this parameter.
    fn note_tentative(&mut self, id: u32, run: &RecipeRun) {
        if let Some(record) = self.records.get_mut(&id).filter(|_| run.recipe.tentative) {
            record.parameters.insert(TENTATIVE.to_string(), "true".to_string());
        }
    }

    fn is_reached(&self, run: &RecipeRun, until: &Wait) -> bool {
        let nodes_of = |step: &String| -> Vec<&str> {
            let active = run.faults.get(step).and_then(|id| self.active_faults.get(id));
            active.map(|active| active.nodes().collect()).unwrap_or_default()
        };
        let is_undamaged =
            |id| self.topology.name(id).is_some_and(|name| !self.damaged_by(run).contains(name));
        match until {
            Wait::Time(_) => false,
            Wait::Leader => self.view.leader(run.partition).is_some_and(is_undamaged),
            Wait::Leaders => self.view.with_paired().all(|state| is_undamaged(state.leader)),
            Wait::Isr(roles) => {
                let mut wanted = BTreeSet::new();
                for role in roles {
                    match self.resolve_ids(role, Pick::Any, run.partition, 0, Some(run)) {
                        Ok(ids) => wanted.extend(ids),
                        Err(_) => return false,
                    }
                }
                self.view
                    .holds_for(run.partition, |state| wanted == state.isr.iter().copied().collect())
            }
            Wait::IsrFull => self.view.isr_full(),
            Wait::Acked { count, since } => {
                let mark = run.marks.get(since).copied().unwrap_or(0);
                self.acked_on(run.partition).saturating_sub(mark) >= *count
            }
            Wait::Fenced { step } | Wait::Unfenced { step } => {
                let is_alive = matches!(until, Wait::Unfenced { .. });
                let is_so = |name: &str| {
                    let id = self.topology.id(name);
                    id.is_some_and(|id| self.view.is_alive(id) == Some(is_alive))
                };
                nodes_of(step).into_iter().all(is_so)
            }
            Wait::IsrWithout { step } => self.view.holds_for(run.partition, |state| {
                let in_sync =
                    |name: &str| self.topology.id(name).is_some_and(|id| state.isr.contains(&id));
                !nodes_of(step).into_iter().any(in_sync)
            }),
            Wait::Cleared { step } => {
                let active = run.faults.get(step).and_then(|id| self.active_faults.get(id));
                active.is_none_or(|active| !active.is_active())
            }
            Wait::Held { step } => {
                let record = run.faults.get(step).and_then(|id| self.records.get(id));
                record.is_some_and(|record| record.confirmed_ms.is_some())
            }
            Wait::Changed { what, since } => {
                let earlier = run.views.get(since);
                earlier.is_some_and(|earlier| self.view.has_changed(*what, run.partition, earlier))
            }
        }
    }

    /// Nodes with a fault of the recipe that is not being healed. A hold affects one connection,
    /// and does not keep a node from leading.
    pub(super) fn damaged_by(&self, run: &RecipeRun) -> BTreeSet<&str> {
        let active_faults = run.faults.values().filter_map(|id| self.active_faults.get(id));
        active_faults
            .filter(|active| !active.is_healed() && !active.fault().is_hold())
            .flat_map(|active| active.nodes())
            .collect()
    }

    fn acked_on(&self, partition: u32) -> u64 {
        self.acked.get(partition as usize).copied().unwrap_or(0)
    }

    /// Ends a recipe early. Its remaining faults are recorded as not injected.
    fn give_up(&mut self, run: &mut RecipeRun, why: &str) {
        run.stop();
        let last = run.next_fault + remaining(run);
        for id in run.next_fault..last {
            if self.records.get(&id).is_some_and(|record| record.state == FaultState::Planned) {
                self.not_injected(id, &format!("the recipe was abandoned: {why}"));
            }
        }
        for id in run.faults.values() {
            if let Some(record) = self.records.get_mut(id) {
                let text = evidence!(
                    "recipe_abandoned",
                    "the recipe was abandoned: {reason}",
                    reason = why
                );
                record.evidence.push(text);
                self.changed.insert(*id);
            }
        }
    }
}

/// The number of `do` steps that were not started.
fn remaining(run: &RecipeRun) -> u32 {
    run.recipe.fault_count() - run.faults.len() as u32
}

fn describe(wait: &Wait) -> String {
    match wait {
        Wait::Time(time) => format!("{time}"),
        Wait::Leader => "a leader without a fault of this recipe".to_string(),
        Wait::Leaders => "leaders without a fault of this recipe".to_string(),
        Wait::Isr(roles) => {
            let roles: Vec<String> = roles.iter().map(plan::role_name).collect();
            format!("an ISR of [{}]", roles.join(", "))
        }
        Wait::IsrFull => "every replica to be in sync".to_string(),
        Wait::Acked { count, .. } => format!("{count} acknowledged sends"),
        Wait::Fenced { step } => format!("the controller to fence the nodes of step `{step}`"),
        Wait::IsrWithout { step } => format!("an ISR without the nodes of step `{step}`"),
        Wait::Cleared { step } => format!("the fault of step `{step}` to end"),
        Wait::Held { step } => format!("step `{step}` to catch a message"),
        Wait::Unfenced { step } => format!("the controller to unfence the nodes of step `{step}`"),
        Wait::Changed { what: Change::Leader, .. } => "another leader".to_string(),
        Wait::Changed { what: Change::Isr, .. } => "a change of the ISR".to_string(),
        Wait::Changed { what: Change::Controller, .. } => "another quorum leader".to_string(),
    }
}
