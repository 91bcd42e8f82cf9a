//! Takes what a client may not do out of its request, and adds the errors to the response.

use bytes::{Bytes, BytesMut};
use metadata::acl::{Access, Client, Operation, ResourceType};
use metadata::image::MetadataImage;
use request::Request;
use uuid::Uuid;
use wire::codec::Malformed;
use wire::error::ErrorCode;
use wire::fields::text;
use wire::frame::{self, FrameError, RequestHead};
use wire::messages::TopicName;
use wire::{Decodable, Encodable, Guarded};

/// A request of a client that may not do everything.
pub struct Check<'a> {
    pub access: Access<'a>,
    /// Committed metadata, to find the names of topics that the request identifies by id.
    pub image: &'a MetadataImage,
    pub request: &'a Request,
}

/// What happens to a request.
pub enum Outcome {
    Allowed,
    /// The whole request is refused.
    Refused(ErrorCode),
    /// Nothing is left for the handler. This is the response, header included.
    Answered(Bytes),
    /// The handler gets `body` if there is one, otherwise the request as it is; its response is
    /// amended.
    Amended {
        body: Option<Vec<u8>>,
        amendment: Box<Amendment>,
    },
}

/// An error: the request cannot be decoded.
pub type Checked = Result<Outcome, FrameError>;

type Change = Box<dyn FnOnce(&Access<'_>, &RequestHead, Bytes) -> Result<Bytes, FrameError> + Send>;

/// A change of the response to a request.
pub struct Amendment {
    pub client: Client,
    head: RequestHead,
    change: Change,
}

impl Amendment {
    /// Changes a response frame.
    pub fn apply(self, access: &Access<'_>, response: Bytes) -> Result<Bytes, FrameError> {
        (self.change)(access, &self.head, response)
    }
}

fn changed<R: Encodable + Decodable>(
    head: &RequestHead,
    mut response: Bytes,
    change: impl FnOnce(&mut R),
) -> Result<Bytes, FrameError> {
    frame::read_response_head(&mut response, head.api_key, head.api_version)?;
    let mut body = R::decode(&mut response, head.api_version)
        .map_err(|error| FrameError::Body(error.to_string()))?;
    change(&mut body);
    frame::encode_response(head, &body)
}

impl Check<'_> {
    pub fn version(&self) -> i16 {
        self.request.head.api_version
    }

    pub fn read<T: Guarded>(&self) -> Result<T, FrameError> {
        frame::decode_request(&mut self.request.body.clone(), self.version())
    }

    /// Reads the body with another decoder.
    pub fn read_with<T>(
        &self,
        read: impl FnOnce(&[u8]) -> Result<T, Malformed>,
    ) -> Result<T, FrameError> {
        read(&self.request.body).map_err(|error| FrameError::Body(error.to_string()))
    }

    /// The name of a topic; empty if the id is unknown.
    pub fn name_of(&self, id: Uuid) -> TopicName {
        TopicName(text(self.image.topic_name(id).unwrap_or_default()))
    }

    pub fn may_use_topic(&self, operation: Operation, name: &str) -> bool {
        self.access.may(operation, ResourceType::Topic, name)
    }

    pub fn may_use_group(&self, operation: Operation, id: &str) -> bool {
        self.access.may(operation, ResourceType::Group, id)
    }

    pub fn may_use_transaction(&self, operation: Operation, id: &str) -> bool {
        self.access.may(operation, ResourceType::TransactionalId, id)
    }

    pub fn answer<R: Encodable>(&self, response: &R) -> Checked {
        frame::encode_response(&self.request.head, response).map(Outcome::Answered)
    }

    /// The handler gets the request as it is, and `change` its response.
    pub fn amend<R: Encodable + Decodable>(
        &self,
        change: impl FnOnce(&Access<'_>, &mut R) + Send + 'static,
    ) -> Checked {
        Ok(Outcome::Amended { body: None, amendment: self.amendment(change) })
    }

    /// The handler gets `rest`, from which the refused items were removed, and `add` puts their
    /// errors into the response. `is_empty`: nothing is left for the handler.
    pub fn split<Q: Encodable, R: Encodable + Decodable + Default + 'static, I: Send + 'static>(
        &self,
        refused: Vec<I>,
        rest: &Q,
        is_empty: bool,
        add: fn(&mut R, Vec<I>),
    ) -> Checked {
        if refused.is_empty() {
            return Ok(Outcome::Allowed);
        }
        if is_empty {
            let mut response = R::default();
            add(&mut response, refused);
            return self.answer(&response);
        }
        self.replace(rest, move |_, response| add(response, refused))
    }

    /// The handler gets another body, and `change` its response.
    pub fn replace<Q: Encodable, R: Encodable + Decodable>(
        &self,
        body: &Q,
        change: impl FnOnce(&Access<'_>, &mut R) + Send + 'static,
    ) -> Checked {
        let mut bytes = BytesMut::new();
        body.encode(&mut bytes, self.version())
            .map_err(|error| FrameError::Encode(error.to_string()))?;
        Ok(Outcome::Amended { body: Some(bytes.into()), amendment: self.amendment(change) })
    }

    fn amendment<R: Encodable + Decodable>(
        &self,
        change: impl FnOnce(&Access<'_>, &mut R) + Send + 'static,
    ) -> Box<Amendment> {
        Box::new(Amendment {
            client: self.request.sender(),
            head: self.request.head.clone(),
            change: Box::new(|access, head, response| {
                changed(head, response, |body| change(access, body))
            }),
        })
    }
}
