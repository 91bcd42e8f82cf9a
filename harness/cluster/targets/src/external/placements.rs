//! Finds out which brokers the topics of others depend on, so that [`plan::harm`] can tell what a
//! fault does to them.

use admin::{Admin, AdminError, Topic};
use model::settings::DurabilityModel;
use plan::harm::Placement;
use running_time::Instant;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

/// The most attempts to read a topic's setting. One is not enough, because a broker may not know a
/// new topic yet. There is a limit, because a broker logs each request that it denies.
const READS_MAX: u32 = 5;
/// The most topics that a refusal names.
const NAMES_MAX: usize = 10;
const TOPICS_PER_REQUEST: usize = 1_000;
/// The known settings stay valid for this time, multiplied by the requests that read them all.
const PAUSE_PER_REQUEST: Duration = Duration::from_secs(1);

/// Reads the `min.insync.replicas` of each topic repeatedly, because its owner may change it during
/// a run. A topic whose setting is unknown can spare no replica.
#[derive(Clone, Debug)]
pub struct Placements {
    model: DurabilityModel,
    min_isr: BTreeMap<String, usize>,
    /// The topics whose setting is unknown, with the number of attempts to read it.
    unread: BTreeMap<String, u32>,
    /// When the known settings are read again.
    expires: Option<Instant>,
}

impl Placements {
    pub fn new(model: DurabilityModel) -> Placements {
        Placements { model, min_isr: BTreeMap::new(), unread: BTreeMap::new(), expires: None }
    }

    /// One entry for each set of replicas of each of these topics. Internal topics matter only if
    /// there are topics of applications.
    pub fn describe(
        &mut self,
        admin: &mut Admin,
        others: &[Topic],
    ) -> Result<Vec<Placement>, AdminError> {
        // With shared storage, any broker can take over any partition.
        if self.model == DurabilityModel::SharedStorage || others.iter().all(|topic| topic.internal)
        {
            return Ok(Vec::new());
        }
        let names = Vec::from_iter(others.iter().map(|topic| topic.name.as_str()));
        self.read(names, Instant::now(), |names| {
            admin.setting_of_topics("min.insync.replicas", names)
        })?;
        Ok(others.iter().flat_map(|topic| self.distinct_placements(topic)).collect())
    }

    /// Reads the setting of these topics with `request`: those that are unknown, and the known ones
    /// if they have expired.
    fn read(
        &mut self,
        mut names: Vec<&str>,
        now: Instant,
        mut request: impl FnMut(&[&str]) -> Result<BTreeMap<String, String>, AdminError>,
    ) -> Result<(), AdminError> {
        let has_expired = self.expires.is_none_or(|expires| now >= expires);
        names.retain(|name| match self.min_isr.contains_key(*name) {
            true => has_expired,
            false => self.unread.get(*name).is_none_or(|attempts| *attempts < READS_MAX),
        });
        for chunk in names.chunks(TOPICS_PER_REQUEST) {
            let values = match request(chunk) {
                Err(AdminError::Unsupported { .. }) => BTreeMap::new(),
                values => values?,
            };
            for name in chunk {
                if let Some(value) = values.get(*name).and_then(|value| value.trim().parse().ok()) {
                    self.unread.remove(*name);
                    self.min_isr.insert(name.to_string(), value);
                } else {
                    self.min_isr.remove(*name);
                    *self.unread.entry(name.to_string()).or_default() += 1;
                }
            }
        }
        if has_expired {
            let requests = names.len().div_ceil(TOPICS_PER_REQUEST) as u32;
            self.expires = Some(now + requests * PAUSE_PER_REQUEST);
        }
        Ok(())
    }

    fn distinct_placements(&self, topic: &Topic) -> Vec<Placement> {
        let mut seen = BTreeSet::new();
        let mut placements = Vec::new();
        for partition in &topic.partitions {
            let mut replicas = partition.replicas.clone();
            replicas.sort_unstable();
            if !seen.insert(replicas.clone()) {
                continue;
            }
            let min_isr = self.min_isr.get(&topic.name).copied().unwrap_or(replicas.len());
            placements.push(Placement {
                topic: topic.name.clone(),
                partition: partition.partition,
                required: judge::guarantee::copies(self.model, replicas.len(), min_isr),
                replicas,
            });
        }
        placements
    }

    /// The message for the result of [`plan::Plan::harmed_topics`], unless that is empty.
    pub fn refusal(&self, harmed: &[(String, String)]) -> Option<String> {
        let ((topic, why), others) = harmed.split_first()?;
        let first = match self.model == DurabilityModel::Isr && !self.min_isr.contains_key(topic) {
            true => format!(
                "cannot read min.insync.replicas of the topic {topic}; grant the account \
                 DescribeConfigs on it, or set `durability` if the cluster has no ISR\n\
                 in the worst case, {why}"
            ),
            false => why.clone(),
        };
        let names: Vec<&str> =
            others.iter().take(NAMES_MAX).map(|(name, _)| name.as_str()).collect();
        Some(match (others.len(), names.join(", ")) {
            (0, _) => first,
            (..=NAMES_MAX, names) => format!("{first}\nthe same applies to {names}"),
            (count, names) => {
                format!("{first}\nthe same applies to {count} more topics, such as {names}")
            }
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_setting_that_changes_during_the_run_is_read_again() {
        let (mut placements, began) = (Placements::new(DurabilityModel::Isr), Instant::now());
        for (at_ms, value, known) in [
            (0, "2", Some(2)),
            (999, "3", Some(2)),
            (1_000, "3", Some(3)),
            (2_000, "", None),
            (2_001, "1", Some(1)),
        ] {
            let request = |_: &[&str]| Ok([("orders".into(), value.into())].into());
            placements.read(vec!["orders"], began + Duration::from_millis(at_ms), request).unwrap();
            assert_eq!(placements.min_isr.get("orders").copied(), known, "at {at_ms} ms");
        }
    }
}
