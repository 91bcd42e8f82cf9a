//! Facts of synthetic runs.

use highwater_reports as reports;
use model::cluster::{Observation, PartitionState};
use model::evidence::EvidenceItem;
use model::fault::{Destroys, FaultRecord, FaultState, Role};
use model::finding::{Check, CheckVerdict, Counts, Evidence, Finding, Kind};
use model::history::{LogRef, Phase, RecordId, Session, TopicRef};
use model::loss_timeline::{
    CopyFate, ElectedFrom, Forensics, Leadership, LogEvent, LossTimeline, Removal, ReplicaCopy,
};
use model::outage_incident::{
    GoverningSetting, Operation, OutageIncident, OutagePhase, PhaseKind, Place,
};
use model::outages::{LossWindow, Outage, Outages};
use model::premise::Basis;
use model::settings::{Acks, ConsumerSettings, Isolation, ProducerSettings, TopicSettings};
use model::unrecovered_node::UnrecoveredNode;
use model::verdict::{Availability, Promise, Reached, Recovery, SCHEMA, Verdict, VerdictKind};
use reports::facts::{
    Alert, Excerpt, Facts, Metrics, NearbyOperation, NearbyOperations, RunInfo, ScrapeGap, Series,
};
use std::collections::BTreeMap;

/// The size of a synthetic run.
#[derive(Clone, Copy)]
pub struct Size {
    pub buckets: usize,
    pub partitions: u32,
    pub observations: usize,
    pub faults: u32,
    pub excerpts: usize,
}

pub const SMALL: Size =
    Size { buckets: 120, partitions: 3, observations: 40, faults: 4, excerpts: 2 };
pub const LARGE: Size =
    Size { buckets: 1000, partitions: 64, observations: 2000, faults: 300, excerpts: 24 };

/// A synthetic run with `text` in every field that can contain text from outside.
pub fn facts(size: Size, text: &str) -> Facts {
    let properties = BTreeMap::from([("min.insync.replicas".to_string(), text.to_string())]);
    let node = |n: u32| format!("n{}", n % 3 + 1);
    let settings = |n: u32| [(text.to_string(), Some(format!("{text}{n}"))), ("z".into(), None)];
    let brokers = (0..3).map(|n| (node(n), settings(n).into())).collect();
    let duration_ms = size.buckets as u64 * 250;
    Facts {
        tiers: None,
        info: RunInfo {
            compare: Some(format!("highwater compare {text}")),
            is_external: false,
            user_names: Default::default(),
            plan: text.to_string(),
            target: "bundled ×3".into(),
            settings: text.to_string(),
            seed: 42,
            started_wall_ms: 1_795_246_440_123,
            duration_ms,
            again: text.to_string(),
            next: Some(text.to_string()),
            directory: text.to_string(),
            versions: BTreeMap::from([("client".into(), text.to_string())]),
            machine: BTreeMap::from([("cores".into(), "2".into())]),
            workload: "queue".into(),
            profile: "timeouts: fast profile, deadline 1000 ms".into(),
            interrupted: true,
        },
        verdict: verdict(size, text),
        mirror: None,
        program: None,
        overlapping_faults: 0,
        observations: (0..size.observations)
            .map(|n| observation(n as u64, size.partitions, text))
            .collect(),
        topics: BTreeMap::from([("events".into(), topic(size.partitions, &properties))]),
        producers: vec![ProducerSettings {
            transactional_id: None,
            sends_per_key: None,
            record_bytes: None,
            acks: Acks::All,
            idempotence: true,
            retries: 5,
            in_flight_requests_max: 5,
            properties: properties.clone(),
            library: text.to_string(),
        }],
        consumers: vec![ConsumerSettings {
            group: None,
            isolation: Isolation::ReadCommitted,
            properties,
            library: text.to_string(),
        }],
        brokers,
        series: series(size.buckets),
        metrics: metrics(size.buckets, text),
        errors: BTreeMap::from([(text.to_string(), 3)]),
        excerpts: (0..size.excerpts)
            .map(|n| Excerpt {
                node: node(n as u32),
                at_ms: n as u64 * 100,
                around: text.to_string(),
                lines: vec![text.chars().cycle().take(300).collect(); 30],
            })
            .collect(),
        forensics: Some(forensics(text)),
        loss_context: Default::default(),
        nearby: (1..=60).map(|number| nearby(number, text)).collect(),
        files: vec![("verdict.json".into(), text.to_string())],
    }
}

