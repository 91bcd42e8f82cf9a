//! The records and offsets of a history, in pages that are packed and spilled when not in use.

pub(crate) mod log_table;
pub(crate) mod pages;
pub(crate) mod records;
pub(crate) mod spill;
