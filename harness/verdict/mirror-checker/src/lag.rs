//! Measures how far a copy is behind its source, as the readers of the two saw it.

use crate::partition::Partition;
use crate::report::{Delay, Lag};

const SAMPLE_MS: u32 = 1000;

/// Adds up the lag and the delays of the partitions of one flow.
pub(crate) struct Meter {
    samples: Vec<Lag>,
    /// For each sample: by how many records its lag differs from that of the previous sample.
    changes: Vec<i64>,
    /// For each record: the time from its first read in the source to that in the copy.
    delays_ms: Vec<u32>,
}

impl Meter {
    /// A meter with one sample for each second from 0 to `end_ms`.
    pub fn until(end_ms: u32) -> Meter {
        let seconds = 0..=end_ms.div_ceil(SAMPLE_MS);
        let times = seconds.map(|second| u64::from(second) * u64::from(SAMPLE_MS));
        let samples: Vec<_> = times.map(|at_ms| Lag { at_ms, ..Lag::default() }).collect();
        let changes = vec![0; samples.len() + 1];
        Meter { samples, changes, delays_ms: Vec::new() }
    }

    pub fn add(&mut self, partition: &Partition) {
        let count = self.samples.len();
        let sample_after = |at_ms: u32| (at_ms.div_ceil(SAMPLE_MS) as usize).min(count);
        let (passed, rest) = partition.split_at_mirror();
        let started_ms = partition.started_ms();
        // The samples before this index already have their age, from an older record.
        let mut first_without_age = 0usize;
        // A record that the mirror has passed without copying it is a gap, and not lag.
        for record in passed.iter().filter(|record| record.is_copied()).chain(rest) {
            let Some(read_ms) = record.row.live_ms() else { continue };
            if read_ms >= started_ms
                && let Some(copied_ms) = record.copied_ms
            {
                self.delays_ms.push(copied_ms.saturating_sub(read_ms));
            }
            // The record counts as lag in the samples `from..to`.
            let from = sample_after(read_ms);
            let to = record.copied_ms.map_or(count, sample_after).max(from);
            self.changes[from] += 1;
            self.changes[to] -= 1;
            for sample in &mut self.samples[first_without_age.clamp(from, to)..to] {
                sample.age_ms = sample.age_ms.max(sample.at_ms - u64::from(read_ms));
            }
            first_without_age = first_without_age.max(to);
        }
    }

    pub fn finish(mut self) -> (Option<Delay>, Vec<Lag>) {
        let mut records = 0;
        for (sample, change) in self.samples.iter_mut().zip(self.changes) {
            records += change;
            sample.records = records.unsigned_abs();
        }
        self.delays_ms.sort_unstable();
        let count = self.delays_ms.len();
        let percentile =
            |percent: usize| self.delays_ms[(count * percent).div_ceil(100) - 1].into();
        let delay = (count > 0).then(|| Delay {
            p50_ms: percentile(50),
            p99_ms: percentile(99),
            max_ms: percentile(100),
        });
        (delay, self.samples)
    }
}
