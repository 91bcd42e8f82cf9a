//! Groups the lost records of a log by the leader that acknowledged them and what removed them.
//!
//! A *state* is the partition's leader, leader epoch and ISR, given as an index into
//! [`Evidence::changes`].

mod copies;

use crate::metadata::PartitionChange;
use crate::node_log::{NodeEvent, NodeEventKind};
use crate::replica::{FirstBatch, ReplicaLog};
use model::fault::FaultRecord;
use model::history::LogRef;
use model::loss_timeline::{ElectedFrom, Leadership, LogEvent, LossTimeline, LostRecords, Removal};
use model::settings::Acks;
use std::collections::BTreeMap;

/// The most events in a loss timeline.
const EVENTS_MAX: usize = 40;
/// Records without offsets that are further apart were lost separately.
const BURST_GAP_MS: u64 = 2_000;
/// The clocks of a controller and a broker may differ by this time.
const CREATION_TOLERANCE_MS: u64 = 1_000;

/// What the nodes' files and the run's records contain about one log.
pub struct Evidence<'a> {
    pub log: LogRef,
    pub topic: &'a str,
    /// The changes of the partition, oldest first.
    pub changes: Vec<PartitionChange>,
    pub replicas: Vec<ReplicaLog>,
    /// The events of the replicas on all nodes, in the order of time.
    pub node_events: Vec<NodeEvent>,
    pub faults: &'a [FaultRecord],
    /// The names of the brokers by id.
    pub brokers: &'a BTreeMap<i32, String>,
}

/// The event that removed records from the log.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum RemovedBy {
    /// The leader of this epoch was elected without them.
    LeaderEpoch(i32),
    /// The log start offset has passed them.
    LogStart,
    /// The log has other records of the same leader epoch at their offsets.
    OtherRecords,
    /// The transaction marker at this offset aborts them.
    AbortMarker(i64),
}

/// Lost records with equal values belong to the same loss timeline.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct Key {
    acks: Option<Acks>,
    /// The index of the first change with the same leader, leader epoch and ISR.
    state: Option<usize>,
    removed_by: Option<RemovedBy>,
    /// For records without offsets: the start of the burst of losses that they belong to.
    burst_ms: Option<u64>,
}

/// The records of a loss timeline.
#[derive(Clone, Copy)]
pub(crate) struct Group {
    count: u64,
    /// The first and the last offset; `None`: the acknowledgements had no offsets.
    pub(crate) offsets: Option<(i64, i64)>,
    pub(crate) first_ack_ms: u64,
    last_ack_ms: u64,
}

/// Returns the loss timelines of a log's lost records, oldest first.
pub fn loss_timelines<'a>(
    evidence: &Evidence<'_>,
    lost: impl IntoIterator<Item = &'a LostRecords>,
) -> Vec<LossTimeline> {
    let history = LogHistory::new(evidence);
    let mut groups: BTreeMap<Key, Group> = BTreeMap::new();
    let mut lost: Vec<&LostRecords> = lost.into_iter().collect();
    lost.sort_by_key(|lost| lost.acknowledged_ms);
    let bursts = lost
        .chunk_by(|previous, next| next.acknowledged_ms - previous.acknowledged_ms <= BURST_GAP_MS);
    for burst in bursts {
        let burst_ms = burst[0].acknowledged_ms;
        for (key, part) in burst.iter().flat_map(|records| history.parts(records, burst_ms)) {
            groups.entry(key).and_modify(|group| group.add(part)).or_insert(part);
        }
    }
    groups.into_iter().map(|(key, group)| history.timeline(key, group)).collect()
}

/// The leader epochs of a log over time.
struct LogHistory<'a> {
    evidence: &'a Evidence<'a>,
    /// The replica with the newest leader epoch, and thus with the log as it is after the run.
    newest: Option<&'a ReplicaLog>,
    /// By leader epoch: the log end offset of its leader when it was elected.
    epoch_starts: BTreeMap<i32, i64>,
    /// For each change the first one with the same leader, leader epoch and ISR.
    same_state: Vec<usize>,
    /// Records below and above these offsets may have been removed by different events.
    bounds: Vec<i64>,
}

