//! Forwards the connections of clients, and replaces the addresses in responses that name brokers.

use crate::local_user;
use crate::login::{self, Exchange, Session};
use crate::names::Listeners;
use crate::opening::Openings;
use crate::upstream::{self, Upstream};
use bytes::{BufMut, Bytes, BytesMut};
use std::collections::BTreeMap;
use std::io;
use std::sync::{Arc, Mutex, PoisonError, Weak};
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::mpsc::{UnboundedReceiver, UnboundedSender, unbounded_channel};
use wire::api::key;
use wire::messages::{
    ApiVersionsResponse, DescribeClusterResponse, FindCoordinatorResponse, MetadataResponse,
};
use wire::share_messages::{LeaderEndpoint, ShareAcknowledgeResponse, ShareFetchResponse};
use wire::{Encodable, Guarded, StrBytes};

/// No request or response of Kafka's protocol is longer.
const FRAME_BYTES_MAX: u32 = i32::MAX as u32;
/// The last versions of Produce and Fetch whose responses have no addresses (KIP-951).
const WITHOUT_ADDRESSES: [(i16, i16); 2] = [(key::PRODUCE, 9), (key::FETCH, 15)];
/// The last level of this feature that works with these versions. At the next one, Java's producer relies on Produce 12 to add partitions
/// to its transaction (KIP-890).
const TRANSACTION_VERSION: (&str, i16) = ("transaction.version", 1);
/// The APIs whose responses are changed. Those of share groups have addresses in all versions.
const CHANGED: [i16; 6] = [
    key::API_VERSIONS,
    key::METADATA,
    key::FIND_COORDINATOR,
    key::DESCRIBE_CLUSTER,
    key::SHARE_FETCH,
    key::SHARE_ACKNOWLEDGE,
];
const PIECE_BYTES: usize = 64 << 10;

/// API and version of requests whose responses are changed, by correlation id.
type Pending = Mutex<BTreeMap<i32, (i16, i16)>>;

/// Serves the listener of one broker until the gateway ends.
pub(crate) async fn accept(listener: TcpListener, broker: String, listeners: Weak<Listeners>) {
    let openings = Arc::new(Openings::new(broker));
    loop {
        let accepted = listener.accept().await;
        let Some(listeners) = listeners.upgrade() else { return };
        let Ok((client, _)) = accepted else { continue };
        tokio::spawn(serve(client, openings.clone(), listeners));
    }
}

async fn serve(mut client: TcpStream, openings: Arc<Openings>, listeners: Arc<Listeners>) {
    let Ok(ends) = client.peer_addr().and_then(|peer| Ok((peer, client.local_addr()?))) else {
        return;
    };
    let is_own = tokio::task::spawn_blocking(move || local_user::is_own(ends.0, ends.1)).await;
    if !is_own.unwrap_or(false) {
        return;
    }
    let mut early = Vec::new();
    let opened = openings.open(&listeners, until_closed(&mut client, &mut early)).await;
    let Some((upstream, session)) = opened else { return };
    // The end of either side ends both. Other kinds are errors of the network, which clients report.
    if let Err(error) = forward(client, &early, upstream, session, &listeners).await
        && error.kind() == io::ErrorKind::Other
    {
        listeners.failed(&openings.broker, &error.to_string());
    }
}

/// Ends when the client has closed its connection, which shows only after its data. That goes to `early`.
async fn until_closed(client: &mut TcpStream, early: &mut Vec<u8>) {
    while early.len() < PIECE_BYTES {
        if !matches!(client.read_buf(early).await, Ok(1..)) {
            return;
        }
    }
    std::future::pending().await
}

/// `early`: what was read from the client before.
async fn forward(
    client: TcpStream,
    early: &[u8],
    upstream: Box<dyn Upstream>,
    session: Session,
    listeners: &Arc<Listeners>,
) -> io::Result<()> {
    client.set_nodelay(true)?;
    let (from_client, mut to_client) = client.into_split();
    let mut from_client = early.chain(from_client);
    let (mut from_broker, mut to_broker) = tokio::io::split(upstream);
    let pending = Pending::default();
    let (to_login, answers) = unbounded_channel();
    let login = Renewal { session, answers, listeners };
    tokio::select! {
        ended = requests(&mut from_client, &mut to_broker, &pending, login) => ended,
        ended = responses(&mut from_broker, &mut to_client, &pending, to_login, listeners) => ended,
    }
}

