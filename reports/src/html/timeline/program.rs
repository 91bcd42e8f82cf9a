//! The timeline of a run with a program: its losses, its backlog, and the faults.

use super::lane::{Band, Curves, Lane};
use super::{Timeline, faults, leaders, losses, phases, sends, ticks};
use crate::facts::Facts;
use crate::formatting::{duration, grouped};
use crate::program;
use program_checker::report::{Backlog, FaultResult, Kind, Report};

pub(super) fn timeline(facts: &Facts, report: &Report) -> Timeline {
    let (verdict, series, end_ms) = (&facts.verdict, &facts.series, super::end_ms(facts));
    let lost = lost(report);
    let lanes = [
        phases(&series.phases, end_ms),
        lane_of_losses(report, &lost),
        backlog(report, end_ms),
        faults::lane(&verdict.faults, end_ms),
    ];
    let folded_lanes = [
        losses::lane(verdict, &losses::bands(verdict, end_ms)).finish(),
        sends::availability(series, verdict).finish(),
        leaders::lane(facts, end_ms).finish(),
    ];
    Timeline {
        start_ms: 0,
        end_ms,
        ticks: ticks(0, end_ms),
        shaded_ms: lost.iter().map(|band| (band.from_ms, band.to_ms)).collect(),
        folded_title: "The cluster: highwater's own records, and the leaders",
        lanes: lanes.concat(),
        folded_lanes: folded_lanes.concat(),
        tables: [faults::data(&verdict.faults), leaders::data(facts), sends::data(series)].concat(),
    }
}

/// One band for each fault with losses.
fn lost(report: &Report) -> Vec<Band> {
    let mut losses =
        Vec::from_iter(report.findings.iter().filter(|finding| finding.kind == Kind::Lost));
    losses.sort_by_key(|finding| finding.fault);
    let bands = losses.chunk_by(|loss, next| loss.fault == next.fault).filter_map(|findings| {
        let sent_ms = findings.iter().filter_map(|finding| finding.sent_ms);
        let (from_ms, to_ms) =
            sent_ms.reduce(|all, next| (all.0.min(next.0), all.1.max(next.1)))?;
        let name = format!("{} lost", grouped(findings.iter().map(|loss| loss.count).sum::<u64>()));
        let description = format!("{name}, {} to {}", duration(from_ms), duration(to_ms));
        Some(Band { class: "loss".into(), from_ms, to_ms, name, description, height: None })
    });
    bands.collect()
}

fn lane_of_losses(report: &Report, lost: &[Band]) -> String {
    let count = program::count(report, Kind::Lost);
    let summary = format!("{count} of {} accepted", grouped(report.accepted));
    let key = (!lost.is_empty()).then_some(("loss", "when they entered the input"));
    let mut lane = Lane::new("program-lost", "Lost records", &summary, key.as_slice());
    if !lost.is_empty() {
        lane.bands("", lost);
    }
    lane.finish()
}

fn backlog(report: &Report, end_ms: u64) -> String {
    let Backlog { interval_ms, records } = &report.backlog;
    let mut lane = Lane::new("backlog", "Backlog", "accepted, and not yet in the outputs", &[]);
    let counts = Vec::from_iter(records.iter().copied().map(Some));
    lane.curves(Curves::from_counts("Backlog", "n3", *interval_ms, &counts));
    let band = |FaultResult { episode, .. }: &FaultResult| Band {
        class: "phase".into(),
        from_ms: episode.from_ms,
        to_ms: episode.healed_ms.unwrap_or(end_ms),
        name: episode.name.clone(),
        description: episode.name.clone(),
        height: None,
    };
    lane.bands("during", &Vec::from_iter(report.faults.iter().map(band)));
    lane.finish()
}
