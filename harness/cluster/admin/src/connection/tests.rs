use super::*;
use std::io::{Read, Write};
use std::net::{TcpListener, TcpStream};
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use wire::error::ErrorCode;
use wire::messages::api_versions_response::ApiVersion;
use wire::messages::delete_groups_response::DeletableGroupResult;
use wire::messages::delete_topics_response::DeletableTopicResult;
use wire::messages::describe_topic_partitions_response as described;
use wire::messages::metadata_response::{MetadataResponseBroker, MetadataResponseTopic};
use wire::messages::{
    BrokerId, DeleteGroupsResponse, DeleteTopicsResponse, DescribeQuorumRequest,
    DescribeQuorumResponse, DescribeTopicPartitionsRequest, DescribeTopicPartitionsResponse,
    FindCoordinatorResponse, TopicName,
};

/// The timeout of requests that never get a response. Other requests get one at once.
const TIMEOUT: Duration = Duration::from_secs(2);

/// The APIs of a fake broker.
const KRAFT: &[Api] = &[Api::METADATA, Api::DESCRIBE_QUORUM, Api::DESCRIBE_TOPIC_PARTITIONS];
const ZOOKEEPER: &[Api] =
    &[Api::METADATA, Api { key: LEADER_AND_ISR, ..Api::METADATA }, Api::FIND_COORDINATOR];

const OLD: &[Api] = &[Api { max: 2, ..Api::METADATA }, Api { max: 1, ..Api::DELETE_TOPICS }];
const GROUPS: &[Api] = &[Api::METADATA, Api::FIND_COORDINATOR, Api::DELETE_GROUPS];

/// A fake broker on loopback. It responds to ApiVersions, and to other requests only if `answers`
/// is true.
struct FakeBroker {
    address: String,
    /// The number of requests, without ApiVersions.
    requested: Arc<AtomicUsize>,
}

impl FakeBroker {
    fn start(answers: bool) -> FakeBroker {
        FakeBroker::with(KRAFT, answers)
    }

    fn with(apis: &'static [Api], answers: bool) -> FakeBroker {
        let listener = TcpListener::bind("127.0.0.1:0").expect("a port");
        let address = listener.local_addr().expect("bound").to_string();
        let requested = Arc::new(AtomicUsize::new(0));
        let counter = requested.clone();
        // Each connection has a thread, which ends with its client.
        std::thread::spawn(move || {
            for stream in listener.incoming().flatten() {
                let counter = counter.clone();
                std::thread::spawn(
                    move || while serve(&stream, apis, answers, &counter).is_some() {},
                );
            }
        });
        FakeBroker { address, requested }
    }

    fn requested(&self) -> usize {
        self.requested.load(Ordering::SeqCst)
    }
}

fn serve(
    mut stream: &TcpStream,
    apis: &[Api],
    answers: bool,
    requested: &AtomicUsize,
) -> Option<()> {
    let mut prefix = [0; 4];
    stream.read_exact(&mut prefix).ok()?;
    let mut frame = vec![0; u32::from_be_bytes(prefix) as usize];
    stream.read_exact(&mut frame).ok()?;
    let mut frame = Bytes::from(frame);
    let head = wire::frame::read_request_head(&mut frame).expect("a request");
    let response = match head.api_key {
        18 => {
            let keys = apis.iter().map(|api| {
                ApiVersion::default()
                    .with_api_key(api.key)
                    .with_min_version(0)
                    .with_max_version(api.max)
            });
            let versions = ApiVersionsResponse::default().with_api_keys(keys.collect());
            wire::frame::encode_response(&head, &versions)
        }
        key => {
            let earlier = requested.fetch_add(1, Ordering::SeqCst);
            if !answers {
                return Some(());
            }
            match key {
                3 => {
                    wire::frame::encode_response(&head, &metadata(stream.local_addr().ok()?.port()))
                }
                20 => {
                    let code = if earlier == 0 { ErrorCode::NotController.code() } else { 0 };
                    let result = DeletableTopicResult::default().with_error_code(code);
                    let response = DeleteTopicsResponse::default().with_responses(vec![result]);
                    wire::frame::encode_response(&head, &response)
                }
                10 => {
                    let coordinator = FindCoordinatorResponse::default().with_node_id(BrokerId(2));
                    wire::frame::encode_response(&head, &coordinator)
                }
                42 => {
                    // FindCoordinator and Metadata precede the first of these requests.
                    let code = if earlier == 2 { ErrorCode::NotCoordinator.code() } else { 0 };
                    let result = DeletableGroupResult::default().with_error_code(code);
                    let response = DeleteGroupsResponse::default().with_results(vec![result]);
                    wire::frame::encode_response(&head, &response)
                }
                75 => {
                    let request = wire::frame::decode_request(&mut frame, head.api_version);
                    wire::frame::encode_response(&head, &page(request.expect("a request")))
                }
                _ => wire::frame::encode_response(&head, &DescribeQuorumResponse::default()),
            }
        }
    };
    // With an extra byte, as from librdkafka's mock cluster.
    let response = [&response.expect("encoded")[..], &[0]].concat();
    stream.write_all(&(response.len() as u32).to_be_bytes()).ok()?;
    stream.write_all(&response).ok()
}

