//! Determines the targets of a fault, and the peers of each one.

use super::recipe_run::RecipeRun;
use super::{Nemesis, Targets};
use model::fault::{CUT_FROM, FaultRecord, LINKS_WITH, REPLACED_BY, Role};
use model::random::Random;
use plan::fault::Fault;
use plan::fault::topic::TopicFault;
use plan::target::Peer;
use plan::{Peers, Pick, Site};
use std::collections::{BTreeMap, BTreeSet};

/// How often peers are drawn until at least one is not the target itself.
const DRAWS_MAX: u32 = 16;

impl Nemesis {
    /// The targets with their peers, or why there are none.
    pub(super) fn targets(
        &self,
        fault: Fault,
        on: &Role,
        pick: Pick,
        peers: Option<&Peers>,
        partition: u32,
        draw: u64,
        run: Option<&RecipeRun>,
    ) -> Result<Targets, String> {
        if let Fault::Split { shape } = fault {
            let cut = shape.cuts(&self.topology.nodes(), draw);
            let as_peers = |nodes: BTreeSet<String>| nodes.into_iter().map(Peer::Node).collect();
            return Ok(cut.into_iter().map(|(node, others)| (node, as_peers(others))).collect());
        }
        if let Fault::Topic(fault) = fault {
            let parts = self.topic_targets(fault, on, partition)?;
            return Ok(parts.into_iter().map(|part| (part, BTreeSet::new())).collect());
        }
        if let Fault::Store(_) = fault {
            let part = match on {
                Role::Partition => format!("{}-{partition}", self.topic),
                _ => self.topic.clone(),
            };
            return Ok(Targets::from([(part, BTreeSet::new())]));
        }
        if on.is_of_clients() {
            let clients = self.clients(on, draw);
            return Ok(clients.map(|client| (client, BTreeSet::new())).collect());
        }
        let nodes = self.resolve(on, pick, partition, draw, run)?;
        if fault == Fault::ReplaceBroker {
            return self.replacement(&nodes);
        }
        let peers = match fault {
            Fault::Isolate { .. } => peers.unwrap_or(&Peers::NodesAndClients),
            Fault::Cut(_) | Fault::Flap { .. } | Fault::Link(_) => {
                peers.ok_or("the fault has no peers")?
            }
            _ => return Ok(nodes.into_iter().map(|node| (node, BTreeSet::new())).collect()),
        };
        let mut stream = Random::for_faults(draw, "peers");
        for _ in 0..DRAWS_MAX {
            let found = self.peers(peers, partition, stream.next(), run)?;
            let others = |node: &String| -> BTreeSet<Peer> {
                let own = Peer::Node(node.clone());
                found.iter().filter(|peer| **peer != own).cloned().collect()
            };
            // A node that is both target and peer has no peers left, and is dropped.
            let cut = nodes.iter().map(|node| (node.clone(), others(node)));
            let cut: Targets = cut.filter(|(_, peers)| !peers.is_empty()).collect();
            if !cut.is_empty() {
                return Ok(cut);
            }
        }
        Err(format!("`{peers}` selects no node other than {}", nodes.join(", ")))
    }

    /// Producers (`p1` and so on), members of the group (`m1`), or instances of the program (`i1`).
    fn clients(&self, on: &Role, draw: u64) -> impl Iterator<Item = String> + use<> {
        let (prefix, count) = match on {
            Role::Member => ('m', self.consumers),
            Role::Instance | Role::Instances => ('i', self.instances),
            _ => ('p', self.producers),
        };
        let drawn = 1 + Random::for_faults(draw, "clients").next() % u64::from(count.max(1));
        let all = matches!(on, Role::Producers | Role::Instances);
        (1..=u64::from(count))
            .filter(move |number| all || *number == drawn)
            .map(move |number| format!("{prefix}{number}"))
    }