/// What happened to the records of the first finding.
fn forensics(text: &str) -> Forensics {
    let copy = |node: &str, fate| ReplicaCopy { node: node.into(), in_sync: true, fate };
    let timeline = LossTimeline {
        log: LogRef { topic: TopicRef(0), partition: 0 },
        topic: text.to_string(),
        count: 1200,
        first_offset: Some(0),
        last_offset: Some(1199),
        first_ack_ms: 100,
        last_ack_ms: 2000,
        acks: Some(Acks::All),
        acknowledged_by: Some(Leadership {
            leader: "n1".into(),
            leader_epoch: 3,
            isr: vec!["n1".into(), text.to_string()],
        }),
        copies: vec![
            copy("n1", Some(CopyFate::Destroyed { at_ms: 2100, fault: 2, name: text.into() })),
            copy("n2", Some(CopyFate::Truncated { at_ms: 3000, to_offset: 0 })),
            copy("n3", None),
        ],
        removal: Some(Removal::Election {
            at_ms: Some(2500),
            leader: Some("n1".into()),
            leader_epoch: 4,
            log_end_offset: 0,
            elected_from: Some(ElectedFrom::Neither),
        }),
        events: vec![LogEvent::Truncated {
            at_ms: 3000,
            node: text.to_string(),
            from_offset: Some(1200),
            to_offset: 0,
        }],
    };
    Forensics {
        schema: model::loss_timeline::SCHEMA.into(),
        biographies: vec![timeline],
        omitted: 7,
        unreadable: vec![text.to_string()],
    }
}

fn nearby(number: usize, text: &str) -> NearbyOperations {
    let operation = |at: i64| NearbyOperation {
        at_ms: 90 + at as u64,
        client: "p1".into(),
        operation: "send".into(),
        partition: "events-0".into(),
        first_offset: Some(at),
        last_offset: Some(at),
        result: text.to_string(),
        concerned: at == 5,
    };
    let operations = (0..15).map(operation).collect();
    NearbyOperations { check: "lost-write".into(), number, operations, omitted: 7 }
}

fn outages(partitions: u32, text: &str) -> Option<Outages> {
    let outage = |number| Outage {
        partition: Some(format!("{text}-{number}")),
        from_ms: 700,
        to_ms: 9_100 - u64::from(number),
        faults: vec![1, 2, 3, 4],
    };
    Some(Outages { share: 0.75, longest: (0..partitions).map(outage).collect() })
}

/// Those with an even id are of reads.
fn outage_incident(id: u32, text: &str) -> OutageIncident {
    let from_ms = u64::from(id) * 700;
    let phase = |kind, from: u64, to: u64, setting: Option<(Place, &str, &str)>| OutagePhase {
        kind,
        from_ms: from_ms + from,
        to_ms: from_ms + to,
        setting: setting.map(|(place, name, value)| GoverningSetting {
            place,
            name: name.into(),
            value: value.into(),
            basis: Basis::Assumed,
        }),
    };
    let session = (Place::Controller, "broker.session.timeout.ms", "9000");
    let timeout = (Place::Producer, "socket.timeout.ms", "60000");
    OutageIncident {
        operation: if id.is_multiple_of(2) { Operation::Read } else { Operation::Write },
        partition: format!("{text}-0"),
        partitions: 3,
        from_ms,
        to_ms: from_ms + 600,
        is_open: false,
        fault: Some(id),
        phases: vec![
            phase(PhaseKind::LeaderDetection, 0, 150, Some(session)),
            phase(PhaseKind::Unexplained, 150, 160, None),
            phase(PhaseKind::RequestTimeout, 160, 600, Some(timeout)),
            phase(PhaseKind::Backlog, 600, 700, None),
        ],
    }
}

fn loss(number: u32, text: &str) -> LossWindow {
    LossWindow {
        partition: format!("{text}-{number}"),
        count: 6_907,
        first_ack_ms: 1_000,
        last_ack_ms: 4_300,
        fault: Some(3),
        exposure_ms: Some(1_100),
        one_copy_ms: Some(2_600),
        below_min_isr_ms: None,
    }
}

