//! Waits for a state of the cluster, with a time limit that leaves out the pauses of this process.

use crate::Instant;
use anyhow::{Result, anyhow};
use std::time::Duration;

/// Interval between two checks of an awaited state.
const POLL_INTERVAL: Duration = Duration::from_millis(25);
/// How often a pause of the harness restarts the time limit of a wait. With more pauses, the
/// verdict will be unknown.
const RESTARTS_MAX: u32 = 3;

/// Why an awaited state is not reached.
pub enum WaitError {
    /// It may still be reached.
    Retry(String),
    /// It cannot be reached any more.
    Fatal(String),
}

impl From<String> for WaitError {
    fn from(reason: String) -> WaitError {
        WaitError::Retry(reason)
    }
}

/// Calls `check` until it succeeds, fails for good, `limit` has passed, or `interrupted` returns
/// true. The error contains the last reason.
///
/// After a pause of the harness the limit starts again, and is longer by the pause: its proxies and
/// file systems had stopped too, and the cluster recovers from that.
///
/// # Errors
/// `check` returns a fatal error, the wait is interrupted, or the limit has passed.
pub fn wait_for<T, E: Into<WaitError>>(
    what: &str,
    limit: Duration,
    interrupted: &dyn Fn() -> bool,
    mut check: impl FnMut() -> Result<T, E>,
) -> Result<T> {
    let mut since = Instant::now();
    let mut restarts = 0;
    loop {
        let reason = match check().map_err(Into::into) {
            Ok(found) => return Ok(found),
            Err(WaitError::Fatal(reason)) => return Err(anyhow!(reason)),
            Err(WaitError::Retry(reason)) => reason,
        };
        if interrupted() {
            return Err(anyhow!("interrupted while waiting until {what}"));
        }
        if let Some(resumed) = crate::resumed()
            && resumed > since
            && restarts < RESTARTS_MAX
        {
            let pauses = crate::pauses_since(0);
            let pause = pauses.iter().rfind(|pause| pause.resumed == resumed);
            // What had stopped with the harness may need as long to catch up. So `since` may be in
            // the future, and no time elapses until then.
            since = resumed + pause.map_or(Duration::ZERO, |pause| pause.length);
            restarts += 1;
        }
        if since.elapsed() >= limit {
            return Err(anyhow!(
                "timed out after {:.0} s waiting until {what}: {reason}",
                limit.as_secs_f64()
            ));
        }
        std::thread::park_timeout(POLL_INTERVAL);
    }
}
