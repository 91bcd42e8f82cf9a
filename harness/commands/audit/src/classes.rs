//! States for every topic what an acknowledgement promises, the smallest failure that loses
//! acknowledged records, and the smallest that stops writes.

use crate::layout::{Effective, effective};
use crate::snapshot::{Quorum, Snapshot, Topic, WRITE_CACHING};
use judge::guarantee::{self, Replication};
use model::settings::{Acks, DurabilityModel};
use reports::audit::Class;
use reports::formatting::counted;
use std::collections::BTreeMap;

/// How exposed a topic is to failures: the worst of its partitions, in each respect. The order of
/// the fields sorts the weakest topics first.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct Exposure {
    acks: Acks,
    copies: usize,
    has_clean_elections: bool,
    /// How many more brokers have to be down to stop writes.
    brokers_to_stop_writes: usize,
    records_survive_a_rack: bool,
    writes_survive_a_rack: bool,
    replicas: usize,
    min_isr: usize,
    /// Records are synced before they are acknowledged, so a power loss destroys no copy.
    syncs: bool,
    /// acks=all is refused, because `min.insync.replicas` is above the replication factor.
    is_unsatisfiable: bool,
    /// The topic inherits from a broker whose defaults are not known.
    is_uncertain: bool,
}

/// Groups the topics with the same exposure into one class. `acks` is the setting of the
/// application's producer.
pub(crate) fn classify(snapshot: &Snapshot, acks: Acks) -> Vec<Class> {
    let mut classes: BTreeMap<Exposure, Vec<String>> = BTreeMap::new();
    for topic in &snapshot.topics {
        // Internal topics are written by the coordinators, not by the application.
        let acks = if topic.is_internal { Acks::All } else { acks };
        if let Some(exposure) = Exposure::assess(snapshot, topic, acks) {
            classes.entry(exposure).or_default().push(topic.name.clone());
        }
    }
    let class = |(exposure, topics): (Exposure, _)| Class {
        promise: exposure.promise(snapshot.model),
        loses_records: exposure.loss(snapshot),
        stops_writes: exposure.outage(snapshot),
        topics,
    };
    classes.into_iter().map(class).collect()
}

impl Exposure {
    /// `None`: the topic's settings are not known.
    fn assess(snapshot: &Snapshot, topic: &Topic, acks: Acks) -> Option<Exposure> {
        let model = snapshot.model;
        let all: Vec<Effective> = effective(snapshot, topic).collect();
        let weakest = all
            .iter()
            .map(|effective| effective.for_loss)
            .min_by_key(|layout| (layout.copies(model), *layout))?;
        let by_replicas = |effective: &Effective| replicas_to_stop_writes(effective, acks, model);
        let by_replicas_or_quorum = |effective: &Effective| {
            let replicas = by_replicas(effective);
            match brokers_to_stop_quorum(snapshot, &effective.partition.in_sync) {
                Some(by_quorum) => replicas.min(by_quorum),
                None => replicas,
            }
        };
        let in_rack = |nodes: &[i32]| snapshot.most_in_one_rack(nodes);
        Some(Exposure {
            acks,
            copies: weakest.copies(model),
            has_clean_elections: !weakest.unclean
                || all.iter().all(|effective| effective.for_loss.replicas < 2),
            brokers_to_stop_writes: all.iter().map(by_replicas_or_quorum).min()?,
            records_survive_a_rack: all.iter().all(|effective| {
                in_rack(&effective.partition.target()) < effective.for_loss.copies(model)
            }),
            writes_survive_a_rack: all
                .iter()
                .all(|effective| in_rack(&effective.partition.in_sync) < by_replicas(effective)),
            replicas: weakest.replicas,
            min_isr: weakest.min_isr,
            is_unsatisfiable: acks == Acks::All
                && all.iter().any(|effective| effective.is_unsatisfiable),
            syncs: syncs(snapshot, topic)?,
            is_uncertain: all.iter().any(|effective| effective.is_uncertain),
        })
    }

    fn promise(&self, model: DurabilityModel) -> String {
        if self.is_unsatisfiable {
            return "acks=all is refused: min.insync.replicas exceeds the replicas".into();
        }
        let replication = Replication {
            factor: self.replicas,
            min_insync_replicas: self.min_isr,
            unclean_leader_election: !self.has_clean_elections,
            caches_writes: !self.syncs,
        };
        let sentence = guarantee::sentence(model, self.acks, Some(replication));
        match self.is_uncertain {
            true => format!("not certain, as the defaults of some brokers are unknown; {sentence}"),
            false => sentence,
        }
    }

