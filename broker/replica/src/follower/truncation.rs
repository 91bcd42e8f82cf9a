//! Removes the records from a follower's log that its leader does not have.

use metadata::defect::Defect;
use metadata::image::TopicPartitionId;
use request::{Context, IoOwner, Severity};
use wire::batch::BatchHeader;
use wire::messages::fetch_response::PartitionData;

use crate::broker::{Broker, mark_changed};
use crate::partition::{Partition, Role};

pub(super) fn truncate_diverging(
    ctx: &mut Context<'_>,
    broker: &mut Broker,
    id: TopicPartitionId,
    data: &PartitionData,
) {
    let Some(partition) = broker.partitions.get_mut(&id) else { return };
    if partition.log.as_ref().is_some_and(|log| log.log_start_offset() < data.log_start_offset) {
        cov_mark::hit!(truncation_with_a_new_log_start);
    }
    let (epoch, end_offset) = (data.diverging_epoch.epoch, data.diverging_epoch.end_offset);
    // Seeded defect: uses only the leader's end offset, and no second step.
    let offset = match broker.defects.has(Defect::TruncateOnce) {
        true => end_offset.min(partition.log_end_offset()),
        false => truncation_offset(partition, epoch, end_offset),
    };
    if let Role::Follower(following) = &mut partition.role {
        following.was_truncated = true;
    }
    truncate(ctx, broker, id, offset, "its log diverges from the leader's at this offset");
}

/// Truncates a follower's log; the next fetch waits until the truncation is on disk. The offset can
/// be below the log start offset, if a leader that was elected uncleanly ends there. The log then
/// continues from that offset.
pub(crate) fn truncate(
    ctx: &mut Context<'_>,
    broker: &mut Broker,
    id: TopicPartitionId,
    offset: i64,
    why: &str,
) {
    let name = broker.partition_name(id);
    let Some(partition) = broker.partitions.get_mut(&id) else { return };
    let Some(log) = partition.online() else { return };
    let (end, high_watermark) = (log.next_offset(), log.high_watermark());
    if offset < log.log_start_offset() {
        cov_mark::hit!(truncation_below_the_log_start);
    }
    // Needed even if no record is removed: epochs that start at the end, and that the leader never
    // had, must be removed.
    let cuts = log.truncate_to(offset, ctx.io);
    ctx.claim_io(IoOwner::Partition(id));
    if !cuts {
        return;
    }
    partition.truncating = true;
    let severity = match offset < high_watermark {
        true => Severity::Warn,
        false => Severity::Info,
    };
    ctx.log_line(
        severity,
        format!(
            "{name}: truncating from {end} to {offset} (high watermark {high_watermark}): {why}"
        ),
    );
    mark_changed(&mut broker.changed, partition);
}

/// Empties the log and continues at the leader's log start offset.
pub(super) fn reset_log(
    ctx: &mut Context<'_>,
    broker: &mut Broker,
    id: TopicPartitionId,
    offset: i64,
    why: &str,
) {
    let name = broker.partition_name(id);
    let Some(partition) = broker.partitions.get_mut(&id) else { return };
    let Some(log) = partition.online() else { return };
    let end = log.log_end_offset();
    let cuts = log.truncate_fully_and_start_at(offset, ctx.io);
    ctx.claim_io(IoOwner::Partition(id));
    partition.truncating = cuts;
    ctx.log_line(
        Severity::Warn,
        format!("{name}: resetting the log, which ends at {end}, to offset {offset}: {why}"),
    );
}

/// The offset to which the follower's log must be reset, because it would end with records that the
/// leader may never have had, and that one of them has deleted.
///
/// A log knows its epochs only from its log start offset on, so a leader reports that offset as the
/// end of every earlier epoch. Kafka's followers keep the records below it: they cannot append a
/// batch that begins there, and serve them if a crash loses their new log start offset.
pub(super) fn reset_offset(
    partition: &Partition,
    data: &PartitionData,
    diverges: bool,
) -> Option<i64> {
    let log = partition.log.as_ref()?;
    let diverging = &data.diverging_epoch;
    let end = match diverges {
        true => truncation_offset(partition, diverging.epoch, diverging.end_offset),
        false => log.log_end_offset(),
    };
    let start = data.log_start_offset.max(log.log_start_offset());
    if end > start || (diverges && end < start) || log.size_bytes() == 0 {
        return None;
    }
    // After an unclean election, committed records can differ too.
    let first = data.records.as_ref().and_then(|records| BatchHeader::parse(records).ok());
    let differs = first.is_some_and(|batch| batch.base_offset < end);
    let is_known =
        log.high_watermark() == end || log.latest_epoch() == Some(partition.leader_epoch);
    (differs || !is_known).then_some(start)
}

/// The truncation offset of a follower whose leader reports that its largest epoch not above the
/// follower's is `epoch`, with end offset `end_offset` (Kafka's `getOffsetTruncationState`). If the
/// follower does not have that epoch, this truncation is a first step and the next fetch determines
/// the next one.
fn truncation_offset(partition: &Partition, epoch: i32, end_offset: i64) -> i64 {
    let Some(log) = &partition.log else { return end_offset };
    let log_end_offset = log.log_end_offset();
    if epoch < 0 {
        return end_offset.min(log_end_offset);
    }
    match log.end_offset_for_epoch(epoch) {
        (ours, _) if ours < 0 => end_offset.min(log_end_offset),
        (ours, our_end) if ours == epoch => our_end.min(end_offset).min(log_end_offset),
        (_, our_end) => our_end.min(log_end_offset),
    }
}
