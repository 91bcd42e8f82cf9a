//! Incidents and the answer of a run, in the page, the terminal and Markdown.

use crate::synthetic::{SMALL, facts};
use crate::text_of;
use highwater_reports::count::Count;
use highwater_reports::facts::Facts;
use highwater_reports::{html, markdown, text};
use model::cluster::{Observation, PartitionState};
use model::fault::Destroys;
use model::finding::{Check, CheckVerdict, Counts, Finding, Kind};
use model::loss_timeline::{CopyFate, LossTimeline};
use model::settings::Acks;
use model::verdict::{Promise, VerdictKind};

/// n1 acknowledges 89 records alone, and an unclean election removes them.
fn unclean() -> Facts {
    let mut facts = facts(SMALL, "x");
    let state = |at_ms, leader, leader_epoch| {
        Observation::Partition(PartitionState {
            at_ms,
            topic: "x".into(),
            partition: 0,
            leader,
            leader_epoch,
            replicas: vec![1, 2, 3],
            isr: vec![leader],
            elr: Vec::new(),
            offline: Vec::new(),
            recreated_id: None,
        })
    };
    facts.observations = vec![state(0, 1, 3), state(2_500, 2, 4)];
    facts.loss_context.broker_ids.insert("n2".into(), 2);
    facts.topics.insert("x".into(), facts.topics["events"].clone());
    let verdict = &mut facts.verdict;
    verdict.defects.clear();
    verdict.promises.truncate(1);
    (verdict.verdict, verdict.promises[0].verdict) =
        (VerdictKind::NotPromised, VerdictKind::NotPromised);
    verdict.checks[0].findings.truncate(1);
    verdict.checks[0].count = 89;
    verdict.counts = Counts { ok: 1_000, ok_read: 911, ..Counts::default() };
    let lost = &mut loss_timelines(&mut facts)[0];
    (lost.count, lost.last_offset, lost.copies[0].fate) = (89, Some(88), None);
    facts
}

fn loss_timelines(facts: &mut Facts) -> &mut Vec<LossTimeline> {
    &mut facts.forensics.as_mut().expect("forensics").biographies
}

/// Adds a finding at the offsets of the loss, with a promise of its own.
fn add(facts: &mut Facts, kind: Kind, verdict: VerdictKind) {
    let (lost, name) = (facts.verdict.checks[0].clone(), kind.as_str().to_string());
    let findings = vec![Finding { kind, ..lost.findings[0].clone() }];
    let promise = Promise {
        name: name.clone(),
        verdict,
        checks: vec![name.clone()],
        ..facts.verdict.promises[0].clone()
    };
    facts.verdict.promises.push(promise);
    facts.verdict.checks.push(Check { name, count: 1, findings, ..lost });
}

#[track_caller]
fn says(facts: &Facts, incidents: usize, present: &[&str], absent: &[&str]) {
    let page = html::render(facts);
    assert_eq!(page.matches("id=\"incident-").count(), incidents);
    for report in [text::run(facts), markdown::render(facts), text_of(&page)] {
        present.iter().for_each(|part| assert!(report.contains(part), "{part}: {report}"));
        absent.iter().for_each(|part| assert!(!report.contains(part), "{part}: {report}"));
    }
}

#[test]
fn unclean_elections_that_are_forbidden_already_get_other_advice() {
    says(&unclean(), 1, &["whether an operator forced"], &["election.enable=false"]);
}

#[test]
fn one_election_is_one_incident_and_its_counts_agree() {
    let mut facts = unclean();
    facts.topics.values_mut().for_each(|topic| topic.unclean_leader_election = true);
    let all = loss_timelines(&mut facts);
    all.push(LossTimeline {
        count: 74,
        first_offset: None,
        last_offset: None,
        last_ack_ms: 4_000,
        removal: None,
        ..all[0].clone()
    });
    facts.verdict.checks[0].count = 163;
    add(&mut facts, Kind::ReadThenLost, VerdictKind::NotPromised);
    let read = &mut facts.verdict.checks.last_mut().expect("it was added").findings;
    read.push(Finding { first_offset: Some(163), last_offset: Some(163), ..read[0].clone() });
    let present = [
        "163 of 1,000 acknowledged records were lost",
        "163 records lost in an unclean leader election",
        "lost 163 records. 89 of them",
        "the other 74",
        "n2 truncated its log to offset 0 at 3.0 s",
        "unclean.leader.election.enable=false",
    ];
    says(&facts, 1, &present, &["Probable"]);
}

#[test]
fn an_allowed_loss_hides_no_broken_promise() {
    let mut facts = unclean();
    add(&mut facts, Kind::InconsistentOffsets, VerdictKind::Broken);
    (facts.verdict.verdict, facts.verdict.because) = (VerdictKind::Broken, "they disagree".into());
    says(&facts, 2, &["they disagree", "No setting is at fault"], &["had to survive"]);
}

#[test]
fn a_broken_promise_blames_no_setting() {
    let mut facts = unclean();
    facts.loss_context.rulings = vec![(VerdictKind::Broken, "a reason".into())];
    says(&facts, 1, &["No setting is at fault", "had to survive: a reason"], &["enable=false"]);
}

