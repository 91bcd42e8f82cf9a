//! Plans with faults on the voters of the metadata quorum.

use super::*;
use crate::fault::voter::VoterFault;
use crate::plan::Quorum;
use model::fault::Role;

fn with(fault: &str) -> String {
    format!("schema = 1\nname = \"x\"\n{fault}")
}

const BOTH: &str = r#"
[target]
kind = "kafka"
controllers = 3
[[fault]]
name = "remove-voter"
on = "controller"
[[fault]]
name = "remove-voter"
on = "c3"
[[fault]]
name = "add-voter"
[[recipe]]
name = "own"
[[recipe.step]]
do = "add-voter"
on = "c4"
"#;

#[test]
fn a_plan_that_changes_voters_has_a_dynamic_quorum_and_an_observer_by_default() {
    let plan = load("p.toml", &with(BOTH), &[]).unwrap_or_else(|e| panic!("{e}")).plan;
    let resolved = plan.to_toml();
    assert_eq!(load("resolved", &resolved, &[]).unwrap().plan, plan, "{resolved}");
    assert_eq!((plan.target.quorum, plan.target.observers), (Quorum::Dynamic, 1));
    assert!(resolved.contains("quorum = \"dynamic\"\nobservers = 1\n"), "{resolved}");
    let faults: Vec<_> =
        plan.faults.iter().map(|planned| (planned.fault, planned.on.clone())).collect();
    assert_eq!(faults[0], (Fault::Voter(VoterFault::Remove), Role::Controller));
    assert_eq!(faults[1], (Fault::Voter(VoterFault::Remove), Role::Node("c3".to_string())));
    assert_eq!(faults[2], (Fault::Voter(VoterFault::Add), Role::ControllerObserver));
    assert_eq!(plan.needs().into_iter().collect::<Vec<_>>(), [Needs::Nothing]);
    assert_eq!(plan.target.title("Kafka"), "Kafka ×3 + 3 controllers + 1 observing");
}

#[test]
fn a_quorum_is_dynamic_if_the_plan_needs_or_sets_it() {
    let plan_with = |text: &str| {
        let plan = load("p.toml", &with(text), &[]).unwrap_or_else(|e| panic!("{e}")).plan;
        (plan.target.quorum, plan.target.observers, plan.to_toml().contains("quorum"))
    };
    let kill = "[[fault]]\nname = \"kill\"\non = \"leader\"\n";
    let kafka = "[target]\nkind = \"kafka\"\n";
    assert_eq!(plan_with(kill), (Quorum::Static, 0, false));
    assert_eq!(plan_with(&format!("{kafka}{kill}")), (Quorum::Static, 0, false));
    let explicit = format!("{kafka}quorum = \"dynamic\"\nobservers = 2\n{kill}");
    assert_eq!(plan_with(&explicit), (Quorum::Dynamic, 2, true));
    let removes = format!("{kafka}[[fault]]\nname = \"remove-voter\"\non = \"n2\"\n");
    assert_eq!(plan_with(&removes), (Quorum::Dynamic, 0, true));
    let bundled = "[[fault]]\nname = \"add-voter\"\n";
    assert_eq!(plan_with(bundled), (Quorum::Dynamic, 1, true));
}

#[test]
fn an_impossible_fault_on_voters_is_rejected_with_help() {
    let plan_with = |target: &str, name: &str, more: &str| {
        format!("[target]\nkind = \"kafka\"\n{target}\n[[fault]]\nname = \"{name}\"\n{more}\n")
    };
    let cases = [
        ("[target]\nobservers = 1\n".to_string(), "a static quorum has no observers"),
        (plan_with("observers = 10", "add-voter", ""), "10 observers"),
        (
            plan_with("quorum = \"static\"", "remove-voter", "on = \"n1\""),
            "the voters of a static quorum",
        ),
        (plan_with("observers = 0", "add-voter", ""), "every controller is a voter already"),
        (plan_with("", "remove-voter", ""), "`on` is missing"),
        (plan_with("", "remove-voter", "on = \"leader\""), "`remove-voter` cannot target `leader`"),
        (
            plan_with("controllers = 3", "remove-voter", "on = \"n1\""),
            "`remove-voter` cannot target `n1`",
        ),
        (plan_with("", "add-voter", "on = \"n1\""), "one of the `observers`"),
        (plan_with("controllers = 3", "add-voter", "on = \"c3\""), "one of the `observers`"),
        (plan_with("", "add-voter", "on = \"c2\""), "`c2` is neither a role nor a node"),
        (
            plan_with("controllers = 1", "remove-voter", "on = \"c1\""),
            "the only voter cannot be removed",
        ),
        (
            plan_with("", "remove-voter", "on = \"controller\"\nfollow = true"),
            "cannot follow a role",
        ),
        (
            plan_with("", "remove-voter", "on = \"n1\"\nkeep = 1"),
            "`keep` is not a parameter of `remove-voter`",
        ),
        (
            plan_with(
                "[target.properties]\n\"controller.quorum.auto.join.enable\" = true",
                "add-voter",
                "",
            ),
            "every controller is added",
        ),
        (plan_with("", "kill", "on = \"controller-observer\""), "every controller is a voter"),
        (
            plan_with("observers = 1\nquorum = \"dynamic\"", "wipe", "on = \"c1\""),
            "deletes its votes",
        ),
    ];
    for (text, expected) in cases {
        let shown = problem(&with(&text));
        assert!(shown.contains(expected), "{text}\n{shown}");
    }
}
