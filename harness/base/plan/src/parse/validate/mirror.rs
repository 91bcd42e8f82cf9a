//! Checks `[mirror]`, and divides a plan into those of cluster A, cluster B and the workers.

use super::{Validator, as_text};
use crate::fault::{CutMechanism, FaultName};
use crate::parse::raw::{RawDrill, RawMirror, RawPlan, RawTarget};
use crate::plan::*;
use crate::problem::Problem;
use crate::units::{Bytes, Millis};

const WORKERS_MAX: u32 = 9;
const HEAP_DEFAULT: Bytes = Bytes(256 << 20);
const GROUP_LAG_DEFAULT: Millis = Millis(5_000);
const CATCH_UP_DEFAULT: Millis = Millis(180_000);
/// By default MirrorMaker looks for new topics every ten minutes, and only then for their groups.
const EXTERNAL_CATCH_UP_DEFAULT: Millis = Millis(22 * 60_000);

impl Validator<'_> {
    /// Rejects `cluster` where it has no meaning.
    pub(super) fn check_cluster_keys(&mut self, raw: &RawPlan) {
        let faults = raw.fault.iter().enumerate().map(|(at, fault)| ("fault", at, fault.cluster));
        let recipes =
            raw.recipe.iter().enumerate().map(|(at, recipe)| ("recipe", at, recipe.cluster));
        let mixes = raw.mix.iter().enumerate().map(|(at, mix)| ("mix", at, mix.cluster));
        for (table, at, cluster) in faults.chain(recipes).chain(mixes) {
            if cluster.is_some() && raw.mirror.is_none() {
                let help = "add [mirror], or remove `cluster`";
                self.error(&format!("{table}.{at}.cluster"), "the plan has only one cluster", help);
            }
        }
        for (at, mix) in raw.mix.iter().enumerate() {
            if mix.fault.iter().any(|fault| fault.cluster.is_some())
                || mix.recipe.iter().any(|recipe| recipe.cluster.is_some())
            {
                let help = "set it in [[mix]], and use one mix for each cluster";
                self.error(&format!("mix.{at}"), "an entry of a mix has no `cluster`", help);
            }
        }
    }

    /// The plan of cluster A, with its mirror.
    pub(super) fn read_mirrored_plan(&mut self, raw: RawPlan, mut given: RawMirror) -> Plan {
        let mut a = self.read_site(raw.clone());
        let raw_b = self.raw_of_b(&raw, given.target.take(), &a);
        let target_b = raw_b.target.clone();
        let mut b =
            self.read_other_cluster(ClusterName::B, &target_b, |inner| inner.read_site(raw_b));
        self.share_prefix(&mut a.target, &mut b.target);
        let maker = self.read_maker(&mut given);
        let workers = maker.as_ref().map(|maker| maker.workers);
        let workers_plan =
            self.read_other_cluster(ClusterName::Mirror, &RawTarget::default(), |inner| {
                inner.read_plan_of_workers(raw, workers, &a)
            });
        let catch_up = if maker.is_some() { CATCH_UP_DEFAULT } else { EXTERNAL_CATCH_UP_DEFAULT };
        let mirror = Mirror {
            kind: given.kind,
            mode: given.mode,
            naming: given.naming,
            aliases: given.aliases.unwrap_or(Site::ALL.map(|site| site.as_str().to_string())),
            separator: given.separator.unwrap_or(".".to_string()),
            exactly_once: given.exactly_once,
            read_committed: given.read_committed.unwrap_or(given.exactly_once),
            sync_groups: given.sync_groups.unwrap_or(maker.is_some()),
            catch_up: given.catch_up.unwrap_or(catch_up),
            group_lag: given.group_lag.unwrap_or(GROUP_LAG_DEFAULT),
            maker,
            drill: given.drill.map(|drill| self.read_drill(drill, a.time.run)),
            b: Box::new(b),
            of_workers: Box::new(workers_plan),
        };
        self.check_mirror_settings(&mirror);
        self.check_two_clusters(&a.target, &mirror);
        a.mirror = Some(mirror);
        a
    }

    /// Checks the part of the plan for another cluster than A. Shared tables are checked again, but
    /// their problems are reported once.
    fn read_other_cluster(
        &mut self,
        cluster: ClusterName,
        target: &RawTarget,
        check: impl FnOnce(&mut Validator<'_>) -> Plan,
    ) -> Plan {
        let mut inner = Validator { cluster, ..Validator::new(target, self.locator) };
        let plan = check(&mut inner);
        merge_problems(&mut self.problems, inner.problems, cluster);
        merge_problems(&mut self.warnings, inner.warnings, cluster);
        plan
    }

    /// The keys of cluster B's plan: those of A, with `[mirror.target]` and a topic of its own.
    fn raw_of_b(&mut self, raw: &RawPlan, target: Option<RawTarget>, a: &Plan) -> RawPlan {
        let mut b = RawPlan { application: Default::default(), ..raw.clone() };
        if let Some(target) = target {
            b.target = target;
        } else if a.target.kind == TargetKind::External {
            let help = "add --bootstrap-b HOST:PORT, --cluster-b FILE, or [mirror.target]";
            self.error("mirror", "cluster A is external, and cluster B is missing", help);
            b.target = RawTarget::default();
        }
        // B's topic needs another name: with identity naming, the copy of A's topic has A's name.
        b.topic.name = Some(format!("{}-on-b", a.topic.name));
        b.topic.replicas.clear();
        b.matrix.clear();
        b
    }

    /// Reads the plan of cluster A or B, and rejects what a mirror does not support.
    fn read_site(&mut self, mut raw: RawPlan) -> Plan {
        if raw.target.kind != Some(TargetKind::External) {
            let cuts = *raw.target.cuts.get_or_insert(CutMechanism::Proxy);
            if cuts != CutMechanism::Proxy {
                let message = "with a mirror, the proxy makes all cuts";
                self.error("target.cuts", message, "remove `cuts`");
            }
            // A printed plan has the prefix that a local cluster got from the other one.
            raw.target.prefix = None;
        }
        let plan = self.read_plan(raw);
        for name in [FaultName::AddPartitions, FaultName::DeleteAndRecreateTopic] {
            if plan.faults().any(|fault| fault.name() == name) {
                let message = format!("the checks of a mirror do not support the fault `{name}`");
                self.error("mirror", message, "remove the fault");
            }
        }
        let policy = plan.topic.properties.get("cleanup.policy");
        if policy.is_some_and(|policy| policy.contains("compact")) {
            let message = "the checks of a mirror do not support compacted topics";
            self.error("topic.properties", message, "use \"cleanup.policy\" = \"delete\"");
        }
        plan
    }

    /// Gives a local cluster the prefix of the other one, and rejects external ones whose prefixes
    /// differ: groups and the drill's topic have the same names on both clusters.
    fn share_prefix(&mut self, a: &mut Target, b: &mut Target) {
        if a.kind != TargetKind::External {
            a.prefix.clone_from(&b.prefix);
        } else if b.kind != TargetKind::External {
            b.prefix.clone_from(&a.prefix);
        } else if a.prefix != b.prefix {
            let message = format!(
                "A has the prefix {:?} and B {:?}, but a mirrored group keeps its name",
                a.prefix, b.prefix
            );
            self.error("mirror.target.prefix", message, "use the same `prefix` for both clusters");
        }
    }

    fn read_maker(&mut self, raw: &mut RawMirror) -> Option<MirrorMaker> {
        if raw.kind == MirrorKind::External {
            // `workers` and `heap` are ignored, so that the shipped plans apply.
            let keys = [
                ("release", raw.release.is_some()),
                ("kafka_home", raw.kafka_home.is_some()),
                ("config", raw.config.is_some()),
                ("properties", !raw.properties.is_empty()),
            ];
            for (key, _) in keys.into_iter().filter(|(_, is_given)| *is_given) {
                let message = format!("`{key}` describes a mirror that highwater starts");
                self.error(&format!("mirror.{key}"), message, "remove it");
            }
            return None;
        }
        let workers = raw.workers.unwrap_or(1);
        if !(1..=WORKERS_MAX).contains(&workers) {
            let message = format!("{workers} workers are out of range");
            self.error("mirror.workers", message, format!("use 1 to {WORKERS_MAX}"));
        }
        if raw.release.is_some() && raw.kafka_home.is_some() {
            let message = "both `release` and `kafka_home` choose MirrorMaker's release";
            self.error("mirror.kafka_home", message, "remove one of them");
        }
        if raw.heap.is_some_and(|heap| heap.0 < super::HEAP_BYTES_MIN) {
            let help = format!("use {} or more", Bytes(super::HEAP_BYTES_MIN));
            self.error("mirror.heap", "MirrorMaker needs a larger heap", help);
        }
        let properties = as_text(std::mem::take(&mut raw.properties));
        for name in properties.keys().filter(|name| is_secret(name)) {
            let message = format!("`{name}` is a secret, and plans are stored with every run");
            self.error("mirror", message, "move it to the file that `config` names");
        }
        Some(MirrorMaker {
            workers: workers.clamp(1, WORKERS_MAX),
            release: raw.release.take(),
            kafka_home: raw.kafka_home.take(),
            heap: raw.heap.unwrap_or(HEAP_DEFAULT),
            config: raw.config.take(),
            properties,
        })
    }

    fn read_drill(&mut self, raw: RawDrill, run: Millis) -> Drill {
        let at = raw.at.unwrap_or(Millis(run.0 / 2));
        if at >= run {
            let message = format!("the drill at {at} is not within the fault phase of {run}");
            self.error("mirror.drill.at", message, "use a longer [time] run, or an earlier `at`");
        }
        Drill {
            at,
            detection: raw.detection.unwrap_or(Millis(2_000)),
            hold: raw.hold.unwrap_or(Millis(5_000)),
            failback: raw.failback.unwrap_or(true),
        }
    }

    fn check_mirror_settings(&mut self, mirror: &Mirror) {
        let consists_of = |text: &str, signs: &str| {
            !text.is_empty() && text.chars().all(|c| c.is_ascii_alphanumeric() || signs.contains(c))
        };
        if !consists_of(&mirror.separator, "-_.") {
            let message = format!("`{}` cannot separate the parts of a name", mirror.separator);
            self.error("mirror.separator", message, "use letters, digits, `-`, `_` and `.`");
        }
        let [a, b] = &mirror.aliases;
        if a == b || !consists_of(a, "-_") || !consists_of(b, "-_") {
            let help = "use two different names of letters, digits, `-` and `_`";
            self.error("mirror.aliases", format!("`{a}` and `{b}` are not valid aliases"), help);
        }
        if mirror.catch_up.0 == 0 {
            self.error("mirror.catch_up", "`catch_up` is 0", "use a longer duration");
        }
    }

    /// Rejects clusters with a common address, and a user's mirror with a local cluster. One
    /// cluster under two addresses is detected by its id when the run begins.
    fn check_two_clusters(&mut self, a: &Target, mirror: &Mirror) {
        let b = &mirror.b.target;
        if let Some(address) = a.bootstrap.iter().find(|address| b.bootstrap.contains(address)) {
            let message = format!("A and B are the same cluster: both have the address {address}");
            self.error("mirror.target", message, "name the other cluster as B");
        }
        if mirror.maker.is_none() && [a, b].iter().any(|target| target.kind != TargetKind::External)
        {
            let message = "a mirror that highwater does not start needs two external clusters";
            let help = "add --bootstrap and --bootstrap-b, or --cluster and --cluster-b";
            self.error("mirror.kind", message, help);
        }
    }
}

/// Adds the problems of a cluster that are not in `all` yet. Those of B are reworded to name it.
fn merge_problems(all: &mut Vec<Problem>, found: Vec<Problem>, cluster: ClusterName) {
    for mut problem in found {
        if all.contains(&problem) {
            continue;
        }
        if cluster == ClusterName::B {
            let rename = |text: &str| text.replace("[target", "[mirror.target");
            problem.message = format!("cluster B: {}", rename(&problem.message));
            problem.help = problem.help.as_deref().map(rename);
        }
        all.push(problem);
    }
}

/// Whether a property of MirrorMaker is a secret. Every suffix of its name is tested, because the
/// name may have the prefixes of a cluster and of a client.
fn is_secret(name: &str) -> bool {
    let mut suffixes = name.match_indices('.').map(|(at, _)| &name[at + 1..]).chain([name]);
    suffixes.any(|suffix| suffix == "sasl.jaas.config" || crate::external::is_secret(suffix))
}
