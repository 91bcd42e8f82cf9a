//! The keys of `[mirror]` and `[mirror.drill]`.

use super::{Property, RawTarget};
use crate::plan::{MirrorKind, MirrorMode, Naming};
use crate::units::{Bytes, Millis};
use schemars::JsonSchema;
use serde::Deserialize;
use std::collections::BTreeMap;

#[derive(Clone, Default, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
#[schemars(rename = "Mirror")]
pub struct RawMirror {
    /// highwater starts [MirrorMaker 2](mirror-maker.md). `"external"`: [your
    /// mirror](#a-mirror-that-you-run).
    /// Default: `"mirror-maker"`
    pub kind: MirrorKind,
    /// A's topics are copied to B. `"active-active"`: also B's to A.
    /// Default: `"active-passive"`
    pub mode: MirrorMode,
    /// `t` on A becomes `A.t` on B. `"identity"`: a copy has the name of its source.
    /// Default: `"default"`
    pub naming: Naming,
    /// The mirror's names of the clusters. Plans and reports always say A and B.
    /// Default: `["A", "B"]`
    pub aliases: Option<[String; 2]>,
    /// Between the alias and the topic.
    /// Default: `"."`
    pub separator: Option<String>,
    /// The mirror writes in transactions, and promises no duplicates.
    /// Default: `false`
    pub exactly_once: bool,
    /// The mirror leaves out aborted records.
    /// Default: as `exactly_once`
    pub read_committed: Option<bool>,
    /// The mirror commits translated offsets on the other cluster.
    /// Default: `true`; your mirror: `false`
    pub sync_groups: Option<bool>,
    /// The limit for the first copy and translation, for each step of the drill, and for catching
    /// up at the end.
    /// Default: `"3m"`; your mirror: `"22m"`
    pub catch_up: Option<Millis>,
    /// How far the [lagging group](mirror-checks.md#translations) is behind, in time with new
    /// records.
    /// Default: `"5s"`
    pub group_lag: Option<Millis>,
    /// 1 to 9, named `w1`, `w2`, ….
    /// Default: 1
    pub workers: Option<u32>,
    /// The release of MirrorMaker; Maven fetches it once.
    /// Default: 4.3.1
    pub release: Option<String>,
    /// Instead of `release`: a directory with `libs/*.jar`.
    /// Default: `$HIGHWATER_MIRROR_HOME`
    pub kafka_home: Option<String>,
    /// The maximum heap of each worker.
    /// Default: `"256MiB"`
    pub heap: Option<Bytes>,
    /// Your `mm2.properties`. Its settings replace the keys from `mode` to `sync_groups`.
    pub config: Option<String>,
    /// Further properties of MirrorMaker, which take precedence over `config`. Secrets are refused.
    pub properties: BTreeMap<String, Property>,
    /// [a failover](#mirrordrill).
    pub drill: Option<RawDrill>,
    /// Cluster B.
    /// Default: a second local cluster like A
    pub target: Option<RawTarget>,
}

#[derive(Clone, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
#[schemars(rename = "Drill")]
pub struct RawDrill {
    /// When A is lost. A local A first completes its present faults, and gets no others while it is
    /// lost.
    /// Default: half of `[time] run`
    pub at: Option<Millis>,
    /// From the loss until the application begins to move. It is a part of the RTO.
    /// Default: `"2s"`
    pub detection: Option<Millis>,
    /// How long A stays lost after the application runs on B.
    /// Default: `"5s"`
    #[serde(rename = "for")]
    pub hold: Option<Millis>,
    /// The application returns when A has recovered.
    /// Default: `true`
    pub failback: Option<bool>,
}
