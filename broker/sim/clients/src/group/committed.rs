//! The committed offsets of all groups of a run, as their members know them: a register for each
//! group and partition.
//!
//! Guarantee: a commit is reported as lost only if no order of the commits explains the returned
//! offset, given when each was sent and when its response arrived. A commit without a response may
//! take effect at any later time, but only once. So an offset goes back only if a member has
//! committed a lower one.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex, MutexGuard};

const LOST_MAX: usize = 20;

/// Shared by all members of all groups of a run.
#[derive(Clone, Debug, Default)]
pub struct CommittedOffsets(Arc<Mutex<Known>>);

#[derive(Debug, Default)]
struct Known {
    commits: BTreeMap<(String, u32), Vec<Commit>>,
    /// By group: the latest generation that a member saw begin.
    generations: BTreeMap<String, i32>,
    /// Groups whose members have their own epochs.
    groups_with_epochs: BTreeSet<String>,
    /// By partition of these groups: the latest member that was told to have it.
    owners: BTreeMap<(String, u32), Owner>,
    two_owners: Vec<String>,
    lost_epochs: Vec<LostEpoch>,
    lost: Vec<LostCommit>,
    /// The last response for each partition, and its offset.
    latest: BTreeMap<(String, u32), (Read, Option<i64>)>,
}

/// A coordinator does not know the epoch that a member was told.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LostEpoch {
    pub broker: i32,
    pub response_ns: u64,
    pub group: String,
    pub epoch: i32,
}

#[derive(Clone, Debug, PartialEq, Eq)]
struct Owner {
    member: String,
    /// The member's epoch.
    epoch: i32,
}

/// One partition of an OffsetCommit request.
#[derive(Clone, Copy, Debug)]
struct Commit {
    offset: i64,
    sent_ns: u64,
    /// From then on, it has certainly taken effect. `None`: it may still do so.
    done_ns: Option<u64>,
}

/// An OffsetFetch request that got a response.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Read {
    pub broker: i32,
    pub requested_ns: u64,
    pub response_ns: u64,
}

/// A broker returned an offset that a later commit had replaced, or that was not committed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LostCommit {
    pub read: Read,
    pub group: String,
    pub partition: u32,
    /// The latest commit. `None`: nothing explains the returned offset, such as one of a deleted
    /// topic.
    pub committed: Option<i64>,
    pub returned: Option<i64>,
}

