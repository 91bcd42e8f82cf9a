//! Gives a plan, or a cell of its matrix, the [`Present`] settings of an application.
//!
//! First the keys that they replace are removed from the file. After `--set` and the axes, those
//! that are still missing are filled in. So a cell is the same plan as `--set` with its values.

mod consumer;
mod producer;
mod topic;

use super::locator::Locator;
use super::raw::{Property, RawPlan};
use super::validate;
use crate::plan::{Plan, Profile, WorkloadName};
use crate::present::{NativeProperty, Present, Properties};
use crate::problem::{PlanError, Problem};
use std::collections::BTreeMap;
use toml::Value;

/// The value with which `--set` or an axis selects the application's own setting for a key.
pub(super) const PRESENT: &str = "present";

/// The client properties with a time for which a client may do nothing, although the cluster has
/// recovered. The longest of these times is added to `time.settle`.
const WAITS: [&str; 8] = [
    "auto.commit.interval.ms",
    "fetch.error.backoff.ms",
    "fetch.wait.max.ms",
    "reconnect.backoff.max.ms",
    "retry.backoff.max.ms",
    "session.timeout.ms",
    "socket.timeout.ms",
    "transaction.timeout.ms",
];

/// The paths of the keys that the present settings replace, each with the option that names them.
pub(super) fn paths(present: &Present) -> impl Iterator<Item = (&'static str, &'static str)> {
    let parts = [
        present.topic.as_ref().map(|_| (topic::PATHS, "--like")),
        present.producer.as_ref().map(|_| (producer::PATHS, "--producer-config")),
        present.consumer.as_ref().map(|_| (consumer::PATHS, "--consumer-config")),
    ];
    let parts = parts.into_iter().flatten();
    parts.flat_map(|(paths, option)| paths.iter().map(move |path| (*path, option)))
}

/// Whether a setting of an application can replace the key at this path.
pub(super) fn can_replace(path: &str) -> bool {
    [topic::PATHS, producer::PATHS, consumer::PATHS]
        .concat()
        .iter()
        .any(|key| path.starts_with(key))
}

/// The application's value for the key at this path, or [`PRESENT`] if it has no explicit one.
/// `None`: the application's settings do not replace this key.
pub(super) fn value(present: &Present, path: &str) -> Option<Value> {
    if !paths(present).any(|(replaced, _)| path.starts_with(replaced)) {
        return None;
    }
    let text = (present.topic.as_ref().and_then(|existing| topic::value(existing, path)))
        .or_else(|| producer::value(present.producer.as_ref()?, path))
        .or_else(|| consumer::value(present.consumer.as_ref()?, path));
    Some(super::axis::value_of(text.as_deref().unwrap_or(PRESENT)))
}

/// Fills the missing keys of a plan with the present settings, and validates it. Returns the plan
/// and its warnings.
pub(super) fn resolve(
    mut raw: RawPlan,
    present: &Present,
    locator: &Locator<'_>,
) -> Result<(Plan, Vec<Problem>), PlanError> {
    let present = present.for_client(&raw.workload.client);
    let name = raw.workload.name.as_ref().map_or(WorkloadName::Queue, |name| name.0);
    // Each `fill` returns whether the plan has the application's values afterwards.
    let mut is_unchanged =
        present.topic.is_some() || present.producer.is_some() || present.consumer.is_some();
    if let Some(existing) = &present.topic {
        is_unchanged &= topic::fill(existing, &mut raw.topic);
    }
    if let Some(given) = &present.producer {
        is_unchanged &= producer::fill(given, name, &mut raw.workload);
    }
    if let Some(given) = &present.consumer {
        is_unchanged &= consumer::fill(given, name, &mut raw.workload);
    }
    let (mut plan, warnings) = validate::resolve(raw, locator)?;
    plan.application.is_unchanged = is_unchanged;
    plan.application.user_names.clone_from(&present.user_names);
    plan.application.not_checked = not_checked(present, &plan);
    if let Some(consumer_config) = &present.consumer {
        consumer::configure(consumer_config, &mut plan);
        plan.application.native_consumer_properties =
            unchanged_in(&plan.application.consumer_properties, &consumer_config.native);
    }
    if let Some(producer_config) = &present.producer {
        plan.application.native_producer_properties =
            unchanged_in(&plan.workload.properties, &producer_config.native);
    }
    plan.time.settle.0 = plan.time.settle.0.saturating_add(longest_wait_ms(present, &plan));
    Ok((plan, warnings))
}

/// The native properties whose librdkafka equivalents still have the application's values in
/// `planned`. A native property overrides its equivalents, so the others would undo a change by
/// `--set` or an axis.
fn unchanged_in(planned: &Properties, native: &[NativeProperty]) -> Properties {
    let unchanged = native.iter().filter(|property| {
        property.translated.iter().all(|(name, value)| planned.get(name) == value.as_ref())
    });
    unchanged.map(|property| (property.name.clone(), property.value.clone())).collect()
}

/// The parts of the application's settings that the plan does not test, each with the reason.
fn not_checked(present: &Present, plan: &Plan) -> Vec<String> {
    let mut items = present.not_checked.clone();
    items.extend(present.topic.iter().filter_map(|existing| topic::not_checked(existing, plan)));
    items.extend(present.producer.iter().filter_map(|given| producer::not_checked(given, plan)));
    let has_clients = present.producer.is_some() || present.consumer.is_some();
    if has_clients && plan.target.profile == Profile::Fast {
        items.push(
            "the default timeouts of the application's clients: the profile `fast` has shorter \
             ones; use --set profile=kafka-defaults"
                .into(),
        );
    }
    items
}

fn longest_wait_ms(present: &Present, plan: &Plan) -> u64 {
    let producer = present.producer.iter().map(|producer| &producer.properties);
    let clients = producer.chain([&plan.application.consumer_properties]);
    clients
        .flat_map(|properties| WAITS.map(|name| number(properties, name)))
        .flatten()
        .max()
        .unwrap_or(0)
}

fn number(properties: &Properties, name: &str) -> Option<u64> {
    properties.get(name)?.parse().ok()
}

fn is_subset(given: &BTreeMap<String, Property>, properties: &Properties) -> bool {
    given.iter().all(|(name, value)| properties.get(name) == Some(&value.0))
}

fn add_missing(given: &mut BTreeMap<String, Property>, from: Properties) {
    for (name, value) in from {
        given.entry(name).or_insert(Property(value));
    }
}

#[cfg(test)]
mod tests;
