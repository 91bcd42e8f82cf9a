mod clients;
mod confirmation;
mod coordinators;
mod evidence;
mod failover;
mod fake_cluster;
mod holds;
mod mixes;
mod outage;
mod replace;
mod safety;
mod tentative;
mod topics;
mod voters;

use super::*;
use fake_cluster::{FakeCluster, Misbehavior, TICK_MS, plan, shipped_plan};
use model::fault::Destroys;
use plan::target::Expect;
use proptest::prelude::*;

const DEDICATED: &str = "[target]\ncontrollers = 1\n[topic]\npartitions = 3\n";

/// A plan with a dedicated controller that runs the recipe once.
fn with_recipe(recipe: &str) -> Plan {
    plan(&format!("{DEDICATED}{recipe}\n[time]\nrun = \"30s\"\n"))
}

fn ran(plan: &Plan, seed: u64) -> FakeCluster {
    let mut cluster = FakeCluster::new(plan, seed, Misbehavior::default());
    cluster.run(plan);
    cluster
}

/// The kinds of a record's evidence, in order.
fn kinds(record: &FaultRecord) -> Vec<&str> {
    record.evidence.iter().map(|item| item.kind.as_ref()).collect()
}

/// `(name, nodes)` of the injected faults, in order.
fn injected(cluster: &FakeCluster) -> Vec<(String, Vec<String>)> {
    let records = cluster.nemesis.records();
    records.into_iter().map(|record| (record.name, record.nodes)).collect()
}

#[test]
fn a_fault_goes_from_planned_to_cleared_with_evidence() {
    let plan = plan("[[fault]]\nname = \"kill\"\non = \"leader\"\nfrom = \"1s\"\nfor = \"2s\"\n");
    let cluster = ran(&plan, 1);
    let [record] = &cluster.nemesis.records()[..] else { panic!("one fault was planned") };
    assert_eq!((record.state, record.destroys), (FaultState::Cleared, Destroys::Nothing));
    assert_eq!(record.planned_ms, 1000);
    let confirmed_ms = record.confirmed_ms.unwrap();
    let healed_ms = record.healed_ms.unwrap();
    assert!(record.asked_ms.unwrap() >= 1000 && confirmed_ms >= record.asked_ms.unwrap());
    assert!((confirmed_ms + 2000..confirmed_ms + 2000 + 2 * TICK_MS).contains(&healed_ms));
    // A killed broker has returned when the cluster lists it as alive, not when its process runs.
    assert!(record.cleared_ms.unwrap() >= healed_ms + 300);
    assert_eq!(record.evidence.len(), 2, "{:?}", record.evidence);
    assert_eq!(record.nodes.len(), 1);
    assert!(cluster.damaged().is_empty());
}

#[test]
fn a_fault_that_follows_its_role_moves_from_the_old_node_to_the_new_one() {
    let text = "[[fault]]\nname = \"stall\"\non = \"leader\"\nfollow = true\nfrom = \"1s\"\n\
                for = \"6s\"\n";
    let cluster = ran(&plan(text), 1);
    let [record] = &cluster.nemesis.records()[..] else { panic!("one fault was planned") };
    assert_eq!(record.state, FaultState::Cleared, "{:?}", record.evidence);
    assert!(record.nodes.len() > 1, "{:?}", record.evidence);
    let moves = record.evidence.iter().filter(|item| item.kind == "role_followed");
    assert!(moves.count() >= record.nodes.len() - 1, "{:?}", record.evidence);
    // All legs together last as long as the plan says.
    let lasted_ms = record.cleared_ms.unwrap() - record.asked_ms.unwrap();
    assert!((6_000..9_000).contains(&lasted_ms), "{lasted_ms}");
    assert_eq!(record.parameters["follow"], "true");
    // The legs do not overlap, and the fault is confirmed in the first one.
    assert!(record.confirmed_ms < Some(record.legs[1].asked_ms), "{record:?}");
    let ends = record.legs.iter().map(|leg| leg.cleared_ms);
    let begins = record.legs.iter().skip(1).map(|leg| Some(leg.asked_ms)).chain([None]);
    assert!(ends.zip(begins).all(|(end, next)| end <= next && end.is_some() == next.is_some()));
    let on: BTreeSet<&String> = record.legs.iter().flat_map(|leg| &leg.nodes).collect();
    assert_eq!(on, record.nodes.iter().collect());
    assert!(cluster.damaged().is_empty());
    let still = ran(&plan(&text.replace("follow = true\n", "")), 1);
    assert_eq!(still.nemesis.records()[0].nodes.len(), 1);
}

