//! Everything that a plan may inject, whether in a fault, a recipe or a mix.
//!
//! The plan's own lists are private to this crate, so that other crates cannot overlook one of the
//! three.

use super::mix::Weight;
use super::recipe::{Step, Wait};
use super::{Peers, Plan, PlannedFault, PlannedRecipe, Site};
use crate::fault::client::ClientFault;
use crate::fault::shape::Shape;
use crate::fault::topic::{Replicas, TopicFault};
use crate::fault::{Fault, Needs};
use crate::units::Millis;
use model::fault::Role;
use std::collections::BTreeSet;

/// One fault of a plan with its target role and its peers: a single fault, or a step of a recipe.
pub(crate) struct Part<'a> {
    pub fault: Fault,
    pub on: &'a Role,
    pub peers: Option<&'a Peers>,
}

impl<Trigger> PlannedFault<Trigger> {
    fn part(&self) -> Part<'_> {
        Part { fault: self.fault, on: &self.on, peers: self.peers.as_ref() }
    }

    /// The longest time from its injection to its healing.
    fn longest_ms(&self) -> u64 {
        self.fault.confirm_ms().saturating_add(self.hold.most.0)
    }
}

impl<Trigger> PlannedRecipe<Trigger> {
    fn parts(&self) -> impl Iterator<Item = Part<'_>> {
        self.steps.iter().filter_map(|step| match step {
            Step::Do { fault, on, peers, .. } => {
                Some(Part { fault: *fault, on, peers: peers.as_ref() })
            }
            Step::Heal { .. } | Step::Wait { .. } => None,
        })
    }

    pub(crate) fn faults(&self) -> impl Iterator<Item = Fault> {
        self.parts().map(|part| part.fault)
    }

    /// Each fault, with the least time that the steps wait before they heal it.
    fn held_parts(&self) -> impl Iterator<Item = (Part<'_>, Millis)> {
        self.steps.iter().enumerate().filter_map(|(at, step)| {
            let Step::Do { id, fault, on, peers, .. } = step else { return None };
            let is_healing = |later: &Step| matches!(later, Step::Heal { step } if step == id);
            let until_healed = self.steps[at..].iter().take_while(|later| !is_healing(later));
            let waits_ms = until_healed.map(|later| match later {
                Step::Wait { until: Wait::Time(range), .. } => range.least.0,
                _ => 0,
            });
            let part = Part { fault: *fault, on, peers: peers.as_ref() };
            Some((part, Millis(waits_ms.fold(0, u64::saturating_add))))
        })
    }

    /// The longest time that all steps take together; the first fault may last that long.
    fn longest_ms(&self) -> u64 {
        let steps = self.steps.iter().map(|step| match step {
            Step::Do { fault, .. } => fault.confirm_ms(),
            Step::Heal { .. } => 0,
            Step::Wait { until: Wait::Time(range), .. } => range.most.0,
            Step::Wait { timeout, .. } => timeout.0,
        });
        steps.fold(0, u64::saturating_add)
    }
}

