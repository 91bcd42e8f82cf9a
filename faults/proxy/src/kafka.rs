//! What the proxy knows of Kafka's protocol: frames, Metadata responses, error responses, and
//! summaries of messages.

pub(crate) mod frames;
pub(crate) mod metadata;
pub(crate) mod refusal;
pub(crate) mod summary;
