//! The probe groups on a source, and the offsets that the mirror gives all groups on the target.
//!
//! A probe group has no members. It commits positions of the live reader, and never a lower one.
//! Offsets on the target are polled: one that is replaced between two polls is not recorded.

use crate::catalogue::Group;
use crate::observed::Channel;
use crate::sites::Sites;
use admin::{Admin, AdminError};
use mirror_checker::history::{Event, GroupKind, LogRef, Site};
use running_time::background::Background;
use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;
use std::time::Duration;

const COMMIT_INTERVAL: Duration = Duration::from_millis(500);
/// A quarter of the shortest interval at which MirrorMaker writes offsets.
const POLL_INTERVAL: Duration = Duration::from_millis(250);

/// Where a probe group is in one log.
#[derive(Default)]
struct Cursor {
    /// Rising positions of the reader. The group is at the first one.
    positions: VecDeque<i64>,
    /// By how many commits a lagging group is behind.
    lag_commits: usize,
    is_idle: bool,
    committed: Option<i64>,
}

impl Cursor {
    /// The offset to commit, if any. `is_translated`: the mirror translates offsets in this log.
    fn advance(&mut self, kind: GroupKind, position: i64, is_translated: bool) -> Option<i64> {
        // The idle group commits at the start, so that the mirror discovers it, and once more:
        // before 3.7.1, MirrorMaker translates nothing from before its start (KAFKA-15905).
        let moves = kind != GroupKind::Idle
            || self.positions.is_empty()
            || (is_translated && !std::mem::replace(&mut self.is_idle, true));
        if moves && self.positions.back() < Some(&position) {
            self.positions.push_back(position);
        }
        let behind = if kind == GroupKind::Lagging { self.lag_commits } else { 0 };
        if self.positions.len() > 1 + behind {
            self.positions.pop_front();
        }
        self.positions.front().copied().filter(|offset| Some(*offset) != self.committed)
    }
}

pub struct Probe {
    sites: Arc<Sites>,
    group: Group,
    admin: Admin,
    cursors: BTreeMap<LogRef, Cursor>,
}

impl Probe {
    pub fn new(sites: &Arc<Sites>, group: &Group) -> Probe {
        let admin = sites.get(group.site).polling_admin();
        Probe { sites: sites.clone(), group: group.clone(), admin, cursors: BTreeMap::new() }
    }

    /// Commits what is due. Returns whether the group has any offset.
    pub fn commit(&mut self) -> Result<bool, AdminError> {
        let (due, name) = (self.due(), &self.group.name);
        self.sites.commit(name, due.clone(), |offsets| self.admin.commit_offsets(name, offsets))?;
        for (log, offset) in due {
            self.cursors.entry(log).or_default().committed = Some(offset);
        }
        Ok(!self.cursors.is_empty())
    }

    fn due(&mut self) -> Vec<(LogRef, i64)> {
        let (observed, mut due) = (self.sites.observed(), Vec::new());
        let lag_commits = self.sites.setup.group_lag.div_duration_f64(COMMIT_INTERVAL) as usize;
        for flow in self.sites.catalogue.flows_of(&self.group) {
            let logs = observed.logs_of(flow.source.number);
            for (partition, read) in logs.filter(|(_, read)| read.last.is_some()) {
                let (log, copy) = (flow.source.log(partition), flow.copy.log(partition));
                let is_translated = observed.is_translated(GroupKind::Current, copy);
                let cursor = self.cursors.entry(log);
                let cursor = cursor.or_insert_with(|| Cursor { lag_commits, ..Cursor::default() });
                let offset = cursor.advance(self.group.kind, read.position, is_translated);
                due.extend(offset.map(|offset| (log, offset)));
            }
        }
        due
    }

    pub fn keep_committing(mut self) -> Background {
        Background::repeat("probe group", COMMIT_INTERVAL, move || {
            if let Err(error) = self.commit() {
                tracing::debug!(group = self.group.name, %error, "cannot commit");
            }
        })
    }
}

/// Polls the offsets of a group in the copies on this site.
pub fn watch(sites: &Arc<Sites>, group: &Group, site: Site) -> Background {
    let (mut admin, sites, group) = (sites.get(site).polling_admin(), sites.clone(), group.clone());
    Background::repeat("group offsets", POLL_INTERVAL, move || {
        if let Err(error) = fetch(&sites, &mut admin, &group, site) {
            tracing::debug!(group = group.name, %error, "cannot fetch the offsets");
        }
    })
}

/// The offsets of a group on a site. Those in copies are recorded if they have changed.
pub fn fetch(
    sites: &Sites,
    admin: &mut Admin,
    group: &Group,
    site: Site,
) -> Result<BTreeMap<LogRef, i64>, AdminError> {
    let offsets = sites.catalogue.by_log(site, &admin.group_offsets(&group.name)?);
    let mut observed = sites.observed();
    for (&log, &offset) in &offsets {
        let is_copy = sites.catalogue.topic(log.topic).source.is_some();
        if is_copy && observed.translate(Channel::GroupOffsets, group.kind, log, offset) {
            sites.record(Event::GroupOffset { group: group.name.clone(), log, offset });
        }
    }
    Ok(offsets)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The mirror translates from position 5 on.
    fn commits(kind: GroupKind, positions: impl IntoIterator<Item = i64>) -> Vec<i64> {
        let mut cursor = Cursor { lag_commits: 10, ..Cursor::default() };
        let commit = |position| {
            cursor.committed = Some(cursor.advance(kind, position, position >= 5)?);
            cursor.committed
        };
        positions.into_iter().filter_map(commit).collect()
    }

    #[test]
    fn the_current_group_does_not_follow_a_reader_backwards() {
        assert_eq!(commits(GroupKind::Current, [1, 4, 4, 2, 6]), [1, 4, 6]);
    }

    #[test]
    fn the_lagging_group_stays_behind_when_the_load_stops() {
        assert_eq!(commits(GroupKind::Lagging, (1..=13).chain([13; 20])), [1, 2, 3]);
    }

    #[test]
    fn the_idle_group_stops_when_the_mirror_translates() {
        assert_eq!(commits(GroupKind::Idle, 1..20), [1, 5]);
    }
}
