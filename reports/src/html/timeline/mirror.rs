//! The timeline of a run with a mirror: the drill, the lag, the workers and both clusters. They
//! share the run's clock.

use super::lane::{Band, Curves, Lane};
use super::{ROWS_MAX, Timeline, faults, leaders, losses, phases, sends, ticks};
use crate::chart::table;
use crate::facts::{Facts, Mirror};
use crate::formatting::{duration, grouped};
use crate::mirror::{departure, records};
use mirror_checker::history::{Departure, Site};
use mirror_checker::report::{Lag, Move};
use model::history::Phase;
use model::verdict::VerdictKind;

/// The maximum number of columns of a curve.
const BUCKETS_MAX: u64 = 600;

pub(super) fn timeline(facts: &Facts, mirror: &Mirror) -> Timeline {
    let lags = [Site::A, Site::B].map(|from| (from, mirror.lag(from)));
    let lags = || lags.iter().filter(|(_, samples)| !samples.is_empty());
    let ends = lags().flat_map(|(_, samples)| samples).map(|lag| lag.at_ms);
    let end_ms = facts.sites().map(|(_, site)| super::end_ms(site)).chain(ends).fold(0, u64::max);
    // The start of the mirror may take longer than the rest of the run.
    let start_ms = mirror.baseline_ms.min(end_ms - 1000);
    let all_faults = facts.all_faults();
    let mut lanes = phases(&facts.series.phases, end_ms);
    lanes.extend(findings(mirror));
    lanes.extend(drill(facts, mirror, end_ms));
    lanes.extend(lags().map(|(from, samples)| lag(*from, samples, end_ms)));
    lanes += &faults::lane(&all_faults, end_ms);
    let mut shaded_ms = Vec::from_iter(rpo(mirror).map(|band| (band.from_ms, band.to_ms)));
    let mut folded_lanes = String::new();
    for (site, cluster) in facts.sites() {
        let lost = losses::bands(&cluster.verdict, end_ms);
        if !lost.is_empty() {
            lanes += &losses::lane(&cluster.verdict, &lost).for_site(site).finish();
        }
        shaded_ms.extend(lost.iter().map(|band| (band.from_ms, band.to_ms)));
        lanes += &sends::availability(&cluster.series, &cluster.verdict).for_site(site).finish();
        folded_lanes += &leaders::lane(cluster, end_ms).for_site(site).finish();
    }
    let mut tables = faults::data(&all_faults);
    tables.extend(lags().map(|(from, samples)| lag_data(*from, samples)));
    tables.extend([leaders::data(facts), sends::data(&facts.series)]);
    let folded_title = "Leaders and ISRs of both clusters";
    let ticks = ticks(start_ms, end_ms);
    Timeline { start_ms, end_ms, ticks, shaded_ms, folded_title, lanes, folded_lanes, tables }
}

fn band(class: &str, from_ms: u64, to_ms: u64, name: String) -> Band {
    Band { class: class.into(), from_ms, to_ms, description: name.clone(), name, height: None }
}

/// When broken promises were first observed.
fn findings(mirror: &Mirror) -> Option<String> {
    let broken =
        mirror.report.findings.iter().filter(|finding| finding.verdict == VerdictKind::Broken);
    let mut bands = Vec::from_iter(broken.filter_map(|finding| {
        let (name, at_ms) = (finding.kind.as_str(), finding.at_ms?);
        let drawn_ms = at_ms.max(mirror.baseline_ms);
        let description = format!("{name} at {}", duration(at_ms));
        Some(Band { description, ..band("loss", drawn_ms, drawn_ms, name.into()) })
    }));
    bands.sort_by_key(|band| band.from_ms);
    let mut lane = Lane::new("mirror-findings", "Broken promises", "when first observed", &[]);
    lane.bands("", &bands);
    (!bands.is_empty()).then(|| lane.finish())
}

/// The time in which the records were acknowledged that the other cluster lacked.
fn rpo(mirror: &Mirror) -> Option<Band> {
    let (figures, left_ms) = (mirror.figures(), mirror.failover()?.left_ms);
    let from_ms = left_ms.saturating_sub(figures.rpo_ms?);
    let band = band("loss", from_ms, left_ms, format!("RPO: {}", records(figures.rpo_records)));
    (figures.rpo_records > Some(0)).then_some(Band { name: String::new(), ..band })
}

