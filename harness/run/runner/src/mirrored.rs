//! A run with two clusters and a mirror between them.
//!
//! Each cluster passes the stages of an ordinary run in a thread of its own, and the mirror's part
//! runs in a third one; `lockstep` keeps them together. B's run is a subdirectory of A's, and A's
//! verdict includes those of B and of the mirror.

mod mirror_run;
mod worker_faults;

use crate::lockstep::Party;
use crate::request::{Finished, Mode, Request};
use crate::stages::judge::{Judged, RecordedVariant};
use crate::stages::prepare::Control;
use crate::stages::{self, judge, load, prepare, report};
use crate::testbed::Testbed;
use crate::variant::{Variant, in_parallel};
use anyhow::{Context, Result};
use mirror_run::MirrorRun;
use plan::{ClusterName, Mirror, Site};

pub fn run(mode: Mode, request: Request<'_>, mirror: &Mirror) -> Result<Finished> {
    let (mut testbeds, variants, control) = prepare::two_sites(mode, &request, mirror)?;
    let mut mirror_run = MirrorRun::new(&request, mirror, variants[0].directory.clone());
    let recorded = record(variants, &mut testbeds, &mut mirror_run, &control);
    let mut left_behind = mirror_run.stop_workers();
    in_parallel(&mut testbeds, |testbed| {
        testbed.stop();
        Ok(())
    })?;

    let is_recorded = recorded.is_ok();
    let judged = recorded.and_then(|both| judge_together(both, &testbeds, &request));
    let keeps_data = request.keep_data || judge::needs_data(&judged, is_recorded);
    control.progress.finish();
    let gates = Vec::from_iter(testbeds.iter_mut().filter_map(|testbed| testbed.gate.take()));
    let [(of_a, undone_a), (of_b, undone_b)] = testbeds.map(|testbed| testbed.remove(keeps_data));
    // The user's mirror would create a copy again while its source exists.
    left_behind.extend([of_a, of_b, mirror_run.remove_copies()].concat());

    let finished = report::report(judged?, &gates, &left_behind, request.interrupt)?.remove(0);
    undone_a.and(undone_b).map(|()| finished)
}

/// The stages in which the clusters run. Returns the records of A and of B.
fn record(
    variants: [Variant; 2],
    testbeds: &mut [Testbed; 2],
    mirror_run: &mut MirrorRun<'_>,
    control: &Control<'_>,
) -> Result<Vec<RecordedVariant>> {
    let on = |site: Site| format!("cluster {}", site.as_str());
    let plans = variants.each_ref().map(|variant| control.mode.timed(&variant.plan));
    let sites = Site::ALL.into_iter().zip(variants).zip(testbeds.iter_mut());
    let loads = in_parallel(sites, |((site, variant), testbed)| {
        load::start(vec![variant], testbed, &mut control.of_site(site)).context(on(site))
    })?;

    let mut of_a = Party::first();
    let (of_b, mut of_mirror) = (of_a.add(ClusterName::B), of_a.add(ClusterName::Mirror));
    mirror_run.start([&loads[0][0], &loads[1][0]], testbeds, control)?;
    if control.mode == Mode::Run {
        let party = if testbeds[0].is_external { &mut of_mirror } else { &mut of_a };
        party.failover = mirror_run.failover();
    }

    let undo = testbeds[0].undo.clone();
    let sites = Site::ALL.into_iter().zip(loads).zip(testbeds).zip([of_a, of_b]);
    let (recorded, mirrored) = std::thread::scope(|scope| {
        let mirrored = scope.spawn(|| mirror_run.record(of_mirror, undo, control.of_mirror()));
        let recorded = in_parallel(sites, |(((site, loads), testbed), party)| {
            let (plan, control) = (&plans[site as usize], &mut control.of_site(site));
            Ok(stages::under_load(plan, loads, testbed, party, control)
                .context(on(site))?
                .remove(0))
        });
        (recorded, mirrored.join().unwrap_or_else(|panic| std::panic::resume_unwind(panic)))
    });
    let mut recorded = recorded?;
    let failure = match mirrored {
        Err(refusal) if !mirror_run.has_copied => return Err(refusal),
        // The clusters still get their verdicts.
        result => result.err().map(|error| format!("cannot watch the mirror: {error:#}")),
    };
    recorded[0].amend(|record| {
        mirror_run.describe(record);
        record.interrupted = record.interrupted.take().or(failure);
    })?;
    Ok(recorded)
}

/// Returns A with the joint verdict, and B with its own.
fn judge_together(
    recorded: Vec<RecordedVariant>,
    stopped: &[Testbed; 2],
    request: &Request<'_>,
) -> Result<Vec<Judged>> {
    let mut judged = Vec::new();
    for (recording, testbed) in recorded.into_iter().zip(stopped) {
        judged.extend(judge::judge(
            vec![recording],
            testbed,
            request.plan.time.check,
            request.interrupt,
        )?);
    }
    let mut a = judged.remove(0);
    a.facts = analysis::mirror::join(&a.run, a.facts, Some(judged[0].facts.clone()));
    stopped.iter().flat_map(|testbed| &testbed.gate).for_each(|gate| gate.after_verdict(&a.facts));
    judged.insert(0, a);
    Ok(judged)
}
