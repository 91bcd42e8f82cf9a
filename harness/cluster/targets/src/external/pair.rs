//! What a plan with a mirror requires of its external clusters, before anything is created there.

use super::{Survey, volume};
use console::Refused;
use plan::{Mirror, Plan};

/// A cluster stores at most this many times the load: in the workload's topic, in the drill's, and
/// in the copies of both from the other cluster.
const LOADS_MAX: u64 = 4;

impl Survey {
    /// Refuses two names of one cluster.
    pub(crate) fn require_other_than(&self, other: &Survey) -> Result<(), Refused> {
        let address =
            self.addresses().into_iter().find(|address| other.addresses().contains(address));
        let shared = match (&self.cluster_id, address) {
            (_, Some(address)) => format!("the broker {address}"),
            (Some(id), _) if self.cluster_id == other.cluster_id => format!("the cluster id {id}"),
            _ => return Ok(()),
        };
        Err(Refused::could_not_run(format!(
            "A and B are the same cluster: both have {shared}; name the other cluster with \
             --bootstrap-b, --cluster-b or [mirror.target]"
        )))
    }

    /// Refuses a cluster without space for the copies. `plan`: that of this cluster.
    pub(crate) fn require_space_for(&self, mirror: &Mirror, plan: &Plan) -> Result<(), Refused> {
        let bytes = bytes_max(mirror, plan, self.brokers.len());
        let checked = volume::check(bytes, &self.bootstrap, &self.brokers, "workload.rate=50/s");
        checked.map(drop).map_err(Refused::could_not_run)
    }
}

fn bytes_max(mirror: &Mirror, plan: &Plan, brokers: usize) -> u64 {
    // The load also runs while the mirror starts, and while the drill waits for it.
    let waits = if mirror.drill.is_some() { 3 } else { 1 };
    let mut longest = plan.clone();
    longest.time.warm_up.0 += waits * mirror.catch_up.0;
    volume::bytes_max(&longest, brokers).saturating_mul(LOADS_MAX)
}

/// What a mirror adds to the [`reach`](super::reach) of a run on one of its clusters.
pub fn reach_of_mirror(mirror: &Mirror, plan: &Plan) -> String {
    let volume = volume::text(bytes_max(mirror, plan, plan.target.nodes as usize));
    format!(
        "with the mirror, {volume}\n\
         it also creates copies, further topics and groups, and ACLs for a name without a topic;\n\
         all have the run's number in their names, and are deleted after it\n"
    )
}
