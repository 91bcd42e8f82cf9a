//! The keys of `[[fault]]`, of `[[recipe]]` and its steps, and of `[[mix]]`.

use super::Property;
use crate::fault::files::Operation;
use crate::fault::link::Distribution;
use crate::fault::{Connections, Direction, FaultName, PacketAction, catalogue};
use crate::plan::recipe::{Damage, OnTimeout, PartitionChoice};
use crate::plan::{ClusterName, Pick};
use crate::units::{Bytes, ClockOffset, Drift, DurationRange, Millis};
use schemars::JsonSchema;
use serde::Deserialize;
use std::collections::BTreeMap;

/// Declares the tables that contain a fault: single faults and the steps of recipes. Each table has
/// its own keys and the parameters of all faults, so that errors in a parameter have a location.
macro_rules! fault_tables {
    (@parameters { $($parameter:ident: $type:ty,)* }) => {
        /// The parameters of all faults. Each fault takes its own.
        #[derive(Default)]
        pub struct RawParameters {
            $(pub $parameter: Option<$type>,)*
        }

        impl RawParameters {
            pub const NAMES: &[&str] = &[$(stringify!($parameter),)*];

            /// A parameter that the fault did not take.
            pub fn stray(&self) -> Option<&'static str> {
                $(if self.$parameter.is_some() {
                    return Some(stringify!($parameter));
                })*
                None
            }
        }
    };
    (
        @table $name:ident $title:literal
        { $($(#[$attribute:meta])* $field:ident: $type:ty,)* }
        { $($parameter:ident: $parameter_type:ty,)* }
    ) => {
        #[derive(Clone, Deserialize, JsonSchema)]
        #[serde(deny_unknown_fields)]
        #[schemars(rename = $title)]
        pub struct $name {
            $($(#[$attribute])* pub $field: $type,)*
            $(#[doc = "A parameter of some faults."] $parameter: Option<$parameter_type>,)*
        }

        impl $name {
            pub fn take_parameters(&mut self) -> RawParameters {
                RawParameters { $($parameter: self.$parameter.take(),)* }
            }
        }
    };
    (parameters $parameters:tt faults $faults:tt) => {
        fault_tables!(@parameters $parameters);

        fault_tables!(@table RawFault "Fault" {
            /// With a mirror: [`"A"`, `"B"` or `"mirror"`](mirror-plans.md#faults).
            /// Default: `"A"`
            cluster: Option<ClusterName>,
            /// The name of a [fault](faults.md).
            /// Required.
            name: FaultName,
            /// The target: a [role](#roles) or the name of a node.
            /// Default: required, with exceptions below
            on: Option<String>,
            /// Which follower, with `on = "follower"`: `"any"` (random), `"next"` (the one that a
            /// clean election prefers), `"last"` (the one that it prefers least). `"first"` and
            /// `"second"` count the replicas other than the leader, in sync or not; in a recipe, as
            /// they were when it began.
            /// Default: `"any"`
            pick: Option<Pick>,
            /// How long the fault is held, from its confirmation. Must be above 0 for faults that
            /// slow or block a node without ending it (`stall`, `stutter`, `slow`, network and link
            /// faults).
            /// Default: `"3s"`; for `replace-broker` `"0s"`
            #[serde(rename = "for")]
            hold: Option<DurationRange>,
            /// If another node takes over the role, the fault is healed on the old node, confirmed
            /// as over, and injected on the new one. `for` limits the total time. For the roles
            /// `leader`, `follower`, `followers`, `last-in-sync`, `controller`,
            /// `controller-follower` and `coordinator`, and for faults that destroy nothing.
            /// Example: with `stall` on `leader`, no leader stays available for long.
            /// Default: `false`
            follow: Option<bool>,
            /// The fault also lasts [until the cluster has replaced its
            /// target](#until-the-failover). For the roles `leader` and `controller`; not with
            /// `follow`, and not in a mix.
            /// Default: `false`
            failover: Option<bool>,
            /// The partition to which the roles in `on` and `peers` refer.
            /// Default: a random one
            partition: Option<u32>,
            /// The fault is left out unless the target has `optional_faults`; a warning and the
            /// verdict say so. Not in a mix.
            /// Default: `false`
            optional: Option<bool>,
            /// Time of the first injection, from the start of the fault phase.
            /// Default: `"2s"`, at most a quarter of `time.run`
            from: Option<Millis>,
            /// Period of repetition; at least 100 ms.
            /// Default: absent: once
            every: Option<Millis>,
            /// No injection is due at or after this time.
            /// Default: `time.run`
            until: Option<Millis>,
            /// Maximum number of injections.
            /// Default: as many as fit, up to 10,000
            count: Option<u32>,
            /// Each injection is delayed by a random time from 0 to this value.
            /// Default: a tenth of `every`, at most `"1s"`
            jitter: Option<Millis>,
            /// In a mix, instead of the keys from `from` to `jitter`: how often it is chosen.
            /// Default: 1
            weight: Option<u32>,
        } $parameters);

        fault_tables!(@table RawStep "Step" {
            /// The name by which later steps refer to this one; unique.
            /// Default: `step-1`, `step-2`, …
            id: Option<String>,
            /// The name of a fault.
            #[serde(rename = "do")]
            fault: Option<FaultName>,
            /// With `do`: a role or node; roles refer to the partition of the recipe.
            /// Default: as for `[[fault]]`
            on: Option<String>,
            /// As for `[[fault]]`.
            /// Default: `"any"`
            pick: Option<Pick>,
            /// With `on = "topic"`: the partitions of an election, a reassignment or a deletion of
            /// records, such as `[0, 3]`.
            /// Default: all
            of: Option<Vec<u32>>,
            /// The id of an earlier step, whose fault is healed.
            heal: Option<String>,
            /// The state in which the recipe continues.
            wait: Option<String>,
            /// With `wait = "time"`: how long.
            #[serde(rename = "for")]
            hold: Option<DurationRange>,
            /// With `wait = "isr"`: roles or nodes.
            is: Option<Vec<String>>,
            /// With `wait = "acked"`: the number of sends.
            /// Default: 1
            count: Option<u64>,
            /// With `wait`: the id of the step from which a change counts.
            since: Option<String>,
            /// With `wait`: the id of the step whose targets are meant.
            step: Option<String>,
            /// The time limit of a wait, except for `"time"`.
            /// Default: `"10s"`
            timeout: Option<Millis>,
            /// What follows a timeout. `"give-up"` heals all faults, and the run is unknown.
            /// `"go-on"` continues with the next step.
            /// Default: `"give-up"`
            otherwise: Option<OnTimeout>,
            /// The step is left out on an external cluster.
            /// Default: `false`
            local: Option<bool>,
        } $parameters);
    };
}
catalogue!(fault_tables);

#[derive(Clone, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
#[schemars(rename = "Recipe")]
pub struct RawRecipe {
    /// With a mirror: [`"A"`, `"B"` or `"mirror"`](mirror-plans.md#faults).
    /// Default: `"A"`
    pub cluster: Option<ClusterName>,
    /// Shown in records and reports.
    /// Required.
    pub name: String,
    /// What the recipe does.
    pub about: Option<String>,
    /// `"limited"`: a step that would exceed `[limits]` ends the recipe. `"any"`: the recipe
    /// ignores `[limits]`, but not the [`damaged` of an external cluster](external.md#target).
    /// Default: `"limited"`
    pub damage: Option<Damage>,
    /// `"any"`: a random partition with a full ISR. `"preferred-leader"`: one whose leader is its
    /// preferred leader. A number: that partition.
    /// Default: `"any"`
    pub partition: Option<PartitionChoice>,
    /// A step that has no target or exceeds a limit for 2 s is skipped. On a local cluster the
    /// recipe also goes on if a fault is not confirmed, after 2 s unless the fault is on a process;
    /// on an external one only if the fault is on the run's topic. Such steps [do not make the run
    /// unknown](checks-and-promises.md#obligations).
    /// Default: `false`
    #[serde(default)]
    pub tentative: bool,
    /// The steps, at least one with `do`.
    pub step: Option<Vec<RawStep>>,
    /// The parameters of a shipped recipe.
    #[serde(default)]
    #[schemars(with = "BTreeMap<String, serde_json::Value>")]
    pub with: BTreeMap<String, toml::Value>,
    /// As for `[[fault]]`.
    pub from: Option<Millis>,
    /// As for `[[fault]]`.
    pub every: Option<Millis>,
    /// As for `[[fault]]`.
    pub until: Option<Millis>,
    /// As for `[[fault]]`.
    pub count: Option<u32>,
    /// As for `[[fault]]`.
    pub jitter: Option<Millis>,
    /// In a mix, instead of the keys from `from` to `jitter`: how often it is chosen.
    /// Default: 1
    pub weight: Option<u32>,
}

/// A mix. Its entries have a weight instead of times, but use the same tables as other entries, so
/// that the checks can explain a misplaced key.
#[derive(Clone, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
#[schemars(rename = "Mix")]
pub struct RawMix {
    /// With a mirror: [`"A"`, `"B"` or `"mirror"`](mirror-plans.md#faults).
    /// Default: `"A"`
    pub cluster: Option<ClusterName>,
    /// The weight of doing nothing.
    /// Default: `1`
    pub none: Option<u32>,
    /// As `[[fault]]`, with `weight` instead of the schedule keys.
    #[serde(default)]
    pub fault: Vec<RawFault>,
    /// As `[[recipe]]`, shipped or inline, with `weight` instead of the schedule keys.
    #[serde(default)]
    pub recipe: Vec<RawRecipe>,
    /// As for `[[fault]]`.
    pub from: Option<Millis>,
    /// As for `[[fault]]`.
    pub every: Option<Millis>,
    /// As for `[[fault]]`.
    pub until: Option<Millis>,
    /// As for `[[fault]]`.
    pub count: Option<u32>,
    /// As for `[[fault]]`.
    pub jitter: Option<Millis>,
}
