//! Reads the present settings that a plan names in `[application]`, and says what a run takes from
//! them and what it leaves out.

use anyhow::Result;
use console::Refused;
use model::settings::GroupProtocol;
use plan::present::{Present, PresentConsumer, PresentProducer, PresentTopic, Properties};
use plan::{Client, Plan};
use reports::formatting::counted;
use targets::application::{ConsumerConfig, Library, OffsetReset, ProducerConfig, Translation};
use targets::external::like;

/// Java's default of `batch.size`. It must be set, because librdkafka's is 60 times as much.
const JAVA_BATCH_BYTES: &str = "16384";
/// The note for a Java producer without `linger.ms`, whose default KIP-1030 has changed.
const UNSET_LINGER: &str = "producer: the file has no linger.ms, so the run keeps its own; the \
    Java client's default is 0 before 4.0, and 5 since";

/// The settings of the user's application, as read for one client library.
#[derive(Default)]
pub(crate) struct Reading {
    pub present: Present,
    /// What was copied, assumed and not used.
    pub notes: Vec<String>,
    client: Client,
}

impl Reading {
    /// Reads the settings for the plan's client, and into `by_client` for those of its matrix.
    pub fn for_plan(plan: &Plan) -> Result<Reading> {
        let describe = |name: &String| {
            let refused = |why| Refused::could_not_run(format!("--like {name}: {why}"));
            like::describe(plan, name).map_err(refused)
        };
        let mut reading = Reading::from_files(plan, &plan.workload.client)?;
        let topic = plan.application.sources.topic.as_ref().map(describe).transpose()?;
        if let Some(topic) = &topic {
            reading.add_topic(topic.clone());
        }
        for client in plan.clients().iter().filter(|client| **client != plan.workload.client) {
            let mut other = Reading::from_files(plan, client)?;
            reading.notes.extend(other.notes.iter().map(|note| format!("with {client}, {note}")));
            if let Some(topic) = &topic {
                other.add_topic(topic.clone());
            }
            reading.present.by_client.insert(client.to_string(), other.present);
        }
        Ok(reading)
    }

    fn from_files(plan: &Plan, client: &Client) -> Result<Reading> {
        let (sources, java) =
            (&plan.application.sources, runner::driver::java_release(plan, client));
        let mut reading = Reading { client: client.clone(), ..Reading::default() };
        if let Some(path) = &sources.producer_config {
            let refused = |why| Refused::usage(format!("--producer-config {why}"));
            reading.add_producer(ProducerConfig::read_for(path, java).map_err(refused)?);
        }
        if let Some(path) = &sources.consumer_config {
            let refused = |why| Refused::usage(format!("--consumer-config {why}"));
            reading.add_consumer(ConsumerConfig::read_for(path, java).map_err(refused)?);
        }
        Ok(reading)
    }

    fn add_topic(&mut self, mut topic: PresentTopic) {
        let is_throttle = |name: &String, _: &mut String| name.ends_with(".throttled.replicas");
        let throttles: Properties = topic.own.extract_if(.., is_throttle).collect();
        if throttles.values().any(|replicas| !replicas.is_empty()) {
            self.present.not_checked.push(format!(
                "the replication throttle of {}: a copy would use up a part of its rate",
                topic.name
            ));
        }
        if self.present.producer.is_none() {
            self.present.not_checked.push(format!(
                "the acks and the idempotence of the producers of {}: the cluster does not report \
                 them; add --producer-config FILE",
                topic.name
            ));
        }
        let own = topic.own.iter().map(|(name, value)| format!(", {name}={value}"));
        self.notes.push(format!(
            "like {}: {}, replication factor {}{}",
            topic.name,
            counted(topic.replicas.len() as u64, "partition", "partitions"),
            topic.replication_factor(),
            String::from_iter(own)
        ));
        self.present.topic = Some(topic);
    }

    fn add_producer(&mut self, config: ProducerConfig) {
        self.add_translation("producer", &config.translation);
        let prefers_idempotence = config.prefers_idempotence();
        let ProducerConfig { acks, idempotence, retries, in_flight, is_transactional, .. } = config;
        let Translation { library, mut properties, native, .. } = config.translation;
        properties.insert("message.timeout.ms".into(), config.delivery_timeout_ms.to_string());
        if library == Library::Java {
            properties.entry("batch.size".into()).or_insert(JAVA_BATCH_BYTES.into());
            if !properties.contains_key("linger.ms") {
                self.notes.push(UNSET_LINGER.into());
            }
        }
        self.present.producer = Some(PresentProducer {
            acks,
            idempotence,
            prefers_idempotence,
            retries,
            in_flight,
            is_transactional,
            native,
            properties,
        });
    }

    fn add_consumer(&mut self, config: ConsumerConfig) {
        self.add_translation("consumer", &config.translation);
        let ConsumerConfig { mut auto_commit, isolation, offset_reset, translation } = config;
        if auto_commit && !self.client.is_built_in() {
            auto_commit = false;
            let item = "enable.auto.commit=true: a driver commits only on highwater's request";
            self.present.not_checked.push(item.into());
        }
        if offset_reset != OffsetReset::Earliest {
            let effect = if offset_reset == OffsetReset::None { "fails" } else { "skips records" };
            self.present.not_checked.push(format!(
                "auto.offset.reset={}, with which a consumer without a valid offset {effect}: the \
                 run's consumers have to read every record",
                offset_reset.as_str()
            ));
        }
        let Translation { mut properties, native, .. } = translation;
        let group_protocol = match properties.remove("group.protocol").as_deref() {
            Some("consumer") => GroupProtocol::Consumer,
            _ => GroupProtocol::Classic,
        };
        self.present.consumer =
            Some(PresentConsumer { auto_commit, isolation, group_protocol, native, properties });
    }

