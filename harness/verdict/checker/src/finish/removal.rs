//! Decides whether retention, compaction or a request has removed a missing record.
//!
//! An excuse needs proof. No removal explains a record that readers had found missing before it.
//! Retention explains a record only if it was old enough, or its log large enough, when the log
//! start offset was first seen above it, and if a reader had received it.

use super::*;

/// How far a broker's clock may be ahead when it deletes records during the load.
const CLOCK_SKEW_MS: u32 = 5_000;
/// The most that an offset takes in a log beside its value: a batch header of 61 bytes, the frame
/// of a codec, the record's fields and its key.
const OVERHEAD_BYTES_MAX: u64 = 128;

/// Whether a removal explains that a record is missing.
pub(super) enum Removal {
    Unexplained,
    Explained,
    /// The history does not show it, for this reason.
    Perhaps(&'static str),
}

impl Checker {
    /// Whether retention may have removed records of this age from any replica of a log, by the
    /// settings since `from_ms`. `value_bytes_max`: the largest value of the load, if it is known.
    pub fn may_expire_on_a_replica(
        &self,
        log: LogRef,
        from_ms: u32,
        age_ms: i64,
        value_bytes_max: Option<u64>,
    ) -> bool {
        let bytes = value_bytes_max.and_then(|bytes| self.replica_bytes_max(log, bytes));
        self.settings_since(log, from_ms).any(|known| {
            // Segments of a tiered log may count several times.
            let bytes = bytes.filter(|_| !known.is_tiered());
            known.may_expire(age_ms, bytes.unwrap_or(i64::MAX))
        })
    }

    /// The most bytes that a replica can have had, with records that it has truncated since.
    /// `None`: the history does not show it.
    fn replica_bytes_max(&self, log: LogRef, value_bytes_max: u64) -> Option<i64> {
        let state = &self.logs[*self.log_index.get(&log)? as usize];
        let bounds = state.settled.filter(|_| state.foreign == 0)?;
        // The second overhead allows for headers.
        let offset_bytes = value_bytes_max.saturating_add(2 * OVERHEAD_BYTES_MAX);
        Some(state.end_max(bounds.end).saturating_mul(i64::try_from(offset_bytes).ok()?))
    }
}

impl FinalAnalysis<'_> {
    /// Whether a removal explains that a record is missing. `offset` is the record's, if known.
    pub(super) fn removal(
        &self,
        slot: Slot,
        record: &records::Record,
        offset: Option<i64>,
    ) -> Removal {
        let state = &self.checker.logs[record.log as usize];
        if offset.is_some_and(|offset| self.was_found_missing(slot, record, offset)) {
            return Removal::Unexplained;
        }
        if self.checker.is_deleted(state.log) {
            return Removal::Explained;
        }
        let Some(bounds) = state.settled else { return Removal::Unexplained };
        // A record with an unknown offset may have been at the lowest one.
        if offset.unwrap_or(0) < self.start_while_read(record.log, bounds) {
            if offset.is_some_and(|offset| state.is_deleted_on_request(offset)) {
                return self.removed_on_purpose(record, offset);
            }
            match self.retention(record, offset, bounds) {
                Removal::Unexplained => {}
                removal => return removal,
            }
            if offset.is_none() && state.deleted_before > 0 {
                return Removal::Perhaps(
                    "DeleteRecords may have removed records whose offsets are unknown",
                );
            }
        }
        if self.checker.settings_since(state.log, record.sent_ms).any(TopicSettings::is_compacted) {
            return self.compaction(slot, record, offset);
        }
        Removal::Unexplained
    }

    /// Whether a record that a reader received at this offset is still in its log. Without complete
    /// final reads, it counts as present only if nothing may have removed it.
    pub(super) fn remains(&self, record: &records::Record, offset: i64) -> bool {
        self.finally_seen(record).unwrap_or_else(|| {
            offset >= self.all_kept_from(record.log)
                && !self.may_have_expired(record, self.checker.now_ms)
        })
    }

    /// The offset below which records of a log were removed.
    pub(super) fn kept_from(&self, log: u32) -> i64 {
        let state = &self.checker.logs[log as usize];
        state.start_max.max(state.deleted_before)
    }

    /// The offset from which a log has kept all records. A compacted log has no such offset, and
    /// gets the highest one.
    pub(super) fn all_kept_from(&self, log: u32) -> i64 {
        if self.is_compacted(log) { i64::MAX } else { self.kept_from(log) }
    }

    /// Whether retention may have removed a record from the replica that the reader started on.
    /// Each replica deletes on its own, so a new leader may have an earlier log start offset.
    pub(super) fn may_have_expired(&self, record: &records::Record, at_ms: u32) -> bool {
        let log = self.checker.logs[record.log as usize].log;
        let age_ms = self.checker.real_time_ms(record.sent_ms, at_ms);
        self.checker.may_expire_on_a_replica(log, record.sent_ms, age_ms, self.record_bytes_max)
    }

