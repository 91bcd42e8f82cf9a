//! One accepted connection, and the connection to the broker that belongs to it.
//!
//! Forwards data, closes and resets from each side to the other, as the rules allow. Never blocks.

mod held;
mod protocol;
mod send_queue;

use crate::kafka::frames::{FrameAction, FrameHandler, FrameSplitter, Header, Kind};
use crate::kafka::metadata::Snapshot;
use crate::rule::active::{ActiveRule, Direction, OpenedBy};
use crate::rule::{Effect, Rule};
use crate::sockets::{abort, limit_receive_buffer};
use crate::tap::Tapped;
use bytes::{Bytes, BytesMut};
use held::{Holder, Pieces};
use mio::net::TcpStream;
use protocol::{Buffered, PendingRequests, Requests, Responses};
use send_queue::{Allowed, SendQueue};
use std::io::{ErrorKind, Read, Write};
use std::net::Shutdown;
use std::sync::Arc;
use std::time::{Duration, Instant};

/// Reads in one direction before other connections are served.
const READS_IN_A_ROW: usize = 8;

/// When a connection has to be served again.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Next {
    /// After the next event on its sockets, or at this time.
    Wait(Option<Instant>),
    /// Now: it has more data than one turn may forward.
    Continue,
    Closed,
}

impl Next {
    fn not_after(self, latest: Instant) -> Next {
        match self {
            Next::Wait(time) => Next::Wait(Some(time.map_or(latest, |time| time.min(latest)))),
            Next::Continue | Next::Closed => self,
        }
    }
}

/// Reads the client id of the first request.
#[derive(Default)]
struct FirstClientId(Option<Option<String>>);

impl FrameHandler for FirstClientId {
    fn head(&mut self, head: &Header, _: bool) -> FrameAction {
        if let (Header::Request(head), None) = (head, &self.0) {
            self.0 = Some(head.client_id.clone());
        }
        FrameAction::Pass
    }
    fn pass(&mut self, _: &[u8]) {}
    fn complete(&mut self, _: Vec<u8>) {}
    fn end(&mut self) {}
}

#[derive(Debug)]
pub struct Side {
    pub stream: TcpStream,
    pub readable: bool,
    pub writable: bool,
    /// The other end has closed or reset the connection; there may still be data to read.
    pub is_closed: bool,
}

impl Side {
    fn new(stream: TcpStream) -> Side {
        Side { stream, readable: false, writable: false, is_closed: false }
    }
}

#[derive(Debug)]
pub struct Connection {
    /// The client's socket, and the broker's.
    pub sides: [Side; 2],
    pub connected: bool,
    /// The connection to the broker has failed.
    pub is_refused: bool,
    /// The port of the client's socket.
    pub source_port: u16,
    /// A cut may apply to it once it is identified.
    pub may_be_cut: bool,
    pub opened_by: OpenedBy,
    pub number: u64,
    /// The client id of its first request; `None`: no request has arrived yet.
    pub client_id: Option<Option<String>>,
    /// Data received before the client was identified.
    unidentified: Vec<u8>,
    splitters: [FrameSplitter; 2],
    queues: [SendQueue; 2],
    pending: PendingRequests,
    buffered: Buffered,
    changing: Option<(i16, Arc<Rule>, Arc<Snapshot>)>,
    pub rules: Vec<ActiveRule>,
    /// A request is stalled: nothing is read from the client before this time.
    stalled_until: Option<Instant>,
    /// A response was dropped: the connection closes when the earlier ones have been sent.
    closing: bool,
    holder: Holder,
    /// The client has disconnected. The broker's side stays open for a held request.
    is_detached: bool,
    pub tapped: Option<Tapped>,
}

/// Tracks requests and responses on a connection without rules.
struct Tracked<'a>(&'a mut PendingRequests);

