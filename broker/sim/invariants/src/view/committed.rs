//! For each log: all committed records, and which replicas have them or must have them.
//!
//! Guarantees: a batch is committed once some replica's high watermark has passed it, and stays
//! committed. Every replica's log is compared with the committed records up to its own high
//! watermark, each batch once in each process. A replica is accountable for records that it had and
//! that no fault has destroyed since. When the last eligible copy is destroyed, the records may be
//! lost for good.

use super::replica_logs::{Entry, ReplicaLog, ReplicaLogs};
use super::state::{LogId, Members, PartitionState};
use rustc_hash::FxHashMap;

/// Committed records up to `end_offset`, from the end of the previous range, with the same state on
/// all replicas.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Range {
    pub end_offset: i64,
    /// Replicas that had the records, without a fault since: if these lose them, it is a bug.
    pub accountable: Members,
    /// Replicas that have the records.
    pub has: Members,
    /// Replicas whose copy a fault destroyed, and that have not fetched the records again.
    pub damaged: Members,
    /// No eligible copy that counts is left.
    pub may_be_lost: bool,
    /// The leader epoch of the replica whose high watermark passed the records first.
    pub leader_epoch: i32,
}

/// An advance of a replica's high watermark.
#[derive(Clone, Copy, Debug)]
pub struct Advance {
    pub now_ns: u64,
    pub node: u16,
    /// The replica is the leader, whose log defines what is committed.
    pub leads: bool,
    /// Whether the replica's copy counts. That of a quorum observer does not.
    pub counts: bool,
    pub log_start_offset: i64,
    pub high_watermark: i64,
    pub leader_epoch: i32,
    /// Replicas that had the records at this time.
    pub holders: Members,
}

/// A replica lacks a committed record, or has another one in its place.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Difference {
    pub offset: i64,
    pub may_be_lost: bool,
    pub committed: Entry,
    /// `None`: the log ends before it, or has a gap.
    pub found: Option<Entry>,
}

/// Committed records that faults may have destroyed for good.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct PermittedLoss {
    /// Records from this offset on may be lost.
    pub from_offset: i64,
    /// Records that were committed until then may be lost.
    pub until_ns: u64,
}

#[derive(Default)]
pub struct CommittedLog {
    entries: Vec<Entry>,
    ranges: Vec<Range>,
    /// The start offset of the first range.
    start_offset: i64,
    end_offset: i64,
    permitted_loss: Option<PermittedLoss>,
    /// Up to which offset each node's log was compared.
    verified: FxHashMap<u16, i64>,
    /// Nodes whose copy a fault destroyed. A leader may still rely on what such a node reported
    /// before.
    lost: FxHashMap<u16, Lost>,
    /// The highest log start offset at which a replica was reset behind retention, without the
    /// producer state from below.
    producer_state_lost_below: i64,
    /// After a permitted loss, other records replaced committed ones.
    replaced: Option<Replaced>,
    /// Replicas may compact the log, each for itself.
    is_compacted: bool,
    /// The replicas that were sure to have all records when the metadata changed last; empty if it
    /// never did.
    eligible: Members,
    /// The leader epoch that began with the latest unclean election; 0 without one.
    unclean_epoch: i32,
}

/// The part of a copy that a fault destroyed.
#[derive(Clone, Copy, Debug)]
struct Lost {
    from: i64,
    /// Another process has opened the log since.
    is_reopened: bool,
}

/// From which offset and leader epoch on committed records were replaced.
#[derive(Clone, Copy, Debug)]
struct Replaced {
    offset: i64,
    leader_epoch: i32,
    /// The highest epoch of the lost records. It exceeds `leader_epoch` if an old copy of a disk
    /// has brought older records back.
    lost_epoch: i32,
}

/// The result of an advanced high watermark.
#[derive(Debug, Default)]
pub struct Advanced {
    /// Indexes of newly committed entries.
    pub fresh: std::ops::Range<usize>,
    pub difference: Option<Difference>,
}

