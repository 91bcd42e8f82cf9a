//! Cordoned log directories, which get no new replicas (KIP-1066), in a broker's heartbeat.

use bytes::Bytes;
use kafka_protocol::messages::BrokerHeartbeatRequest;
use uuid::Uuid;

use crate::codec::{Malformed, Put, Reader};

/// Far above the tags that Kafka assigns: it refuses its own tag in the version of our heartbeats.
const HEARTBEAT_TAG: i32 = 11_066;

/// Adds the ids of cordoned directories to a heartbeat.
pub fn add_cordoned(heartbeat: &mut BrokerHeartbeatRequest, ids: &[Uuid]) {
    if !ids.is_empty() {
        let mut field = Vec::new();
        field.put_array(true, ids, |out, id| out.put_uuid(*id));
        heartbeat.unknown_tagged_fields.insert(HEARTBEAT_TAG, Bytes::from(field));
    }
}

/// The ids of the cordoned directories in a heartbeat.
pub fn cordoned_of(heartbeat: &BrokerHeartbeatRequest) -> Result<Vec<Uuid>, Malformed> {
    let field = heartbeat.unknown_tagged_fields.get(&HEARTBEAT_TAG);
    field.map_or(Ok(Vec::new()), |field| Reader::new(field).array_of(true, Reader::uuid))
}
