use crate::present::*;
use crate::{Loaded, Millis, Plan};
use model::settings::{Acks, Commits, GroupProtocol, Isolation};

const HEAD: &str = r#"
schema = 1
name = "p"
target = { kind = "external", bootstrap = ["kafka:9092"], nodes = 4 }
application = { topic = "orders" }
topic = { partitions = 9, unclean = true, properties = { "segment.ms" = 1 } }
workload = { acks = "all", idempotence = true }
fault = [{ name = "elect-preferred" }]
"#;

fn overrides(text: &str) -> Vec<crate::Override> {
    text.split_whitespace().map(|argument| argument.parse().unwrap()).collect()
}

fn pairs<T: FromIterator<(String, String)>>(text: &str) -> T {
    let pairs = text.split_whitespace().filter_map(|pair| pair.split_once('='));
    pairs.map(|(name, value)| (name.into(), value.into())).collect()
}

fn present() -> Present {
    Present {
        user_names: Default::default(),
        by_client: Default::default(),
        topic: Some(PresentTopic {
            name: "orders".into(),
            replicas: vec![vec![4, 1, 2], vec![4, 2, 3]],
            own: pairs("flush.messages=50"),
            effective: pairs("flush.messages=50 min.insync.replicas=3"),
        }),
        producer: Some(PresentProducer {
            native: Vec::new(),
            acks: Acks::Leader,
            idempotence: false,
            prefers_idempotence: true,
            retries: 3,
            in_flight: 5,
            is_transactional: false,
            properties: pairs("message.timeout.ms=120000"),
        }),
        consumer: Some(PresentConsumer {
            native: Vec::new(),
            auto_commit: true,
            isolation: Isolation::ReadUncommitted,
            group_protocol: GroupProtocol::Classic,
            properties: pairs("session.timeout.ms=90000 fetch.min.bytes=9"),
        }),
        not_checked: Vec::new(),
    }
}

fn load(matrix: &str, set: &str) -> Loaded {
    let text = format!("{HEAD}[matrix]\n{matrix}");
    crate::load_with("p", &text, &overrides(set), &present()).unwrap()
}

fn names(plan: &Plan, what: &str) -> bool {
    plan.application.not_checked.iter().any(|item| item.contains(what))
}

#[test]
fn present_settings_replace_those_of_the_file_and_inherited_ones_stay_inherited() {
    let plan = load("", "").plan;
    assert_eq!(plan.topic.replicas, [[4, 1, 2], [4, 2, 3]]);
    assert_eq!(plan.topic.all_properties(), pairs("flush.messages=50"));
    assert_eq!((plan.workload.acks, plan.workload.idempotence), (Acks::Leader, false));
    assert_eq!(plan.topic.share_of_fullest_broker(100), Some(100));
    let resolved = crate::load("p", &plan.to_toml(), &[]).unwrap().plan;
    assert_eq!((resolved.topic, resolved.workload), (plan.topic, plan.workload));
}

#[test]
fn the_present_row_is_marked_and_added_only_if_it_is_missing() {
    for (matrix, set, count, expected) in [
        ("acks = [1, 'all']\nmin_insync = [2, 3]", "", 4, &["acks=1 min_insync=3"][..]),
        ("acks = [0, 'all']\nmin_insync = [1, 2]", "", 5, &["acks=1 min_insync=3"]),
        ("acks = [0]\nrate = ['1/s', '2/s']", "", 4, &["acks=1 rate=1/s", "acks=1 rate=2/s"]),
        ("flush = ['none']", "", 2, &["flush=present"]),
        ("min_insync = [2, 3]", "acks=all", 2, &[]),
    ] {
        let cells = load(matrix, set).cells;
        let marked = cells.iter().filter(|cell| cell.plan.application.is_unchanged);
        assert_eq!(Vec::from_iter(marked.map(|cell| cell.label())), expected, "{matrix}");
        assert_eq!(cells.len(), count, "{matrix}");
        for cell in cells {
            assert_eq!(load(matrix, &format!("{} {set}", cell.label())).plan, cell.plan);
        }
    }
}

#[test]
fn another_placement_is_named() {
    assert!(!names(&load("", "").plan, "placement"));
    assert!(names(&load("", "topic.partitions=1").plan, "its partition 1"));
    assert!(names(&load("", "replication_factor=2").plan, "the cluster places"));
}

#[test]
fn members_get_the_properties_of_their_protocol_and_time_for_their_sessions() {
    let plan = load("", "workload.name=groups").plan;
    assert_eq!(plan.workload.commits, Some(Commits::Automatic));
    assert_eq!(plan.time.settle, Millis(60_000 + 90_000));
    let plan = load("", "workload.name=groups workload.group_protocol=consumer").plan;
    assert_eq!(plan.application.consumer_properties, pairs("fetch.min.bytes=9"));
    assert!(names(&plan, "session.timeout.ms"));
    assert!(names(&load("", "workload.name=share-groups").plan, "no such consumers"));
}

#[test]
fn a_workload_that_promises_more_than_the_application_is_named() {
    let plan = load("", "workload.name=transactions acks=all").plan;
    assert!(names(&plan, "read_uncommitted") && names(&plan, "sends without transactions"));
    assert_eq!(plan.workload.properties["message.timeout.ms"], "60000");
}

#[test]
fn sources_and_placements_that_no_run_would_use_are_rejected() {
    for (text, expected) in [
        ("application.topic = 'orders'", "--bootstrap"),
        ("matrix.'application.producer_config' = ['a']", "cannot be an axis"),
        ("topic.replicas = [[4]]", "no broker with the id 4"),
    ] {
        let error = crate::load("p", &format!("schema = 1\nname = 'p'\n{text}"), &[]).unwrap_err();
        assert!(error.to_string().contains(expected), "{error}");
    }
    assert!(crate::load("p", HEAD, &overrides("topic.replicas=[[1]]")).is_err());
}
