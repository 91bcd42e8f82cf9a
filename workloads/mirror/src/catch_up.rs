//! Waits until the mirror has nothing left to do, or does nothing any more.
//!
//! Guarantees: something is called overdue only if the mirror's configuration is known, and nothing
//! has advanced for longer than it allows for *everything* that is still missing.

use crate::catalogue::{Group, Purpose, SITES};
use crate::describe::Describer;
use crate::follower;
use crate::setup::Timing;
use crate::sites::{Sites, stable_ends};
use anyhow::Result;
use mirror_checker::history::{Event, GroupKind};
use running_time::Instant;
use running_time::background::Waiter;
use std::time::Duration;

/// For slow machines, and for the backoffs of the mirror's clients.
const MARGIN: Duration = Duration::from_secs(20);
/// Aborted records and duplicates may still follow the last awaited record.
const QUIET_MIN: Duration = Duration::from_millis(1_500);
const CHECK_INTERVAL: Duration = Duration::from_millis(500);
/// For how long the probe topics get records after the mirror has resumed.
const LOAD_AFTER_HEALING: Duration = Duration::from_secs(2);

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Missing {
    /// A live reader is behind, or a cluster does not respond: what else is missing is unknown.
    Reads,
    Records,
    /// `has_resumed`: the mirror has published checkpoints since the faults were healed.
    Translations {
        has_resumed: bool,
    },
    Settings,
}

impl Missing {
    /// For how long a correct mirror may do nothing about it.
    fn allowance(self, timing: Timing) -> Duration {
        MARGIN
            + match self {
                Missing::Reads | Missing::Records => timing.recovery,
                Missing::Translations { has_resumed: true } => 3 * timing.translation,
                Missing::Translations { .. } => timing.recovery + 3 * timing.translation,
                Missing::Settings => timing.recovery + 2 * timing.refresh,
            }
    }

    fn text(self) -> &'static str {
        match self {
            Missing::Reads => "the readers of both clusters",
            Missing::Records => "the mirror to copy the last records",
            Missing::Translations { .. } => "the mirror to translate the last offsets",
            Missing::Settings => "the mirror to copy settings and ACLs",
        }
    }
}

#[derive(Debug, PartialEq, Eq)]
pub struct Settled {
    pub quiet: Duration,
    pub is_overdue: bool,
    pub has_all_records: bool,
}

/// Waits until the mirror has copied new records of the probe topics. A killed worker may lose its
/// last offset sync, so only such records must be translated exactly.
pub fn wait_until_resumed(sites: &Sites, waiter: &mut Waiter<'_>) -> Result<()> {
    const WAITING_FOR: &str = "the mirror to copy new records";
    let probes = || sites.catalogue.flows().filter(|flow| flow.source.purpose == Purpose::Probe);
    let newest = Vec::from_iter(probes().flat_map(|flow| sites.observed().to_copy(flow)));
    let limit = sites.setup.timing.map_or(MARGIN, |_| sites.setup.copies_within);
    waiter.until(WAITING_FOR, limit, || sites.observed().have_reached(&newest))?;
    waiter.until(WAITING_FOR, LOAD_AFTER_HEALING, || false).map(drop)
}

/// Tasks were interrupted after the faults were healed. That is one more fault, which ends now.
pub fn begin_again(sites: &Sites) {
    sites.record(Event::Healed);
    let mut observed = sites.observed();
    (observed.advanced_at, observed.translated_at) = (Some(Instant::now()), [None; 2]);
}

/// All producers have stopped. `healed_at`: `None` if a cluster or the mirror has not recovered.
pub fn wait(sites: &Sites, healed_at: Option<Instant>, waiter: &mut Waiter<'_>) -> Result<Settled> {
    let (began, mut describer) = (Instant::now(), Describer::new(sites));
    let patience = match healed_at {
        Some(_) => Patience { timing: sites.setup.timing, limit: sites.setup.copies_within },
        None => Patience { timing: None, limit: MARGIN },
    };
    loop {
        let missing = missing(sites, &mut describer, healed_at.unwrap_or(began));
        let quiet = sites.observed().advanced_at.map_or(began, |at| at.max(began)).elapsed();
        if let Some(settled) = patience.decide(&missing, quiet, began.elapsed()) {
            return Ok(settled);
        }
        let first = missing.first().unwrap_or(&Missing::Records);
        waiter.until(first.text(), CHECK_INTERVAL, || false)?;
    }
}

/// Whether the live readers reach the present ends of the checkpoint topics.
pub fn wait_for_checkpoints(sites: &Sites, waiter: &mut Waiter<'_>) -> Result<bool> {
    for site in SITES
        .into_iter()
        .filter(|site| sites.catalogue.on(*site).any(|topic| topic.source.is_some()))
    {
        let mut ends = None;
        let has_read = || {
            ends = ends.take().or_else(|| follower::ends_of_checkpoints(sites, site));
            let positions = &sites.observed().positions[site as usize];
            let is_read = |(log, end)| positions.get(log).unwrap_or(&0) >= end;
            ends.as_ref().is_some_and(|ends| ends.iter().all(is_read))
        };
        let topic = &sites.checkpoint_topics(site)[0];
        if !waiter.until("the reader of the checkpoints", MARGIN, has_read)? {
            let why =
                format!("{topic} on {site} was not read to its end; may this account read it?");
            sites.record(Event::CheckpointsUnread { why });
            return Ok(false);
        }
        if ends.is_some_and(|ends| ends.is_empty()) && !sites.channels().is_empty() {
            sites.warn(format!(
                "only synced offsets were checked on {site}, no checkpoints: {topic} does not \
                 exist, or this account may not describe it"
            ));
        }
    }
    Ok(true)
}

