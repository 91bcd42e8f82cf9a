//! The settings of an application's consumer, as far as the consumers of a workload can have them.

use super::number;
use crate::parse::raw::{RawCommits, RawGroupProtocol, RawWorkload};
use crate::plan::{Consumers, Plan, WorkloadName};
use crate::present::{PresentConsumer, Properties};
use model::settings::{Commits, GroupProtocol, Isolation};

pub(super) const PATHS: &[&str] = &["workload.commits", "workload.group_protocol"];
const SESSION: &str = "session.timeout.ms";
const HEARTBEAT: &str = "heartbeat.interval.ms";
const POLL: &str = "max.poll.interval.ms";
const STRATEGY: &str = "partition.assignment.strategy";
const ASSIGNOR: &str = "group.remote.assignor";
const GROUP_PROPERTIES: [&str; 6] =
    [SESSION, HEARTBEAT, POLL, STRATEGY, ASSIGNOR, "auto.commit.interval.ms"];
// The defaults of librdkafka and of the Java client, which are the same.
const SESSION_DEFAULT_MS: u64 = 45_000;
const HEARTBEAT_DEFAULT_MS: u64 = 3_000;
const POLL_DEFAULT_MS: u64 = 300_000;

fn commits(consumer: &PresentConsumer) -> Commits {
    if consumer.auto_commit { Commits::Automatic } else { Commits::After }
}

/// The consumer's value for the key of a plan at this path.
pub(super) fn value(consumer: &PresentConsumer, path: &str) -> Option<String> {
    match path {
        "workload.commits" => Some(commits(consumer).as_str().into()),
        "workload.group_protocol" => Some(consumer.group_protocol.as_str().into()),
        _ => None,
    }
}

/// Gives the missing keys the consumer's values. Returns whether the given keys have them too.
pub(super) fn fill(consumer: &PresentConsumer, name: WorkloadName, raw: &mut RawWorkload) -> bool {
    let mut is_unchanged = true;
    if name.consumers() == Consumers::Group {
        let commits = raw.commits.get_or_insert(RawCommits(commits(consumer))).0;
        is_unchanged &= (commits == Commits::Automatic) == consumer.auto_commit;
    }
    if matches!(name.consumers(), Consumers::Group | Consumers::Copiers) {
        let protocol = consumer.group_protocol;
        is_unchanged &= raw.group_protocol.get_or_insert(RawGroupProtocol(protocol)).0 == protocol;
    }
    is_unchanged
}

/// Gives the plan's consumers the application's properties that they can have, and adds the others
/// to the plan's list of what is not checked.
pub(super) fn configure(consumer: &PresentConsumer, plan: &mut Plan) {
    let name = plan.workload.name;
    let is_other_kind = matches!(name.consumers(), Consumers::ShareGroup | Consumers::Streams);
    if is_other_kind || plan.workload.consumers == 0 {
        let item = "the application's consumer: the plan has no such consumers; use the workload \
                    `groups`";
        plan.application.not_checked.push(item.into());
        return;
    }
    let mut properties = consumer.properties.clone();
    let mut items = vec![about_commits(plan)];
    match name.has_group() {
        true => items.extend(fit_to_group(&mut properties, plan)),
        false => properties.retain(|key, _| !GROUP_PROPERTIES.contains(&key.as_str())),
    }
    if consumer.isolation == Isolation::ReadUncommitted
        && name.isolation() == Isolation::ReadCommitted
    {
        items.push(
            "isolation.level=read_uncommitted, with which the application reads aborted records: \
             the promises about transactions apply only to read_committed, which the run uses"
                .into(),
        );
    } else {
        plan.application.isolation = Some(consumer.isolation);
    }
    plan.application.consumer_properties = properties;
    plan.application.not_checked.extend(items);
}

/// What the run does not check about the application's commits.
fn about_commits(plan: &Plan) -> String {
    match plan.workload.name.consumers() {
        Consumers::Group => "whether the application processes each record before its offset is \
                             committed: that depends on its code"
            .into(),
        _ => format!(
            "the application's commits and rebalances: those of the workload `{}` differ; use the \
             workload `groups`",
            plan.workload.name.as_str()
        ),
    }
}

/// Removes the properties with which a member would not start, and returns why.
fn fit_to_group(properties: &mut Properties, plan: &Plan) -> Vec<String> {
    let session_ms = number(properties, SESSION).unwrap_or(SESSION_DEFAULT_MS);
    let poll_ms = number(properties, POLL).unwrap_or(POLL_DEFAULT_MS);
    let mut items = Vec::new();
    let mut remove = |names: &[&str], why: &str| {
        let had = names.iter().copied().filter(|name| properties.remove(*name).is_some());
        let had = Vec::from_iter(had).join(", ");
        if !had.is_empty() {
            items.push(format!("the consumer's {had}: {why}"));
        }
    };
    let is_classic = plan.workload.group_protocol != Some(GroupProtocol::Consumer);
    let foreign: &[&str] = if is_classic { &[ASSIGNOR] } else { &[SESSION, HEARTBEAT, STRATEGY] };
    remove(foreign, "the group has another protocol");
    if plan.max_poll_interval().is_some() {
        remove(&[SESSION, HEARTBEAT, POLL], "the fault `stall-consumer` sets the timeouts");
    } else if is_classic && poll_ms < session_ms {
        remove(&[SESSION, HEARTBEAT, POLL], "librdkafka allows no session above the poll interval");
    }
    // If the application sets either the session timeout or the heartbeat interval, both are set:
    // the profile's value for the other one may not fit.
    if properties.contains_key(SESSION) || properties.contains_key(HEARTBEAT) {
        properties.insert(SESSION.into(), session_ms.to_string());
        properties.entry(HEARTBEAT.into()).or_insert(HEARTBEAT_DEFAULT_MS.to_string());
    }
    items
}
