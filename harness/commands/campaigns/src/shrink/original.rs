//! The faults that a run injected as a candidate, and the parts of it that the evidence suggests.

use super::candidate::{Candidate, DRILL, Entry, PAUSE_MS_MIN, Part, section};
use crate::failure::Failure;
use anyhow::{Context, Result, anyhow};
use console::Refused;
use explorer::STEPS_FILE;
use model::cluster::{Observation, PartitionState};
use model::fault::{FaultRecord, Role};
use model::history::Phase;
use plan::schedule::{Item, ItemKind, needs_partition};
use plan::{ClusterName, DurationRange, Override, Peers, Pick, Plan, PlannedFault, Schedule};
use reports::facts::{Facts, ON_B};
use std::collections::BTreeMap;
use store::RunDir;
use store::run_record::RunRecord;
use toml::{Table, Value};

/// Enough for the timeouts of sessions, and for segments to roll.
const LONG_PAUSE_MS: u64 = 60_000;

pub struct Original {
    pub whole: Candidate,
    /// When the failure happened, in the fault phase.
    pub at_ms: u64,
}

/// What happened on one cluster. Times are milliseconds since the run began.
pub struct Records<'a> {
    pub begun_ms: u64,
    pub faults: &'a [FaultRecord],
    /// Of the failure's partition, oldest first.
    pub states: Vec<&'a PartitionState>,
    pub brokers: &'a BTreeMap<String, i32>,
}

impl Original {
    pub fn read(
        run: &RunDir,
        facts: &Facts,
        failure: &Failure,
        overrides: &[Override],
    ) -> Result<Original> {
        let record: RunRecord = run.read_json("run.json")?;
        if record.site == Some(store::run_record::Site::B) {
            let why = "this is cluster B of a run with a mirror; name the directory above it";
            return Err(Refused::usage(why).into());
        }
        let is_round = run.file(STEPS_FILE).is_file();
        let plan = stored_plan(run, if is_round { STEPS_FILE } else { "plan.resolved.toml" })?;
        let phase = |wanted| {
            facts.series.phases.iter().find(|begun| begun.0 == wanted).map(|begun| begun.1)
        };
        let ended_ms = phase(Phase::Heal).unwrap_or(facts.verdict.duration_ms);
        let begun_ms = phase(Phase::Faults).unwrap_or(ended_ms);
        let mut entries = Vec::from_iter(drill(&plan));
        for (cluster, own) in plan.clusters() {
            let (faults, states) = match cluster {
                ClusterName::A => (Some(&facts.verdict.faults), states(facts, failure, own)),
                ClusterName::B => (facts.cluster_b().map(|b| &b.verdict.faults), Vec::new()),
                ClusterName::Mirror => {
                    (facts.mirror.as_ref().map(|mirror| &mirror.faults), Vec::new())
                }
            };
            let faults = faults.map(Vec::as_slice).unwrap_or_default();
            let records = Records { begun_ms, faults, states, brokers: &record.brokers };
            entries.extend(records.entries(cluster, own, record.seed));
        }
        entries.sort_by_key(|entry| entry.span_ms.start);
        let mut settings = settings(&plan, record.run, overrides)?;
        settings
            .insert("about".into(), format!("Does this fail with {}?", failure.signature).into());
        let end_ms = ended_ms.saturating_sub(begun_ms);
        Ok(Original {
            whole: Candidate { settings, entries, end_ms, pause_ms_max: u64::MAX },
            at_ms: failure.at_ms.map_or(end_ms, |at_ms| at_ms.saturating_sub(begun_ms)),
        })
    }

    /// The 1, 2, 4, … entries nearest to the failure, and the whole run.
    pub fn starts(&self) -> Vec<Candidate> {
        let entries = &self.whole.entries;
        let mut nearest = Vec::from_iter(0..entries.len());
        // The time of a failure is an estimate, so a later fault is only less likely its cause.
        nearest.sort_by_key(|at| {
            let span_ms = &entries[*at].span_ms;
            self.at_ms.saturating_sub(span_ms.end) + 4 * span_ms.start.saturating_sub(self.at_ms)
        });
        let mut starts = Vec::new();
        for power in 0..=entries.len().next_power_of_two().ilog2() {
            let kept = &nearest[..entries.len().min(1 << power)];
            let near = self.whole.with(Part::Entries, |at| kept.contains(&at));
            let paused = |pause_ms_max| Candidate { pause_ms_max, ..near.clone() };
            starts.extend([PAUSE_MS_MIN, LONG_PAUSE_MS].map(paused));
        }
        starts.push(self.whole.clone());
        starts.dedup_by_key(|start| start.tables());
        starts
    }
}

