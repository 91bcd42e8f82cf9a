//! Rules on requests and responses.
//!
//! Responses, including those of the proxy itself, are sent in the order of the requests, as a
//! broker does. A rule affects only frames that begin after it was added.

use super::held::{Holder, Pieces};
use crate::kafka::frames::{FrameAction, FrameHandler, Header, RequestHeader};
use crate::kafka::metadata::Snapshot;
use crate::kafka::refusal::refuse;
use crate::rule::active::{ActiveRule, Direction};
use crate::rule::{Effect, Rule};
use bytes::{Bytes, BytesMut};
use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;

/// A request without a response yet.
#[derive(Debug)]
struct PendingRequest {
    head: RequestHeader,
    /// The proxy's own response: the request was not forwarded.
    own_response: Option<Vec<u8>>,
}

/// The requests of a connection that have no response yet, in order.
#[derive(Debug, Default)]
pub struct PendingRequests {
    requests: VecDeque<PendingRequest>,
}

/// Handles requests.
pub struct Requests<'a> {
    pub pending: &'a mut PendingRequests,
    pub rules: &'a mut [ActiveRule],
    holder: &'a mut Holder,
    pub out: Pieces,
    open: BytesMut,
    delay: Duration,
    /// The pause that is due in the middle of the present request.
    stall: Option<Duration>,
    /// For how long nothing may be read from the sender; zero if no request was stalled.
    pub read_pause: Duration,
    /// The request that is being buffered, and the rule that rejects it.
    rejected: Option<(RequestHeader, Arc<Rule>)>,
}

impl<'a> Requests<'a> {
    pub fn new(
        pending: &'a mut PendingRequests,
        rules: &'a mut [ActiveRule],
        holder: &'a mut Holder,
        buffered: Buffered,
    ) -> Requests<'a> {
        Requests {
            pending,
            rules,
            holder,
            out: Vec::new(),
            open: BytesMut::new(),
            delay: Duration::ZERO,
            stall: None,
            read_pause: Duration::ZERO,
            rejected: buffered.0,
        }
    }

    /// The bytes to forward, and the state until the next read.
    pub fn finish(mut self) -> (Pieces, Buffered) {
        self.close();
        (self.out, Buffered(self.rejected))
    }

    fn close(&mut self) {
        if !self.open.is_empty() {
            let out = self.holder.kept(Direction::ToBroker).unwrap_or(&mut self.out);
            out.push((self.open.split().freeze(), self.delay));
            self.delay = Duration::ZERO;
        }
    }
}

/// The request that is being buffered between two reads.
#[derive(Debug, Default)]
pub struct Buffered(Option<(RequestHeader, Arc<Rule>)>);

impl FrameHandler for Requests<'_> {
    fn head(&mut self, head: &Header, held: bool) -> FrameAction {
        let Header::Request(head) = head else { return FrameAction::Pass };
        if held && self.holder.wants(Direction::ToBroker, head, self.rules) {
            self.close();
            self.pending.push(head, None);
            return FrameAction::Buffer;
        }
        if held {
            for at in 0..self.rules.len() {
                let active = &mut self.rules[at];
                match &active.rule.effect {
                    Effect::DelayApi { api, delay } if *api == head.api => {
                        let delay = *delay;
                        active.rule.tally.count();
                        active.rule.tally.delay(delay);
                        // Earlier requests are not delayed.
                        self.close();
                        self.delay += delay;
                    }
                    Effect::StallRequest { api, pause } if *api == head.api => {
                        active.rule.tally.count();
                        active.rule.tally.delay(*pause);
                        self.stall = Some(self.stall.unwrap_or_default() + *pause);
                    }
                    Effect::FailApi { api, percent, .. }
                        if *api == head.api && head.is_answered =>
                    {
                        let percent = *percent;
                        if active.draws(Direction::ToBroker).percent(percent) {
                            self.rejected = Some((head.clone(), active.rule.clone()));
                            return FrameAction::Buffer;
                        }
                    }
                    _ => {}
                }
            }
        }
        self.pending.push(head, None);
        FrameAction::Pass
    }

    fn pass(&mut self, mut bytes: &[u8]) {
        if let Some(pause) = self.stall.take() {
            // These bytes may be the whole request.
            let (before, after) = bytes.split_at(bytes.len() / 2);
            self.open.extend_from_slice(before);
            self.close();
            (bytes, self.delay) = (after, pause);
            self.read_pause = self.read_pause.max(pause);
        }
        self.open.extend_from_slice(bytes);
    }

    fn complete(&mut self, frame: Vec<u8>) {
        let frame = Bytes::from(frame);
        let Some((head, rule)) = self.rejected.take() else {
            if !self.holder.complete(Direction::ToBroker, &frame) {
                self.pass(&frame);
            }
            return;
        };
        let Effect::FailApi { error, .. } = rule.effect else { return };
        match refuse(frame.slice(4..), error) {
            Ok(answer) => {
                rule.tally.count();
                self.pending.push(&head, Some(answer));
            }
            // A request that cannot be decoded is forwarded: the broker rejects it.
            Err(_) => {
                self.pending.push(&head, None);
                self.open.extend_from_slice(&frame);
            }
        }
    }

    fn end(&mut self) {
        // A rejected request has no middle in which to stop.
        self.stall = None;
        // The delay belongs to this frame. The queue keeps the order, so that later frames wait for
        // it.
        if !self.delay.is_zero() {
            self.close();
        }
    }
}

