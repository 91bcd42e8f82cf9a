//! The rules on generated clusters.

use crate::changes::KnownSettings;
use crate::snapshot::{Broker, MIN_ISR, Partition, Quorum, Settings, Source, Topic, UNCLEAN};
use crate::twin::Software;
use crate::{Accepted, Answer, Application, Commands, Question, Snapshot, answer, maintenance};
use admin::TopicConfig;
use model::settings::DurabilityModel;
use reports::audit::{Named, Status, Step};
use targets::application::{ConsumerConfig, ProducerConfig};

fn settings(pairs: &[(&str, &str)]) -> Settings {
    pairs.iter().map(|(name, value)| (name.to_string(), value.to_string())).collect()
}

pub(crate) fn topic(name: &str, replicas: &[i32], own: &[(&str, &str)]) -> Topic {
    let inherited = settings(&[(MIN_ISR, "2"), (UNCLEAN, "false")]);
    let (replicas, in_sync) = (replicas.to_vec(), replicas.to_vec());
    Topic {
        name: name.into(),
        is_internal: name.starts_with("__"),
        config: Some(TopicConfig { own: settings(own), inherited }),
        partitions: vec![Partition { has_leader: true, replicas, in_sync, ..Partition::default() }],
    }
}

/// Six brokers with the topic `t`. The racks are a: 1, 4; b: 2, 5; c: 3, 6.
fn cluster(replicas: &[i32], own: &[(&str, &str)]) -> Snapshot {
    let defaults = [(MIN_ISR, "2"), (UNCLEAN, "false"), ("default.replication.factor", "3")];
    let broker = Broker { is_up: true, settings: Some(settings(&defaults)), metadata_level: None };
    Snapshot {
        brokers: (1..=6).map(|id| (id, broker.clone())).collect(),
        racks: (1..).zip("abcabc".chars().map(String::from)).collect(),
        quorum: voters(&[1, 2, 3]),
        has_elr: Some(true),
        caps_min_isr: true,
        topics: vec![topic("t", replicas, own)],
        ..Snapshot::default()
    }
}

pub(crate) fn sound() -> Snapshot {
    cluster(&[1, 2, 3], &[])
}

fn voters(ids: &[i32]) -> Quorum {
    Quorum::Kraft(ids.iter().map(|id| (*id, true)).collect())
}

pub(crate) fn with_default(
    mut snapshot: Snapshot,
    brokers: &[i32],
    name: &str,
    value: &str,
) -> Snapshot {
    for (_, broker) in snapshot.brokers.iter_mut().filter(|(id, _)| brokers.contains(id)) {
        broker.settings.get_or_insert_default().insert(name.into(), value.into());
    }
    snapshot
}

fn with_isr(mut snapshot: Snapshot, in_sync: &[i32]) -> Snapshot {
    let partition = &mut snapshot.topics[0].partitions[0];
    (partition.in_sync, partition.has_leader) = (in_sync.to_vec(), !in_sync.is_empty());
    snapshot
}

/// Also checks that the plans of all twins are valid.
fn asked(snapshot: &Snapshot, question: &Question) -> Answer {
    let answer = answer(snapshot, question, &Commands::default());
    for setup in answer.twins.iter().flatten().flat_map(|twin| [twin.audited, twin.fixed]) {
        for (software, kind) in [(Software::Bundled, "bundled"), (Software::Kafka, "kafka")] {
            let text = setup.plan("twin", software).expect("it is small");
            let kind = [plan::Override::new("target.kind", kind.to_string())];
            plan::load("twin", &text, &kind).unwrap_or_else(|error| panic!("{error}\n{text}"));
        }
    }
    answer
}

fn audited(snapshot: &Snapshot) -> Answer {
    asked(snapshot, &Question::default())
}

fn rules(snapshot: &Snapshot) -> String {
    Vec::from_iter(audited(snapshot).audit.findings.iter().map(|finding| finding.rule)).join(" ")
}

fn without(snapshot: &Snapshot, nodes: &str) -> Status {
    let nodes: Vec<_> = nodes.split(',').map(|node| node.parse().unwrap()).collect();
    maintenance(snapshot, &nodes).unwrap().unwrap().status
}

