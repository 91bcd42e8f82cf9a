//! Faults on the voters of the metadata quorum.

use super::*;

const HEAD: &str = "[target]\nkind = \"kafka\"\ncontrollers = 3\n[time]\nrun = \"30s\"\n";

fn records(faults: &str) -> Vec<model::fault::FaultRecord> {
    let cluster = ran(&plan(&format!("{HEAD}{faults}")), 3);
    let records = cluster.nemesis.records();
    assert!(records.iter().all(|record| record.state == FaultState::Cleared), "{records:#?}");
    records
}

fn fault(name: &str, on: &str, from: &str, hold: &str) -> String {
    format!("[[fault]]\nname = \"{name}\"\non = \"{on}\"\nfrom = \"{from}\"\nfor = \"{hold}\"\n")
}

#[test]
fn with_two_voters_left_none_is_killed_but_the_removed_one_may_be() {
    let removal = fault("remove-voter", "c3", "1s", "8s");
    let records = records(
        &[
            removal,
            fault("kill", "c3", "2s", "1s"),
            fault("kill", "controller-follower", "5s", "1s"),
        ]
        .concat(),
    );
    let (removed, own, other) = (&records[0], &records[1], &records[2]);
    assert!(own.confirmed_ms > removed.confirmed_ms && own.cleared_ms < removed.healed_ms);
    assert!(other.asked_ms >= removed.cleared_ms, "{records:#?}");
}

#[test]
fn a_voter_is_removed_only_when_the_remaining_ones_are_undamaged() {
    let kill = fault("kill", "c2", "1s", "4s");
    let records = records(&[kill, fault("remove-voter", "c3", "2s", "1s")].concat());
    assert!(records[1].asked_ms >= records[0].cleared_ms, "{records:#?}");
}

#[test]
fn before_the_first_observation_the_voters_are_those_of_the_plan() {
    let plan = plan(&HEAD.replace("= 3", "= 3\nquorum = \"dynamic\"\nobservers = 1"));
    let cluster = FakeCluster::new(&plan, 1, Misbehavior::default());
    assert_eq!(cluster.nemesis.view().voters(), &BTreeSet::from([101, 102, 103]), "c4 observes");
}

#[test]
fn one_of_four_voters_may_be_killed() {
    let addition = fault("add-voter", "controller-observer", "1s", "6s");
    let kills = [fault("kill", "c1", "2s", "2s"), fault("kill", "c4", "3s", "1s")].concat();
    let records = records(&[addition, kills].concat());
    let (added, first, second) = (&records[0], &records[1], &records[2]);
    assert_eq!(added.nodes, ["c4"]);
    assert!(first.confirmed_ms > added.confirmed_ms && first.cleared_ms < added.healed_ms);
    // Two of four would be half of them.
    assert!(second.asked_ms >= first.cleared_ms, "{records:#?}");
}

#[test]
fn controller_roles_depend_on_the_current_voters() {
    let records = records(
        &[
            fault("remove-voter", "controller", "1s", "4s"),
            fault("stall", "controller-observer", "2s", "500ms"),
            fault("add-voter", "controller-observer", "10s", "1s"),
        ]
        .concat(),
    );
    assert_eq!(records[0].nodes, ["c1"], "the active controller");
    assert!(["c1", "c4"].contains(&records[1].nodes[0].as_str()), "{records:#?}");
    assert_eq!(records[2].nodes, ["c4"]);
}

#[test]
fn a_removed_voter_is_added_again_before_it_is_removed_a_second_time() {
    let removal = |from| fault("remove-voter", "controller-follower", from, "3s");
    let records = records(&[removal("1s"), removal("2s")].concat());
    // The second fault targets another voter, or waits.
    assert!(records[1].nodes != records[0].nodes || records[1].asked_ms >= records[0].cleared_ms);
}

#[test]
fn a_removed_voter_does_not_have_the_role_controller() {
    let text = "[limits]\ndamaged = 1\n[[recipe]]\nname = \"own\"\nfrom = \"1s\"\n\
        [[recipe.step]]\ndo = \"remove-voter\"\non = \"controller\"\n\
        [[recipe.step]]\ndo = \"kill\"\non = \"controller\"\n";
    let plan = plan(&format!("{HEAD}{text}"));
    // The observer still reports the removed voter as the active controller when the second step is
    // due.
    let mut cluster =
        FakeCluster::new(&plan, 3, Misbehavior { observe_every_ms: 700, ..Misbehavior::default() });
    cluster.run(&plan);
    let [removed, killed] = &injected(&cluster)[..] else { panic!("two faults") };
    assert_eq!((removed.0.as_str(), killed.0.as_str()), ("remove-voter", "kill"));
    assert!(!killed.1.is_empty() && removed.1 != killed.1, "{removed:?} {killed:?}");
}

#[test]
fn a_controller_counts_against_the_limit_while_its_vote_is_being_changed() {
    for (change, on, changed) in
        [("remove-voter", "c3", "c3"), ("add-voter", "controller-observer", "c4")]
    {
        let plan = plan(&format!(
            "{HEAD}[limits]\ndamaged = 1\n{}{}{}",
            fault(change, on, "1s", "9s"),
            fault("stall", changed, "2s", "4s"),
            fault("stall", "c2", "3s", "1s"),
        ));
        // The observer reports the change before the stalls, or only after them.
        for observe_every_ms in [100, 20_000] {
            let misbehavior = Misbehavior { observe_every_ms, ..Misbehavior::default() };
            let mut cluster = FakeCluster::new(&plan, 3, misbehavior);
            cluster.run(&plan);
            assert_eq!(cluster.damaged_max, 1, "{change}, observed every {observe_every_ms} ms");
        }
    }
}
