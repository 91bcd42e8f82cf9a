//! One round: begins episodes on a healthy cluster, hands their steps to the nemesis, and counts
//! the states that they reach.
//!
//! A cluster that does not recover gets no further episode, so no restart hides a stuck replica.

use crate::coverage::Coverage;
use crate::envelope::Envelope;
use crate::episode::{Entry, Episode, ends_process};
use crate::offsets::{OffsetReport, Offsets};
use crate::pace::Pace;
use crate::state::State;
use crate::strategy::{self, Candidate, Purpose, Situation};
use crate::subject::{Guidance, Subject};
use crate::tracker::{Snapshot, Tracker};
use model::random::Random;
use model::settings::TopicSettings;
use nemesis::Nemesis;
use plan::recipe::{Damage, PartitionChoice};
use plan::{FaultName, Millis, Plan, PlannedRecipe, Recurrence, Step, TargetKind};
use std::collections::{BTreeMap, BTreeSet};

/// A state with fewer visits is rare. One step usually brings several partitions into it.
const RARE_VISITS: u64 = 10;
/// The time for the clients to find the leaders between two episodes.
const REST_MS: u64 = 400;
/// An episode waits for this time at most until the replicas' offsets confirm the full ISRs.
const VERIFY_MS: u64 = 3_000;

/// What a round has reached.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Explored {
    pub coverage: Coverage,
    /// Milliseconds since the run began.
    pub first_seen_ms: BTreeMap<State, u64>,
}

/// Steers the nemesis during the fault phase of one run.
pub struct Explorer {
    plan: Plan,
    /// When the fault phase began.
    began_ms: u64,
    offsets: Offsets,
    chooser: Chooser,
    /// The last one may be in progress.
    episodes: Vec<Episode>,
    /// When the cluster was last seen with a fault, or not recovered.
    disturbed_ms: u64,
    /// The replicas of each partition when the fault phase began.
    placement: Vec<Vec<i32>>,
}

/// Chooses steps, and learns from the states that follow them.
struct Chooser {
    subject: Subject,
    entries: Vec<Entry>,
    envelope: Envelope,
    pace: Pace,
    random: Random,
    tracker: Tracker,
    /// Of this round and all earlier ones.
    known: Coverage,
    explored: Explored,
    trial: Option<Trial>,
}

/// The last chosen step.
struct Trial {
    states: BTreeSet<State>,
    label: String,
    has_discovered: bool,
}

impl Explorer {
    /// At the beginning of the fault phase. `settings`: of the topic, as they are in force.
    pub fn new(
        now_ms: u64,
        plan: &Plan,
        settings: &TopicSettings,
        Guidance { subject, known }: Guidance<'_>,
        seed: u64,
    ) -> Explorer {
        let mut random = Random::for_faults(seed, "explorer");
        let chooser = Chooser {
            subject,
            entries: entries(plan, &mut random),
            envelope: Envelope::new(plan, settings),
            pace: Pace::for_plan(plan, subject),
            random,
            tracker: Tracker::new(settings),
            known: known.clone(),
            explored: Explored::default(),
            trial: None,
        };
        Explorer {
            plan: plan.clone(),
            began_ms: now_ms,
            offsets: Offsets::default(),
            chooser,
            episodes: Vec::new(),
            disturbed_ms: now_ms,
            placement: Vec::new(),
        }
    }

    /// Records the latest offsets of a broker.
    pub fn observe(&mut self, report: OffsetReport) {
        self.offsets.observe(report);
    }

    /// Call it directly before each tick of the nemesis: the roles of a step must still mean the
    /// nodes for which it was chosen.
    pub fn steer(&mut self, now_ms: u64, nemesis: &mut Nemesis) {
        let (view, faults) = (nemesis.view(), nemesis.ongoing_faults());
        let now = Snapshot { now_ms, view, offsets: &self.offsets, faults };
        self.chooser.observe(&now);
        if self.placement.len() < self.plan.topic.partitions as usize {
            self.placement = view.partitions().map(|log| log.replicas.clone()).collect();
        }
        if !nemesis.can_open_recipe() {
            self.disturbed_ms = now_ms;
        }
        let has_time = now_ms < self.began_ms + self.plan.time.run.0;
        if let Some(episode) = self.episodes.last_mut().filter(|_| nemesis.awaits_steps()) {
            let are_last = episode.is_healed;
            let steps = self.chooser.next_steps(episode, nemesis, &now, has_time);
            episode.steps.extend(steps.clone());
            nemesis.add_steps(now_ms, steps, are_last);
        } else if has_time && !self.chooser.entries.is_empty() && self.has_rested(&now) {
            let Chooser { entries, random, .. } = &mut self.chooser;
            let (episode, draw) = (Episode::new(&now, entries, random), random.next());
            let recipe = self.recipe(self.episodes.len(), &episode);
            nemesis.open_recipe(now_ms, (&recipe).into(), episode.partition, draw);
            self.episodes.push(episode);
        }
    }

    fn has_rested(&self, now: &Snapshot<'_>) -> bool {
        let rested_ms = now.now_ms - self.disturbed_ms;
        rested_ms >= VERIFY_MS || (rested_ms >= REST_MS && now.are_copies_complete())
    }

