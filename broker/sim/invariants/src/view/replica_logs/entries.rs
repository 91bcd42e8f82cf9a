//! The batches of a log, from the buffers of a write or from a file.

use bytes::Bytes;
use wire::batch::{BatchHeader, BatchView, HEADER_BYTES};
use wire::control::ControlRecord;

/// The header of one batch, and its position.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Entry {
    pub base_offset: i64,
    pub next_offset: i64,
    pub leader_epoch: i32,
    pub crc: u32,
    pub max_timestamp: i64,
    pub producer_id: i64,
    pub producer_epoch: i16,
    pub base_sequence: i32,
    /// Control batches have no sequence number.
    pub is_control: bool,
    pub is_transactional: bool,
    /// Of the marker of a transaction, unless compaction has removed its record.
    pub aborts: Option<bool>,
    /// The base offset of the segment, and the position in its file.
    pub segment: i64,
    pub position: u64,
    pub bytes: u32,
    /// The whole batch; only for the metadata log and the topics of coordinators.
    pub content: Option<Bytes>,
}

impl Entry {
    fn from_header(header: &BatchHeader, segment: i64, position: u64) -> Entry {
        Entry {
            base_offset: header.base_offset,
            next_offset: header.next_offset(),
            leader_epoch: header.partition_leader_epoch,
            crc: header.crc,
            max_timestamp: header.max_timestamp,
            producer_id: header.producer_id,
            producer_epoch: header.producer_epoch,
            base_sequence: header.base_sequence,
            is_control: header.is_control(),
            is_transactional: header.is_transactional(),
            aborts: None,
            segment,
            position,
            bytes: u32::try_from(header.size_bytes()).unwrap_or(u32::MAX),
            content: None,
        }
    }

    /// The same batch, possibly with fewer records after a compaction.
    pub fn has_offsets_of(&self, other: &Entry) -> bool {
        (self.base_offset, self.next_offset, self.leader_epoch)
            == (other.base_offset, other.next_offset, other.leader_epoch)
    }

    /// The same records at the same offsets. The CRC covers neither base offset nor leader epoch.
    pub fn is_same(&self, other: &Entry) -> bool {
        (self.base_offset, self.next_offset, self.leader_epoch, self.crc)
            == (other.base_offset, other.next_offset, other.leader_epoch, other.crc)
    }
}

/// `None`: the batch has no marker of a transaction.
fn aborts(batch: &[u8]) -> Option<bool> {
    let batch = BatchView::new(batch).ok().filter(|batch| batch.header().is_control())?;
    let record = batch.records().ok()?.next()?.ok()?;
    match ControlRecord::decode(&record.key?, &record.value?).ok()? {
        ControlRecord::Abort { .. } => Some(true),
        ControlRecord::Commit { .. } => Some(false),
        _ => None,
    }
}

/// Parses the batches of one write, which may be split anywhere into buffers.
pub(super) fn entries_of(parts: &[Bytes], segment: i64, at: u64, keep: bool) -> Vec<Entry> {
    let mut entries = Vec::with_capacity(parts.len() / 2);
    let (mut index, mut within, mut position) = (0, 0, at);
    let mut head = [0; HEADER_BYTES];
    while index < parts.len() {
        let (mut filled, mut part, mut from) = (0, index, within);
        while filled < HEADER_BYTES
            && let Some(bytes) = parts.get(part)
        {
            let taken = (bytes.len() - from).min(HEADER_BYTES - filled);
            head[filled..filled + taken].copy_from_slice(&bytes[from..from + taken]);
            filled += taken;
            (part, from) = (part + 1, 0);
        }
        let Ok(header) = BatchHeader::parse(&head[..filled]) else { break };
        let mut entry = Entry::from_header(&header, segment, position);
        let mut left = header.size_bytes();
        position += left as u64;
        let mut content = Vec::new();
        while left > 0
            && let Some(bytes) = parts.get(index)
        {
            let taken = (bytes.len() - within).min(left);
            if keep || entry.is_control {
                content.extend_from_slice(&bytes[within..within + taken]);
            }
            left -= taken;
            within += taken;
            if within == bytes.len() {
                (index, within) = (index + 1, 0);
            }
        }
        entry.aborts = aborts(&content);
        entry.content = keep.then(|| Bytes::from(content));
        entries.push(entry);
    }
    entries
}

/// Parses the batches of a segment. The error describes the first invalid one.
pub(super) fn read_segment(
    content: &[u8],
    segment: i64,
    keep: bool,
    entries: &mut Vec<Entry>,
) -> Result<(), String> {
    let mut position = 0;
    while position < content.len() {
        let rest = &content[position..];
        let bad = |error| format!("at byte {position}: {error}");
        let view = BatchView::new(rest).map_err(bad)?;
        view.check().map_err(bad)?;
        let mut entry = Entry::from_header(view.header(), segment, position as u64);
        if let Some(last) = entries.last()
            && last.next_offset > entry.base_offset
        {
            return Err(format!(
                "offset {} follows offset {}",
                entry.base_offset,
                last.next_offset - 1
            ));
        }
        let whole = &rest[..view.size_bytes()];
        entry.aborts = aborts(whole);
        entry.content = keep.then(|| Bytes::copy_from_slice(whole));
        position += whole.len();
        entries.push(entry);
    }
    Ok(())
}
