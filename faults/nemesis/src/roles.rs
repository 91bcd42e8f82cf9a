//! Determines which nodes have a role, according to the last observation.

use super::Nemesis;
use super::recipe_run::RecipeRun;
use super::view::View;
use model::fault::{COORDINATOR_OF, Role};
use model::random::Random;
use plan::recipe::PartitionChoice;
use plan::target::Member;
use plan::{Pick, role_name};

impl Nemesis {
    /// The nodes of a role, or why there are none.
    pub(super) fn resolve(
        &self,
        role: &Role,
        pick: Pick,
        partition: u32,
        draw: u64,
        run: Option<&RecipeRun>,
    ) -> Result<Vec<String>, String> {
        let ids = self.resolve_ids(role, pick, partition, draw, run)?;
        let names = View::names(&ids, &self.topology);
        match names.is_empty() {
            true => Err(format!("no node has the role `{}`", role_name(role))),
            false => Ok(names),
        }
    }

    pub(super) fn resolve_ids(
        &self,
        role: &Role,
        pick: Pick,
        partition: u32,
        draw: u64,
        run: Option<&RecipeRun>,
    ) -> Result<Vec<i32>, String> {
        let view = &self.view;
        let log = format!("{}-{partition}", self.topic);
        let brokers = self.topology.brokers.len();
        match role {
            Role::Leader => {
                let leader = view.leader(partition);
                leader.map(|leader| vec![leader]).ok_or(format!("{log} has no leader"))
            }
            Role::Follower if matches!(pick, Pick::First | Pick::Second) => {
                let now = view.followers(partition);
                let followers = run.map_or(&now, |run| &run.first_followers);
                let follower = followers.get(usize::from(pick == Pick::Second));
                follower.map(|id| vec![*id]).ok_or(format!("{log} has no such follower"))
            }
            Role::Follower => self.follower(pick, partition, draw),
            Role::Followers => {
                let state = view.partition(partition).ok_or(format!("{log} was never observed"))?;
                let leader = state.leader;
                let followers: Vec<i32> =
                    state.replicas.iter().copied().filter(|id| *id != leader).collect();
                match leader < 0 || followers.is_empty() {
                    true => Err(format!("{log} has no leader with followers")),
                    false => Ok(followers),
                }
            }
            Role::Controller => {
                // The observer may not have seen yet that the active controller was removed from
                // the voters.
                let controller = view.controller().filter(|id| !self.has_lost_vote(*id));
                controller.map(|id| vec![id]).ok_or("there is no active controller".to_string())
            }
            Role::ControllerFollower => {
                let active = view.controller().ok_or("there is no active controller")?;
                let voters = view.voters();
                let controllers = self.topology.controllers.iter();
                let others = controllers.filter(|c| c.id != active && voters.contains(&c.id));
                drawn(others, draw, 1).ok_or("there is no other voter".to_string())
            }
            Role::ControllerObserver => {
                let voters = view.voters();
                let others = self.topology.controllers.iter().filter(|c| !voters.contains(&c.id));
                drawn(others, draw, 1).ok_or("every controller is a voter".to_string())
            }
            Role::Coordinator => match view.coordinated(coordinator_draw(draw, run)) {
                Some((_, Some(broker))) => Ok(vec![broker]),
                Some((of, None)) => Err(format!("{of} has no coordinator")),
                None => Err("no coordinator was ever observed".to_string()),
            },
            Role::One => {
                drawn(self.topology.brokers.iter(), draw, 1).ok_or("there is no broker".into())
            }
            Role::Minority => {
                let count = (brokers.saturating_sub(1) / 2).max(1);
                drawn(self.topology.brokers.iter(), draw, count).ok_or("there is no broker".into())
            }
            Role::Majority => {
                let count = brokers / 2 + 1;
                drawn(self.topology.brokers.iter(), draw, count).ok_or("there is no broker".into())
            }
            Role::All => Ok(self.topology.brokers.iter().map(|broker| broker.id).collect()),
            Role::Rack => {
                let ids = |rack: &Vec<String>| -> Vec<i32> {
                    rack.iter().filter_map(|name| self.topology.id(name)).collect()
                };
                let count = self.racks.len() as u64;
                let rack = self.racks.get((draw % count.max(1)) as usize);
                rack.map(ids).ok_or("the target has no racks".to_string())
            }
            Role::LastInSync => match view.partition(partition).map(|state| state.isr.as_slice()) {
                Some([last]) => Ok(vec![*last]),
                Some(isr) => Err(format!("the ISR of {log} is {isr:?}, not a single replica")),
                None => Err(format!("{log} was never observed")),
            },
            Role::PreviousLeader => {
                let leader = run.and_then(|run| run.first_leader);
                leader
                    .map(|leader| vec![leader])
                    .ok_or("there was no leader when the recipe began".to_string())
            }
            Role::Successor => self.successor(partition, run),
            Role::Starved => {
                let starved: Vec<i32> = run
                    .into_iter()
                    .flat_map(|run| run.starved.iter())
                    .filter_map(|name| self.topology.id(name))
                    .collect();
                match starved.is_empty() {
                    true => {
                        Err("no earlier step of the recipe stalled or cut off a node".to_string())
                    }
                    false => Ok(starved),
                }
            }
            Role::Partition
            | Role::Topic
            | Role::Producer
            | Role::Producers
            | Role::Member
            | Role::Instance
            | Role::Instances => Err(format!("`{}` is not a node", role_name(role))),
            Role::Node(name) => {
                let id = self.topology.id(name);
                id.map(|id| vec![id]).ok_or(format!("there is no node `{name}`"))
            }
        }
    }

