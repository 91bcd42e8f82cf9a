//! The data of one direction of a connection that was received and not sent yet, and how much of it
//! may be sent when.
//!
//! Bytes are sent in the order in which they were received, and without delay unless a rule delays
//! them.

use crate::rule::Effect;
use crate::rule::active::{ActiveRule, Direction};
use bytes::{Buf, Bytes};
use std::collections::VecDeque;
use std::time::{Duration, Instant};

/// No more data is read than this until some was sent: the sender waits, as with a full link.
pub const QUEUE_BYTES_MAX: usize = 8 << 20;
/// A limited rate is sent in this many portions per second.
const PORTIONS_PER_SECOND: u64 = 100;
/// How often the retransmission timeout of a segment that is lost repeatedly is doubled at most.
const DOUBLINGS_MAX: u32 = 6;

#[derive(Debug)]
struct Piece {
    bytes: Bytes,
    /// The earliest time to send it.
    from: Option<Instant>,
}

/// What may be sent now.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Allowed {
    Bytes(usize),
    /// Nothing until this time; `None`: until the rules or the queue change.
    Wait(Option<Instant>),
    /// The connection has reached its limit of bytes, and closes.
    LimitReached,
}

#[derive(Debug)]
pub struct SendQueue {
    direction: Direction,
    pieces: VecDeque<Piece>,
    bytes: usize,
    /// All bytes that it has sent.
    pub sent_total: u64,
    /// The latest time of a delayed piece: later pieces are not sent before it.
    latest: Option<Instant>,
    /// Bytes that a limited rate allows to send, and when that was computed.
    allowance: Option<(f64, Instant)>,
    /// The pause after a slice or a lost segment.
    held_until: Option<Instant>,
    /// The sender has closed its direction.
    pub ended: bool,
    /// The close was forwarded to the receiver.
    pub close_forwarded: bool,
}

impl SendQueue {
    pub fn new(direction: Direction) -> SendQueue {
        SendQueue {
            direction,
            pieces: VecDeque::new(),
            bytes: 0,
            sent_total: 0,
            latest: None,
            allowance: None,
            held_until: None,
            ended: false,
            close_forwarded: false,
        }
    }

    pub fn is_empty(&self) -> bool {
        self.pieces.is_empty()
    }

    /// All bytes that it has sent or will send.
    pub fn queued_total(&self) -> u64 {
        self.sent_total + self.bytes as u64
    }

    /// Drops the data, because its receiver has disconnected.
    pub fn discard(&mut self) {
        self.pieces.clear();
        self.bytes = 0;
    }

    pub fn has_room(&self) -> bool {
        self.bytes < QUEUE_BYTES_MAX
    }

    /// Adds bytes that are sent after the delay `later`.
    pub fn push(&mut self, bytes: Bytes, later: Duration, now: Instant) {
        if bytes.is_empty() {
            return;
        }
        if !later.is_zero() {
            let from = now + later;
            self.latest = Some(self.latest.map_or(from, |latest| latest.max(from)));
        }
        self.bytes += bytes.len();
        let from = self.latest.filter(|from| *from > now);
        self.pieces.push_back(Piece { bytes, from });
    }

    /// Removes all delays, after a rule was removed.
    pub fn release(&mut self) {
        self.latest = None;
        self.held_until = None;
        self.pieces.iter_mut().for_each(|piece| piece.from = None);
    }

