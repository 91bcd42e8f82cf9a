//! The state of share groups (KIP-932), from the events of their members: which records they have
//! finished with, and which of those were delivered again.
//!
//! A *confirmation* is a broker's successful response to a member's acknowledgement.
//!
//! Guarantees: a delivery counts as later than a confirmation only if the member requested it after
//! that confirmation. Memory grows with the changes of leaders and with the acknowledgements that
//! failed, and not with the records.

use super::offset_set::OffsetSet;
use model::history::{AcknowledgedRange, AcquiredRange, Session};
use model::settings::ShareGroupSettings;
use rustc_hash::FxHashMap;
use std::collections::BTreeMap;

/// A delivery counts towards the limit even if no member receives it, because the broker or the
/// member exits first. The checker allows for this many such deliveries of one record.
const UNSEEN_DELIVERIES: u16 = 2;
/// Confirmations of this age are merged with their neighbours. Requests that were sent before them
/// got their responses long ago.
const MERGED_AFTER_NS: u64 = 60_000_000_000;

/// A response that a member received.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Response {
    pub(crate) reader: Session,
    pub(crate) broker: i32,
    pub(crate) at_ns: u64,
}

/// The records in `[from, to)` were delivered after the confirmation that the group had finished
/// with them.
pub(crate) struct Redelivery {
    pub(crate) from: i64,
    pub(crate) to: i64,
    /// Their own confirmation, or a later one of the same broker if theirs was merged.
    pub(crate) confirmation: Response,
    pub(crate) delivery: Response,
}

/// The state of one log within one share group.
#[derive(Default)]
pub(crate) struct ShareLog {
    /// Records that a member has accepted or rejected, whether or not the broker learned of it, or
    /// that had their last permitted delivery.
    pub(crate) finished: OffsetSet,
    /// Records that a member received with at most [`UNSEEN_DELIVERIES`] permitted deliveries left.
    near_limit: OffsetSet,
    /// Disjoint ranges that were accepted or rejected: their end and their first confirmation, by
    /// their start.
    confirmed: BTreeMap<i64, (i64, Response)>,
    /// When `confirmed` was last merged.
    merged_ns: u64,
    pub(crate) redeliveries: Vec<Redelivery>,
    /// When the first acknowledgement was confirmed.
    pub(crate) first_confirmed_ns: Option<u64>,
    /// The last start offset that the cluster reported.
    pub(crate) start_offset: Option<i64>,
    /// Whether the cluster last reported a lag of 0; `None`: it did not respond.
    pub(crate) is_caught_up: Option<bool>,
}

pub(crate) struct ShareGroup {
    pub(crate) settings: ShareGroupSettings,
    pub(crate) logs: BTreeMap<u32, ShareLog>,
}

#[derive(Default)]
pub(crate) struct ShareGroups {
    pub(crate) list: Vec<ShareGroup>,
    /// By session: the index of its group.
    members: FxHashMap<u32, usize>,
    /// By session and log: the broker and the records of an acknowledgement without a response.
    pending: FxHashMap<(u32, u32), (i32, Vec<AcknowledgedRange>)>,
}

impl ShareGroups {
    pub(crate) fn add_member(&mut self, reader: Session, settings: &ShareGroupSettings) {
        let known = self.list.iter().position(|group| group.settings.name == settings.name);
        let index = known.unwrap_or_else(|| {
            self.list.push(ShareGroup { settings: settings.clone(), logs: BTreeMap::new() });
            self.list.len() - 1
        });
        self.members.insert(reader.0, index);
    }

    pub(crate) fn has_member(&self, reader: Session) -> bool {
        self.index_of(reader).is_some()
    }

    /// The index in `list` of a reader's group.
    pub(crate) fn index_of(&self, reader: Session) -> Option<usize> {
        self.members.get(&reader.0).copied()
    }

    fn ensure_log(&mut self, reader: Session, log: u32) -> Option<&mut ShareLog> {
        let index = self.index_of(reader)?;
        Some(self.list[index].logs.entry(log).or_default())
    }

    /// Applies the records that a member acquired with a request that was sent after `asked_ns`.
    pub(crate) fn add_delivery(
        &mut self,
        log: u32,
        delivery: Response,
        asked_ns: u64,
        ranges: &[AcquiredRange],
    ) {
        let Some(index) = self.index_of(delivery.reader) else { return };
        let group = &mut self.list[index];
        let state = group.logs.entry(log).or_default();
        for &AcquiredRange { from, to, delivery_count } in ranges {
            let limit = group.settings.delivery_count_limit;
            let deliveries_left = limit.saturating_sub(delivery_count);
            match deliveries_left {
                0 => state.finished.insert(from, to),
                1..=UNSEEN_DELIVERIES => state.near_limit.insert(from, to),
                _ => {}
            }
            for (first, end, confirmation) in state.confirmed_within(from, to) {
                if confirmation.at_ns < asked_ns {
                    let again = Redelivery { from: first, to: end, confirmation, delivery };
                    state.redeliveries.push(again);
                }
            }
        }
    }

