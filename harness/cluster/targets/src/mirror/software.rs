//! MirrorMaker's jars: where they are, what their release can do, and the command that runs them.

use crate::software::javac;
use crate::software::releases::{self, Part, Release};
use anyhow::{Context, Result, bail};
use clients::distribution::Distribution;
use console::{ProgressMode, Refused};
use plan::{Mirror, MirrorMaker};
use std::path::{Path, PathBuf};
use std::process::Command;

/// Names the directory if the plan has neither a directory nor a release.
const HOME_VARIABLE: &str = "HIGHWATER_MIRROR_HOME";
/// Since this release, workers forward requests to their leader and resolve secrets late.
const KIP_710: (u32, u32) = (3, 5);
/// The directory on the class path that has `RunPolicy`.
const CLASSES: &str = "classes";

/// Fetches the plan's release, unless the cache has it or the plan names a directory.
///
/// # Errors
/// `java` cannot be started, or the release is invalid or cannot be fetched.
pub fn fetch(maker: &MirrorMaker, progress: ProgressMode) -> Result<()> {
    if let Err(error) = Command::new("java").arg("-version").output() {
        bail!(Refused::could_not_run(format!(
            "MirrorMaker needs `java`: {error}\ninstall a JDK, version 17 or later"
        )));
    }
    if named_home(maker).is_some() {
        return Ok(());
    }
    release(maker)?.fetch(progress).map_err(|error| {
        let why = format!("{error:#}").replace("--kafka-home DIR", "`kafka_home` in [mirror]");
        Refused::could_not_run(why).into()
    })
}

fn named_home(maker: &MirrorMaker) -> Option<String> {
    match (&maker.kafka_home, &maker.release) {
        (Some(home), _) => Some(home.clone()),
        (None, Some(_)) => None,
        (None, None) => std::env::var(HOME_VARIABLE).ok(),
    }
}

fn release(maker: &MirrorMaker) -> Result<Release> {
    let version = maker.release.as_deref().unwrap_or(releases::DEFAULT);
    if releases::check_version(version).is_err() {
        bail!(Refused::usage(format!(
            "MirrorMaker {version}: expected a release from 3.3.0 on, such as {}; for a \
             directory, use `kafka_home` in [mirror]",
            releases::DEFAULT
        )));
    }
    Release::for_part(Part::MIRROR_MAKER, version)
}

pub struct Software {
    distribution: Distribution,
    heap_bytes: u64,
}

impl Software {
    pub fn find(mirror: &Mirror, maker: &MirrorMaker) -> Result<Software> {
        let home = match named_home(maker) {
            Some(home) => home,
            None => release(maker)?.home().display().to_string(),
        };
        let distribution = Distribution::find(Some(&home)).map_err(|error| {
            Refused::could_not_run(format!("cannot run MirrorMaker: {error:#}"))
        })?;
        let jar = format!("libs/connect-mirror-{}.jar", distribution.version);
        if !distribution.home.join(&jar).is_file() {
            bail!(Refused::could_not_run(format!(
                "{home} has no {jar}\nname Kafka's official distribution, or fetch MirrorMaker \
                 with `release` in [mirror]"
            )));
        }
        let software = Software { distribution, heap_bytes: maker.heap.0 };
        if mirror.exactly_once {
            software
                .require_kip_710("cannot copy exactly once", "--set mirror.exactly_once=false")?;
        }
        if maker.workers > 1 {
            let lack = "may never start its tasks if it has several workers";
            software.require_kip_710(lack, "--set mirror.workers=1")?;
        }
        Ok(software)
    }

    pub fn release(&self) -> &str {
        &self.distribution.version
    }

    pub fn name(&self) -> String {
        format!("MirrorMaker {}", self.release())
    }

    pub fn require_hidden_secrets(&self) -> Result<()> {
        self.require_kip_710(
            "would write passwords and keys to a topic",
            "clusters without a login",
        )
    }

    /// Refuses a release before KIP-710. `lack`: what goes wrong with it, as the end of a sentence.
    fn require_kip_710(&self, lack: &str, alternative: &str) -> Result<()> {
        if self.distribution.release() < KIP_710 {
            let (name, (major, minor)) = (self.name(), KIP_710);
            bail!(Refused::could_not_run(format!(
                "{name} {lack} (KIP-710)\nuse release {major}.{minor} or later, or {alternative}"
            )));
        }
        Ok(())
    }

    /// Writes what all workers share. Returns the absolute path of the directory.
    pub fn configure_in(&mut self, directory: &Path, has_run_policy: bool) -> Result<PathBuf> {
        self.distribution.configure_in(directory)?;
        if has_run_policy {
            let libs = [self.distribution.home.join("libs")];
            javac::compile(&self.classes(), "RunPolicy", include_str!("RunPolicy.java"), &libs)
                .context("cannot compile the replication policy, which needs a JDK")?;
        }
        Ok(self.distribution.configurations.clone())
    }

    fn classes(&self) -> PathBuf {
        self.distribution.configurations.join(CLASSES)
    }

    /// `java`, without a main class.
    pub fn command(&self) -> Command {
        let mut java = self.distribution.client_command(self.heap_bytes, &self.classes());
        // Without this option only one thread ends, and the mirror stops without a message.
        java.arg("-XX:+ExitOnOutOfMemoryError");
        java
    }
}