impl<'a> LogHistory<'a> {
    fn new(evidence: &'a Evidence<'a>) -> LogHistory<'a> {
        let latest = |replica: &&ReplicaLog| {
            (replica.epochs().last().map(|entry| entry.epoch), replica.end())
        };
        let newest = evidence.replicas.iter().max_by_key(latest);
        // A deleted topic of the same name had leader epochs of its own.
        let created_ms = evidence.changes.first().map_or(0, |first| first.at_ms);
        let is_of_this_topic =
            |event: &&NodeEvent| event.at_ms + CREATION_TOLERANCE_MS >= created_ms;
        let mut epoch_starts = BTreeMap::new();
        for event in evidence.node_events.iter().filter(is_of_this_topic) {
            if let NodeEventKind::EpochStart { leader_epoch, offset } = event.kind {
                // A restarted broker replays old metadata, and begins its former epochs again.
                epoch_starts.entry(leader_epoch).or_insert(offset);
            }
        }
        for entry in newest.into_iter().flat_map(ReplicaLog::epochs) {
            epoch_starts.entry(entry.epoch).or_insert(entry.start_offset);
        }
        let same_state = first_with_same_state(&evidence.changes);
        let mut bounds: Vec<i64> = epoch_starts.values().copied().collect();
        bounds.extend(newest.into_iter().flat_map(|log| [log.start(), log.end()]));
        bounds.sort_unstable();
        LogHistory { evidence, newest, epoch_starts, same_state, bounds }
    }

    /// Divides records at the offsets where different events may have removed them.
    fn parts(&self, lost: &LostRecords, burst_ms: u64) -> Vec<(Key, Group)> {
        let at_ms = lost.acknowledged_ms;
        let part = |offsets: Option<(i64, i64)>, count: u64| {
            let key = self.key(lost, offsets.map(|(first, _)| first), burst_ms);
            (key, Group { count, offsets, first_ack_ms: at_ms, last_ack_ms: at_ms })
        };
        let Some(mut from) = lost.first_offset else { return vec![part(None, lost.count)] };
        let end = from + lost.count.cast_signed();
        let inside = self.bounds.partition_point(|bound| *bound <= from);
        let mut parts = Vec::new();
        let bounds = self.bounds[inside..].iter().take_while(|bound| **bound < end);
        for to in bounds.copied().chain([end]) {
            if to > from {
                parts.push(part(Some((from, to - 1)), (to - from).cast_unsigned()));
            }
            from = to;
        }
        parts
    }

    /// The key of the part of `lost` that begins at `part_offset`.
    fn key(&self, lost: &LostRecords, part_offset: Option<i64>, burst_ms: u64) -> Key {
        let at_ms = lost.acknowledged_ms;
        let marker = lost.first_offset.and_then(|first| self.newest?.abort_markers.get(&first));
        let aborted = marker.map(|offset| RemovedBy::AbortMarker(*offset));
        let state = match aborted {
            Some(_) => part_offset.and_then(|offset| self.state_of_append(at_ms, offset)),
            None => self.state_at(at_ms, part_offset),
        };
        let removed_by = state.zip(part_offset).and_then(|(index, offset)| {
            self.removed_by(offset, self.evidence.changes[index].leader_epoch)
        });
        Key {
            acks: lost.acks,
            state: state.map(|index| self.same_state[index]),
            removed_by: aborted.or(removed_by),
            burst_ms: part_offset.is_none().then_some(burst_ms),
        }
    }

    /// The state in which a record was acknowledged at `at_ms`: usually the latest one with a
    /// leader. But if the log has the record's offset in that leader epoch after the run, that
    /// leader wrote another record there. Then the previous leader acknowledged the lost record,
    /// because it had not learned of the election yet.
    fn state_at(&self, at_ms: u64, offset: Option<i64>) -> Option<usize> {
        let changes = &self.evidence.changes;
        let before = changes.partition_point(|change| change.at_ms <= at_ms).max(1);
        let has_leader =
            |index: &usize| changes.get(*index).is_some_and(|change| change.leader >= 0);
        let latest = (0..before).rev().find(has_leader)?;
        let leader_epoch = changes[latest].leader_epoch;
        let is_earlier = |index: &usize| changes[*index].leader_epoch < leader_epoch;
        let earlier = (0..latest).rev().find(|index| has_leader(index) && is_earlier(index));
        let (Some(earlier), Some(offset), Some(newest)) = (earlier, offset, self.newest) else {
            return Some(latest);
        };
        let epoch_after_run = newest
            .epoch_of(offset)
            .or_else(|| self.epoch_after_truncation(offset, at_ms, changes[earlier].leader));
        Some(if epoch_after_run == Some(leader_epoch) { earlier } else { latest })
    }

    /// The state for a record that the log still contains: the last one of its leader epoch until
    /// `at_ms`.
    fn state_of_append(&self, at_ms: u64, offset: i64) -> Option<usize> {
        let epoch = self.newest?.epoch_of(offset)?;
        self.evidence
            .changes
            .iter()
            .rposition(|change| change.leader_epoch == epoch && change.at_ms <= at_ms)
    }

    /// The leader epoch of an offset that retention has removed from the files. It is known only if
    /// a replica truncated that offset after `at_ms`. Apache Kafka does not log where a replica
    /// ended before, so only the former leader is known to have had the offset.
    fn epoch_after_truncation(&self, offset: i64, at_ms: u64, former_leader: i32) -> Option<i32> {
        let former_leader = self.evidence.name(former_leader);
        let truncates = |event: &NodeEvent| match event.kind {
            NodeEventKind::Truncated { from_offset, to_offset } => {
                let had_offset = match from_offset {
                    Some(end) => offset < end,
                    None => event.node == former_leader,
                };
                event.at_ms >= at_ms && had_offset && to_offset <= offset
            }
            NodeEventKind::EpochStart { .. } => false,
        };
        let (epoch, _) = self.epoch_starts.iter().rfind(|(_, start)| **start <= offset)?;
        (offset < self.newest?.start() && self.evidence.node_events.iter().any(truncates))
            .then_some(*epoch)
    }

    /// What removed a record that was acknowledged in this leader epoch.
    fn removed_by(&self, offset: i64, leader_epoch: i32) -> Option<RemovedBy> {
        let mut later = self.epoch_starts.range(leader_epoch.saturating_add(1)..);
        if let Some((epoch, _)) = later.find(|(_, start)| **start <= offset) {
            return Some(RemovedBy::LeaderEpoch(*epoch));
        }
        let log = self.newest?;
        match offset {
            _ if offset < log.start() => Some(RemovedBy::LogStart),
            _ if log.epoch_of(offset) == Some(leader_epoch) => Some(RemovedBy::OtherRecords),
            _ => None,
        }
    }

    fn removal(&self, removed_by: RemovedBy) -> Removal {
        match (removed_by, self.newest) {
            (RemovedBy::LeaderEpoch(leader_epoch), _) => self.election(leader_epoch),
            (RemovedBy::LogStart, Some(log)) => Removal::LogStart { log_start_offset: log.start() },
            (RemovedBy::AbortMarker(marker_offset), _) => Removal::Aborted { marker_offset },
            (RemovedBy::LogStart, None) | (RemovedBy::OtherRecords, _) => Removal::OtherRecords,
        }
    }

    /// The election that began this leader epoch, whose start offset must be known.
    fn election(&self, leader_epoch: i32) -> Removal {
        let changes = &self.evidence.changes;
        let index = changes.iter().position(|change| change.leader_epoch == leader_epoch);
        let election = index.map(|index| &changes[index]);
        let before = index.and_then(|index| changes.get(index.checked_sub(1)?));
        // After a leader epoch that was not observed, the ISR before the election is not known.
        let before = before.filter(|before| before.leader_epoch + 1 == leader_epoch);
        let elected_from = election.zip(before).map(|(election, before)| match election.leader {
            leader if before.isr.contains(&leader) => ElectedFrom::Isr,
            leader if before.elr.contains(&leader) => ElectedFrom::Elr,
            _ => ElectedFrom::Neither,
        });
        Removal::Election {
            at_ms: election.map(|election| election.at_ms),
            leader: election.map(|election| self.evidence.name(election.leader)),
            leader_epoch,
            log_end_offset: self.epoch_starts[&leader_epoch],
            elected_from,
        }
    }

    /// Explains records that were acknowledged without an offset, if the first batches of producers
    /// in the leader epochs of that time skip exactly that many sequence numbers: one of those
    /// batches alone, or all of them together.
    fn skipped_sequences(&self, group: &Group) -> Option<Removal> {
        if group.offsets.is_some() {
            return None;
        }
        let epoch_at =
            |at_ms| Some(self.evidence.changes[self.state_at(at_ms, None)?].leader_epoch);
        let from_ms = group.first_ack_ms.saturating_sub(BURST_GAP_MS);
        let epochs = epoch_at(from_ms)?..=epoch_at(group.last_ack_ms)?;
        let mut gaps =
            self.newest?.sequence_gaps().filter(|gap| epochs.contains(&gap.leader_epoch));
        let total: u64 = gaps.clone().map(|gap| gap.base_sequence as u64).sum();
        let gap =
            gaps.find(|gap| gap.base_sequence as u64 == group.count || total == group.count)?;
        let FirstBatch { offset, base_sequence, .. } = *gap;
        Some(Removal::SkippedSequences { offset, base_sequence })
    }

    fn timeline(&self, key: Key, group: Group) -> LossTimeline {
        let evidence = self.evidence;
        let state = key.state.map(|index| &evidence.changes[index]);
        let removal = key.removed_by.map(|removed_by| self.removal(removed_by));
        let removal = removal.or_else(|| self.skipped_sequences(&group));
        let removed_ms = match &removal {
            Some(Removal::Election { at_ms, .. }) => *at_ms,
            _ => None,
        };
        let copies = state.map_or_else(Vec::new, |state| {
            copies::copies(evidence, state, &group, removal.as_ref())
        });
        let last_fate_ms =
            copies.iter().filter_map(|copy| copies::fate_ms(copy.fate.as_ref()?)).max();
        // The later of the two times that are known.
        let to_ms = removed_ms.max(last_fate_ms).unwrap_or(group.last_ack_ms);
        LossTimeline {
            log: evidence.log,
            topic: evidence.topic.to_string(),
            count: group.count,
            first_offset: group.offsets.map(|(first, _)| first),
            last_offset: group.offsets.map(|(_, last)| last),
            first_ack_ms: group.first_ack_ms,
            last_ack_ms: group.last_ack_ms,
            acks: key.acks,
            // librdkafka infers an acknowledgement without an offset from that of a later record,
            // possibly by another leader.
            acknowledged_by: state.filter(|_| group.offsets.is_some()).map(|state| Leadership {
                leader: evidence.name(state.leader),
                leader_epoch: state.leader_epoch,
                isr: evidence.names(&state.isr),
            }),
            copies,
            removal,
            events: evidence.events(key.state.unwrap_or(0), group.first_ack_ms, to_ms),
        }
    }
}

