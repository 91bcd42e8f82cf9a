//! Faults on the coordinator of the workload's group, or of a transactional id.

use super::*;
use std::collections::BTreeSet;

const OF_GROUPS: &str = "[workload]\nname = \"groups\"\n[topic]\npartitions = 3\n";

/// The current coordinator's name for the group and for each transactional id.
fn coordinators(cluster: &FakeCluster) -> BTreeMap<String, String> {
    let coordinators = cluster.coordinators().into_iter();
    coordinators
        .map(|(subject, broker)| (subject.to_string(), format!("n{}", broker.unwrap_or(-1))))
        .collect()
}

#[test]
fn the_current_coordinator_is_hit_also_after_it_has_moved() {
    let text = format!(
        "{OF_GROUPS}[[fault]]\nname = \"kill\"\non = \"coordinator\"\nfrom = \"1s\"\n\
         every = \"4s\"\nfor = \"1s\"\n\
         [time]\nrun = \"60s\"\n"
    );
    let plan = plan(&text);
    let mut cluster = FakeCluster::new(&plan, 3, Misbehavior::default());
    cluster.tick();
    cluster.nemesis.on_event(0, Event::Begin);
    let mut hit = BTreeSet::new();
    let mut meant = BTreeSet::new();
    while !cluster.nemesis.is_finished() {
        let before = coordinators(&cluster);
        let count = hit.len();
        cluster.tick();
        for record in cluster.nemesis.records().iter().filter(|record| record.asked_ms.is_some()) {
            if hit.insert(record.id) {
                let subject = &record.parameters["coordinator_of"];
                assert_eq!(record.nodes, [before[subject].clone()], "{subject}: {before:?}");
                meant.insert((subject.clone(), record.nodes[0].clone()));
            }
        }
        assert!(hit.len() <= count + 1);
    }
    let states = cluster.nemesis.records();
    assert!(states.iter().all(|record| record.state == FaultState::Cleared), "{states:#?}");
    let nodes_of = |subject: &str| meant.iter().filter(|(role, _)| role == subject).count();
    assert!(nodes_of("group g") > 1, "the group's coordinator moved: {meant:?}");
    assert!(
        meant.iter().any(|(subject, _)| subject.starts_with("transactional id t")),
        "{meant:?}"
    );
}

#[test]
fn all_steps_of_a_recipe_use_the_same_group_or_transactional_id() {
    let recipe = "[[recipe]]\nname = \"mine\"\ndamage = \"any\"\nfrom = \"1s\"\nevery = \"6s\"\n\
        [[recipe.step]]\ndo = \"kill\"\non = \"coordinator\"\n\
        [[recipe.step]]\nwait = \"time\"\nfor = \"500ms\"\n\
        [[recipe.step]]\ndo = \"stall\"\non = \"coordinator\"\n\
        [time]\nrun = \"60s\"\n";
    let cluster = ran(&plan(&format!("{OF_GROUPS}{recipe}")), 3);
    let records = cluster.nemesis.records();
    assert!(records.iter().all(|record| record.state == FaultState::Cleared), "{records:#?}");
    for pair in records.chunks(2) {
        let subject_of = |record: &FaultRecord| record.parameters["coordinator_of"].clone();
        assert_eq!(subject_of(&pair[0]), subject_of(&pair[1]));
        assert_ne!(pair[0].nodes, pair[1].nodes, "the coordinator has moved");
    }
}