#[test]
fn no_recipe_harms_more_brokers_than_an_external_cluster_allows() {
    for (allowed, expected) in [(5, FaultState::Cleared), (3, FaultState::NotInjected)] {
        let plan = plan(&format!(
            "[target]\nkind = \"external\"\nbootstrap = [\"k:1\"]\nnodes = 5\ndamaged = {allowed}\n\
             node = [{{ inject = \"i\", heal = \"h\" }}]\n\
             [[recipe]]\nname = \"all\"\ndamage = \"any\"\n\
             step = [{{ id = \"s\", do = \"stall\", on = \"all\" }}]\n"
        ));
        assert_eq!(ran(&plan, 1).nemesis.records()[0].state, expected);
    }
}

#[test]
fn a_fault_on_a_rack_hits_all_of_its_nodes() {
    let plan = plan(
        "[target]\nnodes = 6\ncontrollers = 3\n\
         racks = [[\"n1\", \"n4\", \"c1\"], [\"n2\", \"n5\", \"c2\"], [\"n3\", \"n6\", \"c3\"]]\n\
         [limits]\ndamaged = 2\n[time]\nrun = \"20s\"\n\
         [[fault]]\nname = \"kill\"\non = \"rack\"\nfrom = \"1s\"\nevery = \"3s\"\nfor = \"1s\"\n",
    );
    let cluster = ran(&plan, 1);
    let hit: BTreeSet<Vec<String>> =
        injected(&cluster).into_iter().map(|(_, nodes)| nodes).collect();
    let racks = plan.target.racks.expect("it has them");
    assert!(hit.len() > 1, "a rack is drawn each time: {hit:?}");
    for nodes in hit {
        let as_set = |nodes: &[String]| nodes.iter().cloned().collect::<BTreeSet<_>>();
        assert!(racks.iter().any(|rack| as_set(rack) == as_set(&nodes)), "{nodes:?}");
    }
}

#[test]
fn every_change_of_a_record_is_published_in_order() {
    let plan =
        plan("[limits]\ndamaged = 3\n[[fault]]\nname = \"stall\"\non = \"all\"\nfor = \"2s\"\n");
    let mut cluster = ran(&plan, 1);
    let changes = cluster.nemesis.take_changes();
    assert!(
        changes.windows(2).all(|two| two[0] != two[1]),
        "a record was published twice without a change"
    );
    let mut distinct: Vec<FaultState> = changes.iter().map(|record| record.state).collect();
    distinct.dedup();
    use FaultState::{Asked, Cleared, Confirmed, Planned};
    assert_eq!(distinct, [Planned, Asked, Confirmed, Cleared]);
    assert!(cluster.nemesis.take_changes().is_empty());
}

#[test]
fn the_default_plan_injects_all_faults_within_its_run_time() {
    let plan = shipped_plan("acked-writes-survive");
    for seed in 0..5 {
        let cluster = ran(&plan, seed);
        for record in cluster.nemesis.records() {
            assert_eq!(record.state, FaultState::Cleared, "{record:?}");
        }
        assert_eq!(cluster.damaged_max, 1);
        assert!(cluster.now_ms < plan.time.run.0, "{}", cluster.now_ms);
    }
}

#[test]
fn a_due_fault_waits_for_the_cluster_to_recover() {
    let text = "[[fault]]\nname = \"kill\"\non = \"one\"\nfrom = \"0s\"\nevery = \"100ms\"\n\
                count = 5\nfor = \"1s\"\n";
    let plan = plan(text);
    let cluster = ran(&plan, 3);
    let records = cluster.nemesis.records();
    assert!(records.iter().all(|record| record.state == FaultState::Cleared));
    for pair in records.windows(2) {
        assert!(pair[1].asked_ms.unwrap() >= pair[0].cleared_ms.unwrap());
    }
    assert_eq!(cluster.damaged_max, 1);
}

#[test]
fn a_higher_limit_allows_faults_at_the_same_time_but_not_on_one_process() {
    let text = "[limits]\ndamaged = 2\n[[fault]]\nname = \"stall\"\non = \"one\"\nfrom = \"0s\"\n\
                every = \"200ms\"\ncount = 20\nfor = \"1s\"\n";
    let plan = plan(text);
    let cluster = ran(&plan, 3);
    assert_eq!(cluster.damaged_max, 2);
    // The fake cluster panics if a process has two faults at once.
    assert!(cluster.nemesis.records().iter().all(|record| record.state == FaultState::Cleared));
}

