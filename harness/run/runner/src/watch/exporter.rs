//! Serves the latest metrics to Prometheus until the process exits, at every path.

use std::io::{self, BufRead, BufReader, Read, Write};
use std::net::{SocketAddr, TcpListener, TcpStream};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

const TIMEOUT: Duration = Duration::from_secs(2);
const REQUEST_BYTES_MAX: u64 = 16 * 1024;

/// An HTTP server for the metrics of a watch. Dropping it does not stop the server.
pub struct Exporter {
    pub address: SocketAddr,
    text: Arc<Mutex<String>>,
}

impl Exporter {
    /// Listens at `HOST:PORT`. Responses are empty until the watch publishes its first metrics.
    ///
    /// # Errors
    /// The address cannot be bound, or the operating system refuses a thread.
    pub fn start(address: &str) -> io::Result<Exporter> {
        let listener = TcpListener::bind(address)?;
        let exporter = Exporter { address: listener.local_addr()?, text: Arc::default() };
        let text = exporter.text.clone();
        std::thread::Builder::new().name("exporter".into()).spawn(move || {
            for stream in listener.incoming().flatten() {
                let body = text.lock().unwrap_or_else(PoisonError::into_inner).clone();
                // The error is ignored: Prometheus itself reports a scrape that failed.
                let _ = respond(&stream, &body);
            }
        })?;
        Ok(exporter)
    }

    pub(crate) fn publish(&self, text: String) {
        *self.text.lock().unwrap_or_else(PoisonError::into_inner) = text;
    }
}

fn respond(mut stream: &TcpStream, body: &str) -> io::Result<()> {
    stream.set_read_timeout(Some(TIMEOUT))?;
    // Reads and ignores the head of the request, which ends with an empty line.
    for line in BufReader::new(stream.take(REQUEST_BYTES_MAX)).lines() {
        if line?.is_empty() {
            break;
        }
    }
    let (kind, length) = (reports::prometheus::CONTENT_TYPE, body.len());
    let head = format!("content-type: {kind}\r\ncontent-length: {length}\r\nconnection: close");
    stream.write_all(format!("HTTP/1.1 200 OK\r\n{head}\r\n\r\n{body}").as_bytes())
}
