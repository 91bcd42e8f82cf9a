//! Plans with faults on the topic.

use super::*;
use crate::fault::topic::{Oldest, Replicas, TopicFault};
use model::fault::Role;

fn with(fault: &str) -> String {
    format!("schema = 1\nname = \"x\"\n{fault}")
}

const ALL: &str = r#"
[target]
kind = "kafka"
[[fault]]
name = "elect-preferred"
[[fault]]
name = "elect-preferred"
on = "partition"
[[fault]]
name = "change-config"
key = "min.insync.replicas"
value = 1
[[fault]]
name = "reassign"
replicas = 1
cancel = true
[[fault]]
name = "reassign"
on = "topic"
to = ["n3", "n1"]
[[fault]]
name = "elect-unclean"
on = "partition"
[[fault]]
name = "delete-records"
[[fault]]
name = "delete-records"
on = "topic"
keep = 100
[[fault]]
name = "add-partitions"
partitions = 3
[[fault]]
name = "delete-and-recreate-topic"
[[fault]]
name = "transfer-leadership"
"#;

#[test]
fn faults_on_the_topic_load_from_the_resolved_form() {
    let plan = load("p.toml", &with(ALL), &[]).unwrap_or_else(|e| panic!("{e}")).plan;
    let resolved = plan.to_toml();
    assert_eq!(load("resolved", &resolved, &[]).unwrap().plan, plan, "{resolved}");
    let on: Vec<&Role> = plan.faults.iter().map(|fault| &fault.on).collect();
    let (topic, partition) = (&Role::Topic, &Role::Partition);
    assert_eq!(on[..6], [topic, partition, topic, partition, topic, partition]);
    assert_eq!(on[6..], [partition, topic, topic, topic, partition]);
    let faults: Vec<Fault> = plan.faults[6..].iter().map(|planned| planned.fault).collect();
    let delete = |which| Fault::Topic(TopicFault::DeleteRecords { which });
    assert_eq!(faults[..2], [delete(Oldest::Percent(50)), delete(Oldest::AllBut(100))]);
    assert_eq!(faults[2], Fault::Topic(TopicFault::AddPartitions { count: 3 }));
    assert_eq!(faults[3], Fault::Topic(TopicFault::Recreate));
    assert!(matches!(
        plan.faults[3].fault,
        Fault::Topic(TopicFault::Reassign { to: Replicas::Count(1), cancel: true })
    ));
    assert!(resolved.contains("to = [\n    \"n3\",") || resolved.contains("to = [\"n3\", \"n1\"]"));
    assert_eq!(plan.needs().into_iter().collect::<Vec<_>>(), [Needs::Nothing]);
}

#[test]
fn an_impossible_fault_on_the_topic_is_rejected_with_help() {
    let kafka = "[target]\nkind = \"kafka\"\n";
    let plan_with =
        |name: &str, more: &str| format!("{kafka}[[fault]]\nname = \"{name}\"\n{more}\n");
    let cases = [
        (plan_with("reassign", ""), "`reassign` needs one of `replicas` and `to`"),
        (
            plan_with("reassign", "replicas = 1\nto = [\"n1\"]"),
            "`reassign` needs one of `replicas` and `to`",
        ),
        (plan_with("reassign", "replicas = 4"), "4 replicas on 3 brokers"),
        (plan_with("reassign", "replicas = 0"), "0 replicas on 3 brokers"),
        (plan_with("reassign", "to = [\"n1\", \"n4\"]"), "there is no broker `n4`"),
        (plan_with("reassign", "to = [\"n1\", \"n1\"]"), "none of them twice"),
        (plan_with("reassign", "to = []"), "at least one broker"),
        (plan_with("change-config", "value = 1"), "`key` is missing"),
        (plan_with("change-config", "key = \"retention.ms\""), "`value` is missing"),
        (
            plan_with("change-config", "key = \"a\"\nvalue = 1\non = \"partition\""),
            "on = \"topic\", or remove",
        ),
        (
            plan_with("delete-records", "keep = 1\npercent = 10"),
            "`percent` and `keep` exclude each other",
        ),
        (plan_with("delete-records", "percent = 0"), "0 percent of the records"),
        (
            plan_with("delete-records", "[topic.properties]\n\"cleanup.policy\" = \"compact\""),
            "only compacted",
        ),
        (plan_with("add-partitions", "partitions = 0"), "0 added partitions"),
        (plan_with("add-partitions", "on = \"partition\""), "on = \"topic\", or remove"),
        (
            plan_with("add-partitions", "[workload]\nname = \"groups\""),
            "the workload `groups` does not use partitions",
        ),
        (
            plan_with("delete-and-recreate-topic", "[workload]\nname = \"transactions\""),
            "the workload `transactions` does not support a topic",
        ),
        (
            plan_with(
                "transfer-leadership",
                "[topic]\nreplication_factor = 1\nmin_insync_replicas = 1",
            ),
            "no other replica that could lead it",
        ),
        (plan_with("delete-and-recreate-topic", "on = \"partition\""), "on = \"topic\", or remove"),
        (plan_with("elect-unclean", "on = \"leader\""), "targets the topic, not nodes"),
        (plan_with("elect-preferred", "on = \"leader\""), "targets the topic, not nodes"),
        (
            plan_with("elect-preferred", "key = \"a\""),
            "`key` is not a parameter of `elect-preferred`",
        ),
        (plan_with("kill", "on = \"topic\""), "`topic` is neither a role nor a node"),
        (
            plan_with("elect-preferred", "[topic]\nname = \"n1\""),
            "the topic `n1` has the name of a node",
        ),
    ];
    for (text, expected) in cases {
        let shown = problem(&with(&text));
        assert!(shown.contains(expected), "{text}\n{shown}");
    }
}
