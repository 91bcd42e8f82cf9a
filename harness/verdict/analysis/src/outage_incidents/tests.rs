//! The times of kills, stalls and splits are those of a run on Apache Kafka 4.3.1 with default
//! timeouts, librdkafka 2.16 and the Java client 4.3.1.

use super::*;
use crate::measure::Assignment;
use crate::measure::tests::fault;
use model::cluster::DescribeRequest;
use model::history::TOPIC;
use model::outage_incident::PhaseKind::*;
use model::premise::Basis;
use serde_json::{from_value, json};

const SESSION: &str = "broker.session.timeout.ms";
const FAULT_MS: u64 = 100_000;

/// Broker 1 leads the partitions 0 and 1 of `queue`, and controller 4 is active. Times count from
/// [`FAULT_MS`].
struct Run {
    facts: Facts,
    gaps: Gaps,
    /// The values of the topic's `min.insync.replicas`, each with its time.
    min_insync: Vec<(u64, u16)>,
}

impl Run {
    fn new(library: &str) -> Run {
        let store = tempfile::tempdir().unwrap();
        let directory = store::Store::at(store.path()).create_run("plan", 1, 0).unwrap();
        directory.write_json("run.json", &store::run_record::RunRecord::default()).unwrap();
        let mut facts = crate::stored::facts_of(&directory).unwrap();
        facts.loss_context.broker_ids = BTreeMap::from([1, 2, 3].map(|id| (format!("n{id}"), id)));
        let client = json!({
            "acks": "all", "idempotence": true, "retries": 9, "in_flight_requests_max": 5,
            "isolation": "read_uncommitted", "properties": {}, "library": library,
        });
        facts.producers.push(from_value(client.clone()).unwrap());
        let gaps = Gaps { consumer: from_value(client).unwrap(), ..Gaps::default() };
        let mut run = Run { facts, gaps, min_insync: vec![(0, 2)] };
        run.facts.observations.extend([quorum(0, 4), state(0, 0, 1, &[1, 2, 3])]);
        run.facts.observations.push(state(0, 1, 1, &[1, 2, 3]));
        run
    }

    fn librdkafka() -> Run {
        Run::new("librdkafka 2.16.0")
    }

    fn fault(mut self, name: &str, node: &str, for_ms: u64) -> Run {
        self.facts.verdict.faults.push(FaultRecord {
            id: self.facts.verdict.faults.len() as u32 + 1,
            name: name.into(),
            nodes: vec![node.into()],
            healed_ms: Some(FAULT_MS + for_ms),
            cleared_ms: Some(FAULT_MS + for_ms + 100),
            ..fault(FAULT_MS)
        });
        self
    }

    fn sees(mut self, observation: Observation) -> Run {
        self.facts.observations.push(observation);
        self
    }

    fn state(self, after_ms: u64, leader: i32, isr: &[i32]) -> Run {
        self.sees(state(FAULT_MS + after_ms, 0, leader, isr))
    }

    fn fenced(self, after_ms: u64, broker: i32) -> Run {
        let alive = Vec::from_iter((1..=3).filter(|id| *id != broker));
        self.sees(Observation::Brokers { at_ms: FAULT_MS + after_ms, alive, fenced: vec![broker] })
    }

    fn writes(mut self, length_ms: u64) -> Run {
        self.gaps.writes.push(gap(0, length_ms));
        self
    }

    fn reads(mut self, length_ms: u64) -> Run {
        self.gaps.reads.push(gap(0, length_ms));
        self
    }

    fn incidents(mut self) -> Vec<OutageIncident> {
        let with_minimum = |&(at_ms, minimum): &(u64, u16)| {
            let settings = json!({
                "partitions": 2, "replication_factor": 3, "min_insync_replicas": minimum,
                "unclean_leader_election": false, "cleanup_policy": "delete", "retention_ms": -1,
                "retention_bytes": -1, "message_timestamp_type": "", "flush_messages": 1,
                "flush_ms": 1, "properties": {},
            });
            (at_ms, from_value(settings).unwrap())
        };
        let settings = self.min_insync.iter().map(with_minimum).collect();
        let (name, topic_id) = ("queue".into(), [0; 16]);
        let topic = TopicFacts { topic: TOPIC, name, topic_id, settings, deleted_ms: None };
        add(&mut self.facts, &self.gaps, &[topic], &[("c1".into(), 4)]);
        for incident in &self.facts.verdict.availability.incidents {
            let starts = incident.phases.iter().map(|phase| phase.from_ms).chain([incident.to_ms]);
            let ends =
                [incident.from_ms].into_iter().chain(incident.phases.iter().map(|p| p.to_ms));
            assert!(starts.eq(ends), "the phases cover the outage: {incident:?}");
        }
        self.facts.verdict.availability.incidents
    }

