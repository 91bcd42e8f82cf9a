//! Joins the facts of two clusters and the checks of the mirror between them into one verdict.
//!
//! Guarantees: the mirror is judged from its stored files, so a run and `highwater check` agree. A
//! part that is missing or incomplete makes the verdict unknown, unless a promise is broken.

#[cfg(test)]
mod tests;

use crate::verdict::final_states;
use anyhow::{Context, Result, ensure};
use judge::REAL_TEST;
use judge::guarantee::Replication;
use judge::mirror::Parts;
use mirror_checker::Checker;
use mirror_checker::history::{Entry, Event, Settings, Site};
use model::fault::FaultRecord;
use model::history::Phase;
use model::verdict::{Promise, Verdict, VerdictKind};
use reports::facts::{Facts, Mirror, ON_B};
use std::fs::File;
use std::io::{BufRead, BufReader};
use store::{MIRROR_FAULTS, MIRROR_HISTORY, RunDir};

/// The facts of the whole run. `run`: the directory of cluster A. `b`: `None` if B has no records.
pub fn join(run: &RunDir, mut a: Facts, b: Option<Facts>) -> Facts {
    let mut checker = Checker::default();
    let read = read_history(run, |entry| {
        // The mirror catches up after the history of A has ended.
        a.info.duration_ms = a.info.duration_ms.max(entry.at_ms);
        checker.feed(entry);
    });
    let mut errors = Vec::from_iter(read.err());
    let faults = worker_faults(run).unwrap_or_else(|error| {
        errors.push(error);
        Vec::new()
    });
    let report = checker.finish(&|site, settings| match site {
        Site::A => why_may_have_lost(&a, settings),
        Site::B => why_may_have_lost(b.as_ref()?, settings),
    });
    let missing = Vec::from_iter(errors.iter().map(|error| format!("{error:#}")));
    let baseline = a.series.phases.iter().find(|(phase, _)| *phase == Phase::Baseline);
    let baseline_ms = baseline.map_or(0, |(_, at_ms)| *at_ms);
    judged(a, Mirror { report, baseline_ms, faults, b }, &missing)
}

/// Passes each entry of the mirror history to `receive`, up to the first error.
fn read_history(run: &RunDir, mut receive: impl FnMut(Entry)) -> Result<()> {
    let unreadable = || format!("cannot read {MIRROR_HISTORY}");
    let file = File::open(run.file(MIRROR_HISTORY)).with_context(unreadable)?;
    let mut has_settled = false;
    for (index, line) in BufReader::new(file).lines().enumerate() {
        let entry: Entry = serde_json::from_str(&line.with_context(unreadable)?)
            .with_context(|| format!("cannot parse {MIRROR_HISTORY}:{}", index + 1))?;
        has_settled |= matches!(entry.event, Event::Settled { .. });
        receive(entry);
    }
    ensure!(has_settled, "the mirror history ends before its final reads");
    Ok(())
}

fn worker_faults(run: &RunDir) -> Result<Vec<FaultRecord>> {
    ensure!(run.file(MIRROR_FAULTS).exists(), "cannot find {MIRROR_FAULTS}");
    Ok(final_states(run.read_json_lines(MIRROR_FAULTS)?))
}

/// Why the faults on this cluster may have destroyed records of a topic with these settings.
fn why_may_have_lost(cluster: &Facts, settings: &Settings) -> Option<String> {
    let property = |name: &str| settings.properties.get(name).map(String::as_str);
    let topic = Replication {
        factor: settings.replication_factor as usize,
        min_insync_replicas: property("min.insync.replicas")
            .and_then(|text| text.parse().ok())
            .unwrap_or(1),
        unclean_leader_election: property("unclean.leader.election.enable") == Some("true"),
        caches_writes: property("write.caching") == Some("true"),
    };
    let (context, faults) = (&cluster.loss_context, &cluster.verdict.faults);
    judge::mirror::may_have_lost(topic, context.durability, &context.broker_ids, faults)
}

