//! Tests of a log on an in-memory disk. Each test controls when IO operations complete.

mod append;
mod compaction;
mod defects;
mod gaps;
mod random_operations;
mod read;
mod recovery;
mod transactions;
mod truncation;

use std::collections::{BTreeSet, VecDeque};

use bytes::Bytes;
use wire::batch::{Batch, BatchBuilder, Compression, Decompressor, Producer, split_batches};

use super::Log;
use crate::FoundTimestamp;
use crate::config::LogConfig;
use crate::io::{FileId, IoOp, IoQueue, Token};
use crate::memory_disk::MemoryDisk;
use crate::types::{
    AppendError, AppendOrigin, Event, FetchData, LogAppendInfo, Opened, Read, ReadError, Recovery,
    TimestampLookup,
};

const DIR: &str = "topic-0";
const NOW_MS: i64 = 1_700_000_000_000;

struct TestLog {
    disk: MemoryDisk,
    io: IoQueue,
    /// Submitted operations that have not been executed.
    held: VecDeque<(Token, IoOp)>,
    log: Log,
    events: Vec<Event>,
    now_ms: i64,
}

/// A batch as a producer sends it: `count` records with values of `bytes` bytes.
fn batch(count: usize, bytes: usize, timestamp_ms: i64) -> Batch {
    batch_from(count, bytes, timestamp_ms, None)
}

fn batch_from(count: usize, bytes: usize, timestamp_ms: i64, producer: Option<Producer>) -> Batch {
    let mut builder = BatchBuilder::new(Compression::None);
    if let Some(producer) = producer {
        builder = builder.producer(producer);
    }
    for index in 0..count {
        let value = vec![index as u8; bytes];
        builder.append(timestamp_ms + index as i64, Some(b"key"), Some(&value), &[]);
    }
    Batch::new(builder.build(0, -1)).expect("built just now")
}

fn producer(id: i64, epoch: i16, base_sequence: i32) -> Option<Producer> {
    Some(Producer { id, epoch, base_sequence })
}

/// Small segments and a small index interval: a little data creates many segments and index
/// entries.
fn small() -> LogConfig {
    LogConfig {
        segment_bytes: 2_000,
        index_interval_bytes: 300,
        tail_cache_bytes: 0,
        ..LogConfig::default()
    }
}

impl TestLog {
    /// Creates and opens a new log.
    fn new(config: LogConfig) -> TestLog {
        TestLog::open(MemoryDisk::new(), config, Recovery { clean: true, ..Recovery::default() })
    }

    /// Opens the log on `disk`.
    fn open(disk: MemoryDisk, config: LogConfig, recovery: Recovery) -> TestLog {
        let mut test = TestLog::start_opening(disk, config, recovery);
        test.run();
        assert!(test.log.is_ready(), "{:?}", test.log.failure());
        test
    }

    fn start_opening(mut disk: MemoryDisk, config: LogConfig, recovery: Recovery) -> TestLog {
        disk.execute(&IoOp::CreateDir { path: DIR.to_owned() });
        let mut io = IoQueue::default();
        let log = Log::open(DIR, config, recovery, NOW_MS, &mut io);
        TestLog { disk, io, held: VecDeque::new(), log, events: Vec::new(), now_ms: NOW_MS }
    }

    /// Executes all operations.
    fn run(&mut self) {
        while self.step(0) {}
    }

    /// Executes one operation: the `choice`th of those whose order permits it.
    fn step(&mut self, choice: usize) -> bool {
        self.held.extend(self.io.drain());
        let mut files: BTreeSet<FileId> = BTreeSet::new();
        let ready: Vec<usize> = self
            .held
            .iter()
            .enumerate()
            .filter(|(_, (_, op))| op.file().is_none_or(|file| files.insert(file)))
            .map(|(index, _)| index)
            .collect();
        if ready.is_empty() {
            return false;
        }
        let index = ready[choice % ready.len()];
        let (token, op) = self.held.remove(index).expect("chosen from the list");
        let result = self.disk.execute(&op);
        self.log.on_io(self.now_ms, token, result, &mut self.io, &mut self.events);
        true
    }

    /// Starts a read, and executes operations until it has submitted the opening of a segment.
    fn read_until_open(&mut self, from: i64) -> Read {
        let read = self.log.read(from, 700, i64::MAX, true, &mut self.io);
        loop {
            self.held.extend(self.io.drain());
            if self.held.iter().any(|(_, op)| matches!(op, IoOp::Open { .. })) {
                return read;
            }
            assert!(self.step(0), "the read opened no file");
        }
    }

    /// Executes all operations. While the first segment has its name, the oldest one comes last.
    fn run_with_late_open(&mut self) {
        while self.disk.content(&path(0, "log")).is_some() && self.step(1) {}
        self.run();
    }

    /// Lets the log close the files of its older segments.
    fn close_idle_files(&mut self) {
        for _ in 0..2 {
            self.log.maintain(NOW_MS, &mut self.io);
            self.run();
        }
    }

