//! The baseline: load without faults, to which later measurements are compared.

use super::steady_load::SteadyLoad;
use super::{FaultStage, NEVER_MS};
use crate::lockstep::Milestone;
use analysis::live::Counters;
use anyhow::Result;
use model::history::Phase;
use std::sync::atomic::Ordering;

/// The load is warm when every send has been acknowledged in time for so long.
const WARM_MS: u64 = 2_000;
/// If the plan's rate is an upper limit (`up to …`), it is halved after each fifth of
/// `time.warm_up` that passes without a valid baseline.
const HALVINGS_MAX: u64 = 4;

/// The load in words: `500/s of 64 to 1024 bytes, 3 topics, lz4`.
fn describe(workload: &plan::Workload) -> String {
    let (least, most) = (workload.record_bytes.least.0, workload.record_bytes.most.0);
    let from = if least < most { format!("{least} to ") } else { String::new() };
    let mut parts = vec![format!("{} of {from}{most} bytes", workload.rate)];
    let bursts =
        workload.bursts.map(|plan::Bursts { burst, idle }| format!("{burst} on, {idle} idle"));
    parts.extend(bursts);
    parts.extend((workload.topics > 1).then(|| format!("{} topics", workload.topics)));
    parts.extend(workload.compression().map(str::to_string));
    parts.join(", ")
}

impl FaultStage<'_, '_> {
    /// Runs load that is not measured, until the plan's mirror copies.
    pub(super) fn wait_for_mirror(&mut self) -> Result<()> {
        self.party.reach(Milestone::Running);
        if self.party.have_all_reached(Milestone::Running) {
            return Ok(());
        }
        self.record_phase(Phase::Baseline);
        while !self.is_interrupted() && !self.party.have_all_reached(Milestone::Running) {
            self.step_unless_refused(NEVER_MS)?;
        }
        self.variants.iter().for_each(|variant| variant.load.restart_schedule());
        Ok(())
    }

    /// Runs load for the plan's `time.baseline`, and until one of its sends is acknowledged. If a
    /// send is late, the load is warmed up and the baseline restarts, for at most `time.warm_up` in
    /// total. After that, the last baseline shows how slow the cluster is.
    pub(super) fn run_baseline(&mut self) -> Result<()> {
        let (workload, time) = (&self.plan.workload, &self.plan.time);
        let what = match &self.plan.program {
            Some(program) => format!("{} to the program", program.rate),
            None => describe(workload),
        };
        let (deadline_ms, baseline_ms) = (time.deadline.0, time.baseline.0);
        let warm_up_ends_ms = self.now_ms() + time.warm_up.0;
        let has_driver = self.variants.iter().any(|variant| variant.driver.is_some());
        if self.variants[0].workload.starts_slowly() || (has_driver && workload.consumers > 0) {
            self.wait_for_first_delivery(warm_up_ends_ms)?;
        }
        loop {
            self.record_phase(Phase::Baseline);
            let began_ms = self.now_ms();
            self.control.progress.phase("baseline", &what);
            if baseline_ms == 0 {
                return Ok(());
            }
            let steady = SteadyLoad::since(began_ms, deadline_ms);
            let end_ms = began_ms + baseline_ms;
            while !self.is_interrupted() && self.now_ms() < end_ms {
                self.step_unless_refused(end_ms)?;
                let now_ms = self.now_ms();
                if !self.all_loads(|load| steady.lasts(now_ms, load)) && now_ms < warm_up_ends_ms {
                    break;
                }
            }
            let is_warm = |stage: &Self| {
                stage.all_loads(|load| steady.lasts(stage.now_ms(), load))
                    && stage.all_loads(Counters::acknowledged_everywhere)
            };
            // A slow machine may respond to the first send only after the end of a short baseline.
            while !self.is_interrupted()
                && self.now_ms() < warm_up_ends_ms
                && is_warm(self)
                && !self.all_loads(|load| load.acknowledged_since(began_ms))
            {
                self.step_unless_refused(warm_up_ends_ms)?;
            }
            let is_valid =
                is_warm(self) && self.all_loads(|load| load.acknowledged_since(began_ms));
            if is_valid || self.now_ms() >= warm_up_ends_ms || self.is_interrupted() {
                return Ok(());
            }
            self.halve_rate_if_due(warm_up_ends_ms);
            self.warm_up(&what, warm_up_ends_ms)?;
            self.variants.iter().for_each(|variant| variant.load.restart_schedule());
        }
    }

