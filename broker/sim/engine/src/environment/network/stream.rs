//! One direction of a connection: the items in flight, in order.
//!
//! Guarantee: items arrive in order, each no earlier than it is due. A frame that was sent whole is
//! passed on without copying if it is one buffer; only a split frame goes through the server's
//! reassembly.

use super::FRAME_BYTES_MAX;
use bytes::Bytes;
use model::random::Random;
use std::collections::VecDeque;
use wire::frame::assembler::{FrameAssembler, InvalidFrameLength};

#[derive(Debug)]
pub(super) enum Item {
    /// The last packet of the handshake.
    Open,
    /// A frame without its length prefix.
    Frame(Vec<Bytes>),
    /// A segment of the byte stream, including length prefixes.
    Piece {
        parts: Vec<Bytes>,
        is_last: bool,
    },
    Fin,
    /// A reset by a kernel that does not know the connection. It is not retransmitted.
    Reset,
    /// The receiver's own kernel closes the connection, so that no cut can block this.
    LocalReset,
}

impl Item {
    /// The number of data bytes.
    pub fn bytes(&self) -> u64 {
        match self {
            Item::Frame(parts) | Item::Piece { parts, .. } => {
                parts.iter().map(|part| part.len() as u64).sum()
            }
            Item::Open | Item::Fin | Item::Reset | Item::LocalReset => 0,
        }
    }

    fn ends_frame(&self) -> bool {
        matches!(self, Item::Frame(_) | Item::Piece { is_last: true, .. })
    }

    fn ends_stream(&self) -> bool {
        matches!(self, Item::Fin | Item::Reset | Item::LocalReset)
    }
}

#[derive(Debug, Default)]
pub(super) struct Stream {
    items: VecDeque<(u64, Item)>,
    /// When the first item arrives, and the number of the schedule entry.
    pub scheduled: Option<(u64, u64)>,
    /// Since when a cut blocks the first item.
    pub blocked_ns: Option<u64>,
    /// Since when data has arrived whose acknowledgement cannot return.
    pub unacknowledged_ns: Option<u64>,
    /// The schedule entry at which the two times above are checked.
    pub give_up: Option<u64>,
    /// The end of the stream was sent. No more data may follow.
    pub ended: bool,
    /// The sender's kernel retransmits nothing: data that meets a cut is lost.
    pub orphan: bool,
    assembler: FrameAssembler,
}

impl Stream {
    pub fn is_empty(&self) -> bool {
        self.items.is_empty()
    }

    pub fn first_ns(&self) -> Option<u64> {
        self.items.front().map(|(at_ns, _)| *at_ns)
    }

    /// When the last item arrives; 0 if none is in flight.
    pub fn last_ns(&self) -> u64 {
        self.items.back().map_or(0, |(at_ns, _)| *at_ns)
    }

    pub fn frames(&self) -> u64 {
        self.items.iter().filter(|(_, item)| item.ends_frame()).count() as u64
    }

    /// Appends an item, which does not arrive before earlier ones.
    pub fn push(&mut self, at_ns: u64, item: Item) {
        let after_ns = self.last_ns();
        self.ended |= item.ends_stream();
        self.items.push_back((at_ns.max(after_ns), item));
    }

    pub fn pop(&mut self) -> Option<Item> {
        self.items.pop_front().map(|(_, item)| item)
    }

    /// The receiver's own kernel closes the connection. Data in flight is discarded when it
    /// arrives.
    pub fn reset_locally(&mut self, now_ns: u64) {
        self.items.push_front((now_ns, Item::LocalReset));
        self.blocked_ns = None;
    }

    /// Loses a random suffix. Returns the number of lost frames.
    pub fn lose_suffix(&mut self, random: &mut Random) -> u64 {
        let kept = random.below(self.items.len() as u64 + 1);
        self.lose_after(usize::try_from(kept).expect("an index"))
    }

    /// Loses all items, including the end of the stream: the receiver is not notified.
    pub fn lose_all(&mut self) -> u64 {
        self.blocked_ns = None;
        self.lose_after(0)
    }

    fn lose_after(&mut self, kept: usize) -> u64 {
        let before = self.frames();
        let local_reset = self.items.iter().rposition(|(_, item)| matches!(item, Item::LocalReset));
        let local_reset = local_reset.filter(|at| *at >= kept).and_then(|at| self.items.remove(at));
        self.items.truncate(kept);
        self.items.extend(local_reset); // not a packet, so it cannot be lost
        self.ended = self.items.iter().any(|(_, item)| item.ends_stream());
        before - self.frames()
    }

    /// The first item met a cut. Returns the number of lost frames, and the receiver's own reset if
    /// there is one.
    pub fn on_blocked(&mut self) -> (u64, Option<Item>) {
        let before = self.frames();
        if let Some(at) = self.items.iter().position(|(_, item)| matches!(item, Item::LocalReset)) {
            self.items.drain(..at);
            return (before - self.frames(), self.pop());
        }
        let reset = self.items.back().is_some_and(|(_, item)| matches!(item, Item::Reset));
        if reset || self.orphan {
            return (self.lose_all(), None);
        }
        (0, None)
    }

    /// The path is open again: the first item arrives at `first_ns`, the others not before it.
    pub fn resume(&mut self, first_ns: u64) {
        self.blocked_ns = None;
        let mut after_ns = first_ns;
        for (at_ns, _) in &mut self.items {
            after_ns = after_ns.max(*at_ns);
            *at_ns = after_ns;
        }
    }

    /// Lets every item in flight arrive by `latest_ns`.
    pub fn deliver_by(&mut self, latest_ns: u64) {
        self.items.iter_mut().for_each(|(at_ns, _)| *at_ns = latest_ns.min(*at_ns));
    }

    /// Reassembles frames from data.
    pub fn assemble(
        &mut self,
        item: Item,
        frames: &mut Vec<Bytes>,
    ) -> Result<(), InvalidFrameLength> {
        match item {
            Item::Frame(parts) => {
                assert!(self.assembler.is_empty(), "a frame amid another");
                frames.push(whole(parts));
                Ok(())
            }
            Item::Piece { parts, .. } => {
                parts.iter().try_for_each(|p| self.assembler.feed(p, FRAME_BYTES_MAX, frames))
            }
            Item::Open | Item::Fin | Item::Reset | Item::LocalReset => unreachable!("no data"),
        }
    }
}

/// Joins the buffers; a single one is not copied.
fn whole(mut parts: Vec<Bytes>) -> Bytes {
    match parts.len() {
        0 => Bytes::new(),
        1 => parts.remove(0),
        _ => parts.concat().into(),
    }
}
