use super::*;
use admin::Partition;
use inject::{Pod, PodList};
use plan::Member;
use plan::fault::Cut;
use std::collections::BTreeSet;

const ON: FaultOnNode = FaultOnNode { fault_id: 1, node_id: 1 };
const STEP_MS: u64 = 100;

#[derive(Clone, Copy, PartialEq)]
enum Broker {
    Up,
    Silent,
    Closed,
}
use Broker::{Closed, Silent, Up};

fn tracker(topology: Topology) -> Tracker {
    Tracker::new(Setup {
        topology,
        may_harm_all: false,
        has_isr: true,
        in_isr_after_crash_ms: None,
    })
}

/// Three brokers with one partition, which n1 leads.
struct Cluster {
    tracker: Tracker,
    now_ms: u64,
    replicas: Vec<i32>,
    isr: Vec<i32>,
    reach: fn() -> Reach,
    replicates: bool,
    replicated: i64,
    /// The followers have every record, but the leader may not know that.
    followers_are_complete: bool,
    reports_offsets: bool,
    other_topics: BTreeSet<state::Link>,
}

impl Cluster {
    /// A healthy cluster, into whose n1 this fault is being injected.
    fn with(fault: Fault, peers: &[&str]) -> Cluster {
        let mut cluster = Cluster::unsampled();
        cluster.run(1_000, [Up; 3]);
        let peers: Vec<Peer> = peers.iter().map(|name| Peer::Node(name.to_string())).collect();
        cluster.tracker.injecting(cluster.now_ms, ON, fault, &peers);
        cluster
    }

    fn unsampled() -> Cluster {
        let brokers = (1..=3).map(|id| Member { id, name: format!("n{id}") }).collect();
        let topology = Topology { brokers, ..Topology::default() };
        Cluster {
            tracker: tracker(topology),
            now_ms: 0,
            replicas: vec![1, 2, 3],
            isr: vec![1, 2, 3],
            reach: || Reach::Fetched,
            replicates: true,
            replicated: 0,
            followers_are_complete: false,
            reports_offsets: true,
            other_topics: BTreeSet::new(),
        }
    }

    fn run(&mut self, for_ms: u64, brokers: [Broker; 3]) -> &mut Cluster {
        for _ in 0..for_ms / STEP_MS {
            self.now_ms += STEP_MS;
            let span = Span { from_ms: self.now_ms - 1, to_ms: self.now_ms };
            if self.replicates {
                self.replicated = self.now_ms as i64;
            }
            for (broker, state) in (1..).zip(brokers) {
                match state {
                    Up => self.respond(span, broker),
                    Closed => self.tracker.observe(span, Sample::Closed { broker }),
                    Silent => {}
                }
            }
            self.tracker.observe(span, Sample::OutOfSync(self.other_topics.clone()));
            self.tracker.observe(span, Sample::Peers { broker: 1, reach: (self.reach)() });
        }
        self
    }

    fn respond(&mut self, span: Span, broker: i32) {
        let partition = Partition {
            partition: 0,
            leader: self.isr.first().copied().unwrap_or(-1),
            leader_epoch: 0,
            replicas: self.replicas.clone(),
            isr: self.isr.clone(),
            offline: Vec::new(),
            elr: Vec::new(),
        };
        let (log_ends, watermarks) = match broker == partition.leader {
            _ if !self.reports_offsets => Default::default(),
            true => ([(0, self.now_ms as i64)].into(), [(0, self.replicated)].into()),
            false if self.followers_are_complete => ([(0, self.now_ms as i64)].into(), [].into()),
            false => ([(0, self.replicated)].into(), [].into()),
        };
        self.tracker.observe(span, Sample::Metadata { broker, partitions: vec![partition] });
        self.tracker.observe(span, Sample::Offsets { broker, log_ends, watermarks });
    }

    fn is_confirmed(&mut self) -> bool {
        matches!(self.tracker.effect(self.now_ms, ON), Effect::Seen(_))
    }

    fn heal(&mut self) -> &mut Cluster {
        self.tracker.healing(self.now_ms, ON);
        self
    }

