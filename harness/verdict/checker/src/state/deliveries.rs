//! Counts the records of transactions that a log has acknowledged, whether they committed or not.
//!
//! Offsets alone overstate the size of such a log, because many of them are markers.

/// The number of records between two entries of `steps`.
const STEP: u64 = 64;

#[derive(Default)]
pub(crate) struct Deliveries {
    pub(crate) count: u64,
    offset_max: i64,
    /// `offset_max` after each `STEP` records.
    steps: Vec<i64>,
}

impl Deliveries {
    pub(crate) fn add(&mut self, offset: i64) {
        self.count += 1;
        self.offset_max = self.offset_max.max(offset);
        if self.count.is_multiple_of(STEP) {
            self.steps.push(self.offset_max);
        }
    }

    /// A lower bound for the number of records at this offset or below it.
    pub(crate) fn up_to(&self, offset: i64) -> u64 {
        self.steps.partition_point(|step| *step <= offset) as u64 * STEP
    }
}
