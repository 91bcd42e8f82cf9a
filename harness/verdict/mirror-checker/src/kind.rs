//! The catalogue of the checks of a mirror.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

macro_rules! kinds {
    ($($variant:ident $name:literal $about:literal,)*) => {
        /// A kind of anomaly, and the check that finds it.
        #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
        #[derive(Serialize, Deserialize, JsonSchema)]
        pub enum Kind {
            $(#[doc = $about] #[serde(rename = $name)] $variant,)*
        }

        impl Kind {
            /// In the order in which a report lists findings with the same verdict.
            pub const ALL: &[Kind] = &[$(Kind::$variant),*];

            /// The name of its check, as in `verdict.json`: `mirror-gap`.
            pub fn as_str(self) -> &'static str {
                match self {
                    $(Kind::$variant => $name,)*
                }
            }

            /// What the anomaly is, as a clause without a capital letter or a full stop.
            pub fn about(self) -> &'static str {
                match self {
                    $(Kind::$variant => $about,)*
                }
            }
        }
    };
}

kinds! {
    Gap "mirror-gap"
        "a record of the source is missing in the copy, before a record that was copied",
    LostCopy "lost-copy"
        "a record was read from the copy, and is no longer in it",
    LostSource "lost-source"
        "a record was read from a source, or acknowledged to the drill, and is no longer there",
    Reordered "reordered-copy"
        "a record first appears in the copy after one that follows it in the source",
    Changed "changed-copy"
        "a copy has another key, value or timestamp than its source",
    Misplaced "misplaced-copy"
        "a record was copied to another partition",
    Orphan "orphan-copy"
        "the copy has a record that the source does not have",
    Loop "mirror-loop"
        "records were copied back to the cluster that they came from",
    Duplicate "duplicate-copy"
        "a record is in the copy more often than in the source",
    NotTransactional "untransactional-copy"
        "an exactly-once mirror wrote batches outside of transactions",
    Aborted "aborted-copy"
        "a record of an aborted transaction is a committed record of the copy",
    Behind "mirror-behind"
        "the last records of the source were not copied after healing",
    UnsafeTranslation "unsafe-translation"
        "a group that resumed at a translated offset would skip records",
    MissingTranslation "missing-translation"
        "a committed offset was never translated",
    StaleTranslation "stale-translation"
        "a translated offset stopped following the commits of its group",
    Setting "setting-not-copied"
        "the copy lacks partitions or a setting of its source",
    Acl "acl-not-copied"
        "the copy lacks an ACL of its source, or allows the source's writers to write",
    WeakerCopy "weaker-copy"
        "the copy has weaker durability settings than its source",
    Skipped "failover-skip"
        "the group of the drill skipped records when it moved",
}
