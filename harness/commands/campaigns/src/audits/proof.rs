//! Proves an audit's findings by runs on twins: local clusters with the audited settings, or with
//! the fixed ones. No address of the audited cluster is in their plans. A proof never removes a
//! finding, and never changes the exit code.

use super::Stored;
use crate::{failure, plans};
use anyhow::{Context, Result, ensure};
use audit::twin::{Harm, Setup, Software, Twin};
use console::{Interrupt, ProgressMode, note};
use known_bugs::Bug;
use model::finding::Kind;
use model::verdict::{Verdict, VerdictKind};
use plan::Override;
use reports::audit::{Proof, ProofRun};
use reports::count::Count;
use reports::formatting::{duration, grouped};
use runner::{Finished, Request};
use store::{RunDir, Store};

/// The directory of the twins' runs in that of the audit.
const TWINS: &str = "twins";

/// Runs twins on local clusters, and stores the runs in the directory of their audit.
pub struct Prover<'a> {
    pub software: Software,
    /// The overrides that choose the software.
    pub overrides: Vec<Override>,
    /// The same overrides as arguments for a shell.
    pub override_words: Vec<String>,
    pub store: &'a Store,
    pub progress: ProgressMode,
    pub quiet: bool,
    pub interrupt: &'a Interrupt,
}

