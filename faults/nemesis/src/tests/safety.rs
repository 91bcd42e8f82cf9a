//! The further limits on an external cluster.

use super::*;
use plan::harm::Placement;

/// Five brokers, of which two may be damaged.
const EXTERNAL: &str = "[target]\nkind = 'external'\nbootstrap = ['kafka:9092']\nnodes = 5\n\
                        recovery = '30s'\n[[target.node]]\ninject = 'i'\nheal = 'h'\n";

/// The second stall is due at this time.
fn two_stalls(second: &str) -> Plan {
    plan(&format!(
        "{EXTERNAL}\
         [[fault]]\nname = \"stall\"\non = \"n1\"\nfrom = \"1s\"\nfor = \"3s\"\n\
         [[fault]]\nname = \"stall\"\non = \"n2\"\nfrom = \"{second}\"\nfor = \"3s\"\n"
    ))
}

fn tentative_recipe(steps: &str) -> String {
    format!("[[recipe]]\nname = 'r'\ntentative = true\nfrom = '1s'\nstep = [{steps}]\n")
}

fn states(cluster: &FakeCluster) -> Vec<FaultState> {
    cluster.nemesis.records().iter().map(|record| record.state).collect()
}

#[test]
fn no_fault_follows_one_without_effect_or_without_recovery() {
    let plan = two_stalls("50s");
    for misbehavior in [
        Misbehavior { no_effect: true, ..Misbehavior::default() },
        Misbehavior { healing_fails: true, ..Misbehavior::default() },
    ] {
        let mut cluster = FakeCluster::new(&plan, 1, misbehavior);
        cluster.run(&plan);
        assert_eq!(states(&cluster)[1], FaultState::NotInjected);
        assert!(cluster.nemesis.halted().is_some_and(|why| why.contains("fault 1 (stall)")));
    }
}

#[test]
fn faults_do_not_overlap_on_the_replicas_of_another_topic() {
    let plan = two_stalls("2s");
    for (replicas, damaged_max) in [(vec![1, 3, 4], 2), (vec![1, 2, 3], 1)] {
        let mut cluster = FakeCluster::new(&plan, 1, Misbehavior::default());
        let orders = Placement { topic: "orders".into(), partition: 0, replicas, required: 2 };
        cluster.nemesis.protect(vec![orders]);
        cluster.run(&plan);
        assert_eq!(states(&cluster), [FaultState::Cleared; 2]);
        assert_eq!(cluster.damaged_max, damaged_max);
    }
}

/// Single faults, steps of a recipe and legs of a fault, with mechanisms that fail or lie.
#[test]
fn no_fault_begins_against_an_obstacle_or_beyond_the_limit() {
    let plan = plan(
        "[target]\nkind = 'external'\nbootstrap = ['kafka:9092']\nnodes = 5\n\
         [[target.node]]\ninject = 'i'\nheal = 'h'\n[time]\nrun = '20s'\n\
         [[fault]]\nname = 'kill'\non = 'one'\nevery = '3s'\nfor = '1s..4s'\njitter = '2s'\n\
         [[fault]]\nname = 'stall'\non = 'leader'\nfollow = true\nfor = '5s'\njitter = '5s'\n\
         [[recipe]]\nname = 'two'\njitter = '9s'\n\
         step = [{ id = 'a', do = 'stall', on = 'n1' }, { id = 'b', do = 'kill', on = 'n2' }]\n",
    );
    let injections = |cluster: &FakeCluster| {
        cluster.actions.iter().filter(|(_, action)| matches!(action, Action::Inject { .. })).count()
    };
    let mut total = 0;
    for seed in 0..200 {
        let mut random = model::random::Random::for_faults(seed, "obstacles");
        let misbehavior = Misbehavior {
            action_failure_percent: 10 * random.below(2),
            probe_failure_percent: random.below(50),
            no_effect: random.below(10) == 0,
            healing_fails: random.below(10) == 0,
            ..Misbehavior::default()
        };
        let mut cluster = FakeCluster::new(&plan, seed, misbehavior);
        cluster.begin();
        while cluster.now_ms < plan.time.run.0 {
            let obstacle = (random.below(2) == 0).then(|| "n5 does not respond".to_string());
            let is_closed = obstacle.is_some() || cluster.nemesis.halted().is_some();
            cluster.nemesis.set_obstacle(obstacle);
            let before = injections(&cluster);
            (0..random.below(40)).for_each(|_| cluster.tick());
            assert!(!is_closed || injections(&cluster) == before, "seed {seed}");
        }
        assert!(cluster.damaged_max <= 2, "seed {seed}");
        total += injections(&cluster);
    }
    assert!(total > 500, "{total}");
}

