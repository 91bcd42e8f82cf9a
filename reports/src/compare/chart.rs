//! Scatter plots of each setting's lost records against its latency and against its outages.
//!
//! Horizontal positions are percentages and vertical ones pixels, so that labels keep their size on
//! any screen.

use super::samples::{Spread, Unit};
use super::{Cell, Comparison, Samples, Setting, letter};
use crate::chart::nice_ceiling;

const LEFT: f64 = 13.0;
const RIGHT: f64 = 92.0;
const TOP: f64 = 14.0;
const BOTTOM: f64 = 142.0;
/// Points that are closer, in percent and in pixels, share a label.
const NEAR: (f64, f64) = (4.0, 13.0);

pub struct Chart {
    pub title: &'static str,
    /// Positions and labels.
    pub x_ticks: Vec<(f64, String)>,
    pub y_ticks: Vec<(f64, String)>,
    pub points: Vec<Point>,
}

pub struct Point {
    pub x: Spread,
    pub y: Spread,
    pub class: &'static str,
    /// Empty if an earlier point names it.
    pub label: String,
    pub description: String,
}

pub fn charts(comparison: &Comparison) -> Vec<Chart> {
    if comparison.has_mirror() {
        return Vec::new();
    }
    let latency = |setting: &Setting| setting.cost.latency_p50_ms.spread();
    let outage = |setting: &Setting| total(comparison, setting, Cell::outage_ms);
    let charts = [
        chart(comparison, "median latency without faults", Unit::Milliseconds, latency),
        chart(comparison, "outage of writes, all faults together", Unit::Seconds, outage),
    ];
    charts.into_iter().flatten().collect()
}

/// The sum over the columns that any setting has measured. `None`: this setting lacks one of them,
/// and would look better than it is.
fn total(comparison: &Comparison, setting: &Setting, of: fn(&Cell) -> Samples) -> Option<Spread> {
    let is_measured = |at| comparison.column(at).any(|cell| of(cell).spread().is_some());
    let cells = setting.cells.iter().enumerate().filter(|(at, _)| is_measured(*at));
    let spreads: Vec<Spread> = cells.map(|(_, cell)| of(cell).spread()).collect::<Option<_>>()?;
    spreads.into_iter().reduce(|sum, spread| Spread {
        min: sum.min + spread.min,
        median: sum.median + spread.median,
        max: sum.max + spread.max,
    })
}

fn chart(
    comparison: &Comparison,
    title: &'static str,
    unit: Unit,
    x_of: impl Fn(&Setting) -> Option<Spread>,
) -> Option<Chart> {
    let rows = comparison.settings.iter().enumerate();
    let values = Vec::from_iter(rows.filter_map(|(row, setting)| {
        Some((row, x_of(setting)?, total(comparison, setting, Cell::lost)?))
    }));
    let x_max = nice_ceiling(values.iter().map(|(_, x, _)| x.max).reduce(f64::max)?);
    let y_max = nice_ceiling(values.iter().map(|(.., y)| y.max).fold(10.0, f64::max));
    let x_at = |value: f64| ((LEFT + (RIGHT - LEFT) * value / x_max) * 10.0).round() / 10.0;
    let y_at = |value: f64| (BOTTOM + (TOP - BOTTOM) * value / y_max).round();
    let place = |of: Spread, at: &dyn Fn(f64) -> f64| Spread {
        min: at(of.min),
        median: at(of.median),
        max: at(of.max),
    };
    let mut points: Vec<Point> = Vec::new();
    for (row, x, y) in values {
        let class = match comparison.recommended == Some(row) {
            _ if y.max > 0.0 => "lost",
            true => "held",
            false => "not-promised",
        };
        let description = format!(
            "{}: {} lost, {}",
            comparison.settings[row].label,
            Unit::Records.text(y.median),
            unit.text(x.median)
        );
        let (x, y, mut label) = (place(x, &x_at), place(y, &y_at), letter(row));
        let is_near = |other: &&mut Point| {
            !other.label.is_empty()
                && (other.x.median - x.median).abs() < NEAR.0
                && (other.y.median - y.median).abs() < NEAR.1
        };
        if let Some(near) = points.iter_mut().find(is_near) {
            near.label += &format!(" {}", std::mem::take(&mut label));
        }
        points.push(Point { x, y, class, label, description });
    }
    let ticks = |max: f64, unit: Unit, at: &dyn Fn(f64) -> f64| {
        [0.0, max / 2.0, max].map(|value| (at(value), unit.text(value))).to_vec()
    };
    Some(Chart {
        title,
        x_ticks: ticks(x_max, unit, &x_at),
        y_ticks: ticks(y_max, Unit::Records, &y_at),
        points,
    })
}
