//! Apache Kafka, from a directory with its jars.
//!
//! `java` runs the jars directly, with the plan's properties and a log format that the reports can
//! read.

use super::{Membership, Software, UnformattedNode};
use anyhow::{Context, Result, anyhow};
use clients::distribution::Distribution;
use console::Refused;
use std::collections::BTreeMap;
use std::fs;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::sync::atomic::{AtomicU64, Ordering};

/// The file with a node's own ids, which is not copied from node to node.
const IDENTITY: &str = "meta.properties";

/// The first release whose clusters need no ZooKeeper in production (KIP-833).
pub(super) const WITHOUT_ZOOKEEPER_SINCE: (u32, u32) = (3, 3);

/// The first release with dynamic quorums.
const DYNAMIC_SINCE: (u32, u32) = (3, 9);

const STORAGE_TOOL_HEAP_BYTES: u64 = 128 << 20;

/// Configures the JMX exporter to use the bundled broker's metric names. It queries only these
/// MBeans: Kafka has hundreds more, and each scrape would read all of them.
const METRICS: &str = r#"lowercaseOutputName: true
includeObjectNames:
  - "kafka.server:type=ReplicaManager,*"
  - "kafka.server:type=ReplicaFetcherManager,*"
  - "kafka.server:type=raft-metrics"
  - "kafka.controller:type=KafkaController,*"
rules:
  - pattern: "kafka.server<type=ReplicaManager, name=(PartitionCount|LeaderCount|OfflineReplicaCount|UnderReplicatedPartitions|UnderMinIsrPartitionCount)><>Value"
    name: kafka_server_replicamanager_$1
    type: GAUGE
  - pattern: "kafka.server<type=ReplicaManager, name=(IsrShrinks|IsrExpands)PerSec><>Count"
    name: kafka_server_replicamanager_$1_total
    type: COUNTER
  - pattern: "kafka.server<type=ReplicaFetcherManager, name=MaxLag, clientId=(.+)><>Value"
    name: kafka_server_replicafetchermanager_maxlag
    type: GAUGE
    labels:
      clientId: "$1"
  - pattern: "kafka.controller<type=KafkaController, name=(ActiveControllerCount|OfflinePartitionsCount)><>Value"
    name: kafka_controller_kafkacontroller_$1
    type: GAUGE
  - pattern: "kafka.server<type=raft-metrics><>current-state: ([a-z-]+)"
    name: kafka_server_raft_metrics_current_state
    type: GAUGE
    value: 1
    labels:
      state: "$1"
  - pattern: "kafka.server<type=raft-metrics><>(current-leader|current-epoch|high-watermark|log-end-offset):"
    name: kafka_server_raft_metrics_$1
    type: GAUGE
"#;

/// Apache Kafka as the software of local nodes.
#[derive(Clone, Debug)]
pub struct Kafka {
    pub distribution: Distribution,
    heap_bytes: u64,
    /// The levels that replace the defaults of a new cluster.
    features: BTreeMap<String, u16>,
    /// The JMX exporter's jar, if the directory has it. It is not in `libs`, where it would be on
    /// the class path.
    agent: Option<PathBuf>,
}

impl Kafka {
    /// Checks the directory and the version of Java.
    ///
    /// # Errors
    /// The directory has no release from 3.3 on, or Java is missing or too old.
    pub fn find(home: Option<&str>, heap_bytes: u64) -> Result<Kafka> {
        let distribution = Distribution::find(home)?;
        let Distribution { home, version, .. } = &distribution;
        if distribution.release() < WITHOUT_ZOOKEEPER_SINCE {
            let (major, minor) = WITHOUT_ZOOKEEPER_SINCE;
            return Err(Refused::could_not_run(format!(
                "highwater can start Apache Kafka {major}.{minor} or later; {} is {version}, \
                 which needs ZooKeeper\n\
                 start that cluster yourself, and name it with --cluster \
                 (docs/reference/external.md)",
                home.display()
            ))
            .into());
        }
        Ok(Kafka { agent: agent(home), distribution, heap_bytes, features: BTreeMap::new() })
    }

    pub(crate) fn with_features(self, features: BTreeMap<String, u16>) -> Kafka {
        Kafka { features, ..self }
    }

