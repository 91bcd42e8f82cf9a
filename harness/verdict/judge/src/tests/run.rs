//! Constructs runs for the judge.

use crate::premises::{MIN_INSYNC, UNCLEAN};
use crate::*;
use model::cluster::{Observation, PartitionState};
use model::evidence;
use model::facts::{HistoryFacts, LogFacts, ProducerFacts, TopicFacts};
use model::fault::{Destroys, FaultRecord, FaultState, Role};
use model::finding::{Check, CheckVerdict, Counts, Evidence, Finding, Kind};
use model::history::{LogRef, Phase, RecordId, Session, TopicRef};
use model::replicas::ReplicaReport;
use model::settings::{Acks, DurabilityModel, ProducerSettings, TopicSettings};
use model::unrecovered_node::UnrecoveredNode;
use plan::FaultName;

/// A run with one log of three replicas, which acknowledged records from 1 s to 60 s.
pub(super) struct Run {
    pub(super) expected: Expected<'static>,
    pub(super) checks: Vec<Check>,
    pub(super) counts: Counts,
    pub(super) facts: HistoryFacts,
    pub(super) durability: DurabilityModel,
    pub(super) faults: Vec<FaultRecord>,
    pub(super) replicas: Option<ReplicaReport>,
    pub(super) cluster: Vec<Observation>,
    pub(super) brokers: BTreeMap<String, i32>,
    pub(super) baseline: Option<f64>,
    pub(super) liveness: Liveness,
    pub has_mirror: bool,
    pub(super) interrupted: Option<&'static str>,
    pub(super) driver_failures: Vec<String>,
}

pub(super) const QUEUE: LogRef = LogRef { topic: TopicRef(0), partition: 0 };

pub(super) fn settings(replication_factor: u16, min_insync_replicas: u16) -> TopicSettings {
    TopicSettings {
        partitions: 1,
        replication_factor,
        min_insync_replicas,
        unclean_leader_election: false,
        cleanup_policy: "delete".into(),
        retention_ms: 604_800_000,
        retention_bytes: -1,
        message_timestamp_type: "CreateTime".into(),
        flush_messages: i64::MAX,
        flush_ms: i64::MAX,
        // The judge reads only their names, to see that the cluster has reported them.
        properties: [MIN_INSYNC, UNCLEAN].map(|name| (name.into(), String::new())).into(),
    }
}

pub(super) fn check(kind: Kind) -> Check {
    let (name, verdict) = (kind.as_str().to_string(), CheckVerdict::Valid);
    Check { name, verdict, count: 0, because: None, findings: Vec::new() }
}

impl Run {
    /// Three in-sync replicas, and one fault: broker 3, a follower, is killed at 20 s.
    pub(super) fn new(acks: Acks, min_insync_replicas: u16) -> Run {
        let producer = ProducerSettings {
            transactional_id: None,
            sends_per_key: None,
            record_bytes: None,
            acks,
            idempotence: acks == Acks::All,
            retries: 10,
            in_flight_requests_max: 5,
            properties: BTreeMap::new(),
            library: String::new(),
        };
        let unacknowledged = acks == Acks::None;
        let producer = ProducerFacts {
            session: Session(1),
            name: "producer".into(),
            opened_ms: 500,
            settings: producer,
            ok: if unacknowledged { 0 } else { 1000 },
            fail: 0,
            info: 0,
            unacknowledged: if unacknowledged { 1000 } else { 0 },
            timed_out_ms: None,
        };
        let log = LogFacts {
            log: QUEUE,
            topic: "queue".into(),
            ok: producer.ok,
            unacknowledged: producer.unacknowledged,
            first_ok_ms: (!unacknowledged).then_some(1_000),
            last_ok_ms: (!unacknowledged).then_some(60_000),
            last_write_ms: Some(89_000),
            in_flight_ms: vec![(1_000, 60_000)],
            replicated_ms: Vec::new(),
            start: Some(0),
            end: Some(1000),
            leader_epoch: Some(1),
            finally_read: true,
            has_vanished: false,
            because: None,
        };
        let topic = TopicFacts {
            topic: TopicRef(0),
            name: "queue".into(),
            topic_id: [0; 16],
            settings: vec![(100, settings(3, min_insync_replicas))],
            deleted_ms: None,
        };
        let facts = HistoryFacts {
            topics: vec![topic],
            logs: vec![log],
            final_reads_complete: true,
            phases: vec![(89_500, Phase::FinalReads)],
            last_event_ms: 90_000,
            producers: vec![producer.clone()],
            ..HistoryFacts::default()
        };
        let counts = Counts {
            ok: producer.ok,
            ok_read: producer.ok,
            unacknowledged: producer.unacknowledged,
            ..Counts::default()
        };
        let run = Run {
            expected: Expected::default(),
            checks: Kind::all().map(check).collect(),
            counts,
            facts,
            durability: DurabilityModel::Isr,
            faults: Vec::new(),
            replicas: None,
            cluster: Vec::new(),
            brokers: [1, 2, 3].map(|id| (format!("n{id}"), id)).into(),
            baseline: Some(1.0),
            has_mirror: false,
            liveness: Liveness { measured: true, deadline_ms: 30_000, ..Liveness::default() },
            interrupted: None,
            driver_failures: Vec::new(),
        };
        run.seen(0, 1, 1, &[1, 2, 3]).fault("kill", &["n3"], 20_000, Destroys::Nothing)
    }

