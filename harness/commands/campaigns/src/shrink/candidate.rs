//! A candidate is a plan that the search tries, in which every fault and recipe is due once. This
//! file removes parts from a candidate, shortens its pauses, and prints it as a plan file.
//!
//! A candidate consists of TOML tables, so that keys which this module does not know are kept.

use plan::{Millis, Override, Plan};
use schemars::JsonSchema;
use serde::Serialize;
use std::ops::Range;
use toml::{Table, Value};

/// No pause is shortened to less than this: clients write and replicas catch up in it.
pub const PAUSE_MS_MIN: u64 = 2_000;
/// The key of the failover drill in a plan's `[mirror]`.
pub const DRILL: &str = "drill";
/// The keys by which a step of a recipe refers to the `id` of another step.
const REFERENCE_KEYS: [&str; 3] = ["heal", "step", "since"];
/// The sections of a plan file from which settings with default values are left out.
const SECTIONS: [&str; 5] = ["target", "topic", "workload", "time", "limits"];
/// These settings are never left out: their defaults depend on the target, and the plan must mean
/// the same on every target.
const ALWAYS_PRINTED: [&str; 5] =
    ["profile", "replication_factor", "min_insync_replicas", "unclean", "run"];

#[derive(Clone, Debug, PartialEq)]
pub struct Candidate {
    /// The tables of the plan, without its entries.
    pub settings: Table,
    /// The entries, sorted by their start.
    pub entries: Vec<Entry>,
    /// The length of the original run's fault phase.
    pub end_ms: u64,
    /// A pause is a time in which no entry is in effect. Longer pauses are shortened to this.
    pub pause_ms_max: u64,
}

/// One fault, one recipe, or the drill.
#[derive(Clone, Debug, PartialEq)]
pub struct Entry {
    /// Its key in a plan file: `fault`, `recipe` or [`DRILL`].
    pub key: &'static str,
    /// Its settings. [`Candidate::tables`] adds the start time and the steps.
    pub table: Table,
    /// The steps of a recipe. Other entries have none.
    pub steps: Vec<Table>,
    /// When it was in effect in the original run, counted from the start of the fault phase.
    pub span_ms: Range<u64>,
}

/// A kind of part that can be removed from a candidate.
#[derive(Clone, Copy, Debug)]
pub enum Part {
    Entries,
    /// The `do` steps of recipes, with the steps that refer to them.
    Steps,
    /// The `wait` steps of recipes.
    Waits,
    /// The Kafka properties of the brokers, the topic, the clients and the mirror.
    Properties,
}

/// The times of a candidate after its pauses are shortened.
struct Timing {
    /// The start of each entry.
    starts_ms: Vec<u64>,
    /// The length of the fault phase, rounded up to a whole second.
    run_ms: u64,
}

#[derive(Clone, Copy, Debug, Serialize, JsonSchema)]
pub struct Size {
    pub faults: u64,
    pub run_ms: u64,
}

impl Entry {
    /// Asks `keeps_next` about each step of this `kind` (`do` or `wait`), and removes those that it
    /// rejects. Steps that refer to a removed one are removed too.
    fn retain_steps(&mut self, kind: &str, keeps_next: &mut impl FnMut() -> bool) {
        let steps_before = self.steps.len() as u64;
        self.steps.retain(|step| !step.contains_key(kind) || keeps_next());
        let kept_ids: Vec<Value> =
            self.steps.iter().filter_map(|step| step.get("id").cloned()).collect();
        self.steps.retain(|step| {
            let mut referenced_ids = REFERENCE_KEYS.iter().filter_map(|key| step.get(*key));
            referenced_ids.all(|id| kept_ids.contains(id))
        });
        // The span shrinks in proportion to the steps. That estimate suffices, because the next
        // entry and the end of the run wait for a recipe.
        let Range { start, end } = self.span_ms;
        self.span_ms.end = start + (end - start) * self.steps.len() as u64 / steps_before;
    }

    fn fault_count(&self) -> u64 {
        let do_steps = self.steps.iter().filter(|step| step.contains_key("do")).count();
        if self.key == "recipe" { do_steps as u64 } else { 1 }
    }
}

impl Candidate {
    /// A copy in which the parts of one kind are filtered. They are numbered from 0 across the
    /// whole candidate, and `keeps` is called once with each number.
    pub fn filtered(&self, part: Part, mut keeps: impl FnMut(usize) -> bool) -> Candidate {
        let mut copy = self.clone();
        let mut numbers = 0..;
        let mut keeps_next = || numbers.next().is_some_and(&mut keeps);
        let recipes = copy.entries.iter_mut().filter(|entry| !entry.steps.is_empty());
        match part {
            Part::Steps => recipes.for_each(|recipe| recipe.retain_steps("do", &mut keeps_next)),
            Part::Waits => recipes.for_each(|recipe| recipe.retain_steps("wait", &mut keeps_next)),
            Part::Entries => copy.entries.retain(|_| keeps_next()),
            Part::Properties => {
                for (_, table) in copy.settings.iter_mut() {
                    if let Some(Value::Table(properties)) = table.get_mut("properties") {
                        properties.retain(|_, _| keeps_next());
                    }
                }
            }
        }
        // A recipe may have lost all of its faults.
        copy.entries.retain(|entry| entry.fault_count() > 0);
        copy
    }