    /// The state after these brokers have been sampled three times.
    fn recovery(&mut self, brokers: [Broker; 3]) -> Recovery {
        let [.., last] = [(); 3].map(|()| {
            self.run(STEP_MS, brokers);
            self.tracker.recovery(self.now_ms, ON)
        });
        last
    }

    fn refutation(&self) -> &str {
        match self.tracker.refuted.as_slice() {
            [] => "",
            [plan::Event::Refuted { reason, .. }] => reason,
            more => panic!("{more:?}"),
        }
    }
}

#[test]
fn a_kill_is_over_when_the_new_process_responds_and_is_in_sync_in_all_topics() {
    let mut cluster = Cluster::with(Fault::Kill, &[]);
    assert!(!cluster.run(1_000, [Up; 3]).is_confirmed());
    assert!(cluster.run(1_000, [Closed, Up, Up]).is_confirmed());
    assert_eq!(cluster.heal().recovery([Silent, Up, Up]), Recovery::Down, "despite the full ISR");
    cluster.isr = vec![2, 3];
    assert!(matches!(cluster.recovery([Up; 3]), Recovery::CatchingUp(_)));
    cluster.isr.push(1);
    cluster.other_topics.insert(state::Link { follower: 1, leader: 3 });
    assert!(matches!(cluster.recovery([Up; 3]), Recovery::CatchingUp(_)));
    cluster.other_topics.clear();
    let Recovery::Complete(evidence) = cluster.recovery([Up; 3]) else { panic!("it is over") };
    assert_eq!(evidence[0].fields["outage_ms"], 1_400);
    assert_eq!(cluster.refutation(), "");
}

#[test]
fn an_early_restart_by_a_supervisor_is_evidence() {
    let mut cluster = Cluster::with(Fault::Kill, &[]);
    assert!(cluster.run(500, [Closed, Up, Up]).run(500, [Up; 3]).is_confirmed());
    let Recovery::Complete(evidence) = cluster.heal().recovery([Up; 3]) else { panic!("over") };
    assert_eq!(evidence[1].fields["early_ms"], 400);
    assert_eq!(cluster.refutation(), "");
}

#[test]
fn a_pause_of_another_broker_and_a_restart_during_a_stall_are_evidence() {
    for (brokers, kind) in [
        ([Silent, Up, Up], "caught_up"),
        ([Silent, Silent, Up], "others_paused"),
        ([Closed, Up, Up], "stall_ended_by_restart"),
    ] {
        let mut cluster = Cluster::with(Fault::Stall, &[]);
        assert!(cluster.run(1_000, [Silent, Up, Up]).is_confirmed());
        cluster.run(2_500, brokers).run(200, [Silent, Up, Up]);
        let Recovery::Complete(evidence) = cluster.heal().recovery([Up; 3]) else { panic!("over") };
        assert_eq!(evidence[1].kind, kind);
    }
}

#[test]
fn a_controlled_shutdown_is_no_kill() {
    let mut cluster = Cluster::with(Fault::Kill, &[]);
    cluster.isr = vec![2, 3];
    assert_eq!(cluster.run(100, [Silent, Up, Up]).refutation(), "", "it may have crashed");
    assert!(cluster.run(100, [Up; 3]).refutation().contains("controlled shutdown"));
}

#[test]
fn a_broker_that_leaves_an_isr_long_before_its_session_expires_has_not_crashed() {
    for (in_isr_after_crash_ms, leaves_after_ms, is_refuted) in [
        (Some(2_000), 300, true),
        (Some(2_000), 1_900, true),
        (Some(2_000), 2_000, false),
        (None, 300, false),
    ] {
        let mut cluster = Cluster::with(Fault::Kill, &[]);
        cluster.tracker.state.setup.in_isr_after_crash_ms = in_isr_after_crash_ms;
        // The command is slow. Afterwards the broker exits without a response in between.
        cluster.run(3_000, [Up; 3]).run(leaves_after_ms - STEP_MS, [Closed, Up, Up]);
        assert!(cluster.is_confirmed());
        cluster.isr = vec![2, 3];
        let refutation = cluster.run(STEP_MS, [Closed, Up, Up]).refutation();
        assert_eq!(refutation.contains("controlled shutdown"), is_refuted, "{leaves_after_ms} ms");
    }
}

