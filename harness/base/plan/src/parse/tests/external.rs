//! Plans for clusters that highwater did not start.

use super::*;
use crate::external::{ClientProperty, NodeAccess, NodeIds, Via};

const TARGET: &str = r#"
[target]
kind = "external"
bootstrap = ["kafka-1:9092"]
[target.client]
"security.protocol" = "SASL_SSL"
"sasl.password" = { env = "PASSWORD" }
"ssl.key.pem" = { file = "key.pem" }
[[target.node]]
host = "kafka-{id}"
inject = "inject"
heal = "heal"
timeout = "5s"
[[target.node]]
id = 7
metrics = "kafka-7:9404"
"#;

fn with(target: &str, fault: &str) -> String {
    format!("schema = 1\nname = \"x\"\n{target}\n[[fault]]\nname = \"{fault}\"\n")
}

#[test]
fn an_external_cluster_is_described_by_addresses_references_and_commands() {
    let text = with(TARGET, "kill\"\non = \"n101");
    let plan = load("p.toml", &text, &[]).expect("a valid plan").plan;
    let password = ClientProperty::Env { env: "PASSWORD".to_string() };
    assert_eq!(plan.target.client["sasl.password"], password);
    let nodes = &plan.target.node;
    let found = NodeAccess::find(nodes, 101).expect("the entry for all others");
    assert_eq!((found.id, found.host.as_str()), (NodeIds::Others, "kafka-{id}"));
    let of_seven = NodeAccess::find(nodes, 7).expect("its own entry");
    assert!(of_seven.via.is_none() && of_seven.metrics.is_some());
    let again = load("p.toml", &plan.to_toml(), &[]).expect("the printed plan").plan;
    assert_eq!(again, plan);
}

