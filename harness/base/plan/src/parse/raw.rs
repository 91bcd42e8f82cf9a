//! The keys of a plan file: all optional, and unknown ones are rejected.
//!
//! The comments on the keys become the JSON Schema and the tables in `docs/reference`, so their
//! links are relative to these pages.
#![allow(rustdoc::broken_intra_doc_links, reason = "the links are those of the reference")]

mod faults;
mod mirror;
mod node;
mod program;
mod target;
mod time;
mod topic;
mod values;
mod workload;

pub use faults::*;
pub use mirror::*;
pub use node::*;
pub use program::*;
pub use target::*;
pub use time::*;
pub use topic::*;
pub use values::*;
pub use workload::*;

use crate::plan::Objectives;
use crate::present::Sources;
use schemars::JsonSchema;
use serde::Deserialize;
use std::collections::BTreeMap;

#[derive(Clone, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
#[schemars(rename = "Plan")]
pub struct RawPlan {
    /// Version of this format: 1.
    /// Required.
    pub schema: Option<u32>,
    /// The name of the directory under `store/`: 1 to 100 letters, digits, `-`, `_`, `.`, not
    /// starting with `.`.
    /// Required.
    pub name: Option<String>,
    /// The question that the plan answers, in one sentence.
    pub about: Option<String>,
    /// [the cluster](#target-the-cluster).
    #[serde(default)]
    pub target: RawTarget,
    /// [settings of an existing topic and its clients](application.md).
    #[serde(default)]
    pub application: Sources,
    /// [the topic](#topic-the-topic).
    #[serde(default)]
    pub topic: RawTopic,
    /// [the load](#workload-the-load).
    #[serde(default)]
    pub workload: RawWorkload,
    /// [the durations of the phases](#time-duration-of-the-phases).
    #[serde(default)]
    pub time: RawTime,
    /// [the maximum damage](#limits-maximum-damage).
    #[serde(default)]
    pub limits: RawLimits,
    /// [the service that you accept](#objectives-the-service-that-you-accept).
    #[serde(default)]
    pub objectives: Objectives,
    /// [a second cluster, and a mirror](mirror-plans.md).
    pub mirror: Option<RawMirror>,
    /// [a program of yours](programs.md).
    pub program: Option<RawProgram>,
    /// [single or repeated faults](#fault-a-single-or-repeated-fault).
    #[serde(default)]
    pub fault: Vec<RawFault>,
    /// [ordered sequences of faults](#recipe-an-ordered-sequence-of-faults).
    #[serde(default)]
    pub recipe: Vec<RawRecipe>,
    /// [faults and recipes at random](#mix-faults-and-recipes-at-random).
    #[serde(default)]
    pub mix: Vec<RawMix>,
    /// [the settings that are compared](#matrix-axes-for-highwater-compare).
    #[serde(default)]
    #[schemars(with = "BTreeMap<String, Vec<serde_json::Value>>")]
    pub matrix: BTreeMap<String, Vec<toml::Value>>,
}
