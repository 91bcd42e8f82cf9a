//! The workers of MirrorMaker 2 between the two clusters of a run (decision 57).
//!
//! Guarantees: they copy only the run's topics and groups, whatever the user's properties say. On
//! an external cluster, everything that they create has a name of the run. Every process is in the
//! undo records before it starts. No secret is in a file of the run, or in a topic.
//!
//! The `given` properties are checked by their `keys` and `filters`; `properties` completes them
//! with the run's `names` and the clusters' `credentials`. Each `worker` runs the `software`, has
//! its `log` followed, and reaches the clusters over its `links`.

mod credentials;
mod filters;
mod given;
mod keys;
mod links;
mod log;
mod names;
mod properties;
mod software;
mod worker;

pub use given::overrides;
pub use software::fetch;

use crate::local::node_resources::create_control_group;
use crate::{Cluster, external};
use admin::{Admin, AdminError, Bootstrap};
use anyhow::{Context, Result, bail};
use console::Refused;
use credentials::Secrets;
use given::Given;
use inject::{ControlGroup, Nodes, Proxies, UndoLog};
use links::Links;
use names::Names;
use plan::{Member, Mirror, MirrorMaker, Needs, Plan, Site, TargetKind, Topology};
use properties::Properties;
use reports::formatting::counted;
use running_time::Instant;
use software::Software;
use std::collections::BTreeSet;
use std::io;
use std::path::{Path, PathBuf};
use std::time::Duration;
use worker::Worker;

const REQUEST_TIMEOUT: Duration = Duration::from_secs(10);
/// Longer than the default `session.timeout.ms` of a worker.
const SESSIONS_END_WITHIN: Duration = Duration::from_secs(12);

/// What the workers are prepared for.
pub struct Setup<'a> {
    /// The plan of cluster A, which contains the mirror.
    pub plan: &'a Plan,
    pub sites: [SiteSetup<'a>; 2],
    pub seed: u64,
    /// The directory in which each worker gets its own.
    pub directory: PathBuf,
    /// The workers' topics stay on an external cluster.
    pub keeps_topics: bool,
    pub undo: UndoLog,
}

/// A cluster that is ready, with its run.
pub struct SiteSetup<'a> {
    pub cluster: &'a dyn Cluster,
    pub run: u64,
    /// The workload's topics.
    pub topics: Vec<String>,
}

/// Refuses what is wrong with Java or the jars, before any cluster starts.
///
/// # Errors
/// Java or the jars are missing, or their release cannot do what the plan asks for.
pub fn check_software(plan: &Plan) -> Result<()> {
    maker_of(plan).map_or(Ok(()), |(mirror, maker)| Software::find(mirror, maker).map(drop))
}

/// The release of the plan's MirrorMaker, such as `4.3.1`; `None`: highwater starts none.
///
/// # Errors
/// As [`check_software`].
pub fn release(plan: &Plan) -> Result<Option<String>> {
    let found = maker_of(plan).map(|(mirror, maker)| Software::find(mirror, maker)).transpose()?;
    Ok(found.map(|software| software.release().to_string()))
}

/// Refuses what is wrong with the properties, and returns warnings about the lines that a run
/// leaves out. Only a run knows which filters exclude its topics.
///
/// # Errors
/// The file cannot be read, or the workers must not get one of the properties.
pub fn check_properties(plan: &Plan) -> Result<Vec<String>> {
    let Some((mirror, maker)) = maker_of(plan) else { return Ok(Vec::new()) };
    Ok(Given::read(mirror, maker)?.warnings)
}

fn maker_of(plan: &Plan) -> Option<(&Mirror, &MirrorMaker)> {
    let mirror = plan.mirror.as_ref()?;
    Some((mirror, mirror.maker.as_ref()?))
}

