//! Changes of a group's protocol, in the directions that `group.consumer.migration.policy` allows
//! while it has members.
//!
//! The first member with the protocol of KIP-848 makes a classic group a consumer group, in which
//! the others continue with the classic protocol. When only such members are left, it becomes a
//! classic group again, and rebalances. An empty group takes the protocol of its next member.
//! Epochs and generations continue each other.

use std::collections::BTreeSet;

use metadata::config::NodeConfig;
use metadata::image::TopicPartitionId;
use request::{Context, Severity};
use wire::consumer_groups::{
    ClassicMember, ConsumerRecord, CurrentAssignment, GroupEpoch, MemberState, Partitions,
    Subscription, TargetEpoch,
};
use wire::consumer_offsets::{GroupMember, GroupMetadataValue};
use wire::consumer_protocol::{ConsumerAssignment, ConsumerSubscription};
use wire::error::ErrorCode;

use super::classic::identified;
use super::state::{Draft, GroupState, Member, all_of};
use super::{CONSUMER, GroupTimers, Refusal, TopicIds, refuse};
use crate::group::GroupCoordinator;
use crate::group::classic::member::Member as ClassicMemberState;
use crate::group::classic::state::{Group, State, during_rebalance};
use crate::group::stored::{Membership, classic_key};
use crate::group::write::{WritePurpose, WriteRequest};
use crate::runtime::CoordinatorLog;

fn allows(config: &NodeConfig, direction: &str) -> bool {
    let policy = config.group_consumer_migration_policy.as_str();
    policy == "bidirectional" || policy == direction
}

pub(super) fn is_migration_disabled(config: &NodeConfig) -> bool {
    config.group_consumer_migration_policy == "disabled"
}

/// Whether a classic group with members can become a consumer group.
pub(super) fn check_upgrade(config: &NodeConfig, group: &Group) -> Result<(), Refusal> {
    let max = usize::try_from(config.group_consumer_max_size).unwrap_or(0);
    let reason = if !allows(config, "upgrade") {
        "online upgrade is disabled"
    } else if group.protocol_type.as_deref() != Some(CONSUMER) {
        "the group does not use the consumer embedded protocol"
    } else if group.members.len() > max {
        "the group size exceeds the consumer group maximum size"
    } else {
        return Ok(());
    };
    cannot_upgrade(group, reason)
}

fn cannot_upgrade<T>(group: &Group, reason: &str) -> Result<T, Refusal> {
    let message =
        format!("Cannot upgrade classic group {} to consumer group because {reason}.", group.id);
    refuse(ErrorCode::GroupIdNotFound, message)
}

impl Draft<'_> {
    /// Takes over the members of a classic group, with their partitions.
    pub fn take_over(&mut self, topics: &TopicIds, classic: &Group) -> Result<(), Refusal> {
        let epoch = classic.generation;
        let mut taken = BTreeSet::new();
        for member in classic.members.values() {
            let (subscription, mut assigned) = converted(topics, classic, member)?;
            // Nothing prevents the leader of a classic group from assigning a partition twice.
            for (topic, partitions) in &mut assigned {
                partitions.retain(|partition| taken.insert((*topic, *partition)));
            }
            assigned.retain(|_, partitions| !partitions.is_empty());
            let owned = assigned.iter().map(|(topic, partitions)| {
                (*topic, partitions.iter().map(|partition| (*partition, epoch)).collect())
            });
            let current = CurrentAssignment {
                epoch,
                previous_epoch: epoch,
                state: MemberState::Stable,
                assigned: owned.collect(),
                ..CurrentAssignment::default()
            };
            self.write(ConsumerRecord::Member(member.id.clone(), Some(subscription)));
            self.write(ConsumerRecord::Current(member.id.clone(), Some(current)));
            self.write(ConsumerRecord::Target(member.id.clone(), Some(assigned)));
        }
        if epoch > 0 {
            // During a rebalance, partitions may have no member. With no hash of its topics, the
            // group begins a new epoch, even if the member that upgrades it only replaces a static
            // one.
            let is_stable = classic.state == State::Stable;
            if !is_stable && taken.is_empty() {
                cov_mark::hit!(upgrade_during_a_rebalance_without_assignments);
            }
            let metadata_hash = if is_stable { self.metadata_hash(topics) } else { 0 };
            self.write(ConsumerRecord::Group(Some(GroupEpoch { epoch, metadata_hash })));
            let target_epoch = TargetEpoch { epoch, assigned_at_ms: 0 };
            self.write(ConsumerRecord::TargetEpoch(Some(target_epoch)));
        }
        Ok(())
    }
}