impl Prover<'_> {
    /// Gives each finding and known bug a proof, or the reason why it has none, unless it is
    /// accepted.
    ///
    /// # Errors
    /// The audit cannot be saved. A twin that cannot run only leaves its finding unproven.
    pub fn prove(&self, stored: &mut Stored) -> Result<()> {
        self.prove_findings(stored)?;
        self.prove_bugs(stored)
    }

    fn prove_findings(&self, stored: &mut Stored) -> Result<()> {
        // One for each finding, in their order.
        let twins = stored.answer.twins.clone();
        for (at, twin) in twins.iter().enumerate() {
            let findings = &mut stored.answer.audit.findings;
            if findings[at].accepted.is_some() {
                continue;
            }
            let name = format!("{}-{}", at + 1, findings[at].rule);
            let same_twin_at = twins[..at].iter().position(|earlier| earlier == twin);
            findings[at].proof = match (twin, same_twin_at) {
                (Err(why), _) => Some(unproven(why.to_string())),
                (Ok(_), Some(earlier)) => findings[earlier].proof.clone(),
                (Ok(twin), None) => {
                    let proof = self.proof_of_finding(&name, twin, &stored.directory);
                    Some(proof.unwrap_or_else(|error| unproven(format!("{error:#}"))))
                }
            };
            stored.save()?;
        }
        Ok(())
    }

    fn prove_bugs(&self, stored: &mut Stored) -> Result<()> {
        for at in 0..stored.answer.audit.known_bugs.bugs.len() {
            let listed = &mut stored.answer.audit.known_bugs.bugs[at];
            if listed.accepted.is_none() {
                let bug = known_bugs::by_id(listed.id).expect("it is from the catalogue");
                let proof = self.proof_of_bug(bug, &stored.directory);
                listed.proof = Some(proof.unwrap_or_else(|error| unproven(format!("{error:#}"))));
                stored.save()?;
            }
        }
        Ok(())
    }

    /// Runs the bug's plan, which must break a promise with the evidence of this very bug. If it
    /// does, also runs the plan with the remedy.
    fn proof_of_bug(&self, bug: &Bug, directory: &RunDir) -> Result<Proof> {
        let plan = bug.plan.context("no plan shows it")?;
        ensure!(self.software == Software::Kafka, "its twin needs --kafka or --kafka-home");
        let affected = self.run(bug.id, plan.text, plan.seed, None, directory)?;
        let shows_bug = |run: &Finished| {
            let failures = failure::failures(&run.facts, &run.run);
            failures.iter().any(|found| found.signature.known.as_deref() == Some(bug.id))
        };
        let is_proven = shows_bug(&affected);
        let target = &affected.facts.info.target;
        let mut proof = Proof {
            is_proven,
            because: match is_proven {
                true => format!("a twin on {target} has the evidence of this bug"),
                false => format!("one run of a twin on {target} did not show this bug"),
            },
            runs: vec![proof_run(bug.id, &affected, false, Harm::BrokenPromise)],
        };
        if proof.is_proven && plan.remedy.is_some() {
            let name = format!("{}-fixed", bug.id);
            let fixed = self.run(&name, plan.text, plan.seed, plan.remedy, directory)?;
            proof.runs.push(proof_run(&name, &fixed, true, Harm::BrokenPromise));
            if shows_bug(&fixed) {
                proof.because += ", also with the remedy";
            }
        }
        Ok(proof)
    }

    /// Runs both twins. The one with the audited settings must show the harm, and the fixed one
    /// must not.
    fn proof_of_finding(&self, name: &str, twin: &Twin, directory: &RunDir) -> Result<Proof> {
        let run = |name: &str, setup: &Setup| {
            let text = setup.plan(name, self.software).map_err(anyhow::Error::msg)?;
            self.run(name, &text, plans::drawn_seed(), None, directory)
        };
        let fixed_name = format!("{name}-fixed");
        let audited = run(name, &twin.audited)?;
        let fixed = run(&fixed_name, &twin.fixed)?;

        let observed = |run: &Finished| Observed::from_verdict(&run.facts.verdict, self.software);
        let mut because = format!("{}, in a twin on {}", twin.failure, audited.facts.info.target);
        if let Some(why) = twin.other_roles {
            because += &format!(" (dedicated, unlike yours: {why})");
        }
        Ok(Proof {
            is_proven: observed(&audited).shows(twin.harm) && observed(&fixed).holds(twin.harm),
            because,
            runs: vec![
                proof_run(name, &audited, false, twin.harm),
                proof_run(&fixed_name, &fixed, true, twin.harm),
            ],
        })
    }

    /// Runs the plan `text` as a twin. `changed` overrides one key of the plan with a value.
    fn run(
        &self,
        name: &str,
        text: &str,
        seed: u64,
        changed: Option<(&str, &str)>,
        directory: &RunDir,
    ) -> Result<Finished> {
        ensure!(!self.interrupt.is_set(), "interrupted by {}", self.interrupt.signal());
        let mut overrides = self.overrides.clone();
        overrides.extend(changed.map(|(key, text)| Override::parse(key, text)));
        // The run's directory has the name of its plan.
        overrides.push(Override::new("name", name));
        let loaded = plan::load(name, text, &overrides);
        let plan = loaded.map_err(|error| anyhow::anyhow!("its twin is invalid: {error}"))?.plan;
        let store = Store::at(directory.file(TWINS)).inside(self.store);
        let file = store.root().join(name).join("latest/plan.toml");
        let mut again = vec![plans::option("highwater run", &file.to_string_lossy())];
        again.extend(self.override_words.clone());
        again.extend(changed.map(|(key, value)| format!("--set {key}={value}")));
        again.push(format!("--seed {seed}"));
        if !self.quiet {
            note!("twin {name}");
        }
        runner::run(Request {
            plan: &plan,
            text,
            seed,
            store: &store,
            progress: self.progress.unless(self.quiet),
            keep_data: false,
            again: again.join(" "),
            interrupt: self.interrupt,
            namespaces: None,
            explore: None,
            allows_repeated_failures: false,
        })
    }
}

fn proof_run(name: &str, finished: &Finished, is_fixed: bool, harm: Harm) -> ProofRun {
    let run = finished.run.path().file_name().unwrap_or_default().to_string_lossy();
    let report = format!("{TWINS}/{name}/{run}/report.html");
    ProofRun { is_fixed, result: result(&finished.facts.verdict, harm), report }
}

fn unproven(because: String) -> Proof {
    Proof { is_proven: false, because, runs: Vec::new() }
}

/// What decides whether a run is a part of a proof.
#[derive(Clone, Copy)]
struct Observed {
    verdict: VerdictKind,
    lost: Count,
    duplicates: Count,
    /// Whether writes stopped for as long as nodes were kept down; `None`: not measured.
    has_outage: Option<bool>,
}

