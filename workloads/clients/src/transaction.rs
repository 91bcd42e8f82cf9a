//! Transactional producer sessions and their transactions.
//!
//! Guarantees: whether a transaction is to commit or to abort is in the history before EndTxn is
//! sent. A transaction counts as *committed* only if the coordinator confirmed it, and as *aborted*
//! only if its commit was never requested: because the client aborted it, or because a send had
//! failed and the library refused the commit. Everything else is indeterminate.

pub mod fencing;
pub mod transactional_producer;

use crate::History;
use crate::error::{Class, ClientError};
use crate::producer::{Client, SessionTask, close, create, drain, record_opened};
use model::history::{Ending, Event, Session};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

/// A session that has initialised its transactional id.
pub(crate) struct TransactionalSession {
    pub(crate) client: Client,
    history: Arc<dyn History>,
    /// How long calls are retried: as long as open sends may take once the load has stopped.
    retry_max: Duration,
    /// Transactions begun in this session.
    transactions: u64,
    /// Records sent in this session.
    pub(crate) sends: u64,
}

/// How to end a transaction.
pub(crate) enum EndAction {
    Commit,
    Abort,
    /// Send nothing: the next session with this transactional id aborts it.
    Abandon,
}

/// A broker refuses an account without rights at once.
const REOPEN_BACKOFF: Duration = Duration::from_millis(100);

impl TransactionalSession {
    /// Opens a session and initialises its transactional id. `None`: stopped before that succeeded.
    pub(crate) fn open(
        task: &SessionTask,
        history: &Arc<dyn History>,
        is_stopped: &dyn Fn() -> bool,
    ) -> Option<TransactionalSession> {
        loop {
            let client = match create(task, history) {
                Ok(client) => client,
                Err(error) => {
                    error.log(&task.name, "cannot open a session");
                    return None;
                }
            };
            let session = TransactionalSession {
                client,
                history: history.clone(),
                retry_max: task.drain_max,
                transactions: 0,
                sends: 0,
            };
            if session.init_transactions() {
                // Recorded only now, when the previous session is fenced for certain. Sessions that
                // fail to initialise are not recorded.
                record_opened(&session.client, task, history);
                return Some(session);
            }
            if is_stopped() {
                return None;
            }
            std::thread::park_timeout(REOPEN_BACKOFF);
        }
    }

    pub(crate) fn session(&self) -> Session {
        self.client.session()
    }

    /// Whether a new session, with a new producer epoch, has to run the next transaction.
    pub(crate) fn needs_replacement(&self) -> bool {
        self.client.fatal_error().is_some() || self.client.may_reuse_sequences()
    }

    fn has_failed_send(&self) -> &AtomicBool {
        self.client.has_failed_send()
    }

    fn record(&self, event: Event) {
        self.history.record(self.history.now(), event);
    }

    /// Fences the previous session with this id, and aborts its open transaction.
    fn init_transactions(&self) -> bool {
        self.retry(|| self.client.init_transactions())
            .inspect_err(|error| {
                tracing::debug!(%error, "cannot initialise the transactional id");
                self.history.failed(&error.name);
            })
            .is_ok()
    }

    /// Repeats a call while it returns retriable errors, up to the deadline.
    pub(crate) fn retry(
        &self,
        call: impl Fn() -> Result<(), ClientError>,
    ) -> Result<(), ClientError> {
        let deadline_ns = self.deadline_ns();
        loop {
            let error = match call() {
                Ok(()) => return Ok(()),
                Err(error) => error,
            };
            if error.class != Class::Retriable || self.history.now().mono_ns > deadline_ns {
                return Err(error);
            }
        }
    }

    fn deadline_ns(&self) -> u64 {
        self.history.now().mono_ns + self.retry_max.as_nanos() as u64
    }

    /// Begins a transaction that includes the polls of `reader` since `since`. Returns its number,
    /// and the error if it could not begin. It has to be ended in either case.
    pub(crate) fn begin(
        &mut self,
        reader: Session,
        since: model::history::Time,
    ) -> (u64, Result<(), ClientError>) {
        let (session, transaction) = (self.session(), self.transactions);
        self.transactions += 1;
        let reader = Some(reader);
        self.history.record(since, Event::TransactionBegan { session, transaction, reader });
        self.has_failed_send().store(false, Ordering::Relaxed);
        (transaction, self.client.begin_transaction())
    }

    /// Ends a transaction. One with an error in `failed` can only be aborted.
    pub(crate) fn end(
        &self,
        transaction: u64,
        action: EndAction,
        failed: Option<ClientError>,
    ) -> Ending {
        let session = self.session();
        let commit = matches!(action, EndAction::Commit) && failed.is_none();
        self.record(Event::TransactionEnding { session, transaction, commit });
        self.history.commit();
        let (ending, error) = match (action, failed) {
            // Without a commit request it can never take effect, whatever the coordinator's
            // response is.
            (EndAction::Abandon, failed) => (Ending::Aborted, failed),
            (EndAction::Commit, None) => self.commit(),
            (_, failed) => {
                let aborted = self.abort();
                (Ending::Aborted, failed.or(aborted.err()))
            }
        };
        let error = error.map(|error| error.name);
        self.record(Event::TransactionEnded { session, transaction, ending, error });
        ending
    }

    /// Requests the commit until there is a definite response, up to the deadline.
    fn commit(&self) -> (Ending, Option<ClientError>) {
        let deadline_ns = self.deadline_ns();
        loop {
            let error = match self.client.commit_transaction() {
                Ok(()) => return (Ending::Committed, None),
                Err(error) => error,
            };
            let late = self.history.now().mono_ns > deadline_ns;
            match error.class {
                Class::Abortable => {
                    // If a send has failed, the library refuses the commit without sending EndTxn.
                    let never_requested = self.has_failed_send().load(Ordering::Relaxed);
                    let is_aborted = self.abort().is_ok() && never_requested;
                    let ending = if is_aborted { Ending::Aborted } else { Ending::Info };
                    return (ending, Some(error));
                }
                Class::Retriable if !late => {}
                _ => return (Ending::Info, Some(error)),
            }
        }
    }

    fn abort(&self) -> Result<(), ClientError> {
        self.retry(|| {
            // Flushed first, so that the log contains the aborted records as far as possible. The
            // abort call itself waits for all delivery reports, but does not poll them.
            self.client.flush();
            self.client.abort_transaction()
        })
    }

    /// Ends the session. Its open sends are purged.
    pub(crate) fn close(self) {
        drain(&self.client, &self.history, Duration::ZERO);
        close(self.client, &self.history);
    }
}