#[test]
fn a_stall_is_no_kill_and_a_kill_is_no_stall() {
    let mut cluster = Cluster::with(Fault::Kill, &[]);
    assert!(cluster.run(500, [Silent, Up, Up]).is_confirmed(), "its host may have lost power");
    assert!(cluster.heal().run(100, [Up; 3]).refutation().contains("has not ended"));
    let mut cluster = Cluster::with(Fault::Stall, &[]);
    assert!(cluster.run(100, [Closed, Up, Up]).refutation().contains("has ended"));
}

#[test]
fn a_stall_has_to_last() {
    let mut cluster = Cluster::with(Fault::Stall, &[]);
    assert!(cluster.run(300, [Silent, Up, Up]).is_confirmed());
    assert!(cluster.run(100, [Up; 3]).refutation().contains("before the fault was healed"));
}

#[test]
fn a_fault_must_not_hit_another_broker() {
    let mut cluster = Cluster::with(Fault::Kill, &[]);
    assert!(cluster.run(200, [Up, Closed, Up]).refutation().starts_with("n2 stopped"));
    let mut cluster = Cluster::with(Fault::Stall, &[]);
    assert!(cluster.run(300, [Silent, Up, Silent]).is_confirmed());
    assert!(cluster.run(1_000, [Silent, Up, Silent]).heal().refutation().starts_with("n3 stopped"));
}

#[test]
fn replication_has_to_stop_for_the_whole_cut_and_to_continue_after_it() {
    let confirmed = || {
        let mut cluster = Cluster::with(Fault::Cut(Cut::default()), &["n2", "n3"]);
        assert!(!cluster.run(5_000, [Up; 3]).is_confirmed());
        cluster.replicates = false;
        assert!(cluster.run(300, [Up; 3]).is_confirmed());
        cluster
    };
    let mut leaking = confirmed();
    leaking.replicates = true;
    assert!(leaking.run(1_500, [Up; 3]).refutation().contains("still replicates from n1"));
    let mut cluster = confirmed();
    assert!(matches!(cluster.heal().recovery([Up; 3]), Recovery::CatchingUp(_)));
    cluster.replicates = true;
    assert!(matches!(cluster.recovery([Up; 3]), Recovery::Complete(_)));
}

#[test]
fn the_protocol_does_not_show_that_a_disk_was_wiped() {
    let mut cluster = Cluster::with(Fault::Wipe, &[]);
    cluster.run(100, [Closed, Up, Up]);
    assert_eq!(cluster.tracker.effect(cluster.now_ms, ON), Effect::Invisible);
}

#[test]
fn no_fault_begins_soon_after_another_broker_has_frozen() {
    let mut cluster = Cluster::with(Fault::Stall, &[]);
    assert_eq!(cluster.tracker.missing_broker(cluster.now_ms), None);
    cluster.run(1_000, [Up, Up, Silent]);
    assert!(cluster.tracker.missing_broker(cluster.now_ms).is_some());
}

#[test]
fn a_broker_that_fails_between_faults_is_reported_once() {
    for failure in [Closed, Silent] {
        let mut cluster = Cluster::with(Fault::Kill, &[]);
        cluster.run(5_000, [Closed, Up, Up]).heal().run(200, [Up; 3]).tracker.faults.clear();
        cluster.run(100, [Up, Closed, Up]).run(1_000, [Up, Up, Silent]);
        assert!(cluster.tracker.failed.is_empty(), "one closed connection, and a short pause");
        assert_eq!(cluster.run(5_000, [failure, Up, Up]).tracker.failed, ["n1"]);
    }
}

#[test]
fn a_broker_that_fails_before_its_first_sample_is_a_failure_or_an_event_of_a_watch() {
    for (failure, event) in [(Closed, "restart"), (Silent, "outage")] {
        let mut run = Cluster::unsampled();
        run.run(8_000, [failure, Up, Silent]).run(1_000, [failure, Up, Up]);
        assert!(run.tracker.failed.is_empty(), "a first login may be slow");
        assert_eq!(run.run(5_000, [failure, Up, Up]).tracker.failed, ["n1"]);

        let mut watch = Cluster::unsampled();
        watch.tracker.events.is_watch = true;
        watch.run(14_000, [failure, Up, Up]).run(1_000, [Up; 3]);
        assert!(watch.tracker.failed.is_empty());
        assert_eq!(watch.ended_events(), [event]);
    }
}

