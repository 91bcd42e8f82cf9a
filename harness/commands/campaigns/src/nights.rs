//! One night of `highwater nightly`: which runs, in which order, and what they found.

pub mod archive;
mod audited;
mod controls;
mod explored;
pub mod night;
pub mod notify;

use crate::plans::{self, LoadedPlan};
use anyhow::Result;
use console::{Exit, Refused};
use model::finding::{Check, CheckVerdict};
use model::verdict::{Promise, VerdictKind};
use plan::fault::Resource;
use plan::{Override, Plan};
use reports::facts::{Facts, ON_B};
use reports::nights::{LossExplanation, Measures, NightFinding, NightRun, Nights, NotRun};
use runner::Finished;
use std::collections::BTreeMap;
use std::time::Duration;

/// What a run takes beyond its baseline and its faults, before anything is known about it: start,
/// recovery, reads.
const OVERHEAD_MS: u64 = 25_000;
/// The workers of a mirror have to start, and to catch up.
const MIRROR_OVERHEAD_MS: u64 = 120_000;

/// A plan, or a cell of its matrix.
pub struct Candidate {
    /// `PLAN` or `PLAN SETTING=VALUE…`
    pub cell: String,
    /// The arguments with which `highwater run` runs this cell.
    pub arguments: String,
    pub plan: Plan,
    /// The plan's source text.
    pub text: String,
    /// How long it took last time, but at least half of `planned_ms`. If it is new, `planned_ms`.
    pub expected_ms: u64,
    /// How long it should take according to its plan.
    planned_ms: u64,
    /// Its place in the order of the night. Cells with an open broken promise precede all others.
    turn: Turn,
}

/// Cells run in the order of these variants. Within one, the cell whose last run is oldest comes
/// first.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Turn {
    New,
    NotPassed { last_wall_ms: i64 },
    Passed { last_wall_ms: i64 },
}

impl Candidate {
    /// The caveat for a plan that harms only clients. Without it, the summary of such a night would
    /// read like that of any other.
    pub(crate) fn caveat(&self) -> Option<String> {
        let has_drill = self.plan.mirror.as_ref().is_some_and(|mirror| mirror.drill.is_some());
        let drill_kills_nodes = has_drill && self.plan.target.kind != plan::TargetKind::External;
        let mut faults = self.plan.sites().flat_map(Plan::faults);
        let spares_nodes =
            !drill_kills_nodes && faults.all(|fault| fault.resource() == Resource::Clients);
        spares_nodes.then(|| "not checked: failures of brokers".to_string())
    }

    /// Whether it should end in time. The first run of a night only has to fit as planned:
    /// otherwise one slow run would exclude its cell from all later nights.
    pub(crate) fn fits(&self, left: Duration, is_first: bool) -> bool {
        let fits = |ms| Duration::from_millis(ms) <= left;
        fits(self.expected_ms) || is_first && fits(self.planned_ms)
    }
}

/// All cells of these plans in the order in which they should run, and the plans that cannot run.
/// Fails only if the usage is invalid.
pub(crate) fn candidates(
    names: &[String],
    overrides: &[Override],
    nights: &Nights,
) -> Result<(Vec<Candidate>, Vec<NotRun>)> {
    let (mut all, mut not_run) = (Vec::new(), Vec::new());
    for name in names {
        let LoadedPlan { loaded, text } = match plans::load_to_run(name, overrides) {
            Ok(found) => found,
            Err(error) if is_usage(&error) => return Err(error),
            // For example, no broker responds. The plans for other clusters run.
            Err(error) => {
                not_run.push(NotRun {
                    cell: name.clone(),
                    because: format!("{error:#}"),
                    is_error: true,
                });
                continue;
            }
        };
        // A run with one client must not close the findings of another.
        let plan_name = match &loaded.plan.workload.client {
            plan::Client::Librdkafka => loaded.plan.name.clone(),
            client => format!("{} client={client}", loaded.plan.name),
        };
        if loaded.cells.is_empty() {
            all.push(candidate(plan_name, plans::quoted(name), loaded.plan, text, nights));
            continue;
        }
        not_run.extend(loaded.impossible.iter().map(|cell| NotRun {
            cell: format!("{plan_name} {}", plan::matrix::label(&cell.settings)),
            because: cell.why(),
            is_error: true,
        }));
        for cell in loaded.cells {
            let cell_name = format!("{plan_name} {}", cell.label());
            let settings = cell.settings.iter();
            let settings =
                settings.map(|(axis, value)| plans::option(" --set", &format!("{axis}={value}")));
            let arguments = plans::quoted(name) + &settings.collect::<String>();
            all.push(candidate(cell_name, arguments, cell.plan, text.clone(), nights));
        }
    }
    require_distinct_names(&all)?;
    let open = nights.open_findings();
    let is_broken = |cell: &str| open.iter().any(|open| open.cell == cell && open.is_broken());
    all.sort_by_key(|candidate| (!is_broken(&candidate.cell), candidate.turn));
    Ok((all, not_run))
}