    /// The number of parts of this kind, which is how often [`Candidate::filtered`] calls `keeps`.
    pub fn count(&self, part: Part) -> usize {
        let mut count = 0;
        self.filtered(part, |_| {
            count += 1;
            true
        });
        count
    }

    /// A copy with the workload `queue`, which has no groups and no transactions.
    pub fn with_plain_load(&self) -> Candidate {
        let mut copy = self.clone();
        let unused_keys = ["commits", "transaction_records", "aborts", "churn", "group_protocol"];
        let workload = section(&mut copy.settings, "workload");
        workload.retain(|key, _| !unused_keys.contains(&key));
        workload["name"] = "queue".into();
        copy
    }

    /// Moves the entries earlier, so that no pause exceeds `pause_ms_max`. Entries that overlapped
    /// still do.
    fn timing(&self) -> Timing {
        let mut starts_ms = Vec::new();
        // The latest end of an entry so far, in the original run.
        let mut busy_until_ms = 0;
        // The total time that was cut from the pauses so far.
        let mut cut_ms = 0;
        for Entry { span_ms, .. } in &self.entries {
            let pause_ms = span_ms.start.saturating_sub(busy_until_ms);
            cut_ms += pause_ms.saturating_sub(self.pause_ms_max);
            starts_ms.push(span_ms.start - cut_ms);
            busy_until_ms = busy_until_ms.max(span_ms.end);
        }
        let last_pause_ms =
            self.end_ms.saturating_sub(busy_until_ms).clamp(PAUSE_MS_MIN, self.pause_ms_max);
        let run_ms = busy_until_ms - cut_ms + last_pause_ms;
        Timing { starts_ms, run_ms: run_ms.next_multiple_of(1_000) }
    }

    pub fn size(&self) -> Size {
        let faults = self.entries.iter().map(Entry::fault_count).sum();
        Size { faults, run_ms: self.timing().run_ms }
    }

    /// The complete plan: the settings, and each entry with its start time and its steps.
    pub fn tables(&self) -> Table {
        let Timing { starts_ms, run_ms } = self.timing();
        let time = |ms| Value::from(Millis(ms).to_string());
        let mut plan = self.settings.clone();
        section(&mut plan, "time").insert("run".into(), time(run_ms));
        for (entry, start_ms) in self.entries.iter().zip(starts_ms) {
            let mut table = entry.table.clone();
            if !entry.steps.is_empty() {
                table.insert("step".into(), entry.steps.clone().into());
            }
            if entry.key == DRILL {
                table.insert("at".into(), time(start_ms));
                section(&mut plan, "mirror").insert(DRILL.into(), table.into());
            } else {
                table.insert("from".into(), time(start_ms));
                append(&mut plan, entry.key, table);
            }
        }
        plan
    }

    /// The plan file, without the settings that have their defaults.
    pub fn text(&self, overrides: &[Override]) -> String {
        let mut tables = self.tables();
        remove_defaults(&mut tables, overrides);
        let is_empty_section = |value: &Value| value.as_table().is_some_and(Table::is_empty);
        tables.retain(|_, value| !is_empty_section(value));
        plan::print::readable(&tables)
    }
}

/// Removes each setting without which the tables still load as the same plan, both with and without
/// the overrides. Removes nothing if the plan is invalid with the overrides.
fn remove_defaults(tables: &mut Table, overrides: &[Override]) {
    let (plain, overridden) = (load(tables, &[]), load(tables, overrides));
    if overridden.is_none() {
        return;
    }
    for name in SECTIONS {
        let keys: Vec<String> = section(tables, name).keys().cloned().collect();
        for key in keys.iter().filter(|key| !ALWAYS_PRINTED.contains(&key.as_str())) {
            let mut shorter = tables.clone();
            section(&mut shorter, name).remove(key);
            if load(&shorter, &[]) == plain && load(&shorter, overrides) == overridden {
                *tables = shorter;
            }
        }
    }
}

/// The plan that these tables describe. `None`: it is invalid.
fn load(tables: &Table, overrides: &[Override]) -> Option<Plan> {
    let loaded = plan::load("", &plan::print::readable(tables), overrides).ok()?;
    Some(loaded.plan)
}

/// Adds a table to the plan's `[[key]]`.
fn append(plan: &mut Table, key: &str, table: Table) {
    if let Value::Array(tables) = plan.entry(key).or_insert(Value::Array(vec![])) {
        tables.push(table.into());
    }
}

/// The plan's `[name]`, which is created if it is missing.
pub fn section<'a>(plan: &'a mut Table, name: &str) -> &'a mut Table {
    let value = plan.entry(name).or_insert(Table::new().into());
    value.as_table_mut().expect("the sections of a valid plan are tables")
}