/// Gives each worker a directory with `properties`, and a control group if a fault needs one.
fn create_workers(
    setup: &Setup<'_>,
    mirror: &Mirror,
    maker: &MirrorMaker,
    directory: &Path,
    properties: &str,
) -> Result<Vec<Worker>> {
    let mut workers = Vec::new();
    for id in 1..=maker.workers as i32 {
        let member = Member { id, name: format!("w{id}") };
        let mut worker = Worker::new(member, directory, properties, setup.undo.clone())?;
        if mirror.of_workers.needs().contains(&Needs::ControlGroups) {
            let name = format!("{}-w{id}", setup.sites[0].run);
            worker.group = Some(create_control_group(&name, &setup.undo)?);
        }
        workers.push(worker);
    }
    Ok(workers)
}

/// Each external cluster, with the beginning of the names that the workers create there.
fn names_to_clean(setup: &Setup<'_>, names: &Names<'_>) -> Vec<(Bootstrap, String)> {
    let mut to_clean = Vec::new();
    for (site, plan) in Site::ALL.into_iter().zip(setup.plan.sites()) {
        if plan.target.kind == TargetKind::External && !setup.keeps_topics {
            // MirrorMaker names what it creates after the cluster from which it copies.
            let prefix = names.alias(keys::other(site)).to_string();
            to_clean.push((setup.sites[site as usize].cluster.bootstrap(), prefix));
        }
    }
    to_clean
}

/// The processes `w1`, `w2`, …. They end when this is dropped.
pub struct Workers {
    software: Software,
    properties: Properties,
    secrets: Secrets,
    aliases: [String; 2],
    workers: Vec<Worker>,
    links: Option<Links>,
    /// Each external cluster, with the beginning of the names that the workers create there.
    to_clean: Vec<(Bootstrap, String)>,
    warnings: Vec<String>,
}

impl Workers {
    /// Writes each worker's `mm2.properties`. Starts no worker.
    ///
    /// # Errors
    /// The properties or the software are refused, or a file, proxy or group cannot be created.
    pub fn prepare(setup: Setup<'_>) -> Result<Workers> {
        let (mirror, maker) = maker_of(setup.plan).context("the plan has no workers")?;
        let mut given = Given::read(mirror, maker)?;
        let runs = setup.sites.each_ref().map(|site| (site.run, site.topics.clone()));
        let names = Names::new(setup.plan, mirror, runs);
        filters::remove_excluding(&mut given, &names);
        let mut software = Software::find(mirror, maker)?;
        let directory = software.configure_in(&setup.directory, names.is_confined)?;

        let clusters = setup.sites.each_ref().map(|site| site.cluster);
        let brokers = clusters.map(|cluster| cluster.topology().brokers.len());
        let mut properties = properties::complete(&given, &names, maker, brokers);
        for (site, cluster) in Site::ALL.into_iter().zip(clusters) {
            credentials::add(&mut properties, site, &cluster.bootstrap(), &given, &directory)?;
            let protocol = properties.get(keys::Scope::Cluster(site), "security.protocol");
            links::require_readable(mirror, site, protocol.unwrap_or_default())?;
        }
        let secrets = Secrets::take_from(&mut properties, &given);
        if !secrets.is_empty() {
            software.require_hidden_secrets()?;
        }

        let text = properties.to_text(&names.aliases);
        let workers = create_workers(&setup, mirror, maker, &directory, &text)?;
        let to_clean = names_to_clean(&setup, &names);
        let members = Vec::from_iter(workers.iter().map(|worker| worker.member.clone()));
        let links = Links::if_needed(&setup, mirror, &members, &directory)?;
        let (aliases, warnings) = (names.aliases, given.warnings);
        Ok(Workers { software, properties, secrets, aliases, workers, links, to_clean, warnings })
    }

    /// A description such as `MirrorMaker 4.3.1, 2 workers`.
    pub fn name(&self) -> String {
        let workers = counted(self.workers.len() as u64, "worker", "workers");
        format!("{}, {workers}", self.software.name())
    }