fn require_distinct_names(candidates: &[Candidate]) -> Result<()> {
    let mut names: Vec<&str> = candidates.iter().map(|candidate| candidate.cell.as_str()).collect();
    names.sort_unstable();
    if let Some(twice) = names.windows(2).find(|pair| pair[0] == pair[1]) {
        let why = format!("two plans are called `{}`; give them different names", twice[0]);
        return Err(Refused::usage(why).into());
    }
    Ok(())
}

fn is_usage(error: &anyhow::Error) -> bool {
    error.downcast_ref::<Refused>().is_some_and(|refused| refused.exit == Exit::Usage)
}

fn candidate(
    cell: String,
    arguments: String,
    plan: Plan,
    text: String,
    nights: &Nights,
) -> Candidate {
    let overhead_ms = if plan.mirror.is_some() { MIRROR_OVERHEAD_MS } else { OVERHEAD_MS };
    let program_ms = plan.program.as_ref().map_or(0, |_| plan::Program::EXPECTED_MS);
    let planned_ms = plan.time.baseline.0 + plan.time.run.0 + overhead_ms + program_ms;
    let (turn, expected_ms) = match nights.last_run(&cell) {
        None => (Turn::New, planned_ms),
        Some((last_wall_ms, run)) => {
            let turn = match run.verdict {
                VerdictKind::Held | VerdictKind::NotPromised => Turn::Passed { last_wall_ms },
                VerdictKind::Unknown | VerdictKind::Broken => Turn::NotPassed { last_wall_ms },
            };
            (turn, run.duration_ms.max(planned_ms / 2))
        }
    };
    Candidate { cell, arguments, plan, text, expected_ms, planned_ms, turn }
}

/// The result of a run that has ended. `report`: relative to the index page.
pub fn result(cell: &str, finished: &Finished, report: String) -> NightRun {
    let verdict = &finished.facts.verdict;
    let findings = findings(cell, &checks(&finished.facts), &verdict.promises);
    let all_lost = finished.facts.lost();
    let availability = &verdict.availability;
    let has_sent =
        !availability.is_unmeasured && finished.facts.series.offered.iter().any(|sends| *sends > 0);
    let weaker = verdict
        .weaker_defaults
        .iter()
        .map(|setting| format!("the cluster's default {setting} is weaker than what was tested"));
    let not_checked = verdict.not_checked.iter().map(|gap| format!("not checked: {gap}"));
    NightRun {
        cell: cell.to_string(),
        seed: verdict.seed,
        duration_ms: finished.facts.info.duration_ms,
        verdict: verdict.verdict,
        because: verdict.because.clone(),
        objectives: verdict.objectives.clone(),
        loss: LossExplanation::from_facts(&finished.facts),
        caveats: weaker.chain(not_checked).collect(),
        report: Some(report),
        findings,
        resolved: Vec::new(),
        measures: has_sent.then(|| Measures {
            availability: availability.request,
            longest_outage_ms: availability.longest_outage_ms,
            latency_p50_ms: availability.latency_p50_ms,
            latency_p99_ms: availability.latency_p99_ms,
            lost: finished.facts.acknowledged_lost(),
            all_lost,
            mirror: finished.facts.mirror.as_ref().map(|mirror| mirror.figures()),
            is_unoptimised: finished.facts.info.speed_caveat().is_some(),
        }),
        lost_in_rounds: (!has_sent && all_lost.lower_bound() > 0).then_some(all_lost),
        omits_earlier_failures: false,
        faults: verdict.sends_in_flight_by_fault.clone(),
        changes: Vec::new(),
    }
}

