//! Restoring the metadata log of a voter whose files were deleted, from the other voters.
//!
//! Such a voter has forgotten its votes and the records that it acknowledged. If it voted or
//! counted for a majority at once, committed records could be lost. So it first follows as an
//! observer, under Kafka's directory ID for lost directories. It is a voter again when it has all
//! committed records of a leader that a majority of the *other* voters has followed meanwhile. The
//! stored offsets mark this state, so that it survives a restart.

use log::io::IoQueue;
use uuid::Uuid;

use super::committed_offset::{OFFSETS_FILE, RESTORING, StoredOffsets};
use crate::DIR;
use crate::output::Output;
use crate::quorum::Quorum;

/// Kafka's `DirectoryId.LOST`.
const LOST_DIRECTORY: Uuid = Uuid::from_u128(1);

#[derive(Debug, Default)]
pub(crate) struct Restoration {
    /// The epoch of the leader that is followed, and when this member got its first response.
    followed: Option<(i32, u64)>,
}

impl Quorum {
    /// The directory ID under which this member fetches.
    pub(crate) fn fetching_directory_id(&self) -> Uuid {
        match self.restoration {
            Some(_) => LOST_DIRECTORY,
            None => self.config.directory_id,
        }
    }

    /// Decides whether this voter restores its log. Returns whether this must be stored first.
    pub(crate) fn begin_restoration(&mut self, log_exists: bool, io: &mut IoQueue) -> bool {
        // Also the only configured voter: the deleted log may have added others, and they would
        // have a second leader.
        if !self.may_be_voter() {
            return false;
        }
        let stored = self.committed_offset.stored;
        let is_new = stored.is_none() && !log_exists && self.config.directory_was_used;
        if !is_new && stored.is_none_or(|offsets| offsets.committed != RESTORING) {
            return false;
        }
        if self.voters.len() == 1 {
            cov_mark::hit!(only_configured_voter_restores_its_log);
        }
        self.restoration = Some(Restoration::default());
        self.emit(Output::Warning(format!(
            "this voter has no metadata log: it fetches the log from the other voters, and does \
             not vote until the log is complete. If no voter has the log any more, restore {DIR} \
             from a backup, or start without any topics: stop this node, \
             and write {} to {OFFSETS_FILE}",
            StoredOffsets::default().format().trim()
        )));
        if is_new {
            self.store_offsets(StoredOffsets { committed: RESTORING, closed_at: None }, io);
        }
        is_new
    }

    /// The leader responded to a fetch. `fetched_to`: the end of the synced log at that time.
    pub(crate) fn on_restoration_progress(&mut self, fetched_to: i64, high_watermark: i64) {
        let (now, epoch) = (self.mono(), self.epoch());
        let Some(restoration) = &mut self.restoration else { return };
        let (followed, since) = *restoration.followed.get_or_insert((epoch, now));
        if followed != epoch {
            restoration.followed = Some((epoch, now));
            return;
        }
        // A leader resigns after 1.5 fetch timeouts without a majority, and this member does not
        // count for it.
        let is_current = now >= since + 2 * self.config.fetch_timeout_ms;
        if is_current && high_watermark > 0 && fetched_to >= high_watermark {
            self.restoration = None;
            self.emit(Output::Warning(format!(
                "the metadata log is restored up to offset {fetched_to}; this node is a voter again"
            )));
        }
    }
}
