//! Ends the load only when the cluster has shown that it works, or after `time.heal`.
//!
//! A write soon after the last fault is not enough: the cluster may have stopped working since.

use super::{FaultStage, NEVER_MS};
use crate::variant::ActiveVariant;
use anyhow::Result;

/// The result of the wait at the end of the load.
#[derive(Clone, Default)]
pub struct FinalCheck {
    /// When the wait began; 0 if the run ended early.
    pub began_ms: u64,
    /// Why the quorum was not seen to be complete.
    pub missing_voter: Option<String>,
}

impl FaultStage<'_, '_> {
    /// Heals all faults, and continues the load until every observed event is over, the quorum is
    /// complete, and every partition has acknowledged a new write.
    pub(super) fn wait_for_final_writes(&mut self) -> Result<()> {
        if self.is_interrupted() || self.is_round_over {
            return Ok(());
        }
        let began_ms = self.now_ms();
        let end_ms = began_ms + self.plan.time.heal.0;
        let had_unhealed_faults = self.stepper.nemesis.has_unhealed_faults();
        self.stepper.heal_all();
        if had_unhealed_faults {
            self.step_until(end_ms, |stage| stage.stepper.nemesis.is_idle())?;
        }
        self.step_until(end_ms, |stage| {
            let awaits = |variant: &ActiveVariant| {
                stage.awaits_writes(variant, began_ms, variant.record.planned.has_aborts)
            };
            stage.open_events() == 0
                && stage.cluster.missing_voter().is_none()
                && !stage.working_variants().any(awaits)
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

    /// Whether a partition still lacks a write after `began_ms` and after the last fault or event.
    /// With `needs_abort`, the load must also have aborted a transaction.
    fn awaits_writes(&self, variant: &ActiveVariant, began_ms: u64, needs_abort: bool) -> bool {
        let all = [self.stepper.nemesis.records(), self.events().cloned().collect()].concat();
        let load_end_ms = NEVER_MS;
        let since_ms = judge::last_fault_ms(&all, load_end_ms).max(began_ms);
        variant.counters().awaits_writes(since_ms, needs_abort)
    }

    fn record_what_is_missing(&mut self, began_ms: u64) {
        self.final_check.missing_voter = self.cluster.missing_voter();
        // A fault or an event that has not ended explains a missing voter and missing writes.
        if !self.stepper.nemesis.is_idle() || self.open_events() > 0 {
            return;
        }
        let needs_abort = false;
        let awaits = |variant: &ActiveVariant| self.awaits_writes(variant, began_ms, needs_abort);
        if let Some(why) = &self.final_check.missing_voter {
            self.close_gate_if_caused(why);
        } else if self.working_variants().any(awaits) {
            self.close_gate_if_caused("a partition took no write at the end of the run");
        }
    }
}
