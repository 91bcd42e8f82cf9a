//! OffsetCommit and OffsetFetch with topic ids.

use bytes::Bytes;
use wire::Uuid;
use wire::api::key;
use wire::codec::Put;

use super::requests::Write;

/// A commit of offset 1 for partition 0, without a member.
pub fn offset_commit(group: &str, topic_id: Uuid, write: Write) -> Bytes {
    assert_eq!(write.api_key, key::OFFSET_COMMIT);
    let mut frame = head(write);
    frame.put_string(true, group);
    frame.put_i32(-1);
    frame.put_string(true, "");
    frame.put_nullable_string(true, None);
    frame.put_array(true, &[topic_id], |frame, id| {
        frame.put_uuid(*id);
        frame.put_array(true, &[0], |frame, partition| {
            frame.put_i32(*partition);
            frame.put_i64(1);
            frame.put_i32(-1);
            frame.put_nullable_string(true, None);
            frame.put_tagged_fields(&[]);
        });
        frame.put_tagged_fields(&[]);
    });
    frame.put_tagged_fields(&[]);
    frame.into()
}

/// `None` requests the offsets of all topics.
pub fn offset_fetch(group: &str, topic_ids: Option<&[Uuid]>, write: Write) -> Bytes {
    assert_eq!(write.api_key, key::OFFSET_FETCH);
    let mut frame = head(write);
    frame.put_array(true, &[group], |frame, group| {
        frame.put_string(true, group);
        frame.put_nullable_string(true, None);
        frame.put_i32(-1);
        match topic_ids {
            None => frame.put_nullable_length(true, None),
            Some(ids) => frame.put_array(true, ids, |frame, id| {
                frame.put_uuid(*id);
                frame.put_array(true, &[0], |frame, partition| frame.put_i32(*partition));
                frame.put_tagged_fields(&[]);
            }),
        }
        frame.put_tagged_fields(&[]);
    });
    frame.put_bool(false);
    frame.put_tagged_fields(&[]);
    frame.into()
}

fn head(write: Write) -> Vec<u8> {
    let mut frame = Vec::new();
    frame.put_i16(write.api_key);
    frame.put_i16(write.version);
    frame.put_i32(7);
    frame.put_string(false, "example");
    frame.put_tagged_fields(&[]);
    frame
}