#[test]
fn a_fault_whose_role_no_node_has_is_recorded_as_not_injected() {
    let plan = plan("[[fault]]\nname = \"kill\"\non = \"last-in-sync\"\nfrom = \"1s\"\n");
    let cluster = ran(&plan, 1);
    let [record] = &cluster.nemesis.records()[..] else { panic!("one fault was planned") };
    assert_eq!(record.state, FaultState::NotInjected);
    assert_eq!(kinds(record), ["not_injected"]);
    assert!(record.evidence[0].text.contains("not a single replica"), "{:?}", record.evidence);
    assert_eq!(record.asked_ms, None);
}

#[test]
fn a_fault_without_an_effect_is_not_confirmed_but_still_healed() {
    let plan = plan("[[fault]]\nname = \"stall\"\non = \"leader\"\nfrom = \"1s\"\nfor = \"1s\"\n");
    let mut cluster =
        FakeCluster::new(&plan, 1, Misbehavior { no_effect: true, ..Misbehavior::default() });
    cluster.run(&plan);
    let [record] = &cluster.nemesis.records()[..] else { panic!("one fault was planned") };
    assert_eq!(record.state, FaultState::NotConfirmed);
    assert!(record.confirmed_ms.is_none() && record.cleared_ms.is_some());
    assert!(cluster.actions.iter().any(|(_, action)| matches!(action, Action::Heal { .. })));
}

#[test]
fn healing_is_repeated_until_it_succeeds() {
    let plan = plan("[[fault]]\nname = \"kill\"\non = \"leader\"\nfrom = \"1s\"\nfor = \"1s\"\n");
    let mut cluster = FakeCluster::new(
        &plan,
        1,
        Misbehavior { action_failure_percent: 60, ..Misbehavior::default() },
    );
    // The seed determines which actions fail.
    cluster.run(&plan);
    assert!(cluster.damaged().is_empty());
    let heals = cluster.actions.iter().filter(|(_, action)| matches!(action, Action::Heal { .. }));
    assert!(heals.count() < 30);
}

#[test]
fn a_node_that_exits_again_is_not_returned_and_a_failed_healing_is_not_cleared() {
    let plan = plan("[[fault]]\nname = \"kill\"\non = \"leader\"\nfrom = \"1s\"\nfor = \"1s\"\n");
    for (misbehavior, state) in [
        (Misbehavior { nodes_exit: true, ..Misbehavior::default() }, FaultState::NotReturned),
        (Misbehavior { healing_fails: true, ..Misbehavior::default() }, FaultState::NotCleared),
    ] {
        let mut cluster = FakeCluster::new(&plan, 1, misbehavior);
        cluster.run(&plan);
        let [record] = &cluster.nemesis.records()[..] else { panic!("one fault was planned") };
        assert_eq!(record.state, state, "{:?}", record.evidence);
        assert_eq!(record.cleared_ms, None);
    }
}

#[test]
fn heal_all_ends_every_fault_at_any_time() {
    let plan = with_recipe("[[recipe]]\nname = \"shrink-isr-wipe-leader\"\nfrom = \"1s\"\n");
    for stop_ms in (0..9_000).step_by(97) {
        let mut cluster = FakeCluster::new(&plan, 5, Misbehavior::default());
        let mut shorter = plan.clone();
        shorter.time.run.0 = stop_ms;
        shorter.time.heal.0 = 10_000;
        // `run` waits until the end of run + heal, so the run phase is shortened.
        cluster.nemesis.on_event(0, Event::Begin);
        while cluster.now_ms < stop_ms {
            cluster.tick();
        }
        let mut stopped = plan.clone();
        stopped.time.run = plan::Millis(0);
        cluster.run(&stopped);
        assert!(cluster.damaged().is_empty(), "stopped at {stop_ms}");
        for record in cluster.nemesis.records() {
            assert_ne!(record.state, FaultState::Planned);
            assert_ne!(record.state, FaultState::NotCleared);
        }
    }
}

#[test]
fn no_fault_is_injected_after_heal_all() {
    let plan = plan("[[fault]]\nname = \"kill\"\non = \"one\"\nfrom = \"0s\"\nevery = \"1s\"\n");
    let mut cluster = FakeCluster::new(&plan, 5, Misbehavior::default());
    cluster.nemesis.on_event(0, Event::Begin);
    cluster.nemesis.heal_all(0);
    for _ in 0..2000 {
        cluster.tick();
    }
    assert!(cluster.actions.is_empty());
    assert!(cluster.nemesis.is_finished());
    let states: Vec<FaultState> =
        cluster.nemesis.records().iter().map(|record| record.state).collect();
    assert!(states.iter().all(|state| *state == FaultState::NotInjected));
}

