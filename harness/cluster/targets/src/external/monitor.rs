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

use admin::{Admin, Bootstrap, NewTopic};
use inject::HookTarget;
use inject::nodes::cluster_probe::{ClusterProbe, Effect, FaultOnNode, Recovery};
use model::fault::FaultRecord;
use plan::{Fault, Peer, Topology};
use running_time::{Clock, Instant};
use std::sync::mpsc::{RecvTimeoutError, Sender, channel};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::thread::JoinHandle;
use std::time::Duration;

/// Each list starts kubectl.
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

/// Its threads end soon after it is dropped.
pub struct Monitor {
    shared: Shared,
    /// Make the threads take their next sample at once.
    wakers: Vec<Sender<()>>,
    prober: JoinHandle<Vec<String>>,
    pods: Option<JoinHandle<()>>,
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

    /// `sent`: when the request for the sample was sent.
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
    /// `topic`: the run's own, whose replication shows the cuts.
    pub fn start(bootstrap: &Bootstrap, topic: &NewTopic, setup: Setup) -> Monitor {
        let brokers = setup.topology.brokers.iter().map(|broker| Some(broker.id));
        let quorum = (!setup.topology.controllers.is_empty()).then_some(None);
        let sources: Vec<Option<i32>> = brokers.chain(quorum).collect();
        let tracker = Arc::new(Mutex::new(Tracker::new(setup)));
        let shared = Shared { tracker, began: Instant::now() };
        let start = |broker| {
            let (waker, wakes) = channel();
            let poller = polling::Poller::new(bootstrap, &topic.name, shared.clone(), wakes);
            let poll = move || match broker {
                Some(id) => poller.poll_broker(id),
                None => poller.poll_quorum(),
            };
            let thread = std::thread::Builder::new().name("monitor".into()).spawn(poll);
            thread.expect("the operating system refused a thread");
            waker
        };
        let (waker, wakes) = channel();
        let prober = peers::Prober {
            admin: Admin::new(bootstrap, polling::REQUEST_TIMEOUT),
            planned: topic.clone(),
            brokers: sources.iter().flatten().copied().collect(),
            shared: shared.clone(),
            wakes,
        };
        let prober = std::thread::Builder::new().name("peers".into()).spawn(|| prober.run());
        let prober = prober.expect("the operating system refused a thread");
        Monitor {
            wakers: sources.into_iter().map(start).chain([waker]).collect(),
            prober,
            pods: None,
            shared,
        }
    }

    /// Makes every disturbance an event, because highwater injects no fault.
    pub fn only_observe(&self) {
        self.shared.lock().events.is_watch = true;
    }

    /// Waits for the first list: a pod that is replaced before it would never count as new.
    pub fn watch_pods(&mut self, targets: Vec<(String, HookTarget)>) {
        self.poll_pods(move || pods::list(&targets));
    }

    fn poll_pods(&mut self, list: impl Fn() -> pods::Listed + Send + 'static) {
        self.shared.lock().state.pods = pods::Pods::unlisted();
        let (shared, (waker, wakes)) = (self.shared(), channel());
        let sample = move || shared.record(Instant::now(), Sample::Pods(list()));
        sample();
        let poll = move || {
            while wakes.recv_timeout(PODS_INTERVAL) != Err(RecvTimeoutError::Disconnected) {
                sample();
            }
        };
        let thread = std::thread::Builder::new().name("pods".into()).spawn(poll);
        self.pods = Some(thread.expect("the operating system refused a thread"));
        self.wakers.push(waker);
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

    /// Returns its temporary topics that may still exist.
    pub fn stop(self) -> Vec<String> {
        drop(self.wakers);
        let _ = self.pods.map(JoinHandle::join);
        self.prober.join().unwrap_or_default()
    }

    pub fn shared(&self) -> Shared {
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

    /// Why the next fault or recipe waits. A recipe in progress does not: it would be abandoned.
    pub fn operators_turn(&self) -> Option<String> {
        let is_its_turn = self.shared.lock().state.pods.is_operators_turn();
        is_its_turn.then(|| "an update may have waited for the restarted pod".into())
    }

    /// [`crate::Cluster::missing_voter`]
    pub fn missing_voter(&self) -> Option<String> {
        self.shared.lock().missing_voter(self.shared.now_ms())
    }

    /// Why no fault may begin: a broker or voter without a fault does not respond or replicate.
    pub fn problem(&self) -> Option<String> {
        self.shared.lock().missing_node(self.shared.now_ms())
    }
}

impl ClusterProbe for Monitor {
    fn injecting(&mut self, on: FaultOnNode, fault: Fault, peers: &[Peer]) {
        self.shared.lock().injecting(self.shared.now_ms(), on, fault, peers);
        for waker in &self.wakers {
            let _ = waker.send(());
        }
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