impl Plan {
    /// All faults with their targets. Entries of a mix with weight 0 are left out, because they are
    /// never selected.
    pub(crate) fn parts(&self) -> impl Iterator<Item = Part<'_>> {
        let mixed = self.mixes.iter().flat_map(|mix| {
            let faults = mix.faults.iter().filter(|fault| fault.trigger.weight > 0);
            let recipes = mix.recipes.iter().filter(|recipe| recipe.trigger.weight > 0);
            faults.map(PlannedFault::part).chain(recipes.flat_map(PlannedRecipe::parts))
        });
        let single = self.faults.iter().map(PlannedFault::part);
        single.chain(self.recipes.iter().flat_map(PlannedRecipe::parts)).chain(mixed)
    }

    /// The faults outside of mixes, with the least time for which each stays on its node.
    pub(crate) fn held_parts(&self) -> impl Iterator<Item = (Part<'_>, Millis)> {
        let single = self.faults.iter().filter(|planned| !planned.follow);
        let single = single.map(|planned| (planned.part(), planned.hold.least));
        single.chain(self.recipes.iter().flat_map(PlannedRecipe::held_parts))
    }

    /// Every fault that the plan may inject.
    pub fn faults(&self) -> impl Iterator<Item = Fault> {
        self.parts().map(|part| part.fault)
    }

    /// The single faults that its mixes may select.
    pub fn mixed_faults(&self) -> impl Iterator<Item = &PlannedFault<Weight>> {
        self.mixes.iter().flat_map(|mix| &mix.faults).filter(|fault| fault.trigger.weight > 0)
    }

    /// The plan with its mixes replaced by these recipes, which consist of the mixes' faults.
    pub fn with_recipes_for_mixes(&self, recipes: impl IntoIterator<Item = PlannedRecipe>) -> Plan {
        let mut plan = Plan { mixes: Vec::new(), ..self.clone() };
        plan.recipes.extend(recipes);
        plan
    }

    /// Removes the faults for which `keeps` is false, the recipes that contain one, and the mixes
    /// that are empty then.
    pub(crate) fn retain_faults(&mut self, keeps: fn(Fault) -> bool) {
        self.faults.retain(|planned| keeps(planned.fault));
        self.recipes.retain(|recipe| recipe.faults().all(keeps));
        self.mixes.retain_mut(|mix| {
            mix.faults.retain(|planned| planned.trigger.weight > 0 && keeps(planned.fault));
            mix.recipes.retain(|recipe| recipe.trigger.weight > 0 && recipe.faults().all(keeps));
            !mix.faults.is_empty() || !mix.recipes.is_empty()
        });
    }

    /// Whether any fault may target this role, or have it as its peer.
    pub fn uses_role(&self, role: &Role) -> bool {
        self.parts().any(|Part { on, peers, .. }| {
            on == role || matches!(peers, Some(Peers::Role(peer)) if peer == role)
        })
    }

    /// Whether any fault holds a request or response. Controllers then have proxies too.
    pub fn has_holds(&self) -> bool {
        self.faults().any(Fault::is_hold)
    }

    /// Of a mirror's workers: the faults on their links to this cluster.
    pub fn faults_towards(&self, site: Site) -> impl Iterator<Item = Fault> {
        let includes = move |peers: &Peers| [Peers::Cluster(site), Peers::Clusters].contains(peers);
        self.parts().filter(move |part| part.peers.is_some_and(includes)).map(|part| part.fault)
    }

    /// Whether any fault names the clients among its peers.
    pub fn has_clients_as_peers(&self) -> bool {
        use Peers::{BrokersAndClients, Clients, NodesAndClients};
        self.parts()
            .any(|part| matches!(part.peers, Some(Clients | NodesAndClients | BrokersAndClients)))
    }

    /// The nodes that the plan names as targets of faults, as their peers, as new replicas, or in
    /// racks.
    pub fn named_nodes(&self) -> BTreeSet<String> {
        let roles = self.parts().flat_map(|Part { on, peers, .. }| match peers {
            Some(Peers::Role(peer)) => vec![on, peer],
            _ => vec![on],
        });
        let names = roles.filter_map(|role| match role {
            Role::Node(name) => Some(name.clone()),
            _ => None,
        });
        let parameters = self.faults().flat_map(|fault| match fault {
            Fault::Topic(TopicFault::Reassign { to: Replicas::Nodes(list), .. }) => list.names(),
            Fault::Split { shape: Shape::Racks(racks) } => racks.lists().concat(),
            _ => Vec::new(),
        });
        let in_racks = self.target.racks.iter().flat_map(|racks| racks.concat());
        names.chain(parameters).chain(in_racks).collect()
    }

    /// The most times that the plan injects faults for which `counts` is true.
    pub(crate) fn times_at_most(&self, counts: impl Fn(Fault) -> bool) -> u64 {
        let in_fault = |fault: Fault| u64::from(counts(fault));
        let mut times = 0;
        for planned in &self.faults {
            times += u64::from(planned.trigger.count) * in_fault(planned.fault);
        }
        for recipe in &self.recipes {
            times += u64::from(recipe.trigger.count) * recipe.faults().map(in_fault).sum::<u64>();
        }
        for mix in &self.mixes {
            let faults = mix.faults.iter().map(|planned| in_fault(planned.fault));
            let recipes =
                mix.recipes.iter().map(|recipe| recipe.faults().map(in_fault).sum::<u64>());
            times += u64::from(mix.recurrence.count) * faults.chain(recipes).max().unwrap_or(0);
        }
        times
    }

    /// The longest time from the injection of a fault to its healing, without the time that
    /// commands on other machines take.
    pub fn longest_fault(&self) -> Millis {
        let mixed = self.mixes.iter().flat_map(|mix| {
            let faults = mix.faults.iter().map(PlannedFault::longest_ms);
            faults.chain(mix.recipes.iter().map(PlannedRecipe::longest_ms))
        });
        let single = self.faults.iter().map(PlannedFault::longest_ms);
        let all = single.chain(self.recipes.iter().map(PlannedRecipe::longest_ms)).chain(mixed);
        Millis(all.max().unwrap_or(0))
    }

    /// How much later than planned the faults may end, because each waits for the program.
    pub(super) fn waits_for_program_ms(&self) -> u64 {
        let Some(program) = &self.program else { return 0 };
        let each_ms = self.longest_fault().0.saturating_add(program.patience.0);
        self.times_at_most(|_| true).saturating_mul(each_ms)
    }

    /// The `max.poll.interval.ms` of group members in a plan with `stall-consumer`: the shortest
    /// grace of these faults.
    pub fn max_poll_interval(&self) -> Option<Millis> {
        let grace = |fault| match fault {
            Fault::Client(ClientFault::StallConsumer { grace }) => Some(grace),
            _ => None,
        };
        self.faults().filter_map(grace).min()
    }

    /// What the faults need from the machine and the target; checked before the cluster starts.
    pub fn needs(&self) -> BTreeSet<Needs> {
        self.faults().map(|fault| fault.name().needs()).collect()
    }
}
