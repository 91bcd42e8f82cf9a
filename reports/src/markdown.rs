//! `summary.md`: a short summary for pull requests and CI jobs.

use crate::answer::Answer;
use crate::facts::Facts;
use crate::formatting::grouped;
use crate::incident::{Incident, incidents};
use crate::mirror::{self, Figure};
use crate::outages::{self, OutageGroup};
use crate::{objectives, program, text};
use std::fmt::Write as _;

/// The summary as Markdown with GitHub's tables.
pub fn render(facts: &Facts) -> String {
    let verdict = &facts.verdict;
    let mut out = String::new();
    let _ = writeln!(out, "## {}\n", cell(&text::one_line(facts)));
    let incidents = incidents(facts);
    let Answer { headline, why, change, promise, .. } = Answer::new(facts, &incidents);
    let _ = writeln!(out, "**{headline}** {}\n", cell(&promise));
    let _ =
        writeln!(out, "- **Why:** {}\n- **Change:** {}\n", cell(&why), cell(&change.to_string()));
    if let Some(group) =
        outages::groups(facts).first().filter(|_| facts.mirror.is_none() && facts.program.is_none())
    {
        let OutageGroup { title, sides, why, advice, .. } = group;
        let text = format!("{title}: {sides}. {why} {}", advice.change);
        let _ = writeln!(out, "**Outage:** {}\n", cell(&text));
    }
    for result in &verdict.objectives {
        let _ = writeln!(out, "**Objective** {}.\n", cell(&objectives::line(result)));
    }
    if let Some(mirror) = &facts.mirror {
        out.push_str("| figure | measured | |\n|---|---|---|\n");
        for Figure { name, value, detail, .. } in mirror::figures(mirror) {
            let _ = writeln!(out, "| {name} | **{value}** | {detail} |");
        }
        out.push('\n');
    }
    if let Some(report) = &facts.program {
        let _ = writeln!(out, "| {} |", program::COLUMNS.join(" | "));
        let _ = writeln!(out, "{}|", "|---".repeat(program::COLUMNS.len()));
        for row in program::rows(report) {
            let _ = writeln!(out, "| {} |", row.cells.map(|text| cell(&text)).join(" | "));
        }
        out.push('\n');
    }
    let _ = writeln!(out, "{}\n", cell(&text::scope(verdict)));
    for item in &verdict.not_checked {
        let _ = writeln!(out, "**Not checked:** {}.\n", cell(item));
    }
    for Incident { title, verdict, paragraph, prevention, .. } in &incidents {
        let _ =
            writeln!(out, "### {} ({})\n\n{}\n", cell(title), verdict.as_str(), cell(paragraph));
        if *prevention != change {
            let _ = writeln!(out, "{}\n", cell(&prevention.to_string()));
        }
    }
    let _ = writeln!(out, "### Promises\n\n| promise | verdict | found |\n|---|---|---|");
    for promise in &verdict.promises {
        let _ = writeln!(
            out,
            "| {} | **{}** | {} |",
            promise.name,
            promise.verdict.as_str(),
            cell(&promise.because)
        );
    }
    let on = if facts.mirror.is_some() { " on A" } else { "" };
    let invalid: Vec<String> = verdict
        .checks
        .iter()
        .filter(|check| check.has_anomalies())
        .map(|check| format!("{} {}", grouped(check.count), check.name))
        .collect();
    if !invalid.is_empty() {
        let _ = writeln!(out, "\nFound{on}: {}.", invalid.join(", "));
    }
    if let Some(others) = outages::longest_of_others(&verdict.availability) {
        let writes = outages::longest_of_writes(&verdict.availability);
        let _ = writeln!(out, "\nLongest outage{on}: writes {writes}, {others}.");
    }
    if let Some(tiers) = &facts.tiers {
        let _ = writeln!(out, "\nTiered storage: {}.", tiers.reads_text());
        out.extend(tiers.rebuild_text().map(|text| format!("Rebuild of {}.\n", cell(&text))));
    }
    out.extend(facts.info.speed_caveat().map(|caveat| format!("\n{caveat}\n")));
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
