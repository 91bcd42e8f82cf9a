//! Removes the run's topics, their copies, its groups and its ACLs from external clusters.
//!
//! Guarantees: only names with the number of one of the two runs are removed. Sources go first,
//! because a running mirror would create their copies again.

use crate::catalogue::{Purpose, SITES};
use crate::sites::Sites;
use admin::AdminError;
use admin::refusals::explained;
use mirror_checker::history::Site;
use running_time::wait_for;
use std::time::Duration;

/// The time between two rounds, in which a request of the mirror that was under way can arrive.
const BETWEEN_ROUNDS: Duration = Duration::from_secs(1);
const RETRIED_FOR: Duration = Duration::from_secs(5);

/// Returns what is left, and why.
pub fn remove(sites: &Sites) -> Vec<String> {
    let external = Vec::from_iter(SITES.into_iter().filter(|site| sites.of(*site).is_external));
    if external.is_empty() {
        return Vec::new();
    }
    // The first round removes all sources, and the second one copies that were created meanwhile.
    let round = || Vec::from_iter(external.iter().flat_map(|site| remove_from(sites, *site)));
    round();
    std::thread::park_timeout(BETWEEN_ROUNDS);
    round()
}

fn remove_from(sites: &Sites, site: Site) -> Vec<String> {
    let (mut admin, catalogue) = (sites.of(site).admin(), &sites.catalogue);
    let listed = wait_for("it lists its topics", RETRIED_FOR, &|| false, || admin.cluster(None));
    let topics = match listed {
        Ok(cluster) => cluster.topics,
        Err(error) => {
            let advice = "`highwater doctor --clean` with this plan removes them";
            return vec![format!("cannot delete the copies on cluster {site}: {error}; {advice}")];
        }
    };
    let mut results: Vec<(String, Result<(), AdminError>)> = Vec::new();
    for name in catalogue.all.iter().filter(|one| (one.site, one.purpose) == (site, Purpose::Acls))
    {
        results.push((format!("the ACLs of {}", name.name), admin.delete_topic_acls(&name.name)));
    }
    if !sites.setup.keeps_topics {
        let runs = SITES.map(|site| sites.of(site).context.group.clone());
        for topic in topics.into_iter().filter(|topic| is_of(&runs, &topic.name)) {
            results.push((topic.name.clone(), admin.delete_topic(&topic.name)));
        }
        // The mirror may also have copied the group of a workload.
        for group in catalogue.groups.iter().map(|group| group.name.clone()).chain(runs) {
            results.push((format!("the group {group}"), admin.delete_groups(&[group])));
        }
    }
    let left = results.into_iter().filter_map(|(subject, result)| {
        let error = result.err().filter(|error| !is_harmless(error))?;
        let why = explained(&error, &sites.of(site).context.settings.prefix);
        Some(format!("cannot delete {subject} on cluster {site}: {why}"))
    });
    left.collect()
}

/// `runs`: the beginnings of the runs' names. A copy has any number of aliases before that.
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
