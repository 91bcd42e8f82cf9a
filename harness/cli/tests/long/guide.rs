//! Runs the commands of `docs/guide`, with one test for each page. `install.md` has none: its
//! commands need the files of a release.
//!
//! A command that takes many minutes is shortened, or only gets a dry run. A comment then names the
//! module of the long tests that runs it, if there is one.

mod reader;
mod schedulers;

use crate::supervised::{Software, Supervised};
use reader::Reader;
use reader::Rule::{DryRun, Exit, Omit, Replace};

const BROKEN: u8 = 1;
const HAS_RISKS: u8 = 1;
const UNKNOWN: u8 = 2;

#[test]
fn apache_kafka() {
    let Some(home) = skipped::kafka_home() else { return };
    let reader = Reader::open("apache-kafka");
    reader.link("kafka_2.13-4.3.1", home);
    // `releases` runs `smoke` with --kafka-home, and `plan::` runs `rolling-upgrade`.
    reader.follow(&[("--kafka-home", DryRun), ("rolling-upgrade", DryRun)]);
}

#[test]
fn audit() {
    let reader = Reader::open("audit").with_cluster();
    let standby =
        Supervised::local(Software::Bundled, &["highwater.cluster.id=BBBBBBBBBBBBBBBBBBBBBA"]);
    reader.write("client.properties", "security.protocol=PLAINTEXT\n");
    reader.write("consumer.properties", "auto.offset.reset=earliest\n");
    reader.follow(&[
        ("highwater audit", Exit(HAS_RISKS)),
        ("primary:9092", Replace("kafka-1:9092")),
        ("standby:9092", Replace(&standby.bootstrap())),
        ("--without broker=2", Exit(0)),
        ("systemctl stop kafka", Replace("true")),
    ]);
}

#[test]
fn clients() {
    // A machine with Apache Kafka has Java and Maven.
    let Some(_) = skipped::kafka_home() else { return };
    // Debian installs kafka-python for its own Python.
    let driver = Replace("/usr/bin/python3 docs/guide/driver.py");
    // A leader that moves during the stall can stop this producer (docs/reference/drivers.md).
    let java = Replace("java:3.9.1 --set target.properties.auto.leader.rebalance.enable=false");
    Reader::open("clients").follow(&[("python3 driver.py", driver), ("java:3.9.1", java)]);
}

#[test]
fn compare() {
    Reader::open("compare").with_cluster().follow(&[
        ("--open", Replace("--open --quick --trials 1")),
        ("flush.toml", Replace("flush.toml --trials 1")),
        // `compare` has tests on Apache Kafka and on a running cluster.
        ("--kafka", DryRun),
        ("--cluster", DryRun),
    ]);
}

#[test]
fn explore() {
    let Some(_) = skipped::kafka_home() else { return };
    // The others take 20 minutes or more each.
    Reader::open("explore").with_cluster().follow(&[
        ("--defect", Replace("--seed 5 --defect")),
        ("--defect", Exit(BROKEN)),
        ("--kafka", DryRun),
        ("--client", DryRun),
        ("--mirror-maker", DryRun),
        ("--cluster", DryRun),
    ]);
}

#[test]
fn failover() {
    // `plan::` runs `mirror-failover`, and `mirror_releases` runs MirrorMaker 3.4.0.
    let Some(_) = skipped::kafka_home() else { return };
    Reader::open("failover").follow(&[
        ("mirror-failover", DryRun),
        // The test `audit` has the same command.
        ("highwater audit", Omit),
    ]);
}

#[test]
fn first_run() {
    Reader::open("first-run").follow(&[]);
}

#[test]
fn init() {
    // `conformance` runs `init` on Docker.
    Reader::open("init").with_cluster().until("## On Kubernetes").follow(&[
        ("--containers", Omit),
        ("allow-faults.sh", Omit),
        ("nightly/cluster.toml", Omit),
        // The written file guesses that the brokers are units of systemd.
        ("--cluster cluster.toml", Replace("--cluster ../staging.toml")),
    ]);
}

#[test]
fn lose_a_write() {
    Reader::open("lose-a-write").follow(&[("--defect", Exit(BROKEN)), ("--replay", Exit(BROKEN))]);
}

#[test]
fn monitoring() {
    Reader::open("monitoring").with_cluster().follow(&[
        ("0.0.0.0:9464", Replace("127.0.0.1:0 --time 10s")),
        // Nothing happens to the cluster.
        ("highwater watch", Exit(UNKNOWN)),
        ("PLAN", Replace("smoke")),
        ("/var/lib/node-exporter/", Replace("")),
        // There is no Pushgateway.
        ("pushgateway", DryRun),
    ]);
}

#[test]
fn nightly() {
    // `schedulers` runs whole nights.
    Reader::open("nightly").with_cluster().follow(&[
        ("plans/*.toml", Replace("")),
        ("$SLACK_WEB_HOOK", Replace("cat")),
        ("highwater nightly", DryRun),
    ]);
}

#[test]
fn outages() {
    // `plan::` runs the default plan, and the test `your_cluster` runs it on a cluster.
    Reader::open("outages").with_cluster().follow(&[
        ("--open", DryRun),
        ("--cluster", DryRun),
        // Nothing happens to the cluster.
        ("./restart-broker.sh", Replace("true")),
        ("highwater watch", Exit(UNKNOWN)),
    ]);
}

#[test]
fn shrink() {
    Reader::open("shrink").follow(&[
        ("highwater", Exit(BROKEN)),
        // The first search is not repeated.
        ("--releases", DryRun),
        ("--releases", Exit(0)),
    ]);
}

#[test]
fn tiered_storage() {
    // `plan::` and `tiered_storage` run these plans.
    let reader = Reader::open("tiered-storage").with_cluster();
    reader.follow(&[("highwater run", DryRun), ("cluster.toml", Replace("staging.toml"))]);
}

#[test]
fn watch() {
    Reader::open("watch").with_cluster().follow(&[
        ("highwater watch", Replace("highwater watch --time 10s")),
        ("--time 2h", Replace("")),
        ("./upgrade.sh", Replace("true")),
        // Nothing happens to the cluster. `watch` has tests with real upgrades.
        ("highwater watch", Exit(UNKNOWN)),
    ]);
}

#[test]
fn year() {
    Reader::open("year").follow(&[
        ("highwater compare", Replace("highwater compare --quick --trials 1")),
        ("other.toml", Replace("year.toml")),
    ]);
}

#[test]
fn your_cluster() {
    Reader::open("your-cluster").with_cluster().follow(&[]);
}

#[test]
fn your_own_client() {
    Reader::open("your-own-client").follow(&[("--defect", Exit(BROKEN))]);
}

#[test]
fn your_program() {
    // `programs` runs billing.py on PostgreSQL.
    let reader = Reader::open("your-program");
    reader.write("present.properties", "bootstrap.servers={bootstrap}\n");
    reader.write("tuned.properties", "bootstrap.servers={bootstrap}\nacks=all\n");
    reader.follow(&[("highwater shrink", Omit), ("highwater", DryRun)]);
}
