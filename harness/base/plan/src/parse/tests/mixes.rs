//! Plans with random mixes.

use super::*;
use crate::Plan;

const HEAD: &str = "schema = 1\nname = \"x\"\n";
const MIX: &str = "[[mix]]\nevery = \"5s\"\n";
const KILL: &str = "[[mix.fault]]\nname = \"kill\"\non = \"leader\"\n";

fn loaded(text: &str) -> Plan {
    let loaded = load("p.toml", &format!("{HEAD}{text}"), &[]);
    let loaded = loaded.unwrap_or_else(|error| panic!("{error}"));
    assert_eq!(loaded.warnings, []);
    loaded.plan
}

#[test]
fn a_mix_has_times_and_its_entries_have_weights() {
    let plan = loaded(
        r#"
[target]
controllers = 1
[[mix]]
every = "5s"
[[mix.fault]]
name   = "cut"
on     = "leader"
peers  = "followers"
weight = 3
for    = "1s..4s"
[[mix.fault]]
name = "elect-preferred"
[[mix.recipe]]
name   = "starve-followers-kill-leader"
weight = 0
[[mix.recipe]]
name = "mine"
[[mix.recipe.step]]
do = "power-loss"
on = "leader"
[[mix]]
none  = 0
from  = "3s"
count = 1
[[mix.fault]]
name = "kill"
on   = "one"
"#,
    );
    let [first, second] = &plan.mixes[..] else { panic!("two mixes") };
    assert_eq!((first.none, second.none), (1, 0));
    assert_eq!(
        (first.recurrence.count, second.recurrence.count),
        (12, 1),
        "the defaults of a fault"
    );
    let weights: Vec<u32> = first.faults.iter().map(|fault| fault.trigger.weight).collect();
    assert_eq!(weights, [3, 1]);
    assert!(first.recipes[0].steps.len() > 3, "the steps of a shipped recipe are filled in");
    let resolved = plan.to_toml();
    let again = load("resolved", &resolved, &[]).unwrap_or_else(|e| panic!("{e}\n{resolved}"));
    assert_eq!(again.plan, plan);
}

#[test]
fn the_needs_of_a_plan_include_those_of_its_mixes() {
    let plan = loaded(
        "[target]\ncontrollers = 1\n[[mix]]\n[[mix.fault]]\nname = \"slow\"\non = \"one\"\n\
         [[mix.fault]]\nname = \"full\"\non = \"one\"\nweight = 0\n\
         [[mix.recipe]]\nname = \"fence-leader-let-it-return\"\n",
    );
    let needs: Vec<Needs> = plan.needs().into_iter().collect();
    assert_eq!(needs, [Needs::Cuts, Needs::Fuse], "an entry with weight 0 needs nothing");
    let kafka = "[target]\nkind = \"kafka\"\ncontrollers = 3\n";
    let voters = loaded(&format!("{kafka}{MIX}[[mix.fault]]\nname = \"add-voter\"\n"));
    assert_eq!((voters.target.quorum.is_static(), voters.target.observers), (false, 1));
    let group =
        "[workload]\nname = \"groups\"\n[[mix]]\n[[mix.fault]]\nname = \"stall-consumer\"\n";
    assert_eq!(
        loaded(&format!("{group}grace = \"3s\"\n")).max_poll_interval().map(|g| g.0),
        Some(3_000)
    );
    let replaced = "[[mix.fault]]\nname = \"replace-broker\"\non = \"one\"\n";
    let once = loaded(&format!("{kafka}[[mix]]\n{replaced}{replaced}"));
    assert_eq!(once.target.spares, 1, "the mix selects one of the two, once");
    let often = problem(&format!("{HEAD}{kafka}{MIX}{replaced}"));
    assert!(often.contains("the plan replaces 12 brokers"), "{often}");
}

