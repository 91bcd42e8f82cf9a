//! One half of a twin, and its text as a plan that `highwater run` accepts too.

use crate::layout::Layout;
use crate::snapshot::ELR;
use judge::guarantee::majority;
use model::settings::{Acks, DurabilityModel::Isr};
use std::ops::RangeInclusive;

/// More nodes do not fit a small machine.
const NODES_MAX: usize = 8;

/// The software that the brokers of a twin run.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Software {
    Bundled,
    Kafka,
}

/// The cluster, the producer's settings and the failure of one half of a twin.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Setup {
    pub(super) layout: Layout,
    pub(super) failure: Failure,
    /// The number of dedicated controllers; 0: every broker is a voter.
    pub(super) controllers: usize,
    pub(super) brokers: usize,
    pub(super) acks: Acks,
    pub(super) idempotence: bool,
    /// Whether eligible leader replicas (KIP-966) are on. `None`: the default of the software.
    pub(super) has_elr: Option<bool>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Failure {
    LeaderKilled,
    /// The leader loses its disk.
    LostDisk,
    /// The followers stall until they leave the ISR, and then the leader loses its disk.
    LoneLeaderWiped,
    /// The same without an operator, who would elect another replica.
    LastInSyncWiped,
    /// The ISR shrinks to `min.insync.replicas`, and then its members crash.
    InSyncKilled,
    /// The ISR shrinks to one rack, and then that rack loses its disks.
    LostRack,
    BrokersDown(usize),
    /// So many voters are down, and so is the partition's leader.
    VotersDown(usize),
    LostResponses,
}

impl Software {
    /// The brokers' session timeout. Several JVMs on one machine miss that of the profile `fast`.
    fn session_ms(self) -> u64 {
        match self {
            Software::Bundled => 1_000,
            Software::Kafka => 3_000,
        }
    }

    /// How long nodes stay down unless writes continue: much longer than a failover takes.
    pub fn down_ms(self) -> u64 {
        3 * self.session_ms() + 5_000
    }
}

impl Setup {
    pub(super) fn new(layout: Layout, failure: Failure) -> Setup {
        let layout = Layout { min_isr: layout.copies(Isr), ..layout };
        Setup {
            layout,
            failure,
            controllers: 1,
            brokers: layout.replicas,
            acks: Acks::All,
            idempotence: true,
            has_elr: None,
        }
    }