/// The subscription and the partitions of a member of a classic group.
fn converted(
    topics: &TopicIds,
    group: &Group,
    member: &ClassicMemberState,
) -> Result<(Subscription, Partitions), Refusal> {
    let malformed = || cannot_upgrade(group, "the embedded consumer protocol is malformed");
    let preferred = member.protocols.first().map(|(name, _)| name.as_str());
    let protocol = group.protocol.as_deref().or(preferred).unwrap_or_default();
    let Ok(sent) = ConsumerSubscription::decode(&member.metadata(protocol)) else {
        return malformed();
    };
    let assignment = match member.assignment.is_empty() {
        true => Ok(ConsumerAssignment::default()),
        false => ConsumerAssignment::decode(&member.assignment),
    };
    let Ok(assignment) = assignment else { return malformed() };
    if assignment.user_data.is_some_and(|data| !data.is_empty()) {
        return cannot_upgrade(
            group,
            "an unsupported custom assignor is in use. Please refer to the documentation or switch \
             to a default assignor before re-attempting the upgrade",
        );
    }
    let ms = |ms: u64| i32::try_from(ms).unwrap_or(i32::MAX);
    let subscription = Subscription {
        instance_id: member.instance.clone(),
        rack_id: sent.rack_id,
        client_id: member.client_id.clone(),
        client_host: member.client_host.clone(),
        topics: sent.topics.into_iter().collect(),
        rebalance_timeout_ms: ms(member.rebalance_timeout_ms),
        classic: Some(ClassicMember {
            session_timeout_ms: ms(member.session_timeout_ms),
            protocols: member.protocols.clone(),
        }),
        ..Subscription::default()
    };
    Ok((subscription, identified(topics, &assignment.partitions)))
}

impl GroupCoordinator {
    /// Whether a client that joins with the classic protocol joins a consumer group. An empty one
    /// becomes a classic group, and so does an empty group of Kafka Streams.
    pub(in crate::group) fn joins_consumer_group(
        &mut self,
        ctx: &mut Context<'_>,
        log: &mut dyn CoordinatorLog,
        shard: TopicPartitionId,
        group_id: &str,
    ) -> bool {
        let epoch_if_empty = match self.latest(shard, group_id) {
            Membership::Consumer(state) if state.members.is_empty() => Some(state.group.epoch),
            Membership::Streams(state) if state.members.is_empty() => Some(state.group.epoch),
            _ => None,
        };
        if let Some(generation) = epoch_if_empty {
            self.become_classic(ctx, shard, group_id, generation);
            self.process_write_requests(ctx, log);
        }
        self.consumer_group(shard, group_id).is_some()
    }

    /// Makes the group a classic one if only members with that protocol are left.
    pub(in crate::group) fn downgrade(
        &mut self,
        ctx: &mut Context<'_>,
        shard: TopicPartitionId,
        group_id: &str,
    ) {
        let Some((state, _)) = self.consumer_group(shard, group_id) else { return };
        let members = &state.members;
        let max = usize::try_from(ctx.config.group_max_size).unwrap_or(0);
        let are_classic = members.values().all(|member| member.subscription.classic.is_some());
        if members.is_empty() || !are_classic || !allows(ctx.config, "downgrade") {
            return;
        }
        if members.len() > max {
            let line = format!(
                "group {group_id} stays a consumer group although all members use the classic \
                 protocol: it has more than group.max.size ({max}) members"
            );
            return ctx.log_line(Severity::Warn, line);
        }
        // The members have this epoch, with which they can commit before they join again.
        let generation = state.target_epoch.epoch;
        self.become_classic(ctx, shard, group_id, generation);
    }

