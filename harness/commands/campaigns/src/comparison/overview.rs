//! What a comparison is going to run.

use super::layout::Layout;
use reports::formatting::{counted, grouped};
use runner::cost;

/// The settings, the runs, and what cannot run.
pub fn overview(layout: &Layout, trials: u32) -> String {
    let mut lines = Vec::from_iter(layout.settings.iter().enumerate().map(|(row, setting)| {
        let mark = reports::compare::mark(&layout.settings, row);
        format!("setting  {} {}{mark}", reports::compare::letter(row), setting.label)
    }));
    for group in &layout.groups {
        let mut line = format!(
            "run      {}: {}",
            layout.title(group),
            counted(u64::from(trials), "trial", "trials")
        );
        let rates = cost::rates(&Vec::from_iter(&group.plans)).unwrap_or_default();
        if let (None, Some(highest)) = (group.column, rates.last()) {
            let bytes = cost::bytes_max(&group.plans[0], &rates, group.plans.len(), trials);
            line += &format!(
                "; the load rises up to {} records a second, and writes up to {} MiB to a broker",
                grouped(highest),
                grouped(bytes >> 20)
            );
        }
        lines.push(line);
    }
    let planned = reports::compare::gaps(&layout.columns, &layout.settings);
    lines.extend(
        planned
            .iter()
            .map(|(what, why)| format!("not run  {what}: {}", why.replace('\n', "\n         "))),
    );
    lines.join("\n")
}
