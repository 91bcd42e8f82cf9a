//! Plans with two clusters that must be refused before any fault. Runs with MirrorMaker are among
//! the long tests.

use crate::cluster::Cluster;
use crate::sandbox::{Sandbox, read_json};
use admin::{Admin, Bootstrap};
use std::time::Duration;

const BAD_USAGE: i32 = 64;
const COULD_NOT_RUN: i32 = 3;

#[test]
fn a_dry_run_has_three_schedules_and_the_simulation_refuses_the_plan() {
    let sandbox = Sandbox::new();
    let dry = sandbox.run(["run", "mirror-at-random", "--dry-run", "--seed", "1"]).code(0).out;
    assert!(["A", "B", "mirror"].iter().all(|name| dry.contains(&format!("seed 1 for {name}\n"))));
    sandbox.write("resolved.toml", &dry);
    assert_eq!(sandbox.run(["run", "resolved.toml", "--dry-run", "--seed", "1"]).code(0).out, dry);
    sandbox.run(["sim", "mirror-at-random"]).code(BAD_USAGE).stderr_contains(&["a mirror"]);
}

#[test]
fn a_dry_run_names_the_ignored_lines_of_mirror_makers_file() {
    let sandbox = Sandbox::new();
    sandbox.write("mm2.properties", "clusters = A, B\nA->B.enabled = true\nown.token = private\n");
    let line = "run mirror-failover --dry-run --mirror-config mm2.properties";
    let dry = sandbox.run(line.split(' ')).code(0).out;
    assert!(dry.contains("own.token") && !dry.contains("private"), "{dry}");
}

#[test]
fn the_same_cluster_twice_and_a_mirror_that_never_copies() {
    let (sandbox, a, b) = (Sandbox::new(), Cluster::up(&[]), Cluster::up(&[]));
    let run = |a: &str, b: &str| {
        let line = format!(
            "run mirror-failover --bootstrap {a} --bootstrap-b {b} --own-mirror \
             --set mirror.catch_up=1s"
        );
        sandbox.run(line.split(' ')).code(COULD_NOT_RUN)
    };
    let (first, others) = a.bootstrap.split_once(',').expect("three brokers");
    run(first, others).stderr_contains(&["A and B are the same cluster"]);
    assert!(!sandbox.path("store").exists(), "no file is created");

    run(&a.bootstrap, &b.bootstrap).stderr_contains(&["the mirror"]);
    let of_b = read_json(&sandbox.latest("mirror-failover").join("cluster-b/run.json"));
    assert!(of_b["interrupted"].is_string(), "{of_b}");
    for cluster in [&a, &b] {
        let mut admin =
            Admin::new(&Bootstrap::plaintext(&cluster.bootstrap), Duration::from_secs(30));
        crate::sandbox::wait_for("the run's topics are deleted", || {
            let topics = admin.cluster(None).map_err(|error| error.to_string())?.topics;
            topics.into_iter().find(|topic| !topic.internal).map_or(Ok(()), |left| Err(left.name))
        });
    }
    sandbox.assert_nothing_left();
}

#[test]
fn a_night_audits_the_copies_of_the_users_mirror() {
    let (sandbox, a, b) = (Sandbox::new(), Cluster::up(&[]), Cluster::up(&[]));
    for (cluster, name, min_insync) in [(&a, "orders", "2"), (&b, "A.orders", "1")] {
        let settings = [("min.insync.replicas".into(), min_insync.into())].into();
        let topic =
            admin::NewTopic { name: name.into(), partitions: 1, replication_factor: 3, settings };
        let admin = |address| Admin::new(&Bootstrap::plaintext(address), Duration::from_secs(30));
        admin(&cluster.bootstrap).create_topic(&topic).unwrap();
        for mut broker in cluster.bootstrap.split(',').map(admin) {
            crate::sandbox::wait_for("each broker knows the topic", || {
                let mut known = broker.cluster(Some(&[name])).map_err(|error| error.to_string())?;
                known.topics.pop().ok_or(name.to_string())
            });
        }
    }
    let line = format!(
        "nightly mirror-failover --bootstrap {} --bootstrap-b {} --own-mirror --budget 1s --json",
        a.bootstrap, b.bootstrap
    );
    let night = sandbox.run(line.split(' ')).json();
    let page = night["audits"][1]["report"].as_str().unwrap_or_else(|| panic!("{night}"));
    let page = std::fs::read_to_string(sandbox.path("store/nights").join(page)).unwrap();
    assert!(page.contains("the source has"), "{night}");
}
