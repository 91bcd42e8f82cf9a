//! Arranges the cells of a matrix in rows and columns, and combines those that can run together.

use plan::fault::CutMechanism;
use plan::matrix::{RECIPE_AXIS, label};
use plan::{Flush, Loaded, Millis, Mirror, Needs, Plan, Profile, TargetKind, WorkloadName};
use reports::compare::{Cell, Column, Setting};
use reports::formatting::counted;
use runner::environment;
use std::collections::BTreeMap;
use std::num::NonZeroUsize;

/// The most settings that share a cluster: their loads add up.
const PAIRED_MAX: usize = 9;
/// The clusters that run side by side for each processor, by default.
const CLUSTERS_PER_CORE: usize = if environment::IS_OPTIMISED { 3 } else { 1 };
/// The size of the largest cluster that runs beside others.
const LIGHT_RATE_MAX: u64 = 400;
const LIGHT_PARTITIONS_MAX: u32 = 30;
const LIGHT_BROKERS_MAX: u32 = 5;
/// What the bundled broker does better than Apache Kafka 4.3, with the property and the value that
/// turn it off.
pub(super) const IMPROVEMENTS: [(&str, &str, &str); 3] = [
    ("the unclean recovery of KIP-966", "unclean.recovery.manager.enabled", "false"),
    ("the detection of a crash before the session expires", "highwater.crash.detection", "false"),
    ("commits that wait for their markers", "highwater.end.txn.wait.max.ms", "0"),
];

/// Plans that share a cluster and its faults.
pub struct Group {
    /// The column whose faults they get. `None`: the measurement without faults.
    pub column: Option<usize>,
    /// The row of each plan.
    pub rows: Vec<usize>,
    pub plans: Vec<Plan>,
}

impl Group {
    /// Whether other clusters on this machine do not change its results: it needs little processor
    /// time and no namespace, and has timeouts of many seconds.
    fn is_light(&self) -> bool {
        let count = self.plans.len() as u32;
        self.plans.iter().all(|plan| {
            let Plan { target, topic, workload, .. } = plan;
            let is_by_proxy = |need: &Needs| match need {
                Needs::Cuts => target.cuts == Some(CutMechanism::Proxy),
                other => matches!(other, Needs::Nothing | Needs::Proxy),
            };
            let is_small = target.nodes <= LIGHT_BROKERS_MAX
                && topic.partitions * workload.topics * count <= LIGHT_PARTITIONS_MAX
                && workload
                    .rate
                    .per_second
                    .is_some_and(|rate| rate * u64::from(count) <= LIGHT_RATE_MAX);
            is_small
                && (target.kind, target.profile) == (TargetKind::Bundled, Profile::KafkaDefaults)
                && (workload.name, topic.flush) == (WorkloadName::Queue, Flush::None)
                && workload.client.is_built_in()
                && plan.mirror.is_none()
                && plan.program.is_none()
                && plan.needs().iter().all(is_by_proxy)
        })
    }
}

/// The table of a comparison, with a row for each setting and a column for each recipe.
#[derive(Default)]
pub struct Layout {
    pub columns: Vec<Column>,
    /// The rows, still without results. Impossible cells have their reasons.
    pub settings: Vec<Setting>,
    /// The groups in the order in which they run: those without faults, then column by column.
    pub groups: Vec<Group>,
    /// The most clusters that run at the same time. `None`: it follows from the processors.
    pub jobs: Option<NonZeroUsize>,
}

impl Layout {
    /// Arranges the cells of the plan's matrix, and adds the measurements without faults.
    pub fn for_plan(loaded: &Loaded) -> Layout {
        let mut layout = Layout::default();
        for cell in &loaded.cells {
            let (row, column) = layout.ensure_cell(&cell.settings, &cell.plan);
            let plan = as_compared(cell);
            if layout.plan(row).is_none() {
                layout.settings[row].properties = properties(&plan, &cell.settings);
                layout.settings[row].replication_factor = Some(plan.topic.replication_factor);
                layout.settings[row].is_present = plan.application.is_unchanged;
                let mut calm = plan.without_faults();
                // Under the highest load, timeouts of a second would shrink the ISR.
                calm.target.profile = Profile::KafkaDefaults;
                // That measurement says nothing about a mirror or a program.
                if plan.mirror.is_none() && plan.program.is_none() {
                    layout.add(None, row, calm);
                }
            }
            super::method::add_description(&mut layout.columns[column], &plan);
            layout.add(Some(column), row, plan);
        }
        for cell in &loaded.impossible {
            let (row, column) = layout.ensure_cell(&cell.settings, &loaded.plan);
            layout.settings[row].cells[column].missing = Some(cell.why());
        }
        layout.groups.sort_by_key(|group| group.column);
        layout
    }

