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
        let group_logs = || groups.list.iter().flat_map(|group| group.logs.values());
        let transaction_of = |read: &EarlyRead| &transactions.list[read.transaction as usize];
        let aborted_later = self.count_early_reads(|read| transaction_of(read).is_aborted());
        let not_aborted = self.count_early_reads(|read| {
            let transaction = transaction_of(read);
            !read.own && transaction.has_ended() && !transaction.is_aborted()
        });
        let all = [
            (Kind::Duplicate, self.records.duplicate_count()),
            (Kind::Corrupted, logs().map(|log| log.corrupted.len() as u64).sum()),
            (Kind::NonmonotonicPoll, logs().map(|log| log.backward.len() as u64).sum()),
            (Kind::G1a, transactions.aborted_reads.len() as u64 + aborted_later),
            (Kind::G1b, not_aborted),
            (Kind::PrecommittedRead, self.count_early_reads(|read| read.own)),
            (Kind::LostCommit, group_logs().map(|log| log.lost.len() as u64).sum()),
            (Kind::CommitRegression, group_logs().map(|log| log.regressed.len() as u64).sum()),
            (Kind::DoubleOwner, groups.list.iter().map(|group| group.doubles.len() as u64).sum()),
        ];
        all.into_iter().filter(|(_, count)| *count > 0).collect()
    }

    /// The number of distinct records with a matching read before their commit was requested.
    fn count_early_reads(&self, is_match: impl Fn(&EarlyRead) -> bool) -> u64 {
        let reads = self.transactions.early.iter().filter(|read| is_match(read));
        let slots: BTreeSet<u32> = reads.map(|read| read.slot).collect();
        slots.len() as u64
    }
}
