//! Fake nodes for the test of one mechanism. They provide only what that mechanism needs.

use super::{Context, Mechanism};
use crate::machine::object_store::ObjectStore;
use crate::nodes::Nodes;
use crate::nodes::clients::Clients;
use crate::nodes::clocks::NodeClocks;
use crate::nodes::quorum_admin::QuorumAdmin;
use crate::nodes::topic_admin::TopicAdmin;
use crate::probe::ProbeResult;
use plan::Fault;
use std::io;
use std::net::SocketAddr;
use std::path::PathBuf;

#[derive(Default)]
pub struct FakeNodes<'a> {
    pub pid: Option<u32>,
    pub clients: Option<&'a mut dyn Clients>,
    pub clocks: Option<&'a mut dyn NodeClocks>,
    pub topic: Option<&'a mut dyn TopicAdmin>,
    pub quorum: Option<&'a mut dyn QuorumAdmin>,
    pub object_store: Option<&'a ObjectStore>,
    pub listener: Option<SocketAddr>,
}

impl Nodes for FakeNodes<'_> {
    fn pid(&self, _: &str) -> Option<u32> {
        self.pid
    }

    fn start(&mut self, _: &str) -> io::Result<u32> {
        Err(io::Error::other("a fake node has no process"))
    }

    fn data_dir(&self, _: &str) -> PathBuf {
        PathBuf::new()
    }

    fn format(&mut self, _: &str) -> io::Result<()> {
        Ok(())
    }

    fn clients(&mut self) -> Option<&mut dyn Clients> {
        match &mut self.clients {
            Some(clients) => Some(&mut **clients),
            None => None,
        }
    }

    fn clocks(&mut self) -> Option<&mut dyn NodeClocks> {
        match &mut self.clocks {
            Some(clocks) => Some(&mut **clocks),
            None => None,
        }
    }

    fn topic(&mut self) -> Option<&mut dyn TopicAdmin> {
        match &mut self.topic {
            Some(topic) => Some(&mut **topic),
            None => None,
        }
    }

    fn quorum(&mut self) -> Option<&mut dyn QuorumAdmin> {
        match &mut self.quorum {
            Some(quorum) => Some(&mut **quorum),
            None => None,
        }
    }

    fn object_store(&self) -> Option<&ObjectStore> {
        self.object_store
    }

    fn listener(&self, _: &str) -> Option<SocketAddr> {
        self.listener
    }
}

/// Calls a mechanism with fake nodes.
#[derive(Default)]
pub struct MechanismTester<M>(M);

impl<M: Mechanism> MechanismTester<M> {
    pub fn inject<'a>(
        &mut self,
        fault_id: u32,
        target: &str,
        fault: Fault,
        nodes: impl Into<FakeNodes<'a>>,
    ) -> io::Result<()> {
        let mut nodes: FakeNodes<'a> = nodes.into();
        let context = &mut Context { nodes: &mut nodes, kept_down_by: None };
        self.0.inject(fault_id, target, fault, &[], context)
    }

    pub fn probe_effect<'a>(
        &mut self,
        fault_id: u32,
        target: &str,
        nodes: impl Into<FakeNodes<'a>>,
    ) -> ProbeResult {
        let mut nodes: FakeNodes<'a> = nodes.into();
        let context = &mut Context { nodes: &mut nodes, kept_down_by: None };
        self.0.probe_effect(fault_id, target, context)
    }

    pub fn heal<'a>(
        &mut self,
        fault_id: u32,
        target: &str,
        nodes: impl Into<FakeNodes<'a>>,
    ) -> io::Result<()> {
        let mut nodes: FakeNodes<'a> = nodes.into();
        let context = &mut Context { nodes: &mut nodes, kept_down_by: None };
        self.0.heal(fault_id, target, context)
    }

    pub fn probe_cleared<'a>(
        &mut self,
        fault_id: u32,
        target: &str,
        nodes: impl Into<FakeNodes<'a>>,
    ) -> ProbeResult {
        let mut nodes: FakeNodes<'a> = nodes.into();
        let context = &mut Context { nodes: &mut nodes, kept_down_by: None };
        self.0.probe_cleared(fault_id, target, context)
    }
}

impl<M> std::ops::Deref for MechanismTester<M> {
    type Target = M;

    fn deref(&self) -> &M {
        &self.0
    }
}