    fn recipe(&self, at: usize, episode: &Episode) -> PlannedRecipe {
        let (from, until) = (Millis(episode.began_ms - self.began_ms), self.plan.time.run);
        PlannedRecipe {
            name: format!("episode-{}", at + 1),
            about: String::new(),
            damage: Damage::Limited,
            partition: PartitionChoice::Number(episode.partition),
            tentative: true,
            trigger: Recurrence { from, every: None, until, count: 1, jitter: Millis(0) },
            steps: episode.steps.clone(),
        }
    }

    /// The plan that repeats the steps so far.
    pub fn steps(&self) -> Plan {
        let recipes =
            self.episodes.iter().enumerate().map(|(at, episode)| self.recipe(at, episode));
        let injects = |recipe: &PlannedRecipe| matches!(recipe.steps[..], [Step::Do { .. }, ..]);
        let mut plan = self.plan.with_recipes_for_mixes(recipes.filter(injects));
        let topic = &mut plan.topic;
        let is_complete = self.placement.len() == topic.partitions as usize
            && self.placement.iter().all(|ids| ids.len() == usize::from(topic.replication_factor));
        if is_complete && plan.target.kind != TargetKind::External {
            topic.replicas.clone_from(&self.placement);
        }
        plan
    }

    /// Ends the round, counts its last step, and returns what it has explored.
    pub fn finish(mut self) -> Explored {
        self.chooser.end_trial();
        self.chooser.explored
    }
}

impl Chooser {
    fn observe(&mut self, now: &Snapshot<'_>) {
        for state in self.tracker.update(now) {
            if let Some(trial) = &mut self.trial {
                trial.has_discovered |= self.known.visits(state) < RARE_VISITS;
            }
            self.known.visit(state);
            self.explored.coverage.visit(state);
            self.explored.first_seen_ms.entry(state).or_insert(now.now_ms);
        }
    }

    fn end_trial(&mut self) {
        if let Some(Trial { states, label, has_discovered }) = self.trial.take() {
            let step = Coverage::for_step(&states, &label, has_discovered);
            self.known.merge(&step);
            self.explored.coverage.merge(&step);
        }
    }

    /// At most one of them injects a fault: the first.
    fn next_steps(
        &mut self,
        episode: &mut Episode,
        nemesis: &Nemesis,
        now: &Snapshot<'_>,
        has_time: bool,
    ) -> Vec<Step> {
        self.end_trial();
        let mut candidates = episode.healings(now);
        for entry in &self.entries {
            let limits = (nemesis, &self.envelope);
            candidates.extend(episode.injections(entry, limits, now, &mut self.random));
        }
        if episode.is_healed {
            // Clients now read the logs of the former leaders, and the next episode does not depend
            // on this one. An election could also restart a stuck replica, and so hide it.
            candidates.retain(|candidate| {
                candidate.fault.name() == FaultName::ElectPreferred && now.view.isr_full()
            });
            return Vec::from_iter(candidates.pop().map(|election| election.step));
        }
        let goes_on = has_time
            && episode.choices > 0
            && now.now_ms < episode.began_ms + self.pace.episode_ms();
        match goes_on.then(|| self.choose(episode, candidates, now)).flatten() {
            Some(chosen) => {
                let mut steps = episode.take(now.now_ms, &chosen, &mut self.random);
                steps.extend(self.pace.after(&chosen, now.has_quorum(), &mut self.random));
                steps
            }
            None => episode.heal_all(now.now_ms, self.pace, &mut self.random),
        }
    }

    fn choose(
        &mut self,
        episode: &mut Episode,
        mut candidates: Vec<Candidate>,
        now: &Snapshot<'_>,
    ) -> Option<Candidate> {
        let administers = |candidate: &Candidate| candidate.purpose == Purpose::Administer;
        let prepares = episode.preparations > 0 && candidates.iter().any(administers);
        candidates.retain(|candidate| !prepares || administers(candidate));
        let states = self.tracker.states_around(episode.partition);
        let situation = Situation {
            states: &states,
            has_leader: now.view.leader(episode.partition).is_some_and(|id| !now.is_down(id)),
            last: episode.last,
            emphasis: episode.emphasis,
            subject: self.subject,
            recovering: &episode.recovering,
        };
        let chosen = strategy::choose(&candidates, &situation, &self.known, &mut self.random)?;
        episode.preparations = episode.preparations.saturating_sub(1);
        if !prepares {
            episode.choices -= 1;
            episode.last = Some(chosen.purpose);
        }
        self.trial = Some(Trial { states, label: chosen.label.clone(), has_discovered: false });
        Some(chosen.clone())
    }
}

/// The faults of the plan's mixes. A round nearly omits a random third of them, so that the others
/// meet more often (swarm testing, ISSTA 2012).
fn entries(plan: &Plan, random: &mut Random) -> Vec<Entry> {
    let mut entries = Vec::new();
    for planned in plan.mixed_faults() {
        let (fault, on, peers) = (planned.fault, planned.on.clone(), planned.peers.clone());
        let mut words = vec![fault.to_string(), plan::role_name(&on)];
        words.extend(peers.iter().map(ToString::to_string));
        words.extend(fault.parameters().iter().map(|(_, value)| value.to_string()));
        let mut weight = f64::from(planned.trigger.weight);
        if random.below(3) == 0 {
            weight /= 8.0;
        }
        // The start of a virtual machine takes as long as a whole episode without one.
        if ends_process(fault) && plan.target.kind != TargetKind::Bundled {
            weight /= 2.0;
        }
        entries.push(Entry { fault, on, peers, label: words.join(" "), weight });
    }
    entries
}