    /// The name of the topic, or the target partitions as `topic-partition`.
    fn topic_targets(
        &self,
        fault: TopicFault,
        on: &Role,
        drawn: u32,
    ) -> Result<Vec<String>, String> {
        let count = self.acked.len() as u32;
        let log = |partition: u32| format!("{}-{partition}", self.topic);
        // In order from the drawn one, because some faults are possible only on some partitions.
        let partitions = (0..count).map(|step| (drawn + step) % count);
        match fault {
            TopicFault::ChangeConfig { .. }
            | TopicFault::AddPartitions { .. }
            | TopicFault::Recreate => Ok(vec![self.topic.clone()]),
            TopicFault::Reassign { .. } | TopicFault::DeleteRecords { .. } => match on {
                Role::Topic => Ok(partitions.map(log).collect()),
                _ => Ok(vec![log(drawn)]),
            },
            TopicFault::ElectPreferred
            | TopicFault::ElectUnclean
            | TopicFault::TransferLeadership => {
                let fit = |partition: &u32| self.election_applies(fault, *partition);
                let mut fit: Vec<String> = partitions.filter(fit).map(log).collect();
                if *on == Role::Partition {
                    fit.truncate(1);
                }
                let reason = match fault {
                    TopicFault::TransferLeadership => {
                        "no partition has a leader and another in-sync replica"
                    }
                    TopicFault::ElectUnclean => {
                        "no partition without a leader has a replica on a live broker"
                    }
                    _ => {
                        "no partition is led by another replica while its preferred leader is in \
                         sync"
                    }
                };
                if fit.is_empty() { Err(reason.to_string()) } else { Ok(fit) }
            }
        }
    }

    /// Whether the election would change the leader, according to the last observation.
    fn election_applies(&self, fault: TopicFault, partition: u32) -> bool {
        let Some(state) = self.view.partition(partition) else { return false };
        match fault {
            TopicFault::TransferLeadership => {
                state.leader >= 0 && !self.view.election_candidates(partition).is_empty()
            }
            TopicFault::ElectUnclean => {
                let is_alive = |broker: &i32| self.view.is_alive(*broker) == Some(true);
                state.leader < 0 && state.replicas.iter().any(is_alive)
            }
            _ => state
                .replicas
                .first()
                .is_some_and(|first| state.leader != *first && state.isr.contains(first)),
        }
    }

    /// Whether the peer uses the listeners of brokers: dedicated controllers do not.
    fn has_links(&self, peer: &Peer) -> bool {
        match peer {
            Peer::Node(name) => self.topology.is_broker(name),
            Peer::Clients => true,
        }
    }

    fn peers(
        &self,
        peers: &Peers,
        partition: u32,
        draw: u64,
        run: Option<&RecipeRun>,
    ) -> Result<BTreeSet<Peer>, String> {
        let nodes = || self.topology.nodes().into_iter().map(Peer::Node);
        let brokers = || nodes().filter(|peer| self.has_links(peer));
        Ok(match peers {
            Peers::Role(role) => {
                let nodes = self.resolve(role, Pick::Any, partition, draw, run)?;
                nodes.into_iter().map(Peer::Node).collect()
            }
            Peers::Nodes => nodes().collect(),
            Peers::Clients => BTreeSet::from([Peer::Clients]),
            Peers::NodesAndClients => nodes().chain([Peer::Clients]).collect(),
            Peers::Cluster(site) => BTreeSet::from([Peer::from(*site)]),
            Peers::Clusters => Site::ALL.map(Peer::from).into(),
            Peers::Brokers => brokers().collect(),
            Peers::BrokersAndClients => brokers().chain([Peer::Clients]).collect(),
        })
    }
}

/// Writes the peers into the record.
pub fn note(record: &mut FaultRecord, fault: Fault, targets: &Targets) {
    let words = |peers: &BTreeSet<Peer>| peers.iter().map(Peer::to_string).collect::<Vec<_>>();
    let peers: BTreeMap<String, Vec<String>> =
        targets.iter().map(|(node, peers)| (node.clone(), words(peers))).collect();
    let key = match fault {
        Fault::ReplaceBroker => REPLACED_BY,
        fault if fault.cut().is_some() => CUT_FROM,
        _ => LINKS_WITH,
    };
    record.note_peers(key, &peers);
}
