//! Collects the metrics of every node during a run.
//!
//! Each node has its own thread, which sends a request every [`EVERY_MS`] and waits at most
//! [`WITHIN`] for the response: a node that is dead, stopped or cut off delays no other request. A
//! missing response is recorded as such, and not as zero. Nodes that do not belong to the cluster,
//! such as spares, are not asked. If the file cannot be written, the collection ends and the run
//! continues.

mod scrape;
mod text;

use super::pollers::Pollers;
use analysis::metrics::EVERY_MS;
use anyhow::{Context, Result};
use model::metrics::{Scrape, ScrapeResult};
use running_time::background::Stop;
use running_time::{Clock, Instant};
use std::fs::File;
use std::io::Write;
use std::net::SocketAddr;
use std::path::Path;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;
use targets::ExcludedNodes;

/// Timeout of a request. It is shorter than [`EVERY_MS`], so that all nodes are asked equally
/// often.
const WITHIN: Duration = Duration::from_millis(900);
/// Timeout of the last request, which shows the final state.
const LAST_WITHIN: Duration = Duration::from_secs(5);

/// The running collection.
pub struct Collection {
    pollers: Pollers,
    lines: Arc<Lines>,
}

/// Collects the metrics of these nodes, except those in `excluded`, until [`Collection::stop`].
pub fn start(
    nodes: Vec<(String, SocketAddr)>,
    excluded: ExcludedNodes,
    clock: Clock,
    path: &Path,
) -> Result<Collection> {
    let file = File::create(path).with_context(|| format!("cannot create {}", path.display()))?;
    let lines = Arc::new(Lines { file: Mutex::new(Ok(file)) });
    let mut pollers = Pollers::default();
    for (node, address) in nodes {
        let (name, lines, excluded) = (format!("metrics-{node}"), lines.clone(), excluded.clone());
        pollers.spawn(&name, move |stop| {
            scrape_until_stopped(&node, address, &excluded, clock, &lines, stop)
        });
    }
    Ok(Collection { pollers, lines })
}

impl Collection {
    /// Ends the collection. Returns the error if the file could not be written completely.
    pub fn stop(self) -> Option<String> {
        drop(self.pollers);
        let file = self.lines.file.lock().unwrap_or_else(PoisonError::into_inner);
        file.as_ref().err().cloned()
    }
}

/// The file that all threads write to, or the error that ended the collection.
struct Lines {
    file: Mutex<Result<File, String>>,
}

impl Lines {
    /// Returns whether the collection can continue.
    fn write(&self, scrape: &Scrape) -> bool {
        let mut file = self.file.lock().unwrap_or_else(PoisonError::into_inner);
        let Ok(open) = file.as_mut() else { return false };
        let mut line = serde_json::to_vec(scrape).unwrap_or_default();
        line.push(b'\n');
        match open.write_all(&line) {
            Ok(()) => true,
            Err(error) => {
                *file = Err(error.to_string());
                false
            }
        }
    }
}

fn scrape_until_stopped(
    node: &str,
    address: SocketAddr,
    excluded: &ExcludedNodes,
    clock: Clock,
    lines: &Lines,
    stop: &Stop,
) {
    loop {
        let wait = Duration::from_millis(until_next(clock.ms()));
        // The last request shows the final state.
        let is_last = !stop.sleep(wait);
        if excluded.contains(node) {
            if is_last {
                return;
            }
            continue;
        }
        let (at_ms, begun) = (clock.ms(), Instant::now());
        let result = match scrape::get(address, if is_last { LAST_WITHIN } else { WITHIN }) {
            Ok(text) => ScrapeResult::Values(text::series(&text)),
            Err(why) => ScrapeResult::Error(why),
        };
        let took_ms = u64::try_from(begun.elapsed().as_millis()).unwrap_or(u64::MAX);
        let scrape = Scrape { at_ms, node: node.to_string(), took_ms, result };
        if !lines.write(&scrape) || is_last {
            return;
        }
    }
}

/// Time until the middle of the next second of the run. All nodes are asked at that time, so a
/// second without a response from a node is one in which it did not respond in time.
fn until_next(now_ms: u64) -> u64 {
    let half = EVERY_MS / 2;
    (now_ms + half) / EVERY_MS * EVERY_MS + half - now_ms
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::collections::BTreeMap;

    #[test]
    fn requests_are_sent_in_the_middle_of_each_second() {
        let waits = [(0, 500), (499, 1), (500, 1_000), (501, 999), (1_400, 100), (1_499, 1)];
        for (now_ms, wait_ms) in waits {
            assert_eq!(until_next(now_ms), wait_ms, "at {now_ms}");
        }
    }

    #[test]
    fn a_stopped_node_delays_no_other_request_and_excluded_nodes_are_not_asked() {
        // The kernel accepts connections for a stopped process, which never responds.
        let stopped = std::net::TcpListener::bind("127.0.0.1:0").expect("a port");
        let free = std::net::TcpListener::bind("127.0.0.1:0").expect("a port");
        let dead = free.local_addr().expect("an address");
        drop(free);
        let dir = tempfile::tempdir().expect("a directory");
        let path = dir.path().join(analysis::metrics::FILE);
        let nodes = vec![
            ("n1".to_string(), stopped.local_addr().expect("an address")),
            ("n2".to_string(), dead),
            ("s1".to_string(), dead),
        ];
        let excluded = ExcludedNodes::default();
        excluded.exclude("s1");
        let collection = start(nodes, excluded, Clock::start(), &path).expect("it starts");
        assert_eq!(collection.stop(), None);
        let text = std::fs::read_to_string(&path).expect("the file");
        let mut errors: BTreeMap<String, String> = BTreeMap::new();
        for line in text.lines() {
            let scrape: Scrape = serde_json::from_str(line).expect("a line");
            let ScrapeResult::Error(why) = scrape.result else { panic!("{scrape:?}") };
            errors.insert(scrape.node, why);
        }
        assert_eq!(errors.keys().collect::<Vec<_>>(), ["n1", "n2"]);
        // The last request has a longer timeout.
        assert_eq!(errors["n1"], "no response within 5000 ms");
    }
}
