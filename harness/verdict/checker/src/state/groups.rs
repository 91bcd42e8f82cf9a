//! The state of consumer groups, from the events of their members and coordinators: assignments,
//! processed records and commits.
//!
//! Guarantees: only commits that may still be in force are kept, and processed offsets are stored
//! as ranges. Two commits are ordered only if one had completed before the other began.

use super::offset_set::OffsetSet;
use model::history::{Ending, Session};
use model::settings::{Commits, GroupSettings};
use rustc_hash::FxHashMap;
use std::collections::BTreeMap;

/// The end of an indeterminate commit: a broker that was stalled may still apply it, also after
/// later commits.
const NEVER: u64 = u64::MAX;
/// The number of earlier generations whose owners are kept. Members no longer join older ones.
const GENERATIONS_KEPT: i32 = 8;

/// A commit of one log's offset that may be in force.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Commit {
    pub(crate) offset: i64,
    pub(crate) reader: Session,
    pub(crate) number: u64,
    pub(crate) began_ns: u64,
    /// `None`: there is no response yet.
    pub(crate) ended_ns: Option<u64>,
    pub(crate) is_acknowledged: bool,
}

/// A committed offset that was lost or moved backward.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Backward {
    /// The acknowledged commit that should still be in force.
    pub(crate) before: Commit,
    /// The committed offset that was found instead; `None`: there was none.
    pub(crate) found: Option<i64>,
    /// The later commit that replaced it, if there was one.
    pub(crate) by: Option<Commit>,
    pub(crate) at_ns: u64,
}

/// Offsets that were processed more than once.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Reprocessed {
    pub(crate) from: i64,
    pub(crate) to: i64,
    pub(crate) reader: Session,
    pub(crate) at_ms: u32,
}

/// A second owner of a log in one generation.
#[derive(Clone, Copy, Debug)]
pub(crate) struct SecondOwner {
    pub(crate) log: u32,
    pub(crate) generation: i32,
    pub(crate) owners: [Session; 2],
    pub(crate) at_ms: u32,
}

/// The output that a copying group made from the input at `offset`.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Copied {
    pub(crate) offset: i64,
    /// The slot of the output record.
    pub(crate) output: u32,
    /// The number of inputs of this log so far, according to the group's state.
    pub(crate) count: Option<u64>,
}

/// The state of one log within one group.
#[derive(Default)]
pub(crate) struct GroupLog {
    pub(crate) processed: OffsetSet,
    pub(crate) reprocessed: Vec<Reprocessed>,
    pub(crate) copies: Vec<Copied>,
    /// The lowest offset that a member received.
    pub(crate) polled_from: Option<i64>,
    /// The commits that may still be in force.
    pub(crate) commits: Vec<Commit>,
    pub(crate) lost: Vec<Backward>,
    pub(crate) regressed: Vec<Backward>,
    /// The committed offset according to the last commit or response of the coordinator.
    pub(crate) committed: Option<i64>,
    /// Whether the coordinator returned the offset after the last acknowledged commit; `None`: no
    /// commit was acknowledged.
    pub(crate) is_verified: Option<bool>,
    /// A member moved its position, or the group was reset: the next commit may be lower.
    was_moved: bool,
}

pub(crate) struct Group {
    pub(crate) name: String,
    pub(crate) commits: Commits,
    pub(crate) logs: BTreeMap<u32, GroupLog>,
    /// By generation and log: the first member that it was assigned to.
    owners: BTreeMap<(i32, u32), Session>,
    pub(crate) doubles: Vec<SecondOwner>,
    /// When a transaction with its offsets was last confirmed as committed.
    pub(crate) last_transaction_ns: Option<u64>,
}

/// An offset that is committed together with a transaction.
struct PendingOffset {
    reader: Session,
    log: u32,
    offset: i64,
}

#[derive(Default)]
pub(crate) struct Groups {
    pub(crate) list: Vec<Group>,
    by_name: BTreeMap<String, usize>,
    /// By session: the index of its group.
    members: FxHashMap<u32, usize>,
    /// Whether the history has generations.
    pub(crate) has_generations: bool,
    /// Whether the history has the counts of a group with state.
    pub(crate) has_state: bool,
    /// By session and transaction: offsets that are committed with it.
    pending_offsets: FxHashMap<(u32, u64), Vec<PendingOffset>>,
}

impl Groups {
    pub(crate) fn is_empty(&self) -> bool {
        self.list.is_empty()
    }

