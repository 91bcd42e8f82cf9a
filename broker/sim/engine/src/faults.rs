//! The faults of a simulation. A [`FaultSource`] decides when and where; the [`injector`] applies
//! them. The sources are a scenario's [`schedule`], within its [`budget`], and a plan's
//! [`nemesis`].

pub mod budget;
mod injector;
pub mod nemesis;
pub mod schedule;

use crate::simulation::Simulation;
use crate::workload::Workload;
use model::fault::FaultRecord;

/// Guarantee: after [`FaultSource::heal`] no new fault is injected, and every fault is undone, at
/// once or by the next calls of [`FaultSource::inject_due`].
pub trait FaultSource {
    /// When [`FaultSource::inject_due`] must be called next.
    fn next_ns(&self) -> Option<u64>;
    /// Injects and undoes the faults that are due.
    fn inject_due(&mut self, sim: &mut Simulation, workload: &mut Workload);
    /// Undoes all faults. Nodes in `left_out` are kept down until the next call without them.
    fn heal(&mut self, sim: &mut Simulation, workload: &mut Workload, left_out: &[u16]);
    /// Every planned fault was injected and undone.
    fn is_over(&self) -> bool;
    /// No fault is in effect.
    fn is_idle(&self) -> bool;
    /// What the healed cluster has not repaired yet after a fault.
    fn missing(&self) -> Option<String> {
        None
    }
    /// The state of every fault, for the judge.
    fn records(&self) -> Vec<FaultRecord>;
    /// Whether these nodes may be killed and kept down while the others are healed.
    fn may_leave_out(&mut self, _: &Simulation, _: &[u16]) -> bool {
        true
    }
    /// Whether the schedule damaged more than the broker's design survives, as it was allowed to.
    fn exceeded_budget(&self) -> bool {
        false
    }
}

/// Injects nothing: used while the cluster starts.
pub struct NoFaults;

impl FaultSource for NoFaults {
    fn next_ns(&self) -> Option<u64> {
        None
    }

    fn inject_due(&mut self, _: &mut Simulation, _: &mut Workload) {}

    fn heal(&mut self, _: &mut Simulation, _: &mut Workload, _: &[u16]) {}

    fn is_over(&self) -> bool {
        true
    }

    fn is_idle(&self) -> bool {
        true
    }

    fn records(&self) -> Vec<FaultRecord> {
        Vec::new()
    }
}
