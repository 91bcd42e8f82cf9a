//! The lanes of what clients measured: availability, latency, the rate of sends, and unread
//! records.

use super::ROWS_MAX;
use super::lane::{Band, Curves, Lane};
use crate::chart::{Plot, table};
use crate::facts::Series;
use crate::formatting::{self, duration, grouped, percent};
use model::outage_incident::Operation;
use model::verdict::Verdict;

/// The outcomes that occurred, from the bottom of the stack: CSS class, name, and sends in each
/// bucket.
fn outcomes(series: &Series) -> Vec<(&'static str, &'static str, &[u32])> {
    let mut all = vec![
        ("ok", "in time", &series.ok[..]),
        ("late", "sent with acks=0", &series.unacknowledged),
        ("info", "late", &series.late),
        ("n3", "indeterminate", &series.info),
        ("fail", "failed", &series.fail),
    ];
    all.retain(|(_, _, sends)| sends.iter().any(|&count| count > 0));
    all
}

/// The share of each outcome, by the intended time of the sends.
pub(super) fn availability(series: &Series, verdict: &Verdict) -> Lane {
    let (outcomes, buckets) = (outcomes(series), series.offered.len());
    let keys = outcomes.iter().map(|(class, name, _)| (*class, *name));
    let keys: Vec<_> = keys.chain([("idle", "no load")]).collect();
    let mut summary = match verdict.counts.unacknowledged {
        _ if outcomes.is_empty() => "unknown: nothing was sent".to_string(),
        _ if verdict.availability.is_unmeasured => "unknown: no send was measured".to_string(),
        0 => format!(
            "{} of sends acknowledged within {}",
            percent(verdict.availability.request),
            duration(verdict.availability.deadline_ms)
        ),
        _ => "with acks=0 a producer does not notice every outage".to_string(),
    };
    let outage = longest_outage(verdict);
    summary.extend(outage.iter().map(|outage| format!(" · {}", outage.description)));
    let mut lane = Lane::new("availability", "Availability", &summary, &keys);
    let mut plot = Plot::new(buckets, "The share of sends with each outcome over time");
    // Each area is drawn over those above it.
    for (level, (class, ..)) in outcomes.iter().enumerate().rev() {
        let sum = |at: usize| {
            outcomes[..=level].iter().map(|outcome| f64::from(outcome.2[at])).sum::<f64>()
        };
        let share = |at: usize| Some(sum(at) / f64::from(series.offered[at].max(1)));
        plot.area(class, (0..buckets).map(share));
    }
    let value = |at: usize| {
        let occurred = outcomes.iter().filter(|(_, _, sends)| sends[at] > 0);
        let words =
            occurred.map(|(_, name, sends)| format!("{} {name}", grouped(u64::from(sends[at]))));
        words.collect::<Vec<_>>().join(", ")
    };
    let (scale, values) = (vec!["0".into(), "100 %".into()], (0..buckets).map(value).collect());
    lane.curves(Curves { plot, bucket_ms: series.bucket_ms, scale, values });
    let (writes, reads) = (outages(verdict, Operation::Write), outages(verdict, Operation::Read));
    for (label, bands) in [("outage", writes), ("reads", reads)] {
        if !bands.is_empty() {
            lane.bands(label, &bands);
        }
    }
    lane
}

fn outages(verdict: &Verdict, operation: Operation) -> Vec<Band> {
    let incidents = verdict.availability.incidents.iter();
    let bands = incidents.filter(|incident| incident.operation == operation).map(|incident| {
        let (length, operations) = (duration(incident.length_ms()), operation.plural());
        Band {
            class: "outage".into(),
            from_ms: incident.from_ms,
            to_ms: incident.to_ms,
            description: format!("outage of {operations}: {length}"),
            name: length,
            height: None,
        }
    });
    bands.collect()
}

/// Of writes. With acks=0 only readers notice every outage.
fn longest_outage(verdict: &Verdict) -> Option<Band> {
    let (operations, outages) = match verdict.counts.unacknowledged {
        0 => ("writes", &verdict.availability.writes),
        _ => ("reads", &verdict.availability.reads),
    };
    let outage = outages.as_ref()?.longest.first()?;
    let length = duration(outage.length_ms());
    Some(Band {
        class: "gap".into(),
        from_ms: outage.from_ms,
        to_ms: outage.to_ms,
        description: format!("longest outage of {operations} {length}"),
        ..Band::default()
    })
}

