//! Turns a stored run into the candidates with which the search starts.
//!
//! The run's plan gives the settings. Its schedule is drawn again from the run's seed, and each
//! item that injected a fault becomes one entry, at the time that the fault records show.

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
use std::ops::Range;
use store::RunDir;
use store::run_record::RunRecord;
use toml::{Table, Value};

/// A pause of this length is enough for sessions to time out, and for segments to roll.
const LONG_PAUSE_MS: u64 = 60_000;
/// A fault after the failure counts as this many times further away than one before it. It is not
/// ruled out, because the time of a failure is an estimate.
const LATER_FAULT_FACTOR: u64 = 4;
/// The name of the run's plan is cut to this length before it gets the suffix `-shrunk`.
const NAME_CHARS_MAX: usize = 90;
const NO_LEADER: i32 = -1;

/// The run that is shrunk.
pub struct Original {
    /// The candidate with all faults of the run, at their original times.
    pub whole: Candidate,
    /// When the failure happened, counted from the start of the fault phase.
    pub failure_ms: u64,
}

/// What a run has recorded about one cluster. Times are milliseconds since the run began.
pub struct Records<'a> {
    pub fault_phase_start_ms: u64,
    pub faults: &'a [FaultRecord],
    /// The observed states of the failure's partition, oldest first.
    pub states: Vec<&'a PartitionState>,
    /// The broker ids by node name.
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
        let plan = stored_plan(run)?;
        let Range { start: fault_phase_start_ms, end: fault_phase_end_ms } = fault_phase_ms(facts);
        let mut entries = Vec::from_iter(drill_entry(&plan));
        for (cluster, cluster_plan) in plan.clusters() {
            let faults = faults_on(cluster, facts);
            let states = match cluster {
                ClusterName::A => failed_partition_states(facts, failure, cluster_plan),
                ClusterName::B | ClusterName::Mirror => Vec::new(),
            };
            let records =
                Records { fault_phase_start_ms, faults, states, brokers: &record.brokers };
            entries.extend(records.entries(cluster, cluster_plan, record.seed));
        }
        entries.sort_by_key(|entry| entry.span_ms.start);

        let mut settings = settings(&plan, record.run, overrides)?;
        let about = format!("Does this fail with {}?", failure.signature);
        settings.insert("about".into(), about.into());
        let end_ms = fault_phase_end_ms.saturating_sub(fault_phase_start_ms);
        Ok(Original {
            whole: Candidate { settings, entries, end_ms, pause_ms_max: u64::MAX },
            failure_ms: failure.at_ms.map_or(end_ms, |ms| ms.saturating_sub(fault_phase_start_ms)),
        })
    }

    /// The candidates with which the search starts: those with the 1, 2, 4, … entries nearest to
    /// the failure, each with short and with long pauses, and then the whole run.
    pub fn starts(&self) -> Vec<Candidate> {
        let entries = &self.whole.entries;
        let mut nearest_first = Vec::from_iter(0..entries.len());
        nearest_first.sort_by_key(|at| self.distance_to_failure_ms(&entries[*at]));
        let mut starts = Vec::new();
        let doublings = entries.len().next_power_of_two().ilog2();
        for power in 0..=doublings {
            let kept = &nearest_first[..entries.len().min(1 << power)];
            let near = self.whole.filtered(Part::Entries, |at| kept.contains(&at));
            for pause_ms_max in [PAUSE_MS_MIN, LONG_PAUSE_MS] {
                starts.push(Candidate { pause_ms_max, ..near.clone() });
            }
        }
        starts.push(self.whole.clone());
        starts.dedup_by_key(|start| start.tables());
        starts
    }

    /// The weighted time between an entry and the failure; 0 if the entry was in effect then.
    fn distance_to_failure_ms(&self, entry: &Entry) -> u64 {
        let before_ms = self.failure_ms.saturating_sub(entry.span_ms.end);
        let after_ms = entry.span_ms.start.saturating_sub(self.failure_ms);
        before_ms + LATER_FAULT_FACTOR * after_ms
    }
}

/// The plan of a run. For a round of an exploration, that is the plan which repeats its steps.
fn stored_plan(run: &RunDir) -> Result<Plan> {
    let is_round = run.file(STEPS_FILE).is_file();
    let name = if is_round { STEPS_FILE } else { "plan.resolved.toml" };
    let file = run.file(name).display().to_string();
    let text = std::fs::read_to_string(&file).with_context(|| format!("cannot read {file}"))?;
    let invalid = |error| anyhow!("this version cannot run the plan; repeat the run\n{error}");
    Ok(plan::load(&file, &text, &[]).map_err(invalid)?.plan)
}

