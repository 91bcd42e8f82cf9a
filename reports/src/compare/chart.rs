//! The curves of each setting's latency against the load, on logarithmic axes.
//!
//! Horizontal positions are percentages and vertical ones pixels, so that labels keep their size on
//! any screen. Curves often coincide, so a legend names them.

use super::samples::Unit;
use super::{Comparison, Cost};
use crate::formatting::grouped;

const LEFT: f64 = 17.0;
const RIGHT: f64 = 92.0;
const TOP: f64 = 10.0;
const BOTTOM: f64 = 130.0;

pub struct Chart {
    pub title: &'static str,
    /// Positions and labels.
    pub x_ticks: Vec<(f64, String)>,
    pub y_ticks: Vec<(f64, String)>,
    /// One for each setting.
    pub curves: Vec<Vec<Point>>,
}

pub struct Point {
    pub x: f64,
    pub y: f64,
    pub is_machine_busy: bool,
    pub description: String,
}

struct Measurement {
    rate_per_s: f64,
    /// The median and the p99.
    latencies_ms: [f64; 2],
    is_machine_busy: bool,
}

/// From one power of ten to a higher one.
struct Axis {
    exponents: (i32, i32),
    ends: (f64, f64),
}

impl Axis {
    fn new(values: impl Iterator<Item = f64> + Clone, ends: (f64, f64)) -> Axis {
        let exponents = values.map(|value| value.log10().clamp(-1.0, 9.0));
        let least = exponents.clone().fold(9.0, f64::min).floor() as i32;
        let most = exponents.fold(-1.0, f64::max).ceil() as i32;
        Axis { exponents: (least, most.max(least + 1)), ends }
    }

    fn position(&self, value: f64) -> f64 {
        let ((least, most), (from, to)) = (self.exponents, self.ends);
        let share = (value.log10() - f64::from(least)) / f64::from(most - least);
        ((from + (to - from) * share.clamp(0.0, 1.0)) * 10.0).round() / 10.0
    }

    fn ticks(&self, label: fn(f64) -> String) -> Vec<(f64, String)> {
        let values = (self.exponents.0..=self.exponents.1).map(|exponent| 10f64.powi(exponent));
        values.map(|value| (self.position(value), label(value))).collect()
    }
}

/// None if the load did not rise.
pub fn charts(comparison: &Comparison) -> Vec<Chart> {
    let curves = Vec::from_iter(comparison.settings.iter().map(|setting| sustained(&setting.cost)));
    if !comparison.is_of_cluster() || curves.iter().all(|curve| curve.len() < 2) {
        return Vec::new();
    }
    let all = curves.iter().flatten();
    let rates = Axis::new(all.clone().map(|measured| measured.rate_per_s), (LEFT, RIGHT));
    let chart = |(kind, title): (usize, &'static str)| {
        let latencies =
            Axis::new(all.clone().map(|measured| measured.latencies_ms[kind]), (BOTTOM, TOP));
        let point = |measured: &Measurement| Point {
            x: rates.position(measured.rate_per_s),
            y: latencies.position(measured.latencies_ms[kind]),
            is_machine_busy: measured.is_machine_busy,
            description: format!(
                "{} at {} records a second",
                Unit::Milliseconds.text(measured.latencies_ms[kind]),
                grouped(measured.rate_per_s as u64)
            ),
        };
        Chart {
            title,
            x_ticks: rates.ticks(|rate| match rate {
                1e6.. => format!("{}M", rate / 1e6),
                1e3.. => format!("{}k", rate / 1e3),
                _ => rate.to_string(),
            }),
            y_ticks: latencies.ticks(|ms| match ms {
                1e3.. => format!("{} s", ms / 1e3),
                _ => format!("{ms} ms"),
            }),
            curves: curves.iter().map(|curve| curve.iter().map(point).collect()).collect(),
        }
    };
    ["Median latency", "p99 latency"].into_iter().enumerate().map(chart).collect()
}

/// At a rate that is not sustained, the latency grows with the length of the measurement.
fn sustained(cost: &Cost) -> Vec<Measurement> {
    let first =
        cost.rate_per_s.map(|rate| (rate, &cost.latency_p50_ms, &cost.latency_p99_ms, None));
    let steps = cost.steps.iter().filter(|step| step.is_sustained);
    let steps = steps.map(|step| {
        (step.rate_per_s, &step.latency_p50_ms, &step.latency_p99_ms, step.is_machine_busy)
    });
    let measurements = first.into_iter().chain(steps).filter_map(|(rate, p50, p99, is_busy)| {
        Some(Measurement {
            rate_per_s: rate as f64,
            latencies_ms: [p50.median()?, p99.median()?],
            is_machine_busy: is_busy == Some(true),
        })
    });
    measurements.collect()
}