#[test]
fn each_layout_has_exactly_its_risks() {
    for (replicas, min_isr, expected) in [
        (&[1, 2, 3][..], "2", ""),
        (&[1, 2, 3, 4, 5], "3", ""),
        (&[1], "2", "single-replica"),
        (&[1, 2, 3], "1", "min-isr-one"),
        (&[1, 2], "2", "no-spare-replica"),
        (&[1, 2], "3", "no-spare-replica"),
        (&[1, 4, 2], "2", "rack-loss rack-outage"),
        (&[1, 2, 3, 4], "2", "rack-loss"),
        (&[1, 2, 3, 4], "3", "rack-outage"),
        (&[1, 4], "1", "min-isr-one rack-loss rack-outage"),
    ] {
        assert_eq!(rules(&cluster(replicas, &[(MIN_ISR, min_isr)])), expected, "{replicas:?}");
    }
    assert_eq!(rules(&cluster(&[1, 2, 3], &[(UNCLEAN, "True")])), "unclean-election");
    let old = Snapshot { caps_min_isr: false, ..cluster(&[1, 2], &[(MIN_ISR, "3")]) };
    assert_eq!(rules(&old), "min-isr-above-replicas");
    let majority = cluster(&[1, 2, 3], &[(MIN_ISR, "1"), (UNCLEAN, "true")]);
    assert_eq!(rules(&Snapshot { model: DurabilityModel::Majority, ..majority }), "");
}

#[test]
fn the_present_isr_decides_what_stops_writes() {
    for (in_sync, expected, stops) in [
        (&[1, 2, 3, 4, 5][..], "", "3 brokers down"),
        (&[1, 2, 3, 4], "under-replicated", "2 brokers, or one rack, down"),
        (&[1, 2, 3], "at-min-isr", "1 broker down"),
        (&[1], "below-min-isr", "writes fail now"),
        (&[], "offline", "writes fail now"),
    ] {
        let snapshot = with_isr(cluster(&[1, 2, 3, 4, 5], &[(MIN_ISR, "3")]), in_sync);
        let snapshot = Snapshot { quorum: voters(&[7, 8, 9]), ..snapshot };
        assert_eq!(rules(&snapshot), expected);
        assert_eq!(audited(&snapshot).audit.classes[0].stops_writes, stops);
    }
}

#[test]
fn a_topic_inherits_the_worst_default_of_the_brokers_that_may_apply_it() {
    let first = |own: &[_], broker, name, value| {
        let snapshot = with_default(cluster(&[1, 2, 3], own), &[broker], name, value);
        rules(&snapshot).strip_suffix("weak-defaults settings-differ").unwrap().trim().to_string()
    };
    assert_eq!(first(&[], 3, MIN_ISR, "1"), "min-isr-one");
    assert_eq!(first(&[], 3, MIN_ISR, "3"), "no-spare-replica");
    assert_eq!(first(&[], 4, MIN_ISR, "1"), "");
    assert_eq!(first(&[(MIN_ISR, "2")], 3, MIN_ISR, "1"), "");
    assert_eq!(first(&[], 4, UNCLEAN, "true"), "unclean-election");
}

#[test]
fn an_internal_topic_is_audited_by_its_defaults_until_it_exists() {
    let with = |factor| {
        with_default(sound(), &[1, 2, 3, 4, 5, 6], "offsets.topic.replication.factor", factor)
    };
    assert_eq!(rules(&with("1")), "weak-defaults");
    assert_eq!(rules(&with("7")), "internal-topic-impossible");
    let topics = vec![topic("__consumer_offsets", &[1], &[])];
    assert_eq!(rules(&Snapshot { topics, ..with("1") }), "single-replica");
}

#[test]
fn a_reassignment_is_audited_by_its_target() {
    let moving = |removing: &[i32]| {
        let mut snapshot = with_isr(cluster(&[1, 2, 3, 4], &[]), &[1, 2, 3]);
        let partition = &mut snapshot.topics[0].partitions[0];
        (partition.adding, partition.removing) = (vec![4], removing.to_vec());
        rules(&snapshot)
    };
    assert_eq!(moving(&[1]), "");
    assert_eq!(moving(&[1, 2, 3]), "single-replica");
}

