//! Creates the cluster of a plan: local processes of the bundled broker or of Apache Kafka, or a
//! cluster that is running already.

use crate::external::{External, Survey, group_of};
use crate::local::{Layout, Local, ProxyLayout};
use crate::software::bundled::Bundled;
use crate::software::kafka::Kafka;
use crate::software::{Software, cluster_id};
use crate::{Cluster, tiering};
use anyhow::{Context, Result};
use console::{ProgressMode, Refused};
use inject::{NetworkNamespaces, UndoLog};
use plan::fault::{CutMechanism, Fault, Needs};
use plan::plan::Target;
use plan::{Plan, TargetKind};
use reports::facts::NETWORK_CUTS;
use std::collections::BTreeMap;
use std::path::PathBuf;
use std::time::Duration;

/// What the plan's target consists of: the software of local nodes, or the nodes of an external
/// cluster. It is found before anything is created.
pub enum Found {
    Local {
        /// `None`: the bundled broker.
        kafka: Option<Kafka>,
        upgrade: Option<OtherVersion>,
    },
    External(Survey),
}

/// The version that `upgrade` faults start.
pub enum OtherVersion {
    Kafka(Kafka),
    Bundled(Bundled),
}

/// What a cluster is prepared for.
pub struct Setup<'a> {
    /// The plans that share the cluster, each with the number of its run.
    pub plans: &'a [(u64, Plan)],
    pub seed: u64,
    pub started_wall_ms: i64,
    /// The run's topics stay on an external cluster.
    pub keeps_topics: bool,
    pub namespaces: Option<NetworkNamespaces>,
    /// The directory in which each local node gets its own.
    pub nodes: PathBuf,
    pub undo: UndoLog,
}

/// A cluster that is not running yet, with the names and versions of its software.
pub struct Prepared {
    pub cluster: Box<dyn Cluster>,
    pub software: String,
    pub versions: BTreeMap<String, String>,
}

impl Found {
    /// Surveys an external cluster, or checks the local software. May fetch the storage plugin.
    ///
    /// # Errors
    /// The cluster does not respond or match the plan, or the software is missing or too old.
    pub fn for_plan(plan: &Plan) -> Result<Found> {
        let target = &plan.target;
        if target.kind == TargetKind::External {
            return Survey::take(plan).map(Found::External);
        }
        tiering::fetch(plan, ProgressMode::None)?;
        let kafka = kafka(target, tiering::kafka_home(plan)?.as_deref())?;
        let upgrade = other_version(plan)?;
        if !target.quorum.is_static() {
            let other = match &upgrade {
                Some(OtherVersion::Kafka(kafka)) => Some(kafka),
                _ => None,
            };
            if let Some(why) = kafka.iter().chain(other).find_map(Kafka::missing_dynamic_quorum) {
                return Err(Refused::could_not_run(why).into());
            }
        }
        Ok(Found::Local { kafka, upgrade })
    }

    /// Like [`Found::for_plan`], for the clusters A and B of a mirror.
    ///
    /// # Errors
    /// As [`Found::for_plan`]; or an external cluster lacks space, or A and B are the same one.
    pub fn for_sites(a: &Plan, mirror: &plan::Mirror) -> Result<[Found; 2]> {
        let find = |plan| {
            let found = Found::for_plan(plan)?;
            if let Found::External(survey) = &found {
                survey.require_space_for(mirror, plan)?;
            }
            anyhow::Ok(found)
        };
        let both = [find(a).context("cluster A")?, find(&mirror.b).context("cluster B")?];
        if let [Found::External(a), Found::External(b)] = &both {
            a.require_other_than(b)?;
        }
        Ok(both)
    }

