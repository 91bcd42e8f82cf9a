//! Asks each broker for the offsets of its own replicas, for the states of an exploration.
//!
//! Each broker has a thread, so that one that is stalled does not delay the reports of the others.

use super::pollers::Pollers;
use admin::{Bootstrap, BrokerSampler, OffsetSpec};
use explorer::{LeaderOffsets, OffsetReport};
use running_time::Clock;
use std::sync::mpsc::{Receiver, channel};
use std::time::Duration;

const INTERVAL: Duration = Duration::from_millis(150);
/// The interval for a broker without a replica of the topic.
const IDLE_INTERVAL: Duration = Duration::from_secs(2);
const REQUEST_TIMEOUT: Duration = Duration::from_millis(400);

pub struct OffsetReports {
    received: Receiver<OffsetReport>,
    _pollers: Pollers,
}

impl OffsetReports {
    pub fn start(
        bootstrap: &Bootstrap,
        topic: &str,
        brokers: impl Iterator<Item = i32>,
        clock: Clock,
    ) -> OffsetReports {
        let (sender, received) = channel();
        let mut pollers = Pollers::default();
        for broker in brokers {
            let mut sampler = BrokerSampler::new(bootstrap, REQUEST_TIMEOUT, broker, topic);
            let sender = sender.clone();
            pollers.spawn("offsets", move |stop| {
                let mut pause = Duration::ZERO;
                while stop.sleep(pause) {
                    pause = INTERVAL;
                    match sample(&mut sampler, broker, clock.ms()) {
                        Some(report) if report.log_ends.is_empty() => pause = IDLE_INTERVAL,
                        // The receiver is dropped at the end of the fault phase.
                        Some(report) => drop(sender.send(report)),
                        None => {}
                    }
                }
            });
        }
        OffsetReports { received, _pollers: pollers }
    }

    /// The reports that have arrived.
    pub fn take(&self) -> impl Iterator<Item = OffsetReport> {
        self.received.try_iter()
    }
}

/// `None`: the broker does not respond, or has not loaded its replicas.
fn sample(sampler: &mut BrokerSampler, broker: i32, at_ms: u64) -> Option<OffsetReport> {
    let known = sampler.partitions().ok()?;
    let log_ends = sampler.log_ends(&known)?;
    let has_replicas = known.iter().any(|log| log.replicas.contains(&broker));
    if known.is_empty() || has_replicas && log_ends.is_empty() {
        return None;
    }
    // The last stable offset is requested after the high watermark, so that only an open
    // transaction can make it the lower one.
    let [high_watermarks, stable] = [OffsetSpec::Latest, OffsetSpec::LastStable]
        .map(|spec| sampler.leader_offsets(&known, spec).unwrap_or_default());
    let led = high_watermarks.into_iter().filter_map(|(partition, high_watermark)| {
        Some((partition, LeaderOffsets { high_watermark, last_stable: *stable.get(&partition)? }))
    });
    Some(OffsetReport { broker, at_ms, log_ends, led: led.collect() })
}
