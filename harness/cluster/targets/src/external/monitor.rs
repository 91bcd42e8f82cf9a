//! Confirms faults and recoveries through the Kafka protocol, whatever mechanism injects them
//! (docs/decisions/0035-the-cluster-confirms-a-fault.md).
//!
//! A thread for each broker and one for the quorum take samples (`polling`), which make up the
//! state of the cluster (`state`). The rules (`effects`, `recovery`) do no IO. All times are
//! milliseconds of running time since the monitor started.

mod effects;
mod events;
mod lag;
mod peers;
mod pods;
mod polling;
mod recovery;
mod state;
#[cfg(test)]
mod tests;

pub use effects::{Tracker, is_ever_visible};
pub use state::{Link, Reach, Sample, Span};

use admin::{Admin, Bootstrap, BrokerSampler, NewTopic};
use inject::HookTarget;
use inject::nodes::cluster_probe::{ClusterProbe, Effect, FaultOnNode, Recovery};
use model::fault::FaultRecord;
use plan::{Fault, Peer, Topology};
use running_time::background::Background;
use running_time::{Clock, Instant};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

/// The pause between two lists of the pods. Each list starts kubectl.
const PODS_INTERVAL: Duration = Duration::from_secs(1);

/// What the rules need to know of the cluster.
#[derive(Clone, Debug)]
pub struct Setup {
    pub topology: Topology,
    /// The cluster's owner allows harm to all brokers at once.
    pub may_harm_all: bool,
    /// The high watermark waits for every replica that the metadata lists as in sync.
    pub has_isr: bool,
    /// A broker that has crashed stays in its ISRs for at least this time. `None`: not known.
    pub in_isr_after_crash_ms: Option<u64>,
}

/// The threads that sample the cluster. They end soon after this is dropped.
pub struct Monitor {
    shared: Shared,
    /// One thread for each broker, and one for the quorum.
    pollers: Vec<Background>,
    /// Tests whether peers reach a broker. It returns its temporary topics that may still exist.
    prober: Background<Vec<String>>,
    pods: Option<Background>,
}

/// Receives the samples of all threads.
#[derive(Clone)]
pub struct Shared {
    tracker: Arc<Mutex<Tracker>>,
    began: Instant,
}

impl Shared {
    fn lock(&self) -> MutexGuard<'_, Tracker> {
        self.tracker.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn now_ms(&self) -> u64 {
        self.began.elapsed().as_millis() as u64
    }

    /// Passes a sample to the tracker. `sent`: when the request for it was sent.
    fn record(&self, sent: Instant, sample: Sample) {
        let span = Span { from_ms: (sent - self.began).as_millis() as u64, to_ms: self.now_ms() };
        self.lock().observe(span, sample);
    }

    /// Records the metadata of all topics.
    pub fn record_topics(&self, sent: Instant, topics: &[admin::Topic]) {
        let partitions = topics.iter().flat_map(|topic| &topic.partitions);
        self.record(sent, Sample::OutOfSync(partitions.flat_map(state::out_of_sync).collect()));
    }
}

impl Monitor {
    /// Starts the threads. `topic`: the run's own, whose replication shows the cuts.
    pub fn start(bootstrap: &Bootstrap, topic: &NewTopic, setup: Setup) -> Monitor {
        let brokers: Vec<i32> = setup.topology.brokers.iter().map(|broker| broker.id).collect();
        let has_quorum = !setup.topology.controllers.is_empty();
        let tracker = Arc::new(Mutex::new(Tracker::new(setup)));
        let shared = Shared { tracker, began: Instant::now() };
        let timeout = polling::REQUEST_TIMEOUT;

        let mut pollers = Vec::new();
        for &broker in &brokers {
            let sampler = BrokerSampler::new(bootstrap, timeout, broker, &topic.name);
            let poller = polling::BrokerPoller { broker, sampler, shared: shared.clone() };
            pollers.push(Background::spawn("monitor", |stop| poller.run(stop)));
        }
        if has_quorum {
            let (admin, shared) = (Admin::new(bootstrap, timeout), shared.clone());
            pollers.push(Background::spawn("monitor", move |stop| {
                polling::poll_quorum(admin, &shared, stop);
            }));
        }
        let admin = Admin::new(bootstrap, timeout);
        let prober =
            peers::Prober { admin, planned: topic.clone(), brokers, shared: shared.clone() };
        let prober = Background::spawn("peers", |stop| prober.run(stop));
        Monitor { shared, pollers, prober, pods: None }
    }

