//! What the name of a client's property shows: its library, and its equivalent in librdkafka.
//!
//! The sources are `ProducerConfig` and `ConsumerConfig` of Kafka 4, and librdkafka's
//! CONFIGURATION.md. In the lists, `*` at one end of a name stands for any text.

use super::client::Client;
use Values::{Assignors, Number, Word};

/// The client library of an application, which determines the defaults of its properties.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Library {
    /// From Kafka 3.2 on. Earlier releases have other defaults, or do not apply them (KAFKA-13598).
    Java,
    Librdkafka,
    /// The file has no name that only one of them knows, or has such names of both.
    Unknown,
}

const ONLY_JAVA: &str = "*.serializer *.deserializer *.class *.classes sasl.jaas.config \
    ssl.truststore.* buffer.memory max.block.ms max.request.size send.buffer.bytes \
    receive.buffer.bytes fetch.max.wait.ms default.api.timeout.ms metric.reporters";
const ONLY_LIBRDKAFKA: &str = "metadata.broker.list sasl.username sasl.password sasl.mechanisms \
    ssl.ca.* queue.buffering.* queued.* topic.metadata.* request.required.acks message.timeout.ms \
    message.send.max.retries message.max.bytes max.in.flight compression.codec batch.num.messages \
    socket.timeout.ms socket.keepalive.enable fetch.wait.max.ms fetch.message.max.bytes \
    enable.auto.offset.store enable.partition.eof statistics.interval.ms";

/// Names that only `kafka.producer.Producer` knows, which Kafka 2.0 removed. librdkafka has most of
/// its other names.
const ONLY_SCALA: &str = "producer.type serializer.class key.serializer.class";

/// Properties without an equivalent in librdkafka that the Java driver gets. Other such properties
/// name classes that the driver does not have, identify one process, or may be a plug-in's secrets.
const TUNING_OF_JAVA: &str = "buffer.memory max.block.ms max.poll.records default.api.timeout.ms \
    metadata.max.idle.ms metadata.recovery.* socket.connection.setup.* compression.*";

/// These change neither what is stored or read, nor when.
const WITHOUT_EFFECT: &str = "*.serializer *.deserializer bootstrap.servers metadata.broker.list \
    client.id client.dns.lookup group.id metric.reporters metrics.* enable.metrics.push \
    statistics.interval.ms debug log_level log.* schema.registry.* basic.auth.* config.providers* \
    allow.auto.create.topics check.crcs enable.partition.eof exclude.internal.topics";

/// The names without a dot.
pub(super) const SINGLE_WORDS: [&str; 5] = ["acks", "debug", "log_level", "partitioner", "retries"];

/// Programs with other names or defaults than their client, and the keys that show them.
const FRAMEWORKS: [(&str, &str); 8] = [
    ("Spring Cloud Stream", "spring.cloud.stream.*"),
    ("Quarkus or SmallRye", "quarkus.* mp.messaging.* %*"),
    ("Micronaut", "micronaut.*"),
    ("Camel", "camel.*"),
    ("Akka or Pekko", "akka.* pekko.*"),
    ("Kafka Connect", "connector.class key.converter value.converter offset.storage.*"),
    ("Kafka Streams", "application.id processing.guarantee"),
    ("Debezium", "debezium.*"),
];

/// Names that are in nearly every file. With a prefix, they show that the application's code
/// renames the properties before the client gets them.
const OF_EVERY_FILE: &str = "bootstrap.servers key.serializer value.serializer key.deserializer \
    value.deserializer";

/// Further names of librdkafka for one property, and the name that both libraries know.
const ALIASES: [(&str, &str); 8] = [
    ("request.required.acks", "acks"),
    ("message.send.max.retries", "retries"),
    ("max.in.flight", "max.in.flight.requests.per.connection"),
    ("message.timeout.ms", "delivery.timeout.ms"),
    ("queue.buffering.max.ms", "linger.ms"),
    ("compression.codec", "compression.type"),
    ("fetch.message.max.bytes", "max.partition.fetch.bytes"),
    ("fetch.wait.max.ms", "fetch.max.wait.ms"),
];

/// The values that librdkafka accepts.
#[derive(Clone, Copy)]
pub(super) enum Values {
    /// The least and the greatest number.
    Number(u32, u32),
    /// The words, separated by blanks.
    Word(&'static str),
    Assignors,
}

/// Properties by librdkafka's names.
pub(super) type Table = &'static [(&'static str, Values)];

