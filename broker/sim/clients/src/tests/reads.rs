//! How consumers handle errors, truncation and corrupt data.

use super::scripted::{PendingRequest, Script, TOPIC_ID};
use super::*;
use model::history::{ReaderEvent, Seen};
use wire::StrBytes;
use wire::api::key;
use wire::batch::{BatchBuilder, Compression};
use wire::error::ErrorCode;
use wire::messages::fetch_response::{FetchableTopicResponse, PartitionData};
use wire::messages::list_offsets_response::{
    ListOffsetsPartitionResponse, ListOffsetsTopicResponse,
};
use wire::messages::offset_for_leader_epoch_response::{
    EpochEndOffset, OffsetForLeaderTopicResult,
};
use wire::messages::{
    FetchRequest, FetchResponse, ListOffsetsRequest, ListOffsetsResponse,
    OffsetForLeaderEpochRequest, OffsetForLeaderEpochResponse, TopicName,
};

fn name() -> TopicName {
    TopicName(StrBytes::from_static_str(TOPIC))
}

fn batch(base_offset: i64, count: i64, epoch: i32) -> Vec<u8> {
    let mut builder = BatchBuilder::new(Compression::None);
    (0..count).for_each(|_| builder.append(WALL_MS, None, Some(b"not ours"), &[]));
    builder.build(base_offset, epoch).to_vec()
}

/// A consumer of one partition that has read offsets 0 to 9 in epoch 1.
fn reader() -> Script<Consumer> {
    let sessions = Sessions::default();
    let of_consumer = setup("c1", &[1, 2], &sessions, 1);
    let committed_offsets = CommittedOffsets::default();
    let consumer =
        Consumer::new(of_consumer, &consumer_settings(None), target(1), committed_offsets);
    let mut script = Script::new(consumer, 1);
    let pending = script.next(100);
    respond_to_list_offsets(&mut script, &pending, -2, 0);
    let pending = script.next(100);
    assert_eq!(fetch_offset(&pending), 0);
    respond_to_fetch(&mut script, &pending, 0, 10, batch(0, 10, 1));
    assert_eq!(script.client.progress(), 10);
    script
}

fn respond_to_list_offsets<C: Client>(
    script: &mut Script<C>,
    pending: &PendingRequest,
    timestamp: i64,
    offset: i64,
) {
    assert_eq!(pending.head.api_key, key::LIST_OFFSETS);
    let request: ListOffsetsRequest = pending.read();
    assert_eq!(request.topics[0].partitions[0].timestamp, timestamp);
    let response = ListOffsetsPartitionResponse::default().with_offset(offset).with_leader_epoch(1);
    let topic =
        ListOffsetsTopicResponse::default().with_name(name()).with_partitions(vec![response]);
    script.respond(pending, &ListOffsetsResponse::default().with_topics(vec![topic]));
}

fn fetch_offset(pending: &PendingRequest) -> i64 {
    assert_eq!(pending.head.api_key, key::FETCH);
    let request: FetchRequest = pending.read();
    request.topics[0].partitions[0].fetch_offset
}

fn respond_to_fetch(
    script: &mut Script<Consumer>,
    pending: &PendingRequest,
    error_code: i16,
    high_watermark: i64,
    records: Vec<u8>,
) {
    let response = PartitionData::default()
        .with_error_code(error_code)
        .with_high_watermark(high_watermark)
        .with_records(Some(records.into()));
    let topic = FetchableTopicResponse::default().with_partitions(vec![response]);
    let topic = if pending.head.api_version >= 13 {
        topic.with_topic_id(TOPIC_ID)
    } else {
        topic.with_topic(name())
    };
    script.respond(pending, &FetchResponse::default().with_responses(vec![topic]));
}

/// The recorded reader events after the assignment.
fn reader_events(script: &Script<Consumer>) -> Vec<ReaderEvent> {
    let reader_event = |event: &Event| match event {
        Event::Reader { what: ReaderEvent::Assigned { .. }, .. } => None,
        Event::Reader { what, .. } => Some(what.clone()),
        _ => None,
    };
    script.history.iter().filter_map(reader_event).collect()
}

const LOG: model::history::LogRef = model::history::LogRef { topic: TopicRef(0), partition: 0 };

fn end_of_log(offset: i64) -> ReaderEvent {
    ReaderEvent::EndOfLog { log: LOG, offset }
}

fn error(code: &str) -> ReaderEvent {
    ReaderEvent::Error { code: code.to_owned(), fatal: false }
}

#[test]
fn polled_records_are_recorded_and_the_log_end_once() {
    let mut script = reader();
    let pending = script.next(100);
    assert_eq!(fetch_offset(&pending), 10);
    respond_to_fetch(&mut script, &pending, 0, 10, Vec::new());
    let pending = script.next(100);
    // The first batch begins before the fetch offset, and the last one is truncated.
    let mut records = batch(8, 5, 1);
    records.extend(&batch(13, 2, 1)[..70]);
    respond_to_fetch(&mut script, &pending, 0, 15, records);
    let polled = script.history.iter().rev().find_map(|event| match event {
        Event::Polled { records, .. } => Some(records.clone()),
        _ => None,
    });
    let wanted = [(10, Seen::Foreign), (11, Seen::Foreign), (12, Seen::Foreign)];
    assert_eq!(polled.as_deref(), Some(&wanted[..]));
    assert_eq!(reader_events(&script), [end_of_log(10)]);
    assert_eq!(fetch_offset(&script.next(100)), 13);
}