#[test]
fn racks_and_replicas_have_the_ids_of_the_cluster() {
    let text = with(TARGET, "kill\"\non = \"rack")
        + "[[fault]]\nname = \"reassign\"\nto = [\"n1001\", \"n0\"]\n";
    load("p.toml", &text, &[]).expect("the cluster may have racks");
    let set = |key: &str, value: &str| Override::parse(&format!("target.{key}"), value);
    let refused = |set: &[_]| load("p.toml", &text, set).expect_err("refused").to_string();
    assert!(refused(&[set("nodes", "3")]).contains("set broker.rack"));
    let uneven = [set("nodes", "3"), set("racks", r#"[["n0", "n5"], ["n1001"]]"#)];
    assert!(refused(&uneven).contains("`rack` damages 2 of 3 brokers"));
    let even = [set("nodes", "3"), set("racks", r#"[["n0"], ["n5"], ["n9"]]"#)];
    let plan = load("p.toml", &text, &even).expect("a valid plan").plan;
    assert!(plan.named_nodes().iter().eq(["n0", "n1001", "n5", "n9"]));
    assert!(refused(&[set("prefix", "a/b")]).contains("no topic name can begin with `a/b`"));
}

#[test]
fn every_text_of_an_entry_can_contain_the_id_of_the_node() {
    let text = with(&TARGET.replace("\"inject\"", "\"stop kafka-{id}\""), "kill\"\non = \"n101");
    let plan = load("p.toml", &text, &[]).expect("a valid plan").plan;
    let entry = NodeAccess::for_node(&plan.target.node, 101).expect("the entry for all others");
    assert_eq!(entry.host, "kafka-101");
    let Some(Via::Command { inject, .. }) = entry.via else { panic!("{entry:?}") };
    assert_eq!(inject, "stop kafka-101");
}

const KUBERNETES: &str = r#"
via = "kubernetes"
pod = "kafka-{id}"
namespace = "events"
"#;

const HTTP: &str = r#"
inject = { url = "http://{host}:8080/{fault}", body = '{ "node": {id} }' }
heal = { method = "DELETE", url = "http://{host}:8080/{fault}", status = [200, 404] }
headers = { Authorization = { env = "AGENT_TOKEN" } }
"#;

/// A plan whose nodes are reached like this.
fn reached(how: &str) -> String {
    let (before, _) = TARGET.split_once("inject =").expect("the entry with commands");
    with(&format!("{before}{how}"), "kill\"\non = \"n101")
}

#[test]
fn pods_and_requests_are_ways_to_reach_nodes() {
    let plan_with = |how: &str| {
        let plan = load("p.toml", &reached(how), &[]).expect("a valid plan").plan;
        assert_eq!(load("p.toml", &plan.to_toml(), &[]).expect("the printed plan").plan, plan);
        NodeAccess::for_node(&plan.target.node, 101).and_then(|entry| entry.via)
    };
    let Some(Via::Kubernetes { pod, namespace, process, program, .. }) = plan_with(KUBERNETES)
    else {
        panic!("a pod")
    };
    assert_eq!((pod.as_str(), namespace.as_deref()), ("kafka-101", Some("events")));
    assert_eq!((process.as_str(), program.as_str()), ("kafka.Kafka", "kubectl"));
    let Some(Via::Http { inject, heal, headers, .. }) = plan_with(HTTP) else { panic!("requests") };
    assert_eq!((inject.method.as_str(), heal.method.as_str()), ("POST", "DELETE"));
    // The fault is known only when the request is sent.
    assert_eq!(inject.url, "http://{host}:8080/{fault}");
    assert_eq!(inject.body.as_deref(), Some("{ \"node\": 101 }"));
    assert_eq!(headers["Authorization"], ClientProperty::Env { env: "AGENT_TOKEN".to_string() });
}

#[test]
fn a_login_has_a_reference_to_its_key() {
    const LOGIN: &str = "via = \"ssh\"\nlogin = { user = \"ops\", key = { env = \"KEY\" } }\n";
    let plan = load("p.toml", &reached(LOGIN), &[]).expect("a valid plan").plan;
    assert_eq!(load("p.toml", &plan.to_toml(), &[]).expect("the printed plan").plan, plan);
    let via = NodeAccess::for_node(&plan.target.node, 101).and_then(|entry| entry.via);
    let Some(Via::Ssh { login: Some(login), .. }) = via else { panic!("a login") };
    assert_eq!((login.port, login.key), (22, Some(ClientProperty::Env { env: "KEY".into() })));

    let wrong = |how: String| load("p.toml", &reached(&how), &[]).expect_err("wrong").to_string();
    let shown = wrong(LOGIN.replace("{ env = \"KEY\" }", "\"sesame\""));
    assert!(shown.contains("`login` is a secret") && !shown.contains("sesame"), "{shown}");
    let shown = wrong(format!("{LOGIN}ssh_config = \"config\"\n"));
    assert!(shown.contains("exclude each other"), "{shown}");
}

#[test]
fn what_depends_on_the_nodes_is_checked_when_the_cluster_has_named_them() {
    let target =
        "{ kind = \"external\", bootstrap = [\"k:1\"], node = [{ inject = \"i\", heal = \"h\" }] }";
    let plan_with = |name: &str, found: &[(&str, &str)]| {
        let overrides = [("[target]", target)].into_iter().chain(found.iter().copied());
        let overrides: Vec<_> = overrides.map(|(key, text)| Override::parse(key, text)).collect();
        let loaded = load(name, crate::shipped::plan(name).expect("shipped").text, &overrides);
        let loaded = loaded.map_err(|error| error.to_string())?;
        // Of the comparison, only two columns need more than the usual cluster.
        let mut columns = loaded.impossible.iter().map(|cell| cell.settings[2].1.as_str());
        assert!(columns.all(|column| ["two-brokers-down", "lost-disk"].contains(&column)));
        loaded.impossible.last().map_or(Ok(()), |cell| Err(cell.why()))
    };
    let three = ("target.nodes", "3");
    for name in ["acks-and-min-insync", "old-snapshot", "response-lost"] {
        assert_eq!(plan_with(name, &[]), Ok(()));
        let dedicated = ("target.controllers", "1");
        assert_eq!(plan_with(name, &[three, dedicated, ("target.damaged", "3")]), Ok(()));
    }
    for name in ["acks-and-min-insync", "response-lost"] {
        let refused =
            plan_with(name, &[three, ("target.controllers", "1")]).expect_err("no consent");
        assert!(
            refused.contains("3 brokers at the same time, and the cluster allows 1"),
            "{refused}"
        );
    }
    let combined =
        plan_with("acks-and-min-insync", &[three]).expect_err("it stops the controllers");
    assert!(combined.contains("a cluster with dedicated controllers"), "{combined}");
    let five = plan_with("response-lost", &[("target.nodes", "5")]).expect_err("above its limit");
    assert!(five.contains("damages 5 of 5 brokers"), "{five}");
}

#[test]
fn a_fault_on_a_named_node_needs_an_entry_for_it() {
    load("p.toml", &with(TARGET, "kill\"\non = \"n8"), &[]).expect("the entry of all others");
    let shown = load("p.toml", &with(TARGET, "kill\"\non = \"n7"), &[]).expect_err("no `via`");
    assert!(shown.to_string().contains("does not allow faults on node 7"), "{shown}");
}

#[test]
fn wrong_pods_and_requests_are_rejected_with_help() {
    let wrong = |how: String| load("p.toml", &reached(&how), &[]).expect_err("wrong").to_string();
    for (how, expected) in [
        (KUBERNETES.replace("pod =", "host ="), "`pod` is missing"),
        (KUBERNETES.replace("namespace", "unit"), "set via = \"ssh\", or remove `unit`"),
        (HTTP.replace("http:", "ftp:"), "use http:// or https://"),
        (HTTP.replace("DELETE", "REMOVE"), "unknown method `REMOVE`"),
        (HTTP.replace("heal =", "probe ="), "`heal` is missing"),
        (format!("via = \"command\"\n{HTTP}"), "`inject` is a request"),
        (HTTP.replace("404", "4"), "`status` is not valid"),
    ] {
        // Not two hosts in one entry.
        let shown = wrong(how.replace("host = \"kafka-{id}\"", ""));
        assert!(shown.contains(expected), "{expected}\n{shown}");
    }
    let shown = wrong(HTTP.replace("{ env = \"AGENT_TOKEN\" }", "\"Bearer sesame\""));
    assert!(shown.contains("`Authorization` is a secret") && !shown.contains("sesame"), "{shown}");
}

#[test]
fn what_an_external_cluster_cannot_have_is_rejected_with_help() {
    let without_nodes = TARGET.split("[[target.node]]").next().expect("the first part");
    for (text, expected) in [
        (with(without_nodes, "kill\"\non = \"leader"), "add [[target.node]]"),
        (with(TARGET, "replace-broker\"\non = \"leader"), "cannot start a spare broker"),
        (
            with(&TARGET.replace("[\"kafka-1:9092\"]", "[]"), "elect-preferred"),
            "`bootstrap` is missing",
        ),
        (with(&TARGET.replace("kafka-1:9092", "kafka-1"), "elect-preferred"), "use host:port"),
        (with(&TARGET.replace("heal = \"heal\"", ""), "elect-preferred"), "`heal` is missing"),
        (
            with(&TARGET.replace("bootstrap", "log_dirs = 3\nbootstrap"), "elect-preferred"),
            "`log_dirs` describes",
        ),
        (
            with(&TARGET.replace("\"external\"", "\"kafka\""), "elect-preferred"),
            "`bootstrap` describes",
        ),
        (
            with(&TARGET.replace("\"security.protocol\"", "\"linger.ms\""), "elect-preferred"),
            "[workload.properties]",
        ),
    ] {
        let shown = load("p.toml", &text, &[]).expect_err("it is rejected").to_string();
        assert!(shown.contains(expected), "{expected}\n{text}\n{shown}");
    }
}

#[test]
fn a_secret_in_a_plan_is_rejected_and_not_shown() {
    let target = TARGET.replace("{ env = \"PASSWORD\" }", "\"sesame\"");
    let error = load("p.toml", &with(&target, "elect-preferred"), &[]).expect_err("it is rejected");
    let shown = error.to_string();
    assert!(shown.contains("`sasl.password` is a secret") && !shown.contains("sesame"), "{shown}");
}

#[test]
fn the_default_plan_splits_an_external_cluster_only_with_consent() {
    let loaded = |consent: &str| {
        let node = r#"{ id = "*", via = "command", inject = "a", heal = "b" }"#;
        let target =
            format!(r#"{{ kind = "external", bootstrap = ["a:1"], node = [{node}]{consent} }}"#);
        let plan = crate::shipped::plan(crate::shipped::DEFAULT_PLAN).unwrap();
        crate::load(plan.name, plan.text, &[Override::parse("[target]", &target)]).unwrap()
    };
    let without = loaded("");
    assert!(without.plan.faults().all(|fault| ["kill", "stall"].contains(&fault.as_str())));
    assert!(without.warnings[0].message.contains("(cut, isolate) are left out"));
    assert!(without.plan.left_out.unwrap().contains("optional_faults = true"));
    let with = loaded(", optional_faults = true");
    assert!(with.plan.needs().contains(&crate::Needs::Cuts));
    assert_eq!((with.plan.left_out, with.warnings.len()), (None, 0));
}
