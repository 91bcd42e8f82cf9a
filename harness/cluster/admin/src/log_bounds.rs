//! Determines the start and the end of every log of a topic.
//!
//! The end of a log is its leader's high watermark if that is the same twice within one leader
//! epoch, and the leader's log ends there too. Each round asks every broker once for all partitions
//! that it leads, so thousands of partitions take no longer than a few.

use crate::{Admin, AdminError, OffsetSpec};
use model::admin::LogBounds;
use running_time::WaitError;
use std::collections::BTreeMap;
use std::time::Duration;

/// The time between the two requests for the high watermark.
const WATERMARK_INTERVAL: Duration = Duration::from_millis(20);

/// By partition: the leader and its epoch.
type Leaders = BTreeMap<u32, (i32, i32)>;
/// By partition: an offset, or why the broker did not return it.
type Offsets = BTreeMap<u32, Result<i64, WaitError>>;

/// Determines the bounds of the partitions that are not in `known` yet, and adds them to it.
///
/// # Errors
/// Some bounds are still unknown. The error is fatal only if no retry can determine any of them.
pub fn determine(
    admin: &mut Admin,
    topic: &str,
    partitions: u32,
    known: &mut BTreeMap<u32, LogBounds>,
) -> Result<(), WaitError> {
    let wanted: Vec<u32> =
        (0..partitions).filter(|partition| !known.contains_key(partition)).collect();
    if wanted.is_empty() {
        return Ok(());
    }
    let before = read_leaders(admin, topic)?;
    let by_leader = group_by_leader(&before, &wanted);
    let mut read = |spec| read_offsets(admin, topic, &by_leader, spec);
    let mut starts = read(OffsetSpec::Earliest);
    let mut first_watermarks = read(OffsetSpec::Latest);
    std::thread::park_timeout(WATERMARK_INTERVAL);
    let mut second_watermarks = read(OffsetSpec::Latest);
    let mut log_ends = read(OffsetSpec::LogEnd);
    let after = read_leaders(admin, topic)?;
    let mut reasons = Vec::new();
    for partition in wanted {
        let leader = before.get(&partition).copied();
        let reads = [&mut starts, &mut first_watermarks, &mut second_watermarks, &mut log_ends]
            .map(|offsets| offsets.remove(&partition));
        match bounds_of(leader, after.get(&partition).copied(), reads) {
            Ok(bounds) => {
                known.insert(partition, bounds);
            }
            Err(reason) => reasons.push((partition, reason)),
        }
    }
    let count = reasons.len();
    let is_fatal = reasons.iter().all(|(_, reason)| matches!(reason, WaitError::Fatal(_)));
    let Some((partition, first_reason)) = reasons.into_iter().next() else { return Ok(()) };
    let (WaitError::Retry(why) | WaitError::Fatal(why)) = first_reason;
    let why = format!("{count} of {partitions} partitions, such as {partition}: {why}");
    Err(if is_fatal { WaitError::Fatal(why) } else { WaitError::Retry(why) })
}

/// The bounds of those partitions whose leaders respond now. Under load, they are not final.
pub fn present(admin: &mut Admin, topic: &str) -> Vec<(u32, LogBounds)> {
    let leaders = read_leaders(admin, topic).unwrap_or_default();
    let by_leader = group_by_leader(&leaders, &Vec::from_iter(leaders.keys().copied()));
    let [mut starts, mut ends] = [OffsetSpec::Earliest, OffsetSpec::Latest]
        .map(|spec| read_offsets(admin, topic, &by_leader, spec));
    let bounds = |(partition, (_, leader_epoch))| {
        let (start, end) = (starts.remove(&partition)?.ok()?, ends.remove(&partition)?.ok()?);
        Some((partition, LogBounds { leader_epoch, start, end }))
    };
    leaders.into_iter().filter_map(bounds).collect()
}

/// One offset of every partition of a topic; none if the topic does not exist.
///
/// # Errors
/// A partition has no leader, or its leader does not return the offset.
pub fn all_partitions(
    admin: &mut Admin,
    topic: &str,
    spec: OffsetSpec,
) -> Result<BTreeMap<u32, i64>, WaitError> {
    let topics = admin.cluster(Some(&[topic]))?.topics;
    let partitions = topics.iter().flat_map(|topic| &topic.partitions);
    let leaders: Leaders =
        partitions.map(|state| (state.partition, (state.leader, state.leader_epoch))).collect();
    let by_leader = group_by_leader(&leaders, &Vec::from_iter(leaders.keys().copied()));
    let offsets = read_offsets(admin, topic, &by_leader, spec).into_iter();
    offsets.map(|(partition, offset)| Ok((partition, offset?))).collect()
}

