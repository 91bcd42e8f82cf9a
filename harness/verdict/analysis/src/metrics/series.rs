//! Aggregates the nodes' metrics over time for the report, and lists the periods in which a node
//! did not respond.
//!
//! A node that did not respond does not contribute to a bucket. A counter that restarts with its
//! process continues. Invalid lines are ignored.

use super::{EVERY_MS, FILE};
use model::metrics::{Scrape, ScrapeResult, name};
use reports::facts::{Metrics, ScrapeGap};
use std::collections::BTreeMap;
use std::fs::File;
use std::io::{BufRead, BufReader};
use store::RunDir;

/// Every node is asked once in each bucket.
const BUCKET_MS: u64 = EVERY_MS;
/// The maximum number of buckets: longer runs have longer buckets.
const BUCKETS_MAX: usize = 600;
const SILENCES_MAX: usize = 400;

/// The metrics of a stored run.
pub fn read(run: &RunDir) -> Metrics {
    let Ok(file) = File::open(run.file(FILE)) else { return Metrics::default() };
    let lines = BufReader::new(file).lines().map_while(Result::ok);
    from_scrapes(lines.filter_map(|line| serde_json::from_str(&line).ok()))
}

/// The scrapes of each node must be in the order of time.
pub(crate) fn from_scrapes(scrapes: impl Iterator<Item = Scrape>) -> Metrics {
    let mut collected = Collected::default();
    for scrape in scrapes {
        collected.add(&scrape);
    }
    collected.finish()
}

#[derive(Default)]
struct Collected {
    /// The metrics of each node, by bucket.
    buckets: Vec<BTreeMap<String, Bucket>>,
    nodes: BTreeMap<String, Node>,
    /// The periods in which a node did not respond.
    silences: Vec<ScrapeGap>,
}

/// The state of a node across buckets.
#[derive(Default)]
struct Node {
    /// The last value of its counter.
    isr_shrinks: Option<f64>,
    /// The period without responses that has not ended yet.
    silent: Option<ScrapeGap>,
}

/// The metrics of a node in one bucket.
#[derive(Clone, Copy, Default)]
struct Bucket {
    under_replicated: Option<f64>,
    offline: Option<f64>,
    isr_shrinks: Option<f64>,
    lag_max: Option<f64>,
    /// The last value, not the maximum: during a change of controllers, both nodes are active for a
    /// part of the bucket.
    active_controllers: Option<f64>,
}

impl Collected {
    fn add(&mut self, scrape: &Scrape) {
        let at = usize::try_from(scrape.at_ms / BUCKET_MS).unwrap_or(usize::MAX);
        // No run is longer than a week. This limits the memory for a damaged file.
        if at > 7 * 86_400 {
            return;
        }
        if self.buckets.len() <= at {
            self.buckets.resize_with(at + 1, BTreeMap::new);
        }
        let node = self.nodes.entry(scrape.node.clone()).or_default();
        let values = match &scrape.result {
            ScrapeResult::Values(values) => values,
            ScrapeResult::Error(why) => {
                let silent = node.silent.get_or_insert_with(|| ScrapeGap {
                    node: scrape.node.clone(),
                    from_ms: scrape.at_ms,
                    to_ms: scrape.at_ms,
                    reason: why.clone(),
                });
                silent.to_ms = scrape.at_ms + scrape.took_ms;
                return;
            }
        };
        if let Some(silent) = node.silent.take() {
            self.silences.push(ScrapeGap { to_ms: scrape.at_ms, ..silent });
        }
        let value = |name: &str| values.get(name).copied().filter(|value| *value >= 0.0);
        let bucket = self.buckets[at].entry(scrape.node.clone()).or_default();
        bucket.under_replicated = larger(bucket.under_replicated, value(name::UNDER_REPLICATED));
        bucket.offline = larger(bucket.offline, value(name::OFFLINE));
        bucket.lag_max = larger(bucket.lag_max, value(name::LAG_MAX));
        bucket.active_controllers = value(name::ACTIVE_CONTROLLERS).or(bucket.active_controllers);
        if let Some(count) = value(name::ISR_SHRINKS) {
            let new = match node.isr_shrinks.replace(count) {
                Some(before) if before <= count => count - before,
                // The process was restarted.
                Some(_) => count,
                // Earlier shrinks belong to no bucket.
                None => 0.0,
            };
            bucket.isr_shrinks = Some(bucket.isr_shrinks.unwrap_or_default() + new);
        }
    }

