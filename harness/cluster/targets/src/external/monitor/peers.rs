//! Finds out whether the other brokers can reach a broker that has had a fault.
//!
//! A follower opens all its connections itself, so it rejoins every ISR even if nothing can connect
//! to it. That shows only when it leads a partition. So it gets one, in a temporary topic.

use super::Shared;
use super::state::{Reach, Sample};
use admin::{Admin, AdminError, NewTopic, OffsetSpec};
use model::settings::Acks;
use running_time::background::Stop;
use running_time::{Instant, wait_for, wall_ms};
use std::time::Duration;

const INTERVAL: Duration = Duration::from_millis(100);
/// The time limit of the first test. After it another topic is tried, for twice as long: followers
/// may wait longer between two fetches.
const FIRST_ATTEMPT: Duration = Duration::from_secs(10);
const REPLICAS: usize = 3;

pub struct Prober {
    pub admin: Admin,
    /// The run's topic, which has passed the cluster's policy.
    pub planned: NewTopic,
    pub brokers: Vec<i32>,
    pub shared: Shared,
}

impl Prober {
    /// Runs until the monitor stops. Returns the topics that may still exist.
    pub fn run(mut self, stop: &Stop) -> Vec<String> {
        let (mut left, mut count) = (Vec::new(), 0);
        let mut limit = FIRST_ATTEMPT;
        while stop.sleep(INTERVAL) {
            let Some(broker) = self.shared.lock().state.peers.due() else { continue };
            count += 1;
            // MirrorMaker's default `topics.exclude` has this suffix.
            let name = format!("{}-peers-{count}.replica", self.planned.name);
            let began = Instant::now();
            let reach = self.probe(broker, &name, limit, stop);
            limit = if matches!(reach, Reach::NotFetched) { 2 * limit } else { FIRST_ATTEMPT };
            if crate::external::delete_topics(&mut self.admin, std::slice::from_ref(&name)).is_err()
            {
                left.push(name);
            }
            self.shared.record(began, Sample::Peers { broker, reach });
        }
        left
    }

    /// Creates the topic `name` with this broker as its leader, and waits until the followers have
    /// fetched a record.
    fn probe(&mut self, broker: i32, name: &str, limit: Duration, stop: &Stop) -> Reach {
        let mut created = None;
        let Prober { admin, planned, brokers, .. } = self;
        let is_stopped = || stop.is_set();
        let mut attempt = || {
            let replicas = match &created {
                Some(replicas) => replicas,
                None => created.insert(create(admin, name, planned, broker, brokers)?),
            };
            replicate(admin, name, replicas)
        };
        let reach = wait_for("its peers have a record", limit, &is_stopped, || match attempt() {
            Ok(Reach::NotFetched) => Err(String::new()),
            Ok(reach) => Ok(reach),
            Err(error) if is_refusal(&error) => Ok(Reach::Unknown(error.to_string())),
            Err(error) => Err(error.to_string()),
        });
        reach.unwrap_or(Reach::NotFetched)
    }
}

/// Whether the cluster refuses the test. An existing topic is no refusal, because a creation that
/// has timed out may have succeeded.
fn is_refusal(error: &AdminError) -> bool {
    !error.is_retriable() && !error.has_code("TOPIC_ALREADY_EXISTS")
}

/// Creates the topic, with `min.insync.replicas=1` or, if the cluster refuses that, with the
/// settings of `planned`. Returns the replicas, of which `leader` is the first.
fn create(
    admin: &mut Admin,
    name: &str,
    planned: &NewTopic,
    leader: i32,
    brokers: &[i32],
) -> Result<Vec<i32>, AdminError> {
    let count = REPLICAS.max(planned.replication_factor.into()).min(brokers.len());
    let from_leader = brokers.iter().copied().cycle().skip_while(|id| *id != leader);
    let placement = [Vec::from_iter(from_leader.take(count))];
    let like_planned = NewTopic { name: name.into(), ..planned.clone() };
    let settings = [("min.insync.replicas".into(), "1".into())].into();
    match admin.create_topic_on(&NewTopic { settings, ..like_planned.clone() }, &placement) {
        Err(error) if is_refusal(&error) => admin.create_topic_on(&like_planned, &placement)?,
        created => created?,
    };
    Ok(placement.concat())
}

/// Appends a record to the topic, and checks that every follower has one.
fn replicate(admin: &mut Admin, name: &str, replicas: &[i32]) -> Result<Reach, AdminError> {
    let (leader, followers) = (replicas[0], &replicas[1..]);
    let describe = |admin: &mut Admin| {
        let topic = admin.topic_known_to(leader, name);
        topic.map(|topic| topic.and_then(|mut topic| topic.partitions.pop()))
    };
    let Some(partition) = describe(admin)? else { return Ok(Reach::NotFetched) };
    if partition.replicas != replicas {
        return Ok(Reach::Unknown("the cluster ignores the assignment of replicas".into()));
    }
    admin.append(leader, name, Acks::All, wall_ms())?;
    // The leader also acknowledges a record after it has removed its followers from the ISR. An
    // earlier record of this topic suffices: a cluster may acknowledge before its followers fetch.
    for follower in followers {
        // Not every implementation reports the offsets of followers.
        let ends = admin.offsets(*follower, name, &[0], OffsetSpec::LogEnd).unwrap_or_default();
        if ends.into_iter().any(|(_, end)| end.is_ok_and(|(end, _)| end == 0)) {
            return Ok(Reach::NotFetched);
        }
    }
    let is_in_sync =
        describe(admin)?.is_some_and(|partition| partition.isr.len() == replicas.len());
    Ok(if is_in_sync { Reach::Fetched } else { Reach::NotFetched })
}
