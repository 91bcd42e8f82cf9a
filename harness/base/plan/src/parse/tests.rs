use super::*;
use crate::fault::{Cut, Direction, Fault, Needs, PacketAction};
use crate::plan::recipe::{Step, Wait};
use crate::plan::{Controllers, Flush, Peers, Profile};
use crate::shipped;
use model::settings::Acks;
use proptest::prelude::*;

mod clients;
mod external;
mod links;
mod mirror;
mod mixes;
mod ranges;
mod replace;
mod tiering;
mod topics;
mod voters;

const SMALL: &str = "schema = 1\nname = \"small\"\n[[fault]]\nname = \"kill\"\non = \"leader\"\n";

fn problem(text: &str) -> String {
    load("p.toml", text, &[]).expect_err(text).to_string()
}

#[test]
fn defaults_are_written_out_and_load_to_the_same_plan() {
    let loaded = load("p.toml", SMALL, &[]).unwrap();
    assert_eq!(loaded.warnings, []);
    let plan = &loaded.plan;
    assert_eq!((plan.target.nodes, plan.target.controllers), (3, Controllers::Combined));
    assert_eq!((plan.target.profile, plan.topic.flush), (Profile::Fast, Flush::None));
    assert_eq!((plan.topic.replication_factor, plan.topic.min_insync_replicas), (3, Some(2)));
    assert_eq!((plan.workload.acks, plan.workload.idempotence), (Acks::All, true));
    let resolved = plan.to_toml();
    assert!(resolved.contains("min_insync_replicas = 2"), "{resolved}");
    assert_eq!(load("resolved", &resolved, &[]).unwrap().plan, *plan);
}

#[test]
fn every_shipped_plan_loads_without_warnings_and_equals_its_resolved_form() {
    for shipped in shipped::PLANS {
        let loaded = load(shipped.name, shipped.text, &[]).unwrap_or_else(|e| panic!("{e}"));
        assert_eq!(loaded.warnings, [], "{}", shipped.name);
        assert_eq!(loaded.plan.name, shipped.name);
        let resolved = loaded.plan.to_toml();
        let again = load("resolved", &resolved, &[]).unwrap_or_else(|e| panic!("{e}\n{resolved}"));
        assert_eq!(again.plan, Plan { matrix: Default::default(), ..loaded.plan });
        for cell in loaded.cells {
            let again = load("cell", &cell.plan.to_toml(), &[]).unwrap();
            assert_eq!(again.plan, cell.plan);
        }
        if let Some(defect) = shipped.defect {
            assert_eq!(shipped.name, format!("defect-{defect}"));
            assert_eq!(shipped::plan_for_defect(defect).unwrap().name, shipped.name);
        }
    }
    assert!(shipped::plan(shipped::DEFAULT_PLAN).is_some());
    assert!(shipped::plan(shipped::DEFAULT_COMPARISON).is_some());
}

#[test]
fn every_shipped_recipe_has_the_name_of_its_file_and_loads_with_defaults() {
    let names: Vec<&str> = shipped::recipe_names().collect();
    for ((name, about), filed) in shipped::recipes().into_iter().zip(names) {
        assert_eq!(name, filed);
        assert!(!about.is_empty());
        let text = format!(
            "schema = 1\nname = \"x\"\n[target]\ncontrollers = 1\n[topic]\ntiered = true\n\
             [[recipe]]\nname = \"{name}\"\n"
        );
        let loaded = load("p.toml", &text, &[]).unwrap_or_else(|e| panic!("{e}"));
        assert!(!loaded.plan.to_toml().contains('$'), "{name}: a parameter was not filled in");
    }
}

#[test]
fn the_comparison_has_a_cell_for_each_combination() {
    let shipped = shipped::plan("acks-and-min-insync").unwrap();
    let loaded = load(shipped.name, shipped.text, &[]).unwrap();
    assert_eq!(loaded.cells.len(), (3 * 3 - 3) * 6);
    let first = &loaded.cells[0];
    let label = "acks=0 min_insync_replicas=1 recipe=broker-kill";
    assert_eq!(first.label(), label);
    assert_eq!((first.plan.workload.acks, first.plan.workload.idempotence), (Acks::None, false));
    let last = &loaded.cells[35].plan;
    assert_eq!((last.workload.acks, last.workload.idempotence), (Acks::All, true));
    assert_eq!(last.recipes[0].name, "lost-disk");
    assert!(last.recipes[0].steps.iter().any(|s| matches!(s, Step::Do { fault: Fault::Wipe, .. })));
    assert!(last.matrix.is_empty());
    let stall = &loaded.cells[1].plan.recipes[0];
    assert!(stall.steps.iter().any(|step| step.to_string() == "wait=time for=1m"), "{stall:?}");
    assert!(problem(&shipped.text.replace("gc-stall  ", "gc-stal")).contains("`gc-stall`?"));
}

