//! Plans with every fault that can be simulated.

use crate::run::{Outcome, run_plan};
use plan::Plan;
use scenario::from_plan::refusal;

const CLUSTER: &str = "schema = 1\nname = \"x\"\n[target]\nnodes = 5\n[topic]\npartitions = 2\n\
    [workload]\nproducers = 1\nconsumers = 1\nrate = \"100/s\"\n\
    [time]\nbaseline = \"1s\"\nrun = \"9s\"\n";

fn plan(faults: &str) -> Plan {
    let text = format!("{CLUSTER}{faults}");
    plan::load("x", &text, &[]).unwrap_or_else(|error| panic!("{error}")).plan
}

/// Whether every fault was confirmed and cleared, according to the judge. The simulation measures
/// no baseline.
fn all_as_planned(outcome: &Outcome) -> bool {
    let judgement = outcome.judgement.as_ref().expect("the run has a verdict");
    println!("{}", judgement.because);
    judgement.because == "real-test: There was no baseline before the first fault."
}

fn has_event(outcome: &Outcome, text: &str) -> bool {
    outcome.timeline.iter().any(|line| line.text.contains(text))
}

#[test]
#[ignore = "a long test"]
fn plans_with_network_and_process_faults_hold() {
    let fault_id = |name: &str, more: &str, from: &str| {
        format!("[[fault]]\nname = \"{name}\"\n{more}from = \"{from}\"\nfor = \"1s\"\n")
    };
    let plans = [
        fault_id("cut", "on = \"leader\"\npeers = \"followers\"\n", "1s")
            + &fault_id("terminate", "on = \"leader\"\n", "4s"),
        fault_id("cut", "on = \"n1\"\npeers = \"controller-follower\"\ndirection = \"in\"\n", "1s")
            + &fault_id("isolate", "on = \"controller\"\n", "4s"),
        fault_id("flap", "on = \"one\"\npeers = \"everyone\"\n", "1s")
            + &fault_id("stutter", "on = \"follower\"\n", "4s")
            + &fault_id("crash-loop", "on = \"one\"\nrunning = \"200ms\"\n", "6s"),
        fault_id("split", "shape = \"halves\"\n", "1s")
            + &fault_id("split", "shape = \"bridge\"\n", "4s"),
        // An isolated node is killed and restarted while it is still isolated.
        fault_id("isolate", "on = \"n1\"\n", "1s").replace("1s\"\n", "3s\"\n")
            + &fault_id("kill", "on = \"n1\"\n", "3500ms"),
    ];
    for (seed, faults) in (1..).zip(plans) {
        let plan = plan(&faults);
        assert_eq!(refusal(&plan), None);
        let outcome = run_plan(&plan, seed, true, true);
        assert_eq!(outcome.failure, None, "{faults}");
        assert!(all_as_planned(&outcome), "{faults}");
        for id in 1..=2 {
            assert!(has_event(&outcome, &format!("fault {id}: ")), "{faults}");
        }
    }
}

#[test]
#[ignore = "a long test"]
fn a_random_mix_of_faults_holds() {
    let mix = "[target]\nnodes = 5\ncontrollers = 1\n[[mix]]\nfrom = \"500ms\"\n\
               every = \"1500ms\"\n\
               [[mix.fault]]\nname = \"kill\"\non = \"leader\"\nfor = \"0s..1s\"\n\
               [[mix.fault]]\nname = \"cut\"\non = \"leader\"\npeers = \"followers\"\n\
               for = \"1s\"\n\
               [[mix.fault]]\nname = \"wipe\"\non = \"follower\"\nfor = \"200ms\"\n\
               [[mix.recipe]]\nname = \"kill-leader-mid-retry\"\n";
    let head = CLUSTER.replace("[target]\nnodes = 5\n", "");
    let text = format!("{head}{mix}");
    let plan = plan::load("x", &text, &[]).unwrap_or_else(|error| panic!("{error}")).plan;
    assert_eq!(refusal(&plan), None);
    for seed in 1..=4 {
        let outcome = run_plan(&plan, seed, true, true);
        assert_eq!(outcome.failure, None, "seed {seed}");
        assert!(all_as_planned(&outcome), "seed {seed}");
    }
    let text = format!("{text}[[mix.fault]]\nname = \"cpu-limit\"\non = \"one\"\n");
    let plan = plan::load("x", &text, &[]).unwrap_or_else(|error| panic!("{error}")).plan;
    assert!(refusal(&plan).is_some_and(|reason| reason.contains("cannot simulate `cpu-limit`")));
}

