//! Only records that may go are deleted: those below the offset of a DeleteRecords request,
//! segments whose newest record is older than `retention.ms`, and the oldest segments of a log that
//! is still at least as large as `retention.bytes` without them.
//!
//! A replica may also delete what another one was allowed to. Not checked: Kafka's internal topics,
//! whose records the coordinators replace themselves. After a jump of the wall clock back, ages
//! count from its latest reading.

use crate::checks::Invariant;
use crate::event::{Deletion, Event, Kind};
use crate::view::ClusterView;
use crate::view::state::{LogId, Retention};
use std::collections::BTreeMap;
use wire::names::is_internal_topic;

#[derive(Default)]
pub struct RetentionObeyed {
    /// The highest log start offset that was allowed.
    allowed: BTreeMap<LogId, i64>,
}

impl Deletion {
    fn is_allowed_by(&self, retention: Retention, largest_timestamp_ms: i64) -> bool {
        let age_ms = self.wall_ms.saturating_sub(largest_timestamp_ms);
        let is_old = retention.ms >= 0 && age_ms > retention.ms;
        let limit = u64::try_from(retention.bytes);
        is_old || limit.is_ok_and(|limit| self.log_bytes_after >= limit)
    }
}

impl Invariant for RetentionObeyed {
    fn name(&self) -> &'static str {
        "retention-obeyed"
    }

    fn source(&self) -> &'static str {
        "Kafka documentation, retention.ms and retention.bytes; Kafka's \
         UnifiedLog.deleteOldSegments; KIP-107"
    }

    fn events(&self) -> &'static [Kind] {
        &[Kind::LogStartMoved, Kind::DeletionRequested]
    }

    fn on_event(&mut self, event: &Event<'_>, view: &ClusterView) -> Result<(), String> {
        if let Event::DeletionRequested { id, before } = event {
            let allowed = self.allowed.entry(*id).or_insert(0);
            *allowed = (*before).max(*allowed);
        }
        let Event::LogStartMoved { node, id, deletion } = event else { return Ok(()) };
        let allowed = self.allowed.entry(*id).or_insert(0);
        let start = deletion.log_start_offset;
        if start <= *allowed {
            if view.replica_logs.id_of(view.name(*id)) != Some(*id) {
                cov_mark::hit!(records_of_a_deleted_topic_deleted);
            }
            return Ok(());
        }
        let name = view.name(*id);
        if let Some(timestamp_ms) = deletion.largest_timestamp_ms
            && !name.rsplit_once('-').is_some_and(|(topic, _)| is_internal_topic(topic))
            && !deletion
                .settings
                .iter()
                .any(|retention| deletion.is_allowed_by(*retention, timestamp_ms))
        {
            let Retention { ms, bytes } = deletion.settings[1];
            return Err(format!(
                "{name}: n{node} deleted the records below offset {start}, the newest of which was \
                 {} ms old, and kept {} bytes; retention.ms is {ms}, retention.bytes is {bytes}",
                deletion.wall_ms.saturating_sub(timestamp_ms),
                deletion.log_bytes_after
            ));
        }
        *allowed = start;
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fixture::*;

    fn delete(fixture: &mut Fixture, log_start_offset: i64, retention: Retention) -> CheckResult {
        let deletion = Deletion {
            log_start_offset,
            largest_timestamp_ms: Some(10_000),
            log_bytes_after: 500,
            settings: [Retention::UNLIMITED, retention],
            wall_ms: 11_000,
        };
        fixture.publish(&Event::LogStartMoved { node: 1, id: LOG, deletion: &deletion })
    }

    #[test]
    fn only_old_records_and_surplus_segments_are_deleted() {
        for (ms, bytes, fine) in [
            (999, -1, true),
            (1_000, -1, false),
            (-1, 500, true),
            (-1, 501, false),
            (-1, -1, false),
            (1_000, 400, true),
        ] {
            let mut fixture = Fixture::with_invariant(RetentionObeyed::default());
            let result = delete(&mut fixture, 5, Retention { ms, bytes });
            assert_eq!(result.is_ok(), fine, "{ms} {bytes}: {result:?}");
        }
    }

    #[test]
    fn requested_deletions_end_at_their_offset() {
        let mut fixture = Fixture::with_invariant(RetentionObeyed::default());
        assert_eq!(fixture.publish(&Event::DeletionRequested { id: LOG, before: 5 }), Ok(()));
        assert_eq!(delete(&mut fixture, 5, Retention::UNLIMITED), Ok(()));
        assert!(delete(&mut fixture, 6, Retention::UNLIMITED).is_err());
    }

    #[test]
    fn other_replicas_may_delete_the_same_records() {
        let mut fixture = Fixture::with_invariant(RetentionObeyed::default());
        assert_eq!(delete(&mut fixture, 5, Retention { ms: 10, bytes: -1 }), Ok(()));
        assert_eq!(delete(&mut fixture, 5, Retention::UNLIMITED), Ok(()));
        assert!(delete(&mut fixture, 6, Retention::UNLIMITED).is_err());
    }
}
