//! An external cluster is tested with its own settings, and none of them hides a loss or a
//! divergent replica.

use crate::sandbox::{KAFKA, LONG_LIMITS, Sandbox, kafka, wait_for};
use crate::supervised::{LONG_SESSIONS, Software, Supervised, segments};
use crate::verdict::Verdict;
use serde_json::json;
use std::os::unix::fs::FileExt;
use wire::batch::BatchHeader;

const PLAN: &str = r#"
schema = 1
name = "own-settings"
[topic]
partitions = 3
[workload]
producers = 1
consumers = 1
rate = "200/s"
record_bytes = "256B"
[time]
baseline = "2s"
run = "5s"
"#;
const HARMLESS: &str = "[[fault]]\nname = \"kill-producer\"\n";
const NO_BROKER_FAILED: &str = "whether records survive the failure of a broker: no fault hit one";
const STARVE_AND_KILL: &str = r#"
[[recipe]]
name = "starve-and-kill"
damage = "any"
step = [
  { id = "starve", do = "stall", on = "followers" },
  { wait = "time", for = "1200ms" },
  { id = "dead", do = "kill", on = "previous-leader" },
  { heal = "starve" },
  { wait = "leader", timeout = "120s" },
  { heal = "dead" },
]
"#;
const SIGNAL: &str = "case $HIGHWATER_FAULT in kill) s=KILL ;; *) s=STOP ;; esac; \
                      kill -$s $(cat $HIGHWATER_NODE_ID/pid)";

/// `inject` runs in the directory that contains those of the nodes. `set`: values of `--set`.
fn run(
    sandbox: &Sandbox,
    cluster: &Supervised,
    faults: &str,
    inject: &str,
    set: &[&str],
) -> Verdict {
    let (bootstrap, nodes) =
        (cluster.bootstrap().replace(',', "\", \""), cluster.node(1).join(".."));
    let target = format!(
        "[target]\nkind = \"external\"\nbootstrap = [\"{bootstrap}\"]\nprofile = \"fast\"\n\
         damaged = 3\n[[target.node]]\n\
         inject = 'cd {nodes:?} || exit; {inject}'\n\
         heal = 'kill -CONT $(cat {nodes:?}/$HIGHWATER_NODE_ID/pid) || true'\n"
    );
    sandbox.write("plan.toml", &format!("{PLAN}{faults}{target}"));
    let arguments = ["run", "plan.toml", "--seed", "1", "--json"].into_iter().chain(LONG_LIMITS);
    let output = sandbox.run(arguments.chain(set.iter().flat_map(|setting| ["--set", setting])));
    sandbox.assert_nothing_left();
    Verdict(output.json())
}

#[test]
fn defaults_are_inherited_or_named_as_weaker() {
    const WEAK: [&str; 3] = [
        "default.replication.factor=2",
        "min.insync.replicas=1",
        "unclean.leader.election.enable=true",
    ];
    let (sandbox, cluster) = (Sandbox::new(), Supervised::local(Software::Bundled, &WEAK));
    let inherited = run(&sandbox, &cluster, HARMLESS, SIGNAL, &[]).0;
    assert_eq!(
        inherited["tested"],
        "acks=all, replication factor 2, min.insync.replicas=1, unclean elections"
    );
    assert_eq!(inherited["weaker_defaults"], json!([]));
    let named = run(
        &sandbox,
        &cluster,
        HARMLESS,
        SIGNAL,
        &["replication_factor=3", "min_insync=2", "unclean=false"],
    );
    named.assert_held();
    assert_eq!(
        (&named.0["weaker_defaults"], &named.0["not_checked"]),
        (&json!(WEAK), &json!([NO_BROKER_FAILED]))
    );
}

#[test]
fn records_have_keys_if_the_cluster_compacts() {
    let cluster = Supervised::local(Software::Bundled, &["log.cleanup.policy=compact"]);
    let verdict = run(&Sandbox::new(), &cluster, HARMLESS, SIGNAL, &[]);
    verdict.assert_held();
    assert!(verdict.0["not_checked"].to_string().contains("cleanup.policy=compact"));
}

#[test]
fn short_retention_hides_no_loss() {
    const LOSING: [&str; 6] = [
        LONG_SESSIONS[0],
        LONG_SESSIONS[1],
        "highwater.defects=ack-before-isr",
        "log.retention.ms=8000",
        "log.roll.ms=1000",
        "log.retention.check.interval.ms=500",
    ];
    let cluster = Supervised::local(Software::Bundled, &LOSING);
    let verdict = run(&Sandbox::new(), &cluster, STARVE_AND_KILL, SIGNAL, &["time.run=25s"]);
    assert_eq!(verdict.promise("durability")["verdict"], "broken", "{}", verdict.0["because"]);
    assert!(verdict.total("ok_removed") > 0);
}

fn run_while_an_operator_sets(cluster: &Supervised, settings: &[(&str, &str)]) -> Verdict {
    let change = || {
        let mut admin = cluster.admin();
        let topics = admin.cluster(None).ok()?.topics;
        let topic = topics.iter().find(|topic| !topic.internal && topic.partitions.len() == 3)?;
        // The run reads the settings before it writes.
        let end =
            admin.offset(topic.partitions[0].leader, &topic.name, 0, admin::OffsetSpec::Latest);
        end.ok().filter(|(offset, _)| *offset > 0)?;
        let mut settings = settings.iter();
        settings
            .try_for_each(|(name, value)| admin.set_topic_setting(&topic.name, name, Some(value)))
            .ok()
    };
    std::thread::scope(|scope| {
        scope.spawn(|| wait_for("the settings are changed", || change().ok_or_else(String::new)));
        run(&Sandbox::new(), cluster, HARMLESS, SIGNAL, &["time.run=20s"])
    })
}

