//! Faults on clients.

use super::*;
use std::collections::BTreeSet;

#[test]
fn stall_consumer_draws_a_group_member() {
    let text = "[workload]\nname = \"groups\"\nconsumers = 3\n\
        [[fault]]\nname = \"stall-consumer\"\nfrom = \"1s\"\nfor = \"2s\"\nevery = \"4s\"\n\
        [time]\nrun = \"60s\"\n";
    let cluster = ran(&plan(text), 3);
    let records = cluster.nemesis.records();
    assert!(records.iter().all(|record| record.state == FaultState::Cleared), "{records:#?}");
    let hit: BTreeSet<&str> = records.iter().flat_map(|r| &r.nodes).map(String::as_str).collect();
    assert_eq!(hit, BTreeSet::from(["m1", "m2", "m3"]));
    assert_eq!(cluster.damaged_max, 0);
}

#[test]
fn kill_producer_damages_no_node_and_never_hits_a_producer_twice_at_once() {
    let text = "[workload]\nproducers = 3\n\
        [[fault]]\nname = \"kill-producer\"\non = \"producers\"\nfrom = \"1s\"\nfor = \"5s\"\n\
        [[fault]]\nname = \"kill-producer\"\nfrom = \"2s\"\nfor = \"1s\"\n\
        [[fault]]\nname = \"kill\"\non = \"leader\"\nfrom = \"1500ms\"\nfor = \"1s\"\n\
        [time]\nrun = \"25s\"\n";
    let cluster = ran(&plan(text), 3);
    let records = cluster.nemesis.records();
    assert!(records.iter().all(|record| record.state == FaultState::Cleared), "{records:#?}");
    let named = |name: &str| records.iter().filter(|r| r.name == name).collect::<Vec<_>>();
    let (producers, killed) = (named("kill-producer"), named("kill")[0]);
    assert_eq!(producers[0].nodes, ["p1", "p2", "p3"]);
    assert_eq!(producers[1].nodes.len(), 1);
    assert!(producers[1].asked_ms >= producers[0].cleared_ms, "{producers:#?}");
    assert!(killed.confirmed_ms < producers[0].healed_ms, "the limits allow both at the same time");
    assert_eq!(cluster.damaged_max, 1);
}