pub(super) const INT_MAX: u32 = i32::MAX as u32;

pub(super) const OF_BOTH: Table = &[
    ("connections.max.idle.ms", Number(0, INT_MAX)),
    ("metadata.max.age.ms", Number(1, 86_400_000)),
    ("metadata.recovery.strategy", Word("none rebootstrap")),
    ("reconnect.backoff.max.ms", Number(0, 3_600_000)),
    ("reconnect.backoff.ms", Number(0, 3_600_000)),
    ("retry.backoff.max.ms", Number(1, 300_000)),
    ("retry.backoff.ms", Number(1, 300_000)),
    ("socket.connection.setup.timeout.ms", Number(1000, INT_MAX)),
    ("socket.keepalive.enable", Word("true false")),
    ("socket.nagle.disable", Word("true false")),
    ("socket.receive.buffer.bytes", Number(0, 100_000_000)),
    ("socket.send.buffer.bytes", Number(0, 100_000_000)),
    ("socket.timeout.ms", Number(10, 300_000)),
    ("topic.metadata.refresh.interval.ms", Number(1, 3_600_000)),
];

pub(super) const OF_PRODUCERS: Table = &[
    ("batch.num.messages", Number(1, 1_000_000)),
    ("batch.size", Number(1, INT_MAX)),
    ("compression.level", Number(0, 12)),
    ("compression.type", Word("none gzip snappy lz4 zstd")),
    ("linger.ms", Number(0, 900_000)),
    ("message.max.bytes", Number(1000, 1_000_000_000)),
    ("queue.buffering.max.kbytes", Number(1, INT_MAX)),
    ("queue.buffering.max.messages", Number(0, INT_MAX)),
    ("request.timeout.ms", Number(1, 900_000)),
    ("transaction.timeout.ms", Number(1000, INT_MAX)),
];

pub(super) const OF_CONSUMERS: Table = &[
    ("auto.commit.interval.ms", Number(10, 86_400_000)),
    ("fetch.error.backoff.ms", Number(0, 300_000)),
    // At least `message.max.bytes`.
    ("fetch.max.bytes", Number(1_000_000, 2_147_483_135)),
    ("fetch.message.max.bytes", Number(1, 1_000_000_000)),
    ("fetch.min.bytes", Number(0, INT_MAX)),
    ("fetch.wait.max.ms", Number(0, 300_000)),
    ("group.protocol", Word("classic consumer")),
    ("group.remote.assignor", Word("uniform range")),
    ("heartbeat.interval.ms", Number(1, 3_600_000)),
    ("max.poll.interval.ms", Number(1, 86_400_000)),
    ("partition.assignment.strategy", Assignors),
    ("queued.max.messages.kbytes", Number(1, 2_097_151)),
    ("queued.min.messages", Number(1, 10_000_000)),
    ("session.timeout.ms", Number(1, 3_600_000)),
];

fn is_in(list: &str, name: &str) -> bool {
    list.split_whitespace().any(|entry| {
        entry == name
            || entry.strip_prefix('*').is_some_and(|end| name.ends_with(end))
            || entry.strip_suffix('*').is_some_and(|start| name.starts_with(start))
    })
}

impl Library {
    pub(super) fn from_names(names: &[&str]) -> Library {
        let has = |list| names.iter().any(|name| is_in(list, name));
        // The serializing clients of confluent-kafka-python have `key.serializer` too.
        match (has(ONLY_JAVA), has(ONLY_LIBRDKAFKA)) {
            (true, false) => Library::Java,
            (false, true) => Library::Librdkafka,
            _ => Library::Unknown,
        }
    }

    /// The properties of librdkafka that do what this one does.
    pub(super) fn equivalents(self, name: &str) -> Vec<&str> {
        match (name, self) {
            ("fetch.max.wait.ms", _) => vec!["fetch.wait.max.ms"],
            ("max.partition.fetch.bytes", _) => vec!["fetch.message.max.bytes"],
            ("max.request.size", _) => vec!["message.max.bytes"],
            ("receive.buffer.bytes", _) => vec!["socket.receive.buffer.bytes"],
            ("send.buffer.bytes", _) => vec!["socket.send.buffer.bytes"],
            ("metadata.max.age.ms", Library::Java) => vec!["topic.metadata.refresh.interval.ms"],
            // In librdkafka, only the broker applies `request.timeout.ms`.
            ("request.timeout.ms", Library::Java) => vec![name, "socket.timeout.ms"],
            _ => vec![name],
        }
    }
}

