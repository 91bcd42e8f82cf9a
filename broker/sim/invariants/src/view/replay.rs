//! Replays the committed metadata records, batch by batch.
//!
//! Guarantee: the result is what every node must have at the same offset, with each partition
//! change on its own, while a node applies many at once. Not valid after a loss of committed
//! metadata.

use super::replica_logs::Entry;
use super::state::{LogId, Members};
use bytes::Bytes;
use metadata::image::{Changes, MetadataImage, PartitionImage};
use rustc_hash::FxHasher;
use std::collections::VecDeque;
use std::hash::{Hash, Hasher};
use std::ops::Range;
use uuid::Uuid;
use wire::batch::split_batches;
use wire::control::{ControlRecord, VoterRecord};
use wire::metadata::MetadataRecord;

/// How many digests of earlier offsets are kept for comparisons.
const DIGESTS_MAX: usize = 4096;

/// A partition change by one record.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Change {
    pub id: LogId,
    pub topic: String,
    /// `None`: the partition is new.
    pub before: Option<PartitionImage>,
    pub after: PartitionImage,
    /// ISR members, possibly including the leader, that were fenced at this record.
    pub fenced: Vec<i32>,
}

/// The changes of one metadata batch.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct MetadataBatch {
    pub last_offset: i64,
    pub changes: Vec<Change>,
    pub registered: Vec<Registered>,
    /// From the first unassigned producer id before each record to that after it.
    pub producer_id_blocks: Vec<Range<i64>>,
}

/// A broker registration.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Registered {
    pub broker: i32,
    /// Identifies the process that registered.
    pub incarnation: Uuid,
    pub epoch: i64,
}

#[derive(Default)]
pub struct Replay {
    pub image: MetadataImage,
    digests: VecDeque<(i64, u64)>,
    /// The voters records, with their offsets.
    voters: Vec<(i64, Vec<VoterRecord>)>,
}

/// Equal for equal images.
pub fn digest(image: &MetadataImage) -> u64 {
    let mut hasher = FxHasher::default();
    image.hash(&mut hasher);
    hasher.finish()
}

impl Replay {
    /// The digest of the image at this offset, if a batch ended there.
    pub fn digest_at(&self, offset: i64) -> Option<u64> {
        let at = self.digests.binary_search_by_key(&offset, |(offset, _)| *offset).ok()?;
        self.digests.get(at).map(|(_, digest)| *digest)
    }

    /// The voters after the records below this offset. `None`: not all of them are known to be
    /// committed, or none names voters.
    pub fn voters_at(&self, end_offset: i64) -> Option<Members> {
        let (_, voters) = self.voters.iter().rev().find(|(offset, _)| *offset < end_offset)?;
        (end_offset <= self.image.offset + 1).then(|| voters.iter().map(|voter| voter.id).collect())
    }

    /// Whether the last voters record has the node with this directory.
    pub fn is_voter(&self, node: u16, directory: Uuid) -> bool {
        let mut voters = self.voters.last().into_iter().flat_map(|(_, voters)| voters);
        voters.any(|voter| (voter.id, voter.directory_id) == (i32::from(node), directory))
    }

    /// Applies a committed batch.
    pub fn apply(&mut self, entry: &Entry) -> Result<MetadataBatch, String> {
        let mut batch = MetadataBatch { last_offset: entry.next_offset - 1, ..Default::default() };
        let content = entry.content.clone().unwrap_or_default();
        self.apply_records(content, &mut batch)?;
        self.image.offset = batch.last_offset;
        self.image.epoch = entry.leader_epoch;
        self.digests.push_back((batch.last_offset, digest(&self.image)));
        if self.digests.len() > DIGESTS_MAX {
            self.digests.pop_front();
        }
        Ok(batch)
    }

    fn apply_records(&mut self, content: Bytes, out: &mut MetadataBatch) -> Result<(), String> {
        for batch in split_batches(content).map_err(|error| error.to_string())? {
            for record in batch.records().map_err(|error| error.to_string())? {
                let record = record.map_err(|error| error.to_string())?;
                let value = record.value.unwrap_or_default();
                if batch.header().is_control() {
                    let decoded = ControlRecord::decode(&record.key.unwrap_or_default(), &value);
                    if let ControlRecord::KRaftVoters { voters } =
                        decoded.map_err(|error| error.to_string())?
                    {
                        self.voters.push((record.offset, voters));
                    }
                    continue;
                }
                let decoded = MetadataRecord::decode(&value).map_err(|error| error.to_string())?;
                self.apply_record(&decoded, out)?;
            }
        }
        Ok(())
    }

    fn apply_record(
        &mut self,
        record: &MetadataRecord,
        out: &mut MetadataBatch,
    ) -> Result<(), String> {
        let touched = match record {
            MetadataRecord::Partition(record) => Some((record.topic_id, record.partition_id)),
            MetadataRecord::PartitionChange(record) => Some((record.topic_id, record.partition_id)),
            MetadataRecord::RegisterBroker(record) => {
                out.registered.push(Registered {
                    broker: record.broker_id,
                    incarnation: record.incarnation_id,
                    epoch: record.broker_epoch,
                });
                None
            }
            MetadataRecord::ProducerIds { next_producer_id, .. } => {
                out.producer_id_blocks.push(self.image.next_producer_id..*next_producer_id);
                None
            }
            _ => None,
        };
        let partition = |image: &MetadataImage| {
            touched.and_then(|(topic, index)| image.partition(topic, index)).cloned()
        };
        let before = partition(&self.image);
        self.image.apply(record, &mut Changes::default())?;
        if let (Some((topic_id, index)), Some(after)) = (touched, partition(&self.image)) {
            let id = LogId { topic_id, partition: index };
            let topic = self.image.topic_name(topic_id).unwrap_or_default().to_owned();
            let is_fenced = |id: &i32| !self.image.is_unfenced(*id);
            let fenced = after.isr.iter().copied().filter(is_fenced).collect();
            out.changes.push(Change { id, topic, before, after, fenced });
        }
        Ok(())
    }
}
