//! Plans with faults on clients.

use super::*;
use crate::fault::client::ClientFault;
use model::fault::Role;

#[test]
fn faults_on_clients_load_from_the_resolved_form() {
    let text = "schema = 1\nname = \"x\"\n\
        [[fault]]\nname = \"kill-producer\"\n\
        [[fault]]\nname = \"kill-producer\"\non = \"producers\"\n\
        [[fault]]\nname = \"connection-storm\"\non = \"leader\"\n\
        [[fault]]\nname = \"connection-storm\"\non = \"n2\"\nsockets = 50\n";
    let plan = load("p.toml", text, &[]).unwrap_or_else(|e| panic!("{e}")).plan;
    let resolved = plan.to_toml();
    assert_eq!(load("resolved", &resolved, &[]).unwrap().plan, plan, "{resolved}");
    let on: Vec<&Role> = plan.faults.iter().map(|fault| &fault.on).collect();
    assert_eq!(
        on,
        [&Role::Producer, &Role::Producers, &Role::Leader, &Role::Node("n2".to_string())]
    );
    let storms: Vec<Fault> = plan.faults[2..].iter().map(|planned| planned.fault).collect();
    let storm = |sockets| Fault::Client(ClientFault::ConnectionStorm { sockets });
    assert_eq!(storms, [storm(200), storm(50)]);
    assert_eq!(plan.needs().into_iter().collect::<Vec<_>>(), [Needs::Nothing]);
}

#[test]
fn the_shortest_grace_is_the_maximum_poll_interval_of_all_members() {
    let plan_with = |more: &str| {
        let text = format!(
            "schema = 1\nname = \"x\"\n{more}\n[workload]\nname = \"groups\"\nconsumers = 3\n\
             [[fault]]\nname = \"stall-consumer\"\n\
             [[fault]]\nname = \"stall-consumer\"\non = \"member\"\ngrace = \"60s\"\n"
        );
        let plan = load("p.toml", &text, &[]).unwrap_or_else(|e| panic!("{e}")).plan;
        let resolved = plan.to_toml();
        assert_eq!(load("resolved", &resolved, &[]).unwrap().plan, plan, "{resolved}");
        assert!(plan.faults.iter().all(|fault| fault.on == Role::Member));
        let graces: Vec<u64> =
            plan.faults.iter().map(|planned| planned.fault.extra_confirm_ms()).collect();
        assert_eq!(graces[1], 70_000, "its grace, and time for the rebalance");
        (plan.max_poll_interval().map(|grace| grace.0), graces[0])
    };
    assert_eq!(plan_with(""), (Some(2_500), 12_500), "the shorter grace");
    assert_eq!(plan_with("[target]\nprofile = \"kafka-defaults\""), (Some(50_000), 60_000));
}

#[test]
fn fence_targets_the_clients_with_transactional_ids() {
    for (workload, on) in [("transactions", Role::Producer), ("exactly-once", Role::Member)] {
        let text = format!(
            "schema = 1\nname = \"x\"\n[target]\nkind = \"kafka\"\n[workload]\n\
             name = \"{workload}\"\n\
             [[fault]]\nname = \"fence\"\n"
        );
        let plan = load("p.toml", &text, &[]).unwrap_or_else(|e| panic!("{e}")).plan;
        let resolved = plan.to_toml();
        assert_eq!(load("resolved", &resolved, &[]).unwrap().plan, plan, "{resolved}");
        assert_eq!(
            (plan.faults[0].fault, &plan.faults[0].on),
            (Fault::Client(ClientFault::Fence), &on)
        );
    }
}

#[test]
fn an_impossible_fault_on_clients_is_rejected_with_help() {
    let plan_with = |name: &str, more: &str| {
        format!("schema = 1\nname = \"x\"\n[[fault]]\nname = \"{name}\"\n{more}\n")
    };
    let cases = [
        (plan_with("kill-producer", "on = \"leader\""), "targets clients, not nodes"),
        (
            plan_with("kill-producer", "sockets = 3"),
            "`sockets` is not a parameter of `kill-producer`",
        ),
        (
            plan_with(
                "kill-producer",
                "[target]\nkind = \"kafka\"\n[workload]\nname = \"transactions\"",
            ),
            "does not support producers with transactions",
        ),
        (plan_with("connection-storm", ""), "`on` is missing"),
        (plan_with("connection-storm", "on = \"producer\""), "neither a role nor a node"),
        (plan_with("connection-storm", "on = \"leader\"\nsockets = 0"), "0 connections"),
        (
            plan_with("connection-storm", "on = \"controller\"\n[target]\ncontrollers = 1"),
            "clients do not connect to a `controller`",
        ),
        (plan_with("kill", "on = \"producer\""), "neither a role nor a node"),
        (plan_with("fence", ""), "no client of this workload has a transactional id"),
        (
            plan_with(
                "fence",
                "on = \"producer\"\n[target]\nkind = \"kafka\"\n[workload]\n\
                 name = \"exactly-once\"",
            ),
            "on = \"member\", or remove `on`",
        ),
        (plan_with("stall-consumer", ""), "this workload has no consumer group"),
        (
            plan_with("stall-consumer", "grace = \"1s\""),
            "a grace of 1s is shorter than the session timeout of 2s",
        ),
        (plan_with("stall-consumer", "on = \"producer\""), "targets clients, not nodes"),
        (
            plan_with("stall-consumer", "[workload]\nname = \"groups\"\nconsumers = 1"),
            "no other member to take over its partitions",
        ),
        (
            plan_with("stall-consumer", "[workload]\nname = \"groups\"\nconsumers = 11"),
            "with 11 group members and 10 partitions",
        ),
    ];
    for (text, expected) in cases {
        let shown = problem(&text);
        assert!(shown.contains(expected), "{text}\n{shown}");
    }
}