    /// Notes what the translation of a file has assumed and left out. `role` is `producer` or
    /// `consumer`.
    fn add_translation(&mut self, role: &str, translation: &Translation) {
        let Translation { library, assumed, unused, aliases, .. } = translation;
        self.present.user_names.extend(aliases.clone());
        let defaults =
            translation.java.map_or(library.defaults().into(), |[major, minor, patch]| {
                format!("the defaults of the Java client {major}.{minor}.{patch}")
            });
        let not_checked = &mut self.present.not_checked;
        if let Some(item) = library_mismatch(library, &self.client)
            && !not_checked.contains(&item)
        {
            not_checked.push(item);
        }
        let is_decisive = |name: &str| matches!(name, "acks" | "enable.idempotence");
        if let Some(values) = listed(assumed.iter().filter(|property| is_decisive(property.name))) {
            not_checked.push(format!("whether the {role} has {values}: assumed from {defaults}"));
        }
        let untranslated = unused.iter().filter(|property| property.may_matter);
        if let Some(names) = listed(untranslated.map(|property| &property.name)) {
            not_checked.push(format!("the {role}'s {names}: not translated for the run's clients"));
        }
        for remark in &translation.remarks {
            not_checked.push(format!("the {role}'s file: {remark}"));
        }
        if let Some(values) = listed(assumed.iter()) {
            self.notes.push(format!("{role}: assuming {values} ({defaults})"));
        }
        if let Some(names) = listed(unused.iter().map(|property| &property.name)) {
            self.notes.push(format!("{role}: not using {names}"));
        }
    }
}

/// What is not checked if the application's file is for another library than the run's clients use.
fn library_mismatch(library: &Library, client: &Client) -> Option<String> {
    let (name, option) = match (library, client) {
        (Library::Java, Client::Java(_))
        | (Library::Librdkafka, Client::Librdkafka)
        | (Library::Unknown, _) => return None,
        (Library::Java, _) => ("the Java client", "java"),
        (Library::Librdkafka, _) => ("librdkafka", "librdkafka"),
    };
    Some(format!("{name}: the run's clients are {client}; use --client {option}"))
}

/// The items, separated by commas. `None`: there is no item.
fn listed(items: impl Iterator<Item = impl ToString>) -> Option<String> {
    items.map(|item| item.to_string()).reduce(|list, item| format!("{list}, {item}"))
}

#[cfg(test)]
mod tests {
    use super::{ProducerConfig, Reading, UNSET_LINGER};
    use crate::plans::load_to_run;

    #[test]
    fn a_default_that_depends_on_the_release_of_the_java_client_is_named() {
        for (line, is_named) in [("acks=all", true), ("linger.ms=0", false)] {
            let config = ProducerConfig::parse(&format!("key.serializer=S\n{line}"));
            let mut reading = Reading::default();
            reading.add_producer(config.expect("valid"));
            assert_eq!(reading.notes.iter().any(|note| note == UNSET_LINGER), is_named);
        }
    }

    #[test]
    fn each_client_of_a_matrix_has_a_cell_with_its_present_settings() {
        let file = tempfile::NamedTempFile::new().expect("a file");
        std::fs::write(&file, "max.block.ms=5\n").expect("written");
        let overrides = [
            ("application.producer_config", file.path().to_str().expect("UTF-8")),
            ("matrix.client", "['java:2.8.2', 'java:3.9.1']"),
            ("matrix.acks", "['all']"),
        ];
        let overrides = overrides.map(|(key, text)| plan::Override::parse(key, text));
        let cells = load_to_run("smoke", &overrides).expect("valid").loaded.cells;
        let present = cells.iter().filter(|cell| cell.plan.application.is_unchanged);
        assert_eq!(
            Vec::from_iter(present.map(plan::Cell::label)),
            ["acks=all client=java:3.9.1", "acks=1 client=java:2.8.2"]
        );
    }

    #[test]
    fn each_client_has_its_defaults_and_java_gets_the_properties_that_no_option_changes() {
        let file = tempfile::NamedTempFile::new().expect("a file");
        let text = "max.block.ms=5\nlinger.ms=7\nsend.buffer.bytes=-1\nplugin.key=secret\n";
        std::fs::write(&file, text).expect("written");
        let overrides = [
            ("application.producer_config", file.path().to_str().expect("UTF-8")),
            ("workload.properties.linger.ms", "9"),
            ("matrix.client", "['java:2.8.2', 'java:3.1.0', 'java:3.9.1', 'franz-go']"),
        ];
        let overrides = overrides.map(|(key, text)| plan::Override::parse(key, text));
        let cells = load_to_run("smoke", &overrides).expect("valid").loaded.cells;
        let found = cells.iter().map(|plan::Cell { plan, .. }| {
            let names = plan.application.native_producer_properties.keys().map(String::as_str);
            (plan.workload.acks.as_str(), plan.workload.idempotence, Vec::from_iter(names))
        });
        let native = || vec!["max.block.ms", "send.buffer.bytes"];
        assert_eq!(
            Vec::from_iter(found),
            [
                ("1", false, native()),
                ("all", false, native()),
                ("all", true, native()),
                ("all", true, vec![])
            ]
        );
    }
}
