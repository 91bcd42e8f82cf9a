//! Faults on the topic.

use super::*;

#[test]
fn topic_faults_damage_no_node_and_overlap_with_others() {
    let text = "[target]\nkind = \"kafka\"\n[topic]\nname = \"queue\"\npartitions = 2\n\
                [[fault]]\nname = \"change-config\"\nkey = \"min.insync.replicas\"\nvalue = 1\n\
                from = \"1s\"\nfor = \"8s\"\n\
                [[fault]]\nname = \"reassign\"\nreplicas = 1\non = \"topic\"\nfrom = \"1s\"\n\
                for = \"8s\"\n\
                [[fault]]\nname = \"kill\"\non = \"leader\"\nfrom = \"1500ms\"\nfor = \"1s\"\n\
                [[fault]]\nname = \"change-config\"\nkey = \"min.insync.replicas\"\nvalue = 3\n\
                from = \"2s\"\nfor = \"1s\"\n\
                [time]\nrun = \"25s\"\n";
    let cluster = ran(&plan(text), 3);
    let records = cluster.nemesis.records();
    let named = |name: &str| records.iter().filter(|r| r.name == name).collect::<Vec<_>>();
    assert!(records.iter().all(|record| record.state == FaultState::Cleared), "{records:#?}");
    let (changes, reassigned, killed) =
        (named("change-config"), named("reassign")[0], named("kill")[0]);
    assert_eq!(changes[0].nodes, ["queue"]);
    assert_eq!((changes[0].role.clone(), changes[0].partition.clone()), (Role::Topic, None));
    assert_eq!(reassigned.nodes, ["queue-0", "queue-1"]);
    assert_eq!(cluster.damaged_max, 1);
    // The limit is one node of three, and the kill overlapped with both.
    assert!(
        killed.confirmed_ms < reassigned.healed_ms && killed.confirmed_ms > reassigned.confirmed_ms
    );
    // The second change of the same setting waited until the first one was undone.
    assert!(changes[1].asked_ms >= changes[0].cleared_ms, "{changes:#?}");
}

#[test]
fn the_next_broker_fault_waits_for_full_isrs_while_other_faults_continue() {
    let text = "[target]\ncontrollers = 3\n[topic]\nname = \"queue\"\npartitions = 2\n\
                [[fault]]\nname = \"change-config\"\nkey = \"min.insync.replicas\"\nvalue = 1\n\
                from = \"1s\"\nfor = \"9s\"\n\
                [[fault]]\nname = \"stall\"\non = \"controller\"\nfrom = \"1s\"\nfor = \"9s\"\n\
                [[fault]]\nname = \"wipe\"\non = \"n1\"\nfrom = \"1500ms\"\nfor = \"1s\"\n\
                [[fault]]\nname = \"wipe\"\non = \"n2\"\nfrom = \"1600ms\"\nfor = \"1s\"\n\
                [time]\nrun = \"25s\"\n";
    let cluster = ran(&plan(text), 3);
    let records = cluster.nemesis.records();
    assert!(records.iter().all(|record| record.state == FaultState::Cleared), "{records:#?}");
    let [changed, stalled, first, second] = &records[..] else { panic!("{records:#?}") };
    // A broker that is alive again needs some time until its replicas are in sync.
    assert!(second.asked_ms.unwrap() >= first.cleared_ms.unwrap() + 200, "{records:#?}");
    assert!(second.cleared_ms < changed.healed_ms && second.cleared_ms < stalled.healed_ms);
}

#[test]
fn recreating_the_topic_excludes_other_faults_on_it() {
    let text = "[target]\nkind = \"kafka\"\n[topic]\nname = \"queue\"\npartitions = 2\n\
        [[fault]]\nname = \"reassign\"\nreplicas = 1\nfrom = \"1s\"\nfor = \"2s\"\n\
        [[fault]]\nname = \"delete-and-recreate-topic\"\nfrom = \"2s\"\nfor = \"2s\"\n\
        [[fault]]\nname = \"delete-records\"\nfrom = \"4s\"\nfor = \"0s\"\n\
        [time]\nrun = \"15s\"\n";
    let cluster = ran(&plan(text), 3);
    let records = cluster.nemesis.records();
    assert!(records.iter().all(|record| record.state == FaultState::Cleared), "{records:#?}");
    assert_eq!(records[1].nodes, ["queue"]);
    for pair in records.windows(2) {
        assert!(pair[1].asked_ms >= pair[0].cleared_ms, "{records:#?}");
    }
}