impl CommittedLog {
    pub fn end_offset(&self) -> i64 {
        self.end_offset
    }

    pub fn entries(&self) -> &[Entry] {
        &self.entries
    }

    pub fn ranges(&self) -> &[Range] {
        &self.ranges
    }

    /// The end of the last records that were committed before this leader epoch and may not be
    /// lost.
    pub fn required_end_offset(&self, leader_epoch: i32) -> i64 {
        let is_due = |range: &&Range| !range.may_be_lost && range.leader_epoch < leader_epoch;
        self.ranges.iter().rev().find(is_due).map_or(0, |range| range.end_offset)
    }

    /// Whether a returning replica still has records that were committed before a permitted loss
    /// replaced them. It will truncate them when it follows the current leader.
    fn is_lost_leftover(&self, offset: i64, found: Option<&Entry>) -> bool {
        self.replaced.zip(found).is_some_and(|(replaced, found)| {
            replaced.offset <= offset && found.leader_epoch < replaced.leader_epoch
        })
    }

    /// Whether a batch that differs from the committed one is among those that a permitted loss
    /// replaced, also by older ones.
    fn was_replaced(&self, difference: &Difference) -> bool {
        let (offset, found) = (difference.offset, difference.found.as_ref());
        let is_of_lost_epoch = self.replaced.zip(found).is_some_and(|(replaced, found)| {
            replaced.offset <= offset && found.leader_epoch <= replaced.lost_epoch
        });
        is_of_lost_epoch || self.is_lost_leftover(offset, found)
    }

    /// The committed records that may be lost, or were.
    pub fn permitted_loss(&self) -> Option<PermittedLoss> {
        self.permitted_loss
    }

    /// From now on, a replica may lack batches in the middle of the log, or records of a batch.
    pub fn compacted(&mut self) {
        self.is_compacted = true;
    }

    /// Whether replicas may lack some of its entries because of compaction.
    pub fn is_compacted(&self) -> bool {
        self.is_compacted
    }

    /// A replica had no record in common with the leader's log, and was reset to this start offset.
    pub fn reset_to(&mut self, log_start_offset: i64) {
        self.producer_state_lost_below = self.producer_state_lost_below.max(log_start_offset);
    }

    /// The node has opened a log without records. If a fault destroyed some below its start offset,
    /// their producer state is gone too.
    pub fn reopened_empty(&mut self, node: u16, log_start_offset: i64) {
        if self.lost.get(&node).is_some_and(|lost| lost.from < log_start_offset) {
            cov_mark::hit!(producer_state_of_deleted_records_destroyed);
            self.reset_to(log_start_offset);
        }
    }

    /// Below this offset, a retried batch may be appended again: replication does not carry the
    /// producer state of deleted records (Kafka's `truncateFullyAndStartAt` clears it, too).
    pub fn producer_state_lost_below(&self) -> i64 {
        self.producer_state_lost_below
    }

    /// Permits the loss of all ranges for which `is_gone` holds.
    fn permit_loss_where(&mut self, now_ns: u64, is_gone: impl Fn(&Range) -> bool) {
        let (mut begin, mut first) = (self.start_offset, None);
        for range in &mut self.ranges {
            if !range.may_be_lost && is_gone(range) {
                range.may_be_lost = true;
                first.get_or_insert(begin);
            }
            begin = range.end_offset;
        }
        // If everything that retention left may be lost, so may the earlier offsets.
        if let Some(first) = first {
            self.note_permitted_loss(now_ns, if first == self.start_offset { 0 } else { first });
        }
        // Retention has left no range that must survive. A damaged leader begins at a lower offset
        // again, and the log start offset no longer explains the missing records.
        let is_damaged =
            |node: u16| self.lost.get(&node).is_some_and(|lost| lost.from < self.end_offset);
        if self.ranges.iter().all(|range| range.may_be_lost)
            && !self.eligible.is_empty()
            && self.eligible.iter().all(is_damaged)
        {
            if self.permitted_loss.is_none_or(|loss| loss.from_offset > 0) {
                cov_mark::hit!(loss_extends_to_deleted_records);
            }
            self.note_permitted_loss(now_ns, 0);
        }
    }

