//! A `GET /metrics` request with a time limit and a size limit.

use anyhow::{bail, ensure};
use http_client::RootCertStore;
use reqwest::{StatusCode, header, redirect};
use running_time::Instant;
use std::io::Read;
use std::net::SocketAddr;
use std::time::Duration;

/// Much more than a node returns.
const BODY_BYTES_MAX: u64 = 4 << 20;

/// The body of the response; the error is a sentence.
pub fn get(address: SocketAddr, within: Duration) -> Result<String, String> {
    let deadline = Instant::now() + within;
    loop {
        let timeout = deadline.saturating_duration_since(Instant::now());
        if timeout.is_zero() {
            return Err(format!("no response within {} ms", within.as_millis()));
        }
        match request(address, timeout) {
            // Unlike the deadline, the timeout counts the time in which highwater did not run. So
            // the request is repeated if the deadline leaves time.
            Err(error) if error.downcast_ref().is_some_and(reqwest::Error::is_timeout) => {}
            result => return result.map_err(|error| error.root_cause().to_string()),
        }
    }
}

fn request(address: SocketAddr, timeout: Duration) -> anyhow::Result<String> {
    // Plain HTTP needs no certificates, and loading them would take longer than the request.
    let client = http_client::builder(RootCertStore::empty());
    let client = client.no_proxy().redirect(redirect::Policy::none()).build()?;
    let request = client.get(format!("http://{address}/metrics")).timeout(timeout);
    let response = request.header(header::ACCEPT, "text/plain;version=0.0.4").send()?;
    let (version, status) = (response.version(), response.status());
    ensure!(status == StatusCode::OK, "unexpected response: \"{version:?} {status}\"");
    let mut body = Vec::new();
    match response.take(BODY_BYTES_MAX + 1).read_to_end(&mut body) {
        Ok(count) if count as u64 > BODY_BYTES_MAX => bail!("the response is too large"),
        Ok(_) => Ok(String::from_utf8_lossy(&body).into_owned()),
        Err(error) => match error.downcast::<reqwest::Error>() {
            Ok(cause) if cause.is_timeout() => Err(cause.into()),
            _ => bail!("the response is incomplete"),
        },
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::io::Write;
    use std::net::TcpListener;

    const WITHIN: Duration = Duration::from_secs(30);

    /// A node that sends these parts and closes the connection.
    fn answering(parts: &'static [&'static [u8]]) -> SocketAddr {
        let listener = TcpListener::bind("127.0.0.1:0").expect("a port");
        let address = listener.local_addr().expect("an address");
        std::thread::Builder::new()
            .spawn(move || {
                let (mut stream, _) = listener.accept().expect("a connection");
                let mut request = [0; 1024];
                let _ = stream.read(&mut request);
                for part in parts {
                    let _ = stream.write_all(part);
                }
            })
            .expect("a thread");
        address
    }

    #[test]
    fn a_complete_response_is_returned() {
        let whole = answering(&[b"HTTP/1.1 200 OK\r\nContent-length: 4\r\n\r\n", b"a 1\n"]);
        assert_eq!(get(whole, WITHIN), Ok("a 1\n".to_string()));
        let without_length = answering(&[b"HTTP/1.0 200 OK\r\n\r\n", b"a ", b"1\n"]);
        assert_eq!(get(without_length, WITHIN), Ok("a 1\n".to_string()));
    }

    #[test]
    fn incomplete_and_unsuccessful_responses_are_errors() {
        let broken = answering(&[b"HTTP/1.1 200 OK\r\nContent-Length: 9\r\n\r\na 1\n"]);
        assert_eq!(get(broken, WITHIN), Err("the response is incomplete".to_string()));
        let busy = answering(&[b"HTTP/1.1 503 Service Unavailable\r\n\r\nbusy"]);
        assert!(get(busy, WITHIN).is_err_and(|why| why.contains("503")));
        let silent = answering(&[]);
        assert!(get(silent, WITHIN).is_err());
    }

    #[test]
    fn a_stopped_node_costs_only_the_time_limit() {
        // The kernel accepts connections for a stopped process, which never responds.
        let stopped = TcpListener::bind("127.0.0.1:0").expect("a port");
        let address = stopped.local_addr().expect("an address");
        let why = get(address, Duration::from_millis(50));
        assert_eq!(why, Err("no response within 50 ms".to_string()));
        drop(stopped);
        let dead = get(address, WITHIN);
        assert!(dead.is_err_and(|why| why.contains("refused")));
    }
}
