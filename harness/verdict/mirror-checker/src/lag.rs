//! Measures how far a copy is behind its source, as the readers of the two saw it.

use crate::partition::Partition;
use crate::report::{Delay, Lag};

const SAMPLE_MS: u32 = 1000;

pub(crate) struct Meter {
    samples: Vec<Lag>,
    /// By sample: the change in the number of records.
    changes: Vec<i64>,
    delays_ms: Vec<u32>,
}

impl Meter {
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
        // The samples before this one have the age of an earlier record.
        let mut aged = 0usize;
        // A gap is not lag: it never closes.
        for record in passed.iter().filter(|record| record.is_copied()).chain(rest) {
            let Some(read_ms) = record.row.live_ms() else { continue };
            if read_ms >= started_ms {
                self.delays_ms.extend(record.copied_ms.map(|at_ms| at_ms.saturating_sub(read_ms)));
            }
            let from = sample_after(read_ms);
            let to = record.copied_ms.map_or(count, sample_after).max(from);
            self.changes[from] += 1;
            self.changes[to] -= 1;
            for sample in &mut self.samples[aged.clamp(from, to)..to] {
                sample.age_ms = sample.age_ms.max(sample.at_ms - u64::from(read_ms));
            }
            aged = aged.max(to);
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
        let at = |percent: usize| self.delays_ms[(count * percent).div_ceil(100) - 1].into();
        let delay = (count > 0).then(|| Delay { p50_ms: at(50), p99_ms: at(99), max_ms: at(100) });
        (delay, self.samples)
    }
}
