//! Tests of all renderers: hostile text is escaped, the page stays small for large runs, the same facts give the same bytes, and an
//! empty run is rendered too.

use highwater_reports as reports;
use model::biography::{
    Biography, CopyFate, ElectedFrom, Forensics, Leadership, LogEvent, Removal, ReplicaCopy,
};
use model::cluster::{Observation, PartitionState};
use model::evidence::EvidenceItem;
use model::fault::{Destroys, FaultRecord, FaultState, Leg, Role};
use model::finding::{Check, CheckVerdict, Counts, Evidence, Finding, Kind};
use model::history::{LogRef, Phase, RecordId, Session, TopicRef};
use model::outages::{LossWindow, Outage, Outages};
use model::settings::{Acks, ConsumerSettings, Isolation, ProducerSettings, TopicSettings};
use model::unrecovered_node::UnrecoveredNode;
use model::verdict::{Availability, Promise, Reached, Recovery, SCHEMA, Verdict, VerdictKind};
use reports::facts::{
    Alert, Cell, Comparison, Excerpt, Facts, Metrics, NearbyOperation, NearbyOperations, RunInfo,
    ScrapeGap, Series,
};
use std::collections::BTreeMap;

/// Text that could end a text node, an attribute, a comment, a script, a style or a CDATA section, or send commands to a terminal.
const HOSTILE: &str = "</pre></title></style></svg><script>alert(1)</script><img src=\"http://x.test/a.png\" \
                       onerror='alert(2)'>&lt;]]>--><!-- \u{1b}[31m\u{0}\u{8}\u{7f} ${x} {{ x }} {% x %} | ` \\ é";
const REPORT_BYTES_MAX: usize = 2_000_000;

/// The size of a synthetic run.
#[derive(Clone, Copy)]
struct Size {
    buckets: usize,
    partitions: u32,
    observations: usize,
    faults: u32,
    excerpts: usize,
}

const SMALL: Size = Size { buckets: 120, partitions: 3, observations: 40, faults: 4, excerpts: 2 };
const LARGE: Size =
    Size { buckets: 1000, partitions: 64, observations: 2000, faults: 300, excerpts: 24 };

