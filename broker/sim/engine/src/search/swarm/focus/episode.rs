//! The steps that patterns consist of. Each step draws one of the faults that have its effect.

use super::Timeouts;
use super::subject::Subject;
use crate::search::swarm::{Draw, topic_changes};
use scenario::{ClusterEvent, FaultKind, FaultTarget, Messages, Peers, Scenario, ScheduledFault};

const ADMINISTRATION_PERCENT: u64 = 15;

/// One pattern on one subject, while it is drawn.
pub(super) struct Episode<'a> {
    pub draw: &'a mut Draw,
    pub scenario: &'a mut Scenario,
    pub timeouts: Timeouts,
    subject: Subject,
    /// The nodes with the subject's state, its leader first.
    replicas: [FaultTarget; 3],
    /// When the next fault begins.
    at_ms: u64,
    /// The event that the next fault waits for, and for how long after it.
    upon: Option<(ClusterEvent, u64)>,
    end_ms: u64,
}

impl<'a> Episode<'a> {
    pub fn new(
        draw: &'a mut Draw,
        scenario: &'a mut Scenario,
        subject: Subject,
        timeouts: Timeouts,
        at_ms: u64,
    ) -> Episode<'a> {
        let replicas = subject.replicas(draw);
        Episode { draw, scenario, timeouts, subject, replicas, at_ms, upon: None, end_ms: at_ms }
    }

    /// When all faults so far have ended, unless they wait long for their events.
    pub fn end_ms(&self) -> u64 {
        self.end_ms
    }

    pub fn leader(&self) -> FaultTarget {
        self.replicas[0].clone()
    }

    pub fn followers(&self) -> [FaultTarget; 2] {
        [self.replicas[1].clone(), self.replicas[2].clone()]
    }

    pub fn any_replica(&mut self) -> FaultTarget {
        self.draw.of(&self.replicas)
    }

    pub fn wait(&mut self, ms: u64) {
        match &mut self.upon {
            Some((_, after_ms)) => *after_ms += ms,
            None => self.at_ms += ms,
        }
    }

    pub fn wait_up_to(&mut self, ms: u64) {
        let ms = self.draw.scaled(ms / 32, ms);
        self.wait(ms);
    }

    /// The following faults wait for this event, and its node is their target `Same`.
    pub fn wait_for(&mut self, event: ClusterEvent) {
        self.at_ms += self.upon.replace((event, 0)).map_or(0, |(_, after_ms)| after_ms);
    }

    /// Long enough for a silent node to be replaced.
    pub fn beyond_session_ms(&mut self) -> u64 {
        self.timeouts.session_ms + self.draw.scaled(100, 1_000)
    }

    pub fn add(&mut self, for_ms: u64, kind: FaultKind) {
        let (upon, after_ms) = self.upon.map_or((None, 0), |(event, ms)| (Some(event), ms));
        self.end_ms = self.end_ms.max(self.at_ms + after_ms + for_ms);
        let fault = ScheduledFault::at(self.at_ms, for_ms, kind);
        self.scenario.faults.push(ScheduledFault { upon, after_ms, ..fault });
    }

    /// Changes the subject's state, as clients and administrators do.
    pub fn operate(&mut self) {
        for (for_ms, kind) in self.subject.operation(self.draw, self.scenario) {
            self.add(for_ms, kind);
        }
    }

    pub fn maybe_operate(&mut self) {
        if self.draw.percent(50) {
            self.operate();
        }
        self.maybe_administer();
    }

    /// Changes the partition in any way, whatever the subject is. Patterns call this at the states
    /// that they lead to: with replicas that differ, without a leader, during a change of the ISR.
    pub fn maybe_administer(&mut self) {
        if self.draw.percent(ADMINISTRATION_PERCENT) {
            let kind = topic_changes::any(self.draw, self.scenario, 0, 0);
            self.add(0, kind);
        }
    }

    /// Ends a node's process in any way.
    pub fn stop(&mut self, target: FaultTarget, down_ms: u64) {
        let kind = match self.draw.between(0, 9) {
            0..=3 => FaultKind::Kill { target },
            4..=6 => FaultKind::PowerLoss { target },
            7..=8 => FaultKind::Shutdown { target },
            _ => FaultKind::Wipe { target },
        };
        self.add(down_ms, kind);
    }

    /// Ends a node's process at once; its disk remains.
    pub fn crash(&mut self, target: FaultTarget, down_ms: u64) {
        let kind = match self.draw.percent(60) {
            true => FaultKind::Kill { target },
            false => FaultKind::PowerLoss { target },
        };
        self.add(down_ms, kind);
    }

    /// The node sends nothing.
    pub fn silence(&mut self, target: FaultTarget, for_ms: u64) {
        match self.draw.between(0, 2) {
            0 => self.add(for_ms, FaultKind::Stall { target }),
            1 => self.add(for_ms, FaultKind::Isolate { target }),
            _ => self.stop(target, for_ms),
        }
    }

    pub fn cut(&mut self, from: FaultTarget, to: FaultTarget, for_ms: u64) {
        self.add(for_ms, FaultKind::Cut { from, to, one_way: false });
    }

    /// The followers get no records from the leader.
    pub fn stop_replication(&mut self, for_ms: u64) {
        let way = self.draw.between(0, 3);
        if way == 0 {
            return self.add(for_ms, FaultKind::LoseRequest(self.of_leader("fetch")));
        }
        for target in self.followers() {
            match way {
                1 => self.add(for_ms, FaultKind::Stall { target }),
                _ => self.cut(self.leader(), target, for_ms),
            }
        }
    }

    /// All requests of an API between the leader and other nodes.
    pub fn of_leader(&self, api: &str) -> Messages {
        let (target, api) = (Some(self.leader()), api.to_owned());
        Messages { target, peers: Peers::Nodes, api, messages: 0, delay_ms: 0 }
    }

    /// All requests of one of the subject's APIs.
    pub fn of_subject(&mut self) -> Messages {
        let (api, peers) = self.draw.of(&self.subject.apis(self.scenario));
        Messages { target: None, peers, api: api.to_owned(), messages: 0, delay_ms: 0 }
    }

    /// Loses or delays these messages: all of them, or so few that their retries overtake them.
    pub fn disturb(&mut self, all: Messages, for_ms: u64) {
        let (messages, delay_ms) = match self.draw.percent(60) {
            true => (self.draw.of(&[1, 1, 2, 5]), self.draw.scaled(250, 1_999)),
            false => (0, self.draw.scaled(50, 800)),
        };
        let messages = Messages { messages, ..all };
        let kind = match self.draw.between(0, 6) {
            0 => FaultKind::LoseRequest(messages),
            1 => FaultKind::LoseResponse(messages),
            2 => FaultKind::DelayResponse(Messages { delay_ms, ..messages }),
            3 | 4 if messages.messages > 0 => {
                FaultKind::HoldRequest(Messages { delay_ms, ..messages })
            }
            _ => FaultKind::DelayApi(Messages { delay_ms, ..messages }),
        };
        self.add(for_ms, kind);
    }
}
