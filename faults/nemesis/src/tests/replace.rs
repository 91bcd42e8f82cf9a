//! Replacements of brokers.

use super::*;

const TARGET: &str =
    "[target]\nkind = \"kafka\"\ncontrollers = 1\n[topic]\nname = \"queue\"\npartitions = 2\n";

fn fault(name: &str, on: &str, from: &str, more: &str) -> String {
    format!("[[fault]]\nname = \"{name}\"\non = \"{on}\"\nfrom = \"{from}\"\n{more}\n")
}

fn plan_with(faults: &[String], more: &str) -> Plan {
    let (target, rest) = TARGET.split_once("[topic]").unwrap();
    plan(&format!("{target}{more}\n[topic]{rest}{}[time]\nrun = \"40s\"\n", faults.concat()))
}

#[test]
fn the_spare_takes_over_the_roles_of_the_lost_broker() {
    let replace = fault("replace-broker", "n2", "1s", "");
    let again = "every = \"1s\"\nfor = \"200ms\"";
    for seed in 0..20 {
        let cluster =
            ran(&plan_with(&[replace.clone(), fault("kill", "one", "2s", again)], ""), seed);
        let records = cluster.nemesis.records();
        let replaced = &records[0];
        assert_eq!(replaced.state, FaultState::Cleared, "{replaced:#?}");
        assert_eq!(replaced.nodes, ["n2"]);
        assert_eq!(replaced.parameters["replaced_by"], "s1");
        assert_eq!(replaced.destroys, Destroys::Disk);
        let killed = &records[1..];
        assert!(killed.iter().all(|record| record.state == FaultState::Cleared), "{killed:#?}");
        let hit: BTreeSet<&str> = killed.iter().map(|record| record.nodes[0].as_str()).collect();
        assert_eq!(hit, ["n1", "n3", "s1"].into());
        // Of three brokers one may be damaged, so the other faults wait for the replacement.
        assert!(killed.iter().all(|record| record.asked_ms >= replaced.confirmed_ms));
    }
}

#[test]
fn faults_on_the_replaced_broker_and_changes_of_replicas_wait_for_the_replacement() {
    let faults = [
        fault("reassign", "topic", "1s", "replicas = 2\nfor = \"2s\""),
        fault("replace-broker", "leader", "2s", ""),
        fault("slow", "all", "2100ms", "for = \"1s\""),
        fault("change-config", "topic", "2200ms", "key = \"retention.ms\"\nvalue = 1"),
        fault("transfer-leadership", "partition", "2300ms", "for = \"1s\""),
    ];
    let cluster = ran(&plan_with(&faults, "nodes = 5\n[limits]\ndamaged = 5\n"), 3);
    let records = cluster.nemesis.records();
    assert!(records.iter().all(|record| record.state == FaultState::Cleared), "{records:#?}");
    let [reassigned, replaced, slowed, changed, transferred] = records.as_slice() else {
        panic!("{records:#?}")
    };
    assert!(replaced.asked_ms >= reassigned.cleared_ms);
    assert!(slowed.asked_ms >= replaced.cleared_ms, "its targets include the lost broker");
    assert!(slowed.nodes.contains(&"s1".to_string()) && slowed.nodes.len() == 5, "{slowed:#?}");
    assert!(changed.asked_ms >= slowed.asked_ms, "in the order of the plan");
    assert!(transferred.asked_ms >= replaced.cleared_ms);
}

#[test]
fn network_and_link_faults_do_not_overlap_with_a_replacement() {
    let replace = |from| fault("replace-broker", "n2", from, "");
    let isolate = |from| fault("isolate", "n1", from, "for = \"3s\"");
    let links = "peers = \"brokers\"\ndelay = \"100ms\"\nfor = \"3s\"";
    let slow = |from| fault("delay", "n1", from, links);
    for faults in [
        [isolate("1s"), replace("2s")],
        [slow("1s"), replace("2s")],
        [replace("1s"), isolate("2s")],
        [replace("1s"), slow("2s")],
    ] {
        let cluster = ran(&plan_with(&faults, "nodes = 5\n[limits]\ndamaged = 5\n"), 1);
        let records = cluster.nemesis.records();
        assert!(records.iter().all(|record| record.state == FaultState::Cleared), "{records:#?}");
        assert!(records[1].asked_ms >= records[0].cleared_ms, "{records:#?}");
        // The spare is recorded as the replacement, or as a peer.
        assert!(records[1].parameters.values().any(|value| value.contains("s1")), "{records:#?}");
    }
}