#[test]
fn entries_of_a_mix_pass_the_same_checks_as_other_faults() {
    let entry = |text: &str| format!("{MIX}{}", text.replace("[[", "[[mix."));
    for (text, line, expected) in [
        ("[[fault]]\nname = \"kill\"\non = \"leadr\"\n", 7, "did you mean `leader`?"),
        ("[[fault]]\nname = \"kill\"\non = \"majority\"\n", 7, "damages 2 of 3 brokers"),
        ("[[fault]]\nname = \"wipe\"\non = \"leader\"\n", 7, "also deletes its votes"),
        ("[[fault]]\nname = \"kil\"\non = \"leader\"\n", 6, "did you mean `kill`?"),
        (
            "[[fault]]\nname = \"kill\"\non = \"one\"\ngrace = \"1s\"\n",
            8,
            "`grace` is not a parameter",
        ),
        ("[[fault]]\nname = \"kill\"\nonn = \"one\"\n", 7, "unknown key `onn`"),
        ("[[fault]]\nname = \"reassign\"\nreplicas = 4\n", 7, "4 replicas on 3 brokers"),
        ("[[recipe]]\nname = \"fail-over-twice\"\n", 6, "would also stop the controllers"),
        (
            "[[recipe]]\nname = \"x\"\n[[recipe.step]]\nheal = \"y\"\n",
            8,
            "no earlier step has the id",
        ),
    ] {
        let shown = problem(&format!("{HEAD}{}", entry(text)));
        assert!(shown.starts_with(&format!("p.toml:{line}:")), "{text}{shown}");
        assert!(shown.contains(expected), "{text}{shown}");
        // The same entry outside of a mix, two lines earlier.
        let alone = problem(&format!("{HEAD}{text}"));
        assert!(alone.contains(expected), "{text}{alone}");
    }
}

#[test]
fn an_impossible_mix_is_rejected_with_help() {
    for (text, expected) in [
        (MIX.to_string(), "p.toml:3:1: the mix is empty"),
        (MIX.to_string(), "help: add a [[mix.fault]] or a [[mix.recipe]]"),
        (format!("{MIX}{KILL}weight = 0\n"), "p.toml:3:1: every weight in the mix is 0"),
        (format!("{MIX}{KILL}every = \"1s\"\n"), "p.toml:8:9: an entry of a mix has no `every`"),
        (format!("{MIX}{KILL}every = \"1s\"\n"), "help: use `every` in [[mix]]"),
        (
            format!("{MIX}[[mix.recipe]]\nname = \"fail-over-twice\"\ncount = 1\n"),
            "p.toml:7:9: an entry of a mix has no `count`",
        ),
        (format!("{MIX}{KILL}weight = -1\n"), "p.toml:8:10: "),
        (format!("{MIX}nothing = 1\n{KILL}"), "p.toml:5:1: unknown key `nothing`"),
        (format!("{MIX}from = \"2m\"\n{KILL}"), "p.toml:5:8: the first time, 2m,"),
        (
            "[[fault]]\nname = \"kill\"\non = \"one\"\nweight = 2\n".to_string(),
            "p.toml:6:10: `weight` is only for entries of a [[mix]]",
        ),
    ] {
        let shown = problem(&format!("{HEAD}{text}"));
        assert!(shown.contains(expected), "{text}\n{shown}");
    }
}

#[test]
fn the_shipped_mixes_last_as_long_as_the_run() {
    let text = shipped::plan("everything-at-random").unwrap().text;
    let plan_with = |run: &str| {
        load("p.toml", text, &[Override::parse("time.run", run)]).unwrap_or_else(|e| panic!("{e}"))
    };
    let (night, week) = (plan_with("8h"), plan_with("168h"));
    assert_eq!(night.warnings, []);
    for mix in &night.plan.mixes {
        let (every, run) = (mix.recurrence.every.unwrap().0, night.plan.time.run.0);
        assert!(mix.recurrence.from.0 + u64::from(mix.recurrence.count) * every >= run);
    }
    let shown = week.warnings[0].to_string();
    assert!(shown.contains("at most 10000 are supported"), "{shown}");
}

#[test]
fn the_command_line_can_set_the_keys_of_a_mix() {
    let set = [("mix.0.every", "10s"), ("mix.0.fault.0.weight", "7"), ("mix.0.none", "0")];
    let set = set.map(|(key, text)| Override::parse(key, text));
    let plan = load("p.toml", &format!("{HEAD}{MIX}{KILL}"), &set).unwrap().plan;
    let mix = &plan.mixes[0];
    assert_eq!((mix.recurrence.count, mix.none, mix.faults[0].trigger.weight), (6, 0, 7));
}