#[test]
fn a_setting_on_the_command_line_removes_its_axis() {
    let text = shipped::plan("acks-and-min-insync").expect("shipped").text;
    let set = |settings: &[(&str, &str)]| {
        let settings =
            Vec::from_iter(settings.iter().map(|(key, text)| Override::parse(key, text)));
        load("p.toml", text, &settings).unwrap_or_else(|error| panic!("{error}"))
    };
    let all = set(&[]).cells.len();
    let some = set(&[("workload.acks", "1")]);
    assert!(some.cells.len() < all && !some.cells.is_empty(), "{} of {all}", some.cells.len());
    assert!(some.cells.iter().all(|cell| cell.plan.workload.acks == Acks::Leader));
    let axes: Vec<String> = some.plan.matrix.keys().cloned().collect();
    let last = |axis: &str| some.plan.matrix[axis].last().expect("it has values").to_string();
    let decided: Vec<(String, String)> =
        axes.iter().map(|axis| (axis.clone(), last(axis))).collect();
    let mut settings = vec![("acks", "1")];
    settings.extend(decided.iter().map(|(axis, value)| (axis.as_str(), value.as_str())));
    let single = set(&settings);
    assert!(single.plan.matrix.is_empty() && single.cells.is_empty());
}

#[test]
fn an_unknown_key_is_reported_with_its_line_and_a_suggestion() {
    let text = "schema = 1\nname = \"x\"\n[topic]\npartitons = 3\n";
    let shown = problem(text);
    assert!(shown.starts_with("p.toml:4:1: unknown key `partitons`\n"), "{shown}");
    assert!(shown.contains("4 | partitons = 3\n  | ^^^^^^^^^\n"), "{shown}");
    assert!(shown.ends_with("help: did you mean `partitions`?"), "{shown}");
}

#[test]
fn unknown_keys_and_values_of_all_tables_are_reported_together() {
    let fault = "[[fault]]\nname = \"kil\"\non = \"leader\"\n";
    let other = "[[fault]]\nname = \"kill\"\non = \"leader\"\nat = \"5s\"\n";
    let text = format!("schema = 1\nname = \"x\"\n[topic]\nmin_insync = 2\n{fault}{other}");
    let problems = load("p.toml", &text, &[]).expect_err("three errors").problems;
    let lines: Vec<usize> = problems.iter().flat_map(|p| &p.location).map(|at| at.line).collect();
    assert_eq!(lines, [4, 6, 11], "{problems:?}");
    let help = problems[2].help.as_deref().expect("an unknown key has help");
    assert!(help.contains("every") && !help.contains("bytes_per_second"), "{help}");
}

#[test]
fn an_end_before_a_wrong_start_is_not_reported() {
    let text = format!("{SMALL}from = \"5s\"\n");
    let set = [Override::new("time.run", "5s")];
    let shown = load("p.toml", &text, &set).expect_err("too late").to_string();
    assert!(shown.contains("the first time, 5s, is not before the end"), "{shown}");
    assert!(!shown.contains("`until`"), "{shown}");
}

