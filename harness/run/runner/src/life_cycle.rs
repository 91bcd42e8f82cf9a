//! The order in which every run is recorded, judged, removed and reported, whether it has its own
//! cluster, a reused one, or two with a mirror.
//!
//! Guarantees: the clusters are removed also after an error. The nodes' data stays if it may
//! explain the result. An error of the removal does not prevent the reports.

use crate::lockstep::Party;
use crate::request::{Finished, Request};
use crate::stages::judge::{self, Judged, RecordedVariant};
use crate::stages::prepare::Control;
use crate::stages::{self, load, report};
use crate::testbed::{Removal, Testbed};
use crate::variant::Variant;
use anyhow::Result;
use model::verdict::VerdictKind;

/// The clusters of a run, with whatever else it starts. [`complete`] calls the methods in order.
pub trait Clusters {
    /// The stages load, faults, heal and read.
    fn record(
        &mut self,
        variants: Vec<Variant>,
        control: &mut Control<'_>,
    ) -> Result<Vec<RecordedVariant>>;

    /// Stops what no later run can use. `has_failed`: the recording has ended with an error.
    fn stop(&mut self, has_failed: bool);

    /// The stage judge.
    fn judge(
        &mut self,
        recorded: Vec<RecordedVariant>,
        request: &Request<'_>,
    ) -> Result<Vec<Judged>>;

    /// Removes what no later run can use.
    fn remove(self, keeps_data: bool) -> Removal;
}

/// The stages after `prepare`. Returns a result for each variant.
pub fn complete(
    request: &Request<'_>,
    mut clusters: impl Clusters,
    variants: Vec<Variant>,
    mut control: Control<'_>,
) -> Result<Vec<Finished>> {
    let recorded = clusters.record(variants, &mut control);
    let is_recorded = recorded.is_ok();
    clusters.stop(!is_recorded);

    let judged = recorded.and_then(|recorded| clusters.judge(recorded, request));
    control.progress.finish();

    let needs_data = match &judged {
        Ok(all) => all.iter().any(|judged| judged.facts.verdict.verdict == VerdictKind::Broken),
        // If the recording failed, the data is deleted: it may have filled the disk, so that the
        // next run would fail too.
        Err(_) => is_recorded,
    };
    let removal = clusters.remove(request.keep_data || needs_data);

    let finished =
        report::report(judged?, &removal.gates, &removal.left_behind, request.interrupt)?;
    removal.into_result().map(|()| finished)
}

impl Clusters for Testbed {
    fn record(
        &mut self,
        variants: Vec<Variant>,
        control: &mut Control<'_>,
    ) -> Result<Vec<RecordedVariant>> {
        // All variants have the target, the faults and the times of the first one.
        let plan = control.mode.timed(&variants[0].plan);
        let loads = load::start(variants, self, control)?;
        stages::under_load(&plan, loads, self, Party::first(), control)
    }

    fn stop(&mut self, _has_failed: bool) {
        self.stop_nodes();
    }

    fn judge(
        &mut self,
        recorded: Vec<RecordedVariant>,
        request: &Request<'_>,
    ) -> Result<Vec<Judged>> {
        judge::judge(recorded, self, request.plan.time.check, request.interrupt)
    }

    fn remove(self, keeps_data: bool) -> Removal {
        Testbed::remove(self, keeps_data)
    }
}
