//! Files of other software in a node's data directory.
//!
//! The node must start and serve, and neither change nor delete them. It may rename a directory
//! that looks like a partition.

use crate::environment::disk::Disk;
use bytes::Bytes;
use log::io::IoOp;

/// An id that no topic of a simulation has.
const UNKNOWN_TOPIC_ID: &str = "Zm9yZWlnbi10b3BpYy1pZA";
const SEGMENT: &str = "00000000000000000000.log";

/// The files that were added to one disk.
#[derive(Debug)]
pub struct ForeignFiles {
    /// Name without the directory, and content.
    files: Vec<(String, Bytes)>,
}

/// Adds files. `number`: of the fault, so that two faults use different names.
pub fn add(disk: &mut Disk, number: usize) -> ForeignFiles {
    let segment = disk.paths().into_iter().find(|path| path.ends_with(SEGMENT));
    let records = segment.as_ref().and_then(|path| disk.content(path)).unwrap_or_default();
    let identity = format!("version: 0\ntopic_id: {UNKNOWN_TOPIC_ID}\n");
    let note = Bytes::from(format!("note {number}"));
    let mut added = vec![
        // The partition of a topic that the cluster does not have.
        (format!("other-{number}/partition.metadata"), Bytes::from(identity)),
        (format!("other-{number}/{SEGMENT}"), records.clone()),
        // A partition without an identity, as brokers before Apache Kafka 2.8 wrote them.
        (format!("older-{number}/{SEGMENT}"), records),
        (format!("backup/{number}.txt"), note.clone()),
        (format!("note-{number}.txt"), note.clone()),
    ];
    let partition = segment.as_deref().and_then(|path| path.rsplit_once('/'));
    added.extend(partition.map(|(dir, _)| (format!("{dir}/note-{number}.txt"), note)));
    let mut files = Vec::new();
    for (path, data) in added {
        if let Some((directory, _)) = path.rsplit_once('/') {
            disk.operate(IoOp::CreateDir { path: directory.to_owned() });
        }
        files.push((file_name(&path).to_owned(), data.clone()));
        disk.operate(IoOp::Replace { path, data });
    }
    ForeignFiles { files }
}

impl ForeignFiles {
    /// The name of a file that was changed or deleted.
    pub fn missing(&self, disk: &Disk) -> Option<&str> {
        let paths = disk.paths();
        let is_there = |(name, data): &&(String, Bytes)| {
            let mut named = paths.iter().filter(|path| file_name(path) == name);
            named.any(|path| disk.content(path).as_ref() == Some(data))
        };
        self.files.iter().find(|file| !is_there(file)).map(|(name, _)| name.as_str())
    }
}

fn file_name(path: &str) -> &str {
    path.rsplit_once('/').map_or(path, |(_, name)| name)
}
