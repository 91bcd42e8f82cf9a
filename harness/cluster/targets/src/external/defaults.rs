//! Compares the defaults of an external cluster with the settings that a run tests.
//!
//! A verdict says nothing about topics with weaker settings. Every broker is asked, because each
//! has its own configuration file.

use admin::{Admin, AdminError, Bootstrap};
use model::settings::{DurabilityModel, TopicSettings};
use std::collections::BTreeSet;
use std::time::Duration;

/// The weaker defaults as `name=value`, and the error of the first broker that did not report its.
pub fn compare(
    bootstrap: &Bootstrap,
    brokers: impl IntoIterator<Item = i32>,
    tested: &TopicSettings,
    model: DurabilityModel,
) -> (Vec<String>, Option<AdminError>) {
    let mut admin = Admin::new(bootstrap, Duration::from_secs(5));
    let mut found = BTreeSet::new();
    for broker in brokers {
        let defaults = match admin.broker_settings(broker) {
            Ok(defaults) => defaults,
            Err(error) => return (Vec::from_iter(found), Some(error)),
        };
        found.extend(weaker(tested, model, |name| defaults.get(name)?.value.clone()));
    }
    (Vec::from_iter(found), None)
}

/// The weaker defaults of one broker as `name=value`. `default` returns its setting by the name.
fn weaker(
    tested: &TopicSettings,
    model: DurabilityModel,
    default: impl Fn(&str) -> Option<String>,
) -> Vec<String> {
    let mut found = Vec::new();
    let mut check = |name: &str, is_weaker: &dyn Fn(&str) -> bool| {
        found.extend(
            default(name).filter(|value| is_weaker(value)).map(|value| format!("{name}={value}")),
        );
    };
    let below = |limit: u16| move |value: &str| value.parse().is_ok_and(|value: u16| value < limit);
    let above = |limit: i64| move |value: &str| value.parse().is_ok_and(|value: i64| value > limit);
    if model != DurabilityModel::SharedStorage {
        check("default.replication.factor", &below(tested.replication_factor));
    }
    if model == DurabilityModel::Isr {
        check("min.insync.replicas", &below(tested.min_insync_replicas));
        check("unclean.leader.election.enable", &|value| {
            value.eq_ignore_ascii_case("true") && !tested.unclean_leader_election
        });
        check("log.flush.interval.messages", &above(tested.flush_messages));
        // Without the first, Kafka uses the second.
        let names = ["log.flush.interval.ms", "log.flush.scheduler.interval.ms"];
        if let Some(name) = names.into_iter().find(|name| default(name).is_some()) {
            check(name, &above(tested.flush_ms));
        }
    }
    found
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::topics::settings_in_force;

    #[test]
    fn only_weaker_defaults_that_matter_in_the_model_are_named() {
        let text = plan::shipped::plan("smoke").expect("it is shipped").text;
        let plan = plan::load("smoke", text, &[plan::Override::new("flush", "every-batch")])
            .expect("a valid plan")
            .plan;
        let tested = settings_in_force(3, 3, plan.topic.all_properties());
        let weaker_with = |model, defaults: &[&str]| {
            weaker(&tested, model, |name| {
                defaults
                    .iter()
                    .find_map(|default| Some(default.strip_prefix(name)?[1..].to_owned()))
            })
        };
        let weak = [
            "default.replication.factor=1",
            "min.insync.replicas=1",
            "unclean.leader.election.enable=true",
            "log.flush.interval.messages=1000",
        ];
        assert_eq!(weaker_with(DurabilityModel::Isr, &weak), weak);
        assert_eq!(weaker_with(DurabilityModel::Majority, &weak), weak[..1]);
        assert!(weaker_with(DurabilityModel::SharedStorage, &weak).is_empty());
        let strong = [
            "default.replication.factor=4",
            "min.insync.replicas=2",
            "unclean.leader.election.enable=false",
        ];
        assert!(weaker_with(DurabilityModel::Isr, &strong).is_empty());
    }
}
