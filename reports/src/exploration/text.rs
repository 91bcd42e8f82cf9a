//! The summary of an exploration for a terminal.

use super::Exploration;

const REMARKS_MAX: usize = 5;

/// The answer is at the end, where it stays on the screen.
pub fn text(exploration: &Exploration) -> String {
    let Exploration { target, seed, directory, corpus, .. } = exploration;
    let mut lines = vec![format!("explore  {target}, seed {seed} · {}", exploration.byline())];
    lines.push(format!("states   {}", exploration.states.summary()));
    lines.extend(exploration.not_checked.iter().map(|what| format!("not checked  {what}")));
    for (number, round) in exploration.remarkable().into_iter().take(REMARKS_MAX) {
        lines.push(format!("round {number}  {}: {}", round.verdict.as_str(), round.because));
    }
    for finding in &exploration.findings {
        let label = if finding.known.is_some() { "known" } else { "finding" };
        lines.push(format!("\n{label:<7}  {} · {}", finding.signature, finding.occurrences()));
        lines.extend(finding.known.iter().map(|(_, known)| format!("         {known}")));
        lines.push(format!("         {}", finding.summary));
        lines.push(format!("         `{}`", exploration.shrink_command(finding)));
    }
    let verdict = exploration.verdict.as_str().to_uppercase();
    lines.push(format!("\n{verdict}  {}", exploration.because));
    lines.extend(exploration.incomplete.iter().map(|why| format!("stopped  {why}")));
    lines.push(format!("report   {directory}/report.html\ncorpus   {corpus}\n"));
    crate::text::printable(&lines.join("\n"))
}