    /// The result for a record that DeleteRecords or compaction applies to. Unlike retention, they
    /// also explain a record that no reader received, unless the history gives a reason to doubt
    /// that it was in the log.
    fn removed_on_purpose(&self, record: &records::Record, offset: Option<i64>) -> Removal {
        let state = &self.checker.logs[record.log as usize];
        match offset {
            _ if record.is_read() => Removal::Explained,
            None => {
                Removal::Perhaps("compaction may have removed records whose offsets are unknown")
            }
            Some(offset) if self.checker.seen_at(state, offset).is_some() => Removal::Perhaps(
                "readers had received other records at these offsets, which were removed later",
            ),
            Some(_) => Removal::Explained,
        }
    }

    /// Whether a reader came to the offset of an acknowledged record, and found another record
    /// there, or none.
    fn was_found_missing(&self, slot: Slot, record: &records::Record, offset: i64) -> bool {
        // A record with several copies may have survived at another offset.
        if record.send_state() != SendState::Ok || record.has_multiple_offsets() {
            return false;
        }
        let at_ms =
            self.replaced_ms(slot, record, offset).or_else(|| self.passed_ms(record, offset));
        // Later reads may be from a re-created topic.
        let deleted_ms = self.checker.deleted_ms(self.checker.logs[record.log as usize].log);
        at_ms.is_some_and(|at_ms| u64::from(at_ms) < deleted_ms.unwrap_or(u64::MAX))
    }

    /// When a reader received a later record at this record's offset. An earlier one there was
    /// itself replaced, by this one.
    fn replaced_ms(&self, slot: Slot, record: &records::Record, offset: i64) -> Option<u32> {
        let state = &self.checker.logs[record.log as usize];
        let last = state.table.conflicts.get(&offset).and_then(|all| all.last());
        let occupant = match last {
            Some(last) => last.occupant,
            None if record.is_read() => return None,
            None => self.checker.seen_at(state, offset)?,
        };
        if occupant == FOREIGN || occupant == slot.0 {
            return None;
        }
        let other = self.checker.records.get(Slot(occupant));
        let at_ms = last.map_or(other.read_ms, |last| last.at_ms);
        let is_earlier = other.send_state() == SendState::Ok && other.done_ms < record.done_ms;
        (at_ms > record.done_ms && !is_earlier).then_some(at_ms)
    }

    /// When a reader passed the offset of a record that no reader ever received.
    fn passed_ms(&self, record: &records::Record, offset: i64) -> Option<u32> {
        if record.is_read() || self.is_compacted(record.log) {
            return None;
        }
        let holes = self.holes[record.log as usize].get_or_init(|| self.holes_of(record.log));
        let hole = holes.get(holes.partition_point(|hole| hole.to <= offset))?;
        (hole.from <= offset && hole.at_ms > record.sent_ms).then_some(hole.at_ms)
    }

    /// The *holes* of a log: the ranges of offsets that readers passed without receiving a record,
    /// sorted and without overlaps. Group members do not count: their client library moves them to
    /// the log start offset without an event.
    fn holes_of(&self, log: u32) -> Vec<Gap> {
        let checker = self.checker;
        let is_hole = |gap: &&Gap| {
            let reader = checker.passes.list[gap.pass as usize].reader;
            !gap.from_start && checker.groups.index_of(reader).is_none()
        };
        let mut holes: Vec<Gap> =
            checker.logs[log as usize].gaps.iter().filter(is_hole).copied().collect();
        holes.sort_unstable_by_key(|gap| gap.from);
        // Merges overlapping gaps. They keep the earliest time.
        holes.dedup_by(|next, last| {
            let overlaps = next.from < last.to;
            if overlaps {
                (last.to, last.at_ms) = (last.to.max(next.to), last.at_ms.min(next.at_ms));
            }
            overlaps
        });
        holes
    }

