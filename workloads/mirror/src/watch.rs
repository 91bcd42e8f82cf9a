//! The mirror history of one run, from the creation of its topics to their removal.

use crate::catalogue::{Catalogue, Flow, Purpose, SITES};
use crate::describe::Describer;
use crate::drill::{Drill, RunningDrill};
use crate::groups::{self, Probe};
use crate::producer::Producer;
use crate::recorder::Recorder;
use crate::setup::Setup;
use crate::sites::Sites;
use crate::{catch_up, cleanup, create, final_reads, follower, readiness};
use admin::refusals::explained_attempt;
use anyhow::{Result, anyhow};
use console::note;
use mirror_checker::history::{Claims, Event, GroupKind};
use running_time::background::{Background, Waiter};
use running_time::{Instant, WaitError, wait_for};
use std::sync::Arc;
use std::time::Duration;

const PROBE_RATE_PER_S: u64 = 30;
/// A setting is changed during the run only if the mirror notices that within this time.
const REFRESH_MAX: Duration = Duration::from_secs(60);

/// Call the methods in this order. Dropping it ends its clients, and removes what it has created.
pub struct MirrorWatch {
    sites: Arc<Sites>,
    threads: Vec<Background>,
    producers: Vec<Producer>,
    drill: Option<RunningDrill>,
    is_removed: bool,
}

/// What interrupts the mirror's tasks after the faults were healed.
pub enum Disturbance {
    /// A worker had failed for good, and highwater restarted it.
    Restart { why: String },
    /// A worker has joined its group, or has started or stopped a task that copies records.
    Rebalance,
}

impl MirrorWatch {
    /// Both workloads are running. When it returns, all topics, groups and ACLs exist, so a mirror
    /// that starts then finds them without waiting for its refresh intervals.
    ///
    /// # Errors
    /// The history, a topic, an ACL or a client cannot be created in time, or the user interrupts.
    pub fn start(setup: Setup, interrupted: &dyn Fn() -> bool) -> Result<MirrorWatch> {
        let recorder = Recorder::create(&setup.history, setup.clock)?;
        let has_acls = create::can_follow_acls(&setup);
        let catalogue = Catalogue::new(&setup, has_acls == Ok(true));
        let sites = Arc::new(Sites::new(setup, catalogue, recorder));
        sites.observed().warnings.extend(has_acls.err());
        let risks = SITES.into_iter().filter_map(|site| cleanup::risk_of_recreation(&sites, site));
        risks.for_each(|risk| note!("{risk}"));
        record_catalogue(&sites);
        let mut watch = MirrorWatch {
            threads: SITES.into_iter().flat_map(|site| follower::start(&sites, site)).collect(),
            sites: sites.clone(),
            producers: Vec::new(),
            drill: None,
            is_removed: false,
        };
        create::topics(&sites, interrupted)?;
        create::acls(&sites)?;
        for topic in sites.catalogue.originals(Purpose::Probe) {
            watch.producers.push(Producer::start(&sites, topic, PROBE_RATE_PER_S)?);
        }
        watch.start_groups(interrupted)?;
        if let Some(drill) = sites.setup.drill {
            watch.drill = Some(RunningDrill::start(&sites, drill.rate_per_s, interrupted)?);
        }
        Ok(watch)
    }

    fn start_groups(&mut self, interrupted: &dyn Fn() -> bool) -> Result<()> {
        let sites = &self.sites;
        for group in &sites.catalogue.groups {
            self.threads.push(groups::watch(sites, group, group.site.other()));
            if group.kind == GroupKind::Drill {
                self.threads.push(groups::watch(sites, group, group.site));
                continue;
            }
            let (mut probe, settings) =
                (Probe::new(sites, group), &sites.get(group.site).context.settings);
            let state = format!("the group {} has committed on {}", group.name, group.site);
            wait_for(&state, settings.setup_max, interrupted, || match probe.commit() {
                Ok(true) => Ok(()),
                Ok(false) => Err(WaitError::Retry("no record was read".to_string())),
                Err(error) => Err(explained_attempt(&error, &settings.prefix)),
            })?;
            self.threads.push(probe.keep_committing());
        }
        Ok(())
    }

    /// Waits until the mirror copies every topic and translates offsets; else the error is a
    /// [`console::Refused`] with the cause. `report` gets what is awaited, several times a second.
    ///
    /// # Errors
    /// The mirror does not copy within the time limit, `report` fails, or the user interrupts.
    pub fn wait_until_copying(
        &self,
        interrupted: &dyn Fn() -> bool,
        report: &mut dyn FnMut(&str) -> Result<()>,
    ) -> Result<()> {
        let sites = &self.sites;
        readiness::wait(sites, &mut Waiter { interrupted, report })?;
        Describer::new(sites).record_settings().unwrap_or_else(|why| sites.warn(why));
        if sites.setup.claims.settings && sites.timing().refresh <= REFRESH_MAX {
            create::change_setting(sites);
        }
        Ok(())
    }