/// Logs in again between two requests of the client, if the session expires soon.
struct Renewal<'a> {
    session: Session,
    /// The broker answers in order, so these arrive after the responses to earlier requests of the client.
    answers: UnboundedReceiver<Bytes>,
    listeners: &'a Listeners,
}

impl Renewal<'_> {
    async fn renew_if_due(&mut self, to: &mut (impl AsyncWrite + Unpin + Send)) -> io::Result<()> {
        let Some(login) = &self.listeners.security.login else { return Ok(()) };
        if !self.session.must_be_renewed() {
            return Ok(());
        }
        let mut broker = InUse { to, answers: &mut self.answers };
        let renewed = self.session.renew(login, &mut broker).await;
        renewed.map_err(|why| io::Error::other(format!("cannot log in again: {why}")))
    }
}

/// A connection that a client uses.
struct InUse<'a, T> {
    to: &'a mut T,
    answers: &'a mut UnboundedReceiver<Bytes>,
}

impl<T: AsyncWrite + Unpin + Send> Exchange for InUse<'_, T> {
    async fn exchange(&mut self, frame: &[u8]) -> io::Result<Bytes> {
        upstream::write_frame(self.to, frame).await?;
        self.answers.recv().await.ok_or_else(|| io::ErrorKind::UnexpectedEof.into())
    }
}

async fn requests(
    from: &mut (impl AsyncRead + Unpin),
    to: &mut (impl AsyncWrite + Unpin + Send),
    pending: &Pending,
    mut login: Renewal<'_>,
) -> io::Result<()> {
    loop {
        let length = frame_length(from).await?;
        // API key, version, correlation id.
        let mut head = [0; 8];
        let head = &mut head[..length.min(8) as usize];
        from.read_exact(head).await?;
        login.renew_if_due(to).await?;
        if let Ok(head) = <&[u8; 8]>::try_from(&*head) {
            let api_key = i16::from_be_bytes([head[0], head[1]]);
            let version = i16::from_be_bytes([head[2], head[3]]);
            let id = i32::from_be_bytes([head[4], head[5], head[6], head[7]]);
            if CHANGED.contains(&api_key) {
                let mut pending = pending.lock().unwrap_or_else(PoisonError::into_inner);
                pending.insert(id, (api_key, version));
            }
        }
        to.write_u32(length).await?;
        to.write_all(head).await?;
        copy(from, to, length - head.len() as u32).await?;
        to.flush().await?;
    }
}

async fn responses(
    from: &mut (impl AsyncRead + Unpin),
    to: &mut (impl AsyncWrite + Unpin),
    pending: &Pending,
    to_login: UnboundedSender<Bytes>,
    listeners: &Arc<Listeners>,
) -> io::Result<()> {
    loop {
        let length = frame_length(from).await?;
        if length < 4 {
            return Err(io::ErrorKind::InvalidData.into());
        }
        let id = from.read_i32().await?;
        if id == login::CORRELATION_ID && length <= upstream::ANSWER_BYTES_MAX {
            let frame = rest_of_frame(from, id, length).await?;
            to_login.send(frame.freeze()).map_err(io::Error::other)?;
            continue;
        }
        let changed = pending.lock().unwrap_or_else(PoisonError::into_inner).remove(&id);
        match changed {
            None => {
                to.write_u32(length).await?;
                to.write_i32(id).await?;
                copy(from, to, length - 4).await?;
            }
            Some((api_key, version)) => {
                let frame = rest_of_frame(from, id, length).await?;
                let frame = with_local_addresses(frame.freeze(), api_key, version, listeners)?;
                to.write_u32(frame.len() as u32).await?;
                to.write_all(&frame).await?;
            }
        }
        to.flush().await?;
    }
}

/// The frame of a response whose correlation id has been read.
async fn rest_of_frame(
    from: &mut (impl AsyncRead + Unpin),
    id: i32,
    length: u32,
) -> io::Result<BytesMut> {
    let mut frame = BytesMut::zeroed(length as usize);
    frame[..4].copy_from_slice(&id.to_be_bytes());
    from.read_exact(&mut frame[4..]).await?;
    Ok(frame)
}

async fn frame_length(from: &mut (impl AsyncRead + Unpin)) -> io::Result<u32> {
    let length = from.read_u32().await?;
    if length > FRAME_BYTES_MAX { Err(io::ErrorKind::InvalidData.into()) } else { Ok(length) }
}

