//! Clients whose drivers are shell scripts, most of which misbehave, and one of librdkafka on its
//! mock cluster. They need no broker.

use crate::History;
use crate::connection::Connection;
use crate::driver::{Driver, DriverSettings, Drivers};
use crate::group::member::{Member, MemberTask};
use crate::producer::{self, Client, ScheduledRecord, SessionTask};
use crate::profile::{self, ProducerChoice, Profile};
use crate::reader::{Pass, ReaderTask};
use crate::transaction::{EndAction, TransactionalSession};
use generator::stamp::Filler;
use model::history::{
    Ending, Event, LogRef, Outcome, PassKind, ReaderEvent, RecordId, Session, TOPIC, Time,
};
use model::settings::{Acks, Commits, Isolation};
use rdkafka::mocking::{MockCluster, MockCoordinator};
use rdkafka::types::RDKafkaRespErr;
use std::sync::atomic::Ordering;
use std::sync::{Arc, Mutex};
use std::time::Duration;

/// `CASES` precede the behaviour of a correct driver.
const SCRIPT: &str = r#"
reply() { echo "{\"type\":\"reply\",$1\"instance\":${line##*:}"; }
error() { reply '"error":{"name":"Error","class":"'$1'"},'; }
ok() { echo '{"type":"outcomes","instance":1,"outcomes":[{"outcome":"ok","id":'$1'}]}'; }
echo 'A login banner'
echo '{"type":"hello","protocol":1,"library":"sh","version":"1"}'
while read -r line; do case ${line#*:?} in
    CASES;;
    ping*) echo '{"type":"pong"}';;
    exit*) exit;;
    open*) reply '"untranslated":["enable.idempotence","statistics.interval.ms"],'\
'"producer":{"acks":"1","idempotence":false,"retries":0,"in_flight_requests_max":1},';;
    *) reply;;
esac; done"#;
const LOG: LogRef = LogRef { topic: TOPIC, partition: 0 };
const OK: Outcome = Outcome::Ok { offset: None };
const NOW: Time = Time { mono_ns: 1_000_000_000, wall_ms: 0 };

impl History for Mutex<Vec<Event>> {
    fn now(&self) -> Time {
        NOW
    }
    fn record(&self, _: Time, event: Event) {
        self.lock().unwrap().push(event);
    }
    fn commit(&self) {}
}

struct Run {
    drivers: Arc<Drivers>,
    driver: Arc<Driver>,
    events: Arc<Mutex<Vec<Event>>>,
    history: Arc<dyn History>,
    directory: tempfile::TempDir,
}

fn shell(script: &str) -> DriverSettings {
    let commands = vec![["sh", "-c", script].map(str::to_owned).into()];
    DriverSettings { commands, ..DriverSettings::default() }
}

impl Run {
    fn with(cases: &str) -> Run {
        let (directory, settings) =
            (tempfile::tempdir().unwrap(), shell(&SCRIPT.replace("CASES", cases)));
        let drivers = Drivers::start(settings, directory.path()).unwrap();
        let events = Arc::new(Mutex::new(Vec::new()));
        let history: Arc<dyn History> = events.clone();
        let driver = drivers.client("p1", &Connection::default(), &history);
        Run { drivers, driver, events, history, directory }
    }

    fn session(&self) -> SessionTask {
        let choice = ProducerChoice {
            acks: Acks::All,
            idempotence: true,
            retries: None,
            in_flight_requests_max: None,
            transactional_id: None,
            properties: Default::default(),
        };
        SessionTask {
            name: "p1".into(),
            has_headers: false,
            run: 1,
            connection: Connection::default(),
            driver: Some(self.driver.clone()),
            topic: "queue".into(),
            settings: profile::producer(Profile::Fast, "p1", &choice),
            further_topics: Vec::new(),
            record_bytes: generator::sizes::Sizes::exactly(100),
            filler: Arc::new(Filler::new(1, 100)),
            sessions: Arc::default(),
            drain_max: Duration::ZERO,
        }
    }

    fn reader(&self) -> ReaderTask {
        ReaderTask {
            name: "c1".into(),
            run: 1,
            connection: Connection::default(),
            driver: Some(self.driver.clone()),
            topic: "queue".into(),
            further_topics: Vec::new(),
            topic_ref: TOPIC,
            partitions: 1,
            create_time: true,
            settings: profile::reader(Profile::Fast, "c1", Isolation::ReadCommitted, &[].into()),
            session: Session(9),
        }
    }

    fn member(&self) -> Member {
        let task = MemberTask {
            reader: self.reader(),
            group: "group".into(),
            commits: Commits::After,
            slot: Default::default(),
        };
        Member::open(task, self.history.clone()).unwrap()
    }