    pub(crate) fn add_member(&mut self, reader: Session, settings: Option<&GroupSettings>) {
        let Some(settings) = settings else { return };
        let next = self.list.len();
        let index = *self.by_name.entry(settings.name.clone()).or_insert(next);
        if index == next {
            self.list.push(Group {
                name: settings.name.clone(),
                commits: settings.commits,
                logs: BTreeMap::new(),
                owners: BTreeMap::new(),
                doubles: Vec::new(),
                last_transaction_ns: None,
            });
        }
        self.members.insert(reader.0, index);
    }

    /// The index in `list` of a reader's group.
    pub(crate) fn index_of(&self, reader: Session) -> Option<usize> {
        self.members.get(&reader.0).copied()
    }

    fn group_of(&mut self, reader: Session) -> Option<&mut Group> {
        self.members.get(&reader.0).map(|index| &mut self.list[*index])
    }

    /// The state of a log in a reader's group; `None`: the reader is in no group.
    fn ensure_log(&mut self, reader: Session, log: u32) -> Option<&mut GroupLog> {
        self.group_of(reader).map(|group| group.logs.entry(log).or_default())
    }

    pub(crate) fn ensure_log_by_name(&mut self, name: &str, log: u32) -> Option<&mut GroupLog> {
        let index = *self.by_name.get(name)?;
        Some(self.list[index].logs.entry(log).or_default())
    }

    /// Records that a member received records, the first one at this offset.
    pub(crate) fn add_poll(&mut self, reader: Session, log: u32, offset: i64) {
        if let Some(state) = self.ensure_log(reader, log) {
            state.polled_from = Some(state.polled_from.map_or(offset, |from| from.min(offset)));
        }
    }

    /// Records that a member moved its position. If that is below the committed offset, its next
    /// commit may be, too.
    pub(crate) fn add_seek(&mut self, reader: Session, log: u32, offset: i64) {
        if let Some(state) = self.ensure_log(reader, log) {
            state.was_moved |= state.committed.is_some_and(|committed| offset < committed);
        }
    }

    pub(crate) fn add_assignment(
        &mut self,
        reader: Session,
        generation: i32,
        logs: &[u32],
        at_ms: u32,
    ) {
        self.has_generations = true;
        let Some(group) = self.group_of(reader) else { return };
        for log in logs {
            let owner = *group.owners.entry((generation, *log)).or_insert(reader);
            if owner != reader {
                let owners = [owner, reader];
                group.doubles.push(SecondOwner { log: *log, generation, owners, at_ms });
            }
        }
        let oldest = generation.saturating_sub(GENERATIONS_KEPT);
        group.owners.retain(|(generation, _), _| *generation >= oldest);
    }

    pub(crate) fn add_processed(
        &mut self,
        reader: Session,
        log: u32,
        from: i64,
        to: i64,
        at_ms: u32,
    ) {
        if from < to
            && let Some(state) = self.ensure_log(reader, log)
        {
            state.process(from, to, reader, at_ms);
        }
    }

    pub(crate) fn add_copy(&mut self, reader: Session, log: u32, copied: Copied) {
        self.has_state |= copied.count.is_some();
        if let Some(state) = self.ensure_log(reader, log) {
            state.copies.push(copied);
        }
    }

    pub(crate) fn begin_commit(
        &mut self,
        reader: Session,
        number: u64,
        offsets: &[(u32, i64)],
        now_ns: u64,
    ) {
        for (log, offset) in offsets {
            let commit = Commit {
                offset: *offset,
                reader,
                number,
                began_ns: now_ns,
                ended_ns: None,
                is_acknowledged: false,
            };
            if let Some(state) = self.ensure_log(reader, *log) {
                state.commits.push(commit);
            }
        }
    }

    pub(crate) fn end_commit(&mut self, reader: Session, number: u64, ending: Ending, now_ns: u64) {
        let Some(group) = self.group_of(reader) else { return };
        for state in group.logs.values_mut() {
            state.end_commit(reader, number, ending, now_ns);
        }
    }

    /// Stores offsets that are committed if the transaction commits.
    pub(crate) fn add_pending_offsets(
        &mut self,
        session: Session,
        transaction: u64,
        reader: Session,
        offsets: &[(u32, i64)],
    ) {
        let waiting = self.pending_offsets.entry((session.0, transaction)).or_default();
        let wait =
            |(log, offset): &(u32, i64)| PendingOffset { reader, log: *log, offset: *offset };
        waiting.extend(offsets.iter().map(wait));
    }

