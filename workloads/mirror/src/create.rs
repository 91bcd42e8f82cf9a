//! Creates the probe topics, the drill's topics and the ACLs that the mirror is to copy.

use crate::catalogue::{Purpose, SITES, Topic};
use crate::producer;
use crate::setup::Setup;
use crate::sites::Sites;
use admin::refusals::explained_attempt;
use admin::{NewTopic, OffsetSpec, TopicAcl, log_bounds};
use anyhow::{Context, Result};
use running_time::{WaitError, wait_for};
use std::collections::BTreeMap;

/// A setting for the mirror to copy, with its first and its second value. Both are just below
/// Kafka's default.
const MARKER: (&str, [&str; 2]) = ("max.message.bytes", ["1048001", "1048002"]);
/// The settings of the workload's topic that the other topics get too.
const DURABILITY: [&str; 4] =
    ["min.insync.replicas", "unclean.leader.election.enable", "flush.messages", "flush.ms"];
const TIMESTAMP_TYPE: &str = "message.timestamp.type";

pub fn topics(sites: &Sites, interrupted: &dyn Fn() -> bool) -> Result<()> {
    let catalogue = &sites.catalogue;
    for topic in catalogue.originals(Purpose::Probe).chain(catalogue.originals(Purpose::Drill)) {
        create(sites, topic, interrupted)
            .with_context(|| format!("cannot create {} on cluster {}", topic.name, topic.site))?;
    }
    Ok(())
}

fn create(sites: &Sites, topic: &Topic, interrupted: &dyn Fn() -> bool) -> Result<()> {
    let site = sites.get(topic.site);
    let (mut admin, settings) = (site.admin(), &site.context.settings);
    let [preferred, like_workload] = creations(sites, topic);
    wait_for("the topic is created", settings.setup_max, interrupted, || {
        let created = match admin.create_topic(&preferred) {
            Err(error) if error.has_code("POLICY_VIOLATION") => admin.create_topic(&like_workload),
            created => created,
        };
        match created {
            Err(error) if !error.has_code("TOPIC_ALREADY_EXISTS") => {
                Err(explained_attempt(&error, &settings.prefix))
            }
            _ => Ok(()),
        }
    })?;
    wait_for("every partition has a leader", settings.setup_max, interrupted, || {
        match log_bounds::all_partitions(&mut admin, &topic.name, OffsetSpec::Latest)?.is_empty() {
            true => Err(WaitError::Retry("the topic is not in the metadata".to_string())),
            false => Ok(()),
        }
    })
}

/// The second one is for a cluster whose policy demands the settings of the workload's topic.
fn creations(sites: &Sites, topic: &Topic) -> [NewTopic; 2] {
    let context = &sites.get(topic.site).context;
    let workload = &context.topics[0].settings;
    let mut planned: BTreeMap<_, _> = workload.properties.clone();
    planned.retain(|name, _| context.settings.topic_keys.contains(name));
    let mut preferred = planned.clone();
    preferred.retain(|name, _| DURABILITY.contains(&name.as_str()));
    preferred.insert(MARKER.0.into(), MARKER.1[0].into());
    [preferred, planned].map(|mut settings| {
        settings.insert(TIMESTAMP_TYPE.into(), "CreateTime".into());
        let (name, partitions) = (topic.name.clone(), producer::partitions(sites));
        NewTopic { name, partitions, replication_factor: workload.replication_factor, settings }
    })
}

/// Changes a setting of the probe topics, whose copies exist by now.
pub fn change_setting(sites: &Sites) {
    for Topic { site, name, .. } in sites.catalogue.originals(Purpose::Probe) {
        let mut admin = sites.get(*site).admin();
        if let Err(error) = admin.set_topic_setting(name, MARKER.0, Some(MARKER.1[1])) {
            sites.warn(format!("no setting of {name} was changed for the mirror to copy: {error}"));
        }
    }
}

/// Whether both clusters have an authorizer, and let this account remove ACLs again. The error is a
/// warning.
pub fn can_follow_acls(setup: &Setup) -> Result<bool, String> {
    if !setup.claims.acls {
        return Ok(false);
    }
    for (name, site) in SITES.iter().zip(&setup.sites) {
        // No ACL has this name yet. The request needs the same right as a creation.
        match site.admin().delete_topic_acls(&format!("{}-acls", site.context.group)) {
            Ok(()) => {}
            Err(error) if error.has_code("SECURITY_DISABLED") => return Ok(false),
            Err(error) => {
                return Err(format!(
                    "the mirroring of ACLs is not tested: {error}; \
                     allow this account Alter and Describe on cluster {name}"
                ));
            }
        }
    }
    Ok(true)
}

/// One ACL for each way in which MirrorMaker treats them, for principals that do not exist.
pub fn acls(sites: &Sites) -> Result<()> {
    for Topic { site, name, .. } in sites.catalogue.originals(Purpose::Acls) {
        let kinds = [
            ("owner", "ALL", true),
            ("reader", "READ", true),
            ("writer", "WRITE", true),
            ("denied", "READ", false),
        ];
        let acls = kinds.map(|(user, operation, allow)| {
            let principal = format!("User:{}-{user}", sites.get(*site).context.group);
            TopicAcl { principal, host: "*".to_string(), operation, allow }
        });
        let created = sites.get(*site).admin().create_topic_acls(name, &acls);
        created.with_context(|| format!("cannot create ACLs for {name} on cluster {site}"))?;
    }
    Ok(())
}