#[test]
fn starve_followers_kill_leader_kills_the_leader_while_the_followers_are_still_in_sync() {
    let plan = with_recipe("[[recipe]]\nname = \"starve-followers-kill-leader\"\nfrom = \"1s\"\n");
    let cluster = ran(&plan, 2);
    let records = cluster.nemesis.records();
    let [starve, kill] = &records[..] else { panic!("two faults") };
    assert_eq!((starve.name.as_str(), starve.nodes.len()), ("stall", 2));
    assert_eq!((kill.name.as_str(), kill.nodes.len()), ("kill", 1));
    assert!(!starve.nodes.contains(&kill.nodes[0]));
    assert_eq!(kill.recipe.as_deref(), Some("starve-followers-kill-leader"));
    assert_eq!(kill.partition, starve.partition);
    assert!(kill.confirmed_ms.unwrap() < starve.asked_ms.unwrap() + 1000);
    assert!(starve.healed_ms.unwrap() >= kill.confirmed_ms.unwrap());
    assert!(kill.healed_ms.unwrap() >= starve.healed_ms.unwrap() + 1500);
    assert!(records.iter().all(|record| record.state == FaultState::Cleared));
}

#[test]
fn shrink_isr_wipe_leader_wipes_the_last_replica_and_heals_the_others_first() {
    let plan = with_recipe("[[recipe]]\nname = \"shrink-isr-wipe-leader\"\nfrom = \"1s\"\n");
    let cluster = ran(&plan, 2);
    let records = cluster.nemesis.records();
    let [starve, wipe] = &records[..] else { panic!("two faults") };
    assert_eq!((wipe.name.as_str(), wipe.destroys), ("wipe", Destroys::Disk));
    assert!(cluster.was_wiped(&wipe.nodes[0]));
    assert!(wipe.asked_ms.unwrap() >= starve.asked_ms.unwrap() + 1000);
    assert!(wipe.healed_ms.unwrap() > starve.healed_ms.unwrap());
    assert!(records.iter().all(|record| record.state == FaultState::Cleared));
}

#[test]
fn fail_over_twice_leaves_the_last_replica_as_the_leader() {
    let plan = with_recipe("[[recipe]]\nname = \"fail-over-twice\"\nfrom = \"1s\"\n");
    // Also with an observer that is too slow to see the first election: the second leader is known
    // in advance.
    for observe_every_ms in [0, 100, 1500] {
        let mut cluster =
            FakeCluster::new(&plan, 2, Misbehavior { observe_every_ms, ..Misbehavior::default() });
        cluster.run(&plan);
        failed_over_twice(&cluster);
    }
}

fn failed_over_twice(cluster: &FakeCluster) {
    let records = cluster.nemesis.records();
    let [lag, last, first, second] = &records[..] else { panic!("four faults") };
    assert_eq!(lag.nodes, second.nodes, "the lagging follower is the second leader");
    assert_ne!(last.nodes, second.nodes);
    assert_ne!(first.nodes, second.nodes);
    // The last replica is stalled for less than its session timeout, and continues after the second
    // leader was stopped.
    assert!(last.healed_ms.unwrap() < last.asked_ms.unwrap() + 1000);
    assert!(last.healed_ms.unwrap() >= second.confirmed_ms.unwrap());
    assert!(second.healed_ms.unwrap() >= last.healed_ms.unwrap() + 300);
    assert!(records.iter().all(|record| record.state == FaultState::Cleared), "{records:#?}");
}

#[test]
fn zombie_leader_returns_makes_the_stalled_leader_lead_again() {
    let plan = with_recipe("[[recipe]]\nname = \"zombie-leader-returns\"\nfrom = \"1s\"\n");
    let cluster = ran(&plan, 2);
    let records = cluster.nemesis.records();
    let [zombie, kill] = &records[..] else { panic!("two faults") };
    assert_ne!(zombie.nodes, kill.nodes);
    assert!(kill.asked_ms.unwrap() >= zombie.cleared_ms.unwrap());
    let partition: usize =
        kill.partition.as_ref().unwrap().rsplit_once('-').unwrap().1.parse().unwrap();
    assert_eq!(format!("n{}", cluster.leader(partition)), zombie.nodes[0]);
    assert_eq!(cluster.isr(partition).len(), 3);
    assert!(records.iter().all(|record| record.state == FaultState::Cleared));
}

#[test]
fn kill_leader_mid_retry_kills_the_leader_while_one_follower_lags() {
    let plan = with_recipe("[[recipe]]\nname = \"kill-leader-mid-retry\"\nfrom = \"1s\"\n");
    let cluster = ran(&plan, 2);
    let records = cluster.nemesis.records();
    let [starve, kill] = &records[..] else { panic!("two faults") };
    assert_eq!((starve.nodes.len(), kill.nodes.len()), (1, 1));
    assert!(starve.healed_ms.unwrap() < starve.asked_ms.unwrap() + 1000);
    assert!(records.iter().all(|record| record.state == FaultState::Cleared));
}

