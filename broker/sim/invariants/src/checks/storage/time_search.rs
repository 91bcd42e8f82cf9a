//! A search by time returns the first batch that has a record of that time or a later one.
//!
//! Only this reads the time indexes. Not checked: compacted logs, logs that may have lost records,
//! the offset within a batch, and the answer that there is no such record.

use crate::checks::Invariant;
use crate::event::{Event, Kind};
use crate::view::ClusterView;
use crate::view::replica_logs::Entry;

pub struct TimeSearch;

impl Invariant for TimeSearch {
    fn name(&self) -> &'static str {
        "time-search"
    }

    fn source(&self) -> &'static str {
        "KIP-33, KIP-79; Kafka's UnifiedLog.fetchOffsetByTimestamp"
    }

    fn events(&self) -> &'static [Kind] {
        &[Kind::FoundByTime]
    }

    fn on_event(&mut self, event: &Event<'_>, view: &ClusterView) -> Result<(), String> {
        let &Event::FoundByTime { id, timestamp, offset } = event else { return Ok(()) };
        let Some(log) = view.committed.log(id) else { return Ok(()) };
        if log.is_compacted() || log.permitted_loss().is_some() {
            return Ok(());
        }
        let first = log.entries().partition_point(|entry| entry.base_offset < log.start_offset());
        check(&log.entries()[first..], timestamp, offset).map_err(|why| {
            let name = view.name(id);
            format!("{name}: a search for the time {timestamp} returned offset {offset}, but {why}")
        })
    }
}

fn check(entries: &[Entry], timestamp: i64, offset: i64) -> Result<(), String> {
    for entry in entries.iter().take_while(|entry| entry.base_offset <= offset) {
        let has_offset = offset < entry.next_offset;
        if has_offset != (entry.max_timestamp >= timestamp) {
            let Entry { base_offset, max_timestamp, .. } = entry;
            return Err(format!("the batch at offset {base_offset} has the time {max_timestamp}"));
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fixture::entry;

    #[test]
    fn only_the_first_batch_that_is_late_enough_is_the_answer() {
        let batch =
            |(offset, max_timestamp)| Entry { max_timestamp, ..entry(offset, offset + 2, 0) };
        let entries = [(0, 10), (2, 30), (4, 20)].map(batch);
        let answers = (0..6).filter(|offset| check(&entries, 20, *offset).is_ok());
        assert_eq!(Vec::from_iter(answers), [2, 3]);
    }
}
