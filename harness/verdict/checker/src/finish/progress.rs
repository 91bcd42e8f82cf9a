//! The kind `stuck`: readers that made no progress although the cluster had recovered.
//!
//! A live reader is stuck if a log has acknowledged records after its position, and it received
//! none of that log for `stuck_ms` between the recovery of the cluster and the final reads. A group
//! is stuck if none of its members received records of a log for that time, although it always had
//! a member, and the log has records that no member ever received; or if it had committed
//! transactions before, and committed none in that time although records were left. A share group
//! is stuck if it has not finished with some records, and the time also exceeds its locks and
//! sessions. Readers that were closed earlier are not checked, and neither are producers, which
//! have stopped by then.
//!
//! The time counts only while no reader received anything, because the machine that runs all
//! readers may be slow, and only since the last pause of the harness, because its clients have to
//! reconnect after it.

use super::fold::{Row, offsets_of};
use super::*;
use crate::prose::{count_of, offset};
use model::history::Phase;
use model::text::number;

/// The time in which readers had to make progress.
#[derive(Clone, Copy)]
struct Window {
    from_ms: u32,
    /// When the final reads began.
    to_ms: u32,
    /// A reader that waits at least this long is stuck.
    limit_ms: u32,
}

/// Whether a live reader was open until the final reads.
fn is_open_until(pass: &Pass, to_ms: u32) -> bool {
    pass.kind == PassKind::Live && pass.ended_ms.is_none_or(|at| at >= to_ms)
}

