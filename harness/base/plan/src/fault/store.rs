//! Faults on the object store of a tiered topic. They do not count as damage to a node.
//!
//! The store has one of them at a time, because each would hide the effect of another.

use super::{FaultName, Value};
use crate::units::Millis;
use model::fault::Role;

/// How the object store of a tiered topic fails.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum StoreFault {
    /// Every request fails.
    Unavailable,
    /// Every request takes longer.
    Slow { delay: Millis },
    /// The next upload of a partition writes its objects, and gets no response until it is healed.
    StallUpload,
    /// The object with the records of one segment is missing. Healed by restoring it.
    LoseObject,
}

impl StoreFault {
    /// The fault without its parameters.
    pub fn name(self) -> FaultName {
        match self {
            StoreFault::Unavailable => FaultName::StoreUnavailable,
            StoreFault::Slow { .. } => FaultName::StoreSlow,
            StoreFault::StallUpload => FaultName::StallUpload,
            StoreFault::LoseObject => FaultName::LoseObject,
        }
    }

    /// Its only possible target.
    pub(crate) fn role(self) -> Role {
        match self {
            StoreFault::Unavailable | StoreFault::Slow { .. } => Role::Topic,
            StoreFault::StallUpload | StoreFault::LoseObject => Role::Partition,
        }
    }

    /// How long it may take until it is confirmed, beyond the limit that applies to every fault.
    /// Only a broker's request shows the effect, and the next one may need a full segment.
    pub fn extra_confirm_ms(self) -> u64 {
        55_000
    }

    /// All parameters with their keys in a plan.
    pub fn parameters(self) -> Vec<(&'static str, Value)> {
        match self {
            StoreFault::Slow { delay } => vec![("delay", delay.into())],
            _ => Vec::new(),
        }
    }
}