    /// The kind, the length and the setting of each phase of the last incident.
    #[track_caller]
    fn assert_phases(self, expected: &[(PhaseKind, u64, &str)]) {
        let incident = self.incidents().pop().expect("an incident");
        let actual = incident.phases.iter().map(|phase| {
            let name = phase.setting.as_ref().map_or("", |setting| &setting.name);
            (phase.kind, phase.length_ms(), name)
        });
        assert_eq!(Vec::from_iter(actual), expected);
    }
}

fn state(at_ms: u64, partition: u32, leader: i32, isr: &[i32]) -> Observation {
    Observation::Partition(PartitionState {
        at_ms,
        topic: "queue".into(),
        partition,
        leader,
        leader_epoch: 0,
        replicas: vec![1, 2, 3],
        isr: isr.to_vec(),
        elr: Vec::new(),
        offline: Vec::new(),
        recreated_id: None,
    })
}

fn quorum(at_ms: u64, leader: i32) -> Observation {
    let (voters, observers) = Default::default();
    Observation::Quorum { at_ms, leader: Some(leader), epoch: 1, voters, observers }
}

fn gap(partition: u32, length_ms: u64) -> Gap {
    let (log, to_ms) = (LogRef { topic: TOPIC, partition }, FAULT_MS + length_ms);
    Gap { log, from_ms: FAULT_MS, to_ms, is_open: false, drained_ms: to_ms }
}

#[test]
fn after_a_kill_the_session_expires_and_the_client_retries() {
    let run = Run::librdkafka().fault("kill", "n1", 25_000).state(9_858, 2, &[2, 3]).writes(11_190);
    run.assert_phases(&[(LeaderDetection, 9_858, SESSION), (Retry, 1_332, "retry.backoff.max.ms")]);
}

#[test]
fn a_retry_that_is_much_longer_than_the_backoff_names_no_setting() {
    let mut run = Run::librdkafka().fault("kill", "n1", 25_000).state(9_858, 2, &[2, 3]);
    run.facts.producers[0].properties.insert("retry.backoff.max.ms".into(), "200".into());
    run.writes(10_858).assert_phases(&[(LeaderDetection, 9_858, SESSION), (Retry, 1_000, "")]);
}

#[test]
fn after_a_stall_or_a_split_each_library_waits_for_its_own_timeout() {
    for (library, name, length_ms, timeout) in [
        ("librdkafka 2.16.0", "stall", 61_363, "socket.timeout.ms"),
        ("librdkafka 2.16.0", "cut", 60_486, "socket.timeout.ms"),
        ("kafka-clients 4.3.1", "stall", 30_097, "request.timeout.ms"),
        ("kafka-clients 4.3.1", "cut", 30_156, "request.timeout.ms"),
    ] {
        let run = Run::new(library).fault(name, "n1", 75_000).state(9_000, 2, &[2, 3]);
        let waiting = (RequestTimeout, length_ms - 9_000, timeout);
        run.writes(length_ms).assert_phases(&[(LeaderDetection, 9_000, SESSION), waiting]);
    }
}

#[test]
fn a_setting_says_how_it_is_known() {
    let mut run = Run::librdkafka().fault("stall", "n1", 75_000).state(4_000, 2, &[2, 3]);
    run.facts.brokers.insert("n1".into(), [(SESSION.into(), Some("4000".into()))].into());
    let phases = run.writes(60_500).incidents().remove(0).phases.into_iter();
    let settings = phases.filter_map(|phase| phase.setting).map(|found| (found.value, found.basis));
    let expected = [("4000".into(), Basis::Reported), ("60000".into(), Basis::LibraryDefault)];
    assert_eq!(Vec::from_iter(settings), expected);
}

#[test]
fn a_healing_before_the_timeout_ends_the_wait_for_it() {
    let run =
        Run::librdkafka().fault("stall", "n1", 20_000).state(9_000, 2, &[2, 3]).writes(20_200);
    let waiting = (RequestTimeout, 11_200, "socket.timeout.ms");
    run.assert_phases(&[(LeaderDetection, 9_000, SESSION), waiting]);
}

#[test]
fn librdkafka_may_also_wait_for_a_new_connection_to_a_stalled_leader() {
    for (stall_ms, request_ms, handshake_ms) in [(85_000, 52_008, 10_000), (67_000, 51_000, 7_100)]
    {
        let run = Run::librdkafka().fault("stall", "n1", stall_ms).state(9_000, 2, &[2, 3]);
        run.writes(9_000 + request_ms + handshake_ms).assert_phases(&[
            (LeaderDetection, 9_000, SESSION),
            (RequestTimeout, request_ms, "socket.timeout.ms"),
            (RequestTimeout, handshake_ms, "api.version.request.timeout.ms"),
        ]);
    }
}

