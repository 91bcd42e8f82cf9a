//! The access token of OAUTHBEARER: one that the user provides, or those of a token endpoint (the
//! client-credentials grant, KIP-768).
//!
//! Guarantees: a token is replaced after four fifths of its lifetime, with one request for all
//! connections. If that fails, the old token is used until it expires. No error contains a token or
//! a secret.

use crate::lock;
use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use rustls::pki_types::CertificateDer;
use serde::Deserialize;
use std::collections::BTreeMap;
use std::error::Error;
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant, SystemTime};

/// Reads a secret from where the user keeps it. It may block.
pub type ReadSecret = Arc<dyn Fn() -> Result<String, String> + Send + Sync>;

const PREFIX: &str = "sasl.oauthbearer.";
/// The assumed lifetime of a token that does not say when it expires.
const LIFETIME_UNKNOWN: Duration = Duration::from_secs(60);
/// Longer lifetimes count as this one, so that no time overflows.
const LIFETIME_MAX: Duration = Duration::from_secs(86_400);
/// After a failure, the source is not asked again for this time.
const RETRY_BACKOFF: Duration = Duration::from_secs(2);
const ENDPOINT_TIMEOUT: Duration = Duration::from_secs(8);

/// Keeps the current token, and obtains the next one from its source.
pub struct Tokens {
    source: Source,
    extensions: Vec<(String, String)>,
    latest: Mutex<Option<Token>>,
    /// When and why the last attempt to obtain a token failed. Locked during an attempt.
    failure: Mutex<Option<(Instant, String)>>,
}

/// What a client presents to a broker.
pub struct AccessToken {
    pub text: String,
    pub expires_wall_ms: i64,
    /// Further pairs for the broker (KIP-342).
    pub extensions: Vec<(String, String)>,
}

enum Source {
    Provided(ReadSecret),
    Endpoint(Endpoint),
}

struct Endpoint {
    authorities: Vec<CertificateDer<'static>>,
    url: String,
    client_id: String,
    client_secret: String,
    scope: Option<String>,
}

struct Token {
    text: String,
    obtained: SystemTime,
    lifetime: Duration,
}

/// The response of a token endpoint (RFC 6749, sections 5.1 and 5.2).
#[derive(Default, Deserialize)]
#[serde(default)]
struct TokenResponse {
    access_token: Option<String>,
    expires_in: Option<u64>,
    error: Option<String>,
    error_description: Option<String>,
}

