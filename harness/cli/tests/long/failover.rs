//! The RPO of a failover drill is what kcat counts, without the history and without stamps.

use crate::sandbox::{KAFKA, Running, Sandbox, read, wait_at_most};
use serde_json::Value;
use std::collections::BTreeSet;
use std::path::Path;
use std::process::Command;
use std::time::Duration;

/// The link is cut from before A is lost until after its return: at its end, the proxy delivers the
/// responses that it has held, and B must not get records after kcat has read it.
/// Without a failback, A gets no further records of the drill.
const PLAN: &str = r#"
schema = 1
name = "rpo"
[mirror.drill]
at = "8s"
for = "10s"
failback = false
[topic]
partitions = 3
[workload]
producers = 1
consumers = 1
rate = "50/s"
[time]
warm_up = "0s"
run = "45s"
heal = "120s"
deadline = "5s"
[[fault]]
cluster = "mirror"
name = "cut"
on = "all"
peers = "A"
from = "4s"
for = "26s"
"#;

/// The first step may have to fetch MirrorMaker.
const STEP_MAX: Duration = Duration::from_secs(600);

/// `run`: the directory of one cluster.
fn kcat(run: &Path, arguments: &[&str]) -> Result<Vec<u8>, String> {
    let properties = read(&run.join("nodes/n1/server.properties"));
    let listeners = properties.lines().find_map(|line| line.strip_prefix("advertised.listeners="));
    let address = listeners.and_then(|all| all.split(',').next()?.rsplit('/').next());
    let mut command = Command::new("timeout");
    command.args(["20", "kcat", "-q", "-b", address.expect("a listener")]).args(arguments);
    let output = command.output().expect("it starts");
    match output.status.success() {
        true => Ok(output.stdout),
        false => Err(String::from_utf8_lossy(&output.stderr).into()),
    }
}

/// Of the drill's topic whose name has this beginning. Each record has its own key of 16 bytes.
fn keys(run: &Path, beginning: &str) -> BTreeSet<Vec<u8>> {
    wait_at_most(STEP_MAX, "kcat reads the drill's topic", || {
        let metadata: Value = serde_json::from_slice(&kcat(run, &["-L", "-J"])?).expect("JSON");
        let topics = metadata["topics"].as_array().into_iter().flatten();
        let mut names = topics.filter_map(|topic| topic["topic"].as_str());
        let name = names.find(|name| name.starts_with(beginning) && name.ends_with("-drill"));
        let all = kcat(run, &["-C", "-e", "-t", name.ok_or("no such topic")?, "-f", "%k"])?;
        Ok(all.chunks(16).map(Vec::from).collect())
    })
}

/// `false`: the run has ended before.
fn reaches(running: &mut Running, line: &str) -> bool {
    wait_at_most(STEP_MAX, line, || match running.progress() {
        progress if progress.contains(line) => Ok(true),
        progress => running.has_ended().map(|_| false).ok_or(progress),
    })
}

#[test]
fn with_apache_kafkas_mirror_maker_the_rpo_is_what_kcat_counts() {
    if Command::new("kcat").arg("-V").output().is_err() {
        return skipped::skip("kcat is not installed");
    }
    let sandbox = Sandbox::on(KAFKA);
    sandbox.write("plan.toml", PLAN);
    let mut running = sandbox.start(["run", "plan.toml", "--json"]);
    if !reaches(&mut running, "the application runs on B") {
        let progress = running.progress();
        assert!(progress.contains("cannot fetch MirrorMaker"), "{progress}");
        return skipped::skip(progress);
    }
    let run = sandbox.latest("rpo");
    let copied = keys(&run.join("cluster-b"), "A.");
    assert!(kcat(&run, &["-L", "-m", "1"]).is_err(), "A has returned before B was read");

    // Once the mirror copies again, A has its leaders and high watermarks.
    let written = wait_at_most(STEP_MAX, "the mirror has copied the rest", || {
        running.assert_runs();
        let (source, copy) = (keys(&run, "highwater-"), keys(&run.join("cluster-b"), "A."));
        (source == copy && copy != copied).then_some(source).ok_or("it is behind".to_string())
    });
    let missing = written.difference(&copied).count() as u64;

    let verdict = running.wait().code(0).json();
    let rpo = &verdict["mirror"]["moves"][0]["rpo"];
    eprintln!("kcat: {} records on A, of which B lacked {missing}; RPO: {rpo}", written.len());
    // A may have been killed between an append and its response.
    let indeterminate = written.len() as u64 - rpo["acknowledged"].as_u64().expect("a count");
    assert!(indeterminate < missing / 10, "{indeterminate} of {missing} were not acknowledged");
    assert_eq!(rpo["records"], missing - indeterminate);
    assert_eq!(rpo["copied_later"], rpo["records"]);
    sandbox.assert_nothing_left();
}
