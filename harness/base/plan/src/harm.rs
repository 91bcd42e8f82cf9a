//! What the faults of a plan do to topics that are not the run's own.
//!
//! A broker with a fault counts as lost for as long as the fault lasts. A partition is unavailable
//! when too few of its replicas are left for a write with acks=all.

use crate::fault::Fault;
use crate::plan::{Peers, Plan, Target};
use crate::target::{Member, Topology};
use crate::units::Millis;
use model::fault::{Destroys, Role};
use std::collections::BTreeSet;

/// The longest default time until a silent broker loses its leaderships: that with ZooKeeper.
const SESSION_MS_MAX: u64 = 18_000;

/// The replicas of a partition of another topic.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Placement {
    pub topic: String,
    pub partition: u32,
    pub replicas: Vec<i32>,
    /// How many of them a write with acks=all needs: from 1 to their number.
    pub required: usize,
}

/// The harm to other topics that the owner of a cluster allows.
#[derive(Clone, Debug)]
pub struct Consent {
    /// [`Target::unavailable`]
    unavailable: Vec<String>,
    /// [`Target::damaged`], or 0 if the owner has not set it.
    damaged: usize,
    brokers: usize,
}

impl Consent {
    /// From the keys `unavailable` and `damaged`. Without them, it allows no outage.
    pub fn from_target(target: &Target) -> Consent {
        Consent {
            unavailable: target.unavailable.clone(),
            damaged: target.damaged.unwrap_or(0) as usize,
            brokers: target.nodes as usize,
        }
    }

    /// Whether the owner allows the fault to make `lost` of the partition's replicas unavailable.
    pub fn allows(&self, fault: Fault, placement: &Placement, lost: usize) -> bool {
        let tolerated = placement.replicas.len().saturating_sub(placement.required);
        if lost <= tolerated
            || !fault.resource().affects_other_topics()
            || self.damaged >= self.brokers
        {
            return true;
        }
        // `damaged` accepts the outages that need several brokers, but says nothing about a topic
        // that cannot spare one.
        if tolerated > 0 && lost <= self.damaged {
            return true;
        }
        let loses_data = fault.destroys() != Destroys::Nothing && lost >= placement.replicas.len();
        let matches = |pattern: &String| match pattern.strip_suffix('*') {
            Some(prefix) => placement.topic.starts_with(prefix),
            None => *pattern == placement.topic,
        };
        !loses_data && self.unavailable.iter().any(matches)
    }

    /// Whether the fault may hit a topic whose replicas are unknown: it may have only one.
    pub fn allows_unseen(&self, fault: Fault, topic: &str) -> bool {
        let worst = Placement { topic: topic.into(), partition: 0, replicas: vec![0], required: 1 };
        self.allows(fault, &worst, 1)
    }
}

impl Placement {
    /// The number of its replicas on these brokers.
    pub fn replicas_among(&self, brokers: &BTreeSet<i32>) -> usize {
        self.replicas.iter().filter(|id| brokers.contains(id)).count()
    }

    /// Why the fault is refused, and how to allow it.
    pub fn refusal(&self, fault: Fault) -> String {
        let Placement { topic, partition, replicas, required } = self;
        let consent = match fault.destroys() {
            Destroys::Nothing => format!("allow its outage with unavailable = [\"{topic}\"]"),
            _ => "allow outages and losses by setting `damaged` to the number of brokers".into(),
        };
        format!(
            "`{fault}` would make the topic {topic} unavailable: its partition {partition} needs \
             {required} of the replicas {replicas:?}; give the topic more replicas, \
             or {consent} in the cluster's [target]"
        )
    }
}

/// The nodes that may have a role.
struct Candidates {
    ids: BTreeSet<i32>,
    /// How many of them have it at the same time.
    count: usize,
}

/// A fault may take up to `count` of the nodes in `among` at the same time.
struct Loss {
    fault: Fault,
    among: BTreeSet<i32>,
    count: usize,
}

impl Plan {
    /// For each topic that a single fault of the plan may harm without consent: its name and the
    /// refusal. `reachable`: the ids of the nodes that faults may target. The nemesis checks faults
    /// that overlap.
    pub fn harmed_topics(
        &self,
        placements: &[Placement],
        topology: &Topology,
        reachable: &BTreeSet<i32>,
    ) -> Vec<(String, String)> {
        let consent = Consent::from_target(&self.target);
        let losses = self.losses(topology, reachable);
        let mut harmed = Vec::new();
        for placement in placements {
            let refused = losses.iter().find(|loss| {
                let lost = placement.replicas_among(&loss.among).min(loss.count);
                !consent.allows(loss.fault, placement, lost)
            });
            if let Some(loss) = refused {
                harmed.push((placement.topic.clone(), placement.refusal(loss.fault)));
            }
        }
        harmed.dedup_by(|(topic, _), (previous, _)| topic == previous);
        harmed
    }

