//! The user's cache of Apache Kafka's releases, which `get-kafka.sh` fills with Maven
//! (decision 51).
//!
//! A release is used only when it is complete, and then needs neither Maven, a network nor write
//! access. One process fetches at a time, and removes what an interrupted fetch has left. No thread
//! is started, so the caller can still enter a user namespace.

use super::kafka::WITHOUT_ZOOKEEPER_SINCE;
use anyhow::{Context, Result, bail};
use console::{ProgressMode, Refused, note};
use std::fs::{self, File, TryLockError};
use std::io::{self, BufRead, BufReader};
use std::path::{Path, PathBuf};
use std::process::Command;

macro_rules! scripts {
    ($($name:literal)*) => {
        [$(($name, include_str!(concat!("../../../../dev/scripts/", $name))),)*]
    };
}

/// The name and text of each script that fetches a release. The first one calls the others.
const SCRIPTS: [(&str, &str); 4] =
    scripts!["get-kafka.sh" "write-kafka-tools.sh" "get-metrics-agent.sh" "share-classes.sh"];
/// The file that marks a release as complete. Renaming a finished directory would not work instead,
/// because its class archive contains its path.
const COMPLETE: &str = "complete";
/// A line of progress is shown after this many downloads.
const DOWNLOADS_PER_LINE: u32 = 20;

/// The release for plans that need one and name none.
pub const DEFAULT: &str = "4.3.1";

/// What is fetched of a release.
#[derive(Clone, Copy)]
pub struct Part {
    /// The argument of `get-kafka.sh`, and the directory in the cache.
    name: &'static str,
    title: &'static str,
}

impl Part {
    pub(crate) const KAFKA: Part = Part { name: "kafka", title: "Apache Kafka" };
    pub(crate) const MIRROR_MAKER: Part = Part { name: "mirror-maker", title: "MirrorMaker" };
    pub(crate) const STORAGE_PLUGIN: Part =
        Part { name: "storage-plugin", title: "Kafka's storage plugin" };
}

/// A release in the cache, which may not have been fetched yet.
pub struct Release {
    part: Part,
    version: String,
    home: PathBuf,
}

impl Release {
    /// The brokers of a release such as `4.3.1`. Fetches nothing.
    ///
    /// # Errors
    /// The version is invalid or before 3.3.0, or the user has no cache directory.
    pub fn new(version: &str) -> Result<Release> {
        check_version(version)
            .map_err(|why| Refused::usage(format!("--kafka {version}: {why}")))?;
        Release::for_part(Part::KAFKA, version)
    }

    pub(crate) fn for_part(part: Part, version: &str) -> Result<Release> {
        check_version(version).map_err(|_| {
            let (title, (major, minor)) = (part.title, WITHOUT_ZOOKEEPER_SINCE);
            Refused::usage(format!(
                "{title} {version}: expected a release from {major}.{minor}.0 on, such as {DEFAULT}"
            ))
        })?;
        let absolute =
            |name| std::env::var_os(name).map(PathBuf::from).filter(|path| path.is_absolute());
        let cache = absolute("XDG_CACHE_HOME").or_else(|| Some(absolute("HOME")?.join(".cache")));
        let cache = cache.context("--kafka needs a cache directory; set XDG_CACHE_HOME or HOME")?;
        Ok(Release {
            part,
            version: version.into(),
            home: cache.join("highwater").join(part.name).join(version),
        })
    }

    /// The directory that contains `libs/*.jar` after [`Release::fetch`].
    pub fn home(&self) -> &Path {
        &self.home
    }

    /// Fetches the release, unless the cache has it.
    ///
    /// # Errors
    /// The cache cannot be written, or `get-kafka.sh` fails.
    pub fn fetch(&self, progress: ProgressMode) -> Result<()> {
        if self.is_complete() {
            return Ok(());
        }
        let show = |step: &str| {
            if progress != ProgressMode::None {
                note!("{} {}: {step}", self.part.title, self.version);
            }
        };
        self.fetch_exclusively(&show)
            .with_context(|| format!("cannot fetch {} {}", self.part.title, self.version))
    }

    fn is_complete(&self) -> bool {
        self.home.join(COMPLETE).is_file() && self.home.join("libs").is_dir()
    }

    fn fetch_exclusively(&self, show: &dyn Fn(&str)) -> Result<()> {
        let home = self.home.display();
        let unwritable = || format!("cannot write {home} (XDG_CACHE_HOME selects another cache)");
        let lock = self.lock(show).with_context(unwritable)?;
        if self.is_complete() {
            return Ok(());
        }
        show(&format!("fetching it into {home}"));
        let work = self.prepare().with_context(unwritable)?;
        if let Err(error) = self.run_script(&work, &lock, show) {
            let _ = fs::remove_dir_all(&self.home);
            return Err(error);
        }
        self.mark_complete(&work).with_context(unwritable)
    }

