//! Evaluates the usual alert rules for Kafka on a run's metrics, and finds losses and pauses during
//! which none would have fired.
//!
//! A rule that could not fire, because the run was too short or its metric is missing, says so. The
//! rules see every second of the run; a monitoring system that scrapes every 15 or 60 seconds sees
//! less.

use model::verdict::Verdict;
use reports::facts::{Alert, Metrics};
use reports::formatting::{counted, duration, role};

/// Maximum number of losses and pauses in the list.
const UNDETECTED_MAX: usize = 20;
/// An alert that starts up to this time after a loss or a pause counts for it.
const GRACE_MS: u64 = 2_000;

struct Rule {
    condition: &'static str,
    /// The metric, with one value for each bucket.
    values: fn(&Metrics) -> &[Option<u64>],
    /// Whether the condition is true for a value; the second argument is the length of its bucket.
    holds: fn(u64, u64) -> bool,
    /// The alert fires when the condition has been true for this time.
    for_ms: u64,
}

const RULES: [Rule; 5] = [
    Rule {
        condition: "offline partitions > 0",
        values: |metrics| &metrics.offline,
        holds: |count, _| count > 0,
        for_ms: 0,
    },
    Rule {
        condition: "under-replicated partitions > 0 for 5 min",
        values: |metrics| &metrics.under_replicated,
        holds: |count, _| count > 0,
        for_ms: 300_000,
    },
    Rule {
        condition: "replica lag > 10,000",
        values: |metrics| &metrics.lag_max,
        holds: |count, _| count > 10_000,
        for_ms: 0,
    },
    Rule {
        condition: "ISR shrinks > 5 a second",
        values: |metrics| &metrics.isr_shrinks,
        holds: |count, bucket_ms| count * 1_000 > 5 * bucket_ms,
        for_ms: 0,
    },
    Rule {
        condition: "active controllers ≠ 1",
        values: |metrics| &metrics.active_controllers,
        holds: |count, _| count != 1,
        for_ms: 0,
    },
];

/// Each rule with the times at which it would have fired; empty if no metrics were collected.
pub fn evaluate(metrics: &Metrics) -> Vec<Alert> {
    if metrics.offline.is_empty() {
        return Vec::new();
    }
    RULES.iter().map(|rule| alert(rule, metrics)).collect()
}

fn alert(rule: &Rule, metrics: &Metrics) -> Alert {
    let (values, bucket_ms) = ((rule.values)(metrics), metrics.bucket_ms);
    let reported = values.iter().flatten().count();
    let length_ms = values.len() as u64 * bucket_ms;
    let not_applicable = if reported == 0 {
        Some("no node reported this metric".to_string())
    } else if length_ms < rule.for_ms {
        Some(format!("the run was too short: {}", duration(length_ms)))
    } else {
        None
    };
    let mut fired: Vec<(u64, u64)> = Vec::new();
    let mut holds_since_ms = None;
    // The final `None` ends an alert that still fires at the end of the run.
    for (bucket, value) in (0..).zip(values.iter().copied().chain([None])) {
        let now_ms = bucket * bucket_ms;
        if value.is_some_and(|value| (rule.holds)(value, bucket_ms)) {
            holds_since_ms.get_or_insert(now_ms);
        } else if let Some(begun_ms) = holds_since_ms.take()
            && begun_ms + rule.for_ms < now_ms
        {
            fired.push((begun_ms + rule.for_ms, now_ms));
        }
    }
    Alert { rule: rule.condition.to_string(), fired, not_applicable }
}

/// Losses and pauses during which no alert would have fired.
pub fn undetected(alerts: &[Alert], verdict: &Verdict) -> Vec<String> {
    if alerts.is_empty() {
        return Vec::new();
    }
    let alerted = |from_ms: u64, to_ms: u64| {
        let mut fired = alerts.iter().flat_map(|alert| &alert.fired);
        fired.any(|(from, to)| *from <= to_ms + GRACE_MS && *to >= from_ms)
    };
    let mut undetected = Vec::new();
    for window in &verdict.losses {
        let (from, to) = (window.first_ack_ms, window.last_ack_ms);
        if !alerted(from, to) {
            let count = counted(window.count, "record", "records");
            undetected.push(format!(
                "{count} lost of {}, written from {} to {}",
                window.partition,
                duration(from),
                duration(to)
            ));
        }
    }
    for recovery in verdict.recoveries.iter().filter(|recovery| recovery.pause_ms > 0) {
        let fault = verdict.faults.iter().find(|fault| fault.id == recovery.fault);
        let Some(fault) = fault else { continue };
        let Some(requested) = fault.asked_ms else { continue };
        let to = fault.cleared_ms.unwrap_or(requested).max(requested + recovery.pause_ms);
        if !alerted(requested, to) {
            undetected.push(format!(
                "a pause of {} after {} {} ({}) at {}",
                duration(recovery.pause_ms),
                fault.name,
                fault.nodes.join(" "),
                role(&fault.role),
                duration(requested)
            ));
        }
    }
    undetected.truncate(UNDETECTED_MAX);
    undetected
}

#[cfg(test)]
mod tests {
    use super::*;

    fn metrics(offline: &[Option<u64>]) -> Metrics {
        let none = vec![None; offline.len()];
        Metrics {
            bucket_ms: 1_000,
            offline: offline.to_vec(),
            under_replicated: none.clone(),
            isr_shrinks: none.clone(),
            lag_max: none.clone(),
            active_controllers: none,
            ..Metrics::default()
        }
    }

    fn alert_for(metrics: &Metrics, rule: &str) -> Alert {
        let alerts = evaluate(metrics);
        alerts.into_iter().find(|alert| alert.rule.contains(rule)).expect("the rule")
    }

    #[test]
    fn an_alert_fires_while_its_condition_is_true() {
        let metrics = metrics(&[Some(0), Some(1), Some(2), None, Some(1)]);
        let alert = alert_for(&metrics, "offline");
        assert_eq!(alert.fired, [(1_000, 3_000), (4_000, 5_000)]);
        assert_eq!(alert.not_applicable, None);
    }

    #[test]
    fn a_rule_that_could_not_fire_gives_the_reason() {
        let mut short = metrics(&[Some(0); 299]);
        short.under_replicated = vec![Some(1); 299];
        let alert = alert_for(&short, "under-replicated");
        assert!(alert.fired.is_empty());
        assert!(alert.not_applicable.is_some_and(|why| why.contains("too short")));
        let mut long = metrics(&[Some(0); 302]);
        long.under_replicated = vec![Some(1); 302];
        assert_eq!(alert_for(&long, "under-replicated").fired, [(300_000, 302_000)]);
        let why = alert_for(&short, "lag").not_applicable.expect("a reason");
        assert!(why.contains("no node reported"), "{why}");
    }

    #[test]
    fn thresholds_of_rates_and_controllers() {
        let mut metrics = metrics(&[Some(0); 3]);
        metrics.isr_shrinks = vec![Some(5), Some(6), Some(0)];
        metrics.active_controllers = vec![Some(1), Some(0), Some(2)];
        assert_eq!(alert_for(&metrics, "shrinks").fired, [(1_000, 2_000)]);
        assert_eq!(alert_for(&metrics, "controllers").fired, [(1_000, 3_000)]);
    }

    #[test]
    fn there_are_no_alerts_without_metrics() {
        assert!(evaluate(&Metrics::default()).is_empty());
    }
}
