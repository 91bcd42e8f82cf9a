//! The invariants, by the part of the broker that must keep them.

mod controller;
mod coordinators;
mod quorum;
mod replication;
mod storage;

use crate::event::{Event, Kind};
use crate::view::ClusterView;

pub trait Invariant {
    /// The name in verdicts and on the command line.
    fn name(&self) -> &'static str;
    /// The specification that requires it.
    #[cfg_attr(not(test), expect(dead_code, reason = "every invariant must cite its source"))]
    fn source(&self) -> &'static str;
    fn events(&self) -> &'static [Kind];
    /// Returns an error that describes the violation.
    fn on_event(&mut self, event: &Event<'_>, view: &ClusterView) -> Result<(), String>;
}

/// All invariants.
pub fn all() -> Vec<Box<dyn Invariant>> {
    vec![
        Box::new(controller::one_leader::OneLeader::default()),
        Box::new(quorum::quorum_one_leader::QuorumOneLeader::default()),
        Box::new(quorum::one_vote::OneVote::default()),
        Box::new(controller::epochs_monotonic::EpochsMonotonic::default()),
        Box::new(replication::high_watermark_monotonic::HighWatermarkMonotonic),
        Box::new(replication::high_watermark_followed::HighWatermarkFollowed::default()),
        Box::new(replication::high_watermark_held::HighWatermarkHeld),
        Box::new(replication::shown_committed::ShownCommitted::default()),
        Box::new(replication::joins_complete::JoinsComplete::default()),
        Box::new(quorum::quorum_majority::QuorumMajority),
        Box::new(quorum::commits_own_epoch::CommitsOwnEpoch),
        Box::new(quorum::one_voter_change::OneVoterChange::default()),
        Box::new(quorum::voters_from_log::VotersFromLog),
        Box::new(replication::logs_equal::LogsEqual),
        Box::new(quorum::metadata_kept::MetadataKept),
        Box::new(replication::leader_complete::LeaderComplete),
        Box::new(replication::acknowledged_in_sync::AcknowledgedInSync),
        Box::new(replication::acknowledged_survive::AcknowledgedSurvive),
        Box::new(controller::isr_in_replicas::IsrInReplicas),
        Box::new(controller::elr_disjoint::ElrDisjoint),
        Box::new(controller::leader_in_isr::LeaderInIsr),
        Box::new(controller::clean_election::CleanElection),
        Box::new(controller::fenced_out::FencedOut),
        Box::new(storage::no_duplicates::NoDuplicates::default()),
        Box::new(controller::images_equal::ImagesEqual),
        Box::new(storage::recovered_prefix::RecoveredPrefix),
        Box::new(storage::log_start_bound::LogStartBound),
        Box::new(storage::log_start_monotonic::LogStartMonotonic),
        Box::new(storage::last_stable_bound::LastStableBound),
        Box::new(storage::compaction_bound::CompactionBound),
        Box::new(controller::broker_epochs::BrokerEpochs::default()),
        Box::new(storage::retention_obeyed::RetentionObeyed::default()),
        Box::new(controller::silent_brokers_fenced::SilentBrokersFenced::default()),
        Box::new(coordinators::share_start_monotonic::ShareStartMonotonic),
        Box::new(coordinators::coordinator_replayed::CoordinatorReplayed),
        Box::new(coordinators::transaction_states::TransactionStates::default()),
        Box::new(replication::read_replica_fit::ReadReplicaFit),
        Box::new(quorum::candidate_is_voter::CandidateIsVoter::default()),
        Box::new(controller::producer_ids::ProducerIds),
        Box::new(storage::open_transactions::OpenTransactions),
        Box::new(storage::tables_match::TablesMatch),
        Box::new(storage::time_search::TimeSearch),
    ]
}