impl FrameHandler for Tracked<'_> {
    fn head(&mut self, head: &Header, _: bool) -> FrameAction {
        match head {
            Header::Request(request) => self.0.push(request, None),
            Header::Response { correlation } => drop(self.0.answered(*correlation)),
        }
        FrameAction::Pass
    }
    fn pass(&mut self, _: &[u8]) {}
    fn complete(&mut self, _: Vec<u8>) {}
    fn end(&mut self) {}
}

impl Connection {
    pub fn new(
        client: TcpStream,
        broker: TcpStream,
        node: i32,
        opened_by: OpenedBy,
        number: u64,
    ) -> Connection {
        let _ = client.set_nodelay(true);
        Connection {
            source_port: client.peer_addr().map_or(0, |address| address.port()),
            sides: [Side::new(client), Side::new(broker)],
            connected: false,
            is_refused: false,
            may_be_cut: false,
            opened_by,
            number,
            client_id: None,
            unidentified: Vec::new(),
            splitters: [FrameSplitter::new(Kind::Requests), FrameSplitter::new(Kind::Responses)],
            queues: Direction::BOTH.map(SendQueue::new),
            pending: PendingRequests::default(),
            buffered: Buffered::default(),
            changing: None,
            rules: Vec::new(),
            stalled_until: None,
            closing: false,
            holder: Holder::new(node),
            is_detached: false,
            tapped: None,
        }
    }

    /// Finds out whether the connection to the broker is established or has failed.
    pub fn finish_connecting(&mut self) {
        let stream = &self.sides[1].stream;
        match (stream.take_error(), stream.peer_addr()) {
            (Ok(None), Ok(_)) => {
                let _ = stream.set_nodelay(true);
                self.connected = true;
            }
            (Ok(None), Err(error)) if error.kind() == ErrorKind::NotConnected => {}
            _ => self.is_refused = true,
        }
    }

    /// Whether the bytes that identified it are still to be forwarded.
    pub fn has_first_request(&self) -> bool {
        !self.unidentified.is_empty()
    }

    /// Whether nothing may pass in this direction, not even the end of the connection.
    fn is_cut(&self, direction: Direction) -> bool {
        match self.opened_by {
            OpenedBy::Unknown => self.may_be_cut && direction == Direction::FromBroker,
            _ => self.rules.iter().any(|active| active.rule.is_cut() && active.is_on(direction)),
        }
    }

    /// Counts the connection for each cut that stops its data. Returns whether a cut ends it.
    fn apply_cuts(&mut self) -> bool {
        let has_data = |direction: Direction| {
            let side = &self.sides[direction as usize];
            (direction == Direction::ToBroker && !self.unidentified.is_empty())
                || (side.readable && matches!(side.stream.peek(&mut [0]), Ok(1)))
        };
        let mut ends = false;
        for active in &mut self.rules {
            let Effect::Cut { rejects, .. } = active.rule.effect else { continue };
            let is_stopped = |direction| active.is_on(direction) && has_data(direction);
            if !active.has_stopped && (rejects || Direction::BOTH.into_iter().any(is_stopped)) {
                active.has_stopped = true;
                active.rule.tally.count();
            }
            // With dropped packets the connection would not have been established, and its requests
            // not sent.
            let is_given_up = self.number > active.rule.number && self.sides[0].is_closed;
            ends |= rejects || is_given_up;
        }
        ends
    }

    /// Resets both connections.
    pub fn abort(&self) {
        self.sides.iter().for_each(|side| abort(&side.stream));
    }

    pub fn is_held(&self) -> bool {
        self.rules.iter().any(|active| matches!(active.rule.effect, Effect::HalfOpen))
    }

    /// Returns whether the connection has to be reset: one that was held half-open is, when the
    /// rule is removed.
    pub fn set_rules(&mut self, rules: Vec<ActiveRule>) -> bool {
        let was_held = self.is_held();
        let (mut before, mut now) = (std::mem::take(&mut self.rules), Vec::new());
        for active in rules {
            let known = before.iter().position(|old| Arc::ptr_eq(&old.rule, &active.rule));
            now.push(known.map_or(active, |at| before.swap_remove(at)));
        }
        if !before.is_empty() {
            self.queues.iter_mut().for_each(SendQueue::release);
            self.stalled_until = None;
        }
        self.rules = now;
        was_held && !self.is_held()
    }

