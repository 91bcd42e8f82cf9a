//! The trend of one cell: each measure by night, with the band in which nights differ only by chance.

use super::compare::{Band, MEASURES, Measure};
use super::{Measures, Nights};
use crate::chart::{LEFT, RIGHT, Svg, WIDTH, escape, nice_ceiling, table};
use crate::formatting::{date, duration, latency, percent};

/// The most nights in a chart.
const NIGHTS_MAX: usize = 90;
/// The height of the row of a measure, and that of its plot below its name.
const ROW: f64 = 92.0;
const NAME: f64 = 16.0;
const PLOT: f64 = 62.0;
/// Of the dates below the last row.
const DATES: f64 = 12.0;

/// `None`: the cell has run in fewer than two nights.
pub(super) fn chart(nights: &Nights, cell: &str) -> Option<String> {
    let run = |night: &super::Night| Some((night.started_wall_ms, night.run(cell)?.measures?));
    let all: Vec<(i64, Measures)> = nights.nights.iter().filter_map(run).collect();
    if all.len() < 2 {
        return None;
    }
    let first = all.len().saturating_sub(NIGHTS_MAX);
    let id: String =
        cell.chars().map(|c| if c.is_ascii_alphanumeric() { c } else { '-' }).collect();
    let caption = format!("Availability, outages, latency and losses of {cell} by night");
    let height = ROW * MEASURES.len() as f64 + DATES;
    let mut svg = Svg::new(&format!("trend-{id}"), height, &caption, &caption);
    for (row, measure) in MEASURES.iter().enumerate() {
        plot(&mut svg, ROW * row as f64 + NAME, measure, &all, first);
    }
    for (at, anchor) in [(first, "start"), (all.len() - 1, "end")] {
        svg.text("tick", x(at, first, all.len()), height - 4.0, anchor, &date(all[at].0)[..10]);
    }
    let row = |(started, m): &(i64, Measures)| {
        vec![
            date(*started),
            percent(m.availability),
            duration(m.longest_outage_ms),
            latency(m.latency_p50_ms),
            latency(m.latency_p99_ms),
            m.lost.to_string(),
        ]
    };
    let rows: Vec<Vec<String>> = all[first..].iter().map(row).collect();
    let head = ["night", "available", "longest outage", "median", "p99", "lost"];
    Some(format!(
        "<figure><figcaption><b>{}</b></figcaption>{}{}</figure>",
        escape(cell),
        svg.finish(),
        table("data", &head, &rows)
    ))
}

fn x(at: usize, first: usize, count: usize) -> f64 {
    LEFT + (at - first) as f64 / (count - 1 - first) as f64 * (WIDTH - LEFT - RIGHT)
}

/// Draws one measure of the nights from `first` on, with the top of the plot at `y`.
fn plot(svg: &mut Svg, y: f64, measure: &Measure, all: &[(i64, Measures)], first: usize) {
    let measures: Vec<Measures> = all.iter().map(|(_, measures)| *measures).collect();
    let values: Vec<f64> = measures.iter().map(measure.value).collect();
    let bands: Vec<Option<Band>> =
        (0..all.len()).map(|at| Band::of(measure, &measures[..at])).collect();
    let (low, high) = limits(&values[first..], measure.is_share);
    let height = |value: f64| y + PLOT * (1.0 - ((value - low) / (high - low)).clamp(0.0, 1.0));
    let x = |at: usize| x(at, first, all.len());
    svg.text("label", LEFT, y - 4.0, "start", measure.name);
    for value in [low, high] {
        svg.line("grid", LEFT, height(value), WIDTH - RIGHT, height(value));
        svg.text("tick", LEFT - 6.0, height(value) + 4.0, "end", &(measure.shown)(value));
    }
    let shown = first..all.len();
    let edge = |at: usize| {
        let (bottom, top) = bands[at]?.ends();
        Some((x(at), height(bottom), height(top)))
    };
    svg.area("band", &shown.clone().filter_map(edge).collect::<Vec<_>>());
    svg.path("line p50", shown.clone().map(|at| (x(at), Some(height(values[at])))));
    for at in shown {
        let is_outside = bands[at].is_some_and(|band| !band.contains(values[at]));
        let (class, size) = if is_outside { ("outside", 8.0) } else { ("mark-night", 4.0) };
        let text = format!("{}: {}", date(all[at].0), (measure.shown)(values[at]));
        let (left, top) = (x(at) - size / 2.0, height(values[at]) - size / 2.0);
        svg.rect(class, left, top, size, size, &text);
    }
}

/// The ends of the axis: the best value, and a round one beyond the worst.
fn limits(values: &[f64], is_share: bool) -> (f64, f64) {
    match is_share {
        true => {
            let worst = values.iter().map(|value| 1.0 - value).fold(0.001, f64::max);
            (1.0 - nice_ceiling(worst).min(1.0), 1.0)
        }
        false => (0.0, nice_ceiling(values.iter().copied().fold(0.0, f64::max))),
    }
}
