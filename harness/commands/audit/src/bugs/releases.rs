//! The releases that a cluster's brokers may have.
//!
//! The protocol has no version of the software. But each minor release of Apache Kafka from 3.3 on
//! supports another level of `metadata.version`, whichever level the cluster has finalized.

use crate::snapshot::{Quorum, Snapshot};
use known_bugs::{Bug, MINORS, Minor, Release};
use model::settings::DurabilityModel;
use reports::audit::Certainty;
use std::collections::BTreeSet;
use std::fmt;

/// The bundled broker reports the features of Apache Kafka, but also settings with this prefix.
const BUNDLED_BROKER_PREFIX: &str = "highwater.";
const WITHOUT_ZOOKEEPER_SINCE: Release = Release([4, 0, 0]);

pub(super) enum Releases {
    /// The value of `--release`.
    Stated(Release),
    /// The minor releases of all live brokers, which differ during an upgrade. It is not empty.
    Reported(BTreeSet<Minor>),
    /// The brokers use ZooKeeper, and report no level.
    WithZooKeeper,
    /// Some broker reports a level above those of the catalogue.
    Newer,
    /// A request for the brokers' features has failed.
    Unread,
    /// The brokers report no features. They are other software, or a proxy hides the features.
    Unidentified,
    /// The brokers have settings that Apache Kafka does not have.
    OtherSoftware,
}

impl Releases {
    pub fn reported(snapshot: &Snapshot) -> Releases {
        let brokers = || snapshot.brokers.values().filter(|broker| broker.is_up);
        let mut settings = brokers().flat_map(|broker| broker.settings.iter().flatten());
        let is_bundled = settings.any(|(name, _)| name.starts_with(BUNDLED_BROKER_PREFIX));
        if is_bundled || snapshot.model != DurabilityModel::Isr {
            return Releases::OtherSoftware;
        }
        let levels = brokers().map(|broker| broker.metadata_level);
        let Some(levels) = levels.collect::<Option<Vec<_>>>().filter(|all| !all.is_empty()) else {
            return match snapshot.quorum {
                Quorum::ZooKeeper => Releases::WithZooKeeper,
                _ if snapshot.has_unread_features => Releases::Unread,
                _ => Releases::Unidentified,
            };
        };
        let highest = MINORS[MINORS.len() - 1].metadata_level.expect("the newest release has one");
        if levels.iter().any(|level| *level > highest) {
            return Releases::Newer;
        }
        // A broker with unstable features reports a level between those of two releases.
        let minor_of = |level: i16| {
            let is_reached = |minor: &Minor| minor.metadata_level.is_none_or(|own| own <= level);
            MINORS.into_iter().rfind(is_reached)
        };
        Releases::Reported(levels.into_iter().filter_map(minor_of).collect())
    }

    pub fn check(&self, stated: Release) -> Result<(), String> {
        let is_possible = match self {
            Releases::Reported(minors) => {
                minors.iter().all(|minor| stated.is_same_minor(minor.newest))
            }
            Releases::WithZooKeeper => stated < WITHOUT_ZOOKEEPER_SINCE,
            Releases::Newer => stated > Release::NEWEST,
            Releases::OtherSoftware => false,
            Releases::Stated(_) | Releases::Unread | Releases::Unidentified => true,
        };
        if is_possible { Ok(()) } else { Err(format!("the brokers report {self}")) }
    }

    /// The releases by which the catalogue is searched.
    fn candidates(&self) -> Vec<Release> {
        let all = MINORS.into_iter().flat_map(Minor::releases);
        match self {
            Releases::Stated(release) => vec![*release],
            Releases::Reported(minors) => {
                minors.iter().copied().flat_map(Minor::releases).collect()
            }
            Releases::WithZooKeeper => {
                all.filter(|release| *release < WITHOUT_ZOOKEEPER_SINCE).collect()
            }
            Releases::Newer => vec![Release::NEWEST],
            Releases::Unread => all.collect(),
            Releases::Unidentified | Releases::OtherSoftware => Vec::new(),
        }
    }

    /// How certain it is that the brokers have this bug. `None`: none of the releases has it.
    pub fn certainty_of(&self, bug: &Bug) -> Option<Certainty> {
        if !self.candidates().into_iter().any(|release| bug.can_affect(release)) {
            return None;
        }
        Some(match self {
            Releases::Stated(release) if bug.is_confirmed_in(*release) => Certainty::Has,
            Releases::Stated(release) if release.is_known() => Certainty::Probably,
            _ => Certainty::May,
        })
    }

    /// Why the catalogue may lack the bugs of these brokers.
    pub fn gap(&self) -> Option<String> {
        let (oldest, newest) = (Release::OLDEST, Release::NEWEST);
        let uncovered = "It may have bugs of its own, and fixes for these.";
        match self {
            Releases::Stated(release) if release.is_known() => None,
            Releases::Reported(_) | Releases::WithZooKeeper => None,
            Releases::Stated(_) | Releases::Newer => Some(format!(
                "The catalogue does not know this release; it covers {oldest} to {newest}. \
                 {uncovered}"
            )),
            Releases::Unread => Some("The bugs of all releases are listed.".into()),
            Releases::OtherSoftware => {
                Some("The catalogue says nothing about the bugs of these brokers.".into())
            }
            Releases::Unidentified => Some(
                "The catalogue says nothing about the bugs of these brokers. If they are Apache \
                 Kafka, state their release with --release."
                    .into(),
            ),
        }
    }
}

impl fmt::Display for Releases {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Releases::Stated(release) => write!(f, "Apache Kafka {release}"),
            Releases::Reported(minors) => {
                let minors = Vec::from_iter(minors.iter().map(|minor| format!("{minor}.x")));
                write!(f, "Apache Kafka {}", minors.join(" and "))
            }
            Releases::WithZooKeeper => f.write_str("Apache Kafka with ZooKeeper, 3.9 or older"),
            Releases::Newer => write!(f, "a release of Apache Kafka after {}", Release::NEWEST),
            Releases::Unread => f.write_str("a release that could not be read"),
            Releases::Unidentified => {
                f.write_str("another implementation, or Apache Kafka behind a proxy")
            }
            Releases::OtherSoftware => f.write_str("another implementation than Apache Kafka"),
        }
    }
}