#[test]
fn a_consumer_stays_with_a_deposed_leader_until_the_healing() {
    let run = Run::new("kafka-clients 4.3.1").fault("cut", "n1", 77_000).state(8_600, 2, &[2, 3]);
    run.writes(30_100).reads(78_200).assert_phases(&[
        (LeaderDetection, 8_600, SESSION),
        (NoWrites, 21_500, ""),
        (StaleLeader, 48_100, "metadata.max.age.ms"),
    ]);
}

#[test]
fn a_deposed_leader_keeps_its_clients_until_it_has_reconnected() {
    for (rejoined_ms, last) in [
        (82_362, (StaleLeader, 21_892, "topic.metadata.refresh.interval.ms")),
        (76_000, (Unexplained, 21_892, "")),
    ] {
        let run = Run::librdkafka().fault("cut", "n1", 75_100).state(8_223, 2, &[2, 3]);
        let run = run.state(rejoined_ms, 2, &[1, 2, 3]).writes(60_307).reads(82_199);
        run.assert_phases(&[(LeaderDetection, 8_223, SESSION), (NoWrites, 52_084, ""), last]);
    }
}

#[test]
fn brokers_that_a_watch_sees_fail_together_have_one_incident() {
    let mut run = Run::librdkafka().fault("outage", "n1", 12_000).fault("outage", "n2", 12_000);
    for event in &mut run.facts.verdict.faults {
        event.parameters.insert(model::fault::OBSERVED.into(), "true".into());
    }
    run.gaps.writes.push(gap(1, 12_000));
    let incidents = run.sees(state(1, 1, 2, &[1, 2, 3])).writes(12_000).incidents();
    assert_eq!(Vec::from_iter(incidents.iter().map(|incident| incident.partitions)), [2]);
}

#[test]
fn a_time_that_no_timeout_explains_is_not_the_clients() {
    for (library, name, length_ms) in [
        ("librdkafka 2.16.0", "kill", 20_000),
        ("librdkafka 2.16.0", "stall", 40_000),
        ("librdkafka 2.16.0", "stall", 66_000),
        ("librdkafka 2.16.0", "stall", 74_000),
        ("librdkafka 2.16.0", "cut", 71_000),
        ("x 1", "stall", 60_500),
    ] {
        let run = Run::new(library).fault(name, "n1", 75_000).state(9_000, 2, &[2, 3]);
        let rest = (Unexplained, length_ms - 9_000, "");
        run.writes(length_ms).assert_phases(&[(LeaderDetection, 9_000, SESSION), rest]);
    }
    Run::librdkafka().writes(700).assert_phases(&[(Unexplained, 700, "")]);
}

#[test]
fn an_outage_that_begins_after_the_failover_is_no_wait_for_the_former_leader() {
    for name in ["stall", "cut"] {
        // Both end just after the healing.
        for from_ms in [FAULT_MS + 55_000, FAULT_MS + 75_270] {
            let to_ms = FAULT_MS + 75_544;
            let late = Gap { from_ms, to_ms, drained_ms: to_ms, ..gap(0, 0) };
            let expected = [(Unexplained, to_ms - from_ms, "")];
            let run = || {
                let run = Run::new("kafka-clients 4.3.1").fault(name, "n1", 75_000);
                run.state(9_000, 2, &[2, 3])
            };
            let (mut of_writes, mut of_reads) = (run(), run());
            of_writes.gaps.writes.push(late);
            of_writes.assert_phases(&expected);
            of_reads.gaps.reads.push(late);
            of_reads.assert_phases(&expected);
        }
    }
}

#[test]
fn a_session_that_does_not_agree_with_the_detection_is_not_named() {
    for length_ms in [400, 18_000] {
        let run = Run::librdkafka().fault("kill", "n1", 25_000).state(length_ms, 2, &[2, 3]);
        run.writes(length_ms).assert_phases(&[(LeaderDetection, length_ms, "")]);
    }
}

#[test]
fn a_time_without_observations_is_unexplained() {
    let blind = Observation::Blind { at_ms: FAULT_MS + 2_000, error: String::new() };
    let run = Run::librdkafka().fault("kill", "n1", 25_000).sees(blind).state(20_000, 2, &[2, 3]);
    run.writes(20_000).assert_phases(&[(LeaderDetection, 2_000, ""), (Unexplained, 18_000, "")]);
}

#[test]
fn a_time_without_any_broker_is_the_clusters() {
    let describe = |after_ms, answered| Observation::Describe {
        at_ms: FAULT_MS + after_ms,
        request: DescribeRequest::Topics,
        answered,
    };
    let blind = Observation::Blind { at_ms: FAULT_MS + 150, error: String::new() };
    let run = Run::librdkafka().sees(blind).sees(describe(100, false)).sees(describe(8_000, true));
    run.writes(8_100).assert_phases(&[(NoBroker, 8_000, ""), (Retry, 100, "")]);
}

