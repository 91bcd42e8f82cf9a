//! The order of the stages: prepare, load, faults, heal, read, judge, report.

use crate::lockstep::Party;
use crate::request::{Finished, Mode, Request};
use crate::stages::prepare::Control;
use crate::stages::{self, judge, load, prepare, report};
use crate::testbed::Testbed;
use crate::variant::Variant;
use crate::watch::Watch;
use crate::{driver, mirrored};
use anyhow::Result;
use console::ProgressMode;
use plan::Plan;

/// Builds the plan's drivers, and fetches its object store and its MirrorMaker. That may need the
/// network, so it precedes entering namespaces.
pub fn fetch(plan: &Plan, progress: ProgressMode) -> Result<()> {
    plan.sites().try_for_each(|site| targets::tiering::fetch(site, progress))?;
    plan.sites().try_for_each(|site| driver::build(site, progress))?;
    plan.mirror_maker().map_or(Ok(()), |maker| targets::mirror::fetch(maker, progress))
}

/// Runs a plan from start to end.
pub fn run(request: Request<'_>) -> Result<Finished> {
    Ok(run_paired(request, &[])?.remove(0))
}

/// Runs the plan of the request together with plans that
/// [can be paired with it](Plan::can_pair_with). Returns a result for each.
pub fn run_paired(request: Request<'_>, paired: &[Plan]) -> Result<Vec<Finished>> {
    run_as(Mode::Run, request, paired)
}

pub fn run_as(mode: Mode, mut request: Request<'_>, paired: &[Plan]) -> Result<Vec<Finished>> {
    if let Some(mirror) = &request.plan.mirror {
        return Ok(vec![mirrored::run(mode, request, mirror)?]);
    }
    let prepared = prepare::prepare(mode, &mut request, paired)?;
    complete(&request, prepared)
}

/// Runs a plan without faults on an external cluster, while others act on it. A quarantine does not
/// prevent that, but follows a loss or a broken promise.
pub fn watch<'a>(mut request: Request<'a>, watch: &'a Watch) -> Result<Finished> {
    let (testbed, mut variants, control) = prepare::prepare(Mode::Watch, &mut request, &[])?;
    variants[0].record.planned.is_watch = true;
    let control = Control { watch: Some(watch), ..control };
    Ok(complete(&request, (testbed, variants, control))?.remove(0))
}

fn complete(
    request: &Request<'_>,
    (mut testbed, variants, mut control): (Testbed, Vec<Variant>, Control<'_>),
) -> Result<Vec<Finished>> {
    // All variants have the target, the faults and the times of the first one.
    let plan = control.mode.timed(&variants[0].plan);
    let recorded = load::start(variants, &mut testbed, &mut control).and_then(|loads| {
        stages::under_load(&plan, loads, &mut testbed, Party::first(), &mut control)
    });
    testbed.stop();

    let is_recorded = recorded.is_ok();
    let judged = recorded
        .and_then(|all| judge::judge(all, &testbed, request.plan.time.check, request.interrupt));
    let needs_data = judge::needs_data(&judged, is_recorded);
    control.progress.finish();
    let gate = testbed.gate.take();
    let (left_behind, undone) = testbed.remove(request.keep_data || needs_data);

    let finished = report::report(judged?, gate.as_slice(), &left_behind, request.interrupt)?;
    undone.map(|()| finished)
}
