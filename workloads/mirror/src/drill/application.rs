//! The drill's producer and consumer, and the steps by which an operator would move them.
//!
//! The producer writes to the drill's topic of its cluster. The group reads that topic and the copy
//! of the other cluster's; with identity naming these are the same. In a copy it resumes at the
//! offsets that the mirror has synced, else at its last checkpoints, else at the start.

use super::member::Member;
use crate::catalogue::{Flow, Group, Purpose, SITES, Topic};
use crate::groups;
use crate::observed::Channel;
use crate::producer::{self, Producer};
use crate::sites::{Sites, stable_ends};
use admin::{Admin, AdminError};
use anyhow::Result;
use mirror_checker::history::{Departure, Event, GroupKind, LogRef, Site};
use running_time::background::Stop;
use running_time::wait_for;
use std::sync::Arc;
use std::time::Duration;

/// Of each step of a move. It is longer than Kafka's default session timeout, for which the
/// coordinator may keep a member that has crashed.
const STEP_MAX: Duration = Duration::from_secs(60);

pub struct Application {
    sites: Arc<Sites>,
    rate_per_s: u64,
    group: Group,
    admins: [Admin; 2],
    /// Where the group is.
    site: Site,
    producer: Option<Producer>,
    member: Option<Member>,
    has_returned: bool,
    /// The group has left B before it had processed all records that only B has.
    has_left_records: bool,
}

fn topics(sites: &Sites, site: Site) -> impl Iterator<Item = &Topic> {
    sites.catalogue.on(site).filter(|topic| topic.purpose == Purpose::Drill)
}

fn flow_to(sites: &Sites, site: Site) -> Option<Flow<'_>> {
    sites
        .catalogue
        .flows()
        .find(|flow| (flow.copy.purpose, flow.copy.site) == (Purpose::Drill, site))
}

/// The topic that the producer writes to.
fn own_topic(sites: &Sites, site: Site) -> &Topic {
    let original = sites.catalogue.originals(Purpose::Drill).next();
    let found = original.and_then(|original| sites.catalogue.named(site, &original.name));
    found.expect("both clusters have the drill's topic")
}

impl Application {
    pub fn start(
        sites: &Arc<Sites>,
        rate_per_s: u64,
        interrupted: &dyn Fn() -> bool,
    ) -> Result<Self> {
        let group = sites.catalogue.groups.iter().find(|group| group.kind == GroupKind::Drill);
        let (group, topic) = (group.expect("a drill has a group"), own_topic(sites, Site::A));
        let application = Application {
            sites: sites.clone(),
            rate_per_s,
            group: group.clone(),
            admins: SITES.map(|site| sites.get(site).polling_admin()),
            site: Site::A,
            producer: Some(Producer::start(sites, topic, rate_per_s)?),
            member: Some(Member::start(sites, Site::A, &group.name, vec![topic.name.clone()])),
            has_returned: false,
            has_left_records: false,
        };
        let limit = sites.get(Site::A).context.settings.setup_max;
        wait_for("the drill's group has committed on A", limit, interrupted, || {
            let advice =
                || format!("check this account's rights on the topic and the group {}", group.name);
            application.is_working().then_some(()).ok_or_else(advice)
        })?;
        Ok(application)
    }

    /// Whether it has written and processed records since its last move.
    pub fn is_working(&self) -> bool {
        self.producer.as_ref().is_some_and(Producer::has_written)
            && self.member.as_ref().is_some_and(Member::has_committed)
    }

    pub fn has_returned(&self) -> bool {
        self.has_returned
    }

    pub fn copy_ends(&mut self) -> Option<Vec<(LogRef, i64)>> {
        let copy = flow_to(&self.sites, Site::B)?.copy;
        stable_ends(&mut self.admins[Site::B as usize], copy).filter(|ends| !ends.is_empty())
    }

    /// Ends the clients without waiting for open sends, and without a last commit.
    pub fn crash(&mut self) {
        (self.producer, self.member) = (None, None);
    }

    pub fn fail_over(&mut self, stop: &Stop) -> Result<()> {
        self.crash();
        self.move_producer(Site::B)?;
        self.move_group(Site::B, stop);
        Ok(())
    }

    /// On A, the group resumes at the offsets that it had there: no mirror translates from a copy
    /// back to its source (KIP-1098).
    pub fn fail_back(&mut self, stop: &Stop) -> Result<()> {
        self.wait_for_a(stop);
        self.sites.record(Event::Leaving { from: Site::B, departure: Departure::Planned });
        self.stop_producer()?;
        self.move_producer(Site::A)?;
        if flow_to(&self.sites, Site::A).is_none() {
            self.has_left_records = !self.drain(stop);
        }
        self.close_member(stop);
        self.move_group(Site::A, stop);
        self.has_returned = true;
        Ok(())
    }

