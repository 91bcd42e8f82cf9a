//! The coordinators of groups, transactional ids and share partitions.

use crate::connection::{Admin, AdminError, Api};
use crate::describe::check;
use running_time::Instant;
use std::collections::BTreeMap;
use std::time::Duration;
use wire::StrBytes;
use wire::error::ErrorCode;
use wire::messages::{
    BrokerId, DeleteGroupsRequest, DeleteGroupsResponse, FindCoordinatorRequest,
    FindCoordinatorResponse, GroupId, ListGroupsRequest, ListGroupsResponse,
};

/// A broker returns these errors while a group moves to another coordinator, for example after the
/// restart of a broker.
const COORDINATOR_MOVES: [&str; 3] =
    ["NOT_COORDINATOR", "COORDINATOR_LOAD_IN_PROGRESS", "COORDINATOR_NOT_AVAILABLE"];
const RETRIED_FOR: Duration = Duration::from_secs(10);
const RETRY_INTERVAL: Duration = Duration::from_millis(100);

/// Kafka's type of a coordinator key.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum KeyType {
    Group = 0,
    Transaction = 1,
    /// Kafka 4.1 and later. The account needs the permission ClusterAction.
    Share = 2,
}

impl Admin {
    /// The coordinator of each key; `None` if it currently has none. The request creates Kafka's
    /// internal topic for groups or transactions if it does not exist yet.
    ///
    /// # Errors
    /// No broker responds. A key with an error code has `None`.
    pub fn coordinators(
        &mut self,
        key_type: KeyType,
        keys: &[String],
    ) -> Result<BTreeMap<String, Option<i32>>, AdminError> {
        let names = keys.iter().map(|key| StrBytes::from_string(key.clone())).collect();
        let request = FindCoordinatorRequest::default()
            .with_key_type(key_type as i8)
            .with_coordinator_keys(names);
        let response: Result<(_, FindCoordinatorResponse), _> =
            self.send_to_any(Api::FIND_COORDINATORS, &request);
        let (_, response) = match response {
            Err(AdminError::Unsupported { .. }) => {
                let look_up = |key: &String| Ok((key.clone(), self.coordinator(key_type, key)?));
                return keys.iter().map(look_up).collect();
            }
            response => response?,
        };
        let found = response.coordinators.iter().map(|coordinator| {
            (
                coordinator.key.to_string(),
                coordinator_id(coordinator.error_code, coordinator.node_id),
            )
        });
        Ok(found.collect())
    }

    /// The coordinator of one key, with the request that old brokers support too.
    pub(crate) fn coordinator(
        &mut self,
        key_type: KeyType,
        key: &str,
    ) -> Result<Option<i32>, AdminError> {
        let request = FindCoordinatorRequest::default()
            .with_key_type(key_type as i8)
            .with_key(StrBytes::from_string(key.to_string()));
        let (_, response): (_, FindCoordinatorResponse) =
            self.send_to_any(Api::FIND_COORDINATOR, &request)?;
        Ok(coordinator_id(response.error_code, response.node_id))
    }

    /// The ids of all groups that the account may describe.
    ///
    /// # Errors
    /// One of the brokers does not respond, or returns an error.
    pub fn groups(&mut self) -> Result<Vec<String>, AdminError> {
        let (api, mut ids) = (Api::LIST_GROUPS, Vec::new());
        for broker in self.cluster(Some(&[]))?.brokers {
            let (address, response): (_, ListGroupsResponse) =
                self.send_to_broker(broker.id, api, &ListGroupsRequest::default())?;
            check(&address, api, response.error_code, None)?;
            ids.extend(response.groups.iter().map(|group| group.group_id.0.to_string()));
        }
        Ok(ids)
    }

    /// Deletes groups without members, with their offsets. A group that does not exist is no error,
    /// and one for which no coordinator is found is skipped. While its coordinator loads or moves
    /// the group, this retries for up to 10 s.
    ///
    /// # Errors
    /// A broker does not respond, or refuses: NON_EMPTY_GROUP if a group has members.
    pub fn delete_groups(&mut self, groups: &[String]) -> Result<(), AdminError> {
        if groups.is_empty() {
            return Ok(());
        }
        // A failure to remove a group's setting is returned only after the groups are deleted.
        let cleanups: Vec<_> =
            groups.iter().map(|group| self.forget_share_group_start(group)).collect();
        let began = Instant::now();
        while let Err(error) = self.delete_at_coordinators(groups) {
            let is_moving = COORDINATOR_MOVES.iter().any(|code| error.has_code(code));
            if !is_moving || began.elapsed() >= RETRIED_FOR {
                return Err(error);
            }
            std::thread::park_timeout(RETRY_INTERVAL);
        }
        cleanups.into_iter().collect()
    }

    fn delete_at_coordinators(&mut self, groups: &[String]) -> Result<(), AdminError> {
        let api = Api::DELETE_GROUPS;
        for (group, coordinator) in self.coordinators(KeyType::Group, groups)? {
            let Some(coordinator) = coordinator else { continue };
            let names = vec![GroupId(StrBytes::from_string(group))];
            let request = DeleteGroupsRequest::default().with_groups_names(names);
            let (address, response): (_, DeleteGroupsResponse) =
                self.send_to_broker(coordinator, api, &request)?;
            for result in &response.results {
                if result.error_code != ErrorCode::GroupIdNotFound.code() {
                    check(&address, api, result.error_code, None)?;
                }
            }
        }
        Ok(())
    }
}

fn coordinator_id(error_code: i16, coordinator: BrokerId) -> Option<i32> {
    Some(coordinator.0).filter(|id| error_code == 0 && *id >= 0)
}
