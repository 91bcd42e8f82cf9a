//! Finds the partitions of a run that no longer exist after healing.
//!
//! A partition has vanished only if every broker says so: a single one may have old metadata, and
//! an error proves nothing. A topic that the cluster has created again for a producer may have
//! fewer partitions; the final reads show what the others contain.

use admin::{Admin, Bootstrap};
use model::history::LogRef;
use std::time::Duration;
use suite::Context;

pub fn logs(bootstrap: &Bootstrap, context: &Context) -> Vec<LogRef> {
    let mut admin = Admin::new(bootstrap, Duration::from_secs(5));
    let expected = context.topic.partitions();
    let mut logs = Vec::new();
    for (topic, created) in context.current_topics() {
        let left = partitions_left(&mut admin, &created.name, expected).unwrap_or(expected);
        logs.extend((left..expected).map(|partition| LogRef { topic, partition }));
    }
    logs
}

/// The most partitions that any broker knows; `None`: one knows all of them, or did not say.
fn partitions_left(admin: &mut Admin, topic: &str, expected: u32) -> Option<u32> {
    let mut most = None;
    let brokers = admin.cluster(Some(&[])).ok()?.brokers;
    for broker in brokers {
        let known = admin.topic_known_to(broker.id, topic).ok()?;
        let count = known.map_or(0, |topic| topic.partitions.len() as u32);
        if count >= expected {
            return None;
        }
        most = most.max(Some(count));
    }
    most
}
