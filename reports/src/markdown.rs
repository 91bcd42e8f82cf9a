//! `summary.md`: a short summary for pull requests and CI jobs.

use crate::biography;
use crate::facts::Facts;
use crate::formatting::{duration, grouped};
use crate::outages;
use crate::text::{self, LOSSES_MAX};
use std::fmt::Write as _;

pub fn render(facts: &Facts) -> String {
    let verdict = &facts.verdict;
    let mut out = String::new();
    let _ = writeln!(out, "## {}\n", cell(&text::one_line(facts)));
    let _ = writeln!(out, "{}\n", cell(&text::reason(verdict)));
    for item in &verdict.not_checked {
        let _ = writeln!(out, "**Not checked:** {}.\n", cell(item));
    }
    let _ = writeln!(out, "| promise | verdict | found |\n|---|---|---|");
    for promise in &verdict.promises {
        let _ = writeln!(
            out,
            "| {} | **{}** | {} |",
            promise.name,
            promise.verdict.as_str(),
            cell(&promise.because)
        );
    }
    let invalid: Vec<String> = verdict
        .checks
        .iter()
        .filter(|check| check.has_anomalies())
        .map(|check| format!("{} {}", grouped(check.count), check.name))
        .collect();
    if !invalid.is_empty() {
        let _ = writeln!(out, "\nFound: {}.", invalid.join(", "));
    }
    for biography in text::biographies(facts) {
        let _ = writeln!(out, "\nLost: {}", cell(&biography::paragraph(biography)));
    }
    if let Some(others) = outages::longest_of_others(&verdict.availability) {
        let writes = duration(verdict.availability.longest_outage_ms);
        let _ = writeln!(out, "\nLongest outage: writes {writes}, {others}.");
    }
    for window in verdict.losses.iter().take(LOSSES_MAX) {
        let _ = writeln!(out, "\nLost: {}.", cell(&outages::loss(window)));
    }
    for warning in &verdict.warnings {
        let _ = writeln!(out, "\n> {}", cell(warning));
    }
    let _ = writeln!(out, "\nRepeat: `{}`", facts.info.again.replace(['`', '\n'], " "));
    out
}

/// Escapes text, so that it stays within its table cell.
fn cell(text: &str) -> String {
    text.replace('|', "\\|").replace('\n', " ").replace('<', "&lt;")
}
