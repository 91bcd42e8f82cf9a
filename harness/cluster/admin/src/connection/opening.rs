//! Opens a connection: connects, performs the TLS handshake, asks for the broker's versions, and
//! logs in with SASL.

use super::{AdminError, Api, Connection, Versions, is_timeout_or_interruption};
use running_time::Instant;
use security::{Login, Security};
use std::collections::BTreeMap;
use std::io::{self, ErrorKind};
use std::net::{TcpStream, ToSocketAddrs};
use std::time::Duration;
use wire::StrBytes;
use wire::error::ErrorCode;
use wire::messages::{
    SaslAuthenticateRequest, SaslAuthenticateResponse, SaslHandshakeRequest, SaslHandshakeResponse,
};

const SASL_HANDSHAKE: Api = Api::new(17, "SaslHandshake", 1, 1);
/// Since version 1 the response has the lifetime of the session.
const SASL_AUTHENTICATE: Api = Api::new(36, "SaslAuthenticate", 0, 1);
/// The shortest timeout for a step of a login. The broker has already responded by then, and may
/// have to ask a directory service; with a shorter timeout the client would repeat the login for
/// ever.
const LOGIN_TIMEOUT_MIN: Duration = Duration::from_secs(2);

/// An older handshake is not continued: the broker may have restarted since.
const HANDSHAKE_AGE_MAX: Duration = Duration::from_secs(10);

pub(super) struct Opener {
    security: Security,
    /// By address, the TLS handshakes that have timed out, and when they began. If each attempt
    /// began a new one, a client with a short timeout would never reach a busy broker, and would
    /// make it busier.
    unfinished: BTreeMap<String, (Instant, Connection)>,
}

impl Opener {
    pub fn new(security: Security) -> Opener {
        Opener { security, unfinished: BTreeMap::new() }
    }

    pub fn open(
        &mut self,
        address: &str,
        timeout: Duration,
    ) -> Result<(Connection, Versions), AdminError> {
        let mut connection = self.connect_and_encrypt(address, timeout)?;
        let login_timeout = timeout.max(LOGIN_TIMEOUT_MIN);
        let has_responded = connection.stream.is_encrypted();
        let versions =
            connection.negotiate(address, if has_responded { login_timeout } else { timeout })?;
        if let Some(login) = self.security.login() {
            let offered = versions.get(&SASL_AUTHENTICATE.key).map_or(0, |(_, high)| *high);
            connection.choose_mechanism(address, login_timeout, login.mechanism())?;
            connection.authenticate(
                address,
                login_timeout,
                offered.min(SASL_AUTHENTICATE.max),
                login,
            )?;
        }
        Ok((connection, versions))
    }

    /// A connection after TCP and, if the cluster demands it, TLS.
    fn connect_and_encrypt(
        &mut self,
        address: &str,
        timeout: Duration,
    ) -> Result<Connection, AdminError> {
        let failed = |error| handshake_error(address, timeout, &error);
        self.unfinished.retain(|_, (began, _)| began.elapsed() < HANDSHAKE_AGE_MAX);
        let earlier = self.unfinished.remove(address);
        let is_resumed = earlier.is_some();
        let (began, mut connection) = match earlier {
            Some(earlier) => earlier,
            None => {
                let stream = self
                    .security
                    .stream(dial(address, timeout)?, host_of(address))
                    .map_err(failed)?;
                (Instant::now(), Connection { stream, replace_at: None, correlation_id: 0 })
            }
        };
        match connection.handshake(timeout) {
            Ok(()) => Ok(connection),
            Err(error) if error.kind() == ErrorKind::TimedOut => {
                self.unfinished.insert(address.to_string(), (began, connection));
                Err(failed(error))
            }
            // The failure of an earlier attempt says nothing about the broker now.
            Err(_) if is_resumed => self.connect_and_encrypt(address, timeout),
            Err(error) => Err(failed(error)),
        }
    }
}

fn dial(address: &str, timeout: Duration) -> Result<TcpStream, AdminError> {
    let unreachable = |reason| AdminError::Unreachable { address: address.to_string(), reason };
    let mut last = "the host name has no address".to_string();
    for socket in address.to_socket_addrs().map_err(|error| unreachable(error.to_string()))? {
        match TcpStream::connect_timeout(&socket, timeout) {
            Ok(socket) => {
                let _ = socket.set_nodelay(true);
                return Ok(socket);
            }
            Err(error) => last = error.to_string(),
        }
    }
    Err(unreachable(last))
}

