//! The properties of an application's producer or consumer, by the names of Kafka's Java client or
//! of librdkafka: their effective values, and their translation for highwater's clients.
//!
//! Guarantees: only numbers and known words leave this module. So no result and no error contains
//! the application's addresses, ids or credentials. If the names do not show the library, each
//! default is the one that promises less.

mod client;
mod consumer;
mod file;
mod names;
mod producer;
mod source;
mod spring;

pub use consumer::{ConsumerConfig, OffsetReset};
pub use file::{Assumed, Translation, Unused};
pub use names::Library;
pub use producer::ProducerConfig;

#[cfg(test)]
mod tests;
