//! `highwater compare` with the shipped plan on bundled brokers and Apache Kafka, and its limits on
//! a running cluster.

use crate::sandbox::{LONG_LIMITS, Sandbox, on_both_targets, wait_at_most};
use crate::supervised::{Software, Supervised};
use crate::unsupervised::{SCRIPT, Unsupervised};
use reports::compare::year::End;
use reports::compare::{Cell, Comparison, Outcome};
use std::time::Duration;

pub const WITHOUT_CUTS: &str = "[ $HIGHWATER_FAULT != cut ] && sh node.sh";

const ON_THE_TOPIC: &str = r#"
schema = 1
name = "two-cells"
fault = [{ name = "transfer-leadership", from = "200ms" }]
[topic]
partitions = 2
[workload]
rate = "200/s"
[time]
baseline = "1s"
run = "2s"
[matrix]
min_insync_replicas = [1, 2]
"#;

/// Runs a comparison, which has to end with this exit code, and prints it.
#[track_caller]
pub fn compared(sandbox: &Sandbox, arguments: &[&str], code: i32) -> Comparison {
    let mut running = sandbox.start(["compare", "--json"].iter().chain(arguments));
    wait_at_most(Duration::from_secs(3_600), "the comparison has ended", || {
        running.has_ended().ok_or(String::new())
    });
    let output = running.wait();
    let comparison = serde_json::from_value(output.json()).expect("a comparison");
    println!("{}", reports::compare::text(&comparison));
    output.code(code);
    comparison
}

/// By setting and column.
pub fn outcomes(comparison: &Comparison) -> Vec<Vec<&'static str>> {
    let outcome = |cell: &Cell| cell.outcome().map_or("not run", Outcome::as_str);
    comparison.settings.iter().map(|setting| setting.cells.iter().map(outcome).collect()).collect()
}

on_both_targets!(the_shipped_plan_has_the_same_outcomes);

fn the_shipped_plan_has_the_same_outcomes(target: &[&str]) {
    let (none, tail, operator) = ("no loss", "loss of a tail", "needs an operator");
    let single_copy = [tail, tail, tail, tail, operator];
    let expected = [
        single_copy,
        single_copy,
        [tail; 5],
        [none, none, none, none, operator],
        [none; 5],
        [none; 5],
    ];
    let sandbox = Sandbox::alone();
    let comparison = compared(&sandbox, target, 0);
    let mut outcomes = outcomes(&comparison);
    // Without acks=all, chance decides whether a controlled shutdown loses a record.
    let restarts = Vec::from_iter(outcomes.iter_mut().map(|row| row.remove(3)));
    assert_eq!(restarts[3..], [none; 3]);
    assert_eq!(outcomes, expected);
    assert_eq!(comparison.recommended, Some(4));
    let end = |row: usize, column: usize| {
        comparison.settings[row].cells[column].trials[0].course.expect("a course").outage_end
    };
    assert_eq!(
        [end(4, 0), end(5, 0), end(4, 4)],
        [End::WithFailover, End::WithFault, End::WithFault]
    );
    assert!(comparison.settings.iter().all(|setting| !setting.cost.steps.is_empty()));
    sandbox.assert_nothing_left();
}

#[test]
fn no_fault_follows_one_that_failed_or_had_no_effect() {
    let sandbox = Sandbox::new();
    let cluster = Unsupervised::bundled(&sandbox);
    let settings = ["acks=all", r#"matrix.recipe=["network-split", "broker-kill"]"#];
    let mut arguments = vec!["--quick", "--cluster", "cluster.toml", "--trials", "1"];
    arguments
        .extend(settings.into_iter().flat_map(|setting| ["--set", setting]).chain(LONG_LIMITS));
    // The script itself claims to have made the cut.
    for inject in [WITHOUT_CUTS, SCRIPT] {
        sandbox.write("cluster.toml", &cluster.target(inject, SCRIPT, None));
        assert_eq!(outcomes(&compared(&sandbox, &arguments, 2)), [["unknown", "not run"]; 3]);
        assert_eq!(sandbox.lift_quarantines().len(), 1);
    }
    cluster.stop();
}

/// Nothing but its addresses is known of the cluster, so that the fault is one on the topic.
#[test]
fn settings_that_cannot_be_paired_are_compared_on_a_running_cluster() {
    let cluster = Supervised::local(Software::Bundled, &[]);
    let sandbox = Sandbox::new();
    sandbox.write("two-cells.toml", ON_THE_TOPIC);
    let arguments = ["two-cells.toml", "--trials", "1", "--bootstrap", &cluster.bootstrap()];
    let comparison = compared(&sandbox, &[&arguments[..], &LONG_LIMITS].concat(), 0);
    assert_eq!(outcomes(&comparison), [["no loss"]; 2]);
    assert_eq!(comparison.settings[0].cost.steps, [], "the plan allows no higher load");
    let topics = cluster.admin().cluster(None).expect("the topics").topics;
    assert!(topics.iter().all(|topic| topic.internal), "each run deletes its topics: {topics:?}");
    sandbox.assert_nothing_left();
}