#[test]
fn a_wrong_value_says_what_was_expected() {
    let cases = [
        ("[time]\nrun = 15\n", "p.toml:4:7: ", "a duration such as \"15s\""),
        ("[time]\nrun = \"15 parsecs\"\n", "p.toml:4:7: ", "a duration such as \"15s\""),
        ("[workload]\nrate = \"fast\"\n", "p.toml:4:8: ", "a rate such as \"10000/s\""),
        ("[workload]\nrecord_bytes = \"1kb\"\n", "p.toml:4:16: ", "a size such as \"1KiB\""),
        ("[workload]\nacks = \"most\"\n", "p.toml:4:8: ", "acks: \"all\", \"1\" or \"0\""),
        (
            "[target]\nkind = \"redpanda\"\n",
            "p.toml:4:8: ",
            "a target: \"bundled\", \"kafka\" or \"external\"",
        ),
        ("[target]\ncontrollers = 0\n", "p.toml:4:15: ", "\"combined\" or a number"),
        ("[topic]\nflush = \"often\"\n", "p.toml:4:9: ", "\"none\", \"every-batch\" or"),
        ("[[fault]]\nname = \"kil\"\non = \"leader\"\n", "p.toml:4:8: ", "did you mean `kill`?"),
        ("[[fault]]\non = \"leader\"\n", "p.toml:3:1: ", "missing key `name`"),
        ("[topic\n", "p.toml:3:", "table"),
    ];
    for (text, place, expected) in cases {
        let shown = problem(&format!("schema = 1\nname = \"x\"\n{text}"));
        assert!(shown.starts_with(place), "{text}{shown}");
        assert!(shown.contains(expected), "{text}{shown}");
    }
}

#[test]
fn an_inconsistent_plan_is_rejected_with_help() {
    let cases = [
        ("[target]\nnodes = 2\n[topic]\nreplication_factor = 3\n", "p.toml:6:22: 3 replicas need"),
        ("[workload]\nacks = 1\nidempotence = true\n", "p.toml:5:15: idempotence needs"),
        ("[workload]\nin_flight = 100\n", "p.toml:4:13: idempotence guarantees order only up to 5"),
        (
            "[target]\nkind = \"kafka\"\ndefects = [\"x\"]\n",
            "only the bundled broker has seeded defects",
        ),
        ("[target]\nlog_dirs = 17\n", "17 log directories"),
        ("[[fault]]\nname = \"log-dir-offline\"\n", "the brokers have only one log directory each"),
        ("[target]\nheap = \"1GiB\"\n", "p.toml:4:8: `heap` applies only to Apache Kafka"),
        (
            "[target]\nkind = \"kafka\"\nheap = \"1MiB\"\n",
            "p.toml:5:8: Apache Kafka does not start",
        ),
        (
            "[target]\nkind = \"kafka\"\n[workload]\nname = \"exactly-once\"\nconsumers = 0\n",
            "p.toml:7:13: a group needs at least one member",
        ),
        (
            "[target]\nkind = \"kafka\"\n[workload]\nname = \"exactly-once\"\n\
             commits = \"after\"\n",
            "p.toml:7:11: `commits` does not apply to the workload `exactly-once`",
        ),
        (
            "[workload]\ngroup_protocol = \"classic\"\n",
            "p.toml:4:18: `group_protocol` does not apply to the workload `queue`",
        ),
        (
            "[workload]\nname = \"groups\"\ngroup_protocol = \"streams\"\n",
            "p.toml:5:18: the workload `groups` cannot use the protocol `streams`",
        ),
        ("[workload]\nconsumer_racks = [\"r1\"]\n", "p.toml:4:1: the target has no rack `r1`"),
        (
            "[workload]\nname = \"streams\"\n[time]\nsettle = \"10s\"\n",
            "p.toml:6:10: a healthy cluster may take longer than 10s until a group has replaced a \
             member",
        ),
        (
            "[workload]\naborts = 0.5\n",
            "p.toml:4:10: `aborts` does not apply to the workload `queue`",
        ),
        (
            "[target]\nkind = \"kafka\"\n[workload]\nname = \"transactions\"\naborts = 2.0\n",
            "p.toml:7:10: `aborts` is a share of all transactions",
        ),
        ("[workload.properties]\nacks = \"all\"\n", "`acks` cannot be set as a property"),
        ("[workload.properties]\n\"statistics.interval.ms\" = 0\n", "highwater sets it"),
        ("[topic.properties]\n\"flush.ms\" = 1\n", "`flush.ms` cannot be set as a property"),
        (
            "[target.properties]\n\"controller.quorum.voters\" = \"1@n1:1\"\n",
            "use the key `controllers` in [target]",
        ),
        (
            "[target.properties]\n\"controller.quorum.bootstrap.servers\" = \"n1:1\"\n",
            "use the key `quorum` in [target]",
        ),
        ("[target.properties]\n\"log.dirs\" = \"/x\"\n", "`log.dirs` cannot be set as a property"),
        ("[topic]\nname = \"a b\"\n", "p.toml:4:8: `a b` is not a valid topic name"),
        ("[topic]\nmin_insync_replicas = 0\n", "p.toml:4:23: `min_insync_replicas` is 0"),
        ("[[fault]]\nname = \"kill\"\non = \"leadr\"\n", "did you mean `leader`?"),
        ("[[fault]]\nname = \"kill\"\non = \"n4\"\n", "p.toml:5:6: `n4` is neither a role nor"),
        ("[[fault]]\nname = \"kill\"\non = \"n01\"\n", "`n01` is neither a role nor"),
        ("[[fault]]\nname = \"kill\"\non = \"successor\"\n", "refers to an earlier step"),
        (
            "[[fault]]\nname = \"kill\"\non = \"coordinator\"\n",
            "p.toml:5:6: this workload has no coordinator",
        ),
        (
            "[[fault]]\nname = \"cut\"\non = \"one\"\npeers = \"coordinator\"\n",
            "p.toml:6:9: this workload has no coordinator",
        ),
        ("[[fault]]\nname = \"kill\"\non = \"majority\"\n", "damages 2 of 3 brokers"),
        ("[[fault]]\nname = \"wipe\"\non = \"leader\"\n", "also deletes its votes"),
        (
            "[[fault]]\nname = \"kill\"\non = \"leader\"\ncount = 3\n",
            "p.toml:6:9: `count` is 3, but `every` is missing",
        ),
        (
            "[[fault]]\nname = \"kill\"\non = \"leader\"\nfrom = \"2m\"\n",
            "p.toml:6:8: the first time, 2m,",
        ),
        ("[[recipe]]\nname = \"starve\"\n", "p.toml:4:8: unknown recipe `starve`"),
        (
            "[[recipe]]\nname = \"fail-over-twice\"\n",
            "p.toml:4:8: `fail-over-twice` would also stop the controllers",
        ),
        (
            "[target]\ncontrollers = 1\n[[recipe]]\nname = \"fail-over-twice\"\n\
             with = { lags = 1 }\n",
            "`fail-over-twice` has no parameter `lags`",
        ),
        (
            "[target]\ncontrollers = 1\n[[recipe]]\nname = \"fail-over-twice\"\n\
             with = { lag = 1 }\n",
            "a duration such as \"3s\"",
        ),
        ("[matrix]\nspeed = [1]\n", "unknown key `speed`"),
        ("[matrix]\nacks = []\n", "p.toml:4:1: the axis `acks` has no values"),
        ("[matrix]\nmin_insync = [0]\n", "in the cell min_insync=0: `min_insync_replicas` is 0"),
    ];
    for (text, expected) in cases {
        let shown = problem(&format!("schema = 1\nname = \"x\"\n{text}"));
        assert!(shown.contains(expected), "{text}\n{shown}");
    }
    assert!(problem("name = \"x\"\n").contains("add the line: schema = 1"));
    assert!(problem("schema = 2\nname = \"x\"\n").starts_with("p.toml:1:10: unsupported schema 2"));
    assert!(problem("schema = 1\nname = \"../x\"\n").contains("is not a valid name of a plan"));
}

