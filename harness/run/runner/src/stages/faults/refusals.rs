//! Names the errors and quotas that keep the load from working, and ends a run whose workload the
//! cluster refuses.

use super::FaultStage;
use crate::request::Mode;
use crate::variant::ActiveVariant;
use admin::Admin;
use anyhow::{Result, bail};
use model::settings::Acks;
use plan::TargetKind;
use running_time::wall_ms;
use std::sync::atomic::Ordering;
use std::time::Duration;

impl FaultStage<'_, '_> {
    /// Fails if the cluster refuses the workload, so that waiting cannot help. Call it only before
    /// the first fault, because a fault may cause any error.
    pub(super) fn end_if_refused(&self, variant: &ActiveVariant) -> Result<()> {
        let (target, obstacles) = (&self.plan.target, &variant.recorder.obstacles);
        if target.kind == TargetKind::External
            && let Some(why) =
                obstacles.refusal(&target.prefix, self.plan.workload.name.has_group())
        {
            bail!("no fault was injected: {why}");
        }
        // A quota fails a rehearsal: the backlog of sends would grow for as long as the run lasts.
        if self.control.mode == Mode::Rehearsal
            && let Some(why) = obstacles.quotas().pop()
        {
            bail!(why);
        }
        Ok(())
    }

    /// Warns of the errors of a baseline with sends that were not acknowledged.
    pub(super) fn warn_of_baseline_errors(&mut self) {
        for (at, variant) in self.variants.iter().enumerate() {
            let errors = self.baseline_errors(variant);
            if !errors.is_empty() {
                let text = format!("sends failed before any fault: {}", errors.join("; "));
                self.control.progress.event(&text);
                self.per_variant[at].warnings.push(text);
            }
        }
    }

    fn baseline_errors(&self, variant: &ActiveVariant) -> Vec<String> {
        let counters = variant.counters();
        let [sent, ok, fail, info] = [&counters.sent, &counters.ok, &counters.fail, &counters.info]
            .map(|count| count.load(Ordering::Relaxed));
        // The workloads with transactions abort some of their sends.
        let has_failures = fail + info > 0 && !self.plan.workload.name.needs_transactions();
        let has_worked = ok > 0 && !has_failures;
        if has_worked || self.plan.time.baseline.0 == 0 || self.control.interrupt.is_set() {
            return Vec::new();
        }
        let mut errors = variant.recorder.obstacles.errors();
        if ok == 0 && sent > 0 {
            // librdkafka does not report the errors that it retries, such as NOT_ENOUGH_REPLICAS.
            // An append by the admin client shows them.
            let mut admin = Admin::new(&variant.bootstrap, Duration::from_secs(5));
            let topic = variant.topic();
            let appended = admin
                .first_leader(topic)
                .and_then(|leader| admin.append(leader, topic, Acks::All, wall_ms()));
            errors.extend(appended.err().map(|error| error.to_string()));
        }
        errors
    }

    /// Ends a rehearsal whose load has already shown that the plan cannot run.
    pub(super) fn end_failed_rehearsal(&self) -> Result<()> {
        for (variant, faults) in self.variants.iter().zip(&self.per_variant) {
            self.end_if_refused(variant)?;
            if let Some(why) = &self.interrupted {
                let lines = [std::slice::from_ref(why), &variant.record.warnings, &faults.warnings];
                bail!(lines.concat().join("\n"));
            }
        }
        Ok(())
    }
}
