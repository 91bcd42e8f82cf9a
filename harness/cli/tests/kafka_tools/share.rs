//! `kafka-console-share-consumer` and `kafka-share-groups`. The leader of the partition is killed
//! while a member reads it.

use crate::cluster::{Cluster, new_topic};
use crate::tools::{self, Tools};
use admin::Admin;
use inject::Process;
use std::collections::BTreeMap;
use std::io::{BufRead, BufReader};
use std::time::Duration;

const RECORDS: usize = 1_000;
/// Records in one response, so that many of them are left when the leader is killed.
const RECORDS_PER_POLL: usize = 20;

#[test]
fn every_record_is_delivered_and_accepted_ones_only_once() {
    let Some(home) = tools::home() else { return };
    let properties = [
        "group.share.min.heartbeat.interval.ms=200",
        "group.share.heartbeat.interval.ms=200",
        "group.share.assignment.interval.ms=0",
    ];
    let cluster = Cluster::up(&properties);
    let tools = Tools::new(home, &cluster.bootstrap);
    let mut admin = Admin::plaintext(&cluster.bootstrap, Duration::from_secs(5));
    admin.create_topic(&new_topic("work", 1, 3, &[])).expect("created");
    let input: String = (0..RECORDS).map(|index| format!("{index}\n")).collect();
    tools.run_with_input("kafka-console-producer", &["--topic", "work"], &input);
    let group = ["--group", "workers"];
    // Without this setting of the group, it would read only new records.
    let earliest = ["--alter", "--add-config", "share.auto.offset.reset=earliest"];
    tools
        .run("kafka-configs", &[&["--group", "workers"], &earliest[..]].concat())
        .assert_contains("Completed updating config for group workers.");

    let per_poll = format!("max.poll.records={RECORDS_PER_POLL}");
    let limit = "share.acquire.mode=record_limit";
    let arguments =
        ["--topic", "work", "--command-property", &per_poll, "--command-property", limit];
    let mut member =
        tools.spawn("kafka-console-share-consumer", &[&group[..], &arguments].concat());
    let output = BufReader::new(member.0.stdout.take().expect("a pipe"));
    let mut delivered: BTreeMap<usize, usize> = BTreeMap::new();
    for line in output.lines() {
        // Some installations of Kafka log to stdout.
        let Ok(value) = line.expect("text").parse() else { continue };
        let times = delivered.entry(value).or_default();
        *times += 1;
        // A record that comes again does not change their number.
        if *times == 1 && delivered.len() == 5 * RECORDS_PER_POLL {
            let leader = admin.topics(&["work"]).expect("its description")[0].partitions[0].leader;
            cluster.nodes[&format!("n{leader}")].process.kill().expect("SIGKILL");
        }
        if delivered.len() == RECORDS {
            break;
        }
    }
    assert_eq!(delivered.len(), RECORDS, "the member has ended");
    // Only what the member had not acknowledged when the leader was killed: at most this response
    // and the next one.
    let repeated = delivered.values().filter(|times| **times > 1).count();
    assert!(repeated <= 2 * RECORDS_PER_POLL, "{repeated} records were delivered again");

    let described = tools.run("kafka-share-groups", &[&group[..], &["--describe"]].concat());
    let line = described.table_line(&["workers", "work", "0"]);
    assert_eq!(line.split_whitespace().last(), Some("0"), "no record is left: {line}");
    Process::find(member.0.id()).expect("it runs").terminate().expect("SIGTERM");
    member.0.wait().expect("a child of this process");
    let reset = ["--reset-offsets", "--topic", "work", "--to-earliest", "--execute"];
    tools
        .run("kafka-share-groups", &[&group[..], &reset].concat())
        .table_line(&["workers", "work", "0", "0"]);
    tools
        .run("kafka-share-groups", &[&group[..], &["--delete"]].concat())
        .assert_contains("Deletion of requested share groups ('workers') was successful.");
}
