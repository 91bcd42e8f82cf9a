//! The options that override a plan: `--set`, and those that choose the clusters and the
//! application. Each group is declared once, and a command has the groups that it supports.
#![allow(rustdoc::broken_intra_doc_links, reason = "help texts name tables, such as [target]")]

use anyhow::Result;
use campaigns::plans::{option, read_target};
use clap::Args;
use console::{ProgressMode, Refused};
use plan::Override;
use targets::software::releases::Release;

const LOCAL: &str = "A cluster that highwater starts";
const RUNNING: &str = "A running cluster";
const APPLICATION: &str = "Your application's settings";
pub const MIRROR: &str = "A mirror";

/// All groups.
#[derive(Clone, Debug, Default, Args)]
pub struct PlanOptions {
    #[command(flatten)]
    pub set: SetArgs,
    #[command(flatten)]
    pub software: SoftwareArgs,
    #[command(flatten)]
    pub cluster: ClusterArgs,
    #[command(flatten)]
    pub application: ApplicationArgs,
    #[command(flatten)]
    pub cluster_b: ClusterBArgs,
    #[command(flatten)]
    pub mirror_maker: MirrorMakerArgs,
    /// Start no workers: test the mirror that already runs between the two clusters
    #[arg(long, help_heading = MIRROR, conflicts_with_all = ["mirror_maker", "mirror_config"])]
    pub own_mirror: bool,
}

#[derive(Clone, Debug, Default, Args)]
pub struct SetArgs {
    /// Override a key of the plan: workload.rate=5000/s
    #[arg(long = "set", value_name = "KEY=VALUE")]
    pub overrides: Vec<Override>,
}

#[derive(Clone, Debug, Default, Args)]
pub struct SoftwareArgs {
    /// The cluster's software (`highwater list targets`) [default: that of the plan, or bundled]
    #[arg(long, value_name = "KIND", help_heading = LOCAL)]
    pub target: Option<String>,
    #[command(flatten)]
    pub kafka: KafkaArgs,
}

#[derive(Clone, Debug, Default, Args)]
pub struct KafkaArgs {
    /// This release of Apache Kafka, which Maven fetches once into ~/.cache/highwater: 4.3.1
    #[arg(id = "kafka", long = "kafka", value_name = "VERSION", help_heading = LOCAL)]
    #[arg(conflicts_with = "kafka_home")]
    pub version: Option<String>,
    /// Apache Kafka from this directory, which contains libs/*.jar
    #[arg(id = "kafka_home", long = "kafka-home", value_name = "DIR", help_heading = LOCAL)]
    pub home: Option<String>,
}

#[derive(Clone, Debug, Default, PartialEq, Args)]
pub struct ClusterArgs {
    /// The addresses of a running cluster
    #[arg(long, visible_alias = "bootstrap-server", help_heading = RUNNING)]
    #[arg(value_name = "HOST:PORT,…")]
    pub bootstrap: Option<String>,
    /// A file whose [target] describes a running cluster
    #[arg(long, value_name = "FILE", help_heading = RUNNING, conflicts_with = "bootstrap")]
    pub cluster: Option<String>,
    /// Take TLS and SASL from this client.properties, as Kafka's tools do
    #[arg(long, value_name = "FILE", help_heading = RUNNING)]
    pub command_config: Option<String>,
}

#[derive(Clone, Debug, Default, PartialEq, Args)]
pub struct ClusterBArgs {
    /// Like --bootstrap, for cluster B, which gets the copies
    #[arg(long, value_name = "HOST:PORT,…", help_heading = MIRROR)]
    pub bootstrap_b: Option<String>,
    /// Like --cluster, for cluster B
    #[arg(long, value_name = "FILE", help_heading = MIRROR, conflicts_with = "bootstrap_b")]
    pub cluster_b: Option<String>,
    /// Like --command-config, for cluster B
    #[arg(long, value_name = "FILE", help_heading = MIRROR)]
    pub command_config_b: Option<String>,
}

