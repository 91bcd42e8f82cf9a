mod cluster;

use super::*;
use crate::offsets::Offsets;
use crate::tracker::{Snapshot, Tracker};
use cluster::{Cluster, partition, settings};
use model::cluster::Observation;
use model::fault::{Destroys, FaultState};
use nemesis::View;
use plan::Plan;
use plan::harm::Placement;
use std::collections::{BTreeMap, BTreeSet};

const HEAD: &str = "schema = 1\nname = 'round'\ntopic.partitions = 5\ntarget.controllers = 1\n\
                    target.profile = 'fast'\ntime = { run = '40s', heal = '15s' }\n";
const LOCAL: &str = "limits.damaged = 3\nworkload.producers = 1\n";
const EXTERNAL: &str = "target.kind = 'external'\ntarget.bootstrap = ['kafka:9092']\n\
                        target.nodes = 5\ntarget.recovery = '15s'\n";
const ALL_NODES: &str = "target.node = [{ inject = 'i', heal = 'h', probe = 'p' }]\n";

fn load(text: &str) -> Plan {
    plan::load("round", text, &[]).unwrap_or_else(|error| panic!("{error}")).plan
}

/// The plan with these keys and its repertoire.
fn round(keys: &[&str]) -> Plan {
    let text = format!("{HEAD}{}\n", keys.concat());
    let mix = repertoire(&load(&text), crate::Subject::Replication, |mix| {
        plan::load("", &format!("{text}{mix}"), &[]).is_ok()
    });
    load(&(text + &mix))
}

fn injected(cluster: &Cluster) -> Vec<(String, Vec<String>)> {
    cluster.nemesis.records().into_iter().map(|record| (record.name, record.nodes)).collect()
}

/// The highest value at any time in several rounds.
fn most(plan: &Plan, value: impl Fn(&mut Cluster) -> usize) -> usize {
    let mut most = 0;
    for seed in 0..5 {
        Cluster::new(plan, seed).run(|cluster| most = most.max(value(cluster)));
    }
    most
}

#[test]
fn every_entry_of_the_repertoire_is_valid_in_some_plan() {
    let mut valid = BTreeMap::<String, bool>::new();
    for keys in [
        "topic.tiered = true",
        "target.log_dirs = 2\ntarget.observers = 1\ntarget.quorum = 'dynamic'",
        "workload.name = 'exactly-once'",
        "workload = { name = 'groups', group_protocol = 'consumer' }",
        "workload = { name = 'streams', group_protocol = 'streams' }",
        "workload.name = 'share-groups'",
        "workload = { name = 'groups', client = 'java' }",
    ] {
        let head = HEAD.replace("controllers = 1", "controllers = 3");
        let text =
            format!("{head}target.kind = 'kafka'\ntarget.nodes = 4\nlimits.damaged = 4\n{keys}");
        for subject in [crate::Subject::Client, crate::Subject::Tiers] {
            repertoire(&load(&text), subject, |mix| {
                let is_valid = valid.entry(mix.to_string()).or_default();
                *is_valid = *is_valid || plan::load("", &format!("{text}{mix}"), &[]).is_ok();
                false
            });
        }
    }
    valid.retain(|_, is_valid| !*is_valid);
    assert!(valid.is_empty(), "{valid:#?}");
}

#[test]
fn a_round_ends_healed_and_its_plan_repeats_its_steps() {
    let plan = round(&[LOCAL]);
    for seed in 0..2 {
        let cluster = Cluster::new(&plan, seed).run(|_| {});
        let (records, steps) = (cluster.nemesis.records(), cluster.explorer.steps());
        assert!(records.len() > 10 && cluster.faults.is_empty());
        assert!(records.iter().all(|record| record.cleared_ms.is_some()), "{records:#?}");
        assert_eq!(load(&steps.to_toml()), steps);
        assert_eq!(injected(&Cluster::new(&steps, 77).run(|_| {})), injected(&cluster));
        assert_eq!(Cluster::new(&plan, seed).run(|_| {}).explorer.steps(), steps);
    }
}

#[test]
fn episodes_follow_the_entries_of_the_plan() {
    let plan = round(&[LOCAL, "fault = [{ name = 'stutter', on = 'n1', from = '5s' }]"]);
    let records = Cluster::new(&plan, 1).run(|_| {}).nemesis.records();
    assert!(records[0].name == "stutter" && records[1].asked_ms > records[0].cleared_ms);
}

