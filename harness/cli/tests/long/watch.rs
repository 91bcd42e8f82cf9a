//! Others act on a cluster during a watch or a run; mostly on Apache Kafka with default timeouts.

use crate::fixture::Cluster;
use crate::releases::release;
use crate::sandbox::{KAFKA, Running, Sandbox, read, read_json, wait_for};
use crate::unsupervised::{SCRIPT, Unsupervised};
use crate::verdict::Verdict;
use admin::{OffsetSpec, Partition};
use rustix::process::Signal;
use std::process::Command;

/// The test does the work of the command, which ends with the file `done`. Returns the topic.
fn watch(cluster: &Unsupervised, sandbox: &Sandbox, settings: &[&str]) -> (Running, String) {
    let script = "printf %s $HIGHWATER_TOPIC > t; mv t topic; until [ -e done ]; do sleep 1; done";
    let settings = Vec::from_iter(settings.iter().flat_map(|setting| ["--set", setting]));
    let start = ["watch", "--bootstrap", &cluster.bootstrap[0]];
    let mut running = sandbox.start([&start, &settings[..], &["--", "sh", "-c", script]].concat());
    let topic = wait_for("the command runs", || {
        running.assert_runs();
        std::fs::read_to_string(sandbox.path("topic")).map_err(|why| why.to_string())
    });
    (running, topic)
}

fn finish(mut running: Running, sandbox: &Sandbox, code: i32) -> Verdict {
    sandbox.write("done", "");
    let output = running.wait().code(code);
    println!("{}{}", output.err, output.out);
    Verdict(read_json(&sandbox.latest("watch").join("verdict.json")))
}

#[test]
fn an_upgrade_from_3_9_holds_and_shows_each_restart() {
    let Some((old, new)) = release("3.9.2").zip(release("4.3.1")) else { return };
    let sandbox = Sandbox::on(KAFKA);
    let cluster = Unsupervised::with_kraft(&old, &sandbox);
    let (mut running, _) = watch(&cluster, &sandbox, &[]);
    std::fs::remove_file(sandbox.path("kafka")).unwrap();
    std::os::unix::fs::symlink(new, sandbox.path("kafka")).unwrap();
    for node in ["1", "2", "3"] {
        cluster.end(node, Signal::TERM);
        cluster.start_again(node);
        running.wait_for_progress(&format!("n{node}: the restart is over"));
    }
    let mut finalise = Command::new("java");
    finalise.args(["-cp", "kafka/libs/*", "org.apache.kafka.tools.FeatureCommand"]);
    finalise.args([
        "--bootstrap-server",
        &cluster.bootstrap[0],
        "upgrade",
        "--release-version=4.3",
    ]);
    sandbox.run_command(finalise).code(0);
    let verdict = finish(running, &sandbox, 0);
    verdict.assert_held();
    let restarts = verdict.faults().into_iter().filter(|event| event.0["name"] == "restart");
    assert_eq!(Vec::from_iter(restarts.flat_map(|event| event.nodes())), ["n1", "n2", "n3"]);
    assert_eq!(verdict.0["recoveries"].as_array().map(Vec::len), Some(verdict.faults().len()));
    cluster.stop();
}

#[test]
fn the_loss_of_a_forced_unclean_election_is_the_difference_between_the_logs() {
    let Some(home) = skipped::kafka_home() else { return };
    let sandbox = Sandbox::on(KAFKA);
    let cluster = Unsupervised::with_kraft(&home, &sandbox);
    let layout =
        ["topic.partitions=1", "topic.replication_factor=2", "topic.min_insync_replicas=1"];
    let (mut running, topic) = watch(&cluster, &sandbox, &layout);
    let partition = |is_expected: &dyn Fn(&Partition) -> bool| {
        wait_for("the partition's state", || {
            let topics = cluster.admin().topics(&[&topic]).map_err(|why| why.to_string())?;
            Some(topics[0].partitions[0].clone()).filter(is_expected).ok_or(format!("{topics:?}"))
        })
    };
    let log_end = |broker| {
        wait_for("the log end offset", || {
            let ends = cluster.admin().offsets(broker, &topic, &[0], OffsetSpec::LogEnd);
            ends.into_iter().flatten().find_map(|(_, end)| Some(end.ok()?.0)).ok_or(String::new())
        })
    };
    let [leader, follower] = partition(&|_| true).replicas[..] else { panic!("two replicas") };
    cluster.end(&follower.to_string(), Signal::TERM);
    let start = log_end(leader);
    partition(&|state| state.isr == [leader] && log_end(leader) > start + 300);
    // From now on a single replica refuses writes, so that both logs can be measured.
    cluster.admin().set_topic_setting(&topic, "min.insync.replicas", Some("2")).unwrap();
    running.wait_for_progress(" 0/s");
    let before = log_end(leader);
    cluster.end(&leader.to_string(), Signal::KILL);
    cluster.start_again(&follower.to_string());
    partition(&|state| {
        let _ = cluster.admin().elect_leaders(&topic, &[0], true);
        state.leader == follower
    });
    let lost = before - log_end(follower);
    cluster.start_again(&leader.to_string());
    running.wait_for_progress("LOSS in partition 0");
    let verdict = finish(running, &sandbox, 2);
    assert_eq!(verdict.found("lost-write"), lost as u64);
    assert!(read(&sandbox.latest("watch").join("summary.md")).contains("an operator can force"));
    assert!(!read(&sandbox.latest("watch").join("summary.md")).contains("election.enable=false"));
    assert_eq!(sandbox.lift_quarantines().len(), 1);
    cluster.stop();
}

#[test]
fn a_restart_by_a_colleague_pauses_the_faults_of_a_run() {
    let Some(home) = skipped::kafka_home() else { return };
    let sandbox = Sandbox::on(KAFKA);
    let cluster = Unsupervised::with_kraft(&home, &sandbox);
    let plan = "schema = 1\nname = 'p'\nworkload.rate = '100/s'\ntime.run = '15s'\n\
                fault = [{ name = 'stall', on = 'n1', from = '10s', for = '2s' }]\n";
    sandbox.write("plan.toml", &(plan.to_string() + &cluster.target(SCRIPT, SCRIPT, None)));
    let mut running = sandbox.start(["run", "plan.toml", "--json"]);
    running.wait_for_progress("1 planned");
    cluster.end("2", Signal::TERM);
    cluster.start_again("2");
    let verdict = Verdict(running.wait().code(0).json());
    assert!(
        verdict.fault("stall").at_ms("asked_ms") > verdict.fault("restart").at_ms("cleared_ms")
    );
    assert_eq!(verdict.0["injections"], 1);
    cluster.stop();
}

#[test]
fn a_controller_that_does_not_return_is_an_event_and_no_pass() {
    let (cluster, sandbox) =
        (Cluster::up_with_options(&["--controllers", "1"], &[]), Sandbox::new());
    let script = format!("sleep 2; kill -KILL {}", cluster.nodes["c1"].process.pid);
    let limits = "--set target.recovery=20s --set time.heal=20s --set time.deadline=20s";
    let start = ["watch", "--bootstrap", &cluster.bootstrap].into_iter().chain(limits.split(' '));
    sandbox.run(start.chain(["--", "sh", "-c", &script])).code(2);
    let verdict = Verdict(read_json(&sandbox.latest("watch").join("verdict.json")));
    assert!(verdict.0["because"].to_string().contains("the quorum's leader does not respond"));
    assert_eq!(verdict.fault("outage").nodes(), ["c4"], "it is named after its id");
}
