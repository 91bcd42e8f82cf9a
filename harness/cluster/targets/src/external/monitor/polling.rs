//! Takes the samples of one broker, or of the quorum.

use super::Shared;
use super::effects::Attention;
use super::state::{Offsets, Sample};
use admin::{Admin, AdminError, Bootstrap, OffsetSpec, Partition};
use running_time::Instant;
use std::sync::mpsc::{Receiver, RecvTimeoutError};
use std::time::Duration;

pub const REQUEST_TIMEOUT: Duration = Duration::from_secs(2);
const IDLE_INTERVAL: Duration = Duration::from_millis(200);
const FAULT_INTERVAL: Duration = Duration::from_millis(80);
/// In a controlled shutdown, a broker may respond for only a few milliseconds after it has left the
/// ISRs.
const EXIT_INTERVAL: Duration = Duration::from_millis(1);

pub struct Poller {
    admin: Admin,
    topic: String,
    shared: Shared,
    wakes: Receiver<()>,
}

impl Poller {
    pub fn new(bootstrap: &Bootstrap, topic: &str, shared: Shared, wakes: Receiver<()>) -> Poller {
        let admin = Admin::new(bootstrap, REQUEST_TIMEOUT);
        Poller { admin, topic: topic.to_string(), shared, wakes }
    }

    /// `false`: the monitor was dropped.
    fn pause(&self, interval: Duration) -> bool {
        self.wakes.recv_timeout(interval) != Err(RecvTimeoutError::Disconnected)
    }

    pub fn poll_quorum(mut self) {
        while self.pause(IDLE_INTERVAL) {
            let sent = Instant::now();
            if let Ok(quorum) = self.admin.quorum() {
                self.shared.record(sent, Sample::Quorum(quorum));
            }
        }
    }

    pub fn poll_broker(mut self, broker: i32) {
        let mut has_closed = false;
        loop {
            let sent = Instant::now();
            let partitions = match self.admin.topic_known_to(broker, &self.topic) {
                Ok(topic) => Some(topic.map(|topic| topic.partitions).unwrap_or_default()),
                Err(AdminError::Broker { .. }) => Some(Vec::new()),
                // The broker runs, so this must not confirm a fault.
                Err(AdminError::Login { .. }) if self.pause(IDLE_INTERVAL) => Some(Vec::new()),
                Err(_) => None,
            };
            let interval = match partitions {
                Some(partitions) => {
                    has_closed = false;
                    self.responded(sent, broker, partitions)
                }
                None => {
                    if sent.elapsed() < REQUEST_TIMEOUT.mul_f32(0.95) {
                        self.shared.record(sent, Sample::Closed { broker });
                        // Only a second failure shows an exit. The request below may wait at a
                        // stalled broker until this one has restarted.
                        if !std::mem::replace(&mut has_closed, true) {
                            continue;
                        }
                    } else {
                        self.shared.record(sent, Sample::TimedOut);
                    }
                    if has_closed {
                        // The new process may advertise another address.
                        let _ = self.admin.cluster(Some(&[]));
                    }
                    IDLE_INTERVAL
                }
            };
            if !self.pause(interval) {
                return;
            }
        }
    }

    /// Records a response, and returns the time until the next request.
    fn responded(&mut self, sent: Instant, broker: i32, partitions: Vec<Partition>) -> Duration {
        let numbers = |is_such: &dyn Fn(&&Partition) -> bool| -> Vec<u32> {
            partitions.iter().filter(is_such).map(|partition| partition.partition).collect()
        };
        let replicated = numbers(&|partition| partition.replicas.contains(&broker));
        let led = numbers(&|partition| partition.leader == broker);
        self.shared.record(sent, Sample::Metadata { broker, partitions });
        let interval = match self.shared.lock().attention(broker) {
            Attention::Exit => return EXIT_INTERVAL,
            Attention::Fault => FAULT_INTERVAL,
            Attention::None => IDLE_INTERVAL,
        };
        let sent = Instant::now();
        if let Some(log_ends) = self.offsets(broker, &replicated, OffsetSpec::LogEnd)
            && let Some(watermarks) = self.offsets(broker, &led, OffsetSpec::Latest)
        {
            self.shared.record(sent, Sample::Offsets { broker, log_ends, watermarks });
        }
        interval
    }

    /// Without the partitions that have an error: not every implementation reports the offsets of
    /// followers.
    fn offsets(&mut self, broker: i32, partitions: &[u32], spec: OffsetSpec) -> Option<Offsets> {
        if partitions.is_empty() {
            return Some(Offsets::new());
        }
        let offsets = self.admin.offsets(broker, &self.topic, partitions, spec).ok()?.into_iter();
        Some(offsets.filter_map(|(partition, offset)| Some((partition, offset.ok()?.0))).collect())
    }
}
