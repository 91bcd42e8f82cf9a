//! Outages with their phases and advice, and objectives.

use crate::browser::held_run;
use highwater_reports as reports;
use model::objective::{ObjectiveResult, ObjectiveStatus};
use model::outage_incident::{OutagePhase, PhaseKind, Place};
use reports::facts::Facts;

fn all_formats(facts: &Facts) -> [String; 3] {
    [reports::html::render(facts), reports::text::run(facts), reports::markdown::render(facts)]
}

/// A run whose outages last for a minute, and have this longest phase.
fn with_phase(change: impl Fn(&mut OutagePhase)) -> Facts {
    let mut facts = held_run();
    let incidents = facts.verdict.availability.incidents.iter_mut();
    for incident in incidents {
        incident.to_ms = incident.from_ms + 61_000;
        change(&mut incident.phases[2]);
    }
    facts
}

#[test]
fn every_format_says_why_writes_stopped_and_what_to_change() {
    for text in all_formats(&with_phase(|_| {})) {
        for expected in [
            "Writes stopped for 1m01s after ",
            "in the worst of 3 partitions",
            "150 ms in the cluster, 440 ms in the client, 10 ms unexplained",
            "while the producer waited for the former leader (socket.timeout.ms=60000)",
            "socket.timeout.ms=10000",
        ] {
            assert!(text.contains(expected), "{expected}: {text}");
        }
    }
}

#[test]
fn the_timeline_has_every_outage() {
    let facts = held_run();
    let bands = reports::html::render(&facts).matches("<i class=\"outage\"").count();
    assert_eq!(bands, facts.verdict.availability.incidents.len());
}

#[test]
fn a_comparison_is_printed_only_for_what_a_plan_can_change() {
    let matrix = |place, is_external| {
        let mut facts = with_phase(|phase| phase.setting.as_mut().unwrap().place = place);
        facts.info.is_external = is_external;
        let text = reports::text::run(&facts);
        text.split_once("'matrix.").map(|(_, rest)| rest.lines().next().unwrap().to_string())
    };
    let expected = "workload.properties.socket.timeout.ms=[10000,60000]'";
    assert_eq!(matrix(Place::Producer, true).as_deref(), Some(expected));
    assert!(matrix(Place::Controller, false).unwrap().starts_with("target.properties."));
    assert_eq!([matrix(Place::Controller, true), matrix(Place::Consumer, false)], [None, None]);
}

#[test]
fn advice_never_gives_up_a_second_copy_and_never_guesses() {
    let too_few = |least: &'static str| {
        reports::text::run(&with_phase(|phase| {
            phase.kind = PhaseKind::TooFewReplicas;
            let setting = phase.setting.as_mut().unwrap();
            (setting.name, setting.value) = ("min.insync.replicas".into(), least.into());
        }))
    };
    assert!(too_few("3").contains("Set `min.insync.replicas=2`"));
    assert!(too_few("2").contains("shorten  Raise the replication factor."));
    assert!(reports::text::run(&held_run()).contains("shorten  The outage was shorter"));
    let poll = with_phase(|phase| {
        phase.kind = PhaseKind::Rebalance;
        phase.setting.as_mut().unwrap().name = "max.poll.interval.ms".into();
    });
    assert!(!reports::text::run(&poll).contains("Set `"), "it must not be below the session");
    let unexplained =
        with_phase(|phase| (phase.kind, phase.setting) = (PhaseKind::Unexplained, None));
    assert!(reports::text::run(&unexplained).contains("shorten  No known setting"));
}

#[test]
fn every_format_has_a_missed_objective_beside_the_verdict() {
    let mut facts = held_run();
    let (name, because) = ("longest_outage".into(), "writes stopped for 9.4 s".into());
    facts.verdict.objectives =
        vec![ObjectiveResult { name, status: ObjectiveStatus::Missed, because }];
    for text in all_formats(&facts) {
        assert!(text.contains("missed") && text.contains("writes stopped for 9.4 s"), "{text}");
    }
    assert!(reports::text::one_line(&facts).ends_with("; 1 objective missed"));
    assert_eq!(reports::junit::render(&facts).matches("<failure").count(), 1);
}
