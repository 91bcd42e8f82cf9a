//! The plans and recipes that are part of the program.

use crate::plan::recipe::{Damage, PartitionChoice};
use serde::Deserialize;
use std::collections::BTreeMap;

/// A plan that is part of the program.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ShippedPlan {
    pub name: &'static str,
    /// The file's text.
    pub text: &'static str,
    /// The seeded defect that it provokes.
    pub defect: Option<&'static str>,
}

/// The plan of `highwater run` without arguments.
pub const DEFAULT_PLAN: &str = "acked-writes-survive";

/// The plan of `highwater compare` without arguments.
pub const DEFAULT_COMPARISON: &str = "acks-and-min-insync";
/// What `--quick` sets in it. With shorter sessions, leadership would also move while a virtual
/// machine of Apache Kafka starts on a small machine.
pub const QUICK_COMPARISON: [(&str, &str); 5] = [
    ("target.profile", "fast"),
    ("target.properties.broker.session.timeout.ms", "2500"),
    ("target.properties.replica.lag.time.max.ms", "5000"),
    ("recipe.0.with.hold", "1s"),
    ("time.throughput", "0s"),
];

/// The text of a file in `plans/` or `recipes/`.
macro_rules! file {
    ($directory:literal, $name:literal) => {
        include_str!(concat!("../", $directory, "/", $name, ".toml"))
    };
}

/// The plan of `highwater app`. It lacks a command, so it is none of [`PLANS`]. Every plan with a
/// `[program]` takes its defaults from it.
pub const PROGRAM_PLAN: &str = file!("plans", "app");

/// Lists the plans: by their names before the `;`, and by the names of seeded defects after it.
macro_rules! plans {
    ($($name:literal)* ; $($defect:literal)*) => {
        &[
            $(ShippedPlan { name: $name, text: file!("plans", $name), defect: None },)*
            // Each plan provokes the defect in its name.
            $(ShippedPlan {
                name: concat!("defect-", $defect),
                text: include_str!(concat!("../plans/defect-", $defect, ".toml")),
                defect: Some($defect),
            },)*
        ]
    };
}

/// Every shipped plan, in the order of `highwater list plans`.
pub const PLANS: &[ShippedPlan] = plans![
    "acked-writes-survive"
    "acks-and-min-insync"
    "everything-at-random"
    "smoke"
    "groups"
    "transactions"
    "exactly-once"
    "share-groups"
    "streams"
    "application-load"
    "mirror-failover"
    "mirror-active-active"
    "mirror-exactly-once"
    "mirror-at-random"
    "tiered-storage"
    "tiered-at-random"
    "leader-cut-from-followers"
    "leader-cut-from-controller"
    "one-follower-link-cut"
    "zombie-leader"
    "rack-lost"
    "rolling-restart"
    "rolling-upgrade"
    "quorum-majority-lost"
    "unclean-election"
    "last-in-sync-wiped"
    "power-cut-on-all"
    "tail-lost-elected-first"
    "disk-full"
    "old-snapshot"
    "followers-slowed-leader-killed"
    "clocks-apart"
    "response-lost"
    "reassignment-with-a-kill"
    ;
    "ack-before-isr"
    "truncate-to-high-watermark"
    "no-epoch-fencing"
    "forget-producer-state"
];

/// A shipped plan by its name.
pub fn plan(name: &str) -> Option<&'static ShippedPlan> {
    PLANS.iter().find(|plan| plan.name == name)
}

/// The plan that provokes a seeded defect.
pub fn plan_for_defect(defect: &str) -> Option<&'static ShippedPlan> {
    PLANS.iter().find(|plan| plan.defect == Some(defect))
}

macro_rules! recipes {
    ($($name:literal)*) => { &[$(($name, file!("recipes", $name)),)*] };
}

const RECIPES: &[(&str, &str)] = recipes![
    "broker-restart"
    "broker-kill"
    "gc-stall"
    "network-split"
    "rolling-restart"
    "two-brokers-down"
    "lost-disk"
    "starve-followers-kill-leader"
    "shrink-isr-wipe-leader"
    "fail-over-twice"
    "zombie-leader-returns"
    "kill-leader-mid-retry"
    "fence-leader-let-it-return"
    "majority-without-the-tail"
    "cut-clients-kill-leader"
    "kill-during-upload"
    "transfer-during-upload"
];

/// Names and descriptions of the shipped recipes, for `highwater list recipes`.
pub fn recipes() -> Vec<(String, String)> {
    let about = |(_, text): &(&str, &str)| {
        let file: RecipeFile = toml::from_str(text).expect("shipped recipes parse: tested");
        (file.name, file.about)
    };
    RECIPES.iter().map(about).collect()
}

/// A shipped recipe by its name.
pub(crate) fn recipe(name: &str) -> Option<RecipeFile> {
    let (_, text) = RECIPES.iter().find(|(known, _)| *known == name)?;
    Some(toml::from_str(text).expect("shipped recipes parse: tested"))
}

/// The names of the shipped recipes.
pub(crate) fn recipe_names() -> impl Iterator<Item = &'static str> {
    RECIPES.iter().map(|(name, _)| *name)
}

/// A shipped recipe. Its steps are parsed after its parameters are filled in.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct RecipeFile {
    pub name: String,
    pub about: String,
    pub damage: Damage,
    pub partition: PartitionChoice,
    pub needs: Needs,
    #[serde(default)]
    pub with: BTreeMap<String, toml::Value>,
    pub step: Vec<toml::Value>,
}

/// What a shipped recipe needs from the cluster.
#[derive(Clone, Copy, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct Needs {
    pub replication_factor: u16,
    /// The recipe would also stop controllers that run on brokers.
    pub dedicated_controllers: bool,
    /// The most brokers that it harms at the same time, if these are not all replicas.
    pub damaged: Option<u16>,
}
