//! Model clients: producers, consumers, final readers and an admin client. They are state machines
//! that do no IO and speak Kafka's protocol.
//!
//! Guarantees: the same inputs give the same effects. The recorded history is that of a real
//! client: the intent before the send, and an outcome that claims no more than the client knows.
//! Deliberately absent: TLS, fetch sessions, access to broker state.
//!
//! - `client`: the interface; `any_client`: one type for all that implement it.
//! - [`keyed`]: keys in compacted topics. `time`: backoffs. `consumer_request`: requests in flight.
//! - `connection`: one connection for each broker and purpose. `metadata`: brokers and partition
//!   leaders.
//! - `producer`, `transactional_producer`; `consumer` with its `group` membership and `fetcher`;
//!   `copier`, which has one of each; `share_consumer`; `final_reader`; `admin`; `operator`.

mod admin;
mod any_client;
mod client;
mod connection;
mod consumer;
mod consumer_request;
mod copier;
mod fetcher;
mod final_reader;
mod group;
pub mod keyed;
mod load;
mod metadata;
mod operator;
mod producer;
pub mod share_consumer;
#[cfg(test)]
mod tests;
mod time;
mod transactional_producer;

pub use admin::{Admin, Command};
pub use any_client::AnyClient;
pub use client::{Client, ClientEffect, Sessions, Setup, Target};
pub use consumer::Consumer;
pub use copier::Copier;
pub use final_reader::{FinalReader, LogEnds};
pub use group::{CommittedOffsets, LostCommit, LostEpoch};
pub use operator::Operator;
pub use producer::Producer;
pub use share_consumer::{ShareConsumer, ShareObservations};
pub use transactional_producer::{GAVE_UP, TransactionalProducer};