    pub(crate) fn begin_acknowledge(
        &mut self,
        reader: Session,
        log: u32,
        broker: i32,
        ranges: &[AcknowledgedRange],
    ) {
        let Some(state) = self.ensure_log(reader, log) else { return };
        let completing: Vec<_> =
            ranges.iter().filter(|range| range.r#type.completes()).copied().collect();
        completing.iter().for_each(|range| state.finished.insert(range.from, range.to));
        self.pending.insert((reader.0, log), (broker, completing));
    }

    pub(crate) fn end_acknowledge(
        &mut self,
        reader: Session,
        log: u32,
        is_confirmed: bool,
        now_ns: u64,
    ) {
        let Some((broker, ranges)) = self.pending.remove(&(reader.0, log)) else { return };
        if !is_confirmed {
            return;
        }
        let Some(state) = self.ensure_log(reader, log) else { return };
        state.first_confirmed_ns.get_or_insert(now_ns);
        for range in ranges {
            state.confirm(range.from, range.to, Response { reader, broker, at_ns: now_ns });
        }
        if now_ns.saturating_sub(state.merged_ns) >= MERGED_AFTER_NS {
            state.merge(now_ns);
        }
    }

    pub(crate) fn set_progress(
        &mut self,
        name: &str,
        log: u32,
        start_offset: Option<i64>,
        lag: Option<i64>,
    ) {
        if let Some(group) = self.list.iter_mut().find(|group| group.settings.name == name) {
            let state = group.logs.entry(log).or_default();
            (state.start_offset, state.is_caught_up) = (start_offset, Some(lag == Some(0)));
        }
    }
}

impl ShareGroup {
    /// Whether a few deliveries that no member received may have used up the rest of a record's
    /// deliveries.
    pub(crate) fn is_near_limit(&self, log: &ShareLog, offset: i64) -> bool {
        self.settings.delivery_count_limit <= UNSEEN_DELIVERIES || log.near_limit.contains(offset)
    }
}

impl ShareLog {
    pub(crate) fn is_confirmed(&self, offset: i64) -> bool {
        self.confirmed.range(..=offset).next_back().is_some_and(|(_, (end, _))| offset < *end)
    }

    /// The confirmed parts of `[from, to)`, in order.
    fn confirmed_within(&self, from: i64, to: i64) -> Vec<(i64, i64, Response)> {
        let overlapping = self.confirmed.range(..to).rev();
        let overlapping = overlapping.take_while(|(_, (end, _))| from < to && *end > from);
        let part = |(first, (end, response)): (&i64, &(i64, Response))| {
            (from.max(*first), to.min(*end), *response)
        };
        let mut parts: Vec<_> = overlapping.map(part).collect();
        parts.reverse();
        parts
    }

    /// Marks `[from, to)` as confirmed. Records that were confirmed before keep their first
    /// confirmation.
    fn confirm(&mut self, mut from: i64, to: i64, confirmation: Response) {
        let known = self.confirmed_within(from, to).into_iter().map(|(first, end, _)| (first, end));
        // Fills the gap before each known part. The empty part at `to` adds the gap after the last.
        for (first, end) in known.chain([(to, to)]) {
            if from < first {
                self.confirmed.insert(from, (first, confirmation));
            }
            from = end;
        }
    }

    /// Merges neighbouring ranges that one broker confirmed long ago. They get the later
    /// confirmation.
    fn merge(&mut self, now_ns: u64) {
        self.merged_ns = now_ns;
        let is_old = |response: &Response| now_ns.saturating_sub(response.at_ns) >= MERGED_AFTER_NS;
        for (from, (to, this)) in std::mem::take(&mut self.confirmed) {
            match self.confirmed.values_mut().next_back() {
                Some((end, last))
                    if *end == from
                        && last.broker == this.broker
                        && is_old(last)
                        && is_old(&this) =>
                {
                    *end = to;
                    *last = std::cmp::max_by_key(*last, this, |response| response.at_ns);
                }
                _ => {
                    self.confirmed.insert(from, (to, this));
                }
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use model::history::AcknowledgeType;

    #[test]
    fn an_hour_of_acknowledgements_takes_the_memory_of_two_minutes() {
        let settings = ShareGroupSettings {
            name: "g".into(),
            delivery_count_limit: 5,
            record_lock_ms: 1,
            session_timeout_ms: 1,
        };
        let (mut groups, reader) = (ShareGroups::default(), Session(1));
        groups.add_member(reader, &settings);
        for second in 0..3_600 {
            let range =
                AcknowledgedRange { from: second, to: second + 1, r#type: AcknowledgeType::Accept };
            groups.begin_acknowledge(reader, 0, 1 + i32::from(second >= 1_000), &[range]);
            groups.end_acknowledge(reader, 0, true, second as u64 * 1_000_000_000);
        }
        let log = &groups.list[0].logs[&0];
        assert!(log.confirmed.len() <= 122, "{}", log.confirmed.len());
        let parts = log.confirmed_within(998, 1_002);
        let brokers: Vec<_> =
            parts.iter().map(|(from, to, response)| (*from, *to, response.broker)).collect();
        assert_eq!(brokers, [(998, 1_000, 1), (1_000, 1_002, 2)]);
    }
}
