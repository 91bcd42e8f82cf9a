//! Reads the offsets of both tiers of a topic's logs (KIP-405), and searches them by time.

use crate::{Admin, AdminError, OffsetSpec, Partition};
use model::tiers::{Search, TierOffsets};
use std::collections::{BTreeMap, BTreeSet};

/// Observes the tiers of one topic. A replica that does not respond counts with the local log start
/// offset that it reported last: it may return with those segments.
#[derive(Default)]
pub struct TierObserver {
    /// By partition and broker.
    local_starts: BTreeMap<(u32, i32), i64>,
}

impl TierObserver {
    /// The offsets of those partitions whose leaders report them now.
    pub fn observe(&mut self, admin: &mut Admin, topic: &str) -> Vec<(u32, TierOffsets)> {
        let partitions = partitions(admin, topic).unwrap_or_default();
        let brokers =
            BTreeSet::from_iter(partitions.iter().flat_map(|partition| &partition.replicas));
        let mut of_leaders = BTreeMap::new();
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
            let specs = [OffsetSpec::Earliest, OffsetSpec::LastUploaded, OffsetSpec::Latest];
            let found = specs.map(|spec| offsets(admin, broker, topic, led.clone(), spec));
            of_leaders.insert(broker, found);
        }
        let tiers = |partition: &Partition| {
            let [start, last_uploaded, end] = of_leaders
                .get(&partition.leader)?
                .each_ref()
                .map(|offsets| offsets.get(&partition.partition).copied());
            let local =
                |broker: &i32| self.local_starts.get(&(partition.partition, *broker)).copied();
            let local_start = partition
                .replicas
                .iter()
                .filter_map(local)
                .fold(local(&partition.leader)?, i64::min);
            let (leader_epoch, start, end) = (partition.leader_epoch, start?, end?);
            Some((
                partition.partition,
                TierOffsets { leader_epoch, start, local_start, last_uploaded, end },
            ))
        };
        partitions.iter().filter_map(tiers).collect()
    }
}

/// Searches a partition by time. `None`: it has no leader.
pub fn search(
    admin: &mut Admin,
    topic: &str,
    partition: u32,
    timestamp_ms: i64,
) -> Result<Option<Search>, AdminError> {
    let is_led = |state: &Partition| state.partition == partition && state.leader >= 0;
    let Some(state) = partitions(admin, topic)?.into_iter().find(is_led) else { return Ok(None) };
    let mut ask = |spec| {
        let leader = (state.leader, state.leader_epoch);
        admin.offsets_in_epoch(leader, topic, &[partition], spec)?.remove(&partition).transpose()
    };
    let end = ask(OffsetSpec::Latest)?;
    let found = ask(OffsetSpec::Timestamp(timestamp_ms))?;
    let start = ask(OffsetSpec::Earliest)?;
    Ok(end.zip(found).zip(start).map(|(((end, _), (found, _)), (start, _))| Search {
        timestamp_ms,
        found: (found >= 0).then_some(found),
        end,
        start,
    }))
}

fn partitions(admin: &mut Admin, topic: &str) -> Result<Vec<Partition>, AdminError> {
    let topics = admin.cluster(Some(&[topic]))?.topics;
    Ok(topics.into_iter().flat_map(|topic| topic.partitions).collect())
}

/// By partition, without those for which the broker has no offset.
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
    let found = admin.offsets(broker, topic, &partitions, spec).unwrap_or_default();
    let known = found.into_iter().filter_map(|(partition, found)| Some((partition, found.ok()?.0)));
    known.filter(|(_, offset)| *offset >= 0).collect()
}
