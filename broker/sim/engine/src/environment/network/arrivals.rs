//! Handles what arrives at a host.

use super::connection::{ACCEPTOR, DIALER, Side, State};
use super::stream::Item;
use super::{Host, Network};
use node::step::{ConnId, Input};

impl Network {
    pub(super) fn stream_is_due(
        &mut self,
        slot: usize,
        side: Side,
        at_ns: u64,
        out: &mut Vec<(Host, Input)>,
    ) {
        self.connection(slot).streams[side].scheduled = None;
        let (from, to) = self.path(slot, side);
        if self.is_blocked(from, to) {
            self.block(slot, side, at_ns, out);
            return;
        }
        let item = self.connection(slot).streams[side].pop();
        self.arrive(slot, side, at_ns, item.expect("scheduled for its first item"), out);
        if self.connections[slot].is_some() {
            self.schedule_stream(slot, side);
        }
    }

    pub(super) fn arrive(
        &mut self,
        slot: usize,
        side: Side,
        at_ns: u64,
        item: Item,
        out: &mut Vec<(Host, Input)>,
    ) {
        let to = 1 - side;
        let state = self.connection(slot).ends[to].state;
        match item {
            Item::Open => self.accept(slot, at_ns, out),
            Item::Frame(_) | Item::Piece { .. } if state == State::Up => {
                self.take_in(slot, side, at_ns, item, out);
                self.note_unacknowledged(slot, side, at_ns);
            }
            Item::Frame(_) | Item::Piece { .. } => self.respond_with_reset(slot, to, at_ns),
            Item::Fin | Item::Reset | Item::LocalReset => {
                if state == State::Up || state == State::Forgotten {
                    self.notify_closed(slot, to, out);
                } else {
                    self.connection(slot).ends[to].state = State::Gone;
                }
            }
        }
        self.release_if_over(slot);
    }

    /// Delivers data to the receiving process.
    fn take_in(
        &mut self,
        slot: usize,
        side: Side,
        at_ns: u64,
        item: Item,
        out: &mut Vec<(Host, Input)>,
    ) {
        let mut frames = std::mem::take(&mut self.frames);
        let connection = self.connection(slot);
        let taken = connection.streams[side].assemble(item, &mut frames);
        let (host, conn) = (connection.ends[1 - side].host, connection.ends[1 - side].conn);
        self.stats.frames_delivered += frames.len() as u64;
        out.extend(frames.drain(..).map(|bytes| (host, Input::Frame { conn, bytes })));
        self.frames = frames;
        if taken.is_err() {
            self.notify_closed(slot, 1 - side, out);
            self.respond_with_reset(slot, 1 - side, at_ns);
        }
    }

    /// Resets a connection whose receiving end does not exist any more.
    pub(super) fn respond_with_reset(&mut self, slot: usize, side: Side, at_ns: u64) {
        if !self.connection(slot).streams[side].ended {
            self.stats.half_open += 1;
            self.push(slot, side, at_ns, Item::Reset);
        }
    }

    /// The last packet of the handshake arrived: the listening process gets the connection.
    fn accept(&mut self, slot: usize, at_ns: u64, out: &mut Vec<(Host, Input)>) {
        let connection = self.connections[slot].as_mut().expect("a known connection");
        let port = connection.port;
        let end = &mut connection.ends[ACCEPTOR];
        let listener = self.listeners.get(&port).filter(|_| end.state == State::Waiting);
        let Some(&listener) = listener else {
            end.state = State::Gone;
            self.respond_with_reset(slot, ACCEPTOR, at_ns);
            return;
        };
        let accepted = self.accepted.entry(port.host).or_insert(0);
        *accepted += 1;
        let conn = ConnId(*accepted);
        end.conn = conn;
        end.state = State::Up;
        self.ends.insert((port.host, conn), (slot, ACCEPTOR));
        let peer_host = connection.ends[DIALER].host.to_string();
        out.push((port.host, Input::Opened { conn, listener, peer_host }));
    }
}
