//! The software that is explored: which plans it can run, and which faults its owner allows.

use crate::application::Reading;
use crate::plans;
use anyhow::Result;
use console::{ProgressMode, Refused, note};
use explorer::Subject;
use model::settings::GroupProtocol;
use plan::external::Via;
use plan::fault::{CutMechanism, Resource};
use plan::present::Present;
use plan::{Client, FaultName, Needs, Override, Plan, TargetKind, WorkloadName};
use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use targets::local::isolation;
use targets::{Found, external};

/// Begins the plan of every round.
pub const HEAD: &str = "schema = 1\nname = \"round\"\n";

/// Changes to the round's own topic. An external cluster gets them unless its owner names faults.
const ON_OWN_TOPIC: [FaultName; 3] =
    [FaultName::ElectPreferred, FaultName::TransferLeadership, FaultName::DeleteRecords];
/// What an external cluster gets in addition if highwater's scripts reach its nodes.
const BY_SCRIPTS: [FaultName; 3] = [FaultName::Kill, FaultName::Terminate, FaultName::Stall];

/// The major and minor number of a release of Apache Kafka.
type Release = (u32, u32);
/// Stands for software without any of the features that releases have added.
const OLDEST: Release = (0, 0);
/// Stands for software with the features of all releases, such as the bundled broker.
const NEWEST: Release = (u32::MAX, 0);

/// The cluster and the subject that are explored, with the faults that are allowed and possible.
pub struct Target {
    /// The software with its seeded defects, or the id of an external cluster.
    pub(super) name: String,
    pub(super) subject: Subject,
    /// A plan with nothing but the user's overrides.
    pub(crate) base: Plan,
    overrides: Vec<Override>,
    /// The settings of the user's application, if the overrides name one.
    present: Present,
    /// The release whose features it has. For an external cluster, none is assumed.
    release: Release,
    /// The release of MirrorMaker.
    pub(super) mirror_release: Release,
    /// Whether rounds on replication may draw tiered storage.
    pub(super) has_tiers: bool,
    /// The faults that may be injected. `None`: all.
    pub(super) allowed: Option<Vec<FaultName>>,
    /// What this machine cannot provide.
    lacking: Vec<Needs>,
    /// Whether an external cluster admits the faults with this text.
    admitted: RefCell<BTreeMap<String, bool>>,
    /// The faults and features that were left out, grouped by the reason.
    left_out: RefCell<BTreeMap<String, BTreeSet<&'static str>>>,
}

impl Target {
    /// Finds the software or the cluster that the overrides name, and what it supports. May need
    /// the network, and may enter a mount namespace.
    ///
    /// Without a `subject`, the overrides decide it. If `faults` names any, no others are used.
    ///
    /// # Errors
    /// The options are invalid, or the software or the cluster is not available.
    pub fn find(
        subject: Option<Subject>,
        overrides: Vec<Override>,
        faults: &[String],
        progress: ProgressMode,
    ) -> Result<Target> {
        let mut target = Target::offline(subject, overrides, faults)?;
        runner::fetch(&target.base, progress)?;
        match Found::for_plan(&target.base)? {
            Found::External(survey) => {
                let size = survey.size();
                target.overrides.extend(plans::size_overrides("target", &target.base, size));
                (target.name, target.release) = (survey.software, OLDEST);
            }
            Found::Local { kafka: Some(kafka), .. } => {
                target.name = format!("Apache Kafka {}", kafka.distribution.version);
                target.release = kafka.distribution.release();
                // Tiered storage is ready for production since Kafka 3.9.
                target.has_tiers = target.subject == Subject::Replication
                    && target.is_since((3, 9))
                    && target.fetch_object_store(progress);
            }
            Found::Local { kafka: None, .. } => {}
        }
        let Reading { present, notes, .. } = Reading::for_plan(&target.base)?;
        notes.iter().for_each(|line| note!("{line}"));
        target.present = present;
        target.base = target.load(HEAD)?;
        target.add_subject_to_name()?;
        if !target.is_external() {
            let lacks = |need: &Needs| isolation::provide(*need, target.kind()).is_err();
            target.lacking = Needs::ALL.into_iter().filter(lacks).collect();
        }
        Ok(target)
    }