/// Uses a logarithmic scale from 1 ms.
pub(super) fn latency(series: &Series, deadline_ms: u64) -> String {
    let buckets = series.offered.len();
    let highest_ms = series.latency_max_ms.iter().flatten().copied().fold(10.0, f32::max);
    let decades = f64::from(highest_ms).max(deadline_ms as f64).log10().ceil();
    let height = |ms: f64| ms.max(1.0).log10() / decades;
    let quantiles = [
        ("line p50", "median", &series.latency_p50_ms),
        ("line p99", "p99", &series.latency_p99_ms),
        ("line max", "maximum", &series.latency_max_ms),
    ];
    let mut plot = Plot::new(buckets, "Median, p99 and maximum of the latency over time");
    plot.steps("line deadline", (0..buckets).map(|_| Some(height(deadline_ms as f64))));
    for (class, _, values) in quantiles.iter().rev() {
        plot.steps(class, values.iter().map(|ms| ms.map(|ms| height(ms.into()))));
    }
    let value = |at: usize| {
        let words = quantiles.iter().filter_map(|(_, name, values)| {
            Some(format!("{name} {}", formatting::latency(f64::from(values[at]?))))
        });
        words.collect::<Vec<_>>().join(", ")
    };
    let mut keys = quantiles.map(|(class, name, _)| (class, name)).to_vec();
    keys.push(("line deadline", "deadline"));
    let mut lane = Lane::new("latency", "Latency", "from the intended time of a send", &keys);
    lane.curves(Curves {
        plot,
        bucket_ms: series.bucket_ms,
        scale: (0..=decades as u32).map(|decade| duration(10u64.saturating_pow(decade))).collect(),
        values: (0..buckets).map(value).collect(),
    });
    lane.finish()
}

pub(super) fn rates(series: &Series) -> String {
    let rate = |sends: &u32| Some(u64::from(*sends) * 1000 / series.bucket_ms.max(1));
    let rates: Vec<_> = series.offered.iter().map(rate).collect();
    let mut lane = Lane::new("load", "Load", "intended sends per second", &[]);
    lane.curves(Curves::from_counts("Sends per second", "ok", series.bucket_ms, &rates));
    lane.finish()
}

pub(super) fn unread(series: &Series) -> String {
    let unread: Vec<_> = series.unread.iter().copied().map(Some).collect();
    let summary = "acknowledged, and not read yet by the first consumer";
    let mut lane = Lane::new("unread", "Unread records", summary, &[]);
    lane.curves(Curves::from_counts("Unread records", "n3", series.bucket_ms, &unread));
    lane.finish()
}

/// Combines buckets into at most [`ROWS_MAX`] rows of at least a second.
pub(super) fn data(series: &Series) -> String {
    let buckets = series.offered.len();
    let per_row = buckets.div_ceil(ROWS_MAX).max((1000 / series.bucket_ms.max(1)) as usize).max(1);
    let outcomes = outcomes(series);
    let row = |from: usize| {
        let range = from..(from + per_row).min(buckets);
        let sum = |sends: &[u32]| {
            grouped(sends[range.clone()].iter().copied().map(u64::from).sum::<u64>())
        };
        let worst = |values: &Vec<Option<f32>>| {
            let worst = values[range.clone()].iter().flatten().copied().reduce(f32::max);
            worst.map_or("–".into(), |ms| format!("{ms:.1} ms"))
        };
        let from_s = from as f64 * series.bucket_ms as f64 / 1000.0;
        let mut row = vec![format!("{from_s:.1} s"), sum(&series.offered)];
        row.extend(outcomes.iter().map(|(_, _, sends)| sum(sends)));
        row.extend(
            [&series.latency_p50_ms, &series.latency_p99_ms, &series.latency_max_ms].map(worst),
        );
        row.push(grouped(series.unread[range].iter().max().unwrap_or(&0)));
        row
    };
    let mut head = vec!["from", "intended"];
    head.extend(outcomes.iter().map(|(_, name, _)| name));
    head.extend(["worst median", "worst p99", "maximum latency", "unread"]);
    let rows: Vec<_> = (0..buckets).step_by(per_row).map(row).collect();
    table("Sends, latencies and unread records", &head, &rows)
}
