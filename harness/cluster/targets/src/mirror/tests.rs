//! The properties that the workers get, and those that are refused.

use super::*;
use crate::properties_file;
use std::collections::BTreeMap;

const EXTERNAL: &str = "[target]\nkind = \"external\"\nbootstrap = [\"a:9092\"]\n\
    prefix = \"team.\"\n[mirror.target]\nprefix = \"team.\"\n\
    kind = \"external\"\nbootstrap = [\"b:9092\"]\n";
const FLOW: &str = "clusters = east, west, north\neast->west.enabled = true\n";

/// What a worker reads, and the warnings. `rest`: the end of a plan, from within `[mirror]`.
fn generated(file: Option<&str>, rest: &str) -> Result<(BTreeMap<String, String>, Vec<String>)> {
    let config = tempfile::NamedTempFile::new()?;
    let mut text =
        "schema = 1\nname = \"p\"\n[[fault]]\nname = \"elect-preferred\"\n[mirror]\n".to_string();
    if let Some(lines) = file {
        let path = config.path().display().to_string();
        std::fs::write(&path, format!("{FLOW}{lines}"))?;
        text += &format!("config = {path:?}\n");
        for setting in overrides(&path)? {
            text += &format!("{}\n", setting.to_string().trim_start_matches("mirror."));
        }
    }
    let plan = plan::load("p", &(text + rest), &[]).expect("a valid plan").plan;
    let (mirror, maker) = maker_of(&plan).expect("workers");
    let mut given = Given::read(mirror, maker)?;
    let names = Names::new(&plan, mirror, [(1, vec!["t".into()]), (2, vec!["t-on-b".into()])]);
    filters::remove_excluding(&mut given, &names);
    let mut properties = properties::complete(&given, &names, maker, [5, 1]);
    Secrets::take_from(&mut properties, &given);
    let text = properties.to_text(&names.aliases);
    Ok((
        properties_file::pairs(&text).map(|(_, key, value)| (key, value)).collect(),
        given.warnings,
    ))
}

fn refusal(file: &str) -> String {
    generated(Some(file), "").expect_err("refused").to_string()
}

#[test]
fn each_generated_property_is_in_a_scope_in_which_it_is_read() {
    let (all, _) = generated(None, "exactly_once = true\nread_committed = true").unwrap();
    assert_eq!(all["B.exactly.once.source.support"], "enabled");
    assert_eq!(all["A.consumer.isolation.level"], "read_committed");
    assert_eq!(all["A->B.replication.factor"], "1");
    assert!(!all.contains_key("B->A.enabled"));
    for key in all.keys() {
        let (scope, name) = keys::Scope::split_key(key, &["A".into(), "B".into()]);
        assert!(
            keys::OF_THE_RUN.contains(name) || keys::use_of(scope, name) == keys::Use::Read,
            "{key}"
        );
    }
}

#[test]
fn a_property_of_the_plan_replaces_the_default_of_each_flow() {
    let (all, _) = generated(None, "[mirror.properties]\n\"replication.factor\" = \"2\"").unwrap();
    assert_eq!(
        (all["replication.factor"].as_str(), all.get("A->B.replication.factor")),
        ("2", None)
    );
}

#[test]
fn an_ignored_property_is_named_with_the_key_that_works() {
    for (line, key) in [
        ("exactly.once.source.support = enabled", "west.exactly.once.source.support"),
        ("east.exactly.once.source.support = enabled", "west.exactly.once.source.support"),
        ("east->west.offset.flush.interval.ms = 5", "west.offset.flush.interval.ms"),
        ("consumer.isolation.level = read_committed", "east.consumer.isolation.level"),
        ("west.offset.lag.max = 0", "offset.lag.max"),
    ] {
        let (all, warnings) = generated(Some(line), "").unwrap();
        assert!(warnings[0].contains(&format!("write `{key}`")), "{warnings:?}");
        assert!(!all.contains_key(key), "the run does not repair the file");
    }
    let (_, warnings) =
        generated(Some("consumer.poll.timeout.ms = 5\nofset.lag.max = 0"), "").unwrap();
    assert!(warnings.len() == 1 && warnings[0].contains("did you mean `offset.lag.max`?"));
}