    /// Creates the files and resources of local nodes. Starts no node, and sends no request.
    ///
    /// # Errors
    /// A file, port, namespace, disk, control group or plugin of a local node cannot be created.
    pub fn prepare(self, setup: Setup<'_>) -> Result<Prepared> {
        let Setup { plans, seed, started_wall_ms, keeps_topics, namespaces, nodes, undo } = setup;
        let (_, plan) = &plans[0];
        let (kafka, upgrade) = match self {
            Found::Local { kafka, upgrade } => (kafka, upgrade),
            Found::External(survey) => return Ok(prepare_external(survey, plans, keeps_topics)),
        };
        let (store, store_properties) = match &kafka {
            Some(kafka) if plan.topic.tiered => {
                let directory = nodes.join("store");
                let (store, properties) =
                    tiering::create_store(&directory, &kafka.distribution, plan.target.nodes)?;
                (Some(store), properties)
            }
            _ => (None, BTreeMap::new()),
        };
        let software: Box<dyn Software> = match kafka {
            Some(kafka) => Box::new(kafka.configured_in(&nodes)?),
            None => Box::new(Bundled::new(plan.target.defects.clone(), seed)?),
        };
        let upgrade: Option<Box<dyn Software>> = match upgrade {
            Some(OtherVersion::Kafka(kafka)) => Some(Box::new(kafka.configured_in(&nodes)?)),
            Some(OtherVersion::Bundled(bundled)) => Some(Box::new(bundled)),
            None => None,
        };
        let (name, mut versions) = (software.name(), software.versions());
        versions.extend(upgrade.iter().map(|to| ("upgrade to".to_string(), to.name())));
        let cuts = plan.needs().contains(&Needs::Cuts).then_some(match namespaces {
            Some(_) => CutMechanism::PacketFilter,
            None => CutMechanism::Proxy,
        });
        versions.extend(cuts.map(|by| (NETWORK_CUTS.to_string(), by.name().to_string())));
        let round_trip = plan.target.round_trip.map(|time| format!("{time}, added by the proxy"));
        versions.extend(round_trip.map(|text| ("round trip between nodes".to_string(), text)));
        let mut layout = layout(plan, cluster_id(seed, started_wall_ms), seed, cuts);
        // The plan's properties override those of the store.
        layout.properties = store_properties.into_iter().chain(layout.properties).collect();
        let mut cluster = Local::prepare(layout, software, namespaces, &nodes, undo)?;
        cluster.object_store = store;
        if let Some(upgrade) = upgrade {
            cluster.set_upgrade(upgrade);
        }
        Ok(Prepared { cluster: Box::new(cluster), software: name, versions })
    }
}

fn prepare_external(survey: Survey, plans: &[(u64, Plan)], keeps_topics: bool) -> Prepared {
    let groups = |run_id: u64, plan: &Plan| match plan.workload.name.has_group() {
        true => vec![group_of(&plan.target.prefix, run_id)],
        false => Vec::new(),
    };
    let software = survey.software.clone();
    let (run_id, plan) = &plans[0];
    let mut cluster = External::new(plan, survey, groups(*run_id, plan), keeps_topics);
    for (run_id, paired) in &plans[1..] {
        cluster.add_plan(paired, groups(*run_id, paired));
    }
    Prepared { cluster: Box::new(cluster), software, versions: BTreeMap::new() }
}

/// Apache Kafka, if it is the plan's target.
fn kafka(target: &Target, home: Option<&str>) -> Result<Option<Kafka>> {
    match (target.kind, target.heap) {
        (TargetKind::Kafka, Some(heap)) => {
            Ok(Some(Kafka::find(home, heap.0)?.with_features(target.features.clone())))
        }
        _ => Ok(None),
    }
}

fn other_version(plan: &Plan) -> Result<Option<OtherVersion>> {
    let target = &plan.target;
    let Some(to) = &target.upgrade_to else {
        return match plan.faults().any(|fault| matches!(fault, Fault::Upgrade { .. })) {
            true => Err(Refused::could_not_run(
                "the plan upgrades nodes, but does not name the other version; set `upgrade_to` in \
                 [target], or use --set target.upgrade_to='\"PATH\"' with a directory of Apache \
                 Kafka (with libs/*.jar) or, for the bundled broker, another highwater binary",
            )
            .into()),
            false => Ok(None),
        };
    };
    match kafka(target, Some(to))? {
        Some(kafka) => Ok(Some(OtherVersion::Kafka(kafka))),
        None => Bundled::with_binary(to).map(OtherVersion::Bundled).map(Some),
    }
}

fn layout(plan: &Plan, cluster_id: String, seed: u64, cuts: Option<CutMechanism>) -> Layout {
    let proxies_controllers =
        cuts == Some(CutMechanism::Proxy) || plan.has_holds() || plan.target.round_trip.is_some();
    let has_proxies =
        proxies_controllers || plan.needs().contains(&Needs::Proxy) || plan.program.is_some();
    let round_trip = Duration::from_millis(plan.target.round_trip.map_or(0, |time| time.0.0));
    let proxies = ProxyLayout { seed, has_controllers: proxies_controllers, round_trip };
    Layout {
        brokers: plan.target.nodes,
        controllers: plan.target.dedicated_voters(),
        observers: plan.target.observers,
        dynamic_quorum: !plan.target.quorum.is_static(),
        spares: plan.target.spares,
        fast: plan.target.profile == plan::Profile::Fast,
        properties: plan.node_properties(),
        cluster_id,
        racks: plan.target.racks.clone().unwrap_or_default(),
        log_dirs: plan.target.log_dirs,
        disks: plan.needs().contains(&Needs::Disks),
        fuse: plan.needs().contains(&Needs::Fuse),
        groups: plan.needs().contains(&Needs::ControlGroups),
        proxies: has_proxies.then_some(proxies),
        clocks: plan.needs().contains(&Needs::Clocks),
    }
}