fn stored_plan(run: &RunDir, name: &str) -> Result<Plan> {
    let file = run.file(name).display().to_string();
    let text = std::fs::read_to_string(&file).with_context(|| format!("cannot read {file}"))?;
    let invalid = |error| anyhow!("this version cannot run the plan; repeat the run\n{error}");
    Ok(plan::load(&file, &text, &[]).map_err(invalid)?.plan)
}

/// Empty unless roles can refer to the failure's partition.
fn states<'a>(facts: &'a Facts, failure: &Failure, plan: &Plan) -> Vec<&'a PartitionState> {
    let is_failed_partition = |state: &PartitionState| {
        failure.partition == Some((state.topic.clone(), state.partition as i32))
            && !failure.signature.promise.starts_with(ON_B)
            && state.topic == plan.topic.name
            && state.partition < plan.topic.partitions
    };
    let states = facts.observations.iter().filter_map(|observation| match observation {
        Observation::Partition(state) if is_failed_partition(state) => Some(state),
        _ => None,
    });
    states.collect()
}

/// The plan without its faults, and without the access to external clusters.
pub fn settings(plan: &Plan, run_id: u64, overrides: &[Override]) -> Result<Table> {
    let mut settings = table_of(plan);
    settings.retain(|key, _| !["fault", "recipe", "mix"].contains(&key));
    let name = format!("{:.90}-shrunk", plan.name.trim_end_matches("-shrunk"));
    settings.insert("name".into(), name.into());
    let run_prefix = targets::external::group_of(&plan.target.prefix, run_id) + "-";
    let topic = plan.topic.name.trim_start_matches(&run_prefix);
    section(&mut settings, "topic").insert("name".into(), topic.into());
    let is_a_unnamed = forget_cluster(&mut settings, "target", overrides);
    let mut is_b_unnamed = false;
    if let Some(Value::Table(mirror)) = settings.get_mut("mirror") {
        mirror.remove(DRILL);
        is_b_unnamed = forget_cluster(mirror, "mirror.target", overrides);
    }
    let options = if is_a_unnamed {
        "--cluster FILE or --bootstrap HOST:PORT, or use local brokers with --kafka VERSION"
    } else if is_b_unnamed {
        "--cluster-b FILE or --bootstrap-b HOST:PORT"
    } else {
        return Ok(settings);
    };
    Err(Refused::usage(format!(
        "the run was on an external cluster, and its consent does not apply to further runs; name \
         the cluster again with {options}"
    ))
    .into())
}

/// Leaves only the size of an external cluster. Returns whether no override replaces it.
fn forget_cluster(parent: &mut Table, path: &str, overrides: &[Override]) -> bool {
    let target = section(parent, "target");
    if target["kind"].as_str() != Some("external") {
        return false;
    }
    target.retain(|key, _| ["nodes", "controllers", "profile"].contains(&key));
    let keys = [format!("[{path}]"), format!("{path}.kind")];
    !overrides.iter().any(|given| keys.contains(&given.key))
}

fn drill(plan: &Plan) -> Option<Entry> {
    let drill = plan.mirror.as_ref()?.drill?;
    let span_ms = drill.at.0..drill.at.0 + drill.detection.0 + drill.hold.0;
    Some(Entry { key: DRILL, table: table_of(&drill), steps: Vec::new(), span_ms })
}