#[test]
fn without_files_an_election_is_only_the_probable_cause() {
    let mut facts = unclean();
    let lost = &mut loss_timelines(&mut facts)[0];
    (lost.removal, lost.copies[1].fate) = (None, None);
    let present = ["Probable cause", "elected n2, which was not in sync when last observed"];
    says(&facts, 1, &present, &["lacked", "lacks them", "files do not show", "log ended at"]);
    let Observation::Partition(after) = &mut facts.observations[1] else { unreachable!() };
    after.isr.push(1);
    says(&facts, 1, &["may have rejoined the ISR"], &["unclean leader election"]);
    facts.observations.clear();
    says(&facts, 1, &["89 records lost for an unknown reason"], &["enable=false"]);
    facts.forensics = None;
    says(&facts, 1, &["89 records lost that were not traced"], &[]);
}

#[test]
fn the_prevention_follows_from_what_the_fault_destroyed() {
    for (destroys, nodes, prevention) in [
        (Destroys::Disk, "n1", "min.insync.replicas=2"),
        (Destroys::Disk, "n1 n2", "min.insync.replicas=3"),
        (Destroys::Disk, "n1 n2 n3", "No setting survives"),
        (Destroys::Unsynced, "n1 n2 n3", "flush.messages=1"),
    ] {
        let mut facts = unclean();
        loss_timelines(&mut facts)[0].copies[0].fate =
            Some(CopyFate::Destroyed { at_ms: 2_100, fault: 1, name: "x".into() });
        let fault = &mut facts.verdict.faults[0];
        (fault.destroys, fault.nodes) = (destroys, nodes.split(' ').map(String::from).collect());
        says(&facts, 1, &[&format!("(x {nodes}) destroyed data"), prevention], &[]);
    }
}

#[test]
fn after_a_lost_disk_the_advice_is_not_to_wait_for_it() {
    let mut facts = unclean();
    facts.topics.values_mut().for_each(|topic| topic.min_insync_replicas = 1);
    let fault = &mut facts.verdict.faults[0];
    (fault.destroys, fault.nodes) = (Destroys::Disk, vec!["n1".into()]);
    (fault.asked_ms, fault.confirmed_ms, fault.cleared_ms) = (Some(0), Some(0), None);
    fault.consequences = vec![model::fault::Consequence::UncleanElection];
    says(&facts, 1, &["Writes then fail while fewer than 2"], &["Wait for an in-sync"]);
}

fn without_losses(verdict: CheckVerdict) -> Facts {
    let mut facts = unclean();
    let check = &mut facts.verdict.checks[0];
    (check.verdict, check.count, check.findings) = (verdict, 0, Vec::new());
    facts.forensics = None;
    facts
}

#[test]
fn records_that_are_missing_with_acks_0_are_lost() {
    let mut facts = without_losses(CheckVerdict::Valid);
    facts.producers[0].acks = Acks::None;
    facts.verdict.counts = Counts {
        unacknowledged: 1_000,
        unacknowledged_read: 294,
        unacknowledged_missing: 706,
        ..Counts::default()
    };
    assert_eq!(Count::lost(&facts.verdict), Count::Known(706));
    says(&facts, 1, &["706 of 1,000 records sent with acks=0 were lost", "acks=all"], &[]);
    facts.verdict.counts.unacknowledged_read = 0;
    assert_eq!(Count::lost(&facts.verdict), Count::AtLeast(706));
}

#[test]
fn an_unknown_count_is_not_zero() {
    let facts = without_losses(CheckVerdict::Unknown);
    says(&facts, 0, &["It is unknown whether any of 1,000"], &["lost 0", " 0 lost", "None of"]);
    let mut facts = unclean();
    assert_eq!(Count::lost(&facts.verdict), Count::Known(89));
    facts.verdict.counts.ok_read = 500;
    says(&facts, 1, &["At least 89 of 1,000"], &[]);
}

#[test]
fn violations_are_of_broken_promises_without_the_symptoms_of_a_loss() {
    let checks = |facts: &Facts| -> Vec<String> {
        let all = highwater_reports::violations(facts);
        all.iter().map(|violation| format!("{} {:?}", violation.promise, violation.cause)).collect()
    };
    let mut facts = unclean();
    assert!(checks(&facts).is_empty());
    facts.verdict.checks[0].findings[0].count = 89;
    facts.verdict.promises[0].verdict = VerdictKind::Broken;
    for kind in [
        Kind::InconsistentOffsets,
        Kind::TornTransaction,
        Kind::CommitRegression,
        Kind::IntPollSkip,
        Kind::Corrupted,
    ] {
        add(&mut facts, kind, VerdictKind::Broken);
    }
    assert_eq!(checks(&facts), ["durability Some(\"unclean election\")", "corrupted None"]);
    facts.verdict.checks.last_mut().expect("it was added").count = 1_000;
    let all = highwater_reports::violations(&facts);
    assert!(all.len() == 3 && all[2].finding.is_none(), "one stands for the unlisted findings");
}
