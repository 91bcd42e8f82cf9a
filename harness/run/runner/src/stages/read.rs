//! Stage 5: lets the consumers catch up, determines the end of every log, and has the workload read
//! every log from its start to that end. Losses are judged only by these reads.

mod vanished;

use super::prepare::Control;
use crate::variant::{ActiveVariant, in_parallel};
use admin::{Admin, AdminError, Topic, log_bounds};
use analysis::replicas::{Cleanup, FinalLog};
use anyhow::Result;
use checker::Checker;
use clients::ClientKind;
use model::admin::LogBounds;
use model::history::{Event, LogRef, Phase};
use plan::{FaultName, Needs, Plan};
use reports::formatting::grouped;
use running_time::{wait_for, wall_ms};
use std::collections::BTreeMap;
use std::sync::atomic::Ordering;
use std::time::Duration;
use suite::{Context, CreatedTopic, TopicBounds};
use targets::{LogAdminClient, topics};

const REQUEST_TIMEOUT: Duration = Duration::from_secs(2);

/// The final reads of one variant.
pub struct Reads {
    /// The logs whose end was determined.
    logs: Vec<FinalLog>,
    /// The greatest age that a record can have when the replicas are compared.
    age_ms_max: i64,
    /// The size of the largest value that the load sends.
    value_bytes_max: u64,
    /// The longest time for which a broker delayed a live consumer because of a quota.
    pub throttled_ms: u64,
    /// Why the recovery is in doubt again: the live consumers are behind, or an ISR has shrunk.
    pub recovery_unknown: Option<String>,
    pub warnings: Vec<String>,
}

impl Reads {
    /// The logs whose replicas are compared. Only the complete history shows whether retention may
    /// have trimmed a replica: it has the size of each log, and every change of the settings.
    pub fn final_logs(&self, checker: &Checker) -> Vec<FinalLog> {
        let (age_ms, value_bytes) = (self.age_ms_max, Some(self.value_bytes_max));
        let (mut logs, from_ms) = (self.logs.clone(), 0);
        for final_log in &mut logs {
            let may_expire =
                checker.may_expire_on_a_replica(final_log.log, from_ms, age_ms, value_bytes);
            if may_expire && final_log.cleanup == Cleanup::Nothing {
                final_log.cleanup = Cleanup::Trimmed;
            }
        }
        logs
    }
}

/// Whether a fault of the plan may make replicas remove their oldest records.
pub fn faults_may_trim(plan: &Plan) -> bool {
    let may_trim = |name| matches!(name, FaultName::DeleteRecords | FaultName::ChangeConfig);
    plan.faults().any(|fault| may_trim(fault.name())) || plan.needs().contains(&Needs::Clocks)
}

pub fn read(
    variants: &mut [ActiveVariant],
    faults_may_trim: bool,
    has_recovered: bool,
    control: &mut Control<'_>,
) -> Result<Vec<Reads>> {
    let Control { progress, interrupt, .. } = control;
    let what = match variants[0].record.has_program {
        true => "waiting for missing records; with losses, for the whole time of --patience",
        false => "two readers read every partition from start to end",
    };
    progress.phase("read", what);
    let is_urgent = || interrupt.is_urgent();
    let reads = in_parallel(variants.iter_mut(), |variant| {
        let CatchUp { vanished, failure } = finish_consumers(variant, &is_urgent)?;
        let mut admin = Admin::new(&variant.bootstrap, REQUEST_TIMEOUT);
        let mut reads = Reads {
            throttled_ms: variant.recorder.obstacles.throttled_ms_max(ClientKind::Consumer),
            recovery_unknown: None,
            warnings: variant.workload.warnings(),
            age_ms_max: age_ms_max(&variant.context),
            value_bytes_max: variant.context.settings.record_bytes.most as u64,
            logs: read_logs(&mut admin, variant, &vanished, faults_may_trim, &is_urgent)?,
        };
        let (names, limit) = (variant.topics(), variant.context.settings.settle_max);
        let describe = || topics::describe(&mut admin, &names);
        let isrs = final_isrs(describe, &names, has_recovered, limit, &is_urgent);
        if has_recovered {
            let shrunken = isrs.as_deref().ok().and_then(shrunken_isr);
            reads.recovery_unknown = failure.or(shrunken);
        }
        for log in &mut reads.logs {
            log.nodes = match &isrs {
                Ok(topics) => Ok(in_sync_nodes(topics, &variant.record.brokers, log)),
                Err(why) => Err(why.clone()),
            };
        }
        Ok(reads)
    })?;
    let polled = variants.iter().map(|variant| variant.counters().polled.load(Ordering::Relaxed));
    let polled = grouped(polled.sum::<u64>());
    progress.phase("judge", &format!("readers received at least {polled} records in total"));
    Ok(reads)
}