#[test]
fn faults_accept_only_their_own_parameters() {
    let cut = "[[fault]]\nname = \"cut\"\non = \"leader\"\npeers = \"controller\"\n";
    let split = "[target]\nnodes = 5\n[[fault]]\nname = \"split\"\n";
    let cases = [
        (format!("{cut}grace = \"1s\"\n"), "p.toml:7:9: `grace` is not a parameter of `cut`"),
        (format!("{cut}grace = \"1s\"\n"), "use only peers, direction, how, connections"),
        (format!("{cut}how = \"lose\"\n"), "p.toml:7:7: unknown value `lose`"),
        (cut.replace("controller", "leadr"), "did you mean `leader`?"),
        (cut.replace("controller", "client"), "did you mean `clients`?"),
        (cut.replace("controller", "successor"), "p.toml:6:9: `successor` refers to an earlier"),
        (cut.replace("peers", "#"), "`peers` is missing"),
        ("[[fault]]\nname = \"kill\"\n".to_string(), "`on` is missing"),
        ("[[fault]]\nname = \"kill\"\non = \"one\"\nhow = \"drop\"\n".to_string(), "remove `how`"),
        (
            "[[fault]]\nname = \"stutter\"\non = \"one\"\nstopped = \"1ms\"\n".to_string(),
            "50ms or more",
        ),
        (
            "[[fault]]\nname = \"isolate\"\non = \"one\"\nfor = \"0s\"\n".to_string(),
            "needs a duration",
        ),
        (split.to_string(), "`shape` is missing"),
        (format!("{split}shape = \"ring\"\n"), "unknown shape `ring`"),
        (format!("{split}shape = \"halves\"\non = \"leader\"\n"), "affects the whole cluster"),
        (format!("{split}shape = \"majorities-ring\"\n"), "may damage 5 of 5 brokers"),
        (
            format!("{split}shape = \"majorities-ring\"\n").replace("= 5", "= 4"),
            "`majorities-ring` needs at least 5 nodes, but there are 4",
        ),
        (
            format!("{split}shape = \"bridge\"\n").replace("= 5", "= 3"),
            "`bridge` needs at least 4 nodes",
        ),
        (format!("{split}shape = \"racks\"\n"), "`racks` is missing"),
        ("[[fault]]\nname = \"kill\"\non = \"rack\"\n".to_string(), "the target has no racks"),
        ("[target]\nracks = [[\"n1\"], [\"n2\"]]\n".to_string(), "`n3` is in no rack"),
        (
            "[[fault]]\nname = \"kill\"\non = \"one\"\nfollow = true\n".to_string(),
            "`one` does not move",
        ),
        (
            "[[fault]]\nname = \"wipe\"\non = \"leader\"\nfollow = true\n".to_string(),
            "a wipe cannot follow a role",
        ),
        (
            format!("{split}shape = \"racks\"\nracks = [[\"n1\"], [\"n2\", \"n3\"]]\n"),
            "`n4` is in no rack",
        ),
    ];
    for (text, expected) in cases {
        let shown = problem(&format!("schema = 1\nname = \"x\"\n{text}"));
        assert!(shown.contains(expected), "{text}\n{shown}");
    }
}