    /// The nodes that partitions may lose by each single fault of the plan.
    fn losses(&self, topology: &Topology, reachable: &BTreeSet<i32>) -> Vec<Loss> {
        let has_zookeeper = topology.controllers.is_empty();
        let mut losses = Vec::new();
        for part in self.parts() {
            let fault = part.fault;
            let targets = self.candidates(part.on, topology);
            losses.push(Loss { fault, among: &targets.ids & reachable, count: targets.count });
            if fault.cut().is_none() {
                continue;
            }
            match part.peers {
                // A leader that still reaches the controller keeps its partitions, which then lose
                // the peers instead.
                Some(Peers::Role(role)) => {
                    let peers = self.candidates(role, topology);
                    if peers.count + 1 < topology.nodes().len() || has_zookeeper {
                        losses.push(Loss { fault, among: peers.ids, count: peers.count });
                    }
                }
                // With ZooKeeper, a leader that is cut off from all other nodes keeps its
                // partitions too.
                Some(Peers::Nodes) if has_zookeeper => {
                    let brokers = self.candidates(&Role::All, topology);
                    let count = brokers.count.saturating_sub(targets.count);
                    losses.push(Loss { fault, among: brokers.ids, count });
                }
                _ => {}
            }
        }
        losses
    }

    /// Why a fault would end the run and cause a quarantine: it takes the only replica of a
    /// partition for longer than `others_offline`. Crashes do not count, because a supervisor may
    /// restart the broker sooner.
    pub fn lasting_outage(
        &self,
        placements: &[Placement],
        topology: &Topology,
        reachable: &BTreeSet<i32>,
    ) -> Option<String> {
        let limit = self.limits.others_offline;
        for (part, hold) in self.held_parts() {
            let fault = part.fault;
            let outlasts_limit = hold.0 > limit.0.saturating_add(SESSION_MS_MAX);
            if !outlasts_limit || !stops_heartbeats(fault, part.peers, topology) {
                continue;
            }
            let targets = &self.candidates(part.on, topology).ids & reachable;
            let lost = placements.iter().find(|placement| {
                placement.replicas.len() == 1 && placement.replicas_among(&targets) == 1
            });
            let Some(Placement { topic, partition, .. }) = lost else { continue };
            // The broker also needs time to return.
            let needed = Millis(hold.0.saturating_mul(2));
            return Some(format!(
                "`{fault}` lasts for at least {hold}, and may leave {topic}-{partition} without \
                 its only replica, but [limits] others_offline allows {limit}; give the topic more \
                 replicas, or allow the outage with --set limits.others_offline={needed}"
            ));
        }
        None
    }

    /// The nodes that the role may select in this cluster, and how many of them at once.
    fn candidates(&self, role: &Role, topology: &Topology) -> Candidates {
        let ids = |members: &[Member]| members.iter().map(|member| member.id).collect();
        let brokers = topology.brokers.len();
        let count = match role {
            Role::Node(name) => {
                return Candidates { ids: topology.id(name).into_iter().collect(), count: 1 };
            }
            Role::Controller | Role::ControllerFollower if !topology.controllers.is_empty() => {
                return Candidates { ids: ids(&topology.controllers), count: 1 };
            }
            Role::Followers => usize::from(self.topic.replication_factor) - 1,
            Role::Minority => (brokers.saturating_sub(1) / 2).max(1),
            Role::Majority => brokers / 2 + 1,
            // A split has the role `all`, whatever its shape.
            Role::All => brokers,
            Role::Rack => self.target.racks.iter().flatten().map(Vec::len).max().unwrap_or(1),
            _ => 1,
        };
        Candidates { ids: ids(&topology.brokers), count }
    }
}