#[test]
fn a_periodic_fault_has_to_recur() {
    let second = plan::Millis(1_000);
    let mut cluster = Cluster::with(Fault::Stutter { stopped: second, running: second }, &[]);
    assert!(cluster.run(300, [Silent, Up, Up]).is_confirmed());
    for _ in 0..10 {
        assert_eq!(cluster.run(1_000, [Up; 3]).run(1_000, [Silent, Up, Up]).refutation(), "");
    }
    assert!(cluster.run(13_000, [Up; 3]).refutation().contains("pulses"));
}

#[test]
fn a_shutdown_without_a_handover_is_doubted() {
    for (isr, is_doubted) in [(vec![1, 2, 3], true), (vec![2, 3], false)] {
        let mut cluster = Cluster::with(Fault::Terminate { grace: plan::Millis(1_000) }, &[]);
        cluster.isr = isr;
        assert!(cluster.run(100, [Up; 3]).run(100, [Closed, Up, Up]).is_confirmed());
        assert_eq!(cluster.tracker.faults[&ON].lacks_handover(), is_doubted);
        assert_eq!(cluster.refutation(), "");
    }
}

#[test]
fn a_fault_on_a_broker_must_not_hit_a_dedicated_controller() {
    let mut cluster = Cluster::with(Fault::Kill, &[]);
    let state = &mut cluster.tracker.state;
    state.setup.topology.controllers.push(Member { id: 9, name: "c9".into() });
    let responses = state.nodes[&2].responses;
    state.nodes.entry(9).or_default().responses = responses;
    assert!(cluster.run(9_000, [Closed, Up, Up]).refutation().starts_with("c9 stopped"));
}

/// Three voters, which their leader c1 has described at 100 ms with these times of fetches.
fn with_voters(last_fetch_ms: [i64; 3]) -> Tracker {
    let controllers = (1..=3).map(|id| Member { id, name: format!("c{id}") }).collect();
    let topology = Topology { controllers, ..Topology::default() };
    let mut tracker = tracker(topology);
    assert!(tracker.missing_node(0).is_some(), "the quorum was not described yet");
    let quorum = admin::QuorumState {
        leader: 1,
        voters: vec![1, 2, 3],
        last_fetch_ms: (1..).zip(last_fetch_ms).collect(),
        ..Default::default()
    };
    tracker.observe(Span { from_ms: 90, to_ms: 100 }, Sample::Quorum(quorum));
    tracker
}

/// After its clock was set back, Kafka's leader keeps the later times, whether a voter runs or not.
#[test]
fn no_fault_begins_while_the_fetch_times_of_voters_are_in_the_future() {
    assert!(with_voters([9_000, 69_000, 69_000]).missing_node(100).is_some());
    assert!(with_voters([9_000, 8_900, 69_000]).missing_node(100).is_some());
}

#[test]
fn no_fault_begins_unless_every_voter_has_just_fetched() {
    let tracker = with_voters([9_000, 8_900, 8_000]);
    assert_eq!(tracker.missing_node(600), None);
    assert!(tracker.missing_node(601).is_some_and(|why| why.starts_with("c3")));
    assert!(tracker.missing_node(1_600).is_some_and(|why| why.starts_with("c2")));
    assert!(tracker.missing_node(1_601).is_some_and(|why| why.contains("does not respond")));
}

#[test]
fn a_fault_is_not_over_until_peers_fetch_from_its_target_or_the_cluster_refuses_that_test() {
    let mut cluster = Cluster::with(Fault::Kill, &[]);
    assert!(cluster.run(1_000, [Closed, Up, Up]).is_confirmed());
    cluster.reach = || Reach::NotFetched;
    let recovery = cluster.heal().recovery([Up; 3]);
    assert!(matches!(recovery, Recovery::CatchingUp(why) if why.contains("have not fetched")));
    cluster.reach = || Reach::Unknown("POLICY_VIOLATION".into());
    let Recovery::Complete(evidence) = cluster.recovery([Up; 3]) else { panic!("it is over") };
    assert!(evidence.iter().any(|item| item.kind == "peers_unknown"));
}