fn drill(facts: &Facts, mirror: &Mirror, end_ms: u64) -> Option<String> {
    let (failover, rpo) = (mirror.failover()?, rpo(mirror));
    let mut keys = vec![("gap", "RTO")];
    keys.extend(rpo.as_ref().map(|_| ("loss", "RPO: written, and not copied")));
    let summary = format!("at {} {}", duration(failover.left_ms), departure(failover));
    let mut lane = Lane::new("drill", "Drill", &summary, &keys);
    let state = match failover.departure {
        Departure::Killed => "lost",
        Departure::CutOff => "cut off",
        Departure::Abandoned | Departure::Planned => "abandoned",
    };
    let lost = band("kill", failover.left_ms, failover.returned_ms.unwrap_or(end_ms), state.into());
    lane.bands(&failover.from.to_string(), &Vec::from_iter([lost].into_iter().chain(rpo)));
    let start =
        |phase| facts.series.phases.iter().find(|(begun, _)| *begun == phase).map(|(_, ms)| *ms);
    let load_ms = (start(Phase::Baseline).unwrap_or(0), start(Phase::Heal).unwrap_or(end_ms));
    lane.bands("writes", &clients(&mirror.report.moves, |step| step.producer_rto_ms, load_ms));
    lane.bands("reads", &clients(&mirror.report.moves, |step| step.consumer_rto_ms, load_ms));
    Some(lane.finish())
}

/// On which cluster the producers or the consumers worked, and the recovery times in between.
fn clients(moves: &[Move], rto_ms: fn(&Move) -> Option<u64>, load_ms: (u64, u64)) -> Vec<Band> {
    let on = |site: Site, from_ms, to_ms| {
        band(if site == Site::A { "n0" } else { "n2" }, from_ms, to_ms, format!("on {site}"))
    };
    let mut bands =
        Vec::from_iter(moves.first().map(|step| on(step.from, load_ms.0, step.left_ms)));
    let ends = moves.iter().skip(1).map(|next| next.left_ms).chain([load_ms.1]);
    for (step, until_ms) in moves.iter().zip(ends) {
        match rto_ms(step) {
            Some(ms) => {
                let gap =
                    band("gap", step.left_ms, step.left_ms + ms, format!("RTO {}", duration(ms)));
                let resumed = on(step.from.other(), gap.to_ms, until_ms.max(gap.to_ms));
                bands.extend([Band { name: String::new(), ..gap }, resumed]);
            }
            None => bands.push(band("idle", step.left_ms, until_ms, "RTO unknown".into())),
        }
    }
    bands
}

fn lag(from: Site, samples: &[Lag], end_ms: u64) -> String {
    let bucket_ms = 1000 * end_ms.div_ceil(1000 * BUCKETS_MAX);
    let mut worst: Vec<Option<Lag>> = vec![None; (end_ms / bucket_ms + 1) as usize];
    for sample in samples {
        let bucket = &mut worst[(sample.at_ms / bucket_ms) as usize];
        *bucket = bucket.filter(|lag| lag.records > sample.records).or(Some(*sample));
    }
    let counts = Vec::from_iter(worst.iter().map(|lag| lag.map(|lag| lag.records)));
    let title = format!("Lag from {from} to {}", from.other());
    let mut curves = Curves::from_counts(&title, "n3", bucket_ms, &counts);
    for (value, lag) in curves.values.iter_mut().zip(&worst) {
        value.extend(lag.map(|lag| format!(" waiting for up to {}", duration(lag.age_ms))));
    }
    let summary = format!("records read on {from}, and not yet on {}", from.other());
    let mut lane = Lane::new(&format!("lag-{from}"), &title, &summary, &[]);
    lane.curves(curves);
    lane.finish()
}

fn lag_data(from: Site, samples: &[Lag]) -> String {
    let row = |samples: &[Lag]| {
        let most = |value: fn(&Lag) -> u64| samples.iter().map(value).fold(0, u64::max);
        let (records, age_ms) = (most(|lag| lag.records), most(|lag| lag.age_ms));
        vec![duration(samples[0].at_ms), grouped(records), duration(age_ms)]
    };
    let rows = Vec::from_iter(samples.chunks(samples.len().div_ceil(ROWS_MAX)).map(row));
    table(&format!("Lag from {from} to {}", from.other()), &["from", "records", "age"], &rows)
}
