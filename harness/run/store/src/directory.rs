//! The store: one directory for each run, `store/<plan>/<time>-<seed>/`
//! (docs/reference/run-directory.md).
//!
//! Guarantees: JSON files are replaced atomically, `latest` is a link to a plan's newest run, and a
//! run directory can be moved.

use crate::{read_versioned, run_record};
use anyhow::{Context, Result};
use serde::Serialize;
use serde::de::{DeserializeOwned, IgnoredAny};
use std::fs::{self, File};
use std::io::Write;
use std::path::{Path, PathBuf};

/// The result of the comparison of replicas.
pub const REPLICAS: &str = "replicas.json";
/// In a run with a mirror: the run directory of cluster B.
pub const CLUSTER_B: &str = "cluster-b";
/// What clients observed of the mirror, and the steps of the failover drill.
pub const MIRROR_HISTORY: &str = "mirror/history.jsonl";
/// Every state change of every fault on the mirror's workers.
pub const MIRROR_FAULTS: &str = "mirror/faults.jsonl";
/// In a run with a program: the directory of its files.
pub const PROGRAM: &str = "program";
/// The records that the program received and wrote, and its requests.
pub const PROGRAM_HISTORY: &str = "program/history.jsonl";

/// What an instance of the program has written. Each line begins with the run's time in
/// milliseconds and a tab.
pub fn program_log(instance: u32) -> String {
    format!("{PROGRAM}/i{instance}.log")
}

/// The directory of all runs; `store` in the working directory by default.
#[derive(Clone, Debug)]
pub struct Store {
    root: PathBuf,
    /// The root of the store that the user has named. It differs from `root` if a command keeps its
    /// runs in a store of their own, see [`Store::inside`].
    outermost: PathBuf,
}

impl Store {
    /// Creates nothing: the directory need not exist yet.
    pub fn at(root: impl Into<PathBuf>) -> Store {
        let root = root.into();
        Store { outermost: root.clone(), root }
    }

    /// The same store with the undo records and quarantines of `other`: all commands share them.
    pub fn inside(self, other: &Store) -> Store {
        Store { outermost: other.outermost.clone(), ..self }
    }

    /// The directory with a subdirectory for each plan.
    pub fn root(&self) -> &Path {
        &self.root
    }

    /// The directory of the undo records. It is not in a run's directory, so that `doctor` finds
    /// the records of all runs.
    pub fn undo_dir(&self) -> PathBuf {
        self.outermost.join(".undo")
    }

    /// The value of `--store`.
    pub fn outermost_root(&self) -> &Path {
        &self.outermost
    }

    /// Creates the directory of a new run, and points `latest` to it.
    ///
    /// # Errors
    /// The directory cannot be created.
    pub fn create_run(&self, plan: &str, seed: u64, wall_ms: i64) -> Result<RunDir> {
        let name = format!("{}-{seed}", reports::formatting::stamp(wall_ms));
        let parent = self.root.join(plan);
        fs::create_dir_all(&parent).with_context(|| {
            format!("cannot create {}; choose a writable directory with --store", parent.display())
        })?;
        let path = unused_path(&parent, &name);
        fs::create_dir(&path)
            .with_context(|| format!("cannot create the run directory {}", path.display()))?;
        let run = RunDir { path };
        run.point_latest(&parent);
        Ok(run)
    }

    /// All runs, oldest first.
    pub fn runs(&self) -> Vec<RunDir> {
        let mut runs = Vec::new();
        for plan in subdirectories(&self.root) {
            for path in subdirectories(&plan) {
                if path.join("run.json").is_file() && !path.is_symlink() {
                    runs.push(RunDir { path });
                }
            }
        }
        runs.sort_by_key(|run| run.path.file_name().map(|name| name.to_os_string()));
        runs
    }
}

fn subdirectories(parent: &Path) -> Vec<PathBuf> {
    let Ok(entries) = fs::read_dir(parent) else { return Vec::new() };
    let paths = entries.flatten().map(|entry| entry.path());
    let mut found = Vec::from_iter(paths.filter(|path| path.is_dir() && !path.is_symlink()));
    found.sort();
    found
}