#[test]
fn faults_with_parameters_load_from_the_resolved_form() {
    let text = r#"
schema = 1
name = "x"
[target]
nodes = 5
[limits]
damaged = 5
[[fault]]
name = "cut"
on = "leader"
peers = "clients"
direction = "out"
how = "reject"
connections = "new"
[[fault]]
name = "terminate"
on = "one"
grace = "3s"
[[fault]]
name = "stutter"
on = "n1"
[[fault]]
name = "flap"
on = "n2"
peers = "n3"
[[fault]]
name = "split"
shape = "racks"
racks = [["n1", "n2"], ["n3"], ["n4", "n5"]]
[[recipe]]
name = "mine"
[[recipe.step]]
do = "isolate"
on = "leader"
how = "reject"
[[recipe.step]]
do = "cut"
on = "follower"
peers = "previous-leader"
[[recipe.step]]
wait = "isr-without"
step = "step-1"
"#;
    let plan = load("p.toml", text, &[]).unwrap_or_else(|e| panic!("{e}")).plan;
    let Fault::Cut(cut) = plan.faults[0].fault else { panic!("{:?}", plan.faults[0]) };
    assert_eq!((cut.direction, cut.how), (Direction::Out, PacketAction::Reject));
    assert_eq!(plan.faults[0].peers, Some(Peers::Clients));
    assert_eq!(plan.needs().into_iter().collect::<Vec<_>>(), [Needs::Nothing, Needs::Cuts]);
    let resolved = plan.to_toml();
    let again = load("resolved", &resolved, &[]).unwrap_or_else(|e| panic!("{e}\n{resolved}"));
    assert_eq!(again.plan, plan);
    let step =
        plan.recipes[0].steps.iter().find(|s| matches!(s, Step::Do { id, .. } if id == "step-2"));
    assert!(
        matches!(step, Some(Step::Do { fault: Fault::Cut(cut), .. }) if *cut == Cut::default())
    );
}

#[test]
fn all_problems_are_reported_together() {
    let shown = problem("schema = 1\nname = \"\"\n[topic]\npartitions = 0\n[target]\nnodes = 0\n");
    for expected in ["`name` is missing", "0 partitions", "0 nodes"] {
        assert!(shown.contains(expected), "{shown}");
    }
}