    fn note_permitted_loss(&mut self, until_ns: u64, from_offset: i64) {
        let known = self.permitted_loss.map_or(i64::MAX, |known| known.from_offset);
        self.permitted_loss = Some(PermittedLoss { from_offset: from_offset.min(known), until_ns });
    }

    fn may_be_lost_at(&self, offset: i64) -> bool {
        let at = self.ranges.partition_point(|range| range.end_offset <= offset);
        self.ranges.get(at).is_none_or(|range| range.may_be_lost)
    }

    fn index_of(&self, offset: i64) -> usize {
        self.entries.partition_point(|entry| entry.next_offset <= offset)
    }

    /// Compares the part of the node's log that was not compared yet, and adds newly committed
    /// entries.
    pub fn advance(&mut self, copy: &ReplicaLog, advance: &Advance) -> Advanced {
        let Advance { node, log_start_offset, high_watermark, .. } = *advance;
        let from = self.verified.get(&node).copied().unwrap_or(0).max(log_start_offset);
        let mut advanced = Advanced::default();
        if high_watermark <= from {
            return advanced;
        }
        if copy.is_damaged {
            // Only the other holders can tell what this leader commits. Without any, no copy
            // counts.
            if advance.leads && advance.holders.is_empty() && high_watermark > self.end_offset {
                cov_mark::hit!(damaged_leader_commits_alone);
                self.note_permitted_loss(advance.now_ns, self.end_offset);
            }
            return advanced;
        }
        let difference = self.difference(copy, from, high_watermark.min(self.end_offset));
        if let Some(difference) = difference {
            // Records that replaced lost ones may be lost in turn, but still count as committed.
            let is_lost_leftover = self.was_replaced(&difference);
            if !difference.may_be_lost || (is_lost_leftover && !advance.leads) {
                advanced.difference = (!is_lost_leftover).then_some(difference);
                return advanced;
            }
            let found = difference.found.as_ref();
            let leader_epoch = found.map_or(advance.leader_epoch, |found| found.leader_epoch);
            let offset =
                self.replaced.map_or(i64::MAX, |before| before.offset).min(difference.offset);
            let lost_epoch = self.entries.last().map_or(-1, |last| last.leader_epoch);
            let lost_epoch = self.replaced.map_or(-1, |before| before.lost_epoch).max(lost_epoch);
            self.replaced = Some(Replaced { offset, leader_epoch, lost_epoch });
            self.forget_from(difference.offset);
        } else if !advance.leads && self.is_lost_leftover(from, copy.holding(from)) {
            // Its log starts above the records that were committed since.
            cov_mark::hit!(lost_records_above_a_log_start);
            return advanced;
        }
        if self.precedes_unclean_election(advance)
            && self.entries.last().is_some_and(|last| last.leader_epoch >= self.unclean_epoch)
        {
            // The new leader has continued the log. These records are lost already.
            cov_mark::hit!(commit_after_an_unclean_election);
            self.note_permitted_loss(advance.now_ns, from);
            return advanced;
        }
        let begin = self.entries.len();
        if high_watermark > self.end_offset {
            let first = copy.index_of(self.end_offset);
            let fresh = copy.entries.iter().skip(first);
            let fresh = fresh.take_while(|entry| entry.next_offset <= high_watermark);
            self.entries.extend(fresh.cloned());
            self.end_offset = high_watermark;
            self.push_range(advance);
        }
        advanced.fresh = begin..self.entries.len();
        self.verified.insert(node, high_watermark);
        if advance.counts {
            self.holds(node, high_watermark);
        }
        advanced
    }

