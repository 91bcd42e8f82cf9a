//! Pods as kubectl prints them, and the files that follow.

use crate::survey::Survey;
use crate::{Platform, Request, files, kubernetes};
use serde_json::{Value, json};
use std::io::{BufRead, BufReader};
use std::process::{Command, Stdio};

fn request() -> Request {
    Request {
        directory: "nightly".into(),
        platform: Platform::Kubernetes { namespace: "data".into() },
        bootstrap: Vec::new(),
        names: Vec::new(),
        command_config: None,
        image: None,
    }
}

/// `probe` is the output of a command in the pod.
fn pod(name: &str, cluster: &str, id: i32) -> Value {
    let probe = format!(
        "pid=7\nnode={id}\ncluster={cluster}\nprocess=kafka.Kafka\n\
         advertised.listeners=C://{name}:1,B://{name}:2,L://localhost:3,\
         S://{name}:4,P\\://{name}\\:5\n\
         controller.listener.names=C\ninter.broker.listener.name=B\n\
         listener.security.protocol.map=B:PLAINTEXT,S:SASL_SSL,P:PLAINTEXT\n\n"
    );
    let metadata = json!({"name": name, "ownerReferences": [{"kind": "StatefulSet"}]});
    json!({"metadata": metadata, "spec": {"containers": [{"name": "main"}]}, "probe": probe})
}

fn survey(request: &Request, pods: &[Value]) -> anyhow::Result<Survey> {
    let ports = [("tcp-replication", 9091), ("tcp-clients", 9092), ("tcp-clientstls", 9093)];
    let ports = ports.map(|(name, port)| json!({"name": name, "port": port}));
    kubernetes::survey(request, "data", &|_, arguments, _| match arguments[..2] {
        ["get", "pods"] => Ok(json!({"items": pods}).to_string()),
        ["get", "service/shop-kafka-bootstrap"] => {
            Ok(json!({"spec": {"ports": ports}}).to_string())
        }
        ["get", "kafkas.kafka.strimzi.io/shop"] => {
            let secured = json!({"port": 9093, "tls": true, "authentication": {"type": "oauth"}});
            Ok(json!({"spec": {"kafka": {"listeners": [{"port": 9092}, secured]}}}).to_string())
        }
        ["exec", name] => {
            let pod = pods.iter().find(|pod| pod["metadata"]["name"] == name).unwrap();
            pod["probe"].as_str().map(String::from).ok_or(std::io::Error::other("forbidden"))
        }
        _ => panic!("{arguments:?}"),
    })
}

fn mapping(survey: &Survey) -> Vec<String> {
    survey.nodes.iter().map(|node| format!("{} {}", node.name(), node.place)).collect()
}

#[test]
fn ids_come_from_the_log_directories_and_a_pod_without_evidence_is_named() {
    let mut pods = [("kafka-0", 101), ("kafka-1", 100), ("kafka-2", 102), ("postgres-0", 5)]
        .map(|(name, id)| pod(name, "a", id));
    pods[2]["probe"] = Value::Null;
    let found = survey(&request(), &pods).unwrap();
    assert_eq!(mapping(&found), ["n100 kafka-1", "n101 kafka-0"]);
    assert_eq!(found.notes[0], "kafka-2 has no entry: forbidden");
    assert_eq!(found.bootstrap, ["kafka-0:5", "kafka-1:5"]);
    let secured = Request { command_config: Some("client.properties".into()), ..request() };
    assert_eq!(survey(&secured, &pods).unwrap().bootstrap[0], "kafka-0:4");
}

#[test]
fn two_clusters_are_refused_even_if_they_have_the_same_id() {
    for other in [pod("old-kafka-0", "b", 2), pod("old-kafka-0", "a", 1)] {
        let pods = [pod("kafka-0", "a", 1), other];
        assert!(survey(&request(), &pods).unwrap_err().to_string().contains("several clusters"));
        let named = Request { names: vec!["kafka".into()], ..request() };
        assert_eq!(mapping(&survey(&named, &pods).unwrap()), ["n1 kafka-0"]);
    }
}