pub fn verdict(size: Size, text: &str) -> Verdict {
    Verdict {
        objectives: Vec::new(),
        obligations: Vec::new(),
        failovers: Vec::new(),
        premises: Vec::new(),
        unrecovered: Default::default(),
        schema: SCHEMA.into(),
        plan: text.to_string(),
        target: "bundled ×3".into(),
        seed: 42,
        defects: vec![text.to_string()],
        promise: text.to_string(),
        verdict: VerdictKind::Broken,
        because: text.to_string(),
        promises: vec![
            promise("durability", VerdictKind::Broken, text),
            promise("order", VerdictKind::Held, text),
            promise("isolation", VerdictKind::NotPromised, text),
            promise("liveness", VerdictKind::Unknown, text),
        ],
        checks: vec![
            Check {
                name: "lost-write".into(),
                verdict: CheckVerdict::Invalid,
                count: 1000,
                because: None,
                findings: (0..60).map(|n| finding(n, text)).collect(),
            },
            Check {
                name: "unseen".into(),
                verdict: CheckVerdict::Unknown,
                count: 0,
                because: Some(text.to_string()),
                findings: Vec::new(),
            },
        ],
        tested: String::new(),
        weaker_defaults: Vec::new(),
        not_checked: Vec::new(),
        counts: Counts { ok: 1_234_567, fail: 1, info: 2, read: 1_234_000, ..Counts::default() },
        availability: Availability {
            request: 0.99999,
            latency_max_ms: 80.0,
            deadline_ms: 1000,
            writes: outages(size.partitions, text),
            reads: outages(size.partitions, text),
            incidents: (1..=size.faults.min(400)).map(|id| outage_incident(id, text)).collect(),
            metadata: Some(Outages { share: 1.0, longest: Vec::new() }),
            ..Default::default()
        },
        faults: (1..=size.faults).map(|id| fault(id, text)).collect(),
        absent: vec![absent(text)],
        recoveries: (1..=size.faults)
            .map(|fault| Recovery { fault, pause_ms: 310, ..Recovery::default() })
            .collect(),
        losses: (0..size.partitions).map(|number| loss(number, text)).collect(),
        reached: vec![Reached { state: text.to_string(), count: 0 }],
        warnings: vec![text.to_string()],
        injections: u64::from(size.faults),
        faults_with_sends_in_flight: u64::from(size.faults),
        sends_in_flight_by_fault: BTreeMap::from([(text.to_string(), size.faults.into())]),
        duration_ms: size.buckets as u64 * 250,
        harness_pauses: Vec::new(),
    }
}

fn absent(text: &str) -> UnrecoveredNode {
    UnrecoveredNode {
        node: "n2".into(),
        fault: Some(1),
        state: text.to_string(),
        because: text.to_string(),
        excuse: None,
        logs: Vec::new(),
        lines: vec![text.to_string(); 20],
    }
}

fn promise(name: &str, verdict: VerdictKind, text: &str) -> Promise {
    let (promised, because) = (text.to_string(), text.to_string());
    Promise { name: name.to_string(), verdict, promised, because, count: 1, checks: Vec::new() }
}

fn finding(number: u64, text: &str) -> Finding {
    let id = RecordId { session: Session(1), sequence: number };
    let evidence = |at_ms| Evidence {
        index: None,
        at_ms,
        what: text.to_string(),
        session: 1,
        id: Some(id),
        offset: Some(9),
        broker: None,
    };
    Finding {
        cycle: Vec::new(),
        kind: Kind::LostWrite,
        log: LogRef { topic: TopicRef(0), partition: 0 },
        topic: text.to_string(),
        count: number + 1,
        first_offset: Some(number as i64),
        last_offset: Some(number as i64 + 7),
        ids: vec![id],
        outcome: Some("ok".into()),
        first_ack_ms: Some(100),
        last_ack_ms: Some(2000),
        last_sent_ms: None,
        because: text.to_string(),
        evidence: (0..6).map(evidence).collect(),
    }
}

pub fn fault(id: u32, text: &str) -> FaultRecord {
    let at_ms = u64::from(id) * 700;
    FaultRecord {
        id,
        name: if id.is_multiple_of(2) { "kill".into() } else { text.to_string() },
        recipe: Some(text.to_string()),
        role: if id.is_multiple_of(3) { Role::Node(text.to_string()) } else { Role::Leader },
        partition: Some(text.to_string()),
        nodes: vec![if id.is_multiple_of(5) {
            text.to_string()
        } else {
            format!("n{}", id % 3 + 1)
        }],
        state: FaultState::Cleared,
        destroys: Destroys::Nothing,
        consequences: Vec::new(),
        planned_ms: at_ms,
        asked_ms: Some(at_ms),
        confirmed_ms: Some(at_ms + 5),
        healed_ms: Some(at_ms + 300),
        cleared_ms: Some(at_ms + 400),
        for_ms: Some(300),
        evidence: vec![EvidenceItem::new("text", text.to_string(), Vec::new())],
        parameters: BTreeMap::new(),
        legs: Vec::new(),
    }
}

