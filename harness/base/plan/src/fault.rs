//! Faults as plain data: their names, parameters and properties, made from the `catalogue`.
//!
//! A plan that contains the keys of [`Fault::parameters`] describes the same fault. How target
//! nodes are chosen is in `nemesis/roles`.

mod catalogue;
pub mod client;
pub mod clock;
mod cut;
pub mod files;
pub mod link;
mod properties;
pub mod shape;
pub mod store;
pub mod text;
pub mod topic;
pub mod voter;

use crate::units::{Bytes, Millis};
pub(crate) use catalogue::catalogue;
use client::ClientFault;
use clock::ClockFault;
pub use cut::{Connections, Cut, CutMechanism, Direction, DutyCycle, PacketAction};
use files::{Operation, Pattern};
use link::Link;
use model::fault::{Consequence, Destroys};
pub use properties::{Needs, ProcessEffect, Properties, Resource};
use schemars::JsonSchema;
use serde::ser::SerializeMap;
use serde::{Deserialize, Serialize, Serializer};
use shape::Shape;
use std::fmt;
use store::StoreFault;
use topic::TopicFault;
use voter::VoterFault;

/// The part of the time for a confirmation that every fault has.
const CONFIRM_MS: u64 = 5_000;
/// Extra time to confirm a fault on a node that is just starting, which shows no effect before it
/// responds. It is longer than Apache Kafka needs to start on a small machine.
const START_MS: u64 = 25_000;

/// Generates [`FaultName`] and the [`Properties`] of each fault from the catalogue. The first rule
/// turns the families of faults, such as `@Link`, into one flat list for the second rule.
macro_rules! fault_names {
    (parameters $keys:tt faults {$(
        $name:ident $word:literal $({ $($parameters:tt)* })? => $row:tt
        $(@$family:ident [$($members:tt)*])*
    )*}) => {
        fault_names!($($name $word => $row $($($members)*)*)*);
    };
    ($($name:ident $word:literal => {
        about: $about:literal,
        needs: $needs:ident, resource: $resource:ident, process: $process:ident,
        holds_back: $holds_back:literal,
        destroys: $destroys:ident, consequences: [$($consequence:ident),*],
        hits_all_topics: $hits_all_topics:literal,
        $(extra_confirm_ms: $extra_ms:expr,)? $(duty_cycle: $duty_cycle:tt,)?
    })*) => {
        /// The name of a fault in plans, records and reports.
        #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
        #[derive(Serialize, Deserialize, JsonSchema)]
        pub enum FaultName {
            $(#[doc = $about] #[serde(rename = $word)] $name,)*
        }

        impl FaultName {
            /// Every fault, in the order of the catalogue.
            pub const ALL: [FaultName; [$($word),*].len()] = [$(FaultName::$name,)*];

            /// Its row of the catalogue, without the parameters.
            pub fn properties(self) -> &'static Properties {
                &PROPERTIES[self as usize]
            }
        }

        static PROPERTIES: [Properties; FaultName::ALL.len()] = [$(Properties {
            name: $word,
            about: $about,
            needs: Needs::$needs,
            resource: Resource::$resource,
            process: ProcessEffect::$process,
            holds_back: $holds_back,
            destroys: Destroys::$destroys,
            consequences: &[$(Consequence::$consequence),*],
            hits_all_topics: $hits_all_topics,
        }.checked()),*];
    };
}
catalogue!(fault_names);

impl FaultName {
    /// The fault with this name in plans and records.
    pub fn parse(name: &str) -> Option<FaultName> {
        FaultName::ALL.into_iter().find(|fault| fault.as_str() == name)
    }

