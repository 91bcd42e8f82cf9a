//! Observes leaders, ISRs, the quorum and coordinators through the cluster's public APIs, and
//! records every change.
//!
//! Each change gives one observation with its time. Periods without a response, and those in which
//! the observer did not run, are recorded too, with the whole state after them. Changes between two
//! requests may be missed. The time is that of the response that showed the change, so it is never
//! before the change's cause.

use super::pollers::Pollers;
use admin::{Admin, Bootstrap, KeyType};
use model::cluster::{Coordinated, Observation, PartitionState};
use running_time::{Clock, Instant};
use std::collections::BTreeMap;
use std::time::Duration;

/// With more partitions, the observer rests for as long as its requests take, to leave the
/// processor to the brokers.
const LARGE_PARTITIONS: usize = 1_000;
/// At the end, requests are repeated for at most this time until all of them have a response.
const LAST_WITHIN: Duration = Duration::from_secs(5);
/// The time for a broker that was stalled or cut off to catch up with the metadata.
const CATCH_UP_MS: u64 = 500;

/// The last observed state.
struct Observer {
    admin: Admin,
    /// The address of the broker that responded last.
    source: String,
    /// Until this time, the metadata of `source` may be older than that of the broker before it.
    source_may_lag_until_ms: u64,
    topics: Vec<String>,
    /// The observed groups and transactional ids with their coordinators; the outer `None`: not
    /// known yet.
    coordinators: BTreeMap<Coordinated, Option<Option<i32>>>,
    clock: Clock,
    /// The ids of each topic, the newest last. The key is the index in `topics`.
    ids: BTreeMap<usize, Vec<[u8; 16]>>,
    /// By topic and partition.
    partitions: BTreeMap<(usize, u32), PartitionState>,
    /// The last reported quorum and brokers, with their times set to 0.
    quorum: Option<Observation>,
    brokers: Option<Observation>,
    /// The last request for the topics has failed.
    blind: bool,
    /// When the harness last continued after a pause.
    resumed: Option<Instant>,
    /// The next observations are passed on even if nothing has changed.
    reports_all: bool,
}

/// Which of the topics that have had a name during the run an id belongs to.
#[derive(Debug, PartialEq)]
enum Incarnation {
    First,
    Recreated,
    /// The broker that responded has old metadata.
    Deleted,
}

/// Sends requests at this interval. When the result is dropped, repeats them until all have a
/// response, for a few seconds at most. Passes changes to `see` from its own thread.
pub fn start(
    bootstrap: &Bootstrap,
    topics: Vec<String>,
    coordinated: Vec<Coordinated>,
    clock: Clock,
    interval: Duration,
    mut see: impl FnMut(Observation) + Send + 'static,
) -> Pollers {
    // Other brokers can respond while one is stalled.
    let admin = Admin::new(bootstrap, Duration::from_millis(400));
    let mut observer = Observer::new(admin, topics, coordinated, clock);
    let mut poller = Pollers::default();
    poller.spawn("observer", move |stop| {
        loop {
            let begun = Instant::now();
            observer.look(&mut see);
            let is_large = observer.partitions.len() > LARGE_PARTITIONS;
            let pause = if is_large { interval.max(begun.elapsed()) } else { interval };
            if !stop.sleep(pause) {
                break;
            }
        }
        // The changes since the last request show how the faults ended.
        poll_until(|| observer.look(&mut see), interval, LAST_WITHIN);
    });
    poller
}

/// Repeats `look` until it returns true or the time is over.
fn poll_until(mut look: impl FnMut() -> bool, interval: Duration, within: Duration) {
    let begun = Instant::now();
    while !look() && begun.elapsed() < within {
        std::thread::park_timeout(interval);
    }
}

impl Observer {
    fn new(admin: Admin, topics: Vec<String>, coordinated: Vec<Coordinated>, clock: Clock) -> Self {
        Observer {
            source: admin.asked_first().to_string(),
            source_may_lag_until_ms: 0,
            admin,
            topics,
            coordinators: coordinated.into_iter().map(|key| (key, None)).collect(),
            clock,
            ids: BTreeMap::new(),
            partitions: BTreeMap::new(),
            quorum: None,
            brokers: None,
            blind: false,
            resumed: running_time::resumed(),
            reports_all: false,
        }
    }

