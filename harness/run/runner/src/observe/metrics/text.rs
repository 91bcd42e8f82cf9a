//! Parses Kafka's metrics in Prometheus' text format.
//!
//! Invalid lines, timestamps, types and other metrics (a virtual machine has many) are ignored.

use model::metrics::name;
use std::collections::BTreeMap;

/// The series that reports and alerts use. They are always kept.
const NEEDED: [&str; 5] = [
    name::UNDER_REPLICATED,
    name::ISR_SHRINKS,
    name::LAG_MAX,
    name::OFFLINE,
    name::ACTIVE_CONTROLLERS,
];
/// Other series are kept only up to this number: an exporter may have several for each partition.
const SERIES_MAX: usize = 200;
const PREFIX: &str = "kafka_";

/// The value of each series: the metric's name with its labels.
pub fn series(text: &str) -> BTreeMap<String, f64> {
    let lines = text.lines().filter(|line| line.starts_with(PREFIX));
    let mut kept = BTreeMap::new();
    for (series, value) in lines.filter_map(sample) {
        if kept.len() < SERIES_MAX || NEEDED.contains(&series.as_str()) {
            kept.insert(series, value);
        }
    }
    kept
}

fn sample(line: &str) -> Option<(String, f64)> {
    let end = end_of_series(line)?;
    let value: f64 = line[end..].split_ascii_whitespace().next()?.parse().ok()?;
    // JSON has no infinity and no NaN.
    if !value.is_finite() {
        return None;
    }
    let series = line[..end].trim_end();
    // Some exporters write a comma after the last label.
    let series = match series.strip_suffix(",}") {
        Some(series) => format!("{series}}}"),
        None => series.to_string(),
    };
    Some((series.strip_suffix("{}").unwrap_or(&series).to_string(), value))
}

/// The end of the name and its labels. Quoted labels may contain braces.
fn end_of_series(line: &str) -> Option<usize> {
    let (mut is_quoted, mut is_escaped, mut has_labels) = (false, false, false);
    for (at, character) in line.char_indices() {
        match character {
            _ if is_escaped => is_escaped = false,
            '\\' if is_quoted => is_escaped = true,
            '"' => is_quoted = !is_quoted,
            _ if is_quoted => {}
            '{' => has_labels = true,
            '}' => return Some(at + 1),
            ' ' | '\t' if !has_labels => return Some(at),
            _ => {}
        }
    }
    None
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn metrics_of_kafka_are_parsed() {
        let text = "# HELP kafka_a what\n# TYPE kafka_a gauge\nkafka_a 1\n\
                    kafka_b{x=\"a } b\",} 2.5 1700000000000\n\
                    kafka_server_replicafetchermanager_maxlag{clientId=\"Replica\"} 1.0E7\n\
                    kafka_c{} -1.0\njvm_info{x=\"y\"} 1\n";
        let expected = [
            ("kafka_a", 1.0),
            ("kafka_b{x=\"a } b\"}", 2.5),
            ("kafka_c", -1.0),
            (name::LAG_MAX, 1.0e7),
        ];
        assert_eq!(series(text), expected.map(|(name, value)| (name.to_string(), value)).into());
    }

    #[test]
    fn invalid_lines_are_ignored() {
        for line in [
            "kafka_a",
            "kafka_a ",
            "kafka_a one",
            "kafka_a NaN",
            "kafka_a +Inf",
            "kafka_a{x=\"y 1",
            "kafka_a{x=\"\\\"} 1",
            "kafka_\u{e9}\u{1f980}",
        ] {
            assert!(series(line).is_empty(), "{line}");
        }
    }

    #[test]
    fn the_needed_series_are_kept_however_many_precede_them() {
        let endless: String = (0..1000).map(|n| format!("kafka_{n} 1\n")).collect();
        let kept = series(&(endless + &NEEDED.map(|name| format!("{name} 1\n")).concat()));
        assert_eq!(kept.len(), SERIES_MAX + NEEDED.len());
        assert!(NEEDED.iter().all(|name| kept.contains_key(*name)));
    }
}
