//! The one message that a connection holds, from its catch to its delivery and its response.
//!
//! Guarantee: as with TCP, each receiver gets a prefix of what was sent to it. Nothing overtakes
//! the message on its connection, not even the sender's close or reset. If the sender of a request
//! disconnects, the prefix ends with that request.

use crate::kafka::frames::RequestHeader;
use crate::kafka::summary;
use crate::rule::Rule;
use crate::rule::active::{ActiveRule, Direction};
use crate::rule::hold::{Caught, Delivery, Hold, Message};
use bytes::Bytes;
use std::sync::Arc;
use std::time::Duration;

/// Bytes to forward, each with its delay.
pub type Pieces = Vec<(Bytes, Duration)>;

/// What holds do on one connection.
#[derive(Debug)]
pub struct Holder {
    /// The node behind the connection.
    server: i32,
    /// By direction: the request of the frame that is being buffered, and the rule that wants it.
    candidates: [Option<(RequestHeader, Arc<Rule>)>; 2],
    held: Option<Held>,
    /// The frame that is being buffered is the response to the held request.
    reads_response: bool,
}

#[derive(Debug)]
struct Held {
    hold: Arc<Hold>,
    request: RequestHeader,
    direction: Direction,
    stage: Stage,
}

#[derive(Debug)]
enum Stage {
    /// The message, and what was received behind it.
    Kept(Pieces),
    /// In the send queue; it has left when the queue has sent this many bytes in all.
    Queued(u64),
    Sent,
}

impl Holder {
    pub fn new(server: i32) -> Holder {
        Holder { server, candidates: [None, None], held: None, reads_response: false }
    }

    /// A request or its response begins. Returns whether to buffer it for [`Holder::complete`].
    pub fn wants(
        &mut self,
        direction: Direction,
        request: &RequestHeader,
        rules: &[ActiveRule],
    ) -> bool {
        let is_response = direction == Direction::FromBroker;
        if let Some(held) = &self.held {
            let is_awaited = is_response && held.request.correlation == request.correlation;
            self.reads_response |= is_awaited;
            return is_awaited;
        }
        let client_id = request.client_id.as_deref().unwrap_or_default();
        let candidate = &mut self.candidates[direction as usize];
        for rule in rules.iter().map(|active| &active.rule) {
            if rule.hold().is_some_and(|hold| hold.observe(is_response, request.api, client_id)) {
                candidate.get_or_insert_with(|| (request.clone(), rule.clone()));
            }
        }
        candidate.is_some()
    }

    /// A frame that it wanted is complete. Returns whether it keeps the frame.
    pub fn complete(&mut self, direction: Direction, frame: &Bytes) -> bool {
        if direction == Direction::FromBroker
            && std::mem::take(&mut self.reads_response)
            && let Some(held) = self.held.take()
        {
            held.hold.report(Delivery::Answered(summary::from_response(&held.request, frame)));
        }
        let Some((request, rule)) = self.candidates[direction as usize].take() else {
            return false;
        };
        let Some(hold) = rule.hold().filter(|_| self.held.is_none()) else { return false };
        let is_caught = hold.catch(Caught {
            target: rule.links.node,
            client_id: request.client_id.clone().unwrap_or_default(),
            server: self.server,
            version: request.version,
            summary: match direction {
                Direction::ToBroker => summary::from_request(&request, frame),
                Direction::FromBroker => summary::from_response(&request, frame),
            },
            overtaken_by: 0,
            delivery: Delivery::Waiting,
            held_for: Duration::ZERO,
        });
        if is_caught {
            let stage = Stage::Kept(vec![(frame.clone(), Duration::ZERO)]);
            self.held = Some(Held { hold: hold.clone(), request, direction, stage });
        }
        is_caught
    }

    /// The direction of a message that is not delivered, or not answered yet.
    pub fn direction(&self) -> Option<Direction> {
        self.held.as_ref().map(|held| held.direction)
    }

    pub fn is_undelivered(&self, direction: Direction) -> bool {
        let held = self.held.as_ref();
        held.is_some_and(|held| held.direction == direction && !matches!(held.stage, Stage::Sent))
    }

    /// Until the release: the message, and the data that waits behind it.
    pub fn kept(&mut self, wanted: Direction) -> Option<&mut Pieces> {
        match &mut self.held {
            Some(Held { direction, stage: Stage::Kept(pieces), .. }) if *direction == wanted => {
                Some(pieces)
            }
            _ => None,
        }
    }

    pub fn disconnects(&self) -> bool {
        let message = self.held.as_ref().map(|held| held.hold.selection.message);
        message == Some(Message::Request { disconnect: true })
    }

    /// Once, after the release: the data to send. `queued`: all bytes that were queued before it.
    pub fn take_released(&mut self, queued: u64) -> Pieces {
        let Some(Held { hold, stage, .. }) = &mut self.held else { return Vec::new() };
        match stage {
            Stage::Kept(pieces) if hold.is_released() => {
                let pieces = std::mem::take(pieces);
                *stage = Stage::Queued(queued + pieces[0].0.len() as u64);
                pieces
            }
            _ => Vec::new(),
        }
    }

    /// `sent`: all bytes that were sent in this direction so far.
    pub fn note_sent(&mut self, direction: Direction, sent: u64) {
        let Some(held) = self.held.as_mut().filter(|held| held.direction == direction) else {
            return;
        };
        if !matches!(held.stage, Stage::Queued(end) if end <= sent) {
            return;
        }
        if direction == Direction::ToBroker && held.request.is_answered {
            held.hold.report(Delivery::Unanswered);
            held.stage = Stage::Sent;
        } else {
            held.hold.report(Delivery::Sent);
            self.held = None;
        }
    }
}

impl Drop for Holder {
    fn drop(&mut self) {
        match &self.held {
            Some(Held { hold, stage: Stage::Sent, .. }) => hold.report(Delivery::Sent),
            Some(Held { hold, .. }) => hold.report(Delivery::Lost),
            None => {}
        }
    }
}
