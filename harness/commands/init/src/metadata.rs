//! Asks the cluster itself for its brokers and voters, and completes a survey with them.

use crate::request::Request;
use crate::survey::{Node, Survey};
use admin::Admin;
use anyhow::Result;
use console::Refused;
use std::collections::BTreeSet;
use std::time::Duration;

const REQUEST_TIMEOUT: Duration = Duration::from_secs(20);

pub struct Metadata {
    bootstrap: Vec<String>,
    cluster: admin::Cluster,
    voters: Result<Vec<i32>, admin::AdminError>,
}

pub fn read(request: &Request, addresses: &[String]) -> Result<Metadata> {
    let mut table = toml::Table::new();
    table.insert("kind".into(), "external".into());
    table.insert("bootstrap".into(), addresses.to_vec().into());
    if let Some(path) = &request.command_config {
        table.insert("command_config".into(), path.display().to_string().into());
    }
    let target =
        plan::load_target(&[plan::Override::new("[target]", table).by_option("--bootstrap")])
            .map_err(|error| {
                Refused::usage(secrets::mask_foreign(&format!("invalid cluster\n{error}")))
            })?;
    let (bootstrap, _) = targets::external::connect(&target)?;
    let mut admin = Admin::new(&bootstrap, REQUEST_TIMEOUT);
    let voters = match admin.has_zookeeper() {
        Ok(true) => Ok(Vec::new()),
        _ => admin.quorum().map(|quorum| quorum.voters),
    };
    let cluster = targets::external::with_all_topics(&mut admin)?;
    Ok(Metadata { bootstrap: addresses.to_vec(), cluster, voters })
}

impl Metadata {
    pub fn is_cluster_of(&self, node: &Node) -> bool {
        self.cluster.cluster_id.as_ref() == Some(&node.cluster)
    }

    /// The survey of a cluster on plain hosts. A broker is mapped to the host that it advertises,
    /// unless others advertise it too.
    pub fn into_hosts(self) -> Survey {
        let (mut survey, brokers) = (Survey::default(), &self.cluster.brokers);
        for broker in brokers {
            if brokers.iter().filter(|other| other.host == broker.host).count() == 1 {
                let evidence = "its advertised address, which may be a proxy's";
                survey.add(&broker.host, Ok(Node { id: broker.id, evidence, ..Node::default() }));
            }
        }
        self.complete(survey, "it advertises no host of its own")
    }

    /// Adds the addresses and roles, and names the nodes that the survey lacks, with `why`.
    pub fn complete(self, mut survey: Survey, why: &str) -> Survey {
        let partitions = self.cluster.topics.iter().flat_map(|topic| &topic.partitions);
        let mut ids: BTreeSet<i32> =
            partitions.flat_map(|partition| &partition.replicas).copied().collect();
        ids.extend(self.cluster.brokers.iter().map(|broker| broker.id));
        survey.brokers = Some(ids.len());
        for node in &mut survey.nodes {
            node.is_broker = ids.contains(&node.id);
        }
        match self.voters {
            Ok(voters) => ids.extend(voters),
            Err(error) => survey.notes.push(format!("the controllers are not known: {error}")),
        }
        ids.retain(|id| survey.nodes.iter().all(|node| node.id != *id));
        survey.notes.extend(ids.iter().map(|id| format!("node {id} has no entry: {why}")));
        Survey { bootstrap: self.bootstrap, ..survey }
    }
}