    /// Writes the run's configurations of logging and metrics.
    pub(crate) fn configured_in(mut self, dir: &Path) -> Result<Kafka> {
        self.distribution.configure_in(dir)?;
        fs::write(dir.join("metrics.yml"), METRICS)?;
        Ok(self)
    }

    /// Why this release has no dynamic quorum; `None`: it has.
    pub(crate) fn missing_dynamic_quorum(&self) -> Option<String> {
        (self.distribution.release() < DYNAMIC_SINCE).then(|| {
            let (major, minor) = DYNAMIC_SINCE;
            format!(
                "adding and removing voters needs Apache Kafka {major}.{minor} or later (KIP-853); \
                 {} is {}",
                self.distribution.home.display(),
                self.distribution.version
            )
        })
    }

    /// Formats directories in parallel with Kafka's storage tool, which chooses the metadata
    /// version and the features of a new cluster.
    fn format_by_tool<'a>(
        &self,
        nodes: impl Iterator<Item = &'a UnformattedNode<'a>>,
        cluster_id: &str,
    ) -> Result<()> {
        let mut formatting = Vec::new();
        for node in nodes {
            let quorum = match node.membership {
                Membership::Configured => [].as_slice(),
                Membership::Voter(initial) => &["--initial-controllers", initial],
                Membership::Observer => &["--no-initial-controllers"],
            };
            let child = self
                .distribution
                .java_command(STORAGE_TOOL_HEAP_BYTES, None)
                .arg("-XX:TieredStopAtLevel=1")
                .arg("kafka.tools.StorageTool")
                .args(["format", "--cluster-id", cluster_id, "--config"])
                .arg(node.config)
                .args(quorum)
                .args(self.features.iter().map(|(name, level)| format!("--feature={name}={level}")))
                .stdin(Stdio::null())
                .stdout(Stdio::piped())
                .stderr(Stdio::piped())
                .spawn()
                .context("cannot start java")?;
            formatting.push(child);
        }
        let mut failed = None;
        for child in formatting {
            let output =
                child.wait_with_output().context("cannot wait for Kafka's storage tool")?;
            if !output.status.success() {
                let text = [output.stdout, output.stderr].concat();
                failed = Some(anyhow!(
                    "Kafka's storage tool failed to format a directory: {}",
                    String::from_utf8_lossy(&text).trim()
                ));
            }
        }
        failed.map_or(Ok(()), Err)
    }
}

impl Software for Kafka {
    fn name(&self) -> String {
        format!("Apache Kafka {}", self.distribution.version)
    }

    fn versions(&self) -> BTreeMap<String, String> {
        BTreeMap::from([
            ("kafka".to_string(), self.distribution.version.clone()),
            ("java".to_string(), self.distribution.java.clone()),
        ])
    }

    fn defaults(&self, brokers: u32) -> Vec<(&'static str, String)> {
        let replicas = brokers.min(3).to_string();
        let min_insync = brokers.min(3).saturating_sub(1).max(1).to_string();
        vec![
            ("share.coordinator.state.topic.replication.factor", replicas),
            ("share.coordinator.state.topic.min.isr", min_insync),
            ("group.initial.rebalance.delay.ms", "0".to_string()),
        ]
    }

    fn node_properties(
        &self,
        _node_id: i32,
        _cluster_id: &str,
        _metrics: SocketAddr,
    ) -> Vec<(&'static str, String)> {
        Vec::new()
    }

    fn command(&self, config: &Path, metrics: SocketAddr) -> Command {
        let mut command = self.distribution.java_command(self.heap_bytes, None);
        if let Some(agent) = &self.agent {
            let rules = self.distribution.configurations.join("metrics.yml");
            command.arg(format!("-javaagent:{}={metrics}:{}", agent.display(), rules.display()));
        }
        // Arguments after the main class belong to the program.
        command.arg("kafka.Kafka").arg(config);
        command
    }

    fn missing_metrics(&self) -> Option<String> {
        let home = self.distribution.home.display();
        self.agent.is_none().then(|| {
            format!(
                "there is no {home}/agents/jmx_prometheus_javaagent-1.*.jar; get it with \
                 `scripts/get-metrics-agent.sh {home}` (docs/reference/kafka-releases.md)"
            )
        })
    }

