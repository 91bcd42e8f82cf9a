//! What a cluster demands of its clients, TLS and SASL, in the form that each kind of client needs.
//!
//! The user's properties are read and checked once. librdkafka and Java get them as properties of
//! their own TLS and SASL, with all certificates and keys in PEM format. The admin client gets a
//! [`Stream`] and a [`Login`]. All share one source of access tokens.
#![allow(clippy::disallowed_methods, reason = "tokens expire in real time")]

mod kerberos;
mod login;
mod password;
mod pem;
mod stream;
mod tls;
mod token;

pub use login::Login;
pub use stream::Stream;
pub use token::{AccessToken, ReadSecret, Tokens};

use std::collections::BTreeMap;
use std::net::TcpStream;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::{fmt, io};
use tls::Tls;

/// The values of a client's properties, by name.
pub type Properties = BTreeMap<String, String>;

/// The TLS settings and the SASL login of a cluster's clients. The default has neither.
#[derive(Clone, Default)]
pub struct Security {
    tls: Option<Arc<Tls>>,
    login: Option<Arc<Login>>,
}

impl Security {
    /// Reads and checks the user's properties, which have librdkafka's names. `token` reads
    /// `sasl.oauthbearer.token`, if the user has set it.
    ///
    /// # Errors
    /// A property is missing or wrong. The error names it, and never the value of a secret.
    pub fn from_properties(
        properties: &Properties,
        token: Option<ReadSecret>,
    ) -> Result<Security, String> {
        let protocol = properties.get("security.protocol").map(|name| name.to_ascii_lowercase());
        let (encrypts, authenticates) = match protocol.as_deref().unwrap_or("plaintext") {
            "plaintext" => (false, false),
            "ssl" => (true, false),
            "sasl_plaintext" => (false, true),
            "sasl_ssl" => (true, true),
            other => {
                return Err(format!(
                    "unknown security.protocol `{other}`; use SSL, SASL_SSL, \
                     SASL_PLAINTEXT or PLAINTEXT"
                ));
            }
        };
        let tls = encrypts.then(|| Tls::from_properties(properties)).transpose()?;
        let login = authenticates.then(|| Login::from_properties(properties, token)).transpose()?;
        Ok(Security { tls: tls.map(Arc::new), login: login.map(Arc::new) })
    }

    /// Whether the cluster demands neither TLS nor SASL.
    pub fn is_none(&self) -> bool {
        self.tls.is_none() && self.login.is_none()
    }

    /// `None`: the cluster does not use SASL.
    pub fn login(&self) -> Option<&Login> {
        self.login.as_deref()
    }

    /// The source of access tokens. With OAUTHBEARER, clients need it besides their properties.
    pub fn tokens(&self) -> Option<Arc<Tokens>> {
        match self.login()? {
            Login::Token(tokens) => Some(tokens.clone()),
            _ => None,
        }
    }

    /// Encrypts a new connection to this host, if the cluster demands it.
    ///
    /// # Errors
    /// With TLS, `host` is neither a DNS name nor an IP address.
    pub fn stream(&self, socket: TcpStream, host: &str) -> io::Result<Stream> {
        Stream::new(socket, host, self.tls.as_ref().map(|tls| tls.config.clone()))
    }

    /// The properties for librdkafka. They contain secrets, and may name a file that exists only
    /// as long as this value or a clone of it.
    pub fn librdkafka_properties(&self) -> Properties {
        self.properties(Tls::librdkafka_properties, Login::librdkafka_properties)
    }

    /// The properties for a Java client. They contain secrets.
    pub fn java_properties(&self) -> Properties {
        self.properties(Tls::java_properties, Login::java_properties)
    }

    fn properties(
        &self,
        tls_pairs: fn(&Tls) -> Pairs,
        login_pairs: fn(&Login) -> Pairs,
    ) -> Properties {
        let protocol = match (&self.login, &self.tls) {
            (None, None) => return Properties::new(),
            (None, Some(_)) => "SSL",
            (Some(_), None) => "SASL_PLAINTEXT",
            (Some(_), Some(_)) => "SASL_SSL",
        };
        let mut pairs = vec![("security.protocol", protocol.to_string())];
        if let Some(tls) = self.tls.as_deref() {
            pairs.extend(tls_pairs(tls));
        }
        if let Some(login) = self.login() {
            pairs.push(("sasl.mechanism", login.mechanism().to_string()));
            pairs.extend(login_pairs(login));
        }
        pairs.into_iter().map(|(name, value)| (name.to_string(), value)).collect()
    }
}

/// Properties of a client.
type Pairs = Vec<(&'static str, String)>;

/// What clients have to do after the connection is open.
impl fmt::Display for Security {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match (&self.tls, &self.login) {
            (None, None) => f.write_str("without TLS and SASL"),
            (Some(_), None) => f.write_str("TLS"),
            (None, Some(login)) => write!(f, "{login}"),
            (Some(_), Some(login)) => write!(f, "TLS, {login}"),
        }
    }
}

/// Without secrets.
impl fmt::Debug for Security {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

#[cfg(test)]
mod tests;
