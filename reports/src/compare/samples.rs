//! Repeated measurements of one figure: their median, their range, and whether two figures differ.

use crate::formatting::grouped;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// With fewer trials, the range says nothing about the noise.
pub(super) const TRIALS_MIN: usize = 3;
/// Two sets of three samples of the same distribution have separate ranges in one of ten cases. So
/// the ranges have to be this far apart.
pub(super) const GAP_MIN: f64 = 1.1;

/// In the order of the trials.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct Samples(Vec<f64>);

#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Spread {
    pub min: f64,
    pub median: f64,
    pub max: f64,
}

#[derive(Clone, Copy)]
pub(super) enum Unit {
    Records,
    Milliseconds,
    /// Of samples in milliseconds.
    Seconds,
    /// Thousands of records a second.
    Thousands,
}

impl Unit {
    pub fn number(self, value: f64) -> String {
        let value = match self {
            Unit::Records => return grouped(value.ceil() as u64),
            Unit::Milliseconds => value,
            Unit::Seconds | Unit::Thousands => value / 1000.0,
        };
        if value > 0.0 && value < 0.095 {
            format!("{:.2}", value.max(0.01))
        } else if value > 0.0 && value < 9.95 {
            format!("{value:.1}")
        } else {
            grouped(value.round() as u64)
        }
    }

    pub fn text(self, value: f64) -> String {
        self.number(value)
            + match self {
                Unit::Records => "",
                Unit::Milliseconds => " ms",
                Unit::Seconds => " s",
                Unit::Thousands => "k/s",
            }
    }
}

impl FromIterator<f64> for Samples {
    fn from_iter<I: IntoIterator<Item = f64>>(values: I) -> Samples {
        Samples(values.into_iter().collect())
    }
}

impl Samples {
    /// Adds the measurement of the next trial.
    pub fn push(&mut self, value: f64) {
        self.0.push(value);
    }

    pub(crate) fn spread(&self) -> Option<Spread> {
        let mut sorted = self.0.clone();
        sorted.sort_by(f64::total_cmp);
        let (min, max) = (*sorted.first()?, *sorted.last()?);
        let median = f64::midpoint(sorted[(sorted.len() - 1) / 2], sorted[sorted.len() / 2]);
        Some(Spread { min, median, max })
    }

    /// Of an even number of samples, the mean of the middle two. `None`: there are no samples.
    pub fn median(&self) -> Option<f64> {
        self.spread().map(|spread| spread.median)
    }

    /// Whether there are enough samples to compare them with others.
    pub fn shows_noise(&self) -> bool {
        self.0.len() >= TRIALS_MIN
    }

    /// Whether this figure is higher than the other one by more than the noise.
    pub fn exceeds(&self, other: &Samples) -> bool {
        let spreads = self.spread().zip(other.spread());
        self.shows_noise()
            && other.shows_noise()
            && spreads.is_some_and(|(spread, other)| spread.min > other.max * GAP_MIN)
    }

    /// The median with its unit, or `?`, and the range in parentheses if it is more than one value.
    pub(super) fn text(&self, unit: Unit) -> (String, String) {
        let Some(Spread { min, median, max }) = self.spread() else {
            return ("?".into(), String::new());
        };
        let (min, max) = (unit.number(min), unit.number(max));
        (unit.text(median), if min == max { String::new() } else { format!("({min}–{max})") })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_difference_within_the_noise_is_none() {
        let exceeds =
            |values: &[f64]| Samples(values.to_vec()).exceeds(&Samples(vec![8.0, 10.0, 9.0]));
        assert!(exceeds(&[12.0, 13.0, 12.0]));
        assert!(!exceeds(&[9.5, 30.0, 30.0]), "the ranges overlap");
        assert!(!exceeds(&[10.2, 10.3, 10.4]), "the ranges are close");
        assert!(!exceeds(&[50.0, 50.0]), "too few trials");
    }

    #[test]
    fn a_single_lost_record_is_not_rounded_away_and_no_sample_is_not_zero() {
        assert_eq!(Samples(vec![1.0, 0.0]).text(Unit::Records), ("1".into(), "(0–1)".into()));
        assert_eq!(Samples::default().text(Unit::Records).0, "?");
    }
}
