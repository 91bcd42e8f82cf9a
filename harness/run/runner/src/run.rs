//! The ways to begin a run. Each prepares it, and passes it to `life_cycle` for the other stages:
//! load, faults, heal, read, judge, report.

use crate::life_cycle::complete;
use crate::request::{Finished, Mode, Request};
use crate::stages::prepare::{self, Control};
use crate::watch::Watch;
use crate::{driver, mirrored};
use anyhow::Result;
use console::ProgressMode;
use plan::Plan;

/// Builds the plan's drivers, and fetches its object store and its MirrorMaker. That may need the
/// network, so it precedes entering namespaces.
///
/// # Errors
/// A download or a build fails.
pub fn fetch(plan: &Plan, progress: ProgressMode) -> Result<()> {
    plan.sites().try_for_each(|site| targets::tiering::fetch(site, progress))?;
    plan.sites().try_for_each(|site| driver::build(site, progress))?;
    plan.mirror_maker().map_or(Ok(()), |maker| targets::mirror::fetch(maker, progress))
}

/// Runs a plan from start to end.
///
/// # Errors
/// The run is refused, or a stage fails. A broken promise is a result, not an error.
pub fn run(request: Request<'_>) -> Result<Finished> {
    Ok(run_paired(request, &[])?.remove(0))
}

/// Runs the plan of the request together with plans that
/// [can be paired with it](Plan::can_pair_with). Returns a result for each.
///
/// # Errors
/// As for [`run()`]. An error in one plan ends all of them.
pub fn run_paired(request: Request<'_>, paired: &[Plan]) -> Result<Vec<Finished>> {
    run_as(Mode::Run, request, paired)
}

pub fn run_as(mode: Mode, mut request: Request<'_>, paired: &[Plan]) -> Result<Vec<Finished>> {
    if let Some(mirror) = &request.plan.mirror {
        return Ok(vec![mirrored::run(mode, request, mirror)?]);
    }
    let (testbed, variants, control) = prepare::prepare(mode, &mut request, paired)?;
    complete(&request, testbed, variants, control)
}

/// Runs a plan without faults on an external cluster, while others act on it. A quarantine does not
/// prevent that, but follows a loss or a broken promise.
///
/// # Errors
/// The watch is refused, its command cannot be started, or a stage fails.
pub fn watch<'a>(mut request: Request<'a>, watch: &'a Watch) -> Result<Finished> {
    let (testbed, mut variants, control) = prepare::prepare(Mode::Watch, &mut request, &[])?;
    variants[0].record.planned.is_watch = true;
    let control = Control { watch: Some(watch), ..control };
    Ok(complete(&request, testbed, variants, control)?.remove(0))
}
