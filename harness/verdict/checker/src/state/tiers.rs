//! The tiers of each log over time, the reads from the remote tier, and the searches by time.
//!
//! A record counts as remote only if no replica had it when its reader began: a client library may
//! return a record long after it has fetched it.

use model::history::{Event, LogRef, PassKind, ReaderEvent, RecordId, Seen, Session, Time};
use model::tiers::{HistoricalRead, Search, TierFacts, TierOffsets, offsets_at};
use std::collections::BTreeMap;

/// The largest error of [`Tiers::timestamp_ms`].
pub(crate) const TIMESTAMP_ERROR_MS: i64 = 1;

#[derive(Default)]
pub(crate) struct TieredLog {
    /// Each observation of the log's tiers, with its time.
    pub(crate) offsets: Vec<(u64, TierOffsets)>,
    /// The searches by time, each with the time of its answer.
    pub(crate) searches: Vec<(u32, Search)>,
    /// The number of records that readers received from the remote tier.
    pub(crate) remote_records: u64,
}

impl TieredLog {
    pub(crate) fn at(&self, at_ms: u64) -> TierOffsets {
        offsets_at(&self.offsets, at_ms).unwrap_or_default()
    }
}

struct OpenPass {
    kind: PassKind,
    read: HistoricalRead,
}

#[derive(Default)]
pub(crate) struct Tiers {
    pub(crate) logs: BTreeMap<LogRef, TieredLog>,
    /// The facts so far. The logs and the answered searches are added at the end.
    pub(crate) facts: TierFacts,
    passes: BTreeMap<Session, OpenPass>,
    /// By producer: how far the wall clock was ahead of the run's clock. Each entry is a sequence,
    /// and the difference in milliseconds from that send on.
    clocks: BTreeMap<Session, Vec<(u64, i64)>>,
}

impl Tiers {
    /// Applies the next event. `reads_committed` tells whether a reader is read_committed.
    pub(crate) fn feed(
        &mut self,
        time: &Time,
        event: &Event,
        reads_committed: impl Fn(Session) -> bool,
    ) {
        let at_ms = time.mono_ns / 1_000_000;
        match event {
            Event::Send { id, .. } => {
                self.track_clock(*id, time.wall_ms.saturating_sub_unsigned(at_ms))
            }
            Event::TiersSeen { log, offsets } => {
                self.logs.entry(*log).or_default().offsets.push((at_ms, *offsets));
            }
            Event::Searched { log, search } => {
                let at_ms = u32::try_from(at_ms).unwrap_or(u32::MAX);
                self.logs.entry(*log).or_default().searches.push((at_ms, *search));
            }
            Event::SearchFailed { error, .. } => {
                *self.facts.failed_searches.entry(error.clone()).or_default() += 1;
            }
            Event::PassBegan { reader, kind, .. } if *kind != PassKind::Live => {
                let is_read_committed = reads_committed(*reader);
                let read =
                    HistoricalRead { began_ms: at_ms, is_read_committed, ..Default::default() };
                self.passes.insert(*reader, OpenPass { kind: *kind, read });
            }
            Event::Polled { reader, log, records, .. } => {
                self.count_reads(*reader, log, records, at_ms)
            }
            Event::Reader { reader, what: ReaderEvent::Error { code, .. }, .. } => {
                if let Some(pass) = self.passes.get_mut(reader) {
                    pass.read.errors.insert(code.clone());
                }
            }
            Event::PassEnded { reader, .. } => match self.passes.remove(reader) {
                Some(OpenPass { kind: PassKind::Final, read }) => {
                    self.facts.final_remote_records += read.remote_records;
                }
                Some(pass) => {
                    self.facts.reads.push(HistoricalRead { ended_ms: at_ms, ..pass.read })
                }
                None => {}
            },
            _ => {}
        }
    }

    fn track_clock(&mut self, id: RecordId, ahead_ms: i64) {
        let clock = self.clocks.entry(id.session).or_default();
        let differs = |last_ms: i64| last_ms.abs_diff(ahead_ms) > TIMESTAMP_ERROR_MS.unsigned_abs();
        if clock.last().is_none_or(|(_, last_ms)| differs(*last_ms)) {
            clock.push((id.sequence, ahead_ms));
        }
    }

    fn count_reads(&mut self, reader: Session, log: &LogRef, records: &[(i64, Seen)], at_ms: u64) {
        let Some(pass) = self.passes.get_mut(&reader) else { return };
        let Some(log) = self.logs.get_mut(log) else { return };
        pass.read.records += records.len() as u64;
        let tiers = log.at(pass.read.began_ms);
        let remote = tiers.start..tiers.local_start;
        let count = records.iter().filter(|(offset, _)| remote.contains(offset)).count() as u64;
        if count > 0 {
            log.remote_records += count;
            pass.read.remote_records += count;
            pass.read.first_remote_ms.get_or_insert(at_ms);
        }
    }

    /// The CreateTime of a record, which is the wall time of its send.
    pub(crate) fn timestamp_ms(&self, id: RecordId, sent_ms: u32) -> Option<i64> {
        let clock = self.clocks.get(&id.session)?;
        let until = clock.partition_point(|(sequence, _)| *sequence <= id.sequence);
        let (_, ahead_ms) = clock[..until].last()?;
        Some(ahead_ms.saturating_add(sent_ms.into()))
    }
}
