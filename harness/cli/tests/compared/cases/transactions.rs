//! Transactions.

use crate::requests::{self, RequestNames, Write, text, topic_name};
use crate::session::Session;
use bytes::Bytes;
use wire::api::key;
use wire::batch::{BatchBuilder, Compression, Producer};
use wire::end_markers::{EndMarker, MarkedTopic, WriteTxnMarkersRequest};
use wire::messages as m;
use wire::messages::add_partitions_to_txn_request::{
    AddPartitionsToTxnTopic, AddPartitionsToTxnTransaction,
};
use wire::messages::{GroupId, ProducerId, TransactionalId};

const ID: &str = "transfers-1";

pub fn compare(session: &mut Session, names: &RequestNames) {
    errors(session);
    let producer = init(session, "new", -1, -1);
    let (id, epoch) = (producer.producer_id.0, producer.producer_epoch);
    init(session, "its own epoch", id, epoch);
    init(session, "another producer", id + 5_000, 0);
    let producer = init(session, "again", -1, -1);
    let (id, epoch) = (producer.producer_id.0, producer.producer_epoch);
    partitions(session, names, id, epoch);
    end(session, "nothing to commit", id, epoch, true);
    for (name, commit) in [("commit", true), ("abort", false)] {
        let producer = init(session, "for a transaction", -1, -1);
        let (id, epoch) = (producer.producer_id.0, producer.producer_epoch);
        write(session, names, id, epoch);
        describe(session);
        end(session, "an old epoch", id, epoch - 1, commit);
        end(session, "a future epoch", id, epoch + 1, commit);
        end(session, "another id", id + 5_000, epoch, commit);
        end(session, name, id, epoch, commit);
        end(session, &format!("{name} again"), id, epoch, commit);
        describe(session);
    }
    list(session);
    let producer = init(session, "for an aborted transaction", -1, -1);
    let (id, epoch) = (producer.producer_id.0, producer.producer_epoch);
    write(session, names, id, epoch);
    init(session, "its own epoch in a transaction", id, epoch);
    markers(session, names);
}

fn transactional_id(id: &str) -> TransactionalId {
    TransactionalId(text(id))
}

fn init(session: &mut Session, name: &str, id: i64, epoch: i16) -> m::InitProducerIdResponse {
    let body = m::InitProducerIdRequest::default()
        .with_transactional_id(Some(transactional_id(ID)))
        .with_transaction_timeout_ms(60_000)
        .with_producer_id(ProducerId(id))
        .with_producer_epoch(epoch);
    session.ask(name, 5, &body).expect("an answer")
}

fn add(
    id: &str,
    producer: i64,
    epoch: i16,
    topic: &str,
    only: bool,
) -> m::AddPartitionsToTxnRequest {
    let topic =
        AddPartitionsToTxnTopic::default().with_name(topic_name(topic)).with_partitions(vec![0]);
    let transaction = AddPartitionsToTxnTransaction::default()
        .with_transactional_id(transactional_id(id))
        .with_producer_id(ProducerId(producer))
        .with_producer_epoch(epoch)
        .with_verify_only(only)
        .with_topics(vec![topic]);
    m::AddPartitionsToTxnRequest::default().with_transactions(vec![transaction])
}

fn add_v3(id: &str, producer: i64, epoch: i16, topic: &str) -> m::AddPartitionsToTxnRequest {
    let topic =
        AddPartitionsToTxnTopic::default().with_name(topic_name(topic)).with_partitions(vec![0]);
    m::AddPartitionsToTxnRequest::default()
        .with_v3_and_below_transactional_id(transactional_id(id))
        .with_v3_and_below_producer_id(ProducerId(producer))
        .with_v3_and_below_producer_epoch(epoch)
        .with_v3_and_below_topics(vec![topic])
}

fn errors(session: &mut Session) {
    for id in ["", "unknown"] {
        session.ask(&format!("id {id:?}"), 3, &add_v3(id, 5, 0, "orders"));
        session.ask(&format!("id {id:?}"), 5, &add(id, 5, 0, "orders", true));
        let body = m::AddOffsetsToTxnRequest::default()
            .with_transactional_id(transactional_id(id))
            .with_group_id(GroupId(text("readers")));
        session.ask(&format!("id {id:?}"), 4, &body);
        let body = m::EndTxnRequest::default().with_transactional_id(transactional_id(id));
        session.ask(&format!("id {id:?}"), 5, &body);
    }
}