struct Patience {
    timing: Option<Timing>,
    limit: Duration,
}

impl Patience {
    /// `None`: the wait continues.
    fn decide(&self, missing: &[Missing], quiet: Duration, waited: Duration) -> Option<Settled> {
        let allowances = missing.iter().map(|gap| gap.allowance(self.timing.unwrap_or_default()));
        let allowance = allowances.max().unwrap_or(QUIET_MIN);
        // A mirror that copies in a loop never becomes quiet.
        let limit = self.limit + self.timing.map_or(Duration::ZERO, |_| allowance);
        let has_read = !missing.contains(&Missing::Reads);
        (quiet >= allowance || waited >= limit).then(|| Settled {
            quiet,
            is_overdue: self.timing.is_some()
                && has_read
                && !missing.is_empty()
                && quiet >= allowance,
            has_all_records: has_read && !missing.contains(&Missing::Records),
        })
    }
}

fn missing(sites: &Sites, describer: &mut Describer<'_>, healed_at: Instant) -> Vec<Missing> {
    let (catalogue, mut missing) = (&sites.catalogue, Vec::new());
    let mut ends = catalogue.topics().map(|topic| stable_ends(describer.admin(topic.site), topic));
    if !ends.all(|ends| ends.is_some_and(|ends| sites.has_read(&ends))) {
        missing.push(Missing::Reads);
    }
    let last = Vec::from_iter(catalogue.flows().flat_map(|flow| sites.observed().to_copy(flow)));
    if !sites.observed().have_reached(&last) {
        missing.push(Missing::Records);
    }
    for group in catalogue.groups.iter().filter(|group| !is_translated(sites, group)) {
        let translated_at = sites.observed().translated_at[group.site.other() as usize];
        missing.push(Missing::Translations { has_resumed: translated_at > Some(healed_at) });
    }
    missing.extend(catalogue.all_flows().find_map(|flow| match describer.is_synced(flow) {
        Ok(is_synced) => (!is_synced).then_some(Missing::Settings),
        Err(_) => Some(Missing::Reads),
    }));
    missing
}

/// Whether a probe group has a translation in every copied log; the current one at its end.
fn is_translated(sites: &Sites, group: &Group) -> bool {
    let (channels, observed) = (sites.channels(), sites.observed());
    let mut logs = sites.catalogue.flows_of(group).flat_map(|flow| observed.to_copy(flow));
    logs.all(|(log, _)| {
        let least = match (group.kind, observed.logs.get(&log).and_then(|log| log.last)) {
            (GroupKind::Drill, _) | (_, None) => return true,
            (GroupKind::Current, Some((offset, _))) => offset + 1,
            (GroupKind::Lagging | GroupKind::Idle, _) => 0,
        };
        channels.iter().all(|by| observed.translation(*by, group.kind, log) >= Some(least))
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    const TRANSLATIONS: Missing = Missing::Translations { has_resumed: true };

    /// Intervals of a second, except for settings.
    fn timing() -> Option<Timing> {
        Some(Timing::from_properties(&|name| {
            (!name.starts_with("sync.topic")).then(|| "1".to_string())
        }))
    }

    fn overdue(timing: Option<Timing>, missing: &[Missing], seconds: [u64; 2]) -> Option<bool> {
        let [quiet, waited] = seconds.map(Duration::from_secs);
        let patience = Patience { timing, limit: Duration::from_secs(120) };
        patience.decide(missing, quiet, waited).map(|settled| settled.is_overdue)
    }

    #[test]
    fn the_slowest_of_the_missing_things_decides_what_is_overdue() {
        assert_eq!(overdue(timing(), &[], [2, 2]), Some(false));
        assert_eq!(overdue(timing(), &[TRANSLATIONS], [30, 30]), Some(true));
        assert_eq!(overdue(timing(), &[TRANSLATIONS, Missing::Settings], [600, 600]), None);
        assert_eq!(overdue(Some(Timing::default()), &[TRANSLATIONS], [200, 200]), None);
    }

    #[test]
    fn nothing_is_overdue_of_an_unknown_or_busy_mirror_or_with_a_stuck_reader() {
        assert_eq!(overdue(None, &[Missing::Records], [9_000, 9_000]), Some(false));
        assert_eq!(overdue(timing(), &[Missing::Records], [0, 9_000]), Some(false));
        assert_eq!(overdue(timing(), &[Missing::Reads, TRANSLATIONS], [99, 99]), Some(false));
    }
}
