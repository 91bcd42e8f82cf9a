//! Measures tiered storage: the size of each tier over time, historical reads under each fault, and
//! the time to rebuild a broker's replicas with and without tiering.

use model::cluster::{Observation, PartitionState};
use model::fault::{Destroys, FaultRecord};
use model::tiers::{HistoricalRead, LogTiers, TierFacts, TierOffsets, offsets_at};
use reports::facts::Facts;
use reports::facts::tiers::{Reads, Rebuild, Rebuilt, TieredLog, Tiers};
use std::collections::{BTreeMap, BTreeSet};

const BUCKETS_MAX: u64 = 300;

/// What the report shows about tiered storage.
pub fn summary(tiers: &TierFacts, facts: &Facts) -> Tiers {
    let tiered = || tiers.logs.iter().filter(|log| log.is_tiered);
    let last_observations = tiered().filter_map(|log| log.offsets.last());
    let end_ms = last_observations.map(|(at_ms, _)| *at_ms).max().unwrap_or(0);
    let bucket_ms = end_ms.div_ceil(BUCKETS_MAX).max(1_000);
    // The size of a tier in all logs at the end of each bucket; `None` until each log was observed.
    let series = |size: fn(&TierOffsets) -> u64| {
        let total_at =
            |at_ms| tiered().map(|log| Some(size(&offsets_at(&log.offsets, at_ms)?))).sum();
        (1..=end_ms / bucket_ms).map(|bucket| total_at(bucket * bucket_ms)).collect()
    };
    let last = |log: &LogTiers| {
        let (_, offsets) = *log.offsets.last()?;
        Some(TieredLog { name: log.name(), offsets, remote_records: log.remote_records })
    };
    let mut read_errors = BTreeMap::new();
    for error in tiers.reads.iter().flat_map(|read| &read.errors) {
        *read_errors.entry(error.clone()).or_default() += 1;
    }
    Tiers {
        logs: tiered().filter_map(last).collect(),
        bucket_ms,
        local: series(TierOffsets::local),
        remote_only: series(TierOffsets::remote_only),
        reads: summarize_reads(tiers.reads.iter()),
        reads_by_fault: reads_by_fault(&tiers.reads, &facts.verdict.faults),
        read_errors,
        searches: tiers.searches,
        failed_searches: tiers.failed_searches.clone(),
        rebuilds: rebuilds(tiers, facts),
    }
}

fn summarize_reads<'a>(all: impl Iterator<Item = &'a HistoricalRead>) -> Reads {
    let (mut reads, mut waits_ms) = (Reads::default(), Vec::new());
    for read in all {
        reads.count += 1;
        reads.with_errors += u64::from(!read.errors.is_empty());
        reads.without_records += u64::from(read.records == 0);
        reads.remote_records += read.remote_records;
        waits_ms.extend(read.first_remote_ms.map(|ms| ms.saturating_sub(read.began_ms)));
    }
    waits_ms.sort_unstable();
    let median_wait_ms = waits_ms.get(waits_ms.len() / 2).copied();
    Reads { first_record_ms: median_wait_ms, ..reads }
}

/// Summarises the reads without a fault, and those under each kind of fault. A read belongs to each
/// confirmed fault that was in effect when it began.
fn reads_by_fault(all: &[HistoricalRead], faults: &[FaultRecord]) -> Vec<(String, Reads)> {
    let is_during = |read: &HistoricalRead, fault: &FaultRecord| {
        fault.confirmed_ms.and(fault.asked_ms).is_some_and(|from_ms| {
            (from_ms..fault.cleared_ms.unwrap_or(u64::MAX)).contains(&read.began_ms)
        })
    };
    let undisturbed = all.iter().filter(|read| !faults.iter().any(|fault| is_during(read, fault)));
    let confirmed = faults.iter().filter(|fault| fault.confirmed_ms.is_some());
    let mut by_fault = vec![("no fault".to_owned(), summarize_reads(undisturbed))];
    for name in BTreeSet::from_iter(confirmed.map(|fault| &fault.name)) {
        let named = || faults.iter().filter(|fault| fault.name == *name);
        let during = all.iter().filter(|read| named().any(|fault| is_during(read, fault)));
        by_fault.push((name.clone(), summarize_reads(during)));
    }
    by_fault
}