#[derive(Clone, Debug, Default, PartialEq, Args)]
pub struct MirrorMakerArgs {
    /// Start this release of MirrorMaker 2, which Maven fetches once into ~/.cache/highwater
    #[arg(long, value_name = "VERSION", help_heading = MIRROR)]
    pub mirror_maker: Option<String>,
    /// Take the mirror's settings from this mm2.properties
    #[arg(long, value_name = "FILE", help_heading = MIRROR)]
    pub mirror_config: Option<String>,
}

#[derive(Clone, Debug, Default, PartialEq, Args)]
pub struct ApplicationArgs {
    /// The client library of the load: librdkafka, java, java:VERSION, franz-go, or the command of
    /// your own driver
    #[arg(long, value_name = "NAME|COMMAND", help_heading = APPLICATION)]
    pub client: Option<String>,
    /// Copy the settings and the replica placement of this existing topic, without writing to it
    #[arg(long, value_name = "TOPIC", help_heading = APPLICATION)]
    pub like: Option<String>,
    #[command(flatten)]
    pub properties: PropertiesArgs,
}

#[derive(Clone, Debug, Default, PartialEq, Args)]
pub struct PropertiesArgs {
    /// The properties of your application's producers, by Java's or librdkafka's names
    #[arg(long, value_name = "FILE", help_heading = APPLICATION)]
    pub producer_config: Option<String>,
    /// The properties of your application's consumers, by Java's or librdkafka's names
    #[arg(long, value_name = "FILE", help_heading = APPLICATION)]
    pub consumer_config: Option<String>,
}

impl PlanOptions {
    /// What these options change in a plan. `--set` comes last, and so takes precedence.
    pub fn overrides(&self) -> Result<Vec<Override>> {
        self.refuse_two_clusters()?;
        let Self { cluster, cluster_b, mirror_maker, application, .. } = self;
        let mut overrides = Vec::new();
        overrides.extend(target_table("[target]", "", cluster)?);
        overrides.extend(target_table("[mirror.target]", "-b", &cluster_b.as_cluster())?);
        let (home, client) = (self.kafka_home()?, self.client()?);
        let kind = self.software.target.clone().or(home.as_ref().map(|_| "kafka".to_string()));
        let properties = &application.properties;
        for (option, key, value) in [
            ("--target", "target.kind", &kind),
            ("--kafka-home", "target.kafka_home", &home),
            ("--command-config-b", "mirror.target.command_config", &cluster_b.command_config_b),
            ("--mirror-maker", "mirror.release", &mirror_maker.mirror_maker),
            ("--mirror-config", "mirror.config", &mirror_maker.mirror_config),
            ("--own-mirror", "mirror.kind", &self.own_mirror.then(|| "external".to_string())),
            ("--command-config", "target.command_config", &cluster.command_config),
            ("--client", "workload.client", &client),
            ("--like", "application.topic", &application.like),
            ("--producer-config", "application.producer_config", &properties.producer_config),
            ("--consumer-config", "application.consumer_config", &properties.consumer_config),
        ] {
            if let Some(value) = value {
                overrides.push(Override::new(key, value.as_str()).by_option(option));
            }
        }
        overrides.extend_from_slice(&self.set.overrides);
        Ok(overrides)
    }

    /// The same options as arguments for a shell.
    pub fn words(&self) -> Vec<String> {
        let Self { software, cluster, cluster_b, mirror_maker, application, .. } = self;
        let mut words = Vec::new();
        for (name, value) in [
            ("--target", &software.target),
            ("--kafka", &software.kafka.version),
            ("--kafka-home", &software.kafka.home),
            ("--bootstrap", &cluster.bootstrap),
            ("--cluster", &cluster.cluster),
            ("--command-config", &cluster.command_config),
            ("--bootstrap-b", &cluster_b.bootstrap_b),
            ("--cluster-b", &cluster_b.cluster_b),
            ("--command-config-b", &cluster_b.command_config_b),
            ("--mirror-maker", &mirror_maker.mirror_maker),
            ("--mirror-config", &mirror_maker.mirror_config),
            ("--client", &application.client),
            ("--like", &application.like),
            ("--producer-config", &application.properties.producer_config),
            ("--consumer-config", &application.properties.consumer_config),
        ] {
            words.extend(value.as_ref().map(|value| option(name, value)));
        }
        words.extend(self.own_mirror.then(|| "--own-mirror".to_string()));
        words.extend(self.set.words());
        words
    }