    fn command_marker(&self, config: &Path) -> String {
        format!("kafka.Kafka {}", config.display())
    }

    fn format(&self, nodes: &[UnformattedNode<'_>], cluster_id: &str) -> Result<()> {
        // With a static quorum the formatted directories of nodes with the same roles differ only
        // in their ids, and each call of the tool starts a JVM. So the tool formats the first one,
        // and the others are copies. Which files there are depends on the release.
        let (mut formatted, mut copied) = (Vec::new(), Vec::new());
        for (at, node) in nodes.iter().enumerate() {
            let is_alike = |other: &&UnformattedNode<'_>| {
                other.roles == node.roles
                    && other.membership == Membership::Configured
                    && node.membership == Membership::Configured
            };
            match nodes[..at].iter().find(is_alike) {
                Some(first) => copied.push((node, first)),
                None => formatted.push(node),
            }
        }
        self.format_by_tool(formatted.into_iter(), cluster_id)?;
        for (node, first) in copied {
            for directory in &node.log_dirs {
                copy_directory(&first.log_dirs[0], directory)
                    .and_then(|()| self.format_directory(directory, node.node_id, cluster_id))
                    .with_context(|| format!("cannot format {}", directory.display()))?;
            }
        }
        Ok(())
    }

    fn format_directory(&self, data: &Path, node_id: i32, cluster_id: &str) -> std::io::Result<()> {
        // Writes what the storage tool writes for a broker that joins a cluster, without starting a
        // JVM. The directories of one node are made within a millisecond and need different ids.
        static MADE: AtomicU64 = AtomicU64::new(0);
        let seed = (node_id as u64) << 32 | MADE.fetch_add(1, Ordering::Relaxed);
        let directory_id = super::cluster_id(seed, running_time::wall_ms());
        fs::write(
            data.join(IDENTITY),
            format!(
                "version=1\ncluster.id={cluster_id}\nnode.id={node_id}\n\
                 directory.id={directory_id}\n"
            ),
        )
    }

    fn has_internal_listener(&self) -> bool {
        true
    }

    fn advertises_controllers(&self) -> bool {
        self.distribution.release() >= DYNAMIC_SINCE
    }

    fn client_id(&self) -> fn(i32) -> String {
        |id| format!("broker-{id}-probe")
    }

    fn broker_of_client_id(&self) -> fn(&str) -> Option<i32> {
        |name| match name.strip_prefix("broker-") {
            // `broker-2-fetcher-0`, `broker-2-txn-marker-sender`
            Some(rest) => rest.split('-').next()?.parse().ok(),
            // `raft-client-2`, `AddPartitionsManager-client-2`; a node's other requests to the
            // active controller have only `2`.
            None => name.rsplit("-client-").next()?.parse().ok(),
        }
    }

    fn clock_argument(&self) -> Option<&'static str> {
        None
    }

    fn shuts_down_gracefully(&self) -> bool {
        // At the end of a run the quorum stops together with the brokers, and a controlled shutdown
        // would wait for it.
        false
    }
}

/// Copies a formatted directory without the ids of its node.
fn copy_directory(from: &Path, to: &Path) -> std::io::Result<()> {
    fs::create_dir_all(to)?;
    for entry in fs::read_dir(from)? {
        let entry = entry?;
        let target = to.join(entry.file_name());
        if entry.file_type()?.is_dir() {
            copy_directory(&entry.path(), &target)?;
        } else if entry.file_name() != IDENTITY {
            fs::copy(entry.path(), target)?;
        }
    }
    Ok(())
}

/// The newest jar of the JMX exporter.
fn agent(home: &Path) -> Option<PathBuf> {
    let jars = fs::read_dir(home.join("agents")).ok()?.filter_map(|entry| Some(entry.ok()?.path()));
    let named = |jar: &PathBuf| {
        let name = jar.file_name().and_then(|name| name.to_str()).unwrap_or_default();
        name.starts_with("jmx_prometheus_javaagent-1.") && name.ends_with(".jar")
    };
    jars.filter(named).max()
}
