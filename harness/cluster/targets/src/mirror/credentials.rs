//! How the workers connect to each cluster, and how they get secrets.
//!
//! MirrorMaker stores its properties in a topic. So a secret is a reference there and in the file,
//! and its value is in the worker's environment, which only its user can read.

use super::given::Given;
use super::keys::Scope;
use super::properties::Properties;
use admin::Bootstrap;
use anyhow::{Context, Result, bail};
use console::Refused;
use plan::Site;
use std::path::Path;
use std::process::Command;

const PROVIDER: &str = "highwater";
const PROVIDER_CLASS: &str = "org.apache.kafka.common.config.provider.EnvVarConfigProvider";

/// Adds the properties with which the workers connect to one cluster. They log in as the run's
/// clients do, because that account may use the run's names.
pub fn add(
    properties: &mut Properties,
    site: Site,
    bootstrap: &Bootstrap,
    given: &Given,
    directory: &Path,
) -> Result<()> {
    let scope = Scope::Cluster(site);
    properties.set(scope, "bootstrap.servers", bootstrap.servers());
    let mut java = bootstrap.security().java_properties();
    // Access tokens and unverified certificates need classes that only highwater's own Java
    // programs have.
    if bootstrap.security().tokens().is_some() || java.contains_key("ssl.trustmanager.algorithm") {
        return add_from_file(properties, site, given);
    }
    // The certificates go into a file: a system's authorities would make the record in which
    // MirrorMaker stores its properties too large.
    if let Some(authorities) = java.remove("ssl.truststore.certificates") {
        let path = directory.join(format!("authorities-{}.pem", site.as_str()));
        std::fs::write(&path, authorities)
            .with_context(|| format!("cannot write {}", path.display()))?;
        properties.set(scope, "ssl.truststore.location", path.display());
    }
    java.iter().for_each(|(name, value)| properties.set(scope, name, value));
    Ok(())
}

/// Adds the properties of TLS and SASL that the user's `mm2.properties` has for this cluster.
fn add_from_file(properties: &mut Properties, site: Site, given: &Given) -> Result<()> {
    let cluster = Scope::Cluster(site);
    for ((scope, name), value) in &given.security.0 {
        if [Scope::All, cluster].contains(scope) {
            properties.set(cluster, name, value);
        }
    }
    if properties.get(cluster, "security.protocol").is_none() {
        bail!(Refused::could_not_run(format!(
            "MirrorMaker cannot connect to cluster {} as highwater does, with an access token or \
             without verifying certificates\n\
             add --mirror-config mm2.properties, with this cluster's properties of TLS and SASL",
            site.as_str()
        )));
    }
    Ok(())
}

/// Environment variables and their values.
pub struct Secrets(Vec<(String, String)>);

impl Secrets {
    /// Replaces each secret with a reference.
    pub fn take_from(properties: &mut Properties, given: &Given) -> Secrets {
        let mut variables = Vec::new();
        let providers =
            properties.get(Scope::All, "config.providers").unwrap_or_default().to_string();
        let mut providers =
            Vec::from_iter(providers.split(',').map(str::trim).filter(|name| !name.is_empty()));
        for ((_, name), value) in &mut properties.0 {
            let is_secret = plan::external::is_secret(name)
                || secrets::is_secret_name(name)
                || given.private.contains(name);
            // MirrorMaker does not resolve a reference in the value of another one.
            let is_reference =
                providers.iter().any(|provider| value.contains(&format!("${{{provider}:")));
            if is_secret && !is_reference {
                secrets::register(value);
                let variable = format!("HIGHWATER_SECRET_{}", variables.len() + 1);
                let reference = format!("${{{PROVIDER}:{variable}}}");
                variables.push((variable, std::mem::replace(value, reference)));
            }
        }
        if !variables.is_empty() {
            providers.push(PROVIDER);
            // Release 3.6 does not pass the key without a prefix on to the workers of a flow.
            for scope in [Scope::All, Scope::Cluster(Site::A), Scope::Cluster(Site::B)] {
                properties.set(scope, "config.providers", providers.join(","));
            }
            properties.set(
                Scope::All,
                &format!("config.providers.{PROVIDER}.class"),
                PROVIDER_CLASS,
            );
        }
        Secrets(variables)
    }

    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub fn pass_to(&self, command: &mut Command) {
        command.envs(self.0.iter().cloned());
    }
}
