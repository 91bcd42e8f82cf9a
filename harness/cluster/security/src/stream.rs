//! A blocking connection, with or without TLS, and the exchange of SASL messages over it.

use rustls::pki_types::ServerName;
use rustls::{ClientConfig, ClientConnection};
use std::io::{self, Read, Write};
use std::net::TcpStream;
use std::sync::Arc;

/// Sends a message of SASL to the broker, and returns the broker's.
pub type Exchange<'a> = &'a mut dyn FnMut(Vec<u8>) -> Result<Vec<u8>, String>;

/// A blocking TCP connection, with TLS if the cluster demands it.
pub struct Stream {
    socket: TcpStream,
    tls: Option<ClientConnection>,
}

impl Stream {
    pub(crate) fn new(
        socket: TcpStream,
        host: &str,
        tls: Option<Arc<ClientConfig>>,
    ) -> io::Result<Stream> {
        let encrypt = |config| {
            let name = ServerName::try_from(host.to_string()).map_err(io::Error::other)?;
            ClientConnection::new(config, name).map_err(io::Error::other)
        };
        Ok(Stream { socket, tls: tls.map(encrypt).transpose()? })
    }

    /// Whether it uses TLS. The handshake may not be complete yet.
    pub fn is_encrypted(&self) -> bool {
        self.tls.is_some()
    }

    /// The underlying socket, on which the caller can set timeouts.
    pub fn socket(&self) -> &TcpStream {
        &self.socket
    }

    /// Completes the handshake of TLS. After a timeout of the socket it can be called again.
    ///
    /// # Errors
    /// The socket fails or times out, or one side rejects the other's certificate.
    pub fn handshake(&mut self) -> io::Result<()> {
        while let Some(tls) = self.tls.as_mut().filter(|tls| tls.is_handshaking()) {
            tls.complete_io(&mut self.socket)?;
        }
        Ok(())
    }

    /// Like [`Read::read`]. Returns 0 if the broker has closed the connection, also abruptly.
    ///
    /// # Errors
    /// The socket fails or times out, or the broker violates TLS.
    pub fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let Some(tls) = &mut self.tls else { return self.socket.read(buffer) };
        match rustls::Stream::new(tls, &mut self.socket).read(buffer) {
            // A killed broker sends no close_notify, and Kafka's frames have a length.
            Err(error) if error.kind() == io::ErrorKind::UnexpectedEof => Ok(0),
            result => result,
        }
    }

    /// Returns when the socket has all bytes: TLS buffers none of them.
    ///
    /// # Errors
    /// The socket fails or times out, or the handshake of TLS fails.
    pub fn write_all(&mut self, bytes: &[u8]) -> io::Result<()> {
        let Some(tls) = &mut self.tls else { return self.socket.write_all(bytes) };
        let mut stream = rustls::Stream::new(tls, &mut self.socket);
        stream.write_all(bytes).and_then(|()| stream.flush())
    }
}