/// Whether the fault stops the heartbeats of a broker whose process does not exit. No cut separates
/// a broker from ZooKeeper.
fn stops_heartbeats(fault: Fault, peers: Option<&Peers>, topology: &Topology) -> bool {
    let has_controllers = !topology.controllers.is_empty();
    match fault {
        Fault::Stall => true,
        Fault::Isolate { .. } => has_controllers,
        Fault::Cut(_) => {
            has_controllers && matches!(peers, Some(Peers::Nodes | Peers::NodesAndClients))
        }
        _ => false,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Whether a plan with this fault is refused on five brokers with dedicated controllers.
    fn is_refused(target: &str, fault: &str, replicas: &[i32], required: usize) -> bool {
        is_refused_with(
            vec![Member { id: 9, name: "c9".into() }],
            target,
            fault,
            replicas,
            required,
        )
    }

    fn is_refused_with(
        controllers: Vec<Member>,
        target: &str,
        fault: &str,
        replicas: &[i32],
        required: usize,
    ) -> bool {
        let (plan, topology) = cluster(controllers, target, &format!("fault = [{{ {fault} }}]"));
        let (topic, replicas) = ("orders".to_string(), replicas.to_vec());
        let placement = Placement { topic, partition: 0, replicas, required };
        !plan.harmed_topics(&[placement], &topology, &REACHABLE.into()).is_empty()
    }

    const REACHABLE: [i32; 5] = [1, 2, 3, 4, 9];

    fn cluster(controllers: Vec<Member>, target: &str, faults: &str) -> (Plan, Topology) {
        let text = format!(
            "schema = 1\nname = \"p\"\n{faults}\n[target]\nkind = \"external\"\n\
             bootstrap = [\"kafka:9092\"]\n\
             nodes = 5\ncontrollers = 3\n{target}\n[[target.node]]\ninject = \"i\"\nheal = \"h\"\n\
             probe = \"p\"\n"
        );
        let plan = crate::load("p", &text, &[]).expect("a valid plan").plan;
        let topology = Topology {
            brokers: (1..=5).map(|id| Member { id, name: format!("n{id}") }).collect(),
            controllers,
            ..Topology::default()
        };
        (plan, topology)
    }

    const KILL: &str = r#"name = "kill", on = "leader""#;

    #[test]
    fn a_topic_that_cannot_spare_a_broker_needs_consent() {
        assert!(!is_refused("", KILL, &[1, 2, 3], 2));
        assert!(is_refused("", KILL, &[1], 1));
        assert!(is_refused("", KILL, &[1, 2], 2));
        assert!(is_refused("damaged = 2", KILL, &[1], 1));
        assert!(is_refused(r#"unavailable = ["order"]"#, KILL, &[1], 1));
        assert!(!is_refused(r#"unavailable = ["order*"]"#, KILL, &[1], 1));
        assert!(!is_refused("damaged = 5", KILL, &[1], 1));
    }

    #[test]
    fn the_loss_of_a_rack_takes_all_its_brokers() {
        let racks = r#"racks = [["n1", "n2"], ["n3", "c1"], ["n4", "c2"], ["n5", "c3"]]"#;
        let target = format!("{racks}\n[limits]\ndamaged = 2");
        assert!(is_refused(&target, r#"name = "kill", on = "rack""#, &[1, 2, 3], 2));
    }

    #[test]
    fn only_brokers_that_the_fault_may_target_count() {
        assert!(!is_refused("", KILL, &[5], 1));
        assert!(!is_refused("", r#"name = "kill", on = "n2""#, &[1], 1));
        assert!(!is_refused("", r#"name = "kill", on = "controller""#, &[1], 1));
    }

    #[test]
    fn a_minority_of_the_brokers_or_a_cut_can_take_two_replicas() {
        let cut = r#"name = "cut", on = "leader", peers = "followers""#;
        for fault in [r#"name = "kill", on = "minority""#, cut] {
            assert!(is_refused("", fault, &[1, 2, 3], 2), "{fault}");
            assert!(!is_refused("damaged = 2", fault, &[1, 2, 3], 2), "{fault}");
        }
    }

    #[test]
    fn a_leader_that_still_reaches_zookeeper_loses_its_followers() {
        let cut = r#"name = "cut", on = "leader", peers = "nodes""#;
        assert!(!is_refused("", cut, &[1, 2, 3], 2));
        assert!(is_refused_with(Vec::new(), "", cut, &[1, 2, 3], 2));
        assert!(!is_refused_with(Vec::new(), r#"unavailable = ["orders"]"#, cut, &[1, 2, 3], 2));
    }

    #[test]
    fn a_fault_that_outlasts_the_allowed_outage_is_refused_before_the_run() {
        let refusal = |recipe: &str, hold: &str, limit: &str, replicas: &[i32]| {
            let faults = format!(
                "recipe = [{{ name = '{recipe}', with.hold = '{hold}' }}]\n\
                 limits.others_offline = '{limit}'"
            );
            let (plan, topology) = cluster(vec![Member { id: 9, name: "c9".into() }], "", &faults);
            let (topic, replicas) = ("orders".to_string(), replicas.to_vec());
            let placement = Placement { topic, partition: 0, replicas, required: 1 };
            plan.lasting_outage(&[placement], &topology, &REACHABLE.into())
        };
        for recipe in ["gc-stall", "network-split"] {
            let why = refusal(recipe, "60s", "30s", &[1]).expect("it is refused");
            assert!(why.contains("orders-0") && why.ends_with("others_offline=2m"), "{why}");
            assert_eq!(refusal(recipe, "60s", "2m", &[1]), None);
            assert_eq!(refusal(recipe, "15s", "30s", &[1]), None);
            assert_eq!(refusal(recipe, "60s", "30s", &[1, 2]), None);
            assert_eq!(refusal(recipe, "60s", "30s", &[5]), None, "no fault targets n5");
        }
        assert_eq!(refusal("broker-kill", "60s", "30s", &[1]), None);
    }

    #[test]
    fn consent_to_an_outage_is_no_consent_to_a_loss() {
        assert!(is_refused(r#"unavailable = ["*"]"#, r#"name = "wipe", on = "leader""#, &[1], 1));
    }
}
