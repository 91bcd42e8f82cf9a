use super::*;
use crate::injector::Injector;
use crate::injector::tests::SleepingNodes;
use crate::nodes::cluster_admin::RegisteredBroker;
use crate::probe::testing::{field, kinds};
use model::evidence::Value;
use plan::Fault;
use plan::target::{Action, Event, Expect};

const FAULT: u32 = 1;

/// A fake cluster of three brokers and a spare. Reassignments are in progress until the test
/// completes them.
struct Cluster {
    nodes: SleepingNodes,
    registered: Vec<RegisteredBroker>,
    /// By topic and partition.
    placements: BTreeMap<(String, u32), Vec<i32>>,
    moving: BTreeMap<(String, u32), Vec<i32>>,
    /// Brokers that do not respond, and the outdated assignments that others still report.
    silent: Vec<i32>,
    behind: Option<BTreeMap<(String, u32), Vec<i32>>>,
    requested: usize,
    refuses: bool,
    retired: Vec<String>,
    replaced: Vec<String>,
    unregistered: Vec<i32>,
}

fn log(topic: &str, partition: u32) -> (String, u32) {
    (topic.to_string(), partition)
}

fn cluster() -> Cluster {
    let registered = [3, 1, 2].map(|id| RegisteredBroker { id, fenced: false }).into();
    let placements = [
        (log("queue", 0), vec![1, 2, 3]),
        (log("queue", 1), vec![2, 3]),
        (log("queue", 2), vec![3, 1]),
        (log("__consumer_offsets", 7), vec![3, 1, 2]),
    ];
    Cluster {
        nodes: SleepingNodes::new(&["n1", "n2", "n3"]),
        registered,
        placements: placements.into(),
        moving: BTreeMap::new(),
        silent: Vec::new(),
        behind: None,
        requested: 0,
        refuses: false,
        retired: Vec::new(),
        replaced: Vec::new(),
        unregistered: Vec::new(),
    }
}

impl Cluster {
    fn joins(&mut self, id: i32) {
        self.registered.push(RegisteredBroker { id, fenced: false });
    }

    fn fences(&mut self, id: i32) {
        self.registered
            .iter_mut()
            .filter(|broker| broker.id == id)
            .for_each(|broker| broker.fenced = true);
    }

    fn finishes(&mut self, count: usize) {
        for log in self.moving.keys().take(count).cloned().collect::<Vec<_>>() {
            let replicas = self.moving.remove(&log).expect("it moves");
            self.placements.insert(log, replicas);
        }
    }
}

impl ClusterAdmin for Cluster {
    fn node_id(&self, node: &str) -> Option<i32> {
        [("n1", 1), ("n2", 2), ("n3", 3), ("s1", 5)]
            .into_iter()
            .find(|process| process.0 == node)
            .map(|process| process.1)
    }

    fn registered_brokers(&mut self) -> io::Result<Vec<RegisteredBroker>> {
        Ok(self.registered.clone())
    }

    fn assignments(&mut self, broker: i32) -> io::Result<Vec<ReplicaAssignment>> {
        if self.silent.contains(&broker) {
            return Err(io::Error::other("no answer in time"));
        }
        let known = match &self.behind {
            Some(former) if broker == 3 => former,
            _ => &self.placements,
        };
        let placement = |(log, replicas): (&(String, u32), &Vec<i32>)| {
            // During a reassignment a partition has its former and its new replicas.
            let mut replicas = replicas.clone();
            for id in self.moving.get(log).into_iter().flatten() {
                if !replicas.contains(id) {
                    replicas.push(*id);
                }
            }
            ReplicaAssignment { topic: log.0.clone(), partition: log.1, replicas }
        };
        Ok(known.iter().map(placement).collect())
    }

    fn reassignments(&mut self) -> io::Result<Vec<(String, u32)>> {
        Ok(self.moving.keys().cloned().collect())
    }

    fn reassign_replicas(&mut self, placements: &[ReplicaAssignment]) -> io::Result<()> {
        if self.refuses {
            return Err(io::Error::other("NOT_CONTROLLER"));
        }
        self.requested += placements.len();
        for placement in placements {
            let log = (placement.topic.clone(), placement.partition);
            if self.placements.get(&log) != Some(&placement.replicas) {
                self.moving.insert(log, placement.replicas.clone());
            }
        }
        Ok(())
    }

