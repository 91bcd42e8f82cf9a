//! Invariants of leaders and followers: high watermarks, acknowledgements and complete copies.

pub mod acknowledged_in_sync;
pub mod acknowledged_survive;
pub mod high_watermark_followed;
pub mod high_watermark_held;
pub mod high_watermark_monotonic;
pub mod joins_complete;
pub mod leader_complete;
pub mod logs_equal;
pub mod read_replica_fit;
pub mod shown_committed;
