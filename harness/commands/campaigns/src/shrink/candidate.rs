//! A plan in which every fault and recipe is due once, and the parts that can be removed from it.
//!
//! It consists of TOML tables, so that keys which this module does not know are kept.

use plan::{Millis, Override};
use schemars::JsonSchema;
use serde::Serialize;
use std::ops::Range;
use toml::{Table, Value};

/// The shortest limit on the time without a fault: clients write and replicas catch up in it.
pub const PAUSE_MS_MIN: u64 = 2_000;
pub const DRILL: &str = "drill";
const SECTIONS: [&str; 5] = ["target", "topic", "workload", "time", "limits"];
/// Their defaults depend on the target, and the plan must mean the same on each.
const ALWAYS_PRINTED: [&str; 5] =
    ["profile", "replication_factor", "min_insync_replicas", "unclean", "run"];

#[derive(Clone, Debug, PartialEq)]
pub struct Candidate {
    pub settings: Table,
    /// By their start.
    pub entries: Vec<Entry>,
    /// The end of the original fault phase.
    pub end_ms: u64,
    /// Longer times without a fault are shortened to this.
    pub pause_ms_max: u64,
}

#[derive(Clone, Debug, PartialEq)]
pub struct Entry {
    /// `fault`, `recipe` or [`DRILL`].
    pub key: &'static str,
    /// Without its time and its steps.
    pub table: Table,
    pub steps: Vec<Table>,
    /// In the original fault phase.
    pub span_ms: Range<u64>,
}

/// What can be removed.
#[derive(Clone, Copy, Debug)]
pub enum Part {
    Entries,
    /// The `do` steps of recipes, with the steps that refer to them.
    Steps,
    Waits,
    Properties,
}

#[derive(Clone, Copy, Debug, Serialize, JsonSchema)]
pub struct Size {
    pub faults: u64,
    pub run_ms: u64,
}

impl Entry {
    fn remove_steps(&mut self, key: &str, keeps: &mut impl FnMut() -> bool) {
        let before = self.steps.len() as u64;
        self.steps.retain(|step| !step.contains_key(key) || keeps());
        let ids: Vec<Value> =
            self.steps.iter().filter_map(|step| step.get("id").cloned()).collect();
        self.steps.retain(|step| {
            ["heal", "step", "since"]
                .iter()
                .filter_map(|key| step.get(*key))
                .all(|id| ids.contains(id))
        });
        // An estimate suffices: the next entry and the end of the run wait for a recipe.
        let Range { start, end } = self.span_ms;
        self.span_ms.end = start + (end - start) * self.steps.len() as u64 / before;
    }

    fn faults(&self) -> u64 {
        let in_steps = self.steps.iter().filter(|step| step.contains_key("do")).count();
        if self.key == "recipe" { in_steps as u64 } else { 1 }
    }
}

impl Candidate {
    /// With the parts of this kind whose numbers `keeps` selects.
    pub fn with(&self, part: Part, mut keeps: impl FnMut(usize) -> bool) -> Candidate {
        let (mut next, mut numbers) = (self.clone(), 0..);
        let mut keeps = || numbers.next().is_some_and(&mut keeps);
        let recipes = next.entries.iter_mut().filter(|entry| !entry.steps.is_empty());
        match part {
            Part::Steps => recipes.for_each(|recipe| recipe.remove_steps("do", &mut keeps)),
            Part::Waits => recipes.for_each(|recipe| recipe.remove_steps("wait", &mut keeps)),
            Part::Entries => next.entries.retain(|_| keeps()),
            Part::Properties => {
                let all =
                    next.settings.iter_mut().filter_map(|(_, table)| table.get_mut("properties"));
                all.filter_map(Value::as_table_mut).for_each(|all| all.retain(|_, _| keeps()));
            }
        }
        next.entries.retain(|entry| entry.faults() > 0);
        next
    }

    pub fn count(&self, part: Part) -> usize {
        let mut count = 0;
        self.with(part, |_| {
            count += 1;
            true
        });
        count
    }

    /// With the workload `queue`, which has no groups and no transactions.
    pub fn with_plain_load(&self) -> Candidate {
        let mut next = self.clone();
        let own = ["commits", "transaction_records", "aborts", "churn", "group_protocol"];
        let workload = section(&mut next.settings, "workload");
        workload.retain(|key, _| !own.contains(&key));
        workload["name"] = "queue".into();
        next
    }

    /// The time of each entry, and the length of the fault phase. Overlaps stay as they were.
    fn times_ms(&self) -> (Vec<u64>, u64) {
        let (mut busy_until_ms, mut skipped_ms, mut times_ms) = (0, 0, Vec::new());
        for Entry { span_ms, .. } in &self.entries {
            let pause_ms = span_ms.start.saturating_sub(busy_until_ms);
            skipped_ms += pause_ms.saturating_sub(self.pause_ms_max);
            times_ms.push(span_ms.start - skipped_ms);
            busy_until_ms = busy_until_ms.max(span_ms.end);
        }
        let last_ms = self.end_ms.saturating_sub(busy_until_ms);
        let run_ms = busy_until_ms - skipped_ms + last_ms.clamp(PAUSE_MS_MIN, self.pause_ms_max);
        (times_ms, run_ms.next_multiple_of(1_000))
    }

    pub fn size(&self) -> Size {
        Size { faults: self.entries.iter().map(Entry::faults).sum(), run_ms: self.times_ms().1 }
    }

    pub fn tables(&self) -> Table {
        let ((times_ms, run_ms), mut plan) = (self.times_ms(), self.settings.clone());
        let time = |ms| Value::from(Millis(ms).to_string());
        section(&mut plan, "time").insert("run".into(), time(run_ms));
        for (entry, at_ms) in self.entries.iter().zip(times_ms) {
            let mut table = entry.table.clone();
            if !entry.steps.is_empty() {
                table.insert("step".into(), entry.steps.clone().into());
            }
            if entry.key == DRILL {
                table.insert("at".into(), time(at_ms));
                section(&mut plan, "mirror").insert(DRILL.into(), table.into());
            } else if let Value::Array(all) = plan.entry(entry.key).or_insert(Value::Array(vec![]))
            {
                table.insert("from".into(), time(at_ms));
                all.push(table.into());
            }
        }
        plan
    }

    /// The plan file, without the settings that have their defaults.
    pub fn text(&self, overrides: &[Override]) -> String {
        let meaning = |tables: &Table| {
            let text = plan::print::readable(tables);
            [&[], overrides].map(|overrides| Some(plan::load("", &text, overrides).ok()?.plan))
        };
        let mut tables = self.tables();
        let meant = meaning(&tables);
        for name in SECTIONS.into_iter().filter(|_| meant[1].is_some()) {
            let keys: Vec<String> = section(&mut tables, name).keys().cloned().collect();
            for key in keys.iter().filter(|key| !ALWAYS_PRINTED.contains(&key.as_str())) {
                let mut shorter = tables.clone();
                section(&mut shorter, name).remove(key);
                if meaning(&shorter) == meant {
                    tables = shorter;
                }
            }
        }
        tables.retain(|_, value| value.as_table().is_none_or(|table| !table.is_empty()));
        plan::print::readable(&tables)
    }
}

pub fn section<'a>(plan: &'a mut Table, name: &str) -> &'a mut Table {
    let value = plan.entry(name).or_insert(Table::new().into());
    value.as_table_mut().expect("the sections of a valid plan are tables")
}
