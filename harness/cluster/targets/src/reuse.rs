//! The requests between two runs on one local cluster.

use crate::{external, topics};
use admin::{Admin, Bootstrap};
use anyhow::Result;
use plan::Plan;
use running_time::{WaitError, wait_for};
use std::time::Duration;

const REQUEST_TIMEOUT: Duration = Duration::from_secs(5);

/// Waits until every voter fetches, and every replica is in sync, also of internal topics.
///
/// # Errors
/// `limit` has passed, or the wait is interrupted.
pub fn wait_for_health(
    bootstrap: &Bootstrap,
    limit: Duration,
    interrupted: &dyn Fn() -> bool,
) -> Result<()> {
    let mut admin = Admin::new(bootstrap, REQUEST_TIMEOUT);
    wait_for("every replica and voter is in sync", limit, interrupted, || {
        let cluster = admin.cluster(None).map_err(|error| WaitError::Retry(error.to_string()))?;
        let has_voters = true;
        let problem = external::health::why_unhealthy(&mut admin, has_voters, &cluster.topics);
        problem.map_or(Ok(()), |problem| Err(WaitError::Retry(problem)))
    })?;
    Ok(())
}

/// Deletes the topics of a run.
///
/// # Errors
/// A topic cannot be deleted. The others are deleted all the same.
pub fn delete_topics(plan: &Plan, bootstrap: &Bootstrap) -> Result<()> {
    Ok(external::delete_topics(&mut Admin::new(bootstrap, REQUEST_TIMEOUT), &topics::names(plan))?)
}