impl CommittedOffsets {
    fn known(&self) -> MutexGuard<'_, Known> {
        self.0.lock().expect("no thread panicked while holding the lock")
    }

    /// The first lost commits.
    pub fn lost(&self) -> Vec<LostCommit> {
        self.known().lost.clone()
    }

    /// A member saw the generation begin.
    pub(crate) fn generation_began(&self, group: &str, generation: i32) {
        self.known().generations.insert(group.to_owned(), generation);
    }

    /// The coordinator assigns the partitions of the group, and each member has its own epoch.
    pub(crate) fn has_member_epochs(&self, group: &str) {
        self.known().groups_with_epochs.insert(group.to_owned());
    }

    /// The coordinator told the member that it has these partitions in this epoch or generation.
    pub fn assigned(&self, group: &str, epoch: i32, member: &str, partitions: &[u32]) {
        let mut known = self.known();
        if !known.groups_with_epochs.contains(group) {
            return;
        }
        for partition in partitions {
            let new = Owner { member: member.to_owned(), epoch };
            let key = (group.to_owned(), *partition);
            match known.owners.get(&key) {
                Some(owner) if owner.epoch > epoch => {}
                Some(owner) if owner.epoch == epoch && owner.member != member => {
                    let found = format!(
                        "group {group}: partition {partition} belongs to {} and {member} in epoch \
                         {epoch}",
                        owner.member
                    );
                    if known.two_owners.len() < LOST_MAX {
                        known.two_owners.push(found);
                    }
                }
                _ => {
                    known.owners.insert(key, new);
                }
            }
        }
    }

    /// Whether the member cannot commit offsets of the partition any more: another one got it in a
    /// later epoch, or, if all members use the classic protocol, a later generation has begun.
    pub(crate) fn has_lost(
        &self,
        group: &str,
        partition: u32,
        (member, epoch): (&str, i32),
    ) -> bool {
        let known = self.known();
        if !known.groups_with_epochs.contains(group) {
            return known.generations.get(group).is_some_and(|newest| *newest > epoch);
        }
        let owner = known.owners.get(&(group.to_owned(), partition));
        owner.is_some_and(|owner| owner.epoch > epoch && owner.member != member)
    }

    pub(crate) fn epoch_lost(&self, lost: LostEpoch) {
        let mut known = self.known();
        if known.lost_epochs.len() < LOST_MAX {
            known.lost_epochs.push(lost);
        }
    }

    /// The first epochs that were lost.
    pub fn lost_epochs(&self) -> Vec<LostEpoch> {
        self.known().lost_epochs.clone()
    }

    /// The first partitions that had two members in one epoch.
    pub fn two_owners(&self) -> Vec<String> {
        self.known().two_owners.clone()
    }

    /// The topic of a group is being deleted, with its committed offsets. A commit without a
    /// response may still reach the next topic with the same name.
    pub fn topic_deleted(&self, group: &str) {
        for ((owner, _), commits) in &mut self.known().commits {
            if owner == group {
                commits.retain(|commit| commit.done_ns.is_none());
            }
        }
    }

    /// A member sends a commit.
    pub fn sent(&self, now_ns: u64, group: &str, partition: u32, offset: i64) {
        let commit = Commit { offset, sent_ns: now_ns, done_ns: None };
        self.known().commits.entry((group.to_owned(), partition)).or_default().push(commit);
    }

    /// The coordinator acknowledged the commit that was sent at `sent_ns`.
    pub fn acknowledged(
        &self,
        now_ns: u64,
        sent_ns: u64,
        group: &str,
        (partition, offset): (u32, i64),
    ) {
        let mut known = self.known();
        let commits = known.commits.entry((group.to_owned(), partition)).or_default();
        let is_it = |commit: &&mut Commit| (commit.offset, commit.sent_ns) == (offset, sent_ns);
        if let Some(commit) = commits.iter_mut().find(is_it) {
            commit.done_ns = commit.done_ns.or(Some(now_ns));
        }
    }

    /// The response to the last request for the partition's offset, and that offset.
    pub fn latest(&self, group: &str, partition: u32) -> Option<(Read, Option<i64>)> {
        self.known().latest.get(&(group.to_owned(), partition)).copied()
    }

    /// A broker returned this offset. `None`: no offset is committed.
    pub fn fetched(&self, read: Read, group: &str, partition: u32, offset: Option<i64>) {
        let mut known = self.known();
        let latest = known.latest.entry((group.to_owned(), partition)).or_insert((read, offset));
        if latest.0.requested_ns <= read.requested_ns {
            *latest = (read, offset);
        }
        let commits = known.commits.entry((group.to_owned(), partition)).or_default();
        if let Err(committed) = explain(commits, read, offset)
            && known.lost.len() < LOST_MAX
        {
            let group = group.to_owned();
            known.lost.push(LostCommit { read, group, partition, committed, returned: offset });
        }
    }
}

