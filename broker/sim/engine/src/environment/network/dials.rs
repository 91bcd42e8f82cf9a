//! TCP handshakes.
//!
//! The dialer's kernel retransmits its SYN after 1, 2, 4, … s, as Linux does, until the dial times
//! out. The listening process gets the connection with the third packet, so that a connection may
//! be established at the dialer only.

use super::connection::{ACCEPTOR, Connection, DIALER, Dial, Stage, State};
use super::schedule::TimerKind;
use super::stream::Item;
use super::{Host, Network, Port};
use node::step::{ConnId, Input};

const SYN_RETRANSMIT_NS: u64 = 1_000_000_000;

impl Network {
    /// `to`: the resolved host and port, `None` if the name is unknown. The dialer chooses its own
    /// connection id.
    pub fn dial(&mut self, now_ns: u64, from: Host, conn: ConnId, to: Option<(Host, u16)>) {
        self.advance_clock(now_ns);
        self.stats.dials += 1;
        let stage = if to.is_some() { Stage::SynSent } else { Stage::Unresolved };
        let (host, port) = to.unwrap_or((from, 0));
        let slot = self.free.pop().unwrap_or(self.connections.len());
        if slot == self.connections.len() {
            self.connections.push(None);
        }
        let at_ns = now_ns + self.link_model.delay_ns(from, host);
        let number = self.schedule.add(at_ns, slot, TimerKind::Dial);
        let timeout_ns = now_ns + self.link_model.dial_timeout_ns();
        let timeout_number = self.schedule.add(timeout_ns, slot, TimerKind::DialTimeout);
        let dial = Dial { stage, attempts: 0, queued: Vec::new(), number, timeout_number };
        let connection = Connection::new(from, conn, Port { host, port }, dial);
        self.connections[slot] = Some(Box::new(connection));
        let before = self.ends.insert((from, conn), (slot, DIALER));
        assert!(before.is_none(), "{from} reuses the id of an open connection");
        self.settle();
    }

    /// A handshake packet arrives or is lost.
    pub(super) fn advance_dial(&mut self, slot: usize, at_ns: u64, out: &mut Vec<(Host, Input)>) {
        let (from, to) = self.path(slot, DIALER);
        let port = self.connection(slot).port;
        let stage = self.connection(slot).dial.as_ref().expect("a dial").stage;
        match stage {
            Stage::Unresolved => self.dial_failed(slot, false, out),
            Stage::SynSent if self.is_blocked(from, to) => self.retransmit_syn(slot, at_ns),
            Stage::SynAckSent { .. } if self.is_blocked(to, from) => {
                self.retransmit_syn(slot, at_ns)
            }
            Stage::SynSent => {
                let accepted = self.listeners.contains_key(&port);
                let at_ns = at_ns + self.link_model.delay_ns(to, from);
                self.schedule_dial(slot, Stage::SynAckSent { accepted }, at_ns);
            }
            Stage::SynAckSent { accepted: false } => {
                self.stats.dials_refused += 1;
                self.dial_failed(slot, true, out);
            }
            Stage::SynAckSent { accepted: true } => self.dial_is_up(slot, at_ns, out),
        }
    }

    pub(super) fn dial_timed_out(&mut self, slot: usize, out: &mut Vec<(Host, Input)>) {
        self.stats.dials_timed_out += 1;
        self.dial_failed(slot, false, out);
    }

    /// The dialer abandons the dial. No other process knew of it.
    pub(super) fn forget_dial(&mut self, slot: usize) {
        self.mark_closed(slot, DIALER);
        self.connection(slot).ends[ACCEPTOR].state = State::Gone;
        self.release_if_over(slot);
    }

    /// After a cut has healed, retransmits a lost packet without waiting for its timeout.
    pub(super) fn retransmit_syn_now(&mut self, slot: usize, now_ns: u64) {
        let syn_lost = self
            .connection(slot)
            .dial
            .as_ref()
            .is_some_and(|dial| dial.attempts > 0 && dial.stage == Stage::SynSent);
        if syn_lost {
            let (from, to) = self.path(slot, DIALER);
            let at_ns = now_ns + self.link_model.delay_ns(from, to);
            self.schedule_dial(slot, Stage::SynSent, at_ns);
        }
    }

    fn retransmit_syn(&mut self, slot: usize, at_ns: u64) {
        let dial = self.connection(slot).dial.as_mut().expect("a dial");
        let wait_ns = SYN_RETRANSMIT_NS << dial.attempts.min(6);
        dial.attempts += 1;
        self.schedule_dial(slot, Stage::SynSent, at_ns + wait_ns);
    }

    fn schedule_dial(&mut self, slot: usize, stage: Stage, at_ns: u64) {
        let number = self.schedule.add(at_ns, slot, TimerKind::Dial);
        let dial = self.connection(slot).dial.as_mut().expect("a dial");
        dial.stage = stage;
        dial.number = number;
    }

    fn dial_is_up(&mut self, slot: usize, at_ns: u64, out: &mut Vec<(Host, Input)>) {
        let connection = self.connection(slot);
        let dial = connection.dial.take().expect("a dial");
        let end = &mut connection.ends[DIALER];
        end.state = State::Up;
        out.push((end.host, Input::Dialed { conn: end.conn }));
        self.push(slot, DIALER, at_ns, Item::Open);
        for parts in dial.queued {
            if !self.connection(slot).streams[DIALER].ended {
                self.transmit(slot, DIALER, at_ns, parts);
            }
        }
    }

    fn dial_failed(&mut self, slot: usize, refused: bool, out: &mut Vec<(Host, Input)>) {
        let end = &self.connection(slot).ends[DIALER];
        out.push((end.host, Input::DialFailed { conn: end.conn, refused }));
        self.forget_dial(slot);
    }
}