    /// What is known without asking the cluster or the machine.
    pub(super) fn offline(
        subject: Option<Subject>,
        mut overrides: Vec<Override>,
        faults: &[String],
    ) -> Result<Target> {
        // The user's own values come later, and take precedence.
        match subject {
            Some(Subject::Tiers) => overrides.insert(0, Override::new("topic.tiered", true)),
            Some(Subject::Mirror) => {
                overrides.insert(0, Override::new("mirror.kind", "mirror-maker"));
            }
            _ => {}
        }
        let base = load(HEAD, &overrides, &Present::default())?;
        let subject = subject.unwrap_or_else(|| default_subject(&base));
        require_explorable(&base, subject)?;
        let defects = base.target.defects.iter().map(|defect| format!(" with {defect}"));
        Ok(Target {
            name: format!("bundled{}", defects.collect::<String>()),
            allowed: allowed_faults(&base.target, faults)?,
            subject,
            base,
            overrides,
            present: Present::default(),
            release: NEWEST,
            mirror_release: NEWEST,
            has_tiers: false,
            lacking: Vec::new(),
            admitted: RefCell::default(),
            left_out: RefCell::default(),
        })
    }

    /// Adds the subject to the name, so that each subject and each release of it has a corpus
    /// of its own.
    fn add_subject_to_name(&mut self) -> Result<()> {
        let subject = match self.subject {
            Subject::Replication => return Ok(()),
            Subject::Client => match &self.base.workload.client {
                // Its arguments may have secrets, and the name becomes that of a directory.
                Client::Command(command) => format!("the client {}", command.words[0]),
                shipped => format!("the client {shipped}"),
            },
            Subject::Tiers => "tiered storage".to_string(),
            Subject::Mirror => {
                let release = targets::mirror::release(&self.base)?.unwrap_or_default();
                self.mirror_release = major_and_minor(&release).unwrap_or(self.mirror_release);
                format!("MirrorMaker {release}")
            }
        };
        self.name = format!("{subject} on {}", self.name);
        Ok(())
    }

    /// Whether the user has given the settings of the clients.
    pub(super) fn has_application(&self) -> bool {
        !self.base.application.sources.is_empty()
    }

    /// Returns whether the fetch succeeded. If not, tiered storage is noted as left out.
    fn fetch_object_store(&self, progress: ProgressMode) -> bool {
        let tiered = self.load(&format!("{HEAD}topic.tiered = true"));
        let fetched = tiered.and_then(|plan| runner::fetch(&plan, progress));
        fetched.map_err(|error| self.leave_out("tiered storage", &format!("{error:#}"))).is_ok()
    }

    pub(super) fn kind(&self) -> TargetKind {
        self.base.target.kind
    }

    pub(super) fn is_external(&self) -> bool {
        self.kind() == TargetKind::External
    }

    pub(super) fn is_since(&self, release: Release) -> bool {
        self.release >= release
    }

    /// The time of a round without its faults, and the shortest useful time with faults.
    pub(super) fn round_overhead_and_least_ms(&self) -> (u64, u64) {
        let (overhead_ms, least_ms) = match (self.subject, self.kind()) {
            (Subject::Mirror | Subject::Tiers, _) => (60_000, 30_000),
            (Subject::Client, TargetKind::Bundled) => (15_000, 10_000),
            (_, TargetKind::Bundled) => (5_000, 4_000),
            (_, TargetKind::Kafka) => (25_000, 15_000),
            (_, TargetKind::External) => (20_000, 15_000),
        };
        (overhead_ms, self.fixed_run_ms().unwrap_or(least_ms))
    }

    /// The time with faults of every round, if the user has set it.
    pub(super) fn fixed_run_ms(&self) -> Option<u64> {
        self.overrides.iter().any(|given| given.key == "time.run").then_some(self.base.time.run.0)
    }

    /// Loads the plan of a round. The user's overrides take precedence over the text.
    pub(super) fn load(&self, text: &str) -> Result<Plan> {
        load(text, &self.overrides, &self.present)
    }

    /// Whether the software has the features of the plan. Those that the user has asked for are
    /// tried in any case.
    pub(super) fn has_features_of(&self, plan: &Plan) -> bool {
        let first_release = |plan: &Plan| match plan.workload.name {
            WorkloadName::ShareGroups | WorkloadName::Streams => (4, 2),
            _ if plan.workload.group_protocol == Some(GroupProtocol::Consumer) => (4, 0),
            _ if plan.target.quorum != plan::Quorum::Static => (3, 9),
            _ if plan.target.log_dirs > 1 => (3, 8),
            _ => OLDEST,
        };
        // Kafka Streams needs jars, which the user has to name.
        let has_streams = |plan: &Plan| plan.workload.name == WorkloadName::Streams;
        let requested = &self.base;
        let is_new_enough =
            self.is_since(first_release(plan)) || first_release(plan) <= first_release(requested);
        let has_needed_tiers = !plan.topic.tiered || self.has_tiers || requested.topic.tiered;
        let is_same_kind = has_streams(plan) == has_streams(requested)
            && plan.mirror.is_some() == requested.mirror.is_some();
        is_new_enough && has_needed_tiers && is_same_kind && self.has_client_for(plan)
    }