#[test]
fn fewer_copies_are_destroyed_than_an_acknowledgement_guarantees() {
    let mix = "mix = [{ fault = [{ name = 'wipe', on = 'leader' }, { name = 'wipe', on = 'all' },
               { name = 'power-loss', on = 'follower' }, { name = 'kill', on = 'follower' }] }]";
    for copies in 1..=3 {
        let plan = load(&format!("{HEAD}{LOCAL}topic.min_insync_replicas = {copies}\n{mix}"));
        assert_eq!(most(&plan, |cluster| cluster.destroyed.len()), copies - 1);
    }
    let without_proof = |cluster: &mut Cluster| {
        cluster.reports_offsets = false;
        cluster.destroyed.len()
    };
    assert_eq!(most(&load(&[HEAD, LOCAL, mix].concat()), without_proof), 0);
}

#[test]
fn no_episode_both_destroys_and_reassigns_replicas() {
    let mix = "mix = [{ fault = [{ name = 'wipe', on = 'leader' },
               { name = 'reassign', on = 'topic', replicas = 1 }] }]";
    let cluster = Cluster::new(&load(&[HEAD, LOCAL, mix].concat()), 1).run(|_| {});
    let mut first = BTreeMap::new();
    for record in cluster.nemesis.records() {
        assert_eq!(*first.entry(record.recipe).or_insert(record.name.clone()), record.name);
    }
    assert_eq!(BTreeSet::from_iter(first.values()).len(), 2);
}

#[test]
fn weaker_settings_and_limits_get_faults_on_fewer_brokers() {
    for (keys, brokers) in [
        ([LOCAL, ""], 3),
        (["", ""], 1),
        ([LOCAL, "topic.unclean = true"], 1),
        ([LOCAL, "workload.acks = 1"], 0),
    ] {
        assert_eq!(most(&round(&keys), |cluster| cluster.damaged_brokers().len()), brokers);
    }
}

#[test]
fn a_cluster_that_does_not_recover_gets_no_further_episode() {
    let mix = "mix = [{ fault = [{ name = 'kill', on = 'leader' }] }]";
    let cluster =
        Cluster::new(&load(&[HEAD, mix].concat()), 1).run(|cluster| cluster.recovers = false);
    let episodes = cluster.nemesis.records().into_iter().map(|record| record.recipe);
    assert_eq!(BTreeSet::from_iter(episodes).len(), 1);
}

#[test]
fn an_external_cluster_gets_no_more_than_its_owner_allows() {
    for damaged in 1..=3 {
        let keys = format!("target.damaged = {damaged}\nlimits.damaged = {damaged}\n");
        // Whatever else the plan's mixes contain.
        let wipe = "[[mix]]\nfault = [{ name = 'wipe', on = 'leader', weight = 99 }]";
        let brokers = most(&round(&[EXTERNAL, ALL_NODES, &keys, wipe]), |cluster| {
            let faults = || cluster.faults.values();
            assert!(faults().all(|fault| fault.fault.destroys() == Destroys::Nothing));
            assert!(faults().count() == 1 || faults().all(|fault| fault.peers.is_empty()));
            cluster.damaged_brokers().len()
        });
        assert_eq!(brokers, damaged);
    }
}

#[test]
fn nodes_that_the_owner_has_not_listed_get_no_fault() {
    assert_eq!(most(&round(&[EXTERNAL]), |cluster| cluster.faults.len()), 0);
    let plan = round(&[EXTERNAL, &ALL_NODES.replace('{', "{ id = 2,")]);
    let faults = most(&plan, |cluster| {
        assert!(cluster.faults.values().all(|fault| fault.node == 2));
        cluster.faults.len()
    });
    assert_eq!(faults, 1);
}

#[test]
fn no_step_makes_another_topic_unavailable() {
    let placement = |replicas: &[i32], required| Placement {
        topic: "orders".into(),
        partition: 0,
        replicas: replicas.to_vec(),
        required,
    };
    let brokers = most(&round(&[EXTERNAL, ALL_NODES]), |cluster| {
        cluster.nemesis.protect(vec![placement(&[1, 2, 3], 2), placement(&[5], 1)]);
        let damaged = cluster.damaged_brokers();
        assert!(damaged.range(1..=3).count() <= 1 && !damaged.contains(&5), "{damaged:?}");
        damaged.len()
    });
    assert_eq!(brokers, 2);
}