    /// The first difference between `copy` and the committed records in `[from, to)`.
    pub fn difference(&self, copy: &ReplicaLog, from: i64, to: i64) -> Option<Difference> {
        let ours = self.entries.get(self.index_of(from)..).unwrap_or_default();
        let mut theirs = copy.entries.get(copy.index_of(from)..).unwrap_or_default().iter();
        for committed in ours.iter().take_while(|committed| committed.base_offset < to) {
            let found = match self.is_compacted {
                true => copy.entries.get(copy.index_of(committed.base_offset)),
                false => theirs.next(),
            };
            let is_gap = |found: &Entry| found.base_offset >= committed.next_offset;
            let is_equal = |found: &Entry| match self.is_compacted {
                true => is_gap(found) || found.has_offsets_of(committed),
                false => found.is_same(committed),
            };
            if !found.is_some_and(is_equal) {
                let offset = committed.base_offset;
                let overlaps = |found: &&Entry| found.base_offset < committed.next_offset;
                return Some(Difference {
                    offset,
                    may_be_lost: self.may_be_lost_at(offset),
                    committed: committed.clone(),
                    found: found.filter(overlaps).cloned(),
                });
            }
        }
        None
    }

    fn push_range(&mut self, advance: &Advance) {
        let Advance { high_watermark: end_offset, leader_epoch, node, .. } = *advance;
        let lost = self.lost.iter().filter(|(id, lost)| **id != node && lost.from < end_offset);
        let lost = lost.fold(Members(0), |members, (id, _)| members.with(*id));
        let damaged = advance.holders.and(lost);
        let holders = advance.holders.minus(lost);
        // If no copy counts because of bit rot, there is none to be lost. A replaced leader may
        // rely on a replica that has lost its records since then, and the new leader has none of
        // them.
        let was_replaced = !self.eligible.is_empty() && holders.and(self.eligible).is_empty();
        let mut may_be_lost = holders.is_empty() || (was_replaced && !damaged.is_empty());
        if may_be_lost && !holders.is_empty() {
            cov_mark::hit!(replaced_leader_counts_a_destroyed_copy);
        }
        may_be_lost |= self.precedes_unclean_election(advance);
        if may_be_lost {
            let begin = self.ranges.last().map_or(self.start_offset, |last| last.end_offset);
            self.note_permitted_loss(advance.now_ns, begin);
        }
        let (accountable, has) = (holders, holders);
        let range = Range { end_offset, accountable, has, damaged, may_be_lost, leader_epoch };
        match self.ranges.last_mut() {
            Some(last) if (Range { end_offset, ..*last }) == range => *last = range,
            _ => self.ranges.push(range),
        }
    }

    /// Removes committed records that were lost, as permitted.
    fn forget_from(&mut self, offset: i64) {
        self.entries.truncate(self.index_of(offset));
        self.split_at(offset);
        self.ranges.retain(|range| range.end_offset <= offset);
        self.end_offset = self.end_offset.min(offset);
        self.start_offset = self.start_offset.min(offset);
        for verified in self.verified.values_mut() {
            *verified = (*verified).min(offset);
        }
    }

    fn split_at(&mut self, offset: i64) {
        let at = self.ranges.partition_point(|range| range.end_offset <= offset);
        let before = at.checked_sub(1).and_then(|at| self.ranges.get(at));
        let begin = before.map_or(self.start_offset, |before| before.end_offset);
        if let Some(range) = self.ranges.get(at).copied().filter(|_| begin < offset) {
            self.ranges.insert(at, Range { end_offset: offset, ..range });
        }
    }

