//! Checks single faults: roles, times and limits.

use super::external::larger_cluster;
use super::mix::Trigger;
use super::parameters::ResolvedFault;
use super::{BROKER_PREFIX, CONTROLLER_PREFIX, Validator};
use crate::fault::Fault;
use crate::parse::raw::RawFault;
use crate::plan::*;
use crate::problem::suggest;
use crate::units::{DurationRange, Millis};
use model::fault::{Consequence, Destroys, Role};

/// The most times that one entry may be injected.
const COUNT_MAX: u32 = 10_000;
const HOLD_DEFAULT_MS: u64 = 3_000;
/// The shortest period in `every`.
const PERIOD_MS_MIN: u64 = 100;

/// The keys of a plan that decide when or how often an entry is injected.
pub struct RawTrigger {
    pub from: Option<Millis>,
    pub every: Option<Millis>,
    pub until: Option<Millis>,
    pub count: Option<u32>,
    pub jitter: Option<Millis>,
    /// Only inside a mix, where it replaces all other keys.
    pub weight: Option<u32>,
}

impl Validator<'_> {
    pub(super) fn read_fault<T: Trigger>(
        &mut self,
        path: &str,
        mut raw: RawFault,
        plan: &Plan,
    ) -> Option<PlannedFault<T>> {
        let before = self.problems.len();
        let parameters = raw.take_parameters();
        let ResolvedFault { fault, on, peers } =
            self.resolve_fault(path, raw.name, raw.on.as_deref(), parameters, plan)?;
        let pick = raw.pick.unwrap_or_default();
        let peer_role = match &peers {
            Some(Peers::Role(role)) => Some(("peers", role)),
            _ => None,
        };
        for (key, role) in [("on", &on)].into_iter().chain(peer_role) {
            if matches!(role, Role::Successor | Role::PreviousLeader | Role::Starved) {
                let message =
                    format!("`{}` refers to an earlier step of a recipe", role_name(role));
                self.error(&format!("{path}.{key}"), message, "use it in a [[recipe]]");
            }
        }
        self.check_roles(path, fault, &on, pick, peers.as_ref(), plan);
        match fault {
            Fault::Split { shape } => {
                self.check_split_damage(&format!("{path}.shape"), shape, plan)
            }
            // These damage no node.
            Fault::Topic(_) | Fault::Store(_) | Fault::Voter(_) => {}
            Fault::Client(fault) if fault.targets_clients() => {}
            _ => self.check_damage_limit(&format!("{path}.on"), &on, plan),
        }
        let times = RawTrigger {
            from: raw.from,
            every: raw.every,
            until: raw.until,
            count: raw.count,
            jitter: raw.jitter,
            weight: raw.weight,
        };
        let trigger = T::read(self, path, times, plan);
        let hold_ms = if fault == Fault::ReplaceBroker { 0 } else { HOLD_DEFAULT_MS };
        let hold = raw.hold.unwrap_or(DurationRange::exactly(hold_ms));
        if fault.holds_back() && hold.least.0 == 0 {
            self.error(
                &format!("{path}.for"),
                format!("a {fault} needs a duration"),
                "use for = \"2s\"",
            );
        }
        // `select_faults` has taken `optional` from every fault outside of a mix.
        if raw.optional.is_some() {
            let help = "remove `optional`, or use a [[fault]]";
            self.error(&format!("{path}.optional"), "an entry of a mix cannot be optional", help);
        }
        if let Some(number) = raw.partition.filter(|number| *number >= plan.topic.partitions) {
            let help = format!("use a number below {}", plan.topic.partitions);
            self.error(
                &format!("{path}.partition"),
                format!("there is no partition {number}"),
                help,
            );
        }
        let follow = raw.follow.unwrap_or(false);
        if follow {
            self.check_follow(&format!("{path}.follow"), fault, &on);
        }
        let failover = raw.failover.unwrap_or(false);
        if failover {
            self.check_failover(&format!("{path}.failover"), &on, follow);
        }
        (self.problems.len() == before).then_some(PlannedFault {
            fault,
            on,
            peers,
            pick,
            partition: raw.partition,
            hold,
            follow,
            failover,
            trigger,
        })
    }

    fn check_failover(&mut self, path: &str, on: &Role, follows: bool) {
        if !matches!(on, Role::Leader | Role::Controller) {
            let message = format!("the cluster elects no `{}`", role_name(on));
            self.error(
                path,
                message,
                "use on = \"leader\" or \"controller\", or remove `failover`",
            );
        } else if follows {
            let message = "a fault that follows its role does not end with a failover";
            self.error(path, message, "remove `follow` or `failover`");
        } else if path.starts_with("mix") {
            let message = "an entry of a mix cannot wait for a failover";
            self.error(path, message, "remove `failover`, or use a [[fault]]");
        }
    }

    /// Rejects `follow` for roles that never move, and for faults that cannot be undone completely
    /// on the former node.
    fn check_follow(&mut self, path: &str, fault: Fault, on: &Role) {
        let moves = matches!(
            on,
            Role::Leader
                | Role::Follower
                | Role::Followers
                | Role::LastInSync
                | Role::Controller
                | Role::ControllerFollower
                | Role::Coordinator
        );
        if !moves {
            let message = format!("the role `{}` does not move from node to node", role_name(on));
            self.error(path, message, "use on = \"leader\", or remove `follow`");
        }
        let stays = matches!(fault, Fault::Split { .. } | Fault::Topic(_) | Fault::Voter(_));
        if stays || fault.is_hold() || fault.destroys() != Destroys::Nothing {
            let message = format!("a {fault} cannot follow a role from node to node");
            self.error(path, message, "remove `follow`; use `every` to inject the fault again");
        }
    }

    /// Parses the name of a role or of a node.
    pub(super) fn read_role(&mut self, path: &str, text: &str, plan: &Plan) -> Option<Role> {
        if self.is_of_workers() {
            return self.read_worker_role(path, text, plan);
        }
        if let Some((_, role, _)) = ROLES.iter().find(|(name, _, _)| *name == text) {
            return Some(role.clone());
        }
        // `n01` has a valid number, but no node has that name.
        let number = |prefix: char| {
            let digits = text.strip_prefix(prefix)?;
            digits.parse::<u32>().ok().filter(|number| number.to_string() == digits)
        };
        // The names of an external cluster's nodes follow from their ids, which are not known yet.
        let is_external = plan.target.kind == TargetKind::External;
        let broker = number(BROKER_PREFIX)
            .is_some_and(|n| is_external || (1..=plan.target.nodes).contains(&n));
        let controller = number(CONTROLLER_PREFIX)
            .is_some_and(|n| is_external || (1..=plan.target.dedicated_controllers()).contains(&n));
        if broker || controller {
            return Some(Role::Node(text.to_string()));
        }
        let names: Vec<&str> = ROLES.iter().map(|(name, _, _)| *name).collect();
        let help = suggest(text, &names);
        let brokers = match plan.target.nodes {
            1 => "n1".to_string(),
            nodes => format!("n1 to n{nodes}"),
        };
        let message = format!("`{text}` is neither a role nor a node ({brokers})");
        self.error(path, message, help);
        None
    }

    /// Rejects faults on roles on which they cannot work in this cluster. `path`: the fault or the
    /// step.
    pub(super) fn check_roles(
        &mut self,
        path: &str,
        fault: Fault,
        on: &Role,
        pick: Pick,
        peers: Option<&Peers>,
        plan: &Plan,
    ) {
        if let Some(Peers::Role(peers)) = peers {
            self.require_possible_role(&format!("{path}.peers"), peers, plan);
        }
        self.check_fault_on_external(path, fault, on, plan);
        if fault == Fault::ReplaceBroker {
            self.check_replacement(path, on, plan);
        }
        let path = &format!("{path}.on");
        self.require_possible_role(path, on, plan);
        if pick != Pick::Any && *on != Role::Follower {
            let message = format!("`pick = \"{}\"` selects one of the followers", pick.as_str());
            self.error(path, message, "use on = \"follower\", or remove `pick`");
        }
        self.reject_loss_of_votes(path, fault, on, plan);
    }

    /// Rejects faults that would make a controller forget its votes, which Raft does not tolerate.
    fn reject_loss_of_votes(&mut self, path: &str, fault: Fault, on: &Role, plan: &Plan) {
        let message = if fault.consequences().contains(&Consequence::EmptyDisk) {
            "wiping a controller's disk also deletes its votes"
        } else if fault.destroys() == Destroys::Newer {
            "an old copy of a controller's disk also reverts its votes"
        } else {
            return;
        };
        let is_controller =
            matches!(on, Role::Controller | Role::ControllerFollower | Role::ControllerObserver)
                || matches!(on, Role::Node(name) if name.starts_with(CONTROLLER_PREFIX));
        let help = "use dedicated controllers, [target] controllers = 3, and a broker in `on`";
        if let Some(help) = self.help_if_controllers_combined(plan, help) {
            self.error(path, message, help);
        } else if is_controller {
            self.error(path, message, help);
        }
    }

    /// Rejects roles that no node of this cluster can have.
    pub(super) fn require_possible_role(&mut self, path: &str, role: &Role, plan: &Plan) {
        let factor = plan.topic.replication_factor;
        let follows = matches!(role, Role::Follower | Role::Followers | Role::Successor);
        if follows && factor < 2 {
            let message =
                format!("there is no `{}` with replication_factor = {factor}", role_name(role));
            self.error(path, message, "use [topic] replication_factor = 2 or more");
        }
        if *role == Role::ControllerFollower && plan.controller_count() < 2 {
            self.error(
                path,
                "a single controller has no followers",
                larger_cluster(plan, "controllers = 3"),
            );
        }
        if *role == Role::ControllerObserver && plan.target.observers == 0 {
            let help =
                "use [target] observers = 1: a controller that is not a voter when the run begins";
            self.error(path, "every controller is a voter", help);
        }
        let has_coordinators = plan.workload.name.has_coordinators() || plan.program.is_some();
        if *role == Role::Coordinator && !has_coordinators {
            let message = "this workload has no coordinator: it uses neither a consumer group nor \
                           transactional ids";
            let help = "use [workload] name = \"groups\", \"transactions\", \"exactly-once\", \
                        \"share-groups\" or \"streams\"";
            self.error(path, message, help);
        }
        if *role == Role::Rack && plan.target.racks.is_none() && self.knows_cluster {
            let help = match plan.target.kind {
                TargetKind::External => {
                    "set broker.rack on every broker, or use [target] racks = [[\"n1\"], [\"n2\"], \
                     [\"n3\"]]"
                }
                _ => {
                    "use [target] racks = [[\"n1\"], [\"n2\"], [\"n3\"]], with every node in one \
                     rack"
                }
            };
            self.error(path, "the target has no racks", help);
        }
    }

    fn check_damage_limit(&mut self, path: &str, on: &Role, plan: &Plan) {
        let brokers = plan.target.nodes as usize;
        let controllers = plan.controller_count() as usize;
        let minority = brokers.saturating_sub(1) / 2;
        let (damaged, total, kind) = match on {
            Role::Controller | Role::ControllerFollower => (1, controllers, "controllers"),
            // An observer has no vote that the quorum could miss.
            Role::ControllerObserver => (0, controllers, "controllers"),
            Role::Node(name) if name.starts_with(CONTROLLER_PREFIX) => {
                (1, controllers, "controllers")
            }
            Role::Followers => {
                (plan.topic.replication_factor.saturating_sub(1).into(), brokers, "brokers")
            }
            Role::Rack => {
                let brokers_in = |rack: &Vec<String>| {
                    rack.iter().filter(|node| node.starts_with(BROKER_PREFIX)).count()
                };
                let racks = plan.target.racks.iter().flatten();
                (racks.map(brokers_in).max().unwrap_or(0), brokers, "brokers")
            }
            Role::Minority => (minority.max(1), brokers, "brokers"),
            Role::Majority => (brokers / 2 + 1, brokers, "brokers"),
            Role::All => (brokers, brokers, "brokers"),
            _ => (1, brokers, "brokers"),
        };
        let allowed = plan.limits.damaged.among(total);
        if damaged > allowed && self.knows_cluster {
            let message = format!(
                "`{}` damages {damaged} of {total} {kind} at the same time, \
                 but the limit is {allowed}",
                role_name(on)
            );
            let help =
                format!("use a larger cluster, or allow it with [limits] damaged = {damaged}");
            self.error(path, message, help);
        }
    }

    pub(super) fn read_recurrence(
        &mut self,
        path: &str,
        raw: RawTrigger,
        plan: &Plan,
    ) -> Recurrence {
        let run = plan.time.run;
        let from = raw.from.unwrap_or(Millis(2_000).min(Millis(run.0 / 4)));
        let until = raw.until.unwrap_or(run);
        if from >= run {
            let message = format!(
                "the first time, {from}, is not before the end of the fault phase at {run}"
            );
            self.error(
                &format!("{path}.from"),
                message,
                "use a longer [time] run, or an earlier `from`",
            );
        } else if until <= from || until > run {
            let message =
                format!("`until` is {until}, but must be after {from} and not after {run}");
            let help = "use a time after `from`, and not after [time] run";
            self.error(&format!("{path}.until"), message, help);
        }
        if raw.every.is_some_and(|every| every.0 < PERIOD_MS_MIN) {
            let message = "a period below 100ms is not supported";
            self.error(
                &format!("{path}.every"),
                message,
                "use a longer period, such as every = \"10s\"",
            );
        }
        let every = raw.every.filter(|every| every.0 >= PERIOD_MS_MIN);
        let due_times = match every {
            Some(every) => until.0.saturating_sub(from.0).div_ceil(every.0),
            None => 1,
        };
        if due_times > COUNT_MAX.into() && raw.count.is_none() {
            let message = format!(
                "{due_times} injections until {until}, but at most {COUNT_MAX} are supported: \
                 the last ones are left out"
            );
            self.warn(&format!("{path}.every"), message, "use a longer period in `every`");
        }
        let most = u32::try_from(due_times).unwrap_or(COUNT_MAX).clamp(1, COUNT_MAX);
        let count = raw.count.unwrap_or(most);
        if count == 0 {
            self.error(
                &format!("{path}.count"),
                "`count` is 0",
                "use 1 or more, or remove `count`",
            );
        } else if every.is_none() && count > 1 {
            let message = format!("`count` is {count}, but `every` is missing");
            self.error(
                &format!("{path}.count"),
                message,
                "add the period, such as every = \"10s\"",
            );
        } else if count > most {
            let message = format!(
                "`count` is {count}, but only {most} injections fit between {from} and {until}"
            );
            self.warn(
                &format!("{path}.count"),
                message,
                "use a shorter `every` or a smaller `count`",
            );
        }
        let jitter =
            raw.jitter.unwrap_or(Millis(every.map_or(0, |every| (every.0 / 10).min(1_000))));
        Recurrence { from, every, until, count: count.clamp(1, most), jitter }
    }
}