#[test]
fn a_new_controller_begins_the_session_anew() {
    let run = |elected_ms| {
        let run = Run::librdkafka().sees(quorum(1, 1)).fault("kill", "n1", 25_000);
        run.sees(quorum(FAULT_MS + elected_ms, 2)).state(12_000, 2, &[2, 3]).writes(12_000)
    };
    let election = (ControllerElection, 2_800, "controller.quorum.fetch.timeout.ms");
    run(2_800).assert_phases(&[election, (LeaderDetection, 9_200, SESSION)]);
    // A request for the quorum can wait for a stalled controller for 30 s.
    run(31_000).assert_phases(&[(LeaderDetection, 12_000, SESSION)]);
}

#[test]
fn a_follower_is_fenced_or_lags() {
    let run = || Run::librdkafka().fault("stall", "n2", 75_000);
    let fenced = run().fenced(9_100, 2).state(9_000, 1, &[1, 3]).writes(9_000);
    fenced.assert_phases(&[(FollowerDetection, 9_000, SESSION)]);
    let lagging = run().state(41_000, 1, &[1, 3]).writes(41_000);
    lagging.assert_phases(&[(FollowerLag, 41_000, "replica.lag.time.max.ms")]);
}

#[test]
fn a_partition_waits_for_a_leader_and_then_for_enough_replicas() {
    let run = Run::librdkafka().fault("kill", "n1", 15_000).state(9_000, -1, &[1]);
    let run = run.fenced(9_000, 1).state(16_000, 1, &[1]).state(19_000, 1, &[1, 2]);
    run.writes(19_000).assert_phases(&[
        (LeaderDetection, 9_000, SESSION),
        (NoLeader, 7_000, "unclean.leader.election.enable"),
        (TooFewReplicas, 3_000, "min.insync.replicas"),
    ]);
}

#[test]
fn too_few_replicas_last_as_long_as_the_setting_demands_more() {
    let mut run = Run::librdkafka().sees(state(50_000, 0, 1, &[1, 2])).writes(9_000);
    run.min_insync.extend([(FAULT_MS, 3), (FAULT_MS + 5_000, 2)]);
    let first = run.incidents().remove(0).phases.remove(0);
    assert_eq!((first.kind, first.length_ms()), (TooFewReplicas, 5_000));
}

#[test]
fn a_fault_that_is_shorter_than_the_session_is_not_detected() {
    let run = Run::librdkafka().fault("stall", "n1", 3_000).writes(3_010);
    run.assert_phases(&[(Undetected, 3_010, SESSION)]);
    let run = Run::librdkafka().fault("delay", "n1", 3_000).writes(3_010);
    run.assert_phases(&[(Undetected, 3_010, "")]);
}

#[test]
fn a_rebalance_waits_for_the_session_only_of_a_member_that_failed() {
    for (revoked_ms, setting) in [(None, "session.timeout.ms"), (Some(FAULT_MS), "")] {
        // This fault is harmless.
        let mut run = Run::librdkafka().fault("delay", "n2", 40_000).reads(46_100);
        let (log, assigned_ms) = (run.gaps.reads[0].log, FAULT_MS + 46_000);
        run.gaps.assignments.push(Assignment { log, revoked_ms, assigned_ms });
        run.assert_phases(&[(Rebalance, 46_000, setting), (Retry, 100, "")]);
    }
}

#[test]
fn partitions_share_an_incident_and_reads_have_one_only_if_they_outlast_the_writes() {
    let mut run = Run::librdkafka().fault("kill", "n1", 25_000).writes(9_000).reads(9_500);
    run.gaps.writes.push(gap(1, 10_000));
    run.gaps.reads.push(gap(1, 12_000));
    let summary = |incident: OutageIncident| {
        (incident.operation, incident.partitions, incident.length_ms(), incident.fault)
    };
    let expected = [(Operation::Write, 2, 10_000, Some(1)), (Operation::Read, 1, 12_000, Some(1))];
    assert_eq!(Vec::from_iter(run.incidents().into_iter().map(summary)), expected);
}

#[test]
fn the_number_of_incidents_is_limited() {
    let mut run = Run::librdkafka();
    let at = |second| Gap { from_ms: second * 1_000, to_ms: second * 1_000 + 300, ..gap(0, 0) };
    let gaps =
        (0..INCIDENTS_MAX as u64 + 5).map(at).map(|gap| Gap { drained_ms: gap.to_ms, ..gap });
    run.gaps.writes.extend(gaps);
    assert_eq!(run.incidents().len(), INCIDENTS_MAX);
}