    /// Opens a producer, and sends two records in each of so many lines.
    fn send(&self, lines: u64) -> Client {
        let task = self.session();
        let client = producer::create(&task, &self.history).unwrap();
        for line in 0..lines {
            let ids = [2 * line, 2 * line + 1]
                .map(|sequence| RecordId { session: client.session(), sequence });
            let sends = ids.map(|id| ScheduledRecord { id, log: LOG, intended_mono_ns: 0 });
            producer::send_all(&client, &task, &sends, &self.history, &mut Vec::new());
        }
        client
    }

    /// Waits for all of them.
    fn outcomes(&self, client: &Client) -> Vec<Outcome> {
        while client.open_sends() > 0 {
            client.poll(Duration::from_millis(5));
        }
        let outcome = |event: &Event| match event {
            Event::Sent { outcome, .. } => Some(*outcome),
            _ => None,
        };
        self.events.lock().unwrap().iter().filter_map(outcome).collect()
    }

    #[track_caller]
    fn assert_failed(&self, reason: &str) {
        assert!(producer::create(&self.session(), &self.history).is_err(), "no restart");
        let failures = self.drivers.failures();
        assert!(matches!(&failures[..], [one] if one.reason.contains(reason)), "{failures:?}");
    }
}

#[test]
fn a_session_has_the_settings_and_outcomes_that_the_driver_reports() {
    let run =
        Run::with(r#"send*) ok '0,"partition":0,"offset":7'; ok '1,"partition":1,"offset":8'"#);
    let client = run.send(1);
    assert_eq!(run.outcomes(&client), [Outcome::Ok { offset: Some(7) }, OK]);
    let used = client.settings();
    assert_eq!((used.acks, used.idempotence, &*used.library), (Acks::Leader, false, "sh 1"));
    assert_eq!(run.drivers.untranslated(), ["enable.idempotence"]);
}

#[test]
fn a_failure_leaves_the_open_sends_indeterminate() {
    for (behaviour, reason) in [
        ("echo no memory >&2; exit 3", "exited (exit status: 3) after \"no memory\""),
        ("printf '{\"type'; kill -9 $$", "exited (signal: 9"),
        ("printf 'non\\033sense\\377\\n'; ok 1", "wrote \"non sense"),
        ("head -c 70000000 /dev/zero", "a line of more than 64 MiB"),
        (r#"yes '{"type":"pong"}'"#, "more pings"),
        ("ok 0; ok 1", "send 0, which is not open"),
        ("ok 99", "send 99, which is not open"),
        (r#"ok '1},{"outcome":"fail","id":1'"#, "send 1, which is not open"),
        ("reply", "a reply without a request"),
    ] {
        let run = Run::with(&format!("send*) ok 0; {behaviour}"));
        assert_eq!(run.outcomes(&run.send(1)), [OK, Outcome::Info], "{behaviour}");
        run.assert_failed(reason);
    }
}

#[test]
fn a_driver_that_reads_nothing_blocks_no_send() {
    let run = Run::with("send*) sleep 600");
    let client = run.send(3000);
    assert!(client.is_congested());
    assert_eq!(run.outcomes(&client), [Outcome::Info; 6000]);
    run.assert_failed("answered no ping");
}

#[test]
fn a_driver_that_withholds_outcomes_has_failed() {
    let run = Run::with("send*) ok 0");
    let client = run.send(1);
    client.purge();
    assert_eq!(run.outcomes(&client), [OK, Outcome::Info]);
    run.assert_failed("without an outcome");
}

#[test]
fn a_kill_goes_through_stdin_and_is_no_failure() {
    secrets::register("s3cr3t-of-a-driver");
    let run = Run::with("send*) ok 0;; exit*) echo end s3cr3t-of-a-driver >&2; echo deleted; exit");
    let client = run.send(1);
    run.driver.kill();
    assert_eq!(run.outcomes(&client), [OK, Outcome::Info]);
    let log = std::fs::read_to_string(run.directory.path().join("clients/p1.log")).unwrap();
    assert!(log.starts_with("end ") && !log.contains("s3cr3t"), "{log}");
    assert!(run.send(0).fatal_error().is_none());
    assert_eq!(run.drivers.failures(), []);
}

#[test]
fn a_program_without_a_valid_hello_is_refused() {
    for (script, reason) in [
        ("no-such-program", "not found"),
        ("seq 2000; cat", "wrote \"1001\""),
        (&SCRIPT.replace("CASES", "-)").replace(":1,\"lib", ":2,\"lib"), "version 2"),
    ] {
        let started = Drivers::start(shell(script), tempfile::tempdir().unwrap().path());
        let error = started.err().unwrap().to_string();
        assert!(error.contains(reason), "{error}");
    }
}

#[test]
fn a_commit_without_a_confirmation_is_indeterminate() {
    for behaviour in ["exit", "error fatal", "error abortable"] {
        let run = Run::with(&format!("commit*) {behaviour}"));
        let mut own = TransactionalSession::open(&run.session(), &run.history, &|| true).unwrap();
        let (number, begun) = own.begin(Session(9), NOW);
        assert_eq!(own.end(number, EndAction::Commit, begun.err()), Ending::Info);
    }
}

#[test]
fn no_transaction_follows_a_failed_abort() {
    let run = Run::with("abort*) error retriable");
    let client = run.send(0);
    client.begin_transaction().unwrap();
    client.abort_transaction().unwrap_err();
    assert!(client.begin_transaction().is_err() && client.fatal_error().is_some());
}

#[test]
fn impossible_records_do_not_reach_the_history() {
    for (place, reason) in [
        (r#""partition":1,"offset":0"#, "queue-1, which it does not read"),
        (r#""partition":0,"offset":9223372036854775807"#, "invalid offset"),
        (r#""partition":0,"offset":0"#, "unassigned partition 0"),
    ] {
        let run = Run::with(&format!(r#"poll*) reply '"records":[{{"topic":"queue",{place}}}],'"#));
        assert!(run.member().poll(1).records.is_empty());
        run.assert_failed(reason);
    }
}

#[test]
fn a_reader_that_ignores_its_isolation_level_is_refused() {
    let run = Run::with(r#"open*) reply '"untranslated":["isolation.level"],'"#);
    assert!(Pass::open(run.reader(), 0, PassKind::Live, run.history.clone()).is_err());
    run.assert_failed("cannot translate isolation.level=read_committed");
}

#[test]
fn committed_offsets_count_from_the_earliest_time_of_their_request() {
    let list = r#"[{"topic":"queue","partition":0,"offset":5}]"#;
    let fields = format!(r#""type":"assigned","partitions":{list},"committed":{list},"age_ms":99"#);
    let run = Run::with(&format!(r#"poll*) reply '"rebalances":[{{{fields}}}],'"#));
    run.member().poll(1);
    let (group, what) = ("group".into(), ReaderEvent::Assigned { logs: vec![(LOG, Some(5))] });
    let seen =
        Event::CommittedSeen { group, log: LOG, offset: Some(5), asked_mono_ns: 900_000_000 };
    let assigned = Event::Reader { reader: Session(9), pass: 0, what };
    assert_eq!(run.events.lock().unwrap()[2..], [seen, assigned]);
}

/// The library queues a retry for a removed partition that a transaction still refers to.
#[test]
fn a_send_that_librdkafka_has_forgotten_is_indeterminate_after_a_purge() {
    let cluster = MockCluster::new(2).unwrap();
    cluster.create_topic("queue", 1, 1).unwrap();
    cluster.partition_leader("queue", 0, Some(1)).unwrap();
    cluster.coordinator(MockCoordinator::Transaction("p1".into()), 2).unwrap();
    let run = Run::with("never)");
    let mut task = SessionTask { driver: None, ..run.session() };
    task.connection.bootstrap_servers = cluster.bootstrap_servers();
    let properties = [
        ("topic.metadata.propagation.max.ms", "0"),
        ("enable.sparse.connections", "false"),
        ("socket.timeout.ms", "30000"),
        ("transactional.id", "p1"),
        ("transaction.timeout.ms", "300000"),
        ("message.timeout.ms", "300000"),
    ];
    task.settings.properties.extend(properties.map(|(name, value)| (name.into(), value.into())));
    let client = producer::create(&task, &run.history).unwrap();
    while client.init_transactions().is_err() {}
    client.begin_transaction().unwrap();
    let mut sent = 0;
    let mut send = || {
        let id = RecordId { session: client.session(), sequence: sent };
        let sends = [ScheduledRecord { id, log: LOG, intended_mono_ns: 0 }];
        producer::send_all(&client, &task, &sends, &run.history, &mut Vec::new());
        sent += 1;
    };
    send();
    assert!(run.outcomes(&client)[0].is_success());

    cluster.broker_round_trip_time(1, Duration::from_secs(3600)).unwrap();
    send();
    client.flush();
    cluster.topic_error("queue", RDKafkaRespErr::RD_KAFKA_RESP_ERR_UNKNOWN_TOPIC_OR_PART).unwrap();
    while !client.has_failed_send().load(Ordering::Relaxed) {
        send();
        client.poll(Duration::from_millis(20));
    }
    cluster.broker_down(1).unwrap();
    client.flush();

    client.purge();
    drop(client);
    let events = run.events.lock().unwrap();
    let outcomes = Vec::from_iter(events.iter().filter_map(|event| match event {
        Event::Sent { id, outcome, .. } => Some((id.sequence, *outcome)),
        _ => None,
    }));
    assert_eq!(outcomes.len() as u64, sent, "{outcomes:?}");
    assert!(outcomes.contains(&(1, Outcome::Info)), "{outcomes:?}");
}
