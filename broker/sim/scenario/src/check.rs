//! Validates a scenario that a person wrote.

use crate::schedule::{
    Cluster, Consumer, Copier, FaultKind, GroupProtocol, SCHEMA, Scenario, ScheduledFault, Setting,
    VERIFICATION,
};

/// The invariants keep sets of nodes in 64 bits.
const NODES_MAX: u16 = 63;

impl Scenario {
    /// The error says what to change.
    pub fn check(&self) -> Result<(), String> {
        if self.schema != SCHEMA {
            return Err(format!("unsupported schema {}; this build reads {SCHEMA}", self.schema));
        }
        if self.cluster.brokers == 0 || self.topics.is_empty() || self.producers.is_empty() {
            return Err(
                "a schedule needs at least one broker, one topic and one producer".to_owned()
            );
        }
        if let Some(topic) = self.client_topics().find(|topic| *topic >= self.topics.len()) {
            return Err(format!(
                "a client uses topic {topic}, but the schedule has only {} topics, counted from 0",
                self.topics.len()
            ));
        }
        for Copier { consumer, producer, .. } in &self.copiers {
            let partitions = |topic: usize| self.topics.get(topic).map(|topic| topic.partitions);
            if consumer.group.is_none() || partitions(producer.topic) != partitions(consumer.topic)
            {
                return Err(
                    "a copier needs a group, and two topics with as many partitions".to_owned()
                );
            }
        }
        let is_thread = |consumer: &Consumer| consumer.protocol == GroupProtocol::Streams;
        if self.consumers.iter().any(|consumer| consumer.is_static && is_thread(consumer))
            || self.copiers.iter().any(|copier| copier.consumer.is_static)
        {
            return Err("copiers and members of streams groups cannot have `is_static`".to_owned());
        }
        if let Some(api) = self.faults.iter().find_map(|fault| fault.kind.unknown_api()) {
            return Err(format!("no broker or controller serves the API \"{api}\""));
        }
        let Cluster { brokers, dedicated_controllers, observers, .. } = self.cluster;
        if brokers.saturating_add(dedicated_controllers).saturating_add(observers) > NODES_MAX {
            return Err(format!("a schedule can have at most {NODES_MAX} nodes"));
        }
        if self.cluster.dynamic_quorum && self.exceeds_promise {
            return Err(
                "`dynamic_quorum` needs `exceeds_promise = false`: after most voters have lost \
                 their disks, nothing can be checked"
                    .to_owned(),
            );
        }
        let changes_voters = |fault: &ScheduledFault| {
            matches!(fault.kind, FaultKind::AddVoter { .. } | FaultKind::RemoveVoter { .. })
        };
        if !self.cluster.dynamic_quorum
            && (self.cluster.observers > 0 || self.faults.iter().any(changes_voters))
        {
            return Err(
                "observers, add-voter and remove-voter need `dynamic_quorum = true` in `cluster`"
                    .to_owned(),
            );
        }
        for fault in &self.faults {
            if let FaultKind::Reassign { topic, replicas, .. } = &fault.kind
                && let Some(broker) = replicas.iter().find(|id| !(1..=brokers).contains(*id))
            {
                return Err(format!(
                    "a reassignment of topic {topic} names broker {broker}, \
                     but the brokers are 1 to {brokers}"
                ));
            }
        }
        self.check_operator()?;
        crate::properties::check(self)?;
        self.groups.iter().try_for_each(|(group, settings)| {
            metadata::config::group::check(settings, &crate::properties::node_config(self, 1, true))
                .map_err(|problem| format!("[groups.{group}]: {problem}"))
        })
    }

    fn check_operator(&self) -> Result<(), String> {
        if self.operator.is_some() && self.exceeds_promise {
            return Err(
                "[operator] needs `exceeds_promise = false`: its settings are lost with the \
                 metadata"
                    .to_owned(),
            );
        }
        let known = self.operator.is_some().then(|| Setting::all(self));
        for fault in &self.faults {
            if let FaultKind::ChangeSetting { setting, .. } = &fault.kind
                && known.as_ref().is_some_and(|known| !known.contains(setting))
            {
                return Err(format!(
                    "the operator cannot change {setting:?}: it needs this broker, \
                     `secured = true`, or {VERIFICATION}=false"
                ));
            }
        }
        Ok(())
    }
}