    /// Forwards what can be forwarded now.
    pub fn forward(&mut self, scratch: &mut [u8], now: Instant) -> Next {
        if self.apply_cuts() || (self.is_refused && !self.is_cut(Direction::FromBroker)) {
            self.abort();
            return Next::Closed;
        }
        if self.is_held() && self.opened_by != OpenedBy::Unknown {
            return Next::Wait(None);
        }
        self.advance_hold(now);
        let held_before = self.holder.direction();
        let mut again = false;
        let mut next: Option<Instant> = None;
        for direction in Direction::BOTH {
            match self.forward_direction(direction, scratch, now) {
                Next::Closed => return Next::Closed,
                Next::Continue => again = true,
                Next::Wait(at) => next = [next, at].into_iter().flatten().min(),
            }
            // The client is identified now: other rules may apply.
            if self.opened_by == OpenedBy::Unknown && self.client_id.is_some() {
                return Next::Continue;
            }
        }
        let is_finished = |queue: &SendQueue| queue.ended && queue.is_empty();
        let all_processed = self.unidentified.is_empty() && self.connected;
        let is_over = match self.holder.direction() {
            Some(Direction::ToBroker) => is_finished(&self.queues[1]),
            Some(Direction::FromBroker) => is_finished(&self.queues[0]),
            None => {
                self.is_detached
                    || (self.closing && self.queues[1].is_empty())
                    || (all_processed && self.queues.iter().all(is_finished))
            }
        };
        if is_over {
            return Next::Closed;
        }
        // No event on a socket follows the catch of a message, or its delivery.
        again |= held_before != self.holder.direction() || self.must_detach();
        if again { Next::Continue } else { Next::Wait(next) }
    }

    /// Whether the client's side ends while its request is held.
    fn must_detach(&self) -> bool {
        let is_closed_by_rule =
            self.holder.disconnects() || (self.closing && self.queues[1].is_empty());
        !self.is_detached
            && self.holder.direction() == Some(Direction::ToBroker)
            && (self.sides[0].is_closed
                || (is_closed_by_rule && !self.is_cut(Direction::FromBroker)))
    }

    /// Disconnects the sender of a held request, and queues a message that was released.
    fn advance_hold(&mut self, now: Instant) {
        let Some(direction) = self.holder.direction() else { return };
        if self.must_detach() {
            (self.is_detached, self.closing) = (true, false);
            // An error means that the socket is closed already.
            let _ = self.sides[0].stream.shutdown(Shutdown::Both);
            if let Some(kept) = self.holder.kept(direction) {
                kept.truncate(1);
            }
        }
        let released = self.holder.take_released(self.queues[direction as usize].queued_total());
        self.enqueue(direction, released, now);
    }

    /// Whether this direction's data, close and reset stay in the sender's socket.
    fn is_behind_hold(&self, direction: Direction) -> bool {
        self.holder.is_undelivered(direction)
            || (self.is_detached && direction == Direction::ToBroker)
    }

