//! A directory with the jars of Apache Kafka, from which Java clients and local brokers run.
//!
//! No script of the distribution is run, and no file in its directory is changed. Any directory
//! with `libs/*.jar` works: the official distribution, or jars from Maven.

use anyhow::{Context, Result, anyhow};
use std::fs;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

/// The environment variable with the directory, if neither the command line nor the plan names one.
pub const HOME_VARIABLE: &str = "HIGHWATER_KAFKA_HOME";

/// A class data sharing archive, created by `harness/dev/scripts/share-classes.sh`: nodes start
/// faster with it.
const CLASSES: &str = "classes.jsa";

/// Log lines begin with the time in UTC, as in the bundled broker's log.
const LOG4J2: &str = r#"<?xml version="1.0" encoding="UTF-8"?>
<Configuration status="WARN">
  <Appenders><Console name="stdout" target="SYSTEM_OUT">
    <PatternLayout pattern="%d{yyyy-MM-dd'T'HH:mm:ss.SSS}{UTC}Z %p %m (%c{1})%n"/>
  </Console></Appenders>
  <Loggers><Root level="INFO"><AppenderRef ref="stdout"/></Root></Loggers>
</Configuration>
"#;

/// For releases before 4.0, which use reload4j.
const LOG4J1: &str = "\
log4j.rootLogger=INFO, stdout
log4j.appender.stdout=org.apache.log4j.ConsoleAppender
log4j.appender.stdout.layout=org.apache.log4j.EnhancedPatternLayout
log4j.appender.stdout.layout.ConversionPattern=%d{yyyy-MM-dd'T'HH:mm:ss.SSS}{UTC}Z %p %m (%c{1})%n
";

/// Kafka's jars, and the installed Java.
#[derive(Clone, Debug)]
pub struct Distribution {
    pub home: PathBuf,
    pub version: String,
    /// The first line of `java -version`.
    pub java: String,
    /// The directory with this run's configuration of logging.
    pub configurations: PathBuf,
}

impl Distribution {
    /// Checks the directory and Java. `home`: by default, that of [`HOME_VARIABLE`].
    ///
    /// # Errors
    /// No directory is given, it has no jars of Kafka, or there is no usable `java`.
    pub fn find(home: Option<&str>) -> Result<Distribution> {
        let home = home.map(PathBuf::from).or(std::env::var_os(HOME_VARIABLE).map(PathBuf::from));
        let home = home.with_context(|| {
            format!(
                "no directory with Apache Kafka is given; name one that contains libs/*.jar with \
                 --kafka-home DIR, with `kafka_home` in [target] or with {HOME_VARIABLE}, \
                 or fetch a release with --kafka VERSION (docs/guide/apache-kafka.md)"
            )
        })?;
        let home = home.canonicalize().map_err(|error| anyhow!("{}: {error}", home.display()))?;
        let version = version(&home).with_context(|| {
            format!(
                "{} has no libs/kafka-clients-*.jar; name the directory of a Kafka distribution",
                home.display()
            )
        })?;
        let java = java_version().map_err(|error| {
            anyhow!("Apache Kafka needs `java`, version 17 or later: {error:#}")
        })?;
        Ok(Distribution { home, version, java, configurations: PathBuf::new() })
    }

    /// Writes the run's configuration of logging.
    ///
    /// # Errors
    /// The directory or its files cannot be written.
    pub fn configure_in(&mut self, dir: &Path) -> Result<()> {
        fs::create_dir_all(dir).with_context(|| format!("cannot create {}", dir.display()))?;
        self.configurations = dir.canonicalize()?;
        fs::write(dir.join("log4j2.xml"), LOG4J2)?;
        Ok(fs::write(dir.join("log4j.properties"), LOG4J1)?)
    }

    /// The first two numbers of the version.
    pub fn release(&self) -> (u32, u32) {
        let mut numbers = self.version.split('.').map_while(|part| part.parse().ok());
        (numbers.next().unwrap_or(0), numbers.next().unwrap_or(0))
    }

    /// All jars, as an entry of a class path.
    pub fn jars(&self) -> PathBuf {
        self.home.join("libs").join("*")
    }

    /// `java` for a short-lived client with its own classes in this directory. It leaves no file
    /// behind when it is killed.
    pub fn client_command(&self, heap_bytes: u64, classes: &Path) -> Command {
        let mut command = self.java_command(heap_bytes, Some(classes));
        command.args(["-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC", "-XX:-UsePerfData"]);
        command
    }

    /// `java` with the jars and `own_classes` on its class path.
    pub fn java_command(&self, heap_bytes: u64, own_classes: Option<&Path>) -> Command {
        let mut class_path = self.jars().into_os_string();
        if let Some(directory) = own_classes {
            class_path.extend([":".as_ref(), directory.as_os_str()]);
        }
        let mut command = Command::new("java");
        let classes = self.home.join(CLASSES);
        if classes.is_file() {
            command.arg(format!("-XX:SharedArchiveFile={}", classes.display()));
        }
        command
            .arg(format!("-Xmx{heap_bytes}"))
            .arg("-Xshare:auto")
            .arg("-Djava.awt.headless=true")
            .arg("-Duser.timezone=UTC")
            .arg(format!(
                "-Dlog4j2.configurationFile={}",
                self.configurations.join("log4j2.xml").display()
            ))
            .arg(format!(
                "-Dlog4j.configuration=file:{}",
                self.configurations.join("log4j.properties").display()
            ))
            .arg("-cp")
            .arg(class_path)
            // Options that a shell sets for another Kafka.
            .env_remove("KAFKA_OPTS")
            .env_remove("JAVA_TOOL_OPTIONS");
        command
    }
}

/// The release, from the file name of `kafka-clients`.
fn version(home: &Path) -> Option<String> {
    let jars = fs::read_dir(home.join("libs")).ok()?;
    let mut versions: Vec<String> = jars
        .filter_map(|entry| entry.ok()?.file_name().into_string().ok())
        .filter_map(|name| {
            let version = name.strip_prefix("kafka-clients-")?.strip_suffix(".jar")?;
            version.starts_with(|c: char| c.is_ascii_digit()).then(|| version.to_string())
        })
        // The directory may contain the test jar of the same version.
        .filter(|version| !version.contains('-'))
        .collect();
    versions.sort();
    versions.pop()
}

fn java_version() -> Result<String> {
    let output =
        Command::new("java").arg("-version").stdin(Stdio::null()).output().context("java")?;
    let text = String::from_utf8_lossy(&output.stderr);
    let line = text.lines().find(|line| line.contains("version"));
    line.map(str::to_string)
        .ok_or_else(|| anyhow!("unexpected output of `java -version`: {}", text.trim()))
}