/// Replaces the verdict in A's facts with the joint one. `missing`: what the run's files lack.
fn judged(mut a: Facts, mirror: Mirror, missing: &[String]) -> Facts {
    let clusters = [Some(&a.verdict), mirror.b.as_ref().map(|b| &b.verdict)];
    let real_test = judge::mirror::real_test(&Parts {
        clusters,
        overlapping_faults: mirror.b.iter().chain([&a]).map(|site| site.overlapping_faults).sum(),
        worker_faults: &mirror.faults,
        has_failed_over: mirror.report.moves.iter().any(|step| step.moved_ms.is_some()),
        missing,
    });
    let promises = promises(&mirror, &a.verdict, &real_test);
    (a.verdict.verdict, a.verdict.because) =
        VerdictKind::with_reason(parts(&mirror, clusters, &promises, &real_test));
    a.verdict.promises = promises;
    a.verdict.not_checked.extend_from_slice(&mirror.report.not_checked);
    if let Some(b) = &mirror.b {
        add_remarks(&mut a, b);
    }
    Facts { mirror: Some(Box::new(mirror)), ..a }
}

/// The promises of the mirror, of A and of B. The joint `real_test` replaces those of the clusters.
fn promises(mirror: &Mirror, a: &Verdict, real_test: &Promise) -> Vec<Promise> {
    let is_kept = |promise: &&Promise| promise.name != REAL_TEST;
    let b_promises = mirror.b.iter().flat_map(|b| &b.verdict.promises).filter(is_kept);
    let b_promises = b_promises.map(|promise| Promise {
        name: format!("{ON_B}{}", promise.name),
        checks: promise.checks.iter().map(|check| format!("{ON_B}{check}")).collect(),
        ..promise.clone()
    });
    let others = mirror.report.promises.iter().chain(a.promises.iter().filter(is_kept));
    others.cloned().chain(b_promises).chain([real_test.clone()]).collect()
}

/// What the verdict consists of, with the most important reasons first. A run whose settings allow
/// a loss, or in which records are missing with an excuse, has not held. Neither has one whose
/// mirror needed a restart.
fn parts(
    mirror: &Mirror,
    clusters: [Option<&Verdict>; 2],
    promises: &[Promise],
    real_test: &Promise,
) -> Vec<(VerdictKind, String)> {
    let named =
        |promise: &Promise| (promise.verdict, format!("{}: {}", promise.name, promise.because));
    let tested = if real_test.verdict == VerdictKind::Held {
        let why =
            format!("The mirror and both clusters kept their promises. {}", real_test.because);
        (VerdictKind::Held, why)
    } else {
        named(real_test)
    };
    let mut parts = vec![tested];
    parts.extend(
        promises.iter().filter(|promise| promise.verdict != VerdictKind::NotPromised).map(named),
    );
    // This decides only if none of the promises above is the mirror's.
    parts.push((mirror.report.verdict(), "No promise of the mirror was checked.".into()));
    parts.extend(mirror.excused_catch_up().map(named));
    for (site, cluster) in [Site::A, Site::B].into_iter().zip(clusters) {
        parts.extend(cluster.map(|own| (own.verdict, format!("Cluster {site}: {}", own.because))));
    }
    parts.extend(mirror.losses().map(|loss| (loss.verdict, Mirror::describe(loss))));
    parts
}

/// Adds what the report of B says in addition to that of A.
fn add_remarks(a: &mut Facts, b: &Facts) {
    let add = |to: &mut Vec<String>, remarks: &[String]| {
        let new = Vec::from_iter(remarks.iter().filter(|remark| !to.contains(remark)));
        to.extend(new.into_iter().map(|remark| format!("cluster B: {remark}")));
    };
    add(&mut a.verdict.warnings, &b.verdict.warnings);
    add(&mut a.verdict.not_checked, &b.verdict.not_checked);
    add(&mut a.verdict.weaker_defaults, &b.verdict.weaker_defaults);
    add(&mut a.verdict.defects, &b.verdict.defects);
    a.info.interrupted |= b.info.interrupted;
    a.info.next = a.info.next.take().or_else(|| b.info.next.clone());
}