    fn forward_direction(
        &mut self,
        direction: Direction,
        scratch: &mut [u8],
        now: Instant,
    ) -> Next {
        if self.is_cut(direction) {
            return Next::Wait(None);
        }
        let (source, sink) = (direction as usize, 1 - direction as usize);
        if direction == Direction::ToBroker
            && self.opened_by != OpenedBy::Unknown
            && !self.unidentified.is_empty()
        {
            let data = std::mem::take(&mut self.unidentified);
            self.receive(direction, &data, now);
        }
        for _ in 0..READS_IN_A_ROW {
            let waits = match self.write(direction, now) {
                Next::Closed => return Next::Closed,
                other => other,
            };
            if self.is_behind_hold(direction) {
                return waits;
            }
            let queue = &mut self.queues[source];
            if queue.ended {
                if queue.is_empty()
                    && self.unidentified.is_empty()
                    && !queue.close_forwarded
                    && (sink == 0 || self.connected)
                {
                    queue.close_forwarded = true;
                    // An error means that the socket is closed already.
                    let _ = self.sides[sink].stream.shutdown(Shutdown::Write);
                }
                return waits;
            }
            if !self.sides[source].readable || !queue.has_room() || self.closing {
                return waits;
            }
            if let Some(until) = self.stalled_until.filter(|until| now < *until)
                && direction == Direction::ToBroker
            {
                return waits.not_after(until);
            }
            match self.sides[source].stream.read(scratch) {
                Ok(0) => {
                    self.queues[source].ended = true;
                    self.client_id.get_or_insert(None);
                    continue;
                }
                Ok(count) => {
                    if let (Direction::ToBroker, Some(tapped)) = (direction, &mut self.tapped) {
                        tapped.client_sent(&scratch[..count]);
                    }
                    self.receive(direction, &scratch[..count], now);
                }
                Err(error) if error.kind() == ErrorKind::WouldBlock => {
                    self.sides[source].readable = false;
                    return waits;
                }
                Err(error) if error.kind() == ErrorKind::Interrupted => {}
                Err(_) => {
                    abort(&self.sides[sink].stream);
                    return Next::Closed;
                }
            }
            if self.opened_by == OpenedBy::Unknown && self.client_id.is_some() {
                return Next::Continue;
            }
        }
        Next::Continue
    }

    /// Processes received bytes.
    fn receive(&mut self, direction: Direction, bytes: &[u8], now: Instant) {
        let at = direction as usize;
        if self.opened_by == OpenedBy::Unknown && direction == Direction::ToBroker {
            self.unidentified.extend_from_slice(bytes);
            let (mut splitter, mut first) =
                (FrameSplitter::new(Kind::Requests), FirstClientId::default());
            splitter.feed(&self.unidentified, true, &mut first);
            self.client_id = first.0.or(splitter.is_opaque().then_some(None));
            return;
        }
        let hold = self.holder.direction().is_some()
            || self.rules.iter().any(|active| active.rule.is_on_frames());
        if self.rules.is_empty() && !hold && self.has_nothing_buffered() {
            self.splitters[at].feed(bytes, false, &mut Tracked(&mut self.pending));
            let direct = self.write_through(direction, bytes);
            let rest = Bytes::copy_from_slice(&bytes[direct..]);
            self.queues[at].push(rest, Duration::ZERO, now);
            return;
        }
        let pieces: Pieces = match direction {
            Direction::ToBroker => {
                let buffered = std::mem::take(&mut self.buffered);
                let mut sink =
                    Requests::new(&mut self.pending, &mut self.rules, &mut self.holder, buffered);
                self.splitters[at].feed(bytes, hold, &mut sink);
                if !sink.read_pause.is_zero() {
                    self.stalled_until = Some(now + sink.read_pause);
                    limit_receive_buffer(&self.sides[at].stream);
                }
                let (pieces, buffered) = sink.finish();
                self.buffered = buffered;
                pieces
            }
            Direction::FromBroker => {
                let mut sink = Responses {
                    pending: &mut self.pending,
                    rules: &mut self.rules,
                    holder: &mut self.holder,
                    out: BytesMut::new(),
                    lost: self.closing,
                    changing: &mut self.changing,
                };
                self.splitters[at].feed(bytes, hold, &mut sink);
                self.closing = sink.lost;
                let out = sink.out.freeze();
                vec![(out, Duration::ZERO)]
            }
        };
        self.enqueue(direction, pieces, now);
        if direction == Direction::ToBroker && self.splitters[1].is_between() {
            let own = (Bytes::from(self.pending.own_responses()), Duration::ZERO);
            match self.holder.kept(Direction::FromBroker) {
                Some(kept) => kept.push(own),
                None => self.enqueue(Direction::FromBroker, vec![own], now),
            }
        }
    }

