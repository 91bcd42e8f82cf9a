//! Static membership (KIP-345): the member has a `group.instance.id`, and its next process takes
//! its place without a rebalance.
//!
//! A static member restarts a few times by itself, as in a rolling deployment. With the protocol of
//! KIP-848 only such a restart keeps the member's place: after a kill, the next process is refused
//! until the session of the last one has expired. Real clients end on that error, and when they are
//! fenced. This one joins again, as its next process would.

use super::requests::text;
use super::*;
use wire::StrBytes;

/// The number of restarts of each process.
const RESTARTS: u32 = 3;
/// The mean time for which a member reads before it restarts.
const RESTART_AFTER_MS: u64 = 1_200;

pub(super) struct Instance {
    id: String,
    restarts: u32,
    restart_at_ns: Option<u64>,
}

impl Instance {
    pub fn new(id: &str) -> Instance {
        Instance { id: id.to_owned(), restarts: 0, restart_at_ns: None }
    }
}

impl Group {
    pub(super) fn instance_id(&self) -> Option<StrBytes> {
        self.instance.as_ref().map(|instance| text(&instance.id))
    }

    /// The name under which the member has partitions. A static member keeps them when its member
    /// id changes.
    pub(super) fn owner(&self) -> &str {
        self.instance.as_ref().map_or(&self.member_id, |instance| &instance.id)
    }

    /// How often this static member has restarted by itself.
    pub fn static_restarts(&self) -> u64 {
        self.instance.as_ref().map_or(0, |instance| instance.restarts.into())
    }

    /// Begins a restart if one is due, and joins again when the member has left.
    pub(super) fn drive_restart(
        &mut self,
        now_ns: u64,
        fetcher: &mut Fetcher,
        effects: &mut Vec<ClientEffect>,
    ) {
        let Some(instance) = &mut self.instance else { return };
        if self.state == State::Stable && instance.restarts < RESTARTS {
            let after_ns = || now_ns + jittered_ns(&mut self.random, RESTART_AFTER_MS);
            let at_ns = *instance.restart_at_ns.get_or_insert_with(after_ns);
            // Heartbeats wake the member. A response must not reach its next process.
            let waits = self.request_in_flight || self.heartbeat_in_flight || self.commit_in_flight;
            if now_ns >= at_ns && self.request_in_flight {
                cov_mark::hit!(restart_due_during_a_request);
            }
            if now_ns >= at_ns && !waits {
                (instance.restarts, instance.restart_at_ns) = (instance.restarts + 1, None);
                fetcher.revoke(effects);
                self.leave();
            }
        }
        if self.state == State::Left {
            self.request_in_flight = false;
            self.lost_membership(true, fetcher, effects);
        }
    }
}
