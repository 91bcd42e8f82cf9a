//! What each format of a file yields: the properties of one client, by the library's names.

use std::collections::BTreeMap;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Client {
    Producer,
    Consumer,
}

#[derive(PartialEq, Eq)]
pub(super) struct Property {
    /// For messages: `line 7`, or a framework's key.
    pub place: String,
    pub name: String,
    pub value: String,
}

#[derive(Default)]
pub(super) struct Source {
    /// A later one replaces an earlier one.
    pub properties: Vec<Property>,
    pub is_java: bool,
    /// The keys with which the user sets properties in this file.
    pub aliases: BTreeMap<String, String>,
    /// [`super::Translation::remarks`]
    pub remarks: Vec<String>,
}

impl Client {
    pub fn as_str(self) -> &'static str {
        match self {
            Client::Producer => "producer",
            Client::Consumer => "consumer",
        }
    }

    /// The properties from which its promises follow.
    pub fn decisive(self) -> impl Iterator<Item = &'static str> {
        let names = match self {
            Client::Producer => {
                "acks enable.idempotence retries transactional.id \
                 max.in.flight.requests.per.connection"
            }
            Client::Consumer => "enable.auto.commit isolation.level auto.offset.reset",
        };
        names.split(' ')
    }

    /// What the Java client logs before its properties.
    pub fn title(self) -> &'static str {
        match self {
            Client::Producer => "ProducerConfig values:",
            Client::Consumer => "ConsumerConfig values:",
        }
    }

    /// What the user can do about a file that highwater cannot interpret.
    pub fn advice(self) -> String {
        format!("name the application's log instead, with the block `{}`", self.title())
    }
}
