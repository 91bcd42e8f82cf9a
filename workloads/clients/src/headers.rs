//! The headers of a record follow from its id, so that a reader can tell whether they were changed.

use model::history::RecordId;
use rdkafka::message::OwnedHeaders;

/// A key and its value.
pub type Header = (String, Option<Vec<u8>>);

/// They have what a conversion tends to lose: bytes that are not UTF-8, a repeated key, an empty
/// value and a null value.
pub fn for_record(id: RecordId) -> [Header; 3] {
    let binary = (!id.sequence).to_be_bytes().to_vec();
    [("highwater", Some(binary)), ("highwater", Some(Vec::new())), ("highwater-null", None)]
        .map(|(key, value)| (key.to_string(), value))
}

/// Whether a record has its headers in their order. Others may have been added: some mirrors note
/// the origin of a record in one.
pub fn are_kept(id: RecordId, actual: &[Header]) -> bool {
    actual.iter().filter(|(key, _)| key.starts_with("highwater")).eq(&for_record(id))
}

pub(crate) fn to_send(id: RecordId) -> OwnedHeaders {
    for_record(id).iter().fold(OwnedHeaders::new(), |all, (key, value)| {
        all.insert(rdkafka::message::Header { key, value: value.as_deref() })
    })
}