    /// Makes every disturbance an event, because highwater injects no fault.
    pub fn only_observe(&self) {
        self.shared.lock().events.is_watch = true;
    }

    /// Lists the pods of these nodes from now on. It waits for the first list, because a pod that
    /// is replaced before it would never count as new.
    pub fn watch_pods(&mut self, targets: Vec<(String, HookTarget)>) {
        self.poll_pods(move || pods::list(&targets));
    }

    fn poll_pods(&mut self, list: impl Fn() -> pods::Listed + Send + 'static) {
        self.shared.lock().state.pods = pods::Pods::unlisted();
        let shared = self.shared();
        let sample = move || shared.record(Instant::now(), Sample::Pods(list()));
        sample();
        self.pods = Some(Background::spawn("pods", move |stop| {
            while stop.sleep(PODS_INTERVAL) {
                sample();
            }
        }));
    }

    /// [`crate::Cluster::take_events`]
    pub fn take_events(&self, clock: Clock) -> Vec<FaultRecord> {
        let changes = std::mem::take(&mut self.shared.lock().events.changes);
        let offset_ms = clock.ms().saturating_sub(self.shared.now_ms());
        changes.iter().map(|event| event.record(offset_ms)).collect()
    }

    /// Why the run must end, if an event has begun during a fault.
    pub fn collision(&self) -> Option<String> {
        self.shared.lock().collision.clone()
    }

    /// Stops the threads. Returns the temporary topics that may still exist.
    pub fn stop(self) -> Vec<String> {
        drop(self.pollers);
        self.prober.stop();
        let _ = self.pods.map(Background::join);
        self.prober.join().unwrap_or_default()
    }

    pub(crate) fn shared(&self) -> Shared {
        self.shared.clone()
    }

    /// A [`plan::Event::Refuted`] for each fault that has had an unexpected effect since the last
    /// call.
    pub fn take_refuted(&self) -> Vec<plan::Event> {
        std::mem::take(&mut self.shared.lock().refuted)
    }

    /// The brokers that have stopped responding between faults since the last call.
    pub fn take_failed(&self) -> Vec<String> {
        std::mem::take(&mut self.shared.lock().failed)
    }

    /// Why the next fault or recipe waits for a Kubernetes operator. A recipe in progress does not
    /// wait, because it would be abandoned.
    pub fn why_wait_for_operator(&self) -> Option<String> {
        let is_its_turn = self.shared.lock().state.pods.is_operators_turn();
        is_its_turn.then(|| "an update may have waited for the restarted pod".into())
    }

    /// [`crate::Cluster::missing_voter`]
    pub fn missing_voter(&self) -> Option<String> {
        self.shared.lock().missing_voter(self.shared.now_ms())
    }

    /// Why no fault may begin: a broker or voter without a fault does not respond or replicate.
    pub fn why_no_fault_may_begin(&self) -> Option<String> {
        self.shared.lock().missing_node(self.shared.now_ms())
    }
}

impl ClusterProbe for Monitor {
    fn injecting(&mut self, on: FaultOnNode, fault: Fault, peers: &[Peer]) {
        self.shared.lock().injecting(self.shared.now_ms(), on, fault, peers);
        self.pollers.iter().chain(&self.pods).for_each(Background::wake);
    }

    fn effect(&mut self, on: FaultOnNode) -> Effect {
        self.shared.lock().effect(self.shared.now_ms(), on)
    }

    fn refute(&mut self, on: FaultOnNode, reason: String) {
        self.shared.lock().refute(on, reason);
    }

    fn healing(&mut self, on: FaultOnNode) {
        self.shared.lock().healing(self.shared.now_ms(), on);
    }

    fn recovery(&mut self, on: FaultOnNode) -> Recovery {
        self.shared.lock().recovery(self.shared.now_ms(), on)
    }

    fn cleared(&mut self, on: FaultOnNode) {
        self.shared.lock().cleared(on);
    }
}
