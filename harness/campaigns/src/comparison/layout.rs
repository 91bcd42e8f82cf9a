//! Arranges the cells of a matrix in rows and columns, and combines those that can run together.

use plan::matrix::{RECIPE_AXIS, label};
use plan::{Loaded, Millis, Mirror, Plan, Profile, TargetKind};
use reports::compare::{Cell, Column, Setting};
use reports::formatting::counted;
use std::collections::{BTreeMap, BTreeSet};

/// The loads of paired settings add up.
const PAIRED_MAX: usize = 9;
/// What the bundled broker does better than Apache Kafka 4.3, with the property and the value that
/// turn it off.
const IMPROVEMENTS: [(&str, &str, &str); 3] = [
    ("the unclean recovery of KIP-966", "unclean.recovery.manager.enabled", "false"),
    ("the detection of a crash before the session expires", "highwater.crash.detection", "false"),
    ("commits that wait for their markers", "highwater.end.txn.wait.max.ms", "0"),
];

/// Plans that share a cluster and its faults.
pub struct Group {
    /// `None`: the measurement without faults.
    pub column: Option<usize>,
    /// Of the plans.
    pub rows: Vec<usize>,
    pub plans: Vec<Plan>,
}

#[derive(Default)]
pub struct Layout {
    pub columns: Vec<Column>,
    /// Without results. Impossible cells have their reasons.
    pub settings: Vec<Setting>,
    /// In the order in which they run: first those without faults, then column by column.
    pub groups: Vec<Group>,
}

impl Layout {
    pub fn of(loaded: &Loaded) -> Layout {
        let mut layout = Layout::default();
        for cell in &loaded.cells {
            let (row, column) = layout.place(&cell.settings, &cell.plan);
            let plan = as_compared(cell);
            if layout.plan(row).is_none() {
                layout.settings[row].properties = properties(&plan, &cell.settings);
                layout.settings[row].replication_factor = Some(plan.topic.replication_factor);
                layout.settings[row].is_present = plan.application.is_unchanged;
                let mut calm = plan.without_faults();
                // Under the highest load, timeouts of a second would shrink the ISR.
                calm.target.profile = Profile::KafkaDefaults;
                // That measurement has one cluster, and says nothing about a mirror.
                if plan.mirror.is_none() {
                    layout.add(None, row, calm);
                }
            }
            layout.columns[column].about =
                plan.only_recipe().map_or(plan.about.as_str(), |(_, about)| about).to_string();
            layout.add(Some(column), row, plan);
        }
        for cell in &loaded.impossible {
            let (row, column) = layout.place(&cell.settings, &loaded.plan);
            layout.settings[row].cells[column].missing = Some(cell.why());
        }
        layout.groups.sort_by_key(|group| group.column);
        layout
    }

    /// A plan with the setting of this row; `None`: all of its cells are impossible.
    pub fn plan(&self, row: usize) -> Option<&Plan> {
        let mut all = self.groups.iter().flat_map(|group| group.rows.iter().zip(&group.plans));
        all.find(|(of, _)| **of == row).map(|(_, plan)| plan)
    }

    /// `broker-kill, 6 settings`
    pub fn title(&self, group: &Group) -> String {
        let name = group.column.map_or("without faults", |at| &self.columns[at].name);
        match group.rows.as_slice() {
            [row] => format!("{name}, {}", self.settings[*row].label),
            rows => format!("{name}, {}", counted(rows.len() as u64, "setting", "settings")),
        }
    }

