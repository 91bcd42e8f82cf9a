//! Removes members that do not leave themselves: those that are silent for `group.consumer.session.timeout.ms`, those that do not revoke
//! partitions within their rebalance timeout, and those that an administrator names in a LeaveGroup request.

use wire::error::ErrorCode;
use wire::messages::leave_group_request::MemberIdentity;

use super::state::{Draft, GroupState};
use crate::authorization::Access;
use crate::context::{Context, Severity, TopicPartitionId};
use crate::coordinator::CoordinatorLog;
use crate::group::GroupCoordinator;
use crate::group::timers::{Timer, TimerKind};
use crate::group::write::WritePurpose;

/// Delay before a member is removed again whose tombstones could not be written.
const RETRY_MS: u64 = 500;

/// Removals resolve no regular expression, so it does not matter which topics a client may describe.
const NO_CLIENT: Access<'static> = Access::UNRESTRICTED;

impl GroupCoordinator {
    pub(in crate::group) fn on_consumer_timer(
        &mut self,
        ctx: &mut Context<'_>,
        log: &mut dyn CoordinatorLog,
        timer: &Timer,
    ) {
        let Some((state, group)) = self.consumer_group(timer.shard, &timer.group) else { return };
        let (member, due_ms, reason) = match &timer.kind {
            TimerKind::ConsumerSession { member } => {
                (member, group.sessions.get(member), "its session expired")
            }
            TimerKind::ConsumerRebalance { member } => {
                let reason = "its rebalance timeout has passed";
                (member, group.deadlines.get(member), reason)
            }
            _ => return,
        };
        let Some(due_ms) = due_ms.copied() else { return };
        let now_ms = ctx.now.mono_ms();
        if due_ms > now_ms {
            self.timers.set(due_ms, timer.shard, &timer.group, timer.kind.clone());
            return;
        }
        let around = self.surroundings(ctx.config, ctx.now.wall_ms, &timer.group, None, NO_CLIENT);
        let mut draft = Draft::new(state);
        draft.remove(&around, std::slice::from_ref(member));
        let records = draft.into_records();
        let line = format!("removing member {member} from group {}: {reason}", timer.group);
        ctx.log_line(Severity::Debug, line);
        let write =
            self.consumer_write(timer.shard, &timer.group, &records, WritePurpose::Membership);
        if !self.write(ctx, log, write) {
            self.timers.set(now_ms + RETRY_MS, timer.shard, &timer.group, timer.kind.clone());
        }
    }

    /// LeaveGroup: the result for each of the members. `None`: this is no consumer group.
    pub(in crate::group) fn remove_consumer_members(
        &mut self,
        ctx: &Context<'_>,
        shard: TopicPartitionId,
        group_id: &str,
        leaving: &[MemberIdentity],
    ) -> Option<Vec<ErrorCode>> {
        let (state, _) = self.consumer_group(shard, group_id)?;
        let found: Vec<Result<String, ErrorCode>> =
            leaving.iter().map(|one| find(state, one)).collect();
        let mut members: Vec<String> = found.iter().flatten().cloned().collect();
        members.sort();
        members.dedup();
        if !members.is_empty() {
            let around = self.surroundings(ctx.config, ctx.now.wall_ms, group_id, None, NO_CLIENT);
            let mut draft = Draft::new(state);
            draft.remove(&around, &members);
            let records = draft.into_records();
            let write = self.consumer_write(shard, group_id, &records, WritePurpose::Membership);
            self.write_requests.push(write);
        }
        Some(found.into_iter().map(|found| found.err().unwrap_or(ErrorCode::None)).collect())
    }
}

fn find(state: &GroupState, member: &MemberIdentity) -> Result<String, ErrorCode> {
    let id = member.member_id.as_str();
    let Some(instance) = member.group_instance_id.as_deref() else {
        let known = state.members.contains_key(id);
        return if known { Ok(id.to_owned()) } else { Err(ErrorCode::UnknownMemberId) };
    };
    match state.static_member(instance) {
        None => Err(ErrorCode::UnknownMemberId),
        Some((owner, _)) if !id.is_empty() && owner != id => Err(ErrorCode::FencedInstanceId),
        Some((owner, _)) => Ok(owner.clone()),
    }
}
