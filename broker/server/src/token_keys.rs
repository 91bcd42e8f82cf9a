//! Reads the keys with which access tokens are signed: from a file, or from an identity provider.
//!
//! Each listener that needs such keys has a thread of its own, because a provider may take long to
//! respond.

use std::collections::BTreeMap;
use std::io::Read;
use std::path::Path;
use std::sync::Arc;
use std::sync::mpsc::{Receiver, RecvTimeoutError, Sender, channel};
use std::time::{Duration, Instant, SystemTime};

use anyhow::{Context, anyhow};
use auth::sasl::TokenKeys;
use metadata::config::NodeConfig;
use metadata::config::security::TokenKeySource;
use mio::Waker;
use node::step::{Input, Severity};
use reqwest::blocking::Client;

use crate::logging::log_line;
use crate::tls;

/// Of a connection to the provider, and of its response. As in Kafka.
const TIMEOUT: Duration = Duration::from_secs(20);
/// A file is read again when it has changed, which is checked at this interval.
const FILE_CHECK: Duration = Duration::from_secs(1);
/// Longest response of a provider.
const BYTES_MAX: u64 = 4 << 20;

pub struct TokenKeyReader {
    read: Receiver<Input>,
    /// A message makes the listener's thread read the keys again.
    requests: BTreeMap<String, Sender<()>>,
}

impl TokenKeyReader {
    /// Reads the keys of all listeners. As in Kafka, a node does not start without them.
    pub fn start(config: &NodeConfig, waker: &Arc<Waker>) -> anyhow::Result<TokenKeyReader> {
        let (sender, read) = channel();
        let mut requests = BTreeMap::new();
        for (listener, security) in &config.security {
            let Some(source) = &security.token_keys else { continue };
            let url = source.url.clone();
            let place = || {
                format!(
                    "cannot read the keys of access tokens for {listener} from {url} \
                     (sasl.oauthbearer.jwks.endpoint.url)"
                )
            };
            let mut source = Source::new(source.clone()).with_context(place)?;
            let keys = source.read_repeatedly().with_context(place)?;
            let (request, requested) = channel();
            let reader = Reader {
                listener: listener.clone(),
                source,
                requested,
                sender: sender.clone(),
                waker: waker.clone(),
            };
            reader.send(keys);
            requests.insert(listener.clone(), request);
            std::thread::Builder::new()
                .name("token-keys".into())
                .spawn(|| reader.run())
                .context("cannot start a thread; check the limits of processes and memory")?;
        }
        Ok(TokenKeyReader { read, requests })
    }

    pub fn read_again(&self, listener: &str) {
        if let Some(request) = self.requests.get(listener) {
            let _ = request.send(());
        }
    }

    /// The keys that were read since the last call.
    pub fn read(&self) -> impl Iterator<Item = Input> {
        self.read.try_iter()
    }
}

struct Reader {
    listener: String,
    source: Source,
    requested: Receiver<()>,
    sender: Sender<Input>,
    waker: Arc<Waker>,
}

impl Reader {
    fn send(&self, keys: TokenKeys) {
        let line = format!(
            "listener {}: read the keys of access tokens from {}: {}",
            self.listener,
            self.source.settings.url,
            keys.len()
        );
        log_line(Severity::Info, &line);
        // The event loop may have ended.
        let _ = self.sender.send(Input::TokenKeys { listener: self.listener.clone(), keys });
        let _ = self.waker.wake();
    }

    fn run(mut self) {
        loop {
            match self.requested.recv_timeout(self.source.interval()) {
                Ok(()) => {}
                Err(RecvTimeoutError::Timeout) if !self.source.may_have_changed() => continue,
                Err(RecvTimeoutError::Timeout) => {}
                Err(RecvTimeoutError::Disconnected) => return,
            }
            // Reading once serves all requests so far.
            while self.requested.try_recv().is_ok() {}
            match self.source.read_repeatedly() {
                Ok(keys) => self.send(keys),
                Err(error) => {
                    let line = format!(
                        "listener {}: cannot read the keys of access tokens from {}, \
                         and uses the last ones: {error:#}",
                        self.listener, self.source.settings.url
                    );
                    log_line(Severity::Warn, &line);
                }
            }
        }
    }
}

struct Source {
    settings: TokenKeySource,
    /// `None`: the keys are in a file.
    client: Option<Client>,
    /// When the file was written that was read last.
    written_at: Option<SystemTime>,
}

impl Source {
    fn new(settings: TokenKeySource) -> anyhow::Result<Source> {
        let is_file = settings.url.starts_with("file:");
        let client = || {
            // As in Kafka, the environment names no proxy.
            let builder = Client::builder().timeout(TIMEOUT).connect_timeout(TIMEOUT).no_proxy();
            let verifier = Arc::new(tls::node_verifier(&settings.tls)?);
            let tls = tls::client_config(&settings.tls, verifier, None)?;
            builder.tls_backend_preconfigured(tls).build().context("cannot create an HTTP client")
        };
        let client = if is_file { None } else { Some(client()?) };
        Ok(Source { settings, client, written_at: None })
    }

    /// The path of `file:/PATH` or `file://HOST/PATH`.
    fn path(&self) -> &Path {
        let rest = self.settings.url.strip_prefix("file:").unwrap_or(&self.settings.url);
        let path = rest.strip_prefix("//").map(|rest| rest.find('/').map_or("", |at| &rest[at..]));
        Path::new(path.unwrap_or(rest))
    }

