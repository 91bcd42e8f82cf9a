//! Explains lost records from the files of the stopped nodes: the contents of `forensics.json`.
//!
//! This happens after the verdict, and never changes it. A file that is missing, damaged or
//! unreadable is named in the result, and the others are read nevertheless. Nothing in the nodes'
//! directories is written.

mod aborts;

use crate::replicas::{Batches, directory_of};
use crate::verdict::Losses;
use aborts::Aborts;
use anyhow::{Context, Result};
use forensics::{Evidence, MetadataHistory, NodeEvent, ReplicaLog, RunTime, with_observations};
use model::facts::TopicFacts;
use model::history::LogRef;
use model::loss_timeline::{Forensics, LostRecords, SCHEMA};
use model::settings::Acks;
use reports::facts::Facts;
use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io::{BufRead, BufReader, Read};
use std::path::{Path, PathBuf};
use store::RunDir;
use wire::batch::{BatchHeader, BatchView};
use wire::metadata::MetadataRecord;

/// The file in the run directory.
pub const FILE: &str = "forensics.json";

/// The most logs that are read, those with the most lost records first. Reading one takes time in
/// proportion to its length.
const LOGS_MAX: usize = 50;
/// The most explanations that are kept. A biography tells what happened to a group of lost records.
const BIOGRAPHIES_MAX: usize = 100;
/// The file in a node's directory with its log.
const NODE_LOG: &str = "broker.log";
/// A longer line of a node's log is parsed in pieces.
const LINE_BYTES_MAX: u64 = 64 * 1024;

const _: () = assert!(RunTime::ALLOWANCE_MS as u128 == running_time::ALLOWANCE.as_millis());

/// A log with lost records.
struct LossyLog<'a> {
    log: LogRef,
    topic: &'a TopicFacts,
    /// `topic-partition`, the name of its directory.
    name: String,
    lost: Vec<&'a LostRecords>,
}

/// Finds out what happened to the lost records of a run. `data_dir` returns the data directory of a
/// stopped node, if it is on this machine.
pub fn explain(
    run: &RunDir,
    facts: &Facts,
    losses: &Losses,
    data_dir: impl Fn(&str) -> Option<PathBuf>,
) -> Forensics {
    let mut files = NodeFiles::new(run, facts, data_dir);
    let logs = lossy_logs(losses);
    let mut metadata = files.read_metadata(&logs);
    let mut node_events = files.read_node_events(&logs);
    let brokers = losses.brokers.iter().map(|(name, id)| (*id, name.clone())).collect();
    let mut biographies = Vec::new();
    for LossyLog { log, topic, name, lost } in &logs {
        let changes = metadata.take(topic.topic_id, log.partition);
        let is_tiered = topic.settings.iter().any(|(_, settings)| settings.is_tiered());
        let tiered_start = is_tiered.then(|| losses.starts.get(log).copied().unwrap_or(0));
        let mut replicas = files.read_replicas(name, tiered_start, &Aborts::new(losses.run, lost));
        let has_clean_elections =
            topic.settings.iter().all(|(_, settings)| !settings.unclean_leader_election);
        if replicas.is_empty()
            && has_clean_elections
            && lost.iter().all(|record| record.acks == Some(Acks::All))
        {
            // No election may remove these records, so an election is not their probable cause.
            replicas.extend(tiered_start.map(ReplicaLog::remote_tier));
        }
        let evidence = Evidence {
            log: *log,
            topic: &topic.name,
            changes: with_observations(
                changes,
                &facts.observations,
                &topic.name,
                log.partition,
                topic.topic_id,
            ),
            replicas,
            node_events: node_events.remove(name).unwrap_or_default(),
            faults: &facts.verdict.faults,
            brokers: &brokers,
        };
        biographies.extend(forensics::loss_timelines(&evidence, lost.iter().copied()));
    }
    biographies.sort_by_key(|biography| std::cmp::Reverse(biography.count));
    biographies.truncate(BIOGRAPHIES_MAX);
    let explained: u64 = biographies.iter().map(|biography| biography.count).sum();
    let lost: u64 = losses.records.iter().map(|lost| lost.count).sum();
    let (schema, omitted) = (SCHEMA.to_string(), lost.saturating_sub(explained));
    Forensics { schema, biographies, omitted, unreadable: files.unreadable }
}

