//! Formats numbers for people: grouped digits, durations with units, percentages.
//!
//! The functions accept values and references, because templates pass references.

use model::evidence::EvidenceItem;
use std::borrow::Borrow;

/// 1234567 as `1,234,567`.
pub fn grouped(number: impl Borrow<u64>) -> String {
    model::text::number(*number.borrow())
}

/// Milliseconds as `310 ms`, `2.4 s`, `1m31s`, `2h05m`.
pub fn duration(ms: impl Borrow<u64>) -> String {
    let ms = *ms.borrow();
    match ms {
        0..1_000 => format!("{ms} ms"),
        1_000..60_000 => format!("{:.1} s", ms as f64 / 1000.0),
        60_000..3_600_000 => format!("{}m{:02}s", ms / 60_000, ms / 1000 % 60),
        _ => format!("{}h{:02}m", ms / 3_600_000, ms / 60_000 % 60),
    }
}

/// Like [`duration`], or a dash if there is no value.
pub fn duration_or_dash(ms: impl Borrow<Option<u64>>) -> String {
    let ms = *ms.borrow();
    ms.map_or_else(|| "–".to_string(), duration)
}

/// Latencies: `0.8 ms`, `12 ms`, `1.3 s`.
pub fn latency(ms: impl Borrow<f64>) -> String {
    let ms = *ms.borrow();
    match ms {
        _ if ms < 10.0 => format!("{ms:.1} ms"),
        _ if ms < 1000.0 => format!("{ms:.0} ms"),
        _ => format!("{:.1} s", ms / 1000.0),
    }
}

/// A share as a percentage that never rounds up to 100 %: 0.99999 is `99.99 %`.
pub fn percent(share: impl Borrow<f64>) -> String {
    let share = *share.borrow();
    if share >= 1.0 {
        return "100 %".to_string();
    }
    format!("{:.2} %", (share * 10_000.0).floor() / 100.0)
}

/// Nines of availability: −log₁₀(1 − A).
pub fn nines(share: impl Borrow<f64>) -> String {
    let share = *share.borrow();
    if share >= 1.0 {
        "no failures".to_string()
    } else {
        format!("{:.1} nines", -(1.0 - share).log10())
    }
}

/// `1 record`, `2 records`.
pub fn counted(number: impl Borrow<u64>, singular: &str, many: &str) -> String {
    model::text::counted(*number.borrow(), singular, many)
}

/// The text with a capital first letter, and a full stop.
pub(crate) fn sentence(text: &str) -> String {
    let mut chars = text.trim_end_matches('.').chars();
    chars.next().into_iter().flat_map(char::to_uppercase).chain(chars).chain(['.']).collect()
}

/// The evidence of a fault. A node's name is repeated only where it changes:
/// `n1: pid 7 is dead; pid 9 runs; n2: pid 8 is dead`.
pub fn evidence<'a>(items: impl IntoIterator<Item = &'a EvidenceItem>) -> String {
    let (mut text, mut node) = (String::new(), None);
    for item in items {
        text.push_str(if text.is_empty() { "" } else { "; " });
        match item.node == node {
            true => text.push_str(&item.text),
            false => text.push_str(&item.to_string()),
        }
        node.clone_from(&item.node);
    }
    text
}

/// The `max` items with the largest values, in their previous order.
pub fn largest<T>(items: Vec<T>, max: usize, value: impl Fn(&T) -> u64) -> Vec<T> {
    let mut order: Vec<usize> = (0..items.len()).collect();
    order.sort_by_key(|&at| std::cmp::Reverse(value(&items[at])));
    order.truncate(max);
    order.sort_unstable();
    let numbered = items.into_iter().enumerate();
    numbered.filter(|(at, _)| order.binary_search(at).is_ok()).map(|(_, item)| item).collect()
}

/// `2026-11-21 07:34:00 UTC`, from milliseconds since the epoch.
pub fn date(wall_ms: impl Borrow<i64>) -> String {
    utc(*wall_ms.borrow(), "%Y-%m-%d %H:%M:%S UTC")
}

/// `12-21` in UTC.
pub fn month_and_day(wall_ms: impl Borrow<i64>) -> String {
    utc(*wall_ms.borrow(), "%m-%d")
}

/// `20261121T073400` in UTC: can be sorted as text, and used in file names.
pub fn stamp(wall_ms: i64) -> String {
    utc(wall_ms, "%Y%m%dT%H%M%S")
}

/// A time beyond the calendar, from a damaged file, stays a number.
fn utc(wall_ms: i64, format: &str) -> String {
    let time = chrono::DateTime::from_timestamp_millis(wall_ms);
    time.map_or_else(|| wall_ms.to_string(), |time| time.format(format).to_string())
}

/// The name of a role in plans.
pub fn role(role: &model::fault::Role) -> String {
    serde_json::to_value(role)
        .ok()
        .and_then(|value| value.as_str().map(String::from))
        .unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn numbers_are_formatted_for_people() {
        assert_eq!(grouped(1_234_567), "1,234,567");
        assert_eq!(grouped(12), "12");
        assert_eq!(duration(310), "310 ms");
        assert_eq!(duration(91_400), "1m31s");
        assert_eq!(duration(7_500_000), "2h05m");
        assert_eq!(percent(0.99999), "99.99 %");
        assert_eq!(percent(1.0), "100 %");
        assert_eq!(nines(0.999), "3.0 nines");
        assert_eq!(date(1_795_246_440_123), "2026-11-21 07:34:00 UTC");
        assert_eq!(stamp(0), "19700101T000000");
        assert_eq!(stamp(1_709_164_800_000), "20240229T000000");
    }

    #[test]
    fn the_largest_items_keep_their_order() {
        assert_eq!(largest(vec![3, 1, 4, 1, 5], 3, |item| *item), [3, 4, 5]);
        assert_eq!(largest(vec![1, 1, 1], 2, |item| *item), [1, 1]);
        assert_eq!(largest(vec![2, 1], 5, |item| *item), [2, 1]);
    }
}