impl Tokens {
    /// `provided`: reads `sasl.oauthbearer.token`, if the user has set it.
    pub(crate) fn from_properties(
        properties: &BTreeMap<String, String>,
        provided: Option<ReadSecret>,
        authorities: &[CertificateDer<'static>],
    ) -> Result<Tokens, String> {
        let get = |name: &str| properties.get(&format!("{PREFIX}{name}")).cloned();
        let source = match (provided, get("token.endpoint.url")) {
            (Some(read), None) => Source::Provided(read),
            (None, Some(url)) => {
                let required =
                    |name: &str| get(name).ok_or_else(|| format!("{PREFIX}{name} is missing"));
                Source::Endpoint(Endpoint {
                    authorities: authorities.to_vec(),
                    url,
                    client_id: required("client.id")?,
                    client_secret: required("client.secret")?,
                    scope: get("scope"),
                })
            }
            _ => {
                return Err(format!(
                    "OAUTHBEARER takes either {PREFIX}token or {PREFIX}token.endpoint.url"
                ));
            }
        };
        let extensions = parse_extensions(&get("extensions").unwrap_or_default())?;
        Ok(Tokens { source, extensions, latest: Mutex::default(), failure: Mutex::default() })
    }

    /// Returns a valid token. Blocks while this caller obtains a new one, or while another caller
    /// does and the old one has expired.
    ///
    /// # Errors
    /// There is no valid token, and the last attempt to obtain one has failed.
    pub fn current(&self) -> Result<AccessToken, String> {
        // While another thread obtains a token, only a caller without a valid one waits for it.
        let mut failure = match (self.failure.try_lock().ok(), self.unexpired()) {
            (Some(failure), _) => failure,
            (None, Some(valid)) => return Ok(valid),
            (None, None) => lock(&self.failure),
        };
        if let Some(token) = self.fresh() {
            return Ok(token);
        }
        if let Some((_, why)) = failure.as_ref().filter(|(at, _)| at.elapsed() < RETRY_BACKOFF) {
            return self.unexpired().ok_or_else(|| why.clone());
        }
        match self.obtain() {
            Ok(token) => {
                *failure = None;
                Ok(self.for_clients(lock(&self.latest).insert(token)))
            }
            Err(why) => {
                let is_first = failure.replace((Instant::now(), why.clone())).is_none();
                if is_first && lock(&self.latest).is_some() {
                    tracing::warn!(%why, "cannot replace the access token");
                }
                self.unexpired().ok_or(why)
            }
        }
    }

    /// Why no client can log in now. It does not block.
    pub fn problem(&self) -> Option<String> {
        let (_, why) = self.failure.try_lock().ok()?.clone()?;
        let has_expired = self.unexpired().is_none();
        has_expired.then(|| format!("the access token has expired, and there is no new one: {why}"))
    }

    /// The latest token, unless it is due to be replaced.
    fn fresh(&self) -> Option<AccessToken> {
        self.younger_than(4, 5)
    }

    fn unexpired(&self) -> Option<AccessToken> {
        self.younger_than(1, 1)
    }

    /// The latest token, unless the fraction `part / whole` of its lifetime has passed.
    fn younger_than(&self, part: u32, whole: u32) -> Option<AccessToken> {
        let is_young = |token: &&Token| {
            token.obtained.elapsed().unwrap_or_default() < token.lifetime * part / whole
        };
        lock(&self.latest).as_ref().filter(is_young).map(|token| self.for_clients(token))
    }

    fn for_clients(&self, token: &Token) -> AccessToken {
        let expires = (token.obtained + token.lifetime).duration_since(SystemTime::UNIX_EPOCH);
        let expires_wall_ms = expires.unwrap_or_default().as_millis() as i64;
        AccessToken {
            text: token.text.clone(),
            expires_wall_ms,
            extensions: self.extensions.clone(),
        }
    }

    fn obtain(&self) -> Result<Token, String> {
        let (text, lifetime) = match &self.source {
            Source::Endpoint(endpoint) => endpoint.request()?,
            Source::Provided(read) => {
                let text = read()?;
                let lifetime = lifetime_of(&text);
                if lifetime == Some(Duration::ZERO) {
                    return Err(format!(
                        "{PREFIX}token has expired; a file or command can provide a new one during \
                         a run"
                    ));
                }
                (text, lifetime)
            }
        };
        // A control character would add pairs to the message.
        let is_valid = |c: char| c.is_ascii_alphanumeric() || "-._~+/=".contains(c);
        if text.is_empty() || !text.chars().all(is_valid) {
            return Err("the access token has characters that RFC 6750 does not allow".to_string());
        }
        secrets::register(&text);
        let lifetime = lifetime.unwrap_or(LIFETIME_UNKNOWN).min(LIFETIME_MAX);
        Ok(Token { text, obtained: SystemTime::now(), lifetime })
    }
}

impl AccessToken {
    /// The client's first message (RFC 7628, section 3.1).
    pub(crate) fn message(&self) -> Vec<u8> {
        let pairs = self.extensions.iter().map(|(name, value)| format!("\u{1}{name}={value}"));
        format!("n,,\u{1}auth=Bearer {}{}\u{1}\u{1}", self.text, pairs.collect::<String>()).into()
    }
}

impl Endpoint {
    /// A token, and its lifetime if it is known.
    fn request(&self) -> Result<(String, Option<Duration>), String> {
        let failed = |why: String| format!("the token endpoint {}: {why}", self.host());
        let mut form = vec![("grant_type", "client_credentials")];
        form.extend(self.scope.as_deref().map(|scope| ("scope", scope)));
        // Each request has its own client: a client has a thread, and a process with several
        // threads cannot enter a user namespace.
        let client = http_client(&self.authorities)?;
        let request = client.post(&self.url).form(&form);
        // RFC 6749 URL-encodes the secret, but by default Apache Kafka and librdkafka do not.
        let request = request.basic_auth(&self.client_id, Some(&self.client_secret));
        let response = request.send().map_err(|error| failed(causes(error)))?;
        let status = response.status();
        let body = response.bytes().map_err(|error| failed(causes(error)))?;
        let response: TokenResponse = serde_json::from_slice(&body).unwrap_or_default();
        match response.access_token.filter(|_| status.is_success()) {
            Some(text) => {
                let announced = response.expires_in.map(Duration::from_secs);
                // Brokers check the token's own claim. If that has passed, this machine's clock is
                // wrong.
                let claimed = lifetime_of(&text).filter(|lifetime| !lifetime.is_zero());
                let lifetime = announced.into_iter().chain(claimed).min();
                Ok((text, lifetime))
            }
            None => {
                let reasons = [response.error, response.error_description];
                let reasons: Vec<String> = reasons.into_iter().flatten().collect();
                let advice = "check sasl.oauthbearer.client.id, client.secret and scope";
                Err(failed(format!("{status} {}; {advice}", reasons.join(": "))))
            }
        }
    }