#[test]
fn huge_numbers_are_rejected_without_a_panic() {
    let most = u32::MAX;
    // All of these faults check the names of the nodes after the number of nodes was rejected.
    let faults = "[[fault]]\nname = \"kill\"\non = \"c1\"\n[[fault]]\nname = \"split\"\n\
                  shape = \"halves\"\n\
                  [[fault]]\nname = \"replace-broker\"\non = \"one\"\n[[fault]]\n\
                  name = \"reassign\"\nreplicas = 2\n";
    let racks = "racks = [[\"n1\", \"c1\"], [\"n2\", \"c2\"], [\"n3\", \"c3\"]]";
    for (target, topic, expected) in [
        ("controllers = 3\nobservers = MOST", "", "MOST observers"),
        ("controllers = MOST\nobservers = MOST", "", "a quorum of MOST controllers"),
        ("nodes = MOST", "", "MOST nodes"),
        ("spares = MOST", "", "MOST spare brokers for 3 brokers"),
        ("log_dirs = MOST", "", "MOST log directories"),
        ("", "partitions = MOST", "MOST partitions"),
    ] {
        let text = format!(
            "schema = 1\nname = \"x\"\n[target]\nkind = \"kafka\"\nquorum = \"dynamic\"\n{racks}\n\
             {target}\n\
             [topic]\n{topic}\n{faults}"
        );
        let shown = problem(&text.replace("MOST", &most.to_string()));
        assert!(shown.contains(&expected.replace("MOST", &most.to_string())), "{text}\n{shown}");
    }
}

#[test]
fn an_external_cluster_is_tested_with_its_own_settings() {
    let target = r#"{ kind = "external", bootstrap = ["k:1"], durability = "majority", default_replication_factor = 4,
        node = [{ inject = "true", heal = "true" }] }"#;
    let mut set = vec![Override::parse("[target]", &target.replace('\n', " "))];
    let text = crate::shipped::plan("smoke").unwrap().text;
    let plan = load("smoke", text, &set).unwrap().plan;
    assert_eq!((plan.topic.replication_factor, plan.topic.all_properties().len()), (4, 0));
    assert_eq!(load("resolved", &plan.to_toml(), &[]).unwrap().plan, plan);
    set.push(Override::new("unclean", false));
    let named = load("smoke", text, &set).unwrap().plan.topic.all_properties();
    assert_eq!(Vec::from_iter(named.keys()), ["unclean.leader.election.enable"]);
}

#[test]
fn a_minimum_above_the_replication_factor_is_a_warning() {
    let loaded =
        load("p.toml", &format!("{SMALL}[topic]\nmin_insync_replicas = 4\n"), &[]).unwrap();
    assert_eq!(loaded.plan.topic.min_insync_replicas, Some(4));
    assert!(loaded.warnings[0].to_string().contains("above the replication factor 3"));
    let idle = load("p.toml", "schema = 1\nname = \"x\"\n", &[]).unwrap();
    assert!(idle.warnings[0].message.contains("injects no fault"));
}

#[test]
fn inline_recipes_are_ordered_steps_with_waits() {
    let text = r#"
schema = 1
name = "x"
[[recipe]]
name = "mine"
damage = "any"
[[recipe.step]]
id = "first"
do = "kill"
on = "leader"
[[recipe.step]]
wait = "acked"
count = 10
since = "first"
timeout = "2s"
otherwise = "go-on"
[[recipe.step]]
wait = "time"
for = "1s..2s"
[[recipe.step]]
heal = "first"
"#;
    let plan = load("p.toml", text, &[]).unwrap().plan;
    let steps = &plan.recipes[0].steps;
    assert_eq!(steps.len(), 4);
    assert!(matches!(&steps[1], Step::Wait { until: Wait::Acked { count: 10, .. }, .. }));
    assert!(matches!(&steps[3], Step::Heal { step } if step == "first"));
    let wrong = [
        ("heal = \"first\"", "heal = \"frist\"", "no earlier step has the id `frist`"),
        ("do = \"kill\"", "do = \"kill\"\nheal = \"first\"", "one of `do`, `heal` and `wait`"),
        ("wait = \"time\"", "wait = \"tme\"", "did you mean `time`?"),
        ("for = \"1s..2s\"", "timeout = \"1s\"", "`timeout` does not apply to this step"),
        ("on = \"leader\"", "on = \"boss\"", "p.toml:10:6: `boss` is neither"),
        ("since = \"first\"", "", "needs the key `since`"),
    ];
    for (from, to, expected) in wrong {
        let shown = problem(&text.replace(from, to));
        assert!(shown.contains(expected), "{shown}");
    }
}

