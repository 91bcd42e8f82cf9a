//! Checks faults on clocks: their parameters, and whether the target node reports its time, so that
//! a probe can confirm the fault.

use super::Validator;
use crate::fault::FaultName;
use crate::fault::clock::ClockFault;
use crate::parse::raw::RawParameters;
use crate::plan::{Controllers, Plan};
use crate::units::{ClockOffset, Drift, Millis};
use model::fault::Role;

/// Smaller offsets cannot be distinguished from the round-trip time of a probe on a busy machine.
const OFFSET_MS_MIN: u64 = 100;
/// A drift below 0.1 % has no measurable effect before a fault usually ends.
const DRIFT_PPM_MIN: i32 = 1_000;
/// The slowest clock still moves forward.
const SLOWEST_PPM: i32 = -900_000;
const FASTEST_PPM: i32 = 9_000_000;
const STROBE_DEFAULT: Millis = Millis(500);
/// A probe must finish within half a period.
const STROBE_MS: std::ops::RangeInclusive<u64> = 100..=10_000;

impl Validator<'_> {
    pub(super) fn read_clock_fault(
        &mut self,
        path: &str,
        name: FaultName,
        raw: &mut RawParameters,
    ) -> Option<ClockFault> {
        match name {
            FaultName::ClockJump => {
                Some(ClockFault::Jump { by: self.read_clock_offset(path, raw)? })
            }
            FaultName::ClockDrift => Some(ClockFault::Drift { rate: self.read_drift(path, raw)? }),
            FaultName::ClockStrobe => {
                let period = raw.period.take().unwrap_or(STROBE_DEFAULT);
                if !STROBE_MS.contains(&period.0) {
                    let (least, most) = (Millis(*STROBE_MS.start()), Millis(*STROBE_MS.end()));
                    let message = format!("a period of {period} is out of range");
                    let help = format!("use {least} to {most}");
                    self.error(&format!("{path}.period"), message, help);
                }
                Some(ClockFault::Strobe { by: self.read_clock_offset(path, raw)?, period })
            }
            other => unreachable!("`{other}` is no fault on clocks"),
        }
    }

    fn read_clock_offset(&mut self, path: &str, raw: &mut RawParameters) -> Option<ClockOffset> {
        let Some(by) = raw.by.take() else {
            let help =
                "add by = \"5m\" for a clock that is ahead, or by = \"-5m\" for one that is behind";
            self.error(path, "`by` is missing", help);
            return None;
        };
        if by.ms.unsigned_abs() < OFFSET_MS_MIN {
            let message = format!("an offset of {by} is too small to be measured");
            let help = format!("use {} or more", Millis(OFFSET_MS_MIN));
            self.error(&format!("{path}.by"), message, help);
            return None;
        }
        Some(by)
    }

    fn read_drift(&mut self, path: &str, raw: &mut RawParameters) -> Option<Drift> {
        let Some(rate) = raw.rate.take() else {
            let help = "add rate = \"+5%\" for a fast clock, or rate = \"-5%\" for a slow one";
            self.error(path, "`rate` is missing", help);
            return None;
        };
        let fits = (SLOWEST_PPM..=FASTEST_PPM).contains(&rate.ppm);
        if !fits || rate.ppm.abs() < DRIFT_PPM_MIN {
            let least = Drift { ppm: DRIFT_PPM_MIN };
            let slow = Drift { ppm: SLOWEST_PPM };
            let fast = Drift { ppm: FASTEST_PPM };
            let help = format!("use {slow} to {fast}, and at least {least} in either direction");
            let message = format!("a drift of {rate} is out of range");
            self.error(&format!("{path}.rate"), message, help);
            return None;
        }
        Some(rate)
    }

    /// Rejects nodes that report no time: brokers report theirs, but of dedicated controllers only
    /// the active one does.
    pub(super) fn require_reported_time(&mut self, path: &str, on: &Role, plan: &Plan) {
        let has_dedicated_controllers = plan.target.controllers != Controllers::Combined;
        let is_silent = match on {
            Role::ControllerFollower => has_dedicated_controllers,
            Role::ControllerObserver => true,
            _ => false,
        };
        if !is_silent {
            return;
        }
        self.error(
            path,
            "a dedicated controller reports its time only while it is active, \
             so the fault could not be confirmed",
            "use on = \"controller\", or [target] controllers = \"combined\"",
        );
    }
}
