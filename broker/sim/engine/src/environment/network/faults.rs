//! Injected network faults, and how they end.

use super::connection::{DIALER, Side, State};
use super::schedule::TimerKind;
use super::stream::Item;
use super::{GIVE_UP_NS, Host, Network};
use node::step::Input;

/// TCP retransmits with growing intervals, so that data arrives some time after a cut has healed.
const RESEND_NS_MAX: u64 = 200_000_000;

impl Network {
    /// Blocks one direction between two hosts until [`Network::heal_cut`] was called as often. Data
    /// in flight waits.
    pub(crate) fn cut(&mut self, from: Host, to: Host) {
        *self.cuts.entry((from, to)).or_insert(0) += 1;
    }

    /// The number of cuts from one host to the other.
    pub(crate) fn cuts_between(&self, from: Host, to: Host) -> u32 {
        self.cuts.get(&(from, to)).copied().unwrap_or(0)
    }

    /// Undoes one cut. Does nothing if [`Network::heal`] did so before.
    pub(crate) fn heal_cut(&mut self, from: Host, to: Host) {
        let Some(count) = self.cuts.get_mut(&(from, to)) else { return };
        *count -= 1;
        if *count == 0 {
            self.cuts.remove(&(from, to));
            self.paths_opened(|f, t| f == from && t == to);
        }
    }

    /// Sets an additional mean delay to and from a host.
    pub(crate) fn slow(&mut self, host: Host, delay_us_mean: Option<u64>) {
        self.link_model.slow(host, delay_us_mean);
    }

    /// Ends all cuts, impairments and clogs, and disables random clogs and resets. Hosts without
    /// power stay so.
    pub(crate) fn heal(&mut self, now_ns: u64) {
        self.advance_clock(now_ns);
        self.link_model.disable_faults();
        self.cuts.clear();
        self.impaired.clear();
        self.message_faults.clear();
        self.paths_opened(|_, _| true);
        for slot in self.slots() {
            self.retransmit_syn_now(slot, now_ns);
            for side in 0..2 {
                let (from, to) = self.path(slot, side);
                let latest_ns = now_ns + self.link_model.delay_ns(from, to);
                self.connection(slot).streams[side].deliver_by(latest_ns);
                self.schedule_stream(slot, side);
            }
        }
        self.settle();
    }

    /// The process ended and its kernel goes on: dials are refused, and peers get a FIN after all
    /// data, or a reset after a part of it.
    pub fn process_ended(&mut self, now_ns: u64, host: Host) {
        self.advance_clock(now_ns);
        self.unlisten_all(host);
        self.each_end_of(host, |network, slot, side| {
            let before = network.close_end(slot, side);
            if before != State::Up || network.connection(slot).streams[side].ended {
                return;
            }
            if network.losses.below(2) == 0 {
                network.push(slot, side, now_ns, Item::Fin);
            } else if network.connection(slot).streams[side].blocked_ns.is_some() {
                network.orphan(slot, side);
            } else {
                network.lose_suffix(slot, side);
                network.push(slot, side, now_ns, Item::Reset);
            }
        });
    }

    /// The host loses power and sends nothing more. Data in flight may still arrive.
    pub(crate) fn power_lost(&mut self, now_ns: u64, host: Host) {
        self.advance_clock(now_ns);
        self.unlisten_all(host);
        self.down.insert(host);
        self.each_end_of(host, |network, slot, side| {
            network.close_end(slot, side);
            network.orphan(slot, side);
        });
    }

    /// The host has power again. It knows no connections and has no listeners yet.
    pub(crate) fn power_restored(&mut self, now_ns: u64, host: Host) {
        self.advance_clock(now_ns);
        if self.down.remove(&host) {
            self.paths_opened(|_, to| to == host);
        }
    }

