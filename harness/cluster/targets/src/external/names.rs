//! The names of what runs create: the group `highwater-RUN`, topics and transactional ids
//! `highwater-RUN-NAME`, and the topic `highwater-lock`, each after the `prefix` of the target. No
//! prefix makes one of them the name of an application's topic.

const MARK: &str = "highwater-";
const LOCK: &str = "highwater-lock";
/// A run's number always has this many digits. Shorter numbers are in names that people have
/// chosen: `highwater-2026-results`.
const RUN_DIGITS: usize = 20;

/// The id of a run's group. Kafka Streams begins the names of its own topics with it.
pub fn group_of(prefix: &str, run: u64) -> String {
    format!("{prefix}{MARK}{run:0RUN_DIGITS$}")
}

pub fn lock_topic(prefix: &str) -> String {
    format!("{prefix}{LOCK}")
}

/// The number of the run that has created a topic. `None`: the topic is not of a run with this
/// prefix.
pub fn run_of(prefix: &str, topic: &str) -> Option<u64> {
    let (run, _) = topic.strip_prefix(prefix)?.strip_prefix(MARK)?.split_once('-')?;
    run.parse().ok().filter(|_| run.len() == RUN_DIGITS)
}

/// Whether the topic is a lock, with any prefix.
pub fn is_lock(topic: &str) -> bool {
    topic.ends_with(LOCK)
}

/// Whether a run has created the topic, with any prefix.
pub fn is_ours(topic: &str) -> bool {
    is_lock(topic) || runs_in(topic).next().is_some()
}

/// The runs that a name refers to, with any prefix. The name of a mirror's copy refers to two.
pub fn runs_in(name: &str) -> impl Iterator<Item = u64> {
    name.match_indices(MARK).filter_map(|(at, _)| run_of("", &name[at..]))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_names_with_the_prefix_and_a_number_belong_to_a_run() {
        let own = format!("{}-queue", group_of("payments.", u64::MAX));
        assert_eq!(run_of("payments.", &own), Some(u64::MAX));
        assert!(is_ours(&own) && !is_ours("payments.highwater-2026-results"));
        for other in [
            "highwater-alerts",
            "highwater-team-alerts",
            "highwater-7",
            "highwater-2026-results",
            LOCK,
            &own,
        ] {
            assert_eq!(run_of("", other), None, "{other}");
        }
    }
}