/// The topic `orders`, and the controller 2 at this port.
fn metadata(port: u16) -> MetadataResponse {
    let controller = MetadataResponseBroker::default()
        .with_node_id(BrokerId(2))
        .with_host(wire::StrBytes::from_static_str("127.0.0.1"))
        .with_port(port.into());
    let topic =
        MetadataResponseTopic::default().with_name(Some(crate::describe::topic_name("orders")));
    MetadataResponse::default()
        .with_controller_id(BrokerId(2))
        .with_brokers(vec![controller])
        .with_topics(vec![topic])
}

const PARTITIONS: i32 = 5_000;

/// A page of the topic `large`, as long as the request allows. The topic `secret` may not be
/// described.
fn page(request: DescribeTopicPartitionsRequest) -> DescribeTopicPartitionsResponse {
    let name = request.topics[0].name.clone();
    let topic = described::DescribeTopicPartitionsResponseTopic::default().with_name(Some(name));
    if topic.name.as_ref().is_some_and(|name| name.as_str() == "secret") {
        let refused = topic.with_error_code(ErrorCode::TopicAuthorizationFailed as i16);
        return DescribeTopicPartitionsResponse::default().with_topics(vec![refused]);
    }
    let from = request.cursor.map_or(0, |cursor| cursor.partition_index);
    let to = PARTITIONS.min(from + request.response_partition_limit);
    let partition = |index| {
        described::DescribeTopicPartitionsResponsePartition::default()
            .with_partition_index(index)
            .with_leader_id(BrokerId(1))
    };
    let next = described::Cursor::default()
        .with_topic_name(TopicName(wire::StrBytes::from_static_str("large")))
        .with_partition_index(to);
    DescribeTopicPartitionsResponse::default()
        .with_topics(vec![topic.with_partitions((from..to).map(partition).collect())])
        .with_next_cursor((to < PARTITIONS).then_some(next))
}

fn admin_of<const N: usize>(brokers: [&FakeBroker; N]) -> Admin {
    Admin::plaintext(&brokers.map(|broker| broker.address.as_str()).join(","), TIMEOUT)
}

#[test]
fn a_broker_that_timed_out_is_asked_last_from_then_on() {
    let (stalled, running) = (FakeBroker::start(false), FakeBroker::start(true));
    let mut admin = admin_of([&stalled, &running]);
    for _ in 0..3 {
        admin.cluster(None).expect("the second broker responds");
    }
    assert_eq!((stalled.requested(), running.requested()), (1, 3));
}

#[test]
fn a_stalled_broker_is_not_asked_again_for_an_api_that_it_lacks() {
    let brokers = [false, true].map(|answers| FakeBroker::with(ZOOKEEPER, answers));
    let mut admin = admin_of(brokers.each_ref());
    for _ in 0..3 {
        // Without the API for topics with their eligible leader replicas, this uses the metadata.
        admin.topics(&["queue"]).expect("the second broker responds");
    }
    assert_eq!(brokers.each_ref().map(FakeBroker::requested), [1, 3]);
}

#[test]
fn missing_apis_are_named_with_the_versions_that_the_broker_has() {
    let broker = FakeBroker::with(ZOOKEEPER, true);
    let mut admin = admin_of([&broker]);
    admin.require(Api::METADATA).expect("it has this API");
    let mut error = |api| admin.require(api).expect_err("it lacks this API").to_string();
    let missing = [error(Api::FIND_COORDINATORS), error(Api::DELETE_RECORDS)];
    let at = &broker.address;
    let expected = [
        format!(
            "{at} does not support FindCoordinator in a version that highwater uses, only in 0 to 3"
        ),
        format!("{at} does not support DeleteRecords"),
    ];
    assert_eq!(missing, expected);
}

#[test]
fn without_a_quorum_the_controller_comes_from_the_metadata() {
    for apis in [ZOOKEEPER, OLD] {
        let quorum = admin_of([&FakeBroker::with(apis, true)]).quorum().expect("it responds");
        assert_eq!((quorum.leader, quorum.voters), (2, vec![]));
    }
}

#[test]
fn brokers_and_topics_come_from_old_metadata() {
    let mut admin = admin_of([&FakeBroker::with(OLD, true)]);
    assert_eq!(admin.registered_brokers().expect("it responds")[0].id, 2);
    assert_eq!(admin.topics(&["orders"]).expect("it responds").len(), 1);
    assert_eq!(admin.topics(&["queue"]).expect("it responds"), []);
}

