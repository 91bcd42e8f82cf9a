//! Recipes: ordered steps that refer to earlier steps and wait for states of the cluster.
//!
//! Single random faults rarely cause the failures that need two faults in a certain order. Every
//! wait has a time limit, and every step to which another one refers exists and comes before it.

use super::{Peers, Pick, role_name};
use crate::fault::{Fault, Value};
use crate::units::{DurationRange, Millis};
use model::fault::Role;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize, Serializer};
use std::fmt;

/// How many nodes a recipe may damage at the same time.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub enum Damage {
    /// As many as the plan's limits allow.
    #[default]
    Limited,
    /// Any number.
    Any,
}

/// On which partition a recipe runs.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case", try_from = "toml::Value")]
pub enum PartitionChoice {
    /// A random one.
    #[default]
    Any,
    /// A random one that is led by its preferred leader, so that a preferred election would return
    /// the leadership to it.
    PreferredLeader,
    /// The recipe is for a mirror's workers, which have no partitions.
    None,
    #[serde(untagged)]
    Number(u32),
}

impl PartitionChoice {
    /// Whether the recipe runs on no partition, because it is for a mirror's workers.
    pub fn is_none(&self) -> bool {
        *self == PartitionChoice::None
    }
}

impl TryFrom<toml::Value> for PartitionChoice {
    type Error = &'static str;

    fn try_from(value: toml::Value) -> Result<Self, Self::Error> {
        match (value.as_str(), value.as_integer().map(u32::try_from)) {
            (Some("any"), _) => Ok(PartitionChoice::Any),
            (Some("preferred-leader"), _) => Ok(PartitionChoice::PreferredLeader),
            (_, Some(Ok(number))) => Ok(PartitionChoice::Number(number)),
            _ => Err("expected \"any\", \"preferred-leader\" or the number of a partition"),
        }
    }
}

/// A sequence of steps on one partition.
#[derive(Clone, Debug, PartialEq)]
pub struct Recipe {
    pub name: String,
    pub about: String,
    pub damage: Damage,
    pub partition: PartitionChoice,
    /// A step that is not possible, or finds nothing to act on, does not end the recipe.
    pub tentative: bool,
    pub steps: Vec<Step>,
}

/// One step of a recipe.
#[derive(Clone, Debug, PartialEq)]
pub enum Step {
    /// Inject a fault. The next step follows when the fault is confirmed, or when the proxy is
    /// ready to hold a message. The fault lasts until a `Heal` step or the recipe's end.
    Do {
        id: String,
        fault: Fault,
        on: Role,
        pick: Pick,
        peers: Option<Peers>,
        /// The partitions of a fault on the topic; empty: all.
        of: Vec<u32>,
    },
    /// Heal the fault of an earlier step. The next step follows at once.
    Heal { step: String },
    /// Wait for a state of the cluster.
    Wait { until: Wait, timeout: Millis, otherwise: OnTimeout },
}

/// What a step waits for.
#[derive(Clone, Debug, PartialEq)]
pub enum Wait {
    /// A duration.
    Time(DurationRange),
    /// The partition's leader is a node on which the recipe has no fault that is not healed.
    Leader,
    /// The same holds for every partition of the topic.
    Leaders,
    /// The partition's ISR consists of exactly these roles.
    Isr(Vec<Role>),
    /// Every replica of every partition of the topic is in sync.
    IsrFull,
    /// This number of sends to the partition was acknowledged since an earlier step was confirmed
    /// or healed.
    Acked { count: u64, since: String },
    /// The controller has fenced the nodes of an earlier step, because their sessions expired.
    Fenced { step: String },
    /// No node of an earlier step is in the partition's ISR.
    IsrWithout { step: String },
    /// The fault of an earlier step is cleared.
    Cleared { step: String },
    /// The `hold-request` or `hold-response` of an earlier step has caught its message.
    Held { step: String },
    /// The controller lists the nodes of an earlier step as registered and not fenced.
    Unfenced { step: String },
    /// The leader, the ISR or the controller has changed since an earlier step was injected or
    /// healed.
    Changed { what: Change, since: String },
}

/// What a step waits for to change.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Change {
    /// Another broker leads the partition.
    Leader,
    /// The partition's ISR has other members.
    Isr,
    /// Another controller leads the quorum.
    Controller,
}