    /// This setup on brokers that are voters too. An error: why the failure does not allow that.
    pub(super) fn combined(self, audited_brokers: usize) -> Result<Setup, &'static str> {
        let (combined, brokers) = (Setup { controllers: 0, ..self }, self.brokers);
        match self.failure {
            Failure::LeaderKilled | Failure::LostResponses | Failure::BrokersDown(1) => {
                Ok(Setup { brokers: brokers.max(3), ..combined })
            }
            // A twin must not lose its quorum only because it is smaller than the cluster.
            Failure::BrokersDown(down)
                if brokers >= down + majority(brokers) || brokers == audited_brokers =>
            {
                Ok(combined)
            }
            Failure::VotersDown(down) => {
                let layout = Layout { replicas: self.controllers, ..self.layout };
                // Without another replica, the outage would not be that of the quorum.
                if down >= layout.replicas {
                    return Err("no replica would be left otherwise");
                }
                Ok(Setup { controllers: 0, ..Setup::new(layout, Failure::BrokersDown(down)) })
            }
            Failure::BrokersDown(_) | Failure::InSyncKilled => {
                Err("the failure would also stop the quorum of so few nodes")
            }
            Failure::LostDisk
            | Failure::LoneLeaderWiped
            | Failure::LastInSyncWiped
            | Failure::LostRack => Err("highwater does not wipe the metadata log of a voter"),
        }
    }

    /// The text of the plan file, with timeouts that suit the software.
    ///
    /// # Errors
    /// The cluster has too many nodes for one machine.
    pub fn plan(&self, name: &str, software: Software) -> Result<String, &'static str> {
        let Setup { layout, brokers, controllers, idempotence, .. } = *self;
        let Layout { replicas, min_isr, unclean, .. } = layout;
        if brokers + controllers > NODES_MAX {
            return Err("its twin has too many nodes for one machine");
        }
        let controllers = match controllers {
            0 => "\"combined\"".to_string(),
            count => count.to_string(),
        };
        let (acks, racks, session_ms) = (self.acks.as_str(), self.racks(), software.session_ms());
        let (feature, property) = self.elr_lines(software);
        // Without a request for an unclean election, the loss would stay hidden behind an outage.
        let needs_operator = matches!(
            self.failure,
            Failure::LostDisk | Failure::LoneLeaderWiped | Failure::LostRack
        );
        let operator_ms = if needs_operator { 2 * session_ms } else { 0 };
        let recipe = self.recipe(software);
        Ok(format!(
            r#"schema = 1
name = "{name}"

[target]
nodes = {brokers}
controllers = {controllers}
racks = {racks:?}
profile = "fast"
{feature}
[target.properties]
"auto.leader.rebalance.enable" = false
"broker.session.timeout.ms" = {session_ms}
"replica.lag.time.max.ms" = {lag_ms}
{property}
[topic]
partitions = 1
replication_factor = {replicas}
min_insync_replicas = {min_isr}
unclean = {unclean}

[workload]
producers = 1
consumers = 0
rate = "100/s"
record_bytes = "128B"
acks = "{acks}"
idempotence = {idempotence}

[time]
setup = "3m"
baseline = "2s"
run = "1s"
heal = "3m"
deadline = "5s"
operator = "{operator_ms}ms"

[[recipe]]
{recipe}
"#,
            lag_ms = session_ms * 3 / 2,
        ))
    }

    /// The lines that set `has_elr`: one for `[target]`, and one for `[target.properties]`.
    fn elr_lines(&self, software: Software) -> (String, String) {
        let Some(is_on) = self.has_elr else { return Default::default() };
        match software {
            Software::Kafka => {
                (format!("features = {{ {ELR:?} = {} }}\n", u8::from(is_on)), String::new())
            }
            Software::Bundled => (String::new(), format!("\"highwater.elr\" = {is_on}\n")),
        }
    }

    /// The nodes of each rack. The brokers fill the racks in order, and dedicated controllers have
    /// a rack of their own.
    fn racks(&self) -> Vec<Vec<String>> {
        let brokers = broker_names(1..=self.brokers);
        let racks = brokers.chunks(self.layout.in_one_rack).map(<[String]>::to_vec);
        let controllers = controller_names(1..=self.controllers);
        racks.chain([controllers]).filter(|rack| !rack.is_empty()).collect()
    }

    /// The keys of the `[[recipe]]` that causes the failure. Here and below, a step is the text of
    /// an inline table, without its braces.
    fn recipe(&self, software: Software) -> String {
        let leader = ["previous-leader".to_string()];
        let shipped = |name: &str| format!("name = \"{name}\"");
        let down = |nodes: &[String]| {
            [inject("kill", nodes), wait_for_writes(nodes, software.down_ms()), recover(nodes)]
                .concat()
        };
        let steps = match self.failure {
            Failure::LeaderKilled => return shipped("broker-kill"),
            Failure::LoneLeaderWiped => return shipped("lost-disk"),
            Failure::LastInSyncWiped => {
                let followers = ["followers".to_string()];
                self.while_lagging(&followers, "wipe", &leader, software)
            }
            Failure::LostDisk => {
                [inject("wipe", &leader), self.recover_from("wipe", &leader, software)].concat()
            }
            Failure::InSyncKilled => self.while_others_lag("kill", self.layout.min_isr, software),
            Failure::LostRack => self.while_others_lag("wipe", self.layout.in_one_rack, software),
            Failure::BrokersDown(1) => down(&leader),
            Failure::BrokersDown(count) => down(&broker_names(1..=count)),
            Failure::VotersDown(1) => down(&["controller".to_string(), leader[0].clone()]),
            Failure::VotersDown(count) => {
                down(&[&controller_names(1..=count)[..], &leader].concat())
            }
            Failure::LostResponses => {
                let mut steps = inject("lose-response", &leader);
                steps[0] += r#", peers = "clients", api = "produce", percent = 20"#;
                [steps, wait_for_writes(&leader, software.down_ms()), recover(&leader)].concat()
            }
        };
        let steps = steps.join(" },\n  { ");
        format!("name = \"twin\"\ndamage = \"any\"\nstep = [\n  {{ {steps} }},\n]")
    }

    /// The steps that inject the fault on the first `count` brokers, while only they are in sync.
    fn while_others_lag(&self, fault: &str, count: usize, software: Software) -> Vec<String> {
        let others = broker_names(count + 1..=self.layout.replicas);
        self.while_lagging(&others, fault, &broker_names(1..=count), software)
    }

    /// The steps that stall `others` until they have left the ISR, and then inject the fault on
    /// `targets`.
    fn while_lagging(
        &self,
        others: &[String],
        fault: &str,
        targets: &[String],
        software: Software,
    ) -> Vec<String> {
        if others.is_empty() {
            return [inject(fault, targets), self.recover_from(fault, targets, software)].concat();
        }
        let steps = [
            inject("stall", others),
            vec![format!(r#"wait = "isr", is = {targets:?}, timeout = "60s""#)],
            vec![r#"wait = "time", for = "1s""#.to_string()],
            wait_for_writes(others, 2 * software.session_ms()),
            inject(fault, targets),
            heal(others),
            vec![wait(r#""leader""#, software.down_ms())],
            self.recover_from(fault, targets, software),
        ];
        steps.concat()
    }

    /// Like [`recover`], with one more restart after a wipe where Apache Kafka needs it: if it
    /// unfences the only candidate before its replica is assigned to the new directory, it elects
    /// no leader. The restart repeats the election.
    fn recover_from(&self, fault: &str, nodes: &[String], software: Software) -> Vec<String> {
        let is_only_candidate = self.layout.replicas == 1 || self.has_elr == Some(false);
        if fault != "wipe" || software != Software::Kafka || !is_only_candidate {
            return recover(nodes);
        }
        let restart = vec![format!(r#"id = "again", do = "terminate", on = "{}""#, nodes[0])];
        [heal(nodes), wait_for_writes(nodes, 30_000), restart, recover(&["again".to_string()])]
            .concat()
    }
}

fn broker_names(numbers: RangeInclusive<usize>) -> Vec<String> {
    numbers.map(|number| format!("n{number}")).collect()
}

fn controller_names(numbers: RangeInclusive<usize>) -> Vec<String> {
    numbers.map(|number| format!("c{number}")).collect()
}

/// One step for each node. Its id is the node's name, by which later steps refer to it.
fn inject(fault: &str, nodes: &[String]) -> Vec<String> {
    nodes.iter().map(|node| format!(r#"id = "{node}", do = "{fault}", on = "{node}""#)).collect()
}

fn heal(nodes: &[String]) -> Vec<String> {
    nodes.iter().map(|node| format!(r#"heal = "{node}""#)).collect()
}

fn wait(state: &str, timeout_ms: u64) -> String {
    format!(r#"wait = {state}, timeout = "{timeout_ms}ms", otherwise = "go-on""#)
}

/// Waits for writes after the step on the last of the nodes.
fn wait_for_writes(nodes: &[String], timeout_ms: u64) -> Vec<String> {
    let state = nodes.last().map(|node| format!(r#""acked", count = 100, since = "{node}""#));
    Vec::from_iter(state.map(|state| wait(&state, timeout_ms)))
}

/// Heals the nodes, and keeps the load running until the outage is over.
fn recover(nodes: &[String]) -> Vec<String> {
    [heal(nodes), vec![wait(r#""isr-full""#, 60_000)], wait_for_writes(nodes, 30_000)].concat()
}
