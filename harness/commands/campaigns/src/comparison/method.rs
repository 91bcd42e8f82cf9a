//! Says how a comparison is made, with everything that highwater does to provoke a result.

use super::layout::{IMPROVEMENTS, Layout};
use plan::fault::link::Link;
use plan::{Fault, Plan, Profile, Step, TargetKind};
use reports::compare::Column;
use reports::formatting::counted;
use std::collections::BTreeSet;

/// Adds to a column what the plan of one of its cells does.
pub(super) fn add_description(column: &mut Column, plan: &Plan) {
    let Some(recipe) = plan.only_recipe() else {
        column.about.clone_from(&plan.about);
        return;
    };
    column.about.clone_from(&recipe.about);
    column.steps = recipe.steps.iter().map(Step::to_string).collect();
    // A delay counts only if it precedes a further fault.
    if let [Fault::Link(Link::Delay { delay, .. }), _, ..] = Vec::from_iter(plan.faults())[..] {
        column.delay_ms = column.delay_ms.max(Some(delay.0));
    }
}

/// The sentences in which the report explains the method.
pub(super) fn sentences(layout: &Layout) -> Vec<String> {
    let Some(plan) = layout.plans().next() else { return Vec::new() };
    let mut method = vec![load(plan), timeouts(plan)];
    let columns = BTreeSet::from_iter(layout.runs().map(|group| group.column));
    let has_one_group_per_column = columns.len() == layout.runs().count();
    method.push(if has_one_group_per_column {
        "The settings ran at the same time, on topics with the same replica placement, under the \
         same faults."
            .into()
    } else {
        "Some settings cannot share a cluster or its faults, and ran one after the other with the \
         same seeds."
            .into()
    });
    if layout.side_by_side().iter().any(|groups| groups.len() > 1) {
        method.push("The columns ran side by side, each on a cluster of its own.".into());
    }
    method.extend(plan.time.operator.filter(|reaction| reaction.0 > 0).map(|reaction| {
        format!(
            "If a partition needs an operator, highwater requests an unclean election after \
             {reaction}. The cell counts the records that this loses. With a human operator, \
             the outage lasts until that person acts."
        )
    }));
    if layout.plans().any(|plan| !plan.workload.client.is_built_in()) {
        method.push(
            "The latency of a client other than librdkafka includes the way to its driver and \
             back."
                .into(),
        );
    }
    method.extend(improvements(layout));
    method
}

fn load(plan: &Plan) -> String {
    if let Some(program) = &plan.program {
        return format!("In setting A, the program gets {} records.", program.rate);
    }
    let cost = match plan.mirror {
        Some(_) => "The RPO and the records that are read again grow with the rate.",
        None => {
            "The latency in the table is measured at that rate, and includes linger.ms. Higher \
             rates are measured for one setting at a time, in alternating order, with one \
             producer. A rate is sustained if the in-sync replicas store at least 90 % of it."
        }
    };
    let partitions = u64::from(plan.topic.partitions * plan.workload.topics);
    format!(
        "Setting A has {} records of {} on {}. {cost}",
        plan.workload.rate,
        plan.workload.record_bytes,
        counted(partitions, "partition", "partitions"),
    )
}

fn timeouts(plan: &Plan) -> String {
    let profile = match plan.target.profile {
        Profile::Fast => "the shortened timeouts of the profile fast",
        Profile::KafkaDefaults => "their default timeouts",
    };
    let subject = match plan.target.kind {
        TargetKind::External => "The cluster has its own timeouts. The clients",
        TargetKind::Bundled | TargetKind::Kafka => "The nodes and the clients",
    };
    let properties = plan.target.properties.iter().chain(&plan.workload.properties);
    let properties =
        properties.filter(|(name, _)| IMPROVEMENTS.iter().all(|(_, known, _)| known != name));
    let properties = Vec::from_iter(properties.map(|(name, value)| format!("{name}={value}")));
    match properties.is_empty() {
        true => format!("{subject} have {profile}."),
        false => {
            format!("{subject} have {profile}. In row A, the plan sets {}.", properties.join(", "))
        }
    }
}

fn improvements(layout: &Layout) -> Option<String> {
    let bundled = layout.plans().filter(|plan| plan.target.kind == TargetKind::Bundled);
    let options = bundled.flat_map(|plan| {
        IMPROVEMENTS.iter().map(|(what, name, off)| {
            let value = &plan.target.properties[*name];
            format!("{what}: {} ({name}={value})", if value == off { "off" } else { "ON" })
        })
    });
    let options = Vec::from_iter(BTreeSet::from_iter(options)).join("; ");
    (!options.is_empty()).then(|| {
        format!(
            "The bundled brokers have options that Apache Kafka 4.3 lacks. In this comparison: \
             {options}."
        )
    })
}
