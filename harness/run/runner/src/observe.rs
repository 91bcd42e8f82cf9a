//! Watches the cluster from the start of the load on. Each module polls in threads of its own.

mod cluster_log;
mod describe_probe;
mod metrics;
mod observer;
mod offsets;
mod pollers;
mod retention;
mod settings;
mod tiers;

pub use cluster_log::ClusterLog;
pub use offsets::OffsetReports;

use crate::testbed::Testbed;
use crate::variant::ActiveVariant;
use analysis::metrics::FILE;
use anyhow::Result;
use plan::Plan;
use pollers::Pollers;
use running_time::Clock;

/// Collects the metrics, and watches retention, the settings and the tiers, until the end of the
/// final reads.
pub struct Monitors {
    retention: Pollers,
    settings: Pollers,
    tiers: Pollers,
    /// The error says why the nodes have no metrics.
    metrics: Result<metrics::Collection, String>,
}

/// What the run's `metrics.jsonl` lacks.
pub struct MetricsGaps {
    /// Why there are no metrics, and how to get them.
    pub missing: Option<String>,
    /// Why the file is incomplete.
    pub warning: Option<String>,
}

impl Monitors {
    pub fn start(
        plan: &Plan,
        variants: &[ActiveVariant],
        testbed: &Testbed,
        clock: Clock,
    ) -> Result<Monitors> {
        let (cluster, path) = (&testbed.cluster, variants[0].directory.file(FILE));
        let metrics = match cluster.metrics() {
            Ok(nodes) => Ok(metrics::start(nodes, cluster.excluded(), clock, &path)?),
            Err(why) => Err(why),
        };
        Ok(Monitors {
            retention: retention::start(plan, variants),
            settings: settings::start(plan, variants),
            tiers: tiers::start(variants),
            metrics,
        })
    }

    pub fn stop(self, variants: &[ActiveVariant]) -> Result<MetricsGaps> {
        drop((self.retention, self.settings, self.tiers));
        let (missing, error) = match self.metrics {
            Ok(collection) => (None, collection.stop()),
            Err(why) => (Some(why), None),
        };
        for other in &variants[1..] {
            other.directory.link(FILE, &variants[0].directory)?;
        }
        Ok(MetricsGaps {
            missing,
            warning: error.map(|why| format!("{FILE} is incomplete: {why}")),
        })
    }
}