    /// A node did not return after the last fault, which was undone.
    pub(super) fn absent(mut self, node: &str, excuse: Option<&str>) -> Run {
        let fault = self.faults.last_mut().expect("there is a fault");
        (fault.state, fault.cleared_ms) = (FaultState::NotReturned, None);
        self.liveness.absent.push(UnrecoveredNode {
            node: node.into(),
            fault: Some(fault.id),
            state: "exit status: 1".into(),
            because: format!("{node} did not return"),
            excuse: excuse.map(String::from),
            logs: Vec::new(),
            lines: Vec::new(),
        });
        self
    }

    /// A new state of the log was observed.
    pub(super) fn seen(self, at_ms: u64, leader: i32, leader_epoch: i32, isr: &[i32]) -> Run {
        self.seen_with(at_ms, leader, leader_epoch, isr, &[])
    }

    /// Changes the replicas of the last observation.
    pub(super) fn on_replicas(mut self, replicas: &[i32]) -> Run {
        let Some(Observation::Partition(state)) = self.cluster.last_mut() else { panic!() };
        state.replicas = replicas.to_vec();
        self
    }

    pub(super) fn seen_with(
        mut self,
        at_ms: u64,
        leader: i32,
        leader_epoch: i32,
        isr: &[i32],
        elr: &[i32],
    ) -> Run {
        self.cluster.push(Observation::Partition(PartitionState {
            at_ms,
            topic: "queue".into(),
            partition: 0,
            leader,
            leader_epoch,
            replicas: vec![1, 2, 3],
            isr: isr.to_vec(),
            elr: elr.to_vec(),
            offline: Vec::new(),
            recreated_id: None,
        }));
        self
    }

    /// A record with acks=all was sent and acknowledged.
    pub(super) fn replicated(mut self, sent_ms: u64, acknowledged_ms: u64) -> Run {
        self.facts.logs[0].replicated_ms.push((sent_ms, acknowledged_ms));
        self
    }

    pub(super) fn blind(mut self, at_ms: u64) -> Run {
        self.cluster.push(Observation::Blind { at_ms, error: "timed out".into() });
        self
    }

    pub(super) fn fault(
        mut self,
        name: &str,
        nodes: &[&str],
        at_ms: u64,
        destroys: Destroys,
    ) -> Run {
        self.faults.push(FaultRecord {
            id: self.faults.len() as u32 + 1,
            name: name.into(),
            recipe: None,
            role: Role::One,
            partition: None,
            nodes: nodes.iter().map(|node| node.to_string()).collect(),
            state: FaultState::Cleared,
            destroys,
            consequences: FaultName::parse(name).expect("a fault").consequences().to_vec(),
            planned_ms: at_ms,
            asked_ms: Some(at_ms),
            confirmed_ms: Some(at_ms + 50),
            healed_ms: Some(at_ms + 5_000),
            cleared_ms: Some(at_ms + 6_000),
            for_ms: None,
            evidence: vec![evidence!("process_dead", "pid {pid} is dead", pid = 1)],
            parameters: BTreeMap::new(),
            legs: Vec::new(),
        });
        self
    }

