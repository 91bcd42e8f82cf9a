//! Asks each broker for the offsets of its own replicas, for the states of an exploration.
//!
//! Each broker has a thread, so that one that is stalled does not delay the reports of the others.

use super::pollers::Pollers;
use admin::{Admin, Bootstrap, OffsetSpec};
use anyhow::Result;
use explorer::{LeaderOffsets, OffsetReport};
use running_time::Clock;
use std::collections::BTreeMap;
use std::sync::mpsc::{Receiver, RecvTimeoutError, channel};
use std::time::Duration;

const INTERVAL: Duration = Duration::from_millis(150);
/// For a broker without a replica of the topic.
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
    ) -> Result<OffsetReports> {
        let ((sender, received), mut pollers) = (channel(), Pollers::default());
        for broker in brokers {
            let mut admin = Admin::new(bootstrap, REQUEST_TIMEOUT);
            let (sender, topic, mut pause) = (sender.clone(), topic.to_string(), Duration::ZERO);
            pollers.spawn("offsets", move |stops| {
                while stops.recv_timeout(pause) == Err(RecvTimeoutError::Timeout) {
                    pause = INTERVAL;
                    match ask(&mut admin, broker, &topic, clock.ms()) {
                        Some(report) if report.log_ends.is_empty() => pause = IDLE_INTERVAL,
                        // The receiver is dropped at the end of the fault phase.
                        Some(report) => drop(sender.send(report)),
                        None => {}
                    }
                }
            })?;
        }
        Ok(OffsetReports { received, _pollers: pollers })
    }

    /// The reports that have arrived.
    pub fn take(&self) -> impl Iterator<Item = OffsetReport> {
        self.received.try_iter()
    }
}

/// `None`: the broker does not respond, or has not loaded its replicas.
fn ask(admin: &mut Admin, broker: i32, topic: &str, at_ms: u64) -> Option<OffsetReport> {
    let known = admin.topic_known_to(broker, topic).ok()??.partitions;
    let mut offsets = |spec, is_such: &dyn Fn(&admin::Partition) -> bool| {
        let asked =
            Vec::from_iter(known.iter().filter(|log| is_such(log)).map(|log| log.partition));
        if asked.is_empty() {
            return Some(BTreeMap::new());
        }
        let results = admin.offsets(broker, topic, &asked, spec).ok()?.into_iter();
        let found = results.filter_map(|(partition, result)| Some((partition, result.ok()?.0)));
        Some(BTreeMap::from_iter(found)).filter(|found| !found.is_empty())
    };
    let log_ends = offsets(OffsetSpec::LogEnd, &|log| log.replicas.contains(&broker))?;
    // In this order, only an open transaction makes the second offset lower than the first.
    let [high_watermarks, stable] = [OffsetSpec::Latest, OffsetSpec::LastStable]
        .map(|spec| offsets(spec, &|log| log.leader == broker).unwrap_or_default());
    let led = high_watermarks.into_iter().filter_map(|(partition, high_watermark)| {
        Some((partition, LeaderOffsets { high_watermark, last_stable: *stable.get(&partition)? }))
    });
    Some(OffsetReport { broker, at_ms, log_ends, led: led.collect() })
}
