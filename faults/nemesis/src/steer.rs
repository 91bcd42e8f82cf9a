//! Recipes that are not in the schedule, and get their steps while they run.
//!
//! Their steps pass the same limits and the same consent as those of any other recipe.

use super::planned::step_record;
use super::{Nemesis, RecipeRun};
use plan::fault::Fault;
use plan::recipe::{Recipe, Step};
use plan::schedule::{Item, ItemKind};
use std::collections::BTreeSet;

/// A fault that is not over.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct OngoingFault {
    pub fault: Fault,
    /// The id of its step, if it is part of a recipe.
    pub step: Option<String>,
    pub nodes: BTreeSet<i32>,
    pub partitions: BTreeSet<u32>,
    /// It is confirmed, and not being healed.
    pub is_in_effect: bool,
    /// Healing has begun.
    pub is_healed: bool,
}

impl Nemesis {
    /// Whether the schedule is finished, the fault phase is not, and the cluster has recovered.
    pub fn can_open_recipe(&self) -> bool {
        let is_fault_phase = self.begun_ms.is_some() && !self.healing;
        is_fault_phase && self.is_finished() && self.view.isr_full() && self.others_have_recovered
    }

    /// Begins a recipe without steps, which lasts until [`Nemesis::add_steps`] gives it the last.
    pub fn open_recipe(&mut self, now_ms: u64, recipe: Recipe, partition: u32, draw: u64) {
        assert!(self.can_open_recipe() && recipe.steps.is_empty());
        let run = RecipeRun::new(recipe, self.next_id(), partition, &self.view, draw, now_ms);
        self.recipe.insert(run).is_open = true;
    }

    /// Whether an open recipe has completed its steps.
    pub fn awaits_steps(&self) -> bool {
        self.recipe.as_ref().is_some_and(RecipeRun::awaits_steps)
    }

    /// The steps begin with the next event.
    pub fn add_steps(&mut self, now_ms: u64, steps: Vec<Step>, are_last: bool) {
        let first_fault = self.next_id();
        let Some(run) = self.recipe.as_mut().filter(|run| run.awaits_steps()) else { return };
        let (partition, draw, kind) = (run.partition, run.draw, ItemKind::Nothing);
        let item = Item { at_ms: now_ms, first_fault, partition, draw, mix: None, kind };
        let faults = steps.iter().filter(|step| matches!(step, Step::Do { .. }));
        for (id, step) in (first_fault..).zip(faults) {
            let Some(mut record) = step_record(&item, &self.topic, id, &run.recipe, step) else {
                continue;
            };
            record.partition = Some(format!("{}-{partition}", self.topic));
            self.records.insert(id, record);
        }
        run.recipe.steps.extend(steps);
        (run.is_open, run.since_ms) = (!are_last, now_ms);
    }

    /// The target nodes of this step as the next one of the running recipe; `None` if it could not
    /// be injected now.
    pub fn admissible(&self, step: &Step) -> Option<BTreeSet<i32>> {
        let targets = self.admit_step(self.recipe.as_ref()?, step).ok()?;
        Some(targets.keys().filter_map(|name| self.topology.id(name)).collect())
    }

    /// All faults that have begun and are not over, in the order of their ids.
    pub fn ongoing_faults(&self) -> Vec<OngoingFault> {
        let number = |log: &str| log.strip_prefix(&self.topic)?.strip_prefix('-')?.parse().ok();
        let ongoing = self.active_faults.iter().filter(|(_, active)| active.is_active());
        ongoing
            .map(|(id, active)| OngoingFault {
                fault: active.fault(),
                step: self.records[id].parameters.get("step").cloned(),
                nodes: active.nodes().filter_map(|name| self.topology.id(name)).collect(),
                partitions: active.nodes().filter_map(number).collect(),
                is_in_effect: active.is_held(),
                is_healed: active.is_healed(),
            })
            .collect()
    }

    fn next_id(&self) -> u32 {
        self.records.last_key_value().map_or(1, |(id, _)| id + 1)
    }
}