    /// A plan with the setting of this row; `None`: all of its cells are impossible.
    pub fn plan(&self, row: usize) -> Option<&Plan> {
        let mut all = self.groups.iter().flat_map(|group| group.rows.iter().zip(&group.plans));
        all.find(|(own_row, _)| **own_row == row).map(|(_, plan)| plan)
    }

    /// The name of a group in progress lines, such as `broker-kill, 6 settings`.
    pub fn title(&self, group: &Group) -> String {
        let name = group.column.map_or("without faults", |at| &self.columns[at].name);
        match group.rows.as_slice() {
            [row] => format!("{name}, {}", self.settings[*row].label),
            rows => format!("{name}, {}", counted(rows.len() as u64, "setting", "settings")),
        }
    }

    /// The groups with faults.
    pub(super) fn runs(&self) -> impl Iterator<Item = &Group> {
        self.groups.iter().filter(|group| group.column.is_some())
    }

    /// The plans with faults.
    pub(super) fn plans(&self) -> impl Iterator<Item = &Plan> {
        self.runs().flat_map(|group| &group.plans)
    }

    /// The groups with faults in their order. Those of one list run at the same time, each on a
    /// cluster of its own.
    pub(super) fn side_by_side(&self) -> Vec<Vec<&Group>> {
        let groups = Vec::from_iter(self.runs());
        let clusters_max = self.jobs.map_or(CLUSTERS_PER_CORE * environment::cores(), usize::from);
        let together = groups.chunk_by(|group, next| {
            group.column != next.column && group.is_light() && next.is_light()
        });
        together.flat_map(|groups| groups.chunks(clusters_max)).map(Vec::from).collect()
    }

    /// The row and the column of a cell, which are added if they are new.
    fn ensure_cell(&mut self, values: &[(String, String)], plan: &Plan) -> (usize, usize) {
        let (recipe, others): (Vec<_>, Vec<_>) =
            values.iter().cloned().partition(|(axis, _)| axis == RECIPE_AXIS);
        let name = recipe
            .first()
            .map(|(_, name)| name.as_str())
            .or(plan.only_recipe().map(|recipe| recipe.name.as_str()))
            .unwrap_or("faults");
        let label = if others.is_empty() {
            "the plan's settings".to_string()
        } else {
            label(&others).replace("min_insync_replicas=", "min.insync.replicas=")
        };
        let row =
            self.settings.iter().position(|setting| setting.label == label).unwrap_or_else(|| {
                self.settings.push(Setting { label, ..Setting::default() });
                self.settings.len() - 1
            });
        let column =
            self.columns.iter().position(|column| column.name == name).unwrap_or_else(|| {
                self.columns.push(Column { name: name.to_string(), ..Column::default() });
                self.columns.len() - 1
            });
        self.settings
            .iter_mut()
            .for_each(|setting| setting.cells.resize(self.columns.len(), Cell::default()));
        (row, column)
    }

    /// Adds the plan to a group of its column with which it can share a cluster, or to a new one.
    fn add(&mut self, column: Option<usize>, row: usize, plan: Plan) {
        // An axis may have a value twice.
        if self.groups.iter().any(|group| group.column == column && group.rows.contains(&row)) {
            return;
        }
        let fits = |group: &&mut Group| {
            group.column == column
                && group.plans.len() < PAIRED_MAX
                && group.plans[0].can_pair_with(&plan)
        };
        match self.groups.iter_mut().find(fits) {
            Some(group) => {
                group.rows.push(row);
                group.plans.push(plan);
            }
            None => self.groups.push(Group { column, rows: vec![row], plans: vec![plan] }),
        }
    }
}

/// The plan of a cell with the defaults of a comparison.
fn as_compared(cell: &plan::Cell) -> Plan {
    let mut plan = cell.plan.clone();
    plan.name = crate::files::directory_name(&cell.label());
    add_defaults(&mut plan);
    if let Some(mirror) = &mut plan.mirror {
        add_defaults(&mut mirror.b);
    }
    plan
}

fn add_defaults(plan: &mut Plan) {
    plan.time.operator.get_or_insert(Millis(2_000));
    plan.time.throughput.get_or_insert(Millis(2_000));
    if plan.target.kind == TargetKind::Bundled {
        for (_, name, off) in IMPROVEMENTS {
            plan.target.properties.entry(name.into()).or_insert(off.into());
        }
    }
}