    /// The node has all records below `end_offset`.
    fn holds(&mut self, node: u16, end_offset: i64) {
        // Until the node has caught up, the leader may still rely on what it reported before the
        // fault.
        if let Some(lost) = self.lost.get_mut(&node).filter(|lost| lost.is_reopened) {
            lost.from = lost.from.max(end_offset);
            if end_offset >= self.end_offset {
                self.lost.remove(&node);
            }
        }
        for range in &mut self.ranges {
            if range.end_offset > end_offset {
                break;
            }
            range.accountable = range.accountable.with(node);
            range.has = range.has.with(node);
            range.damaged = range.damaged.without(node);
        }
        // Merge equal neighbours.
        self.ranges.dedup_by(|next, kept| {
            let is_same = Range { end_offset: kept.end_offset, ..*next } == *kept;
            if is_same {
                kept.end_offset = next.end_offset;
            }
            is_same
        });
    }

    /// The node has joined the ISR, so it has the committed records, even if its high watermark has
    /// not passed them yet.
    pub fn joined(&mut self, node: u16, copy: &ReplicaLog) {
        // `copy` may be that of before the fault, and so may the leader's request. Only the part
        // that the fault has spared counts.
        let lost = self.lost.get(&node).filter(|lost| !lost.is_reopened);
        let spared_below = lost.map_or(i64::MAX, |lost| lost.from);
        let (Some(first), Some(last)) = (copy.entries.first(), copy.entries.last()) else { return };
        let end_offset = last.next_offset.min(self.end_offset).min(spared_below);
        if spared_below == 0 && self.end_offset > 0 {
            cov_mark::hit!(destroyed_copy_joins_the_isr);
        }
        if !copy.is_damaged && self.difference(copy, first.base_offset, end_offset).is_none() {
            if lost.is_some() && end_offset > 0 {
                cov_mark::hit!(synced_copy_joins_the_isr_after_a_fault);
            }
            self.holds(node, end_offset);
        }
    }

    /// The node started another process: its log is compared again from the start.
    pub fn restarted(&mut self, node: u16) {
        self.verified.remove(&node);
    }

    /// The node's process has opened its log.
    pub fn reopened(&mut self, node: u16) {
        if let Some(lost) = self.lost.get_mut(&node) {
            lost.is_reopened = true;
        }
    }

    /// The node truncated its log. Returns the first committed records that must exist and are on
    /// no replica any more.
    pub fn cut(&mut self, node: u16, end_offset: i64) -> Option<Range> {
        if let Some(verified) = self.verified.get_mut(&node) {
            *verified = (*verified).min(end_offset);
        }
        if end_offset >= self.end_offset {
            return None;
        }
        self.split_at(end_offset);
        let cut = self.ranges.iter_mut().filter(|range| range.end_offset > end_offset);
        cut.for_each(|range| range.has = range.has.without(node));
        self.missing()
    }

    /// A fault destroyed the node's records from `from` on. They may be lost if no accountable
    /// replica is in `eligible`. Returns the same as [`CommittedLog::cut`].
    pub fn destroyed(
        &mut self,
        now_ns: u64,
        node: u16,
        from: i64,
        eligible: Members,
    ) -> Option<Range> {
        if let Some(verified) = self.verified.get_mut(&node) {
            *verified = (*verified).min(from);
        }
        self.note_lost(node, from);
        self.split_at(from);
        for range in self.ranges.iter_mut().filter(|range| range.end_offset > from) {
            range.accountable = range.accountable.without(node);
            range.has = range.has.without(node);
            range.damaged = range.damaged.with(node);
        }
        self.permit_loss_where(now_ns, |range| {
            range.end_offset > from && range.accountable.and(eligible).is_empty()
        });
        self.missing()
    }

    /// Only these replicas are sure to have all records. If faults damaged all of them, the records
    /// may be lost: the controller could not know that when the intact replicas left. One undamaged
    /// member suffices to require the records.
    pub fn electable(&mut self, now_ns: u64, eligible: Members) {
        if !eligible.is_empty() {
            self.eligible = eligible;
            self.permit_loss_where(now_ns, |range| eligible.minus(range.damaged).is_empty());
        }
    }

    fn note_lost(&mut self, node: u16, from: i64) {
        let before = self.lost.get(&node).map_or(i64::MAX, |lost| lost.from);
        self.lost.insert(node, Lost { from: from.min(before), is_reopened: false });
    }