#[test]
fn the_command_line_takes_precedence_and_is_named_in_errors() {
    let set = |path: &str, value: &str| [Override::parse(path, value)];
    let plan = load("p.toml", SMALL, &set("topic.partitions", "12")).unwrap().plan;
    assert_eq!(plan.topic.partitions, 12);
    let plan = load("p.toml", SMALL, &set("acks", "1")).unwrap().plan;
    assert_eq!((plan.workload.acks, plan.workload.idempotence), (Acks::Leader, false));
    let plan = load("p.toml", SMALL, &set("workload.rate", "5000/s")).unwrap().plan;
    assert_eq!(plan.workload.rate.per_second, Some(5000));
    for (path, value, expected) in [
        ("topic.partitions", "none", "--set topic.partitions=none: invalid type"),
        ("topic.partitions", "0", "--set topic.partitions=0: 0 partitions"),
        ("topic.parts", "1", "--set topic.parts=1: unknown key `parts`"),
        ("fault.7.name", "kill", "--set fault.7.name=kill: "),
    ] {
        let shown = load("p.toml", SMALL, &set(path, value)).expect_err(path).to_string();
        assert!(shown.starts_with(expected), "{shown}");
    }
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(300))]

    /// A damaged plan gives a plan or an error with a message.
    #[test]
    fn no_text_causes_a_panic(
        which in 0..shipped::PLANS.len(),
        at: u16,
        cut: u8,
        junk in ".{0,4}"
    ) {
        let text = shipped::PLANS[which].text;
        let mut from = usize::from(at) % (text.len() + 1);
        while !text.is_char_boundary(from) { from -= 1; }
        let mut to = (from + usize::from(cut) % 12).min(text.len());
        while !text.is_char_boundary(to) { to -= 1; }
        let damaged = format!("{}{junk}{}", &text[..from], &text[to.max(from)..]);
        if let Err(error) = load("p.toml", &damaged, &[]) {
            prop_assert!(!error.to_string().is_empty());
        }
    }
}

#[test]
fn faults_on_disks_accept_their_parameters_and_explain_their_ranges() {
    let plan_with = |fault: &str| {
        format!(
            "schema = 1\nname = \"x\"\n[target]\ncontrollers = 1\n[[fault]]\non = \"leader\"\n\
             {fault}\n"
        )
    };
    let pattern = |text: &str| crate::fault::files::Pattern::new(text).expect("short");
    use crate::fault::files::Operation;
    use crate::units::{Bytes, Millis};
    let logs = pattern("highwater-*.log");
    for (written, fault) in [
        (
            "name = \"io-error\"",
            Fault::IoError { operation: Operation::Write, probability: 100, path: pattern("") },
        ),
        (
            "name = \"io-error\"\noperation = \"fsync\"\nprobability = 5\npath = \".log\"",
            Fault::IoError { operation: Operation::Fsync, probability: 5, path: pattern(".log") },
        ),
        ("name = \"fsync-error\"", Fault::FsyncError { path: pattern("") }),
        (
            "name = \"slow\"\ndelay = \"20ms\"\noperation = \"read\"",
            Fault::Slow { operation: Operation::Read, delay: Millis(20) },
        ),
        ("name = \"full\"", Fault::Full),
        ("name = \"torn-write\"", Fault::TornWrite { path: logs }),
        ("name = \"bit-flip\"\nbits = 7", Fault::BitFlip { path: logs, bits: 7 }),
        (
            "name = \"truncate-tail\"\nbytes = \"2KiB\"",
            Fault::TruncateTail { path: logs, bytes: Bytes(2048) },
        ),
        ("name = \"old-snapshot\"", Fault::OldSnapshot),
        ("name = \"cpu-limit\"", Fault::CpuLimit { percent: 10 }),
        ("name = \"cpu-limit\"\npercent = 150", Fault::CpuLimit { percent: 150 }),
        (
            "name = \"memory-limit\"\nbytes = \"64MiB\"",
            Fault::MemoryLimit { bytes: Bytes(64 << 20) },
        ),
    ] {
        let loaded =
            load("p.toml", &plan_with(written), &[]).unwrap_or_else(|error| panic!("{error}"));
        assert_eq!(loaded.plan.faults[0].fault, fault);
        let again = load("resolved", &loaded.plan.to_toml(), &[]).unwrap_or_else(|e| panic!("{e}"));
        assert_eq!(again.plan, loaded.plan);
    }
    for (written, expected) in [
        ("name = \"io-error\"\nprobability = 0", "p.toml:8:15: `probability` of 0: use 1 to 100"),
        ("name = \"io-error\"\noperation = \"sync\"", "unknown value `sync`"),
        ("name = \"slow\"\ndelay = \"0ms\"", "use 1 ms to 10000 ms"),
        ("name = \"slow\"\npath = \".log\"", "`path` is not a parameter of `slow`"),
        ("name = \"full\"\nbytes = \"1KiB\"", "remove `bytes`"),
        ("name = \"bit-flip\"\nbits = 0", "use 1 to 10000"),
        ("name = \"truncate-tail\"\nbytes = \"0B\"", "1 or more"),
        ("name = \"old-snapshot\"\non = \"controller\"", "duplicate key"),
    ] {
        let shown = problem(&plan_with(written)).replace('\n', " ");
        let found =
            shown.contains(expected) || expected.split(": ").all(|part| shown.contains(part));
        assert!(found, "{shown}");
    }
    let combined = plan_with("name = \"old-snapshot\"").replace("controllers = 1\n", "");
    assert!(problem(&combined).contains("also reverts its votes"));
}

