//! Summarises outages: which part of the load's time had none, and the longest one of each
//! partition with the faults that overlapped.

use super::{Gap, Measure};
use model::cluster::{DescribeRequest, Observation};
use model::fault::FaultRecord;
use model::outages::{Outage, Outages};
use model::verdict::Availability;
use std::collections::BTreeMap;
use std::ops::Range;

/// The maximum number of partitions that are listed.
const LISTED_MAX: usize = 100;
/// An outage may begin this long after the end of the fault that caused it.
const AFTER_FAULT_MS: u64 = 1_000;

impl Measure {
    /// Adds the outages of writes, reads, metadata and the controller.
    pub(super) fn add_outages(
        &self,
        availability: &mut Availability,
        read_gaps: Option<&[Gap]>,
        end_ns: u64,
        faults: &[FaultRecord],
        observations: &[Observation],
    ) {
        let load_ms = self.baseline_ns.unwrap_or(0) / 1_000_000..end_ns / 1_000_000;
        let partition_outages = |gaps: &[Gap]| {
            let named = gaps.iter().map(|gap| {
                let topic = self.topic_names.get(&gap.log.topic).map_or("", String::as_str);
                (Some(format!("{topic}-{}", gap.log.partition)), gap.from_ms, gap.to_ms)
            });
            summary(named, &load_ms, faults)
        };
        let described = |request| request_outages(request, observations, &load_ms, faults);
        availability.writes = Some(partition_outages(&self.gaps));
        availability.reads = read_gaps.map(partition_outages);
        availability.metadata = described(DescribeRequest::Topics);
        availability.controller = described(DescribeRequest::Quorum);
    }
}

/// Summarises outages, each given as its partition, begin and end. `load_ms`: from the start of the
/// baseline to the end of the load.
fn summary(
    outages: impl IntoIterator<Item = (Option<String>, u64, u64)>,
    load_ms: &Range<u64>,
    faults: &[FaultRecord],
) -> Outages {
    let mut times = Vec::new();
    let mut longest: BTreeMap<Option<String>, Range<u64>> = BTreeMap::new();
    for (partition, from_ms, to_ms) in outages {
        times.push((from_ms.max(load_ms.start), to_ms.min(load_ms.end)));
        let known = longest.entry(partition).or_insert(from_ms..to_ms);
        if to_ms - from_ms > known.end - known.start {
            *known = from_ms..to_ms;
        }
    }
    times.sort_unstable();
    let length_ms = load_ms.end.saturating_sub(load_ms.start).max(1);
    let mut longest: Vec<Outage> = longest
        .into_iter()
        .map(|(partition, Range { start: from_ms, end: to_ms })| {
            let faults = overlapping(faults, from_ms, to_ms);
            Outage { partition, from_ms, to_ms, faults }
        })
        .collect();
    longest.sort_by_key(|outage| (std::cmp::Reverse(outage.length_ms()), outage.from_ms));
    longest.truncate(LISTED_MAX);
    Outages { share: 1.0 - union_ms(times) as f64 / length_ms as f64, longest }
}

/// The total length of all times together. They are sorted, and may overlap.
pub fn union_ms(sorted: impl IntoIterator<Item = (u64, u64)>) -> u64 {
    let (mut total, mut covered_to) = (0, 0);
    for (from_ms, to_ms) in sorted {
        total += to_ms.saturating_sub(from_ms.max(covered_to));
        covered_to = covered_to.max(to_ms);
    }
    total
}

fn overlapping(faults: &[FaultRecord], from_ms: u64, to_ms: u64) -> Vec<u32> {
    let overlaps = |fault: &&FaultRecord| {
        let over_ms = fault.cleared_ms.or(fault.healed_ms).unwrap_or(u64::MAX);
        fault.asked_ms.is_some_and(|asked_ms| asked_ms < to_ms)
            && over_ms.saturating_add(AFTER_FAULT_MS) > from_ms
    };
    faults.iter().filter(overlaps).map(|fault| fault.id).collect()
}

/// The outages of a kind of describe request during the load. `None`: none ever got a response, or
/// none was sent.
fn request_outages(
    request: DescribeRequest,
    observations: &[Observation],
    load_ms: &Range<u64>,
    faults: &[FaultRecord],
) -> Option<Outages> {
    let mut is_measured = false;
    let mut since_ms: Option<u64> = None;
    let mut outages = Vec::new();
    for observation in observations {
        let Observation::Describe { at_ms, request: kind, answered } = observation else {
            continue;
        };
        if *kind != request {
            continue;
        }
        if *answered {
            is_measured = true;
            outages.extend(since_ms.take().map(|since| (None, since, *at_ms)));
        } else {
            since_ms.get_or_insert(*at_ms);
        }
    }
    outages.extend(since_ms.map(|since| (None, since, load_ms.end.max(since))));
    outages.retain(|(_, from_ms, to_ms)| *from_ms < load_ms.end && *to_ms > load_ms.start);
    is_measured.then(|| summary(outages, load_ms, faults))
}

#[cfg(test)]
mod tests {
    use super::super::tests::fault;
    use super::*;

    fn outage(partition: &str, from_ms: u64, to_ms: u64) -> (Option<String>, u64, u64) {
        (Some(partition.to_string()), from_ms, to_ms)
    }

    #[test]
    fn the_longest_outage_of_each_partition_is_listed_with_the_faults_that_overlapped() {
        // Requested at 5,000 and 9,000 ms, cleared 200 ms later.
        let faults = [fault(5_000), FaultRecord { id: 2, ..fault(9_000) }];
        let outages = [
            outage("queue-0", 2_000, 2_300),
            outage("queue-0", 5_900, 7_900),
            outage("queue-1", 7_500, 9_900),
            outage("queue-2", 9_500, 12_000),
        ];
        let summary = summary(outages, &(0..10_000), &faults);
        // From 2,000 to 2,300 ms, and from 5,900 ms to the end of the load.
        assert!((summary.share - 0.56).abs() < 1e-9, "{}", summary.share);
        let listed: Vec<_> = summary
            .longest
            .iter()
            .map(|outage| {
                (outage.partition.as_deref(), outage.length_ms(), outage.faults.as_slice())
            })
            .collect();
        let expected: [(_, _, &[u32]); 3] = [
            (Some("queue-2"), 2_500, &[2]),
            (Some("queue-1"), 2_400, &[2]),
            (Some("queue-0"), 2_000, &[1]),
        ];
        assert_eq!(listed, expected);
    }

    #[test]
    fn unanswered_requests_are_outages_of_their_kind_during_the_load() {
        let seen = |at_ms, answered| Observation::Describe {
            at_ms,
            request: DescribeRequest::Topics,
            answered,
        };
        let observations = [
            seen(100, true),
            seen(200, false),
            seen(900, true),
            seen(4_000, false),
            seen(5_000, true),
            seen(9_500, false),
        ];
        let outages_of = |request, observations: &[Observation]| {
            request_outages(request, observations, &(1_000..10_000), &[])
        };
        let metadata = outages_of(DescribeRequest::Topics, &observations).expect("it is measured");
        assert!((metadata.share - (1.0 - 1.5 / 9.0)).abs() < 1e-9, "{}", metadata.share);
        let longest = Outage { from_ms: 4_000, to_ms: 5_000, ..Outage::default() };
        assert_eq!(metadata.longest, [longest]);
        assert_eq!(outages_of(DescribeRequest::Quorum, &observations), None);
        // No response at any time: the cluster may not support the request.
        assert_eq!(outages_of(DescribeRequest::Topics, &[seen(200, false)]), None);
    }
}