    /// The workers' names of A and B. With an external cluster they are not those of the plan.
    pub fn aliases(&self) -> [String; 2] {
        self.aliases.clone()
    }

    /// For each flow, the values that are set for its connectors or its workers, by name.
    pub fn flows(&self) -> impl Iterator<Item = impl Fn(&str) -> Option<String>> {
        self.properties.sources().map(move |source| {
            move |name: &str| {
                // The workers of a flow have the properties of its target cluster.
                let worker_value =
                    self.properties.get(keys::Scope::Cluster(keys::other(source)), name);
                self.properties.flow_value(source, name).or(worker_value).map(String::from)
            }
        })
    }

    /// Whether every flow writes the translated offsets of groups to its topic of checkpoints.
    pub fn emits_checkpoints(&self) -> bool {
        self.properties.is_enabled("emit.checkpoints", true)
    }

    /// Whether the workers commit translated offsets on the other cluster.
    pub fn syncs_groups(&self) -> bool {
        self.emits_checkpoints() && self.properties.is_enabled("sync.group.offsets", false)
    }

    /// Whether the workers copy the settings that MirrorMaker copies by default.
    pub fn syncs_settings(&self) -> bool {
        // The prefix matches `config.properties.exclude` and `config.property.filter.class`.
        let has_filter =
            self.properties.0.keys().any(|(_, name)| name.starts_with("config.propert"));
        self.properties.is_enabled("sync.topic.configs", true) && !has_filter
    }

    /// Whether every flow copies the ACLs of its topics.
    pub fn syncs_acls(&self) -> bool {
        self.properties.is_enabled("sync.topic.acls", true)
    }

    /// The warnings about the properties, and about each restart by [`Workers::supervise`].
    pub fn warnings(&self) -> Vec<String> {
        self.warnings.clone()
    }

    /// The workers as a cluster for the nemesis, which treats them as brokers.
    pub fn topology(&self) -> Topology {
        let brokers = self.workers.iter().map(|worker| worker.member.clone()).collect();
        Topology { brokers, ..Topology::default() }
    }

    /// Starts each worker that is not running, and does not wait until it has joined its group.
    ///
    /// # Errors
    /// A process cannot be started. The workers before it keep running.
    pub fn start_all(&mut self) -> Result<()> {
        (0..self.workers.len()).try_for_each(|at| self.start_worker(at).map(drop))
    }

    /// Whether each worker has joined its group, and has started what the group assigned to it.
    pub fn have_started(&self) -> bool {
        self.workers.iter().all(Worker::has_started)
    }

    /// Whether all have started, and no task that copies records has moved for some seconds.
    pub fn are_stable(&self) -> bool {
        self.workers.iter().all(Worker::is_stable)
    }

    /// When a worker last joined its group, or started or stopped a task that copies records.
    pub fn reassigned_at(&self) -> Option<Instant> {
        self.workers.iter().filter_map(Worker::reassigned_at).max()
    }

    /// Whether the worker with this name has a task that copies records.
    pub fn copies_records(&self, name: &str) -> bool {
        self.position(name).is_some_and(|at| self.workers[at].copies_records())
    }

    /// Checks the workers before the first fault.
    ///
    /// # Errors
    /// A worker has exited, or a task has failed.
    pub fn require_running(&mut self) -> Result<()> {
        for worker in &mut self.workers {
            if let Some(failure) = worker.why_failed() {
                bail!(Refused::could_not_run(format!(
                    "MirrorMaker does not work: {failure}\nsee {}",
                    worker.log_path().display()
                )));
            }
        }
        Ok(())
    }

