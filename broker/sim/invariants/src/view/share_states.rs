//! What the committed records of `__share_group_state` say about each share partition. It shares
//! only the format of the records with the broker.

use bytes::Bytes;
use std::collections::BTreeMap;
use wire::batch::{Batch, split_batches};
use wire::share_messages::StateBatch;
use wire::share_state::{SharePartitionKey, ShareStateRecord};

/// The state of archived records.
const ARCHIVED: i8 = 4;

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ShareState {
    /// The group's epoch at the initialization.
    pub state_epoch: i32,
    /// -1: not decided yet.
    pub start_offset: i64,
    /// The first start offset: the group gets every record from there on.
    pub first_start_offset: Option<i64>,
    /// Ranges of records that the group will not get again, although it has not accepted them.
    pub archived: Vec<StateBatch>,
}

/// What a record changed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ShareStateChange {
    pub of: SharePartitionKey,
    /// State epoch and start offset. `None`: there was no state.
    pub before: Option<(i32, i64)>,
    pub now: (i32, i64),
}

#[derive(Default)]
pub struct ShareStates(BTreeMap<SharePartitionKey, ShareState>);

impl ShareStates {
    pub fn get(&self, share_key: &SharePartitionKey) -> Option<&ShareState> {
        self.0.get(share_key)
    }

    /// Applies committed batches.
    pub fn apply(&mut self, content: Bytes) -> Vec<ShareStateChange> {
        let batches = split_batches(content).unwrap_or_default();
        let batches = batches.iter().filter(|batch| !batch.header().is_control());
        let records = batches.filter_map(|batch: &Batch| batch.records().ok()).flatten().flatten();
        let decoded = records.filter_map(|record| {
            ShareStateRecord::decode(record.key.as_deref()?, record.value.as_deref()).ok()?
        });
        decoded.filter_map(|record| self.apply_record(record)).collect()
    }

    fn apply_record(&mut self, record: ShareStateRecord) -> Option<ShareStateChange> {
        let of = record.partition().clone();
        let (state_epoch, start_offset, batches) = match record {
            ShareStateRecord::Snapshot(_, None) => {
                self.0.remove(&of);
                return None;
            }
            ShareStateRecord::Snapshot(_, Some(snapshot)) => {
                (Some(snapshot.state_epoch), snapshot.start_offset, snapshot.batches)
            }
            ShareStateRecord::Update(_, update) => {
                // -1: unchanged.
                let before = self.0.get(&of).map_or(-1, |state| state.start_offset);
                let changed = Some(update.start_offset).filter(|offset| *offset != -1);
                (None, changed.unwrap_or(before), update.batches)
            }
        };
        let before = self.0.get(&of).map(|state| (state.state_epoch, state.start_offset));
        let state = self.0.entry(of.clone()).or_default();
        state.state_epoch = state_epoch.unwrap_or(state.state_epoch);
        state.start_offset = start_offset;
        if start_offset >= 0 {
            state.first_start_offset.get_or_insert(start_offset);
        }
        state.archived.extend(batches.into_iter().filter(|batch| batch.delivery_state == ARCHIVED));
        Some(ShareStateChange { of, before, now: (state.state_epoch, start_offset) })
    }
}
