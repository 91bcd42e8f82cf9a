//! A hanging transaction (KIP-664): a partition has its records, but no coordinator will end it. It
//! holds the last stable offset back until an operator aborts it, as `kafka-transactions abort`
//! does.

use super::queries::produce_request;
use super::{TOPIC, Value, text};
use crate::time::MS;
use scenario::WALL_MS;
use wire::batch::{BatchBuilder, Compression, Producer};
use wire::end_markers::{EndMarker, MarkedTopic, WriteTxnMarkersRequest};
use wire::messages::ProduceRequest;
use wire::messages::describe_producers_response::PartitionResponse;

/// No coordinator hands it out in a schedule.
const PRODUCER_ID: i64 = 1 << 40;

/// Only a broker that does not ask the coordinator accepts this request.
pub(super) fn begin(epoch: i16, now_ns: u64) -> ProduceRequest {
    let producer = Producer { id: PRODUCER_ID, epoch, base_sequence: 0 };
    let batch = BatchBuilder::new(Compression::None).producer(producer).transactional();
    produce_request(TOPIC, batch, WALL_MS + (now_ns / MS).cast_signed())
        .with_transactional_id(Some(text("hanging").into()))
        .with_acks(-1)
}

pub(super) fn abort(epoch: i16) -> WriteTxnMarkersRequest {
    let marker = EndMarker {
        producer_id: PRODUCER_ID,
        producer_epoch: epoch,
        commit: false,
        topics: vec![MarkedTopic { name: TOPIC.to_owned(), partitions: vec![0] }],
        coordinator_epoch: 0,
        transaction_version: 0,
    };
    WriteTxnMarkersRequest { markers: vec![marker] }
}

/// Whether a replica has the transaction open.
pub(super) fn value(partition: &PartitionResponse) -> Value {
    let mut producers = partition.active_producers.iter();
    producers
        .any(|producer| {
            producer.producer_id.0 == PRODUCER_ID && producer.current_txn_start_offset >= 0
        })
        .into()
}
