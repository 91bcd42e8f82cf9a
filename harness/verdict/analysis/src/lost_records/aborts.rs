//! Finds lost records that are still in a log, and that a marker has aborted.

use anyhow::Result;
use generator::stamp;
use model::history::Seen;
use model::loss_timeline::LostRecords;
use std::collections::BTreeMap;
use wire::batch::BatchView;
use wire::control::ControlRecord;

/// Follows the batches of one replica.
#[derive(Clone)]
pub struct Aborts<'a> {
    run: u64,
    /// By their first offset.
    lost: BTreeMap<i64, &'a LostRecords>,
    /// By producer id: the first offsets of the lost records in its open transaction.
    open: BTreeMap<i64, Vec<i64>>,
}

impl<'a> Aborts<'a> {
    pub fn new(run: u64, lost: &[&'a LostRecords]) -> Aborts<'a> {
        let lost = lost.iter().filter_map(|lost| Some((lost.first_offset?, *lost))).collect();
        Aborts { run, lost, open: BTreeMap::new() }
    }

    /// Takes the next batch of a transaction. Returns the first offsets of what it aborts.
    pub fn feed(&mut self, batch: BatchView<'_>) -> Result<Vec<i64>> {
        let header = batch.header();
        let next_lost = self.lost.range(header.base_offset..).next();
        let is_relevant = match batch.is_control() {
            true => self.open.contains_key(&header.producer_id),
            false => next_lost.is_some_and(|(offset, _)| *offset < header.next_offset()),
        };
        if !is_relevant {
            return Ok(Vec::new());
        }
        for record in batch.records()? {
            let record = record?;
            let (key, value) = (record.key.as_deref(), record.value.as_deref());
            if batch.is_control() {
                let marker =
                    ControlRecord::decode(key.unwrap_or_default(), value.unwrap_or_default())?;
                let ended = self.open.remove(&header.producer_id);
                let aborted = ended.filter(|_| matches!(marker, ControlRecord::Abort { .. }));
                return Ok(aborted.unwrap_or_default());
            }
            if let Some(lost) = self.lost.get(&record.offset)
                && stamp::read(self.run, lost.log, key, value, None) == Seen::Record(lost.first_id)
            {
                self.open.entry(header.producer_id).or_default().push(record.offset);
            }
        }
        Ok(Vec::new())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use model::history::{LogRef, RecordId, Session, TopicRef};
    use wire::batch::{BatchBuilder, Compression, Producer};
    use wire::control::end_transaction_batch;

    #[test]
    fn only_the_next_marker_of_their_producer_aborts_the_lost_records() {
        let log = LogRef { topic: TopicRef(0), partition: 0 };
        let id = |sequence| RecordId { session: Session(1), sequence };
        let lost = LostRecords {
            log,
            first_id: id(3),
            first_offset: Some(7),
            count: 1,
            acknowledged_ms: 0,
            acks: None,
        };
        let aborted = |sequence, markers: &[(i64, &ControlRecord)]| {
            let (stamp, mut value) =
                (stamp::Stamp { run: 9, id: id(sequence), log, timestamp_ms: 0 }, Vec::new());
            stamp::write(&stamp, None, stamp::LEN, &stamp::Filler::new(0, 0), &mut value);
            let producer = Producer { id: 5, epoch: 0, base_sequence: 0 };
            let mut builder = BatchBuilder::new(Compression::None).producer(producer);
            builder.append(0, None, Some(&value), &[]);
            let markers =
                markers.iter().map(|(id, marker)| end_transaction_batch(marker, *id, 0, 0));
            let mut aborts = Aborts::new(9, &[&lost]);
            let batches = std::iter::once(builder.build(7, 0)).chain(markers);
            Vec::from_iter(
                batches.flat_map(|batch| aborts.feed(BatchView::new(&batch).unwrap()).unwrap()),
            )
        };
        let abort = &ControlRecord::Abort { coordinator_epoch: 0 };
        let commit = &ControlRecord::Commit { coordinator_epoch: 0 };
        assert_eq!(aborted(3, &[(6, commit), (5, abort)]), [7]);
        assert!(aborted(3, &[(6, abort), (5, commit), (5, abort)]).is_empty());
        assert!(aborted(4, &[(5, abort)]).is_empty(), "another record has their offset");
    }
}