    /// Takes the one lock for all releases. They share Maven's local repository, which has no lock
    /// of its own before Maven 3.9.
    fn lock(&self, show: &dyn Fn(&str)) -> io::Result<File> {
        // From `highwater/PART/VERSION` to `highwater/kafka`.
        let directory = self.home.with_file_name("").with_file_name(Part::KAFKA.name);
        fs::create_dir_all(&directory)?;
        let path = directory.join("lock");
        let lock = File::options().read(true).append(true).create(true).open(&path)?;
        match lock.try_lock() {
            Ok(()) => {}
            Err(TryLockError::WouldBlock) => {
                show(&format!("waiting for another fetch, which holds {}", path.display()));
                lock.lock()?;
            }
            Err(TryLockError::Error(error)) => return Err(error),
        }
        Ok(lock)
    }

    /// Empties the release's directory, and returns a directory in it with the scripts.
    fn prepare(&self) -> io::Result<PathBuf> {
        if self.home.exists() {
            fs::remove_dir_all(&self.home)?;
        }
        let work = self.home.join("work");
        fs::create_dir_all(&work)?;
        SCRIPTS.iter().try_for_each(|(name, text)| fs::write(work.join(name), text))?;
        Ok(work)
    }

    fn run_script(&self, work: &Path, lock: &File, show: &dyn Fn(&str)) -> Result<()> {
        let (output, writer) = io::pipe()?;
        let (main_script, _) = SCRIPTS[0];
        let mut script = Command::new("bash")
            .arg(main_script)
            .arg(&self.home)
            .arg(&self.version)
            .arg(self.part.name)
            .current_dir(work)
            .env("TMPDIR", work)
            // If this process is killed, the script and Maven hold the lock until they exit.
            .stdin(lock.try_clone()?)
            .stdout(writer.try_clone()?)
            .stderr(writer)
            .spawn()
            .context("cannot start `bash`; install it, or use --kafka-home DIR")?;
        let messages = follow(BufReader::new(output), show);
        let status = script.wait()?;
        if !status.success() {
            bail!("{}", why_failed(&messages).unwrap_or_else(|| format!("get-kafka.sh: {status}")));
        }
        Ok(())
    }

    fn mark_complete(&self, work: &Path) -> io::Result<()> {
        fs::remove_dir_all(work)?;
        sync_tree(&self.home)?;
        fs::write(self.home.join(COMPLETE), "")
    }
}

/// Accepts only three plain numbers, from 3.3.0 on. The version becomes a part of a path and of
/// Maven's project file.
pub(crate) fn check_version(version: &str) -> Result<(), String> {
    let number = |part: &str| part.parse::<u32>().ok().filter(|number| number.to_string() == part);
    let (major, minor) = WITHOUT_ZOOKEEPER_SINCE;
    match version.split('.').map(number).collect::<Option<Vec<_>>>().as_deref() {
        Some(&[first, second, _]) if (first, second) >= (major, minor) => Ok(()),
        Some([_, _, _]) => Err(format!(
            "releases before {major}.{minor} need ZooKeeper; start such a cluster yourself, and \
             test it with --bootstrap or --cluster"
        )),
        _ => Err("expected three numbers, such as 4.3.1; for a directory, use --kafka-home".into()),
    }
}

/// Shows the script's progress until it exits, and returns its other lines.
fn follow(output: impl BufRead, show: &dyn Fn(&str)) -> Vec<String> {
    let (mut messages, mut downloads) = (Vec::new(), 0_u32);
    for line in output.split(b'\n').map_while(Result::ok) {
        let line = String::from_utf8_lossy(&line);
        // Maven ends with an escape sequence, and without a newline.
        if let Some((_, step)) = line.split_once("step: ") {
            show(step);
            messages.clear();
        } else if line.contains("Downloaded from ") {
            downloads += 1;
            if downloads.is_multiple_of(DOWNLOADS_PER_LINE) {
                show(&format!("{downloads} files downloaded"));
            }
        } else {
            messages.push(line.into_owned());
        }
    }
    messages
}

/// Why the script failed, and what to do. `None`: it printed no reason.
fn why_failed(messages: &[String]) -> Option<String> {
    let errors = messages.iter().filter_map(|line| Some(line.split_once("[ERROR]")?.1.trim()));
    // General advice follows an empty line.
    let errors = Vec::from_iter(errors.take_while(|error| !error.is_empty())).join(" ");
    let why = if errors.is_empty() {
        messages[messages.len().saturating_sub(5)..].join("\n")
    } else if errors.contains("Could not find artifact org.apache.kafka:") {
        "Maven's repository has no such release; https://kafka.apache.org/downloads lists them"
            .to_string()
    } else {
        format!(
            "Maven failed: {}\n  help: check the network, and the mirror and proxy in \
             ~/.m2/settings.xml; or use --kafka-home DIR",
            secrets::mask_foreign(&errors)
        )
    };
    (!why.is_empty()).then_some(why)
}

fn sync_tree(path: &Path) -> io::Result<()> {
    if path.is_dir() {
        fs::read_dir(path)?.try_for_each(|entry| sync_tree(&entry?.path()))?;
    }
    File::open(path)?.sync_all()
}
