//! Faults on single requests and responses of Kafka's protocol.
//!
//! Guarantee: no gap in a stream. As with TCP, a message is lost only together with its connection,
//! and a late one delays everything behind it. A response belongs to the API of its request; one
//! whose request was sent before the first such fault is not affected.

use super::connection::{DIALER, Side};
use super::{Host, Network};
use bytes::Bytes;
use model::random::Random;
use scenario::MessageEffect;
use std::collections::BTreeSet;

/// A fault on the messages of one API.
#[derive(Clone, Debug)]
pub struct MessageFault {
    /// From requester to server.
    pub paths: BTreeSet<(Host, Host)>,
    /// The API key.
    pub api: i16,
    pub effect: MessageEffect,
    /// The share of the messages that are affected, drawn for each.
    pub percent: u8,
    /// How many messages are affected at most; 0: no limit.
    pub messages_max: u64,
}

/// A fault and the number of messages that it has affected.
#[derive(Debug)]
pub(super) struct ActiveMessageFault {
    fault: MessageFault,
    affected: u64,
}

impl ActiveMessageFault {
    fn affects(&self, path: (Host, Host), api: i16, is_request: bool, random: &mut Random) -> bool {
        let MessageFault { paths, effect, percent, messages_max, .. } = &self.fault;
        self.fault.api == api
            && effect.is_on_requests() == is_request
            && (*messages_max == 0 || self.affected < *messages_max)
            && paths.contains(&path)
            && (*percent >= 100 || random.below(100) < u64::from(*percent))
    }
}

/// What faults do to one message.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Fate {
    /// Its connection closes instead.
    Lost,
    Late(u64),
    /// It is late, and its connection closes behind it.
    Held(u64),
}

impl Network {
    /// Affects messages until [`Network::remove_message_fault`] is called with the returned number.
    pub(crate) fn add_message_fault(&mut self, fault: MessageFault) -> u32 {
        self.last_impairment += 1;
        let active = ActiveMessageFault { fault, affected: 0 };
        self.message_faults.insert(self.last_impairment, active);
        self.last_impairment
    }

    /// Ends a fault. Messages that it has delayed stay late. Does nothing if [`Network::heal`]
    /// ended it before.
    pub(crate) fn remove_message_fault(&mut self, number: u32) {
        self.message_faults.remove(&number);
        if self.message_faults.is_empty() {
            for connection in self.connections.iter_mut().flatten() {
                connection.requests.clear();
            }
        }
    }

    /// The number of messages that a fault has affected.
    pub(crate) fn messages_affected(&self, number: u32) -> u64 {
        self.message_faults.get(&number).map_or(0, |active| active.affected)
    }

    /// What faults do to a message that this end sends.
    pub(super) fn fate_of(&mut self, slot: usize, side: Side, parts: &[Bytes]) -> Fate {
        let path = self.path(slot, DIALER);
        let is_request = side == DIALER;
        let api = if is_request {
            self.note_request(slot, parts)
        } else {
            self.api_of_response(slot, parts)
        };
        let Some(api) = api else { return Fate::Late(0) };
        let Network { message_faults, losses, stats, .. } = self;
        let mut late_ns = 0;
        for active in message_faults.values_mut() {
            if !active.affects(path, api, is_request, losses) {
                continue;
            }
            active.affected += 1;
            match active.fault.effect {
                MessageEffect::LoseRequest => {
                    stats.requests_lost += 1;
                    return Fate::Lost;
                }
                MessageEffect::LoseResponse => {
                    stats.responses_lost += 1;
                    return Fate::Lost;
                }
                MessageEffect::DelayRequest { delay_ns } => {
                    stats.requests_late += 1;
                    late_ns += delay_ns;
                }
                MessageEffect::HoldRequest { delay_ns } => {
                    stats.requests_held += 1;
                    return Fate::Held(late_ns + delay_ns);
                }
                MessageEffect::DelayResponse { delay_ns } => {
                    stats.responses_late += 1;
                    late_ns += delay_ns;
                }
            }
        }
        Fate::Late(late_ns)
    }

    /// Reads the API key of a request, and stores it for the response.
    fn note_request(&mut self, slot: usize, parts: &[Bytes]) -> Option<i16> {
        // Nodes send at least the first eight bytes of the header in one buffer, clients the whole
        // request.
        let head = parts.first()?.first_chunk::<8>()?;
        let api = i16::from_be_bytes([head[0], head[1]]);
        let correlation_id = i32::from_be_bytes([head[4], head[5], head[6], head[7]]);
        self.connection(slot).requests.push_back((correlation_id, api));
        Some(api)
    }

    /// The API key of the request that a response belongs to. Responses arrive in the order of
    /// their requests; Produce requests with acks=0 have none.
    fn api_of_response(&mut self, slot: usize, parts: &[Bytes]) -> Option<i16> {
        let correlation_id = i32::from_be_bytes(*parts.first()?.first_chunk::<4>()?);
        let requests = &mut self.connection(slot).requests;
        let at = requests.iter().position(|(id, _)| *id == correlation_id)?;
        requests.drain(..=at).next_back().map(|(_, api)| api)
    }
}