#[test]
fn transfer_leadership_needs_another_in_sync_replica_and_excludes_reassign() {
    let text = "[target]\nkind = \"kafka\"\n[topic]\nname = \"queue\"\npartitions = 1\n\
        [[fault]]\nname = \"reassign\"\nreplicas = 2\nfrom = \"1s\"\nfor = \"2s\"\n\
        [[fault]]\nname = \"transfer-leadership\"\nfrom = \"2s\"\nfor = \"1s\"\n\
        [time]\nrun = \"15s\"\n";
    let cluster = ran(&plan(text), 3);
    let records = cluster.nemesis.records();
    assert!(records.iter().all(|record| record.state == FaultState::Cleared), "{records:#?}");
    assert_eq!(records[1].nodes, ["queue-0"]);
    assert!(records[1].asked_ms >= records[0].cleared_ms, "{records:#?}");
}

#[test]
fn elect_preferred_waits_for_a_partition_that_needs_it() {
    let elect =
        "[[fault]]\nname = \"elect-preferred\"\non = \"partition\"\nfrom = \"4s\"\nfor = \"0s\"\n";
    let calm = ran(&plan(&format!("{elect}[time]\nrun = \"15s\"\n")), 1);
    let record = &calm.nemesis.records()[0];
    assert_eq!(record.state, FaultState::NotInjected);
    assert!(record.evidence[0].text.contains("no partition is led by another"), "{record:?}");
    // A killed leader returns as a follower.
    let kill = "[[fault]]\nname = \"kill\"\non = \"leader\"\nfrom = \"500ms\"\nfor = \"2s\"\n";
    let cluster = ran(&plan(&format!("{kill}{elect}[time]\nrun = \"15s\"\n")), 1);
    let record = &cluster.nemesis.records()[1];
    assert_eq!(record.state, FaultState::Cleared, "{record:?}");
    assert_eq!(Some(&record.nodes[0]), record.partition.as_ref(), "the partition that needed it");
}

#[test]
fn elect_unclean_waits_for_a_partition_without_a_leader() {
    let elect =
        "[[fault]]\nname = \"elect-unclean\"\non = \"partition\"\nfrom = \"2s\"\nfor = \"0s\"\n";
    let calm = ran(&plan(&format!("{elect}[time]\nrun = \"15s\"\n")), 1);
    let record = &calm.nemesis.records()[0];
    assert_eq!(record.state, FaultState::NotInjected);
    assert!(record.evidence[0].text.contains("no partition without a leader"), "{record:?}");
}

#[test]
fn delete_records_and_add_partitions_record_their_targets() {
    let text = "[target]\nkind = \"kafka\"\n[topic]\nname = \"queue\"\npartitions = 2\n\
                [[fault]]\nname = \"delete-records\"\nfrom = \"1s\"\nfor = \"0s\"\n\
                [[fault]]\nname = \"delete-records\"\non = \"topic\"\nkeep = 5\nfrom = \"2s\"\n\
                for = \"0s\"\n\
                [[fault]]\nname = \"add-partitions\"\nfrom = \"3s\"\nfor = \"3s\"\n\
                [[fault]]\nname = \"add-partitions\"\npartitions = 2\nfrom = \"4s\"\nfor = \"1s\"\n\
                [time]\nrun = \"15s\"\n";
    let cluster = ran(&plan(text), 3);
    let records = cluster.nemesis.records();
    assert!(records.iter().all(|record| record.state == FaultState::Cleared), "{records:#?}");
    assert_eq!(records[0].nodes, records[0].partition.clone().into_iter().collect::<Vec<_>>());
    assert_eq!(records[1].nodes, ["queue-0", "queue-1"]);
    assert_eq!(records[2].nodes, ["queue"]);
    assert!(records[3].asked_ms >= records[2].cleared_ms, "{records:#?}");
}
