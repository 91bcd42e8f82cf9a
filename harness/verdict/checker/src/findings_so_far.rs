//! Findings that are final before the history ends.
//!
//! Guarantees: the final report has the same or higher counts, unless spilled memory is lost.
//! Missing records are not included, because only the final reads reveal them, nor is anything that
//! a later outcome may still change.

use crate::Checker;
use crate::state::transactions::EarlyRead;
use model::finding::Kind;
use std::collections::BTreeSet;

impl Checker {
    /// The kinds of anomalies found so far, with their counts.
    pub fn findings_so_far(&self) -> Vec<(Kind, u64)> {
        let (transactions, groups) = (&self.transactions, &self.groups);
        let logs = || self.logs.iter();
        let early = |wanted: &dyn Fn(&EarlyRead) -> bool| {
            let slots = transactions.early.iter().filter(|read| wanted(read)).map(|read| read.slot);
            slots.collect::<BTreeSet<u32>>().len() as u64
        };
        let transaction_of = |early: &EarlyRead| &transactions.list[early.transaction as usize];
        let group_logs = || groups.list.iter().flat_map(|group| group.logs.values());
        let all = [
            (Kind::Duplicate, self.records.duplicate_count()),
            (Kind::Corrupted, logs().map(|log| log.corrupted.len() as u64).sum()),
            (Kind::NonmonotonicPoll, logs().map(|log| log.backward.len() as u64).sum()),
            (
                Kind::G1a,
                transactions.aborted_reads.len() as u64
                    + early(&|read| transaction_of(read).is_aborted()),
            ),
            (
                Kind::G1b,
                early(&|read| {
                    !read.own
                        && transaction_of(read).has_ended()
                        && !transaction_of(read).is_aborted()
                }),
            ),
            (Kind::PrecommittedRead, early(&|read| read.own)),
            (Kind::LostCommit, group_logs().map(|log| log.lost.len() as u64).sum()),
            (Kind::CommitRegression, group_logs().map(|log| log.regressed.len() as u64).sum()),
            (Kind::DoubleOwner, groups.list.iter().map(|group| group.doubles.len() as u64).sum()),
        ];
        all.into_iter().filter(|(_, count)| *count > 0).collect()
    }
}
