//! The answer of a run with a mirror: what broke, or else what a failover costs.

use super::{Answer, DO_NOT_RELY, REPEAT};
use crate::count::Count;
use crate::facts::{Facts, Mirror};
use crate::formatting::{duration, grouped, sentence};
use crate::incident::{Incident, Prevention};
use mirror_checker::history::{Departure, Site};
use mirror_checker::report::Move;
use model::verdict::VerdictKind::{Broken, Held, NotPromised, Unknown};

pub(super) fn answer(facts: &Facts, mirror: &Mirror, incidents: &[Incident]) -> Answer {
    let verdict = facts.verdict.verdict;
    let worst = incidents.first().filter(|worst| verdict == Held || worst.verdict == verdict);
    let mut why = facts.verdict.because.clone();
    why.extend(
        worst.filter(|incident| incident.lost > 0).map(|incident| format!(" {}", incident.why)),
    );
    let has_losses = facts.lost().lower_bound() > 0;
    let change = match (verdict, worst) {
        (Unknown, _) => Prevention::note(REPEAT),
        (NotPromised, _) if !has_losses && mirror.excused_catch_up().is_some() => Prevention::note(
            "Alert on the mirror's lag and on failed tasks, and restart its workers then: \
             MirrorMaker does not restart a failed task.",
        ),
        (NotPromised, _) if !has_losses => Prevention::note(DO_NOT_RELY),
        (_, Some(worst)) => worst.prevention.clone(),
        (Broken, None) => Prevention::none_at_fault(facts),
        (NotPromised, None) => Prevention::note(DO_NOT_RELY),
        (Held, None) if mirror.figures().duplicates > Some(0) => Prevention::note(
            "Nothing, if your consumers tolerate duplicates. Otherwise enable \
             exactly.once.source.support for the target cluster.",
        ),
        (Held, None) => Prevention::note("Nothing for these faults."),
    };
    let promise = match verdict == Held && mirror.figures().rpo_records > Some(0) {
        true => "A mirror copies asynchronously: it promises no RPO.".into(),
        false => String::new(),
    };
    Answer { has_losses, headline: headline(facts, mirror), why, change, promise }
}

fn headline(facts: &Facts, mirror: &Mirror) -> String {
    let losing =
        facts.sites().filter(|(_, cluster)| Count::lost(&cluster.verdict).lower_bound() > 0);
    let losses = losing
        .map(|(site, cluster)| format!("Cluster {site}: {}", super::headline(&cluster.verdict)));
    let result = match (facts.verdict.verdict, mirror.losses().next(), mirror.failover()) {
        (Broken, ..) => broken(mirror),
        (Unknown, ..) => "The run does not show whether a failover is safe.".into(),
        (_, Some(loss), _) => sentence(loss.kind.about()),
        _ if mirror.excused_catch_up().is_some() => "The mirror did not recover by itself.".into(),
        (_, None, Some(failover)) => cost(failover),
        (_, None, None) => format!("The mirror {}.", crate::mirror::copied(mirror)),
    };
    Vec::from_iter(losses.chain([result])).join(" ")
}

fn broken(mirror: &Mirror) -> String {
    let findings = mirror.report.findings.iter().filter(|finding| finding.verdict == Broken);
    if let Some(kind) = findings.map(|finding| finding.kind).min() {
        return sentence(kind.about());
    }
    let is_b = mirror.b.as_ref().is_some_and(|b| b.verdict.verdict == Broken);
    format!("Cluster {} broke a promise.", if is_b { Site::B } else { Site::A })
}

fn cost(failover: &Move) -> String {
    let (from, to) = (failover.from, failover.from.other());
    let when = match failover.departure {
        Departure::Killed => format!("When {from} was lost"),
        Departure::CutOff => format!("When {from} was cut off"),
        Departure::Abandoned | Departure::Planned => format!("Just after the clients left {from}"),
    };
    let point = match failover.rpo {
        None => "The RPO is unknown.".into(),
        Some(rpo) => {
            let part = match rpo.records {
                0 => "had all".into(),
                missing => format!("lacked {} of", grouped(missing)),
            };
            let all = grouped(rpo.acknowledged);
            format!("{when}, {to} {part} {all} acknowledged records.")
        }
    };
    match failover.producer_rto_ms.zip(failover.consumer_rto_ms) {
        Some((producers_ms, consumers_ms)) => {
            let slower = duration(producers_ms.max(consumers_ms));
            format!("{point} The clients resumed on {to} after {slower}.")
        }
        None => format!("{point} The RTO is unknown."),
    }
}
