//! A transactional id that is shared by successive producer sessions. Faults use it to request that
//! a second session takes the id while the first has an open transaction.
//!
//! Guarantees: the first session counts as fenced only if its own client library reports a fatal
//! error for an operation that it attempted after the second one had initialised.

use model::history::{Ending, Session};
use std::sync::{Arc, Mutex};

use crate::producer::Client;

/// Shared by the sessions with this id and the fault injector.
#[derive(Clone, Debug, Default)]
pub struct TransactionalId(Arc<Mutex<Fencing>>);

/// Progress of a requested fencing.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub enum Fencing {
    #[default]
    Idle,
    /// A second session will be opened during the next transaction.
    Requested,
    /// A second session is initialising under this id, or has, and the first one has not attempted
    /// an operation since.
    Started { fenced: Session },
    /// The first session attempted to end its transaction. `error`: the fatal error that its
    /// library reported; `None`: there was none.
    Finished { fenced: Session, successor: Session, error: Option<String>, commits: CommitsSince },
}

/// Transactions that later sessions committed under the id after the fencing.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct CommitsSince {
    /// The session that committed the last one.
    pub session: Session,
    pub transactions: u64,
}

impl TransactionalId {
    /// Requests that a second session takes the id during the next transaction.
    pub fn fence(&self) {
        self.set(Fencing::Requested);
    }

    /// Withdraws the request if the fencing has not started.
    pub fn cancel_fencing(&self) {
        let mut fencing = self.0.lock().expect("no holder of this lock panics");
        if *fencing == Fencing::Requested {
            *fencing = Fencing::Idle;
        }
    }

    /// The progress of the latest request to fence.
    pub fn fencing(&self) -> Fencing {
        self.0.lock().expect("no holder of this lock panics").clone()
    }

    fn set(&self, fencing: Fencing) {
        *self.0.lock().expect("no holder of this lock panics") = fencing;
    }

    /// Whether a second session must take the id of `first` now. Returns `true` once for each
    /// request.
    pub(crate) fn start_fencing(&self, fenced: Session) -> bool {
        let mut fencing = self.0.lock().expect("no holder of this lock panics");
        let is_requested = *fencing == Fencing::Requested;
        if is_requested {
            *fencing = Fencing::Started { fenced };
        }
        is_requested
    }

    /// The first session has attempted to end its transaction. `second`: `None` if no second
    /// session could be opened.
    pub(crate) fn finish_fencing(&self, fenced: &Client, successor: Option<Session>) {
        let fatal = fenced.fatal_error();
        self.finish(fenced.session(), successor, fatal.map(|error| error.name));
    }

    fn finish(&self, fenced: Session, successor: Option<Session>, error: Option<String>) {
        self.set(match successor {
            None => Fencing::Idle,
            Some(successor) => {
                let commits = CommitsSince { session: successor, transactions: 0 };
                Fencing::Finished { fenced, successor, error, commits }
            }
        });
    }

    /// A session with this id has ended a transaction.
    pub(crate) fn count_transaction(&self, by: Session, ending: Ending) {
        let mut fencing = self.0.lock().expect("no holder of this lock panics");
        if let Fencing::Finished { fenced, commits, .. } = &mut *fencing
            && ending == Ending::Committed
            && by != *fenced
        {
            *commits = CommitsSince { session: by, transactions: commits.transactions + 1 };
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_request_starts_one_fencing_and_later_commits_of_other_sessions_are_counted() {
        let id = TransactionalId::default();
        let (fenced, successor, third) = (Session(1), Session(2), Session(3));
        assert!(!id.start_fencing(fenced), "there is no request");
        id.fence();
        assert!(id.start_fencing(fenced));
        assert!(!id.start_fencing(fenced), "one request, one fencing");
        id.cancel_fencing();
        assert_eq!(
            id.fencing(),
            Fencing::Started { fenced },
            "a fencing that has started cannot be cancelled"
        );
        id.count_transaction(fenced, Ending::Committed);
        id.finish(fenced, Some(successor), Some("Fenced".to_string()));
        for (by, ending) in [
            (fenced, Ending::Committed),
            (successor, Ending::Aborted),
            (successor, Ending::Info),
            (successor, Ending::Committed),
            (third, Ending::Committed),
        ] {
            id.count_transaction(by, ending);
        }
        let commits = CommitsSince { session: third, transactions: 2 };
        let error = Some("Fenced".to_string());
        assert_eq!(id.fencing(), Fencing::Finished { fenced, successor, error, commits });
    }

    #[test]
    fn a_request_is_withdrawn_before_the_fencing_starts() {
        let id = TransactionalId::default();
        id.fence();
        id.cancel_fencing();
        assert!(!id.start_fencing(Session(1)));
        id.fence();
        assert!(id.start_fencing(Session(1)));
        id.finish(Session(1), None, None);
        assert_eq!(id.fencing(), Fencing::Idle);
    }
}