    /// The name in plans, records and reports.
    pub fn as_str(self) -> &'static str {
        self.properties().name
    }

    /// What the fault does, in one sentence.
    pub fn about(self) -> &'static str {
        self.properties().about
    }

    /// What the machine and the target must provide for it.
    pub fn needs(self) -> Needs {
        self.properties().needs
    }

    /// What it affects, which determines the faults that may overlap with it.
    pub fn resource(self) -> Resource {
        self.properties().resource
    }

    /// The data that it destroys on its target nodes.
    pub fn destroys(self) -> Destroys {
        self.properties().destroys
    }

    /// Whether a target node keeps running, but may fall behind the leader and leave the ISR.
    pub fn holds_back(self) -> bool {
        self.properties().holds_back
    }

    /// Its other effects, for which the judge must not blame the cluster.
    pub fn consequences(self) -> &'static [Consequence] {
        self.properties().consequences
    }

    /// Whether the proxy has to read Kafka's requests and responses, which TLS prevents.
    pub fn is_on_messages(self) -> bool {
        use FaultName::*;
        matches!(
            self,
            LoseResponse
                | DelayApi
                | StallRequest
                | FailApi
                | StaleMetadata
                | HoldRequest
                | HoldResponse
        )
    }
}

impl fmt::Display for FaultName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.as_str())
    }
}

/// Generates [`Fault`] from the catalogue: a variant for each fault outside of a family, and one
/// for each family, whose methods are those of the family's own type.
macro_rules! fault_variants {
    (parameters $keys:tt faults {$(
        $name:ident $word:literal $({ $($key:ident: $type:ty = $reader:expr),* $(,)? })? => {
            about: $about:literal, needs: $needs:tt, resource: $resource:tt, process: $process:tt,
            holds_back: $holds_back:tt, destroys: $destroys:tt, consequences: $consequences:tt,
            hits_all_topics: $hits_all_topics:tt,
            $(extra_confirm_ms: $extra_ms:expr,)? $(duty_cycle: ($on:ident, $off:ident),)?
        }
        $(@$family:ident $members:tt)*
    )*}) => {
        /// A fault with all of its parameters.
        #[derive(Clone, Copy, Debug, PartialEq, Eq)]
        pub enum Fault {
            $(#[doc = $about] $name $({ $($key: $type),* })?,)*
            /// Packets between the node and its peers are dropped or rejected.
            Cut(Cut),
            /// A fault on connections between the node and its peers, injected by a proxy.
            Link(Link),
            /// A fault on the node's wall clock.
            Clock(ClockFault),
            /// A request that changes the topic.
            Topic(TopicFault),
            /// A fault on the object store of a tiered topic.
            Store(StoreFault),
            /// A request that changes the voters of the metadata quorum.
            Voter(VoterFault),
            /// A fault on clients, or connections from clients.
            Client(ClientFault),
        }

        #[allow(unused_variables, reason = "a row uses only some of its parameters")]
        impl Fault {
            /// The fault without its parameters.
            pub fn name(self) -> FaultName {
                match self {
                    $(Fault::$name { .. } => FaultName::$name,)*
                    $($(Fault::$family(fault) => fault.name(),)*)*
                }
            }

            /// All parameters with their keys in a plan.
            pub fn parameters(self) -> Vec<(&'static str, Value)> {
                let mut parameters = match self {
                    $(Fault::$name $({ $($key),* })? => {
                        vec![$($((stringify!($key), Value::from($key))),*)?]
                    })*
                    $($(Fault::$family(fault) => fault.parameters(),)*)*
                };
                if let Fault::Split { shape: Shape::Racks(racks) } = self {
                    parameters.push(("racks", Value::Lists(racks.lists())));
                }
                parameters
            }

            /// The times for which the fault is on and off, in alternation, while it is held.
            pub fn duty_cycle(self) -> Option<DutyCycle> {
                match self {
                    $($(Fault::$name { $on, $off, .. } => {
                        Some(DutyCycle { on: $on, off: $off })
                    })?)*
                    _ => None,
                }
            }

            /// How long its confirmation may take, beyond the limit that applies to every fault.
            pub fn extra_confirm_ms(self) -> u64 {
                match self {
                    $(Fault::$name $({ $($key),* })? => 0 $(+ $extra_ms)?,)*
                    Fault::Cut(_) => 0,
                    Fault::Link(_) => START_MS,
                    Fault::Clock(fault) => START_MS + fault.extra_confirm_ms(),
                    Fault::Topic(fault) => fault.extra_confirm_ms(),
                    Fault::Store(fault) => fault.extra_confirm_ms(),
                    Fault::Voter(fault) => fault.extra_confirm_ms(),
                    Fault::Client(fault) => fault.extra_confirm_ms(),
                }
            }
        }
    };
}
catalogue!(fault_variants);

impl Fault {
    /// The name in plans, records and reports, without the parameters.
    pub fn as_str(self) -> &'static str {
        self.name().as_str()
    }

    /// See [`FaultName::resource`].
    pub fn resource(self) -> Resource {
        self.name().resource()
    }

    /// See [`FaultName::destroys`].
    pub fn destroys(self) -> Destroys {
        self.name().destroys()
    }

    /// See [`FaultName::holds_back`].
    pub fn holds_back(self) -> bool {
        self.name().holds_back()
    }

    /// See [`FaultName::consequences`].
    pub fn consequences(self) -> &'static [Consequence] {
        self.name().consequences()
    }

    /// What the injection does to the process of a target node.
    pub fn process(self) -> ProcessEffect {
        self.name().properties().process
    }

    /// The API of which the fault holds one request or response.
    pub fn held_api(self) -> Option<link::Api> {
        match self {
            Fault::Link(Link::HoldRequest { api, .. } | Link::HoldResponse { api, .. }) => {
                Some(api)
            }
            _ => None,
        }
    }

    /// Whether it waits for one request or response, and holds it until it is healed.
    pub fn is_hold(self) -> bool {
        self.held_api().is_some()
    }

    /// Whether it takes effect only on a node that gets requests, or accepts connections.
    pub fn needs_traffic(self) -> bool {
        match self {
            Fault::Link(
                Link::LoseResponse { .. }
                | Link::DelayApi { .. }
                | Link::StallRequest { .. }
                | Link::FailApi { .. },
            )
            | Fault::Client(ClientFault::ConnectionStorm { .. }) => true,
            _ => self.is_hold(),
        }
    }

    /// Which packets the fault drops or rejects; `None` if it does not affect packets.
    pub fn cut(self) -> Option<Cut> {
        match self {
            Fault::Cut(cut) => Some(cut),
            Fault::Isolate { how, connections } => {
                Some(Cut { direction: Direction::Both, how, connections })
            }
            _ => (self.resource() == Resource::Network).then(Cut::default),
        }
    }

    /// How long after its injection a probe must have seen the fault in effect.
    pub fn confirm_ms(self) -> u64 {
        CONFIRM_MS.saturating_add(self.extra_confirm_ms())
    }
}

