//! Waits until the mirror copies records and translates offsets, and says why if it does not.

use crate::catalogue::{Flow, Group, Purpose};
use crate::describe::Describer;
use crate::observed::Observed;
use crate::sites::Sites;
use anyhow::Result;
use console::Refused;
use mirror_checker::history::{GroupKind, Site};
use running_time::Instant;
use running_time::background::Waiter;
use std::time::Duration;

/// How often all topics of the target are listed, to find a copy with an unexpected name.
const LISTING_INTERVAL: Duration = Duration::from_secs(5);
/// For the lagging group to move, and for slow machines.
const GRACE: Duration = Duration::from_secs(8);

pub fn wait(sites: &Sites, waiter: &mut Waiter<'_>) -> Result<()> {
    wait_for_copies(sites, waiter)?;
    // The backlog from the mirror's start must count neither as its lag nor as the drill's RPO.
    let flows = sites.catalogue.flows();
    let backlog = Vec::from_iter(flows.flat_map(|flow| sites.observed().to_copy(flow)));
    let (is_copied, limit) =
        (|| sites.observed().have_reached(&backlog), sites.setup.copies_within);
    if !waiter.until("the mirror to catch up", limit, is_copied)? {
        sites.warn("the mirror had not caught up before the faults; lower workload.rate".into());
    }
    wait_for_translations(sites, waiter)
}

fn wait_for_copies(sites: &Sites, waiter: &mut Waiter<'_>) -> Result<()> {
    let (began, mut describer) = (Instant::now(), Describer::new(sites));
    for flow in sites.catalogue.flows() {
        let waiting_for = format!("the first copied records on {}", flow.copy.site);
        while !waiter.until(&waiting_for, LISTING_INTERVAL, || copies(&sites.observed(), flow))? {
            let related = describer.related_topics(flow.copy.site).unwrap_or_default();
            let is_late = began.elapsed() >= sites.setup.copies_within;
            let why = misnamed(sites, flow.source.site, &related);
            if let Some(why) = why.or_else(|| is_late.then(|| why_not_copied(sites, flow))) {
                return Err(Refused::could_not_run(why).into());
            }
        }
    }
    Ok(())
}

fn copies(observed: &Observed, Flow { source, copy }: Flow<'_>) -> bool {
    match (source.purpose, source.site) {
        // It has no records before the failover.
        (Purpose::Drill, Site::B) => observed.exists(copy.site, &copy.name),
        _ => observed.logs_of(copy.number).any(|(_, log)| log.last.is_some()),
    }
}

/// `related`: topics of the target.
fn misnamed(sites: &Sites, from: Site, related: &[String]) -> Option<String> {
    let is_probe =
        |flow: &Flow<'_>| (flow.source.purpose, flow.source.site) == (Purpose::Probe, from);
    let Flow { source, copy } = sites.catalogue.flows().find(is_probe)?;
    let actual = related.iter().find(|name| name.contains(&source.name))?;
    (!related.contains(&copy.name)).then(|| {
        format!(
            "the mirror has created {actual} on cluster {}, but the plan expects {}\n\
             set aliases, naming and separator in [mirror] to those of the mirror",
            copy.site, copy.name
        )
    })
}

