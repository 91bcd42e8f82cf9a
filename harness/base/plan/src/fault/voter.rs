//! Faults on the voters of the metadata quorum (KIP-853). No process is affected, so they do not
//! count as damage to a node; `nemesis/quorum` ensures that the remaining voters keep a majority.

use super::{FaultName, Value};

/// A change of voters needs a quorum leader, the end of the previous change, and a majority of the
/// new voters.
const CHANGE_MS: u64 = 60_000;

/// A change of the voters of a dynamic quorum (KIP-853).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum VoterFault {
    /// An observer becomes a voter. Healed by removing it from the voters.
    Add,
    /// A voter becomes an observer. Healed by adding it to the voters.
    Remove,
}

impl VoterFault {
    /// The fault without its parameters.
    pub fn name(self) -> FaultName {
        match self {
            VoterFault::Add => FaultName::AddVoter,
            VoterFault::Remove => FaultName::RemoveVoter,
        }
    }

    /// Always empty: these faults have no parameters.
    pub fn parameters(self) -> Vec<(&'static str, Value)> {
        Vec::new()
    }

    /// How long it may take until it is confirmed, beyond the limit that applies to every fault.
    pub fn extra_confirm_ms(self) -> u64 {
        CHANGE_MS
    }
}
