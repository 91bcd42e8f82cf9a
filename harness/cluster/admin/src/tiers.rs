//! Reads the offsets of both tiers of a topic's logs (KIP-405), and searches them by time.

use crate::{Admin, AdminError, OffsetSpec, Partition};
use model::tiers::{Search, TierOffsets};
use std::collections::{BTreeMap, BTreeSet};

/// Observes the tiers of one topic. A replica that does not respond counts with the local log start
/// offset that it reported last: it may return with those segments.
#[derive(Default)]
pub struct TierObserver {
    /// The local log start offset that each replica reported last, by partition and broker.
    local_starts: BTreeMap<(u32, i32), i64>,
}

impl TierObserver {
    /// The offsets of those partitions whose leaders report them now.
    pub fn observe(&mut self, admin: &mut Admin, topic: &str) -> Vec<(u32, TierOffsets)> {
        let partitions = partitions(admin, topic).unwrap_or_default();
        let brokers =
            BTreeSet::from_iter(partitions.iter().flat_map(|partition| &partition.replicas));
        let mut by_leader = BTreeMap::new();
        for &broker in brokers {
            let stored = partitions.iter().filter(|partition| partition.replicas.contains(&broker));
            let led = stored.clone().filter(|partition| partition.leader == broker);
            let local_starts =
                offsets(admin, broker, topic, stored.clone(), OffsetSpec::LocalLogStart);
            if local_starts.is_empty() {
                continue;
            }
            for state in stored {
                let Some(&start) = local_starts.get(&state.partition) else { continue };
                // An empty replica reports 0 until it has learned where the local tier begins.
                if start > 0 || state.isr.contains(&broker) {
                    self.local_starts.insert((state.partition, broker), start);
                }
            }
            // The log start offset is read after the local one, so that retention between the two
            // requests does not look like a remote tier.
            let mut read = |spec| offsets(admin, broker, topic, led.clone(), spec);
            let reported = LeaderOffsets {
                starts: read(OffsetSpec::Earliest),
                last_uploaded: read(OffsetSpec::LastUploaded),
                ends: read(OffsetSpec::Latest),
            };
            by_leader.insert(broker, reported);
        }
        let mut observed = Vec::new();
        for partition in &partitions {
            if let Some(reported) = by_leader.get(&partition.leader)
                && let Some(tiers) = self.tier_offsets(partition, reported)
            {
                observed.push((partition.partition, tiers));
            }
        }
        observed
    }

    /// `None`: the leader has not reported one of its start offsets, or its high watermark.
    fn tier_offsets(&self, partition: &Partition, reported: &LeaderOffsets) -> Option<TierOffsets> {
        let number = partition.partition;
        let local_start_on = |broker: &i32| self.local_starts.get(&(number, *broker)).copied();
        let on_leader = local_start_on(&partition.leader)?;
        let on_replicas = partition.replicas.iter().filter_map(local_start_on);
        Some(TierOffsets {
            leader_epoch: partition.leader_epoch,
            start: *reported.starts.get(&number)?,
            local_start: on_replicas.fold(on_leader, i64::min),
            last_uploaded: reported.last_uploaded.get(&number).copied(),
            end: *reported.ends.get(&number)?,
        })
    }
}

/// What a broker has reported of the partitions that it leads, by partition.
struct LeaderOffsets {
    starts: BTreeMap<u32, i64>,
    last_uploaded: BTreeMap<u32, i64>,
    ends: BTreeMap<u32, i64>,
}

/// Searches a partition by time. `None`: it has no leader.
///
/// # Errors
/// The leader does not respond, or returns an error, also if its leader epoch has changed.
pub fn search(
    admin: &mut Admin,
    topic: &str,
    partition: u32,
    timestamp_ms: i64,
) -> Result<Option<Search>, AdminError> {
    let is_led = |state: &Partition| state.partition == partition && state.leader >= 0;
    let Some(state) = partitions(admin, topic)?.into_iter().find(is_led) else { return Ok(None) };
    let mut ask = |spec| {
        let mut results =
            admin.offsets_in_epoch(state.leader, state.leader_epoch, topic, &[partition], spec)?;
        results.remove(&partition).transpose()
    };
    let end = ask(OffsetSpec::Latest)?;
    let found = ask(OffsetSpec::Timestamp(timestamp_ms))?;
    let start = ask(OffsetSpec::Earliest)?;
    let (Some((end, _)), Some((found, _)), Some((start, _))) = (end, found, start) else {
        return Ok(None);
    };
    Ok(Some(Search { timestamp_ms, found: (found >= 0).then_some(found), end, start }))
}

fn partitions(admin: &mut Admin, topic: &str) -> Result<Vec<Partition>, AdminError> {
    let topics = admin.cluster(Some(&[topic]))?.topics;
    Ok(topics.into_iter().flat_map(|topic| topic.partitions).collect())
}

/// Reads one offset of each partition from a broker. A partition with an error, or without such an
/// offset, is left out.
fn offsets<'a>(
    admin: &mut Admin,
    broker: i32,
    topic: &str,
    partitions: impl Iterator<Item = &'a Partition>,
    spec: OffsetSpec,
) -> BTreeMap<u32, i64> {
    let partitions = Vec::from_iter(partitions.map(|state| state.partition));
    if partitions.is_empty() {
        return BTreeMap::new();
    }
    let mut known = BTreeMap::new();
    for (partition, result) in admin.offsets(broker, topic, &partitions, spec).unwrap_or_default() {
        if let Ok((offset, _leader_epoch)) = result
            && offset >= 0
        {
            known.insert(partition, offset);
        }
    }
    known
}