#[test]
fn fence_leader_let_it_return_heals_the_leader_after_another_election() {
    let plan = with_recipe("[[recipe]]\nname = \"fence-leader-let-it-return\"\nfrom = \"1s\"\n");
    let cluster = ran(&plan, 2);
    let records = cluster.nemesis.records();
    let [fence] = &records[..] else { panic!("one fault") };
    assert_eq!((fence.state, fence.nodes.len()), (FaultState::Cleared, 1));
    assert!(!fence.parameters["cut_from"].contains("clients"), "its clients still reach it");
    assert!(fence.parameters["cut_from"].contains("c1"));
    // Later than the session timeout, with time for sends to the new leader.
    assert!(fence.healed_ms.unwrap() >= fence.confirmed_ms.unwrap() + 1500);
    let partition: usize =
        fence.partition.as_ref().unwrap().rsplit_once('-').unwrap().1.parse().unwrap();
    assert_ne!(format!("n{}", cluster.leader(partition)), fence.nodes[0]);
    assert_eq!(cluster.isr(partition).len(), 3);
}

#[test]
fn majority_without_the_tail_returns_while_the_complete_replica_is_down() {
    let plan = with_recipe("[[recipe]]\nname = \"majority-without-the-tail\"\nfrom = \"1s\"\n");
    let cluster = ran(&plan, 2);
    let records = cluster.nemesis.records();
    let [starve, dark, away] = &records[..] else { panic!("three faults") };
    assert_eq!((dark.name.as_str(), dark.destroys), ("power-loss", Destroys::Unsynced));
    let hit: BTreeSet<&String> =
        [starve, dark, away].iter().flat_map(|record| &record.nodes).collect();
    assert_eq!(hit.len(), 3, "each of the three replicas once");
    assert!(away.confirmed_ms.unwrap() <= dark.healed_ms.unwrap());
    // No replica may be elected meanwhile, so the recipe waits as long as it can.
    assert!(away.healed_ms.unwrap() >= starve.cleared_ms.unwrap() + 4_000, "{records:#?}");
    assert!(records.iter().all(|record| record.state == FaultState::Cleared), "{records:#?}");
}

#[test]
fn cut_clients_kill_leader_kills_the_leader_while_clients_receive_no_responses() {
    let plan = with_recipe("[[recipe]]\nname = \"cut-clients-kill-leader\"\nfrom = \"1s\"\n");
    let cluster = ran(&plan, 2);
    let records = cluster.nemesis.records();
    let [clients, kill] = &records[..] else { panic!("two faults") };
    assert_eq!((clients.nodes.len(), clients.parameters["cut_from"].as_str()), (3, "clients"));
    assert_eq!(clients.parameters["direction"], "out");
    assert!(kill.confirmed_ms.unwrap() < clients.healed_ms.unwrap());
    assert!(kill.healed_ms.unwrap() >= clients.healed_ms.unwrap());
    assert!(records.iter().all(|record| record.state == FaultState::Cleared), "{records:#?}");
}

#[test]
fn a_rolling_restart_continues_when_every_replica_is_in_sync() {
    let plan = shipped_plan("rolling-restart");
    let cluster = ran(&plan, 3);
    let records = cluster.nemesis.records();
    let nodes: Vec<&str> = records.iter().map(|record| record.nodes[0].as_str()).collect();
    assert_eq!(nodes, ["n1", "n2", "n3"]);
    for pair in records.windows(2) {
        assert!(pair[1].asked_ms.unwrap() >= pair[0].cleared_ms.unwrap());
    }
    assert_eq!(cluster.damaged_max, 1);
}

#[test]
fn a_recipe_is_abandoned_and_healed_if_a_step_has_no_target() {
    let recipe = "[[recipe]]\nname = \"mine\"\ndamage = \"any\"\nfrom = \"1s\"\n[[recipe.step]]\n\
                  id = \"a\"\ndo = \"stall\"\non = \"follower\"\n[[recipe.step]]\nid = \"b\"\n\
                  do = \"kill\"\non = \"successor\"\n[[recipe.step]]\nid = \"c\"\ndo = \"kill\"\n\
                  on = \"leader\"\n";
    let cluster = ran(&with_recipe(recipe), 2);
    let states: Vec<FaultState> =
        cluster.nemesis.records().iter().map(|record| record.state).collect();
    use FaultState::{Cleared, NotInjected};
    assert_eq!(states, [Cleared, NotInjected, NotInjected]);
    assert!(cluster.damaged().is_empty());
    let reason = cluster.nemesis.records()[1].evidence[0].fields["reason"].clone();
    assert!(reason.as_str().is_some_and(|reason| reason.contains("no new leader")), "{reason}");
}

