//! The lanes of the nodes' metrics, each with its own scale.
//!
//! A node that did not respond is marked as such. Where no node responded there is no line, instead
//! of a zero.

use super::ROWS_MAX;
use super::lane::{Band, Curves, Lane};
use crate::chart::{escape, table};
use crate::facts::{Alert, Metrics, ScrapeGap};
use crate::formatting::{duration, grouped};
use std::collections::BTreeSet;

/// The maximum number of tracks for nodes that did not respond. The table has all of them.
const TRACKS_MAX: usize = 12;

/// The lanes, or the reason why there are no metrics. Empty if that is not known either.
pub(super) fn lanes(metrics: &Metrics) -> String {
    if let Some(why) = &metrics.missing {
        return format!("<p class=\"note\"><b>No metrics:</b> {}.</p>", escape(why));
    }
    if metrics.under_replicated.is_empty() {
        return String::new();
    }
    let lanes = [
        ("under-replicated", "Under-replicated partitions", "info", &metrics.under_replicated),
        ("offline", "Offline partitions", "fail", &metrics.offline),
        ("shrinks", "ISR shrinks", "late", &metrics.isr_shrinks),
        ("lag", "Maximum replica lag in records", "n3", &metrics.lag_max),
    ];
    let lanes = lanes.map(|(id, title, class, counts)| {
        if counts.iter().all(Option::is_none) {
            return Lane::new(id, title, "not reported", &[]).finish();
        }
        let mut lane = Lane::new(id, title, "", &[]);
        lane.curves(Curves::from_counts(title, class, metrics.bucket_ms, counts));
        lane.finish()
    });
    gaps(metrics) + &lanes.concat()
}

fn gaps(metrics: &Metrics) -> String {
    let summary = format!("as reported by the nodes for each {}", duration(metrics.bucket_ms));
    let mut lane = Lane::new("metrics", "Metrics", &summary, &[("gap", "no response")]);
    let band = |gap: &ScrapeGap| Band {
        class: "gap".into(),
        from_ms: gap.from_ms,
        to_ms: gap.to_ms,
        description: format!(
            "did not respond from {} to {}: {}",
            duration(gap.from_ms),
            duration(gap.to_ms),
            gap.reason
        ),
        ..Band::default()
    };
    let nodes: BTreeSet<&String> = metrics.scrape_gaps.iter().map(|gap| &gap.node).collect();
    for node in nodes.into_iter().take(TRACKS_MAX) {
        let gaps = metrics.scrape_gaps.iter().filter(|gap| gap.node == *node);
        lane.bands(node, &gaps.map(band).collect::<Vec<_>>());
    }
    lane.finish()
}

pub(super) fn data(metrics: &Metrics) -> String {
    if metrics.under_replicated.is_empty() {
        return String::new();
    }
    let head = [
        "from",
        "under-replicated",
        "offline",
        "ISR shrinks",
        "maximum lag",
        "active controllers",
        "no response from",
    ];
    table("Metrics of the nodes", &head, &rows(metrics))
}

fn rows(metrics: &Metrics) -> Vec<Vec<String>> {
    let buckets = metrics.under_replicated.len();
    let per_row = buckets.div_ceil(ROWS_MAX).max(1);
    let rows = (0..buckets).step_by(per_row).map(|from| {
        let range = from..(from + per_row).min(buckets);
        let over = |values: &[Option<u64>], sum: bool| {
            let values = values.get(range.clone()).unwrap_or_default().iter().flatten().copied();
            let value = values.reduce(|a, b| if sum { a.saturating_add(b) } else { a.max(b) });
            value.map_or("–".to_string(), grouped)
        };
        let (from_ms, to_ms) =
            (range.start as u64 * metrics.bucket_ms, range.end as u64 * metrics.bucket_ms);
        let within = |gap: &&ScrapeGap| gap.from_ms < to_ms && gap.to_ms > from_ms;
        let mut unresponsive: Vec<&str> =
            metrics.scrape_gaps.iter().filter(within).map(|gap| gap.node.as_str()).collect();
        unresponsive.sort_unstable();
        unresponsive.dedup();
        vec![
            format!("{:.1} s", from_ms as f64 / 1000.0),
            over(&metrics.under_replicated, false),
            over(&metrics.offline, false),
            over(&metrics.isr_shrinks, true),
            over(&metrics.lag_max, false),
            over(&metrics.active_controllers, false),
            unresponsive.join(" "),
        ]
    });
    rows.collect()
}

/// When an alert would have fired, as text.
pub(crate) fn fired(alert: &Alert) -> String {
    const SHOWN: usize = 8;
    if let Some(reason) = &alert.not_applicable {
        return format!("could not fire: {reason}");
    }
    let spans: Vec<String> = alert
        .fired
        .iter()
        .take(SHOWN)
        .map(|(from, to)| format!("from {} to {}", duration(from), duration(to)))
        .collect();
    match (alert.fired.len(), alert.fired.len().saturating_sub(SHOWN)) {
        (0, _) => "never".to_string(),
        (_, 0) => spans.join("; "),
        (_, more) => format!("{}; and {more} more", spans.join("; ")),
    }
}