/// `name`, or `name-2`, `name-3`, … if runs of the same second have used it.
fn unused_path(parent: &Path, name: &str) -> PathBuf {
    let numbered = |number: u32| match number {
        1 => parent.join(name),
        _ => parent.join(format!("{name}-{number}")),
    };
    (1..).map(numbered).find(|path| !path.exists()).expect("an unused name exists")
}

/// Replaces a file atomically: if the process is killed meanwhile, the former file stays. Secrets
/// are masked.
///
/// # Errors
/// The temporary file beside `path` cannot be written or renamed.
pub fn replace_file(path: &Path, content: &[u8]) -> Result<()> {
    let temporary = path.with_extension("tmp");
    fs::write(&temporary, secrets::mask_bytes(content))
        .and_then(|()| fs::rename(&temporary, path))
        .with_context(|| format!("cannot write {}; is the disk full?", path.display()))
}

/// Writes a value as a line of JSON.
///
/// # Errors
/// The value cannot be serialized, or the file cannot be written.
pub fn write_line<T: Serialize>(file: &mut File, value: &T) -> Result<()> {
    let mut line = serde_json::to_vec(value)?;
    line.push(b'\n');
    file.write_all(&secrets::mask_bytes(&line))
        .context("cannot write in the run directory; is the disk full?")
}

/// The directory of a run.
#[derive(Clone, Debug)]
pub struct RunDir {
    path: PathBuf,
}

impl RunDir {
    /// Opens an existing run by its directory (links such as `latest` are followed) or by one of
    /// its files.
    ///
    /// # Errors
    /// The path does not exist, or `run.json` is missing, damaged or of another format.
    pub fn open(path: &Path) -> Result<RunDir> {
        let path =
            path.canonicalize().with_context(|| format!("cannot find {}", path.display()))?;
        let path = if path.is_file() {
            path.parent().map(Path::to_path_buf).unwrap_or(path)
        } else {
            path
        };
        anyhow::ensure!(
            path.join("run.json").is_file(),
            "{} is not a run directory: it has no run.json; `highwater list runs` lists the runs",
            path.display()
        );
        read_versioned::<IgnoredAny>(&path.join("run.json"), run_record::SCHEMA)?;
        Ok(RunDir { path })
    }

    /// The directory, if it has this file.
    pub fn with_file(path: &Path, name: &str) -> Option<RunDir> {
        path.join(name).is_file().then(|| RunDir { path: path.to_path_buf() })
    }

    /// Absolute after [`RunDir::open`]; otherwise it may be relative to the working directory.
    pub fn path(&self) -> &Path {
        &self.path
    }

    /// The path of a file in this directory, whether or not it exists.
    pub fn file(&self, name: &str) -> PathBuf {
        self.path.join(name)
    }

    /// The directory with a local node's properties, log and data.
    pub fn node_dir(&self, node: &str) -> PathBuf {
        self.path.join("nodes").join(node)
    }

    /// Creates a directory for a part of this run.
    ///
    /// # Errors
    /// The directory does not exist and cannot be created.
    pub fn subdirectory(&self, name: &str) -> Result<RunDir> {
        let path = self.file(name);
        fs::create_dir_all(&path).with_context(|| format!("cannot create {}", path.display()))?;
        Ok(RunDir { path })
    }

    /// Links to a file or directory of another run in the same store, if it has one.
    ///
    /// # Errors
    /// The link cannot be created, for example because `name` exists here already.
    pub fn link(&self, name: &str, other: &RunDir) -> Result<()> {
        let (target, link) = (other.file(name), self.file(name));
        if !target.exists() {
            return Ok(());
        }
        // Relative, so that the store can be moved.
        let store = other.path.ancestors().nth(2).expect("a run is two levels below its store");
        std::os::unix::fs::symlink(Path::new("../..").join(target.strip_prefix(store)?), &link)
            .with_context(|| format!("cannot create the link {}", link.display()))
    }

    /// Creates a file that grows during the run.
    ///
    /// # Errors
    /// The file cannot be created.
    pub fn create(&self, name: &str) -> Result<File> {
        let path = self.file(name);
        File::create(&path).with_context(|| format!("cannot create {}", path.display()))
    }

    /// Replaces a file atomically.
    ///
    /// # Errors
    /// The file or its directory cannot be written.
    pub fn write(&self, name: &str, content: &[u8]) -> Result<()> {
        let path = self.file(name);
        if let Some(parent) = path.parent() {
            fs::create_dir_all(parent)?;
        }
        replace_file(&path, content)
    }