    pub(crate) fn end_transaction(
        &mut self,
        session: Session,
        transaction: u64,
        ending: Ending,
        began_ns: u64,
        now_ns: u64,
    ) {
        let Some(waiting) = self.pending_offsets.remove(&(session.0, transaction)) else { return };
        for PendingOffset { reader, log, offset } in waiting {
            // No other commit has such a high number.
            let number = u64::MAX - transaction;
            self.begin_commit(reader, number, &[(log, offset)], began_ns);
            if let Some(state) = self.ensure_log(reader, log) {
                state.end_commit(reader, number, ending, now_ns);
            }
            if ending == Ending::Committed
                && let Some(group) = self.group_of(reader)
            {
                group.last_transaction_ns = Some(now_ns);
            }
        }
    }
}

impl GroupLog {
    fn process(&mut self, from: i64, to: i64, reader: Session, at_ms: u32) {
        let again = |(from, to)| Reprocessed { from, to, reader, at_ms };
        self.reprocessed.extend(self.processed.within(from, to).map(again));
        self.processed.insert(from, to);
    }

    fn end_commit(&mut self, reader: Session, number: u64, ending: Ending, now_ns: u64) {
        let is_ending = |commit: &Commit| {
            commit.reader == reader && commit.number == number && commit.ended_ns.is_none()
        };
        let Some(at) = self.commits.iter().position(is_ending) else { return };
        if ending == Ending::Aborted {
            self.commits.remove(at);
            return;
        }
        if ending == Ending::Info {
            self.commits[at].ended_ns = Some(NEVER);
            return;
        }
        self.commits[at].ended_ns = Some(now_ns);
        self.commits[at].is_acknowledged = true;
        self.is_verified = Some(false);
        let commit = self.commits[at];
        self.apply_acknowledged(commit, now_ns);
    }

    /// Makes an acknowledged commit the current one, and records a regression if it is lower than
    /// an earlier one.
    fn apply_acknowledged(&mut self, this: Commit, now_ns: u64) {
        self.committed = Some(this.offset);
        let ended_before = |commit: &&Commit| {
            commit.is_acknowledged && commit.ended_ns.is_some_and(|ended| ended < this.began_ns)
        };
        let before = self.commits.iter().filter(ended_before).max_by_key(|commit| commit.offset);
        if let Some(&before) = before
            && before.offset > this.offset
            && !self.was_moved
        {
            let found = Some(this.offset);
            self.regressed.push(Backward { before, found, by: Some(this), at_ns: now_ns });
        }
        self.was_moved = false;
        // Commits that had completed before this one began are no longer in force.
        self.commits.retain(|commit| {
            commit.ended_ns.is_none_or(|ended| ended >= this.began_ns) || is_same(commit, &this)
        });
    }

    /// Compares the committed offset that the coordinator returned with the commits, and records a
    /// loss if none of them explains it. The request was sent after `asked_ns`.
    pub(crate) fn check_committed(&mut self, offset: Option<i64>, asked_ns: u64, now_ns: u64) {
        self.committed = offset.or(self.committed);
        let was_acknowledged_before = |commit: &&Commit| {
            commit.is_acknowledged && commit.ended_ns.is_some_and(|ended| ended < asked_ns)
        };
        let mut acknowledged = self.commits.iter().filter(|commit| commit.is_acknowledged);
        if self.is_verified.is_some() && acknowledged.all(|commit| was_acknowledged_before(&commit))
        {
            self.is_verified = Some(true);
        }
        if self.was_moved {
            return;
        }
        let latest = self
            .commits
            .iter()
            .filter(was_acknowledged_before)
            .max_by_key(|commit| commit.began_ns);
        let Some(&before) = latest else { return };
        // Every commit that had not completed when `before` began may have been applied after it.
        let explains_offset = |commit: &&Commit| {
            Some(commit.offset) == offset
                && (is_same(commit, &before)
                    || commit.ended_ns.is_none_or(|ended| ended >= before.began_ns))
        };
        if let Some(in_force) = self.commits.iter().find(explains_offset) {
            // The group continues there, so that its next commit may be lower than the acknowledged
            // one.
            self.was_moved = in_force.ended_ns == Some(NEVER) && in_force.offset < before.offset;
            return;
        }
        // A higher offset is no loss: the history may lack the commit of another member.
        if offset.is_none_or(|offset| offset < before.offset) {
            self.lost.push(Backward { before, found: offset, by: None, at_ns: now_ns });
        }
    }

    pub(crate) fn reset(&mut self) {
        self.was_moved = true;
        self.commits.clear();
    }
}

fn is_same(left: &Commit, right: &Commit) -> bool {
    left.reader == right.reader && left.number == right.number && left.began_ns == right.began_ns
}
