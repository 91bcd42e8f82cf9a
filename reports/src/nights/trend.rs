//! The trend of one cell: a small chart of each measure by night, with the band in which nights
//! differ only by chance.

use super::compare::{Band, Measure, measures};
use super::{Measures, Night, Nights};
use crate::chart::{Plot, nice_ceiling, table};
use crate::formatting::{counted, date};

/// The most nights in a chart.
const NIGHTS_MAX: usize = 30;

pub(super) struct Trend<'a> {
    pub cell: &'a str,
    /// `12 nights, 2026-11-21 to 2026-12-02`
    pub period: String,
    /// How many of these nights a build without `--release` has measured.
    pub unoptimised: usize,
    pub charts: Vec<Chart>,
    /// HTML
    pub table: String,
}

pub(super) struct Chart {
    pub name: &'static str,
    /// The value of the last night.
    pub last: String,
    /// That value is a loss, or outside of the band.
    pub is_marked: bool,
    /// The labels of the bottom and the top.
    pub scale: [String; 2],
    pub svg: String,
}

/// The start of a night, and what the cell's run measured.
type Point = (i64, Option<Measures>);

/// `None`: no run of the cell has measured anything.
pub(super) fn for_cell<'a>(nights: &Nights, cell: &'a str) -> Option<Trend<'a>> {
    let point = |night: &Night| Some((night.started_wall_ms, night.run(cell)?.measures));
    let all: Vec<Point> = nights.nights.iter().filter_map(point).collect();
    all.iter().find_map(|(_, measures)| *measures)?;
    let charted = measures(&Vec::from_iter(all.iter().filter_map(|(_, night)| *night)));
    let first = all.len().saturating_sub(NIGHTS_MAX);
    let row = |(started, measures): &Point| {
        let cells = charted.iter().map(|measure| shown(measure, measures));
        [date(started)].into_iter().chain(cells).collect()
    };
    let rows: Vec<Vec<String>> = all[first..].iter().map(row).collect();
    let head: Vec<&str> =
        ["night"].into_iter().chain(charted.iter().map(|measure| measure.name)).collect();
    let mut days = [first, all.len() - 1].map(|at| date(all[at].0)[..10].to_string()).to_vec();
    days.dedup();
    let measured = all[first..].iter().filter_map(|(_, measures)| *measures);
    Some(Trend {
        cell,
        period: format!("{}, {}", counted(rows.len() as u64, "night", "nights"), days.join(" to ")),
        unoptimised: measured.filter(|measures| measures.is_unoptimised).count(),
        charts: charted.iter().map(|measure| chart(measure, &all, first)).collect(),
        table: table(cell, &head, &rows),
    })
}

fn shown(measure: &Measure, measures: &Option<Measures>) -> String {
    let shown = measures.as_ref().and_then(|measures| match measure.is_loss() {
        true => Some(measures.all_lost.to_string()),
        false => (measure.value)(measures).map(measure.shown),
    });
    shown.unwrap_or("unknown".to_string())
}

/// Draws the nights from `first` on. A night without a value is a gap.
fn chart(measure: &Measure, all: &[Point], first: usize) -> Chart {
    let values: Vec<_> =
        all.iter().map(|(_, night)| night.as_ref().and_then(measure.value)).collect();
    let bands: Vec<_> =
        (first..all.len()).map(|at| Band::from_earlier(measure, &values[..at])).collect();
    let (points, values) = (&all[first..], &values[first..]);
    let (low, high) = limits(values.iter().flatten().copied(), measure);
    let height = |value: f64| (value - low) / (high - low);
    let is_marked = |at: usize| {
        values[at].is_some_and(|value| {
            measure.is_loss() && value > 0.0 || bands[at].is_some_and(|band| !band.contains(value))
        })
    };
    let mut plot = Plot::new(values.len(), &format!("{} by night", measure.name));
    let ends = bands.iter().map(|band| band.map(|band| band.ends()));
    plot.ranges("band", ends.map(|ends| ends.map(|(low, high)| (height(low), height(high)))));
    plot.line("line", values.iter().map(|value| value.map(height)));
    for (at, (started, measures)) in points.iter().enumerate() {
        let Some(value) = values[at] else { continue };
        let tooltip = format!("{}: {}", &date(started)[..10], shown(measure, measures));
        plot.dot(if is_marked(at) { "marked" } else { "night" }, at, height(value), &tooltip);
    }
    Chart {
        name: measure.name,
        last: shown(measure, &points[points.len() - 1].1),
        is_marked: is_marked(points.len() - 1),
        scale: [low, high].map(|end| if end == 0.0 { "0".into() } else { (measure.shown)(end) }),
        svg: plot.finish(),
    }
}

/// The ends of the axis: the best value, and a round one beyond the worst.
fn limits(values: impl Iterator<Item = f64>, measure: &Measure) -> (f64, f64) {
    match measure.is_share {
        true => {
            let worst = values.map(|value| 1.0 - value).fold(0.001, f64::max);
            (1.0 - nice_ceiling(worst).min(1.0), 1.0)
        }
        false => (0.0, nice_ceiling(values.fold((measure.least)(0.0), f64::max))),
    }
}
