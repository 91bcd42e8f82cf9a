//! Finds the nodes in the pods of StatefulSets and of Strimzi, and a listener for other pods.
//!
//! No broker is contacted: from the user's machine, an address of the pods' network leads nowhere,
//! or to another service.

use crate::probe::{self, Programs};
use crate::request::Request;
use crate::survey::{Listener, Node, Survey};
use anyhow::Result;
use console::Refused;
use serde_json::Value;

struct Kubectl<'a> {
    namespace: &'a str,
    programs: Programs<'a>,
}

pub fn survey(request: &Request, namespace: &str, programs: Programs<'_>) -> Result<Survey> {
    let (kubectl, mut survey) = (Kubectl { namespace, programs }, Survey::default());
    let pods = kubectl.get("pods")?;
    for pod in items(&pods["items"]).filter(|pod| is_candidate(request, pod)) {
        let found = match strimzi_cluster(pod) {
            Some(cluster) => strimzi_node(pod, cluster),
            None => kubectl.probe(pod),
        };
        survey.add(name(pod), found);
    }
    survey.require_one_cluster(&format!("the StatefulSets and Strimzi's pods of `{namespace}`"))?;
    if survey.nodes.iter().any(|node| node.is_pid_1) {
        let note = "a broker is pid 1 of its container, so kill and stall will be refused; set \
                    shareProcessNamespace in its pod";
        survey.notes.push(note.to_string());
    }
    if !request.bootstrap.is_empty() {
        return Ok(Survey { bootstrap: request.bootstrap.clone(), ..survey });
    }
    if let Some(broker) = survey.nodes.iter_mut().find(|node| node.is_broker)
        && items(&pods["items"]).any(|pod| strimzi_cluster(pod) == Some(broker.cluster.as_str()))
    {
        broker.listeners = kubectl.strimzi_listeners(&broker.cluster)?;
    }
    choose_listener(survey, request.command_config.is_some())
}

/// Takes the survey's addresses from one listener, and notes the others. With a login it prefers a
/// listener with TLS or SASL, and otherwise one without.
fn choose_listener(mut survey: Survey, has_login: bool) -> Result<Survey> {
    let mut listeners = survey.listeners();
    listeners.retain(|listener| !listener.is_loopback());
    listeners.sort_by_key(|listener| listener.is_secured() != has_login);
    let Some((chosen, others)) = listeners.split_first() else {
        let why = "found no listener for other pods; name one with --bootstrap HOST:PORT";
        return Err(Refused::could_not_run(why).into());
    };
    survey.bootstrap = survey.addresses(chosen);
    let mut note = format!("the listener {} ({}) was not tried", chosen.name, chosen.protocol);
    if !has_login && chosen.protocol != "PLAINTEXT" {
        note += "; TLS or SASL need `command_config` in cluster.toml";
    }
    for other in others {
        note +=
            &format!("; there is also {} ({}) at {}", other.name, other.protocol, other.address);
    }
    survey.notes.push(note);
    Ok(survey)
}

/// Whether the pod may run a node: it is one of Strimzi's Kafka pods or belongs to a StatefulSet,
/// and the request selects it.
fn is_candidate(request: &Request, pod: &Value) -> bool {
    if label(pod, "strimzi.io/cluster").is_some() {
        return strimzi_cluster(pod).is_some() && request.selects(name(pod), "kafka");
    }
    let describe = |container: &Value| {
        format!("{} {} {}", container["name"], container["image"], container["ports"])
    };
    let description: String = items(&pod["spec"]["containers"]).map(describe).collect();
    pod["metadata"]["ownerReferences"][0]["kind"] == "StatefulSet"
        && request.selects(name(pod), &description)
}

/// The name of the pod's cluster, if it is one of Strimzi's Kafka pods. ZooKeeper, the exporter and
/// the entity operator have the cluster's label too, but other names.
fn strimzi_cluster(pod: &Value) -> Option<&str> {
    let cluster = label(pod, "strimzi.io/cluster")?;
    (label(pod, "strimzi.io/name")?.strip_suffix("-kafka")? == cluster).then_some(cluster)
}