    fn finish(mut self) -> Metrics {
        self.silences.extend(self.nodes.into_values().filter_map(|node| node.silent));
        self.silences.truncate(SILENCES_MAX);
        let merged_buckets = self.buckets.len().div_ceil(BUCKETS_MAX).max(1);
        // Aggregates a metric over the nodes of each bucket, and then over the merged buckets.
        let series = |metric: fn(&Bucket) -> Option<f64>, of_nodes: Fold, of_time: Fold| {
            let cluster_value =
                |nodes: &BTreeMap<String, Bucket>| of_nodes.over(nodes.values().filter_map(metric));
            let merged_value = |buckets: &[BTreeMap<String, Bucket>]| {
                of_time.over(buckets.iter().filter_map(cluster_value)).map(|value| value as u64)
            };
            self.buckets.chunks(merged_buckets).map(merged_value).collect::<Vec<_>>()
        };
        Metrics {
            missing: None,
            bucket_ms: BUCKET_MS * merged_buckets as u64,
            under_replicated: series(|node| node.under_replicated, Fold::Sum, Fold::Max),
            offline: series(|node| node.offline, Fold::Max, Fold::Max),
            isr_shrinks: series(|node| node.isr_shrinks, Fold::Sum, Fold::Sum),
            lag_max: series(|node| node.lag_max, Fold::Max, Fold::Max),
            active_controllers: series(|node| node.active_controllers, Fold::Sum, Fold::Last),
            scrape_gaps: self.silences,
            alerts: Vec::new(),
            undetected: Vec::new(),
        }
    }
}

/// How several values are aggregated.
#[derive(Clone, Copy)]
enum Fold {
    Sum,
    Max,
    Last,
}

impl Fold {
    /// `None` without values.
    fn over(self, values: impl Iterator<Item = f64>) -> Option<f64> {
        values.reduce(|before, value| match self {
            Fold::Sum => before + value,
            Fold::Max => before.max(value),
            Fold::Last => value,
        })
    }
}

fn larger(before: Option<f64>, now: Option<f64>) -> Option<f64> {
    Fold::Max.over(before.into_iter().chain(now))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn scrape(at_ms: u64, node: &str, values: &[(&str, f64)]) -> Scrape {
        let values = values.iter().map(|(name, value)| (name.to_string(), *value)).collect();
        Scrape { at_ms, node: node.into(), took_ms: 1, result: ScrapeResult::Values(values) }
    }

    fn silent(at_ms: u64, node: &str) -> Scrape {
        let result = ScrapeResult::Error("no response within 900 ms".into());
        Scrape { at_ms, node: node.into(), took_ms: 400, result }
    }

    #[test]
    fn cluster_metrics_are_sums_over_the_nodes_that_answered() {
        let under = |at_ms, node, count| scrape(at_ms, node, &[(name::UNDER_REPLICATED, count)]);
        let metrics = from_scrapes(
            [
                under(0, "n1", 0.0),
                under(100, "n2", 0.0),
                under(1_000, "n1", 2.0),
                under(1_500, "n1", 1.0),
                under(1_600, "n2", 3.0),
                silent(2_000, "n1"),
                silent(2_100, "n2"),
                silent(2_500, "n1"),
                under(3_100, "n2", 0.0),
                silent(3_200, "n1"),
            ]
            .into_iter(),
        );
        assert_eq!(metrics.bucket_ms, 1_000);
        assert_eq!(metrics.under_replicated, [Some(0), Some(5), None, Some(0)]);
        assert_eq!(metrics.offline, [None; 4], "no node reported it");
        let silences =
            metrics.scrape_gaps.iter().map(|gap| (gap.node.as_str(), gap.from_ms, gap.to_ms));
        assert_eq!(silences.collect::<Vec<_>>(), [("n2", 2_100, 3_100), ("n1", 2_000, 3_600)]);
    }

    #[test]
    fn a_counter_continues_after_a_restart() {
        let shrinks = |at_ms, count| scrape(at_ms, "n1", &[(name::ISR_SHRINKS, count)]);
        let metrics = from_scrapes(
            [shrinks(0, 7.0), shrinks(1_000, 9.0), silent(2_000, "n1"), shrinks(3_000, 1.0)]
                .into_iter(),
        );
        assert_eq!(metrics.isr_shrinks, [Some(0), Some(2), None, Some(1)]);
    }

    #[test]
    fn a_controller_change_does_not_count_as_two_controllers() {
        let active = |at_ms, node, count| scrape(at_ms, node, &[(name::ACTIVE_CONTROLLERS, count)]);
        let metrics = from_scrapes(
            [
                active(0, "n1", 1.0),
                active(10, "n2", 0.0),
                active(500, "n1", 0.0),
                active(510, "n2", 1.0),
            ]
            .into_iter(),
        );
        assert_eq!(metrics.active_controllers, [Some(1)]);
    }

    #[test]
    fn a_long_run_has_longer_buckets() {
        let lag = |second: u64| scrape(second * 1_000, "n1", &[(name::LAG_MAX, second as f64)]);
        let metrics = from_scrapes((0..1_500).map(lag));
        assert_eq!((metrics.bucket_ms, metrics.lag_max.len()), (3_000, 500));
        assert_eq!(metrics.lag_max[..2], [Some(2), Some(5)]);
        let far = scrape(u64::MAX, "n1", &[]);
        assert!(from_scrapes([far].into_iter()).lag_max.is_empty());
    }
}