impl Connection {
    /// Whether it can still be used: `false` if its SASL session is about to expire.
    pub(super) fn has_session(&self) -> bool {
        self.replace_at.is_none_or(|at| std::time::Instant::now() < at)
    }

    fn handshake(&mut self, timeout: Duration) -> io::Result<()> {
        let began = Instant::now();
        self.stream.socket().set_write_timeout(Some(timeout))?;
        while let Some(left) = timeout.checked_sub(began.elapsed()).filter(|left| !left.is_zero()) {
            self.stream.socket().set_read_timeout(Some(left))?;
            match self.stream.handshake() {
                Err(error) if is_timeout_or_interruption(&error) => {}
                result => return result,
            }
        }
        Err(ErrorKind::TimedOut.into())
    }

    fn choose_mechanism(
        &mut self,
        address: &str,
        timeout: Duration,
        mechanism: &'static str,
    ) -> Result<(), AdminError> {
        let request =
            SaslHandshakeRequest::default().with_mechanism(StrBytes::from_static_str(mechanism));
        let response: SaslHandshakeResponse = self
            .exchange(address, timeout, SASL_HANDSHAKE, SASL_HANDSHAKE.max, &request)
            .map_err(during_login)?;
        let offered: Vec<&str> = response.mechanisms.iter().map(|name| name.as_str()).collect();
        let reason = match response.error_code {
            0 => return Ok(()),
            _ if offered.is_empty() => {
                "this listener does not use SASL; check security.protocol".into()
            }
            _ => {
                format!("it does not accept sasl.mechanism {mechanism}, but {}", offered.join(", "))
            }
        };
        Err(AdminError::Login { address: address.to_string(), reason })
    }

    fn authenticate(
        &mut self,
        address: &str,
        timeout: Duration,
        version: i16,
        login: &Login,
    ) -> Result<(), AdminError> {
        // `Login::authenticate` passes on only the text of an error, so the error is kept here.
        let mut connection_error = None;
        let result = login.authenticate(host_of(address), &mut |message| {
            let request = SaslAuthenticateRequest::default().with_auth_bytes(message.into());
            let response: SaslAuthenticateResponse = self
                .exchange(address, timeout, SASL_AUTHENTICATE, version, &request)
                .map_err(|error| connection_error.insert(during_login(error)).to_string())?;
            self.replace_at = renewal_time(response.session_lifetime_ms);
            message_of(response)
        });
        result.map_err(|reason| {
            connection_error.unwrap_or(AdminError::Login { address: address.to_string(), reason })
        })
    }
}

/// When to replace a session that begins now: after 85 % of its lifetime, as Apache Kafka's client
/// does. `None`: it does not expire, which a lifetime of 0 means.
fn renewal_time(lifetime_ms: i64) -> Option<std::time::Instant> {
    let lifetime_ms = u32::try_from(lifetime_ms).ok().filter(|ms| *ms > 0)?;
    Some(std::time::Instant::now() + Duration::from_millis(lifetime_ms.into()) * 85 / 100)
}

fn during_login(mut error: AdminError) -> AdminError {
    if let AdminError::Unreachable { reason, .. } = &mut error {
        reason.push_str(" during the login with SASL (see the broker's log)");
    }
    error
}

fn host_of(address: &str) -> &str {
    address.rsplit_once(':').map_or(address, |(host, _)| host).trim_matches(['[', ']'])
}

fn handshake_error(address: &str, timeout: Duration, error: &io::Error) -> AdminError {
    let address = address.to_string();
    let reason = format!(
        "the TLS handshake failed: {error}; check the ssl.* properties, \
         and whether this is a TLS listener"
    );
    match error.kind() {
        ErrorKind::TimedOut => AdminError::TimedOut {
            address,
            api: "the TLS handshake",
            within_ms: timeout.as_millis(),
        },
        ErrorKind::InvalidData => AdminError::Login { address, reason },
        _ => AdminError::Unreachable { address, reason },
    }
}

/// The broker's next SASL message, or its error as text.
fn message_of(response: SaslAuthenticateResponse) -> Result<Vec<u8>, String> {
    if response.error_code == 0 {
        return Ok(response.auth_bytes.to_vec());
    }
    let code = ErrorCode::from_code(response.error_code);
    let code = code.map_or_else(|| response.error_code.to_string(), |code| code.name().to_string());
    let message = response.error_message.filter(|text| !text.is_empty());
    Err(code + &message.map(|text| format!(": {text}")).unwrap_or_default())
}