    fn interval(&self) -> Duration {
        match self.client {
            Some(_) => Duration::from_millis(self.settings.refresh_ms),
            None => FILE_CHECK,
        }
    }

    fn may_have_changed(&self) -> bool {
        self.client.is_some() || self.file_written_at() != self.written_at
    }

    fn file_written_at(&self) -> Option<SystemTime> {
        self.path().metadata().and_then(|metadata| metadata.modified()).ok()
    }

    fn read(&mut self) -> anyhow::Result<TokenKeys> {
        let text = match &self.client {
            Some(client) => {
                let answer = client.get(&self.settings.url).send()?.error_for_status()?;
                let mut text = String::new();
                answer.take(BYTES_MAX).read_to_string(&mut text)?;
                text
            }
            None => {
                self.written_at = self.file_written_at();
                std::fs::read_to_string(self.path())?
            }
        };
        TokenKeys::parse(&text).map_err(|error| anyhow!("the keys are not valid: {error}"))
    }

    /// Repeats failed attempts to reach a provider, by the rules of Kafka's `Retry`.
    fn read_repeatedly(&mut self) -> anyhow::Result<TokenKeys> {
        let end = Instant::now() + Duration::from_millis(self.settings.retry_backoff_max_ms);
        let mut backoff = Duration::from_millis(self.settings.retry_backoff_ms);
        loop {
            let read = self.read();
            let left = end.saturating_duration_since(Instant::now());
            if read.is_ok() || self.client.is_none() || left.is_zero() || backoff.is_zero() {
                return read;
            }
            std::thread::sleep(backoff.min(left));
            backoff *= 2;
        }
    }
}

#[cfg(test)]
mod tests {
    use std::io::Write;
    use std::net::TcpListener;

    use mio::{Poll, Token};

    use super::*;

    const KEYS: &str = r#"{"keys": [{"kty": "RSA", "kid": "1", "n": "AQAB", "e": "AQAB"}]}"#;

    fn config(url: &str) -> NodeConfig {
        let text = format!(
            "process.roles=broker,controller\nnode.id=1\n\
             controller.quorum.voters=1@localhost:9093\n\
             listeners=C://:9092,B://:9094,CONTROLLER://:9093\n\
             controller.listener.names=CONTROLLER\n\
             listener.security.protocol.map=C:SASL_PLAINTEXT,B:PLAINTEXT,CONTROLLER:PLAINTEXT\n\
             inter.broker.listener.name=B\nlog.dirs=/tmp/x\nsasl.enabled.mechanisms=OAUTHBEARER\n\
             listener.name.c.oauthbearer.sasl.server.callback.handler.class=org.apache.kafka.\
             common.security.oauthbearer.OAuthBearerValidatorCallbackHandler\n\
             sasl.oauthbearer.jwks.endpoint.retry.backoff.ms=1\n\
             sasl.oauthbearer.jwks.endpoint.url={url}\n"
        );
        NodeConfig::parse(&text).expect("a valid file").0
    }

    fn start(url: &str) -> anyhow::Result<TokenKeyReader> {
        let poll = Poll::new().expect("an epoll");
        let waker = Arc::new(Waker::new(poll.registry(), Token(0)).expect("a waker"));
        TokenKeyReader::start(&config(url), &waker)
    }

    fn next_count(reader: &TokenKeyReader) -> usize {
        let read = reader.read.recv_timeout(Duration::from_secs(30)).expect("keys");
        let Input::TokenKeys { listener, keys } = read else { panic!("{read:?}") };
        assert_eq!(listener, "C");
        keys.len()
    }

    #[test]
    fn an_identity_provider_is_asked_until_it_answers_and_again_on_demand() {
        let provider = TcpListener::bind("127.0.0.1:0").expect("a port");
        let url = format!("http://{}/keys", provider.local_addr().expect("an address"));
        std::thread::spawn(move || {
            let answers = [("503 Busy", ""), ("200 OK", KEYS), ("200 OK", r#"{"keys": []}"#)];
            for (status, body) in answers {
                let (mut stream, _) = provider.accept().expect("a client");
                let _ = stream.read(&mut [0; 4096]).expect("a request");
                let length = body.len();
                write!(
                    stream,
                    "HTTP/1.1 {status}\r\ncontent-length: {length}\r\nconnection: close\r\n\r\n\
                     {body}"
                )
                .expect("an answer");
            }
        });
        let reader = start(&url).expect("the second answer has keys");
        assert_eq!(next_count(&reader), 1);
        reader.read_again("C");
        assert_eq!(next_count(&reader), 0);
    }

    #[test]
    fn a_file_is_read_again_when_it_has_changed() {
        let file = tempfile::NamedTempFile::new().expect("a file");
        let url = format!("file://{}", file.path().display());
        let error = start(&url).err().expect("an empty file has no keys");
        let error = format!("{error:#}");
        assert!(error.contains("access tokens for C") && error.contains("not valid"), "{error}");
        std::fs::write(file.path(), KEYS).expect("written");
        let reader = start(&url).expect("keys");
        assert_eq!(next_count(&reader), 1);
        std::fs::write(file.path(), r#"{"keys": []}"#).expect("written");
        assert_eq!(next_count(&reader), 0);
    }
}
