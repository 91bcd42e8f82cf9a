//! Faults on a node's wall clock. They may overlap with any other fault; several clock faults on
//! one node add up.

use super::{FaultName, Value};
use crate::units::{ClockOffset, Drift, Millis};

/// A drift is confirmed when the clock is off by this time, which is far more than a round trip.
const DETECTABLE_MS: u64 = 40;

/// How a node's wall clock is wrong. Its monotonic clock is not affected.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ClockFault {
    /// Healed by setting the clock back.
    Jump { by: ClockOffset },
    /// Healed by setting the correct time at once.
    Drift { rate: Drift },
    /// The clock is wrong for one period, correct for the next one, and so on. Healed by setting
    /// the correct time.
    Strobe { by: ClockOffset, period: Millis },
}

impl ClockFault {
    /// The fault without its parameters.
    pub fn name(self) -> FaultName {
        match self {
            ClockFault::Jump { .. } => FaultName::ClockJump,
            ClockFault::Drift { .. } => FaultName::ClockDrift,
            ClockFault::Strobe { .. } => FaultName::ClockStrobe,
        }
    }

    /// How long it may take until it is confirmed, beyond the limit that applies to every fault.
    pub fn extra_confirm_ms(self) -> u64 {
        match self {
            ClockFault::Jump { .. } => 0,
            // The time until the clock is off by `DETECTABLE_MS`.
            ClockFault::Drift { rate } => {
                DETECTABLE_MS * 1_000_000 / u64::from(rate.ppm.unsigned_abs().max(1))
            }
            // The probe must measure both the wrong and the correct time.
            ClockFault::Strobe { period, .. } => 4 * period.0,
        }
    }

    /// All parameters with their keys in a plan.
    pub fn parameters(self) -> Vec<(&'static str, Value)> {
        match self {
            ClockFault::Jump { by } => vec![("by", Value::Text(by.to_string()))],
            ClockFault::Drift { rate } => vec![("rate", Value::Text(rate.to_string()))],
            ClockFault::Strobe { by, period } => vec![
                ("by", Value::Text(by.to_string())),
                ("period", Value::Text(period.to_string())),
            ],
        }
    }
}
