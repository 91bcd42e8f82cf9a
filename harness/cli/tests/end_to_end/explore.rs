//! `highwater explore`. Searches that have to find something are in the long tests.

use crate::sandbox::{Sandbox, read, read_json, wait_for};
use rustix::process::Signal;

#[test]
fn an_exploration_that_tested_nothing_has_not_held() {
    let sandbox = Sandbox::new();
    let corpus = sandbox.path("store/corpus/bundled");
    let plan = "schema = 1\nname = 'p'\n[[fault]]\nname = 'kill'\non = 'leader'\n";
    std::fs::create_dir_all(&corpus).expect("created");
    std::fs::write(corpus.join("failure-old.toml"), plan).expect("written");
    let explore = |options: &str| sandbox.run(options.split(' ')).code(2).json();
    let result = explore("explore --budget 1s --subject client --json");
    assert!(result["not_checked"].to_string().contains("faults on the client's requests"));
    let result = explore("explore --budget 1s --faults kill --json");
    assert_eq!(result["because"], "no round has run");
    assert!(result["not_checked"].to_string().contains("failure-old of the corpus"));
    assert!(result["not_checked"].to_string().contains("kill: allowed, but injected in no round"));
    sandbox.run(["explore", "--faults", "kil"]).code(64).stderr_contains(&["`kill`"]);
}

#[test]
fn rounds_share_a_cluster_and_an_interruption_keeps_their_results() {
    let sandbox = Sandbox::new();
    let options = "explore --seed 1 --json --faults transfer-leadership --set time.run=1s \
                   --set workload.name=queue --set topic.partitions=3 --set target.controllers=1 \
                   --set topic.properties.cleanup.policy=delete";
    let mut running = sandbox.start(options.split(' '));
    let directory = sandbox.path("store/explore/latest");
    let round = wait_for("a round has run on the cluster of another one", || {
        running.assert_runs();
        let file = directory.join("exploration.json");
        let saved = if file.exists() { read_json(&file) } else { Default::default() };
        let mut rounds = saved["rounds"].as_array().into_iter().flatten();
        let found = rounds.find(|round| round["is_cluster_reused"] == true);
        found.cloned().ok_or_else(|| running.progress())
    });
    running.signal(Signal::INT);
    let result = running.wait().code(130).json();
    assert_eq!(result["verdict"], "unknown");
    let run = directory.join(round["run"].as_str().expect("its reports are kept"));
    let verdict = crate::verdict::Verdict(read_json(&run.join("verdict.json")));
    // So short a round may end before its first fault, and then has no verdict as a whole.
    assert_eq!(verdict.promise("replicas")["verdict"], "held");
    assert!(read(&directory.join("report.html")).contains("interrupted by SIGINT"));
    assert!(read(&sandbox.path("store/corpus/bundled/coverage.json")).contains("in-sync"));
    assert!(!directory.join("reused-cluster").exists());
    sandbox.assert_nothing_left();
}
