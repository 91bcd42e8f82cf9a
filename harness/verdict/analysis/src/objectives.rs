//! Compares the measurements of a run with the objectives of its plan.
//!
//! A measurement beyond the limit misses an objective, whatever else the run lacks. One within the
//! limit meets it only if the run went as planned, and was long enough to miss it.

use crate::measure::{OUTAGE_MS_MIN, Service};
use model::objective::{ObjectiveResult, ObjectiveStatus};
use plan::{Millis, Objectives, Share};
use reports::formatting::{duration, grouped, latency};

/// With no failure in 3/p sends, the rate of failures is below p with a confidence of 95 % (the
/// rule of three; Hanley and Lippman-Hand, JAMA 1983).
const FAILURES_EXPECTED_MIN: u64 = 3;
pub(crate) const EVENT_IN_WARM_UP: &str =
    "an event began during the warm-up, whose outages and latencies are not measured";
const P99: Share = Share { ppm: 990_000 };

/// What limits the meaning of the measurements.
#[derive(Clone, Copy)]
pub(crate) enum Doubt<'a> {
    None,
    /// The run is incomplete for this reason: a complete one might have had worse measurements.
    Incomplete(&'a str),
    /// The measurements do not describe the cluster, for this reason.
    Invalid(&'a str),
}

/// The comparison of one measurement with its limit.
struct Finding {
    is_missed: bool,
    /// The measurement and the limit.
    text: String,
    /// Why the run is too short to meet the objective.
    too_short: Option<String>,
}

/// One result for each objective that the plan has.
pub(crate) fn judge(
    objectives: &Objectives,
    service: &Service,
    doubt: Doubt<'_>,
) -> Vec<ObjectiveResult> {
    let Objectives { longest_outage, availability, p99_latency } = *objectives;
    let findings = [
        ("longest_outage", longest_outage.map(|limit| check_outages(limit, service))),
        ("availability", availability.map(|least| check_availability(least, service))),
        ("p99_latency", p99_latency.map(|limit| check_latency(limit, service))),
    ];
    let doubt = match doubt {
        _ if service.sends == 0 => Doubt::Invalid("no send was measured"),
        Doubt::None if service.has_event_in_warm_up => Doubt::Incomplete(EVENT_IN_WARM_UP),
        doubt => doubt,
    };
    let results = findings.into_iter().filter_map(|(name, finding)| {
        let Finding { is_missed, text, too_short } = finding?;
        let (status, because) = match (doubt, too_short) {
            (Doubt::Invalid(why), _) => (ObjectiveStatus::Unknown, why.to_string()),
            _ if is_missed => (ObjectiveStatus::Missed, text),
            (Doubt::Incomplete(why), _) => (ObjectiveStatus::Unknown, format!("{text}, but {why}")),
            (Doubt::None, Some(why)) => (ObjectiveStatus::Unknown, format!("{text}, but {why}")),
            (Doubt::None, None) => (ObjectiveStatus::Met, text),
        };
        Some(ObjectiveResult { name: name.into(), status, because })
    });
    results.collect()
}

fn check_outages(limit: Millis, service: &Service) -> Finding {
    let too_short = if service.has_open_outage {
        Some("an outage had not ended when the load did; raise time.run".into())
    } else if service.load_ms <= limit.0 {
        Some(format!("the load lasted only {}; raise time.run", duration(service.load_ms)))
    } else if limit.0 < OUTAGE_MS_MIN {
        Some(format!("outages below {OUTAGE_MS_MIN} ms are not measured; use p99_latency"))
    } else if service.longest_outage_ms.saturating_add(service.send_interval_ms) > limit.0 {
        // An outage is measured from the first send that it delays.
        let interval = duration(service.send_interval_ms);
        Some(format!("a partition had a send only every {interval}; raise workload.rate"))
    } else if service.longest_outage_ms.saturating_add(service.paused_ms) > limit.0 {
        Some(pause_reason(service))
    } else {
        None
    };
    // With all digits, so that a measurement beyond the limit never looks equal to it.
    let longest = Millis(service.longest_outage_ms);
    let seconds = |time: Millis| format!("{} s", time.0 as f64 / 1000.0);
    let text = match longest {
        Millis(0) => format!("writes had no outage (limit {})", seconds(limit)),
        _ => format!("writes stopped for {} (limit {})", seconds(longest), seconds(limit)),
    };
    Finding { is_missed: longest > limit, text, too_short }
}

fn check_availability(least: Share, service: &Service) -> Finding {
    let exact_ppm = service.sends_in_time * u64::from(Share::WHOLE_PPM) / service.sends.max(1);
    // Rounded down to the digits that a plan can have.
    let measured = Share { ppm: (exact_ppm / 10 * 10) as u32 };
    let deadline = duration(service.deadline_ms);
    // Whether the objective is missed if all sends during pauses of highwater count as late.
    let pauses_may_hide_miss =
        exact_ppm * measured_ppm(service) / u64::from(Share::WHOLE_PPM) < least.ppm.into();
    Finding {
        is_missed: measured.ppm < least.ppm,
        text: format!("{measured} of sends were acknowledged within {deadline} (limit {least})"),
        too_short: why_too_few_sends(least, service)
            .or_else(|| pauses_may_hide_miss.then(|| pause_reason(service))),
    }
}

fn check_latency(limit: Millis, service: &Service) -> Finding {
    let measured = match service.latency_p99_ms {
        Some(p99_ms) => format!("the p99 latency of all sends was {}", latency(p99_ms)),
        None => "more than 1 % of the sends were not acknowledged".into(),
    };
    Finding {
        is_missed: service.latency_p99_ms.is_none_or(|p99_ms| p99_ms > limit.0 as f64),
        text: format!("{measured} (limit {})", duration(limit.0)),
        too_short: why_too_few_sends(P99, service)
            .or_else(|| (measured_ppm(service) < P99.ppm.into()).then(|| pause_reason(service))),
    }
}

/// The part of the load's time in which highwater ran. All sends of the rest might have been late.
fn measured_ppm(service: &Service) -> u64 {
    let total_ms = service.load_ms.saturating_add(service.paused_ms);
    let whole_ppm = u64::from(Share::WHOLE_PPM);
    service.load_ms.saturating_mul(whole_ppm).checked_div(total_ms).unwrap_or(whole_ppm)
}

fn pause_reason(service: &Service) -> String {
    format!("highwater itself did not run for {}", duration(service.paused_ms))
}

/// Why the sends are too few to show this share. A share of 100 % is a statement about the measured
/// sends alone, so any number of them shows it.
fn why_too_few_sends(share: Share, service: &Service) -> Option<String> {
    let allowed_ppm = u64::from(Share::WHOLE_PPM - share.ppm);
    let needed = (FAILURES_EXPECTED_MIN * u64::from(Share::WHOLE_PPM)).checked_div(allowed_ppm)?;
    (service.sends < needed).then(|| {
        format!(
            "that needs {} sends, and the run had {}; raise time.run or workload.rate",
            grouped(needed),
            grouped(service.sends)
        )
    })
}

#[cfg(test)]
mod tests {
    use super::ObjectiveStatus::{Met, Missed, Unknown};
    use super::*;

    const OBJECTIVES: Objectives = Objectives {
        longest_outage: Some(Millis(10_000)),
        availability: Some(Share { ppm: 999_000 }),
        p99_latency: Some(Millis(500)),
    };
    /// Exactly at each limit.
    const SERVICE: Service = Service {
        load_ms: 60_000,
        send_interval_ms: 0,
        deadline_ms: 1_000,
        sends: 3_000,
        sends_in_time: 2_997,
        latency_p99_ms: Some(500.0),
        longest_outage_ms: 10_000,
        has_open_outage: false,
        paused_ms: 0,
        has_event_in_warm_up: false,
    };
    const WORSE: Service = Service {
        sends_in_time: 2_996,
        latency_p99_ms: Some(500.5),
        longest_outage_ms: 10_001,
        ..SERVICE
    };

    fn statuses(service: Service, doubt: Doubt<'_>) -> Vec<ObjectiveStatus> {
        judge(&OBJECTIVES, &service, doubt).iter().map(|result| result.status).collect()
    }

    #[test]
    fn an_objective_includes_its_limit() {
        assert_eq!(statuses(SERVICE, Doubt::None), [Met; 3]);
        assert_eq!(statuses(WORSE, Doubt::None), [Missed; 3]);
        assert_eq!(judge(&Objectives::default(), &WORSE, Doubt::None), []);
    }

    #[test]
    fn a_run_that_is_too_short_meets_no_objective() {
        let few = |sends| Service { sends, sends_in_time: sends, ..SERVICE };
        let long_and_healthy = Service { load_ms: 3_600_000, longest_outage_ms: 0, ..few(3_000) };
        for (service, expected) in [
            (few(2_999), [Met, Unknown, Met]),
            (few(299), [Met, Unknown, Unknown]),
            (few(0), [Unknown; 3]),
            (Service { load_ms: 10_000, ..SERVICE }, [Unknown, Met, Met]),
            (Service { send_interval_ms: 20, ..SERVICE }, [Unknown, Met, Met]),
            (Service { has_open_outage: true, ..SERVICE }, [Unknown, Met, Met]),
            (Service { paused_ms: 3_000, ..SERVICE }, [Unknown; 3]),
            (Service { paused_ms: 3_000, ..long_and_healthy }, [Met; 3]),
            (Service { has_event_in_warm_up: true, ..SERVICE }, [Unknown; 3]),
        ] {
            assert_eq!(statuses(service, Doubt::None), expected, "{service:?}");
        }
        let unmeasurable = Objectives { longest_outage: Some(Millis(100)), ..OBJECTIVES };
        let service = Service { longest_outage_ms: 0, ..SERVICE };
        assert_eq!(judge(&unmeasurable, &service, Doubt::None)[0].status, Unknown);
    }

    #[test]
    fn an_incomplete_run_can_miss_an_objective_but_not_meet_it() {
        assert_eq!(statuses(SERVICE, Doubt::Incomplete("")), [Unknown; 3]);
        assert_eq!(statuses(WORSE, Doubt::Incomplete("")), [Missed; 3]);
        assert_eq!(statuses(WORSE, Doubt::Invalid("")), [Unknown; 3]);
    }

    #[test]
    fn sends_that_fail_quickly_do_not_meet_a_latency() {
        assert_eq!(statuses(Service { latency_p99_ms: None, ..SERVICE }, Doubt::None)[2], Missed);
    }
}