impl Records<'_> {
    /// The items of the schedule that injected a fault, at the times at which they did.
    pub fn entries(&self, cluster: ClusterName, plan: &Plan, seed: u64) -> Vec<Entry> {
        let (schedule, whole) = (Schedule::new(plan, cluster.seed(seed)), table_of(plan));
        // In the order of `Schedule::recipes`.
        let in_mixes = tables(&whole, "mix").flat_map(|mix| tables(mix, "recipe"));
        let recipes: Vec<&Table> = tables(&whole, "recipe").chain(in_mixes).collect();
        let entry = |item: &Item| {
            let injected = self.injected_by(item, &schedule);
            let first = injected.first()?;
            let end_ms = injected
                .iter()
                .map(|fault| fault.cleared_ms.or(fault.healed_ms).max(fault.asked_ms));
            let [start_ms, end_ms] =
                [first.asked_ms?, end_ms.max()??].map(|ms| ms.saturating_sub(self.begun_ms));
            let (key, mut table) = match item.kind {
                ItemKind::Recipe(at) => ("recipe", on_its_partition(recipes[at], first, plan)),
                _ => ("fault", self.fault(item, first)?),
            };
            let steps = tables(&table, "step").cloned().map(without_defaults).collect();
            let replaced = ["step", "about", "every", "until", "count", "jitter", "weight"];
            table.retain(|key, _| !replaced.contains(&key));
            table.insert("cluster".into(), cluster.as_str().into());
            Some(Entry { key, table: without_defaults(table), steps, span_ms: start_ms..end_ms })
        };
        schedule.items.iter().filter_map(entry).collect()
    }

    fn injected_by(&self, item: &Item, schedule: &Schedule) -> Vec<&FaultRecord> {
        let ids = item.first_fault..item.first_fault + item.kind.fault_count(&schedule.recipes);
        self.faults
            .iter()
            .filter(|fault| ids.contains(&fault.id) && fault.asked_ms.is_some())
            .collect()
    }

    /// With the choices of the run, which would otherwise be drawn again in each trial.
    fn fault(&self, item: &Item, record: &FaultRecord) -> Option<Table> {
        let ItemKind::Fault { fault, on, pick, peers, hold_ms, follow, failover } =
            item.kind.clone()
        else {
            return None;
        };
        let has_role_as_peer = matches!(&peers, Some(Peers::Role(role)) if needs_partition(role));
        let (on, pick, partition) = match self.role_in_failure(record) {
            Some(in_failure) if !follow && !failover && !has_role_as_peer => in_failure,
            _ => (on, pick, item.partition),
        };
        let partition = (has_role_as_peer || needs_partition(&on)).then_some(partition);
        let hold = DurationRange::exactly(hold_ms);
        Some(table_of(&PlannedFault {
            fault,
            on,
            peers,
            pick,
            partition,
            hold,
            follow,
            failover,
            trigger: (),
        }))
    }

    /// The role that a random target had in the failure's partition. Unlike the node's name, it
    /// keeps its meaning without the earlier faults, which have moved the leaders.
    fn role_in_failure(&self, fault: &FaultRecord) -> Option<(Role, Pick, u32)> {
        let (Role::Leader | Role::Follower | Role::One, [node]) = (&fault.role, &fault.nodes[..])
        else {
            return None;
        };
        let id = self.brokers.get(node)?;
        let state = self.states.iter().rfind(|state| Some(state.at_ms) <= fault.asked_ms)?;
        let follows = |id: &&i32| state.isr.contains(id) && ![-1, **id].contains(&state.leader);
        let mut followers = state.replicas.iter().filter(follows);
        let (role, pick) = match (followers.next(), followers.next_back()) {
            _ if state.leader == *id => (Role::Leader, Pick::Any),
            (Some(next), _) if next == id => (Role::Follower, Pick::Next),
            (_, Some(last)) if last == id => (Role::Follower, Pick::Last),
            _ => return None,
        };
        Some((role, pick, state.partition))
    }
}

fn on_its_partition(recipe: &Table, first: &FaultRecord, plan: &Plan) -> Table {
    let mut recipe = recipe.clone();
    let number = first.partition.as_ref().and_then(|log| log.rsplit('-').next()?.parse().ok());
    if let Some(number) = number.filter(|number: &u32| *number < plan.topic.partitions)
        && recipe["partition"].as_str() == Some("any")
    {
        recipe["partition"] = number.into();
    }
    recipe
}

fn without_defaults(mut table: Table) -> Table {
    const DEFAULTS: [(&str, &str); 7] = [
        ("cluster", "A"),
        ("pick", "any"),
        ("damage", "limited"),
        ("timeout", "10s"),
        ("otherwise", "give-up"),
        ("how", "drop"),
        ("connections", "all"),
    ];
    table.retain(|key, value| value.as_str().is_none_or(|text| !DEFAULTS.contains(&(key, text))));
    table
}

fn tables<'a>(parent: &'a Table, key: &str) -> impl Iterator<Item = &'a Table> + use<'a> {
    parent.get(key).and_then(Value::as_array).into_iter().flatten().filter_map(Value::as_table)
}

fn table_of(part: &impl serde::Serialize) -> Table {
    Table::try_from(part).expect("the parts of a plan are tables")
}
