//! Reads which node runs in a container, by the evidence that a run checks before each fault.

use crate::survey::{Listener, Node};
use std::collections::BTreeMap;

/// Runs a program with arguments and input, and returns its output.
pub type Programs<'a> = &'a dyn Fn(&str, &[&str], &str) -> std::io::Result<String>;

type Properties<'a> = BTreeMap<&'a str, &'a str>;

/// Runs `probe.sh` in a container. Returns its only node, or why there is none. `exec`: the
/// arguments of `program` that precede a command in the container.
pub fn node(programs: Programs<'_>, program: &str, exec: &[&str]) -> Result<Node, String> {
    let script = [inject::IDENTITY_SCRIPT, include_str!("probe.sh")].concat();
    let output = programs(program, &[exec, &["sh", "-s"]].concat(), &script);
    let output = output.map_err(|error| error.to_string())?;
    let mut nodes = output.split("\n\n").filter_map(parse);
    match (nodes.next(), nodes.next()) {
        (Some(node), None) => Ok(node),
        (Some(_), Some(_)) => Err("it runs several nodes, and a fault would hit them all".into()),
        (None, _) => Err("no process has a log directory with meta.properties open".into()),
    }
}

fn parse(paragraph: &str) -> Option<Node> {
    let pairs = paragraph.lines().filter_map(|line| line.split_once('='));
    let properties: Properties<'_> = pairs.map(|(key, value)| (key.trim(), value.trim())).collect();
    Some(Node {
        id: properties.get("node")?.parse().ok()?,
        cluster: properties.get("cluster")?.to_string(),
        is_broker: properties.get("process.roles") != Some(&"controller"),
        evidence: "its meta.properties",
        process: properties.get("process")?.to_string(),
        is_pid_1: properties.get("pid") == Some(&"1"),
        listeners: listeners(&properties),
        ..Node::default()
    })
}

/// The listeners that clients can use. The one between brokers is last.
fn listeners(properties: &Properties<'_>) -> Vec<Listener> {
    let list = |key: &str| -> Vec<String> {
        // Java escapes colons when it writes properties.
        let items = properties.get(key).into_iter().flat_map(|value| value.split(','));
        items.map(|item| item.trim().replace('\\', "")).collect()
    };
    let protocols = list("listener.security.protocol.map");
    let listener = |text: &String| {
        let (name, address) = text.split_once("://")?;
        let protocol =
            protocols.iter().find_map(|mapping| mapping.strip_prefix(name)?.strip_prefix(':'));
        let protocol = protocol.unwrap_or(name).to_string();
        let has_host = !address.starts_with(':') && !address.starts_with("0.0.0.0:");
        (has_host && !address.contains("${")).then(|| Listener {
            name: name.into(),
            protocol,
            address: address.into(),
        })
    };
    let mut texts = list("advertised.listeners");
    if texts.is_empty() {
        texts = list("listeners");
    }
    let mut all: Vec<Listener> = texts.iter().filter_map(listener).collect();
    all.retain(|listener| !list("controller.listener.names").contains(&listener.name));
    all.sort_by_key(|listener| list("inter.broker.listener.name").contains(&listener.name));
    all
}
