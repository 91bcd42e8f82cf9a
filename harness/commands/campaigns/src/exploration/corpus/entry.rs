//! An entry of the corpus: a plan file, of which a round takes the steps and some settings.
//!
//! Guarantees: an entry never decides which cluster is tested, how its nodes are reached, which
//! client or mirror runs, or the `[limits]`. Only local clusters get entries.

use crate::exploration::draw::within;
use model::settings::Acks;
use plan::{Needs, TargetKind};
use toml::{Table, Value};

/// Begins the name of an entry with the steps of a round that broke a promise.
pub const FAILURE: &str = "failure-";

#[derive(Clone)]
pub struct Entry {
    pub name: String,
    pub run_ms: u64,
    pub needs: Vec<Needs>,
    table: Table,
}

impl Entry {
    pub fn parse(name: &str, text: &str) -> Result<Entry, String> {
        let plan = plan::load(name, text, &[])
            .map_err(|error| {
                error.problems.first().map(|problem| problem.message.clone()).unwrap_or_default()
            })?
            .plan;
        let (run_ms, needs) = (plan.time.run.0, Vec::from_iter(plan.needs()));
        let entry =
            Entry { name: name.into(), run_ms, needs, table: text.parse().unwrap_or_default() };
        if entry.steps().is_empty() {
            return Err("it has no [[recipe]] and no [[fault]]".into());
        }
        if plan.workload.acks != Acks::All || plan.topic.unclean == Some(true) {
            return Err("its settings do not promise durability".into());
        }
        Ok(entry)
    }

    pub fn is_failure(&self) -> bool {
        self.name.starts_with(FAILURE)
    }

    pub fn steps(&self) -> Table {
        let mut steps = self.table.clone();
        steps.retain(|key, _| ["recipe", "fault"].contains(&key));
        steps
    }

    /// The keys of `[target]` for a local cluster of this kind.
    pub fn cluster(&self, kind: TargetKind) -> Table {
        let keys =
            ["nodes", "controllers", "quorum", "observers", "racks", "log_dirs", "properties"];
        let mut cluster = self.section("target", |key| keys.contains(&key));
        if let Some(Value::Table(properties)) = cluster.get_mut("properties") {
            properties
                .retain(|name, _| kind == TargetKind::Bundled || !name.starts_with("highwater."));
        }
        cluster
    }

    /// Its `[topic]`, its `[workload]`, and the settings of its mirror.
    pub fn load(&self) -> Table {
        let topic = self.section("topic", |key| key != "name");
        let workload = self.section("workload", |key| !["client", "kafka_home"].contains(&key));
        let mut load = within("topic", topic);
        load.extend(within("workload", workload));
        if self.table.contains_key("mirror") {
            let keys =
                ["workers", "naming", "exactly_once", "read_committed", "group_lag", "properties"];
            load.extend(within("mirror", self.section("mirror", |key| keys.contains(&key))));
        }
        load
    }

    fn section(&self, name: &str, keeps: impl Fn(&str) -> bool) -> Table {
        let mut section =
            self.table.get(name).and_then(Value::as_table).cloned().unwrap_or_default();
        section.retain(|key, _| keeps(key));
        section
    }
}

/// A plan with only this recipe of `steps`, at its start.
pub fn with_recipe(steps: &str, name: &str) -> Option<String> {
    let mut table: Table = steps.parse().ok()?;
    table.remove("fault");
    let recipes = table.get_mut("recipe")?.as_array_mut()?;
    recipes.retain(|recipe| recipe.get("name").and_then(Value::as_str) == Some(name));
    recipes.truncate(1);
    let recipe = recipes.first_mut()?.as_table_mut()?;
    recipe.remove("until");
    recipe.insert("from".into(), "500ms".into());
    // It is renamed, because a round that begins with it gives its own episodes the same names.
    recipe.insert("name".into(), "opening".into());
    table.get_mut("time")?.as_table_mut()?.insert("run".into(), "15s".into());
    Some(table.to_string())
}