    fn unregister(&mut self, broker: i32) -> io::Result<()> {
        self.unregistered.push(broker);
        self.registered.retain(|registered| registered.id != broker);
        Ok(())
    }
}

impl Nodes for Cluster {
    fn pid(&self, node: &str) -> Option<u32> {
        self.nodes.pid(node)
    }

    fn start(&mut self, node: &str) -> io::Result<u32> {
        assert!(!self.retired.iter().any(|lost| lost == node), "{node} is gone for good");
        self.nodes.start(node)
    }

    fn data_dir(&self, node: &str) -> std::path::PathBuf {
        self.nodes.data_dir(node)
    }

    fn format(&mut self, node: &str) -> io::Result<()> {
        self.nodes.format(node)
    }

    fn cluster(&mut self) -> Option<&mut dyn ClusterAdmin> {
        Some(self)
    }

    fn retire(&mut self, lost: &str, _spare: &str) -> io::Result<()> {
        self.retired.push(lost.to_string());
        Ok(())
    }

    fn replaced(&mut self, _lost: &str, spare: &str) {
        self.replaced.push(spare.to_string());
    }
}

fn inject() -> Action {
    let peers = vec![Peer::Node("s1".to_string())];
    Action::Inject { fault_id: FAULT, node: "n2".to_string(), fault: Fault::ReplaceBroker, peers }
}

fn look(injector: &mut Injector, cluster: &mut Cluster, expect: Expect) -> ProbeResult {
    let probe = Action::Probe { fault_id: FAULT, node: "n2".to_string(), expect };
    match injector.act(&probe, cluster) {
        Event::Confirmed { evidence, .. } | Event::Cleared { evidence, .. } => Ok(evidence),
        Event::NotConfirmed { reason, .. } | Event::NotCleared { reason, .. } => Err(reason),
        other => panic!("{other:?}"),
    }
}

/// Probes until the killed process has exited.
fn probe_until_exited(injector: &mut Injector, cluster: &mut Cluster) -> ProbeResult {
    let deadline = Instant::now() + Duration::from_secs(20);
    loop {
        match look(injector, cluster, Expect::InEffect) {
            Err(reason) if reason.contains("still runs") && Instant::now() < deadline => {}
            result => return result,
        }
    }
}

fn begun() -> (Injector, Cluster) {
    let mut cluster = cluster();
    let mut injector = Injector::new(cluster.nodes.undo(), 1);
    let answer = injector.act(&inject(), &mut cluster);
    assert!(matches!(answer, Event::Done { .. }), "{answer:?}");
    assert_eq!(cluster.retired, ["n2"]);
    (injector, cluster)
}

#[test]
fn each_probe_does_the_next_step_and_reports_the_progress() {
    let (mut injector, mut cluster) = begun();
    let (injector, cluster) = (&mut injector, &mut cluster);
    let reason = probe_until_exited(injector, cluster).unwrap_err();
    assert!(reason.starts_with("s1 was started with pid "), "{reason}");
    let reason = look(injector, cluster, Expect::InEffect).unwrap_err();
    assert!(reason.contains("does not list broker 5 as alive yet"), "{reason}");
    assert_eq!(cluster.requested, 0, "no broker can have a replica yet");
    cluster.fences(2);
    cluster.joins(5);
    let reason = look(injector, cluster, Expect::InEffect).unwrap_err();
    assert!(reason.contains("3 of 3 replicas still move from broker 2 to 5"), "{reason}");
    assert_eq!(cluster.moving[&log("queue", 0)], [1, 5, 3], "at the same place in the order");
    assert_eq!(cluster.moving[&log("queue", 1)], [5, 3]);
    assert_eq!(cluster.moving[&log("__consumer_offsets", 7)], [3, 1, 5]);
    cluster.finishes(2);
    let reason = look(injector, cluster, Expect::InEffect).unwrap_err();
    assert!(
        reason.contains("1 of 3 replicas still move") && reason.contains("queue-1 among"),
        "{reason}"
    );
    assert_eq!((cluster.requested, cluster.unregistered.len()), (3, 0), "requested once");
    cluster.finishes(1);
    let reason = look(injector, cluster, Expect::InEffect);
    assert_eq!(
        reason,
        Err("the cluster still lists broker 2".to_string()),
        "until the broker is unregistered"
    );
    let evidence = look(injector, cluster, Expect::InEffect).unwrap();
    let expected = ["process_dead", "broker_replaced", "replicas_moved", "brokers_registered"];
    assert_eq!(kinds(&evidence), expected);
    assert_eq!(*field(&evidence, "broker_replaced", "broker"), 5);
    assert_eq!(*field(&evidence, "broker_replaced", "former"), 2);
    assert_eq!(*field(&evidence, "replicas_moved", "replicas"), 3);
    assert_eq!(*field(&evidence, "brokers_registered", "brokers"), Value::from(vec![1, 3, 5]));
    assert_eq!(
        (&cluster.unregistered[..], &cluster.replaced[..]),
        (&[2][..], &["s1".to_string()][..])
    );
    // The effect is also the end of the fault, even if the spare exits later.
    let heal = Action::Heal { fault_id: FAULT, node: "n2".to_string() };
    assert!(matches!(injector.act(&heal, cluster), Event::Done { .. }));
    cluster.nodes.ends("s1");
    cluster.fences(5);
    assert!(look(injector, cluster, Expect::Over).is_ok());
    assert_eq!(cluster.replaced.len(), 1);
    assert!(Process::find(cluster.pid("n2").unwrap()).is_none_or(|process| !process.is_alive()));
}

