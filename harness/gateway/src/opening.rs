//! Connections to one broker from their first packet to the end of their login.
//!
//! A client sees an open connection at once, so its timeout for a response includes TCP, TLS and SASL: up to seven round trips, and
//! signatures on both sides. If each attempt began a new login, a client with a short timeout would never reach a distant broker, and
//! would make a busy one busier. So the next client continues with the connection of one that has given up.

use crate::login::Session;
use crate::names::{Listeners, lock};
use crate::upstream::{self, OPENS_WITHIN, Upstream};
use std::sync::{Arc, Mutex};
use std::time::Instant;
use tokio::task::JoinHandle;

type Opened = (Box<dyn Upstream>, Session);

struct Opening {
    began: Instant,
    task: JoinHandle<Option<Opened>>,
}

pub(crate) struct Openings {
    pub broker: String,
    /// Those whose client has given up, the oldest first.
    abandoned: Mutex<Vec<Opening>>,
}

impl Openings {
    pub fn new(broker: String) -> Openings {
        Openings { broker, abandoned: Mutex::default() }
    }

    /// A connection that no client has used. `None`: it cannot be opened, or `client_left` was first.
    pub async fn open(
        &self,
        listeners: &Arc<Listeners>,
        client_left: impl Future<Output = ()>,
    ) -> Option<Opened> {
        let mut client_left = std::pin::pin!(client_left);
        loop {
            let abandoned = self.take_abandoned();
            let is_own = abandoned.is_none();
            let mut opening = abandoned.unwrap_or_else(|| self.begin(listeners.clone()));
            let ended = tokio::select! {
                ended = &mut opening.task => ended,
                () = &mut client_left => {
                    lock(&self.abandoned).push(opening);
                    return None;
                }
            };
            let opened = ended.ok().flatten();
            // The failure of an earlier attempt says nothing about the broker now.
            if is_own || opened.is_some() {
                return opened;
            }
        }
    }

    fn take_abandoned(&self) -> Option<Opening> {
        let mut abandoned = lock(&self.abandoned);
        // The broker may have restarted since, or closed an idle connection.
        abandoned.retain(|opening| opening.began.elapsed() < OPENS_WITHIN);
        (!abandoned.is_empty()).then(|| abandoned.remove(0))
    }

    /// The attempt reports its failure itself, because its client may have left by then.
    fn begin(&self, listeners: Arc<Listeners>) -> Opening {
        let broker = self.broker.clone();
        let task = tokio::spawn(async move {
            let opened = upstream::open(&broker, &listeners.security).await;
            opened.inspect_err(|why| listeners.failed(&broker, why)).ok()
        });
        Opening { began: Instant::now(), task }
    }
}
