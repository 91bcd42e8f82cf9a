//! Deletion of the oldest records of a partition, permanently.

use super::{Change, PermanentChange, former_text, not_changed};
use crate::nodes::topic_admin::TopicAdmin;
use model::evidence;
use model::evidence::EvidenceItem;
use plan::fault::topic::Oldest;
use std::io;

#[derive(Debug)]
pub(super) struct RecordDeletion {
    partition: u32,
    /// The log start offset before the fault.
    start: i64,
    /// The records below this offset are deleted.
    before: i64,
}

impl RecordDeletion {
    pub fn prepare(
        partition: u32,
        which: Oldest,
        admin: &mut dyn TopicAdmin,
    ) -> io::Result<RecordDeletion> {
        let (start, end) = admin.offsets(partition)?;
        let count = (end - start).max(0);
        let before = match which {
            Oldest::Percent(percent) => start + count * i64::from(percent) / 100,
            Oldest::AllBut(keep) => end - i64::try_from(keep).unwrap_or(i64::MAX).min(count),
        };
        if before <= start {
            let empty = format!("no record to delete: its log has offsets {start} to {end}");
            return Err(io::Error::other(empty));
        }
        Ok(RecordDeletion { partition, start, before })
    }
}

impl Change for RecordDeletion {
    fn request(&mut self, admin: &mut dyn TopicAdmin) -> io::Result<()> {
        admin.delete_records(self.partition, self.before).map(|_| ())
    }

    fn probe_effect(&mut self, admin: &mut dyn TopicAdmin) -> io::Result<Vec<EvidenceItem>> {
        let (now, _) = admin.offsets(self.partition)?;
        let change = former_text(&now, &self.start);
        let seen = evidence!(
            "log_start_offset",
            "log start offset {offset}{change}",
            offset = now,
            former = self.start,
        );
        match now >= self.before {
            true => Ok(vec![seen]),
            false => {
                not_changed(format!("{}, not {}", seen.text, self.before), self.request(admin))
            }
        }
    }

    fn probe_cleared(&mut self, admin: &mut dyn TopicAdmin) -> io::Result<Vec<EvidenceItem>> {
        // The response to a repeated request has the low watermark: whether the followers have
        // deleted the records, too.
        let incomplete = match admin.delete_records(self.partition, self.before)? {
            Some(lowest) if lowest >= self.before => {
                return Ok(vec![evidence!(
                    "low_watermark",
                    "every live replica has deleted its records below offset {offset}",
                    offset = lowest,
                )]);
            }
            Some(lowest) => format!("a replica still has records from offset {lowest} on"),
            None => format!(
                "not every live replica has deleted its records below offset {}",
                self.before
            ),
        };
        Err(io::Error::other(incomplete))
    }

    fn permanent_change(&self) -> Option<PermanentChange> {
        let RecordDeletion { partition, start: from, before } = *self;
        Some(PermanentChange::RecordsDeleted { partition, from, before })
    }
}