    /// Requests the state once, and passes its changes to `see`. Returns whether all requests got a
    /// response, and no partition was left out as possibly outdated.
    fn look(&mut self, see: &mut dyn FnMut(Observation)) -> bool {
        if running_time::resumed() != self.resumed {
            self.resumed = running_time::resumed();
            let error = "highwater itself did not run".to_string();
            see(Observation::Blind { at_ms: self.clock.ms(), error });
            self.reports_all = true;
            self.quorum = None;
            self.brokers = None;
        }
        let names: Vec<&str> = self.topics.iter().map(String::as_str).collect();
        let topics = match self.admin.topics(&names) {
            Ok(topics) => topics,
            Err(error) => {
                if !self.blind {
                    see(Observation::Blind { at_ms: self.clock.ms(), error: error.to_string() });
                }
                self.blind = true;
                return false;
            }
        };
        self.blind = false;
        let at_ms = self.clock.ms();
        self.note_source(self.admin.asked_first().to_string(), at_ms);
        let mut sees_all = true;
        for topic in topics {
            let Some(index) = self.topics.iter().position(|name| *name == topic.name) else {
                continue;
            };
            let id = *topic.id.as_bytes();
            let recreated_id = match self.register_id(index, id) {
                Incarnation::First => None,
                Incarnation::Recreated => Some(id),
                Incarnation::Deleted => continue,
            };
            for partition in topic.partitions {
                let state = PartitionState {
                    at_ms,
                    topic: topic.name.clone(),
                    partition: partition.partition,
                    leader: partition.leader,
                    leader_epoch: partition.leader_epoch,
                    replicas: partition.replicas,
                    isr: partition.isr,
                    elr: partition.elr,
                    offline: partition.offline,
                    recreated_id,
                };
                if self.may_be_outdated(index, &state) {
                    sees_all = false;
                    continue;
                }
                self.report_partition(index, state, see);
            }
        }
        if sees_all {
            self.reports_all = false;
        }
        self.report_coordinators(see);
        sees_all &= self.report_quorum(see);
        sees_all &= self.report_brokers(see);
        sees_all
    }

    /// Returns whether the request succeeded.
    fn report_quorum(&mut self, see: &mut dyn FnMut(Observation)) -> bool {
        let Ok(quorum) = self.admin.quorum() else { return false };
        let leader = Some(quorum.leader).filter(|&id| id >= 0);
        let seen = |at_ms| Observation::Quorum {
            at_ms,
            leader,
            epoch: quorum.epoch,
            voters: quorum.voters.clone(),
            observers: quorum.observers.clone(),
        };
        report_change(&mut self.quorum, seen, self.clock.ms(), see);
        true
    }

    /// Returns whether the request succeeded.
    fn report_brokers(&mut self, see: &mut dyn FnMut(Observation)) -> bool {
        let Ok(brokers) = self.admin.registered_brokers() else { return false };
        let ids = |fenced: bool| {
            let matching = brokers.iter().filter(|broker| broker.fenced == fenced);
            Vec::from_iter(matching.map(|broker| broker.id))
        };
        let seen = |at_ms| Observation::Brokers { at_ms, alive: ids(false), fenced: ids(true) };
        report_change(&mut self.brokers, seen, self.clock.ms(), see);
        true
    }

    fn report_coordinators(&mut self, see: &mut dyn FnMut(Observation)) {
        for key_type in [KeyType::Group, KeyType::Transaction, KeyType::Share] {
            let key = |subject: &Coordinated| match (key_type, subject) {
                (KeyType::Group, Coordinated::Group(id))
                | (KeyType::Transaction, Coordinated::TransactionalId(id))
                | (KeyType::Share, Coordinated::SharePartition(id)) => Some(id.clone()),
                _ => None,
            };
            let keys: Vec<String> = self.coordinators.keys().filter_map(key).collect();
            if keys.is_empty() {
                continue;
            }
            let Ok(found) = self.admin.coordinators(key_type, &keys) else { continue };
            let at_ms = self.clock.ms();
            for (subject, before) in &mut self.coordinators {
                let Some(broker) = key(subject).and_then(|key| found.get(&key).copied()) else {
                    continue;
                };
                // An account without ClusterAction never learns of share coordinators. Faults must
                // not aim at them.
                let is_hidden = key_type == KeyType::Share && before.is_none() && broker.is_none();
                if *before != Some(broker) && !is_hidden {
                    *before = Some(broker);
                    see(Observation::Coordinator { at_ms, of: subject.clone(), broker });
                }
            }
        }
    }