/// The result of [`finish_consumers`].
struct CatchUp {
    /// The logs that do not exist any more.
    vanished: Vec<LogRef>,
    /// Why the wait for the consumers had no result.
    failure: Option<String>,
}

/// Lets the live consumers catch up, and ends them.
fn finish_consumers(
    variant: &mut ActiveVariant,
    interrupted: &dyn Fn() -> bool,
) -> Result<CatchUp> {
    // A group is stuck only if the same members have waited for `time.settle`.
    variant.load.stop_replacing_members()?;
    variant.record_phase(Phase::CatchUp);
    let (bootstrap, context) = (&variant.bootstrap, &variant.context);
    let vanished = vanished::logs(bootstrap, context);
    let mut caught_up = Ok(());
    if vanished.is_empty() && !variant.has_failed_driver() {
        let mut admin = LogAdminClient::new(bootstrap, context, interrupted);
        caught_up = variant.workload.catch_up(context, &variant.load, &mut admin, interrupted);
    }
    variant.record_phase(Phase::FinalReads);
    variant.load.finish_readers()?;
    Ok(CatchUp { vanished, failure: caught_up.err().map(|error| format!("{error:#}")) })
}

/// Determines the bounds of every log, and has the workload read up to them. Returns the logs whose
/// end is known, with their `nodes` still empty.
fn read_logs(
    admin: &mut Admin,
    variant: &ActiveVariant,
    vanished: &[LogRef],
    faults_may_trim: bool,
    interrupted: &dyn Fn() -> bool,
) -> Result<Vec<FinalLog>> {
    let (context, limit) = (&variant.context, variant.context.settings.settle_max);
    let (mut final_logs, mut bounds) = (Vec::new(), Vec::new());
    vanished.iter().for_each(|log| context.history.note(Event::LogVanished { log: *log }));
    for (topic_ref, topic) in context.current_topics() {
        let mut known = BTreeMap::new();
        // The partitions that have vanished are always the last ones of their topic.
        let first_vanished = vanished.iter().find(|log| log.topic == topic_ref);
        let partitions = first_vanished.map_or(context.topic.partitions(), |log| log.partition);
        if partitions == 0 {
            continue;
        }
        // Without bounds in the history, the checker reports `unknown` with the reason.
        let _ = wait_for("the ends of all logs are known", limit, interrupted, || {
            log_bounds::determine(admin, &topic.name, partitions, &mut known)
        });
        for (&partition, &found) in &known {
            let log = LogRef { topic: topic_ref, partition };
            record_bounds(context, log, found);
            let end = found.end;
            let cleanup = cleanup(topic, found.start > 0 || faults_may_trim);
            final_logs.push(FinalLog {
                log,
                topic: topic.name.clone(),
                end,
                cleanup,
                nodes: Ok(Vec::new()),
            });
        }
        bounds.push(TopicBounds { topic_ref, topic, partitions, logs: known });
    }
    variant.workload.final_reads(context, &bounds)?;
    bounds.iter().for_each(|topic| record_removals(admin, context, topic));
    Ok(final_logs)
}

/// The topics whose ISRs determine the replicas to compare. After a recovery, a single response
/// with a smaller ISR is not enough: a restarted broker may still have older metadata.
fn final_isrs(
    mut describe: impl FnMut() -> Result<Vec<Topic>, AdminError>,
    names: &[String],
    has_recovered: bool,
    limit: Duration,
    interrupted: &dyn Fn() -> bool,
) -> Result<Vec<Topic>, String> {
    let partitions_min = 1;
    let in_sync = || topics::select_in_sync(describe()?, names, partitions_min);
    if has_recovered && let Ok(full) = wait_for("every ISR is full", limit, interrupted, in_sync) {
        return Ok(full);
    }
    wait_for("the ISRs are known", limit, interrupted, describe)
        .map_err(|error| format!("{error:#}"))
}

