//! Members of a consumer group: consumers that subscribe, process records, and commit
//! offsets before or after processing, or let the library commit them.
//!
//! Guarantees: records count as processed once the history says so, which is before the next commit
//! is requested. Before the records of a newly assigned partition are polled, its committed offset
//! is fetched from the coordinator and recorded. A member processes nothing of a revoked partition.
//! Generations are not recorded, because librdkafka does not expose them.

mod driver;
mod ledger;
mod librdkafka;

use super::slot::{MemberSlot, MemberState};
use super::thread::{MemberCommand, MemberCommandCell, RunningMember, run_until_stopped};
use crate::History;
use crate::error::{Class, ClientError};
use crate::librdkafka::watchdog;
use crate::producer::Membership;
use crate::reader::{BATCH_RECORDS_MAX, Batch, ReaderTask};
use driver::DriverMember;
use ledger::Ledger;
use librdkafka::LibrdkafkaMember;
pub use librdkafka::record_committed_offsets;
use model::history::{Event, LogRef, ReaderEvent, Seen};
use model::settings::Commits;
use std::collections::BTreeMap;
use std::ops::ControlFlow;
use std::sync::Arc;
use std::time::Duration;

/// How long a poll waits for records.
const POLL_TIMEOUT: Duration = Duration::from_millis(50);

/// The parameters of a group member.
#[derive(Clone)]
pub struct MemberTask {
    pub reader: ReaderTask,
    pub group: String,
    pub commits: Commits,
    /// Its slot, through which faults stall it.
    pub slot: MemberSlot,
}

/// Starts a member, which then joins its group.
///
/// # Errors
/// The library refuses the settings or the subscription, or the driver fails.
pub fn start(task: MemberTask, history: Arc<dyn History>) -> Result<RunningMember, ClientError> {
    let name = task.reader.name.clone();
    let mut member = Member::open(task, history)?;
    Ok(RunningMember::spawn(name, move |command| {
        let ended = run_until_stopped(&command, |crashes| member.work(&command, crashes));
        member.close(ended == Some(MemberCommand::Leave));
    }))
}

/// What a member needs of a client library: a consumer that has subscribed. It reports its
/// rebalances to the member's ledger.
pub(crate) trait Subscriber: Send {
    /// Also returns whether a rebalance may have revoked the partitions of the records.
    fn poll(&mut self, records_max: usize) -> (Batch, bool);
    /// Whether it knows that it was removed from its group.
    fn is_assignment_lost(&self) -> bool;
    fn membership(&self) -> Membership;
    /// Commits these offsets synchronously.
    fn commit(&self, next: &BTreeMap<u32, i64>) -> Result<(), ClientError>;
    /// Lets the library commit these offsets automatically.
    fn store_offsets(&self, next: &BTreeMap<u32, i64>);
    fn seek(&self, partition: u32, offset: i64) -> Result<(), ClientError>;
    /// Whether it will return no more records.
    fn is_dead(&self) -> bool;
    /// Leaves the group, which may revoke its partitions. Returns in bounded time.
    fn close(self: Box<Self>);
}

pub(crate) struct Member {
    pub(crate) task: MemberTask,
    pub(crate) consumer: Box<dyn Subscriber>,
    ledger: Arc<Ledger>,
}

/// The result of one poll.
pub(crate) struct PolledRecords {
    /// By partition; no entry is empty.
    pub(crate) records: BTreeMap<u32, Vec<(i64, Seen)>>,
    errors: Vec<ClientError>,
    /// A rebalance may have revoked their partitions, so they must not be processed.
    pub(crate) is_revoked: bool,
}

impl PolledRecords {
    /// The first offset of each partition, and the offset after its last one.
    pub(crate) fn bounds(&self) -> (BTreeMap<u32, i64>, BTreeMap<u32, i64>) {
        let bounds = |(partition, records): (&u32, &Vec<(i64, Seen)>)| {
            let (first, last) = (records.first()?.0, records.last()?.0);
            Some(((*partition, first), (*partition, last + 1)))
        };
        self.records.iter().filter_map(bounds).unzip()
    }
}

impl Member {
    pub(crate) fn open(task: MemberTask, history: Arc<dyn History>) -> Result<Member, ClientError> {
        let ledger = Arc::new(Ledger::new(task.clone(), history));
        let consumer: Box<dyn Subscriber> = match task.reader.driver.clone() {
            Some(driver) => Box::new(DriverMember::open(driver, ledger.clone())?),
            None => Box::new(LibrdkafkaMember::open(ledger.clone())?),
        };
        task.slot.joined(task.reader.session);
        Ok(Member { task, consumer, ledger })
    }

    /// Polls and processes records. `false`: there were none to process. Breaks if the library is
    /// dead.
    fn work(&mut self, command: &MemberCommandCell, crashes: bool) -> ControlFlow<(), bool> {
        let polled = self.poll(BATCH_RECORDS_MAX);
        if self.consumer.is_dead() {
            return ControlFlow::Break(());
        }
        self.record_polled(&polled);
        let (first, next) = polled.bounds();
        if polled.is_revoked {
            self.rewind(&first);
            return ControlFlow::Continue(false);
        }
        if !next.is_empty() {
            self.process(&first, &next, command, crashes);
        }
        ControlFlow::Continue(!next.is_empty())
    }

