//! Looks up the settings that govern phases, each with how it is known.

use super::Evidence;
use model::outage_incident::{GoverningSetting, Operation, Place};
use model::premise::Basis;
use reports::facts::Facts;
use std::collections::BTreeMap;

/// A setting in milliseconds.
pub(super) struct Timeout {
    pub ms: u64,
    pub setting: GoverningSetting,
}

impl Timeout {
    /// `found`: its configured value, and how that is known; without one, `default` applies.
    /// Returns `None` if the value is not a number.
    fn new(
        place: Place,
        name: &str,
        found: Option<(&str, Basis)>,
        default: (u64, Basis),
    ) -> Option<Timeout> {
        let (ms, basis) = match found {
            Some((value, basis)) => (value.parse::<u32>().ok()?.into(), basis),
            None => default,
        };
        let setting = GoverningSetting { place, name: name.into(), value: ms.to_string(), basis };
        Some(Timeout { ms, setting })
    }
}

/// A timeout of the nodes. A run records only the settings of brokers that differ from their
/// defaults. Dedicated controllers may have other values than the brokers report.
pub(super) fn node_timeout(
    facts: &Facts,
    place: Place,
    name: &str,
    default_ms: u64,
) -> Option<Timeout> {
    let found = reported(facts, name).map(|value| (value, Basis::Reported));
    Timeout::new(place, name, found, (default_ms, Basis::Assumed))
}

fn reported<'a>(facts: &'a Facts, name: &str) -> Option<&'a str> {
    facts.brokers.values().find_map(|settings| settings.get(name)?.as_deref())
}

/// After this time without a heartbeat, a broker loses its leaderships and leaves all ISRs.
pub(super) fn broker_session(facts: &Facts) -> Option<Timeout> {
    match reported(facts, "zookeeper.connect") {
        Some(_) => node_timeout(facts, Place::Broker, "zookeeper.session.timeout.ms", 18_000),
        None => node_timeout(facts, Place::Controller, "broker.session.timeout.ms", 9_000),
    }
}

/// The libraries whose timeouts are known, by their CONFIGURATION.md and Kafka's documentation.
#[derive(Clone, Copy, PartialEq)]
enum Library {
    Librdkafka,
    Java,
}

/// The producers or the consumers of a run. All of one kind have the same timeouts.
pub(super) struct Client<'a> {
    place: Place,
    library: Option<Library>,
    properties: &'a BTreeMap<String, String>,
}

impl<'a> Client<'a> {
    pub fn from_evidence(evidence: &Evidence<'a>, operation: Operation) -> Option<Client<'a>> {
        let (place, library, properties) = match operation {
            Operation::Write => {
                let producer = evidence.facts.producers.first()?;
                (Place::Producer, &producer.library, &producer.properties)
            }
            Operation::Read => {
                let consumer = evidence.gaps.consumer.as_ref()?;
                (Place::Consumer, &consumer.library, &consumer.properties)
            }
        };
        let library = match library.split(' ').next() {
            Some("librdkafka") => Some(Library::Librdkafka),
            Some("kafka-clients") => Some(Library::Java),
            _ => None,
        };
        Some(Client { place, library, properties })
    }

    /// A timeout of the client, as it was set or by its default. `None`: the library is not known.
    pub fn timeout(&self, name: &str, default_ms: u64) -> Option<Timeout> {
        self.library?;
        let found = self.properties.get(name).map(|value| (value.as_str(), Basis::Set));
        Timeout::new(self.place, name, found, (default_ms, Basis::LibraryDefault))
    }

    /// The time after which the client closes the connection to a broker that does not respond.
    pub fn response_timeout(&self) -> Option<Timeout> {
        match self.library? {
            Library::Librdkafka => self.timeout("socket.timeout.ms", 60_000),
            Library::Java => self.timeout("request.timeout.ms", 30_000),
        }
    }

    /// The time after which the client gives up a new connection to a broker that does not respond.
    /// librdkafka may request no metadata until then, if it had no connection to another broker.
    pub fn handshake_timeout(&self) -> Option<Timeout> {
        match self.library? {
            Library::Librdkafka => self.timeout("api.version.request.timeout.ms", 10_000),
            Library::Java => None,
        }
    }

    /// The interval at which the client refreshes its metadata, even without an error.
    pub fn metadata_interval(&self) -> Option<Timeout> {
        match self.library? {
            Library::Librdkafka => self.timeout("topic.metadata.refresh.interval.ms", 300_000),
            Library::Java => self.timeout("metadata.max.age.ms", 300_000),
        }
    }

    pub fn backoff(&self) -> Option<Timeout> {
        self.timeout("retry.backoff.max.ms", 1_000)
    }

    /// The time after which the group removes a member that sends no heartbeats.
    pub fn group_session(&self, facts: &Facts) -> Option<Timeout> {
        match self.properties.get("group.protocol").map(String::as_str) {
            Some("consumer") => {
                node_timeout(facts, Place::Broker, "group.consumer.session.timeout.ms", 45_000)
            }
            _ => self.timeout("session.timeout.ms", 45_000),
        }
    }
}