#[test]
#[ignore = "a long test"]
fn disk_faults_lose_no_acknowledged_record() {
    let fault_table = |name: &str, more: &str, from: &str| {
        format!("[[fault]]\nname = \"{name}\"\n{more}from = \"{from}\"\nfor = \"1s\"\n")
    };
    let plans = [
        fault_table("full", "on = \"leader\"\n", "1s")
            + &fault_table("io-error", "on = \"follower\"\n", "4s"),
        fault_table("fsync-error", "on = \"leader\"\n", "1s")
            + &fault_table("old-snapshot", "on = \"follower\"\n", "4s"),
        // Two faults on the same disk, which end in the order in which they began.
        fault_table("full", "on = \"n1\"\n", "1s")
            + &fault_table("io-error", "on = \"n1\"\n", "1500ms"),
    ];
    for (seed, faults) in (1..).zip(plans) {
        let text = format!("{CLUSTER}{faults}");
        let dedicated = [plan::Override::new("controllers", 1)];
        let plan = plan::load("x", &text, &dedicated).unwrap_or_else(|e| panic!("{e}")).plan;
        assert_eq!(refusal(&plan), None);
        let outcome = run_plan(&plan, seed, true, true);
        assert_eq!(outcome.failure, None, "{faults}");
        assert!(all_as_planned(&outcome), "{faults}");
        for id in 1..=2 {
            assert!(has_event(&outcome, &format!("fault {id}: ")), "{faults}");
        }
    }
    for (name, more) in [
        ("slow", ""),
        ("torn-write", ""),
        ("bit-flip", ""),
        ("truncate-tail", ""),
        ("io-error", "operation = \"read\"\n"),
        ("io-error", "probability = 50\n"),
        ("fsync-error", "path = \".log\"\n"),
    ] {
        let plan = plan(&fault_table(name, &format!("on = \"leader\"\n{more}"), "1s"));
        let reason = refusal(&plan).expect(name);
        assert!(reason.starts_with(&format!("cannot simulate this `{name}`: ")), "{reason}");
    }
}

#[test]
#[ignore = "a long test"]
fn link_faults_lose_no_acknowledged_record() {
    let fault_table = |name: &str, more: &str, from: &str| {
        format!("[[fault]]\nname = \"{name}\"\n{more}from = \"{from}\"\nfor = \"1500ms\"\n")
    };
    let plans = [
        fault_table(
            "delay",
            "on = \"followers\"\npeers = \"brokers\"\ndelay = \"200ms\"\nspread = \"50ms\"\n",
            "1s",
        ) + &fault_table("reset", "on = \"leader\"\npeers = \"all\"\n", "5s"),
        fault_table(
            "loss",
            "on = \"leader\"\npeers = \"all\"\npercent = 20\nstop = \"50ms\"\n",
            "1s",
        ) + &fault_table(
            "rate",
            "on = \"leader\"\npeers = \"clients\"\nbytes_per_second = \"2KiB\"\n",
            "5s",
        ),
        fault_table(
            "slice",
            "on = \"n1\"\npeers = \"all\"\nbytes = \"100B\"\npause = \"1ms\"\n",
            "1s",
        ) + &fault_table(
            "delay",
            "on = \"n1\"\npeers = \"all\"\ndelay = \"100ms\"\ndirection = \"in\"\n",
            "1500ms",
        ),
    ];
    for (seed, faults) in (1..).zip(plans) {
        let plan = plan(&format!("{faults}[limits]\ndamaged = 5\n"));
        assert_eq!(refusal(&plan), None);
        let outcome = run_plan(&plan, seed, true, true);
        assert_eq!(outcome.failure, None, "{faults}");
        assert!(all_as_planned(&outcome), "{faults}");
        for id in 1..=2 {
            assert!(has_event(&outcome, &format!("fault {id}: ")), "{faults}");
        }
        assert!(has_event(&outcome, " network paths slowed"), "{faults}");
    }
    for (name, more) in [
        ("delay", "delay = \"1ms\"\ndistribution = \"pareto\"\n"),
        ("reset", "again = \"100ms\"\n"),
        ("half-open", ""),
        ("limit-bytes", "bytes = \"1KiB\"\n"),
        ("fail-api", "error = \"NOT_ENOUGH_REPLICAS\"\n"),
    ] {
        let peers = if name == "fail-api" { "" } else { "peers = \"all\"\n" };
        let plan = plan(&fault_table(name, &format!("on = \"leader\"\n{peers}{more}"), "1s"));
        let reason = refusal(&plan).expect(name);
        assert!(reason.starts_with(&format!("cannot simulate this `{name}`: ")), "{reason}");
    }
}

