//! The sizes of the records' values.
//!
//! Their logarithm is uniform: every doubling of the size has the same share of the records. So
//! most records are small and a few are large, as in applications.

use model::history::RecordId;
use model::random::Random;

/// A range of sizes in bytes, with both ends.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Sizes {
    pub least: usize,
    pub most: usize,
}

impl Sizes {
    /// Every value has this size.
    pub fn exactly(bytes: usize) -> Sizes {
        Sizes { least: bytes, most: bytes }
    }

    /// The size of this record. It depends only on the id, so sizes do not change the schedule.
    pub fn for_record(self, id: RecordId) -> usize {
        if self.least == self.most {
            return self.most;
        }
        let draw = Random::numbered(id.session.0.into(), id.sequence).next();
        let factor = self.ratio().powf(draw as f64 / u64::MAX as f64);
        (self.least as f64 * factor).round() as usize
    }

    /// The expected size in bytes, rounded up.
    pub fn mean(self) -> usize {
        match self.most - self.least {
            0 => self.most,
            width => (width as f64 / self.ratio().ln()).ceil() as usize,
        }
    }

    fn ratio(self) -> f64 {
        self.most as f64 / self.least as f64
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use model::history::Session;

    #[test]
    fn every_doubling_has_the_same_share() {
        let sizes = Sizes { least: 64, most: 1023 };
        let (mut counts, mut sum) = ([0; 4], 0);
        for sequence in 0..8_000 {
            let bytes = sizes.for_record(RecordId { session: Session(2), sequence });
            counts[(bytes / 64).ilog2() as usize] += 1;
            sum += bytes;
        }
        assert!(counts.iter().all(|count| (1_850..2_150).contains(count)), "{counts:?}");
        assert!(sizes.mean().abs_diff(sum / 8_000) < 10);
    }
}
