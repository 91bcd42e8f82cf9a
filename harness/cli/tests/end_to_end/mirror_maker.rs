//! MirrorMaker 2 between clusters that have topics, groups and a MirrorMaker of their own.

use crate::cluster::Cluster;
use crate::sandbox::{Sandbox, kafka, wait_at_most, wait_for};
use admin::{Admin, NewTopic};
use rustix::process::Signal;
use std::time::Duration;

/// Unchanged, it would copy everything.
const PROPERTIES: &str = "clusters = east, west
east->west.enabled = true
west.group.id = production
west.session.timeout.ms = 6000
topics = .*
groups = .*
sync.group.offsets.enabled = true
sync.group.offsets.interval.seconds = 1
emit.checkpoints.interval.seconds = 1
offset.storage.partitions = 1
plugin.discovery = service_load
west.plugin.discovery = service_load";

fn admin(cluster: &Cluster) -> Admin {
    Admin::plaintext(&cluster.bootstrap, Duration::from_secs(30))
}

/// The group gets an offset in the first topic.
fn create(cluster: &Cluster, topics: &[&str], group: &str) {
    let mut admin = admin(cluster);
    for name in topics.iter().map(|name| name.to_string()) {
        let topic = NewTopic { name, partitions: 1, replication_factor: 3, settings: [].into() };
        admin.create_topic(&topic).expect("a new topic");
    }
    let offsets = [((topics[0].to_string(), 0), 0)].into();
    wait_for("the group has an offset", || {
        admin.commit_offsets(group, &offsets).map_err(|error| error.to_string())
    });
}

/// Those of topics and groups, in order.
fn names(cluster: &Cluster) -> Vec<String> {
    let mut admin = admin(cluster);
    let mut names =
        wait_for("it lists groups", || admin.groups().map_err(|error| error.to_string()));
    let topics = admin.cluster(None).expect("metadata").topics.into_iter();
    names.extend(topics.filter(|topic| !topic.internal).map(|topic| topic.name));
    names.sort();
    names
}

fn plan(a: &Cluster, b: &Cluster) -> String {
    format!("mirror-failover --bootstrap {} --bootstrap-b {}", a.bootstrap, b.bootstrap)
}

#[test]
fn workers_use_only_the_runs_names_and_exit_with_highwater() {
    // A machine with Apache Kafka has Java and Maven.
    let Some(target) = kafka() else { return };
    let (sandbox, a, b) = (Sandbox::on(target), Cluster::up(&[]), Cluster::up(&[]));
    let theirs = ["billing", "heartbeats", "orders"];
    create(&a, &["orders", "heartbeats"], "billing");
    sandbox.write("mm2.properties", PROPERTIES);
    let line = format!("run {} --mirror-config mm2.properties", plan(&a, &b));
    let mut run = sandbox.start(line.split(' '));
    wait_at_most(Duration::from_secs(300), "a group is synced", || {
        run.assert_runs();
        let is_synced = names(&b).iter().any(|name| name.ends_with("-current"));
        is_synced.then_some(()).ok_or_else(|| run.progress())
    });
    let mut foreign = [names(&a), names(&b)].concat();
    foreign.retain(|name| {
        !name.starts_with("highwater-") || theirs.iter().any(|topic| name.ends_with(topic))
    });
    assert_eq!(foreign, theirs);

    run.signal(Signal::KILL);
    run.wait();
    wait_for("the worker exits", || {
        sandbox.processes().pop().map_or(Ok(()), |(_, line)| Err(line))
    });
}

#[test]
fn doctor_removes_the_copies_and_groups_of_a_killed_run() {
    let (sandbox, a, b) = (Sandbox::new(), Cluster::up(&[]), Cluster::up(&[]));
    let [probe, group] = ["probe", "idle"].map(|name| format!("highwater-{:020}-{name}", 7));
    let of_other_run = format!("C.highwater-{:020}-probe", 8);
    create(&a, &["orders", &probe], &group);
    create(&b, &["A.orders", &format!("A.{probe}"), &of_other_run], &group);
    sandbox.run(format!("doctor {} --own-mirror --clean", plan(&a, &b)).split(' ')).code(0);
    wait_for("only the names of others are left", || {
        let left = [names(&a), names(&b)].concat();
        (left == ["orders", "A.orders", &of_other_run]).then_some(()).ok_or(format!("{left:?}"))
    });
}

#[test]
fn a_transformation_is_refused_before_anything_is_created() {
    let Some(target) = kafka() else { return };
    let sandbox = Sandbox::on(target);
    let plan = "schema = 1\nname = 'routed'\nmirror.properties.transforms = 'route'\n";
    sandbox.write("plan.toml", plan);
    sandbox.run(["run", "plan.toml"]).stderr_contains(&["transforms", "not the run's"]);
    assert!(!sandbox.path("store").exists());
}
