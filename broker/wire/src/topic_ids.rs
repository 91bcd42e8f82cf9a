//! OffsetCommit and OffsetFetch from version 10 on, whose topics have ids instead of names.
//!
//! Every topic gets the name that the caller finds for its id, or an empty one, with which the id
//! is unknown.

use crate::codec::{Malformed, Put, Reader};
use kafka_protocol::messages::offset_commit_request::{
    OffsetCommitRequestPartition, OffsetCommitRequestTopic,
};
use kafka_protocol::messages::offset_fetch_request::{
    OffsetFetchRequestGroup, OffsetFetchRequestTopics,
};
use kafka_protocol::messages::{GroupId, OffsetCommitRequest, OffsetFetchRequest, TopicName};
use kafka_protocol::protocol::buf::ByteBufMut;
use kafka_protocol::protocol::{Encodable, StrBytes};
use uuid::Uuid;

/// The first version of both requests with topic ids.
pub const WITH_TOPIC_IDS: i16 = 10;

/// The request, and the id of each of its topics.
pub fn read_offset_commit(
    body: &[u8],
    name_of: impl Fn(Uuid) -> TopicName,
) -> Result<(OffsetCommitRequest, Vec<Uuid>), Malformed> {
    let reader = &mut Reader::new(body);
    let mut request = OffsetCommitRequest::default()
        .with_group_id(GroupId(text(reader.string(true)?)))
        .with_generation_id_or_member_epoch(reader.i32()?)
        .with_member_id(text(reader.string(true)?))
        .with_group_instance_id(reader.nullable_string(true)?.map(text));
    let mut ids = Vec::new();
    request.topics = reader.array_of(true, |reader| {
        let id = reader.uuid()?;
        ids.push(id);
        let partitions = reader.array_of(true, |reader| {
            let partition = OffsetCommitRequestPartition::default()
                .with_partition_index(reader.i32()?)
                .with_committed_offset(reader.i64()?)
                .with_committed_leader_epoch(reader.i32()?)
                .with_committed_metadata(reader.nullable_string(true)?.map(text));
            reader.skip_tagged_fields()?;
            Ok(partition)
        })?;
        reader.skip_tagged_fields()?;
        Ok(OffsetCommitRequestTopic::default()
            .with_name(name_of(id))
            .with_topic_id(id)
            .with_partitions(partitions))
    })?;
    reader.skip_tagged_fields()?;
    Ok((request, ids))
}

/// The request, and for each of its groups the id of each topic.
pub fn read_offset_fetch(
    body: &[u8],
    name_of: impl Fn(Uuid) -> TopicName,
) -> Result<(OffsetFetchRequest, Vec<Vec<Uuid>>), Malformed> {
    let reader = &mut Reader::new(body);
    let mut ids_of_groups = Vec::new();
    let groups = reader.array_of(true, |reader| {
        let mut ids = Vec::new();
        let group = OffsetFetchRequestGroup::default()
            .with_group_id(GroupId(text(reader.string(true)?)))
            .with_member_id(reader.nullable_string(true)?.map(text))
            .with_member_epoch(reader.i32()?);
        let topics = reader.nullable_array(true, |reader| {
            let id = reader.uuid()?;
            ids.push(id);
            let partitions = reader.array_of(true, Reader::i32)?;
            reader.skip_tagged_fields()?;
            Ok(OffsetFetchRequestTopics::default()
                .with_name(name_of(id))
                .with_topic_id(id)
                .with_partition_indexes(partitions))
        })?;
        reader.skip_tagged_fields()?;
        ids_of_groups.push(ids);
        Ok(group.with_topics(topics))
    })?;
    let require_stable = reader.bool()?;
    reader.skip_tagged_fields()?;
    let request =
        OffsetFetchRequest::default().with_groups(groups).with_require_stable(require_stable);
    Ok((request, ids_of_groups))
}

/// Encodes a request in every version, also in those with topic ids.
pub struct WithTopicIds<'a, T>(pub &'a T);

impl WithTopicIds<'_, OffsetCommitRequest> {
    fn bytes(&self) -> Vec<u8> {
        let (request, mut bytes) = (self.0, Vec::new());
        bytes.put_string(true, &request.group_id);
        bytes.put_i32(request.generation_id_or_member_epoch);
        bytes.put_string(true, &request.member_id);
        bytes.put_nullable_string(true, request.group_instance_id.as_deref());
        bytes.put_array(true, &request.topics, |bytes, topic| {
            bytes.put_uuid(topic.topic_id);
            bytes.put_array(true, &topic.partitions, |bytes, partition| {
                bytes.put_i32(partition.partition_index);
                bytes.put_i64(partition.committed_offset);
                bytes.put_i32(partition.committed_leader_epoch);
                bytes.put_nullable_string(true, partition.committed_metadata.as_deref());
                bytes.put_tagged_fields(&[]);
            });
            bytes.put_tagged_fields(&[]);
        });
        bytes.put_tagged_fields(&[]);
        bytes
    }
}

