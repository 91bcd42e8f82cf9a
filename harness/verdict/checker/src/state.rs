//! What the checker keeps about readers, transactions and groups while it reads a history.

pub(crate) mod deliveries;
pub(crate) mod groups;
pub(crate) mod in_flight;
pub(crate) mod offset_set;
pub(crate) mod passes;
pub(crate) mod share_groups;
pub(crate) mod tiers;
pub(crate) mod transactions;