async fn copy(
    from: &mut (impl AsyncRead + Unpin),
    to: &mut (impl AsyncWrite + Unpin),
    length: u32,
) -> io::Result<()> {
    let mut left = length as usize;
    let mut piece = vec![0; left.min(PIECE_BYTES)];
    while left > 0 {
        let room = left.min(piece.len());
        let read = from.read(&mut piece[..room]).await?;
        if read == 0 {
            return Err(io::ErrorKind::UnexpectedEof.into());
        }
        to.write_all(&piece[..read]).await?;
        left -= read;
    }
    Ok(())
}

/// The response in which every broker has the address of its local listener.
pub(crate) fn with_local_addresses(
    frame: Bytes,
    api_key: i16,
    version: i16,
    listeners: &Arc<Listeners>,
) -> io::Result<Bytes> {
    let rename = |host: &mut StrBytes, port: &mut i32| -> io::Result<()> {
        // An answer with an error has none.
        if !host.is_empty() && *port > 0 {
            let address = listeners.socket_of(&format!("{}:{port}", host.as_str()))?;
            *host = StrBytes::from_string(address.ip().to_string());
            *port = address.port().into();
        }
        Ok(())
    };
    let rename_leaders = |leaders: &mut [LeaderEndpoint]| {
        leaders.iter_mut().try_for_each(|leader| {
            let mut host = StrBytes::from_string(std::mem::take(&mut leader.host));
            rename(&mut host, &mut leader.port).map(|()| leader.host = host.to_string())
        })
    };
    match api_key {
        key::API_VERSIONS => {
            let limited =
                change(frame.clone(), api_key, version, |all: &mut ApiVersionsResponse| {
                    for (limited, last) in WITHOUT_ADDRESSES {
                        let of_api = all.api_keys.iter_mut().filter(|one| one.api_key == limited);
                        of_api.for_each(|one| one.max_version = one.max_version.min(last));
                    }
                    let (name, last) = TRANSACTION_VERSION;
                    for feature in
                        all.finalized_features.iter_mut().filter(|one| one.name.as_str() == name)
                    {
                        feature.min_version_level = feature.min_version_level.min(last);
                        feature.max_version_level = feature.max_version_level.min(last);
                    }
                    Ok(())
                });
            // A broker that does not know the version answers in version 0, without a list that matters: the client asks again.
            Ok(limited.unwrap_or(frame))
        }
        key::METADATA => change(frame, api_key, version, |response: &mut MetadataResponse| {
            response.brokers.iter_mut().try_for_each(|one| rename(&mut one.host, &mut one.port))
        }),
        key::DESCRIBE_CLUSTER => {
            change(frame, api_key, version, |response: &mut DescribeClusterResponse| {
                response.brokers.iter_mut().try_for_each(|one| rename(&mut one.host, &mut one.port))
            })
        }
        key::SHARE_FETCH => change(frame, api_key, version, |response: &mut ShareFetchResponse| {
            rename_leaders(&mut response.node_endpoints)
        }),
        key::SHARE_ACKNOWLEDGE => {
            change(frame, api_key, version, |response: &mut ShareAcknowledgeResponse| {
                rename_leaders(&mut response.node_endpoints)
            })
        }
        _ => change(frame, api_key, version, |response: &mut FindCoordinatorResponse| {
            rename(&mut response.host, &mut response.port)?;
            let mut found = response.coordinators.iter_mut();
            found.try_for_each(|one| rename(&mut one.host, &mut one.port))
        }),
    }
}

/// Decodes a response, changes it and encodes it again. The header stays as it is.
fn change<T: Guarded + Encodable>(
    frame: Bytes,
    api_key: i16,
    version: i16,
    change: impl FnOnce(&mut T) -> io::Result<()>,
) -> io::Result<Bytes> {
    let mut body = frame.clone();
    wire::frame::read_response_head(&mut body, api_key, version).map_err(io::Error::other)?;
    let head = frame.slice(..frame.len() - body.len());
    let mut message: T = wire::frame::decode(&mut body, version).map_err(io::Error::other)?;
    change(&mut message)?;
    let mut changed = BytesMut::from(&head[..]);
    message.encode(&mut changed, version).map_err(io::Error::other)?;
    changed.put(body);
    Ok(changed.freeze())
}