#[test]
fn settings_that_an_operator_weakens_during_the_run_are_judged() {
    const STRONG: [&str; 2] = [LONG_SESSIONS[0], "min.insync.replicas=2"];
    let cluster = Supervised::local(Software::Bundled, &STRONG);
    let weaker = [("min.insync.replicas", "1"), ("unclean.leader.election.enable", "true")];
    assert_eq!(
        run_while_an_operator_sets(&cluster, &weaker).0["tested"],
        "acks=all, replication factor 3, min.insync.replicas=1/2, clean/unclean elections"
    );
}

#[test]
fn retention_that_an_operator_lowers_during_the_run_is_no_loss() {
    const ROLLING: [&str; 3] =
        [LONG_SESSIONS[0], "log.roll.ms=1000", "log.retention.check.interval.ms=500"];
    let cluster = Supervised::local(Software::Bundled, &ROLLING);
    let verdict = run_while_an_operator_sets(&cluster, &[("retention.ms", "8000")]);
    verdict.assert_held();
    assert!(verdict.total("ok_removed") > 0);
}

#[test]
fn a_cluster_that_forgets_everything_in_a_kill_has_lost_every_record() {
    let cluster = Supervised::local(Software::Bundled, &["auto.create.topics.enable=false"]);
    let kill = "[[fault]]\nname = \"kill\"\non = \"leader\"\nfor = \"2s\"\n";
    let forget = "kill -KILL $(cat ?/pid); rm -r ?/data";
    let verdict =
        run(&Sandbox::new(), &cluster, kill, forget, &["time.heal=15s", "time.settle=15s"]);
    let durability = verdict.promise("durability");
    assert_eq!(
        (&durability["verdict"], &durability["count"]),
        (&json!("broken"), &json!(verdict.total("ok"))),
        "{durability}"
    );
    assert!(durability["because"].to_string().contains("vanished in fault"), "{durability}");
}

#[test]
fn bundled() {
    retention_by_size_and_divergent_replicas(Software::Bundled, &Sandbox::new());
}

#[test]
fn apache_kafka() {
    if kafka().is_some() {
        let home = std::env::var_os("HIGHWATER_KAFKA_HOME").expect("it is set");
        retention_by_size_and_divergent_replicas(Software::Kafka(home.into()), &Sandbox::on(KAFKA));
    }
}

fn retention_by_size_and_divergent_replicas(software: Software, sandbox: &Sandbox) {
    const PROPERTIES: [&str; 3] =
        [LONG_SESSIONS[0], LONG_SESSIONS[1], "log.retention.check.interval.ms=500"];
    let cluster = Supervised::local(software, &PROPERTIES);
    let verdict = std::thread::scope(|scope| {
        scope.spawn(|| {
            wait_for("a follower has a batch", || {
                change_a_follower(&cluster).ok_or_else(String::new)
            })
        });
        run(sandbox, &cluster, HARMLESS, SIGNAL, &[])
    });
    assert_eq!(
        verdict.invalid(),
        ["replica-divergence"],
        "{} {}",
        verdict.0["because"],
        verdict.0["not_checked"]
    );
    assert_eq!(
        (&verdict.0["verdict"], &verdict.0["not_checked"]),
        (&json!("broken"), &json!([NO_BROKER_FAILED]))
    );
    assert_eq!(verdict.check("replica-divergence")["findings"].as_array().map(Vec::len), Some(1));

    assert_eq!(sandbox.lift_quarantines().len(), 1);
    let small = [
        "topic.properties.retention.bytes=200000",
        "topic.properties.segment.ms=1000",
        "time.run=25s",
    ];
    let verdict = run(sandbox, &cluster, HARMLESS, SIGNAL, &small);
    verdict.assert_held();
    assert!(verdict.total("ok_removed") > 0);

    // A limit that the log cannot have reached does not explain that a replica begins later.
    let large = ["topic.properties.retention.bytes=10000000000", small[1]];
    let kill = "[[fault]]\nname = \"kill\"\non = \"n3\"\nfrom = \"3s\"\n";
    let remove_a_segment = "kill -STOP $(cat 3/pid); \
                            rm 3/data/highwater-*-2/00000000000000000000.*; \
                            kill -KILL $(cat 3/pid)";
    let verdict = run(sandbox, &cluster, kill, remove_a_segment, &large);
    assert_eq!(verdict.invalid(), ["replica-divergence"], "{}", verdict.0["because"]);
}

/// Replaces the first batch in the file of one follower by a valid batch with another value.
fn change_a_follower(cluster: &Supervised) -> Option<()> {
    let topics = cluster.admin().cluster(None).ok()?.topics;
    let topic = topics.iter().find(|topic| !topic.internal && topic.partitions.len() == 3)?;
    let follower = usize::try_from(*topic.partitions[0].replicas.last()?).ok()?;
    let directory = cluster.node(follower).join(format!("data/{}-0", topic.name));
    let (path, mut bytes) = directory.exists().then(|| segments(&directory))?.into_iter().next()?;
    let size = BatchHeader::parse(&bytes).ok()?.size_bytes();
    let batch = bytes.get_mut(..size)?;
    // The last byte is the number of headers. The CRC covers all that follows it.
    batch[size - 2] ^= 1;
    let crc = crc32c::crc32c(&batch[21..]);
    batch[17..21].copy_from_slice(&crc.to_be_bytes());
    std::fs::File::options().write(true).open(path).ok()?.write_all_at(batch, 0).ok()
}