#[test]
fn a_request_is_repeated_at_the_controller_after_not_controller() {
    let broker = FakeBroker::with(OLD, true);
    admin_of([&broker]).delete_topic("orders").expect("the controller accepts it");
    assert_eq!(broker.requested(), 3);
}

#[test]
fn the_deletion_of_a_group_finds_its_coordinator_again_after_not_coordinator() {
    let broker = FakeBroker::with(GROUPS, true);
    admin_of([&broker]).delete_groups(&["billing".into()]).expect("the coordinator accepts it");
    assert_eq!(broker.requested(), 5);
}

#[test]
fn coordinators_are_requested_one_by_one_from_old_brokers() {
    let broker = FakeBroker::with(ZOOKEEPER, true);
    let keys = ["billing", "mail"].map(String::from);
    let found = admin_of([&broker]).coordinators(crate::KeyType::Group, &keys);
    let expected = keys.map(|key| (key, Some(2)));
    assert_eq!(found.expect("it responds"), BTreeMap::from(expected));
    assert_eq!(broker.requested(), 2);
}

fn send_to_controller(admin: &mut Admin) -> Result<String, AdminError> {
    let response: Result<(String, DescribeQuorumResponse), _> =
        admin.send_to_controller(Api::DESCRIBE_QUORUM, &DescribeQuorumRequest::default());
    response.map(|(address, _)| address)
}

#[test]
fn a_request_to_the_controller_gives_up_after_two_timeouts() {
    let brokers = [false; 3].map(FakeBroker::start);
    let mut admin = admin_of(brokers.each_ref());
    let reported = send_to_controller(&mut admin).expect_err("no broker responds").to_string();
    assert_eq!(brokers.each_ref().map(FakeBroker::requested), [1, 1, 0]);
    let expected =
        format!("{} did not respond to DescribeQuorum within 2000 ms", brokers[1].address);
    assert_eq!(reported, expected);
}

#[test]
fn a_request_to_the_controller_tries_another_broker_after_one_timeout() {
    let (cut_off, running) = (FakeBroker::start(false), FakeBroker::start(true));
    let mut admin = admin_of([&cut_off, &running]);
    assert_eq!(
        send_to_controller(&mut admin).expect("the second broker responds"),
        running.address
    );
}

#[test]
fn a_request_to_the_controller_skips_brokers_that_refuse_connections() {
    let gone = TcpListener::bind("127.0.0.1:0").expect("a port").local_addr().expect("bound");
    let running = FakeBroker::start(true);
    let mut admin = Admin::plaintext(&format!("{gone},{}", running.address), TIMEOUT);
    assert_eq!(
        send_to_controller(&mut admin).expect("the second broker responds"),
        running.address
    );
}

#[test]
fn a_large_topic_is_described_completely() {
    let broker = FakeBroker::start(true);
    let topics = admin_of([&broker]).topics(&["large"]).expect("it responds");
    let partitions: Vec<u32> = topics[0].partitions.iter().map(|p| p.partition).collect();
    assert_eq!(partitions, (0..PARTITIONS as u32).collect::<Vec<_>>());
    assert_eq!(broker.requested(), 3);
}

#[test]
fn only_errors_that_may_pass_are_retriable() {
    let broker = FakeBroker::start(true);
    let refused = admin_of([&broker]).topics(&["secret"]).expect_err("it may not be described");
    assert!(refused.to_string().contains("TOPIC_AUTHORIZATION_FAILED"), "{refused}");
    assert!(!refused.is_retriable());
    let silent = FakeBroker::start(false);
    let timeout = send_to_controller(&mut admin_of([&silent])).expect_err("it does not respond");
    assert!(timeout.is_retriable(), "{timeout}");
}

#[test]
fn a_handshake_that_has_timed_out_is_continued_by_the_next_attempt() {
    let silent = TcpListener::bind("127.0.0.1:0").expect("a port");
    let address = silent.local_addr().expect("bound").to_string();
    let properties =
        [("security.protocol", "SSL"), ("enable.ssl.certificate.verification", "false")];
    let properties = properties.map(|(name, value)| (name.to_string(), value.to_string()));
    let security = security::Security::from_properties(&properties.into(), None).expect("valid");
    let mut admin = Admin::new(&Bootstrap::new(&address, security), Duration::from_millis(50));
    for _ in 0..3 {
        let error = admin.check_connection(&address).expect_err("it is silent").to_string();
        assert!(error.contains("did not respond to the TLS handshake"), "{error}");
    }
    silent.set_nonblocking(true).expect("a socket");
    assert_eq!(silent.incoming().map_while(Result::ok).count(), 1);
}
