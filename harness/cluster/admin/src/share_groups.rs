//! Share groups (KIP-932): their settings, and how far they have processed each partition.

use crate::connection::{Admin, AdminError, Api};
use crate::coordinators::KeyType;
use crate::describe::check;
use model::admin::ShareProgress;
use std::collections::BTreeMap;
use wire::StrBytes;
use wire::error::ErrorCode;
use wire::share_messages::{
    DescribeShareGroupOffsetsRequest, DescribeShareGroupOffsetsResponse, GroupOffsetsRequest,
    TopicOffsetsRequest,
};

/// Kafka's ConfigResource.Type.GROUP.
const GROUP: i8 = 32;
const AUTO_OFFSET_RESET: &str = "share.auto.offset.reset";

impl Admin {
    /// The effective settings of a group, by Kafka's names. The group need not exist.
    ///
    /// # Errors
    /// No broker responds, the cluster has no settings of groups, or it refuses the request.
    pub fn group_settings(&mut self, group: &str) -> Result<BTreeMap<String, String>, AdminError> {
        self.effective_settings(GROUP, group)
    }

    /// Makes a share group begin at the start of each log, instead of at its end. Brokers may apply
    /// this later.
    ///
    /// # Errors
    /// The controller does not respond, or refuses the change.
    pub fn start_share_group_at_earliest(&mut self, group: &str) -> Result<(), AdminError> {
        self.set_setting(GROUP, group, AUTO_OFFSET_RESET, Some("earliest"))
    }

    /// Whether this broker has applied [`Admin::start_share_group_at_earliest`].
    ///
    /// # Errors
    /// The broker does not respond, or refuses the request.
    pub fn share_group_starts_at_earliest(
        &mut self,
        broker: i32,
        group: &str,
    ) -> Result<bool, AdminError> {
        let settings = self.settings_known_to(broker, GROUP, group)?;
        Ok(settings
            .get(AUTO_OFFSET_RESET)
            .is_some_and(|setting| setting.value.as_deref() == Some("earliest")))
    }

    /// Undoes [`Admin::start_share_group_at_earliest`], if that was called: the settings of a group
    /// outlive it.
    pub(crate) fn forget_share_group_start(&mut self, group: &str) -> Result<(), AdminError> {
        // Clusters without share groups, and accounts that never ran one, may refuse the question.
        let settings = self.group_settings(group).unwrap_or_default();
        match settings.get(AUTO_OFFSET_RESET).map(String::as_str) {
            Some("earliest") => self.set_setting(GROUP, group, AUTO_OFFSET_RESET, None),
            _ => Ok(()),
        }
    }

    /// The progress of a share group in the partitions 0 to `partitions - 1` of a topic, except
    /// those with an error. The group need not exist.
    ///
    /// # Errors
    /// The group has no coordinator, or its coordinator does not respond or returns an error.
    pub fn share_progress(
        &mut self,
        group: &str,
        topic: &str,
        partitions: u32,
    ) -> Result<BTreeMap<u32, ShareProgress>, AdminError> {
        let api = Api::DESCRIBE_SHARE_GROUP_OFFSETS;
        let mut coordinators = self.coordinators(KeyType::Group, &[group.to_string()])?;
        let Some(coordinator) = coordinators.remove(group).flatten() else {
            // `check` turns this code into an error, so the empty map is never returned.
            let code = ErrorCode::CoordinatorNotAvailable.code();
            return check("the cluster", Api::FIND_COORDINATORS, code, None)
                .map(|()| BTreeMap::new());
        };
        let partitions = (0..partitions as i32).collect();
        let topics = Some(vec![TopicOffsetsRequest { topic_name: topic.to_string(), partitions }]);
        let groups = vec![GroupOffsetsRequest { group_id: group.to_string(), topics }];
        let (address, response): (_, DescribeShareGroupOffsetsResponse) =
            self.send_to_broker(coordinator, api, &DescribeShareGroupOffsetsRequest { groups })?;
        let mut progress = BTreeMap::new();
        for group in response.groups {
            let message = group.error_message.map(StrBytes::from_string);
            check(&address, api, group.error_code, message.as_ref())?;
            let partitions = group.topics.iter().flat_map(|topic| &topic.partitions);
            for state in partitions.filter(|partition| partition.error_code == 0) {
                let known = |value: i64| (value >= 0).then_some(value);
                let (start_offset, lag) = (known(state.start_offset), known(state.lag));
                progress.insert(state.partition as u32, ShareProgress { start_offset, lag });
            }
        }
        Ok(progress)
    }
}