#[test]
fn what_would_skip_records_of_the_run_is_left_out_and_named() {
    for (key, value) in [
        ("topics", "orders.*"),
        ("groups.exclude", "highwater.*"),
        ("east.consumer.auto.offset.reset", "latest"),
    ] {
        let (all, warnings) = generated(Some(&format!("{key} = {value}")), "").unwrap();
        assert!(!all.contains_key(key) && warnings[0].contains(key), "{warnings:?}");
    }
}

#[test]
fn no_value_of_an_unknown_key_is_stored() {
    let file = "value.converter.basic.auth.user.info = a:Hidden-1\nown.key = Hidden-2\nHidden-3\n\
                config.providers.vault.param.login = Hidden-4";
    let text = format!("{:?}", generated(Some(file), "").unwrap());
    assert!(!text.contains("Hidden"), "{text}");
}

#[test]
fn nothing_that_identifies_the_users_mirror_reaches_the_workers() {
    let file = "west.group.id = theirs\noffset.storage.topic = theirs\n\
        west.config.storage.topic = theirs\n\
        east->west.offsets.storage.topic = theirs\neast->west.source.cluster.alias = theirs\n\
        east->west.producer.override.bootstrap.servers = theirs\neast.alias = theirs\n\
        west.producer.transactional.id = theirs\ntopics = .*|theirs\n\
        east->west.groups = .*|theirs\n\
        east->north.enabled = true\nnorth.client.id = theirs\nlisteners = theirs\n\
        east.sasl.jaas.config = theirs\nwest.producer.registry.password = theirs-s3cr3t\n\
        west->east.emit.heartbeats.enabled = theirs\nwest.producer.linger.ms = 7";
    let (all, _) = generated(Some(file), EXTERNAL).unwrap();
    let text = format!("{all:#?}");
    assert!(["theirs", "east", "west", "north"].iter().all(|word| !text.contains(word)), "{text}");
    let b = format!("{}-mm2-B", external::group_of("team.", 1));
    assert_eq!(all[&format!("{b}.producer.linger.ms")], "7");
    assert_eq!(all[&format!("{b}.config.providers")], "highwater");
    assert!(all[&format!("{b}.offset.storage.topic")].starts_with(&external::group_of("team.", 2)));
    for plugin in ["east->west.transforms = route", "topic.filter.class = com.example.All"] {
        assert!(refusal(plugin).contains("not the run's"));
    }
    assert!(generated(None, "[mirror.properties]\n\"B.group.id\" = \"theirs\"").is_err());
}

#[test]
fn only_the_exception_of_a_failed_task_is_a_failure() {
    let mut state = log::State::default();
    let mut read = |text: &str| {
        text.lines().for_each(|line| state.read(line));
        state.failed_task(Instant::now())
    };
    let retried = "2026 ERROR Scheduler caught exception\nTimeoutException: retried";
    assert_eq!(read(retried), None);
    read(
        "2026 ERROR Failed to start task t-0\nKafkaException: a\n\
         Caused by: ConfigException: b\n\tat Error",
    );
    assert_eq!(read(retried).as_deref(), Some("ConfigException: b"));
}

#[test]
fn the_run_does_not_repair_the_flow_back() {
    let both = |line: &str| refusal(&format!("west->east.enabled = true\n{line}"));
    let identity = format!("replication.policy.class={}.IdentityReplicationPolicy", given::PACKAGE);
    assert!(refusal("west->east.enabled = true # too").contains("a line of its own"));
    assert!(refusal("replication.policy.separator=").contains("to keep the names"));
    assert!(both(&identity).contains("loops without end"));
    assert!(both("west.exactly.once.source.support=enabled").contains("false for west->east"));
}

#[test]
fn a_job_is_enabled_only_if_every_flow_does_it() {
    let (mut properties, back) = (Properties::default(), keys::Scope::Flow(Site::B));
    properties.set(keys::Scope::Flow(Site::A), "enabled", true);
    properties.set(back, "sync.topic.acls.enabled", false);
    assert!(properties.is_enabled("sync.topic.acls", true));
    properties.set(back, "enabled", true);
    assert!(!properties.is_enabled("sync.topic.acls", true));
}

