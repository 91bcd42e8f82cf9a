//! A gateway in front of a broker that a test plays.

use super::*;
use std::collections::BTreeMap;
use std::io::{Read, Write};
use std::net::{TcpListener, TcpStream};
use wire::api::key;
use wire::messages::api_versions_response::{ApiVersion, FinalizedFeatureKey};
use wire::messages::metadata_response::MetadataResponseBroker;
use wire::messages::{
    ApiVersionsResponse, BrokerId, MetadataRequest, MetadataResponse, SaslAuthenticateRequest,
    SaslAuthenticateResponse, SaslHandshakeResponse,
};
use wire::share_messages::{LeaderEndpoint, ShareAcknowledgeResponse, ShareFetchResponse};
use wire::{Encodable, Guarded, StrBytes};

const VERSION: i16 = 9;

fn read_frame(stream: &mut TcpStream) -> bytes::Bytes {
    let mut length = [0; 4];
    stream.read_exact(&mut length).expect("a frame");
    let mut frame = vec![0; u32::from_be_bytes(length) as usize];
    stream.read_exact(&mut frame).expect("its content");
    frame.into()
}

fn write_frame(stream: &mut TcpStream, frame: &[u8]) {
    stream.write_all(&(frame.len() as u32).to_be_bytes()).expect("sent");
    stream.write_all(frame).expect("sent");
}

/// Answers one request.
fn answer(stream: &mut TcpStream, answer: impl FnOnce(i16, bytes::Bytes) -> Vec<u8>) {
    let mut frame = read_frame(stream);
    let head = wire::frame::read_request_head(&mut frame).expect("a request");
    let mut response = wire::frame::response_header(&head).expect("a header").to_vec();
    response.extend(answer(head.api_version, frame));
    write_frame(stream, &response);
}

fn encoded(message: &impl Encodable, version: i16) -> Vec<u8> {
    let mut bytes = bytes::BytesMut::new();
    message.encode(&mut bytes, version).expect("encodes");
    bytes.to_vec()
}

fn ask<T: Guarded>(gateway: &Gateway, api: i16, request: &impl Encodable) -> std::io::Result<T> {
    let mut stream = TcpStream::connect(gateway.bootstrap())?;
    let frame = wire::frame::encode_request(api, VERSION, 5, "client", request).expect("encodes");
    write_frame(&mut stream, &frame);
    let mut length = [0; 4];
    stream.read_exact(&mut length)?;
    let mut frame = vec![0; u32::from_be_bytes(length) as usize];
    stream.read_exact(&mut frame)?;
    let mut frame = bytes::Bytes::from(frame);
    wire::frame::read_response_head(&mut frame, api, VERSION).expect("a header");
    Ok(wire::frame::decode(&mut frame, VERSION).expect("a response"))
}

fn security() -> Security {
    let properties = [
        ("security.protocol", "SASL_PLAINTEXT"),
        ("sasl.mechanism", "PLAIN"),
        ("sasl.username", "ann"),
        ("sasl.password", "secret"),
    ];
    let properties = properties.map(|(name, value)| (name.to_string(), value.to_string()));
    Security::of(&BTreeMap::from(properties), None).expect("valid properties")
}

/// Says that the broker knows this version of SaslAuthenticate.
fn answer_versions(stream: &mut TcpStream, max_version: i16) {
    let api = ApiVersion::default().with_api_key(key::SASL_AUTHENTICATE);
    let known = vec![api.with_max_version(max_version)];
    answer(stream, |_, _| encoded(&ApiVersionsResponse::default().with_api_keys(known), 0));
}

/// Plays a broker that accepts only this password, and returns the address of another broker.
fn broker(password: &'static str) -> String {
    let listener = TcpListener::bind("127.0.0.1:0").expect("a port");
    let address = listener.local_addr().expect("its address").to_string();
    serve_one_connection(listener, password);
    address
}

fn serve_one_connection(listener: TcpListener, password: &'static str) {
    std::thread::spawn(move || {
        let (mut stream, _) = listener.accept().expect("a connection");
        drop(listener);
        answer_versions(&mut stream, 0);
        answer(&mut stream, |version, _| encoded(&SaslHandshakeResponse::default(), version));
        let mut is_accepted = false;
        answer(&mut stream, |version, mut body| {
            let request: SaslAuthenticateRequest =
                wire::frame::decode(&mut body, version).expect("a request");
            is_accepted = request.auth_bytes == format!("\0ann\0{password}");
            let error_code = if is_accepted { 0 } else { 58 };
            encoded(&SaslAuthenticateResponse::default().with_error_code(error_code), version)
        });
        if is_accepted {
            answer(&mut stream, |version, _| {
                let other = MetadataResponseBroker::default()
                    .with_node_id(BrokerId(2))
                    .with_host(StrBytes::from_static_str("kafka-2"))
                    .with_port(9092);
                encoded(&MetadataResponse::default().with_brokers(vec![other]), version)
            });
        }
    });
}