#[test]
fn the_risks_of_nodes() {
    assert_eq!(rules(&Snapshot { quorum: voters(&[9]), ..sound() }), "no-spare-voter");
    assert_eq!(rules(&Snapshot { quorum: voters(&[1, 2, 4]), ..sound() }), "quorum-in-one-rack");
    let quorum = Quorum::Kraft([(7, true), (8, true), (9, false)].into());
    assert_eq!(rules(&Snapshot { quorum, ..sound() }), "no-spare-voter node-down");
    assert_eq!(rules(&Snapshot { has_elr: Some(false), ..sound() }), "elr-disabled");
    let with_logs = |paths| rules(&with_default(sound(), &[2], "log.dirs", paths));
    assert_eq!([with_logs("/a, /tmp/kafka-logs"), with_logs("/tmpl")], ["temporary-log-dirs", ""]);
    let old = audited(&Snapshot { has_elr: None, ..sound() }).audit;
    assert!(old.findings.is_empty() && old.classes[0].loses_records.contains("also on 1"));
    let mut snapshot = sound();
    snapshot.racks.remove(&6);
    assert_eq!(rules(&snapshot), "rack-missing");
}

#[test]
fn the_risks_of_clients() {
    let audit_with = |producer, consumer| {
        let application = Application {
            producer: Some(("p".into(), ProducerConfig::parse(producer).unwrap())),
            consumer: Some(("c".into(), ConsumerConfig::parse(consumer).unwrap())),
        };
        let audit = asked(&sound(), &Question { application, ..Question::default() }).audit;
        Vec::from_iter(audit.findings.iter().map(|finding| finding.rule)).join(" ")
    };
    let earliest = "auto.offset.reset=earliest\nisolation.level=read_uncommitted";
    assert_eq!(audit_with("acks=all\nenable.idempotence=true", earliest), "");
    assert_eq!(audit_with("acks=0", "auto.offset.reset=latest"), "producer-acks consumer-skips");
    assert_eq!(audit_with("acks=1", earliest), "producer-acks producer-duplicates");
    assert_eq!(audit_with("acks=all\ntransactional.id=t", earliest), "consumer-reads-aborted");
}

#[test]
fn what_is_unknown_is_never_safe() {
    let mut snapshot = Snapshot { gaps: vec![Named::plain("denied")], ..sound() };
    snapshot.topics[0].config = None;
    let audit = audited(&snapshot).audit;
    assert_eq!((audit.status, audit.classes.len()), (Status::Unknown, 0));
    assert_eq!(without(&snapshot, "broker=1"), Status::Unknown);
    let mut snapshot = sound();
    snapshot.brokers.insert(3, Broker::default());
    let audit = audited(&snapshot).audit;
    assert_eq!(audit.not_audited[0].names, ["broker 3"]);
    assert!(audit.classes[0].promise.starts_with("not certain"));
}

#[test]
fn nodes_can_be_taken_down_if_writes_and_the_quorum_continue() {
    assert_eq!(without(&sound(), "rack=a"), Status::Passed);
    assert_eq!(without(&with_isr(sound(), &[1, 2]), "broker=3"), Status::Passed);
    assert_eq!(without(&with_isr(sound(), &[1, 2]), "broker=2"), Status::AtRisk);
    assert_eq!(without(&cluster(&[4, 5, 6], &[]), "broker=1,broker=2"), Status::AtRisk);
    for quorum in [voters(&[7, 8, 9]), Quorum::ZooKeeper] {
        assert_eq!(without(&Snapshot { quorum, ..sound() }, "rack=a"), Status::Unknown);
    }
    for unknown in ["broker=7", "rack=d"] {
        assert!(maintenance(&sound(), &[unknown.parse().unwrap()]).is_err());
    }
}

#[test]
fn a_fix_adds_replicas_in_other_racks_before_it_raises_the_minimum() {
    let Answer { audit, files, .. } = audited(&cluster(&[4, 2], &[(MIN_ISR, "1")]));
    assert!(
        ["[4, 2, 3]", "[4, 2, 6]"].iter().any(|replicas| files[0].1.contains(replicas)),
        "{files:?}"
    );
    let [_, Step::Command(first), _, Step::Command(second)] = &audit.findings[0].fix[..] else {
        panic!("{audit:?}");
    };
    assert!(first.ends_with("fix-1.json") && second.contains("min.insync.replicas=2"));
    let mut two_racks = cluster(&[1, 2, 4], &[]);
    two_racks.brokers.retain(|id, _| id % 3 != 0);
    assert!(matches!(audited(&two_racks).audit.findings[0].fix[..], [Step::Instruction(_)]));
}

