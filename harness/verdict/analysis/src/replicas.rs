//! Compares the replicas of each log: in the files of stopped nodes, or through the protocol.
//!
//! Every batch below the log's final end is read completely. Offsets, leader epochs and CRCs must
//! be the same in all replicas, because followers append the leader's bytes. Compacted logs and
//! replicas that were not in sync are not compared, nor records that retention or tiered storage
//! may have removed from one of them. The first replica also shows where the epochs of each
//! producer begin. Nothing is written.

mod batches;
mod fetched;

use anyhow::{Context, Result};
pub(crate) use batches::Batches;
pub use fetched::RunningCluster;
use model::finding::{Check, CheckVerdict, Finding, Kind};
use model::history::LogRef;
use model::replicas::{LogReplicas, ProducerEpoch, ReplicaDifference, ReplicaReport};
use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use wire::batch::{BatchHeader, BatchView};

/// How many logs are compared at once in their files.
const THREADS_MAX: usize = 8;

/// What each replica of a log may have removed on its own.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Cleanup {
    Nothing,
    /// Its oldest records.
    Trimmed,
    /// Its oldest records, which the remote tier may still have.
    Tiered,
    Compacted,
}

/// A log after the final reads.
#[derive(Clone, Debug)]
pub struct FinalLog {
    pub log: LogRef,
    pub topic: String,
    pub end: i64,
    pub cleanup: Cleanup,
    /// The nodes with an in-sync replica, the leader first; or why they are unknown.
    pub nodes: Result<Vec<String>, String>,
}

/// The batches of one replica, in the order of their offsets.
type Replica<'a> = Box<dyn Iterator<Item = Result<Stored>> + 'a>;

/// Why replicas cannot be compared, although nothing is wrong with them.
#[derive(Debug, thiserror::Error)]
#[error("{0}")]
struct Omitted(String);

/// Compares the replicas of all logs in their files. `data_dir` returns the data directory of a
/// node.
pub fn compare(logs: &[FinalLog], data_dir: impl Fn(&str) -> PathBuf) -> ReplicaReport {
    let nodes = logs.iter().filter_map(|log| log.nodes.as_ref().ok()).flatten();
    let data_dirs: BTreeMap<&str, PathBuf> =
        nodes.map(|node| (node.as_str(), data_dir(node))).collect();
    let open = |log: &LogReplicas, node: &str| -> Result<Replica<'static>> {
        let mut batches = Batches::open(&directory_of(&data_dirs[node], &log.name())?)?;
        Ok(Box::new(std::iter::from_fn(move || match batches.next() {
            Ok(Some(bytes)) => Some(Stored::parse(bytes)),
            Ok(None) => None,
            Err(error) => Some(Err(error)),
        })))
    };
    let mut report = ReplicaReport::default();
    std::thread::scope(|scope| {
        let parts = logs.chunks(logs.len().div_ceil(THREADS_MAX).max(1));
        let threads: Vec<_> =
            parts.map(|part| scope.spawn(move || compare_all(part, open))).collect();
        for thread in threads {
            let part = thread.join().unwrap_or_else(|panic| std::panic::resume_unwind(panic));
            report.logs.extend(part.logs);
            report.omitted.extend(part.omitted);
        }
    });
    report
}

/// Compares the replicas of each log. `open` opens the replica of a log on a node.
fn compare_all<'a>(
    logs: &[FinalLog],
    open: impl Fn(&LogReplicas, &str) -> Result<Replica<'a>>,
) -> ReplicaReport {
    let mut report = ReplicaReport::default();
    for final_log in logs {
        let mut compared = LogReplicas {
            log: final_log.log,
            topic: final_log.topic.clone(),
            nodes: Vec::new(),
            from: 0,
            to: final_log.end,
            differences: Vec::new(),
            producer_epochs: Vec::new(),
            not_compared: None,
        };
        match compare_one(&mut compared, final_log, &open) {
            Err(error) if error.is::<Omitted>() && compared.differences.is_empty() => {
                report.omitted.push((compared.name(), error.to_string()));
            }
            result => {
                compared.not_compared = result.err().map(|error| format!("{error:#}"));
                report.logs.push(compared);
            }
        }
    }
    report
}