impl PendingRequests {
    pub fn push(&mut self, head: &RequestHeader, own_response: Option<Vec<u8>>) {
        if head.is_answered {
            self.requests.push_back(PendingRequest { head: head.clone(), own_response });
        }
    }

    /// The request of a response. Earlier requests have no response.
    pub fn answered(&mut self, correlation: i32) -> Option<RequestHeader> {
        let at =
            self.requests.iter().position(|request| request.head.correlation == correlation)?;
        self.requests.drain(..at);
        self.requests.pop_front().map(|request| request.head)
    }

    /// Whether a response of the proxy is still to be sent.
    pub fn has_own_responses(&self) -> bool {
        self.requests.iter().any(|request| request.own_response.is_some())
    }

    /// The proxy's responses that can be sent now.
    pub fn own_responses(&mut self) -> Vec<u8> {
        let mut due = Vec::new();
        while let Some(answer) =
            self.requests.front_mut().and_then(|request| request.own_response.take())
        {
            due.extend(answer);
            self.requests.pop_front();
        }
        due
    }
}

/// Handles responses.
pub struct Responses<'a> {
    pub pending: &'a mut PendingRequests,
    pub rules: &'a mut [ActiveRule],
    pub holder: &'a mut Holder,
    pub out: BytesMut,
    /// A response was dropped: nothing after it is forwarded, and the connection closes.
    pub lost: bool,
    pub changing: &'a mut Option<(i16, Arc<Rule>, Arc<Snapshot>)>,
}

impl FrameHandler for Responses<'_> {
    fn head(&mut self, head: &Header, held: bool) -> FrameAction {
        let Header::Response { correlation } = head else { return FrameAction::Pass };
        if self.lost {
            return FrameAction::Drop;
        }
        let Some(request) = self.pending.answered(*correlation) else { return FrameAction::Pass };
        if !held {
            return FrameAction::Pass;
        }
        if self.holder.wants(Direction::FromBroker, &request, self.rules) {
            return FrameAction::Buffer;
        }
        for active in self.rules.iter_mut() {
            match &active.rule.effect {
                Effect::LoseResponse { api, percent } if *api == request.api => {
                    let percent = *percent;
                    if active.draws(Direction::FromBroker).percent(percent) {
                        active.rule.tally.count();
                        self.lost = true;
                        return FrameAction::Drop;
                    }
                }
                Effect::StaleMetadata(snapshot) if request.api == METADATA => {
                    *self.changing = Some((request.version, active.rule.clone(), snapshot.clone()));
                    return FrameAction::Buffer;
                }
                _ => {}
            }
        }
        FrameAction::Pass
    }

    fn pass(&mut self, bytes: &[u8]) {
        match self.holder.kept(Direction::FromBroker) {
            _ if self.lost => {}
            Some(kept) => kept.push((Bytes::copy_from_slice(bytes), Duration::ZERO)),
            None => self.out.extend_from_slice(bytes),
        }
    }

    fn complete(&mut self, frame: Vec<u8>) {
        let frame = Bytes::from(frame);
        let Some((version, rule, snapshot)) = self.changing.take() else {
            if !self.holder.complete(Direction::FromBroker, &frame) {
                self.pass(&frame);
            }
            return;
        };
        match snapshot.apply_to(frame.slice(4..), version) {
            Ok(changed) => {
                rule.tally.count();
                self.pass(&(changed.len() as u32).to_be_bytes());
                self.pass(&changed);
            }
            Err(_) => self.pass(&frame),
        }
    }

    fn end(&mut self) {
        if !self.lost {
            let own = self.pending.own_responses();
            self.pass(&own);
        }
    }
}

const METADATA: i16 = kafka_protocol::messages::ApiKey::Metadata as i16;
