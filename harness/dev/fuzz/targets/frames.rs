//! Fuzzes the decoding of requests. An input is a frame without its length prefix.
//!
//! The frames of a stream do not depend on how it is split. A decoded request can be encoded, and
//! the result is decoded and encoded to the same bytes. `reencode` in `requests.rs` also asserts
//! that the schema that guards a decoder ends a request where the decoder does.
#![no_main]

use bytes::Bytes;
use libfuzzer_sys::fuzz_target;
use requests::RequestType;
use wire::api::{self, ApiSet, key};
use wire::frame::assembler::{FrameAssembler, InvalidFrameLength};
use wire::{frame, topic_ids};

fn assemble(stream: &[u8], piece_bytes: usize) -> (Vec<Bytes>, Result<(), InvalidFrameLength>) {
    let (mut assembler, mut frames) = (FrameAssembler::default(), Vec::new());
    let mut pieces = stream.chunks(piece_bytes);
    let result = pieces.try_for_each(|piece| assembler.feed(piece, 100 << 20, &mut frames));
    (frames, result)
}

fuzz_target!(|input: &[u8]| {
    // The second copy supplies arbitrary length prefixes.
    let stream = [&(input.len() as u32).to_be_bytes(), input, input].concat();
    let at_once = assemble(&stream, stream.len());
    assert_eq!(assemble(&stream, 3 + input.len() / 4), at_once, "in pieces");
    let mut body = at_once.0[0].clone();
    assert_eq!(body, input);

    let Ok(head) = frame::read_request_head(&mut body) else { return };
    let (api_key, version) = (head.api_key, head.api_version);
    let is_served = |set| api::is_served(set, api_key, version);
    if !is_served(ApiSet::Broker) && !is_served(ApiSet::Controller) {
        return;
    }
    let mut response = frame::response_header(&head).expect("a served API has a response");
    assert_eq!(frame::read_response_head(&mut response, api_key, version), Ok(head.correlation_id));

    // `topic_ids` has its own decoders for these versions, and no encoders.
    let no_name = |_| Default::default();
    match (api_key, version) {
        (key::OFFSET_COMMIT, 10..) => {
            if let Ok((request, ids)) = topic_ids::read_offset_commit(&body, no_name) {
                assert_eq!(request.topics.len(), ids.len());
            }
        }
        (key::OFFSET_FETCH, 10..) => {
            if let Ok((request, ids)) = topic_ids::read_offset_fetch(&body, no_name) {
                assert_eq!(request.groups.len(), ids.len());
            }
        }
        _ => {
            let reencode = RequestType::for_key(api_key).reencode;
            if let Some(encoded) = reencode(body, version) {
                assert_eq!(reencode(encoded.clone(), version), Some(encoded));
            }
        }
    }
});
