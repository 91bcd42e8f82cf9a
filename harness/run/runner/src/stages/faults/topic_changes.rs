//! Records in the history how faults change the load's topic, and tells the clients about new
//! partitions and re-created topics.
//!
//! The checker needs these events to distinguish records that were removed on request from lost
//! ones.

use inject::nodes::topic_admin::TopicId;
use inject::{Injector, PermanentChange};
use model::history::{Event, LogRef, TopicRef};
use model::settings::TopicSettings;
use plan::Fault;
use std::collections::{BTreeMap, BTreeSet};
use suite::Context;
use targets::Cluster;
use targets::topics::settings_in_force;

pub struct TopicChanges {
    context: Context,
    /// Recorded deletions of records, by fault and partition.
    deletions: BTreeSet<(u32, u32)>,
    /// The recorded steps of re-creations, by fault: `None` for the deletion, or the new id.
    topics: BTreeSet<(u32, Option<TopicId>)>,
    /// The settings that were recorded last.
    settings: Option<TopicSettings>,
}

impl TopicChanges {
    pub fn new(context: Context) -> TopicChanges {
        let (deletions, topics) = (BTreeSet::new(), BTreeSet::new());
        TopicChanges { context, deletions, topics, settings: None }
    }

    /// Records how an action of the injector, which had this result, changed or restored the topic.
    pub fn record(&mut self, result: &plan::Event, injector: &Injector, cluster: &mut dyn Cluster) {
        let (fault_id, target) = match result {
            plan::Event::Done { fault_id, node }
            | plan::Event::Failed { fault_id, node, .. }
            | plan::Event::Confirmed { fault_id, node, .. }
            | plan::Event::Cleared { fault_id, node, .. } => (*fault_id, node),
            _ => return,
        };
        match injector.permanent_change(fault_id, target) {
            // Clients use new partitions only after the probe has seen them.
            Some(PermanentChange::PartitionsAdded { partitions }) => {
                if let plan::Event::Confirmed { .. } = result {
                    self.context.topic.add_partitions(partitions);
                }
            }
            Some(PermanentChange::RecordsDeleted { partition, from, before }) => {
                self.record_deletion(fault_id, partition, from, before);
            }
            Some(PermanentChange::Recreated { new_id }) => {
                self.record_recreation(fault_id, new_id, cluster);
            }
            None => {}
        }
        self.record_settings(fault_id, injector, cluster);
    }

    fn in_force(&self, properties: BTreeMap<String, String>) -> TopicSettings {
        let replicas = self.context.topics[0].settings.replication_factor;
        settings_in_force(self.context.topic.partitions(), replicas, properties)
    }

    fn record_deletion(&mut self, fault_id: u32, partition: u32, from: i64, before: i64) {
        if self.deletions.insert((fault_id, partition)) {
            let log = LogRef { topic: self.context.topic.current().topic, partition };
            self.context.history.note(Event::RecordsDeleted { log, from, before });
        }
    }

    /// The deletion is recorded before the new topic is requested, and the new topic when every
    /// broker knows it: a send in between may reach either of them.
    fn record_recreation(
        &mut self,
        fault_id: u32,
        new_id: Option<TopicId>,
        cluster: &mut dyn Cluster,
    ) {
        let current = self.context.topic.current();
        if self.topics.insert((fault_id, None)) {
            self.context.history.note(Event::TopicDeleted { topic: current.topic });
            self.context.topic.mark_deleted();
        }
        let Some(topic_id) = new_id else { return };
        if !self.topics.insert((fault_id, Some(topic_id))) {
            return;
        }
        // It was created with the first topic's settings, even if the cluster does not return them
        // now.
        let reported = cluster.admin_client().and_then(|admin| admin.settings().ok());
        let properties =
            reported.unwrap_or_else(|| self.context.topics[0].settings.properties.clone());
        let settings = self.in_force(properties);
        let (topic, name) = (TopicRef(current.topic.0 + 1), self.context.topics[0].name.clone());
        self.settings = Some(settings.clone());
        self.context.history.note(Event::Topic { topic, name, topic_id, settings });
        self.context.topic.switch_to(topic);
    }

    /// Records the topic's settings if the fault has changed them. A broker may still return the
    /// former ones right after the change, so this also runs for each result of the fault's probe.
    fn record_settings(&mut self, fault_id: u32, injector: &Injector, cluster: &mut dyn Cluster) {
        let Some(Fault::Topic(fault)) = injector.fault(fault_id) else { return };
        let Some(admin) = cluster.admin_client() else { return };
        if !fault.changes_settings() {
            return;
        }
        // After an error, the next result for this fault tries again.
        let Ok(properties) = admin.settings() else { return };
        let settings = self.in_force(properties);
        let topic = self.context.topic.current().topic;
        if self.settings.as_ref() != Some(&settings) {
            self.context.history.note(Event::Settings { topic, settings: settings.clone() });
            self.settings = Some(settings);
        }
    }
}