/// Names the first ISR that is not full. The replicas outside of it are not compared.
fn shrunken_isr(topics: &[Topic]) -> Option<String> {
    topics.iter().find_map(|topic| {
        let shrunken = topic
            .partitions
            .iter()
            .find(|partition| partition.isr.len() < partition.replicas.len())?;
        let (name, partition) = (&topic.name, shrunken.partition);
        Some(format!("the ISR of {name}-{partition} is not full after the final reads"))
    })
}

/// The age that the oldest topic can have after the final reads and the comparison of replicas,
/// each of which may take `read_max`.
fn age_ms_max(context: &Context) -> i64 {
    let ages_ms = context.topics.iter().map(|topic| wall_ms() - topic.created_wall_ms);
    let following_ms = (context.settings.read_max.as_millis() as u64).saturating_mul(2);
    ages_ms.max().unwrap_or(0).saturating_add_unsigned(following_ms)
}

/// What the replicas of a log may have removed. [`Reads::final_logs`] adds retention.
fn cleanup(topic: &CreatedTopic, may_be_trimmed: bool) -> Cleanup {
    if topic.settings.is_compacted() {
        Cleanup::Compacted
    } else if topic.settings.is_tiered() {
        Cleanup::Tiered
    } else if may_be_trimmed {
        Cleanup::Trimmed
    } else {
        Cleanup::Nothing
    }
}

fn record_bounds(context: &Context, log: LogRef, bounds: LogBounds) {
    let LogBounds { leader_epoch, start, end } = bounds;
    context.history.note(Event::LogBounds { log, leader_epoch, start, end, settled: true });
}

/// Records the starts and leader epochs of logs again if they have moved: retention may have
/// removed records before any reader received them.
fn record_removals(admin: &mut Admin, context: &Context, known: &TopicBounds<'_>) {
    let mut current = BTreeMap::new();
    // A log whose start is not known keeps the previous one.
    let _ =
        log_bounds::determine(admin, &known.topic.name, context.topic.partitions(), &mut current);
    for (&partition, before) in &known.logs {
        let Some(now) = current.get(&partition) else { continue };
        if now.start > before.start || now.leader_epoch != before.leader_epoch {
            let log = LogRef { topic: known.topic_ref, partition };
            record_bounds(context, log, LogBounds { end: before.end, ..*now });
        }
    }
}

/// The nodes with an in-sync replica of the log, the leader first. They have all records below the
/// log's end, which was determined before.
fn in_sync_nodes(topics: &[Topic], brokers: &BTreeMap<String, i32>, log: &FinalLog) -> Vec<String> {
    let named = topics.iter().filter(|topic| topic.name == log.topic);
    let mut partitions = named.flat_map(|topic| &topic.partitions);
    let Some(state) = partitions.find(|state| state.partition == log.log.partition) else {
        return Vec::new();
    };
    let mut nodes = Vec::from_iter(brokers.iter().filter(|(_, id)| state.isr.contains(id)));
    nodes.sort_by_key(|(_, id)| **id != state.leader);
    nodes.into_iter().map(|(name, _)| name.clone()).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use admin::Partition;

    /// The topic `events`, with so many of its three replicas in sync.
    fn topic(in_sync: i32) -> Topic {
        let (replicas, isr) = (vec![1, 2, 3], Vec::from_iter(1..=in_sync));
        let (offline, elr, id) = Default::default();
        let partition =
            Partition { partition: 0, leader: 1, leader_epoch: 0, replicas, isr, offline, elr };
        Topic { name: "events".into(), id, internal: false, partitions: vec![partition] }
    }

    #[test]
    fn after_a_recovery_older_metadata_leaves_no_replica_out_of_the_comparison() {
        for (has_recovered, limit, expected) in
            [(true, Duration::MAX, 3), (true, Duration::ZERO, 2), (false, Duration::MAX, 1)]
        {
            // The third response comes from a broker that does not know the topic yet.
            let mut responses = [Some(1), Some(2), None, Some(3)].into_iter();
            let describe = || Ok(Vec::from_iter(responses.next().unwrap().map(topic)));
            let names = ["events".to_string()];
            let topics = final_isrs(describe, &names, has_recovered, limit, &|| false).unwrap();
            assert_eq!(topics[0].partitions[0].isr.len(), expected);
            assert_eq!(shrunken_isr(&topics).is_some(), expected < 3);
        }
    }
}