    fn halve_rate_if_due(&mut self, warm_up_ends_ms: u64) {
        let step_ms = self.plan.time.warm_up.0 / (HALVINGS_MAX + 1);
        let due_ms = warm_up_ends_ms - (HALVINGS_MAX - self.halvings) * step_ms;
        let Some(rate) = self.halved_rate(self.halvings + 1) else { return };
        if self.halvings < HALVINGS_MAX && self.now_ms() >= due_ms {
            self.halvings += 1;
            self.variants.iter().for_each(|variant| variant.load.halve_rate());
            self.control.progress.event(&format!("sends are late: lowering the rate to {rate}/s"));
        }
    }

    /// The plan's rate after so many halvings. `None`: it must not be lowered, or not so far.
    fn halved_rate(&self, halvings: u64) -> Option<u64> {
        let may_lower = self.plan.workload.rate.is_upper_limit && self.variants.len() == 1;
        if !may_lower {
            return None;
        }
        let rate = self.plan.workload.rate.per_second? >> halvings;
        (rate > 0).then_some(rate)
    }

    pub(super) fn lowered_rate_warning(&self) -> Option<String> {
        if self.halvings == 0 {
            return None;
        }
        let rate = self.halved_rate(self.halvings)?;
        Some(format!(
            "the rate was lowered to {rate}/s ({} in the plan), because sends were late before any \
             fault; a rate that you give with --set workload.rate=… is kept",
            self.plan.workload.rate
        ))
    }

    /// Whether this holds for the load of every variant.
    fn all_loads(&self, holds: impl Fn(&Counters) -> bool) -> bool {
        self.working_variants().all(|variant| holds(variant.counters()))
    }

    fn step_unless_refused(&mut self, end_ms: u64) -> Result<()> {
        self.variants.iter().try_for_each(|variant| self.end_if_refused(variant))?;
        self.step(end_ms)
    }

    /// Why no fault may follow this baseline: the run could not hold, and the cluster may be in
    /// trouble already.
    pub(super) fn baseline_failure(&self) -> Option<String> {
        let time = &self.plan.time;
        let is_healthy = self.all_loads(|counters| {
            let oldest_ms = counters.oldest_open_ns.load(Ordering::Relaxed) / 1_000_000;
            counters.is_baseline_healthy.load(Ordering::Relaxed)
                && self.now_ms().saturating_sub(oldest_ms) <= time.deadline.0
        });
        if is_healthy || time.baseline.0 == 0 {
            return None;
        }
        Some(format!(
            "no fault was injected, because sends failed or took longer than {} even without \
             one; repair the cluster, lower [workload] rate, or raise [time] deadline",
            time.deadline
        ))
    }

    /// Waits until the consumers get records, so that their start does not count as an outage.
    fn wait_for_first_delivery(&mut self, end_ms: u64) -> Result<()> {
        self.record_phase(Phase::Baseline);
        self.control.progress.phase("warm up", "waiting until the consumers get records");
        while !self.is_interrupted()
            && self.now_ms() < end_ms
            && !self.all_loads(|load| load.polled.load(Ordering::Relaxed) > 0)
        {
            self.step_unless_refused(end_ms)?;
        }
        Ok(())
    }

    /// Runs load that is not measured, until it is warm or `end_ms` is reached.
    fn warm_up(&mut self, what: &str, end_ms: u64) -> Result<()> {
        let deadline_ms = self.plan.time.deadline.0;
        let mut steady = SteadyLoad::since(self.now_ms(), deadline_ms);
        self.control.progress.phase("warm up", what);
        while !self.is_interrupted() && self.now_ms() < end_ms {
            self.step_unless_refused(end_ms)?;
            let now_ms = self.now_ms();
            if !self.all_loads(|load| steady.lasts(now_ms, load)) {
                steady = SteadyLoad::since(now_ms, deadline_ms);
                self.halve_rate_if_due(end_ms);
            }
            let is_long = now_ms > steady.since_ms + WARM_MS;
            if is_long && self.all_loads(Counters::acknowledged_everywhere) {
                break;
            }
        }
        Ok(())
    }
}
