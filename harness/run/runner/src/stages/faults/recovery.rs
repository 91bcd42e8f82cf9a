//! Ends the load only when the cluster has shown that it works, or after `time.heal`.
//!
//! A write soon after the last fault is not enough: the cluster may have stopped working since.

use super::FaultStage;
use crate::variant::ActiveVariant;
use anyhow::Result;

#[derive(Clone, Default)]
pub struct FinalCheck {
    /// [`store::run_record::RunRecord::final_writes_from_ms`]
    pub began_ms: u64,
    /// Why the quorum was not seen to be complete.
    pub missing_voter: Option<String>,
}

impl FaultStage<'_, '_> {
    pub(super) fn show_recovery(&mut self) -> Result<()> {
        if self.is_interrupted() || self.is_round_over {
            return Ok(());
        }
        let began_ms = self.now_ms();
        let end_ms = began_ms + self.plan.time.heal.0;
        let heals_now = self.stepper.nemesis.has_unhealed_faults();
        self.stepper.heal_all();
        if heals_now {
            self.step_until(end_ms, |stage| stage.stepper.nemesis.is_idle())?;
        }
        self.step_until(end_ms, |stage| {
            let awaits = |variant: &ActiveVariant| {
                stage.awaits_writes(variant, began_ms, variant.record.planned.has_aborts)
            };
            stage.open_events() == 0
                && stage.cluster.missing_voter().is_none()
                && !stage.working().any(awaits)
        })?;
        if self.is_interrupted() {
            return Ok(());
        }
        self.final_check.began_ms = began_ms;
        if self.now_ms() >= end_ms {
            self.record_what_is_missing(began_ms);
        }
        Ok(())
    }

    fn awaits_writes(&self, variant: &ActiveVariant, began_ms: u64, needs_abort: bool) -> bool {
        let all = [self.stepper.nemesis.records(), self.events().cloned().collect()].concat();
        let since_ms = judge::last_fault_ms(&all, u64::MAX).max(began_ms);
        variant.counters().awaits_writes(since_ms, needs_abort)
    }

    fn record_what_is_missing(&mut self, began_ms: u64) {
        self.final_check.missing_voter = self.cluster.missing_voter();
        // A fault or an event that has not ended explains both.
        if !self.stepper.nemesis.is_idle() || self.open_events() > 0 {
            return;
        }
        if let Some(why) = &self.final_check.missing_voter {
            self.close_gate_if_caused(why);
        } else if self.working().any(|variant| self.awaits_writes(variant, began_ms, false)) {
            self.close_gate_if_caused("a partition took no write at the end of the run");
        }
    }
}