/// The checks of both clusters, and those of a mirror or a program that have findings.
fn checks(facts: &Facts) -> Vec<Check> {
    let on_b = facts.cluster_b().into_iter().flat_map(|b| &b.verdict.checks);
    let on_b = on_b.map(|check| Check { name: format!("{ON_B}{}", check.name), ..check.clone() });
    let mut counts: BTreeMap<&str, u64> = BTreeMap::new();
    for finding in facts.mirror.iter().flat_map(|mirror| &mirror.report.findings) {
        *counts.entry(finding.kind.as_str()).or_default() += finding.count;
    }
    for finding in facts.program.iter().flat_map(|program| &program.findings) {
        *counts.entry(finding.kind.as_str()).or_default() += finding.count;
    }
    let others = counts.into_iter().map(|(name, count)| Check {
        name: name.into(),
        verdict: CheckVerdict::Invalid,
        count,
        because: None,
        findings: Vec::new(),
    });
    facts.verdict.checks.iter().cloned().chain(on_b).chain(others).collect()
}

/// A finding for each check with anomalies that Kafka does not allow, and for each broken promise
/// that has no such check, such as the promise that nodes return.
fn findings(cell: &str, checks: &[Check], promises: &[Promise]) -> Vec<NightFinding> {
    let broken = || promises.iter().filter(|promise| promise.verdict == VerdictKind::Broken);
    let found = || checks.iter().filter(|check| check.has_anomalies());
    let anomalies = found().map(|check| {
        let is_broken = broken().any(|promise| promise.checks.contains(&check.name));
        NightFinding::new(cell, &check.name, check.count, is_broken)
    });
    let others =
        broken().filter(|promise| !found().any(|check| promise.checks.contains(&check.name)));
    let broken_promises =
        others.map(|promise| NightFinding::new(cell, &promise.name, promise.count, true));
    anomalies.chain(broken_promises).collect()
}

