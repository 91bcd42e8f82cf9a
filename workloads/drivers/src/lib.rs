//! The shipped drivers of client libraries: their sources, and their builds in the user's cache.
//!
//! A built driver is a directory that can be moved, with a program that takes no arguments. It
//! needs neither a compiler, a network nor write access. No thread is started, so the caller can
//! still enter a user namespace.
#![allow(clippy::disallowed_methods, reason = "builds use real files and processes")]

mod build;
mod cache;
mod franz_go;
mod java;

pub use java::{DEFAULT_RELEASE, Jars};

use anyhow::{Context, Result};
use build::PROGRAM;
use cache::Cache;
use std::path::{Path, PathBuf};

/// A driver whose sources are part of highwater.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Shipped {
    Java(Jars),
    FranzGo,
}

impl Shipped {
    /// `java` without a version uses `kafka_home`, `HIGHWATER_KAFKA_HOME` or [`DEFAULT_RELEASE`].
    ///
    /// # Errors
    /// The name is unknown, or the version is malformed or older than the oldest supported release.
    pub fn parse(name: &str, kafka_home: Option<&Path>) -> Result<Shipped, String> {
        match (name, name.strip_prefix("java:")) {
            ("franz-go", _) => Ok(Shipped::FranzGo),
            ("java", _) => Ok(Shipped::Java(Jars::from_home_or_default(kafka_home))),
            (_, Some(version)) => Jars::from_release(version).map(Shipped::Java),
            _ => Err(format!("unknown driver `{name}`; use java, java:VERSION or franz-go")),
        }
    }

    /// The driver's program, which is built on first use. `show` gets lines of progress.
    ///
    /// # Errors
    /// There is no cache directory, or the build fails.
    pub fn program(&self, show: &dyn Fn(&str)) -> Result<PathBuf> {
        Ok(self.directory(show)?.join(PROGRAM))
    }

    /// Copies the built driver into a new or empty directory, and returns the program there.
    ///
    /// # Errors
    /// The build fails, or the directory is not empty or cannot be written.
    pub fn export(&self, to: &Path, show: &dyn Fn(&str)) -> Result<PathBuf> {
        cache::export(&self.directory(show)?, to)
            .with_context(|| format!("cannot export the driver to {}", to.display()))?;
        Ok(to.join(PROGRAM))
    }

    fn directory(&self, show: &dyn Fn(&str)) -> Result<PathBuf> {
        let cache = Cache::for_user()?;
        match self {
            Shipped::Java(jars) => cache.get(&java::Java::new(jars)?, show),
            Shipped::FranzGo => cache.get(&franz_go::FranzGo::from_environment(), show),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_version_overrides_the_directory_and_is_checked() {
        let parse = |name| Shipped::parse(name, Some(Path::new("kafka")));
        assert_eq!(parse("java"), Ok(Shipped::Java(Jars::Home("kafka".into()))));
        assert_eq!(parse("java:2.8.0"), Ok(Shipped::Java(Jars::Release("2.8.0".into()))));
        for name in ["java:2.7.2", "java:4.3", "java:../4.3", "java:", "franz-go:1.2.3", "sarama"] {
            assert!(parse(name).unwrap_err().contains(name));
        }
    }
}
