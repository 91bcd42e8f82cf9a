//! Tells the nemesis whether a fault may begin, and the gate what the faults have done.

use super::FaultStage;
use anyhow::Result;
use suite::Recovery;

impl FaultStage<'_, '_> {
    /// Passes the news from the cluster to the gate and to the nemesis, and records the changes.
    pub(super) fn update_gate(&mut self) -> Result<()> {
        self.record_events()?;
        if let Some(placements) = self.cluster.take_placements() {
            self.stepper.nemesis.protect(placements);
        }
        self.cluster.take_failed().iter().for_each(|broker| self.end_after_broker_failure(broker));
        self.close_gate_after_harm();
        self.update_nemesis();
        self.record_faults()
    }

    /// Tells the nemesis everything that can delay the next fault.
    pub(super) fn update_nemesis(&mut self) {
        self.stepper.nemesis.set_obstacle(self.obstacle());
        self.notify_refuted();
        self.wait_for_workload();
        let have_recovered = self.cluster.unrecovered_others().is_none();
        self.stepper.notify(plan::Event::Others { have_recovered });
    }

    /// Delays the next fault until the workload has recovered from the last one, and ends the
    /// faults if it does not. Only a plan with a program waits, and that is never paired.
    fn wait_for_workload(&mut self) {
        let Some(healed_ms) = self.healed_ms else { return };
        let recovery = self.variants[0].workload.recovery(healed_ms);
        if recovery == Recovery::Failed
            && self.stepper.nemesis.is_idle()
            && !self.stepper.nemesis.is_finished()
        {
            self.control.progress.event("no further fault is injected: the program is stuck");
            self.stepper.heal_all();
        }
        self.stepper.nemesis.wait_for_workload(recovery != Recovery::Complete);
    }

    /// Why no fault may begin now.
    fn obstacle(&self) -> Option<String> {
        let gate = self.gate?;
        let ended = self.interrupted.clone().or_else(|| self.cluster.must_end());
        ended.or_else(|| gate.refusal()).or_else(|| self.cluster.unresponsive_node())
    }

    pub(super) fn close_gate_after_harm(&self) {
        if let Some(why) = self.cluster.harm_to_others() {
            self.close_gate_if_caused(&why);
        }
    }

    /// Ends the run because a broker of an external cluster has stopped responding. The cause is
    /// unknown, so the failure breaks no promise.
    fn end_after_broker_failure(&mut self, broker: &str) {
        let because = format!(
            "{broker} stopped responding before {} ms, although no fault had stopped it; \
             see its log",
            self.now_ms()
        );
        self.close_gate_if_caused(&because);
        self.record_failed_node(broker, because);
        if self.interrupted.is_none() {
            self.end_early(format!("{broker} stopped responding"));
        }
    }

    /// Puts the cluster into quarantine if a fault on a node may have caused this failure.
    pub(super) fn close_gate_if_caused(&self, what: &str) {
        if let Some(gate) = self.gate {
            gate.after_failure(what, &self.stepper.nemesis.records(), &self.cluster.names());
        }
    }
}
