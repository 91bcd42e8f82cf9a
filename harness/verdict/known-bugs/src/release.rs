//! The releases of Apache Kafka that the catalogue covers.

use std::fmt;
use std::str::FromStr;

/// Major, minor and patch number.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Release(pub [u32; 3]);

/// All releases that differ only in their patch number. The protocol cannot tell them apart.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Minor {
    /// Its newest release at the catalogue's date.
    pub newest: Release,
    /// The highest level of `metadata.version` that its brokers support, by Kafka's
    /// `MetadataVersion.latestProduction`; `None`: it has no such feature.
    pub metadata_level: Option<i16>,
}

const fn minor(newest: [u32; 3], metadata_level: Option<i16>) -> Minor {
    Minor { newest: Release(newest), metadata_level }
}

/// The minor releases that the catalogue covers, ascending.
pub const MINORS: [Minor; 16] = [
    minor([2, 8, 2], None),
    minor([3, 0, 2], None),
    minor([3, 1, 2], None),
    minor([3, 2, 3], None),
    minor([3, 3, 2], Some(7)),
    minor([3, 4, 1], Some(8)),
    minor([3, 5, 2], Some(11)),
    minor([3, 6, 2], Some(14)),
    minor([3, 7, 2], Some(19)),
    minor([3, 8, 1], Some(20)),
    minor([3, 9, 2], Some(21)),
    minor([4, 0, 2], Some(25)),
    minor([4, 1, 2], Some(27)),
    minor([4, 2, 2], Some(29)),
    minor([4, 3, 2], Some(30)),
    minor([4, 4, 0], Some(33)),
];

impl Release {
    /// The oldest release that the catalogue covers.
    pub const OLDEST: Release = Release([2, 8, 0]);
    /// The newest release at the catalogue's date.
    pub const NEWEST: Release = MINORS[MINORS.len() - 1].newest;

    /// Whether both have the same major and minor number.
    pub fn is_same_minor(self, other: Release) -> bool {
        self.0[..2] == other.0[..2]
    }

    /// Whether the catalogue covers it.
    pub fn is_known(self) -> bool {
        MINORS.iter().any(|minor| self.is_same_minor(minor.newest) && self <= minor.newest)
    }
}

impl Minor {
    /// Its releases from patch number 0 to the newest one, ascending.
    pub fn releases(self) -> impl Iterator<Item = Release> {
        let [major, minor, newest] = self.newest.0;
        (0..=newest).map(move |patch| Release([major, minor, patch]))
    }
}

impl FromStr for Release {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Release, Self::Err> {
        let numbers: Option<Vec<u32>> = text.split('.').map(|part| part.parse().ok()).collect();
        let numbers = numbers.and_then(|numbers| numbers.try_into().ok());
        numbers.map(Release).ok_or("expected three numbers, such as 4.3.1")
    }
}

impl fmt::Display for Release {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let [major, minor, patch] = self.0;
        write!(f, "{major}.{minor}.{patch}")
    }
}

impl fmt::Display for Minor {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let [major, minor, _] = self.newest.0;
        write!(f, "{major}.{minor}")
    }
}