#[test]
fn connections_are_authenticated_and_brokers_get_local_addresses() {
    let gateway = Gateway::start(&[broker("secret")], security()).expect("it starts");
    let request = MetadataRequest::default().with_topics(None);
    let response: MetadataResponse = ask(&gateway, key::METADATA, &request).expect("a response");
    let other = &response.brokers[0];
    assert_eq!((other.node_id.0, other.host.as_str()), (2, "127.0.0.1"));
    let local = gateway.listeners.address_of("kafka-2:9092").expect("a listener");
    assert_eq!(local, format!("127.0.0.1:{}", other.port));
}

/// The response to a request of a member of a share group, after it has passed the gateway.
fn forwarded<T: Guarded + Encodable>(gateway: &Gateway, api: i16, response: &T) -> T {
    // The correlation id, and no tagged fields.
    let frame = [vec![0; 5], encoded(response, 1)].concat().into();
    let frame = forward::with_local_addresses(frame, api, 1, &gateway.listeners);
    wire::frame::decode(&mut frame.expect("it is decoded").slice(5..), 1).expect("a response")
}

#[test]
fn new_leaders_of_share_partitions_get_local_addresses() {
    let gateway = Gateway::start(&[broker("secret")], security()).expect("it starts");
    let leaders =
        || vec![LeaderEndpoint { node_id: 2, host: "kafka-2".into(), port: 9092, rack: None }];
    let fetched = ShareFetchResponse { node_endpoints: leaders(), ..Default::default() };
    let acknowledged = ShareAcknowledgeResponse { node_endpoints: leaders(), ..Default::default() };
    for leaders in [
        forwarded(&gateway, key::SHARE_FETCH, &fetched).node_endpoints,
        forwarded(&gateway, key::SHARE_ACKNOWLEDGE, &acknowledged).node_endpoints,
    ] {
        let local = gateway.listeners.address_of("kafka-2:9092").expect("a listener");
        assert_eq!(format!("{}:{}", leaders[0].host, leaders[0].port), local);
    }
}

/// At level 2, Java's producer relies on a version of Produce that the gateway hides.
#[test]
fn clients_see_only_a_transaction_version_that_they_can_use() {
    let gateway = Gateway::start(&[broker("secret")], security()).expect("it starts");
    let feature = |name| {
        let feature = FinalizedFeatureKey::default().with_name(StrBytes::from_static_str(name));
        feature.with_min_version_level(2).with_max_version_level(2)
    };
    let features = ["transaction.version", "other.version"].map(feature).to_vec();
    let response = ApiVersionsResponse::default().with_finalized_features(features);
    let frame = [vec![0; 4], encoded(&response, 3)].concat().into();
    let frame = forward::with_local_addresses(frame, key::API_VERSIONS, 3, &gateway.listeners);
    let response: ApiVersionsResponse =
        wire::frame::decode(&mut frame.expect("it is decoded").slice(4..), 3).expect("a response");
    let levels = response.finalized_features.iter().map(|one| one.max_version_level);
    assert_eq!(levels.collect::<Vec<_>>(), [1, 2]);
}

#[test]
fn a_client_that_gives_up_leaves_its_login_to_the_next_one() {
    let listener = TcpListener::bind("127.0.0.1:0").expect("a port");
    let address = listener.local_addr().expect("its address").to_string();
    let gateway = Gateway::start(&[address], security()).expect("it starts");
    for _ in 0..3 {
        let mut impatient = TcpStream::connect(gateway.bootstrap()).expect("a connection");
        write_frame(&mut impatient, b"a request that no broker may get");
        impatient.shutdown(std::net::Shutdown::Write).expect("closed");
        assert_eq!(impatient.read(&mut [0]).ok(), Some(0), "the gateway has noticed it");
    }
    serve_one_connection(listener, "secret");
    let request = MetadataRequest::default().with_topics(None);
    let response: MetadataResponse = ask(&gateway, key::METADATA, &request).expect("a response");
    assert_eq!(response.brokers.len(), 1);
}

#[test]
#[cfg(target_os = "linux")]
fn another_user_cannot_use_the_login() {
    use std::os::unix::process::CommandExt;
    let gateway = Gateway::start(&[broker("secret")], security()).expect("it starts");
    let address = gateway.bootstrap().replace(':', "/");
    let mut other = std::process::Command::new("bash");
    // Sends nothing, and waits for the end of the connection.
    other.arg("-c").arg(format!("timeout 60 cat < /dev/tcp/{address}"));
    let Ok(status) = other.uid(65_534).current_dir("/").status() else {
        return skipped::skip("root and bash");
    };
    assert!(status.success(), "the gateway has closed the connection: {status}");
    // The broker accepts only one connection.
    let request = MetadataRequest::default().with_topics(None);
    ask::<MetadataResponse>(&gateway, key::METADATA, &request).expect("a response");
}