#[test]
fn a_reassigned_topic_does_not_inherit_the_weaker_default_of_a_new_broker() {
    let audit = audited(&with_default(cluster(&[2, 3], &[]), &[1, 4], MIN_ISR, "1")).audit;
    let last = audit.findings[0].fix.last();
    assert!(
        matches!(last, Some(Step::Command(command)) if command.contains("min.insync.replicas=2"))
    );
}

#[test]
fn only_the_named_topics_are_accepted_and_only_until_the_date() {
    let topics = vec![topic("logs-1", &[1], &[]), topic("orders", &[2], &[])];
    let snapshot = Snapshot { topics, ..sound() };
    let text = "[[risk]]\nmatch = 'single-replica: logs-*'\nreason = 'r'\nuntil = '1970-01-02'";
    for (now_ms, open) in [(0, &["orders"][..]), (86_400_000, &["logs-1", "orders"])] {
        let accepted = Accepted::parse(text, now_ms).unwrap();
        let audit = asked(&snapshot, &Question { accepted, ..Question::default() }).audit;
        assert_eq!(audit.findings[0].names, open);
    }
    assert!(Accepted::parse(&text.replace("single", "singel"), 0).is_err());
    assert!(Accepted::parse(&text.replace("01-02", "13-02"), 0).is_err());
    let renamed = Accepted::parse(&text.replace("match", "rule"), 0).unwrap_err();
    assert!(renamed.starts_with("line 2: `rule` is now `match"), "{renamed}");
}

#[test]
fn a_finding_is_accepted_until_the_date() {
    let text = "[[finding]]\nmatch = ['smoke: lost-write']\nreason = 'OPS-7'\nuntil = 1970-01-02";
    for (now_ms, reason) in [(0, Some("OPS-7")), (86_400_000, None)] {
        let accepted = Accepted::parse(text, now_ms).unwrap();
        assert_eq!(accepted.reason_for_finding("smoke: lost-write").as_deref(), reason);
        assert_eq!(accepted.reason_for_finding("smoke: duplicate"), None);
    }
    assert!(Accepted::parse(&text.replace("1970-01-02", "'soon'"), 0).is_err());
}

#[test]
fn a_change_is_found_after_an_audit_that_could_not_read_the_broker() {
    let (mut known, mut down) = (KnownSettings::from_snapshot(&sound()), sound());
    down.brokers.insert(3, Broker::default());
    assert!(known.update(&down).is_empty());
    let changes = known.update(&with_default(sound(), &[2, 3], MIN_ISR, "1"));
    assert_eq!(changes, ["broker 2, broker 3: min.insync.replicas was 2, and is 1"]);
}

#[test]
#[ignore = "a benchmark: docs/reference/performance.md"]
#[allow(clippy::disallowed_methods, reason = "it reads its own use of memory")]
fn two_hundred_thousand_partitions_fit_in_memory_and_on_a_page() {
    let generated = (0..20_000).map(|number| {
        let replicas = &[1, 4, 2, 3, 5][..1 + number % 5];
        let own = [(MIN_ISR, ["1", "2", "3"][number % 3])];
        let mut topic = topic(&format!("{number:0120}"), replicas, &own);
        let first = topic.partitions.remove(0);
        topic.partitions = (0..10).map(|number| Partition { number, ..first.clone() }).collect();
        topic
    });
    let audit = audited(&Snapshot { topics: generated.collect(), ..sound() }).audit;
    assert_eq!(audit.classes.iter().map(|class| class.topics.len()).sum::<usize>(), 20_000);
    let page_bytes = reports::audit::render(&audit).len();
    assert!(page_bytes < 2_000_000);
    let Ok(status) = std::fs::read_to_string("/proc/self/status") else { return };
    let peak = status.split_whitespace().skip_while(|word| *word != "VmHWM:").nth(1);
    let peak_kib: u64 = peak.unwrap().parse().unwrap();
    println!("{} partitions: {peak_kib} KiB of memory, a page of {page_bytes} B", audit.partitions);
    assert!(peak_kib < 1 << 20);
}

#[test]
fn brokers_that_are_voters_stop_writes_with_the_quorum() {
    for (ids, expected) in [
        ([1, 2, 3], "2 brokers down"),
        ([4, 5, 6], "3 brokers down"),
        ([7, 8, 9], "3 brokers down"),
    ] {
        let snapshot = Snapshot { quorum: voters(&ids), ..cluster(&[1, 2, 3], &[(MIN_ISR, "1")]) };
        assert_eq!(audited(&snapshot).audit.classes[0].stops_writes, expected);
    }
}

