//! Opens connections to brokers: TCP, TLS, SASL.

use crate::login::{self, Exchange, Session};
use crate::security::Security;
use bytes::Bytes;
use std::io;
use std::time::Duration;
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio_rustls::TlsConnector;
use tokio_rustls::rustls::pki_types::ServerName;

/// From the connection attempt to the end of the authentication.
pub const OPENS_WITHIN: Duration = Duration::from_secs(10);
/// From the connection attempt of a check to the response to its request.
const RESPONDS_WITHIN: Duration = Duration::from_secs(5);
/// Longer messages are not part of an authentication.
pub const ANSWER_BYTES_MAX: u32 = 1 << 20;

/// A connection whose broker waits for requests.
pub trait Upstream: AsyncRead + AsyncWrite + Unpin + Send {}
impl<T: AsyncRead + AsyncWrite + Unpin + Send> Upstream for T {}

/// `broker`: `host:port`.
pub async fn open(
    broker: &str,
    security: &Security,
) -> Result<(Box<dyn Upstream>, Session), String> {
    let opened = tokio::time::timeout(OPENS_WITHIN, open_securely(broker, security));
    let seconds = OPENS_WITHIN.as_secs();
    opened.await.unwrap_or_else(|_| Err(format!("no connection within {seconds} s")))
}

/// Opens a connection and waits for the response to a request.
pub async fn check(broker: &str, security: &Security) -> Result<(), String> {
    let check = async {
        let (mut upstream, _) = open_securely(broker, security).await?;
        login::versions(&mut NewConnection(upstream.as_mut())).await.map(drop)
    };
    let seconds = RESPONDS_WITHIN.as_secs();
    let silent =
        || format!("it does not respond within {seconds} s: it is stopped, overloaded or cut off");
    tokio::time::timeout(RESPONDS_WITHIN, check).await.unwrap_or_else(|_| Err(silent()))
}

async fn open_securely(
    broker: &str,
    security: &Security,
) -> Result<(Box<dyn Upstream>, Session), String> {
    let tcp = TcpStream::connect(broker).await.map_err(|error| error.to_string())?;
    let _ = tcp.set_nodelay(true);
    let mut upstream: Box<dyn Upstream> = match &security.tls {
        None => Box::new(tcp),
        Some(config) => {
            let host = broker.rsplit_once(':').map_or(broker, |(host, _)| host);
            let host = host.trim_matches(['[', ']']).to_string();
            let name = ServerName::try_from(host).map_err(|error| error.to_string())?;
            let encrypted = TlsConnector::from(config.clone()).connect(name, tcp).await;
            Box::new(encrypted.map_err(|error| {
                format!("the TLS handshake failed: {error}; check the ssl.* properties, and whether this is a TLS listener")
            })?)
        }
    };
    let session = match &security.login {
        None => Session::anonymous(),
        Some(login) => Session::begin(login, &mut NewConnection(upstream.as_mut())).await?,
    };
    Ok((upstream, session))
}

/// A connection that no client uses yet.
struct NewConnection<'a>(&'a mut dyn Upstream);

impl Exchange for NewConnection<'_> {
    async fn exchange(&mut self, frame: &[u8]) -> io::Result<Bytes> {
        write_frame(self.0, frame).await?;
        let length = self.0.read_u32().await?;
        if length > ANSWER_BYTES_MAX {
            return Err(io::Error::other("the answer is not one of Kafka's protocol"));
        }
        let mut answer = vec![0; length as usize];
        self.0.read_exact(&mut answer).await?;
        Ok(Bytes::from(answer))
    }
}

pub async fn write_frame(
    to: &mut (impl AsyncWrite + Unpin + ?Sized),
    frame: &[u8],
) -> io::Result<()> {
    to.write_u32(frame.len() as u32).await?;
    to.write_all(frame).await?;
    to.flush().await
}