    fn try_append(&mut self, batch: Batch, epoch: i32) -> Result<LogAppendInfo, AppendError> {
        let mut decompressor = Decompressor::default();
        let client = AppendOrigin::Client;
        self.log.append_as_leader(
            self.now_ms,
            vec![batch],
            epoch,
            client,
            &mut decompressor,
            &mut self.io,
        )
    }

    fn append(&mut self, batch: Batch, epoch: i32) -> LogAppendInfo {
        let appended = self.try_append(batch, epoch).expect("accepted");
        self.run();
        appended
    }

    /// Reads from memory or disk, and waits for the result.
    fn fetch(&mut self, from: i64, max_bytes: u32, below: i64) -> Result<FetchData, ReadError> {
        let read = self.log.read(from, max_bytes, below, true, &mut self.io);
        self.finish_read(read)
    }

    fn finish_read(&mut self, read: Read) -> Result<FetchData, ReadError> {
        match read {
            Read::Ready(data) => Ok(data),
            Read::OutOfRange => Err(ReadError::OutOfRange),
            Read::Failed(error) => Err(error),
            Read::Pending(wanted) => {
                self.run();
                let found = self.events.iter().find_map(|event| match event {
                    Event::Read { id, result } if *id == wanted => Some(result.clone()),
                    _ => None,
                });
                found.expect("a pending read completes")
            }
        }
    }

    /// Returns all batches of the log.
    fn all(&mut self) -> Vec<Batch> {
        let mut from = self.log.log_start_offset();
        let mut batches = Vec::new();
        while from < self.log.log_end_offset() {
            let data = self.fetch(from, 700, i64::MAX).expect("readable");
            assert!(data.next_offset > from, "no progress at {from}");
            from = data.next_offset;
            batches.extend(split_batches(whole(&data)).expect("whole batches"));
        }
        batches
    }

    fn lookup(&mut self, timestamp: Option<i64>) -> Option<FoundTimestamp> {
        let lookup = match timestamp {
            Some(ms) => self.log.offset_for_timestamp(ms, i64::MAX, &mut self.io),
            None => self.log.offset_for_max_timestamp(i64::MAX, &mut self.io),
        };
        match lookup {
            TimestampLookup::Ready(found) => found,
            TimestampLookup::Failed(error) => panic!("{error}"),
            TimestampLookup::Pending(wanted) => {
                self.run();
                let found = self.events.iter().find_map(|event| match event {
                    Event::Lookup { id, result } if *id == wanted => Some(result.clone()),
                    _ => None,
                });
                found.expect("a pending lookup completes").expect("readable")
            }
        }
    }

    fn opened(&self) -> Opened {
        let opened = self.events.iter().find_map(|event| match event {
            Event::Opened(opened) => Some(*opened),
            _ => None,
        });
        opened.expect("opened")
    }

    fn close(mut self) -> MemoryDisk {
        self.log.close(&mut self.io);
        self.run();
        assert!(matches!(self.events.last(), Some(Event::Closed)), "{:?}", self.events.last());
        assert_eq!(self.disk.open_files(), 0);
        self.disk
    }

    fn kill(mut self) -> MemoryDisk {
        self.disk.kill();
        self.disk
    }

    /// Checks that the active segment's index files have the first entries of the indexes in
    /// memory.
    fn check_indexes(&mut self) {
        let base = self.log.active_base();
        let segment = &self.log.segments[&base];
        let indexes = segment.indexes.clone().expect("the active indexes are loaded");
        let files = segment.index_files.expect("the active indexes are open");
        let contents = [("index", indexes.offset.encode()), ("timeindex", indexes.time.encode())];
        for ((suffix, content), written) in contents.into_iter().zip(files) {
            let file = self.disk.content(&path(base, suffix)).expect("the index file exists");
            assert_eq!(file, &content[..written.len], "{suffix}");
        }
        let log = self.disk.content(&path(base, "log"));
        assert_eq!(log.map_or(0, |log| log.len() as u64), segment.size);
    }
}

fn path(base: i64, suffix: &str) -> String {
    format!("{DIR}/{}", crate::segment::file_name(base, suffix))
}

fn whole(data: &FetchData) -> Bytes {
    let bytes: Vec<u8> = data.batches.iter().flat_map(|part| part.iter().copied()).collect();
    assert_eq!(bytes.len(), data.bytes);
    Bytes::from(bytes)
}

fn unclean() -> Recovery {
    Recovery::default()
}

fn clean() -> Recovery {
    Recovery { clean: true, ..Recovery::default() }
}

fn assert_same(found: &[Batch], expected: &[Batch]) {
    let offsets = |batches: &[Batch]| batches.iter().map(Batch::base_offset).collect::<Vec<_>>();
    assert_eq!(offsets(found), offsets(expected));
    for (found, expected) in found.iter().zip(expected) {
        assert_eq!(found.to_contiguous(), expected.to_contiguous());
    }
}