#[test]
fn a_limited_recipe_does_not_exceed_the_limits() {
    let recipe = "[[recipe]]\nname = \"mine\"\nfrom = \"1s\"\n[[recipe.step]]\nid = \"a\"\n\
                  do = \"stall\"\non = \"follower\"\n[[recipe.step]]\nid = \"b\"\ndo = \"kill\"\n\
                  on = \"leader\"\n";
    let cluster = ran(&with_recipe(recipe), 2);
    assert!(cluster.damaged_max <= 1);
    assert_eq!(cluster.nemesis.records()[1].state, FaultState::NotInjected);
}

#[test]
fn recipes_run_alone() {
    let text = "[[fault]]\nname = \"stall\"\non = \"one\"\nfrom = \"0s\"\nevery = \"700ms\"\n\
                for = \"500ms\"\n[[recipe]]\nname = \"starve-followers-kill-leader\"\n\
                from = \"3s\"\nevery = \"5s\"\ncount = 2\n";
    let plan = with_recipe(text);
    let mut cluster = FakeCluster::new(&plan, 9, Misbehavior::default());
    cluster.run(&plan);
    let records = cluster.nemesis.records();
    let span = |record: &FaultRecord| record.asked_ms.zip(record.cleared_ms);
    let recipes = records.iter().filter(|record| record.recipe.is_some()).filter_map(span);
    for (from, to) in recipes {
        let singles = records.iter().filter(|record| record.recipe.is_none()).filter_map(span);
        assert!(singles.into_iter().all(|(requested, cleared)| cleared <= from || requested >= to));
    }
}

#[test]
fn the_same_events_give_the_same_actions() {
    let plan = shipped_plan("acked-writes-survive");
    assert_eq!(ran(&plan, 11).actions, ran(&plan, 11).actions);
    assert_ne!(injected(&ran(&plan, 11)), injected(&ran(&plan, 12)));
}

#[test]
fn every_shipped_plan_heals_all_of_its_faults() {
    for shipped in plan::shipped::PLANS {
        let loaded = plan::load(shipped.name, shipped.text, &[]).unwrap();
        let cells = loaded.cells.into_iter().map(|cell| cell.plan);
        for plan in cells.chain([loaded.plan]) {
            let cluster = ran(&plan, 4);
            let records = cluster.nemesis.records();
            assert!(!records.is_empty() || plan.mirror.is_some());
            for record in records {
                assert_eq!(record.state, FaultState::Cleared, "{} {record:#?}", plan.name);
            }
            // The run time of the plan is long enough for its schedule. This cluster has no
            // operator, so a wait for one times out.
            let limit_ms = plan.time.run.0 + plan.time.operator.map_or(0, |_| plan.time.heal.0);
            assert!(cluster.now_ms <= limit_ms, "{}: {} ms", plan.name, cluster.now_ms);
        }
    }
}

#[test]
fn unexpected_events_are_ignored() {
    let plan = plan("[[fault]]\nname = \"kill\"\non = \"leader\"\n");
    let mut nemesis = FakeCluster::new(&plan, 1, Misbehavior::default()).nemesis;
    let node = "n1".to_string();
    let evidence = Vec::new();
    for event in [
        Event::Done { fault_id: 1, node: node.clone() },
        Event::Confirmed { fault_id: 7, node: node.clone(), evidence: evidence.clone() },
        Event::Cleared { fault_id: 1, node: "n9".to_string(), evidence },
        Event::Failed { fault_id: 1, node, error: String::new() },
        Event::Acked { counts: Vec::new() },
        Event::Tick,
    ] {
        assert!(nemesis.on_event(5, event).is_empty());
    }
    assert_eq!(nemesis.next_tick_ms(5), None);
    assert_eq!(nemesis.records()[0].state, FaultState::Planned);
}

