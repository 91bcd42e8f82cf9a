use super::*;
use crate::TargetKind;
use crate::fault::Resource;

const TIERED: &str = "schema = 1\nname = \"t\"\n[topic]\ntiered = true\n";

#[test]
fn one_line_selects_apache_kafka_and_properties_that_the_plan_can_override() {
    let text = format!("{TIERED}[topic.properties]\n\"local.retention.ms\" = 7\n");
    let plan = load("p.toml", &text, &[]).unwrap().plan;
    assert_eq!(plan.target.kind, TargetKind::Kafka);
    assert_eq!(plan.topic.all_properties()["remote.storage.enable"], "true");
    assert_eq!(plan.topic.all_properties()["local.retention.ms"], "7");
}

#[test]
fn the_twin_differs_only_in_its_tiering() {
    let plan = load("p.toml", &format!("{TIERED}untiered_twin = true"), &[]).unwrap().plan;
    let mut expected = plan.topic_named("highwater").all_properties();
    expected.remove("remote.storage.enable").unwrap();
    expected.remove("local.retention.ms").unwrap();
    assert_eq!(plan.topic_named("highwater-b").all_properties(), expected);
}

#[test]
fn what_cannot_be_tiered_is_named() {
    for (more, expected) in [
        ("[target]\nkind = \"bundled\"", "the bundled broker has no tiered storage"),
        ("[topic.properties]\n\"cleanup.policy\" = \"compact,delete\"", "a compacted topic"),
        ("[topic.properties]\n\"remote.storage.enable\" = false", "turns tiered storage off"),
        ("[[fault]]\nname = \"store-slow\"\ndelay = \"1m\"", "use 1ms to 30s"),
        ("[[fault]]\nname = \"lose-object\"\non = \"leader\"", "always targets a partition"),
    ] {
        let actual = problem(&format!("{TIERED}{more}"));
        assert!(actual.contains(expected), "{actual}");
    }
    let untiered = format!("{SMALL}[[fault]]\nname = \"store-unavailable\"");
    assert!(problem(&untiered).contains("needs a tiered topic"));
}

#[test]
fn an_external_cluster_gets_only_the_faults_that_are_not_on_its_store() {
    let cluster = r#"{ kind = "external", bootstrap = ["k:1"], node = [{ id = "*", via = "container", container = "k{id}" }] }"#;
    for name in ["tiered-storage", "tiered-at-random"] {
        let text = shipped::plan(name).unwrap().text;
        let plan = load(name, text, &[Override::parse("[target]", cluster)]).unwrap().plan;
        assert!(plan.faults().all(|fault| fault.resource() != Resource::Store));
        assert!(plan.faults().any(|fault| fault == Fault::Kill));
        load("resolved", &plan.to_toml(), &[]).unwrap();
        assert!(plan.left_out.unwrap().contains("store-unavailable"));
    }
}
