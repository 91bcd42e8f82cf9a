//! The voters of the metadata quorum, and changes of them (KIP-853: Apache Kafka 3.9 and later).
//!
//! A response without an error means that the change is committed. After an error or a timeout it
//! may still be committed: [`Admin::quorum_replicas`] shows the current voters.

use crate::connection::{Admin, AdminError, Api};
use crate::describe::check;
use model::admin::{QuorumReplica, QuorumReplicas};
use uuid::Uuid;
use wire::StrBytes;
use wire::messages::describe_quorum_response::ReplicaState;
use wire::messages::{RemoveRaftVoterRequest, RemoveRaftVoterResponse};
use wire::voter_messages::{AddRaftVoterRequest, AddRaftVoterResponse, VoterListener};

/// Kafka 4.3 ignores this value and uses its own timeouts.
const TIMEOUT_MS: i32 = 1_000;

/// The address at which other controllers reach a voter.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Endpoint {
    /// The listener's name.
    pub name: String,
    pub host: String,
    pub port: u16,
}

impl Admin {
    /// The voters and observers of the quorum.
    ///
    /// # Errors
    /// The quorum's leader does not respond, or the cluster refuses the request.
    pub fn quorum_replicas(&mut self) -> Result<QuorumReplicas, AdminError> {
        let state = self.quorum_state()?;
        let leads = |voter: &&ReplicaState| voter.replica_id == state.leader_id;
        let leader = state.current_voters.iter().find(leads);
        let replicas = |states: &[ReplicaState]| -> Vec<QuorumReplica> {
            let replica = |state: &ReplicaState| QuorumReplica {
                id: state.replica_id.0,
                directory: state.replica_directory_id.into_bytes(),
            };
            let mut replicas: Vec<QuorumReplica> = states.iter().map(replica).collect();
            replicas.sort_by_key(|replica| replica.id);
            replicas
        };
        Ok(QuorumReplicas {
            leader: state.leader_id.0,
            epoch: state.leader_epoch,
            voters: replicas(&state.current_voters),
            observers: replicas(&state.observers),
            log_end_offset: leader.map(|leader| leader.log_end_offset).filter(|end| *end >= 0),
            high_watermark: state.high_watermark,
        })
    }

    /// Adds an observer to the voters.
    ///
    /// # Errors
    /// The quorum's leader does not respond, refuses the change, or does not commit it in time.
    pub fn add_voter(
        &mut self,
        voter: QuorumReplica,
        reached_at: &Endpoint,
    ) -> Result<(), AdminError> {
        let Endpoint { name, host, port } = reached_at.clone();
        let request = AddRaftVoterRequest {
            timeout_ms: TIMEOUT_MS,
            voter_id: voter.id,
            voter_directory_id: Uuid::from_bytes(voter.directory),
            listeners: vec![VoterListener { name, host, port }],
            ..AddRaftVoterRequest::default()
        };
        let api = Api::ADD_RAFT_VOTER;
        let (address, response): (_, AddRaftVoterResponse) =
            self.send_to_controller(api, &request)?;
        let message = response.error_message.map(StrBytes::from_string);
        check(&address, api, response.error_code, message.as_ref())
    }

    /// Removes a voter, which becomes an observer.
    ///
    /// # Errors
    /// The quorum's leader does not respond, refuses the change, or does not commit it in time.
    pub fn remove_voter(&mut self, voter: QuorumReplica) -> Result<(), AdminError> {
        let request = RemoveRaftVoterRequest::default()
            .with_cluster_id(None)
            .with_voter_id(voter.id)
            .with_voter_directory_id(Uuid::from_bytes(voter.directory));
        let api = Api::REMOVE_RAFT_VOTER;
        let (address, response): (_, RemoveRaftVoterResponse) =
            self.send_to_controller(api, &request)?;
        check(&address, api, response.error_code, response.error_message.as_ref())
    }
}
