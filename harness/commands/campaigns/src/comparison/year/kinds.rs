//! The failures that have a shipped recipe, and how each recipe differs from the real failure.

pub struct Kind {
    /// Its key in the `[failures]` of the user's file.
    pub name: &'static str,
    /// The recipe that stands for it, which names a column of the comparison.
    pub column: &'static str,
    /// How the recipe differs from it. This continues a sentence that begins with the column.
    pub bias: &'static str,
}

const ROLLING_RESTART: &str = "rolling-restart";

/// The failures in one trial of this column.
pub fn failures_per_trial(column: &str) -> f64 {
    if column == ROLLING_RESTART { 3.0 } else { 1.0 }
}

pub const ALL: [Kind; 5] = [
    Kind {
        name: "restarts",
        column: ROLLING_RESTART,
        bias: "restarts three brokers, so a third of it counts as one restart. It understates: \
               leadership does not move back",
    },
    Kind {
        name: "crashes",
        column: "broker-kill",
        bias: "exaggerates the loss on a local cluster, where it delays replication first (`lag`). \
               It is no power failure: the page cache survives",
    },
    Kind {
        name: "stalls",
        column: "gc-stall",
        bias: "exaggerates: every stall outlasts the broker's session, and on a local cluster \
               replication is delayed first (`lag`)",
    },
    Kind {
        name: "splits",
        column: "network-split",
        bias: "exaggerates: clients always reach the isolated leader. It understates for clients \
               that refresh their metadata less often than the measured ones",
    },
    Kind {
        name: "lost-disks",
        column: "lost-disk",
        bias: "exaggerates: the disk is always that of the last in-sync replica, and the stall of \
               the followers counts too. With a full ISR, a lost disk costs about as much as a \
               long crash",
    },
];