impl FinalAnalysis<'_> {
    /// Finds stuck readers and groups. `None`: there is no limit, or the history does not say when
    /// the cluster had recovered.
    pub(super) fn stuck(&self) -> Option<Answer> {
        let limit_ms = self.checker.options.stuck_ms?;
        let (recovered_ms, to_ms) = self.recovered_period_ms()?;
        let from_ms = recovered_ms.max(self.last_activity_ms(to_ms));
        let mut answer = Answer::default();
        for pass in self.checker.passes.list.iter().filter(|pass| is_open_until(pass, to_ms)) {
            for (log, position) in pass.positions().iter().enumerate() {
                let Some(next) = position.next else { continue };
                let waited_ms = to_ms.saturating_sub(position.moved_ms.max(from_ms));
                if waited_ms >= limit_ms {
                    let rows = self.available_records(log as u32, next);
                    let because = |rows: &[Row]| self.stuck_because(pass, rows, waited_ms);
                    self.add_stuck(&mut answer, &rows, because);
                }
            }
        }
        let window = Window { from_ms, to_ms, limit_ms };
        for group in 0..self.checker.groups.list.len() {
            self.add_starved_group(group, window, &mut answer);
            if answer.count == 0 {
                let since_recovery = Window { from_ms: recovered_ms, ..window };
                self.add_uncommitted(group, since_recovery, &mut answer);
            }
        }
        for group in 0..self.checker.share_groups.list.len() {
            self.add_starved_share_group(group, window, &mut answer);
        }
        Some(answer)
    }

    /// Adds one finding about `rows`, the records that were not received, if there are any.
    fn add_stuck(&self, answer: &mut Answer, rows: &[Row], because: impl Fn(&[Row]) -> String) {
        if rows.is_empty() {
            return;
        }
        answer.count += rows.len() as u64;
        if answer.findings.len() < self.checker.options.findings_max {
            answer.findings.push(self.finding(Kind::Stuck, rows, because(rows)));
        }
    }

    /// Finds logs of which no member of a group received records for too long, although there was
    /// always a member.
    fn add_starved_group(&self, group: usize, window: Window, answer: &mut Answer) {
        let Window { from_ms, to_ms, limit_ms } = window;
        let groups = &self.checker.groups;
        let passes = self.checker.passes.list.iter();
        let members: Vec<&Pass> =
            passes.filter(|pass| groups.index_of(pass.reader) == Some(group)).collect();
        let live = || members.iter().filter(|pass| is_open_until(pass, to_ms));
        let is_member = |reader| groups.index_of(reader) == Some(group);
        let Some(joined_ms) = self.oldest_member_ms(is_member, to_ms) else { return };
        let topic_of = |log: usize| self.checker.logs[log].log.topic;
        let positions = members.iter().flat_map(|pass| pass.positions().iter().enumerate());
        let assigned = positions.filter(|(_, position)| position.coverage.is_assigned);
        let subscribed: BTreeSet<_> = assigned.map(|(log, _)| topic_of(log)).collect();
        for log in (0..self.checker.logs.len()).filter(|log| subscribed.contains(&topic_of(*log))) {
            // A member that owned the log all the time is already reported as a stuck reader.
            let mut owned = live().filter_map(|pass| pass.positions().get(log));
            let has_stuck_owner = owned.any(|position| {
                let waited_ms = to_ms.saturating_sub(position.moved_ms.max(from_ms));
                position.next.is_some() && waited_ms >= limit_ms
            });
            let positions_in_log = || members.iter().filter_map(|pass| pass.positions().get(log));
            let of_owners = positions_in_log().filter(|position| position.coverage.is_assigned);
            // Only the records after the highest position of any member were certainly received by
            // none of them.
            let next = of_owners.map(|position| position.coverage.reached).max().unwrap_or(0);
            let polled_ms =
                positions_in_log().map(|position| position.polled_ms).max().unwrap_or(0);
            let waited_ms = to_ms.saturating_sub(polled_ms.max(from_ms).max(joined_ms));
            if waited_ms >= limit_ms && !has_stuck_owner {
                let name = &groups.list[group].name;
                let because = |rows: &[Row]| self.starved_because(name, rows, waited_ms);
                self.add_stuck(answer, &self.available_records(log as u32, next), because);
            }
        }
    }

    /// Finds records that a group with transactions did not commit for too long. Its members may
    /// receive them again after each abort, which is no progress.
    fn add_uncommitted(&self, index: usize, window: Window, answer: &mut Answer) {
        let Window { from_ms, to_ms, limit_ms } = window;
        let groups = &self.checker.groups;
        let group = &groups.list[index];
        let is_member = |reader| groups.index_of(reader) == Some(index);
        let Some(joined_ms) = self.oldest_member_ms(is_member, to_ms) else { return };
        let Some(committed_ns) = group.last_transaction_ns else { return };
        let committed_ms = u32::try_from(committed_ns / 1_000_000).unwrap_or(u32::MAX);
        let from_ms = from_ms.max(self.resumed_ms(to_ms)).max(joined_ms).max(committed_ms);
        let waited_ms = to_ms.saturating_sub(from_ms);
        if waited_ms < limit_ms {
            return;
        }
        for (log, state) in &group.logs {
            let because = |rows: &[Row]| {
                format!(
                    "Group {} committed no transaction for {} s after the cluster had recovered, \
                     although it had members and {} had {} for them: {}.",
                    group.name,
                    number(u64::from(waited_ms / 1000)),
                    self.log_of(rows),
                    count_of(rows.len() as u64, "record"),
                    offsets_of(rows),
                )
            };
            let rows = self.available_records(*log, state.committed.unwrap_or(0));
            self.add_stuck(answer, &rows, because);
        }
    }

    /// Finds records that a share group with members did not get for too long.
    fn add_starved_share_group(&self, index: usize, window: Window, answer: &mut Answer) {
        let Window { from_ms, to_ms, limit_ms } = window;
        let groups = &self.checker.share_groups;
        let is_member = |reader| groups.index_of(reader) == Some(index);
        let Some(joined_ms) = self.oldest_member_ms(is_member, to_ms) else { return };
        let group = &groups.list[index];
        let waited_ms = to_ms.saturating_sub(from_ms.max(joined_ms));
        if waited_ms < limit_ms.max(group.settings.withheld_ms_max()) {
            return;
        }
        for log in 0..self.checker.logs.len() as u32 {
            let because =
                |rows: &[Row]| self.starved_because(&group.settings.name, rows, waited_ms);
            self.add_stuck(answer, &self.due(group, log), because);
        }
    }

    /// When the oldest member began that was still open at `to_ms`. `None`: the group had none.
    fn oldest_member_ms(&self, is_member: impl Fn(Session) -> bool, to_ms: u32) -> Option<u32> {
        let live = self.checker.passes.list.iter().filter(|pass| is_open_until(pass, to_ms));
        live.filter(|pass| is_member(pass.reader)).filter_map(|pass| pass.began_ms).min()
    }

    /// When a live reader last received a record, or the harness last continued after a pause,
    /// before `to_ms`.
    fn last_activity_ms(&self, to_ms: u32) -> u32 {
        let live = self.checker.passes.list.iter().filter(|pass| is_open_until(pass, to_ms));
        let polled = live.flat_map(|pass| pass.positions()).map(|position| position.polled_ms);
        polled.filter(|at_ms| *at_ms <= to_ms).fold(self.resumed_ms(to_ms), u32::max)
    }

    /// When the harness last continued after a pause, before `to_ms`.
    fn resumed_ms(&self, to_ms: u32) -> u32 {
        let pauses = self.checker.facts.harness_pauses.iter().filter(|pause| pause.is_disturbing());
        let resumed = pauses.filter_map(|pause| u32::try_from(pause.until_ms).ok());
        resumed.filter(|at_ms| *at_ms <= to_ms).max().unwrap_or(0)
    }

    /// The time from the recovery of the cluster to the start of the final reads.
    fn recovered_period_ms(&self) -> Option<(u32, u32)> {
        let phases = &self.checker.facts.phases;
        let last = |wanted: Phase| phases.iter().rev().find(|(_, phase)| *phase == wanted);
        let (from_ms, _) = last(Phase::CatchUp)?;
        let (to_ms, _) = last(Phase::FinalReads).filter(|(to_ms, _)| to_ms >= from_ms)?;
        Some((u32::try_from(*from_ms).ok()?, u32::try_from(*to_ms).ok()?))
    }

    /// The acknowledged records from an offset on that the final reads contain.
    pub(super) fn available_records(&self, log: u32, from: i64) -> Vec<Row> {
        let state = &self.checker.logs[log as usize];
        let Some(bounds) = state.settled else { return Vec::new() };
        let waits = |row: &Row| {
            let record = self.checker.records.get(row.slot);
            record.send_state() == SendState::Ok && self.finally_seen(&record) == Some(true)
        };
        self.surviving(log, from.max(bounds.start), bounds.end).filter(waits).collect()
    }

    fn starved_because(&self, group: &str, rows: &[Row], waited_ms: u32) -> String {
        format!(
            "No member of group {group} received records of {} for {} s after the cluster had \
             recovered, although the group had members and the log had {} for them, \
             which other readers received: {}.",
            self.log_of(rows),
            number(u64::from(waited_ms / 1000)),
            count_of(rows.len() as u64, "record"),
            offsets_of(rows),
        )
    }

    fn stuck_because(&self, pass: &Pass, rows: &[Row], waited_ms: u32) -> String {
        let at = match pass.positions()[rows[0].log as usize].next {
            Some(next) => format!("at offset {}", offset(next)),
            None => "at an unknown offset".to_owned(),
        };
        format!(
            "Reader session {} is {at} of {} and received none of its records for {} s after the \
             cluster had recovered, although the log had {} for it, acknowledged and received by \
             other readers: {}.",
            pass.reader.0,
            self.log_of(rows),
            number(u64::from(waited_ms / 1000)),
            count_of(rows.len() as u64, "record"),
            offsets_of(rows),
        )
    }
}
