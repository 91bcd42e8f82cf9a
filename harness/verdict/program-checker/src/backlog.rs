//! How many records were waiting for the program over time.

use crate::checks::Anomaly;
use crate::observed::Observed;
use crate::report::{Backlog, Kind};
use std::collections::BTreeSet;

const INTERVALS_MAX: u64 = 600;

/// Counts the due records that were sent and not yet delivered at the end of each interval.
/// Intervals are whole seconds. Lost records do not count.
pub(crate) fn measure(observed: &Observed, anomalies: &[Anomaly]) -> Backlog {
    let losses = anomalies.iter().filter(|anomaly| anomaly.kind == Kind::Lost);
    let lost = BTreeSet::from_iter(losses.filter_map(|anomaly| anomaly.record));
    let end_ms = observed.records().map(|record| record.sent_ms).max().unwrap_or(0);
    let interval_ms = 1000 * end_ms.div_ceil(1000 * INTERVALS_MAX).max(1);
    let mut records = vec![0; (end_ms / interval_ms + 1) as usize];
    for record in observed.due().filter(|record| !lost.contains(&record.number)) {
        let first = (record.sent_ms / interval_ms) as usize;
        let end = record.delivered_ms.map_or(usize::MAX, |at_ms| (at_ms / interval_ms) as usize);
        records.iter_mut().take(end).skip(first).for_each(|count| *count += 1);
    }
    Backlog { interval_ms, records }
}
