//! Removes the run's topics, their copies, its groups and its ACLs from external clusters.
//!
//! Guarantees: only names with the number of one of the two runs are removed, and the copies of
//! their locks. Sources go first, and copies when they have stopped growing: a running mirror would
//! create a copy again, or its producer would wait for it and hold up the other topics.

use crate::catalogue::{Purpose, SITES};
use crate::sites::Sites;
use admin::refusals::explained;
use admin::{AdminError, log_bounds};
use mirror_checker::history::Site;
use running_time::{Instant, wait_for};
use std::time::Duration;

/// A copy that has not grown for this long gets no more records.
const QUIET: Duration = Duration::from_secs(2);
const GROWTH_MAX: Duration = Duration::from_secs(30);
const RETRIED_FOR: Duration = Duration::from_secs(5);

/// Returns what is left, and why.
pub fn remove(sites: &Sites) -> Vec<String> {
    let mut left = Vec::new();
    if is_mirror_running(sites) && !sites.setup.keeps_topics {
        starve_mirror(sites);
        left.extend(SITES.into_iter().filter_map(|site| recreated(sites, site)));
    }
    let external = SITES.into_iter().filter(|site| sites.get(*site).is_external);
    left.extend(external.flat_map(|site| remove_from(sites, site)));
    left
}

/// A note for the start of a run. By default, the metadata requests of MirrorMaker's consumer
/// create a source again as soon as it is deleted.
pub fn risk_of_recreation(sites: &Sites, site: Site) -> Option<String> {
    sites.catalogue.flows().find(|flow| flow.source.site == site && is_mirror_running(sites))?;
    let mut admin = sites.get(site).admin();
    let broker = admin.cluster(Some(&[])).ok()?.brokers.first()?.id;
    let setting = admin.broker_settings(broker).ok()?.remove("auto.create.topics.enable")?;
    (setting.value? == "true").then(|| {
        format!(
            "cluster {site} creates topics automatically; the run's topics stay deleted only if \
             MirrorMaker has {}",
            no_creation(sites, site)
        )
    })
}

fn no_creation(sites: &Sites, site: Site) -> String {
    format!("{}.consumer.allow.auto.create.topics=false", sites.get(site).alias)
}

/// Says so if a deleted source exists again, with another id.
fn recreated(sites: &Sites, site: Site) -> Option<String> {
    let sources = sites.catalogue.on(site).filter(|topic| topic.source.is_none());
    let names = Vec::from_iter(sources.map(|topic| topic.name.as_str()));
    let topics = sites.get(site).admin().cluster(Some(&names)).ok()?.topics;
    let former = &sites.observed().topics[site as usize];
    let is_new = |topic: &&admin::Topic| {
        former.get(&topic.name).is_some_and(|former| former.id != *topic.id.as_bytes())
    };
    Some(format!(
        "a client creates the run's topics on cluster {site} again, such as {}; restart \
         MirrorMaker with {}, then use `highwater doctor --clean` with this plan",
        topics.iter().find(is_new)?.name,
        no_creation(sites, site)
    ))
}

/// A mirror that the run has started has stopped by now.
fn is_mirror_running(sites: &Sites) -> bool {
    sites.setup.timing.is_none()
}

/// Deletes the sources, and waits until the mirror has written what it had fetched from them.
fn starve_mirror(sites: &Sites) {
    let mut admins = SITES.map(|site| sites.get(site).admin());
    let sources = sites.catalogue.topics().filter(|topic| topic.source.is_none());
    for source in sources.filter(|topic| is_of(&runs(sites), &topic.name)) {
        // `remove_from` repeats it, and reports the error.
        let _ = admins[source.site as usize].delete_topic(&source.name);
    }
    let mut ends = || {
        let copies = sites.catalogue.flows().map(|flow| flow.copy);
        let bounds = copies
            .flat_map(|copy| log_bounds::present(&mut admins[copy.site as usize], &copy.name));
        Vec::from_iter(bounds.map(|(_, bounds)| bounds.end))
    };
    let (began, mut before, mut now) = (Instant::now(), Vec::new(), ends());
    while before != now && began.elapsed() < GROWTH_MAX {
        std::thread::sleep(QUIET);
        (before, now) = (now, ends());
    }
}

fn remove_from(sites: &Sites, site: Site) -> Vec<String> {
    let (mut admin, catalogue) = (sites.get(site).admin(), &sites.catalogue);
    let listed = wait_for("it lists its topics", RETRIED_FOR, &|| false, || admin.cluster(None));
    let topics = match listed {
        Ok(cluster) => cluster.topics.into_iter().map(|topic| topic.name),
        Err(error) => {
            let advice = "`highwater doctor --clean` with this plan removes them";
            return vec![format!("cannot delete the copies on cluster {site}: {error}; {advice}")];
        }
    };
    let mut results: Vec<(String, Result<(), AdminError>)> = Vec::new();
    for listed in
        catalogue.all.iter().filter(|topic| (topic.site, topic.purpose) == (site, Purpose::Acls))
    {
        results
            .push((format!("the ACLs of {}", listed.name), admin.delete_topic_acls(&listed.name)));
    }
    let (runs, lock, keeps) = (runs(sites), copy_of_lock(sites, site), sites.setup.keeps_topics);
    for name in topics.filter(|name| (is_of(&runs, name) && !keeps) || Some(name) == lock.as_ref())
    {
        results.push((name.clone(), admin.delete_topic(&name)));
    }
    // The mirror may also have copied the group of a workload.
    let groups = catalogue.groups.iter().map(|group| group.name.clone()).chain(runs);
    for group in groups.filter(|_| !keeps) {
        results.push((format!("the group {group}"), admin.delete_groups(&[group])));
    }
    let left = results.into_iter().filter_map(|(subject, result)| {
        let error = result.err().filter(|error| !is_harmless(error))?;
        let why = explained(&error, &sites.get(site).context.settings.prefix);
        Some(format!("cannot delete {subject} on cluster {site}: {why}"))
    });
    left.collect()
}

/// A mirror of all topics copies the other cluster's lock too. The next run would take that copy
/// for the lock of a run with another prefix.
fn copy_of_lock(sites: &Sites, site: Site) -> Option<String> {
    let lock = |site| format!("{}highwater-lock", sites.get(site).context.settings.prefix);
    let naming = &sites.setup.naming;
    let copy = naming.copy_of(&sites.get(site.other()).alias, &lock(site.other()));
    (is_mirror_running(sites) && !naming.is_identity && copy != lock(site)).then_some(copy)
}

/// The beginnings of the names of both runs.
fn runs(sites: &Sites) -> [String; 2] {
    SITES.map(|site| sites.get(site).context.group.clone())
}

/// A copy has any number of aliases before the name of its source.
fn is_of(runs: &[String], topic: &str) -> bool {
    runs.iter().any(|run| topic.contains(&format!("{run}-")))
}

/// A group has no offsets without its topics, and expires after the session of its last member.
fn is_harmless(error: &AdminError) -> bool {
    error.has_code("UNKNOWN_TOPIC_OR_PARTITION") || error.has_code("NON_EMPTY_GROUP")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_topics_of_these_runs_and_their_copies_are_removed() {
        let runs = ["highwater-07".to_string()];
        assert!(is_of(&runs, "highwater-07-drill") && is_of(&runs, "B.A.highwater-07-probe"));
        for other in ["A.highwater-08-probe", "highwater-lock", "A.checkpoints.internal", "A.queue"]
        {
            assert!(!is_of(&runs, other), "{other}");
        }
    }
}