    /// Whether the client's driver can run the workload. One that the user has fixed is tried.
    fn has_client_for(&self, plan: &Plan) -> bool {
        let has_kip_848 = match &plan.workload.client {
            Client::Librdkafka => return true,
            Client::Java(Some(release)) => major_and_minor(release) >= Some((4, 0)),
            Client::Java(None) | Client::FranzGo => true,
            Client::Command(_) => false,
        };
        let is_possible = |workload: &plan::Workload| {
            workload.name != WorkloadName::ShareGroups
                && (has_kip_848 || workload.group_protocol != Some(GroupProtocol::Consumer))
        };
        let is_requested_anyway = !is_possible(&self.base.workload);
        is_possible(&plan.workload) || is_requested_anyway
    }

    /// Whether the plan's faults are allowed and possible. `text` identifies them, so that an
    /// external cluster is asked once. Impossible ones are noted for [`Target::not_checked`].
    pub(super) fn allows_faults_of(&self, plan: &Plan, text: &str) -> bool {
        let faults = plan.clusters().flat_map(|(_, plan)| plan.faults());
        let names = BTreeSet::from_iter(faults.map(|fault| fault.name()));
        if !names.iter().all(|name| self.allows(*name)) {
            return false;
        }
        let spares_nodes =
            |name: &FaultName| matches!(name.resource(), Resource::Topic | Resource::Clients);
        if !self.is_external() || names.iter().all(spares_nodes) {
            return true;
        }
        let ask = || {
            let Err(error) = external::require_possible(plan) else { return true };
            let why = format!("refused on some roles or all: {error:#}");
            names.iter().for_each(|name| self.leave_out(name.as_str(), &why));
            false
        };
        *self.admitted.borrow_mut().entry(text.into()).or_insert_with(ask)
    }

    /// Whether a fault is allowed, and possible on this machine. If only the machine prevents it,
    /// that is noted for [`Target::not_checked`].
    pub(super) fn allows(&self, name: FaultName) -> bool {
        let is_named = self.allowed.as_ref().is_none_or(|allowed| allowed.contains(&name));
        let is_lacking = self.lacking.contains(&name.needs());
        if is_named && is_lacking {
            self.leave_out(
                name.as_str(),
                "not possible on this machine; `highwater doctor` says why",
            );
        }
        is_named && !is_lacking
    }

    fn leave_out(&self, what: &'static str, why: &str) {
        self.left_out.borrow_mut().entry(why.replace('\n', " ")).or_default().insert(what);
    }

    /// What was left out so far, each with the reason.
    pub(super) fn not_checked(&self) -> Vec<String> {
        let mut gaps = Vec::new();
        if self.is_external() && self.base.target.node.iter().all(|node| node.via.is_none()) {
            let why = "no [[target.node]] of a --cluster file says how to reach them";
            gaps.push(format!("failures of brokers: {why}"));
        }
        if let Some(allowed) = &self.allowed {
            let names = Vec::from_iter(allowed.iter().map(|name| name.as_str())).join(", ");
            gaps.push(format!("faults other than {names}: name the allowed ones with --faults"));
        }
        for (why, names) in self.left_out.borrow().iter() {
            gaps.push(format!("{}: {why}", Vec::from_iter(names.iter().copied()).join(", ")));
        }
        gaps.extend(self.base.application.not_checked.iter().cloned());
        gaps
    }
}

fn major_and_minor(release: &str) -> Option<Release> {
    plan::release_numbers(release).map(|[major, minor, _]| (major, minor))
}

fn default_subject(base: &Plan) -> Subject {
    if base.mirror.is_some() {
        Subject::Mirror
    } else if base.target.kind == TargetKind::External {
        Subject::Replication
    } else if base.topic.tiered {
        Subject::Tiers
    } else if base.workload.client.is_built_in() {
        Subject::Replication
    } else {
        Subject::Client
    }
}

fn require_explorable(base: &Plan, subject: Subject) -> Result<(), Refused> {
    let why = if base.program.is_some() {
        "an exploration has no program; use `highwater app`".into()
    } else if base.target.cuts == Some(CutMechanism::PacketFilter) {
        "an exploration cuts the network by the proxy; remove target.cuts".into()
    } else if subject == Subject::Tiers && !base.topic.tiered {
        "the subject `tiers` needs a tiered topic; remove topic.tiered=false".into()
    } else if base.mirror.is_some() && subject != Subject::Mirror {
        format!("the subject `{subject}` has one cluster; remove the options of a mirror")
    } else if base.mirror.as_ref().is_some_and(|mirror| mirror.drill.is_some()) {
        "an exploration has no drill; use `highwater run mirror-failover`".into()
    } else if base.has_external_site() && subject != Subject::Replication {
        format!(
            "the subject `{subject}` needs clusters that highwater starts; for your own, run one \
             of the plans application-load, tiered-at-random and mirror-at-random"
        )
    } else {
        return Ok(());
    };
    Err(Refused::usage(why))
}

