//! Group members that copy their input to another topic, in one transaction with the group's
//! offsets (consume-transform-produce, KIP-98 and KIP-447).
//!
//! Guarantees: the input of each output record is in the history before the output is sent, and so
//! are the offsets before they are sent to the transaction. After an indeterminate transaction, a
//! copier opens new sessions under the same transactional id and continues from the committed
//! offsets.

use super::member::{Member, MemberTask, PolledRecords};
use super::thread::{MemberCommand, MemberCommandCell, RunningMember, run_until_stopped};
use crate::producer::{Membership, ScheduledRecord, SessionTask, send_all};
use crate::transaction::fencing::TransactionalId;
use crate::transaction::{EndAction, TransactionalSession};
use crate::{ClientError, History};
use model::history::{Ending, Event, LogRef, RecordId, TopicRef};
use model::random::Random;
use std::collections::BTreeMap;
use std::ops::ControlFlow;
use std::sync::Arc;
use std::time::Duration;

/// The parameters of a copier.
pub struct CopierTask {
    /// Consumes from the input topic.
    pub member: MemberTask,
    /// Produces to the output topic, which has as many partitions as the input topic.
    pub producer: SessionTask,
    /// The output topic.
    pub to: TopicRef,
    /// Each transaction copies a random number of records, from 1 to this one.
    pub records_max: u64,
    /// Transactions that are aborted on purpose, out of 1,000.
    pub aborts_per_mille: u64,
    /// The transactional id of its sessions.
    pub id: TransactionalId,
    pub random: Random,
}

/// Starts a copier. It joins its group once InitProducerId has succeeded.
pub fn start(task: CopierTask, history: Arc<dyn History>) -> RunningMember {
    let name = task.producer.name.clone();
    RunningMember::spawn(name, move |command| {
        let mut copier = Copier { task, history, value: Vec::new() };
        while copier.run_sessions(&command).is_continue() {
            // Each run has its own sessions.
            copier.task.member.reader.session = copier.task.producer.sessions.open();
        }
        copier.history.commit();
    })
}

struct Copier {
    task: CopierTask,
    history: Arc<dyn History>,
    value: Vec<u8>,
}

impl Copier {
    /// Copies until the transactional id is lost or the member is stopped. Breaks if it must not be
    /// called again.
    fn run_sessions(&mut self, command: &MemberCommandCell) -> ControlFlow<()> {
        let is_stopped = || command.get() != MemberCommand::Run;
        // InitProducerId comes first: it ends an open transaction under this id before the group's
        // offsets are fetched.
        let opened = TransactionalSession::open(&self.task.producer, &self.history, &is_stopped);
        let Some(mut own) = opened else { return ControlFlow::Break(()) };
        let mut member = match Member::open(self.task.member.clone(), self.history.clone()) {
            Ok(member) => member,
            Err(error) => {
                error.log(&self.task.producer.name, "cannot join the group");
                own.close();
                return ControlFlow::Break(());
            }
        };
        let ended = run_until_stopped(command, |crashes| {
            self.copy_batch(&mut own, &mut member, command, crashes)
        });
        own.close();
        member.close(ended == Some(MemberCommand::Leave));
        match ended {
            None => ControlFlow::Continue(()),
            Some(_) => ControlFlow::Break(()),
        }
    }

    /// Copies the records of one poll. `false`: there were none, or their partitions were revoked.
    /// Breaks if the transactional id is lost, or may be.
    fn copy_batch(
        &mut self,
        own: &mut TransactionalSession,
        member: &mut Member,
        command: &MemberCommandCell,
        crashes: bool,
    ) -> ControlFlow<(), bool> {
        let since = self.history.now();
        let records_max = 1 + self.task.random.below(self.task.records_max);
        let polled = member.poll(usize::try_from(records_max).unwrap_or(usize::MAX));
        if member.consumer.is_dead() {
            return ControlFlow::Break(());
        }
        let (first, next) = polled.bounds();
        // Read at the time of the poll: after a revocation, this member has to present the
        // generation in which it received the records. Later the library may not return a member id
        // at all.
        let membership = member.consumer.membership();
        if next.is_empty() || polled.is_revoked || member.consumer.is_assignment_lost() {
            member.record_polled(&polled);
            member.rewind(&first);
            own.client.poll(Duration::ZERO);
            return ControlFlow::Continue(false);
        }
        let (transaction, begun) = own.begin(member.task.reader.session, since);
        member.record_polled(&polled);
        let aborts = self.task.random.below(1000) < self.task.aborts_per_mille;
        let (mut is_fenced, mut successor) = (false, None);
        let done = begun.and_then(|()| {
            self.copy(own, member, &polled);
            if !crashes {
                member.wait_while_stalled(command);
                is_fenced = self.task.id.start_fencing(own.session());
            }
            if is_fenced {
                // The old session continues as if nothing had happened: a zombie.
                let is_stopped = || command.get() != MemberCommand::Run;
                successor =
                    TransactionalSession::open(&self.task.producer, &self.history, &is_stopped);
            }
            match crashes || aborts {
                true => Ok(()),
                false => self.send_offsets(own, member, membership, transaction, &next),
            }
        });
        if crashes {
            // Flushed as far as possible, so that the log contains records of a transaction that
            // its producer never ends.
            own.client.flush();
        }
        let action = match (crashes, aborts) {
            (true, _) => EndAction::Abandon,
            (false, true) => EndAction::Abort,
            (false, false) => EndAction::Commit,
        };
        let ending = own.end(transaction, action, done.err());
        if is_fenced {
            self.task
                .id
                .finish_fencing(&own.client, successor.as_ref().map(TransactionalSession::session));
        }
        if let Some(successor) = successor {
            successor.close();
        }
        self.task.id.count_transaction(own.session(), ending);
        match ending {
            Ending::Committed => member.set_processed(&next),
            Ending::Aborted if crashes => {}
            Ending::Aborted => member.rewind(&first),
            Ending::Info => return ControlFlow::Break(()),
        }
        if own.needs_replacement() {
            return ControlFlow::Break(());
        }
        ControlFlow::Continue(true)
    }

    /// Sends one output record for each input record, to the partition with the same number.
    fn copy(&mut self, own: &mut TransactionalSession, member: &Member, polled: &PolledRecords) {
        let session = own.session();
        let now = self.history.now();
        let mut sends = Vec::new();
        for (partition, records) in &polled.records {
            let from = member.log(*partition);
            let log = LogRef { topic: self.task.to, partition: *partition };
            for (offset, _) in records {
                let id = RecordId { session, sequence: own.sends };
                own.sends += 1;
                self.history
                    .record(now, Event::Copied { id, log: from, offset: *offset, count: None });
                sends.push(ScheduledRecord { id, log, intended_mono_ns: now.mono_ns });
            }
        }
        send_all(&own.client, &self.task.producer, &sends, &self.history, &mut self.value);
    }

    /// Adds the group's next offsets to the transaction (TxnOffsetCommit).
    fn send_offsets(
        &self,
        own: &TransactionalSession,
        member: &Member,
        membership: Membership,
        transaction: u64,
        next: &BTreeMap<u32, i64>,
    ) -> Result<(), ClientError> {
        let offsets = next.iter().map(|(partition, at)| (member.log(*partition), *at)).collect();
        let (session, reader) = (own.session(), member.task.reader.session);
        let event = Event::OffsetsInTransaction { session, transaction, reader, offsets };
        self.history.record(self.history.now(), event);
        self.history.commit();
        own.retry(|| own.client.send_offsets(&membership, &member.task.reader.topic, next))
    }
}