fn why_not_copied(sites: &Sites, Flow { source, copy }: Flow<'_>) -> String {
    let (from, to, seconds) = (source.site, copy.site, sites.setup.copies_within.as_secs());
    let (error, has_checkpoints) = (read_error(sites, to), has_checkpoint_topic(sites, to));
    let (observed, pattern) = (sites.observed(), pattern(sites, from));
    let mut others = sites.catalogue.flows().filter(|other| other.copy.site == to);
    let cause = if observed.logs_of(source.number).next().is_none()
        && source.purpose != Purpose::Drill
    {
        format!("the topic has no committed record on {from}; check the workload and its rights")
    } else if observed.logs_of(copy.number).next().is_some() {
        format!("{} has only other records; the mirror must not convert values", copy.name)
    } else if observed.exists(to, &copy.name) {
        format!(
            "{} exists, but no committed record was read from it{error}; look for failed tasks in \
             the mirror's log, and check its rights to read on {from} and to write on {to}",
            copy.name
        )
    } else if others.any(|other| observed.exists(to, &other.copy.name)) {
        "it copies other topics of this run, so its filter excludes this one; \
         check its `topics` and `topics.exclude`"
            .to_string()
    } else {
        let first = match has_checkpoints {
            true => format!("a mirror from {from} has run, so its topic filter may exclude it"),
            false => format!("check that a mirror from {from} to {to} is enabled and runs"),
        };
        format!(
            "{} does not exist, or this account may not describe it; {first}: its `topics` must \
             match {pattern} and its `topics.exclude` must not, and catch_up in [mirror] must be \
             longer than its refresh.topics.interval.seconds (600 by default)",
            copy.name
        )
    };
    format!(
        "the mirror has not copied {} from {from} to {to} within {seconds} s\n{cause}",
        source.name
    )
}

fn wait_for_translations(sites: &Sites, waiter: &mut Waiter<'_>) -> Result<()> {
    let (claims, groups) = (sites.setup.claims, &sites.catalogue.groups);
    let is_claimed = claims.checkpoints || claims.group_offsets;
    if !is_claimed && sites.setup.timing.is_some() {
        return Ok(());
    }
    let (round, within) = (sites.timing().translation + GRACE, sites.setup.copies_within);
    for group in groups.iter().filter(|group| group.kind == GroupKind::Current) {
        let limit = match (is_claimed, has_checkpoint_topic(sites, group.site.other())) {
            (true, _) => within.max(round),
            (false, true) => within,
            (false, false) => within.min(round),
        };
        let has_any = || translated(sites, group).contains(&true);
        if !waiter.until("the first translated offset", limit, has_any)? {
            let why = why_not_translated(sites, group, limit);
            match is_claimed {
                true => return Err(Refused::could_not_run(why).into()),
                false => sites.warn(why.replace('\n', "; ")),
            }
        }
    }
    // Not required: old releases translate no offset of a group that lags.
    let have_all = || groups.iter().all(|group| !translated(sites, group).contains(&false));
    waiter.until("the translated offsets of all groups", round.min(within), have_all).map(drop)
}

/// For each channel and each copied log of the group, whether it has a translation.
fn translated(sites: &Sites, group: &Group) -> Vec<bool> {
    let (channels, observed) = (sites.channels(), sites.observed());
    let logs = sites.catalogue.flows_of(group).flat_map(|flow| observed.to_copy(flow));
    let all = logs.flat_map(|(log, _)| channels.iter().map(move |by| (*by, log)));
    all.map(|(by, log)| observed.translation(by, group.kind, log).is_some()).collect()
}

fn why_not_translated(sites: &Sites, group: &Group, limit: Duration) -> String {
    let to = group.site.other();
    format!(
        "the mirror has translated no offset of the group {} within {} s{}\n\
         its `groups` must match {} and its `groups.exclude` must not, and this account must be \
         allowed to read {} on cluster {to}",
        group.name,
        limit.as_secs(),
        read_error(sites, to),
        pattern(sites, group.site),
        sites.checkpoint_topics(to)[0],
    )
}

fn has_checkpoint_topic(sites: &Sites, site: Site) -> bool {
    sites.checkpoint_topics(site).iter().any(|topic| sites.observed().exists(site, topic))
}

fn pattern(sites: &Sites, site: Site) -> String {
    format!("`{}highwater-[0-9]+-.*`", sites.get(site).context.settings.prefix)
}

fn read_error(sites: &Sites, site: Site) -> String {
    let error = sites.observed().read_errors[site as usize].clone();
    error.map(|error| format!(" (the reader's last error: {error})")).unwrap_or_default()
}
