//! Instances of the plan's program that are killed, shut down or stalled.
//!
//! Nothing has to be undone after a crash of highwater: the instances end with it.

use crate::mechanism::{Context, Mechanism, not_carried_out_here};
use crate::nodes::clients::InstanceState;
use crate::probe::{NOT_INJECTED, ProbeResult, nothing_to_undo};
use model::evidence;
use plan::Fault;
use plan::fault::client::{ClientFault, Interruption};
use plan::target::Peer;
use std::collections::BTreeMap;
use std::io;

/// By fault id and instance.
#[derive(Debug, Default)]
pub(crate) struct Interruptions(BTreeMap<(u32, String), Interruption>);

impl Mechanism for Interruptions {
    fn inject(
        &mut self,
        fault_id: u32,
        instance: &str,
        fault: Fault,
        _peers: &[Peer],
        context: &mut Context<'_>,
    ) -> io::Result<()> {
        let Fault::Client(ClientFault::Program(how)) = fault else {
            return Err(not_carried_out_here(fault));
        };
        context.nodes.require_clients()?.instances()?.interrupt(instance, how)?;
        self.0.insert((fault_id, instance.to_string()), how);
        Ok(())
    }

    fn probe_effect(&mut self, id: u32, instance: &str, context: &mut Context<'_>) -> ProbeResult {
        let how = self.0.get(&(id, instance.to_string())).ok_or(NOT_INJECTED)?;
        match (how, state(instance, context)?) {
            (Interruption::Stall, InstanceState::Stopped { processes }) => Ok(vec![evidence!(
                "instance_stopped",
                "all of its processes ({processes}) are stopped",
                processes = processes as u64,
            )]),
            (
                Interruption::Kill | Interruption::Terminate { .. },
                InstanceState::Exited { status },
            ) => Ok(vec![evidence!("instance_exited", "it has exited: {status}", status = status)]),
            (_, other) => Err(describe(&other)),
        }
    }

    fn heal(&mut self, fault_id: u32, instance: &str, context: &mut Context<'_>) -> io::Result<()> {
        if !self.0.contains_key(&(fault_id, instance.to_string())) {
            return Ok(());
        }
        context.nodes.require_clients()?.instances()?.release(instance)
    }

    fn probe_cleared(&mut self, id: u32, instance: &str, context: &mut Context<'_>) -> ProbeResult {
        if !self.0.contains_key(&(id, instance.to_string())) {
            return Ok(vec![nothing_to_undo()]);
        }
        match state(instance, context)? {
            InstanceState::Running { .. } => Ok(vec![evidence!("instance_runs", "it runs")]),
            other => Err(describe(&other)),
        }
    }
}

fn state(instance: &str, context: &mut Context<'_>) -> Result<InstanceState, String> {
    let clients = context.nodes.require_clients();
    let state = clients.and_then(|clients| clients.instances()?.state(instance));
    state.map_err(|error| error.to_string())
}

fn describe(state: &InstanceState) -> String {
    match state {
        InstanceState::Running { processes } => format!("it has {processes} running processes"),
        InstanceState::Stopped { .. } => "it is stopped".into(),
        InstanceState::Exited { status } => format!("it has exited: {status}"),
    }
}
