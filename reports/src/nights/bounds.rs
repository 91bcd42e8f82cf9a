//! What repeated faults without a loss prove: a bound for the probability that one of them loses
//! records.

use super::Nights;
use crate::formatting;
use model::verdict::VerdictKind;
use std::collections::BTreeMap;

/// Fewer repetitions exclude almost nothing.
const REPEATED_MIN: u64 = 10;
/// The probability of no loss in all repetitions, if one of them lost records as often as the bound
/// says.
const DOUBT: f64 = 0.05;

/// One kind of fault in one cell.
pub(super) struct Bound {
    pub cell: String,
    pub fault: String,
    /// How often it hit a leader or an in-sync follower with sends in flight since the last loss.
    pub repeated: u64,
}

impl Bound {
    /// The share of such faults that may lose records, at most.
    pub fn share(&self) -> String {
        let share = 1.0 - DOUBT.powf(1.0 / self.repeated as f64);
        // Rounded up, because it is a bound.
        formatting::percent((share * 1_000.0).ceil() / 1_000.0)
    }
}

/// The bounds of a cell, in the order of the faults' names.
pub(super) fn for_cell(nights: &Nights, cell: &str) -> Vec<Bound> {
    let runs = nights.nights.iter().rev().filter_map(|night| night.run(cell));
    let has_lost_nothing = |run: &&super::NightRun| run.lost().lower_bound() == 0;
    let mut faults: BTreeMap<&String, u64> = BTreeMap::new();
    let is_evidence =
        |run: &&super::NightRun| run.verdict != VerdictKind::Unknown && run.lost().is_known();
    for run in runs.take_while(has_lost_nothing).filter(is_evidence) {
        for (fault, count) in &run.faults {
            *faults.entry(fault).or_default() += count;
        }
    }
    let repeated = faults.into_iter().filter(|(_, repeated)| *repeated >= REPEATED_MIN);
    repeated
        .map(|(fault, repeated)| Bound { cell: cell.to_string(), fault: fault.clone(), repeated })
        .collect()
}