    /// The smallest failure that loses acknowledged records, in words.
    fn loss(&self, snapshot: &Snapshot) -> String {
        match self.acks {
            Acks::None => "one closed connection, or one change of leader".into(),
            _ if snapshot.model == DurabilityModel::SharedStorage => {
                "a loss in the shared storage".into()
            }
            Acks::Leader if self.replicas > 1 => "one change of leader".into(),
            _ => self.loss_of_all_copies(snapshot),
        }
    }

    fn loss_of_all_copies(&self, snapshot: &Snapshot) -> String {
        let what = if self.syncs { "a lost disk" } else { "a lost disk or a power loss" };
        let rack = if self.copies > 1 && !self.records_survive_a_rack { " (one rack)" } else { "" };
        let lag = if self.replicas > self.copies { " while the other replicas lag" } else { "" };
        let failure = format!("on {}{rack}{lag}", brokers(self.copies));
        if !self.has_clean_elections && self.replicas > self.copies {
            return format!("a crash {failure}, even with intact disks");
        }
        let lacks_elr = snapshot.model == DurabilityModel::Isr && snapshot.has_elr != Some(true);
        let on_one_broker = if self.copies <= 1 {
            ""
        } else if !self.has_clean_elections {
            "; or on 1 that restarts while the others are down"
        } else if lacks_elr {
            "; without eligible leader replicas (KIP-966), also on 1 that is the last in sync"
        } else {
            ""
        };
        format!("{what} {failure}{on_one_broker}")
    }

    /// The smallest failure that stops writes, in words.
    fn outage(&self, snapshot: &Snapshot) -> String {
        match self.brokers_to_stop_writes {
            0 => "writes fail now".into(),
            _ if matches!(snapshot.quorum, Quorum::Unreachable(_)) => {
                "1 broker down, which may be so now: no controller responds".into()
            }
            _ if snapshot.model == DurabilityModel::SharedStorage => {
                "all brokers, or the storage, down".into()
            }
            count @ 2.. if !self.writes_survive_a_rack => {
                format!("{count} brokers, or one rack, down")
            }
            count => format!("{} down", brokers(count)),
        }
    }
}

fn brokers(count: usize) -> String {
    counted(count as u64, "broker", "brokers")
}

/// How many of the partition's in-sync replicas have to be down to stop its writes.
fn replicas_to_stop_writes(effective: &Effective, acks: Acks, model: DurabilityModel) -> usize {
    let in_sync = effective.partition.in_sync.len();
    if !effective.partition.has_leader {
        0
    } else if acks != Acks::All && model == DurabilityModel::Isr {
        in_sync
    } else if effective.is_unsatisfiable {
        0
    } else {
        (in_sync + 1).saturating_sub(effective.required)
    }
}

/// How many brokers have to be down to stop writes by way of the quorum. They must include so many
/// voters that it loses its majority, and an in-sync replica: then no leader is elected, and no ISR
/// shrinks. `None`: too few voters are brokers.
fn brokers_to_stop_quorum(snapshot: &Snapshot, in_sync: &[i32]) -> Option<usize> {
    let Quorum::Kraft(voters) = &snapshot.quorum else { return None };
    let up = || voters.iter().filter(|(_, is_up)| **is_up).map(|(id, _)| id);
    let voters_to_stop = (up().count() + 1).saturating_sub(guarantee::majority(voters.len()));
    let voting_brokers = up().filter(|id| snapshot.brokers.contains_key(id)).count();
    if voting_brokers < voters_to_stop {
        return None;
    }
    let includes_replica = voters_to_stop > 0 && up().any(|id| in_sync.contains(id));
    Some(if includes_replica { voters_to_stop } else { voters_to_stop + 1 })
}

/// Whether a record is synced before it is acknowledged.
fn syncs(snapshot: &Snapshot, topic: &Topic) -> Option<bool> {
    let config = topic.config.as_ref()?;
    if snapshot.model != DurabilityModel::Isr {
        let caching = config.own.get(WRITE_CACHING).or(config.inherited.get(WRITE_CACHING));
        return Some(caching.is_none_or(|value| value != "true"));
    }
    let own = config.own.get("flush.messages").map(String::as_str);
    let mut brokers = snapshot.brokers.values();
    Some(brokers.all(|broker| own.or(broker.setting("log.flush.interval.messages")) == Some("1")))
}