/// Compares the replicas of one log, and writes the result to `compared`. After an error, that has
/// the differences found so far.
fn compare_one<'a>(
    compared: &mut LogReplicas,
    final_log: &FinalLog,
    open: impl Fn(&LogReplicas, &str) -> Result<Replica<'a>>,
) -> Result<()> {
    if final_log.cleanup == Cleanup::Compacted {
        anyhow::bail!(Omitted("each replica compacts its own log".into()));
    }
    compared.nodes = final_log.nodes.clone().map_err(anyhow::Error::msg)?;
    let mut cursors = Vec::new();
    for node in &compared.nodes {
        let mut cursor = Cursor {
            node,
            rest: open(compared, node)?,
            end: final_log.end,
            batch: None,
            difference: None,
        };
        cursor.advance()?;
        if matches!(final_log.cleanup, Cleanup::Trimmed | Cleanup::Tiered) {
            let start = cursor.batch.as_ref().map_or(final_log.end, |batch| batch.base_offset);
            compared.from = compared.from.max(start);
        }
        cursors.push(cursor);
    }
    let first_offset =
        cursors.iter().filter_map(|cursor| Some(cursor.batch.as_ref()?.base_offset)).min();
    compared.from = compared.from.max(first_offset.unwrap_or(0));
    let result = walk(&mut cursors, compared.from, &mut compared.producer_epochs);
    compared.differences.extend(cursors.into_iter().filter_map(|cursor| cursor.difference));
    let end = result?;
    anyhow::ensure!(
        end >= final_log.end || !compared.differences.is_empty(),
        "all replicas end at offset {end}, below the high watermark {}",
        final_log.end
    );
    Ok(())
}

/// Reads every replica once, and compares it with the first one from this offset on. Adds the first
/// offset of each producer epoch. Returns the offset up to which the first replica was read.
fn walk(cursors: &mut [Cursor], from: i64, epochs: &mut Vec<ProducerEpoch>) -> Result<i64> {
    let (first, others) = cursors.split_first_mut().context("no replica is in sync")?;
    for other in others.iter_mut() {
        while other.next_offset() <= from {
            other.advance()?;
        }
    }
    let (mut known_epochs, mut end) = (BTreeSet::new(), from);
    loop {
        if first.next_offset() > from {
            others.iter_mut().try_for_each(|other| other.compare_with(first))?;
        }
        let Some(batch) = &first.batch else { return Ok(end) };
        end = end.max(batch.next_offset);
        if let Some((producer_id, producer_epoch)) = batch.producer
            && known_epochs.insert((producer_id, producer_epoch))
        {
            epochs.push(ProducerEpoch {
                producer_id,
                producer_epoch,
                first_offset: batch.base_offset,
            });
        }
        first.advance()?;
    }
}

/// The directory of a log in a node's data directory.
pub(crate) fn directory_of(data: &Path, name: &str) -> Result<PathBuf> {
    let dirs = inject::log_dirs(data).into_iter().map(|dir| dir.join(name));
    let found: Vec<PathBuf> = dirs.filter(|log| log.exists()).collect();
    match found.as_slice() {
        [] => Ok(data.join(name)),
        [log] => Ok(log.clone()),
        [first, second, ..] => anyhow::bail!(
            "the log is in two directories: {} and {}",
            first.display(),
            second.display()
        ),
    }
}

/// A position in a replica.
struct Cursor<'a> {
    node: &'a str,
    /// The current batch. `None`: the replica has no further one below `end`.
    batch: Option<Stored>,
    rest: Replica<'a>,
    end: i64,
    /// Where it differs from the first replica.
    difference: Option<ReplicaDifference>,
}