impl Change {
    /// The change for a value of `wait` in plans, such as `leader-changed`.
    pub(crate) fn named(word: &str) -> Option<Change> {
        [Change::Leader, Change::Isr, Change::Controller]
            .into_iter()
            .find(|change| change.word() == word)
    }

    fn word(self) -> &'static str {
        match self {
            Change::Leader => "leader-changed",
            Change::Isr => "isr-changed",
            Change::Controller => "controller-changed",
        }
    }
}

/// What happens when a wait times out.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub enum OnTimeout {
    /// The recipe ends and its faults are healed. Its remaining faults are recorded as not
    /// injected.
    #[default]
    GiveUp,
    /// The recipe continues with the next step.
    GoOn,
}

impl OnTimeout {
    fn as_str(self) -> &'static str {
        match self {
            OnTimeout::GiveUp => "give-up",
            OnTimeout::GoOn => "go-on",
        }
    }
}

impl Recipe {
    /// The number of faults that it injects.
    pub fn fault_count(&self) -> u32 {
        self.faults().count() as u32
    }

    /// Its `do` steps in order.
    pub fn faults(&self) -> impl Iterator<Item = &Step> {
        self.steps.iter().filter(|step| matches!(step, Step::Do { .. }))
    }
}

impl Wait {
    /// Its name in plans, and its keys.
    fn keys(&self) -> (&'static str, Vec<(&'static str, Value)>) {
        let step_key = |step: &String| vec![("step", Value::Text(step.clone()))];
        match self {
            Wait::Time(time) => ("time", vec![("for", Value::Text(time.to_string()))]),
            Wait::Leader => ("leader", Vec::new()),
            Wait::Leaders => ("leaders", Vec::new()),
            Wait::Isr(roles) => {
                ("isr", vec![("is", Value::List(roles.iter().map(role_name).collect()))])
            }
            Wait::IsrFull => ("isr-full", Vec::new()),
            Wait::Acked { count, since } => {
                let since = Value::Text(since.clone());
                ("acked", vec![("count", Value::Number(*count)), ("since", since)])
            }
            Wait::Fenced { step } => ("fenced", step_key(step)),
            Wait::IsrWithout { step } => ("isr-without", step_key(step)),
            Wait::Cleared { step } => ("cleared", step_key(step)),
            Wait::Held { step } => ("held", step_key(step)),
            Wait::Unfenced { step } => ("unfenced", step_key(step)),
            Wait::Changed { what, since } => {
                (what.word(), vec![("since", Value::Text(since.clone()))])
            }
        }
    }
}

impl Step {
    /// The keys of the step in a plan.
    fn keys(&self) -> Vec<(&'static str, Value)> {
        let text = |text: &dyn ToString| Value::Text(text.to_string());
        match self {
            Step::Do { id, fault, on, pick, peers, of: partitions } => {
                let mut keys =
                    vec![("id", text(id)), ("do", text(fault)), ("on", text(&role_name(on)))];
                if *pick != Pick::Any {
                    keys.push(("pick", text(&pick.as_str())));
                }
                if let Some(peers) = peers {
                    keys.push(("peers", text(peers)));
                }
                if !partitions.is_empty() {
                    keys.push(("of", Value::Numbers(partitions.clone())));
                }
                keys.extend(fault.parameters());
                keys
            }
            Step::Heal { step } => vec![("heal", text(step))],
            Step::Wait { until, timeout, otherwise } => {
                let (word, more) = until.keys();
                let mut keys = vec![("wait", text(&word))];
                keys.extend(more);
                if !matches!(until, Wait::Time(_)) {
                    keys.push(("timeout", text(timeout)));
                    keys.push(("otherwise", text(&otherwise.as_str())));
                }
                keys
            }
        }
    }
}

/// The keys of the step in one line: `id=stop do=kill on=leader`.
impl fmt::Display for Step {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let keys = self.keys().into_iter().map(|(key, value)| format!("{key}={value}"));
        f.write_str(&Vec::from_iter(keys).join(" "))
    }
}

impl Serialize for Step {
    fn serialize<S: Serializer>(&self, to: S) -> Result<S::Ok, S::Error> {
        to.collect_map(self.keys())
    }
}
