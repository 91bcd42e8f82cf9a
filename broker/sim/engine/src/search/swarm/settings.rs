//! Draws the settings of brokers, topics and groups that no other module draws, from a `table`.
//!
//! Guarantees: a setting that the schedule has already is kept. Every setting of the broker is
//! drawn by some module, or `tests` has the reason why not.

mod table;
#[cfg(test)]
mod tests;

use super::{Draw, features};
use metadata::config::group::GROUP_PROPERTIES;
use scenario::{FaultKind, Scenario, ScheduledFault};
use std::collections::{BTreeMap, BTreeSet};

/// The chance of each setting; a schedule has one of these.
const CHANCES_PERCENT: [u64; 4] = [0, 8, 20, 45];
const ALTERED_PERCENT: u64 = 20;

/// A setting and what it is drawn from.
type Row = (&'static str, Values);

#[derive(Clone, Copy)]
enum Values {
    /// See [`Draw::scaled`].
    Scaled(u64, u64),
    OneOf(&'static [&'static str]),
}

impl Values {
    fn draw(self, draw: &mut Draw) -> String {
        match self {
            Values::Scaled(from, to) => draw.scaled(from, to).to_string(),
            Values::OneOf(values) => draw.of(values).to_owned(),
        }
    }
}

pub(super) fn draw(scenario: &mut Scenario) {
    let mut draw = Draw::new(scenario.seed, "settings");
    let chance = draw.of(&CHANCES_PERCENT);
    add(&mut draw, scenario, chance);
    if draw.feature(scenario, ALTERED_PERCENT) {
        for _ in 0..draw.between(1, 3) {
            scenario.faults.push(alteration(&mut draw, scenario));
        }
    }
}

/// Adds each setting that matters to the schedule with this chance in percent.
pub(super) fn add(draw: &mut Draw, scenario: &mut Scenario, chance: u64) {
    let mut fill = |settings: &mut BTreeMap<String, String>, rows: &[&Row]| {
        for (key, values) in rows {
            if draw.percent(chance) {
                settings.entry((*key).to_owned()).or_insert(values.draw(draw));
            }
        }
    };
    let of_brokers = features::applicable(table::OF_BROKERS, scenario);
    fill(&mut scenario.cluster.properties, &of_brokers);
    let of_topics = features::applicable(table::OF_TOPICS, scenario);
    for topic in produced_topics(scenario) {
        fill(&mut scenario.topics[topic].properties, &of_topics);
    }
    let own: Vec<Row> = of_brokers.iter().filter_map(|row| of_group(row)).collect();
    let mut of_groups: Vec<&Row> = features::applicable(table::OF_GROUPS, scenario);
    of_groups.extend(&own);
    for group in groups(scenario) {
        fill(scenario.groups.entry(group).or_default(), &of_groups);
    }
    scenario.groups.retain(|_, settings| !settings.is_empty());
    // Ids expire only when the coordinator looks for them.
    let properties = &mut scenario.cluster.properties;
    if properties.contains_key("transactional.id.expiration.ms") {
        let key = "transaction.remove.expired.transaction.cleanup.interval.ms".to_owned();
        properties.entry(key).or_insert(draw.scaled(50, 1_000).to_string());
    }
}

/// The setting of a group that overrides this one of the brokers.
fn of_group((key, values): &Row) -> Option<Row> {
    let property = GROUP_PROPERTIES.iter().find(|property| property.synonym == Some(*key))?;
    Some((property.name, *values))
}

/// Not the topics of copiers, whose batches can be larger than the drawn sizes.
fn produced_topics(scenario: &Scenario) -> BTreeSet<usize> {
    scenario.producers.iter().map(|producer| producer.topic).collect()
}

fn groups(scenario: &Scenario) -> BTreeSet<String> {
    let shared = scenario.share_consumers.iter().map(|consumer| consumer.group.clone());
    scenario.group_members().filter_map(|member| member.group.clone()).chain(shared).collect()
}

/// Changes a setting of a topic during the faults.
pub(super) fn alteration(draw: &mut Draw, scenario: &Scenario) -> ScheduledFault {
    let topic = draw.of(&scenario.producers).topic;
    let (key, values) = match draw.percent(50) {
        true => ("min.insync.replicas", Values::OneOf(&["1", "2", "2", "3"])),
        false => draw.of(table::OF_LOGS),
    };
    let kind = FaultKind::AlterTopic { topic, key: key.to_owned(), value: values.draw(draw) };
    ScheduledFault::at(draw.between(0, scenario.phases.faults_ms), 0, kind)
}