    /// Resets all connections of a host in both directions; a suffix of the data in flight is lost.
    pub(crate) fn reset_all(&mut self, now_ns: u64, host: Host) {
        self.advance_clock(now_ns);
        for slot in self.slots() {
            let connection = self.connection(slot);
            let is_its = connection.ends.iter().any(|end| end.host == host);
            if is_its && connection.dial.is_none() {
                self.reset_connection(slot, now_ns);
            }
        }
        self.settle();
    }

    /// The host's kernel drops all connections and notifies only its own process. The peers learn
    /// of it when they send something.
    pub(crate) fn forget_all(&mut self, now_ns: u64, host: Host) {
        self.advance_clock(now_ns);
        self.each_end_of(host, |network, slot, side| {
            let connection = network.connection(slot);
            // The process is already about to be notified of a stream that has ended.
            if connection.ends[side].state != State::Up || connection.streams[side].ended {
                return;
            }
            if connection.dial.is_none() {
                connection.ends[side].state = State::Forgotten;
                connection.streams[1 - side].reset_locally(now_ns);
                network.orphan(slot, side);
                network.schedule_stream(slot, 1 - side);
            }
        });
    }

    // Building blocks.

    /// The process at this end no longer exists. Returns the end's previous state.
    fn close_end(&mut self, slot: usize, side: Side) -> State {
        let before = self.connection(slot).ends[side].state;
        self.mark_closed(slot, side);
        before
    }

    /// Resets the connection at both ends. A random suffix of the data in flight is lost.
    pub(super) fn reset_connection(&mut self, slot: usize, now_ns: u64) {
        self.stats.resets += 1;
        self.end_connection(slot, now_ns, true);
    }

    /// Closes the connection at both ends, after the data in flight.
    pub(super) fn close_connection(&mut self, slot: usize, now_ns: u64) {
        self.end_connection(slot, now_ns, false);
    }

    fn end_connection(&mut self, slot: usize, now_ns: u64, loses_data: bool) {
        for side in 0..2 {
            let to = self.connection(slot).ends[1 - side].state;
            if to == State::Gone || to == State::Forgotten {
                continue;
            }
            self.connection(slot).streams[side].resume(now_ns);
            if loses_data {
                self.lose_suffix(slot, side);
            }
            self.push(slot, side, now_ns, Item::LocalReset);
        }
        self.connection(slot).streams.iter_mut().for_each(|stream| stream.ended = true);
    }

    fn lose_suffix(&mut self, slot: usize, side: Side) {
        let connection = self.connections[slot].as_mut().expect("a known connection");
        self.stats.frames_lost += connection.streams[side].lose_suffix(&mut self.losses);
        self.schedule_stream(slot, side);
    }

    /// The kernel that sent this stream retransmits nothing more. A part of the data in flight may
    /// still arrive.
    fn orphan(&mut self, slot: usize, side: Side) {
        let (from, to) = self.path(slot, side);
        let is_blocked = self.is_blocked(from, to);
        let stream = &mut self.connection(slot).streams[side];
        stream.orphan = true;
        if is_blocked {
            let lost = stream.lose_all();
            self.stats.frames_lost += lost;
            self.schedule_stream(slot, side);
        } else {
            self.lose_suffix(slot, side);
        }
    }

    /// A cut blocks the first item of a stream.
    pub(super) fn block(
        &mut self,
        slot: usize,
        side: Side,
        at_ns: u64,
        out: &mut Vec<(Host, Input)>,
    ) {
        let (lost, local_reset) = self.connection(slot).streams[side].on_blocked();
        self.stats.frames_lost += lost;
        if let Some(local_reset) = local_reset {
            self.arrive(slot, side, at_ns, local_reset, out);
            if self.connections[slot].is_some() {
                self.schedule_stream(slot, side);
            }
            return;
        }
        if !self.connection(slot).streams[side].is_empty() {
            self.stats.blocked += 1;
            self.connection(slot).streams[side].blocked_ns = Some(at_ns);
            self.schedule_give_up(slot, side, at_ns);
        }
        self.release_if_over(slot);
    }

