//! States for every topic what an acknowledgement promises, the smallest failure that loses
//! acknowledged records, and the smallest that stops writes.

use crate::layout::{Effective, effective};
use crate::snapshot::{Quorum, Snapshot, Topic, WRITE_CACHING};
use judge::guarantee::{self, Replication};
use model::settings::{Acks, DurabilityModel};
use reports::audit::Class;
use reports::formatting::counted;
use std::collections::BTreeMap;

/// The worst of a topic's partitions, in each respect. The weakest topics are ordered first.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct Exposure {
    acks: Acks,
    copies: usize,
    has_clean_elections: bool,
    /// So many further brokers that are down stop writes.
    stopping_brokers: usize,
    records_survive_a_rack: bool,
    writes_survive_a_rack: bool,
    replicas: usize,
    min_isr: usize,
    /// A power loss destroys no copy.
    syncs: bool,
    is_unsatisfiable: bool,
    is_uncertain: bool,
}

/// `acks`: of the application's producer.
pub(crate) fn classify(snapshot: &Snapshot, acks: Acks) -> Vec<Class> {
    let mut classes: BTreeMap<Exposure, Vec<String>> = BTreeMap::new();
    for topic in &snapshot.topics {
        // The coordinators write to internal topics.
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
        let stopping = |effective: &Effective| stopping_brokers(effective, acks, model);
        let stopping_with_quorum = |effective: &Effective| {
            let by_replicas = stopping(effective);
            match stopping_voters(snapshot, &effective.partition.in_sync) {
                Some(by_voters) => by_replicas.min(by_voters),
                None => by_replicas,
            }
        };
        let in_rack = |nodes: &[i32]| snapshot.most_in_one_rack(nodes);
        Some(Exposure {
            acks,
            copies: weakest.copies(model),
            has_clean_elections: !weakest.unclean
                || all.iter().all(|effective| effective.for_loss.replicas < 2),
            stopping_brokers: all.iter().map(stopping_with_quorum).min()?,
            records_survive_a_rack: all.iter().all(|effective| {
                in_rack(&effective.partition.target()) < effective.for_loss.copies(model)
            }),
            writes_survive_a_rack: all
                .iter()
                .all(|effective| in_rack(&effective.partition.in_sync) < stopping(effective)),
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
        let last = match self.copies > 1 {
            true if !self.has_clean_elections => {
                "; or on 1 that restarts while the others are down"
            }
            true if lacks_elr => {
                "; without eligible leader replicas (KIP-966), also on 1 that is the last in sync"
            }
            _ => "",
        };
        format!("{what} {failure}{last}")
    }

    fn outage(&self, snapshot: &Snapshot) -> String {
        match self.stopping_brokers {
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

fn stopping_brokers(effective: &Effective, acks: Acks, model: DurabilityModel) -> usize {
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

/// The fewest brokers that include an in-sync replica, and so many voters that the quorum loses its
/// majority: then no leader is elected, and no ISR shrinks. `None`: too few voters are brokers.
fn stopping_voters(snapshot: &Snapshot, in_sync: &[i32]) -> Option<usize> {
    let Quorum::Kraft(voters) = &snapshot.quorum else { return None };
    let up = || voters.iter().filter(|(_, is_up)| **is_up).map(|(id, _)| id);
    let needed = (up().count() + 1).saturating_sub(guarantee::majority(voters.len()));
    let has_replica = needed > 0 && up().any(|id| in_sync.contains(id));
    let brokers = up().filter(|id| snapshot.brokers.contains_key(id)).count();
    (brokers >= needed).then_some(needed + usize::from(!has_replica))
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
