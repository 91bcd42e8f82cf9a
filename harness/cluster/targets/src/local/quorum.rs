//! The metadata quorum: its configuration, and the formatting of the nodes' directories.
//!
//! In a dynamic quorum, the first records of each voter's log contain the voters with the ids of
//! their directories. Other nodes learn the voters from the quorum.

use super::quorum_admin::QuorumAdminClient;
use super::{Local, Node};
use crate::software::{LISTENER, Membership, UnformattedNode, cluster_id};
use anyhow::{Context, Result};
use running_time::wall_ms;
use std::path::PathBuf;

impl Local {
    fn controllers(&self) -> impl Iterator<Item = &Node> {
        self.nodes.iter().filter(|node| node.roles.has_controller())
    }

    /// The voters at the start of the run. Observers come after them.
    fn voters(&self) -> impl Iterator<Item = &Node> {
        let count = match self.layout.controllers {
            0 => self.layout.brokers,
            count => count,
        };
        self.controllers().take(count as usize)
    }

    /// The property that tells a node where the quorum is. Exactly one of these two must be set.
    pub(super) fn quorum_property(&self) -> (&'static str, String) {
        let at = |node: &Node| self.controller_address(node).to_string();
        if self.layout.dynamic_quorum {
            // Observers know the quorum's leader too.
            let servers: Vec<String> = self.controllers().map(at).collect();
            return ("controller.quorum.bootstrap.servers", servers.join(","));
        }
        let voters = self.voters().map(|node| format!("{}@{}", node.member.id, at(node)));
        ("controller.quorum.voters", voters.collect::<Vec<String>>().join(","))
    }

    /// The voters of a dynamic quorum, as an argument of Kafka's storage tool.
    fn initial_controllers(&self) -> String {
        let now_ms = wall_ms();
        let voter = |node: &Node| {
            // A directory with the id of another voter's directory would count as that voter.
            let directory = cluster_id(node.member.id as u64, now_ms);
            format!("{}@{}:{directory}", node.member.id, self.controller_address(node))
        };
        self.voters().map(voter).collect::<Vec<String>>().join(",")
    }

    /// Formats every node's data directory. Called once, before the first start.
    ///
    /// # Errors
    /// The software cannot format a directory, or a node's disk cannot be synced.
    pub fn format(&self) -> Result<()> {
        let initial = self.initial_controllers();
        let voters: Vec<i32> = self.voters().map(|node| node.member.id).collect();
        let configs: Vec<PathBuf> = self.nodes.iter().map(Node::config).collect();
        let unformatted = self.nodes.iter().zip(&configs).map(|(node, config)| {
            let membership = match self.layout.dynamic_quorum {
                false => Membership::Configured,
                true if voters.contains(&node.member.id) => Membership::Voter(&initial),
                true => Membership::Observer,
            };
            let log_dirs = node.log_dirs(&node.data(), self.layout.log_dirs);
            UnformattedNode {
                node_id: node.member.id,
                roles: node.roles,
                config,
                log_dirs,
                membership,
            }
        });
        let unformatted: Vec<UnformattedNode<'_>> = unformatted.collect();
        self.software.format(&unformatted, &self.layout.cluster_id)?;
        for disk in self.nodes.iter().filter_map(|node| node.disk.as_ref()) {
            // Kafka's tool does not sync bootstrap.checkpoint, and a node without it never starts.
            // In a real cluster the file has been on the disk for a long time when the power fails.
            disk.sync().context("cannot sync a node's disk")?;
        }
        Ok(())
    }

    /// The admin client for a dynamic quorum; `None`: the quorum is static.
    pub(super) fn new_quorum_admin(&self) -> Option<QuorumAdminClient> {
        let at = |node: &Node| self.controller_address(node);
        let controllers = self.controllers();
        let controllers =
            controllers.map(|node| (node.member.name.clone(), (node.member.id, at(node))));
        self.layout
            .dynamic_quorum
            .then(|| QuorumAdminClient::new(&self.bootstrap(), controllers.collect(), LISTENER))
    }
}
