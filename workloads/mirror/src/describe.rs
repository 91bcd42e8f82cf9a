//! What the clusters say about sources and copies: settings, ACLs, names and record batches.

use crate::catalogue::{Flow, Purpose, SITES, Topic};
use crate::sites::Sites;
use admin::{Admin, AdminError, OffsetSpec, TopicAcl};
use mirror_checker::history::{Acl, Event, Settings, Site};
use running_time::wait_for;
use std::time::Duration;

/// For a request at the end of a run. What is not recorded is not checked.
const RETRIED_FOR: Duration = Duration::from_secs(5);
/// At how many offsets of a copy its batches are counted.
const SAMPLES: i64 = 4;

pub struct Describer<'a> {
    sites: &'a Sites,
    admins: [Admin; 2],
}

impl<'a> Describer<'a> {
    pub fn new(sites: &'a Sites) -> Self {
        Describer { sites, admins: SITES.map(|site| sites.get(site).polling_admin()) }
    }

    pub fn admin(&mut self, site: Site) -> &mut Admin {
        &mut self.admins[site as usize]
    }

    /// `None`: the topic does not exist.
    fn settings(&mut self, topic: &Topic) -> Result<Option<Settings>, AdminError> {
        let admin = self.admin(topic.site);
        let Some(found) = admin.cluster(Some(&[&topic.name]))?.topics.pop() else {
            return Ok(None);
        };
        let replicas = found.partitions.iter().map(|partition| partition.replicas.len());
        Ok(Some(Settings {
            partitions: found.partitions.len() as u32,
            replication_factor: replicas.min().unwrap_or(0) as u32,
            properties: admin.topic_settings(&topic.name)?,
            overridden: admin.own_topic_settings(&topic.name)?.into_keys().collect(),
        }))
    }

    fn acls(&mut self, topic: &Topic) -> Result<Vec<Acl>, AdminError> {
        let convert = |TopicAcl { principal, host, operation, allow }| Acl {
            principal,
            host,
            operation: operation.to_string(),
            allow,
        };
        Ok(self.admin(topic.site).topic_acls(&topic.name)?.into_iter().map(convert).collect())
    }

    /// Whether the copy has the settings or the ACLs that are worth waiting for.
    pub fn is_synced(&mut self, Flow { source, copy }: Flow<'_>) -> Result<bool, AdminError> {
        if source.purpose == Purpose::Acls {
            let expected = self.acls(source)?.into_iter().filter(|acl| acl.operation != "WRITE");
            return Ok(self.acls(copy)?.len() >= expected.count());
        }
        if !self.sites.setup.claims.settings {
            return Ok(true);
        }
        let Some((source, copy)) = self.settings(source)?.zip(self.settings(copy)?) else {
            return Ok(false);
        };
        Ok(copy.partitions >= source.partitions
            && source.overridden.iter().all(|name| {
                mirror_checker::is_excluded(name)
                    || source.properties.get(name) == copy.properties.get(name)
            }))
    }

    /// The topics of a site whose names contain that of a source.
    pub fn related_topics(&mut self, site: Site) -> Result<Vec<String>, AdminError> {
        let names = self.admin(site).cluster(None)?.topics.into_iter().map(|topic| topic.name);
        let flows = || self.sites.catalogue.flows();
        Ok(names.filter(|name| flows().any(|flow| name.contains(&flow.source.name))).collect())
    }

    fn batches(&mut self, copy: &Topic) -> Result<Vec<Event>, AdminError> {
        let (admin, name, mut events) = (self.admin(copy.site), copy.name.as_str(), Vec::new());
        let topics = admin.cluster(Some(&[name]))?.topics;
        for partition in topics.iter().flat_map(|topic| &topic.partitions) {
            let (mut offset, _) =
                admin.offset(partition.leader, name, partition.partition, OffsetSpec::Earliest)?;
            let (end, _) =
                admin.offset(partition.leader, name, partition.partition, OffsetSpec::Latest)?;
            let step = (end - offset) / SAMPLES + 1;
            while offset < end {
                let counts =
                    admin.count_batches(partition.leader, name, partition.partition, offset)?;
                let (transactional, plain) = (counts.transactional, counts.plain);
                events.push(Event::Batches {
                    log: copy.log(partition.partition),
                    transactional,
                    plain,
                });
                offset = counts.next_offset.unwrap_or(0).max(offset + step);
            }
        }
        Ok(events)
    }

    pub fn record_settings(&mut self) -> Result<(), String> {
        for found in &self.sites.catalogue.all {
            let topic = found.number;
            self.record(&format!("the settings of {}", found.name), |this| match found.purpose {
                Purpose::Acls => Ok(Some(Event::Acls { topic, acls: this.acls(found)? })),
                _ => Ok(this.settings(found)?.map(|settings| Event::Settings { topic, settings })),
            })?;
        }
        Ok(())
    }

    /// The evidence of loops and of transactions.
    pub fn record_topics_and_batches(&mut self) {
        let sites = self.sites;
        for site in SITES {
            let list =
                |this: &mut Self| Ok([Event::Listed { site, topics: this.related_topics(site)? }]);
            self.record(&format!("the topics of cluster {site}"), list)
                .unwrap_or_else(|why| sites.warn(why));
        }
        for Flow { copy, .. } in sites.catalogue.flows() {
            self.record(&format!("the batches of {}", copy.name), |this| this.batches(copy))
                .unwrap_or_else(|why| sites.warn(why));
        }
    }

    fn record<Events: IntoIterator<Item = Event>>(
        &mut self,
        subject: &str,
        ask: impl Fn(&mut Self) -> Result<Events, AdminError>,
    ) -> Result<(), String> {
        let events = wait_for("the cluster responds", RETRIED_FOR, &|| false, || ask(self))
            .map_err(|error| format!("cannot read {subject}: {error}"))?;
        events.into_iter().for_each(|event| self.sites.record(event));
        Ok(())
    }
}