    /// A planned move waits until A serves, and until the mirror to it has caught up.
    fn wait_for_a(&mut self, stop: &Stop) {
        let (sites, admin) = (&self.sites, &mut self.admins[Site::A as usize]);
        let topic = own_topic(sites, Site::A);
        stop.wait_until(STEP_MAX, || {
            stable_ends(admin, topic).is_some_and(|ends| !ends.is_empty())
        });
        let Some(flow) = flow_to(sites, Site::A) else { return };
        let written = sites.observed().to_copy(flow);
        // Both waits together must end before the caller gives up on the move.
        let (limit, timing) = (sites.setup.copies_within / 3, sites.timing());
        stop.wait_until(limit, || sites.observed().have_reached(&written));
        let is_translated =
            |(log, _): &(LogRef, _)| sites.observed().is_translated(GroupKind::Drill, *log);
        let is_ready = || sites.channels().is_empty() || written.iter().all(is_translated);
        stop.wait_until(limit.min(2 * (timing.refresh + timing.translation)), is_ready);
    }

    fn move_producer(&mut self, to: Site) -> Result<()> {
        self.sites.record(Event::Moving { to });
        self.producer =
            Some(Producer::start(&self.sites, own_topic(&self.sites, to), self.rate_per_s)?);
        Ok(())
    }

    fn move_group(&mut self, to: Site, stop: &Stop) {
        self.site = to;
        if let Err(error) = wait_for("it responds", STEP_MAX, &|| stop.is_set(), || {
            self.apply_checkpoints().map_err(|error| error.to_string())
        }) {
            self.sites.warn(format!(
                "cannot set the drill's offsets at the coordinator on {to}: {error}"
            ));
        }
        let topics = topics(&self.sites, to).map(|topic| topic.name.clone()).collect();
        self.member = Some(Member::start(&self.sites, to, &self.group.name, topics));
    }

    /// What an operator does with `RemoteClusterUtils.translateOffsets`, where no offset is synced.
    fn apply_checkpoints(&mut self) -> Result<(), AdminError> {
        let Application { sites, group, site, admins, .. } = self;
        let Some(Flow { copy, .. }) = flow_to(sites, *site) else { return Ok(()) };
        let admin = &mut admins[*site as usize];
        let synced = groups::fetch(sites, admin, group, *site)?;
        let logs = (0..producer::partitions(sites)).map(|partition| copy.log(partition));
        let checkpoints = logs.filter(|log| !synced.contains_key(log)).filter_map(|log| {
            let offset = sites.observed().translation(Channel::Checkpoints, group.kind, log)?;
            (offset >= 0).then_some((log, offset))
        });
        sites.commit(&group.name, checkpoints.collect(), |offsets| {
            admin.commit_offsets(&group.name, offsets)
        })
    }

    pub fn stop_producer(&mut self) -> Result<()> {
        self.producer.take().map_or(Ok(()), Producer::finish)
    }

    /// Returns whether the group has reached the end of all its logs.
    pub fn end(&mut self, stop: &Stop) -> bool {
        let is_drained = self.drain(stop);
        self.close_member(stop);
        is_drained && !self.has_left_records
    }

    fn close_member(&mut self, stop: &Stop) {
        if let Some(member) = self.member.take() {
            member.close(stop);
        }
    }

    /// Waits until the group has committed all records that its cluster has now.
    fn drain(&mut self, stop: &Stop) -> bool {
        let Some(last) = self.last_records(stop) else { return false };
        let Application { sites, group, site, admins, .. } = self;
        stop.wait_until(STEP_MAX, || {
            groups::fetch(sites, &mut admins[*site as usize], group, *site)
                .is_ok_and(|next| last.iter().all(|(log, offset)| next.get(log) > Some(offset)))
        })
    }

    /// Their offsets. The end of a log will not do: transaction markers may precede it.
    fn last_records(&mut self, stop: &Stop) -> Option<Vec<(LogRef, i64)>> {
        let (sites, admin) = (&self.sites, &mut self.admins[self.site as usize]);
        let mut ends = Vec::new();
        for topic in topics(sites, self.site) {
            let ask = || stable_ends(admin, topic).map(|found| ends.extend(found)).is_some();
            stop.wait_until(STEP_MAX, ask).then_some(())?;
        }
        stop.wait_until(STEP_MAX, || sites.has_read(&ends)).then_some(())?;
        let observed = sites.observed();
        Some(
            ends.iter()
                .filter_map(|(log, _)| Some((*log, observed.logs.get(log)?.last?.0)))
                .collect(),
        )
    }
}
