//! The keys of `[time]` and `[limits]`.

use crate::plan::Damaged;
use crate::units::{Millis, Rate};
use schemars::JsonSchema;
use serde::Deserialize;

#[derive(Clone, Default, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
#[schemars(rename = "Time")]
pub struct RawTime {
    /// At most: until the cluster is up and every partition has a leader and a full ISR.
    /// Default: `"1m"`
    pub setup: Option<Millis>,
    /// At most: the time to warm up, [below](#warm-up).
    /// Default: `"60s"`
    pub warm_up: Option<Millis>,
    /// Load without faults. It lasts longer until one of its sends is acknowledged, at most as long
    /// as `warm_up`. With `"0s"` the verdict cannot be better than unknown.
    /// Default: `"5s"`
    pub baseline: Option<Millis>,
    /// Load with faults, at most 7 days ([not tried](performance.md#the-limits-of-a-plan)). Times
    /// in the schedule count from the start of this phase. A recipe or fault that is still in
    /// progress or waiting at its end gets up to `heal` more time, under load.
    /// Default: `"1m"`
    pub run: Option<Millis>,
    /// At most: until probes have confirmed the end of every fault, and again until every partition
    /// has taken a write. Sends that are still open may be acknowledged during the same time. On an
    /// external cluster at least its [`recovery`](external.md#target).
    /// Default: `"30s"`
    pub heal: Option<Millis>,
    /// At most: until every replica is in sync and no log end offset changes. A partition that
    /// takes longer has *never recovered*, which breaks a promise. Consumers then get the same time
    /// again to catch up; one that receives nothing for so long is *stuck*. At least 5 s, with the
    /// profile `kafka-defaults` 15 s: a healthy cluster may need that long. A group may have to
    /// wait for a member's session to end, so `groups`, `exactly-once` and `streams` need 60 s with
    /// `kafka-defaults`; `streams` needs that also on an external cluster, and otherwise 20 s.
    /// Default: `"1m"`
    pub settle: Option<Millis>,
    /// At most: the final reads. Before them, consumers that still receive records get this time to
    /// catch up, or twice `settle` if that is longer; after that, `liveness` is unknown.
    /// Default: `"2m"`
    pub check: Option<Millis>,
    /// A send counts as successful for availability if it is acknowledged within this time of its
    /// intended time.
    /// Default: `"1s"`
    pub deadline: Option<Millis>,
    /// After this time, highwater requests an unclean election for a partition of its own topics
    /// [that needs an operator](comparison.md#partitions-that-need-an-operator). `"0s"`:
    /// never. Not in the simulation.
    /// Default: none; `"2s"` in comparisons
    pub operator: Option<Millis>,
    /// In comparisons: the length of one [step of the rising
    /// load](comparison.md#the-cost-without-faults). `"0s"`: none.
    /// Default: `"2s"`
    pub throughput: Option<Millis>,
}

#[derive(Clone, Default, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
#[schemars(rename = "Limits")]
pub struct RawLimits {
    /// How many brokers may be under a fault at the same time, and likewise how many controllers
    /// that are voters at that time. `"minority"`: fewer than half. A plan with a single fault that
    /// needs more is rejected.
    /// Default: `"minority"`
    pub damaged: Option<Damaged>,
    /// How long a fault that is due waits for full ISRs after the last fault on a broker; then it
    /// is injected anyway. There is no wait while a broker is under a fault or replicas are being
    /// reassigned.
    /// Default: `"10s"`
    pub recovery_wait: Option<Millis>,
    /// Only with an [external](external.md) cluster: how long a partition of a topic that highwater
    /// did not create may have no leader, or no broker may respond. After that the run heals all
    /// faults and ends. A stall or a cut that would outlast it on the only replica of a partition
    /// is refused before the run.
    /// Default: `"30s"`
    pub others_offline: Option<Millis>,
    /// In comparisons: [the load without faults](comparison.md#the-cost-without-faults) rises
    /// up to this rate, for one setting at a time. Without one, it stays at `workload.rate` for
    /// each setting, which this limit does not reduce.
    /// Default: 128 MB a second; none on an external cluster
    pub highest_rate: Option<Rate>,
}
