//! The schedule: when each fault and recipe of a plan is due, drawn from a seed before the cluster
//! starts.
//!
//! The same plan and seed give the same schedule. On real clusters a seed repeats the schedule, not
//! the outcome: the target nodes are determined from their roles when an item is due.

use crate::fault::Fault;
use crate::plan::mix::Choice;
use crate::plan::recipe::{PartitionChoice, Recipe};
use crate::plan::{Peers, Pick, Plan, PlannedFault, PlannedRecipe, Recurrence, role_name};
use model::fault::Role;
use model::random::Random;
use std::fmt;

/// All faults and recipes of a run, in the order in which they are due.
#[derive(Clone, Debug, PartialEq)]
pub struct Schedule {
    pub seed: u64,
    pub items: Vec<Item>,
    /// The recipes to which items refer by index.
    pub recipes: Vec<Recipe>,
}

/// One entry of the schedule.
#[derive(Clone, Debug, PartialEq)]
pub struct Item {
    /// Milliseconds since the fault phase began.
    pub at_ms: u64,
    /// The id of its first fault record. A recipe has one id for each of its `do` steps, in
    /// ascending order.
    pub first_fault: u32,
    /// A random partition of the topic, for roles that need one.
    pub partition: u32,
    /// The seed of the choices that are made when the item is due.
    pub draw: u64,
    /// The index of the mix that drew it.
    pub mix: Option<usize>,
    pub kind: ItemKind,
}

/// What is injected when an item is due.
#[derive(Clone, Debug, PartialEq)]
pub enum ItemKind {
    /// The mix selected no entry.
    Nothing,
    Fault {
        fault: Fault,
        on: Role,
        pick: Pick,
        peers: Option<Peers>,
        hold_ms: u64,
        /// Whether the fault moves when another node gets the role.
        follow: bool,
        /// Whether it also lasts until another node has the role.
        failover: bool,
    },
    /// An index into [`Schedule::recipes`].
    Recipe(usize),
}

impl Schedule {
    /// Draws the schedule of a plan.
    pub fn new(plan: &Plan, seed: u64) -> Schedule {
        let mut drawn: Vec<Item> = Vec::new();
        for (at, fault) in plan.faults.iter().enumerate() {
            // Each entry has its own random stream, so that another fault in the plan does not
            // change the draws of this one.
            let mut stream = Random::for_faults(seed, &format!("schedule/fault/{at}"));
            for at_ms in draw_times(&fault.trigger, &mut stream) {
                let kind = ItemKind::draw(fault, &mut stream);
                let item = draw_item(at_ms, kind, plan, &mut stream);
                drawn.push(item.with_partition(fault.partition));
            }
        }
        let mut recipes: Vec<Recipe> = Vec::new();
        for (at, recipe) in plan.recipes.iter().enumerate() {
            let mut stream = Random::for_faults(seed, &format!("schedule/recipe/{at}"));
            for at_ms in draw_times(&recipe.trigger, &mut stream) {
                drawn.push(draw_item(at_ms, ItemKind::Recipe(at), plan, &mut stream));
            }
            recipes.push(recipe.into());
        }
        for (at, mix) in plan.mixes.iter().enumerate() {
            let first_recipe = recipes.len();
            recipes.extend(mix.recipes.iter().map(Recipe::from));
            // Times and entries have separate random streams, so that a longer run begins with the
            // same faults as a shorter one.
            let mut when = Random::for_faults(seed, &format!("schedule/mix/{at}/when"));
            let mut stream = Random::for_faults(seed, &format!("schedule/mix/{at}/what"));
            for at_ms in draw_times(&mix.recurrence, &mut when) {
                let (kind, partition) = match mix.draw(&mut stream) {
                    Choice::Nothing => (ItemKind::Nothing, None),
                    Choice::Fault(fault) => (ItemKind::draw(fault, &mut stream), fault.partition),
                    Choice::Recipe(index) => (ItemKind::Recipe(first_recipe + index), None),
                };
                let item = draw_item(at_ms, kind, plan, &mut stream).with_partition(partition);
                drawn.push(Item { mix: Some(at), ..item });
            }
        }
        // A stable sort: items that are due at the same time keep the order of the plan.
        drawn.sort_by_key(|item| item.at_ms);
        let mut next_fault = 1;
        for item in &mut drawn {
            item.first_fault = next_fault;
            next_fault += item.kind.fault_count(&recipes);
        }
        Schedule { seed, items: drawn, recipes }
    }

    /// The number of faults that it injects at most.
    pub fn fault_count(&self) -> u32 {
        self.items.iter().map(|item| item.kind.fault_count(&self.recipes)).sum()
    }
}

impl Item {
    /// The item with the partition that the plan names, if it names one, instead of the drawn one.
    fn with_partition(self, partition: Option<u32>) -> Item {
        Item { partition: partition.unwrap_or(self.partition), ..self }
    }
}

