//! What the node lends to each of its components during a call: the time, the storage queue, the
//! configuration, the clients' quotas, and an outbox.
//!
//! - Components never use connections. They respond to a request through [`Context::reply`] or
//!   [`Context::respond`], in this step or a later one and in any order; the node restores the
//!   order of each connection. Responses to closed connections are dropped.
//! - [`Context::call`] sends a request to another node and yields exactly one result for
//!   its [`CallTag`]: a response or [`crate::CallFailed`].
//! - A component that submitted storage operations must call [`Context::claim_io`] before it
//!   returns or uses another log. Their completions are delivered to that owner.

use std::fmt::Display;

use auth::Principal;
use bytes::Bytes;
use log::io::{IoQueue, Token};
use metadata::acl;
use metadata::config::NodeConfig;
use metadata::image::TopicPartitionId;
use wire::Encodable;
use wire::connection::{ConnId, Listener};
use wire::frame::RequestHead;
use wire::time::Now;

use crate::call::{CallTag, OutgoingCall, Peer};
use crate::quota::{Client, ClientQuotas};
use crate::request_id::RequestId;

/// A request whose header is decoded and whose body is not.
#[derive(Clone, Debug)]
pub struct Request {
    pub id: RequestId,
    pub head: RequestHead,
    pub listener: Listener,
    /// The peer's IP address, without the port.
    pub peer_host: String,
    pub principal: Principal,
    pub body: Bytes,
}

impl Request {
    /// The client, as quotas know it.
    pub fn client(&self) -> Client<'_> {
        let id = self.head.client_id.as_deref().unwrap_or_default();
        Client { user: &self.principal.name, id }
    }

    /// The client, for access decisions that are made later.
    pub fn sender(&self) -> acl::Client {
        acl::Client { principal: self.principal.clone(), host: self.peer_host.clone() }
    }

    /// Decodes the body for the header's API and version. If that fails, the connection is closed,
    /// as in Kafka, and the result is `None`.
    pub fn decode<T: wire::Guarded>(&self, ctx: &mut Context<'_>) -> Option<T> {
        let mut body = self.body.clone();
        self.checked(ctx, wire::frame::decode_request::<T>(&mut body, self.head.api_version))
    }

    /// Closes the connection if the body could not be decoded.
    pub fn checked<T>(&self, ctx: &mut Context<'_>, decoded: Result<T, impl Display>) -> Option<T> {
        match decoded {
            Ok(message) => Some(message),
            Err(error) => {
                ctx.log_line(
                    Severity::Warn,
                    format!(
                        "closing connection from {}: cannot decode its {} request, version {}: \
                         {error}",
                        self.peer_host,
                        wire::api::api_name(self.head.api_key),
                        self.head.api_version
                    ),
                );
                ctx.drop_connection(self.id.conn);
                None
            }
        }
    }
}

/// The component that receives the completion of a storage operation.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum IoOwner {
    Raft,
    Partition(TopicPartitionId),
    /// The validation of a batch for this partition.
    Validation(TopicPartitionId),
    /// A checkpoint file of the whole node, by file name.
    Checkpoint(&'static str),
    /// The replica manager's work on directories of stray and deleted partitions.
    Replicas,
    Node,
}

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Severity {
    Debug,
    Info,
    Warn,
    Error,
}

/// What components requested in this step. The node carries it out after the component returns.
#[derive(Debug, Default)]
pub struct Outbox {
    pub replies: Vec<(RequestId, Option<Vec<Bytes>>)>,
    pub calls: Vec<OutgoingCall>,
    pub drops: Vec<ConnId>,
    pub log_lines: Vec<(Severity, String)>,
    pub io_owners: Vec<(Token, Token, IoOwner)>,
    pub claimed: u64,
    pub fatal: Option<String>,
}

/// Lent to a component for one call.
pub struct Context<'a> {
    pub now: Now,
    pub io: &'a mut IoQueue,
    pub outbox: &'a mut Outbox,
    pub config: &'a NodeConfig,
    pub quotas: &'a mut ClientQuotas,
}

impl Context<'_> {
    /// Responds to a request with an encoded response frame, header included, in parts that are
    /// written one after the other.
    pub fn reply(&mut self, id: RequestId, parts: Vec<Bytes>) {
        self.outbox.replies.push((id, Some(parts)));
    }

    /// Responds to a request with a message, encoded in the request's version.
    pub fn respond<T: Encodable>(&mut self, request: &Request, body: &T) {
        self.respond_to(request.id, &request.head, body);
    }

    /// Like [`Context::respond`], for a component that kept only the id and the header.
    pub fn respond_to<T: Encodable>(&mut self, id: RequestId, head: &RequestHead, body: &T) {
        match wire::frame::encode_response(head, body) {
            Ok(frame) => self.reply(id, vec![frame]),
            Err(error) => {
                self.log_line(
                    Severity::Error,
                    format!(
                        "cannot encode a {} response of version {}: {error}; \
                         closing the connection (a bug: please report it)",
                        wire::api::api_name(head.api_key),
                        head.api_version
                    ),
                );
                self.drop_connection(id.conn);
            }
        }
    }

    /// Completes a request that has no response (Produce with acks=0).
    pub fn no_response(&mut self, id: RequestId) {
        self.outbox.replies.push((id, None));
    }

    /// Closes a connection and drops its pending responses.
    pub fn drop_connection(&mut self, conn: ConnId) {
        self.outbox.drops.push(conn);
    }

    /// Sends a request to a peer. Exactly one result is delivered, under `tag`.
    pub fn call<T: Encodable>(
        &mut self,
        peer: Peer,
        api_key: i16,
        version: i16,
        body: &T,
        tag: CallTag,
    ) {
        match wire::frame::encode_request(api_key, version, 0, &self.config.client_id(), body) {
            Ok(frame) => self.outbox.calls.push(OutgoingCall {
                peer,
                api_key,
                version,
                frame,
                tag,
                timeout_ms: None,
            }),
            Err(error) => {
                // The node chose the message and its version, so this is a bug, and it must not go
                // unnoticed.
                self.outbox.fatal = Some(format!(
                    "cannot encode a {} request of version {version}: {error} (a bug: please \
                     report it)",
                    wire::api::api_name(api_key)
                ));
            }
        }
    }

    /// Writes a line to the node's diagnostic log.
    pub fn log_line(&mut self, severity: Severity, message: String) {
        self.outbox.log_lines.push((severity, message));
    }

    /// Assigns all operations submitted to `io` since the last claim to `owner`.
    pub fn claim_io(&mut self, owner: IoOwner) {
        let last = self.io.last_token();
        if last.0 > self.outbox.claimed {
            let first = Token(self.outbox.claimed + 1);
            self.outbox.io_owners.push((first, last, owner));
            self.outbox.claimed = last.0;
        }
    }

    /// Stops the node with this error and exit code 1, for example after a storage failure.
    pub fn fatal(&mut self, message: String) {
        self.outbox.fatal.get_or_insert(message);
    }
}
