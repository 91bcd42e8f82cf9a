//! The state of a watch and the result of a night in Prometheus's text format
//! (docs/guide/monitoring.md). A value that is not known has no sample.

use crate::count::Count;
use crate::nights::{Night, NightRun};
use model::objective::ObjectiveStatus;
use model::verdict::VerdictKind;
use std::collections::BTreeMap;
use std::fmt::Display;

/// The HTTP `Content-Type` of these metrics.
pub const CONTENT_TYPE: &str = "text/plain; version=0.0.4";

/// The counters and gauges of a running `highwater watch`.
pub struct Watched {
    /// Those that were acknowledged, have failed, and are indeterminate.
    pub sends: [u64; 3],
    /// The longest time since a partition's last acknowledgement.
    pub outage_ms: u64,
    pub truncations: u64,
    pub events: u64,
    pub open_events: u64,
}

/// The metrics of a watch, whose names begin with `highwater_watch_`.
pub fn watch(state: &Watched) -> String {
    let outcomes = ["ok", "fail", "indeterminate"].map(|outcome| label("outcome", outcome));
    [
        family(
            "watch_sends_total",
            "Sends by their outcome.",
            outcomes.into_iter().zip(state.sends),
        ),
        single(
            "watch_outage_seconds",
            "The longest time since a partition's last acknowledgement.",
            state.outage_ms as f64 / 1e3,
        ),
        single(
            "watch_truncations_total",
            "Losses of acknowledged records seen so far.",
            state.truncations,
        ),
        single("watch_events_total", "Restarts, outages, ISR shrinks and elections.", state.events),
        single("watch_open_events", "Events that have not ended.", state.open_events),
    ]
    .concat()
}

/// The metrics of a night, of its audits and of its runs.
pub fn night(night: &Night) -> String {
    let verdicts =
        [VerdictKind::Held, VerdictKind::NotPromised, VerdictKind::Unknown, VerdictKind::Broken];
    let verdicts =
        verdicts.map(|kind| (label("verdict", kind.as_str()), u8::from(kind == night.verdict)));
    let of_runs = |name, help, value: fn(&NightRun) -> Option<f64>| {
        family(
            name,
            help,
            night.runs.iter().filter_map(|run| Some((label("plan", &run.cell), value(run)?))),
        )
    };
    let audits = night.audits.iter().map(|audit| {
        (label("cluster", &audit.cluster), u8::from(audit.status == crate::audit::Status::Passed))
    });
    let unmet = night.objectives().filter(|result| result.status != ObjectiveStatus::Met).count();
    [
        single(
            "night_start_timestamp_seconds",
            "When the last night began.",
            night.started_wall_ms / 1_000,
        ),
        family("night_verdict", "1 for the verdict of the last night.", verdicts),
        single("night_open_findings", "Earlier findings that are not resolved.", night.open.len()),
        single("night_unmet_objectives", "Objectives that were missed, or are unknown.", unmet),
        family("audit_passed", "1 if the audit was complete and found no open risk.", audits),
        of_runs("run_lost_records", "Records that were lost, at least.", |run| match run.lost() {
            Count::Known(count) | Count::AtLeast(count) => Some(count as f64),
            Count::Unknown => None,
        }),
        of_runs("run_availability_ratio", "Sends that were acknowledged in time.", |run| {
            Some(run.measures?.availability)
        }),
        of_runs("run_longest_outage_seconds", "The longest outage of writes.", |run| {
            Some(run.measures?.longest_outage_ms as f64 / 1e3)
        }),
    ]
    .concat()
}

fn label(name: &str, value: &str) -> String {
    let value = value.replace('\\', "\\\\").replace('"', "\\\"").replace('\n', "\\n");
    format!("{{{name}=\"{value}\"}}")
}

fn single(name: &str, help: &str, value: impl Display) -> String {
    family(name, help, [(String::new(), value)])
}

fn family(
    name: &str,
    help: &str,
    samples: impl IntoIterator<Item = (String, impl Display)>,
) -> String {
    let kind = if name.ends_with("_total") { "counter" } else { "gauge" };
    let mut text = format!("# HELP highwater_{name} {help}\n# TYPE highwater_{name} {kind}\n");
    // A repeated series would make the whole text invalid.
    for (labels, value) in BTreeMap::from_iter(samples) {
        text += &format!("highwater_{name}{labels} {value}\n");
    }
    text
}