    /// For a progress line.
    pub fn status(&self) -> String {
        let observed = self.sites.observed();
        match self.sites.catalogue.flows().map(|flow| observed.lag_records(flow)).sum::<u64>() {
            1 => "lag 1 record".to_string(),
            records => format!("lag {records} records"),
        }
    }

    /// Why the run must end.
    pub fn error(&self) -> Option<String> {
        self.sites.recorder.error()
    }

    /// A worker had failed for good, and was restarted.
    pub fn note_restart(&self, why: String) {
        self.sites.record(Event::Restarted { why });
    }

    /// For a run that ends early: all producers end at once, also in the middle of the drill.
    pub fn stop_load(&self) {
        self.sites.load().stop();
    }

    /// A handle that controls the failover drill; `None`: there is none, or it has ended.
    pub fn drill(&self) -> Option<Drill> {
        self.drill.as_ref().map(|running| running.drill.clone())
    }

    /// Waits for the mirror, reads all topics again, and ends the history. The producers of both
    /// workloads have stopped. `is_healed`: both clusters have recovered, and the mirror runs.
    /// `supervise` gets what is awaited, and returns what has happened since its last call.
    /// After an interrupt the history is incomplete, which is no error.
    ///
    /// # Errors
    /// The history cannot be written, or a client has failed or does not end.
    pub fn catch_up_and_read(
        &mut self,
        is_healed: bool,
        interrupted: &dyn Fn() -> bool,
        supervise: &mut dyn FnMut(&str) -> Vec<Disturbance>,
    ) -> Result<()> {
        let sites = self.sites.clone();
        let report = &mut |waiting_for: &str| {
            for disturbance in supervise(waiting_for) {
                if let Disturbance::Restart { why } = disturbance {
                    sites.record(Event::Restarted { why });
                }
                if is_healed {
                    catch_up::begin_again(&sites);
                }
            }
            Ok(())
        };
        let result = self.finish(is_healed, &mut Waiter { interrupted, report });
        self.stop();
        match self.error() {
            Some(error) => Err(anyhow!(error)),
            None if interrupted() => Ok(()),
            None => result,
        }
    }

    fn finish(&mut self, is_healed: bool, waiter: &mut Waiter<'_>) -> Result<()> {
        let sites = &self.sites;
        self.drill.iter().try_for_each(|drill| drill.stop_producer(waiter))?;
        let healed_at = is_healed.then(Instant::now);
        if is_healed {
            sites.record(Event::Healed);
            catch_up::wait_until_resumed(sites, waiter)?;
        }
        self.producers.drain(..).try_for_each(Producer::finish)?;
        let settled = catch_up::wait(sites, healed_at, waiter)?;
        if let Some(drill) = self.drill.take() {
            drill.end(settled.has_all_records, waiter)?;
        }
        let has_checkpoints = catch_up::wait_for_checkpoints(sites, waiter)?;
        // A later translation could refer to records that the final reads do not have.
        self.threads.iter().for_each(Background::stop);
        self.threads.drain(..).try_for_each(Background::join)?;
        let mut describer = Describer::new(sites);
        let described =
            describer.record_settings().map_err(|why| sites.record(Event::SettingsUnread { why }));
        let overdue = settled.is_overdue && has_checkpoints && described.is_ok();
        let quiet_ms = settled.quiet.as_millis() as u64;
        sites.record(Event::Settled { quiet_ms, overdue });
        waiter.pause("the final reads of sources and copies")?;
        describer.record_topics_and_batches();
        final_reads::read(sites, waiter.interrupted);
        Ok(())
    }

    fn stop(&mut self) {
        self.drill = None;
        self.producers.clear();
        self.threads.clear();
        self.sites.recorder.close();
    }

    /// What the user should know about the mirror's test so far, without duplicates.
    pub fn warnings(&self) -> Vec<String> {
        self.sites.observed().warnings.iter().cloned().collect()
    }

    /// Removes the topics of both runs, their copies, the groups and the ACLs from external
    /// clusters. Returns what is left, and why.
    pub fn remove(&mut self) -> Vec<String> {
        self.stop();
        if std::mem::replace(&mut self.is_removed, true) {
            return Vec::new();
        }
        let left = cleanup::remove(&self.sites);
        left.iter().for_each(|why| note!("{why}"));
        left
    }
}

impl Drop for MirrorWatch {
    fn drop(&mut self) {
        self.remove();
    }
}

fn record_catalogue(sites: &Sites) {
    for topic in &sites.catalogue.all {
        sites.record(Event::Topic {
            topic: topic.number,
            site: topic.site,
            name: topic.name.clone(),
        });
    }
    for Flow { source, copy } in sites.catalogue.all_flows() {
        let claims = match source.purpose {
            Purpose::Acls => Claims { acls: true, ..Claims::default() },
            _ => Claims { acls: false, ..sites.setup.claims },
        };
        sites.record(Event::Flow { source: source.number, copy: copy.number, claims });
    }
    for group in &sites.catalogue.groups {
        sites.record(Event::Group { group: group.name.clone(), kind: group.kind });
    }
}
