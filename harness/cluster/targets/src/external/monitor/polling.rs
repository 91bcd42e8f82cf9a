//! Takes the samples of one broker, or of the quorum.

use super::Shared;
use super::effects::Attention;
use super::state::Sample;
use admin::{Admin, AdminError, BrokerSampler, OffsetSpec, Partition};
use running_time::Instant;
use running_time::background::Stop;
use std::time::Duration;

pub const REQUEST_TIMEOUT: Duration = Duration::from_secs(2);
const IDLE_INTERVAL: Duration = Duration::from_millis(200);
const FAULT_INTERVAL: Duration = Duration::from_millis(80);
/// The pause for a broker that is about to exit. In a controlled shutdown, it may respond for only
/// a few milliseconds after it has left the ISRs.
const EXIT_INTERVAL: Duration = Duration::from_millis(1);

pub fn poll_quorum(mut admin: Admin, shared: &Shared, stop: &Stop) {
    while stop.sleep(IDLE_INTERVAL) {
        let sent = Instant::now();
        if let Ok(quorum) = admin.quorum() {
            shared.record(sent, Sample::Quorum(quorum));
        }
    }
}

pub struct BrokerPoller {
    pub broker: i32,
    pub sampler: BrokerSampler,
    pub shared: Shared,
}

impl BrokerPoller {
    pub fn run(mut self, stop: &Stop) {
        let mut has_closed = false;
        loop {
            let sent = Instant::now();
            let partitions = match self.sampler.partitions() {
                Ok(partitions) => Some(partitions),
                Err(AdminError::Broker { .. }) => Some(Vec::new()),
                // A broker that refuses the login is running, so this must not confirm a fault.
                Err(AdminError::Login { .. }) if stop.sleep(IDLE_INTERVAL) => Some(Vec::new()),
                Err(_) => None,
            };
            let interval = match partitions {
                Some(partitions) => {
                    has_closed = false;
                    self.record_response(sent, &partitions)
                }
                None => {
                    let failed_before_timeout = sent.elapsed() < REQUEST_TIMEOUT.mul_f32(0.95);
                    if failed_before_timeout {
                        self.shared.record(sent, Sample::Closed { broker: self.broker });
                        // Only a second failure shows an exit, so the request is repeated at once.
                        // `refresh_address` may wait at a stalled broker until this one is back.
                        if !has_closed {
                            has_closed = true;
                            continue;
                        }
                    } else {
                        self.shared.record(sent, Sample::TimedOut);
                    }
                    if has_closed {
                        self.sampler.refresh_address();
                    }
                    IDLE_INTERVAL
                }
            };
            if !stop.sleep(interval) {
                return;
            }
        }
    }

    /// Records a response and, unless the broker is about to exit, its offsets. Returns the time
    /// until the next request.
    fn record_response(&mut self, sent: Instant, partitions: &[Partition]) -> Duration {
        let broker = self.broker;
        self.shared.record(sent, Sample::Metadata { broker, partitions: partitions.to_vec() });
        let interval = match self.shared.lock().attention(broker) {
            Attention::Exit => return EXIT_INTERVAL,
            Attention::Fault => FAULT_INTERVAL,
            Attention::None => IDLE_INTERVAL,
        };
        let sent = Instant::now();
        if let Some(log_ends) = self.sampler.log_ends(partitions)
            && let Some(watermarks) = self.sampler.leader_offsets(partitions, OffsetSpec::Latest)
        {
            self.shared.record(sent, Sample::Offsets { broker, log_ends, watermarks });
        }
        interval
    }
}