/// The fault phase, in milliseconds since the run began. It is empty if the run did not reach it.
fn fault_phase_ms(facts: &Facts) -> Range<u64> {
    let start_of = |wanted: Phase| {
        facts.series.phases.iter().find(|(phase, _)| *phase == wanted).map(|(_, at_ms)| *at_ms)
    };
    let end_ms = start_of(Phase::Heal).unwrap_or(facts.verdict.duration_ms);
    start_of(Phase::Faults).unwrap_or(end_ms)..end_ms
}

fn faults_on(cluster: ClusterName, facts: &Facts) -> &[FaultRecord] {
    let faults = match cluster {
        ClusterName::A => Some(&facts.verdict.faults),
        ClusterName::B => facts.cluster_b().map(|b| &b.verdict.faults),
        ClusterName::Mirror => facts.mirror.as_ref().map(|mirror| &mirror.faults),
    };
    faults.map(Vec::as_slice).unwrap_or_default()
}

/// The observed states of the failure's partition. There are none unless it belongs to the plan's
/// topic on cluster A, so that a role such as `leader` can refer to it.
fn failed_partition_states<'a>(
    facts: &'a Facts,
    failure: &Failure,
    plan: &Plan,
) -> Vec<&'a PartitionState> {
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

/// The plan without its faults, and without the access to external clusters. Fails if the plan has
/// an external cluster that the overrides do not replace.
pub fn settings(plan: &Plan, run_id: u64, overrides: &[Override]) -> Result<Table> {
    let mut settings = table_of(plan);
    settings.retain(|key, _| !["fault", "recipe", "mix"].contains(&key));
    let name = format!("{:.NAME_CHARS_MAX$}-shrunk", plan.name.trim_end_matches("-shrunk"));
    settings.insert("name".into(), name.into());
    // On an external cluster, the name of the topic begins with the id of the original run.
    let run_prefix = targets::external::group_of(&plan.target.prefix, run_id) + "-";
    let topic = plan.topic.name.trim_start_matches(&run_prefix);
    section(&mut settings, "topic").insert("name".into(), topic.into());

    let target = section(&mut settings, "target");
    if is_external(target) {
        let options =
            "--cluster FILE or --bootstrap HOST:PORT, or use local brokers with --kafka VERSION";
        require_named_again("target", overrides, options)?;
        remove_access(target);
    }
    if let Some(Value::Table(mirror)) = settings.get_mut("mirror") {
        mirror.remove(DRILL);
        let target_b = section(mirror, "target");
        if is_external(target_b) {
            let options = "--cluster-b FILE or --bootstrap-b HOST:PORT";
            require_named_again("mirror.target", overrides, options)?;
            remove_access(target_b);
        }
    }
    Ok(settings)
}

fn is_external(target: &Table) -> bool {
    target["kind"].as_str() == Some("external")
}

fn remove_access(target: &mut Table) {
    target.retain(|key, _| ["nodes", "controllers", "profile"].contains(&key));
}

/// Fails unless an override replaces the cluster at this `path` of the plan. The error suggests
/// `options`.
fn require_named_again(path: &str, overrides: &[Override], options: &str) -> Result<()> {
    let keys = [format!("[{path}]"), format!("{path}.kind")];
    if overrides.iter().any(|given| keys.contains(&given.key)) {
        return Ok(());
    }
    Err(Refused::usage(format!(
        "the run was on an external cluster, and its consent does not apply to further runs; name \
         the cluster again with {options}"
    ))
    .into())
}

fn drill_entry(plan: &Plan) -> Option<Entry> {
    let drill = plan.mirror.as_ref()?.drill?;
    let span_ms = drill.at.0..drill.at.0 + drill.detection.0 + drill.hold.0;
    Some(Entry { key: DRILL, table: table_of(&drill), steps: Vec::new(), span_ms })
}

