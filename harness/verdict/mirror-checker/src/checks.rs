//! The checks: of the `records` of a partition, of its groups' `translations`, of whole `topics`,
//! of the `sources` by themselves, and of the `drill`.

pub(crate) mod drill;
pub(crate) mod records;
pub(crate) mod sources;
pub(crate) mod topics;
pub(crate) mod translations;