#[test]
fn a_test_of_the_peers_counts_only_if_it_began_after_the_rest_of_the_recovery() {
    let mut state = Cluster::without_fault().tracker.state;
    state.peers = state::Peers { untested: [2].into(), ..Default::default() };
    assert_eq!(state.peers.due(), None);
    state.peers.due_ms = Some(2_000);
    for (from_ms, due) in [(1_999, Some(2)), (2_000, None)] {
        let fetched = Sample::Peers { broker: 2, reach: Reach::Fetched };
        state.apply(Span { from_ms, to_ms: 2_100 }, fetched);
        assert_eq!(state.peers.due(), due);
    }
}

#[test]
fn a_fetch_happened_at_any_time_since_the_previous_sample_was_requested() {
    let mut state = Cluster::without_fault().tracker.state;
    let link = state::Link { follower: 2, leader: 1 };
    assert_eq!(state.links[&link].last, Span { from_ms: 899, to_ms: 1_000 });
    for (from_ms, fetch_ms) in [(2_000, 1), (3_000, 2)] {
        let last_fetch_ms = [(2, fetch_ms)].into();
        let quorum = admin::QuorumState { leader: 1, last_fetch_ms, ..Default::default() };
        state.apply(Span { from_ms, to_ms: from_ms + 10 }, Sample::Quorum(quorum));
    }
    assert_eq!(state.links[&link].last, Span { from_ms: 2_000, to_ms: 3_010 });
}

#[test]
fn a_stall_of_the_wrong_broker_is_noticed_also_if_the_run_is_interrupted() {
    let mut cluster = Cluster::with(Fault::Stall, &[]);
    cluster.run(200, [Up; 3]).run(1_500, [Up, Silent, Up]).heal();
    assert!(cluster.refutation().starts_with("n2 stopped"));
}

/// highwater has deleted the pod `own`. A pod is being deleted if "-" follows its uid.
fn pod_list(node: i32, uid: Option<&str>) -> PodList<i32> {
    let pod = |uid: &str| Pod { uid: uid.replace('-', ""), is_being_deleted: uid.ends_with('-') };
    PodList { pods: [(node, uid.map(pod))].into(), own_deletions: ["own".to_string()].into() }
}

impl Cluster {
    fn without_fault() -> Cluster {
        let mut cluster = Cluster::with(Fault::Stall, &[]);
        cluster.tracker.cleared(ON);
        cluster
    }

    fn list_pod(&mut self, node: i32, uid: Option<&str>) -> &mut Cluster {
        let span = Span { from_ms: self.now_ms, to_ms: self.now_ms };
        self.tracker.observe(span, Sample::Pods(Ok(pod_list(node, uid))));
        self
    }

    fn ended_events(&self) -> Vec<String> {
        let records = self.tracker.events.changes.iter().map(|event| event.record(0));
        records.filter(|record| record.cleared_ms.is_some()).map(|record| record.name).collect()
    }

    fn allows_faults(&self) -> bool {
        self.tracker.missing_node(self.now_ms).is_none()
    }
}

#[test]
fn a_controlled_shutdown_between_faults_pauses_them_and_a_crash_is_a_failure() {
    let mut cluster = Cluster::without_fault();
    cluster.isr = vec![1, 3];
    cluster.run(200, [Up; 3]).run(5_000, [Up, Closed, Up]).isr.push(2);
    assert!(!cluster.run(20_000, [Up; 3]).allows_faults());
    assert!(cluster.run(11_000, [Up; 3]).allows_faults() && cluster.tracker.failed.is_empty());
    assert_eq!(cluster.run(500, [Up, Up, Closed]).run(500, [Up; 3]).tracker.failed, ["n3"]);
    assert_eq!(cluster.ended_events(), ["restart"]);
}

#[test]
fn the_next_list_of_pods_decides_whether_a_fault_has_hit_another_broker() {
    for (uid, is_replaced) in [(Some("old"), false), (None, true), (Some("new"), true)] {
        let mut cluster = Cluster::with(Fault::Stall, &[]);
        cluster.list_pod(2, Some("old")).run(500, [Silent, Closed, Up]).list_pod(2, uid);
        cluster.heal().run(500, [Closed, Up, Up]);
        assert_eq!(cluster.refutation().is_empty(), is_replaced);
        assert_eq!(cluster.tracker.collision.is_some(), is_replaced);
    }
}

