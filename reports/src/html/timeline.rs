//! The section "What happened when": lost records, availability, faults, leaders, latencies and
//! metrics on one time axis.
//!
//! It is complete without its script, which adds a cursor and zoom.

mod faults;
mod lane;
mod leaders;
mod losses;
pub(crate) mod metrics;
mod mirror;
mod program;
mod sends;
mod tiers;

use crate::facts::Facts;
use crate::formatting::duration;
use base64::prelude::{BASE64_STANDARD, Engine as _};
use lane::Band;
use model::cluster::Observation;
use model::history::Phase;
use ring::digest::{SHA256, digest};

pub(crate) const STYLE: &str = include_str!("../../templates/timeline.css");
pub(crate) const SCRIPT: &str = include_str!("../../templates/timeline.js");

/// The maximum number of rows in a data table.
const ROWS_MAX: usize = 200;

/// The parts of `timeline.html`.
pub(crate) struct Timeline {
    pub start_ms: u64,
    pub end_ms: u64,
    pub ticks: Vec<(u64, String)>,
    /// The times of lost records, which are shaded in all lanes.
    pub shaded_ms: Vec<(u64, u64)>,
    pub folded_title: &'static str,
    /// HTML, as are the fields below.
    pub lanes: String,
    pub folded_lanes: String,
    pub tables: String,
}

impl Timeline {
    pub fn new(facts: &Facts) -> Timeline {
        if let Some(mirror) = &facts.mirror {
            return mirror::timeline(facts, mirror);
        }
        if let Some(report) = &facts.program {
            return program::timeline(facts, report);
        }
        let end_ms = end_ms(facts);
        let (verdict, series) = (&facts.verdict, &facts.series);
        let lost = losses::bands(verdict, end_ms);
        let lanes = [
            phases(&series.phases, end_ms),
            losses::lane(verdict, &lost).finish(),
            sends::availability(series, verdict).finish(),
            faults::lane(&verdict.faults, end_ms),
            leaders::lane(facts, end_ms).finish(),
            facts.tiers.as_ref().map(tiers::lanes).unwrap_or_default(),
        ];
        let folded_lanes = [
            sends::latency(series, verdict.availability.deadline_ms),
            sends::rates(series),
            sends::unread(series),
            metrics::lanes(&facts.metrics),
        ];
        let tables = [
            faults::data(&verdict.faults),
            leaders::data(facts),
            sends::data(series),
            metrics::data(&facts.metrics),
        ];
        Timeline {
            start_ms: 0,
            end_ms,
            ticks: ticks(0, end_ms),
            shaded_ms: lost.iter().map(|band| (band.from_ms, band.to_ms)).collect(),
            folded_title: "Latency, load, unread records and metrics",
            lanes: lanes.concat(),
            folded_lanes: folded_lanes.concat(),
            tables: tables.concat(),
        }
    }
}

/// With this hash, the content security policy allows [`SCRIPT`] and no other script.
pub(crate) fn script_hash() -> String {
    BASE64_STANDARD.encode(digest(&SHA256, SCRIPT.as_bytes()))
}

fn end_ms(facts: &Facts) -> u64 {
    let series_ms = facts.series.offered.len() as u64 * facts.series.bucket_ms;
    let phases_ms = facts.series.phases.iter().map(|(_, at_ms)| *at_ms);
    facts.observations.iter().map(at_ms).chain(phases_ms).fold(series_ms.max(1000), u64::max)
}

fn at_ms(observation: &Observation) -> u64 {
    match observation {
        Observation::Partition(state) => state.at_ms,
        Observation::Quorum { at_ms, .. }
        | Observation::Brokers { at_ms, .. }
        | Observation::Coordinator { at_ms, .. }
        | Observation::Node { at_ms, .. }
        | Observation::Blind { at_ms, .. }
        | Observation::Describe { at_ms, .. } => *at_ms,
    }
}

/// At most ten ticks at whole seconds, with their labels.
fn ticks(start_ms: u64, end_ms: u64) -> Vec<(u64, String)> {
    let steps = [1, 2, 5, 10, 15, 30, 60, 120, 300, 600, 1800, 3600, 7200, 14_400, 43_200];
    let seconds = (end_ms - start_ms) / 1000;
    let step = steps.into_iter().find(|step| seconds / step < 10);
    let step = step.unwrap_or(86_400 * (1 + seconds / 864_000));
    let label = |at: u64| if at < 60 { format!("{at} s") } else { duration(at * 1000) };
    let ticks = start_ms.div_ceil(step * 1000)..=end_ms / (step * 1000);
    ticks.map(|tick| (tick * step * 1000, label(tick * step))).collect()
}

fn phases(phases: &[(Phase, u64)], end_ms: u64) -> String {
    let ends = phases.iter().skip(1).map(|(_, at_ms)| *at_ms).chain([end_ms]);
    let bands = phases.iter().zip(ends).filter_map(|((phase, from_ms), to_ms)| {
        let name = match phase {
            Phase::Baseline => "baseline",
            Phase::Faults => "faults",
            Phase::Heal => "heal",
            Phase::Settle => "settle",
            Phase::CatchUp => "catch up",
            Phase::FinalReads => "final reads",
            Phase::Done => return None,
        };
        let (class, name, description) = ("phase".into(), name.into(), name.into());
        Some(Band { class, from_ms: *from_ms, to_ms, name, description, height: None })
    });
    lane::track_of("phase", &bands.collect::<Vec<_>>())
}

#[cfg(test)]
mod tests {
    #[test]
    fn ticks_are_few_and_round() {
        for end_ms in [900, 9_000, 95_000, 600_000, 7_200_000, 100_000_000, 900_000_000] {
            let ticks = super::ticks(0, end_ms);
            assert!(ticks.len() <= 10, "{end_ms}: {ticks:?}");
            assert_eq!(ticks[0], (0, "0 s".to_string()));
        }
        assert_eq!(super::ticks(106_000, 162_000)[0], (110_000, "1m50s".to_string()));
    }
}