#[test]
fn lost_responses_and_late_requests_lose_no_acknowledged_record() {
    let faults = "[[fault]]\nname = \"lose-response\"\non = \"leader\"\npercent = 30\n\
                  from = \"1s\"\n\
                  for = \"2s\"\n[[fault]]\nname = \"delay-api\"\non = \"leader\"\n\
                  delay = \"200ms\"\nfrom = \"5s\"\n\
                  for = \"2s\"\n";
    let plan = plan(faults);
    assert_eq!(refusal(&plan), None);
    let outcome = run_plan(&plan, 1, true, true);
    assert_eq!(outcome.failure, None);
    assert!(all_as_planned(&outcome));
    assert!(has_event(&outcome, "of produce lost"));
    assert!(has_event(&outcome, "of produce delayed by"));
}

#[test]
#[ignore = "a long test"]
fn a_reset_without_connections_is_not_confirmed() {
    // Without followers and with a dedicated controller, there are no connections between brokers.
    let alone = CLUSTER
        .replace("nodes = 5\n", "nodes = 5\ncontrollers = 1\n")
        .replace("partitions = 2\n", "partitions = 2\nreplication_factor = 1\n");
    let reset = |from: &str| {
        format!(
            "[[fault]]\nname = \"reset\"\non = \"n1\"\npeers = \"brokers\"\nfrom = \"{from}\"\n"
        )
    };
    // The probe times out, or the fault is healed before that.
    for (from, heal, has_event) in [
        ("1s", "40s", "n1: not seen in effect within 30000 ms: 0 connections reset"),
        ("8s", "1s", "healed before any probe saw it in effect"),
    ] {
        let text = format!("{alone}heal = \"{heal}\"\n{}", reset(from));
        let plan = plan::load("x", &text, &[]).unwrap_or_else(|error| panic!("{error}")).plan;
        let outcome = run_plan(&plan, 1, true, true);
        assert_eq!(outcome.failure, None);
        let because = outcome.judgement.expect("the run has a verdict").because;
        assert!(because.contains(&format!("not confirmed ({has_event}")), "{because}");
    }
}

#[test]
#[ignore = "a long test"]
fn clock_faults_on_one_node_lose_no_record() {
    let fault_table = |name: &str, on: &str, from: &str| {
        format!("[[fault]]\nname = \"{name}\non = \"{on}\"\nfrom = \"{from}\"\nfor = \"3s\"\n")
    };
    let faults = fault_table("clock-jump\"\nby = \"1h\"", "n1", "1s")
        + &fault_table("clock-strobe\"\nby = \"-1m\"", "n1", "2s")
        + &fault_table("clock-drift\"\nrate = \"-50%\"", "n1", "2500ms")
        + &fault_table("clock-jump\"\nby = \"-2h\"", "controller", "3s");
    let text = format!("{CLUSTER}{faults}[limits]\ndamaged = 2\nrecovery_wait = \"1s\"\n");
    for seed in 1..=3 {
        let plan = plan::load("x", &text, &[]).unwrap_or_else(|e| panic!("{e}")).plan;
        assert_eq!(refusal(&plan), None);
        let outcome = run_plan(&plan, seed, true, true);
        assert_eq!(outcome.failure, None);
        assert!(all_as_planned(&outcome));
    }
}

#[test]
fn unsupported_plans_are_refused_with_a_reason() {
    let cut = "[[fault]]\nname = \"cut\"\non = \"leader\"\npeers = \"nodes\"\n";
    let stale = "[[fault]]\nname = \"stale-metadata\"\non = \"leader\"\n";
    let reason = refusal(&plan(stale)).expect("faults that change messages are refused");
    assert!(reason.contains("cannot simulate this `stale-metadata`"), "{reason}");
    let groups = CLUSTER.replace("consumers = 1", "name = \"groups\"\nconsumers = 2");
    for (name, cluster) in
        [("kill-producer", CLUSTER), ("add-partitions", CLUSTER), ("stall-consumer", &groups)]
    {
        let text = format!("{cluster}[[fault]]\nname = \"{name}\"\n");
        let plan = plan::load("x", &text, &[]).unwrap_or_else(|error| panic!("{error}")).plan;
        let reason = refusal(&plan).expect(name);
        assert!(reason.contains(&format!("cannot simulate `{name}`")), "{reason}");
    }
    for (more, expected) in [
        (
            "connections = \"established\"\n",
            "cannot simulate `cut` with connections = \"established\"",
        ),
        ("how = \"reject\"\n", "cannot simulate `cut` with how = \"reject\""),
    ] {
        let plan = plan(&format!("{cut}{more}"));
        let reason = refusal(&plan).expect(more);
        assert!(reason.contains(expected), "{reason}");
        let failure = run_plan(&plan, 1, true, false).failure.expect("it is not run");
        assert_eq!((failure.check.as_str(), failure.message), ("plan", reason));
    }
}