#[test]
fn a_pod_that_healing_deletes_is_no_event_and_no_fault_begins_without_a_recent_list() {
    let mut cluster = Cluster::with(Fault::Kill, &[]);
    cluster
        .list_pod(1, Some("own"))
        .heal()
        .list_pod(1, Some("own-"))
        .list_pod(1, None)
        .tracker
        .cleared(ON);
    assert!(cluster.list_pod(1, Some("new")).allows_faults());
    assert!(!cluster.run(11_000, [Up; 3]).allows_faults());
}

#[test]
fn others_may_delete_the_pod_of_a_node_that_has_a_fault() {
    let second = plan::Millis(1_000);
    let stutter = Fault::Stutter { stopped: second, running: second };
    let cases: [(&[Option<&str>], bool); 7] = [
        (&[Some("own"), Some("new")], false),
        (&[Some("own-"), None, Some("new")], false),
        (&[Some("old"), Some("old-")], true),
        (&[Some("old"), None], true),
        (&[Some("old"), Some("own-")], true),
        (&[Some("own"), Some("new-")], true),
        (&[Some("own"), None, Some("new"), Some("newer")], true),
    ];
    for fault in [Fault::Kill, Fault::Terminate { grace: second }, stutter] {
        for (lists, is_event) in cases {
            let mut cluster = Cluster::with(fault, &[]);
            for uid in lists {
                cluster.list_pod(1, *uid);
            }
            assert_eq!(cluster.tracker.collision.is_some(), is_event, "{fault}: {lists:?}");
        }
    }
}

#[test]
fn a_restart_by_others_during_a_recovery_is_an_event_and_no_part_of_the_fault() {
    for (node, target, has_outage) in [(1, Up, true), (1, Closed, false), (2, Closed, true)] {
        let mut cluster = Cluster::with(Fault::Kill, &[]);
        assert!(cluster.run(1_000, [Closed, Up, Up]).is_confirmed());
        let listed_ms = cluster.heal().list_pod(node, Some("old")).now_ms;
        cluster.run(500, [target, Up, Up]).list_pod(node, Some("new")).run(500, [Closed, Up, Up]);
        let evidence = match (node, cluster.list_pod(node, Some("new")).recovery([Up; 3])) {
            (1, Recovery::CompleteAfterRestart(seen)) | (2, Recovery::Complete(seen)) => seen,
            other => panic!("{other:?}"),
        };
        let has = |kind: &str| evidence.iter().any(|item| item.kind == kind);
        assert!(has("recovery_disturbed") && !has("caught_up"));
        assert_eq!(has("node_outage"), has_outage);
        assert_eq!(cluster.ended_events(), ["pod-replacement"]);
        assert!(cluster.tracker.events.changes[0].record(0).planned_ms >= listed_ms);
        cluster.tracker.cleared(ON);
        assert!(!cluster.run(20_000, [Up; 3]).list_pod(node, Some("new")).allows_faults());
        assert!(cluster.tracker.collision.is_none() && cluster.refutation().is_empty());
    }
}

#[test]
fn a_pod_that_is_replaced_just_after_the_start_is_an_event() {
    let tracker = Arc::new(Mutex::new(Cluster::with(Fault::Stall, &[]).tracker));
    let shared = Shared { tracker, began: Instant::now() };
    let prober = Background::spawn("peers", |_| Vec::new());
    let mut monitor = Monitor { shared: shared.clone(), pollers: Vec::new(), prober, pods: None };
    let uid = Arc::new(Mutex::new("old"));
    let listed = uid.clone();
    monitor.poll_pods(move || Ok(pod_list(2, Some(*listed.lock().unwrap()))));
    *uid.lock().unwrap() = "new";
    monitor.pods.as_ref().unwrap().wake();
    monitor.stop();
    assert_eq!(shared.lock().events.changes.first().unwrap().record(0).name, "pod-replacement");
}