    /// Whether they name a running cluster, a mirror or an application.
    pub fn name_more_than_software(&self) -> bool {
        self.cluster != ClusterArgs::default()
            || self.cluster_b != ClusterBArgs::default()
            || self.mirror_maker != MirrorMakerArgs::default()
            || self.own_mirror
            || self.application != ApplicationArgs::default()
    }

    /// The directory that `--kafka` or `--kafka-home` stands for.
    pub fn kafka_home(&self) -> Result<Option<String>> {
        match self.release_of_brokers() {
            Some(version) => Ok(Some(Release::new(version)?.home().display().to_string())),
            None => Ok(self.software.kafka.home.clone()),
        }
    }

    /// Fetches the release of `--kafka`. It needs the network, so it precedes entering namespaces.
    pub fn fetch_kafka(&self, progress: ProgressMode) -> Result<()> {
        self.release_of_brokers().map_or(Ok(()), |version| Release::new(version)?.fetch(progress))
    }

    fn refuse_two_clusters(&self) -> Result<(), Refused> {
        let is_local = self.software.target.is_some() || self.software.kafka.home.is_some();
        if is_local && self.cluster != ClusterArgs::default() {
            return Err(Refused::usage(
                "--target and --kafka-home cannot be used with --bootstrap, --cluster or \
                 --command-config; name either a cluster that highwater starts, or a running one",
            ));
        }
        Ok(())
    }

    /// The value of `--client`, with the release of `--kafka` if that is not for the brokers.
    fn client(&self) -> Result<Option<String>, Refused> {
        let client = &self.application.client;
        let Some(release) = &self.software.kafka.version else { return Ok(client.clone()) };
        if !self.has_other_brokers() {
            return Ok(client.clone());
        }
        if client.as_deref() == Some("java") {
            return Ok(Some(format!("java:{release}")));
        }
        Err(Refused::usage(format!(
            "--kafka {release} cannot be used with other brokers, except for the Java client; add \
             --client java, or remove --kafka"
        )))
    }

    fn has_other_brokers(&self) -> bool {
        self.cluster != ClusterArgs::default()
            || self.software.target.as_deref().is_some_and(|kind| kind != "kafka")
    }

    fn release_of_brokers(&self) -> Option<&str> {
        self.software.kafka.version.as_deref().filter(|_| !self.has_other_brokers())
    }
}

impl SetArgs {
    /// Each `--set` as an argument for a shell.
    pub fn words(&self) -> impl Iterator<Item = String> {
        self.overrides.iter().map(|set| option("--set", &set.to_string()))
    }
}

impl ClusterBArgs {
    /// The same values, as if cluster B were the only cluster.
    pub fn as_cluster(&self) -> ClusterArgs {
        ClusterArgs {
            bootstrap: self.bootstrap_b.clone(),
            cluster: self.cluster_b.clone(),
            command_config: self.command_config_b.clone(),
        }
    }
}

/// The table that a cluster file or addresses stand for. The options' names end with `suffix`.
fn target_table(key: &str, suffix: &str, args: &ClusterArgs) -> Result<Option<Override>> {
    if let Some(file) = &args.cluster {
        let option = format!("--cluster{suffix} {file}");
        return Ok(Some(Override::new(key, read_target(&option, file)?).by_option(option)));
    }
    let Some(addresses) = &args.bootstrap else { return Ok(None) };
    let mut table = toml::Table::new();
    table.insert("kind".into(), "external".into());
    table.insert("bootstrap".into(), Vec::from_iter(addresses.split(',').map(str::trim)).into());
    Ok(Some(Override::new(key, table).by_option(format!("--bootstrap{suffix}"))))
}
