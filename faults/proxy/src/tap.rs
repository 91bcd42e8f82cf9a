//! Shows the requests of clients, and the responses that reach them, to an observer.
//!
//! Guarantees: a tap changes no byte. It sees the client's side of a connection: a response that a
//! rule drops is missing, and one that the proxy makes up is there.

use crate::kafka::frames::{FrameAction, FrameHandler, FrameSplitter, Header, Kind};
use crate::route::BrokerByClientId;
use bytes::Bytes;
use std::collections::BTreeMap;
use std::fmt;
use std::sync::Arc;

/// Is called by the threads that forward connections, which wait for it.
pub trait Tap: Send + Sync {
    /// Whether it is shown the requests with this client id.
    fn watches(&self, client_id: &str) -> bool;

    /// A request has ended. `response`: `None` if it has none, or if its connection ended first.
    /// The frames lack their lengths.
    fn exchange(&self, request: Bytes, response: Option<Bytes>);
}

/// The state of the tap for one connection.
pub(crate) struct Tapped {
    requests: FrameSplitter,
    responses: FrameSplitter,
    exchanges: Exchanges,
}

struct Exchanges {
    tap: Arc<dyn Tap>,
    broker_by_client_id: BrokerByClientId,
    /// The requests without a response, by correlation id.
    open: BTreeMap<i32, Bytes>,
    /// The header of the request, and of the response, that is being buffered.
    headers: [Option<Header>; 2],
}

/// Handles the frames of one direction, which is the index into [`Exchanges::headers`].
struct Frames<'a>(&'a mut Exchanges, usize);

impl Tapped {
    pub fn new(tap: Arc<dyn Tap>, broker_by_client_id: BrokerByClientId) -> Tapped {
        let (open, headers) = Default::default();
        Tapped {
            requests: FrameSplitter::new(Kind::Requests),
            responses: FrameSplitter::new(Kind::Responses),
            exchanges: Exchanges { tap, broker_by_client_id, open, headers },
        }
    }

    pub fn client_sent(&mut self, bytes: &[u8]) {
        self.requests.feed(bytes, true, &mut Frames(&mut self.exchanges, 0));
    }

    pub fn client_received(&mut self, bytes: &[u8]) {
        self.responses.feed(bytes, true, &mut Frames(&mut self.exchanges, 1));
    }
}

impl FrameHandler for Frames<'_> {
    fn head(&mut self, header: &Header, _: bool) -> FrameAction {
        let Frames(exchanges, direction) = self;
        let is_watched = match header {
            Header::Request(request) => {
                let client_id = request.client_id.as_deref().unwrap_or_default();
                (exchanges.broker_by_client_id)(client_id).is_none()
                    && exchanges.tap.watches(client_id)
            }
            Header::Response { correlation } => exchanges.open.contains_key(correlation),
        };
        exchanges.headers[*direction] = is_watched.then(|| header.clone());
        if is_watched { FrameAction::Buffer } else { FrameAction::Pass }
    }

    fn complete(&mut self, frame: Vec<u8>) {
        let (Frames(exchanges, direction), frame) = (self, Bytes::from(frame).slice(4..));
        match exchanges.headers[*direction].take() {
            Some(Header::Request(request)) if request.is_answered => {
                exchanges.open.insert(request.correlation, frame);
            }
            Some(Header::Request(_)) => exchanges.tap.exchange(frame, None),
            Some(Header::Response { correlation }) => {
                let request = exchanges.open.remove(&correlation).expect("`head` has found it");
                exchanges.tap.exchange(request, Some(frame));
            }
            None => unreachable!("only watched frames are buffered"),
        }
    }

    fn pass(&mut self, _: &[u8]) {}

    fn end(&mut self) {}
}

impl Drop for Exchanges {
    fn drop(&mut self) {
        let unanswered = std::mem::take(&mut self.open).into_values();
        unanswered.for_each(|request| self.tap.exchange(request, None));
    }
}

impl fmt::Debug for Tapped {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Tapped")
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::sync::Mutex;

    /// The correlation id of each request, and whether it had a response.
    #[derive(Default)]
    struct Seen(Mutex<Vec<(u8, bool)>>);

    impl Tap for Seen {
        fn watches(&self, client_id: &str) -> bool {
            client_id == "a"
        }

        fn exchange(&self, request: Bytes, response: Option<Bytes>) {
            self.0.lock().unwrap().push((request[7], response.is_some()));
        }
    }

    #[test]
    fn each_watched_request_ends_once_however_its_bytes_arrive() {
        // ApiVersions 0, with a client id of one letter.
        let request = |id, client| [0, 0, 0, 11, 0, 18, 0, 0, 0, 0, 0, id, 0, 1, client];
        let requests = [request(1, b'a'), request(2, b'b'), request(3, b'a')].concat();
        let responses = [1, 2].map(|id| [0, 0, 0, 5, 0, 0, 0, id, 9]).concat();
        for size in 1..=requests.len() {
            let seen = Arc::new(Seen::default());
            let mut tapped = Tapped::new(seen.clone(), |_| None);
            requests.chunks(size).for_each(|bytes| tapped.client_sent(bytes));
            responses.chunks(size).for_each(|bytes| tapped.client_received(bytes));
            drop(tapped);
            assert_eq!(*seen.0.lock().unwrap(), [(1, true), (3, false)]);
        }
    }
}