#[test]
fn on_an_external_cluster_no_fault_follows_a_doubt() {
    let plan = round(&[EXTERNAL, ALL_NODES, "limits.damaged = 1"]);
    let without_effect = |cluster: &mut Cluster| {
        cluster.confirms = false;
        let records = cluster.nemesis.records().into_iter();
        records
            .skip_while(|record| record.nodes.iter().all(|node| node.starts_with("highwater")))
            .count()
    };
    assert_eq!(most(&plan, without_effect), 1);
    let without_recovery = |cluster: &mut Cluster| {
        cluster.have_others_recovered &= cluster.faults.is_empty();
        let records = cluster.nemesis.records().into_iter();
        records.filter(|record| record.nodes.iter().any(|node| node.starts_with('n'))).count()
    };
    assert_eq!(most(&plan, without_recovery), 1);
}

#[test]
fn a_step_that_finds_nothing_to_act_on_does_not_end_a_local_episode() {
    let mix = "mix = [{ fault = [{ name = 'lose-response', on = 'follower' }] }]";
    let plan = load(&[HEAD, LOCAL, mix].concat());
    let records = Cluster::new(&plan, 1).run(|cluster| cluster.confirms = false).nemesis.records();
    assert_eq!(records[0].recipe, records[1].recipe);
    assert!(records.iter().all(|record| record.state == FaultState::NotConfirmed));
}

#[test]
fn a_step_on_the_own_topic_without_an_effect_does_not_end_an_external_round() {
    let mix = "mix = [{ fault = [{ name = 'delete-records', on = 'topic', keep = 3 }] }]";
    let plan = load(&[HEAD, EXTERNAL, mix].concat());
    let nemesis = Cluster::new(&plan, 1).run(|cluster| cluster.confirms = false).nemesis;
    assert!(nemesis.halted().is_none() && nemesis.records().len() > 1);
}

#[test]
fn states_follow_from_metadata_and_offsets() {
    let mut tracker = Tracker::new(&settings(&load(HEAD)));
    let (mut view, mut offsets) = (View::new("highwater", BTreeSet::new()), Offsets::default());
    for at_ms in [1, 2] {
        let led = [(0, LeaderOffsets { high_watermark: 5, last_stable: 3 })].into();
        offsets.observe(OffsetReport { broker: 1, at_ms, log_ends: [(0, 9)].into(), led });
    }
    let mut states = |now_ms, leader, replicas: &[i32], isr: &[i32]| {
        view.observe(&Observation::Partition(partition(0, leader, replicas, isr)));
        tracker.update(&Snapshot { now_ms, view: &view, offsets: &offsets, faults: Vec::new() });
        let states = Vec::from_iter(tracker.states_around(0));
        let columns = Vec::from_iter(states.iter().map(|state| state.circumstance.as_str()));
        format!("{}: {}", states[0].replication.as_str(), columns.join(" "))
    };
    let all = &[1, 2, 3];
    assert_eq!(states(10, 1, all, all), "in-sync: uncommitted-tail open-transaction");
    let replaced = "under-replicated: catching-up new-leader stale-leader diverged-replica";
    assert_eq!(states(20, 2, all, &[2, 3]), replaced);
    assert_eq!(states(5_000, -1, all, &[2, 3]), "offline: diverged-replica");
    assert_eq!(states(6_000, 2, &[2], &[2]), "fewer-replicas: plain");
    assert_eq!(states(7_000, 2, &[2, 3], &[2]), "reassigning: catching-up");
}

#[test]
fn coverage_is_stored_and_favours_new_and_fruitful_steps() {
    let explored = Cluster::new(&round(&[LOCAL]), 1).run(|_| {}).explorer.finish();
    let stored = serde_json::to_string(&explored.coverage).unwrap();
    let mut all = Coverage::default();
    let novelty = all.merge(&serde_json::from_str(&stored).unwrap());
    assert!(novelty.states == explored.first_seen_ms.len() && novelty.pairs > 0);
    assert_eq!(all.merge(&explored.coverage), Novelty::default());

    let states = State::all().take(2).collect();
    all.merge(&Coverage::for_step(&states, "tried", false));
    all.merge(&Coverage::for_step(&states, "fruitful", true));
    let appeal = |step| all.appeal(&states, step);
    assert!(appeal("tried") < appeal("new") && appeal("tried") < appeal("fruitful"));
}
