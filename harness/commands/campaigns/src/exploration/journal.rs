//! Collects the results of the rounds, and writes them to the directory of the exploration.

use super::corpus::Corpus;
use super::suspicion::suspicion;
use super::{DIRECTORY, Target, retention};
use crate::failure::Failure;
use crate::verdict;
use anyhow::Result;
use explorer::{Circumstance, Coverage, Replication, State, Subject};
use model::fault::FaultRecord;
use plan::fault::Resource;
use plan::{FaultName, Plan};
use reports::count::Count;
use reports::exploration::{self, Exploration, Finding, Round, States};
use runner::Finished;
use running_time::wall_ms;
use std::collections::{BTreeMap, BTreeSet};
use store::{RunDir, Store};

pub struct Journal {
    exploration: Exploration,
    directory: RunDir,
    /// The coverage of earlier explorations.
    earlier: Coverage,
    /// The coverage of this exploration.
    coverage: Coverage,
    first_seen_ms: BTreeMap<State, u64>,
    /// The states that the plans so far can reach, and those that any round has seen.
    possible: BTreeSet<State>,
    /// What no round so far has checked. `None`: no round has finished.
    never_checked: Option<Vec<String>>,
    /// The allowed faults that no round so far has confirmed.
    never_injected: Vec<&'static str>,
    subject: Subject,
    /// The subject's part under test, until a confirmed fault has hit it.
    never_hit: Option<&'static str>,
}

impl Journal {
    pub fn create(target: &Target, corpus: &Corpus, store: &Store, seed: u64) -> Result<Journal> {
        let started_wall_ms = wall_ms();
        let directory = store.create_run(DIRECTORY, seed, started_wall_ms)?;
        let exploration = Exploration {
            schema: exploration::SCHEMA.into(),
            target: target.name.clone(),
            seed,
            started_wall_ms,
            directory: directory.path().display().to_string(),
            corpus: corpus.directory.display().to_string(),
            incomplete: Some("it is in progress, or highwater was killed".into()),
            skipped: corpus.skipped.clone(),
            ..Exploration::default()
        };
        let mut journal = Journal {
            exploration,
            directory,
            earlier: corpus.coverage().clone(),
            coverage: Coverage::default(),
            first_seen_ms: BTreeMap::new(),
            possible: corpus.coverage().states().map(|(state, _)| state).collect(),
            never_checked: None,
            never_injected: target.allowed.iter().flatten().map(|name| name.as_str()).collect(),
            subject: target.subject,
            never_hit: missed_part(target.subject, &[], &[]),
        };
        journal.save(target).map(|()| journal)
    }

    pub fn directory(&self) -> &RunDir {
        &self.directory
    }

    pub fn next_number(&self) -> usize {
        self.exploration.rounds.len() + 1
    }

    pub fn add_states(&mut self, plan: &Plan, finished: &Finished, began_ms: u64) {
        self.possible.extend(State::possible(plan));
        let Some(explored) = &finished.explored else { return };
        self.coverage.merge(&explored.coverage);
        for (state, seen_ms) in &explored.first_seen_ms {
            self.possible.insert(*state);
            self.first_seen_ms.entry(*state).or_insert(began_ms + seen_ms);
        }
    }

    pub fn add_finished(
        &mut self,
        round: Round,
        finished: &Finished,
        failures: &[Failure],
    ) -> &Round {
        let (verdict, path) = (&finished.facts.verdict, finished.run.path());
        let run = path.strip_prefix(self.directory.path()).unwrap_or(path).display().to_string();
        for (nth, failure) in (1..).zip(failures) {
            self.add_failure(failure, nth, &run);
        }

        let weaker = verdict
            .weaker_defaults
            .iter()
            .map(|setting| format!("topics with the cluster's weaker default {setting}"));
        let unchecked = Vec::from_iter(weaker.chain(verdict.not_checked.iter().cloned()));
        self.never_checked.get_or_insert(unchecked.clone()).retain(|gap| unchecked.contains(gap));

        let on_b = finished.facts.cluster_b().into_iter().flat_map(|b| &b.verdict.faults);
        let on_workers = finished.facts.mirror.as_ref().map_or(&[][..], |mirror| &mirror.faults);
        let beyond_a = on_b.chain(on_workers).filter(|fault| fault.confirmed_ms.is_some());
        let on_a = verdict.faults.iter().filter(|fault| fault.confirmed_ms.is_some());
        let confirmed = on_a.chain(beyond_a.clone());
        self.never_injected.retain(|name| confirmed.clone().all(|fault| fault.name != *name));
        self.never_hit = self.never_hit.and(missed_part(self.subject, &verdict.faults, on_workers));

        let suspicion = suspicion(finished, round.is_cluster_reused);
        self.add(Round {
            verdict: verdict.verdict,
            is_suspect: suspicion.is_some(),
            because: suspicion.unwrap_or(verdict.because.clone()),
            faults: verdict.injections + beyond_a.count() as u64,
            acknowledged: verdict.counts.ok,
            lost: Count::lost(verdict),
            run: Some(run),
            ..round
        })
    }

    pub fn add(&mut self, round: Round) -> &Round {
        self.exploration.duration_ms = round.ended_ms;
        self.exploration.rounds.push(round);
        retention::apply(&mut self.exploration, self.directory.path());
        self.exploration.rounds.last().expect("it was just added")
    }

