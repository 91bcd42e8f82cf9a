//! Heals a fault on another machine, and does so again if the node does not return.
//!
//! A broker may exit while it starts: with ZooKeeper, for as long as the registration of the killed
//! process exists. The attempts have a backoff and a limit. The user's own command is not repeated
//! while the broker may still be starting, because it might start a second one.

use super::repeated::{Attempt, Repeated};
use super::{NodeAction, RunningAction, TOO_LONG};
use crate::probe::RUNNING;
use proxy::Network;
use proxy::probe::{Caller, CloseReason, Probe};
use running_time::Instant;
use serde::{Deserialize, Serialize};
use std::net::ToSocketAddrs;
use std::time::Duration;

const ATTEMPTS_MAX: u32 = 15;
const BACKOFF_MIN: Duration = Duration::from_millis(500);
const BACKOFF_MAX: Duration = Duration::from_secs(15);
/// How long [`Healing::finish`] waits for a broker to start.
const START_LIMIT: Duration = Duration::from_secs(180);
const POLL_INTERVAL: Duration = Duration::from_millis(50);

/// How a fault is healed. Undo records contain it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct HealActions {
    pub heal: NodeAction,
    /// Succeeds if the fault is over on the host.
    #[serde(default)]
    pub probe: Option<NodeAction>,
    /// `heal` does not disturb a broker that is starting.
    #[serde(default)]
    pub is_idempotent: bool,
    /// The `host:port` of the broker, if the fault may have stopped it.
    #[serde(default)]
    pub broker: Option<String>,
}

impl From<NodeAction> for HealActions {
    fn from(heal: NodeAction) -> HealActions {
        HealActions { heal, probe: None, is_idempotent: false, broker: None }
    }
}

#[derive(Debug)]
pub(crate) struct Healing {
    actions: HealActions,
    attempt: Attempt,
    attempts: u32,
    /// The repetitions of a script that had succeeded, while the broker was still starting.
    precautions: u32,
    probe: Option<Repeated>,
    /// The probe has succeeded since the last attempt. If it fails now, the new process has exited.
    has_started: bool,
}

impl Healing {
    pub fn start(actions: HealActions) -> Healing {
        let attempt = Attempt::from_start(match &actions.heal {
            // The restarted broker may be one of the command's processes.
            NodeAction::Command(command) if !actions.is_idempotent && actions.broker.is_some() => {
                RunningAction::run_without_killing(command)
            }
            action => RunningAction::start(action),
        });
        let probe = actions.probe.clone().map(Repeated::new);
        Healing { actions, attempt, attempts: 1, precautions: 0, probe, has_started: false }
    }

    /// What the host says if the fault is over there. `responds`: whether the node does, if that is
    /// known.
    pub fn poll(&mut self, responds: Option<bool>) -> Result<String, String> {
        let (healed, since) = self.attempt.result().ok_or(RUNNING)?;
        let backoff = BACKOFF_MAX.min(BACKOFF_MIN * (1 << self.attempts));
        let start_time = backoff.max(self.actions.heal.timeout());
        let is_idempotent = self.actions.is_idempotent;
        let is_precaution = is_idempotent && healed.is_ok() && !self.has_started;
        let (result, repeat_after) = match (healed, &mut self.probe) {
            (Err(why), _) if responds != Some(true) => {
                let may_start = why.starts_with(TOO_LONG) && !is_idempotent;
                let pause = if may_start { start_time } else { backoff };
                (Err(format!("`heal` failed: {why}")), Some(pause))
            }
            (Ok(printed) | Err(printed), None) => {
                (Ok(printed), (responds == Some(false)).then_some(start_time))
            }
            (_, Some(probe)) => match probe.latest().ok_or(RUNNING)? {
                Ok(printed) => {
                    self.has_started = true;
                    (Ok(printed), None)
                }
                Err(why) if is_idempotent => (Err(why), Some(backoff)),
                Err(why) if responds == Some(true) => (Err(why), None),
                Err(why) => (Err(why), Some(if self.has_started { backoff } else { start_time })),
            },
        };
        if self.attempts < ATTEMPTS_MAX && repeat_after.is_some_and(|pause| since >= pause) {
            *self = Healing {
                attempts: self.attempts + 1,
                precautions: self.precautions + u32::from(is_precaution),
                ..Healing::start(self.actions.clone())
            };
        }
        result
    }

    /// The first one, and those after a failure.
    pub fn attempts(&self) -> u32 {
        self.attempts - self.precautions
    }

    /// Waits until the current attempt has ended.
    pub fn wait(&mut self) -> Result<String, String> {
        loop {
            match self.attempt.result() {
                Some((result, _)) => return result,
                None => std::thread::park_timeout(POLL_INTERVAL),
            }
        }
    }

    /// Waits until the fault is healed and a broker that it has stopped serves again. For callers
    /// that have no login to the cluster.
    pub fn finish(mut self) -> Result<String, String> {
        let healed = self.wait();
        let Some(broker) = self.actions.broker.clone() else { return healed };
        // A process that exits also closes the connection, but then refuses the next one.
        let serves = || reads_requests(&broker) && reads_requests(&broker);
        if healed.is_err() && (self.actions.is_idempotent || !serves()) {
            return healed;
        }
        let began = Instant::now();
        loop {
            let responds = serves();
            let why = match self.poll(Some(responds)) {
                Ok(printed) if responds => return Ok(printed),
                Ok(_) => format!("{broker} does not respond"),
                Err(why) => why,
            };
            if began.elapsed() >= START_LIMIT {
                return Err(format!("{why}; read the broker's log, and start it"));
            }
            std::thread::park_timeout(4 * POLL_INTERVAL);
        }
    }
}

/// Whether a broker responds to a request without a login, or rejects it as a listener with TLS
/// does. Kafka accepts connections early in its start, and reads from them only when it has joined
/// the cluster.
fn reads_requests(broker: &str) -> bool {
    let caller = Caller { client_id: "highwater".to_string(), network: Network::own() };
    broker.to_socket_addrs().into_iter().flatten().any(|address| {
        let probe = Probe::ask(address, &caller, 1, Duration::from_secs(1));
        loop {
            std::thread::park_timeout(POLL_INTERVAL);
            if let Some(seen) = probe.seen() {
                return !matches!(seen.ended, CloseReason::Refused | CloseReason::TimedOut);
            }
        }
    })
}
