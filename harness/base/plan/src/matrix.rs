//! The types for the cells of a comparison, and what a comparison needs to know about a plan, such
//! as whether two cells can share a run.
//!
//! An axis is a setting in `[matrix]` with a list of values. A cell is the plan for one combination
//! of these values. `parse::cells` creates and validates the cells.

use crate::plan::{Client, Consumers, Plan, PlannedRecipe};
use crate::problem::{PlanError, Problem};
use model::fault::Role;
use std::collections::BTreeSet;

/// The axis whose values are the columns of a comparison.
pub const RECIPE_AXIS: &str = "recipe";

/// One combination of settings.
#[derive(Clone, Debug, PartialEq)]
pub struct Cell {
    /// Axes and their values as text, in the order of the axes.
    pub settings: Vec<(String, String)>,
    /// The plan of this cell, without the matrix.
    pub plan: Plan,
}

/// A combination of settings that cannot run, on this cluster or on any.
#[derive(Clone, Debug, PartialEq)]
pub struct ImpossibleCell {
    pub settings: Vec<(String, String)>,
    pub problems: Vec<Problem>,
}

/// The settings of a cell in one line: `acks=1 min_insync_replicas=2 recipe=…`.
pub fn label(settings: &[(String, String)]) -> String {
    let words = settings.iter().map(|(axis, value)| format!("{axis}={value}"));
    words.collect::<Vec<_>>().join(" ")
}

impl Cell {
    /// Its settings in one line: `acks=1 min_insync_replicas=2`.
    pub fn label(&self) -> String {
        label(&self.settings)
    }
}

impl ImpossibleCell {
    /// What is missing and what to do, in a line for each problem. Of problems with the same
    /// remedy, only the first is listed.
    pub fn why(&self) -> String {
        let mut problems = self.problems.clone();
        let mut helps = BTreeSet::new();
        problems.retain(|problem| problem.help.is_none() || helps.insert(problem.help.clone()));
        let lines = problems.into_iter().map(|Problem { message, help, .. }| match help {
            Some(help) => format!("{message}; {help}"),
            None => message,
        });
        lines.collect::<Vec<_>>().join("\n")
    }
}

impl Plan {
    /// Whether both plans can run at the same time on one cluster, on topics of their own, under
    /// the same faults.
    ///
    /// They may differ in settings of the topic and the producers, except those that affect other
    /// topics: the load, and `flush`, because a file system may write other files with the one that
    /// is synced.
    pub fn can_pair_with(&self, other: &Plan) -> bool {
        let flushes_alike = ["flush.messages", "flush.ms"]
            .iter()
            .all(|name| self.topic.properties.get(*name) == other.topic.properties.get(*name));
        // A coordinator serves the groups and transactional ids of only some of the plans.
        let has_selective_faults = self.uses_role(&Role::Coordinator)
            || self.faults().any(|fault| !fault.name().properties().hits_all_topics);
        let fills_machine = self.workload.rate.per_second.is_none()
            || self.workload.name.consumers() == Consumers::Streams;
        let runs_alone = self.mirror.is_some() || self.program.is_some() || fills_machine;
        if !flushes_alike || has_selective_faults || runs_alone {
            return false;
        }
        self.differs_only_in_pairable_settings(other)
    }

    /// Overwrites the settings that may differ in a copy of `other`, and compares the rest.
    fn differs_only_in_pairable_settings(&self, other: &Plan) -> bool {
        let mut copy = other.clone();
        copy.name.clone_from(&self.name);
        copy.application.clone_from(&self.application);
        copy.topic.min_insync_replicas = self.topic.min_insync_replicas;
        copy.topic.unclean = self.topic.unclean;
        copy.topic.properties.clone_from(&self.topic.properties);
        copy.workload.client.clone_from(&self.workload.client);
        copy.workload.acks = self.workload.acks;
        copy.workload.idempotence = self.workload.idempotence;
        copy.workload.retries = self.workload.retries;
        copy.workload.in_flight = self.workload.in_flight;
        copy.workload.commits = self.workload.commits;
        copy.workload.properties.clone_from(&self.workload.properties);
        *self == copy
    }