    fn add_failure(&mut self, failure: &Failure, nth: usize, run: &str) {
        let (number, signature) = (self.next_number(), failure.signature.to_string());
        let known = failure.known().map(|known| (known.id.to_string(), known.to_string()));
        let findings = &mut self.exploration.findings;
        let is_same = |finding: &&mut Finding| {
            finding.known == known && (known.is_some() || finding.signature == signature)
        };
        match findings.iter_mut().find(is_same) {
            Some(same) => same.rounds.push(number),
            None => {
                let (summary, rounds) = (failure.summary.clone(), vec![number]);
                findings.push(Finding {
                    signature,
                    summary,
                    known,
                    rounds,
                    run: run.into(),
                    failure: nth,
                });
            }
        }
        findings.sort_by_key(|finding| finding.known.is_some());
    }

    pub fn save(&mut self, target: &Target) -> Result<()> {
        let never_checked = self.never_checked.iter().flatten().cloned();
        self.exploration.not_checked = never_checked.chain(target.not_checked()).collect();
        if !self.never_injected.is_empty() {
            let names = self.never_injected.join(", ");
            self.exploration
                .not_checked
                .insert(format!("{names}: allowed, but injected in no round"));
        }
        if let Some(part) = self.never_hit {
            self.exploration.not_checked.insert(format!("faults on {part}: none was confirmed"));
        }
        self.exploration.states = self.states();
        self.write()
    }

    fn states(&self) -> States {
        let state = |state: &State| exploration::State {
            replication: state.replication.as_str().into(),
            circumstance: state.circumstance.as_str().into(),
            visits: self.coverage.visits(*state),
            first_seen_ms: self.first_seen_ms.get(state).copied(),
            earlier_visits: self.earlier.visits(*state),
        };
        States {
            replications: Replication::ALL
                .map(|replication| (replication.as_str().into(), replication.about().into()))
                .to_vec(),
            circumstances: Circumstance::ALL
                .map(|circumstance| (circumstance.as_str().into(), circumstance.about().into()))
                .to_vec(),
            possible: self.possible.iter().map(state).collect(),
        }
    }

    fn judge(&mut self) {
        (self.exploration.verdict, self.exploration.because) =
            verdict::judge_exploration(&self.exploration);
    }

    fn write(&mut self) -> Result<()> {
        self.judge();
        self.directory.write_json("exploration.json", &self.exploration)?;
        self.directory.write("report.html", exploration::render(&self.exploration).as_bytes())
    }

    /// Lists the failures of earlier explorations that this one has not repeated. A result without
    /// findings would otherwise suggest that they are gone.
    pub fn add_unrepeated(&mut self, corpus: &Corpus) {
        self.exploration.omits_earlier_failures = !corpus.unrepeated.is_empty();
        for name in &corpus.unrepeated {
            let why = "no round with a verdict has repeated its steps";
            self.exploration.not_checked.insert(format!("{name} of the corpus: {why}"));
        }
    }

    /// Writes the final result, and returns it even if it cannot be written.
    pub fn finish(mut self, incomplete: Option<String>, duration_ms: u64) -> Exploration {
        (self.exploration.incomplete, self.exploration.duration_ms) = (incomplete, duration_ms);
        if let Err(error) = self.write() {
            self.exploration.incomplete.get_or_insert(format!("{error:#}"));
            self.judge();
        }
        self.exploration
    }
}

/// What the faults of a subject have to hit, if none of these has. Every fault tests replication.
fn missed_part(
    subject: Subject,
    on_cluster: &[FaultRecord],
    on_workers: &[FaultRecord],
) -> Option<&'static str> {
    let (part, faults, hits): (_, _, fn(&FaultRecord) -> bool) = match subject {
        Subject::Replication => return None,
        Subject::Client => ("the client's requests", on_cluster, is_on_requests_of_clients),
        Subject::Tiers => ("the object store", on_cluster, |fault| acts_on(fault, Resource::Store)),
        Subject::Mirror => ("the workers", on_workers, |_| true),
    };
    let was_hit = faults.iter().any(|fault| fault.confirmed_ms.is_some() && hits(fault));
    (!was_hit).then_some(part)
}

fn is_on_requests_of_clients(fault: &FaultRecord) -> bool {
    let is_on_clients = fault.parameters.get("peers").is_some_and(|peers| peers == "clients");
    is_on_clients && acts_on(fault, Resource::Links)
}

fn acts_on(fault: &FaultRecord, resource: Resource) -> bool {
    FaultName::parse(&fault.name).map(FaultName::resource) == Some(resource)
}

#[cfg(test)]
pub(super) mod tests {
    use super::*;
    use serde_json::{from_value, json};

    /// A fault on clients that was confirmed and cleared.
    pub(in crate::exploration) fn fault(name: &str) -> FaultRecord {
        let fields = json!({
            "id": 1, "name": name, "role": "one", "nodes": ["w1"], "state": "cleared",
            "destroys": "nothing", "planned_ms": 0, "confirmed_ms": 1, "evidence": [],
            "parameters": {"peers": "clients"},
        });
        from_value(fields).unwrap()
    }

    #[test]
    fn only_a_confirmed_fault_on_the_part_under_test_hits_it() {
        let kill = [fault("kill")];
        for (subject, name) in [(Subject::Client, "stall-request"), (Subject::Tiers, "store-slow")]
        {
            let unconfirmed = FaultRecord { confirmed_ms: None, ..fault(name) };
            assert!(missed_part(subject, &[unconfirmed, fault("kill")], &kill).is_some());
            assert_eq!(missed_part(subject, &[fault(name)], &[]), None);
        }
        assert_eq!(missed_part(Subject::Mirror, &kill, &[]), Some("the workers"));
        assert_eq!(missed_part(Subject::Mirror, &[], &kill), None);
        assert_eq!(missed_part(Subject::Replication, &[], &[]), None);
    }
}