/// A synthetic run with `text` in every field that can contain text from outside.
fn facts(size: Size, text: &str) -> Facts {
    let properties = BTreeMap::from([("min.insync.replicas".to_string(), text.to_string())]);
    let node = |n: u32| format!("n{}", n % 3 + 1);
    let settings = |n: u32| [(text.to_string(), Some(format!("{text}{n}"))), ("z".into(), None)];
    let brokers = (0..3).map(|n| (node(n), settings(n).into())).collect();
    let duration_ms = size.buckets as u64 * 250;
    Facts {
        info: RunInfo {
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
        observations: (0..size.observations)
            .map(|n| observation(n as u64, size.partitions, text))
            .collect(),
        topics: BTreeMap::from([("events".into(), topic(size.partitions, &properties))]),
        producers: vec![ProducerSettings {
            transactional_id: None,
            sends_per_key: None,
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
        nearby: (1..=60).map(|number| nearby(number, text)).collect(),
        files: vec![("verdict.json".into(), text.to_string())],
    }
}

/// What happened to the records of the first finding.
fn forensics(text: &str) -> Forensics {
    let copy = |node: &str, fate| ReplicaCopy { node: node.into(), in_sync: true, fate };
    let biography = Biography {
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
        schema: model::biography::SCHEMA.into(),
        biographies: vec![biography],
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

fn verdict(size: Size, text: &str) -> Verdict {
    Verdict {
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
        counts: Counts { ok: 1_234_567, fail: 1, info: 2, read: 1_234_000, ..Counts::default() },
        availability: Availability {
            request: 0.99999,
            deadline_ms: 1000,
            writes: outages(size.partitions, text),
            reads: outages(size.partitions, text),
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
        faults_with_sends_in_flight: Some(u64::from(size.faults)),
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

fn fault(id: u32, text: &str) -> FaultRecord {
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
fn empty_run() -> Facts {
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
    verdict.faults_with_sends_in_flight = None;
    verdict.sends_in_flight_by_fault.clear();
    facts
}

/// The tags and attribute names of a page in order. Text must not change them.
fn structure(page: &str) -> Vec<String> {
    let mut found = Vec::new();
    for part in page.split('<').skip(1) {
        let name = |c: char| c.is_ascii_alphanumeric() || "/!-".contains(c);
        let tag: String = part.chars().take_while(|c| name(*c)).collect();
        let inside = part.split('>').next().unwrap_or_default();
        let attributes: Vec<&str> =
            inside.split('"').step_by(2).filter(|words| words.trim_end().ends_with('=')).collect();
        found.push(format!("{tag} {}", attributes.concat()));
    }
    found
}

#[test]
fn hostile_text_is_escaped_in_the_page() {
    let (hostile, plain) =
        (reports::html::render(&facts(SMALL, HOSTILE)), reports::html::render(&facts(SMALL, "x")));
    assert!(
        !hostile.contains("<script") && !hostile.contains("<img") && !hostile.contains("<!-- ")
    );
    assert!(hostile.contains("&lt;script&gt;") || hostile.contains("&#60;script&#62;"));
    let (hostile, plain) = (structure(&hostile), structure(&plain));
    for (number, (hostile, plain)) in hostile.iter().zip(&plain).enumerate() {
        assert_eq!(hostile, plain, "tag {number} of the page");
    }
    assert_eq!(hostile.len(), plain.len());
}

#[test]
fn the_page_loads_nothing_and_runs_nothing() {
    let page = reports::html::render(&facts(SMALL, "x"));
    assert!(page.contains("http-equiv=\"Content-Security-Policy\" content=\"default-src 'none';"));
    for word in ["http://", "https://", "<script", "<link", "<iframe", "@import", " src=", "url("] {
        assert!(!page.contains(word), "the page holds {word}");
    }
}

#[test]
fn every_tag_is_closed() {
    for facts in [facts(SMALL, HOSTILE), facts(LARGE, "x"), empty_run()] {
        let mut open: Vec<String> = Vec::new();
        for part in reports::html::render(&facts).split('<').skip(1) {
            let inside = part.split('>').next().expect("a tag");
            let name = inside.split([' ', '\n']).next().expect("a name").to_string();
            let void = ["meta", "!DOCTYPE", "br", "img"].contains(&name.as_str());
            match name.strip_prefix('/') {
                Some(name) => assert_eq!(open.pop().as_deref(), Some(name)),
                None if void || inside.ends_with('/') => {}
                None => open.push(name),
            }
        }
        assert!(open.is_empty(), "left open: {open:?}");
    }
}

#[test]
fn the_page_of_a_large_run_stays_small() {
    for text in ["a log line of a broker that has a lot to say about its replicas", HOSTILE] {
        let page = reports::html::render(&facts(LARGE, text));
        assert!(page.len() < REPORT_BYTES_MAX, "{} bytes", page.len());
    }
}

/// A soak of days: a fault every few seconds, each with as much evidence as a fault can have, and leaders that change all the time.
#[test]
fn the_page_of_a_soak_stays_small() {
    let size = Size { observations: 100_000, faults: 5000, ..LARGE };
    let mut facts = facts(size, "pid 4711 is dead: its start time changed");
    for fault in &mut facts.verdict.faults {
        fault.evidence = vec![fault.evidence[0].clone(); 100];
    }
    let page = reports::html::render(&facts);
    assert!(page.len() < REPORT_BYTES_MAX, "{} bytes", page.len());
    for words in [
        "Showing the 1,000 longest of 5,000 bands.",
        "300 of 5,000 faults as a table; all are in faults.jsonl",
        "; 90 more in faults.jsonl",
        "Showing the 300 with the longest outages, of 5,000 faults",
        "Showing the 2,500 longest of ",
        " states; all are in cluster.jsonl.",
    ] {
        assert!(page.contains(words), "{words}");
    }
}

#[test]
fn the_legend_has_the_leaders_of_the_run() {
    let mut facts = facts(SMALL, "x");
    for observation in &mut facts.observations {
        if let Observation::Partition(state) = observation {
            state.leader = if state.leader < 0 { -1 } else { 100 + state.leader };
        }
    }
    let page = text_of(&reports::html::render(&facts));
    assert!(page.contains("coloured by leader: 100 101 102 ; lower"), "{page}");
}

#[test]
fn the_page_says_what_it_leaves_out() {
    let page = reports::html::render(&facts(LARGE, "x"));
    assert!(page.contains("Showing 40 of 60 findings"));
    assert!(page.contains("Showing 32 of 64 partitions"));
    assert!(page.contains("300 faults as a table"));
}

#[test]
fn anomalies_that_kafka_allows_are_no_findings() {
    let mut facts = facts(SMALL, "x");
    let check = &mut facts.verdict.checks[0];
    let found = format!(" {}", check.name);
    assert!(reports::markdown::render(&facts).contains(&found));
    facts.verdict.checks[0].verdict = CheckVerdict::Valid;
    assert!(!reports::markdown::render(&facts).contains(&found));
    assert!(reports::html::worst_findings(&facts.verdict).is_empty());
}

#[test]
fn a_fault_that_followed_its_role_has_a_band_for_each_leg() {
    let mut facts = facts(SMALL, "x");
    let leg = |node: &str, asked_ms, cleared_ms| Leg {
        nodes: vec![node.into()],
        peers: vec!["n3".into()],
        asked_ms,
        cleared_ms,
    };
    let legs = vec![leg("n1", 700, Some(800)), leg("n2", 800, Some(900)), leg("n1", 900, None)];
    let nodes = vec!["n1".into(), "n2".into()];
    facts.verdict.faults = vec![FaultRecord { nodes, legs, ..fault(1, "stall") }];
    let page = reports::html::render(&facts);
    assert_eq!(page.matches("class=\"fault stall\"").count(), 3);
}

#[test]
fn metrics_are_shown_if_there_are_any() {
    let mut facts = facts(SMALL, "x");
    let heading = "<b>Metrics</b>";
    let page = reports::html::render(&facts);
    assert!(page.contains(heading) && page.contains("would have fired"));
    assert!(page.contains("did not respond from"), "a missing response is not a zero");
    facts.metrics = Metrics { missing: Some("bring the <jar>".into()), ..Metrics::default() };
    let page = reports::html::render(&facts);
    assert!(!page.contains(heading) && page.contains("<b>No metrics:</b> bring the &lt;jar&gt;."));
    assert!(!page.contains("would have fired"));
    facts.metrics.missing = None;
    assert!(
        !reports::html::render(&facts).contains("etrics</b>"),
        "a run of an older version has no metrics"
    );
}

/// The words of a page without its tags.
fn text_of(page: &str) -> String {
    let texts = page.split('<').filter_map(|part| part.split_once('>'));
    let words = texts.flat_map(|(_, text)| text.split_whitespace());
    words.collect::<Vec<_>>().join(" ").replace("&#62;", ">")
}

#[test]
fn outages_of_reads_and_metadata_are_in_every_report() {
    let facts = facts(SMALL, "x");
    let page = text_of(&reports::html::render(&facts));
    // The longest outage with its share, partition and faults.
    for words in
        ["read 75.00 % 8.4 s 700 ms x-0 x n2 (leader)", "reach the controller not measured"]
    {
        assert!(page.contains(words), "{words}: {page}");
    }
    for text in [reports::text::run(&facts), reports::markdown::render(&facts)] {
        assert!(text.contains("reads 8.4 s, metadata none"), "{text}");
    }
    let compared = comparison("x");
    assert!(reports::text::comparison(&compared).contains("reads   8.4 s  metadata    0 ms"));
    assert!(reports::compare::render(&compared).contains("reads 8.4 s, metadata none"));
}

#[test]
fn loss_windows_are_in_every_report() {
    let facts = facts(SMALL, "x");
    let page = text_of(&reports::html::render(&facts));
    assert!(page.contains("x-0 6,907 1.0 s to 4.3 s 3.3 s 3 1.1 s 2.6 s –"), "{page}");
    for text in [reports::text::run(&facts), reports::markdown::render(&facts)] {
        let loss = "6,907 records of x-0, acknowledged from 1.0 s to 4.3 s; the oldest 1.1 s before fault 3";
        assert!(text.contains(loss), "{text}");
    }
}

#[test]
fn a_recovery_that_was_not_reached_is_shown_with_its_lower_bound() {
    let mut facts = facts(SMALL, "x");
    let mut shown = |recovery: Recovery| {
        facts.verdict.recoveries = vec![recovery];
        text_of(&reports::html::render(&facts))
    };
    let unrecovered = Recovery {
        unrecovered_ms: Some(5_000),
        incomplete_isr_ms: Some(6_200),
        next_fault_ms: Some(6_200),
        ..Recovery::default()
    };
    let page = shown(unrecovered.clone());
    assert!(page.contains("not recovered before the next fault: > 5.0 s"), "{page}");
    assert!(page.contains("not full before the next fault: > 6.2 s"), "{page}");
    let page = shown(Recovery { next_fault_ms: None, ..unrecovered });
    assert!(page.contains("not recovered before the end of the load: > 5.0 s"), "{page}");
    let page = shown(Recovery { recovery_time_ms: Some(3_000), ..Recovery::default() });
    assert!(!page.contains("not recovered"), "{page}");
}

#[test]
fn the_operations_near_a_finding_are_folded_below_it() {
    let page = reports::html::render(&facts(SMALL, "x"));
    let section = page.split("<section class=\"finding\">").nth(2).expect("a finding");
    let folded = section.split("<details><summary>Operations on the partition").nth(1);
    let text = text_of(folded.expect("operations"));
    assert!(text.contains("95 ms p1 send events-0 5 x yes"), "{text}");
    assert!(text.contains("7 further operations"), "{text}");
}

#[test]
fn facts_of_older_versions_are_rendered() {
    let mut facts = facts(SMALL, "x");
    facts.verdict.availability = Availability { request: 0.5, ..Availability::default() };
    facts.verdict.losses.clear();
    facts.verdict.recoveries = vec![Recovery { fault: 1, ..Recovery::default() }];
    let mut stored = serde_json::to_value(&facts).expect("facts are data");
    stored.as_object_mut().expect("a table").remove("nearby");
    // Fields without a value are not written, so these are the facts of a version that did not know them.
    for field in ["writes", "reads", "metadata", "controller"] {
        assert_eq!(stored["verdict"]["availability"].get(field), None, "{field}");
    }
    let read: Facts = serde_json::from_value(stored).expect("older facts can be read");
    let page = reports::html::render(&read);
    assert!(page.ends_with("</html>") && !page.contains("Loss windows"));
    assert!(!page.contains("not measured") && !page.contains("Operations on the partition"));
    assert!(!reports::text::run(&read).contains("longest of"));
}

#[test]
fn the_same_facts_give_the_same_bytes() {
    let (one, two) = (facts(SMALL, HOSTILE), facts(SMALL, HOSTILE));
    assert_eq!(reports::html::render(&one), reports::html::render(&two));
    assert_eq!(reports::junit::render(&one), reports::junit::render(&two));
    assert_eq!(reports::markdown::render(&one), reports::markdown::render(&two));
    assert_eq!(reports::text::run(&one), reports::text::run(&two));
}

#[test]
fn stored_facts_give_the_same_page() {
    let facts = facts(SMALL, HOSTILE);
    let stored = serde_json::to_string(&facts).expect("facts are data");
    let read: Facts = serde_json::from_str(&stored).expect("what was written can be read");
    assert_eq!(reports::html::render(&facts), reports::html::render(&read));
}

#[test]
fn the_log_of_a_node_that_did_not_return_is_in_every_report() {
    let mut facts = facts(SMALL, "x");
    facts.verdict.absent[0].lines = vec!["ERROR no meta.properties".to_string()];
    for report in
        [reports::html::render(&facts), reports::text::run(&facts), reports::junit::render(&facts)]
    {
        assert!(report.contains("ERROR no meta.properties"), "{report}");
    }
    let xml = reports::junit::render(&facts);
    let failure = xml.split("<error").nth(1).expect("liveness is unknown");
    assert!(
        failure.split("</error").next().is_some_and(|text| text.contains("no meta.properties"))
    );
}

#[test]
fn every_report_says_what_happened_to_lost_records() {
    let facts = facts(SMALL, "x");
    let page = reports::html::render(&facts);
    assert!(page.contains("What happened to 7 further lost records was not determined"));
    assert_eq!(page.matches("What happened to them").count(), 1, "not for each of the findings");
    for report in [page, reports::text::run(&facts), reports::markdown::render(&facts)] {
        for part in [
            "n1 acknowledged 1,200 records (offsets 0 to 1,199, acks=all) in leader epoch 3",
            "with the ISR n1, x",
            "At 2.5 s the controller elected n1 (in neither the ISR nor the ELR) for leader epoch 4",
            "n1 lost its copy by fault 2 (x) at 2.1 s",
            "n2 truncated its log to offset 0 at 3.0 s",
        ] {
            assert!(report.contains(part), "{part}: {report}");
        }
    }
}

#[test]
fn junit_has_a_failure_for_broken_and_an_error_for_unknown() {
    for text in [HOSTILE, "x", ""] {
        let xml = reports::junit::render(&facts(SMALL, text));
        let report = quick_junit::Report::deserialize_from_str(&xml)
            .unwrap_or_else(|error| panic!("not JUnit: {error}\n{xml}"));
        // Four promises and the run itself: broken and unknown must both turn a build red.
        assert_eq!((report.tests, report.failures, report.errors), (5, 2, 1));
        assert!(!xml.contains("<skipped"), "skipped would be green");
        assert!(xml.chars().all(|c| c >= ' ' || "\n\t\r".contains(c)), "not XML 1.0");
    }
}

#[test]
fn a_markdown_table_keeps_its_columns() {
    let summary = reports::markdown::render(&facts(SMALL, HOSTILE));
    let rows: Vec<&str> = summary.lines().filter(|line| line.starts_with("| ")).collect();
    assert_eq!(rows.len(), 1 + 4, "a head and four promises:\n{summary}");
    for row in rows {
        let bars = row.replace("\\\\", "").replace("\\|", "").matches('|').count();
        assert_eq!(bars, 4, "{row}");
    }
    // Text in the code span is not markup, and must not end the span.
    let (code, others): (Vec<&str>, Vec<&str>) =
        summary.lines().partition(|line| line.starts_with("Repeat: "));
    assert_eq!(code.concat().matches('`').count(), 2);
    assert!(others.iter().all(|line| !line.contains("<script") && !line.contains("<img")));
}

#[test]
fn text_for_a_terminal_has_no_control_characters() {
    let texts = [
        reports::text::run(&facts(SMALL, HOSTILE)),
        reports::text::comparison(&comparison(HOSTILE)),
    ];
    for text in texts {
        assert!(text.chars().all(|c| c == '\n' || !c.is_control()), "{text:?}");
    }
}

#[test]
fn an_empty_run_is_rendered() {
    let facts = empty_run();
    let page = reports::html::render(&facts);
    assert!(page.contains("unknown") && page.ends_with("</html>"));
    assert!(!page.contains("NaN") && !page.contains(">inf"), "nothing to divide by");
    assert!(reports::text::run(&facts).contains("UNKNOWN"));
    assert!(!reports::text::run(&facts).contains("NaN"));
    assert!(reports::markdown::render(&facts).contains("| promise |"));
    let xml = reports::junit::render(&facts);
    let report = quick_junit::Report::deserialize_from_str(&xml).expect("JUnit");
    assert_eq!((report.tests, report.errors), (1, 1));
}

fn comparison(text: &str) -> Comparison {
    let cell = |acks: &str, recipe: &str, run: bool| Cell {
        settings: vec![("acks".into(), acks.into()), ("recipe".into(), recipe.into())],
        recipe: recipe.to_string(),
        verdict: run.then(|| verdict(SMALL, text)),
        reason: (!run).then(|| text.to_string()),
        report: run.then(|| format!("cells/{acks}/report.html")),
        covered: run,
        lost: 7,
        duplicates: 0,
        throughput_per_s: 1999.6,
    };
    Comparison {
        info: facts(SMALL, text).info,
        cells: vec![cell("0", text, true), cell("1", text, false), cell(text, "other", true)],
        cheapest: Some(text.to_string()),
        ordered_by: text.to_string(),
    }
}

#[test]
fn hostile_text_is_escaped_in_a_comparison() {
    let hostile = reports::compare::render(&comparison(HOSTILE));
    let plain = reports::compare::render(&comparison("x"));
    assert_eq!(structure(&hostile), structure(&plain));
    assert!(hostile.contains("Content-Security-Policy"));
    for word in ["http://", "https://", "<script", "<link", " src=", "url("] {
        assert!(!plain.contains(word), "the page holds {word}");
    }
    assert!(plain.contains("href=\"cells/0/report.html\""), "each cell links to its run");
    assert_eq!(plain, reports::compare::render(&comparison("x")));
}

#[test]
fn an_empty_comparison_is_rendered() {
    let mut empty = comparison("");
    (empty.cells, empty.cheapest) = (Vec::new(), None);
    let page = reports::compare::render(&empty);
    assert!(page.ends_with("</html>") && !page.contains("NaN"));
    assert!(!reports::text::comparison(&empty).is_empty());
}