#[test]
fn a_cut_and_a_kill_may_overlap_on_one_node() {
    for (first, second) in [("cut", "kill"), ("kill", "cut")] {
        let fault = |name: &str, from: &str, held: &str| {
            let peers = if name == "cut" { "peers = \"everyone\"\n" } else { "" };
            format!(
                "[[fault]]\nname = \"{name}\"\n{peers}on = \"n1\"\nfrom = \"{from}\"\n\
                 for = \"{held}\"\n"
            )
        };
        // The second fault ends before the first one, then after it.
        for (held, again) in [("6s", "1s"), ("3s", "6s")] {
            let text = fault(first, "1s", held) + &fault(second, "2s", again);
            let cluster = ran(&plan(&text), 1);
            let records = cluster.nemesis.records();
            let [one, two] = &records[..] else { panic!("two faults were planned") };
            for record in &records {
                assert_eq!(record.state, FaultState::Cleared, "{first} {second} {record:?}");
                assert_eq!(record.nodes, ["n1"]);
            }
            assert!(two.asked_ms.unwrap() < one.healed_ms.unwrap(), "they overlap");
            // The end of a fault does not depend on the other one.
            let (inner, outer) = if held == "6s" { (two, one) } else { (one, two) };
            assert!(inner.cleared_ms.unwrap() < outer.healed_ms.unwrap(), "{first} {second}");
            assert_eq!((cluster.overlaps, cluster.damaged_max), (1, 1));
        }
    }
}

#[test]
fn a_process_never_has_two_faults_at_the_same_time() {
    let text = "[[fault]]\nname = \"stutter\"\non = \"n1\"\nfrom = \"1s\"\nfor = \"2s\"\n\
        [[fault]]\nname = \"terminate\"\non = \"n1\"\nfrom = \"1s\"\nfor = \"1s\"\n";
    let cluster = ran(&plan(text), 1);
    let records = cluster.nemesis.records();
    assert!(records[1].asked_ms.unwrap() >= records[0].cleared_ms.unwrap());
    assert!(records.iter().all(|record| record.state == FaultState::Cleared));
    assert_eq!(cluster.overlaps, 0);
}

#[test]
fn peers_are_determined_at_the_injection_and_recorded() {
    let text = "[[fault]]\nname = \"cut\"\non = \"leader\"\npeers = \"followers\"\n\
                direction = \"in\"\nfrom = \"1s\"\nfor = \"2s\"\n\
                [[fault]]\nname = \"isolate\"\non = \"controller\"\nhow = \"reject\"\n\
                from = \"9s\"\nfor = \"2s\"\n";
    let cluster = ran(&plan(text), 1);
    let records = cluster.nemesis.records();
    let [cut, isolate] = &records[..] else { panic!("two faults") };
    let others = |node: &str, more: &str| {
        let names = ["n1", "n2", "n3"].into_iter().filter(|name| *name != node);
        names.chain(Some(more).filter(|more| !more.is_empty())).collect::<Vec<_>>().join(" ")
    };
    let parameter = |record: &FaultRecord, key: &str| record.parameters[key].clone();
    assert_eq!(parameter(cut, "cut_from"), others(&cut.nodes[0], ""));
    assert_eq!(parameter(cut, "peers"), "followers");
    assert_eq!((parameter(cut, "direction"), parameter(cut, "how")), ("in".into(), "drop".into()));
    assert_eq!(parameter(isolate, "cut_from"), others(&isolate.nodes[0], "clients"));
    assert_eq!(parameter(isolate, "how"), "reject");
    assert!(records.iter().all(|record| record.state == FaultState::Cleared), "{records:?}");
}

#[test]
fn a_fault_without_any_peer_is_recorded_as_not_injected() {
    let text = "[[fault]]\nname = \"cut\"\non = \"leader\"\npeers = \"leader\"\n";
    let cluster = ran(&plan(text), 1);
    let [record] = &cluster.nemesis.records()[..] else { panic!("one fault") };
    assert_eq!(record.state, FaultState::NotInjected);
    assert!(
        record.evidence[0].text.starts_with("`leader` selects no node other than n"),
        "{record:?}"
    );
}

#[test]
fn a_periodic_fault_is_switched_on_and_off() {
    let text = "[[fault]]\nname = \"flap\"\non = \"n2\"\npeers = \"nodes\"\ncut = \"200ms\"\n\
                whole = \"300ms\"\nfrom = \"1s\"\nfor = \"1900ms\"\n";
    let cluster = ran(&plan(text), 1);
    let pulses: Vec<(u64, bool)> = cluster
        .actions
        .iter()
        .filter_map(|(at_ms, action)| match action {
            Action::Pulse { on, .. } => Some((*at_ms, *on)),
            _ => None,
        })
        .collect();
    let on: Vec<bool> = pulses.iter().map(|(_, on)| *on).collect();
    assert_eq!(on, [false, true, false, true, false, true, false]);
    for pair in pulses.windows(2) {
        let period_ms = if pair[0].1 { 200 } else { 300 };
        let passed_ms = pair[1].0 - pair[0].0;
        assert!((period_ms..period_ms + 2 * TICK_MS).contains(&passed_ms), "{pulses:?}");
    }
    assert_eq!(cluster.nemesis.records()[0].state, FaultState::Cleared);
}

