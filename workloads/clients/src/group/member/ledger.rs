//! The partitions that a member owns and has processed. It records the member's assignments and
//! commits, whichever library reports them.

use super::MemberTask;
use crate::History;
use crate::error::{Class, ClientError};
use crate::reader::Assignment;
use model::history::{Ending, Event, LogRef, PassKind, ReaderEvent, Time};
use model::settings::ConsumerSettings;
use std::collections::BTreeMap;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard};

pub(super) struct Ledger {
    pub(super) task: MemberTask,
    pub(super) history: Arc<dyn History>,
    /// The next offset to process of each owned partition; `None`: nothing of it was processed yet.
    owned: Mutex<BTreeMap<u32, Option<i64>>>,
    /// Where each partition began when it was last assigned, if that is known; `None`: at the start
    /// of its log.
    starts: Mutex<BTreeMap<u32, Option<i64>>>,
    commit_number: AtomicU64,
}

impl Ledger {
    pub(super) fn new(task: MemberTask, history: Arc<dyn History>) -> Ledger {
        let (owned, starts, commit_number) = Default::default();
        Ledger { task, history, owned, starts, commit_number }
    }

    pub(super) fn owned(&self) -> MutexGuard<'_, BTreeMap<u32, Option<i64>>> {
        self.owned.lock().expect("no holder of this lock panics")
    }

    pub(super) fn record(&self, event: Event) {
        self.history.record(self.history.now(), event);
    }

    pub(super) fn record_reader(&self, what: ReaderEvent) {
        self.record(Event::Reader { reader: self.task.reader.session, pass: 0, what });
    }

    pub(super) fn log(&self, partition: u32) -> LogRef {
        self.task.reader.log(partition)
    }

    pub(super) fn record_opened(&self, settings: ConsumerSettings) {
        let (session, name) = (self.task.reader.session, self.task.reader.name.clone());
        self.record(Event::ConsumerOpened { session, name, settings });
        self.record(Event::PassBegan { reader: session, pass: 0, kind: PassKind::Live });
    }

    /// The coordinator has returned this offset, for a request after `asked_mono_ns`.
    pub(super) fn record_committed(&self, partition: u32, offset: Option<i64>, asked_mono_ns: u64) {
        let (group, log) = (self.task.group.clone(), self.log(partition));
        self.record(Event::CommittedSeen { group, log, offset, asked_mono_ns });
    }

    /// Adds partitions, which begin at `offsets` if these are known.
    pub(super) fn assign(&self, partitions: &[u32], offsets: Option<&Assignment>) {
        let mut owned = self.owned();
        owned.extend(partitions.iter().map(|partition| (*partition, None)));
        self.task.slot.set_partitions(owned.keys().copied().collect());
        let mut starts = self.starts.lock().expect("no holder of this lock panics");
        starts.retain(|partition, _| !partitions.contains(partition));
        let Some(offsets) = offsets else { return self.forget_positions(partitions) };
        starts.extend(offsets);
        // The event contains the whole assignment. Partitions that the member keeps continue at
        // their positions.
        let position = |(partition, processed): (&u32, &Option<i64>)| {
            Some((self.log(*partition), processed.map(Some).or(starts.get(partition).copied())?))
        };
        let logs = owned.iter().filter_map(position).collect();
        self.record_reader(ReaderEvent::Assigned { logs });
    }

    /// Removes partitions. `last_commit` gets the offsets up to which they were processed.
    pub(super) fn revoke(&self, partitions: &[u32], last_commit: impl FnOnce(&BTreeMap<u32, i64>)) {
        let mut owned = self.owned();
        let release =
            |partition: &u32| owned.remove(partition).flatten().map(|at| (*partition, at));
        let done = partitions.iter().filter_map(release).collect();
        self.task.slot.set_partitions(owned.keys().copied().collect());
        drop(owned);
        last_commit(&done);
        self.forget_positions(partitions);
    }

    fn forget_positions(&self, partitions: &[u32]) {
        let logs = partitions.iter().map(|partition| self.log(*partition)).collect();
        self.record_reader(ReaderEvent::Revoked { logs });
    }

    /// Records a synchronous commit of these offsets before and after its `request`.
    pub(super) fn commit(
        &self,
        next: &BTreeMap<u32, i64>,
        request: impl FnOnce() -> Result<(), ClientError>,
    ) -> Result<(), ClientError> {
        let commit = self.record_commit_began(self.history.now(), next);
        self.history.commit();
        let result = request();
        self.record_commit_ended(commit, &result);
        result
    }

    /// Returns the number of the commit.
    pub(super) fn record_commit_began(&self, time: Time, next: &BTreeMap<u32, i64>) -> u64 {
        let (reader, commit) =
            (self.task.reader.session, self.commit_number.fetch_add(1, Ordering::Relaxed));
        let offsets = next.iter().map(|(partition, at)| (self.log(*partition), *at)).collect();
        self.history.record(time, Event::CommitBegan { reader, commit, offsets });
        commit
    }

    pub(super) fn record_commit_ended(&self, commit: u64, result: &Result<(), ClientError>) {
        let ending = match result {
            Ok(()) => Ending::Committed,
            Err(error) if error.class == Class::Refused => Ending::Aborted,
            Err(_) => Ending::Info,
        };
        let error = result.as_ref().err().map(|error| error.name.clone());
        self.record(Event::CommitEnded { reader: self.task.reader.session, commit, ending, error });
    }
}
