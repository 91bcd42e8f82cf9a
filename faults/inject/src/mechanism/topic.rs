//! Faults on the topic: elections, settings, reassignments, deleted records, more partitions, a
//! recreated topic.
//!
//! Evidence is what the cluster reports afterwards: metadata, settings, reassignments, log start
//! offsets. A probe that does not see the change requests it again, because the first request may
//! have been lost. The state before the fault is read first: healing restores it where that is
//! possible. A fault that would change nothing fails. Not guaranteed: that a request without a
//! response has no effect later. Nothing has to be undone after a crash of highwater: the cluster
//! ends with the run.

use super::{Context, Mechanism, not_carried_out_here};
use crate::nodes::topic_admin::{TopicAdmin, TopicId};
use crate::probe::{NOT_INJECTED, ProbeResult, nothing_to_undo};
use elections::{PreferredElection, UncleanElection};
use leadership::LeadershipTransfer;
use model::evidence::EvidenceItem;
use more_partitions::MorePartitions;
use plan::Fault;
use plan::fault::topic::TopicFault;
use plan::target::Peer;
use reassignment::{CancelledReassignment, Reassignment};
use record_deletion::RecordDeletion;
use recreation::Recreation;
use settings::SettingChange;
use std::collections::BTreeMap;
use std::fmt::Debug;
use std::io;

mod elections;
mod leadership;
mod more_partitions;
mod reassignment;
mod record_deletion;
mod recreation;
mod settings;

/// One change of the topic or of a partition, with the state before it.
trait Change: Debug {
    /// After an error the change may have been made all the same, unless [`Change::is_atomic`].
    fn request(&mut self, admin: &mut dyn TopicAdmin) -> io::Result<()>;

    /// An error of the request means that nothing was changed.
    fn is_atomic(&self) -> bool {
        false
    }

    /// An error if the change is not visible. It was requested again then, if the first request may
    /// have been lost.
    fn probe_effect(&mut self, admin: &mut dyn TopicAdmin) -> io::Result<Vec<EvidenceItem>>;

    /// Requests the former state, if it can be restored.
    fn heal(&mut self, _admin: &mut dyn TopicAdmin) -> io::Result<()> {
        Ok(())
    }

    fn probe_cleared(&mut self, admin: &mut dyn TopicAdmin) -> io::Result<Vec<EvidenceItem>>;

    fn permanent_change(&self) -> Option<PermanentChange> {
        None
    }
}

/// A change of the topic that healing does not restore. It may have been made as soon as it was
/// requested.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum PermanentChange {
    /// The partition's records from its log start offset `from` to below `before` are deleted.
    RecordsDeleted { partition: u32, from: i64, before: i64 },
    /// The topic has this many partitions.
    PartitionsAdded { partitions: u32 },
    /// The topic was deleted. `new_id`: the topic that replaces it, once every live broker knows
    /// it.
    Recreated { new_id: Option<TopicId> },
}

#[derive(Debug, Default)]
pub(crate) struct TopicChanges {
    changes: BTreeMap<(u32, String), Box<dyn Change>>,
}

impl Mechanism for TopicChanges {
    /// `target`: the topic's name, or a partition as `topic-partition`.
    fn inject(
        &mut self,
        fault_id: u32,
        target: &str,
        fault: Fault,
        _peers: &[Peer],
        context: &mut Context<'_>,
    ) -> io::Result<()> {
        let Fault::Topic(fault) = fault else { return Err(not_carried_out_here(fault)) };
        let admin = context.nodes.require_topic()?;
        let mut change = change_for(fault, target, admin)?;
        let requested = change.request(admin);
        // A leader deletes records before it knows whether it is still the leader: its error does
        // not prove that they are there.
        if requested.is_ok() || !change.is_atomic() {
            self.changes.insert((fault_id, target.to_string()), change);
        }
        requested
    }

    fn probe_effect(
        &mut self,
        fault_id: u32,
        target: &str,
        context: &mut Context<'_>,
    ) -> ProbeResult {
        let admin = context.nodes.require_topic().map_err(|error| error.to_string())?;
        let change = self.changes.get_mut(&(fault_id, target.to_string())).ok_or(NOT_INJECTED)?;
        change.probe_effect(admin).map_err(|error| error.to_string())
    }

    fn heal(&mut self, fault_id: u32, target: &str, context: &mut Context<'_>) -> io::Result<()> {
        let admin = context.nodes.require_topic()?;
        let change = self.changes.get_mut(&(fault_id, target.to_string()));
        change.map_or(Ok(()), |change| change.heal(admin))
    }

    fn probe_cleared(
        &mut self,
        fault_id: u32,
        target: &str,
        context: &mut Context<'_>,
    ) -> ProbeResult {
        let admin = context.nodes.require_topic().map_err(|error| error.to_string())?;
        match self.changes.get_mut(&(fault_id, target.to_string())) {
            None => Ok(vec![nothing_to_undo()]),
            Some(change) => change.probe_cleared(admin).map_err(|error| error.to_string()),
        }
    }
}

impl TopicChanges {
    pub fn permanent_change(&self, fault_id: u32, target: &str) -> Option<PermanentChange> {
        self.changes.get(&(fault_id, target.to_string()))?.permanent_change()
    }
}

fn change_for(
    fault: TopicFault,
    target: &str,
    admin: &mut dyn TopicAdmin,
) -> io::Result<Box<dyn Change>> {
    Ok(match fault {
        TopicFault::ElectPreferred => {
            Box::new(PreferredElection::prepare(partition_of(target, admin)?, admin)?)
        }
        TopicFault::ElectUnclean => {
            Box::new(UncleanElection::prepare(partition_of(target, admin)?, admin)?)
        }
        TopicFault::ChangeConfig { key, value } => {
            Box::new(SettingChange::prepare(key.to_string(), value.to_string(), admin)?)
        }
        TopicFault::Reassign { to, cancel } => {
            let reassignment = Reassignment::prepare(partition_of(target, admin)?, to, admin)?;
            match cancel {
                true => Box::new(CancelledReassignment::new(reassignment)),
                false => Box::new(reassignment),
            }
        }
        TopicFault::TransferLeadership => {
            Box::new(LeadershipTransfer::prepare(partition_of(target, admin)?, admin)?)
        }
        TopicFault::DeleteRecords { which } => {
            Box::new(RecordDeletion::prepare(partition_of(target, admin)?, which, admin)?)
        }
        TopicFault::AddPartitions { count } => Box::new(MorePartitions::by(count, admin)?),
        TopicFault::Recreate => Box::new(Recreation::prepare(admin)?),
    })
}

/// The partition number of `topic-partition`.
fn partition_of(log: &str, admin: &dyn TopicAdmin) -> io::Result<u32> {
    let number = log.strip_prefix(admin.name()).and_then(|rest| rest.strip_prefix('-'));
    let number = number.and_then(|number| number.parse().ok());
    number.ok_or_else(|| {
        io::Error::other(format!("{log} is not a partition of topic {}", admin.name()))
    })
}

/// The error of a probe that saw `seen` instead of the change, and requested it again.
fn not_changed(seen: String, requested: io::Result<()>) -> io::Result<Vec<EvidenceItem>> {
    Err(io::Error::other(match requested {
        Ok(()) => seen,
        Err(error) => format!("{seen}; {error}"),
    }))
}

/// For texts: the value when the fault was injected, after the current one.
fn former_text<T: PartialEq + ToString>(now: &T, former: &T) -> String {
    match now == former {
        true => " as before".to_string(),
        false => format!(" (before: {})", former.to_string()),
    }
}

#[cfg(test)]
pub(super) mod tests;