#[test]
fn a_split_targets_the_smaller_side() {
    let text = "[target]\nnodes = 5\n[[fault]]\nname = \"split\"\nshape = \"halves\"\n\
                from = \"1s\"\nfor = \"2s\"\n";
    let cluster = ran(&plan(text), 1);
    let [record] = &cluster.nemesis.records()[..] else { panic!("one fault") };
    assert_eq!((record.state, record.nodes.len()), (FaultState::Cleared, 2));
    assert_eq!(record.parameters["cut_from"].split(' ').count(), 3);
    assert_eq!(record.parameters["shape"], "halves");
}

#[test]
fn a_recipe_waits_until_cut_off_nodes_have_left_the_isr() {
    let recipe = "[[recipe]]\nname = \"mine\"\ndamage = \"any\"\nfrom = \"1s\"\n\
        [[recipe.step]]\nid = \"a\"\ndo = \"cut\"\non = \"follower\"\npeers = \"leader\"\n\
        [[recipe.step]]\nwait = \"isr-without\"\nstep = \"a\"\n\
        [[recipe.step]]\nid = \"b\"\ndo = \"kill\"\non = \"starved\"\n\
        [[recipe.step]]\nheal = \"a\"\n";
    let cluster = ran(&with_recipe(recipe), 2);
    let records = cluster.nemesis.records();
    let [cut, kill] = &records[..] else { panic!("two faults") };
    assert_eq!(cut.nodes, kill.nodes, "the node that was cut off has the role `starved`");
    assert!(kill.asked_ms.unwrap() >= cut.confirmed_ms.unwrap() + 1000);
    assert!(records.iter().all(|record| record.state == FaultState::Cleared), "{records:#?}");
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(12))]

    /// With any failures of actions and probes: no process has two faults at once (the fake cluster
    /// panics), the limits hold, every fault ends, and at the end no node is damaged.
    #[test]
    fn every_fault_is_healed_whatever_fails(
        seed: u64,
        action_failure_percent in 0..40u64,
        probe_failure_percent in 0..90u64,
        recipe in 0..4usize,
        observe_every_ms in 0..2000u64,
    ) {
        let recipes = ["starve-followers-kill-leader", "shrink-isr-wipe-leader", "fail-over-twice",
            "zombie-leader-returns"];
        let text = format!(
            "[target]\ncontrollers = 3\nnodes = 5\n[topic]\npartitions = 4\n[time]\nrun = \"20s\"\n\
             [[fault]]\nname = \"kill\"\non = \"one\"\nevery = \"1s\"\nfor = \"0s..1s\"\n\
             [[fault]]\nname = \"stall\"\non = \"minority\"\nevery = \"3s\"\nfor = \"200ms..2s\"\n\
             [[fault]]\nname = \"kill\"\non = \"controller\"\nfollow = true\nevery = \"4s\"\n\
             for = \"0s..3s\"\n\
             [[fault]]\nname = \"cut\"\non = \"one\"\npeers = \"one\"\nevery = \"1s\"\n\
             for = \"10ms..2s\"\n\
             [[fault]]\nname = \"isolate\"\non = \"leader\"\nfollow = true\nevery = \"2s\"\n\
             for = \"100ms..3s\"\n\
             [[fault]]\nname = \"flap\"\non = \"minority\"\npeers = \"everyone\"\nevery = \"5s\"\n\
             for = \"2s\"\n\
             [[recipe]]\nname = \"{}\"\nevery = \"6s\"\n",
            recipes[recipe],
        );
        let plan = plan(&text);
        let mut cluster =
            FakeCluster::new(
                &plan, seed,
                Misbehavior {
                    action_failure_percent, probe_failure_percent, observe_every_ms,
                    ..Misbehavior::default()
                }
            );
        cluster.run(&plan);
        prop_assert!(cluster.damaged().is_empty());
        for record in cluster.nemesis.records() {
            prop_assert_ne!(record.state, FaultState::Planned);
            prop_assert_ne!(record.state, FaultState::Asked);
            prop_assert_ne!(record.state, FaultState::Confirmed);
            let hit = record.asked_ms.is_some();
            prop_assert_eq!(hit, !record.nodes.is_empty());
            prop_assert!(!hit || record.healed_ms.is_some());
        }
        let probes = cluster.actions.iter().filter(
            |(_, action)| matches!(action, Action::Probe { expect: Expect::InEffect, .. }));
        prop_assert!(probes.count() > 0 || action_failure_percent > 0);
    }
}
