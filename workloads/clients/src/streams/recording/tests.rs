//! How the transactions of an instance end.

use super::*;
use crate::group::member::MemberTask;
use crate::producer::SessionTask;
use crate::profile::{self, ProducerChoice, Profile};
use crate::reader::ReaderTask;
use crate::streams::Application;
use generator::stamp::Filler;
use model::history::{Time, TopicRef};
use model::settings::{Acks, Commits, Isolation};
use std::sync::Mutex;

#[derive(Default)]
struct Events(Mutex<Vec<Event>>);

impl History for Events {
    fn now(&self) -> Time {
        Time::default()
    }

    fn record(&self, _: Time, event: Event) {
        self.0.lock().expect("no holder panics").push(event);
    }

    fn commit(&self) {}
}

fn task() -> InstanceTask {
    let choice = ProducerChoice {
        acks: Acks::All,
        idempotence: true,
        retries: None,
        in_flight_requests_max: None,
        transactional_id: None,
        properties: Default::default(),
    };
    let producer = SessionTask {
        has_headers: false,
        driver: None,
        name: "x1".into(),
        run: 7,
        connection: Default::default(),
        topic: "copy".into(),
        settings: profile::producer(Profile::Fast, "x1", &choice),
        further_topics: Vec::new(),
        record_bytes: generator::sizes::Sizes::exactly(64),
        filler: Arc::new(Filler::new(1, 64)),
        sessions: Arc::default(),
        drain_max: Default::default(),
    };
    let reader = ReaderTask {
        driver: None,
        name: "m1".into(),
        run: 7,
        connection: Default::default(),
        topic: "input".into(),
        further_topics: Vec::new(),
        topic_ref: TopicRef(0),
        partitions: 1,
        create_time: true,
        settings: profile::reader(
            Profile::Fast,
            "m1",
            Isolation::ReadCommitted,
            &choice.properties,
        ),
        session: producer.sessions.open(),
    };
    let (group, commits) = ("g".into(), Commits::InTransaction);
    let application = Arc::new(Application {
        java: Box::new(|| unreachable!("no process is started")),
        library: String::new(),
        directory: Default::default(),
        exits: Default::default(),
    });
    let member = MemberTask { reader, group, commits, slot: Default::default() };
    InstanceTask { application, member, producer, to: TopicRef(1) }
}

/// The outcomes of the transactions of a process that sends these messages, and is then killed.
/// Also whether their commits were requested.
fn endings(messages: &str) -> (Vec<bool>, Vec<Ending>) {
    let (task, events) = (task(), Arc::new(Events::default()));
    let mut recording = Recording::open(&task, events.clone());
    for message in messages.split(' ') {
        let line = format!(r#"{{"message":"{message}","transactional_id":"t","error":"E"}}"#);
        recording.record(serde_json::from_str(&line).expect("a message"));
    }
    recording.process_ended();
    let (mut requests, mut endings) = (Vec::new(), Vec::new());
    for event in events.0.lock().expect("no holder panics").iter() {
        match event {
            Event::TransactionEnding { commit, .. } => requests.push(*commit),
            Event::TransactionEnded { ending, .. } => endings.push(*ending),
            _ => {}
        }
    }
    (requests, endings)
}

#[test]
fn a_transaction_is_aborted_only_if_its_commit_was_never_requested() {
    for (messages, commit, ending) in [
        ("opened began commit committed", true, Ending::Committed),
        ("opened began commit failed commit committed", true, Ending::Committed),
        ("opened began", false, Ending::Aborted),
        ("opened began failed abort abort", false, Ending::Aborted),
        ("opened began opened", false, Ending::Aborted),
        ("opened began commit", true, Ending::Info),
        ("opened began commit failed abort", true, Ending::Info),
        ("opened began commit failed opened", true, Ending::Info),
    ] {
        assert_eq!(endings(messages), (vec![commit], vec![ending]), "{messages}");
    }
}