    fn become_classic(
        &mut self,
        ctx: &Context<'_>,
        shard: TopicPartitionId,
        group_id: &str,
        generation: i32,
    ) {
        let (membership, no_members) = (self.latest(shard, group_id), GroupState::default());
        let state = if let Membership::Consumer(state) = membership { state } else { &no_members };
        let classic = state.as_classic(&self.topics, generation, ctx.now.wall_ms);
        // Its members rebalance. Another coordinator would otherwise find a stable group, without
        // the member that left and its partitions.
        let stored = during_rebalance(&classic).encode();
        let record = (classic_key(group_id), Some(stored));
        let records = membership.tombstones(group_id).into_iter().chain([record]).collect();
        self.write_requests.push(WriteRequest {
            shard,
            group: group_id.to_owned(),
            records,
            purpose: WritePurpose::BecomeClassic(classic),
        });
    }

    /// The records that make the group a classic one are appended. It rebalances, if it has
    /// members.
    pub(in crate::group) fn became_classic(
        &mut self,
        ctx: &mut Context<'_>,
        shard: TopicPartitionId,
        group_id: &str,
        classic: &GroupMetadataValue,
    ) {
        let Some(found) = self.runtime.shard_mut(shard) else { return };
        let now_ms = ctx.now.mono_ms();
        let timers = &mut GroupTimers { timers: &mut self.timers, shard, group: group_id, now_ms };
        let group = Group::load(group_id, classic.clone(), timers);
        found.transient.classic.insert(group_id.to_owned(), group);
        self.with_group(ctx, shard, group_id, |group, env| {
            if !group.members.is_empty() {
                group.maybe_prepare_rebalance(env);
            }
        });
    }
}

impl GroupState {
    /// The record of the classic group that this group becomes. All members use that protocol.
    fn as_classic(&self, topics: &TopicIds, generation: i32, wall_ms: i64) -> GroupMetadataValue {
        let mut members = self.members.values();
        let protocols = members.next().and_then(|first| first.subscription.classic.as_ref());
        let mut names = protocols.into_iter().flat_map(|first| &first.protocols);
        let protocol = names.find(|(name, _)| self.is_common(name)).map(|(name, _)| name.clone());
        let member = |(id, member): (&String, &Member)| {
            let Subscription { classic, rebalance_timeout_ms, .. } = &member.subscription;
            let classic = classic.as_ref()?;
            let mut protocols = classic.protocols.iter();
            let metadata = protocols.find(|(name, _)| Some(name) == protocol.as_ref());
            // What it has, not what it should have: the group may become a consumer group again
            // before the member joins.
            let held = [&member.current.assigned, &member.current.revoking];
            let mut assigned = Partitions::new();
            for (topic, partition) in held.into_iter().flat_map(all_of) {
                assigned.entry(topic).or_default().insert(partition);
            }
            Some(GroupMember {
                member_id: id.clone(),
                group_instance_id: member.subscription.instance_id.clone(),
                client_id: member.subscription.client_id.clone(),
                client_host: member.subscription.client_host.clone(),
                rebalance_timeout_ms: *rebalance_timeout_ms,
                session_timeout_ms: classic.session_timeout_ms,
                subscription: metadata.map(|(_, metadata)| metadata.clone()).unwrap_or_default(),
                assignment: member.classic_assignment(topics, &assigned),
            })
        };
        let members: Vec<GroupMember> = self.members.iter().filter_map(member).collect();
        let protocol_type = if members.is_empty() { "" } else { CONSUMER };
        GroupMetadataValue {
            protocol_type: protocol_type.to_owned(),
            generation,
            leader: members.first().map(|first| first.member_id.clone()),
            protocol,
            current_state_timestamp: wall_ms,
            members,
        }
    }
}
