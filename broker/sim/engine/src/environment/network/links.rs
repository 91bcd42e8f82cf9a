//! Impaired links: delay, limited rate, slicing and packet loss, as a proxy between two hosts
//! causes them.
//!
//! Guarantees: the order is kept; several impairments of one path add up. When the last one is
//! removed, delayed data arrives within the ordinary latency. A packet loss blocks its direction
//! until the retransmission, as in TCP. Handshakes are not affected, because a proxy completes them
//! itself.

use super::stream::Item;
use super::{Host, Network};
use model::random::Random;
use scenario::LinkImpairment;
use std::collections::BTreeSet;

/// TCP's maximum segment size on Ethernet.
const SEGMENT_BYTES: u64 = 1_448;
/// The retransmission timeout doubles each time the same segment is lost again, up to this many
/// times.
const DOUBLINGS_MAX: u32 = 6;

/// Additional latency, which does not delay later data.
fn draw_extra_delay_ns(impairment: LinkImpairment, random: &mut Random) -> u64 {
    match impairment {
        LinkImpairment::Delay { delay_ns, spread_ns } => {
            (delay_ns + random.below(2 * spread_ns + 1)).saturating_sub(spread_ns)
        }
        _ => 0,
    }
}

/// For how long this many bytes block everything behind them.
fn draw_transmission_ns(impairment: LinkImpairment, bytes: u64, random: &mut Random) -> u64 {
    match impairment {
        LinkImpairment::Delay { .. } => 0,
        LinkImpairment::Rate { bytes_per_second } => {
            bytes * 1_000_000_000 / bytes_per_second.max(1)
        }
        LinkImpairment::Slice { bytes: slice, pause_ns } => bytes / slice.max(1) * pause_ns,
        LinkImpairment::Loss { percent, stop_ns } => (0..=bytes / SEGMENT_BYTES)
            .map(|_| {
                let losses = (0..DOUBLINGS_MAX)
                    .take_while(|_| random.below(100) < u64::from(percent))
                    .count();
                stop_ns * ((1 << losses) - 1)
            })
            .sum(),
    }
}

/// An impairment and the paths that it applies to.
pub(super) struct ImpairedLinks {
    paths: BTreeSet<(Host, Host)>,
    impairment: LinkImpairment,
}

impl Network {
    /// Impairs these paths until [`Network::restore_links`] is called with the returned number.
    pub(crate) fn impair_links(
        &mut self,
        paths: impl IntoIterator<Item = (Host, Host)>,
        impairment: LinkImpairment,
    ) -> u32 {
        self.last_impairment += 1;
        let impaired = ImpairedLinks { paths: paths.into_iter().collect(), impairment };
        self.impaired.insert(self.last_impairment, impaired);
        self.last_impairment
    }

    /// Removes an impairment. Does nothing if [`Network::heal`] removed it before.
    pub(crate) fn restore_links(&mut self, now_ns: u64, number: u32) {
        self.advance_clock(now_ns);
        let Some(lifted) = self.impaired.remove(&number) else { return };
        for slot in self.slots() {
            for side in 0..2 {
                let path = self.path(slot, side);
                let is_free = lifted.paths.contains(&path)
                    && !self.impaired.values().any(|other| other.paths.contains(&path));
                if is_free {
                    let latest_ns = now_ns + self.link_model.delay_ns(path.0, path.1);
                    self.connection(slot).streams[side].deliver_by(latest_ns);
                    self.schedule_stream(slot, side);
                }
            }
        }
        self.settle();
    }

    /// Resets all connections between these hosts; a suffix of the data in flight is lost. Returns
    /// the number of connections.
    pub(crate) fn reset_links(&mut self, now_ns: u64, paths: &[(Host, Host)]) -> usize {
        self.advance_clock(now_ns);
        let mut count = 0;
        for slot in self.slots() {
            let is_up = self.connection(slot).dial.is_none();
            let directions = [self.path(slot, 0), self.path(slot, 1)];
            if is_up && directions.iter().any(|path| paths.contains(path)) {
                self.reset_connection(slot, now_ns);
                count += 1;
            }
        }
        self.settle();
        count
    }

    /// The arrival time on an impaired path, given the ordinary arrival time and that of the
    /// previous item.
    pub(super) fn impaired_arrival_ns(
        &mut self,
        path: (Host, Host),
        at_ns: u64,
        after_ns: u64,
        item: &Item,
    ) -> u64 {
        let bytes = item.bytes();
        let (mut extra_delay_ns, mut transmission_ns) = (0, 0);
        for impaired in self.impaired.values().filter(|impaired| impaired.paths.contains(&path)) {
            extra_delay_ns += draw_extra_delay_ns(impaired.impairment, &mut self.losses);
            transmission_ns += draw_transmission_ns(impaired.impairment, bytes, &mut self.losses);
        }
        (at_ns + extra_delay_ns).max(after_ns) + transmission_ns
    }
}
