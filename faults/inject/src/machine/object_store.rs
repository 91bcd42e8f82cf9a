//! The object store of a local cluster: a directory that the brokers use through `FaultyStorage`,
//! a plugin around Kafka's `LocalTieredStorage` (decision 59).
//!
//! The plugin reads the file `rule` for each request, and appends the outcome to `requests.log`.
//! Everything is in the run's directory, so nothing has to be undone after a crash.

use std::fs::{self, File};
use std::io::{self, Read, Seek, SeekFrom};
use std::ops::RangeInclusive;
use std::path::{Path, PathBuf};

/// The value of the brokers' `remote.log.storage.manager.class.name`.
pub const PLUGIN_CLASS: &str = "FaultyStorage";
/// The plugin's Java source, which the caller compiles against the brokers' jars.
pub const PLUGIN_SOURCE: &str = include_str!("object_store/FaultyStorage.java");

const RULE: &str = "rule";
const REQUESTS: &str = "requests.log";
/// `LocalTieredStorage` keeps a directory for each partition in it.
const OBJECTS: &str = "kafka-tiered-storage";

/// The directory with the remote tier's objects, the plugin's rule and its log of requests.
#[derive(Clone, Debug)]
pub struct ObjectStore {
    directory: PathBuf,
}

/// What the plugin does to requests.
pub(crate) enum Rule<'a> {
    Refuse,
    Delay { delay_ms: u64 },
    StallUpload { partition: &'a str, fault_id: u32 },
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Outcome {
    Served,
    Refused,
    NotFound,
    Failed,
    /// Another line follows when the request ends.
    Stalled,
}

/// A line of `requests.log`.
#[derive(Clone, Debug)]
pub(crate) struct Request {
    pub broker: i32,
    /// `upload`, `read`, `read-index` or `delete`.
    pub operation: String,
    /// `topic-partition`
    pub partition: String,
    /// Each attempt to upload a segment has a new one.
    pub segment_id: String,
    pub offsets: RangeInclusive<i64>,
    pub outcome: Outcome,
    pub took_ms: u64,
    pub pid: u32,
}

/// Follows `requests.log`.
#[derive(Debug)]
pub(crate) struct RequestLog {
    path: PathBuf,
    position: u64,
}

impl ObjectStore {
    /// Creates the directory if it is missing, with an empty log of requests.
    ///
    /// # Errors
    /// The directory or the log cannot be created.
    pub fn create(directory: &Path) -> io::Result<ObjectStore> {
        fs::create_dir_all(directory.join(OBJECTS))?;
        File::create(directory.join(REQUESTS))?;
        Ok(ObjectStore { directory: directory.canonicalize()? })
    }

    /// An absolute path without symbolic links.
    pub fn directory(&self) -> &Path {
        &self.directory
    }

    /// The log of requests stays.
    ///
    /// # Errors
    /// The directory of the objects does not exist, or cannot be removed.
    pub fn delete_objects(&self) -> io::Result<()> {
        fs::remove_dir_all(self.directory.join(OBJECTS))
    }

    pub(crate) fn set_rule(&self, rule: Option<Rule<'_>>) -> io::Result<()> {
        let text = match rule {
            None => String::new(),
            Some(Rule::Refuse) => "refuse".to_string(),
            Some(Rule::Delay { delay_ms }) => format!("delay {delay_ms}"),
            Some(Rule::StallUpload { partition, fault_id }) => {
                format!("stall {partition} {fault_id}")
            }
        };
        let next = self.directory.join("rule.next");
        fs::write(&next, text)?;
        fs::rename(next, self.directory.join(RULE))
    }

    pub(crate) fn requests_from_now(&self) -> io::Result<RequestLog> {
        let path = self.directory.join(REQUESTS);
        Ok(RequestLog { position: path.metadata()?.len(), path })
    }

    /// Moves the object with a segment's records out of the store, and returns where it was.
    pub(crate) fn lose(&self, segment_id: &str) -> io::Result<PathBuf> {
        let suffix = format!("{segment_id}.log");
        for partition in fs::read_dir(self.directory.join(OBJECTS))? {
            for object in fs::read_dir(partition?.path())? {
                let object = object?.path();
                if object.to_string_lossy().ends_with(&suffix) {
                    return fs::rename(&object, self.lost_object()).map(|()| object);
                }
            }
        }
        Err(io::Error::other(format!("the store has no segment {segment_id}")))
    }

    /// Undoes [`ObjectStore::lose`], unless a broker has deleted the rest of the segment since.
    pub(crate) fn restore(&self, object: &Path) -> io::Result<()> {
        match (self.lost_object().exists(), has_index(object)) {
            (false, _) => Ok(()),
            (true, true) => fs::rename(self.lost_object(), object),
            (true, false) => fs::remove_file(self.lost_object()),
        }
    }

    fn lost_object(&self) -> PathBuf {
        self.directory.join("lost-object")
    }
}

/// Whether the segment of this object has not been deleted.
pub(crate) fn has_index(object: &Path) -> bool {
    object.with_extension("index").exists()
}

impl RequestLog {
    /// The requests that were logged since the last call.
    pub fn take(&mut self) -> io::Result<Vec<Request>> {
        let (mut file, mut text) = (File::open(&self.path)?, String::new());
        file.seek(SeekFrom::Start(self.position))?;
        file.read_to_string(&mut text)?;
        text.truncate(text.rfind('\n').map_or(0, |end| end + 1));
        self.position += text.len() as u64;
        Ok(text.lines().filter_map(Request::parse).collect())
    }
}

impl Request {
    fn parse(line: &str) -> Option<Request> {
        let fields: [&str; 11] = Vec::from_iter(line.split('\t')).try_into().ok()?;
        let [_, broker, operation, partition, id, first, last, _, outcome, took_ms, pid] = fields;
        Some(Request {
            broker: broker.parse().ok()?,
            operation: operation.to_string(),
            partition: partition.to_string(),
            segment_id: id.to_string(),
            offsets: first.parse().ok()?..=last.parse().ok()?,
            outcome: match outcome {
                "ok" => Outcome::Served,
                "refused" => Outcome::Refused,
                "not-found" => Outcome::NotFound,
                "stalled" => Outcome::Stalled,
                _ => Outcome::Failed,
            },
            took_ms: took_ms.parse().ok()?,
            pid: pid.parse().ok()?,
        })
    }
}
