//! Invariants of the metadata quorum (KRaft).

pub mod candidate_is_voter;
pub mod commits_own_epoch;
pub mod metadata_kept;
pub mod one_vote;
pub mod one_voter_change;
pub mod quorum_majority;
pub mod quorum_one_leader;
pub mod voters_from_log;