    fn enqueue(&mut self, direction: Direction, pieces: Pieces, now: Instant) {
        for (bytes, later) in pieces.into_iter().filter(|(bytes, _)| !bytes.is_empty()) {
            let later = later + self.delay(direction);
            self.queues[direction as usize].push(bytes, later, now);
        }
    }

    /// No frame is being changed or dropped for a rule that was removed since.
    fn has_nothing_buffered(&self) -> bool {
        let is_unchanged =
            |splitter: &FrameSplitter| splitter.is_between() || !splitter.is_holding_back();
        self.splitters.iter().all(is_unchanged)
            && !self.pending.has_own_responses()
            && !self.closing
    }

    fn delay(&mut self, direction: Direction) -> Duration {
        let mut sum = Duration::ZERO;
        for active in self.rules.iter_mut().filter(|active| active.is_on(direction)) {
            if let Effect::Delay { delay, jitter, distribution, .. } = &active.rule.effect {
                let (delay, jitter, distribution) = (*delay, *jitter, *distribution);
                let drawn = active.draws(direction).delay(delay, jitter, distribution);
                active.rule.tally.count();
                active.rule.tally.delay(drawn);
                sum += drawn;
            }
        }
        sum
    }

    /// Without rules and queued data, bytes are sent without being copied. Returns how many were
    /// sent.
    fn write_through(&mut self, direction: Direction, bytes: &[u8]) -> usize {
        let at = direction as usize;
        if !self.queues[at].is_empty() || (direction == Direction::ToBroker && !self.connected) {
            return 0;
        }
        let sink = &mut self.sides[1 - at];
        match sink.stream.write(bytes) {
            Ok(count) => {
                if let (Direction::FromBroker, Some(tapped)) = (direction, &mut self.tapped) {
                    tapped.client_received(&bytes[..count]);
                }
                count
            }
            Err(error) if error.kind() == ErrorKind::WouldBlock => {
                sink.writable = false;
                0
            }
            // The next write reports the error.
            Err(_) => 0,
        }
    }

    fn write(&mut self, direction: Direction, now: Instant) -> Next {
        let at = direction as usize;
        if direction == Direction::ToBroker && !self.connected {
            return Next::Wait(None);
        }
        if direction == Direction::FromBroker && self.is_detached {
            self.queues[at].discard();
        }
        loop {
            let queue = &mut self.queues[at];
            if queue.is_empty() || !self.sides[1 - at].writable {
                return Next::Wait(None);
            }
            let count = match queue.allowed(&mut self.rules, now) {
                Allowed::Bytes(count) => count,
                Allowed::Wait(until) => return Next::Wait(until),
                Allowed::LimitReached => return Next::Closed,
            };
            match self.sides[1 - at].stream.write(&queue.front()[..count]) {
                Ok(count) => {
                    if let (Direction::FromBroker, Some(tapped)) = (direction, &mut self.tapped) {
                        tapped.client_received(&queue.front()[..count]);
                    }
                    queue.sent(count, &mut self.rules, now);
                    self.holder.note_sent(direction, queue.sent_total);
                }
                Err(error) if error.kind() == ErrorKind::WouldBlock => {
                    self.sides[1 - at].writable = false;
                }
                Err(error) if error.kind() == ErrorKind::Interrupted => {}
                // The reset is behind the held message.
                Err(_) if self.holder.direction() == Some(Direction::BOTH[1 - at]) => {
                    self.sides[1 - at].is_closed = true;
                    return Next::Wait(None);
                }
                // The reset cannot reach the sender yet. The next write fails too.
                Err(_) if self.is_cut(Direction::BOTH[1 - at]) => return Next::Wait(None),
                Err(_) => {
                    abort(&self.sides[at].stream);
                    return Next::Closed;
                }
            }
        }
    }
}