fn load(text: &str, overrides: &[Override], present: &Present) -> Result<Plan> {
    let loaded = plan::load_with("the plan of a round", text, overrides, present);
    let invalid = |error| Refused::usage(secrets::mask_foreign(&format!("invalid plan\n{error}")));
    Ok(loaded.map_err(invalid)?.plan)
}

/// The faults that the user has named, or else the default for this target. `None`: all.
fn allowed_faults(
    target: &plan::Target,
    named: &[String],
) -> Result<Option<Vec<FaultName>>, Refused> {
    let parse = |name: &String| {
        FaultName::ALL.into_iter().find(|known| known.as_str() == name).ok_or_else(|| {
            let known = FaultName::ALL.into_iter().map(|known| known.as_str());
            Refused::usage(plans::unknown("fault", name, known, "highwater list faults"))
        })
    };
    if !named.is_empty() {
        return named.iter().map(parse).collect::<Result<_, _>>().map(Some);
    }
    if target.kind != TargetKind::External {
        return Ok(None);
    }
    // Only the owner knows what their own commands do for the name of a fault.
    let vias = Vec::from_iter(target.node.iter().filter_map(|node| node.via.as_ref()));
    let is_own = |via: &&Via| matches!(via, Via::Command { .. } | Via::Http { .. });
    let has_scripts = !vias.is_empty() && !vias.iter().any(is_own);
    let mut defaults = if has_scripts { BY_SCRIPTS.to_vec() } else { Vec::new() };
    defaults.extend(ON_OWN_TOPIC);
    Ok(Some(defaults))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_external_cluster_gets_cuts_and_own_commands_only_by_name() {
        let allows = |node: &str, named: &[&str]| {
            let table = format!("{{ kind = 'external', bootstrap = ['a:1'], node = [{node}] }}");
            let named = Vec::from_iter(named.iter().map(|name| name.to_string()));
            let target = Target::offline(None, vec![Override::parse("[target]", &table)], &named)
                .expect("valid");
            [FaultName::Kill, FaultName::Cut, FaultName::Wipe].map(|name| target.allows(name))
        };
        let (ssh, own) = ("{ via = 'ssh', host = 'k{id}' }", "{ inject = 'a', heal = 'b' }");
        assert_eq!(allows(ssh, &[]), [true, false, false]);
        assert_eq!(allows(own, &[]), [false; 3]);
        assert_eq!(allows(own, &["cut"]), [false, true, false]);
    }

    #[test]
    fn the_options_name_the_subject() {
        let subject = |given, set: &[(&str, &str)]| {
            let overrides = set.iter().map(|(key, text)| Override::parse(key, text)).collect();
            let target = Target::offline(given, overrides, &[]);
            target.map_or_else(|error| error.to_string(), |target| target.subject.to_string())
        };
        let (java, mirror) = (("workload.client", "java"), ("mirror.release", "4.3.1"));
        let external = ("[target]", "{ kind = 'external', bootstrap = ['a:1'] }");
        assert_eq!(subject(None, &[]), "replication");
        assert_eq!(subject(None, &[java]), "client");
        assert_eq!(subject(None, &[java, mirror]), "mirror");
        assert_eq!(subject(None, &[("topic.tiered", "true")]), "tiers");
        assert_eq!(subject(None, &[external, java]), "replication");
        assert_eq!(subject(Some(Subject::Replication), &[java]), "replication");
        assert!(subject(Some(Subject::Client), &[external]).contains("that highwater starts"));
        assert!(subject(Some(Subject::Client), &[mirror]).contains("has one cluster"));
        assert!(subject(Some(Subject::Tiers), &[("topic.tiered", "false")]).contains("a tiered"));
    }

    #[test]
    fn an_old_release_gets_no_newer_features() {
        let target =
            Target { release: (3, 3), ..Target::offline(None, vec![], &[]).expect("valid") };
        let supports =
            |keys| target.has_features_of(&target.load(&format!("{HEAD}{keys}")).expect("valid"));
        assert!(supports("workload.name = 'groups'"));
        assert!(!supports("workload = { name = 'groups', group_protocol = 'consumer' }"));
        assert!(!supports("workload.name = 'share-groups'") && !supports("target.log_dirs = 2"));
    }
}