    /// Whether retention explains that a record is below the log start offset.
    fn retention(&self, record: &records::Record, offset: Option<i64>, bounds: Bounds) -> Removal {
        let state = &self.checker.logs[record.log as usize];
        // The first observation of a log start offset above the record.
        let trim = offset.and_then(|offset| {
            state.trims.get(state.trims.partition_point(|trim| trim.start <= offset))
        });
        // An observation from before the send is of a log that was lost since.
        let trim = trim.filter(|trim| trim.at_ms >= record.sent_ms);
        let end = trim.map_or_else(|| state.end_max(bounds.end), |trim| trim.end_max);
        let sent = trim.map_or(state.sent, |trim| trim.sent);
        let removed_ms = match trim {
            Some(trim) => bounds.at_ms.min(trim.at_ms.saturating_add(CLOCK_SKEW_MS)),
            None => bounds.at_ms,
        };
        let age_ms = self.checker.real_time_ms(record.sent_ms, removed_ms);
        let may_expire = |later_bytes: i64| {
            let mut settings = self.checker.settings_since(state.log, record.sent_ms);
            settings.any(|known| known.may_expire(age_ms, later_bytes))
        };
        // Kafka deletes a segment only if the later ones have `retention.bytes` together.
        let stored_twice_bytes =
            || self.stored_twice_bytes_max(state.log, record.sent_ms, removed_ms, bounds);
        let later_bytes = self
            .later_bytes_max(state, offset.unwrap_or(0), end, sent)
            .map(|bytes| bytes.saturating_add(stored_twice_bytes()));
        if !may_expire(later_bytes.unwrap_or(i64::MAX)) {
            Removal::Unexplained
        } else if !record.is_read() {
            Removal::Perhaps(
                "retention may have removed records before any reader came to them; \
                 raise retention.ms or retention.bytes in [topic.properties]",
            )
        } else if later_bytes.is_none() && !may_expire(0) {
            Removal::Perhaps(
                "retention.bytes may have removed records, and the history does not show the size \
                 of the log",
            )
        } else {
            Removal::Explained
        }
    }

    /// The most bytes after an offset of a log that ended at `end` after `sent` sends. `None`:
    /// the history does not show it.
    fn later_bytes_max(&self, state: &LogState, offset: i64, end: i64, sent: u64) -> Option<i64> {
        let value_bytes = self.record_bytes_max.filter(|_| state.foreign == 0)?;
        let offsets = end.saturating_sub(offset).saturating_sub(1).max(0).cast_unsigned();
        let records = match state.deliveries.count {
            0 => offsets,
            // No send of a transaction is written twice, so the other offsets are markers.
            _ => sent.saturating_sub(state.deliveries.up_to(offset)),
        };
        let values = records.min(offsets).saturating_mul(value_bytes);
        let bytes = values.saturating_add(offsets.saturating_mul(OVERHEAD_BYTES_MAX));
        Some(i64::try_from(bytes).unwrap_or(i64::MAX))
    }

    /// The most bytes of a tiered log that may count twice for `retention.bytes` between these
    /// times. The first upload of a new leader may overlap the last one of its predecessor, which
    /// makes one segment for each change of the leader epoch. One more segment counts in both tiers
    /// from the end of its upload until the log learns of that.
    fn stored_twice_bytes_max(&self, log: LogRef, from_ms: u32, to_ms: u32, bounds: Bounds) -> i64 {
        let leader_changes = match self.tiers_of(log) {
            Some(tiers) => {
                let epoch_at = |at_ms: u32| i64::from(tiers.at(at_ms.into()).leader_epoch);
                epoch_at(to_ms) - epoch_at(from_ms)
            }
            // The tiers are not observed if the topic has them only by a default of its cluster.
            None => i64::from(bounds.leader_epoch),
        };
        let tiered = self.checker.settings_since(log, from_ms).filter(|known| known.is_tiered());
        let sizes = tiered.map(|known| {
            let bytes = known.properties.get("segment.bytes").and_then(|text| text.parse().ok());
            bytes.unwrap_or(0)
        });
        (leader_changes.max(0) + 1).saturating_mul(sizes.max().unwrap_or(0))
    }

    /// Whether compaction explains that a record is missing. It removes a record only for a later
    /// one with the same key, and the last of those must be in the final reads.
    fn compaction(&self, slot: Slot, record: &records::Record, offset: Option<i64>) -> Removal {
        let RecordId { session, sequence } = self.checker.records.id(slot);
        let producer = self.checker.producers.get(&session.0);
        let Some(sends) = producer.and_then(|producer| producer.settings.sends_per_key) else {
            return Removal::Perhaps(
                "compaction may have removed records, and the history does not show their keys",
            );
        };
        let first = sequence - sequence % u64::from(sends.get());
        let same_key = first..first.saturating_add(sends.get().into());
        let mut others = same_key
            .rev()
            .filter_map(|sequence| self.checker.records.find(RecordId { session, sequence }));
        let is_superseded = others.any(|other| {
            let may_be_later =
                other.has_multiple_offsets() || offset.is_none_or(|own| other.offset > own);
            other.log == record.log && may_be_later && self.finally_seen(&other) == Some(true)
        });
        if is_superseded { self.removed_on_purpose(record, offset) } else { Removal::Unexplained }
    }

    /// The log start offset during the final reads. A leader may have raised it after it was
    /// measured, and have been replaced by one that never learned of that. Then only the first
    /// record that a final reader received shows it.
    fn start_while_read(&self, index: u32, bounds: Bounds) -> i64 {
        if !bounds.has_new_epoch {
            return bounds.start;
        }
        let finals = self.checker.passes.list.iter().filter(|pass| pass.kind == PassKind::Final);
        let positions = finals.filter_map(|pass| pass.positions().get(index as usize));
        let first = positions.filter_map(|position| position.coverage.first_received).min();
        bounds.start.max(first.unwrap_or(bounds.end))
    }
}