#[test]
fn a_key_that_the_simulation_would_ignore_is_refused() {
    let refusal_with = |tables: &str| {
        let text = format!("schema = 1\nname = \"x\"\n{tables}\n");
        refusal(&plan::load("x", &text, &[]).unwrap_or_else(|error| panic!("{error}")).plan)
    };
    for (key, tables) in [
        ("target.quorum", r#"target = { quorum = "dynamic", controllers = 3 }"#),
        ("target.log_dirs", "target = { log_dirs = 2 }"),
        ("topic.replicas", "topic = { partitions = 1, replicas = [[3, 2, 1]] }"),
        ("workload.commits", r#"workload = { name = "groups", commits = "before" }"#),
        ("objectives", r#"objectives = { longest_outage = "1s" }"#),
    ] {
        let reason = refusal_with(tables).expect(key);
        assert!(reason.starts_with(&format!("cannot simulate `{key}`")), "{reason}");
    }
    for name in ["queue", "groups", "transactions", "share-groups"] {
        assert_eq!(refusal_with(&format!("workload.name = \"{name}\"")), None, "{name}");
    }
}

#[test]
#[ignore = "a long test"]
fn shipped_plans_with_cuts_and_restarts_hold() {
    let names = [
        "leader-cut-from-followers",
        "leader-cut-from-controller",
        "one-follower-link-cut",
        "zombie-leader",
        "rolling-restart",
    ];
    for (seed, name) in (1..).zip(names) {
        let text = plan::shipped::plan(name).expect(name).text;
        // The plan with less load.
        let less = ["workload.rate=50/s", "workload.producers=1"].map(|set| {
            let (path, value) = set.split_once('=').expect("a setting");
            plan::Override::parse(path, value)
        });
        let plan = plan::load(name, text, &less).unwrap_or_else(|error| panic!("{error}")).plan;
        let outcome = run_plan(&plan, seed, true, true);
        assert_eq!(outcome.failure, None, "{name}");
        assert!(all_as_planned(&outcome), "{name}");
        assert!(has_event(&outcome, "fault 1: "), "{name}");
    }
}

#[test]
#[ignore = "a long test"]
fn recipes_that_change_the_leader_lose_no_acks_all_record() {
    for (recipe, first) in [
        ("fence-leader-let-it-return", "fault 1: cut"),
        ("majority-without-the-tail", "fault 2: power-loss"),
        ("cut-clients-kill-leader", "fault 1: cut"),
    ] {
        let text = format!("{CLUSTER}[[recipe]]\nname = \"{recipe}\"\nfrom = \"1s\"\n");
        let dedicated = [plan::Override::new("controllers", 1)];
        let plan =
            plan::load("x", &text, &dedicated).unwrap_or_else(|error| panic!("{error}")).plan;
        let outcome = run_plan(&plan, 1, true, true);
        assert_eq!(outcome.failure, None, "{recipe}");
        assert!(all_as_planned(&outcome), "{recipe}");
        assert!(has_event(&outcome, first), "{recipe}");
    }
}

#[test]
fn a_group_survives_its_coordinator() {
    let groups = CLUSTER.replace("consumers = 1", "name = \"groups\"\nconsumers = 2");
    let text = format!(
        "{groups}[[fault]]\nname = \"kill\"\non = \"coordinator\"\nfrom = \"2s\"\nevery = \"3s\"\n\
         for = \"1500ms\"\n"
    );
    let plan = plan::load("x", &text, &[]).unwrap_or_else(|error| panic!("{error}")).plan;
    assert_eq!(refusal(&plan), None);
    let outcome = run_plan(&plan, 1, true, true);
    assert_eq!(outcome.failure, None);
    assert!(all_as_planned(&outcome));
    let killed = outcome.timeline.iter().filter(|line| line.text.contains(": kill"));
    assert!(killed.count() >= 2);
    let copies = text.replace("\"groups\"", "\"exactly-once\"");
    let plan = plan::load("x", &copies, &[]).unwrap_or_else(|error| panic!("{error}")).plan;
    let reason = refusal(&plan).expect("no simulated client copies records");
    assert!(reason.contains("cannot simulate the workload exactly-once"), "{reason}");
}