#[test]
fn a_fault_that_an_obstacle_has_prevented_names_it() {
    let plan = plan("[time]\nrun = '20s'\n[[fault]]\nname = 'kill'\non = 'one'\nfor = '1s'\n");
    let mut cluster = FakeCluster::new(&plan, 1, Misbehavior::default());
    cluster.nemesis.set_obstacle(Some("n3 does not respond".into()));
    cluster.run(&plan);
    let records = cluster.nemesis.records();
    let evidence = records[0].evidence_of("not_injected").expect("it was prevented");
    assert_eq!(evidence.to_string(), "n3 does not respond");
}

#[test]
fn a_fault_is_withdrawn_only_if_it_has_reached_no_target() {
    for is_executed in [false, true] {
        let mut cluster = FakeCluster::new(&two_stalls("50s"), 1, Misbehavior::default());
        cluster.begin();
        let nemesis = &mut cluster.nemesis;
        let injection = nemesis.on_event(1_000, Event::Tick).remove(0);
        if is_executed {
            nemesis.on_event(1_001, Event::Done { fault_id: 1, node: "n1".into() });
        }
        nemesis.withdraw(1_002, 1, "the cluster is in quarantine");
        assert_eq!(nemesis.is_withdrawn(&injection), !is_executed);
        let actions = nemesis.on_event(1_003, Event::Tick);
        assert_eq!(actions.iter().any(|action| matches!(action, Action::Heal { .. })), is_executed);
        assert_eq!(states(&cluster)[0] == FaultState::NotInjected, !is_executed);
        assert_eq!(states(&cluster)[1], FaultState::NotInjected);
    }
}

#[test]
fn the_time_for_a_recovery_begins_with_the_healing() {
    let misbehavior = Misbehavior { healing_fails: true, ..Misbehavior::default() };
    let mut cluster = FakeCluster::new(&two_stalls("50s"), 1, misbehavior);
    cluster.begin();
    cluster.tick_for(5_000);
    let healed_ms = cluster.nemesis.records()[0].healed_ms.expect("the stall lasts 3 s");
    assert!(cluster.nemesis.awaits_recovery(healed_ms + 29_999));
    assert!(!cluster.nemesis.awaits_recovery(healed_ms + 30_000));
}

#[test]
fn a_tentative_step_is_skipped_if_no_fault_explains_that_other_topics_lack_replicas() {
    let steps = "{ wait = 'time', for = '1s' }, { do = 'stall', on = 'n1' },
        { wait = 'time', for = '2s' }, { do = 'stall', on = 'n2' }";
    let plan = plan(&format!("{EXTERNAL}{}", tentative_recipe(steps)));
    // The recipe begins after 1 s, and its first stall after 2 s.
    for (degraded_ms, expected) in [(1_500, FaultState::NotInjected), (3_000, FaultState::Cleared)]
    {
        let mut cluster = FakeCluster::new(&plan, 1, Misbehavior::default());
        cluster.begin();
        cluster.tick_for(degraded_ms);
        cluster.send(Event::Others { have_recovered: false });
        cluster.run(&plan);
        assert_eq!(states(&cluster), [expected; 2], "from {degraded_ms} ms on");
    }
}

#[test]
fn a_tentative_step_without_effect_ends_the_faults_only_on_an_external_node() {
    for (target, step, halts) in [
        (EXTERNAL, "{ do = 'stall', on = 'n1' }", true),
        (EXTERNAL, "{ do = 'delete-records', on = 'topic' }", false),
        (DEDICATED, "{ do = 'stall', on = 'n1' }", false),
    ] {
        let plan = plan(&format!("{target}{}", tentative_recipe(step)));
        let misbehavior = Misbehavior { no_effect: true, ..Misbehavior::default() };
        let mut cluster = FakeCluster::new(&plan, 1, misbehavior);
        cluster.run(&plan);
        assert_eq!(states(&cluster), [FaultState::NotConfirmed], "{target}{step}");
        assert_eq!(cluster.nemesis.halted().is_some(), halts, "{target}{step}");
    }
}

#[test]
fn the_next_fault_of_a_recipe_waits_until_other_topics_have_recovered() {
    let plan = plan(&format!(
        "{EXTERNAL}[[recipe]]\nname = 'r'\nfrom = '1s'\nstep = [\
         {{ id = 'a', do = 'stall', on = 'n1' }}, {{ heal = 'a' }}, \
         {{ wait = 'time', for = '10s' }}, {{ do = 'stall', on = 'n2' }}]\n"
    ));
    for (have_recovered, expected) in
        [(true, FaultState::Cleared), (false, FaultState::NotInjected)]
    {
        let mut cluster = FakeCluster::new(&plan, 1, Misbehavior::default());
        cluster.begin();
        cluster.tick_for(5_000);
        cluster.send(Event::Others { have_recovered: false });
        cluster.tick_for(20_000);
        assert_eq!(states(&cluster), [FaultState::Cleared, FaultState::Planned]);
        cluster.send(Event::Others { have_recovered });
        cluster.run(&plan);
        assert_eq!(states(&cluster)[1], expected);
    }
}