    /// The address without user, path and query, which may contain secrets.
    fn host(&self) -> String {
        let host = reqwest::Url::parse(&self.url).ok().and_then(|url| {
            let port = url.port().map(|port| format!(":{port}")).unwrap_or_default();
            url.host_str().map(|host| format!("{host}{port}"))
        });
        host.unwrap_or_else(|| "(not a URL)".to_string())
    }
}

fn http_client(authorities: &[CertificateDer<'_>]) -> Result<reqwest::blocking::Client, String> {
    let mut trusted = http_client::system_authorities();
    for authority in authorities {
        trusted.add(authority.clone()).map_err(|error| format!("https.ca.location: {error}"))?;
    }
    http_client::builder(trusted).timeout(ENDPOINT_TIMEOUT).build().map_err(causes)
}

/// The error with its causes, and without the URL.
fn causes(error: reqwest::Error) -> String {
    let error = error.without_url();
    let mut text = error.to_string();
    let mut cause = error.source();
    while let Some(error) = cause {
        text += &format!(": {error}");
        cause = error.source();
    }
    text
}

/// The time until a JSON Web Token expires; `None`: it does not say, or is of another kind.
fn lifetime_of(token: &str) -> Option<Duration> {
    let claims = URL_SAFE_NO_PAD.decode(token.split('.').nth(1)?.trim_end_matches('=')).ok()?;
    let claims: serde_json::Value = serde_json::from_slice(&claims).ok()?;
    let expires = Duration::try_from_secs_f64(claims["exp"].as_f64()?).ok()?;
    let now = SystemTime::now().duration_since(SystemTime::UNIX_EPOCH).ok()?;
    Some(expires.saturating_sub(now))
}

/// Parses librdkafka's list of extensions: `name=value,name=value`.
fn parse_extensions(text: &str) -> Result<Vec<(String, String)>, String> {
    let is_valid = |(name, value): &(&str, &str)| {
        let is_name = !name.is_empty() && name.chars().all(|c| c.is_ascii_alphabetic());
        is_name && *name != "auth" && !value.is_empty() && !value.contains(char::is_control)
    };
    let parse = |pair: &str| match pair.split_once('=').filter(is_valid) {
        Some((name, value)) => Ok((name.to_string(), value.to_string())),
        None => Err(format!("{PREFIX}extensions: `{pair}` is not name=value")),
    };
    text.split(',').filter(|pair| !pair.is_empty()).map(parse).collect()
}

#[cfg(test)]
mod tests;