/// The node in a pod of Strimzi, which is named CLUSTER-POOL-ID. A pod without labels for its roles
/// is from before node pools, and is a broker.
fn strimzi_node(pod: &Value, cluster: &str) -> Result<Node, String> {
    let id = name(pod).rsplit('-').next().and_then(|id| id.parse().ok());
    Ok(Node {
        id: id.ok_or("its name does not end with a node id")?,
        cluster: cluster.to_string(),
        is_broker: label(pod, "strimzi.io/broker-role") != Some("false"),
        container: "kafka".to_string(),
        evidence: "its name and Strimzi's labels",
        process: "kafka.Kafka".to_string(),
        ..Node::default()
    })
}

impl Kubectl<'_> {
    fn get(&self, what: &str) -> Result<Value> {
        let namespace = self.namespace;
        let arguments = ["get", what, "--namespace", namespace, "--output", "json"];
        let output = (self.programs)("kubectl", &arguments, "").map_err(|error| {
            Refused::could_not_run(format!(
                "cannot read {what}: {error}; `kubectl -n {namespace} get {what}` has to work"
            ))
        })?;
        Ok(serde_json::from_str(&output)?)
    }

    /// Finds the pod's node by trying its containers in turn. Kafka's container is first, because
    /// sidecars may see its processes too.
    fn probe(&self, pod: &Value) -> Result<Node, String> {
        let containers =
            items(&pod["spec"]["containers"]).filter_map(|container| container["name"].as_str());
        let mut containers: Vec<&str> = containers.collect();
        containers.sort_by_key(|name| !["kafka", "broker", "controller"].contains(name));
        let mut reasons = Vec::new();
        for container in containers {
            let exec = ["exec", name(pod), "-i", "-n", self.namespace, "-c", container, "--"];
            match probe::node(self.programs, "kubectl", &exec) {
                Ok(node) => return Ok(Node { container: container.to_string(), ..node }),
                Err(why) => reasons.push(why),
            }
        }
        reasons.dedup();
        Err(reasons.join("; "))
    }

    /// The internal listeners of a cluster. Its bootstrap Service has a port for each, and one for
    /// replication.
    fn strimzi_listeners(&self, cluster: &str) -> Result<Vec<Listener>> {
        let service = format!("{cluster}-kafka-bootstrap");
        // The account may lack the right to read the Kafka resource. The protocol is then guessed.
        let resource = self.get(&format!("kafkas.kafka.strimzi.io/{cluster}")).unwrap_or_default();
        let listener = |port: &Value| {
            let name = port["name"].as_str().filter(|name| *name != "tcp-replication")?;
            let guess = if name.contains("tls") { "probably SSL" } else { "security not known" };
            let protocol = items(&resource["spec"]["kafka"]["listeners"])
                .find(|listener| listener["port"] == port["port"])
                .map_or(guess, strimzi_protocol);
            let address = format!("{service}.{}.svc:{}", self.namespace, port["port"]);
            Some(Listener { name: name.into(), protocol: protocol.into(), address })
        };
        let found = self.get(&format!("service/{service}"))?;
        Ok(items(&found["spec"]["ports"]).filter_map(listener).collect())
    }
}

fn strimzi_protocol(listener: &Value) -> &'static str {
    let login = &listener["authentication"];
    let has_sasl =
        login["type"] == "scram-sha-512" || login["type"] == "oauth" || login["sasl"] == true;
    match (has_sasl, listener["tls"] == true) {
        (false, false) => "PLAINTEXT",
        (false, true) => "SSL",
        (true, false) => "SASL_PLAINTEXT",
        (true, true) => "SASL_SSL",
    }
}

fn items(list: &Value) -> impl Iterator<Item = &Value> {
    list.as_array().into_iter().flatten()
}

fn name(pod: &Value) -> &str {
    pod["metadata"]["name"].as_str().unwrap_or_default()
}

fn label<'a>(pod: &'a Value, key: &str) -> Option<&'a str> {
    pod["metadata"]["labels"][key].as_str()
}
