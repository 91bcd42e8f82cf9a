//! Measures the availability of metadata: sends describe requests continuously, and reports when
//! brokers stop and begin to respond to them.
//!
//! Each kind of request has its own thread, so that one without a response delays no other. Only
//! public APIs and the run's own topics are used. Time in which the harness did not run, and the
//! request that it interrupted, are left out.

use super::pollers::Pollers;
use admin::{Admin, Bootstrap};
use analysis::measure::OUTAGE_MS_MIN;
use model::cluster::{DescribeRequest, Observation};
use running_time::background::Stop;
use running_time::{Clock, Instant};
use std::time::Duration;

/// The interval between requests: every outage that counts contains at least one.
const INTERVAL: Duration = Duration::from_millis(OUTAGE_MS_MIN);
/// The interval while there is no response.
const RETRY_INTERVAL: Duration = Duration::from_millis(50);
/// The time for one broker. Other brokers can respond while one is stalled.
const TIMEOUT: Duration = Duration::from_millis(400);

/// Starts the probes. `see` receives the changes, from the probes' threads.
pub fn start(
    bootstrap: &Bootstrap,
    topics: &[String],
    clock: Clock,
    see: impl Fn(Observation) + Clone + Send + 'static,
) -> Pollers {
    let mut probes = Pollers::default();
    for request in [DescribeRequest::Topics, DescribeRequest::Quorum] {
        let (admin, topics, see) = (Admin::new(bootstrap, TIMEOUT), topics.to_vec(), see.clone());
        probes
            .spawn("describe-probe", move |stop| probe(request, admin, &topics, clock, stop, see));
    }
    probes
}

fn probe(
    request: DescribeRequest,
    mut admin: Admin,
    topics: &[String],
    clock: Clock,
    stop: &Stop,
    see: impl Fn(Observation),
) {
    let names: Vec<&str> = topics.iter().map(String::as_str).collect();
    let mut answers = Answers::default();
    loop {
        let (resumed, sent, sent_ms) = (running_time::resumed(), Instant::now(), clock.ms());
        let result = match request {
            DescribeRequest::Topics => admin.cluster(Some(&names)).map(drop),
            DescribeRequest::Quorum => admin.quorum().map(drop),
        };
        if running_time::resumed() != resumed {
            answers.interrupted();
        } else {
            for (at_ms, answered) in answers.update(sent_ms, clock.ms(), result.is_ok()) {
                see(Observation::Describe { at_ms, request, answered });
            }
        }
        let pause = match result {
            Err(error) if error.is_retriable() => RETRY_INTERVAL,
            // Describing many partitions loads the brokers, so a slow request gets a longer pause.
            _ => INTERVAL.max(sent.elapsed() * 4),
        };
        if !stop.sleep(pause) {
            return;
        }
    }
}

/// Whether requests get responses.
#[derive(Default)]
struct Answers {
    /// When the first request without a response was sent.
    waiting_since_ms: Option<u64>,
    /// The last reported state; `None`: there was no response yet.
    answered: Option<bool>,
}

impl Answers {
    /// Adds the result of a request. Returns the changes that it shows: each has a time, and
    /// whether requests get responses from then on.
    fn update(&mut self, sent_ms: u64, now_ms: u64, is_answered: bool) -> Vec<(u64, bool)> {
        let mut changes = Vec::new();
        let since_ms = *self.waiting_since_ms.get_or_insert(sent_ms);
        if self.answered == Some(true) && now_ms.saturating_sub(since_ms) >= OUTAGE_MS_MIN {
            changes.push((since_ms, false));
            self.answered = Some(false);
        }
        if is_answered {
            self.waiting_since_ms = None;
            if self.answered != Some(true) {
                changes.push((now_ms, true));
                self.answered = Some(true);
            }
        }
        changes
    }

    /// The harness did not run during the last request, so its result says nothing about the
    /// cluster.
    fn interrupted(&mut self) {
        self.waiting_since_ms = None;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_outage_lasts_from_the_first_request_without_an_answer_to_the_next_answer() {
        let mut answers = Answers::default();
        assert_eq!(answers.update(0, 400, false), [], "the cluster has not answered yet");
        assert_eq!(answers.update(450, 460, true), [(460, true)]);
        assert_eq!(answers.update(700, 800, false), []);
        assert_eq!(answers.update(850, 900, true), [], "too short");
        assert_eq!(answers.update(1_000, 1_100, false), []);
        assert_eq!(answers.update(1_150, 1_550, false), [(1_000, false)]);
        assert_eq!(answers.update(1_600, 2_000, false), []);
        assert_eq!(answers.update(2_050, 2_060, true), [(2_060, true)]);
        assert_eq!(answers.update(3_000, 3_300, true), [(3_000, false), (3_300, true)], "late");
    }

    #[test]
    fn a_request_during_which_the_harness_paused_begins_no_outage() {
        let mut answers = Answers::default();
        answers.update(0, 1, true);
        assert_eq!(answers.update(1_000, 1_100, false), []);
        answers.interrupted();
        assert_eq!(answers.update(1_300, 1_310, true), []);
    }
}
