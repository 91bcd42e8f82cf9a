//! A transactional producer, with a reader whose polls belong to its transactions.
//!
//! Guarantees: every session is ended. A transaction that is still open at the end is aborted by a
//! last session with the same transactional id.

use super::fencing::TransactionalId;
use super::{EndAction, TransactionalSession};
use crate::producer::{ProducerSignals, ProducerTask, RunningProducer, ScheduledRecord, send_all};
use crate::reader::{Pass, ReaderTask};
use crate::{ClientError, History};
use generator::open_loop::Due;
use model::history::{Ending, PassKind, RecordId};
use model::random::Random;
use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;

/// How long a transaction waits for its planned number of sends.
const FILL_MAX_NS: u64 = 200_000_000;

/// The parameters of a transactional producer.
pub struct TransactionalProducerTask {
    pub producer: ProducerTask,
    /// A read_committed reader with its own session and name.
    pub reader: ReaderTask,
    /// Each transaction has a random number of sends, from 1 to this one.
    pub records_max: u64,
    /// Transactions that are aborted on purpose, out of 1,000.
    pub aborts_per_mille: u64,
    /// How often a second session takes the transactional id during an open transaction, after
    /// [`RunningProducer::end_baseline`].
    pub fenced_every: Option<Duration>,
    /// The transactional id of its sessions.
    pub id: TransactionalId,
    pub random: Random,
}

/// Starts the thread. The first session is opened there, because InitProducerId may block for as
/// long as the coordinator is unavailable.
///
/// # Errors
/// Its reader cannot be opened.
pub fn start(
    task: TransactionalProducerTask,
    history: Arc<dyn History>,
) -> Result<RunningProducer, ClientError> {
    let reader = Pass::open(task.reader.clone(), 0, PassKind::Live, history.clone())?;
    let name = task.producer.session.name.clone();
    Ok(RunningProducer::spawn(name, move |signals| {
        let now_ns = history.now().mono_ns;
        let worker = Worker {
            signals,
            history,
            reader,
            pending: VecDeque::new(),
            fenced_ns: now_ns,
            value: Vec::new(),
            task,
        };
        worker.run();
    }))
}

struct Worker {
    task: TransactionalProducerTask,
    history: Arc<dyn History>,
    signals: Arc<ProducerSignals>,
    reader: Pass,
    /// Sends that are due and do not belong to a transaction yet.
    pending: VecDeque<Due>,
    /// When a second session last took the id.
    fenced_ns: u64,
    value: Vec<u8>,
}

impl Worker {
    fn run(mut self) {
        let mut own = self.opened();
        while let Some(current) = own.take() {
            own = self.work(current);
        }
        self.reader.close(false);
        self.history.commit();
    }

    fn opened(&self) -> Option<TransactionalSession> {
        let is_stopped = || self.signals.is_stopped();
        TransactionalSession::open(&self.task.producer.session, &self.history, &is_stopped)
    }

    /// Runs transactions until the session ends. Returns the session that continues.
    fn work(&mut self, mut own: TransactionalSession) -> Option<TransactionalSession> {
        loop {
            if self.signals.is_stopped() {
                own.close();
                return None;
            }
            self.take_due();
            if self.pending.is_empty() {
                own.client.poll(Duration::from_millis(1));
                continue;
            }
            let mut successor = None;
            let ending = self.transact(&mut own, &mut successor);
            let is_over = ending == Ending::Info || own.needs_replacement();
            if successor.is_some() || is_over {
                own.close();
                // Also after the load has stopped: the new session aborts an open transaction.
                return successor.or_else(|| self.opened());
            }
        }
    }

    fn take_due(&mut self) {
        let now_ns = self.history.now().mono_ns;
        if let Some(halvings) = self.signals.take_schedule_restart() {
            self.task.producer.schedule.restart_slower(now_ns, halvings);
            self.pending.clear();
        }
        let mut due = Vec::new();
        self.task.producer.schedule.take_due(now_ns, &mut due);
        self.pending.extend(due);
    }

    fn transact(
        &mut self,
        own: &mut TransactionalSession,
        successor: &mut Option<TransactionalSession>,
    ) -> Ending {
        let (transaction, begun) = own.begin(self.reader.task.session, self.history.now());
        let aborts = self.task.random.below(1000) < self.task.aborts_per_mille;
        // Read before the first send, so that no send of a fenced transaction is in the baseline.
        let is_after_baseline = self.signals.is_baseline_over();
        let mut is_fenced = false;
        if begun.is_ok() {
            self.reader.poll_batch(Duration::ZERO);
            self.fill(own);
            is_fenced = self.task.id.start_fencing(own.session());
            if is_fenced || (is_after_baseline && self.is_to_be_fenced()) {
                // The old session continues as if nothing had happened: a zombie.
                *successor = self.opened();
            }
        }
        let action = if aborts { EndAction::Abort } else { EndAction::Commit };
        let ending = own.end(transaction, action, begun.err());
        if is_fenced {
            self.task
                .id
                .finish_fencing(&own.client, successor.as_ref().map(TransactionalSession::session));
        }
        self.task.id.count_transaction(own.session(), ending);
        ending
    }

    /// Sends what is due until the transaction has its planned number of sends.
    fn fill(&mut self, own: &mut TransactionalSession) {
        let mut left = 1 + self.task.random.below(self.task.records_max);
        let until_ns = self.history.now().mono_ns + FILL_MAX_NS;
        while left > 0 && !self.signals.is_stopped() {
            self.take_due();
            let count = self.pending.len().min(left as usize);
            let session = own.session();
            let to_send = |(due, sequence): (Due, u64)| {
                let id = RecordId { session, sequence };
                ScheduledRecord { id, log: due.log, intended_mono_ns: due.intended_mono_ns }
            };
            let sends: Vec<ScheduledRecord> =
                self.pending.drain(..count).zip(own.sends..).map(to_send).collect();
            own.sends += count as u64;
            let task = &self.task.producer.session;
            send_all(&own.client, task, &sends, &self.history, &mut self.value);
            left -= count as u64;
            if self.history.now().mono_ns > until_ns {
                break;
            }
            own.client.poll(Duration::from_millis(1));
        }
    }

    fn is_to_be_fenced(&mut self) -> bool {
        let now_ns = self.history.now().mono_ns;
        let Some(every) = self.task.fenced_every else { return false };
        let due = now_ns >= self.fenced_ns + every.as_nanos() as u64;
        if due {
            self.fenced_ns = now_ns;
        }
        due
    }
}
