//! What an acknowledgement guarantees under given settings, before any fault is known.
//!
//! The verdict on a run, the audit of a cluster and the harm that a plan may do to other topics all
//! count copies with [`copies`], so that they cannot disagree.

use model::settings::{Acks, DurabilityModel};

/// The number of replicas that have a record when it is acknowledged with acks=all. So many must be
/// in sync for a write, and so many copies must be destroyed to lose it.
pub fn copies(model: DurabilityModel, replicas: usize, min_insync_replicas: usize) -> usize {
    match model {
        DurabilityModel::Isr => min_insync_replicas.min(replicas).max(1),
        DurabilityModel::Majority => majority(replicas),
        DurabilityModel::SharedStorage => 1,
    }
}

/// More than half of the replicas or voters.
pub fn majority(members: usize) -> usize {
    members / 2 + 1
}

/// The settings of a topic that decide what an acknowledgement promises.
#[derive(Clone, Copy, Debug)]
pub struct Replication {
    pub factor: usize,
    pub min_insync_replicas: usize,
    pub unclean_leader_election: bool,
    /// With [`DurabilityModel::Majority`]: records are acknowledged before they are synced.
    pub caches_writes: bool,
}

/// The promise as a sentence. `topic`: `None` if its settings are not known.
pub fn sentence(model: DurabilityModel, acks: Acks, topic: Option<Replication>) -> String {
    match (acks, model) {
        (Acks::None, _) => "acks=0 promises nothing".to_string(),
        (_, DurabilityModel::SharedStorage) => format!(
            "acks={} with shared storage: an acknowledged write survives every fault on brokers \
             and their disks",
            acks.as_str()
        ),
        (Acks::Leader, _) => "acks=1: an acknowledged write survives as long as its leader keeps \
                              its log and its leadership"
            .to_string(),
        (Acks::All, DurabilityModel::Majority) => by_majority(topic),
        (Acks::All, DurabilityModel::Isr) => by_isr(topic),
    }
}

fn by_majority(topic: Option<Replication>) -> String {
    let syncs_writes = topic.is_some_and(|topic| !topic.caches_writes);
    let power = if syncs_writes { ", a power loss on all of them," } else { "" };
    format!(
        "acks=all on a majority of the replicas: an acknowledged write survives any number of \
         killed, stalled and partitioned nodes{power} and the destruction of fewer copies than a \
         majority"
    )
}

fn by_isr(topic: Option<Replication>) -> String {
    let Some(topic) = topic else {
        return "acks=all: an acknowledged write survives any number of kills and stalls".into();
    };
    let (factor, minimum) = (topic.factor, topic.min_insync_replicas);
    let destroyed = match copies(DurabilityModel::Isr, factor, minimum) {
        1 => "but not the destruction of the last in-sync copy".to_string(),
        2 => "and the destruction of any one in-sync copy".to_string(),
        more => format!("and the destruction of any {} in-sync copies", more - 1),
    };
    let above = if minimum > factor {
        " (a value above the replication factor counts as the replication factor)"
    } else {
        ""
    };
    let elections = if topic.unclean_leader_election {
        "until an unclean leader election happens, which the settings allow"
    } else {
        "if all leader elections are clean"
    };
    format!(
        "acks=all with replication factor {factor} and min.insync.replicas {minimum}{above}: an \
         acknowledged write survives any number of killed, stalled and partitioned nodes \
         {destroyed}, {elections}"
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_majority_survives_a_power_loss_only_if_it_is_known_to_sync() {
        let survives = |topic| by_majority(topic).contains("power loss");
        let syncing = Replication {
            factor: 3,
            min_insync_replicas: 1,
            unclean_leader_election: false,
            caches_writes: false,
        };
        assert!(survives(Some(syncing)));
        assert!(!survives(Some(Replication { caches_writes: true, ..syncing })));
        assert!(!survives(None));
    }
}