/// The lines of `mm2.properties` that decide what the flow from A to B promises.
fn mirror_properties(mirror: &Mirror) -> BTreeMap<String, String> {
    let [a, b] = &mirror.aliases;
    let support = if mirror.exactly_once { "enabled" } else { "disabled" };
    let isolation = if mirror.read_committed { "read_committed" } else { "read_uncommitted" };
    let mut lines = BTreeMap::from([
        (format!("{b}.exactly.once.source.support"), support.into()),
        (format!("{a}.consumer.isolation.level"), isolation.into()),
    ]);
    if mirror.exactly_once {
        lines.insert("dedicated.mode.enable.internal.rest".into(), "true".into());
    }
    lines
}

/// The Kafka properties of a setting, by where the user sets them: `producer`, `topic`, `broker` or
/// `mm2.properties`. `values` has the value of each axis of the matrix.
fn properties(
    plan: &Plan,
    values: &[(String, String)],
) -> BTreeMap<String, BTreeMap<String, String>> {
    let mut producer = plan.workload.properties.clone();
    // Only the axes are kept: the application has the other properties already, possibly by the
    // names of another library.
    if plan.application.sources.producer_config.is_some() {
        let axes = values.iter().filter_map(|(axis, _)| axis.strip_prefix("workload.properties."));
        producer.retain(|name, _| axes.clone().any(|axis| axis == name));
    }
    producer.insert("acks".into(), plan.workload.acks.as_str().into());
    producer.insert("enable.idempotence".into(), plan.workload.idempotence.to_string());
    let mut broker = BTreeMap::new();
    for (axis, value) in values.iter().cloned() {
        match axis.as_str() {
            "workload.retries" => producer.insert("retries".into(), value),
            "workload.in_flight" => {
                producer.insert("max.in.flight.requests.per.connection".into(), value)
            }
            other => other
                .strip_prefix("target.properties.")
                .and_then(|name| broker.insert(name.into(), value)),
        };
    }
    let all = [("producer", producer), ("topic", plan.topic.all_properties()), ("broker", broker)];
    all.into_iter()
        .chain(plan.mirror.iter().map(|mirror| ("mm2.properties", mirror_properties(mirror))))
        .filter(|(place, properties)| *place == "topic" || !properties.is_empty())
        .map(|(place, properties)| (place.into(), properties))
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn settings_of_a_mirror_run_one_after_the_other_and_only_with_faults() {
        let shipped = plan::shipped::plan("mirror-failover").expect("it is shipped").text;
        let text = format!("{shipped}\n[matrix]\n'mirror.exactly_once' = [false, true]");
        let layout = Layout::for_plan(&plan::load("p", &text, &[]).expect("a valid plan"));
        assert_eq!(Vec::from_iter(layout.groups.iter().map(|group| group.column)), [Some(0); 2]);
        let lines = &layout.settings[1].properties["mm2.properties"];
        assert_eq!(lines["B.exactly.once.source.support"], "enabled");
    }

    #[test]
    fn only_light_bundled_clusters_with_long_timeouts_run_side_by_side() {
        let shipped = plan::shipped::plan(plan::shipped::DEFAULT_COMPARISON).expect("shipped");
        let external =
            "{ kind = 'external', bootstrap = ['k:1'], node = [{ inject = 'i', heal = 'h' }] }";
        for (key, value, expected) in [
            ("rate", "60/s", true),
            ("rate", "5000/s", false),
            ("profile", "fast", false),
            ("target", "kafka", false),
            ("[target]", external, false),
        ] {
            let loaded = plan::load("p", shipped.text, &[plan::Override::parse(key, value)]);
            let layout = Layout {
                jobs: NonZeroUsize::new(2),
                ..Layout::for_plan(&loaded.expect("a valid plan"))
            };
            assert_eq!(layout.side_by_side().len() < layout.columns.len(), expected, "{value}");
        }
    }

    #[test]
    fn translated_properties_of_an_application_are_not_recommended() {
        let text = "schema = 1\nname = 'p'\napplication.producer_config = 'file'\n\
                    workload.properties.'socket.timeout.ms' = 900\n\
                    matrix.'workload.properties.linger.ms' = [5]";
        let layout = Layout::for_plan(&plan::load("p", text, &[]).expect("a valid plan"));
        let names = Vec::from_iter(layout.settings[0].properties["producer"].keys());
        assert_eq!(names, ["acks", "enable.idempotence", "linger.ms"]);
    }
}