#[test]
fn a_twin_has_the_audited_roles_or_says_why_not() {
    let mut three = with_isr(sound(), &[1, 2]);
    three.brokers.retain(|id, _| *id <= 3);
    for (snapshot, is_combined, has_other_roles) in [
        (cluster(&[1, 2], &[]), true, false),
        (Snapshot { quorum: voters(&[7, 8, 9]), ..cluster(&[1, 2], &[]) }, false, false),
        (Snapshot { quorum: voters(&[1, 2, 4]), ..sound() }, true, false),
        (three, true, false),
        (with_isr(sound(), &[1, 2]), false, true),
        (cluster(&[1], &[]), false, true),
    ] {
        let twin = audited(&snapshot).twins.remove(0).unwrap();
        assert_eq!(twin.other_roles.is_some(), has_other_roles, "{twin:?}");
        for setup in [twin.audited, twin.fixed] {
            let plan = setup.plan("twin", Software::Bundled).unwrap();
            assert_eq!(plan.contains("combined"), is_combined, "{plan}");
        }
    }
}

#[test]
fn without_a_controller_no_broker_can_be_spared() {
    let snapshot = Snapshot { quorum: Quorum::Unreachable(vec![1]), ..sound() };
    assert_eq!(rules(&snapshot), "no-active-controller");
    assert_eq!(without(&snapshot, "broker=1"), Status::AtRisk);
    assert!(audited(&snapshot).audit.classes[0].stops_writes.starts_with("1 broker down"));
}

#[test]
fn a_copy_is_compared_with_its_source() {
    let compared = |copy: Topic, original: Topic, prefix: &str| {
        let snapshot = Snapshot { cluster: "source".into(), topics: vec![original], ..sound() };
        let source = Some(Source { snapshot, prefix: prefix.into() });
        let target = Snapshot { topics: vec![copy], ..sound() };
        let audit = asked(&target, &Question { source, ..Question::default() }).audit;
        (audit.status, audit.findings.iter().any(|finding| finding.rule == "weaker-copy"))
    };
    let three = |name, own| topic(name, &[1, 2, 3], own);
    let five = |name| topic(name, &[1, 2, 3, 4, 5], &[(MIN_ISR, "3")]);
    let weaker = (Status::AtRisk, true);
    assert_eq!(compared(three("A.t", &[]), five("t"), "A."), weaker);
    assert_eq!(compared(three("t", &[(MIN_ISR, "1")]), three("t", &[]), ""), weaker);
    assert_eq!(compared(three("A.t", &[(UNCLEAN, "true")]), three("t", &[]), "A."), weaker);
    assert_eq!(compared(three("A.t", &[]), three("t", &[]), "A."), (Status::Passed, false));
    assert_eq!(compared(five("A.t"), three("t", &[]), "A."), (Status::Passed, false));
    assert_eq!(compared(three("A.t", &[]), five("t"), "B."), (Status::Unknown, false));
    let unread = Topic { config: None, ..five("t") };
    assert_eq!(compared(three("A.t", &[]), unread, "A."), (Status::Unknown, false));
    let source = Some(Source { snapshot: sound(), prefix: String::new() });
    let of_itself = asked(&sound(), &Question { source, ..Question::default() });
    assert_eq!(of_itself.audit.status, Status::Unknown);
}

#[test]
fn a_topic_without_a_copy_is_named() {
    let topics =
        |names: &[&str]| Vec::from_iter(names.iter().map(|name| topic(name, &[1, 2, 3], &[])));
    let of_source = topics(&["B.mail", "mm2-offsets.B.internal", "orders", "payments"]);
    let snapshot = Snapshot { cluster: "source".into(), topics: of_source, ..sound() };
    let source = Some(Source { snapshot, prefix: "A.".into() });
    let target = Snapshot { topics: topics(&["A.orders", "mail"]), ..sound() };
    let audit = asked(&target, &Question { source, ..Question::default() }).audit;
    assert_eq!((audit.status, audit.findings[0].rule), (Status::AtRisk, "no-copy"));
    assert_eq!(audit.findings[0].names, ["payments"]);
}
