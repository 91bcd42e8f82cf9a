//! The effective settings of an application's producer.

use super::client::Client;
use super::file::{self, File, JavaRelease, Translation};
use super::names::{INT_MAX, Library, OF_PRODUCERS};
use model::settings::Acks;

const IDEMPOTENCE: &str = "enable.idempotence";
const IN_FLIGHT: &str = "max.in.flight.requests.per.connection";
const DELIVERY_TIMEOUT: &str = "delivery.timeout.ms";
const IDEMPOTENT_IN_FLIGHT_MAX: u32 = 5;

/// The effective settings of an application's producer, with defaults for those that it omits.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ProducerConfig {
    pub acks: Acks,
    pub idempotence: bool,
    pub retries: u32,
    pub in_flight: u32,
    /// 0: unlimited.
    pub delivery_timeout_ms: u32,
    pub is_transactional: bool,
    pub translation: Translation,
}

impl ProducerConfig {
    /// Reads a file of properties, of Spring Boot, or a log. `PATH#a,b` selects Spring's profiles.
    ///
    /// # Errors
    /// The file cannot be read or interpreted. The error begins with the path.
    pub fn read(path: &str) -> Result<ProducerConfig, String> {
        ProducerConfig::read_for(path, None)
    }

    /// Like [`Self::read`], for a run with this release of the Java client, if any.
    ///
    /// # Errors
    /// As [`Self::read`].
    pub fn read_for(path: &str, java: Option<JavaRelease>) -> Result<ProducerConfig, String> {
        file::read(path, Client::Producer, java, ProducerConfig::from_file)
    }

    /// Whether it is idempotent whenever `acks` and `retries` allow that.
    pub fn prefers_idempotence(&self) -> bool {
        let Translation { library, java, assumed, .. } = &self.translation;
        let is_default = is_idempotent_by_default(*library, *java)
            && assumed.iter().any(|property| property.name == IDEMPOTENCE);
        self.idempotence || (is_default && self.in_flight <= IDEMPOTENT_IN_FLIGHT_MAX)
    }

    /// Like [`Self::read`], for the text of a file of properties or of a log.
    ///
    /// # Errors
    /// The text is not a producer's, belongs to a framework, or has invalid or conflicting values.
    pub fn parse(text: &str) -> Result<ProducerConfig, String> {
        ProducerConfig::from_file(File::parse(text, Client::Producer)?)
    }

    fn from_file(mut file: File) -> Result<ProducerConfig, String> {
        if file.has("key.deserializer") && !file.has("key.serializer") {
            return Err("these are a consumer's properties; use --consumer-config".into());
        }
        let is_java = file.library == Library::Java;
        let acks = take_acks(&mut file)?;
        let retries =
            file.take_number("retries", 0)?.unwrap_or_else(|| file.assume("retries", INT_MAX));
        let in_flight = file.take_number(IN_FLIGHT, 1)?;
        let is_transactional =
            file.take("transactional.id", "an id", |id| Some(!id.is_empty()))? == Some(true);
        let allows_idempotence = acks == Acks::All
            && retries > 0
            && in_flight.is_none_or(|requests| requests <= IDEMPOTENT_IN_FLIGHT_MAX);
        let idempotence = take_idempotence(&mut file, is_transactional, allows_idempotence)?;
        let default_in_flight =
            if is_java || idempotence { IDEMPOTENT_IN_FLIGHT_MAX } else { 1_000_000 };
        let in_flight = in_flight.unwrap_or_else(|| file.assume(IN_FLIGHT, default_in_flight));
        let default_timeout_ms =
            if file.library == Library::Librdkafka { 300_000 } else { 120_000 };
        let delivery_timeout_ms = file
            .take_number(DELIVERY_TIMEOUT, 0)?
            .unwrap_or_else(|| file.assume(DELIVERY_TIMEOUT, default_timeout_ms));
        Ok(ProducerConfig {
            acks,
            idempotence,
            retries,
            in_flight,
            delivery_timeout_ms,
            is_transactional,
            translation: file.translate(OF_PRODUCERS, "producer")?,
        })
    }
}

fn take_acks(file: &mut File) -> Result<Acks, String> {
    let given = file.take("acks", "0, 1 or all", |value| match value {
        "0" => Some(Acks::None),
        "1" => Some(Acks::Leader),
        "all" | "-1" => Some(Acks::All),
        _ => None,
    })?;
    // Before 3.0, the Java client's default was acks=1 (KIP-679).
    let is_old = file.java.is_some_and(|release| release < [3, 0, 0]);
    let needs_all = file.has("transactional.id") || file.is_true(IDEMPOTENCE);
    let default = if is_old && !needs_all { Acks::Leader } else { Acks::All };
    if given.is_none() {
        file.assume("acks", default.as_str());
    }
    Ok(given.unwrap_or(default))
}

/// The Java clients 3.0.0 and 3.1.0 do not apply their default (KAFKA-13598).
fn is_idempotent_by_default(library: Library, java: Option<JavaRelease>) -> bool {
    library == Library::Java
        && java.is_none_or(|release| release > [3, 0, 0] && release != [3, 1, 0])
}

/// Whether the producer is idempotent. The Java client turns its default off, without an error, if
/// other properties do not allow it.
fn take_idempotence(
    file: &mut File,
    is_transactional: bool,
    is_allowed: bool,
) -> Result<bool, String> {
    let default =
        is_transactional || (is_idempotent_by_default(file.library, file.java) && is_allowed);
    match file.take_flag(IDEMPOTENCE)?.unwrap_or_else(|| file.assume(IDEMPOTENCE, default)) {
        true if !is_allowed => Err(format!(
            "no producer starts with these properties; for idempotence and transactions, use \
             acks=all, retries above 0, and {IN_FLIGHT} up to {IDEMPOTENT_IN_FLIGHT_MAX}"
        )),
        false if is_transactional => {
            Err(format!("transactional.id needs idempotence; remove {IDEMPOTENCE}=false"))
        }
        idempotence => Ok(idempotence),
    }
}