    /// A new id replaces the topic's former one, and the states of its partitions are forgotten.
    fn register_id(&mut self, index: usize, id: [u8; 16]) -> Incarnation {
        let ids = self.ids.entry(index).or_default();
        if !ids.contains(&id) {
            ids.push(id);
            self.partitions.retain(|(topic_index, _), _| *topic_index != index);
        }
        if ids.last() != Some(&id) {
            return Incarnation::Deleted;
        }
        if ids.len() > 1 { Incarnation::Recreated } else { Incarnation::First }
    }

    fn note_source(&mut self, address: String, at_ms: u64) {
        if address != self.source {
            self.source = address;
            self.source_may_lag_until_ms = at_ms + CATCH_UP_MS;
        }
    }

    /// Whether the ISR seems to have grown just after the observer changed to another broker.
    /// Responses have no partition epoch, so an ISR from before a replica left looks as if that
    /// replica had joined again. Its unclean election would then count as a clean one.
    fn may_be_outdated(&self, index: usize, state: &PartitionState) -> bool {
        let Some(before) = self.partitions.get(&(index, state.partition)) else { return false };
        state.at_ms < self.source_may_lag_until_ms
            && state.leader_epoch == before.leader_epoch
            && state.isr.iter().any(|replica| !before.isr.contains(replica))
    }

    /// Passes on the state if it has changed. A lower leader epoch is old metadata, and is ignored:
    /// brokers learn of changes at different times.
    fn report_partition(
        &mut self,
        index: usize,
        state: PartitionState,
        see: &mut dyn FnMut(Observation),
    ) {
        if let Some(before) = self.partitions.get(&(index, state.partition)) {
            if state.leader_epoch < before.leader_epoch {
                return;
            }
            let same = PartitionState { at_ms: before.at_ms, ..state.clone() };
            if same == *before && !self.reports_all {
                return;
            }
        }
        self.partitions.insert((index, state.partition), state.clone());
        see(Observation::Partition(state));
    }
}

