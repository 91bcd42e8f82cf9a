//! Numbers of records that a run may know only in part. An unknown number is never shown as 0.

use crate::formatting::grouped;
use model::finding::{Check, CheckVerdict, Kind};
use model::verdict::Verdict;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use std::fmt;

/// Is displayed as `1,204`, `at least 1,204` or `unknown`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum Count {
    Known(u64),
    /// Never 0.
    AtLeast(u64),
    Unknown,
}

impl Count {
    /// An incomplete count is a lower bound, or unknown if nothing was found.
    pub fn new(found: u64, is_complete: bool) -> Count {
        match (found, is_complete) {
            (_, true) => Count::Known(found),
            (0, false) => Count::Unknown,
            (_, false) => Count::AtLeast(found),
        }
    }

    /// The lost records of a run: acknowledged ones, and those that a producer with acks=0 reported
    /// as sent.
    pub fn lost(verdict: &Verdict) -> Count {
        let counts = &verdict.counts;
        let lost = Count::from_check(verdict, Kind::LostWrite);
        // A check with findings is invalid, even if other partitions could not be read.
        let accounted = counts.ok_read + counts.ok_removed + lost.lower_bound();
        let is_complete = lost.is_known() && (lost == Count::Known(0) || accounted >= counts.ok);
        [Count::new(lost.lower_bound(), is_complete), Count::missing(verdict)].into_iter().sum()
    }

    /// Those of the lost records that were sent with acks=0.
    pub fn missing(verdict: &Verdict) -> Count {
        let counts = &verdict.counts;
        let accounted = counts.unacknowledged_read + counts.unacknowledged_missing;
        Count::new(counts.unacknowledged_missing, accounted >= counts.unacknowledged)
    }

    /// The records with findings of this kind.
    pub fn from_check(verdict: &Verdict, kind: Kind) -> Count {
        let check = verdict.checks.iter().find(|check| check.name == kind.as_str());
        check.map_or(Count::Unknown, Count::found_by)
    }

    pub(crate) fn found_by(check: &Check) -> Count {
        Count::new(check.count, check.verdict != CheckVerdict::Unknown)
    }

    /// 0 for an unknown count, so it must not be shown as the count.
    pub fn lower_bound(self) -> u64 {
        match self {
            Count::Known(count) | Count::AtLeast(count) => count,
            Count::Unknown => 0,
        }
    }

    /// Whether it is exact; false for a lower bound.
    pub fn is_known(self) -> bool {
        matches!(self, Count::Known(_))
    }
}

impl std::iter::Sum for Count {
    fn sum<I: Iterator<Item = Count>>(counts: I) -> Count {
        counts.fold(Count::Known(0), |sum, next| {
            Count::new(sum.lower_bound() + next.lower_bound(), sum.is_known() && next.is_known())
        })
    }
}

impl fmt::Display for Count {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Count::Known(count) => f.pad(&grouped(count)),
            Count::AtLeast(count) => f.pad(&format!("at least {}", grouped(count))),
            Count::Unknown => f.pad("unknown"),
        }
    }
}