impl fmt::Display for Fault {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.as_str())
    }
}

/// The keys of a fault in a plan: its name and its parameters.
impl Serialize for Fault {
    fn serialize<S: Serializer>(&self, to: S) -> Result<S::Ok, S::Error> {
        let mut map = to.serialize_map(None)?;
        map.serialize_entry("name", self.as_str())?;
        for (key, value) in self.parameters() {
            map.serialize_entry(key, &value)?;
        }
        map.end()
    }
}

/// The value of a key in a plan.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[serde(untagged)]
pub enum Value {
    Text(String),
    Number(u64),
    Numbers(Vec<u32>),
    Bool(bool),
    List(Vec<String>),
    Lists(Vec<Vec<String>>),
}

impl fmt::Display for Value {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Value::Text(text) => f.write_str(text),
            Value::Number(number) => number.fmt(f),
            Value::Numbers(numbers) => write!(f, "{numbers:?}"),
            Value::Bool(value) => value.fmt(f),
            Value::List(items) => f.write_str(&items.join(" ")),
            Value::Lists(lists) => {
                let lists: Vec<String> = lists.iter().map(|list| list.join(" ")).collect();
                f.write_str(&lists.join(" | "))
            }
        }
    }
}

/// The types that parameters in the catalogue may have, and how a plan writes them.
macro_rules! values {
    ($($($type:ty),* => |$parameter:ident| $value:expr;)*) => {$($(
        impl From<$type> for Value {
            fn from($parameter: $type) -> Value {
                $value
            }
        }
    )*)*};
}

values! {
    u8, u16, u32 => |number| Value::Number(number.into());
    u64 => |number| Value::Number(number);
    bool => |flag| Value::Bool(flag);
    Millis, Bytes => |quantity| Value::Text(quantity.to_string());
    Pattern, Operation, Direction, PacketAction, Connections, Shape =>
        |word| Value::Text(word.as_str().to_string());
}