#[test]
fn replacements_do_not_overlap_and_each_needs_a_spare() {
    let replace = fault("replace-broker", "follower", "1s", "every = \"1s\"\ncount = 3");
    let mut plan = plan_with(&[replace], "nodes = 4\nspares = 3\n");
    let cluster = ran(&plan, 5);
    let records = cluster.nemesis.records();
    assert!(records.iter().all(|record| record.state == FaultState::Cleared), "{records:#?}");
    for pair in records.windows(2) {
        assert!(pair[1].asked_ms >= pair[0].cleared_ms, "{records:#?}");
    }
    let replacements: Vec<&str> =
        records.iter().map(|r| r.parameters["replaced_by"].as_str()).collect();
    assert_eq!(replacements, ["s1", "s2", "s3"]);
    // `load` would refuse a plan with too few spares.
    plan.target.spares = 2;
    let records = ran(&plan, 5).nemesis.records();
    assert_eq!(records[2].state, FaultState::NotInjected);
    assert_eq!(records[2].evidence[0].fields["reason"], "no spare broker is left");
}

#[test]
fn a_replacement_that_completes_during_healing_is_confirmed() {
    let mut plan = plan_with(&[fault("replace-broker", "n2", "1500ms", "")], "");
    plan.time.run.0 = 2_000;
    plan.time.heal.0 = 1_000;
    let records = ran(&plan, 1).nemesis.records();
    let [replaced] = &records[..] else { panic!("one fault was planned") };
    assert_eq!(replaced.state, FaultState::Cleared, "{replaced:#?}");
    assert!(replaced.confirmed_ms > replaced.healed_ms, "{replaced:#?}");
    assert_eq!(replaced.confirmed_ms, replaced.cleared_ms);
}

#[test]
fn a_replaced_broker_is_no_longer_a_target() {
    let faults =
        [fault("replace-broker", "n2", "1s", ""), fault("kill", "n2", "5s", "for = \"1s\"")];
    let records = ran(&plan_with(&faults, ""), 1).nemesis.records();
    assert_eq!(records[1].state, FaultState::NotInjected);
    assert_eq!(records[1].evidence[0].fields["reason"], "there is no node `n2`");
}

#[test]
fn the_spare_is_in_the_rack_of_the_lost_broker() {
    let racks =
        "nodes = 3\nracks = [[\"n1\", \"c1\"], [\"n2\"], [\"n3\"]]\n[limits]\ndamaged = 1\n";
    let again = "every = \"1s\"\nfor = \"200ms\"";
    let faults = [fault("replace-broker", "n2", "1s", ""), fault("stall", "rack", "5s", again)];
    let cluster = ran(&plan_with(&faults, racks), 2);
    let records = cluster.nemesis.records();
    let hit: BTreeSet<Vec<String>> = records[1..].iter().map(|r| r.nodes.clone()).collect();
    assert!(hit.contains(&vec!["s1".to_string()]), "{hit:?}");
    assert!(!hit.iter().flatten().any(|node| node == "n2"), "{hit:?}");
}

#[test]
fn a_spare_remains_available_if_its_replacement_could_not_start() {
    let replace = fault("replace-broker", "one", "1s", "every = \"2s\"\ncount = 2");
    let plan = plan_with(&[replace], "nodes = 4\nspares = 2\n");
    let mut seen = BTreeSet::new();
    for seed in 0..40 {
        let mut cluster = FakeCluster::new(
            &plan,
            seed,
            Misbehavior { action_failure_percent: 30, ..Misbehavior::default() },
        );
        cluster.run(&plan);
        let records = cluster.nemesis.records();
        let replacements = |record: &FaultRecord| record.parameters.get("replaced_by").cloned();
        seen.insert((records[0].state == FaultState::Cleared, replacements(&records[1])));
    }
    assert!(seen.contains(&(true, Some("s2".to_string()))), "{seen:?}");
    assert!(seen.contains(&(false, Some("s1".to_string()))), "{seen:?}");
    assert!(!seen.contains(&(true, Some("s1".to_string()))), "{seen:?}");
}
