//! Finds what has changed in a cluster's settings between two audits.

use crate::snapshot::{ELR, Quorum, Settings, Snapshot, Topic};
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};

/// The most brokers or topics that one change names.
const NAMES_MAX: usize = 5;

/// The last known settings of the cluster, of each broker and of each topic. `None`: it exists, but
/// its settings were never read.
#[derive(Debug, Default, Serialize, Deserialize)]
pub struct KnownSettings(BTreeMap<String, Option<Settings>>);

impl KnownSettings {
    /// The settings at the first audit of a cluster, with which later ones are compared.
    pub fn from_snapshot(snapshot: &Snapshot) -> KnownSettings {
        let brokers = snapshot
            .brokers
            .iter()
            .map(|(id, broker)| (format!("broker {id}"), broker.settings.clone()));
        let topics = snapshot
            .topics
            .iter()
            .map(|topic| (format!("topic {}", topic.name), topic_settings(topic)));
        let hidden = snapshot.hidden.iter().map(|name| (format!("topic {name}"), None));
        let cluster = ("cluster".to_string(), cluster_settings(snapshot));
        KnownSettings(brokers.chain(topics).chain(hidden).chain([cluster]).collect())
    }

    /// Returns one line for each change. What cannot be read now keeps its former settings, so that
    /// a later audit finds its changes.
    pub fn update(&mut self, snapshot: &Snapshot) -> Vec<String> {
        let mut former = std::mem::replace(self, KnownSettings::from_snapshot(snapshot)).0;
        let mut changes: BTreeMap<String, Vec<String>> = BTreeMap::new();
        let mut add = |name: &str, text| changes.entry(text).or_default().push(name.to_string());
        for (name, settings) in &mut self.0 {
            let Some(former_settings) = former.remove(name) else {
                add(name, "new".to_string());
                continue;
            };
            match (former_settings, &*settings) {
                (before, None) => *settings = before,
                (Some(before), Some(now)) => {
                    differences(&before, now).for_each(|text| add(name, text))
                }
                (None, Some(_)) => {}
            }
        }
        former.keys().for_each(|name| add(name, "no longer listed".to_string()));
        let line = |(text, names): (String, Vec<String>)| {
            format!("{}: {text}", reports::audit::listed(&names, NAMES_MAX))
        };
        changes.into_iter().map(line).collect()
    }
}

fn differences<'a>(before: &'a Settings, now: &'a Settings) -> impl Iterator<Item = String> {
    let names: BTreeSet<&String> = before.keys().chain(now.keys()).collect();
    names.into_iter().filter_map(move |name| {
        let [from, to] = [before, now].map(|all| all.get(name).map_or("not set", String::as_str));
        (from != to).then(|| format!("{name} was {from}, and is {to}"))
    })
}

/// The topic's own settings. A change of an inherited one is reported for the brokers.
fn topic_settings(topic: &Topic) -> Option<Settings> {
    let mut settings = topic.config.as_ref()?.own.clone();
    settings.retain(|name, _| !plan::external::is_secret(name));
    let factor = topic.partitions.iter().map(|partition| partition.target().len()).min()?;
    settings.insert("the replication factor".into(), factor.to_string());
    settings.insert("the number of partitions".into(), topic.partitions.len().to_string());
    Some(settings)
}

fn cluster_settings(snapshot: &Snapshot) -> Option<Settings> {
    let quorum = match &snapshot.quorum {
        Quorum::Kraft(voters) => format!("{:?}", voters.keys()),
        Quorum::ZooKeeper => "ZooKeeper".to_string(),
        Quorum::Unreachable(_) | Quorum::Unknown => return None,
    };
    let elr = snapshot.has_elr.map(|is_on| (ELR.to_string(), u8::from(is_on).to_string()));
    Some(elr.into_iter().chain([("the quorum".to_string(), quorum)]).collect())
}