pub(super) fn without_alias(name: &str) -> &str {
    ALIASES.iter().find(|(alias, _)| *alias == name).map_or(name, |(_, name)| name)
}

pub(super) fn is_only_of_librdkafka(name: &str) -> bool {
    is_in(ONLY_LIBRDKAFKA, name)
}

pub(super) fn is_only_of_scala(name: &str) -> bool {
    is_in(ONLY_SCALA, name)
}

pub(super) fn is_tuning_of_java(name: &str) -> bool {
    is_in(TUNING_OF_JAVA, name)
}

pub(super) fn is_without_effect(name: &str) -> bool {
    plan::external::is_of_security(name) || is_in(WITHOUT_EFFECT, name)
}

/// The decisive property that a name of a framework stands for: `spring.kafka.producer.acks`,
/// `KAFKA_ACKS`. The value is searched too, because a line in another language, such as
/// `export acks=1`, has the name there. `None` for the property's own name.
pub(super) fn decisive_in(name: &str, value: &str) -> Option<&'static str> {
    let line = format!("{name} {value}").to_lowercase().replace(['-', '_'], ".");
    let words = line.split(|c: char| !c.is_ascii_alphanumeric() && c != '.');
    let mut dotted = words.map(|word| format!(".{}", word.trim_end_matches(".config")));
    let found = dotted.find_map(|word| {
        let word = word.replace("requiredacks", "acks");
        decisive().find(|decisive| word.ends_with(&format!(".{decisive}")))
    })?;
    (found != name && !is_without_effect(name)).then_some(found)
}

fn decisive() -> impl Iterator<Item = &'static str> {
    Client::Producer.decisive().chain(Client::Consumer.decisive())
}

/// The property that a name such as `kafka.bootstrap.servers` stands for.
pub(super) fn prefixed(name: &str) -> Option<&'static str> {
    if name.starts_with("confluent.") {
        return None;
    }
    OF_EVERY_FILE.split(' ').find(|known| name.ends_with(&format!(".{known}")))
}

pub(super) fn require_no_framework(name: &str, client: Client) -> Result<(), String> {
    FRAMEWORKS.iter().find(|(_, keys)| is_in(keys, name)).map_or(Ok(()), |(framework, _)| {
        Err(format!("{framework} can change the defaults of Kafka's client; {}", client.advice()))
    })
}

/// Whether highwater needs the value. References in other values, such as to secrets, need not
/// resolve on this machine.
pub(super) fn is_used(name: &str) -> bool {
    let name = Library::Unknown.equivalents(without_alias(name))[0];
    let tables = [OF_BOTH, OF_PRODUCERS, OF_CONSUMERS];
    let translated = tables.into_iter().flatten().map(|(known, _)| *known);
    let mut known = decisive().chain(translated).chain(["delivery.timeout.ms"]);
    name != "transactional.id" && (is_tuning_of_java(name) || known.any(|known| known == name))
}

impl Values {
    /// `None`: librdkafka has no such value.
    pub(super) fn translate(self, value: &str) -> Option<String> {
        match self {
            Number(least, most) => {
                let number: u32 = value.parse().ok()?;
                (least..=most).contains(&number).then(|| number.to_string())
            }
            Word(words) => Some(value.to_lowercase()).filter(|word| is_in(words, word)),
            Assignors => assignors(value),
        }
    }
}

fn assignors(list: &str) -> Option<String> {
    let assignor =
        |name: &str| match name.trim().trim_start_matches("org.apache.kafka.clients.consumer.") {
            "range" | "RangeAssignor" => Some("range"),
            "roundrobin" | "RoundRobinAssignor" => Some("roundrobin"),
            "cooperative-sticky" | "CooperativeStickyAssignor" => Some("cooperative-sticky"),
            _ => None,
        };
    // Members with the same list use its first assignor. librdkafka refuses a list with eager and
    // cooperative ones, such as Java's default.
    list.split(',').next().and_then(assignor).map(String::from)
}
