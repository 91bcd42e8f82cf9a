//! How clients connect to a cluster. TLS and SASL are those of their own library.
//!
//! Guarantees: these properties are not among the settings of a session, so no history contains
//! their secrets.

pub mod token;

use rdkafka::client::ClientContext;
use rdkafka::config::ClientConfig;
use rdkafka::config::RDKafkaLogLevel;
use rdkafka::consumer::{BaseConsumer, Consumer, ConsumerContext};
use rdkafka::error::{KafkaError, RDKafkaErrorCode};
use rdkafka::producer::{BaseProducer, Producer, ProducerContext};
use running_time::Instant;
use std::collections::BTreeMap;
use std::ops::Deref;
use std::sync::OnceLock;
use std::time::Duration;
use token::{Renewal, TokenSource};

type Properties = BTreeMap<String, String>;

/// Of one request of [`Connection::check`].
const CHECK_TIMEOUT: Duration = Duration::from_secs(2);

/// The addresses of a cluster, and the clients' credentials for it.
#[derive(Clone, Default)]
pub struct Connection {
    pub bootstrap_servers: String,
    /// Of TLS and SASL.
    pub librdkafka_properties: Properties,
    /// The same for Kafka Streams.
    pub java_properties: Properties,
    /// With OAUTHBEARER.
    pub tokens: Option<TokenSource>,
}

/// A client of librdkafka, which gets new access tokens for as long as it exists.
pub(crate) struct Connected<T> {
    /// Dropped before the client.
    _renewal: Option<Renewal>,
    client: T,
}

impl<T> Deref for Connected<T> {
    type Target = T;

    fn deref(&self) -> &T {
        &self.client
    }
}

impl Connection {
    /// To a cluster without TLS and SASL.
    pub fn plaintext(bootstrap_servers: &str) -> Connection {
        Connection { bootstrap_servers: bootstrap_servers.to_string(), ..Connection::default() }
    }

    /// librdkafka's properties for another process, which cannot read the file with the trusted
    /// authorities.
    pub(crate) fn portable_properties(&self) -> Properties {
        let mut properties = self.librdkafka_properties.clone();
        if let Some(authorities) = self.java_properties.get("ssl.truststore.certificates") {
            properties.remove("ssl.ca.location");
            properties.insert("ssl.ca.pem".to_owned(), authorities.clone());
        }
        properties
    }

    pub(crate) fn config(&self, settings: &Properties) -> ClientConfig {
        let mut config = ClientConfig::new();
        // The crate takes its level from `log`, which highwater does not use: only errors remain.
        if tracing::enabled!(tracing::Level::DEBUG) {
            config.set_log_level(RDKafkaLogLevel::Debug);
        }
        config.set("bootstrap.servers", &self.bootstrap_servers);
        for (name, value) in settings.iter().chain(&self.librdkafka_properties) {
            config.set(name, value);
        }
        config
    }

    pub(crate) fn consumer<C: ConsumerContext>(
        &self,
        settings: &Properties,
        context: C,
    ) -> Result<Connected<BaseConsumer<C>>, KafkaError> {
        let client: BaseConsumer<C> = self.config(settings).create_with_context(context)?;
        Ok(self.connected(client.client().native_ptr(), client))
    }

    pub(crate) fn producer<C: ProducerContext>(
        &self,
        settings: &Properties,
        context: C,
    ) -> Result<Connected<BaseProducer<C>>, KafkaError> {
        let client: BaseProducer<C> = self.config(settings).create_with_context(context)?;
        Ok(self.connected(client.client().native_ptr(), client))
    }

    #[allow(
        unsafe_code,
        reason = "the rdkafka crate sets tokens only in polls, and without extensions"
    )]
    fn connected<T>(&self, handle: *mut rdkafka_sys::rd_kafka_t, client: T) -> Connected<T> {
        let set = rdkafka_sys::rd_kafka_oauthbearer_set_token;
        // SAFETY: the client owns the handle, and is dropped after the renewal.
        let renew = |tokens| unsafe { Renewal::for_librdkafka(tokens, handle, set) };
        Connected { _renewal: self.tokens.clone().map(renew), client }
    }

    /// Whether librdkafka can connect and log in. The error is the library's first one.
    ///
    /// # Errors
    /// The properties are invalid, the login is refused, or no metadata arrives in time.
    pub fn check(&self, within: Duration) -> Result<(), String> {
        let consumer = self.consumer(&Properties::new(), Errors::default());
        let (consumer, began) = (consumer.map_err(|error| error.to_string())?, Instant::now());
        while let Err(error) = consumer.fetch_metadata(None, CHECK_TIMEOUT) {
            // Passes the errors to the context, and is the backoff.
            while consumer.poll(Duration::from_millis(20)).is_some() && began.elapsed() < within {}
            let Errors { refusal, other } = consumer.context().as_ref();
            if refusal.get().is_some() || began.elapsed() >= within {
                return Err(refusal.get().or(other.get()).cloned().unwrap_or(error.to_string()));
            }
        }
        Ok(())
    }
}

#[derive(Default)]
struct Errors {
    /// By TLS or SASL.
    refusal: OnceLock<String>,
    other: OnceLock<String>,
}

impl ClientContext for Errors {
    fn error(&self, error: KafkaError, reason: &str) {
        let first = match error.rdkafka_error_code() {
            Some(RDKafkaErrorCode::SSL | RDKafkaErrorCode::Authentication) => &self.refusal,
            _ => &self.other,
        };
        first.get_or_init(|| reason.to_string());
    }
}

impl ConsumerContext for Errors {}