#[test]
fn strimzi_has_pools_dedicated_controllers_and_other_pods() {
    let pods = [
        ("shop-control-0", "shop-kafka", "false"),
        ("shop-east-10", "shop-kafka", "true"),
        ("shop-kafka-exporter-7", "shop-kafka-exporter", ""),
    ];
    let pods = pods.map(|(name, component, is_broker)| {
        json!({"metadata": {"name": name, "labels": {
            "strimzi.io/cluster": "shop",
            "strimzi.io/name": component,
            "strimzi.io/broker-role": is_broker,
        }}})
    });
    let found = survey(&request(), &pods).unwrap();
    assert_eq!(mapping(&found), ["c0 shop-control-0", "n10 shop-east-10"]);
    assert_eq!(found.bootstrap, ["shop-kafka-bootstrap.data.svc:9092"]);
    assert!(found.notes[0].contains("(PLAINTEXT)") && found.notes[0].contains("(SASL_SSL)"));
}

#[test]
fn no_node_can_be_harmed_until_the_markers_are_removed() {
    let found = survey(&request(), &[pod("kafka-0", "a", 0), pod("kafka-1", "a", 1)]).unwrap();
    let containers = Platform::Containers { program: "podman".into() };
    for platform in [request().platform, containers, Platform::Hosts] {
        let directory = tempfile::tempdir().unwrap();
        let request = Request { directory: directory.path().into(), platform, ..request() };
        files::write(&request, &found).unwrap();
        let read = |name| std::fs::read_to_string(directory.path().join(name)).unwrap_or_default();
        let target = |plan, cluster: &str| {
            plan::load(plan, &(read(plan) + cluster), &[]).unwrap().plan.target
        };
        let cluster = read("cluster.toml");
        assert!(target("no-broker-faults.toml", &cluster).node.is_empty());
        assert_eq!(
            target("broker-faults.toml", &cluster.replace("\n#faults ", "\n")).node.len(),
            2
        );
        let with_splits = cluster.replace("\n#faults ", "\n").replace("\n#splits ", "\n");
        assert_eq!(target("broker-faults.toml", &with_splits).node.len(), 2);
        assert!(
            read("rights.yaml")
                .lines()
                .all(|line| line.starts_with('#') || !line.contains("verbs"))
        );
    }
}

#[test]
fn a_second_job_leaves_the_load_pods_alone_and_a_killed_job_leaves_no_lock() {
    // A night lasts until the job's stdin closes.
    const PROGRAMS: &str = r#"exec 3<&0
        kubectl() { echo "$@"; }
        highwater() { echo night; cat <&3; }
    "#;
    let directory = tempfile::tempdir().unwrap();
    let request = Request { directory: directory.path().into(), ..request() };
    files::write(&request, &survey(&request, &[pod("kafka-0", "a", 0)]).unwrap()).unwrap();
    let script = std::fs::read_to_string(directory.path().join("nightly.sh")).unwrap();
    let script = PROGRAMS.to_owned() + &script.replace("\n#load ", "\n").replace("/reports", ".");
    let job = |stdin: Stdio| {
        let mut job = Command::new("sh");
        job.args(["-c", &script]).current_dir(&directory).stdin(stdin).stdout(Stdio::piped());
        job
    };

    let mut first = job(Stdio::piped()).spawn().unwrap();
    let mut lines = BufReader::new(first.stdout.take().unwrap()).lines();
    assert!(lines.any(|line| line.unwrap() == "night"));
    let second = job(Stdio::null()).output().unwrap();
    assert!(second.status.code() == Some(3) && second.stdout.is_empty(), "{second:?}");

    first.kill().unwrap();
    first.wait().unwrap();
    // Waits for the job's children, which would end with its pod.
    let lock = std::fs::File::open(directory.path().join("job.lock")).unwrap();
    lock.lock().and_then(|()| lock.unlock()).unwrap();
    let third = job(Stdio::null()).output().unwrap();
    assert!(third.status.success() && third.stdout.ends_with(b"--replicas 0\n"), "{third:?}");
}
