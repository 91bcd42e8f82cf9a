//! The build of the Java driver: a script, its classes, and the jars of one release.

use crate::build::{Build, PROGRAM, Sources, Tool, sources};
use anyhow::{Context, Result};
use std::path::{Path, PathBuf};
use std::time::SystemTime;
use std::{fs, io};

/// The release of the Java client if the user names neither one nor a directory.
pub const DEFAULT_RELEASE: &str = "4.3.1";
const OLDEST_RELEASE: (u32, u32) = (2, 8);

/// The artifacts of a distribution that the driver needs. Without `log4j-core`, Log4j 2 uses its
/// simple logger, which starts faster.
const ARTIFACTS: &str = "kafka-clients lz4-java snappy-java zstd-jni jose4j jackson-annotations \
    jackson-core jackson-databind slf4j-api slf4j-log4j12 slf4j-reload4j log4j reload4j log4j-api \
    log4j-slf4j-impl log4j-slf4j2-impl";

const JAVAC: Tool = Tool {
    program: "javac",
    if_missing: "install a JDK, version 11 or later",
    if_failed: "the driver needs a JDK from version 11, kafka-clients from 2.8, and Jackson",
};
const MAVEN: Tool = Tool {
    program: "mvn",
    if_missing: "install Maven, or use `java` without a version and set HIGHWATER_KAFKA_HOME to a \
                 distribution of Kafka",
    if_failed: "check the version (https://kafka.apache.org/downloads), the network, and the \
                mirror and proxy in ~/.m2/settings.xml",
};

/// Where the Java client comes from.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Jars {
    /// Maven fetches this version.
    Release(String),
    /// A directory with `libs/*.jar`.
    Home(PathBuf),
}

impl Jars {
    pub(crate) fn from_home_or_default(home: Option<&Path>) -> Jars {
        let of_environment = || std::env::var_os("HIGHWATER_KAFKA_HOME").map(PathBuf::from);
        let home = home.map(PathBuf::from).or_else(of_environment);
        home.map_or_else(|| Jars::Release(DEFAULT_RELEASE.into()), Jars::Home)
    }

    pub(crate) fn from_release(version: &str) -> Result<Jars, String> {
        let numbers: Option<Vec<u32>> = version.split('.').map(|part| part.parse().ok()).collect();
        let (major, minor) = OLDEST_RELEASE;
        match numbers.as_deref() {
            Some(&[first, second, _]) if (first, second) >= OLDEST_RELEASE => {
                Ok(Jars::Release(version.into()))
            }
            _ => Err(format!(
                "java:{version}: expected a release from {major}.{minor}.0, such as \
                 java:{DEFAULT_RELEASE}"
            )),
        }
    }
}

#[derive(Hash)]
pub struct Java {
    version: String,
    /// With their modification times: the user may patch one. `None`: Maven fetches them.
    jars: Option<Vec<(PathBuf, SystemTime)>>,
}

impl Java {
    pub fn new(jars: &Jars) -> Result<Java> {
        let home = match jars {
            Jars::Release(version) => return Ok(Java { version: version.clone(), jars: None }),
            Jars::Home(home) => home,
        };
        let missing = || {
            let home = home.display();
            format!("{home} has no libs/kafka-clients-*.jar; name a distribution of Kafka")
        };
        let jars = needed_jars(home).with_context(missing)?;
        let mut artifacts = jars.iter().filter_map(|(path, _)| artifact_and_version(path));
        let (_, version) =
            artifacts.find(|(artifact, _)| *artifact == "kafka-clients").with_context(missing)?;
        Ok(Java { version: version.into(), jars: Some(jars) })
    }

    fn collect_jars(&self, sources: &Path, show: &dyn Fn(&str)) -> Result<()> {
        let Some(jars) = &self.jars else {
            show("downloading the client's jars with Maven");
            // -U: Maven would otherwise remember for a day that a release was not found.
            return MAVEN.run(|mvn| {
                mvn.args(["-B", "-q", "-U", "dependency:copy-dependencies"])
                    .arg(format!("-Dkafka.version={}", self.version))
                    .current_dir(sources)
            });
        };
        let libs = sources.join("libs");
        fs::create_dir(&libs)?;
        for (jar, _) in jars {
            fs::copy(jar, libs.join(jar.file_name().expect("it is a file")))
                .with_context(|| format!("cannot copy {}", jar.display()))?;
        }
        Ok(())
    }
}

impl Build for Java {
    const SOURCES: Sources = sources!["java":
        "driver" "log4j.properties" "pom.xml" "Configuration.java" "ConsumerInstance.java"
        "Driver.java" "Errors.java" "Instance.java" "Outcome.java" "Output.java"
        "ProducerInstance.java" "Request.java" "Security.java"
    ];

    fn name(&self) -> String {
        format!("java-{}", self.version)
    }

    fn build(&self, sources: &Path, output: &Path, show: &dyn Fn(&str)) -> Result<()> {
        self.collect_jars(sources, show)?;
        show("compiling it, once");
        let names = Self::SOURCES.iter().map(|(name, _)| name);
        JAVAC.run(|javac| {
            javac
                .args([
                    "--release",
                    "11",
                    "-proc:none",
                    "-nowarn",
                    "-cp",
                    "libs/*",
                    "-d",
                    "classes",
                ])
                .args(names.filter(|name| name.ends_with(".java")))
                .current_dir(sources)
        })?;
        fs::rename(sources.join("log4j.properties"), sources.join("classes/log4j.properties"))?;
        for name in [PROGRAM, "classes", "libs"] {
            fs::rename(sources.join(name), output.join(name))?;
        }
        Ok(())
    }
}

fn needed_jars(home: &Path) -> io::Result<Vec<(PathBuf, SystemTime)>> {
    let is_needed = |(artifact, version): (&str, &str)| {
        ARTIFACTS.split(' ').any(|needed| needed == artifact) && !version.ends_with("-test")
    };
    let mut jars = Vec::new();
    for entry in fs::read_dir(home.canonicalize()?.join("libs"))? {
        let path = entry?.path();
        if artifact_and_version(&path).is_some_and(is_needed) {
            let modified = path.metadata()?.modified()?;
            jars.push((path, modified));
        }
    }
    jars.sort();
    Ok(jars)
}

fn artifact_and_version(jar: &Path) -> Option<(&str, &str)> {
    let name = jar.file_name()?.to_str()?.strip_suffix(".jar")?;
    let mut splits = name.match_indices('-').map(|(at, _)| (&name[..at], &name[at + 1..]));
    splits.find(|(_, version)| version.starts_with(|c: char| c.is_ascii_digit()))
}
