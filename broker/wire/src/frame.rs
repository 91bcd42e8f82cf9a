//! Encoding and decoding of request and response frames, without their length prefix.
//!
//! Malformed frames neither panic nor allocate much more memory than their own size. A request
//! whose header is malformed cannot get a response: close its connection.

pub mod assembler;
pub mod throttle;

use crate::api::{self, key};
use crate::codec::{Malformed, Put, Reader};
use crate::schema;
pub use crate::schema::Guarded;
use bytes::{Buf, Bytes, BytesMut};
use kafka_protocol::messages::ApiKey;
use kafka_protocol::protocol::{Encodable, StrBytes};

/// The reason why a frame could not be decoded or encoded.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum FrameError {
    #[error("malformed header: {0}")]
    Header(Malformed),
    #[error("unknown API key {0}")]
    UnknownApi(i16),
    #[error("malformed body: {0}")]
    Body(String),
    #[error("cannot encode the message: {0}")]
    Encode(String),
}

/// The header of a request.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RequestHead {
    pub api_key: i16,
    pub api_version: i16,
    /// Returned in the response.
    pub correlation_id: i32,
    pub client_id: Option<StrBytes>,
}

/// Reads a request's header and leaves the body in `frame`. The API or version may be unsupported,
/// which has its own response (see [`api::is_served`]).
pub fn read_request_head(frame: &mut Bytes) -> Result<RequestHead, FrameError> {
    let mut reader = Reader::new(frame);
    let (head, client_id) = read_head(&mut reader).map_err(FrameError::Header)?;
    // The client ID is returned as a slice of the frame instead of a copy.
    let read = frame.len() - reader.remaining();
    let client_id = match client_id {
        None => None,
        Some(range) => Some(
            StrBytes::from_utf8(frame.slice(range))
                .map_err(|_| FrameError::Header(Malformed("the client ID is not UTF-8")))?,
        ),
    };
    frame.advance(read);
    Ok(RequestHead { client_id, ..head })
}

type ClientIdRange = Option<std::ops::Range<usize>>;

fn read_head(reader: &mut Reader<'_>) -> Result<(RequestHead, ClientIdRange), Malformed> {
    let start = reader.remaining();
    let api_key = reader.i16()?;
    let api_version = reader.i16()?;
    let correlation_id = reader.i32()?;
    let head = RequestHead { api_key, api_version, correlation_id, client_id: None };
    // The header version of an unknown API is unknown; version 1 is assumed.
    let flexible = request_header_version(api_key, api_version) >= 2;
    // The client ID is never a compact string, not even in flexible headers.
    let client_id = match reader.string_length(false)? {
        None => None,
        Some(length) => {
            reader.take(length)?;
            let end = start - reader.remaining();
            Some(end - length..end)
        }
    };
    if flexible {
        reader.skip_tagged_fields()?;
    }
    Ok((head, client_id))
}

fn request_header_version(api_key: i16, api_version: i16) -> i16 {
    ApiKey::try_from(api_key).map_or(1, |api| api.request_header_version(api_version))
}

fn response_header_version(api_key: i16, api_version: i16) -> Result<i16, FrameError> {
    if api_key == key::API_VERSIONS {
        // Always, so that clients can decode the response if the broker does not support their
        // version
        return Ok(0);
    }
    ApiKey::try_from(api_key)
        .map(|api| api.response_header_version(api_version))
        .map_err(|_| FrameError::UnknownApi(api_key))
}

/// Encodes the header of the response to a request.
pub fn response_header(head: &RequestHead) -> Result<Bytes, FrameError> {
    let version = response_header_version(head.api_key, head.api_version)?;
    let mut bytes = Vec::with_capacity(5);
    bytes.put_i32(head.correlation_id);
    if version >= 1 {
        bytes.put_tagged_fields(&[]);
    }
    Ok(Bytes::from(bytes))
}