    /// Polls up to `records_max` records.
    pub(crate) fn poll(&mut self, records_max: usize) -> PolledRecords {
        let (Batch { mut records, errors, .. }, has_rebalanced) = self.consumer.poll(records_max);
        records.retain(|_, records| !records.is_empty());
        // The member exceeded max.poll.interval.ms and was removed from its group. librdkafka
        // reports that before the revocation.
        let is_lost = self.consumer.is_assignment_lost();
        self.task.slot.set_state(if is_lost { MemberState::Joining } else { MemberState::Polling });
        PolledRecords { records, errors, is_revoked: has_rebalanced || is_lost }
    }

    pub(crate) fn record_polled(&self, polled: &PolledRecords) {
        for error in &polled.errors {
            let fatal = error.class == Class::Fatal;
            self.ledger.record_reader(ReaderEvent::Error { code: error.name.clone(), fatal });
        }
        for (partition, records) in &polled.records {
            let (reader, log) = (self.task.reader.session, self.ledger.log(*partition));
            let records = records.clone();
            if let Some((last, _)) = records.last()
                && self.task.commits != Commits::InTransaction
            {
                self.task.slot.set_position(*partition, last + 1);
            }
            self.ledger.record(Event::Polled { reader, pass: 0, log, records });
        }
    }

    /// Commits and processes records, in the order of `task.commits`. `crashes`: only the first of
    /// the two. The member stalls between them.
    fn process(
        &self,
        first: &BTreeMap<u32, i64>,
        next: &BTreeMap<u32, i64>,
        command: &MemberCommandCell,
        crashes: bool,
    ) {
        let commit = || self.ledger.commit(next, || self.consumer.commit(next));
        match self.task.commits {
            Commits::Before => match commit() {
                Ok(()) if crashes => {}
                Ok(()) => {
                    self.wait_while_stalled(command);
                    self.record_processed(first, next);
                }
                // Not committed, so not processed: the owner of the partition will poll the records
                // again.
                Err(_) => self.rewind(first),
            },
            Commits::After | Commits::InTransaction => {
                self.record_processed(first, next);
                if !crashes {
                    self.wait_while_stalled(command);
                    let _ = commit();
                }
            }
            Commits::Automatic => {
                self.record_processed(first, next);
                if !crashes {
                    self.wait_while_stalled(command);
                    // Stored only now, so that the library commits only processed records.
                    self.consumer.store_offsets(next);
                }
            }
        }
    }

    /// The point of its work at which faults stall or kill it.
    pub(crate) fn wait_while_stalled(&self, command: &MemberCommandCell) {
        let MemberTask { slot, reader, .. } = &self.task;
        if slot.is_stalled() && command.get() == MemberCommand::Run {
            if let Some(driver) = reader.driver.as_ref().filter(|_| slot.is_killed()) {
                driver.kill();
            }
            slot.wait_while_stalled(command);
        }
    }

    fn record_processed(&self, first: &BTreeMap<u32, i64>, next: &BTreeMap<u32, i64>) {
        for ((partition, from), to) in first.iter().zip(next.values()) {
            let (reader, log) = (self.task.reader.session, self.ledger.log(*partition));
            self.ledger.record(Event::Processed { reader, log, from: *from, to: *to });
        }
        self.set_processed(next);
        self.ledger.history.commit();
    }

    /// Everything before these offsets is processed. Partitions that the member no longer owns are
    /// ignored.
    pub(crate) fn set_processed(&self, next: &BTreeMap<u32, i64>) {
        let mut owned = self.ledger.owned();
        for (partition, to) in next {
            self.task.slot.set_position(*partition, *to);
            if let Some(at) = owned.get_mut(partition) {
                *at = Some(*to);
            }
        }
    }

    pub(crate) fn log(&self, partition: u32) -> LogRef {
        self.ledger.log(partition)
    }

    /// Seeks back to these offsets, in the partitions that the member still owns.
    pub(crate) fn rewind(&self, first: &BTreeMap<u32, i64>) {
        let owned = self.ledger.owned().clone();
        for (partition, offset) in
            first.iter().filter(|(partition, _)| owned.contains_key(partition))
        {
            // A partition that was revoked and assigned again continues at the committed offset.
            let offset = &owned[partition].map_or(*offset, |done| done.max(*offset));
            if self.consumer.seek(*partition, *offset).is_ok() {
                let (log, offset) = (self.ledger.log(*partition), *offset);
                self.ledger.record_reader(ReaderEvent::Seek { log, offset });
            }
        }
    }

    pub(crate) fn close(self, commits: bool) {
        let session = self.task.reader.session;
        let Member { consumer, ledger, .. } = self;
        if !commits {
            ledger.owned().values_mut().for_each(|processed| *processed = None);
        }
        if consumer.is_dead() {
            let code = watchdog::DEADLOCKED.to_string();
            ledger.record_reader(ReaderEvent::Error { code, fatal: true });
        }
        consumer.close();
        ledger.record(Event::PassEnded { reader: session, pass: 0, complete: false });
        ledger.history.note(Event::SessionClosed { session });
    }
}