    /// Whether a majority may lack the latest records, because they were committed with voters that
    /// had already lost them.
    pub fn majority_may_lack_last(&self, voters: usize) -> bool {
        let last = self.ranges.last();
        let accountable = last.map_or(voters, |range| range.accountable.count().min(voters));
        !self.lost.is_empty() && voters - accountable > voters / 2
    }

    /// Like [`CommittedLog::destroyed`] for the quorum, where records may be lost once a majority
    /// of `voters` may lack them.
    pub fn destroyed_at_voter(&mut self, node: u16, from: i64, voters: usize) -> bool {
        self.note_lost(node, from);
        self.split_at(from);
        let mut may_be_lost = false;
        for range in self.ranges.iter_mut().filter(|range| range.end_offset > from) {
            range.accountable = range.accountable.without(node);
            range.has = range.has.without(node);
            range.may_be_lost |= voters - range.accountable.count().min(voters) > voters / 2;
            may_be_lost |= range.may_be_lost;
        }
        may_be_lost
    }

    /// A leader that an unclean election has replaced commits with its ISR until it learns so.
    fn precedes_unclean_election(&self, advance: &Advance) -> bool {
        (0..self.unclean_epoch).contains(&advance.leader_epoch)
    }

    /// All records of earlier leader epochs may be lost, also those that are not committed yet.
    pub fn elected_uncleanly(&mut self, now_ns: u64, leader_epoch: i32) {
        self.unclean_epoch = leader_epoch;
        self.permit_all_losses(now_ns);
    }

    fn permit_all_losses(&mut self, now_ns: u64) {
        self.permit_loss_where(now_ns, |_| true);
    }

    /// The highest log start offset that a leader has had.
    pub fn start_offset(&self) -> i64 {
        self.start_offset
    }

    /// Retention deleted the records below.
    pub fn trim(&mut self, log_start_offset: i64) {
        self.split_at(log_start_offset.min(self.end_offset));
        self.ranges.retain(|range| range.end_offset > log_start_offset);
        self.start_offset = self.start_offset.max(log_start_offset.min(self.end_offset));
    }

    fn missing(&self) -> Option<Range> {
        self.missing_above(i64::MIN)
    }

    /// The first range that ends above `offset`, must exist, and is on no replica.
    pub fn missing_above(&self, offset: i64) -> Option<Range> {
        let is_missing = |range: &&Range| {
            !range.may_be_lost && range.has.is_empty() && range.end_offset > offset
        };
        self.ranges.iter().find(is_missing).copied()
    }
}

/// The committed records of all logs.
#[derive(Default)]
pub struct Committed {
    logs: FxHashMap<LogId, CommittedLog>,
}

impl Committed {
    pub fn log(&self, id: LogId) -> Option<&CommittedLog> {
        self.logs.get(&id)
    }

    pub fn log_mut(&mut self, id: LogId) -> &mut CommittedLog {
        self.logs.entry(id).or_default()
    }

    /// Sorted.
    pub fn ids(&self) -> Vec<LogId> {
        let mut ids: Vec<LogId> = self.logs.keys().copied().collect();
        ids.sort_unstable();
        ids
    }

    /// The first record committed before a new leader's epoch that its log lacks.
    pub fn missing(
        &self,
        node: u16,
        leader: &PartitionState,
        replica_logs: &ReplicaLogs,
    ) -> Option<Difference> {
        let log = self.logs.get(&leader.id)?;
        let to = log.required_end_offset(leader.leader_epoch);
        let empty = ReplicaLog::default();
        let copy = replica_logs.copy(node, leader.id).unwrap_or(&empty);
        if copy.is_damaged {
            return None;
        }
        log.difference(copy, leader.log_start_offset, to).filter(|found| !found.may_be_lost)
    }
}

#[cfg(test)]
mod tests;