#[test]
fn faults_on_clocks_accept_their_parameters_and_explain_their_ranges() {
    use crate::fault::clock::ClockFault;
    use crate::units::{ClockOffset, Drift, Millis};
    let plan_with = |fault: &str| {
        format!(
            "schema = 1\nname = \"x\"\n[target]\ncontrollers = 3\n[[fault]]\non = \"leader\"\n\
             {fault}\n"
        )
    };
    for (written, fault) in [
        (
            "name = \"clock-jump\"\nby = \"5m\"",
            ClockFault::Jump { by: ClockOffset { ms: 300_000 } },
        ),
        (
            "name = \"clock-jump\"\nby = \"-1h\"",
            ClockFault::Jump { by: ClockOffset { ms: -3_600_000 } },
        ),
        (
            "name = \"clock-drift\"\nrate = \"-0.5%\"",
            ClockFault::Drift { rate: Drift { ppm: -5_000 } },
        ),
        (
            "name = \"clock-strobe\"\nby = \"1m\"",
            ClockFault::Strobe { by: ClockOffset { ms: 60_000 }, period: Millis(500) },
        ),
    ] {
        let loaded =
            load("p.toml", &plan_with(written), &[]).unwrap_or_else(|error| panic!("{error}"));
        assert_eq!(loaded.plan.faults[0].fault, Fault::Clock(fault));
        assert_eq!(loaded.plan.needs().into_iter().collect::<Vec<_>>(), [crate::Needs::Clocks]);
        let again = load("resolved", &loaded.plan.to_toml(), &[]).unwrap_or_else(|e| panic!("{e}"));
        assert_eq!(again.plan, loaded.plan);
    }
    for (written, expected) in [
        ("name = \"clock-jump\"", "by = \"5m\""),
        ("name = \"clock-jump\"\nby = \"50ms\"", "100ms or more"),
        ("name = \"clock-jump\"\nby = 5", "expected a duration such as \"5m\""),
        ("name = \"clock-drift\"\nrate = \"-100%\"", "use -90% to +900%"),
        ("name = \"clock-drift\"\nrate = \"0.01%\"", "at least +0.1%"),
        (
            "name = \"clock-drift\"\nby = \"5m\"\nrate = \"1%\"",
            "`by` is not a parameter of `clock-drift`",
        ),
        ("name = \"clock-strobe\"\nby = \"1m\"\nperiod = \"10ms\"", "use 100ms to 10s"),
    ] {
        let shown = problem(&plan_with(written)).replace('\n', " ");
        assert!(shown.contains(expected), "{shown}");
    }
    let passive =
        plan_with("name = \"clock-jump\"\nby = \"5m\"").replace("leader", "controller-follower");
    assert!(problem(&passive).contains("reports its time only while it is active"));
    assert!(load("p.toml", &passive.replace("-follower", ""), &[]).is_ok());
    assert!(load("p.toml", &passive.replace("controllers = 3", "nodes = 3"), &[]).is_ok());
}