    /// Restarts each worker that has exited or has a failed task, except those that a fault has
    /// `stopped`. MirrorMaker has no other way to restart a task. Returns a line for each.
    pub fn supervise(&mut self, stopped: &BTreeSet<String>) -> Vec<String> {
        let mut lines = Vec::new();
        for at in 0..self.workers.len() {
            let worker = &mut self.workers[at];
            let name = worker.member.name.clone();
            let Some(failure) = worker.why_failed() else { continue };
            if stopped.contains(&name) || !worker.may_restart() {
                continue;
            }
            worker.kill();
            let line = match self.start_worker(at) {
                Ok(_) => {
                    format!("{failure}; highwater restarted {name}, as an operator would have to")
                }
                Err(error) => format!("{failure}; {error:#}"),
            };
            let warning = format!("{line}; see mirror/{name}/{}", worker::LOG);
            if !self.warnings.contains(&warning) {
                self.warnings.push(warning);
            }
            lines.push(line);
        }
        lines
    }

    /// Kills the workers, and deletes their topics and groups on external clusters. Returns what it
    /// could not delete.
    pub fn stop(&mut self) -> Vec<String> {
        self.workers.iter_mut().for_each(Worker::kill);
        let clean = |(bootstrap, alias): (Bootstrap, String)| {
            let error = delete_created(&bootstrap, &alias).err()?;
            Some(format!("cannot delete the topics and the group {alias}*: {error}"))
        };
        self.to_clean.drain(..).filter_map(clean).collect()
    }

    fn start_worker(&mut self, at: usize) -> Result<u32> {
        let worker = &mut self.workers[at];
        let mut command = self.software.command();
        self.secrets.pass_to(&mut command);
        if let Some(links) = &self.links {
            links.redirect(worker.member.id, &mut command);
        }
        worker.start(command).with_context(|| format!("cannot start {}", worker.member.name))
    }

    fn position(&self, name: &str) -> Option<usize> {
        self.workers.iter().position(|worker| worker.member.name == name)
    }
}

/// Deletes the group and the topics that the workers have created on a cluster. Their names begin
/// with `alias`, the other cluster's alias, which is unique to the run.
fn delete_created(bootstrap: &Bootstrap, alias: &str) -> Result<(), AdminError> {
    let mut admin = Admin::new(bootstrap, REQUEST_TIMEOUT);
    let deadline = Instant::now() + SESSIONS_END_WITHIN;
    // A group that stays is no error: it has no offsets, so the coordinator removes it some minutes
    // after its members.
    while let Err(error) = admin.delete_groups(&[format!("{alias}-mm2")])
        && error.has_code("NON_EMPTY_GROUP")
        && Instant::now() < deadline
    {
        std::thread::park_timeout(Duration::from_millis(250));
    }
    let topics = admin.cluster(None)?.topics.into_iter().map(|topic| topic.name);
    external::delete_topics(
        &mut admin,
        &Vec::from_iter(topics.filter(|name| name.starts_with(alias))),
    )
}

impl Drop for Workers {
    fn drop(&mut self) {
        // The run may have failed.
        self.stop().iter().for_each(|why| console::note!("{why}"));
    }
}

impl Nodes for Workers {
    fn pid(&self, node: &str) -> Option<u32> {
        self.workers[self.position(node)?].pid()
    }

    fn start(&mut self, node: &str) -> io::Result<u32> {
        let at = self.position(node).with_context(|| format!("there is no worker {node}"));
        at.and_then(|at| self.start_worker(at))
            .map_err(|error| io::Error::other(format!("{error:#}")))
    }

    fn data_dir(&self, _node: &str) -> PathBuf {
        PathBuf::new()
    }

    fn format(&mut self, node: &str) -> io::Result<()> {
        Err(io::Error::other(format!("{node} is a worker, and has no data")))
    }

    fn group(&mut self, node: &str) -> Option<&ControlGroup> {
        self.workers[self.position(node)?].group.as_ref()
    }

    fn proxies(&self) -> Option<&Proxies> {
        self.links.as_ref().map(|links| &links.proxies)
    }
}

#[cfg(test)]
mod tests;
