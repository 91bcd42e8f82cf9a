//! Applies the events of a history to the state and the storage.

mod groups;
mod reads;
mod sends;