    /// Data arrived. If the return path is cut, the sender's kernel gets no acknowledgement.
    pub(super) fn note_unacknowledged(&mut self, slot: usize, side: Side, at_ns: u64) {
        let (from, to) = self.path(slot, side);
        if self.cuts.is_empty() || !self.cuts.contains_key(&(to, from)) {
            return;
        }
        let stream = &mut self.connection(slot).streams[side];
        if stream.unacknowledged_ns.is_none() {
            stream.unacknowledged_ns = Some(at_ns);
            self.schedule_give_up(slot, side, at_ns);
        }
    }

    fn schedule_give_up(&mut self, slot: usize, side: Side, since_ns: u64) {
        let connection = self.connections[slot].as_mut().expect("a known connection");
        let stream = &mut connection.streams[side];
        if stream.give_up.is_none() {
            let number = self.schedule.add(since_ns + GIVE_UP_NS, slot, TimerKind::GiveUp(side));
            stream.give_up = Some(number);
        }
    }

    /// Closes a stream if it has been blocked since this check was scheduled.
    pub(super) fn maybe_give_up(
        &mut self,
        slot: usize,
        side: Side,
        at_ns: u64,
        out: &mut Vec<(Host, Input)>,
    ) {
        let stream = &mut self.connection(slot).streams[side];
        stream.give_up = None;
        let since = [stream.blocked_ns, stream.unacknowledged_ns].into_iter().flatten().min();
        let Some(since_ns) = since else { return };
        if since_ns + GIVE_UP_NS > at_ns {
            self.schedule_give_up(slot, side, since_ns);
            return;
        }
        stream.unacknowledged_ns = None;
        let lost = stream.lose_all();
        stream.scheduled = None;
        self.stats.frames_lost += lost;
        self.stats.given_up += 1;
        if self.is_established(slot, side) {
            self.notify_closed(slot, side, out);
        }
        self.schedule_stream(slot, side);
        self.release_if_over(slot);
    }

    /// Some paths may be open again: resumes blocked streams.
    fn paths_opened(&mut self, is_it: impl Fn(Host, Host) -> bool) {
        for slot in self.slots() {
            for side in 0..2 {
                let (from, to) = self.path(slot, side);
                if is_it(to, from) {
                    self.connection(slot).streams[side].unacknowledged_ns = None;
                }
                if is_it(from, to) && !self.is_blocked(from, to) {
                    self.resume(slot, side);
                }
            }
        }
        self.settle();
    }

    fn resume(&mut self, slot: usize, side: Side) {
        let Some(since_ns) = self.connection(slot).streams[side].blocked_ns else { return };
        let (from, to) = self.path(slot, side);
        let now_ns = self.now_ns;
        let waited_ns = now_ns.saturating_sub(since_ns).min(RESEND_NS_MAX);
        let first_ns =
            now_ns + self.link_model.delay_ns(from, to) + self.losses.below(waited_ns + 1);
        self.connection(slot).streams[side].resume(first_ns);
        self.schedule_stream(slot, side);
    }

    /// Whether the process at this end holds the connection.
    fn is_established(&self, slot: usize, side: Side) -> bool {
        let connection = self.connections[slot].as_ref().expect("a known connection");
        matches!(connection.ends[side].state, State::Up | State::Forgotten)
    }

    /// All connections in a fixed order. Only faults may iterate over all of them.
    pub(super) fn slots(&self) -> Vec<usize> {
        (0..self.connections.len()).filter(|slot| self.connections[*slot].is_some()).collect()
    }

    fn each_end_of(&mut self, host: Host, mut act: impl FnMut(&mut Network, usize, Side)) {
        for slot in self.slots() {
            for side in 0..2 {
                // Before the handshake is complete, only the dialer's end exists.
                let is_its = self.connections[slot].as_ref().is_some_and(|connection| {
                    let is_there = connection.dial.is_none() || side == DIALER;
                    connection.ends[side].host == host && is_there
                });
                if is_its {
                    act(self, slot, side);
                    self.release_if_over(slot);
                }
            }
        }
        self.settle();
    }
}