/// The logs with the most lost records.
fn lossy_logs(losses: &Losses) -> Vec<LossyLog<'_>> {
    let mut logs: BTreeMap<LogRef, LossyLog<'_>> = BTreeMap::new();
    for lost in &losses.records {
        let log = lost.log;
        let Some(topic) = losses.topics.iter().find(|topic| topic.topic == log.topic) else {
            continue;
        };
        let new = || {
            let name = format!("{}-{}", topic.name, log.partition);
            LossyLog { log, topic, name, lost: Vec::new() }
        };
        logs.entry(log).or_insert_with(new).lost.push(lost);
    }
    let mut logs: Vec<LossyLog<'_>> = logs.into_values().collect();
    let count = |log: &LossyLog<'_>| log.lost.iter().map(|lost| lost.count).sum::<u64>();
    logs.sort_by_key(|log| std::cmp::Reverse(count(log)));
    logs.truncate(LOGS_MAX);
    logs
}

/// The files of the stopped nodes.
struct NodeFiles<'a> {
    run: &'a RunDir,
    time: RunTime<'a>,
    /// Each node with its data directory.
    nodes: Vec<(&'a str, PathBuf)>,
    /// Files that could not be read, and why.
    unreadable: Vec<String>,
}

impl<'a> NodeFiles<'a> {
    fn new(
        run: &'a RunDir,
        facts: &'a Facts,
        data_dir: impl Fn(&str) -> Option<PathBuf>,
    ) -> NodeFiles<'a> {
        let pauses = &facts.verdict.harness_pauses;
        let time = RunTime { started_wall_ms: facts.info.started_wall_ms, pauses };
        let mut files = NodeFiles { run, time, nodes: Vec::new(), unreadable: Vec::new() };
        let mut elsewhere = Vec::new();
        for node in facts.brokers.keys().map(String::as_str) {
            match data_dir(node) {
                None => elsewhere.push(node),
                // A spare that was never started has neither a log nor data.
                Some(_) if !run.node_dir(node).join(NODE_LOG).exists() => {}
                Some(data) => files.nodes.push((node, data)),
            }
        }
        if !elsewhere.is_empty() {
            let why = "their data directories are on other machines, or in use";
            files.unreadable.push(format!("all files of {} ({why})", elsewhere.join(", ")));
        }
        files
    }

    /// Reads the metadata log of every node, and returns the changes of the most recent one.
    fn read_metadata(&mut self, logs: &[LossyLog<'_>]) -> MetadataHistory {
        let partitions = logs.iter().map(|lossy| (lossy.topic.topic_id, lossy.log.partition));
        let wanted = || MetadataHistory::new(partitions.clone());
        let (mut latest, mut latest_end) = (wanted(), LogEnd::EMPTY);
        for (node, data) in &self.nodes {
            let mut reader =
                MetadataLog { time: &self.time, history: wanted(), end: LogEnd::EMPTY };
            let read =
                directory_of(data, "__cluster_metadata-0").and_then(|path| reader.read(&path));
            if let Err(error) = read {
                self.unreadable.push(format!("the metadata log of {node}: {error:#}"));
            }
            if reader.end > latest_end {
                (latest, latest_end) = (reader.history, reader.end);
            }
        }
        latest
    }

    /// Reads the nodes' logs for events of these logs, by `topic-partition`.
    fn read_node_events(&mut self, logs: &[LossyLog<'_>]) -> BTreeMap<String, Vec<NodeEvent>> {
        let mut events: BTreeMap<String, Vec<NodeEvent>> =
            logs.iter().map(|log| (log.name.clone(), Vec::new())).collect();
        for (node, _) in &self.nodes {
            let path = self.run.node_dir(node).join(NODE_LOG);
            if let Err(error) = add_node_events(node, &path, &self.time, &mut events) {
                self.unreadable.push(format!("nodes/{node}/{NODE_LOG}: {error}"));
            }
        }
        events.values_mut().for_each(|events| events.sort_by_key(|event| event.at_ms));
        events
    }

    /// Reads the replicas of a log on all nodes. `tiered_start`: its log start offset, if its topic
    /// is tiered.
    fn read_replicas(
        &mut self,
        name: &str,
        tiered_start: Option<i64>,
        aborts: &Aborts<'_>,
    ) -> Vec<ReplicaLog> {
        let mut replicas = Vec::new();
        for (node, data) in &self.nodes {
            let mut replica = ReplicaLog::new(node);
            replica.tiered_start = tiered_start;
            match directory_of(data, name) {
                // The node has no replica of this log.
                Ok(path) if !path.exists() => continue,
                Ok(path) => {
                    if let Err(error) = read_replica(&path, &mut replica, aborts.clone()) {
                        self.unreadable.push(format!("{name} on {node}: {error:#}"));
                    }
                }
                Err(error) => self.unreadable.push(format!("{name} on {node}: {error:#}")),
            }
            replicas.push(replica);
        }
        replicas
    }
}

/// Reads batches and leader epochs. After an error the replica has what was read until then.
fn read_replica(directory: &Path, replica: &mut ReplicaLog, mut aborts: Aborts<'_>) -> Result<()> {
    let mut batches = Batches::open(directory)?;
    while let Some(batch) = batches.next()? {
        let end = replica.end();
        let damaged = || format!("the batch after offset {end} is damaged");
        let header = BatchHeader::parse(batch).with_context(damaged)?;
        replica.batch(&header);
        if header.is_transactional() {
            let view = BatchView::new(batch).with_context(damaged)?;
            let aborted = aborts.feed(view).with_context(damaged)?;
            replica.abort_markers.extend(aborted.iter().map(|first| (*first, header.base_offset)));
        }
    }
    let path = directory.join("leader-epoch-checkpoint");
    let text =
        fs::read_to_string(&path).with_context(|| format!("cannot read {}", path.display()))?;
    let parsed = replica.checkpoint(&text).map_err(anyhow::Error::msg);
    parsed.with_context(|| format!("cannot parse {}", path.display()))
}

/// Adds the events of one node to those of each log.
fn add_node_events(
    node: &str,
    path: &Path,
    time: &RunTime<'_>,
    events: &mut BTreeMap<String, Vec<NodeEvent>>,
) -> std::io::Result<()> {
    let mut reader = BufReader::new(File::open(path)?);
    let mut line = Vec::new();
    while reader.by_ref().take(LINE_BYTES_MAX).read_until(b'\n', &mut line)? > 0 {
        let text = String::from_utf8_lossy(&line);
        if let Some((wall_ms, log, kind)) = forensics::parse_line(&text)
            && let Some(events) = events.get_mut(log)
        {
            events.push(NodeEvent { at_ms: time.at_wall(wall_ms), node: node.to_string(), kind });
        }
        line.clear();
    }
    Ok(())
}

/// Reads the metadata log of one node.
struct MetadataLog<'a> {
    time: &'a RunTime<'a>,
    history: MetadataHistory,
    end: LogEnd,
}

