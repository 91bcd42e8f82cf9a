//! The schedule of network events. Outdated entries are not removed; their number shows that they
//! were replaced.

use super::connection::Side;
use std::cmp::Reverse;
use std::collections::BinaryHeap;

/// The order of the fields is the order of events: those due at the same time happen in the order
/// in which they were scheduled.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Due {
    pub at_ns: u64,
    pub number: u64,
    pub slot: usize,
    pub kind: TimerKind,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum TimerKind {
    /// The arrival of a stream's first item.
    Stream(Side),
    /// A stream may have been blocked for too long.
    GiveUp(Side),
    /// The arrival of a handshake packet.
    Dial,
    DialTimeout,
}

#[derive(Default)]
pub(super) struct Schedule {
    heap: BinaryHeap<Reverse<Due>>,
    last: u64,
}

impl Schedule {
    /// Returns the unique number of the entry.
    pub fn add(&mut self, at_ns: u64, slot: usize, kind: TimerKind) -> u64 {
        self.last += 1;
        self.heap.push(Reverse(Due { at_ns, number: self.last, slot, kind }));
        self.last
    }

    pub fn peek(&self) -> Option<&Due> {
        self.heap.peek().map(|Reverse(due)| due)
    }

    pub fn next_ns(&self) -> Option<u64> {
        self.peek().map(|due| due.at_ns)
    }

    pub fn pop(&mut self) {
        self.heap.pop();
    }

    pub fn pop_due(&mut self, now_ns: u64) -> Option<Due> {
        if self.next_ns()? > now_ns {
            return None;
        }
        self.heap.pop().map(|Reverse(due)| due)
    }
}