    /// How the comparison is made, for its page.
    pub(crate) fn method(&self) -> Vec<String> {
        let runs = || self.groups.iter().filter(|group| group.column.is_some());
        let Some(plan) = runs().next().map(|group| &group.plans[0]) else { return Vec::new() };
        let session = plan.target.properties.get("broker.session.timeout.ms");
        let session =
            session.map_or(String::new(), |ms| format!(" and broker sessions of {ms} ms"));
        let cost = match plan.mirror {
            Some(_) => "So do the RPO and the records that are read again.",
            None => {
                "Latency is measured at that rate, and throughput for one setting at a time, with \
                 one producer, as records that all in-sync replicas have."
            }
        };
        let mut method = vec![format!(
            "Setting A has {} records of {} on {}, with the timeouts of the profile {}{session}. \
             Losses and outages grow with the rate and the timeouts. {cost}",
            plan.workload.rate,
            plan.workload.record_bytes,
            counted(
                u64::from(plan.topic.partitions * plan.workload.topics),
                "partition",
                "partitions"
            ),
            plan.target.profile.as_str()
        )];
        method.push(match runs().all(
            |group| runs().filter(|other| other.column == group.column).count() == 1
        ) {
            true =>
                "The settings ran at the same time, on topics with the same replica placement, \
                 under the same faults.",
            false =>
                "Some settings cannot share a cluster or its faults, and ran one after the other \
                 with the same seeds.",
        }.to_string());
        method.extend(plan.time.operator.filter(|reaction| reaction.0 > 0).map(|reaction| {
            format!(
                "If a partition needs an operator, highwater requests an unclean election after \
                 {reaction}. The cell counts the records that this loses. With a human operator, \
                 the outage lasts until that person acts."
            )
        }));
        if runs().flat_map(|group| &group.plans).any(|plan| !plan.workload.client.is_built_in()) {
            method.push(
                "The latency of a client other than librdkafka includes the way to its driver \
                and back."
                    .into(),
            );
        }
        let bundled = runs()
            .map(|group| &group.plans[0].target)
            .filter(|target| target.kind == TargetKind::Bundled);
        let options = IMPROVEMENTS.iter().flat_map(|(what, name, off)| {
            bundled.clone().map(move |target| {
                let value = &target.properties[*name];
                format!("{what}: {} ({name}={value})", if value == off { "off" } else { "ON" })
            })
        });
        let options = Vec::from_iter(BTreeSet::from_iter(options)).join("; ");
        if !options.is_empty() {
            method.push(format!(
                "The bundled brokers have options that Apache Kafka 4.3 lacks. In this comparison: \
                 {options}."
            ));
        }
        method
    }

    /// The row and the column of a cell, which are added if they are new.
    fn place(&mut self, values: &[(String, String)], plan: &Plan) -> (usize, usize) {
        let (recipe, others): (Vec<_>, Vec<_>) =
            values.iter().cloned().partition(|(axis, _)| axis == RECIPE_AXIS);
        let name = recipe
            .first()
            .map(|(_, name)| name.as_str())
            .or(plan.only_recipe().map(|(name, _)| name))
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
                self.columns.push(Column { name: name.to_string(), about: String::new() });
                self.columns.len() - 1
            });
        self.settings
            .iter_mut()
            .for_each(|setting| setting.cells.resize(self.columns.len(), Cell::default()));
        (row, column)
    }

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
    // It names a directory.
    plan.name =
        cell.label().replace(|c: char| !c.is_ascii_alphanumeric() && !"-.=".contains(c), "_");
    add_defaults(&mut plan);
    if let Some(mirror) = &mut plan.mirror {
        add_defaults(&mut mirror.b);
    }
    plan
}

fn add_defaults(plan: &mut Plan) {
    plan.time.operator.get_or_insert(Millis(2_000));
    if plan.target.kind != TargetKind::External {
        plan.time.throughput.get_or_insert(Millis(2_000));
    }
    if plan.target.kind == TargetKind::Bundled {
        for (_, name, off) in IMPROVEMENTS {
            plan.target.properties.entry(name.into()).or_insert(off.into());
        }
    }
}

/// The lines of `mm2.properties` that decide what the flow from A to B promises.
fn of_mirror(mirror: &Mirror) -> BTreeMap<String, String> {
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

fn properties(
    plan: &Plan,
    values: &[(String, String)],
) -> BTreeMap<String, BTreeMap<String, String>> {
    let mut producer = plan.workload.properties.clone();
    // The application has the others already, possibly by the names of another library.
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
        .chain(plan.mirror.iter().map(|mirror| ("mm2.properties", of_mirror(mirror))))
        .filter(|(place, of)| *place == "topic" || !of.is_empty())
        .map(|(place, of)| (place.into(), of))
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn settings_of_a_mirror_run_one_after_the_other_and_only_with_faults() {
        let shipped = plan::shipped::plan("mirror-failover").expect("it is shipped").text;
        let text = format!("{shipped}\n[matrix]\n'mirror.exactly_once' = [false, true]");
        let layout = Layout::of(&plan::load("p", &text, &[]).expect("a valid plan"));
        assert_eq!(Vec::from_iter(layout.groups.iter().map(|group| group.column)), [Some(0); 2]);
        let lines = &layout.settings[1].properties["mm2.properties"];
        assert_eq!(lines["B.exactly.once.source.support"], "enabled");
    }

    #[test]
    fn translated_properties_of_an_application_are_not_recommended() {
        let text = "schema = 1\nname = 'p'\napplication.producer_config = 'file'\n\
                    workload.properties.'socket.timeout.ms' = 900\n\
                    matrix.'workload.properties.linger.ms' = [5]";
        let layout = Layout::of(&plan::load("p", text, &[]).expect("a valid plan"));
        let names = Vec::from_iter(layout.settings[0].properties["producer"].keys());
        assert_eq!(names, ["acks", "enable.idempotence", "linger.ms"]);
    }
}