/// The result of a run that could not start.
pub fn failure(cell: &str, seed: u64, duration_ms: u64, error: &anyhow::Error) -> NightRun {
    NightRun {
        cell: cell.to_string(),
        seed,
        duration_ms,
        verdict: VerdictKind::Unknown,
        because: format!("it could not run: {error:#}"),
        objectives: Vec::new(),
        loss: None,
        caveats: Vec::new(),
        report: None,
        findings: Vec::new(),
        resolved: Vec::new(),
        measures: None,
        lost_in_rounds: None,
        omits_earlier_failures: false,
        faults: BTreeMap::new(),
        changes: Vec::new(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn cells_that_are_new_or_did_not_pass_run_first() {
        let mut nights = Nights::empty();
        let run = |cell: &str, verdict| NightRun {
            verdict,
            ..failure(cell, 1, 1_000, &anyhow::anyhow!("test"))
        };
        let night = |started_wall_ms, runs| reports::nights::Night {
            runs,
            ..reports::nights::Night::begun(started_wall_ms)
        };
        nights.nights.push(night(1, vec![run("smoke", VerdictKind::Held)]));
        let held = run("groups", VerdictKind::Held);
        let broken = run("zombie-leader", VerdictKind::Broken);
        nights.nights.push(night(2, vec![held, broken]));
        let names = ["groups", "smoke", "zombie-leader", "disk-full"].map(String::from);
        let (found, not_run) = candidates(&names, &[], &nights).expect("shipped plans");
        assert!(not_run.is_empty(), "{not_run:?}");
        let order: Vec<&str> = found.iter().map(|candidate| candidate.cell.as_str()).collect();
        assert_eq!(order, ["disk-full", "zombie-leader", "smoke", "groups"]);
        assert!(candidates(&["smoke".to_string(), "smoke".to_string()], &[], &nights).is_err());
    }

    #[test]
    fn a_plan_that_harms_only_clients_has_a_caveat() {
        for (fault, expected) in [("'kill-producer'", true), ("'kill'\non = 'leader'", false)] {
            let text = format!("schema = 1\nname = 'p'\n[[fault]]\nname = {fault}\n");
            let plan = plan::load("p", &text, &[]).expect("valid").plan;
            let planned = candidate("p".into(), String::new(), plan, text, &Nights::empty());
            assert_eq!(planned.caveat().is_some(), expected);
        }
    }

    #[test]
    fn a_broken_plan_that_has_used_up_the_budget_runs_first_in_the_next_night() {
        let findings = vec![NightFinding::new("smoke", "lost-write", 1, true)];
        let slow = failure("smoke", 1, 3_600_000, &anyhow::anyhow!(""));
        let runs = vec![NightRun { verdict: VerdictKind::Broken, findings, ..slow }];
        let mut nights = Nights::empty();
        nights.nights.push(reports::nights::Night { runs, ..reports::nights::Night::begun(1) });
        let (found, _) =
            candidates(&["groups", "smoke"].map(String::from), &[], &nights).expect("shipped");
        let left = Duration::from_secs(600);
        assert_eq!(found[0].cell, "smoke");
        assert!(found[0].fits(left, true) && !found[0].fits(left, false));
    }

    #[test]
    fn a_cluster_that_does_not_answer_prevents_only_its_own_plans() {
        let dir = tempfile::tempdir().expect("a directory");
        let path = dir.path().join("elsewhere.toml");
        // Nothing listens on port 1.
        let target = "[target]\nkind = \"external\"\nbootstrap = [\"127.0.0.1:1\"]\n";
        let fault = "[[fault]]\nname = \"elect-preferred\"\n";
        std::fs::write(&path, format!("schema = 1\nname = \"elsewhere\"\n{target}{fault}"))
            .expect("written");
        let names = [path.display().to_string(), "smoke".to_string()];
        let (found, not_run) = candidates(&names, &[], &Nights::empty()).expect("valid plans");
        assert_eq!(found.len(), 1);
        assert_eq!(not_run[0].cell, names[0]);
        assert!(not_run[0].because.contains("cannot reach the cluster"), "{not_run:?}");
        let held =
            NightRun { verdict: VerdictKind::Held, ..failure("smoke", 1, 1, &anyhow::anyhow!("")) };
        let begun = reports::nights::Night::begun(1);
        let night =
            reports::nights::Night { duration_ms: Some(1), runs: vec![held], not_run, ..begun };
        assert_eq!(
            crate::verdict::judge_night(&night),
            VerdictKind::Unknown,
            "the night does not pass"
        );
        assert!(reports::nights::junit(&night).contains("<error"));
        let unknown = candidates(&["smoek".to_string()], &[], &Nights::empty());
        assert!(unknown.is_err(), "invalid usage is an error at once");
    }

    #[test]
    fn only_findings_of_its_own_checks_break_a_promise() {
        use model::finding::CheckVerdict;
        let check = |name: &str, verdict| Check {
            name: name.to_string(),
            verdict,
            count: 3,
            because: None,
            findings: Vec::new(),
        };
        let promise = |name: &str, checks: &[&str]| Promise {
            name: name.to_string(),
            verdict: VerdictKind::Broken,
            promised: String::new(),
            because: String::new(),
            count: 1,
            checks: checks.iter().map(|name| name.to_string()).collect(),
        };
        let checks = [
            check("lost-write", CheckVerdict::Invalid),
            check("duplicate", CheckVerdict::Invalid),
            // Allowed.
            check("int-send-skip", CheckVerdict::Valid),
        ];
        let promises = [promise("durability", &["lost-write"]), promise("liveness", &["stuck"])];
        let found = findings("smoke", &checks, &promises);
        let found: Vec<(&str, bool)> =
            found.iter().map(|finding| (finding.fingerprint.as_str(), finding.promised)).collect();
        let expected =
            [("smoke: lost-write", true), ("smoke: duplicate", false), ("smoke: liveness", true)];
        assert_eq!(found, expected);
    }
}
