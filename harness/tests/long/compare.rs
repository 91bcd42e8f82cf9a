//! `highwater compare` with two cells: it runs and compares both, and its report links to the report of each run.

use crate::sandbox::{LONG_LIMITS, Sandbox, read, read_json};
use crate::supervised::{LONG_SESSIONS, Software, Supervised};

/// Two values of `min.insync.replicas`. A leader is killed in each cell.
const PLAN: &str = r#"
schema = 1
name   = "two-cells"

[target]
kind  = "bundled"
nodes = 3

[topic]
partitions         = 2
replication_factor = 3

[workload]
producers    = 1
consumers    = 1
rate         = "200/s"
record_bytes = "256B"

[[fault]]
name = "kill"
on   = "leader"
from = "200ms"
for  = "500ms"

[time]
setup    = "300s"
warm_up  = "300s"
baseline = "1s"
run      = "2s"
heal     = "120s"
settle   = "120s"
check    = "120s"
deadline = "20s"

[matrix]
acks                = ["all"]
min_insync_replicas = [1, 2]
"#;

#[test]
fn a_comparison_runs_each_cell_and_links_to_it() {
    let sandbox = Sandbox::new();
    sandbox.write("two-cells.toml", PLAN);
    let output = sandbox.run(["compare", "two-cells.toml", "--seed", "5", "--json"]).code(0);
    let directory = sandbox.latest("two-cells");
    let comparison = output.json();
    assert_eq!(comparison, read_json(&directory.join("comparison.json")));
    let cells = comparison["cells"].as_array().expect("cells");
    assert_eq!(cells.len(), 2);
    for cell in cells {
        assert_eq!(cell["verdict"]["verdict"], "held", "{}", cell["verdict"]["because"]);
        assert_eq!((cell["lost"].as_u64(), cell["duplicates"].as_u64()), (Some(0), Some(0)));
        assert!(cell["throughput_per_s"].as_f64() > Some(0.0));
        let report = cell["report"].as_str().expect("a report");
        assert!(directory.join(report).is_file(), "{report} is not there");
    }
    let cheapest = comparison["cheapest"].as_str().expect("both cells held");
    assert!(cheapest.contains("acks=all min_insync_replicas="), "{cheapest}");

    let page = read(&directory.join("report.html"));
    assert!(page.contains("Content-Security-Policy"));
    let links: Vec<&str> =
        page.split("href=\"").skip(1).filter_map(|rest| rest.split('"').next()).collect();
    assert_eq!(links.len(), 2, "each cell links to its run: {links:?}");
    for link in links {
        let link = link.replace("&#38;", "&").replace("&amp;", "&");
        assert!(directory.join(&link).is_file(), "{link} is not there");
    }
    sandbox.assert_nothing_left();
}

/// The recipe stalls brokers, so the plan needs to learn that the controller is dedicated.
#[test]
fn the_default_comparison_runs_on_a_running_cluster() {
    let cluster = Supervised::local(Software::Bundled, &LONG_SESSIONS);
    let mut sandbox = Sandbox::new();
    crate::local_ssh::install(&mut sandbox);
    sandbox.write("cluster.toml", &cluster.target("kafka-{id}", ""));
    let some = [
        "recipe=starve-followers-kill-leader",
        "min_insync_replicas=2",
        "rate=300/s",
        "target.damaged=3",
    ];
    let some = some.into_iter().flat_map(|set| ["--set", set]);
    let arguments = ["compare", "--cluster", "cluster.toml", "--json"].into_iter().chain(some);
    let comparison = sandbox.run(arguments.chain(LONG_LIMITS)).code(0).json();
    let cells = comparison["cells"].as_array().expect("cells");
    let verdicts: Vec<_> = cells.iter().map(|cell| &cell["verdict"]["verdict"]).collect();
    assert_eq!(verdicts, ["not promised", "not promised", "held"], "with acks = 0, 1 and all");
    assert!(cells[1]["lost"].as_u64() > Some(0), "{}", cells[1]["verdict"]["because"]);
    sandbox.assert_nothing_left();
}

/// Nothing but its addresses is known of the cluster, so that the fault is one on the topic.
#[test]
fn settings_are_compared_on_a_running_cluster() {
    let cluster = Supervised::local(Software::Bundled, &[]);
    let sandbox = Sandbox::new();
    let (head, time) = PLAN.split_once("[[fault]]").expect("a fault");
    let (_, time) = time.split_once("[time]").expect("the times");
    let fault = "[[fault]]\nname = \"transfer-leadership\"\nfrom = \"200ms\"\n";
    sandbox.write("two-cells.toml", &format!("{head}{fault}[time]{time}"));
    let bootstrap = cluster.bootstrap();
    let arguments = ["compare", "two-cells.toml", "--bootstrap", &bootstrap, "--json"];
    let comparison = sandbox.run(arguments).code(0).json();
    for cell in comparison["cells"].as_array().expect("cells") {
        assert_eq!(cell["verdict"]["verdict"], "held", "{}", cell["verdict"]["because"]);
    }
    let topics = cluster.admin().cluster(None).expect("the topics").topics;
    assert!(topics.iter().all(|topic| topic.internal), "each run deletes its topics: {topics:?}");
    sandbox.assert_nothing_left();
}
