//! Excerpts of the nodes' logs for the report.

use reports::facts::{Excerpt, Facts};
use std::fs;
use store::RunDir;

/// Limits that keep the report small: excerpts, lines of an excerpt, characters of a line.
const EXCERPTS_MAX: usize = 24;
const LINES_MAX: usize = 30;
const LINE_CHARACTERS_MAX: usize = 300;
/// An excerpt covers this time before and after the fault.
const AROUND_MS: i64 = 2_000;

/// The log lines around each fault, from the nodes that it hit.
pub fn around_faults(run: &RunDir, facts: &Facts) -> Vec<Excerpt> {
    let mut excerpts = Vec::new();
    for fault in &facts.verdict.faults {
        let Some(at_ms) = fault.asked_ms else { continue };
        for node in &fault.nodes {
            if excerpts.len() == EXCERPTS_MAX {
                return excerpts;
            }
            let text = fs::read(run.node_dir(node).join("broker.log")).unwrap_or_default();
            let text = String::from_utf8_lossy(&text);
            let center = facts.info.started_wall_ms + (at_ms + paused_before(facts, at_ms)) as i64;
            let lines = around(&text, center);
            if !lines.is_empty() {
                let around = format!("fault {}: {}", fault.id, fault.name);
                excerpts.push(Excerpt { node: node.clone(), at_ms, around, lines });
            }
        }
    }
    excerpts
}

/// The real time until `at_ms` in which the harness did not run. The times of a run leave it out,
/// those of the nodes do not.
fn paused_before(facts: &Facts, at_ms: u64) -> u64 {
    let pauses = facts.verdict.harness_pauses.iter().filter(|pause| pause.until_ms <= at_ms);
    let allowance_ms = running_time::ALLOWANCE.as_millis() as u64;
    pauses.map(|pause| pause.length_ms.saturating_sub(allowance_ms)).sum()
}

/// The lines with a time close to `center_wall_ms`, and the lines without a time that follow them.
fn around(text: &str, center_wall_ms: i64) -> Vec<String> {
    let (from, to) = (stamp(center_wall_ms - AROUND_MS), stamp(center_wall_ms + AROUND_MS));
    let mut inside = false;
    let mut lines = Vec::new();
    for line in text.lines() {
        // Times such as `2026-11-21T07:34:00.123Z` are ordered like their text.
        if line.len() >= from.len() && line.as_bytes().first().is_some_and(u8::is_ascii_digit) {
            inside = line.get(..from.len()).is_some_and(|time| *time >= *from && *time <= *to);
        }
        if inside && lines.len() < LINES_MAX {
            lines.push(line.chars().take(LINE_CHARACTERS_MAX).collect());
        }
    }
    lines
}

/// A time as it begins a line of a node's log: `2026-11-21T07:34:00.123Z`.
fn stamp(wall_ms: i64) -> String {
    let date = reports::formatting::date(wall_ms);
    let (day, time) = (date.get(..10).unwrap_or_default(), date.get(11..19).unwrap_or_default());
    format!("{day}T{time}.{:03}Z", wall_ms.rem_euclid(1000))
}
