//! From the records of a run to candidates, and the search with trials that only read the plan.

use super::candidate::{Candidate, Part};
use super::original::{Original, Records, settings};
use super::search::{Trials, search};
use super::trials::{Target, is_same};
use crate::failure::Signature;
use model::cluster::PartitionState;
use nemesis::Nemesis;
use plan::{ClusterName, Plan, Schedule, Topology};

const LOCAL: Target = Target { overrides: Vec::new(), options: Vec::new() };
const PLAN: &str = r#"
schema = 1
name = "p"
target = { controllers = 1, properties = { "num.replica.fetchers" = 2 } }
workload = { name = "transactions" }
time = { run = "10m" }
fault = [
  { name = "stall", on = "one", every = "10s", from = "202s", count = 16 },
  { name = "wipe", on = "one", from = "285s" },
]
[[recipe]]
name = "own"
from = "305s"
step = [
  { do = "isolate", on = "follower", id = "a" },
  { wait = "fenced", step = "a" },
  { heal = "a" },
  { wait = "time", for = "1s" },
  { do = "kill", on = "leader" },
]
"#;

fn load(text: &str) -> Plan {
    plan::load("p", text, &[]).unwrap_or_else(|error| panic!("{error}\n{text}")).plan
}

/// Every fault hit n3 on time, for a second. The failure was at 306 s.
fn original(plan: &Plan, states: &[PartitionState]) -> Original {
    let (mut entries, brokers) = (Vec::new(), &[("n3".into(), 3)].into());
    for (cluster, own) in plan.clusters() {
        let schedule = Schedule::new(own, cluster.seed(1));
        let mut faults = Nemesis::new(own, schedule, Topology::default()).records();
        for fault in &mut faults {
            fault.nodes = vec!["n3".into()];
            fault.asked_ms = Some(fault.planned_ms);
            fault.cleared_ms = Some(fault.planned_ms + 1_000);
        }
        let states = states.iter().filter(|_| cluster == ClusterName::A).collect();
        let records = Records { fault_phase_start_ms: 0, faults: &faults, states, brokers };
        entries.extend(records.entries(cluster, own, 1));
    }
    entries.sort_by_key(|entry| entry.span_ms.start);
    let (settings, end_ms) = (settings(plan, 0, &[]).unwrap(), plan.time.run.0);
    let whole = Candidate { settings, entries, end_ms, pause_ms_max: u64::MAX };
    Original { whole, failure_ms: 306_000 }
}

impl<F: FnMut(&str) -> Option<bool>> Trials for F {
    fn reproduces(&mut self, candidate: &Candidate) -> Option<bool> {
        self(&LOCAL.load(candidate).expect("a valid plan").to_toml())
    }

    fn accept(&mut self, _: &Candidate) {}
}

/// `result` gets the number of the trial, and whether the plan has the two necessary faults.
fn shrunk(mut result: impl FnMut(u32, bool) -> Option<bool>) -> Option<Candidate> {
    let mut count = 0;
    search(original(&load(PLAN), &[]).starts(), 3, &mut |text: &str| {
        count += 1;
        result(count, text.contains("\"wipe\"") && text.contains("\"kill\""))
    })
}

#[test]
fn the_faults_of_every_shipped_plan_become_a_plan_with_the_same_schedule() {
    let schedules = |plan: &Plan| -> Vec<String> {
        let each = plan.clusters().flat_map(|(cluster, own)| {
            let schedule = Schedule::new(own, cluster.seed(1));
            Nemesis::new(own, schedule, Topology::default()).records()
        });
        let described = each.map(|record| {
            let partition = record.partition.filter(|_| record.recipe.is_none());
            format!(
                "{:?}",
                (
                    record.planned_ms,
                    record.name,
                    record.role,
                    record.for_ms,
                    partition,
                    record.parameters
                )
            )
        });
        described.collect()
    };
    for plan in
        plan::shipped::PLANS.iter().filter_map(|shipped| plan::load("p", shipped.text, &[]).ok())
    {
        if !plan.plan.has_external_site() {
            let again = load(&plan::print::readable(&original(&plan.plan, &[]).whole.tables()));
            assert_eq!(schedules(&again), schedules(&plan.plan), "{}", again.name);
        }
    }
}

#[test]
fn a_random_target_gets_its_role_in_the_partition_of_the_failure() {
    let state = serde_json::json!({
        "at_ms": 0, "topic": "t", "partition": 7, "leader": 2, "leader_epoch": 0,
        "replicas": [1, 2, 3], "isr": [3, 2, 1], "elr": [], "offline": [],
    });
    let whole = original(&load(PLAN), &[serde_json::from_value(state).unwrap()]).whole;
    let text = whole.filtered(Part::Entries, |at| at == 0).text(&[]);
    assert!(text.contains("on = \"follower\"\npick = \"last\"\npartition = 7\n"), "{text}");
}

#[test]
fn only_what_the_failure_needs_is_left() {
    let best = shrunk(|count, can_fail| (count < 45).then_some(can_fail)).expect("a plan");
    let text = best.text(&[]);
    assert_eq!((best.size().faults, best.size().run_ms), (2, 8_000), "{text}");
    for absent in ["wait", "properties", "transactions", "settle"] {
        assert!(!text.contains(absent), "{text}");
    }
    assert_eq!(load(&text), LOCAL.load(&best).unwrap());
}

#[test]
fn a_failure_of_every_second_trial_is_shrunk() {
    let mut fails = true;
    let best = shrunk(|_, can_fail| {
        fails ^= can_fail;
        Some(can_fail && fails)
    });
    assert_eq!(best.expect("a plan").size().faults, 2);
}

#[test]
fn a_single_failure_does_not_replace_the_best_plan() {
    let best = shrunk(|count, _| Some(count <= 2)).expect("a plan");
    assert_eq!(best, original(&load(PLAN), &[]).starts()[0]);
}

#[test]
fn the_search_ends_without_a_failure_and_without_time() {
    assert_eq!(shrunk(|_, _| Some(false)), None);
    assert_eq!(shrunk(|_, _| None), None);
    assert!(shrunk(|count, _| (count == 1).then_some(true)).is_some());
}

#[test]
fn a_new_failure_is_not_shrunk_to_a_known_one_or_to_another_cause() {
    let new = Signature { promise: "durability".into(), check: None, cause: None, known: None };
    let known = Signature { known: Some("late-end-txn".into()), ..new.clone() };
    assert!(is_same(&new, &new, true) && !is_same(&new, &known, true));
    assert!(is_same(&new, &known, false), "another release may know it");
    assert!(!is_same(&new, &Signature { cause: Some("overwritten".into()), ..known }, false));
}

#[test]
fn an_external_cluster_needs_consent_again() {
    let plan =
        load("schema = 1\nname = 'p'\ntarget = { kind = 'external', bootstrap = ['old:1'] }");
    assert!(settings(&plan, 0, &[]).unwrap_err().to_string().contains("--cluster FILE"));
    let kept = settings(&plan, 0, &[plan::Override::new("target.kind", "external")]).unwrap();
    assert!(!kept.to_string().contains("old:1"));
    let mut request = super::Request {
        run: "".as_ref(),
        failure: 1,
        budget: Default::default(),
        trials: 1,
        releases: &[],
        overrides: Vec::new(),
        options: Vec::new(),
        allows_repeated_failures: false,
        store: &store::Store::at(""),
        progress: console::ProgressMode::None,
    };
    assert!(super::require_consent(&plan, &request).is_err());
    request.allows_repeated_failures = true;
    assert!(super::require_consent(&plan, &request).is_ok());
}
