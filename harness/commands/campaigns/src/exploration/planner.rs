//! The plan of each round: the settings of a cluster, a drawn load or an entry of the corpus, and
//! the faults from which the explorer may choose.

use super::corpus::{Corpus, Entry};
use super::draw::{chance, within};
use super::settings::{self, ClusterSettings};
use super::target::{HEAD, Target};
use super::{load, mirror};
use anyhow::{Result, ensure};
use console::Refused;
use explorer::Subject;
use model::random::Random;
use model::settings::GroupProtocol;
use plan::{Flush, Needs, Plan, TargetKind};
use reports::formatting::counted;
use toml::Table;

/// The most draws for one round. The user's overrides and the target's release may rule out most
/// combinations.
const DRAWS_MAX: usize = 100;
/// The share of rounds that begin with an entry of the corpus.
const ENTRY_PERCENT: u64 = 35;
/// The share of a mirror's rounds with episodes on cluster A. In the others, its records arrive
/// without a pause while the workers have faults.
const SOURCE_FAULTS_PERCENT: u64 = 30;

pub struct PlannedRound {
    pub plan: Plan,
    pub text: String,
    pub seed: u64,
    /// The name of the entry with which it begins.
    pub entry: Option<String>,
}

pub struct Planner<'a> {
    target: &'a Target,
    random: Random,
    cluster: ClusterSettings,
    /// The number of rounds until the cluster gets other settings.
    rounds_left: u32,
    /// Whether the last round repeated a failure of an earlier exploration.
    has_repeated_failure: bool,
}

/// The longer a cluster takes to start, the longer it is used.
struct Pace {
    /// The time with faults of a round.
    run_ms: u64,
    rounds_per_cluster: u32,
}

