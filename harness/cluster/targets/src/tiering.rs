//! Tiered storage of a cluster: the plugin and the properties of local Apache Kafka (decision 59),
//! and the check that an external cluster has it.

use crate::software::javac;
use crate::software::releases::{self, Part, Release};
use admin::{Admin, Broker};
use anyhow::{Context, Result};
use clients::distribution::{Distribution, HOME_VARIABLE};
use console::{ProgressMode, Refused};
use inject::ObjectStore;
use inject::machine::object_store::{PLUGIN_CLASS, PLUGIN_SOURCE};
use plan::{Plan, TargetKind};
use std::collections::BTreeMap;
use std::path::Path;

/// The first release with tiered storage (KIP-405).
const SINCE: (u32, u32) = (3, 6);
const ENABLE: &str = "remote.log.storage.system.enable";

/// Fetches what a tiered plan needs on local Apache Kafka. It needs the network, so it precedes
/// entering namespaces.
///
/// # Errors
/// Java has no compiler, or the release has no tiered storage or cannot be fetched.
pub fn fetch(plan: &Plan, progress: ProgressMode) -> Result<()> {
    if !plan.topic.tiered || plan.target.kind != TargetKind::Kafka {
        return Ok(());
    }
    require_compiler()?;
    default_release(plan)?.map_or(Ok(()), |release| release.fetch(progress))?;
    plugin_release(&Distribution::find(kafka_home(plan)?.as_deref())?)?.fetch(progress)
}

/// The plan's directory of Apache Kafka; `None`: that of the environment.
pub(crate) fn kafka_home(plan: &Plan) -> Result<Option<String>> {
    let default = default_release(plan)?.map(|release| release.home().display().to_string());
    Ok(default.or(plan.target.kafka_home.clone()))
}

/// The release for a tiered plan that names none. Such a plan needs Maven in any case, so highwater
/// can fetch one.
fn default_release(plan: &Plan) -> Result<Option<Release>> {
    let is_named = plan.target.kafka_home.is_some() || std::env::var_os(HOME_VARIABLE).is_some();
    (plan.topic.tiered && !is_named).then(|| Release::new(releases::DEFAULT)).transpose()
}

/// The release of the storage plugin that matches this Kafka.
fn plugin_release(kafka: &Distribution) -> Result<Release> {
    if kafka.release() < SINCE {
        let ((major, minor), version) = (SINCE, &kafka.version);
        return Err(Refused::could_not_run(format!(
            "Apache Kafka {version} has no tiered storage; select {major}.{minor} or later with \
             --kafka VERSION"
        ))
        .into());
    }
    Release::for_part(Part::STORAGE_PLUGIN, &kafka.version)
}

fn require_compiler() -> Result<(), Refused> {
    let why = match javac::compiler().arg("-version").output() {
        Ok(output) if output.status.success() => return Ok(()),
        Ok(_) => "`java` has no compiler for the storage plugin".to_string(),
        Err(error) => format!("cannot start `java`: {error}"),
    };
    Err(Refused::could_not_run(format!(
        "a tiered topic needs Apache Kafka, and so Java: {why}; install a JDK, version 17 or later"
    )))
}

/// Creates a store with its plugin. Returns the properties with which the nodes use it.
pub(crate) fn create_store(
    directory: &Path,
    kafka: &Distribution,
    brokers: u32,
) -> Result<(ObjectStore, BTreeMap<String, String>)> {
    let store = ObjectStore::create(directory)
        .with_context(|| format!("cannot create {}", directory.display()))?;
    let class_path = compile_plugin(&store.directory().join("plugin"), kafka)?;
    let replicas = brokers.min(3);
    let properties = [
        (ENABLE, "true"),
        ("remote.log.storage.manager.class.name", PLUGIN_CLASS),
        ("remote.log.storage.manager.class.path", &class_path),
        ("rsm.config.dir", &store.directory().display().to_string()),
        ("remote.log.metadata.manager.listener.name", "PLAINTEXT"),
        ("rlmm.config.remote.log.metadata.topic.num.partitions", "1"),
        ("rlmm.config.remote.log.metadata.topic.replication.factor", &replicas.to_string()),
        ("rlmm.config.remote.log.metadata.topic.min.isr", &(replicas - 1).max(1).to_string()),
        // The defaults are 30 s, 5 min and 30 s.
        ("remote.log.manager.task.interval.ms", "500"),
        ("log.retention.check.interval.ms", "500"),
        ("log.initial.task.delay.ms", "500"),
    ]
    .map(|(name, value)| (name.to_string(), value.to_string()));
    Ok((store, properties.into()))
}

/// Compiles the plugin into the directory, and returns its class path.
fn compile_plugin(directory: &Path, kafka: &Distribution) -> Result<String> {
    let libs = plugin_release(kafka)?.home().join("libs");
    let all_libs = [libs.clone(), kafka.home.join("libs")];
    javac::compile(directory, PLUGIN_CLASS, PLUGIN_SOURCE, &all_libs).with_context(|| {
        format!(
            "cannot compile the storage plugin with Apache Kafka {} (--kafka VERSION selects \
             another release)",
            kafka.version
        )
    })?;
    Ok(format!("{}:{}/*", directory.display(), libs.display()))
}

/// Refuses a cluster with a broker that reports tiered storage as off. One that hides the setting
/// may have it: then the settings of the created topic decide.
pub(crate) fn require_on_brokers(admin: &mut Admin, brokers: &[Broker]) -> Result<(), Refused> {
    let mut value = |id| admin.broker_settings(id).ok()?.remove(ENABLE)?.value;
    match brokers.iter().find(|broker| value(broker.id).as_deref() == Some("false")) {
        Some(broker) => Err(not_tiered(&format!("broker {} has {ENABLE}=false", broker.id))),
        None => Ok(()),
    }
}

/// Refuses a cluster that has ignored the request for a tiered topic.
pub(crate) fn require_on_topic(in_force: &BTreeMap<String, String>) -> Result<(), Refused> {
    match in_force.get("remote.storage.enable").map(String::as_str) {
        Some("true") => Ok(()),
        _ => Err(not_tiered("it has created the topic without remote.storage.enable=true")),
    }
}

fn not_tiered(why: &str) -> Refused {
    Refused::could_not_run(format!(
        "the cluster has no tiered storage: {why}\n\
         enable it on every broker, or use a plan without `tiered` in [topic]"
    ))
}
