//! Builds the twin of a risk, with which `--prove` shows it: two plans for a small local cluster,
//! with the same failure. One has the audited settings, and the other has the fix.
//!
//! A twin has one partition, and one broker for each replica, in racks like the audited ones. Its
//! nodes have the roles of the audited ones, unless the failure needs a dedicated controller.

mod setup;

pub use setup::{Setup, Software};

use crate::layout::Layout;
use model::settings::{Acks, DurabilityModel::Isr};
use setup::Failure;

/// Two local clusters with the same failure: one with the audited settings, and one with the fix.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Twin {
    /// Describes the failure, for the report.
    pub failure: &'static str,
    pub harm: Harm,
    pub audited: Setup,
    pub fixed: Setup,
    /// Why the twin has dedicated controllers, although the audited voters are brokers too. `None`:
    /// its nodes have the audited roles.
    pub other_roles: Option<&'static str>,
}

/// What the failure must cause with the audited settings, and must not cause with the fix.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Harm {
    /// Records are lost that the settings do not promise to keep.
    Loss,
    /// Records are lost that the settings promise to keep.
    BrokenPromise,
    /// Writes stop for as long as the failure lasts.
    Outage,
    Duplicates,
}

impl Twin {
    fn new(failure: &'static str, harm: Harm, audited: Setup, fixed: Setup) -> Twin {
        Twin { failure, harm, audited, fixed, other_roles: None }
    }

    /// Makes the brokers of both setups voters too, as in the audited cluster. If the failure does
    /// not allow that in one of them, both stay as they are, and `other_roles` gets the reason.
    pub(crate) fn combine_roles(&mut self, audited_brokers: usize) {
        match (self.audited.combined(audited_brokers), self.fixed.combined(audited_brokers)) {
            (Ok(audited), Ok(fixed)) => (self.audited, self.fixed) = (audited, fixed),
            (Err(why), _) | (_, Err(why)) => self.other_roles = Some(why),
        }
    }

    // Each function below builds the twin of one risk. `from` is the audited layout, and `to` the
    // layout after the fix. An error says why the risk has no twin.

    pub(crate) fn lost_disk(from: Layout, to: Layout) -> Twin {
        let setup = |layout| Setup::new(layout, Failure::LostDisk);
        Twin::new("the leader loses its disk", Harm::Loss, setup(from), setup(to))
    }

    pub(crate) fn lost_disk_of_lone_leader(from: Layout, to: Layout) -> Twin {
        let failure = "the followers stall, and the leader loses its disk";
        let setup = |layout| Setup::new(layout, Failure::LoneLeaderWiped);
        Twin::new(failure, Harm::Loss, setup(from), setup(to))
    }

    /// The fix turns on eligible leader replicas (KIP-966).
    pub(crate) fn last_replica_standing() -> Twin {
        let failure = "the last in-sync replica restarts with an empty disk";
        let sound = Setup::new(Layout::SOUND, Failure::LastInSyncWiped);
        let audited = Setup { has_elr: Some(false), ..sound };
        let fixed = Setup { has_elr: Some(true), ..sound };
        Twin::new(failure, Harm::BrokenPromise, audited, fixed)
    }

    pub(crate) fn unclean_election(from: Layout, to: Layout) -> Result<Twin, &'static str> {
        if from.spare_replicas(Isr) == 0 {
            return Err("no replica can lag while writes continue; fix no-spare-replica first");
        }
        let failure = "replicas lag, and the in-sync ones crash";
        let setup = |layout| Setup::new(layout, Failure::InSyncKilled);
        Ok(Twin::new(failure, Harm::Loss, setup(from), setup(to)))
    }

    pub(crate) fn lost_rack(from: Layout, to: Layout) -> Twin {
        let failure = "the other racks stall, and one rack loses its disks";
        let setup = |layout| Setup::new(layout, Failure::LostRack);
        Twin::new(failure, Harm::Loss, setup(from), setup(to))
    }

    pub(crate) fn broker_down(from: Layout, to: Layout) -> Twin {
        let setup = |layout| Setup::new(layout, Failure::BrokersDown(1));
        Twin::new("one broker is down", Harm::Outage, setup(from), setup(to))
    }

    /// All spare replicas of the audited partition are out of sync, so the audited setup takes them
    /// down together with one more broker. The fix restores them, so only that broker is down.
    pub(crate) fn further_broker_down(layout: Layout) -> Result<Twin, &'static str> {
        let spare_replicas = layout.spare_replicas(Isr);
        // A partition at its minimum ISR has spare replicas, unless a reassignment removes them.
        if spare_replicas == 0 {
            return Err("it is the state of a reassignment in progress");
        }
        let audited = Setup::new(layout, Failure::BrokersDown(spare_replicas + 1));
        let fixed = Setup::new(layout, Failure::BrokersDown(1));
        Ok(Twin::new("one more broker is down", Harm::Outage, audited, fixed))
    }

    pub(crate) fn rack_down(from: Layout, to: Layout) -> Twin {
        let setup = |layout: Layout| Setup::new(layout, Failure::BrokersDown(layout.in_one_rack));
        Twin::new("one rack is down", Harm::Outage, setup(from), setup(to))
    }

    /// The failure takes down `down` of the audited `voters`. The fixed quorum has an odd number of
    /// voters, at least three, and the same failure takes down `down_if_fixed` of them.
    pub(crate) fn voters_down(voters: usize, down: usize, down_if_fixed: usize) -> Twin {
        let failure = "that part of the quorum and an in-sync replica are down";
        // The fewest brokers with which another leader could take over.
        let layout = Layout { replicas: 2, min_isr: 1, ..Layout::SOUND };
        let setup = |controllers, controllers_down| Setup {
            controllers,
            ..Setup::new(layout, Failure::VotersDown(controllers_down))
        };
        let fixed_voters = round_up_to_odd(voters.max(3));
        Twin::new(failure, Harm::Outage, setup(voters, down), setup(fixed_voters, down_if_fixed))
    }

    /// The audited producer has these `acks`. The fixed one has acks=all and idempotence.
    pub(crate) fn leader_crash(acks: Acks) -> Twin {
        let fixed = Setup::new(Layout::SOUND, Failure::LeaderKilled);
        let audited = Setup { acks, idempotence: false, ..fixed };
        Twin::new("the leader crashes while its followers are behind", Harm::Loss, audited, fixed)
    }

    /// The audited producer has these `acks`. The fixed one has acks=all and idempotence.
    pub(crate) fn lost_responses(acks: Acks) -> Twin {
        let fixed = Setup::new(Layout::SOUND, Failure::LostResponses);
        let audited = Setup { acks, idempotence: false, ..fixed };
        Twin::new("responses to the producer are lost", Harm::Duplicates, audited, fixed)
    }
}

pub(crate) fn round_up_to_odd(number: usize) -> usize {
    if number.is_multiple_of(2) { number + 1 } else { number }
}