    pub(super) fn wiped(self, node: &str, at_ms: u64) -> Run {
        self.fault("wipe", &[node], at_ms, Destroys::Disk)
    }

    pub(super) fn last_fault(mut self, change: impl FnOnce(&mut FaultRecord)) -> Run {
        change(self.faults.last_mut().expect("there is a fault"));
        self
    }

    pub(super) fn topic(mut self, change: impl FnOnce(&mut TopicSettings)) -> Run {
        change(&mut self.facts.topics[0].settings[0].1);
        self
    }

    pub(super) fn producer(mut self, change: impl FnOnce(&mut ProducerSettings)) -> Run {
        change(&mut self.facts.producers[0].settings);
        self
    }

    /// The client library gave up a send because of its age.
    pub(super) fn timed_out(mut self, at_ms: u64) -> Run {
        self.facts.producers[0].timed_out_ms = Some(at_ms);
        self
    }

    /// The records of all findings were read at this time.
    pub(super) fn read_at(mut self, at_ms: u64) -> Run {
        let findings = self.checks.iter_mut().flat_map(|check| &mut check.findings);
        findings.flat_map(|finding| &mut finding.evidence).for_each(|step| step.at_ms = at_ms);
        self
    }

    /// A check found records that were acknowledged between these times.
    pub(super) fn found(mut self, kind: Kind, count: u64, acknowledged: Option<(u64, u64)>) -> Run {
        let check =
            self.checks.iter_mut().find(|check| check.name == kind.as_str()).expect("all kinds");
        check.count += count;
        check.verdict =
            if kind == Kind::Unseen { CheckVerdict::Unknown } else { CheckVerdict::Invalid };
        let id = RecordId { session: Session(1), sequence: 7 };
        let (what, session) = ("polled".to_string(), 9);
        check.findings.push(Finding {
            cycle: Vec::new(),
            kind,
            log: QUEUE,
            topic: "queue".into(),
            count,
            first_offset: Some(7),
            last_offset: Some(7),
            ids: vec![id],
            outcome: acknowledged.map(|_| "ok".into()),
            first_ack_ms: acknowledged.map(|(first, _)| first),
            last_ack_ms: acknowledged.map(|(_, last)| last),
            last_sent_ms: None,
            because: "It was seen.".into(),
            evidence: vec![Evidence {
                index: None,
                at_ms: 20_000,
                what,
                session,
                id: Some(id),
                offset: Some(7),
                broker: None,
            }],
        });
        self
    }

    pub(super) fn with_outcome(mut self, outcome: &str) -> Run {
        let findings = self.checks.iter_mut().flat_map(|check| check.findings.iter_mut());
        findings.for_each(|finding| finding.outcome = Some(outcome.into()));
        self
    }

    pub(super) fn lost(self, first_ms: u64, last_ms: u64) -> Run {
        self.found(Kind::LostWrite, 12, Some((first_ms, last_ms)))
    }

    /// The records that were found had been sent at this time, and were acknowledged without an
    /// offset.
    pub(super) fn without_offset(mut self, sent_ms: u64) -> Run {
        let findings = self.checks.iter_mut().flat_map(|check| check.findings.iter_mut());
        for finding in findings {
            (finding.first_offset, finding.last_offset) = (None, None);
            finding.last_sent_ms = Some(sent_ms);
        }
        self
    }

    pub(super) fn unknown(mut self, kind: Kind) -> Run {
        let check =
            self.checks.iter_mut().find(|check| check.name == kind.as_str()).expect("all kinds");
        check.verdict = CheckVerdict::Unknown;
        check.because = Some("the final reads are not complete".into());
        self
    }

    pub(super) fn judge(&self) -> Judgement {
        judge(Inputs {
            expected: self.expected,
            has_mirror: self.has_mirror,
            driver_failures: &self.driver_failures,
            durability: self.durability,
            checks: &self.checks,
            counts: &self.counts,
            facts: &self.facts,
            faults: &self.faults,
            replicas: self.replicas.as_ref(),
            cluster: &self.cluster,
            brokers: &self.brokers,
            baseline: self.baseline,
            liveness: &self.liveness,
            interrupted: self.interrupted,
        })
    }
}
