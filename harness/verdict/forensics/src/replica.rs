//! The offsets and leader epochs that a node's files contain of one log.

use log::checkpoint::parse_epochs;
use log::{EpochCache, EpochEntry};
use std::collections::BTreeMap;
use wire::batch::BatchHeader;

/// One replica of a log after the run.
#[derive(Clone, Debug)]
pub struct ReplicaLog {
    pub node: String,
    /// The offset of the first batch; `None`: the log is empty.
    start: Option<i64>,
    end: i64,
    /// The log start offset of a tiered log, which may be below the records of its replicas.
    pub tiered_start: Option<i64>,
    /// By the first offset of lost records that it contains: the offset of their abort marker.
    pub abort_markers: BTreeMap<i64, i64>,
    epochs: EpochCache,
    /// The first batch of each idempotent producer, by producer id.
    first_batches: BTreeMap<i64, FirstBatch>,
}

/// The first batch of an idempotent producer in a log.
#[derive(Clone, Copy, Debug)]
pub(crate) struct FirstBatch {
    pub offset: i64,
    pub base_sequence: i32,
    pub leader_epoch: i32,
}

impl ReplicaLog {
    /// An empty log.
    pub fn new(node: &str) -> ReplicaLog {
        ReplicaLog {
            node: node.to_string(),
            start: None,
            end: 0,
            tiered_start: None,
            abort_markers: BTreeMap::new(),
            epochs: EpochCache::default(),
            first_batches: BTreeMap::new(),
        }
    }

    /// A tiered log of which only the log start offset is known.
    pub fn remote_tier(start: i64) -> ReplicaLog {
        ReplicaLog { tiered_start: Some(start), ..ReplicaLog::new("") }
    }

    /// Adds a batch. Feed the batches in the order of the log.
    pub fn batch(&mut self, header: &BatchHeader) {
        self.start.get_or_insert(header.base_offset);
        self.end = self.end.max(header.next_offset());
        self.epochs.on_batch(header.partition_leader_epoch, header.base_offset);
        // Only idempotent producers have sequence numbers.
        if header.base_sequence >= 0 {
            self.first_batches.entry(header.producer_id).or_insert(FirstBatch {
                offset: header.base_offset,
                base_sequence: header.base_sequence,
                leader_epoch: header.partition_leader_epoch,
            });
        }
    }

    /// The first batches of producers whose sequence numbers do not begin at 0. That also happens
    /// if their earlier records were deleted.
    pub(crate) fn sequence_gaps(&self) -> impl Iterator<Item = &FirstBatch> + Clone {
        self.first_batches.values().filter(|batch| batch.base_sequence > 0)
    }

    /// Adds the leader epochs without records from the text of `leader-epoch-checkpoint`. Call it
    /// after the last batch.
    ///
    /// # Errors
    /// If the text is not a valid checkpoint of version 0. No epoch is added then.
    pub fn checkpoint(&mut self, text: &str) -> Result<(), String> {
        for EpochEntry { epoch, start_offset } in
            parse_epochs(text).map_err(|error| error.to_string())?
        {
            self.epochs.on_batch(epoch, start_offset);
            if self.start.is_none() {
                self.end = self.end.max(start_offset);
            }
        }
        Ok(())
    }

    /// The lowest offset of the log in any tier; its end if it is empty.
    pub fn start(&self) -> i64 {
        self.tiered_start.unwrap_or(self.local_start())
    }

    fn local_start(&self) -> i64 {
        self.start.unwrap_or(self.end)
    }

    /// The log end offset. Without batches, it is the start of the last leader epoch, or 0.
    pub fn end(&self) -> i64 {
        self.end
    }

    /// The leader epochs with the offsets at which they begin, oldest first.
    pub fn epochs(&self) -> &[EpochEntry] {
        self.epochs.entries()
    }

    /// The leader epoch of the record at this offset; `None`: the files do not contain it.
    pub fn epoch_of(&self, offset: i64) -> Option<i32> {
        let is_within = (self.local_start()..self.end).contains(&offset);
        self.epochs.epoch_for_offset(offset).filter(|_| is_within)
    }
}