    /// The plan's client, and those of its matrix.
    pub fn clients(&self) -> BTreeSet<Client> {
        let axes = ["client", "workload.client"];
        let values = axes.into_iter().filter_map(|axis| self.matrix.get(axis)).flatten();
        let clients = values.filter_map(|value| value.clone().try_into().ok());
        clients.chain([self.workload.client.clone()]).collect()
    }

    /// The plan without faults, recipes, mixes and spare brokers, and its mirror without a drill.
    pub fn without_faults(&self) -> Plan {
        let mut plan =
            Plan { faults: Vec::new(), recipes: Vec::new(), mixes: Vec::new(), ..self.clone() };
        plan.target.spares = 0;
        if let Some(mirror) = &mut plan.mirror {
            mirror.drill = None;
            *mirror.b = mirror.b.without_faults();
            *mirror.of_workers = mirror.of_workers.without_faults();
        }
        plan
    }

    /// The plan's recipe, if it has no other fault.
    pub fn only_recipe(&self) -> Option<&PlannedRecipe> {
        let [recipe] = self.recipes.as_slice() else { return None };
        (self.faults.is_empty() && self.mixes.is_empty()).then_some(recipe)
    }
}

impl From<ImpossibleCell> for PlanError {
    fn from(ImpossibleCell { settings, mut problems }: ImpossibleCell) -> PlanError {
        for problem in &mut problems {
            problem.message = format!("in the cell {}: {}", label(&settings), problem.message);
        }
        PlanError { problems }
    }
}

#[cfg(test)]
mod tests {
    use crate::{Loaded, PlanError};

    const KILL: &str = r#"name = "kill", on = "leader""#;

    fn load(fault: &str, axes: &str) -> Result<Loaded, PlanError> {
        crate::load(
            "p",
            &format!("schema = 1\nname = \"p\"\nfault = [{{ {fault} }}]\n[matrix]\n{axes}\n"),
            &[],
        )
    }

    #[test]
    fn only_cells_that_get_the_same_faults_and_do_not_affect_each_other_are_paired() {
        for (fault, axis, expected) in [
            (KILL, r#"acks = ["1", "all"]"#, true),
            (KILL, "min_insync = [1, 2]", true),
            (KILL, r#"client = ["librdkafka", "java"]"#, true),
            (KILL, "unclean = [true, false]", true),
            (KILL, "replication_factor = [2, 3]", false),
            (KILL, r#"flush = ["none", "every-batch"]"#, false),
            (KILL, r#"rate = ["10/s", "20/s"]"#, false),
            (KILL, "controllers = [1, 3]", false),
            (r#"name = "transfer-leadership""#, "min_insync = [1, 2]", false),
            (r#"name = "kill-producer""#, "min_insync = [1, 2]", false),
        ] {
            let cells = load(fault, axis).expect("a valid plan").cells;
            assert_eq!(cells[0].plan.can_pair_with(&cells[1].plan), expected, "{fault}, {axis}");
        }
    }

    #[test]
    fn an_exclusion_has_to_match_some_cells_and_not_all() {
        let cells = |exclusion: &str| {
            let axes = format!("acks = ['1', 'all']\nmin_insync = [1, 2]\nexclude = [{exclusion}]");
            load(KILL, &axes).ok().map(|loaded| loaded.cells.len())
        };
        assert_eq!(cells("{ acks = '1', min_insync = 2 }"), Some(3));
        assert_eq!(cells("{ acks = '1' }"), Some(2));
        assert_eq!(["{ aks = '1' }", "{ acks = '0' }", "{}", "1"].map(cells), [None; 4]);
    }

    #[test]
    fn an_impossible_cell_leaves_the_others_and_a_misspelt_one_does_not() {
        let loaded = load(KILL, "min_insync = [2]\nreplication_factor = [1, 3, 4]")
            .expect("one cell can run");
        assert_eq!(loaded.cells.len(), 1);
        assert!(loaded.impossible[0].why().contains("above the replication factor 1"));
        assert!(loaded.impossible[1].why().contains("4 replicas need 4 brokers"));
        assert!(load(KILL, r#"acks = ["1", "al"]"#).is_err());
        assert!(load(KILL, "replication_factor = [4, 5]").is_err());
    }
}