#[test]
fn a_fenced_task_is_a_failure_only_if_its_worker_keeps_it() {
    for cause in [
        "InvalidProducerEpochException: old epoch",
        "ConnectException: the connector has already generated a new set of task configs",
    ] {
        let (mut state, before) = (log::State::default(), Instant::now());
        state.read("2026 ERROR Task{id=t-1} Task threw an uncaught and unrecoverable exception.");
        state.read("ConnectException: its producer transaction expired");
        assert_eq!(state.failed_task(before), None, "the rest of the stack trace has not arrived");
        state.read(&format!("Caused by: {cause}"));
        state.read("2026 INFO Stopping task t-10 (Worker)");
        let later = Instant::now() + Duration::from_secs(60);
        assert!(state.failed_task(before).is_none() && state.failed_task(later).is_some());
        state.read("2026 INFO Stopping task t-1 (Worker)");
        assert_eq!(state.failed_task(later), None);
    }
}

#[test]
fn an_error_of_a_revoked_connector_or_task_is_no_failure() {
    let errors = [
        "2026 ERROR Failed to start connector 'c' (DistributedHerder)\n\
         ConnectException: Failed to start connector: c\n\
         Caused by: ConnectException: Could not begin changing connector state to STARTED \
         as the connector has been scheduled for shutdown",
        "2026 ERROR Task{id=t-1} Task threw an uncaught and unrecoverable exception.\n\
         ConnectException: Cannot start source task t-1 \
         as it has already been revoked from this worker",
        "2026 ERROR Task{id=t-1} Task threw an uncaught and unrecoverable exception \
         during shutdown\n\
         TimeoutException: closing",
    ];
    let failure = |text: &str| {
        let mut state = log::State::default();
        text.lines().for_each(|line| state.read(line));
        state.failed_task(Instant::now() + Duration::from_secs(60))
    };
    assert_eq!(errors.map(failure), [None, None, None]);

    let lasting = "2026 ERROR Failed to start connector 'd'\nConfigException: b";
    for error in errors {
        let text = format!("{error}\n{lasting}\n{error}");
        assert_eq!(failure(&text).as_deref(), Some("ConfigException: b"), "{error}");
    }
}

#[test]
fn faults_on_messages_are_refused_on_links_with_tls() {
    for (fault, protocol, is_refused) in [
        ("'hold-request'", "SSL", true),
        ("'lose-response', peers = 'B'", "sasl_ssl", true),
        ("'lose-response', peers = 'A'", "SSL", false),
        ("'lose-response'", "SASL_PLAINTEXT", false),
        ("'reset'", "SSL", false),
    ] {
        let fault = format!("fault = [{{ cluster = 'mirror', on = 'one', name = {fault} }}]");
        let text = format!("schema = 1\nname = 'm'\n{fault}\n[mirror]\n");
        let mirror = plan::load("m", &text, &[]).unwrap().plan.mirror.unwrap();
        let result = links::require_readable(&mirror, Site::B, protocol);
        assert_eq!(result.is_err(), is_refused, "{fault} with {protocol}");
    }
}

#[test]
fn only_running_tasks_of_the_source_connector_copy_records() {
    let mut state = log::State::default();
    for (line, tasks) in [
        ("Starting task MirrorCheckpointConnector-0 (DistributedHerder)", 0),
        ("Starting task MirrorSourceConnector-1 (DistributedHerder)", 1),
        ("Stopping task MirrorSourceConnector-1 (Worker)", 0),
    ] {
        state.read(&format!("2026 INFO {line}"));
        assert_eq!(state.source_tasks, tasks);
    }
}

#[test]
fn a_worker_is_not_stable_while_it_joins_or_its_source_tasks_move() {
    let (mut state, before) = (log::State::default(), Instant::now());
    let later = || Instant::now() + Duration::from_secs(60);
    state.read("2026 INFO Starting task MirrorSourceConnector-0");
    assert!(!state.is_stable(later()));
    for (line, is_reassignment) in [
        ("Finished starting connectors and tasks", true),
        ("Stopping task MirrorCheckpointConnector-0", false),
        ("Finished starting connectors and tasks", false),
        ("Stopping task MirrorSourceConnector-0", true),
        ("Starting task MirrorSourceConnector-1", true),
    ] {
        state.reassigned_at = None;
        state.read(&format!("2026 INFO {line}"));
        assert_eq!(state.reassigned_at.is_some(), is_reassignment, "{line}");
    }
    assert!(!state.is_stable(before) && state.is_stable(later()));
}
