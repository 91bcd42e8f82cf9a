//! The timers of streams groups: members that are silent or do not stop tasks in time are removed, and the first assignment is computed when
//! the initial wait for members is over.

use super::topics::configure;
use crate::context::{Context, Severity};
use crate::coordinator::CoordinatorLog;
use crate::group::GroupCoordinator;
use crate::group::draft::Draft;
use crate::group::timers::{Timer, TimerKind};
use crate::group::write::WritePurpose;

/// Delay before a member is removed again whose tombstones could not be written.
const RETRY_MS: u64 = 500;

impl GroupCoordinator {
    pub(in crate::group) fn on_streams_timer(
        &mut self,
        ctx: &mut Context<'_>,
        log: &mut dyn CoordinatorLog,
        timer: &Timer,
    ) {
        let Some((state, group)) = self.streams_group(timer.shard, &timer.group) else { return };
        let (member, due_ms, reason) = match &timer.kind {
            TimerKind::StreamsSession { member } => {
                (member, group.sessions.get(member), "its session expired")
            }
            TimerKind::StreamsRebalance { member } => {
                (member, group.deadlines.get(member), "its rebalance timeout has passed")
            }
            _ => return self.assign_first_tasks(ctx, log, timer),
        };
        let Some(due_ms) = due_ms.copied() else { return };
        let now_ms = ctx.now.mono_ms();
        if due_ms > now_ms {
            self.timers.set(due_ms, timer.shard, &timer.group, timer.kind.clone());
            return;
        }
        let mut draft = Draft::new(state);
        draft.remove(std::slice::from_ref(member));
        let records = draft.into_records();
        let line = format!("removing member {member} from group {}: {reason}", timer.group);
        ctx.log_line(Severity::Debug, line);
        let write =
            self.streams_write(timer.shard, &timer.group, &records, WritePurpose::Membership);
        if !self.write(ctx, log, write) {
            self.timers.set(now_ms + RETRY_MS, timer.shard, &timer.group, timer.kind.clone());
        }
    }

    fn assign_first_tasks(
        &mut self,
        ctx: &mut Context<'_>,
        log: &mut dyn CoordinatorLog,
        timer: &Timer,
    ) {
        let Some((state, group)) = self.streams_group(timer.shard, &timer.group) else { return };
        let is_due = !state.members.is_empty() && state.target_epoch.epoch < state.group.epoch;
        let topology = state.topology.as_ref().filter(|_| is_due);
        let configured = topology.and_then(|topology| configure(topology, &self.topics).ok());
        let Some(configured) = configured else { return };
        let mut draft = Draft::new(state);
        draft.assign(
            &self.streams_surroundings(ctx, &timer.group, (state, group), None),
            &configured,
        );
        let records = draft.into_records();
        let write =
            self.streams_write(timer.shard, &timer.group, &records, WritePurpose::Membership);
        self.write(ctx, log, write);
    }
}
