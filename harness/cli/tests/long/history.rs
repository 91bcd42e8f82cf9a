//! Reads the history of a run: the events of its clients in order, as JSON
//! (`docs/reference/history.md`).

use crate::sandbox::{Sandbox, read_json_lines};
use serde_json::Value;

pub struct History(Vec<Value>);

impl History {
    /// Reads the history of a plan's newest run, and converts it to `history.jsonl` in the test's
    /// directory.
    #[track_caller]
    pub fn read(sandbox: &Sandbox, plan: &str) -> History {
        let history = sandbox.latest(plan).join("history.hwh");
        let history = history.to_str().expect("a path in UTF-8");
        sandbox.run(["history", "convert", history, "history.jsonl"]).code(0);
        History(read_json_lines(&sandbox.path("history.jsonl")))
    }

    /// All events of one kind, in order.
    pub fn events(&self, event: &str) -> Vec<&Value> {
        self.0.iter().filter(|line| line["event"] == event).collect()
    }

    /// The successive values of a topic setting.
    pub fn topic_setting(&self, name: &str) -> Vec<&Value> {
        let is_change = |line: &&Value| line["event"] == "topic" || line["event"] == "settings";
        self.0.iter().filter(is_change).map(|line| &line["settings"][name]).collect()
    }
}

/// The time of an event in milliseconds since the start of the run, on the same clock as faults and
/// observations.
pub fn at_ms(event: &Value) -> u64 {
    event["mono_ns"].as_u64().expect("every event has its time") / 1_000_000
}