/// Encodes a response in the version of its request.
pub fn encode_response(head: &RequestHead, body: &impl Encodable) -> Result<Bytes, FrameError> {
    encode_response_as(head, head.api_version, body)
}

/// Encodes a response with another body version than the request's: ApiVersions responds to
/// unsupported versions in version 0.
pub fn encode_response_as(
    head: &RequestHead,
    body_version: i16,
    body: &impl Encodable,
) -> Result<Bytes, FrameError> {
    let header = response_header(head)?;
    let mut bytes = BytesMut::with_capacity(256);
    bytes.put_raw(&header);
    encode_body(&mut bytes, body, body_version, head.api_key)?;
    Ok(bytes.freeze())
}

/// Adds the header to a response body that consists of several buffers (see [`crate::fetch`]).
pub fn encode_response_parts(
    head: &RequestHead,
    mut body: Vec<Bytes>,
) -> Result<Vec<Bytes>, FrameError> {
    body.insert(0, response_header(head)?);
    Ok(body)
}

/// Encodes a request.
pub fn encode_request(
    api_key: i16,
    api_version: i16,
    correlation_id: i32,
    client_id: &str,
    body: &impl Encodable,
) -> Result<Bytes, FrameError> {
    let mut bytes = BytesMut::with_capacity(256);
    bytes.put_i16(api_key);
    bytes.put_i16(api_version);
    bytes.put_i32(correlation_id);
    bytes.put_string(false, client_id);
    if ApiKey::try_from(api_key).is_err() {
        return Err(FrameError::UnknownApi(api_key));
    }
    if request_header_version(api_key, api_version) >= 2 {
        bytes.put_tagged_fields(&[]);
    }
    encode_body(&mut bytes, body, api_version, api_key)?;
    Ok(bytes.freeze())
}

fn encode_body(
    bytes: &mut BytesMut,
    body: &impl Encodable,
    version: i16,
    api_key: i16,
) -> Result<(), FrameError> {
    body.encode(bytes, version).map_err(|error| {
        FrameError::Encode(format!("{} version {version}: {error}", api::api_name(api_key)))
    })
}

/// Reads a response's header, leaves the body in `frame`, and returns the correlation ID.
pub fn read_response_head(
    frame: &mut Bytes,
    api_key: i16,
    api_version: i16,
) -> Result<i32, FrameError> {
    let version = response_header_version(api_key, api_version)?;
    let mut reader = Reader::new(frame);
    let mut read = || {
        let correlation_id = reader.i32()?;
        if version >= 1 {
            reader.skip_tagged_fields()?;
        }
        Ok(correlation_id)
    };
    let correlation_id = read().map_err(FrameError::Header)?;
    let consumed = frame.len() - reader.remaining();
    frame.advance(consumed);
    Ok(correlation_id)
}

/// Decodes a message body. Extra bytes after the message are an error. All lengths are checked
/// before memory is allocated.
pub fn decode<T: Guarded>(body: &mut Bytes, version: i16) -> Result<T, FrameError> {
    let message = decode_request(body, version)?;
    if body.is_empty() {
        return Ok(message);
    }
    Err(FrameError::Body(format!("{} extra bytes after the message", body.len())))
}

/// Decodes a request body like [`decode`], but leaves extra bytes in `body`. Kafka ignores them
/// too, and librdkafka depends on it: its metadata request for all topics (`kcat -L`) has three
/// extra bytes.
pub fn decode_request<T: Guarded>(body: &mut Bytes, version: i16) -> Result<T, FrameError> {
    let body_error = |error: &dyn std::fmt::Display| FrameError::Body(error.to_string());
    let after = schema::check(T::SCHEMA, version, body).map_err(|error| body_error(&error))?;
    let message = T::decode(body, version).map_err(|error| body_error(&error))?;
    if body.len() == after {
        return Ok(message);
    }
    let (left, expected) = (body.len(), after);
    Err(FrameError::Body(format!("{left} bytes remain after the message, expected {expected}")))
}

#[cfg(test)]
mod tests;