/// Passes on an observation if anything but its time has changed. `seen` builds it for a time.
fn report_change(
    before: &mut Option<Observation>,
    seen: impl Fn(u64) -> Observation,
    at_ms: u64,
    see: &mut dyn FnMut(Observation),
) {
    let content = seen(0);
    if before.as_ref() != Some(&content) {
        *before = Some(content);
        see(seen(at_ms));
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::io::{Read, Write};
    use std::net::TcpListener;
    use std::sync::mpsc::{Sender, channel};
    use wire::frame::{encode_response, read_request_head};
    use wire::messages::api_versions_response::ApiVersion;
    use wire::messages::{ApiVersionsResponse, FindCoordinatorResponse, MetadataResponse};

    /// Serves one connection, and sends the time of each response to `times`. No two are equal.
    fn serve_slowly(listener: TcpListener, clock: Clock, times: Sender<u64>) {
        const METADATA: i16 = 3;
        const FIND_COORDINATOR: i16 = 10;
        let apis = [METADATA, FIND_COORDINATOR]
            .map(|key| ApiVersion::default().with_api_key(key).with_max_version(3));
        let versions = ApiVersionsResponse::default().with_api_keys(apis.into());
        let (mut stream, mut length) = (listener.accept().unwrap().0, [0; 4]);
        while stream.read_exact(&mut length).is_ok() {
            let mut frame = vec![0; u32::from_be_bytes(length) as usize];
            stream.read_exact(&mut frame).unwrap();
            let head = read_request_head(&mut frame.into()).unwrap();
            let response = match head.api_key {
                METADATA => encode_response(&head, &MetadataResponse::default()),
                FIND_COORDINATOR => encode_response(&head, &FindCoordinatorResponse::default()),
                _ => encode_response(&head, &versions),
            };
            let (response, received_ms) = (response.unwrap(), clock.ms());
            poll_until(|| clock.ms() > received_ms, Duration::ZERO, Duration::MAX);
            times.send(clock.ms()).unwrap();
            stream.write_all(&(response.len() as u32).to_be_bytes()).unwrap();
            stream.write_all(&response).unwrap();
        }
    }

    /// A request for the quorum that is sent before a fault may return the result of its election.
    #[test]
    fn no_observation_is_dated_before_its_response() {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let address = listener.local_addr().unwrap().to_string();
        let (clock, (sender, times)) = (Clock::start(), channel());
        std::thread::spawn(move || serve_slowly(listener, clock, sender));
        let mut admin = Admin::plaintext(&address, Duration::from_secs(60));
        admin.cluster(None).expect("it opens the only connection");
        let groups = vec![Coordinated::Group("readers".into())];
        let mut count = 0;
        Observer::new(admin, vec!["queue".into()], groups, clock).look(&mut |seen| {
            let responded_ms = times.try_iter().last().expect("each has a request of its own");
            assert!(serde_json::json!(seen)["at_ms"].as_u64() >= Some(responded_ms), "{seen:?}");
            count += 1;
        });
        assert_eq!(count, 3, "the coordinator, the quorum and the brokers");
    }

    #[test]
    fn final_requests_are_repeated_until_all_are_answered_or_the_time_is_over() {
        let mut looks = 0;
        let mut answered_at = |which| {
            looks += 1;
            looks == which
        };
        poll_until(|| answered_at(3), Duration::ZERO, Duration::from_secs(60));
        poll_until(|| answered_at(0), Duration::ZERO, Duration::ZERO);
        assert_eq!(looks, 4);
    }

    fn observer() -> Observer {
        let admin = Admin::plaintext("n1:9092", Duration::ZERO);
        Observer::new(admin, vec!["queue".to_string()], Vec::new(), Clock::start())
    }

    fn state(leader_epoch: i32) -> PartitionState {
        PartitionState {
            at_ms: 0,
            topic: "queue".to_string(),
            partition: 0,
            leader: 1,
            leader_epoch,
            replicas: vec![1, 2],
            isr: vec![1],
            elr: Vec::new(),
            offline: Vec::new(),
            recreated_id: None,
        }
    }

    #[test]
    fn a_larger_isr_from_another_broker_counts_once_that_broker_could_catch_up() {
        let mut observer = observer();
        observer.report_partition(0, state(0), &mut drop);
        let full = |epoch, at_ms| PartitionState { at_ms, isr: vec![1, 2], ..state(epoch) };
        observer.note_source("n1:9092".into(), 100);
        assert!(!observer.may_be_outdated(0, &full(0, 100)));
        observer.note_source("n2:9092".into(), 200);
        assert!(observer.may_be_outdated(0, &full(0, 200)));
        assert!(!observer.may_be_outdated(0, &full(1, 200)));
        assert!(!observer.may_be_outdated(0, &full(0, 200 + CATCH_UP_MS)));
    }

    #[test]
    fn a_recreated_topic_is_identified_by_its_id_and_replaces_the_deleted_one() {
        let mut observer = observer();
        let mut epochs = Vec::new();
        let mut see = |seen| match seen {
            Observation::Partition(state) => epochs.push(state.leader_epoch),
            other => panic!("{other:?}"),
        };
        assert_eq!(observer.register_id(0, [1; 16]), Incarnation::First);
        observer.report_partition(0, state(4), &mut see);
        assert_eq!(observer.register_id(0, [2; 16]), Incarnation::Recreated);
        // The leader epochs of the new topic start at 0.
        observer.report_partition(0, state(0), &mut see);
        assert_eq!(observer.register_id(0, [1; 16]), Incarnation::Deleted);
        assert_eq!(observer.register_id(0, [2; 16]), Incarnation::Recreated);
        assert_eq!(epochs, [4, 0]);
    }
}