impl Cursor<'_> {
    fn advance(&mut self) -> Result<()> {
        self.batch = self.rest.next().transpose()?.filter(|batch| batch.base_offset < self.end);
        Ok(())
    }

    /// The end of the current batch; `i64::MAX` after the last one.
    fn next_offset(&self) -> i64 {
        self.batch.as_ref().map_or(i64::MAX, |batch| batch.next_offset)
    }

    /// Compares its batches with the present one of the first replica, up to the end of that batch.
    fn compare_with(&mut self, first: &Cursor) -> Result<()> {
        loop {
            let (own_end, first_end) = (self.next_offset(), first.next_offset());
            if self.batch != first.batch
                || self.batch.as_ref().is_some_and(|batch| !batch.is_intact)
            {
                self.record_difference(first, own_end.min(first_end));
            }
            if own_end <= first_end && self.batch.is_some() {
                self.advance()?;
            }
            if own_end >= first_end {
                return Ok(());
            }
        }
    }

    /// Records a difference below `next_offset`.
    fn record_difference(&mut self, first: &Cursor, next_offset: i64) {
        let (left, right) = (&first.batch, &self.batch);
        let begins = [left, right].into_iter().flatten().map(|batch| batch.base_offset).min();
        let Some(begins) = begins else { return };
        let known = self.difference.get_or_insert_with(|| ReplicaDifference {
            nodes: [first.node, self.node].map(str::to_string),
            first_offset: begins,
            last_offset: begins - 1,
            offsets: 0,
            what: format!(
                "{} has {}, {} has {}",
                first.node,
                in_words(left),
                self.node,
                in_words(right)
            ),
        });
        let from = begins.max(known.last_offset + 1);
        known.offsets += u64::try_from(next_offset - from).unwrap_or(0);
        known.last_offset = known.last_offset.max(next_offset - 1);
    }
}

fn in_words(batch: &Option<Stored>) -> String {
    let Some(batch) = batch else { return "no further batch".to_string() };
    let damaged = if batch.is_intact { "" } else { ", which does not match its content" };
    format!(
        "a batch of offsets {} to {} from leader epoch {} with CRC {:08x}{damaged}",
        batch.base_offset,
        batch.next_offset - 1,
        batch.leader_epoch,
        batch.crc
    )
}

/// The compared properties of a batch.
#[derive(Clone, Debug, PartialEq, Eq)]
struct Stored {
    base_offset: i64,
    next_offset: i64,
    leader_epoch: i32,
    crc: u32,
    is_intact: bool,
    /// Producer id and epoch; `None`: the producer was not idempotent.
    producer: Option<(i64, i16)>,
}

impl Stored {
    fn parse(bytes: &[u8]) -> Result<Stored> {
        let header = BatchHeader::parse(bytes)?;
        Ok(Stored {
            base_offset: header.base_offset,
            next_offset: header.last_offset() + 1,
            leader_epoch: header.partition_leader_epoch,
            crc: header.crc,
            is_intact: BatchView::new(bytes).is_ok_and(|view| view.check().is_ok()),
            producer: (header.producer_id >= 0)
                .then_some((header.producer_id, header.producer_epoch)),
        })
    }
}

/// The comparison as a check of the verdict.
pub fn check(report: &ReplicaReport) -> Check {
    let findings: Vec<Finding> = report.logs.iter().flat_map(findings).collect();
    let not_compared = report.logs.iter().find_map(|log| {
        let why = log.not_compared.as_ref()?;
        Some(format!("the replicas of {} were not compared: {why}", log.name()))
    });
    let (verdict, because) = match (findings.is_empty(), not_compared) {
        (false, _) => (CheckVerdict::Invalid, None),
        (true, None) => (CheckVerdict::Valid, None),
        (true, Some(why)) => (CheckVerdict::Unknown, Some(why)),
    };
    let name = Kind::ReplicaDivergence.as_str().to_string();
    let count = findings.iter().map(|finding| finding.count).sum();
    Check { name, verdict, count, because, findings }
}

fn findings(log: &LogReplicas) -> impl Iterator<Item = Finding> + '_ {
    log.differences.iter().map(|difference| Finding {
        cycle: Vec::new(),
        kind: Kind::ReplicaDivergence,
        log: log.log,
        topic: log.topic.clone(),
        count: difference.offsets,
        first_offset: Some(difference.first_offset),
        last_offset: Some(difference.last_offset),
        ids: Vec::new(),
        outcome: None,
        first_ack_ms: None,
        last_ack_ms: None,
        last_sent_ms: None,
        because: format!(
            "The replicas of {} on {} and {} were both in sync at the final offset {}, \
             but differ below it: {}.",
            log.name(),
            difference.nodes[0],
            difference.nodes[1],
            log.to,
            difference.what
        ),
        evidence: Vec::new(),
    })
}

#[cfg(test)]
mod tests;