impl Observed {
    fn from_verdict(verdict: &Verdict, software: Software) -> Observed {
        Observed {
            verdict: verdict.verdict,
            lost: Count::lost(verdict),
            duplicates: Count::from_check(verdict, Kind::Duplicate),
            has_outage: outage_ms(verdict).map(|ms| ms >= software.down_ms()),
        }
    }

    /// Whether the run is neither unknown nor broken. A broken promise shows a defect of the twin's
    /// brokers, and not the risk of a setting.
    fn is_regular(self) -> bool {
        matches!(self.verdict, VerdictKind::Held | VerdictKind::NotPromised)
    }

    fn shows(self, harm: Harm) -> bool {
        match harm {
            Harm::BrokenPromise => {
                self.verdict == VerdictKind::Broken && self.lost.lower_bound() > 0
            }
            _ if !self.is_regular() => false,
            Harm::Loss => self.lost.lower_bound() > 0,
            Harm::Outage => self.has_outage == Some(true),
            Harm::Duplicates => self.duplicates.lower_bound() > 0,
        }
    }

    /// Whether the run shows neither the harm nor a loss.
    ///
    /// Unless the harm is duplicates, a twin may have those that the judge permits: if sends time
    /// out during a long outage, librdkafka repeats the remaining ones in a new epoch.
    fn holds(self, harm: Harm) -> bool {
        self.is_regular()
            && self.lost == Count::Known(0)
            && (harm != Harm::Duplicates || self.duplicates == Count::Known(0))
            && (harm != Harm::Outage || self.has_outage == Some(false))
    }
}

fn outage_ms(verdict: &Verdict) -> Option<u64> {
    verdict.availability.writes.as_ref().map(|outages| outages.longest_ms())
}

fn result(verdict: &Verdict, harm: Harm) -> String {
    let sent = grouped(verdict.counts.ok + verdict.counts.unacknowledged);
    let mut text = format!("{} of {sent} records lost", Count::lost(verdict));
    let duplicates = Count::from_check(verdict, Kind::Duplicate);
    if harm == Harm::Duplicates || duplicates != Count::Known(0) {
        text += &format!(", {duplicates} duplicated");
    }
    if let Some(ms @ 1..) = outage_ms(verdict) {
        text += &format!(", writes stopped for {}", duration(ms));
    }
    if verdict.faults.iter().any(nemesis::operator::is_by_operator) {
        text += ", an operator had to elect a leader";
    }
    match verdict.verdict {
        kind @ (VerdictKind::Held | VerdictKind::NotPromised) => {
            format!("{text} ({})", kind.as_str())
        }
        kind => format!("{text} ({}: {})", kind.as_str(), verdict.because),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_run_that_is_unknown_or_broken_proves_neither_a_risk_nor_its_fix() {
        let none = Count::Known(0);
        let held = Observed {
            verdict: VerdictKind::Held,
            lost: none,
            duplicates: none,
            has_outage: Some(false),
        };
        let lossy = Observed { verdict: VerdictKind::NotPromised, lost: Count::Known(3), ..held };
        assert!(held.holds(Harm::Outage) && !held.shows(Harm::Loss) && !held.shows(Harm::Outage));
        assert!(lossy.shows(Harm::Loss) && !lossy.holds(Harm::Outage));
        assert!(!Observed { lost: Count::Unknown, ..held }.holds(Harm::Loss));
        assert!(!Observed { has_outage: None, ..held }.holds(Harm::Outage));
        let repeated = Observed { duplicates: Count::Known(2), ..held };
        assert!(repeated.holds(Harm::Loss) && !repeated.holds(Harm::Duplicates));
        for verdict in [VerdictKind::Unknown, VerdictKind::Broken] {
            assert!(!Observed { verdict, ..lossy }.shows(Harm::Loss));
            assert!(!Observed { verdict, ..held }.holds(Harm::Loss));
        }
    }
}
