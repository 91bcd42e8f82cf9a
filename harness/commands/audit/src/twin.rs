//! The twin of a risk: two plans for a small local cluster, with the same failure. One has the
//! audited settings, and the other has the fix.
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
    /// In words.
    pub failure: &'static str,
    pub harm: Harm,
    pub audited: Setup,
    pub fixed: Setup,
    /// Why its controller is dedicated, although the audited ones are brokers too.
    pub other_roles: Option<&'static str>,
}

/// What the failure must cause with the audited settings, and must not cause with the fix.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Harm {
    /// Of records that the settings do not promise to keep.
    Loss,
    /// Of records that they do promise to keep.
    BrokenPromise,
    /// For as long as the failure lasts.
    Outage,
    Duplicates,
}

impl Twin {
    fn new(failure: &'static str, harm: Harm, [audited, fixed]: [Setup; 2]) -> Twin {
        Twin { failure, harm, audited, fixed, other_roles: None }
    }

    /// For a cluster with so many brokers, whose voters are among them.
    pub(crate) fn combine_roles(&mut self, brokers: usize) {
        match (self.audited.combined(brokers), self.fixed.combined(brokers)) {
            (Ok(audited), Ok(fixed)) => (self.audited, self.fixed) = (audited, fixed),
            (Err(why), _) | (_, Err(why)) => self.other_roles = Some(why),
        }
    }

    pub(crate) fn lost_disk(from: Layout, to: Layout) -> Twin {
        let setups = [from, to].map(|layout| Setup::new(layout, Failure::LostDisk));
        Twin::new("the leader loses its disk", Harm::Loss, setups)
    }

    pub(crate) fn lost_disk_of_lone_leader(from: Layout, to: Layout) -> Twin {
        let setups = [from, to].map(|layout| Setup::new(layout, Failure::LoneLeaderWiped));
        Twin::new("the followers stall, and the leader loses its disk", Harm::Loss, setups)
    }

    pub(crate) fn last_replica_standing() -> Twin {
        let sound = Setup::new(Layout::SOUND, Failure::LastInSyncWiped);
        let setups = [false, true].map(|is_on| Setup { has_elr: Some(is_on), ..sound });
        Twin::new(
            "the last in-sync replica restarts with an empty disk",
            Harm::BrokenPromise,
            setups,
        )
    }

    pub(crate) fn unclean_election(from: Layout, to: Layout) -> Result<Twin, &'static str> {
        if from.spare(Isr) == 0 {
            return Err("no replica can lag while writes continue; fix no-spare-replica first");
        }
        let setups = [from, to].map(|layout| Setup::new(layout, Failure::InSyncKilled));
        Ok(Twin::new("replicas lag, and the in-sync ones crash", Harm::Loss, setups))
    }

    pub(crate) fn lost_rack(from: Layout, to: Layout) -> Twin {
        let setups = [from, to].map(|layout| Setup::new(layout, Failure::LostRack));
        Twin::new("the other racks stall, and one rack loses its disks", Harm::Loss, setups)
    }

    pub(crate) fn broker_down(from: Layout, to: Layout) -> Twin {
        let setups = [from, to].map(|layout| Setup::new(layout, Failure::BrokersDown(1)));
        Twin::new("one broker is down", Harm::Outage, setups)
    }

    pub(crate) fn further_broker_down(layout: Layout) -> Result<Twin, &'static str> {
        if layout.spare(Isr) == 0 {
            return Err("it is the state of a reassignment in progress");
        }
        let down = [layout.spare(Isr) + 1, 1];
        let setups = down.map(|count| Setup::new(layout, Failure::BrokersDown(count)));
        Ok(Twin::new("one more broker is down", Harm::Outage, setups))
    }

    pub(crate) fn rack_down(from: Layout, to: Layout) -> Twin {
        let setups =
            [from, to].map(|layout| Setup::new(layout, Failure::BrokersDown(layout.in_one_rack)));
        Twin::new("one rack is down", Harm::Outage, setups)
    }

    /// The same failure takes `down` of the voters now, and `down_if_fixed` after the fix.
    pub(crate) fn voters_down(voters: usize, down: usize, down_if_fixed: usize) -> Twin {
        // The fewest brokers with which another leader could take over.
        let layout = Layout { replicas: 2, min_isr: 1, ..Layout::SOUND };
        let setups = [(voters, down), (voters.max(3) | 1, down_if_fixed)].map(|(voters, down)| {
            Setup { controllers: voters, ..Setup::new(layout, Failure::VotersDown(down)) }
        });
        Twin::new("that part of the quorum and an in-sync replica are down", Harm::Outage, setups)
    }

    pub(crate) fn leader_crash(acks: Acks) -> Twin {
        let fixed = Setup::new(Layout::SOUND, Failure::LeaderKilled);
        let setups = [Setup { acks, idempotence: false, ..fixed }, fixed];
        Twin::new("the leader crashes while its followers are behind", Harm::Loss, setups)
    }

    pub(crate) fn lost_responses(acks: Acks) -> Twin {
        let fixed = Setup::new(Layout::SOUND, Failure::LostResponses);
        let setups = [Setup { acks, idempotence: false, ..fixed }, fixed];
        Twin::new("responses to the producer are lost", Harm::Duplicates, setups)
    }
}
