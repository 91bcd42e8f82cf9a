//! Logs in to a broker with SASL, and again before the broker ends the session (KIP-368).

use crate::sasl::Credentials;
use crate::token::Tokens;
use bytes::Bytes;
use std::fmt;
use std::io;
use std::sync::Arc;
use std::time::{Duration, Instant};
use wire::api::key;
use wire::error::ErrorCode;
use wire::messages::{
    ApiVersionsRequest, ApiVersionsResponse, SaslAuthenticateRequest, SaslAuthenticateResponse,
    SaslHandshakeRequest, SaslHandshakeResponse,
};
use wire::{Encodable, Guarded, StrBytes};

/// Of all requests of a login. Apache Kafka's client reserves it for the same purpose, so that no other request has it.
pub const CORRELATION_ID: i32 = i32::MAX - 7;
/// Brokers refuse a new login in the first second of a session.
const RENEWAL_MIN: Duration = Duration::from_millis(1_100);

/// How a client proves its identity.
#[derive(Clone)]
pub enum Login {
    Password(Credentials),
    Token(Arc<Tokens>),
}

impl fmt::Display for Login {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Login::Password(credentials) => write!(f, "{credentials:?}"),
            Login::Token(_) => f.write_str(self.mechanism()),
        }
    }
}

impl Login {
    fn mechanism(&self) -> &'static str {
        match self {
            Login::Password(credentials) => credentials.mechanism(),
            Login::Token(_) => "OAUTHBEARER",
        }
    }

    /// The properties to check after a refusal.
    fn advice(&self) -> &'static str {
        match self {
            Login::Password(_) => "check sasl.username and sasl.password",
            Login::Token(_) => {
                "check the sasl.oauthbearer.* properties, and which issuer and audience the broker expects"
            }
        }
    }
}

/// A connection on which one request is answered after the other.
pub trait Exchange: Send {
    /// Both frames are without their lengths.
    fn exchange(&mut self, frame: &[u8]) -> impl Future<Output = io::Result<Bytes>> + Send;
}

/// The login of one connection.
pub struct Session {
    /// The version of SaslAuthenticate.
    version: i16,
    renew_at: Option<Instant>,
}

impl Session {
    /// Of a connection without SASL.
    pub fn anonymous() -> Session {
        Session { version: 0, renew_at: None }
    }

    pub async fn begin(login: &Login, broker: &mut impl Exchange) -> Result<Session, String> {
        let answer = versions(broker).await?;
        let known = answer.api_keys.iter().find(|api| api.api_key == key::SASL_AUTHENTICATE);
        // Since version 1 the answer has the lifetime of the session.
        let version = known.map_or(0, |api| api.max_version.min(1));
        let mut session = Session { version, renew_at: None };
        session.renew(login, broker).await?;
        Ok(session)
    }

    pub fn must_be_renewed(&self) -> bool {
        self.renew_at.is_some_and(|at| Instant::now() >= at)
    }

    pub async fn renew(&mut self, login: &Login, broker: &mut impl Exchange) -> Result<(), String> {
        let mechanism = StrBytes::from_static_str(login.mechanism());
        let request = SaslHandshakeRequest::default().with_mechanism(mechanism);
        let answer: SaslHandshakeResponse = ask(broker, key::SASL_HANDSHAKE, 1, &request).await?;
        if answer.error_code != 0 {
            let offered: Vec<&str> = answer.mechanisms.iter().map(|one| one.as_str()).collect();
            if offered.is_empty() {
                return Err("this listener does not use SASL; check security.protocol".to_string());
            }
            return Err(format!(
                "it does not accept sasl.mechanism {}, but {}",
                login.mechanism(),
                offered.join(", ")
            ));
        }
        let lifetime_ms = match login {
            Login::Password(credentials) => self.prove(credentials, broker).await,
            Login::Token(tokens) => self.present(&tokens.message().await?, broker).await,
        };
        let lifetime_ms = lifetime_ms.map_err(|why| format!("{why}; {}", login.advice()))?;
        // With 0 it does not expire. Apache Kafka's client renews it after 85 % of its lifetime or later.
        let lifetime = u64::try_from(lifetime_ms).ok().filter(|lifetime| *lifetime > 0);
        let renewed_after = lifetime.map(|ms| Duration::from_millis(ms) * 17 / 20);
        self.renew_at = renewed_after.map(|after| Instant::now() + after.max(RENEWAL_MIN));
        Ok(())
    }

    /// Logs in with a password, and returns the lifetime of the session.
    async fn prove(
        &self,
        credentials: &Credentials,
        broker: &mut impl Exchange,
    ) -> Result<i64, String> {
        let (message, scram) = credentials.first_message();
        let answer = self.authenticate(broker, message).await?;
        let Some(scram) = scram else { return Ok(answer.session_lifetime_ms) };
        let proof = scram.prove(&answer.auth_bytes)?;
        let answer = self.authenticate(broker, proof.message.clone().into_bytes()).await?;
        proof.check(&answer.auth_bytes)?;
        Ok(answer.session_lifetime_ms)
    }

    /// Logs in with a token, and returns the lifetime of the session.
    async fn present(&self, message: &[u8], broker: &mut impl Exchange) -> Result<i64, String> {
        let answer = self.authenticate(broker, message.to_vec()).await?;
        if answer.auth_bytes.is_empty() {
            return Ok(answer.session_lifetime_ms);
        }
        // The reason of a refusal, which the client has to acknowledge (RFC 7628, section 3.2.3).
        let reason = String::from_utf8_lossy(&answer.auth_bytes).into_owned();
        let refused = self.authenticate(broker, vec![1]).await.err().unwrap_or_default();
        Err(format!("it refused the access token: {reason} {refused}"))
    }

    async fn authenticate(
        &self,
        broker: &mut impl Exchange,
        message: Vec<u8>,
    ) -> Result<SaslAuthenticateResponse, String> {
        let request = SaslAuthenticateRequest::default().with_auth_bytes(message.into());
        let answer: SaslAuthenticateResponse =
            ask(broker, key::SASL_AUTHENTICATE, self.version, &request).await?;
        if answer.error_code == 0 {
            return Ok(answer);
        }
        let code = ErrorCode::from_code(answer.error_code);
        let code =
            code.map_or_else(|| answer.error_code.to_string(), |code| code.name().to_string());
        let message = answer.error_message.filter(|text| !text.is_empty());
        Err(code + &message.map(|text| format!(": {text}")).unwrap_or_default())
    }
}

/// The versions that a broker supports, which it tells before a login too.
pub async fn versions(broker: &mut impl Exchange) -> Result<ApiVersionsResponse, String> {
    ask(broker, key::API_VERSIONS, 0, &ApiVersionsRequest::default()).await
}

async fn ask<Q: Encodable + Sync, A: Guarded>(
    broker: &mut impl Exchange,
    api_key: i16,
    version: i16,
    request: &Q,
) -> Result<A, String> {
    let frame = wire::frame::encode_request(api_key, version, CORRELATION_ID, "highwater", request);
    let frame = frame.map_err(|error| error.to_string())?;
    let answer = broker.exchange(&frame).await;
    let mut answer = answer.map_err(|error| match error.kind() {
        io::ErrorKind::UnexpectedEof | io::ErrorKind::ConnectionReset => {
            "it closed the connection instead of answering; check security.protocol".to_string()
        }
        _ => error.to_string(),
    })?;
    let head = wire::frame::read_response_head(&mut answer, api_key, version);
    head.map_err(|error| error.to_string())?;
    wire::frame::decode(&mut answer, version).map_err(|error| error.to_string())
}