#[test]
fn failed_requests_are_repeated_and_outdated_brokers_awaited() {
    let (mut injector, mut cluster) = begun();
    let (injector, cluster) = (&mut injector, &mut cluster);
    let _ = probe_until_exited(injector, cluster);
    cluster.joins(5);
    cluster.refuses = true;
    // Healed before it is complete: it continues.
    assert_eq!(look(injector, cluster, Expect::Over), Err("NOT_CONTROLLER".to_string()));
    cluster.refuses = false;
    cluster.behind = Some(cluster.placements.clone());
    assert!(look(injector, cluster, Expect::Over).is_err());
    cluster.finishes(3);
    let reason = look(injector, cluster, Expect::Over).unwrap_err();
    assert!(
        reason.contains("3 of 3 replicas still move"),
        "broker 3 knows the former ones: {reason}"
    );
    assert_eq!(cluster.unregistered, [] as [i32; 0]);
    // A broker that does not respond is ignored, and a new partition is reassigned too.
    cluster.silent = vec![3];
    cluster.placements.insert(log("late", 0), vec![2, 1]);
    assert!(look(injector, cluster, Expect::Over).unwrap_err().contains("late-0"));
    cluster.finishes(1);
    assert!(look(injector, cluster, Expect::Over).unwrap_err().contains("still lists broker 2"));
    let evidence = look(injector, cluster, Expect::Over).unwrap();
    assert_eq!(*field(&evidence, "replicas_moved", "replicas"), 4);
    assert_eq!(*field(&evidence, "replicas_moved", "topics"), 3);
    assert_eq!(cluster.replaced, ["s1"]);
}

#[test]
fn a_spare_that_exits_is_started_again() {
    let (mut injector, mut cluster) = begun();
    let (injector, cluster) = (&mut injector, &mut cluster);
    assert!(probe_until_exited(injector, cluster).unwrap_err().starts_with("s1 was started"));
    let first = cluster.pid("s1");
    cluster.nodes.ends("s1");
    let deadline = Instant::now() + Duration::from_secs(20);
    while !look(injector, cluster, Expect::InEffect).unwrap_err().starts_with("s1 was started") {
        assert!(Instant::now() < deadline, "it is not started again");
    }
    assert_ne!(cluster.pid("s1"), first);
}

#[test]
fn a_replacement_needs_a_spare_and_a_running_broker() {
    let mut cluster = cluster();
    let mut injector = Injector::new(cluster.nodes.undo(), 1);
    let without_spare = Action::Inject {
        fault_id: FAULT,
        node: "n2".to_string(),
        fault: Fault::ReplaceBroker,
        peers: Vec::new(),
    };
    assert!(matches!(injector.act(&without_spare, &mut cluster), Event::Failed { .. }));
    cluster.nodes.ends("n2");
    assert!(matches!(injector.act(&inject(), &mut cluster), Event::Failed { .. }));
    assert_eq!(cluster.retired, [] as [&str; 0]);
    assert_eq!(look(&mut injector, &mut cluster, Expect::Over), Ok(vec![nothing_to_undo()]));
}
