//! Reads every copy, and then every source, once more with a new consumer.
//!
//! Guarantees: a log counts as read only if the consumer has reached the last stable offset that
//! its leader reported before. In this order, a source has every record that a copy has.

use crate::catalogue::{Purpose, Reads, SITES, Topic};
use crate::sites::Sites;
use admin::{Admin, OffsetSpec, log_bounds};
use anyhow::{Result, bail};
use clients::raw_consumer::RawConsumer;
use mirror_checker::history::{Event, LogRef, Pass, Site};
use model::settings::Isolation;
use running_time::{Instant, wait_for};
use std::collections::BTreeMap;
use std::time::Duration;

const POLL_TIMEOUT: Duration = Duration::from_millis(100);
/// A pass ends after this time without a record, or without the offsets of a log.
const STUCK_AFTER: Duration = Duration::from_secs(20);

type Offsets = BTreeMap<LogRef, i64>;

pub fn read(sites: &Sites, interrupted: &dyn Fn() -> bool) {
    let read = |pass, is_wanted: fn(&Topic) -> bool| {
        for site in SITES {
            let topics = sites.catalogue.on(site).filter(|topic| is_wanted(topic)).collect();
            let admin = sites.get(site).polling_admin();
            if let Err(error) = (Reading { sites, site, pass, topics, admin, interrupted }).run() {
                sites.warn(format!(
                    "the mirror's topics on {site} were not read to the end: {error}"
                ));
            }
        }
    };
    read(Pass::Final, |topic| topic.source.is_some());
    read(Pass::Final, |topic| topic.source.is_none());
    read(Pass::Uncommitted, |topic| topic.source.is_none() && topic.purpose == Purpose::Workload);
}

/// One pass over some topics of one site.
struct Reading<'a> {
    sites: &'a Sites,
    site: Site,
    pass: Pass,
    topics: Vec<&'a Topic>,
    admin: Admin,
    interrupted: &'a dyn Fn() -> bool,
}

impl Reading<'_> {
    fn run(mut self) -> Result<()> {
        let (stable, ends) =
            (self.offsets(OffsetSpec::LastStable)?, self.offsets(OffsetSpec::Latest)?);
        let (isolation, targets) = match self.pass {
            Pass::Uncommitted => (Isolation::ReadUncommitted, ends.clone()),
            _ => (Isolation::ReadCommitted, stable),
        };
        if targets.is_empty() {
            return Ok(());
        }
        let partitions = self.sites.catalogue.by_name(&Vec::from_iter(targets.clone())).into_keys();
        let from = partitions.map(|partition| (partition, None)).collect();
        let mut consumer = self.sites.get(self.site).reader(isolation, &from)?;
        let mut unread = targets.clone();
        let result = self.read(&mut consumer, &mut unread);
        for (log, start) in self.offsets(OffsetSpec::Earliest)? {
            let is_read = targets.contains_key(&log) && !unread.contains_key(&log);
            if let Some(&end) = ends.get(&log).filter(|_| is_read) {
                self.sites.record(Event::ReadToEnd { log, pass: self.pass, start, end });
            }
        }
        consumer.close();
        result
    }

    /// Removes each log from `unread` whose offset there the consumer has reached.
    fn read(&mut self, consumer: &mut RawConsumer, unread: &mut Offsets) -> Result<()> {
        let Reading { sites, site, pass, .. } = *self;
        let mut read_at = Instant::now();
        while !unread.is_empty() {
            let mut reads = Reads::new();
            for record in consumer.poll(POLL_TIMEOUT) {
                sites.catalogue.classify(site, &record, &mut reads);
            }
            reads.retain(|log, _| unread.contains_key(log));
            if reads.is_empty() {
                // A consumer has no position in an empty log, and retention may empty one now.
                let starts = self.offsets(OffsetSpec::Earliest)?;
                unread.retain(|log, end| starts.get(log) < Some(&*end));
            }
            for (log, records) in reads {
                sites.record(Event::Read { log, pass, records });
                read_at = Instant::now();
            }
            let positions = sites.catalogue.by_log(site, &consumer.positions());
            unread.retain(|log, end| positions.get(log) < Some(&*end));
            if (self.interrupted)() {
                bail!("interrupted");
            }
            if read_at.elapsed() >= STUCK_AFTER {
                let error = consumer.take_error().map(|error| format!(": {error}"));
                bail!("no record for {} s{}", STUCK_AFTER.as_secs(), error.unwrap_or_default());
            }
        }
        Ok(())
    }

    fn offsets(&mut self, spec: OffsetSpec) -> Result<Offsets> {
        let mut all = Offsets::new();
        for topic in &self.topics {
            let ask = || log_bounds::all_partitions(&mut self.admin, &topic.name, spec);
            let offsets = wait_for("every leader responds", STUCK_AFTER, self.interrupted, ask)?;
            all.extend(offsets.into_iter().map(|(partition, at)| (topic.log(partition), at)));
        }
        Ok(all)
    }
}