#[test]
fn truncation_is_detected_at_a_new_leader() {
    let mut script = reader();
    let pending = script.next(100);
    script.leader = (2, 2);
    respond_to_fetch(&mut script, &pending, ErrorCode::NotLeaderOrFollower.code(), -1, Vec::new());
    let pending = script.next(1_000);
    assert_eq!((pending.head.api_key, pending.broker), (key::OFFSET_FOR_LEADER_EPOCH, 2));
    let request: OffsetForLeaderEpochRequest = pending.read();
    let partition = &request.topics[0].partitions[0];
    assert_eq!((partition.leader_epoch, partition.current_leader_epoch), (1, 2));
    // Epoch 1 ends at offset 7 there: three records that were read have been truncated.
    let end = EpochEndOffset::default().with_leader_epoch(1).with_end_offset(7);
    let topic = OffsetForLeaderTopicResult::default().with_topic(name()).with_partitions(vec![end]);
    script.respond(&pending, &OffsetForLeaderEpochResponse::default().with_topics(vec![topic]));
    let seek = ReaderEvent::Seek { log: LOG, offset: 7 };
    assert_eq!(reader_events(&script), [end_of_log(10), error("LOG_TRUNCATION"), seek]);
    assert_eq!(fetch_offset(&script.next(100)), 7);
}

#[test]
fn an_out_of_range_position_is_reset_to_the_nearer_bound() {
    for (start, end, goes_to) in [(20, 30, 20), (0, 5, 5)] {
        let mut script = reader();
        let pending = script.next(100);
        respond_to_fetch(&mut script, &pending, ErrorCode::OffsetOutOfRange.code(), -1, Vec::new());
        let pending = script.next(1_000);
        respond_to_list_offsets(&mut script, &pending, -2, start);
        let pending = script.next(1_000);
        respond_to_list_offsets(&mut script, &pending, -1, end);
        let out_of_range =
            ReaderEvent::OutOfRange { log: LOG, offset: 10, reset_to: Some(goes_to) };
        let seek = ReaderEvent::Seek { log: LOG, offset: goes_to };
        let wanted = [end_of_log(10), error("OFFSET_OUT_OF_RANGE"), out_of_range, seek];
        assert_eq!(reader_events(&script), wanted);
        assert_eq!(fetch_offset(&script.next(1_000)), goes_to);
    }
}

#[test]
fn a_position_within_the_log_bounds_is_kept() {
    let mut script = reader();
    let pending = script.next(100);
    respond_to_fetch(&mut script, &pending, ErrorCode::OffsetOutOfRange.code(), -1, Vec::new());
    let pending = script.next(1_000);
    respond_to_list_offsets(&mut script, &pending, -2, 0);
    let pending = script.next(1_000);
    respond_to_list_offsets(&mut script, &pending, -1, 10);
    assert_eq!(reader_events(&script), [end_of_log(10), error("OFFSET_OUT_OF_RANGE")]);
    assert_eq!(fetch_offset(&script.next(1_000)), 10);
}

#[test]
fn a_corrupt_batch_is_recorded_and_fetched_again() {
    let mut script = reader();
    let pending = script.next(100);
    let mut records = batch(10, 2, 1);
    let mut damaged = batch(12, 2, 1);
    damaged[80] ^= 1;
    records.extend(damaged);
    respond_to_fetch(&mut script, &pending, 0, 14, records);
    assert_eq!(script.client.progress(), 12, "the batch before the corrupt one is read");
    assert_eq!(reader_events(&script), [end_of_log(10), error("CORRUPT_MESSAGE")]);
    assert_eq!(fetch_offset(&script.next(1_000)), 12);
}

#[test]
fn an_unexpected_response_is_a_protocol_error() {
    let mut script = reader();
    let pending = script.next(100);
    let bytes = wire::frame::encode_response(&pending.head, &FetchResponse::default());
    let mut bytes = bytes.expect("encodes").to_vec();
    bytes[3] ^= 0x40;
    script.step(Input::Frame { conn: pending.conn, bytes: bytes.into() });
    assert_eq!(script.client.protocol_errors().len(), 1, "{:?}", script.client.protocol_errors());
    assert!(script.closed.contains(&pending.conn));
    assert_eq!(fetch_offset(&script.next(1_000)), 10, "it continues on another connection");
}

#[test]
fn a_high_watermark_below_the_log_end_is_not_settled() {
    let sessions = Sessions::default();
    let ends = LogEnds::new(setup("ends", &[1, 2], &sessions, 1), target(1));
    let mut script = Script::new(ends, 1);
    // Offsets 10 to 14 were acknowledged with acks=1 and are not replicated yet.
    for (high_watermark, log_end) in [(10, 15), (15, 15)] {
        assert_eq!(script.client.found().len(), 0);
        for (timestamp, offset, replica) in
            [(-2, 0, -1), (-1, high_watermark, -1), (-1, high_watermark, -1), (-1, log_end, -2)]
        {
            let pending = script.next(500);
            assert_eq!(pending.read::<ListOffsetsRequest>().replica_id.0, replica);
            respond_to_list_offsets(&mut script, &pending, timestamp, offset);
        }
    }
    assert_eq!(script.client.found().get(&0), Some(&15));
    assert!(script.client.is_done());
}

#[test]
fn log_bounds_keep_the_end_that_the_final_passes_read_to() {
    let sessions = Sessions::default();
    let given = [(0, 10)].into();
    let ends = LogEnds::after(setup("ends", &[1, 2], &sessions, 1), target(1), given);
    let mut script = Script::new(ends, 1);
    for (timestamp, offset) in [(-2, 5), (-1, 12), (-1, 12), (-1, 12)] {
        let pending = script.next(500);
        respond_to_list_offsets(&mut script, &pending, timestamp, offset);
    }
    assert!(script.client.is_done());
    let bounds = script.history.iter().find_map(|event| match event {
        Event::LogBounds { start, end, settled, .. } => Some((*start, *end, *settled)),
        _ => None,
    });
    assert_eq!(bounds, Some((5, 10, true)));
}