    /// Records which group or transactional id determined the target coordinator.
    pub(super) fn note_coordinated(
        &mut self,
        fault_id: u32,
        on: &Role,
        draw: u64,
        run: Option<&RecipeRun>,
    ) {
        let coordinated = self.view.coordinated(coordinator_draw(draw, run));
        if let (Role::Coordinator, Some((subject, _))) = (on, coordinated) {
            let record = self.records.get_mut(&fault_id).expect("every fault is planned");
            record.parameters.insert(COORDINATOR_OF.to_string(), subject.to_string());
        }
    }

    fn follower(&self, pick: Pick, partition: u32, draw: u64) -> Result<Vec<i32>, String> {
        let log = format!("{}-{partition}", self.topic);
        let election_candidates = self.view.election_candidates(partition);
        if self.view.leader(partition).is_none() || election_candidates.is_empty() {
            return Err(format!("{log} has no leader with an in-sync follower"));
        }
        let at = match pick {
            Pick::Any => (draw % election_candidates.len() as u64) as usize,
            Pick::First | Pick::Second => unreachable!("these need not be in sync"),
            Pick::Next => 0,
            Pick::Last if election_candidates.len() > 1 => election_candidates.len() - 1,
            Pick::Last => return Err(format!("{log} has only one in-sync follower")),
        };
        Ok(vec![election_candidates[at]])
    }

    /// The leader that replaced the recipe's first leader. Before the observer has seen the
    /// election, it is the replica that the controller must elect; waiting for the observation
    /// could miss the moment at which the next fault has an effect.
    fn successor(&self, partition: u32, run: Option<&RecipeRun>) -> Result<Vec<i32>, String> {
        let not_elected = || format!("no new leader of {}-{partition} was elected", self.topic);
        let run = run.ok_or_else(not_elected)?;
        let leader = self.view.leader(partition);
        if let Some(leader) = leader.filter(|leader| Some(*leader) != run.first_leader) {
            return Ok(vec![leader]);
        }
        let damaged = self.damaged_by(run);
        let is_damaged =
            |id: i32| self.topology.name(id).is_some_and(|name| damaged.contains(name));
        if !run.first_leader.is_some_and(is_damaged) {
            return Err(not_elected());
        }
        let state = self.view.partition(partition).ok_or_else(not_elected)?;
        let able = |id: &&i32| state.isr.contains(id) && !is_damaged(**id);
        let candidate = state.replicas.iter().find(able).copied();
        candidate.map(|candidate| vec![candidate]).ok_or_else(not_elected)
    }

    /// A partition on which a recipe can run: the first suitable one in order from the drawn one.
    pub(super) fn choose_partition(
        &self,
        choice: PartitionChoice,
        drawn: u32,
    ) -> Result<u32, String> {
        if choice.is_none() {
            return Ok(0);
        }
        let count = self.acked.len() as u32;
        let mut led = None;
        for step in 0..count {
            let partition = (drawn + step) % count;
            let Some(state) = self.view.partition(partition) else { continue };
            let whole = state.leader >= 0 && state.replicas.iter().all(|id| state.isr.contains(id));
            let preferred = state.replicas.first() == Some(&state.leader);
            let is_suitable = match choice {
                PartitionChoice::Any | PartitionChoice::None => true,
                PartitionChoice::PreferredLeader => preferred,
                PartitionChoice::Number(number) => number == partition,
            };
            if whole && is_suitable {
                return Ok(partition);
            }
            if state.leader >= 0 && led.is_none() {
                led = Some(state);
            }
        }
        match (led, choice) {
            (None, _) => Err("no partition has a leader".to_string()),
            (Some(state), PartitionChoice::Any | PartitionChoice::None) => Err(format!(
                "no partition has a full ISR; that of {}-{} is {:?}",
                state.topic, state.partition, state.isr
            )),
            (Some(_), PartitionChoice::Number(number)) => {
                Err(format!("{}-{number} has no leader with a full ISR", self.topic))
            }
            (Some(_), PartitionChoice::PreferredLeader) => {
                Err("no partition with a full ISR is led by its preferred leader".to_string())
            }
        }
    }
}

/// The random number for the role `coordinator`: all steps of a recipe use the same one, and so the
/// same group or transactional id.
fn coordinator_draw(draw: u64, run: Option<&RecipeRun>) -> u64 {
    run.map_or(draw, |run| run.draw)
}

/// This number of random members; `None` if there are none.
fn drawn<'a>(
    members: impl Iterator<Item = &'a Member>,
    draw: u64,
    count: usize,
) -> Option<Vec<i32>> {
    let mut ids: Vec<i32> = members.map(|member| member.id).collect();
    Random::for_faults(draw, "role").shuffle(&mut ids);
    ids.truncate(count);
    ids.sort_unstable();
    (!ids.is_empty()).then_some(ids)
}