/// For each change, the index of the first one with the same leader, leader epoch and ISR.
fn first_with_same_state(changes: &[PartitionChange]) -> Vec<usize> {
    let mut first = BTreeMap::new();
    let indexes = changes.iter().enumerate().map(|(index, change)| {
        let mut isr = change.isr.clone();
        isr.sort_unstable();
        *first.entry((change.leader_epoch, change.leader, isr)).or_insert(index)
    });
    indexes.collect()
}

impl Evidence<'_> {
    pub(crate) fn name(&self, id: i32) -> String {
        self.brokers.get(&id).cloned().unwrap_or_else(|| format!("broker {id}"))
    }

    fn names(&self, ids: &[i32]) -> Vec<String> {
        ids.iter().map(|id| self.name(*id)).collect()
    }

    /// The events from `state` to `to_ms`: all changes of the partition, and what happened to
    /// replicas after `from_ms`.
    fn events(&self, state: usize, from_ms: u64, to_ms: u64) -> Vec<LogEvent> {
        let changes = self.changes.iter().skip(state).map(|change| LogEvent::Partition {
            at_ms: change.at_ms,
            leader: (change.leader >= 0).then(|| self.name(change.leader)),
            leader_epoch: change.leader_epoch,
            isr: self.names(&change.isr),
            elr: self.names(&change.elr),
        });
        let faults = self.fault_events().into_iter();
        let node_events = self.node_events.iter().map(|event| {
            let (at_ms, node) = (event.at_ms, event.node.clone());
            match event.kind {
                NodeEventKind::EpochStart { leader_epoch, offset } => {
                    LogEvent::EpochStart { at_ms, node, leader_epoch, offset }
                }
                NodeEventKind::Truncated { from_offset, to_offset } => {
                    LogEvent::Truncated { at_ms, node, from_offset, to_offset }
                }
            }
        });
        let replica_events = faults.chain(node_events).filter(|event| event.at_ms() >= from_ms);
        let mut events: Vec<LogEvent> =
            changes.chain(replica_events).filter(|event| event.at_ms() <= to_ms).collect();
        events.sort_by_key(LogEvent::at_ms);
        // Keeps the first event (the election of the acknowledging leader) and the latest ones.
        if events.len() > EVENTS_MAX {
            events.drain(1..=events.len() - EVENTS_MAX);
        }
        events
    }

    /// The faults that targeted the log, its topic, or a broker that was ever one of its replicas.
    fn fault_events(&self) -> Vec<LogEvent> {
        let log = format!("{}-{}", self.topic, self.log.partition);
        let affects_log = |node: &String| {
            let id = self.brokers.iter().find(|(_, name)| *name == node).map(|(id, _)| *id);
            let has = |change: &PartitionChange| id.is_some_and(|id| change.replicas.contains(&id));
            *node == log || *node == self.topic || self.changes.iter().any(has)
        };
        let faults = self.faults.iter().filter(|fault| fault.nodes.iter().any(affects_log));
        let events = faults.filter_map(|fault| {
            let (at_ms, name) = (fault.asked_ms?, fault.name.clone());
            Some(LogEvent::Fault { at_ms, fault: fault.id, name, nodes: fault.nodes.clone() })
        });
        events.collect()
    }
}

impl Group {
    fn add(&mut self, part: Group) {
        self.count += part.count;
        self.offsets = match (self.offsets, part.offsets) {
            (Some((first, last)), Some((part_first, part_last))) => {
                Some((first.min(part_first), last.max(part_last)))
            }
            _ => self.offsets.or(part.offsets),
        };
        self.first_ack_ms = self.first_ack_ms.min(part.first_ack_ms);
        self.last_ack_ms = self.last_ack_ms.max(part.last_ack_ms);
    }
}