/// Checks that no partition has records that an in-sync replica lacks for good: its high watermark
/// is the end of the leader's log, or it advances.
///
/// # Errors
/// A high watermark stays below the log end offset, or a broker does not return an offset.
pub fn check_replicated(admin: &mut Admin, topic: &str, partitions: u32) -> Result<(), WaitError> {
    let partitions: Vec<u32> = (0..partitions).collect();
    let by_leader = group_by_leader(&read_leaders(admin, topic)?, &partitions);
    let mut read = |spec| read_offsets(admin, topic, &by_leader, spec);
    let (log_ends, mut first_watermarks) = (read(OffsetSpec::LogEnd), read(OffsetSpec::Latest));
    std::thread::park_timeout(WATERMARK_INTERVAL);
    let mut second_watermarks = read(OffsetSpec::Latest);
    for (partition, log_end) in log_ends {
        let reads = first_watermarks.remove(&partition).zip(second_watermarks.remove(&partition));
        let Some((before, after)) = reads else { continue };
        let (log_end, before, after) = (log_end?, before?, after?);
        if after < log_end && after == before {
            return Err(WaitError::Retry(format!(
                "an in-sync replica of {topic}-{partition} lacks records: \
                 the high watermark is {after}, and the leader's log ends at {log_end}"
            )));
        }
    }
    Ok(())
}

/// The leaders of those partitions that have one.
fn read_leaders(admin: &mut Admin, topic: &str) -> Result<Leaders, AdminError> {
    let topics = admin.cluster(Some(&[topic]))?.topics;
    let partitions = topics.iter().flat_map(|topic| &topic.partitions);
    let led = partitions.filter(|partition| partition.leader >= 0);
    Ok(led.map(|state| (state.partition, (state.leader, state.leader_epoch))).collect())
}

/// The wanted partitions that have a leader, by leader.
fn group_by_leader(leaders: &Leaders, wanted: &[u32]) -> BTreeMap<i32, Vec<u32>> {
    let mut by_leader: BTreeMap<i32, Vec<u32>> = BTreeMap::new();
    for partition in wanted {
        if let Some((leader, _)) = leaders.get(partition) {
            by_leader.entry(*leader).or_default().push(*partition);
        }
    }
    by_leader
}

fn read_offsets(
    admin: &mut Admin,
    topic: &str,
    by_leader: &BTreeMap<i32, Vec<u32>>,
    spec: OffsetSpec,
) -> Offsets {
    let mut offsets = Offsets::new();
    for (leader, partitions) in by_leader {
        match admin.offsets(*leader, topic, partitions, spec) {
            Ok(results) => {
                for (partition, result) in results {
                    let offset = result.map(|(offset, _leader_epoch)| offset);
                    offsets.insert(partition, offset.map_err(WaitError::from));
                }
            }
            Err(error) => {
                for partition in partitions {
                    offsets.insert(*partition, Err(WaitError::from(error.clone())));
                }
            }
        }
    }
    offsets
}

/// The bounds of one partition, if they are stable. `reads` has the log start offset, the high
/// watermark twice, and the leader's log end offset. `before` and `after` are the leader and its
/// epoch before and after those reads.
fn bounds_of(
    before: Option<(i32, i32)>,
    after: Option<(i32, i32)>,
    reads: [Option<Result<i64, WaitError>>; 4],
) -> Result<LogBounds, WaitError> {
    let retry = |why: String| Err(WaitError::Retry(why));
    let Some((_, leader_epoch)) = before else { return retry("it has no leader".to_string()) };
    let missing = || WaitError::Retry("its leader did not return its offsets".to_string());
    let [start, first, end, log_end] = reads.map(|read| read.unwrap_or_else(|| Err(missing())));
    let (start, first, end, log_end) = (start?, first?, end?, log_end?);
    if first != end {
        return retry(format!("its high watermark still advances: {first}, then {end}"));
    }
    // A slow follower may still lack records that were acknowledged with acks=1: the high watermark
    // does not advance until it fetches them.
    if log_end != end {
        return retry(format!(
            "its high watermark is {end}, but its leader's log ends at {log_end}"
        ));
    }
    if after != before {
        return retry("its leader changed between two requests".to_string());
    }
    Ok(LogBounds { leader_epoch, start, end })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_log_has_bounds_if_nothing_changes_within_one_leader_epoch() {
        let leader = Some((1, 7));
        let bounds_after = |after, reads: [i64; 4]| {
            bounds_of(leader, after, reads.map(|offset| Some(Ok(offset)))).ok()
        };
        let expected = LogBounds { leader_epoch: 7, start: 2, end: 9 };
        assert_eq!(bounds_after(leader, [2, 9, 9, 9]), Some(expected));
        assert_eq!(bounds_after(leader, [2, 8, 9, 9]), None, "the high watermark advances");
        assert_eq!(bounds_after(leader, [2, 9, 9, 10]), None, "a follower lacks a record");
        assert_eq!(bounds_after(Some((2, 8)), [2, 9, 9, 9]), None, "another leader");
        let none = || [None, None, None, None];
        assert!(matches!(bounds_of(None, None, none()), Err(WaitError::Retry(_))));
        assert!(matches!(bounds_of(leader, leader, none()), Err(WaitError::Retry(_))));
        let refused = || Some(Err(WaitError::Fatal("TOPIC_AUTHORIZATION_FAILED".to_string())));
        let reads = [refused(), refused(), refused(), refused()];
        assert!(matches!(bounds_of(leader, leader, reads), Err(WaitError::Fatal(_))));
    }
}