#[test]
fn a_refused_password_closes_the_connection_and_is_reported() {
    let gateway = Gateway::start(&[broker("other")], security()).expect("it starts");
    let request = MetadataRequest::default().with_topics(None);
    let response: std::io::Result<MetadataResponse> = ask(&gateway, key::METADATA, &request);
    assert!(response.is_err());
    let error = gateway.last_error().expect("an error");
    assert!(error.contains("SASL_AUTHENTICATION_FAILED; check sasl.username"), "{error}");
}

#[test]
fn a_broker_that_closes_the_connection_is_reported() {
    let listener = TcpListener::bind("127.0.0.1:0").expect("a port");
    let address = listener.local_addr().expect("its address").to_string();
    let served = std::thread::spawn(move || {
        let (mut stream, _) = listener.accept().expect("a connection");
        read_frame(&mut stream);
    });
    let security = Security::of(&BTreeMap::new(), None).expect("no properties are needed");
    let error = check_broker(&address, &security).expect_err("it does not answer");
    assert!(error.contains("closed the connection") && error.contains("security.protocol"));
    served.join().expect("a request");
}

#[test]
fn wrong_properties_are_named() {
    let error = |properties: &[(&str, &str)]| {
        let owned = properties.iter().map(|(name, value)| (name.to_string(), value.to_string()));
        Security::of(&owned.collect(), None).err().expect("an error")
    };
    assert!(error(&[("security.protocol", "TLS")]).contains("unknown security.protocol `tls`"));
    let missing = [("security.protocol", "SSL"), ("ssl.ca.location", "/nowhere.pem")];
    assert!(error(&missing).starts_with("ssl.ca.location /nowhere.pem: "));
    for name in ["ssl.keystore.location", "ssl.truststore.location"] {
        let store = [("security.protocol", "SSL"), (name, "/nowhere.p12")];
        assert!(error(&store).starts_with(&format!("cannot use /nowhere.p12 ({name}): ")));
    }
}

/// Plays a broker whose sessions expire at once. It ends when a client has logged in again.
fn forgetful_broker() -> (String, std::thread::JoinHandle<Vec<bytes::Bytes>>) {
    let listener = TcpListener::bind("127.0.0.1:0").expect("a port");
    let address = listener.local_addr().expect("its address").to_string();
    let served = std::thread::spawn(move || {
        let (mut stream, _) = listener.accept().expect("a connection");
        answer_versions(&mut stream, 2);
        let mut logins = Vec::new();
        while logins.len() < 2 {
            let mut frame = read_frame(&mut stream);
            let head = wire::frame::read_request_head(&mut frame).expect("a request");
            let version = head.api_version;
            let body = match head.api_key {
                key::SASL_HANDSHAKE => encoded(&SaslHandshakeResponse::default(), version),
                key::SASL_AUTHENTICATE => {
                    let request: SaslAuthenticateRequest =
                        wire::frame::decode(&mut frame, version).expect("a request");
                    logins.push(request.auth_bytes);
                    encoded(
                        &SaslAuthenticateResponse::default().with_session_lifetime_ms(1),
                        version,
                    )
                }
                _ => encoded(&MetadataResponse::default(), version),
            };
            let mut response = wire::frame::response_header(&head).expect("a header").to_vec();
            response.extend(body);
            write_frame(&mut stream, &response);
        }
        logins
    });
    (address, served)
}

#[test]
fn a_client_does_not_notice_that_its_session_is_renewed() {
    let (address, broker) = forgetful_broker();
    let properties = [("security.protocol", "SASL_PLAINTEXT"), ("sasl.mechanism", "OAUTHBEARER")];
    let properties = properties.map(|(name, value)| (name.to_string(), value.to_string()));
    let token: ReadSecret = Arc::new(|| Ok("sesame".to_string()));
    let security = Security::of(&BTreeMap::from(properties), Some(token)).expect("valid");
    let gateway = Gateway::start(&[address], security).expect("it starts");
    let mut stream = TcpStream::connect(gateway.bootstrap()).expect("a connection");
    let request = MetadataRequest::default().with_topics(None);
    for id in 1.. {
        let frame = wire::frame::encode_request(key::METADATA, VERSION, id, "client", &request);
        write_frame(&mut stream, &frame.expect("encodes"));
        // After the second login, the broker closes the connection.
        let mut head = [0; 8];
        if stream.read_exact(&mut head).is_err() {
            break;
        }
        assert_eq!(head[4..], id.to_be_bytes(), "only the client's own requests are answered");
        let left = u32::from_be_bytes([head[0], head[1], head[2], head[3]]) - 4;
        stream.read_exact(&mut vec![0; left as usize]).expect("the response");
    }
    let logins = broker.join().expect("the broker ends");
    assert_eq!(logins, ["n,,\x01auth=Bearer sesame\x01\x01"; 2]);
}