fn partitions(session: &mut Session, names: &RequestNames, id: i64, epoch: i16) {
    let topic = m::txn_offset_commit_request::TxnOffsetCommitRequestTopic::default()
        .with_name(topic_name("orders"))
        .with_partitions(vec![Default::default()]);
    let commit = m::TxnOffsetCommitRequest::default()
        .with_transactional_id(transactional_id(ID))
        .with_producer_id(id.into())
        .with_producer_epoch(epoch)
        .with_topics(vec![topic]);
    session.ask("no group id", 4, &commit);
    session.ask("an absent topic", 3, &add_v3(ID, id, epoch, "absent"));
    session.ask("an old epoch", 3, &add_v3(ID, id, epoch - 1, "orders"));
    session.ask("another producer", 3, &add_v3(ID, id + 5_000, epoch, "orders"));
    session.ask("not in the transaction", 5, &add(ID, id, epoch, "orders", true));
    for version in [10, 11] {
        let body = requests::produce(names, version, -1, record(id, epoch));
        let body = body.with_transactional_id(Some(transactional_id(ID)));
        session.ask("not in the transaction", version, &body);
    }
}

fn record(id: i64, epoch: i16) -> Bytes {
    let producer = Producer { id, epoch, base_sequence: 0 };
    let mut batch = BatchBuilder::new(Compression::None).producer(producer).transactional();
    batch.append(1_700_000_000_000, None, Some(b"paid"), &[]);
    batch.build(0, -1)
}

fn write(session: &mut Session, names: &RequestNames, id: i64, epoch: i16) {
    session.ask("a topic", 3, &add_v3(ID, id, epoch, "orders"));
    session.ask("the topic is included", 5, &add(ID, id, epoch, "orders", true));
    let body = requests::produce(names, 11, -1, record(id, epoch));
    session.ask("in a transaction", 11, &body.with_transactional_id(Some(transactional_id(ID))));
    for isolation in [0, 1] {
        let body = requests::fetch(names, 12, 0, 10).with_isolation_level(isolation);
        session.ask(&format!("open transaction, isolation level {isolation}"), 12, &body);
    }
}

fn end(session: &mut Session, name: &str, id: i64, epoch: i16, commit: bool) {
    let body = m::EndTxnRequest::default()
        .with_transactional_id(transactional_id(ID))
        .with_producer_id(ProducerId(id))
        .with_producer_epoch(epoch)
        .with_committed(commit);
    session.ask(name, 4, &body);
}

/// End markers in one partition before the transaction ends. Those of its version have a higher
/// epoch than its records.
fn markers(session: &mut Session, names: &RequestNames) {
    let producer = init(session, "for markers", -1, -1);
    let (id, epoch) = (producer.producer_id.0, producer.producer_epoch);
    write(session, names, id, epoch);
    for (name, version, producer_id, producer_epoch, transaction_version) in [
        ("no producer", 1, -1, epoch, 0),
        ("no epoch", 1, id, -1, 0),
        ("no epoch of an unknown producer", 1, id + 1_000_000, -1, 0),
        ("an old epoch", 1, id, epoch - 1, 0),
        ("the epoch of the transaction", 2, id, epoch, 2),
        ("the next epoch", 2, id, epoch + 1, 2),
        ("the next epoch again", 2, id, epoch + 1, 2),
    ] {
        let topic = MarkedTopic { name: "orders".to_owned(), partitions: vec![0] };
        let marker = EndMarker {
            producer_id,
            producer_epoch,
            topics: vec![topic],
            transaction_version,
            ..EndMarker::default()
        };
        let write = Write { api_key: key::WRITE_TXN_MARKERS, version };
        let request = write.body(&WriteTxnMarkersRequest { markers: vec![marker] });
        session.ask_frame(name, write.api_key, version, &request);
    }
    let body = m::EndTxnRequest::default()
        .with_transactional_id(transactional_id(ID))
        .with_producer_id(ProducerId(id))
        .with_producer_epoch(epoch);
    session.ask("with a new epoch", 5, &body);
    describe(session);
}

fn describe(session: &mut Session) {
    let ids = [ID, "unknown", ""].into_iter().map(transactional_id).collect();
    let body = m::DescribeTransactionsRequest::default().with_transactional_ids(ids);
    session.ask_until("transactions", 0, &body, |answer| {
        answer
            .transaction_states
            .iter()
            .all(|state| !state.transaction_state.starts_with("Prepare"))
    });
}

fn list(session: &mut Session) {
    let body = m::ListTransactionsRequest::default();
    session.ask("all", 2, &body);
    for pattern in ["transfers-.*", "transfers", "", "("] {
        let body = body.clone().with_transactional_id_pattern(Some(text(pattern)));
        session.ask(&format!("pattern {pattern:?}"), 2, &body);
    }
    for states in [vec!["Ongoing"], vec!["x", "Empty"], vec!["completecommit"]] {
        let name = format!("{states:?}");
        let states = states.into_iter().map(text).collect();
        session.ask(&name, 1, &body.clone().with_state_filters(states));
    }
    session.ask("long ones", 1, &body.with_duration_filter(3_600_000));
}