#[test]
fn after_a_restart_a_waiting_operator_acts_before_the_next_fault() {
    let mut cluster = Cluster::with(Fault::Kill, &[]);
    cluster.run(1_000, [Closed, Up, Up]).heal().run(500, [Up; 3]).list_pod(1, Some("same"));
    cluster.tracker.cleared(ON);
    for (for_ms, is_its_turn) in [(4_000, true), (1_000, false)] {
        cluster.run(for_ms, [Up; 3]).list_pod(1, Some("same"));
        assert_eq!(cluster.tracker.state.pods.is_operators_turn(), is_its_turn);
    }
}

#[test]
fn in_a_watch_every_disturbance_is_an_event() {
    let mut cluster = Cluster::without_fault();
    cluster.tracker.events.is_watch = true;
    cluster.run(4_000, [Silent, Closed, Up]).run(500, [Up; 3]).isr.pop();
    cluster.run(500, [Up; 3]).isr.push(3);
    assert_eq!(cluster.run(500, [Up; 3]).ended_events(), ["outage", "restart", "isr-shrink"]);
    cluster.run(3_500, [Silent; 3]).run(500, [Up; 3]);
    assert_eq!(cluster.ended_events()[3..], ["outage"; 3]);
    assert!(cluster.tracker.failed.is_empty());
}

#[test]
fn no_fault_begins_while_a_follower_that_responds_does_not_fetch() {
    for is_complete in [false, true] {
        let mut cluster = Cluster::without_fault();
        let why = |cluster: &Cluster| cluster.tracker.missing_node(cluster.now_ms).unwrap();
        (cluster.replicates, cluster.followers_are_complete) = (false, is_complete);
        assert!(cluster.run(1_400, [Up; 3]).allows_faults());
        assert!(why(cluster.run(100, [Up; 3])).ends_with("does not fetch from n1"));
        (cluster.replicates, cluster.isr) = (true, vec![2, 1]);
        assert!(why(cluster.run(1_000, [Up; 3])).starts_with("n3 is not in sync with n2"));
        cluster.isr.push(3);
        assert!(cluster.run(100, [Up; 3]).allows_faults());
    }
}

#[test]
fn no_fault_begins_without_evidence_of_replication() {
    let mut cluster = Cluster::without_fault();
    let why = |cluster: &Cluster| cluster.tracker.missing_node(cluster.now_ms).unwrap();
    cluster.reports_offsets = false;
    assert!(why(cluster.run(1_500, [Up; 3])).starts_with("n1 does not report the offsets"));
    cluster.isr = vec![2, 1, 3];
    assert!(why(cluster.run(100, [Up; 3])).starts_with("n2 does not report the offsets"));
    (cluster.reports_offsets, cluster.replicates) = (true, false);
    assert!(why(cluster.run(100, [Up; 3])).ends_with("does not fetch from n2"));
    cluster.isr.insert(0, 0);
    assert!(why(cluster.run(100, [Up; 3])).contains("does not report"), "0 is a broker's id");
    cluster.isr.clear();
    assert_eq!(why(cluster.run(100, [Up; 3])), "partition 0 has no leader");
    cluster.tracker.state.nodes.values_mut().for_each(|node| node.partitions.clear());
    assert_eq!(why(&cluster), "no broker describes the run's topic");
}

#[test]
fn a_high_watermark_that_is_always_a_little_behind_delays_no_fault() {
    let mut cluster = Cluster::without_fault();
    cluster.replicates = false;
    for _ in 0..50 {
        cluster.replicated = cluster.now_ms as i64 - 300;
        assert!(cluster.run(100, [Up; 3]).allows_faults());
    }
}

#[test]
fn only_a_fault_on_a_replica_explains_that_a_partition_is_not_replicated() {
    for (replicas, is_explained) in [([2, 1], true), ([2, 3], false)] {
        let mut cluster = Cluster::with(Fault::Stall, &[]);
        (cluster.replicas, cluster.isr) = (replicas.into(), replicas.into());
        cluster.replicates = false;
        assert_eq!(cluster.run(4_000, [Silent, Up, Up]).allows_faults(), is_explained);
    }
}

#[test]
fn a_replica_that_a_reassignment_adds_delays_no_fault() {
    let mut cluster = Cluster::without_fault();
    (cluster.replicas, cluster.isr) = (vec![1, 2], vec![1, 2]);
    cluster.run(100, [Up; 3]).replicas.push(3);
    assert!(cluster.run(3_000, [Up; 3]).allows_faults());
}