fn observation(number: u64, partitions: u32, text: &str) -> Observation {
    let at_ms = number * 100;
    match number % 50 {
        7 => Observation::Blind { at_ms, error: text.to_string() },
        8 => Observation::Node { at_ms, node: text.to_string(), pid: 0, state: text.to_string() },
        _ => Observation::Partition(PartitionState {
            at_ms,
            topic: text.to_string(),
            partition: (number % u64::from(partitions)) as u32,
            leader: (number % 4) as i32 - 1,
            leader_epoch: number as i32,
            replicas: vec![1, 2, 3],
            isr: vec![1, 2],
            elr: vec![3],
            offline: Vec::new(),
            recreated_id: None,
        }),
    }
}

fn topic(partitions: u32, properties: &BTreeMap<String, String>) -> TopicSettings {
    TopicSettings {
        partitions,
        replication_factor: 3,
        min_insync_replicas: 2,
        unclean_leader_election: false,
        cleanup_policy: "delete".into(),
        retention_ms: -1,
        retention_bytes: -1,
        message_timestamp_type: "CreateTime".into(),
        flush_messages: i64::MAX,
        flush_ms: i64::MAX,
        properties: properties.clone(),
    }
}

fn series(buckets: usize) -> Series {
    let wave = |n: usize| 2000 + (n * 7919 % 777) as u32;
    let milliseconds = |n: usize| (!n.is_multiple_of(9)).then_some((n * 31 % 997) as f32 / 3.0);
    Series {
        bucket_ms: 250,
        offered: (0..buckets).map(wave).collect(),
        ok: (0..buckets).map(|n| wave(n) - 300).collect(),
        fail: (0..buckets).map(|n| (n % 100) as u32).collect(),
        info: (0..buckets).map(|n| (n % 90) as u32).collect(),
        unacknowledged: vec![0; buckets],
        late: (0..buckets).map(|n| (n % 110) as u32).collect(),
        latency_p50_ms: (0..buckets).map(milliseconds).collect(),
        latency_p99_ms: (0..buckets).map(|n| milliseconds(n + 1)).collect(),
        latency_max_ms: (0..buckets).map(|n| milliseconds(n + 2)).collect(),
        unread: (0..buckets as u64).map(|n| n * 13 % 4001).collect(),
        phases: vec![(Phase::Baseline, 0), (Phase::Faults, 6000), (Phase::Done, 90_000)],
    }
}

fn metrics(buckets: usize, text: &str) -> Metrics {
    let number = |at: usize| (at % 5 != 4).then_some((at % 3) as u64 * 7_000);
    let numbers: Vec<Option<u64>> = (0..buckets.min(600)).map(number).collect();
    let fired: Vec<(u64, u64)> = (0..20).map(|at| (at * 2_000, at * 2_000 + 1_000)).collect();
    Metrics {
        missing: None,
        bucket_ms: 1_000,
        under_replicated: numbers.clone(),
        offline: numbers.clone(),
        isr_shrinks: numbers.clone(),
        lag_max: numbers.clone(),
        active_controllers: numbers,
        scrape_gaps: (0..400)
            .map(|at| ScrapeGap {
                node: format!("n{}{text}", at % 20),
                from_ms: at * 100,
                to_ms: at * 100 + 70,
                reason: text.to_string(),
            })
            .collect(),
        alerts: vec![
            Alert { rule: text.to_string(), fired, not_applicable: None },
            Alert {
                rule: text.to_string(),
                fired: Vec::new(),
                not_applicable: Some(text.to_string()),
            },
        ],
        undetected: vec![text.to_string(); 20],
    }
}

/// A run that ended before anything was sent.
pub fn empty_run() -> Facts {
    let mut facts = facts(SMALL, "");
    facts.info = RunInfo::default();
    facts.observations.clear();
    facts.topics.clear();
    facts.producers.clear();
    facts.consumers.clear();
    facts.brokers.clear();
    facts.series = Series::default();
    facts.metrics = Metrics::default();
    facts.errors.clear();
    facts.excerpts.clear();
    facts.forensics = None;
    facts.nearby.clear();
    facts.files.clear();
    let verdict = &mut facts.verdict;
    verdict.verdict = VerdictKind::Unknown;
    verdict.defects.clear();
    verdict.promises.clear();
    verdict.checks.clear();
    verdict.counts = Counts::default();
    verdict.availability = Availability::default();
    verdict.faults.clear();
    verdict.absent.clear();
    verdict.recoveries.clear();
    verdict.losses.clear();
    verdict.reached.clear();
    verdict.warnings.clear();
    (verdict.injections, verdict.duration_ms) = (0, 0);
    verdict.faults_with_sends_in_flight = 0;
    verdict.sends_in_flight_by_fault.clear();
    facts
}
