//! Plans with two clusters.

use super::*;

const EXTERNAL_A: &str = "[target]\nkind = \"external\"\nbootstrap = [\"a:9092\"]\n";
const EXTERNAL_B: &str = "[mirror.target]\nkind = \"external\"\nbootstrap = [\"b:9092\"]\n";

fn mirrored(rest: &str) -> String {
    format!("schema = 1\nname = \"m\"\n[mirror]\n{rest}\n")
}

fn fault(cluster: &str, name: &str, on: &str) -> String {
    format!("[[fault]]\ncluster = \"{cluster}\"\nname = \"{name}\"\non = \"{on}\"\n")
}

#[test]
fn each_cluster_gets_its_own_faults() {
    let faults =
        fault("B", "stall", "n5") + &fault("mirror", "isolate", "w2") + &fault("A", "kill", "n1");
    let set = [("mirror.target.nodes", "5"), ("mirror.target.properties.num.io.threads", "2")];
    let set = set.map(|(key, text)| Override::parse(key, text));
    let plan = load("p", &mirrored(&format!("workers = 2\n{faults}")), &set).unwrap().plan;
    let names = |(_, plan): (_, &Plan)| Vec::from_iter(plan.faults().map(|fault| fault.as_str()));
    assert_eq!(Vec::from_iter(plan.clusters().map(names)), [["kill"], ["stall"], ["isolate"]]);
    assert_eq!(load("resolved", &plan.to_toml(), &[]).unwrap().plan, plan);
    assert!(!plan.can_pair_with(&plan));
    assert!(plan.without_faults().clusters().all(|(_, plan)| plan.faults().next().is_none()));
}

#[test]
fn a_recipe_on_workers_needs_no_partition() {
    let recipe = |wait: &str| {
        let steps = format!("{{ id = 's', do = 'stall', on = 'w1' }}, {{ wait = {wait} }}");
        mirrored(&format!("[[recipe]]\ncluster = 'mirror'\nname = 'r'\nstep = [{steps}]"))
    };
    let plan = load("p", &recipe("'time', for = '1s'"), &[]).unwrap().plan;
    assert_eq!(load("resolved", &plan.to_toml(), &[]).unwrap().plan, plan);
    assert!(problem(&recipe("'isr-full'")).contains("workers have none"));
}

#[test]
fn mistakes_are_named_once() {
    let same = EXTERNAL_B.replace("b:", "a:");
    for (rest, expected) in [
        ("[objectives]\nlongest_outage = \"1s\"".into(), "a plan with one cluster"),
        (fault("mirror", "wipe", "one"), "does not apply to a mirror's workers"),
        (fault("mirror", "kill", "leader"), "`leader` selects no worker"),
        (fault("mirror", "cut", "all") + "peers = \"n1\"", "`n1` is no peer of a worker"),
        ("[[recipe]]\ncluster = \"mirror\"\nname = \"gc-stall\"".into(), "workers have none"),
        (fault("B", "kill", "all"), "cluster B: `all` damages 3 of 3"),
        (EXTERNAL_B.to_string() + &fault("B", "kill", "n1"), "add [[mirror.target.node]]"),
        (format!("{EXTERNAL_B}nodes = 3\n[limits]\ndamaged = 2"), "the cluster allows 1"),
        (format!("{EXTERNAL_A}{same}"), "A and B are the same cluster"),
        (format!("{EXTERNAL_A}{EXTERNAL_B}prefix = \"team.\""), "use the same `prefix`"),
        (EXTERNAL_A.into(), "cluster B is missing"),
        ("kind = \"external\"".into(), "needs two external clusters"),
        ("aliases = [\"x\", \"x\"]".into(), "not valid aliases"),
        ("properties.\"A.ssl.key.password\" = \"x\"".into(), "is a secret"),
        ("drill.at = \"2m\"".into(), "not within the fault phase"),
        ("[mirror.target]\nheap = \"1GiB\"".into(), "p:5:8: cluster B: `heap`"),
        ("[topic]\npartitions = 0".into(), "partitions"),
    ] {
        let error = load("p", &mirrored(&rest), &[]).expect_err(&rest);
        assert!(error.problems.len() == 1 && error.to_string().contains(expected), "{error}");
    }
    assert!(problem(&format!("{SMALL}cluster = \"B\"")).contains("only one cluster"));
}

#[test]
fn faults_on_the_workers_of_a_user_are_left_out() {
    let kill = fault("mirror", "kill", "one");
    let text = mirrored(&format!("kind = \"external\"\n{EXTERNAL_A}{EXTERNAL_B}{kill}"));
    let workers = load("p", &text, &[]).unwrap().plan.mirror.expect("a mirror").of_workers;
    assert!(workers.faults().next().is_none() && workers.left_out.is_some());
}

#[test]
fn a_local_cluster_gets_the_prefix_of_the_external_one() {
    let plan = load("p", &mirrored(&format!("{EXTERNAL_B}prefix = \"team.\"")), &[]).unwrap().plan;
    assert_eq!(plan.target.prefix, "team.");
    assert_eq!(load("resolved", &plan.to_toml(), &[]).unwrap().plan.target, plan.target);
}
