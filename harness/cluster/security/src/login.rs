//! Selects the SASL mechanism, logs in with it, and writes its properties for librdkafka and Java.

use crate::kerberos::Kerberos;
use crate::password::Credentials;
use crate::stream::Exchange;
use crate::token::{ReadSecret, Tokens};
use crate::{Pairs, Properties, tls};
use std::fmt;
use std::sync::Arc;

/// How a client proves its identity.
pub enum Login {
    Password(Credentials),
    Token(Arc<Tokens>),
    Kerberos(Kerberos),
}

impl fmt::Display for Login {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Login::Password(credentials) => write!(f, "{credentials:?}"),
            _ => f.write_str(self.mechanism()),
        }
    }
}

impl Login {
    pub(crate) fn from_properties(
        properties: &Properties,
        token: Option<ReadSecret>,
    ) -> Result<Login, String> {
        let mechanism = properties.get("sasl.mechanism").or(properties.get("sasl.mechanisms"));
        match mechanism.map(String::as_str) {
            Some("OAUTHBEARER") => {
                // librdkafka's name for the authorities of the token endpoint.
                let authorities = tls::certificates(properties, "https.ca")?.unwrap_or_default();
                Tokens::from_properties(properties, token, &authorities)
                    .map(Arc::new)
                    .map(Login::Token)
            }
            Some("GSSAPI") => Kerberos::from_properties(properties).map(Login::Kerberos),
            _ => Credentials::from_properties(properties).map(Login::Password),
        }
    }

    /// The value of `sasl.mechanism`, such as `SCRAM-SHA-512`.
    pub fn mechanism(&self) -> &'static str {
        match self {
            Login::Password(credentials) => credentials.mechanism(),
            Login::Token(_) => "OAUTHBEARER",
            Login::Kerberos(_) => "GSSAPI",
        }
    }

    /// Logs in to the broker on this host.
    ///
    /// # Errors
    /// There is no token or ticket, or the exchange fails. The error says what to check.
    pub fn authenticate(&self, host: &str, exchange: Exchange<'_>) -> Result<(), String> {
        let (result, what_to_check) = match self {
            Login::Password(credentials) => (
                authenticate_with_password(credentials, exchange),
                "sasl.username and sasl.password",
            ),
            Login::Token(tokens) => (
                authenticate_with_token(tokens.current()?.message(), exchange),
                "the sasl.oauthbearer.* properties, and which issuer and audience the broker \
                 expects",
            ),
            Login::Kerberos(kerberos) => (
                kerberos.authenticate(host, exchange),
                "the ticket (`klist`), sasl.kerberos.service.name, and whether the GSSAPI module \
                 of Cyrus SASL is installed",
            ),
        };
        result.map_err(|why| format!("{why}; check {what_to_check}"))
    }

    pub(crate) fn librdkafka_properties(&self) -> Pairs {
        match self {
            Login::Password(credentials) => {
                let (username, password) = credentials.username_and_password();
                vec![("sasl.username", username.into()), ("sasl.password", password.into())]
            }
            Login::Token(_) => Vec::new(),
            Login::Kerberos(kerberos) => kerberos.librdkafka_properties(),
        }
    }

    pub(crate) fn java_properties(&self) -> Pairs {
        let kafka_class = |module| format!("org.apache.kafka.common.security.{module}LoginModule");
        let (class, options) = match self {
            Login::Password(credentials) => {
                let (username, password) = credentials.username_and_password();
                let module =
                    if self.mechanism() == "PLAIN" { "plain.Plain" } else { "scram.Scram" };
                (kafka_class(module), vec![("username", username), ("password", password)])
            }
            Login::Token(_) => (kafka_class("oauthbearer.OAuthBearer"), Vec::new()),
            Login::Kerberos(kerberos) => {
                ("com.sun.security.auth.module.Krb5LoginModule".into(), kerberos.java_options())
            }
        };
        let escaped =
            |value: &str| value.replace('\\', "\\\\").replace('"', "\\\"").replace('\n', "\\n");
        let options = options.iter().map(|(name, value)| format!(" {name}=\"{}\"", escaped(value)));
        vec![("sasl.jaas.config", format!("{class} required{};", options.collect::<String>()))]
    }
}

fn authenticate_with_password(
    credentials: &Credentials,
    exchange: Exchange<'_>,
) -> Result<(), String> {
    let (message, scram) = credentials.first_message();
    let challenge = exchange(message)?;
    // PLAIN has only one message.
    let Some(scram) = scram else { return Ok(()) };
    let proof = scram.prove(&challenge)?;
    let last_response = exchange(proof.message.clone().into_bytes())?;
    proof.check(&last_response)
}

fn authenticate_with_token(token: Vec<u8>, exchange: Exchange<'_>) -> Result<(), String> {
    let reason = exchange(token)?;
    if reason.is_empty() {
        return Ok(());
    }
    // The client has to acknowledge a refusal with the byte 1 (RFC 7628, section 3.2.3).
    let refused = exchange(vec![1]).err().unwrap_or_default();
    Err(format!("it refused the access token: {} {refused}", String::from_utf8_lossy(&reason)))
}
