//! Groups anomalies by the fault that preceded them, and decides whether they break the promise.

use crate::Circumstances;
use crate::checks::Anomaly;
use crate::observed::{Observed, Record};
use crate::report::{Cause, Episode, FaultResult, Finding, Kind};
use model::settings::Acks;
use model::verdict::VerdictKind;
use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

/// The last episode that began before this time.
fn episode_at(episodes: &[Episode], at_ms: u64) -> Option<usize> {
    episodes.iter().rposition(|episode| episode.from_ms <= at_ms)
}

/// Makes one finding of the anomalies with the same kind, cause, output and episode. The worst
/// finding comes first.
pub(crate) fn grouped(
    anomalies: &[Anomaly],
    observed: &Observed,
    circumstances: &Circumstances,
) -> Vec<Finding> {
    let mut groups = BTreeMap::<_, Vec<&Anomaly>>::new();
    for anomaly in anomalies {
        let fault = episode_at(&circumstances.episodes, anomaly.at_ms);
        let key = (anomaly.kind, anomaly.cause.clone(), anomaly.output, fault);
        groups.entry(key).or_default().push(anomaly);
    }
    let mut findings = Vec::new();
    for ((kind, cause, output, fault), group) in groups {
        let numbers = Vec::from_iter(group.iter().filter_map(|anomaly| anomaly.record));
        let ids = numbers.iter().map(|number| observed.setup.first_id + u64::from(*number));
        let excuse = excuse(kind, cause.as_ref(), observed, circumstances);
        let times_ms = group.iter().map(|anomaly| anomaly.at_ms);
        let sent_ms = numbers.iter().map(|number| observed.records[number].sent_ms);
        let output = observed.setup.outputs.get(output);
        findings.push(Finding {
            kind,
            cause,
            verdict: excuse.as_ref().map_or(VerdictKind::Broken, |(verdict, _)| *verdict),
            excuse: excuse.map(|(_, why)| why),
            output: output.map(|output| output.name.clone()).unwrap_or_default(),
            fault,
            count: numbers.len() as u64,
            ids: BTreeSet::from_iter(ids).into_iter().collect(),
            sent_ms: sent_ms.clone().min().zip(sent_ms.max()),
            committed_early: group.iter().filter(|anomaly| anomaly.is_committed_early).count()
                as u64,
            at_ms: times_ms.filter(|at_ms| *at_ms != u64::MAX).max(),
            log: Vec::new(),
        });
    }
    findings.sort_by_key(|found| (Reverse(found.verdict), found.kind, Reverse(found.count)));
    findings
}

/// The verdict and the reason, if the anomaly need not break the program's promise. `None`: it
/// breaks it.
fn excuse(
    kind: Kind,
    cause: Option<&Cause>,
    observed: &Observed,
    circumstances: &Circumstances,
) -> Option<(VerdictKind, String)> {
    let delivery = observed.setup.delivery;
    let allowed = format!("the program promises {}", delivery.words());
    let not_promised = |why: &String| (VerdictKind::NotPromised, why.clone());
    // A cluster that loses acknowledged records also loses committed offsets, and changes the
    // order of its logs.
    let may_lose = circumstances.may_lose_output.as_ref();
    match (kind, cause) {
        (Kind::Lost, _) if delivery.allows_losses() => Some(not_promised(&allowed)),
        (Kind::Duplicate, _) if delivery.allows_duplicates() => Some(not_promised(&allowed)),
        (Kind::Lost, Some(Cause::InputLost)) => {
            circumstances.may_lose_input.as_ref().map(not_promised)
        }
        (Kind::Lost, Some(Cause::LostAfterAcknowledgement { acks: Acks::All })) => {
            may_lose.map(not_promised)
        }
        (Kind::Stuck, _) if !circumstances.has_cluster_recovered => {
            Some((VerdictKind::Unknown, "the cluster was not seen to recover".into()))
        }
        _ => may_lose.map(|why| (VerdictKind::Unknown, why.clone())),
    }
}

/// Sums up what the program did from the beginning of each episode to that of the next.
pub(crate) fn by_fault(
    findings: &[Finding],
    observed: &Observed,
    episodes: &[Episode],
) -> Vec<FaultResult> {
    let result = |(number, episode): (usize, &Episode)| {
        let is_during = |at_ms: u64| episode_at(episodes, at_ms) == Some(number);
        let count = |kind: Kind| {
            let own = findings.iter().filter(|finding| finding.fault == Some(number));
            own.filter(|finding| finding.kind == kind).map(|finding| finding.count).sum()
        };
        let resume_ms = |healed_ms| Some(observed.resumed_ms(healed_ms)? - healed_ms);
        let accepted = || observed.due().filter(|record| is_during(record.sent_ms));
        let is_accepted_before_healing = |record: &&Record| {
            let is_earlier = |healed_ms: u64| record.outcome_ms.is_some_and(|ms| ms < healed_ms);
            record.is_acknowledged && episode.healed_ms.is_none_or(is_earlier)
        };
        FaultResult {
            episode: episode.clone(),
            accepted: accepted().count() as u64,
            accepted_before_healing: accepted().filter(is_accepted_before_healing).count() as u64,
            lost: count(Kind::Lost),
            duplicates: count(Kind::Duplicate),
            reordered: count(Kind::Reordered),
            resume_ms: episode.healed_ms.and_then(resume_ms),
            delay_max_ms: accepted().filter_map(Record::delay_ms).max(),
            exits: observed.exits.iter().filter(|exit| is_during(exit.at_ms)).count() as u64,
        }
    };
    episodes.iter().enumerate().map(result).collect()
}