    pub fn allowed(&mut self, rules: &mut [ActiveRule], now: Instant) -> Allowed {
        let direction = self.direction;
        let mut bytes = match self.pieces.front() {
            None => return Allowed::Wait(None),
            Some(Piece { from: Some(from), .. }) if *from > now => {
                return Allowed::Wait(Some(*from));
            }
            Some(piece) => piece.bytes.len(),
        };
        if let Some(until) = self.held_until {
            if until > now {
                return Allowed::Wait(Some(until));
            }
            self.held_until = None;
        }
        let mut rate: Option<u64> = None;
        for active in rules.iter_mut().filter(|active| active.is_on(direction)) {
            match &active.rule.effect {
                Effect::HalfOpen => return Allowed::Wait(None),
                Effect::Rate { bytes_per_second } => {
                    rate = Some(rate.map_or(*bytes_per_second, |rate| rate.min(*bytes_per_second)));
                }
                Effect::Slice { bytes: slice, .. } => bytes = bytes.min(*slice as usize),
                Effect::LimitBytes { bytes: limit } => match limit.saturating_sub(active.carried) {
                    0 => {
                        active.rule.tally.count();
                        return Allowed::LimitReached;
                    }
                    left => bytes = bytes.min(usize::try_from(left).unwrap_or(usize::MAX)),
                },
                Effect::Loss { percent, timeout } => {
                    let (percent, timeout) = (*percent, *timeout);
                    if *active.until_loss(direction) == 0 {
                        let stop = lose(active, direction, percent, timeout);
                        active.draw_next_loss(direction, percent);
                        self.held_until = Some(now + stop);
                        return Allowed::Wait(self.held_until);
                    }
                    let left = *active.until_loss(direction);
                    bytes = bytes.min(usize::try_from(left).unwrap_or(usize::MAX));
                }
                _ => {}
            }
        }
        match rate {
            None => {
                self.allowance = None;
                Allowed::Bytes(bytes)
            }
            Some(rate) => self.at_rate(rate.max(1), bytes, rules, now),
        }
    }

    /// A token bucket that holds one portion.
    fn at_rate(
        &mut self,
        rate: u64,
        bytes: usize,
        rules: &mut [ActiveRule],
        now: Instant,
    ) -> Allowed {
        let portion = (rate / PORTIONS_PER_SECOND).max(1);
        let (allowed, since) = self.allowance.unwrap_or((portion as f64, now));
        let grown = allowed + rate as f64 * (now - since).as_secs_f64();
        let allowed = grown.min(portion as f64);
        self.allowance = Some((allowed, now));
        let wanted = (bytes as u64).min(portion);
        if allowed + 1e-6 >= wanted as f64 {
            return Allowed::Bytes(wanted as usize);
        }
        let missing = Duration::from_secs_f64((wanted as f64 - allowed) / rate as f64);
        for active in
            rules.iter().filter(|active| matches!(active.rule.effect, Effect::Rate { .. }))
        {
            active.rule.tally.count();
        }
        Allowed::Wait(Some(now + missing + Duration::from_micros(50)))
    }

    pub fn front(&self) -> &[u8] {
        self.pieces.front().map_or(&[], |piece| &piece.bytes)
    }

    /// Removes bytes that were sent.
    pub fn sent(&mut self, count: usize, rules: &mut [ActiveRule], now: Instant) {
        self.bytes -= count;
        self.sent_total += count as u64;
        if let Some(piece) = self.pieces.front_mut() {
            piece.bytes.advance(count);
            if piece.bytes.is_empty() {
                self.pieces.pop_front();
            }
        }
        if let Some((allowed, _)) = &mut self.allowance {
            *allowed -= count as f64;
        }
        let direction = self.direction;
        for active in rules.iter_mut().filter(|active| active.is_on(direction)) {
            active.carried += count as u64;
            active.rule.tally.forward(count as u64);
            match &active.rule.effect {
                Effect::Slice { pause, .. } => {
                    let until = now + *pause;
                    self.held_until = Some(self.held_until.map_or(until, |held| held.max(until)));
                    active.rule.tally.count();
                    active.rule.tally.delay(*pause);
                }
                Effect::Loss { .. } => {
                    let left = active.until_loss(direction);
                    *left = left.saturating_sub(count as u64);
                }
                _ => {}
            }
        }
    }
}

/// How long a lost segment stops its direction: the retransmitted segment may be lost again.
fn lose(active: &mut ActiveRule, direction: Direction, percent: u8, timeout: Duration) -> Duration {
    let mut stop = timeout;
    for doubling in 1..=DOUBLINGS_MAX {
        if !active.draws(direction).percent(percent) {
            break;
        }
        stop += timeout * 2u32.pow(doubling);
    }
    active.rule.tally.count();
    active.rule.tally.delay(stop);
    stop
}
