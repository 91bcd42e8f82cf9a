//! The nodes of a cluster, and which of them belong to it.
//!
//! A node keeps its name and id during a run. A spare is formatted, and runs only after it has
//! replaced a broker. A replaced broker is never started again.

use super::{Layout, Local};
use crate::software::Roles;
use admin::Bootstrap;
use std::{fs, io};

/// Whether a node belongs to the cluster.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum NodeStatus {
    Member,
    /// Formatted and not started.
    Spare,
    /// It is replacing a broker, and does not have the broker's replicas yet.
    Joining,
    /// Replaced by a spare.
    Replaced,
}

/// Name, roles and status of a node that is to be created.
pub(super) struct NodeSpec {
    pub name: String,
    pub roles: Roles,
    pub status: NodeStatus,
}

/// The node at this index of a layout. Brokers come first, then dedicated controllers, observers
/// and spares.
pub(super) fn node_spec(layout: &Layout, index: u32) -> NodeSpec {
    let brokers = layout.brokers;
    let first_spare = brokers + layout.controllers + layout.observers;
    if index < brokers {
        let roles = if layout.controllers == 0 { Roles::Combined } else { Roles::Broker };
        NodeSpec { name: format!("n{}", index + 1), roles, status: NodeStatus::Member }
    } else if index < first_spare {
        let name = format!("c{}", index - brokers + 1);
        NodeSpec { name, roles: Roles::Controller, status: NodeStatus::Member }
    } else {
        // Spares are never voters: the voters are determined before the first start.
        let name = format!("s{}", index - first_spare + 1);
        NodeSpec { name, roles: Roles::Broker, status: NodeStatus::Spare }
    }
}

impl Local {
    /// The nodes that belong to the cluster. At the start these are all but the spares.
    pub(super) fn initial_members(&self) -> impl Iterator<Item = &str> {
        let members = self.nodes.iter().filter(|node| node.status == NodeStatus::Member);
        members.map(|node| node.member.name.as_str())
    }

    /// Removes a broker for good, and gives its rack to the spare that replaces it.
    pub(super) fn replace_with_spare(&mut self, lost: &str, spare: &str) -> io::Result<()> {
        let at = |name: &str, status: NodeStatus| {
            let found = self
                .nodes
                .iter()
                .position(|node| node.member.name == name && node.status == status);
            found.ok_or_else(|| io::Error::other(format!("{name} is not there")))
        };
        let (lost_at, spare_at) = (at(lost, NodeStatus::Member)?, at(spare, NodeStatus::Spare)?);
        for name in self.layout.racks.iter_mut().flatten().filter(|name| *name == lost) {
            *name = spare.to_string();
        }
        let node = &self.nodes[spare_at];
        fs::write(node.config(), self.properties(node))?;
        self.nodes[lost_at].status = NodeStatus::Replaced;
        self.nodes[spare_at].status = NodeStatus::Joining;
        self.excluded.exclude(lost);
        self.excluded.include(spare);
        Ok(())
    }

    /// The spare has the broker's replicas and belongs to the cluster from now on.
    pub(super) fn complete_replacement(&mut self, spare: &str) {
        if let Some(node) = self.node_mut(spare) {
            node.status = NodeStatus::Member;
        }
        let (members, bootstrap) = (self.members(), self.bootstrap());
        if let Some(admin) = &mut self.admin_client {
            admin.set_brokers(members, &Bootstrap::plaintext(&bootstrap));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Cluster;
    use crate::software::bundled::Bundled;
    use inject::{Nodes, UndoLog};
    use std::collections::BTreeMap;

    fn cluster(dir: &std::path::Path) -> Local {
        let racks = [["n1", "c1"].as_slice(), &["n2"]];
        let layout = Layout {
            brokers: 2,
            controllers: 1,
            observers: 0,
            dynamic_quorum: false,
            spares: 2,
            fast: true,
            properties: BTreeMap::new(),
            cluster_id: "A".to_string(),
            racks: racks.map(|rack| rack.iter().map(|name| name.to_string()).collect()).to_vec(),
            log_dirs: 1,
            disks: false,
            fuse: false,
            groups: false,
            proxies: None,
            clocks: false,
        };
        let undo = UndoLog::create(&dir.join("undo")).expect("a directory");
        let software = Box::new(Bundled::new(Vec::new(), 1).expect("no defects"));
        Local::prepare(layout, software, None, &dir.join("nodes"), undo).expect("files are written")
    }

    fn ids(members: &[plan::target::Member]) -> Vec<(&str, i32)> {
        members.iter().map(|member| (member.name.as_str(), member.id)).collect()
    }

    #[test]
    fn names_and_ids_do_not_change_when_a_broker_is_replaced() {
        let dir = tempfile::tempdir().expect("a directory");
        let mut cluster = cluster(dir.path());
        let all = [("n1", 1), ("n2", 2), ("s1", 4), ("s2", 5)];
        let all = all.map(|(name, id)| (name.to_string(), id)).into();
        let before = cluster.topology();
        assert_eq!(ids(&before.brokers), [("n1", 1), ("n2", 2)]);
        assert_eq!(ids(&before.spares), [("s1", 4), ("s2", 5)]);
        assert_eq!(cluster.initial_members().collect::<Vec<_>>(), ["n1", "n2", "c1"]);
        assert_eq!(
            (cluster.brokers(), cluster.stamping_brokers()),
            (BTreeMap::clone(&all), Vec::new())
        );
        let first = cluster.bootstrap();
        assert_eq!(first.split(',').count(), 2, "{first}");

        cluster.retire("n2", "s1").expect("both are there");
        let of_spare = std::fs::read_to_string(dir.path().join("nodes/s1/server.properties"));
        let of_spare = of_spare.expect("it is written");
        assert!(of_spare.contains("broker.rack=r2\n"), "in the rack of the lost one: {of_spare}");
        assert!(of_spare.contains("process.roles=broker\n"), "{of_spare}");
        let refused = cluster.start("n2").expect_err("it was replaced").to_string();
        assert_eq!(refused, "n2 was replaced and cannot be started again");
        assert!(cluster.retire("n2", "s2").is_err() && cluster.retire("n1", "s1").is_err());

        cluster.replaced("n2", "s1");
        let after = cluster.topology();
        assert_eq!(ids(&after.brokers), [("n1", 1), ("s1", 4)]);
        assert_eq!(ids(&after.spares), [("s2", 5)]);
        assert_eq!(cluster.brokers(), all);
        let bootstrap = cluster.bootstrap();
        assert_ne!(bootstrap, first);
        assert_eq!(bootstrap.split(',').count(), 2, "{bootstrap}");
    }
}