/// The leader epoch and the end offset of a log's last batch, compared in this order. The metadata
/// log with the highest one has all committed records.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct LogEnd {
    epoch: i32,
    offset: i64,
}

impl LogEnd {
    const EMPTY: LogEnd = LogEnd { epoch: -1, offset: -1 };
}

impl MetadataLog<'_> {
    fn read(&mut self, directory: &Path) -> Result<()> {
        let mut batches = Batches::open(directory)?;
        let mut snapshot_end = None;
        while let Some(bytes) = batches.next()? {
            let end = self.end.offset.max(0);
            let damaged = || format!("the batch after offset {end} is damaged");
            let view = BatchView::new(bytes).with_context(damaged)?;
            view.check().with_context(damaged)?;
            // A snapshot replaces the records before the first segment.
            let first_offset = match snapshot_end {
                Some(offset) => offset,
                None => *snapshot_end.insert(self.read_snapshot(directory, view.base_offset())?),
            };
            if view.base_offset() >= first_offset {
                self.feed(view)?;
            }
            let header = view.header();
            self.end =
                LogEnd { epoch: header.partition_leader_epoch, offset: header.next_offset() };
        }
        Ok(())
    }

    /// Reads the oldest snapshot that continues in the log, unless the log begins at offset 0.
    /// Returns the offset at which the log continues.
    fn read_snapshot(&mut self, directory: &Path, log_start: i64) -> Result<i64> {
        if log_start == 0 {
            return Ok(0);
        }
        let mut snapshots = Vec::new();
        for entry in fs::read_dir(directory)? {
            let path = entry?.path();
            // `00000000000000001200-0000000003.checkpoint`: end offset and epoch.
            let name = path.file_name().and_then(|name| name.to_str()).unwrap_or_default();
            let offset = name.strip_suffix(".checkpoint").and_then(|name| name.split_once('-'));
            let offset = offset.and_then(|(offset, _)| offset.parse::<i64>().ok());
            if let Some(offset) = offset
                && offset >= log_start
            {
                snapshots.push((offset, path));
            }
        }
        let Some((offset, path)) = snapshots.into_iter().min() else { return Ok(log_start) };
        let mut batches = Batches::new(vec![path]);
        while let Some(bytes) = batches.next()? {
            self.feed(BatchView::new(bytes)?)?;
        }
        Ok(offset)
    }

    fn feed(&mut self, batch: BatchView<'_>) -> Result<()> {
        if batch.is_control() {
            return Ok(());
        }
        for record in batch.records()? {
            let record = record?;
            let at_ms = self.time.at_wall(record.timestamp);
            if let Some(value) = &record.value {
                self.history.feed(&MetadataRecord::decode(value)?, at_ms);
            }
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests;