/// If no order of the commits explains the offset, returns one that was committed later, if there
/// is one.
fn explain(commits: &mut [Commit], read: Read, offset: Option<i64>) -> Result<(), Option<i64>> {
    // A commit that was done before this one was sent is overwritten.
    let is_done =
        |commit: &&Commit| commit.done_ns.is_some_and(|done_ns| done_ns < read.requested_ns);
    let newest = commits.iter().filter(is_done).max_by_key(|commit| commit.sent_ns).copied();
    if newest.is_none() && offset.is_none() {
        return Ok(());
    }
    let since_ns = newest.map_or(0, |newest| newest.sent_ns);
    let mut candidates = commits.iter_mut().filter(|commit| {
        Some(commit.offset) == offset && commit.done_ns.is_none_or(|done_ns| done_ns >= since_ns)
    });
    match (candidates.next(), candidates.next()) {
        (None, _) => Err(newest.map(|newest| newest.offset)),
        (Some(commit), None) => {
            // It has taken effect, so that later responses must not be older.
            let response_ns = read.response_ns;
            commit.done_ns = Some(commit.done_ns.map_or(response_ns, |at| at.min(response_ns)));
            Ok(())
        }
        (Some(_), Some(_)) => Ok(()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const NONE: Option<i64> = None;

    #[test]
    fn a_generation_ends_when_a_later_one_has_begun() {
        let offsets = CommittedOffsets::default();
        let is_over = |group: &str, generation| offsets.has_lost(group, 0, ("a", generation));
        assert!(!is_over("g", 1));
        let shared = offsets.clone();
        shared.generation_began("g", 2);
        assert!(is_over("g", 1) && !is_over("g", 2) && !is_over("h", 1));
        // A group whose state was lost with its coordinator's log starts at generation 1 again.
        shared.generation_began("g", 1);
        assert!(!is_over("g", 1));
    }

    #[test]
    fn a_partition_has_one_owner_in_an_epoch() {
        let offsets = CommittedOffsets::default();
        offsets.has_member_epochs("g");
        offsets.assigned("g", 1, "a", &[0, 1]);
        offsets.assigned("g", 2, "b", &[1]);
        // A late response.
        offsets.assigned("g", 1, "a", &[0, 1]);
        assert!(offsets.has_lost("g", 1, ("a", 1)));
        assert!(!offsets.has_lost("g", 0, ("a", 1)));
        assert!(!offsets.has_lost("g", 1, ("b", 2)));
        assert!(offsets.two_owners().is_empty());
        offsets.assigned("g", 2, "c", &[1]);
        assert_eq!(offsets.two_owners().len(), 1);
    }

    /// Reads an offset of partition 0 of the group "g" at this time. Returns the lost commit.
    fn read(offsets: &CommittedOffsets, requested_ns: u64, returned: Option<i64>) -> Option<i64> {
        let before = offsets.lost().len();
        let read = Read { broker: 1, requested_ns, response_ns: requested_ns + 1 };
        offsets.fetched(read, "g", 0, returned);
        offsets.lost().get(before).map(|lost| lost.committed.unwrap_or(-1))
    }

    fn commit(offsets: &CommittedOffsets, sent_ns: u64, response_ns: Option<u64>, offset: i64) {
        offsets.sent(sent_ns, "g", 0, offset);
        if let Some(response_ns) = response_ns {
            offsets.acknowledged(response_ns, sent_ns, "g", (0, offset));
        }
    }

    #[test]
    fn an_acknowledged_commit_is_returned_until_a_later_one() {
        let offsets = CommittedOffsets::default();
        assert_eq!(read(&offsets, 1, NONE), None, "nothing was committed");
        commit(&offsets, 10, Some(20), 5);
        assert_eq!(read(&offsets, 30, Some(5)), None);
        assert_eq!(read(&offsets, 30, NONE), Some(5));
        assert_eq!(read(&offsets, 15, NONE), None, "asked before the acknowledgement");
        offsets.sent(40, "g", 0, 3);
        assert_eq!(read(&offsets, 41, Some(5)), None);
        offsets.acknowledged(50, 40, "g", (0, 3));
        assert_eq!(read(&offsets, 60, Some(3)), None, "a member went back");
        assert_eq!(read(&offsets, 60, Some(5)), Some(3));
        offsets.fetched(Read { broker: 1, requested_ns: 70, response_ns: 71 }, "h", 0, NONE);
        assert_eq!(offsets.lost().len(), 2, "another group");
    }

    #[test]
    fn a_commit_without_a_response_may_take_effect_late_but_once() {
        let offsets = CommittedOffsets::default();
        commit(&offsets, 10, None, 5);
        commit(&offsets, 20, Some(30), 8);
        assert_eq!(read(&offsets, 40, Some(8)), None);
        assert_eq!(read(&offsets, 50, Some(5)), None);
        commit(&offsets, 60, Some(70), 9);
        assert_eq!(read(&offsets, 80, Some(5)), Some(9));
    }

    #[test]
    fn offsets_of_a_deleted_topic_are_not_returned() {
        let offsets = CommittedOffsets::default();
        commit(&offsets, 10, Some(20), 5);
        commit(&offsets, 30, None, 8);
        offsets.topic_deleted("g");
        assert_eq!(read(&offsets, 40, NONE), None);
        assert_eq!(read(&offsets, 45, Some(5)), Some(-1));
        assert_eq!(read(&offsets, 50, Some(8)), None, "it may have arrived late");
        assert_eq!(read(&offsets, 60, Some(5)), Some(8));
    }

    #[test]
    fn an_offset_that_a_member_was_told_does_not_go_back() {
        let offsets = CommittedOffsets::default();
        commit(&offsets, 10, Some(20), 5);
        commit(&offsets, 30, None, 8);
        assert_eq!(read(&offsets, 40, Some(8)), None, "it has no response, but was returned");
        assert_eq!(read(&offsets, 50, Some(5)), Some(8));

        let offsets = CommittedOffsets::default();
        commit(&offsets, 10, None, 5);
        assert_eq!(read(&offsets, 20, Some(5)), None);
        assert_eq!(read(&offsets, 30, NONE), Some(5), "also if no commit was ever acknowledged");
    }
}