impl ItemKind {
    fn draw<Trigger>(planned: &PlannedFault<Trigger>, stream: &mut Random) -> ItemKind {
        ItemKind::Fault {
            fault: planned.fault,
            on: planned.on.clone(),
            pick: planned.pick,
            peers: planned.peers.clone(),
            hold_ms: stream.between(planned.hold.least.0, planned.hold.most.0),
            follow: planned.follow,
            failover: planned.failover,
        }
    }

    /// The number of faults that it injects at most. `recipes`: those of the schedule.
    pub fn fault_count(&self, recipes: &[Recipe]) -> u32 {
        match self {
            ItemKind::Nothing => 0,
            ItemKind::Fault { .. } => 1,
            ItemKind::Recipe(recipe) => recipes[*recipe].fault_count(),
        }
    }
}

impl<Trigger> From<&PlannedRecipe<Trigger>> for Recipe {
    fn from(used: &PlannedRecipe<Trigger>) -> Recipe {
        Recipe {
            name: used.name.clone(),
            about: used.about.clone(),
            damage: used.damage,
            partition: used.partition,
            tentative: used.tentative,
            steps: used.steps.clone(),
        }
    }
}

/// Draws the partition and the seed of an item. `first_fault` is set after all items are sorted.
fn draw_item(at_ms: u64, kind: ItemKind, plan: &Plan, stream: &mut Random) -> Item {
    let partition = stream.below(u64::from(plan.topic.partitions)) as u32;
    Item { at_ms, first_fault: 0, partition, draw: stream.next(), mix: None, kind }
}

impl Recurrence {
    /// The times of the repetitions, without jitter.
    pub(crate) fn due_ms(&self) -> impl Iterator<Item = u64> {
        let every_ms = self.every.map_or(0, |every| every.0);
        let all = (0..u64::from(self.count)).map(move |number| self.from.0 + number * every_ms);
        all.take_while(|due_ms| *due_ms < self.until.0)
    }
}

/// The times at which an entry is due, each delayed by a random jitter.
fn draw_times(recurrence: &Recurrence, stream: &mut Random) -> Vec<u64> {
    recurrence.due_ms().map(|due_ms| due_ms + stream.between(0, recurrence.jitter.0)).collect()
}

/// One line for each item, as `--dry-run` prints it.
impl fmt::Display for Schedule {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for item in &self.items {
            let number = match item.kind {
                ItemKind::Nothing => String::new(),
                _ => format!("#{}", item.first_fault),
            };
            write!(f, "{:>9.3} s  {number:<4} ", item.at_ms as f64 / 1000.0)?;
            match &item.kind {
                ItemKind::Nothing => f.write_str("nothing")?,
                ItemKind::Fault { fault, on, pick, peers, hold_ms, follow, failover } => {
                    let pick = match pick {
                        Pick::Any => String::new(),
                        pick => format!(" ({})", pick.as_str()),
                    };
                    let held = *hold_ms as f64 / 1000.0;
                    write!(f, "{fault} {}{pick}{}", role_name(on), describe_target(item, on))?;
                    if let Some(peers) = peers {
                        let word = if fault.cut().is_some() { "from" } else { "with" };
                        write!(f, " {word} {peers}")?;
                    }
                    write!(f, " for {held:.3} s")?;
                    if *failover {
                        f.write_str(", and until the failover")?;
                    }
                    if *follow {
                        f.write_str(", following the role")?;
                    }
                }
                ItemKind::Recipe(at) => {
                    let partition = match self.recipes[*at].partition {
                        PartitionChoice::Number(number) => number,
                        _ => item.partition,
                    };
                    write!(f, "{} on partition {partition}", self.recipes[*at].name)?;
                }
            }
            writeln!(f)?;
        }
        Ok(())
    }
}

/// The text after a role that names its partition; empty for roles that have none.
fn describe_target(item: &Item, on: &Role) -> String {
    match needs_partition(on) {
        true if *on == Role::Partition => format!(" {}", item.partition),
        true => format!(" of partition {}", item.partition),
        false => String::new(),
    }
}

/// Whether the role refers to a partition, as `leader` does.
pub fn needs_partition(role: &Role) -> bool {
    match role {
        Role::Leader | Role::Follower | Role::Followers | Role::Successor => true,
        Role::PreviousLeader | Role::LastInSync | Role::Partition => true,
        Role::Controller | Role::ControllerFollower | Role::ControllerObserver => false,
        Role::Coordinator | Role::One | Role::Minority => false,
        Role::Majority | Role::All | Role::Rack | Role::Starved | Role::Topic | Role::Node(_) => {
            false
        }
        Role::Producer | Role::Producers | Role::Member | Role::Instance | Role::Instances => false,
    }
}

#[cfg(test)]
mod tests;
