//! Arithmetic on ranges of numbers that are not negative, and that may be known only in part.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// A range of values, with their mean.
#[derive(Clone, Copy, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct Bounds {
    pub min: f64,
    pub mean: f64,
    pub max: f64,
}

impl Bounds {
    /// A range with a single value.
    pub fn exactly(value: f64) -> Bounds {
        Bounds::between(value, value)
    }

    /// A range whose mean is its midpoint.
    pub fn between(min: f64, max: f64) -> Bounds {
        Bounds { min, mean: f64::midpoint(min, max), max }
    }

    /// `function` must not decrease.
    pub fn map(self, function: impl Fn(f64) -> f64) -> Bounds {
        self.combine(self, |value, _| function(value))
    }

    fn combine(self, other: Bounds, function: impl Fn(f64, f64) -> f64) -> Bounds {
        Bounds {
            min: function(self.min, other.min),
            mean: function(self.mean, other.mean),
            max: function(self.max, other.max),
        }
    }
}

/// As with [`crate::count::Count`], an unknown figure is never 0.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum Figure {
    Known(Bounds),
    /// The bounds are those of the known part.
    AtLeast(Bounds),
    Unknown,
}

impl Figure {
    /// An incomplete figure is a lower bound, or unknown if the mean of its known part is 0.
    pub fn new(known_part: Bounds, is_complete: bool) -> Figure {
        match is_complete {
            true => Figure::Known(known_part),
            false if known_part.mean > 0.0 => Figure::AtLeast(known_part),
            false => Figure::Unknown,
        }
    }

    /// The mean of samples, within the extremes of all of them.
    pub fn mean_of(samples: &[Figure]) -> Figure {
        if samples.is_empty() {
            return Figure::Unknown;
        }
        let parts = || samples.iter().map(|sample| sample.known_part());
        let bounds = Bounds {
            min: parts().map(|part| part.min).fold(f64::INFINITY, f64::min),
            mean: parts().map(|part| part.mean).sum::<f64>() / samples.len() as f64,
            max: parts().map(|part| part.max).fold(0.0, f64::max),
        };
        Figure::new(bounds, samples.iter().all(|sample| sample.is_known()))
    }

    /// All zero for an unknown figure.
    pub fn known_part(self) -> Bounds {
        match self {
            Figure::Known(bounds) | Figure::AtLeast(bounds) => bounds,
            Figure::Unknown => Bounds::default(),
        }
    }

    /// Whether it is known completely; false for a lower bound.
    pub fn is_known(self) -> bool {
        matches!(self, Figure::Known(_))
    }

    /// The sum, which is known completely only if both figures are.
    pub fn plus(self, other: Figure) -> Figure {
        let sum = self.known_part().combine(other.known_part(), |own, other| own + other);
        Figure::new(sum, self.is_known() && other.is_known())
    }

    /// Multiplies minimum by minimum, mean by mean, and maximum by maximum.
    pub fn times(self, factor: Bounds) -> Figure {
        Figure::new(self.known_part().combine(factor, |own, other| own * other), self.is_known())
    }

    /// Caps the minimum, the mean and the maximum at `limit`.
    pub fn at_most(self, limit: f64) -> Figure {
        Figure::new(self.known_part().map(|value| value.min(limit)), self.is_known())
    }
}