impl WithTopicIds<'_, OffsetFetchRequest> {
    fn bytes(&self) -> Vec<u8> {
        let (request, mut bytes) = (self.0, Vec::new());
        bytes.put_array(true, &request.groups, |bytes, group| {
            bytes.put_string(true, &group.group_id);
            bytes.put_nullable_string(true, group.member_id.as_deref());
            bytes.put_i32(group.member_epoch);
            match &group.topics {
                None => bytes.put_nullable_length(true, None),
                Some(topics) => bytes.put_array(true, topics, |bytes, topic| {
                    bytes.put_uuid(topic.topic_id);
                    let indexes = &topic.partition_indexes;
                    bytes.put_array(true, indexes, |bytes, partition| bytes.put_i32(*partition));
                    bytes.put_tagged_fields(&[]);
                }),
            }
            bytes.put_tagged_fields(&[]);
        });
        bytes.put_bool(request.require_stable);
        bytes.put_tagged_fields(&[]);
        bytes
    }
}

macro_rules! encodable {
    ($($request:ident)*) => {$(
        impl Encodable for WithTopicIds<'_, $request> {
            fn encode<B: ByteBufMut>(&self, buffer: &mut B, version: i16) -> anyhow::Result<()> {
                if version < WITH_TOPIC_IDS {
                    return self.0.encode(buffer, version);
                }
                buffer.put_slice(&self.bytes());
                Ok(())
            }

            fn compute_size(&self, version: i16) -> anyhow::Result<usize> {
                match version {
                    ..WITH_TOPIC_IDS => self.0.compute_size(version),
                    _ => Ok(self.bytes().len()),
                }
            }
        }
    )*};
}

encodable! { OffsetCommitRequest OffsetFetchRequest }

fn text(value: String) -> StrBytes {
    StrBytes::from_string(value)
}

#[cfg(test)]
mod tests {
    use super::*;

    const ORDERS: Uuid = Uuid::from_u128(7);

    fn name_of(id: Uuid) -> TopicName {
        TopicName(text(if id == ORDERS { "orders".to_owned() } else { String::new() }))
    }

    /// Cuts the bytes at every position: each is an error, and none panics.
    fn fails_when_cut<T>(bytes: &[u8], read: impl Fn(&[u8]) -> Result<T, Malformed>) {
        for length in 0..bytes.len() {
            assert!(read(&bytes[..length]).is_err(), "{length} bytes");
        }
    }

    #[test]
    fn offsets_are_committed_by_topic_id() {
        let mut bytes = Vec::new();
        bytes.put_string(true, "readers");
        bytes.put_i32(3);
        bytes.put_string(true, "one");
        bytes.put_nullable_string(true, None);
        bytes.put_array(true, &[ORDERS, Uuid::from_u128(8)], |bytes, id| {
            bytes.put_uuid(*id);
            bytes.put_array(true, &[5], |bytes, partition| {
                bytes.put_i32(*partition);
                bytes.put_i64(42);
                bytes.put_i32(-1);
                bytes.put_nullable_string(true, Some("m"));
                bytes.put_tagged_fields(&[]);
            });
            bytes.put_tagged_fields(&[]);
        });
        bytes.put_tagged_fields(&[]);
        let (request, ids) = read_offset_commit(&bytes, name_of).expect("a valid request");
        assert_eq!((request.group_id.as_str(), request.member_id.as_str()), ("readers", "one"));
        assert_eq!(ids, [ORDERS, Uuid::from_u128(8)]);
        let names: Vec<&str> = request.topics.iter().map(|topic| topic.name.as_str()).collect();
        assert_eq!(names, ["orders", ""]);
        assert_eq!(request.topics[0].partitions[0].committed_offset, 42);
        assert_eq!(WithTopicIds(&request).bytes(), bytes);
        fails_when_cut(&bytes, |bytes| read_offset_commit(bytes, name_of));
    }

    #[test]
    fn offsets_are_fetched_by_topic_id() {
        let mut bytes = Vec::new();
        bytes.put_array(true, &[true, false], |bytes, all| {
            bytes.put_string(true, "readers");
            bytes.put_nullable_string(true, None);
            bytes.put_i32(-1);
            if *all {
                bytes.put_nullable_length(true, None);
            } else {
                bytes.put_array(true, &[ORDERS], |bytes, id| {
                    bytes.put_uuid(*id);
                    bytes.put_array(true, &[0, 1], |bytes, partition| bytes.put_i32(*partition));
                    bytes.put_tagged_fields(&[]);
                });
            }
            bytes.put_tagged_fields(&[]);
        });
        bytes.put_bool(true);
        bytes.put_tagged_fields(&[]);
        let (request, ids) = read_offset_fetch(&bytes, name_of).expect("a valid request");
        assert!(request.require_stable && request.groups[0].topics.is_none());
        let topics = request.groups[1].topics.as_deref().expect("a list");
        assert_eq!(
            (topics[0].name.as_str(), &topics[0].partition_indexes[..]),
            ("orders", &[0, 1][..])
        );
        assert_eq!(ids, [vec![], vec![ORDERS]]);
        assert_eq!(WithTopicIds(&request).bytes(), bytes);
        fails_when_cut(&bytes, |bytes| read_offset_fetch(bytes, name_of));
    }
}
