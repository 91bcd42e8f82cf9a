//! The simulated hardware and kernels: a network, and machines with a disk and a clock each.

pub(crate) mod clock;
pub mod disk;
pub(crate) mod machine;
pub mod network;
