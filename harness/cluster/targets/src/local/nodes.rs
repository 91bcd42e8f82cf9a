//! The interface through which faults are injected into the cluster.

use super::{Local, Node};
use crate::admin_client::AdminClient;
use inject::{
    Clients, ClusterAdmin, ControlGroup, Disk, Fuse, NetworkNamespaces, NodeClocks, Nodes,
    ObjectStore, Process, Proxies, QuorumAdmin, TopicAdmin,
};
use std::fs;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::process::Child;

impl Local {
    /// The admin client, after an update of the nodes' process states.
    fn updated_admin_client(&mut self) -> Option<&mut AdminClient> {
        let state = |node: &Node| {
            let process = Process::find(node.child.as_ref()?.id())?;
            Some((node.member.name.clone(), process.state()))
        };
        let states = self.nodes.iter().filter_map(state).collect();
        let admin = self.admin_client.as_mut()?;
        admin.set_process_states(&states);
        Some(admin)
    }
}

impl Nodes for Local {
    fn pid(&self, node: &str) -> Option<u32> {
        self.node(node)?.child.as_ref().map(Child::id)
    }

    fn start(&mut self, node: &str) -> std::io::Result<u32> {
        Local::start(self, node).map_err(|error| std::io::Error::other(format!("{error:#}")))
    }

    fn data_dir(&self, node: &str) -> PathBuf {
        let Some(node) = self.node(node) else { return PathBuf::new() };
        match &node.fuse {
            Some(fuse) => fuse.backing().to_path_buf(),
            None => node.data(),
        }
    }

    fn upgrade(&mut self, node: &str) -> std::io::Result<String> {
        let software = self.upgrade.as_ref();
        let to = software.ok_or_else(|| std::io::Error::other("the plan has no `upgrade_to`"))?;
        let version = to.name();
        self.node_mut(node)
            .ok_or_else(|| std::io::Error::other("there is no such node"))?
            .is_upgraded = true;
        // The versions may differ in the listeners that they advertise.
        self.node(node).map_or(Ok(()), |node| fs::write(node.config(), self.properties(node)))?;
        Ok(version)
    }

    fn disk(&mut self, node: &str) -> Option<&mut Disk> {
        self.node_mut(node)?.disk.as_mut()
    }

    fn fuse(&mut self, node: &str) -> Option<&mut Fuse> {
        self.node_mut(node)?.fuse.as_mut()
    }

    fn group(&mut self, node: &str) -> Option<&ControlGroup> {
        self.node(node)?.group.as_ref()
    }

    fn network(&self) -> Option<&NetworkNamespaces> {
        self.namespaces.as_ref()
    }

    fn proxies(&self) -> Option<&Proxies> {
        self.proxies.as_ref()
    }

    fn clocks(&mut self) -> Option<&mut dyn NodeClocks> {
        self.clocks.as_mut().map(|clocks| clocks as &mut dyn NodeClocks)
    }

    fn object_store(&self) -> Option<&ObjectStore> {
        self.object_store.as_ref()
    }

    fn cluster(&mut self) -> Option<&mut dyn ClusterAdmin> {
        self.updated_admin_client().map(|admin| admin as &mut dyn ClusterAdmin)
    }

    fn retire(&mut self, lost: &str, spare: &str) -> std::io::Result<()> {
        self.replace_with_spare(lost, spare)
    }

    fn replaced(&mut self, _lost: &str, spare: &str) {
        self.complete_replacement(spare);
    }

    fn topic(&mut self) -> Option<&mut dyn TopicAdmin> {
        self.updated_admin_client().map(|admin| admin as &mut dyn TopicAdmin)
    }

    fn quorum(&mut self) -> Option<&mut dyn QuorumAdmin> {
        self.quorum_admin.as_mut().map(|admin| admin as &mut dyn QuorumAdmin)
    }

    fn clients(&mut self) -> Option<&mut dyn Clients> {
        self.clients.as_deref_mut().map(|clients| clients as &mut dyn Clients)
    }

    fn listener(&self, node: &str) -> Option<SocketAddr> {
        let node = self.node(node).filter(|node| node.roles.has_broker())?;
        self.listeners(node).first().map(|listener| listener.advertised)
    }

    fn format(&mut self, node: &str) -> std::io::Result<()> {
        let data = self.data_dir(node);
        let Some(node) = self.node(node) else { return Ok(()) };
        for directory in node.log_dirs(&data, self.layout.log_dirs) {
            fs::create_dir_all(&directory)?;
            self.software.format_directory(&directory, node.member.id, &self.layout.cluster_id)?;
        }
        // Without a sync, a power loss empties `meta.properties`, and the node never starts again.
        node.disk.as_ref().map_or(Ok(()), Disk::sync)
    }
}