impl Records<'_> {
    /// An entry for each item of the schedule that injected a fault, at the time at which it did.
    pub fn entries(&self, cluster: ClusterName, plan: &Plan, seed: u64) -> Vec<Entry> {
        let schedule = Schedule::new(plan, cluster.seed(seed));
        let plan_table = table_of(plan);
        let recipes = recipe_tables(&plan_table);
        let mut entries = Vec::new();
        for item in &schedule.items {
            let injected = self.injected_by(item, &schedule);
            let Some(span_ms) = self.span_ms(&injected) else { continue };
            let (key, table) = match item.kind {
                ItemKind::Recipe(at) => ("recipe", pinned_recipe(recipes[at], injected[0], plan)),
                _ => {
                    let Some(fault) = self.pinned_fault(item, injected[0]) else { continue };
                    ("fault", fault)
                }
            };
            entries.push(entry_due_once(key, table, cluster, span_ms));
        }
        entries
    }

    /// The time from the first of these faults until the last one has ended, counted from the start
    /// of the fault phase. `None`: there are no faults.
    fn span_ms(&self, injected: &[&FaultRecord]) -> Option<Range<u64>> {
        let start_ms = injected.first()?.asked_ms?;
        let starts_ms = injected.iter().filter_map(|fault| fault.asked_ms);
        let ends_ms = injected.iter().filter_map(|fault| fault.cleared_ms.or(fault.healed_ms));
        let end_ms = starts_ms.chain(ends_ms).max()?;
        let in_phase = |ms: u64| ms.saturating_sub(self.fault_phase_start_ms);
        Some(in_phase(start_ms)..in_phase(end_ms))
    }

    fn injected_by(&self, item: &Item, schedule: &Schedule) -> Vec<&FaultRecord> {
        let ids = item.first_fault..item.first_fault + item.kind.fault_count(&schedule.recipes);
        self.faults
            .iter()
            .filter(|fault| ids.contains(&fault.id) && fault.asked_ms.is_some())
            .collect()
    }

    /// The `[[fault]]` of an item, with the duration, the partition and the role that it had in the
    /// run. Each trial would otherwise draw them again. `None`: the item is no single fault.
    fn pinned_fault(&self, item: &Item, record: &FaultRecord) -> Option<Table> {
        let ItemKind::Fault { fault, on, pick, peers, hold_ms, follow, failover } =
            item.kind.clone()
        else {
            return None;
        };
        let peers_need_partition =
            matches!(&peers, Some(Peers::Role(role)) if needs_partition(role));
        // Another role or partition would change the meaning of these settings.
        let must_keep_role = follow || failover || peers_need_partition;
        let (on, pick, partition) = match self.role_in_failed_partition(record) {
            Some(observed) if !must_keep_role => observed,
            _ => (on, pick, item.partition),
        };
        let partition = (peers_need_partition || needs_partition(&on)).then_some(partition);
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

    /// The role that a randomly chosen target node had in the failure's partition, as the `on`,
    /// `pick` and `partition` of a fault. Unlike the node's name, the role keeps its meaning
    /// without the earlier faults, which have moved the leaders.
    fn role_in_failed_partition(&self, fault: &FaultRecord) -> Option<(Role, Pick, u32)> {
        if !matches!(fault.role, Role::Leader | Role::Follower | Role::One) {
            return None;
        }
        let [node] = &fault.nodes[..] else { return None };
        let (broker, asked_ms) = (self.brokers.get(node)?, fault.asked_ms?);
        let state = self.states.iter().rfind(|state| state.at_ms <= asked_ms)?;
        if state.leader == *broker {
            return Some((Role::Leader, Pick::Any, state.partition));
        }
        if state.leader == NO_LEADER {
            return None;
        }
        let mut in_sync_followers =
            state.replicas.iter().filter(|id| state.isr.contains(id) && **id != state.leader);
        if in_sync_followers.next() == Some(broker) {
            Some((Role::Follower, Pick::Next, state.partition))
        } else if in_sync_followers.next_back() == Some(broker) {
            Some((Role::Follower, Pick::Last, state.partition))
        } else {
            None
        }
    }
}

/// The recipes of a plan and of its mixes, in the order of `Schedule::recipes`.
fn recipe_tables(plan: &Table) -> Vec<&Table> {
    let in_mixes = tables_at(plan, "mix").flat_map(|mix| tables_at(mix, "recipe"));
    tables_at(plan, "recipe").chain(in_mixes).collect()
}

/// The recipe, with `partition = "any"` replaced by the partition that its first fault hit.
fn pinned_recipe(recipe: &Table, first_fault: &FaultRecord, plan: &Plan) -> Table {
    let mut pinned = recipe.clone();
    if let Some(number) = first_fault.partition.as_deref().and_then(partition_number)
        && number < plan.topic.partitions
        && pinned["partition"].as_str() == Some("any")
    {
        pinned["partition"] = number.into();
    }
    pinned
}

/// The number at the end of `topic-partition`.
fn partition_number(log: &str) -> Option<u32> {
    log.rsplit('-').next()?.parse().ok()
}

/// Makes an entry of a fault or a recipe, without its description and the keys that repeat it.
fn entry_due_once(
    key: &'static str,
    mut table: Table,
    cluster: ClusterName,
    span_ms: Range<u64>,
) -> Entry {
    let steps = tables_at(&table, "step").cloned().map(without_defaults).collect();
    let removed = ["step", "about", "every", "until", "count", "jitter", "weight"];
    table.retain(|name, _| !removed.contains(&name));
    table.insert("cluster".into(), cluster.as_str().into());
    Entry { key, table: without_defaults(table), steps, span_ms }
}

/// A fault, a recipe or a step without the keys that have their default values.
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

/// The tables of `[[key]]` in `parent`, if there are any.
fn tables_at<'a>(parent: &'a Table, key: &str) -> impl Iterator<Item = &'a Table> + use<'a> {
    parent.get(key).and_then(Value::as_array).into_iter().flatten().filter_map(Value::as_table)
}

fn table_of(part: &impl serde::Serialize) -> Table {
    Table::try_from(part).expect("the parts of a plan are tables")
}