/// How each broker whose disk was destroyed rebuilt its replicas.
fn rebuilds(tiers: &TierFacts, facts: &Facts) -> Vec<Rebuild> {
    let faults = facts.verdict.faults.iter();
    let wipes =
        faults.filter(|fault| fault.destroys == Destroys::Disk && fault.confirmed_ms.is_some());
    let mut rebuilds = Vec::new();
    for fault in wipes {
        let Some(started_ms) = fault.healed_ms else { continue };
        for node in &fault.nodes {
            let Some(&broker) = facts.loss_context.broker_ids.get(node) else { continue };
            let topic = |is_tiered: bool| {
                rebuilt_topic(tiers, is_tiered, broker, started_ms, &facts.observations)
            };
            let Some(tiered) = topic(true) else { continue };
            let untiered = topic(false);
            rebuilds.push(Rebuild { fault: fault.id, node: node.clone(), tiered, untiered });
        }
    }
    rebuilds
}

/// The broker's replicas of the first tiered or untiered topic. One topic of each kind counts, so
/// that both have had the same load.
fn rebuilt_topic(
    tiers: &TierFacts,
    is_tiered: bool,
    broker: i32,
    started_ms: u64,
    observations: &[Observation],
) -> Option<Rebuilt> {
    let topic = &tiers.logs.iter().find(|log| log.is_tiered == is_tiered)?.topic;
    let logs = tiers.logs.iter().filter(|log| log.topic == *topic);
    let replicas = logs.filter_map(|log| rebuilt(log, broker, started_ms, observations));
    replicas.reduce(|sum, replica| Rebuilt {
        offsets: sum.offsets + replica.offsets,
        in_sync_ms: sum.in_sync_ms.zip(replica.in_sync_ms).map(|(left, right)| left.max(right)),
    })
}

/// The replica of a broker that started with an empty disk at this time. `None`: it has none, or
/// the observer did not see it outside the ISR.
fn rebuilt(
    log: &LogTiers,
    broker: i32,
    started_ms: u64,
    observations: &[Observation],
) -> Option<Rebuilt> {
    let states = observations.iter().filter_map(|observation| match observation {
        Observation::Partition(state) => Some(state),
        _ => None,
    });
    let is_of_log =
        |state: &&PartitionState| state.topic == log.topic && state.partition == log.log.partition;
    let states = Vec::from_iter(states.filter(is_of_log));
    let first = states.partition_point(|state| state.at_ms <= started_ms).checked_sub(1)?;
    let mut later = states[first..].iter();
    let out_of_sync = later.find(|state| !state.isr.contains(&broker))?;
    if !out_of_sync.replicas.contains(&broker) {
        return None;
    }
    let joined_ms = later.find(|state| state.isr.contains(&broker)).map(|state| state.at_ms);
    // Only an observation after that has the new replica's own local log start offset.
    let after = log.offsets.iter().find(|(at_ms, _)| joined_ms.is_some_and(|ms| *at_ms >= ms));
    let (_, offsets) = after.or(log.offsets.last())?;
    Some(Rebuilt {
        offsets: offsets.local(),
        in_sync_ms: joined_ms.map(|ms| ms.saturating_sub(started_ms)),
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use model::history::{LogRef, TOPIC};

    #[test]
    fn a_replica_is_rebuilt_when_it_has_left_the_isr_and_joined_it_again() {
        let state = |at_ms, isr: &[i32]| {
            Observation::Partition(PartitionState {
                at_ms,
                topic: "t".into(),
                partition: 0,
                leader: 1,
                leader_epoch: 0,
                replicas: vec![1, 2],
                isr: isr.to_vec(),
                elr: Vec::new(),
                offline: Vec::new(),
                recreated_id: None,
            })
        };
        let log = LogTiers {
            log: LogRef { topic: TOPIC, partition: 0 },
            topic: "t".into(),
            is_tiered: true,
            offsets: vec![(950, TierOffsets { local_start: 70, end: 100, ..Default::default() })],
            remote_records: 0,
        };
        let seen = [state(0, &[1, 2]), state(300, &[1]), state(900, &[1, 2])];
        let after = |in_sync_ms| Some(Rebuilt { offsets: 30, in_sync_ms });
        assert_eq!(rebuilt(&log, 2, 200, &seen), after(Some(700)), "it was not fenced yet");
        assert_eq!(rebuilt(&log, 2, 400, &seen), after(Some(500)));
        assert_eq!(rebuilt(&log, 2, 400, &seen[..2]), after(None));
        assert_eq!(rebuilt(&log, 3, 400, &seen), None);
    }
}
