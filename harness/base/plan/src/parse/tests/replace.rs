//! Plans that replace brokers.

use super::*;
use crate::units::DurationRange;

const DEDICATED: &str = "schema = 1\nname = \"x\"\n[target]\ncontrollers = 1\n";
const REPLACE: &str = "[[fault]]\nname = \"replace-broker\"\non = \"leader\"\n";

#[test]
fn a_plan_has_one_spare_by_default_if_it_replaces_a_broker() {
    let plan = |text: &str| load("p.toml", text, &[]).unwrap_or_else(|e| panic!("{e}")).plan;
    let replaces = plan(&format!("{DEDICATED}{REPLACE}"));
    assert_eq!(replaces.target.spares, 1);
    assert_eq!(replaces.faults[0].fault, Fault::ReplaceBroker);
    assert_eq!(replaces.faults[0].hold, DurationRange::exactly(0), "a replacement is not undone");
    assert_eq!(replaces.needs().into_iter().collect::<Vec<_>>(), [Needs::Nothing]);
    let resolved = replaces.to_toml();
    assert!(resolved.contains("spares = 1"), "{resolved}");
    assert_eq!(plan(&resolved), replaces);
    let calm = plan("schema = 1\nname = \"x\"\n");
    assert_eq!(calm.target.spares, 0);
    assert!(!calm.to_toml().contains("spares"));
    let two = plan(&format!("{DEDICATED}spares = 2\n{REPLACE}every = \"10s\"\ncount = 2\n"));
    assert_eq!(two.target.spares, 2);
    let recipe =
        "[[recipe]]\nname = \"r\"\n[[recipe.step]]\ndo = \"replace-broker\"\non = \"one\"\n";
    assert_eq!(plan(&format!("{DEDICATED}{recipe}")).target.spares, 1);
}

#[test]
fn an_impossible_replacement_is_rejected_with_help() {
    let on = |on: &str| format!("{DEDICATED}[[fault]]\nname = \"replace-broker\"\non = \"{on}\"\n");
    let bare = "schema = 1\nname = \"x\"\n";
    let cases = [
        (format!("{bare}{REPLACE}"), "use dedicated controllers"),
        (
            format!(
                "{DEDICATED}{REPLACE}[topic]\nreplication_factor = 1\nmin_insync_replicas = 1\n"
            ),
            "cannot be copied to the spare",
        ),
        (
            format!("{DEDICATED}{REPLACE}every = \"10s\"\ncount = 2\n"),
            "the plan replaces 2 brokers, but has only 1 spare broker",
        ),
        (format!("{DEDICATED}spares = 0\n{REPLACE}"), "[target] spares = 1, or a smaller `count`"),
        (format!("{DEDICATED}spares = 3\n{REPLACE}"), "3 spare brokers for 3 brokers"),
        (on("all"), "`all` does not select a single replicated broker"),
        (on("controller"), "`controller` does not select a single"),
        (on("c1"), "`c1` does not select a single"),
        (on("last-in-sync"), "`last-in-sync` does not select a single"),
        (on("s1"), "`s1` is neither a role nor a node"),
        (format!("{}follow = true\n", on("leader")), "cannot follow a role"),
        (
            format!(
                "{DEDICATED}{REPLACE}[[fault]]\nname = \"clock-jump\"\non = \"one\"\nby = \"1h\"\n"
            ),
            "cannot have faults on clocks",
        ),
        (
            format!(
                "{DEDICATED}racks = [[\"n1\", \"c1\"], [\"n2\"], [\"n3\"]]\n{REPLACE}\
                 [[fault]]\nname = \"split\"\nshape = \"racks\"\n[limits]\ndamaged = 3\n"
            ),
            "cannot have a split by racks",
        ),
    ];
    for (text, expected) in cases {
        let shown = problem(&text);
        assert!(shown.contains(expected), "{text}\n{shown}");
    }
}