    /// Replaces a file atomically with indented JSON.
    ///
    /// # Errors
    /// The value cannot be serialized, or the file cannot be written.
    pub fn write_json<T: Serialize>(&self, name: &str, value: &T) -> Result<()> {
        let mut text = serde_json::to_vec_pretty(value)?;
        text.push(b'\n');
        self.write(name, &text)
    }

    /// Parses a file without checking its `schema`, unlike [`read_versioned`].
    ///
    /// # Errors
    /// The file cannot be read, or is not a `T` in JSON.
    pub fn read_json<T: DeserializeOwned>(&self, name: &str) -> Result<T> {
        let path = self.file(name);
        let text = fs::read(&path).with_context(|| format!("cannot read {}", path.display()))?;
        serde_json::from_slice(&text).with_context(|| format!("cannot parse {}", path.display()))
    }

    /// Parses one value from each line. An incomplete last line is ignored: the process was killed
    /// while it wrote it. A missing file has no values.
    ///
    /// # Errors
    /// The file cannot be read, or a complete line is not a `T` in JSON.
    pub fn read_json_lines<T: DeserializeOwned>(&self, name: &str) -> Result<Vec<T>> {
        let path = self.file(name);
        let text = match fs::read(&path) {
            // The incomplete line may end within a character.
            Ok(bytes) => String::from_utf8_lossy(&bytes).into_owned(),
            Err(error) if error.kind() == std::io::ErrorKind::NotFound => return Ok(Vec::new()),
            Err(error) => {
                return Err(error).with_context(|| format!("cannot read {}", path.display()));
            }
        };
        let whole = &text[..text.rfind('\n').map_or(0, |at| at + 1)];
        let parse = |(number, line): (usize, &str)| {
            serde_json::from_str(line)
                .with_context(|| format!("cannot parse {}:{}", path.display(), number + 1))
        };
        whole.lines().enumerate().map(parse).collect()
    }

    fn point_latest(&self, parent: &Path) {
        let link = parent.join("latest");
        let Some(name) = self.path.file_name() else { return };
        // Errors are ignored: nothing depends on the link.
        let _ = fs::remove_file(&link);
        let _ = std::os::unix::fs::symlink(name, &link);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_incomplete_last_line_is_ignored_and_an_invalid_line_is_reported() {
        let dir = tempfile::tempdir().unwrap();
        let run = RunDir { path: dir.path().to_path_buf() };
        run.write("x.jsonl", b"1\n2\n3").unwrap();
        assert_eq!(run.read_json_lines::<u32>("x.jsonl").unwrap(), [1, 2]);
        fs::write(run.file("x.jsonl"), b"1\n\"\xc3").unwrap();
        assert_eq!(run.read_json_lines::<u32>("x.jsonl").unwrap(), [1], "half a character");
        run.write("x.jsonl", b"1\nno\n").unwrap();
        assert!(
            format!("{:#}", run.read_json_lines::<u32>("x.jsonl").unwrap_err())
                .contains("x.jsonl:2")
        );
    }

    /// Without serde_json's feature `float_roundtrip` the last bit of a number may change, and a
    /// stored run would render differently.
    #[test]
    fn numbers_are_read_exactly_as_they_were_written() {
        let dir = tempfile::tempdir().unwrap();
        let run = RunDir { path: dir.path().to_path_buf() };
        let shares: Vec<f64> =
            (1..=20_000).map(|all| f64::from(all - 1) / f64::from(all)).collect();
        run.write_json("shares.json", &shares).unwrap();
        assert_eq!(run.read_json::<Vec<f64>>("shares.json").unwrap(), shares);
    }

    #[test]
    fn runs_of_the_same_second_have_different_directories() {
        let dir = tempfile::tempdir().unwrap();
        let store = Store::at(dir.path());
        let (first, second) =
            (store.create_run("p", 1, 0).unwrap(), store.create_run("p", 1, 0).unwrap());
        assert_ne!(first.path(), second.path());
        assert_eq!(
            dir.path().join("p/latest").canonicalize().unwrap(),
            second.path().canonicalize().unwrap()
        );
    }
}