impl<'a> Planner<'a> {
    pub fn new(target: &'a Target, seed: u64) -> Planner<'a> {
        let (random, cluster) = (Random::new(seed, "rounds"), ClusterSettings::default());
        Planner { target, random, cluster, rounds_left: 0, has_repeated_failure: false }
    }

    pub fn change_cluster(&mut self) {
        self.rounds_left = 0;
    }

    fn pace(&self) -> Pace {
        let (run_ms, rounds_per_cluster) = match (self.target.subject, self.target.kind()) {
            (Subject::Mirror, _) => (120_000, 1),
            (Subject::Tiers, _) => (100_000, 1),
            (_, TargetKind::Bundled) => (20_000, 2),
            (_, TargetKind::Kafka) => (60_000, 4),
            (_, TargetKind::External) => (120_000, 1),
        };
        Pace { run_ms, rounds_per_cluster }
    }

    /// Plans the next round, with at most `left_ms` of faults. Failures of earlier explorations get
    /// every second round, until each was repeated.
    pub fn next(&mut self, corpus: &mut Corpus, left_ms: u64) -> Result<PlannedRound> {
        let mut entries =
            if self.has_repeated_failure { Vec::new() } else { corpus.due_failures() };
        if chance(&mut self.random, ENTRY_PERCENT) {
            entries.extend(corpus.least_used(&mut self.random));
        }
        // Only the explorer's own steps spare other topics, and an entry has its own load.
        if self.target.is_external() {
            entries.clear();
        }
        let mut entries = entries.iter().filter(|entry| entry.run_ms <= left_ms);
        let found = entries.find_map(|entry| Some((entry, self.beginning_with(entry, left_ms)?)));
        self.has_repeated_failure = found.as_ref().is_some_and(|(entry, _)| entry.is_failure());
        let round = match found {
            Some((entry, round)) => {
                corpus.count_use(entry);
                round
            }
            None => self.draw_round(left_ms)?,
        };
        self.rounds_left -= 1;
        Ok(round)
    }

    /// Draws rounds without an entry of the corpus until one is possible. If many draws fail on the
    /// present cluster, the further ones get new clusters.
    pub fn draw_round(&mut self, left_ms: u64) -> Result<PlannedRound> {
        let (mut draws, mut refusal) = (0, None);
        loop {
            let is_new = self.rounds_left == 0 || draws > DRAWS_MAX / 4;
            let new = is_new.then(|| ClusterSettings::draw(&mut self.random, self.target));
            match self.draw_on(new, self.pace().run_ms.min(left_ms)) {
                Ok(round) => return Ok(round),
                // An earlier refusal is reported, because the last draw may have failed only
                // because of its own settings.
                Err(error) if draws == DRAWS_MAX => return Err(refusal.unwrap_or(error)),
                Err(error) if error.is::<Refused>() => refusal = Some(error),
                Err(_) => {}
            }
            draws += 1;
        }
    }

    /// Draws one round for the `new` cluster, or else for the present one.
    fn draw_on(&mut self, new: Option<ClusterSettings>, run_ms: u64) -> Result<PlannedRound> {
        let (target, random) = (self.target, &mut self.random);
        let mut tables = load::draw(random, new.as_ref().unwrap_or(&self.cluster), target);
        let mut steps = Table::new();
        if target.subject == Subject::Mirror {
            tables.extend(mirror::settings(random, target));
            // The user may have fixed the number of workers.
            let plan = target.load(&format!("{HEAD}\n{tables}"))?;
            let workers = plan.mirror_maker().map_or(1, |maker| maker.workers);
            let run_ms = target.fixed_run_ms().unwrap_or(run_ms);
            steps = mirror::recipes(random, target, workers, run_ms);
        }
        self.round_on(new, tables, steps, run_ms)
    }

    /// A round that begins with the entry's steps. `None`: the target cannot run the entry.
    fn beginning_with(&mut self, entry: &Entry, left_ms: u64) -> Option<PlannedRound> {
        // The load goes on while the nodes return from the entry's last faults.
        let least_ms = self.pace().run_ms;
        let run_ms = least_ms.max(entry.run_ms + least_ms / 3).min(left_ms);
        let (kind, steps) = (self.target.kind(), entry.steps());
        let mut own = ClusterSettings::from_keys(entry.cluster(kind), self.target);
        own.storage = entry.needs.iter().copied().filter(|need| !own.has(*need)).collect();
        // The clusters in the order in which they are tried. `None`: the present cluster.
        let mut clusters = Vec::new();
        // Entries from the simulation have up to eight nodes, and each would be a JVM.
        if kind == TargetKind::Kafka && !entry.is_failure() {
            if self.rounds_left > 0 && entry.needs.iter().all(|need| self.cluster.has(*need)) {
                clusters.push(None);
            }
            clusters.push(Some(own.smallest()));
        }
        clusters.push(Some(own));
        for new in clusters {
            if let Ok(round) = self.round_on(new, entry.load(), steps.clone(), run_ms) {
                return Some(PlannedRound { entry: Some(entry.name.clone()), ..round });
            }
        }
        None
    }

    /// Completes the load in `tables` and the fixed `steps` to a round, by adding the faults from
    /// which the explorer may choose. A `new` cluster replaces the present one if that succeeds.
    fn round_on(
        &mut self,
        new: Option<ClusterSettings>,
        mut tables: Table,
        steps: Table,
        run_ms: u64,
    ) -> Result<PlannedRound> {
        let (target, cluster) = (self.target, new.as_ref().unwrap_or(&self.cluster));
        tables.extend(within("target", cluster.table.clone()));
        let plan = target.load(&format!("{HEAD}\n{tables}"))?;
        ensure!(target.has_features_of(&plan), "{} lacks a feature of the workload", target.name);
        load::outlast_outages(&mut tables, &plan);
        tables.extend(settings::time_and_limits(target, &plan.target, run_ms));
        let without_faults = format!("{HEAD}\n{tables}");
        tables.extend(steps.clone());
        let with_steps = format!("{HEAD}\n{tables}");
        let plan = target.load(&with_steps)?;
        ensure!(
            target.has_features_of(&plan) && target.allows_faults_of(&plan, &steps.to_string()),
            "a step is not possible"
        );
        let mix = explorer::repertoire(&plan, target.subject, |mix| {
            target.load(&format!("{without_faults}{mix}")).is_ok_and(|plan| {
                target.allows_faults_of(&plan, mix)
                    && plan.needs().into_iter().all(|need| cluster.has(need))
            })
        });
        let has_worker_faults =
            plan.mirror.as_ref().is_some_and(|mirror| mirror.of_workers.faults().next().is_some());
        if mix.is_empty() && !has_worker_faults {
            let why = target.not_checked().join("\n");
            let why = format!("none of the faults of an exploration is possible; left out:\n{why}");
            return Err(Refused::could_not_run(why).into());
        }
        let has_episodes = !has_worker_faults || chance(&mut self.random, SOURCE_FAULTS_PERCENT);
        let text = if has_episodes { with_steps + &mix } else { with_steps };
        let plan = target.load(&text)?;
        if let Some(new) = new {
            (self.cluster, self.rounds_left) = (new, self.pace().rounds_per_cluster);
        }
        Ok(PlannedRound { plan, text, seed: self.random.below(1_000_000), entry: None })
    }
}

impl PlannedRound {
    /// Its notable settings, such as `transactions, brokers ×3 + 1 controller, compacted`.
    pub fn description(&self) -> String {
        let Plan { target, topic, workload, mirror, .. } = &self.plan;
        let workers = self.plan.mirror_maker().map_or(0, |maker| maker.workers);
        let workers = counted(u64::from(workers), "worker", "workers");
        let partitions = format!("{} partitions", topic.partitions * workload.topics);
        let policy = topic.properties.get("cleanup.policy");
        let title = target.title("brokers");
        let features = [
            (true, workload.name.as_str()),
            (workload.group_protocol == Some(GroupProtocol::Consumer), "KIP-848"),
            (topic.partitions * workload.topics > 12, partitions.as_str()),
            (workload.bursts.is_some(), "bursts"),
            (!workload.idempotence, "no idempotence"),
            (true, title.as_str()),
            (mirror.is_some(), workers.as_str()),
            (mirror.as_ref().is_some_and(|mirror| mirror.exactly_once), "copies exactly once"),
            (target.log_dirs > 1, "several log directories"),
            (!workload.consumer_racks.is_empty(), "reads from followers"),
            (topic.min_insync_replicas == Some(1), "min.insync.replicas=1"),
            (topic.flush == Flush::EveryBatch, "flush.messages=1"),
            (policy.is_some_and(|policy| policy.contains("compact")), "compacted"),
            (topic.tiered, "tiered"),
            (!self.plan.needs().is_disjoint(&[Needs::Disks, Needs::Fuse].into()), "disk faults"),
        ];
        Vec::from_iter(features.iter().filter(|(has, _)| *has).map(|(_, name)| *name)).join(", ")
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use model::settings::Acks;
    use std::collections::BTreeSet;

    #[test]
    fn every_drawn_combination_is_valid_and_promises_durability() {
        let target = Target::offline(None, Vec::new(), &[]).expect("valid");
        let (mut random, mut workloads) = (Random::new(1, "test"), BTreeSet::new());
        for _ in 0..50 {
            let cluster = ClusterSettings::draw(&mut random, &target);
            let [one, other] = [(); 2].map(|()| {
                let mut tables = load::draw(&mut random, &cluster, &target);
                tables.extend(within("target", cluster.table.clone()));
                target.load(&format!("{HEAD}{tables}")).expect("valid")
            });
            assert!(one.workload.acks == Acks::All && one.topic.unclean == Some(false));
            assert_eq!(one.node_properties(), other.node_properties(), "they share the cluster");
            workloads.extend([one, other].map(|plan| plan.workload.name.as_str()));
        }
        assert_eq!(workloads.len(), 5);
    }

    /// Unlike [`Planner::draw_round`], this does not pass over a draw that is invalid.
    fn rounds(subject: Subject, faults: &[String]) -> Vec<Plan> {
        let target = Target::offline(Some(subject), Vec::new(), faults).expect("valid");
        let mut planner = Planner::new(&target, 1);
        let round = |_| {
            let cluster = ClusterSettings::draw(&mut planner.random, &target);
            planner.draw_on(Some(cluster), 90_000).unwrap_or_else(|error| panic!("{error:#}")).plan
        };
        (0..25).map(round).collect()
    }

    #[test]
    fn a_client_gets_short_timeouts_many_partitions_bursts_and_half_sent_requests() {
        let plans = rounds(Subject::Client, &[]);
        let send_ms = |plan: &Plan| plan.workload.properties.get("message.timeout.ms").cloned();
        assert!(BTreeSet::from_iter(plans.iter().map(send_ms)).len() > 4);
        assert!(plans.iter().any(|plan| plan.topic.partitions * plan.workload.topics >= 96));
        assert!(plans.iter().any(|plan| plan.workload.bursts.is_some()));
        assert!(plans.iter().any(|plan| !plan.workload.idempotence));
        assert!(plans.iter().all(|plan| plan.workload.acks == Acks::All));
        assert!(plans[0].faults().any(|fault| fault.as_str() == "stall-request"));
    }

    #[test]
    fn every_round_on_tiers_is_tiered_and_some_have_a_retention() {
        let plans = rounds(Subject::Tiers, &[]);
        assert!(plans.iter().all(|plan| plan.topic.tiered));
        assert!(plans.iter().any(|plan| plan.topic.properties.contains_key("retention.bytes")));
    }

    #[test]
    fn every_round_of_a_mirror_has_faults_on_its_workers_and_only_allowed_ones() {
        let names = |plan: &Plan| BTreeSet::from_iter(plan.faults().map(|fault| fault.as_str()));
        let on_workers = |plan: &Plan| names(&plan.mirror.as_ref().expect("a mirror").of_workers);
        let plans = rounds(Subject::Mirror, &[]);
        assert!(plans.iter().all(|plan| !on_workers(plan).is_empty()));
        assert!(plans.iter().any(|plan| names(plan).is_empty()));
        assert!(plans.iter().any(|plan| !names(plan).is_empty()));
        assert!(plans.iter().all(|plan| !names(plan).contains("delete-records")));
        for plan in rounds(Subject::Mirror, &["stall".into()]) {
            let all = BTreeSet::from_iter(plan.clusters().flat_map(|(_, plan)| names(plan)));
            assert_eq!(all, ["stall"].into());
        }
    }

    #[test]
    fn only_a_local_cluster_gets_the_steps_of_an_earlier_failure() {
        let directory = tempfile::tempdir().expect("a directory");
        let open = || {
            Corpus::open(&store::Store::at(directory.path()), "t", Subject::Replication)
                .expect("unused")
        };
        let steps = format!("{HEAD}[[fault]]\nname = 'transfer-leadership'\n");
        std::fs::write(open().directory.join("failure-a.toml"), steps).expect("written");
        let entry = |overrides: &[(&str, &str)]| {
            let overrides = overrides.iter().map(|(key, text)| plan::Override::parse(key, text));
            let target =
                Target::offline(None, overrides.collect(), &["transfer-leadership".into()]);
            let target = target.expect("valid");
            Planner::new(&target, 1).next(&mut open(), u64::MAX).expect("a round").entry
        };
        assert_eq!(entry(&[]).as_deref(), Some("failure-a"));
        let external = [("target.kind", "external"), ("target.bootstrap", "['127.0.0.1:1']")];
        assert_eq!(entry(&external), None);
    }

    #[test]
    fn overrides_and_allowed_faults_apply_also_to_entries_of_the_corpus() {
        let overrides = vec![plan::Override::new("workload.name", "groups")];
        let target = Target::offline(None, overrides, &["kill".into()]).expect("valid");
        let store = tempfile::tempdir().expect("a directory");
        let mut corpus = Corpus::open(&store::Store::at(store.path()), "t", Subject::Replication)
            .expect("empty");
        let mut planner = Planner::new(&target, 1);
        for _ in 0..6 {
            let plan = planner.next(&mut corpus, 60_000).expect("a round").plan;
            assert_eq!(plan.workload.name.as_str(), "groups");
            assert!(plan.faults().all(|fault| fault.as_str() == "kill"));
        }
    }
}