#[test]
fn a_fault_that_is_not_injected_says_what_it_waited_for() {
    let plan = two_stalls("2s");
    for (ended_ms, obstacle, have_recovered, why) in [
        (500, Some("n3 does not respond"), false, "before it was due"),
        (5_000, Some("n3 does not respond"), false, "n3 does not respond"),
        (5_000, None, false, "other topics or nodes had not recovered"),
        (2_500, None, true, "while it waited for earlier faults"),
    ] {
        let mut cluster = FakeCluster::new(&plan, 1, Misbehavior::default());
        let (topic, replicas) = ("orders".into(), vec![1, 2, 3]);
        cluster.nemesis.protect(vec![Placement { topic, partition: 0, replicas, required: 2 }]);
        cluster.nemesis.set_obstacle(obstacle.map(String::from));
        cluster.send(Event::Others { have_recovered });
        cluster.begin();
        cluster.tick_for(ended_ms);
        cluster.end(&plan);
        let evidence = format!("{:?}", cluster.nemesis.records()[1].evidence);
        assert!(evidence.contains(why), "{evidence}");
    }
}

#[test]
fn only_a_tentative_recipe_continues_after_a_step_without_effect() {
    /// When the second step began, relative to the healing of the first.
    #[derive(Debug, PartialEq)]
    enum Next {
        Before,
        After,
        Never,
    }
    let (stall, isolate) = ("do = 'stall', on = 'n1'", "do = 'isolate', on = 'n1'");
    let on_topic = "do = 'delete-records', on = 'topic'";
    for (target, tentative, step, expected) in [
        (DEDICATED, true, isolate, Next::Before),
        (DEDICATED, true, stall, Next::After),
        (DEDICATED, false, isolate, Next::Never),
        (EXTERNAL, true, isolate, Next::Never),
        (EXTERNAL, true, on_topic, Next::After),
        (EXTERNAL, false, on_topic, Next::Never),
    ] {
        let plan = plan(&format!(
            "{target}[[recipe]]\nname = 'r'\ntentative = {tentative}\nfrom = '1s'\n\
             step = [{{ {step} }}, {{ do = 'kill', on = 'n1' }}]\n"
        ));
        let misbehavior = Misbehavior { no_effect: true, ..Misbehavior::default() };
        let mut cluster = FakeCluster::new(&plan, 1, misbehavior);
        cluster.run(&plan);
        let [first, second] = &cluster.nemesis.records()[..] else { panic!("two faults") };
        let next = match second.asked_ms {
            None => Next::Never,
            asked_ms if asked_ms < first.healed_ms => Next::Before,
            _ => Next::After,
        };
        assert_eq!(next, expected, "{target}{step}, tentative: {tentative}");
        if next == Next::Before {
            assert!(second.asked_ms >= first.asked_ms.map(|asked_ms| asked_ms + 2_000));
        }
        if target == DEDICATED {
            assert_eq!(first.evidence_of("recipe_abandoned").is_some(), next == Next::Never);
        }
    }
}

#[test]
fn a_step_waits_for_an_obstacle_for_a_limited_time() {
    for (tentative, obstacle_ms, expected) in [
        (true, 1_000, FaultState::Cleared),
        (true, 4_000, FaultState::NotInjected),
        (false, 4_000, FaultState::Cleared),
        (false, 25_000, FaultState::NotInjected),
    ] {
        let plan = plan(&format!(
            "{EXTERNAL}[[recipe]]\nname = 'r'\ntentative = {tentative}\nfrom = '1s'\n\
             step = [{{ wait = 'time', for = '1s' }}, {{ do = 'stall', on = 'n1' }}]\n"
        ));
        let mut cluster = FakeCluster::new(&plan, 1, Misbehavior::default());
        cluster.begin();
        // The stall is due after 2 s.
        cluster.tick_for(1_900);
        cluster.nemesis.set_obstacle(Some("n3 does not respond".into()));
        cluster.tick_for(obstacle_ms);
        cluster.nemesis.set_obstacle(None);
        cluster.tick_for(1_000);
        cluster.end(&plan);
        assert_eq!(states(&cluster), [expected], "{obstacle_ms} ms, tentative: {tentative}");
    }
}
