use super::*;
use model::settings::{Acks, Isolation};

#[test]
fn a_producer_has_the_defaults_of_its_library() {
    for (text, expected) in [
        ("key.serializer=S", (Acks::All, true, 5, 120_000)),
        ("key.serializer=S\nacks=1", (Acks::Leader, false, 5, 120_000)),
        ("key.serializer=S\nretries=0", (Acks::All, false, 5, 120_000)),
        ("request.required.acks=-1", (Acks::All, false, 1_000_000, 300_000)),
        ("message.timeout.ms=9000\ntransactional.id=a", (Acks::All, true, 5, 9000)),
        ("acks=0\nacks = ALL ", (Acks::All, false, 1_000_000, 120_000)),
    ] {
        let ProducerConfig { acks, idempotence, in_flight, delivery_timeout_ms, .. } =
            ProducerConfig::parse(text).unwrap();
        assert_eq!((acks, idempotence, in_flight, delivery_timeout_ms), expected, "{text}");
    }
}

#[test]
fn a_consumer_has_the_defaults_of_its_library() {
    let isolation = |text| ConsumerConfig::parse(text).unwrap().isolation;
    assert_eq!(isolation("fetch.wait.max.ms=10"), Isolation::ReadCommitted);
    assert_eq!(isolation("fetch.max.wait.ms=10"), Isolation::ReadUncommitted);
    assert_eq!(isolation("group.id=a"), Isolation::ReadUncommitted);
    let config = ConsumerConfig::parse("isolation.level=read_committed").unwrap();
    let assumed: Vec<_> = config.translation.assumed.iter().map(Assumed::to_string).collect();
    assert_eq!(assumed, ["enable.auto.commit=true", "auto.offset.reset=latest"]);
}

#[test]
fn no_default_is_assumed_for_a_file_that_was_not_understood() {
    for (text, expected) in [
        ("linger.ms=1\nspring.kafka.producer.acks=1", "line 2: no client knows this name"),
        ("KAFKA_ENABLE_IDEMPOTENCE=false", "write `enable.idempotence`"),
        ("retries=0\nexport acks=1", "write `acks`"),
        ("retries=0\n- acks=1", "write `acks`"),
        ("retries=0\nprops.put(ProducerConfig.ACKS_CONFIG, \"1\");", "write `acks`"),
        ("acks=1\nrequest.required.acks=all", "line 1 and line 2"),
        ("mp.messaging.outgoing.a.value.serializer=S", "Quarkus"),
        ("compression.codec=none\nproducer.type=sync", "line 2: `producer.type` belongs to"),
        ("kafka.value.serializer=S", "`ProducerConfig values:`"),
        ("[prod]\nacks=1\n[dev]\nacks=all", "without sections"),
        ("linger.ms=1\nbinder.requiredAcks=1", "write `acks`"),
        ("acks=${env:HIGHWATER_UNSET}", "export it"),
        ("acks=${ACKS}", "line 1: invalid value of acks"),
        ("acks=1\nenable.idempotence=true", "no producer starts"),
        ("transactional.id=a\nenable.idempotence=false", "needs idempotence"),
        ("key.deserializer=D", "use --consumer-config"),
        ("<xml/>", "no property of a producer"),
        ("", "no property of a producer"),
    ] {
        let error = ProducerConfig::parse(text).unwrap_err();
        assert!(error.contains(expected), "{text}: {error}");
    }
}

#[test]
fn each_property_is_translated_or_named() {
    let text = "max.request.size=2000\nrequest.timeout.ms=900\nbatch.size=0\nmax.block.ms=1\n\
                client.id=a";
    let Translation { properties, unused, .. } = ProducerConfig::parse(text).unwrap().translation;
    let names = Vec::from_iter(properties.keys());
    assert_eq!(names, ["message.max.bytes", "request.timeout.ms", "socket.timeout.ms"]);
    let unused: Vec<_> =
        unused.iter().map(|property| (property.name.as_str(), property.may_matter)).collect();
    assert_eq!(unused, [("batch.size", true), ("client.id", false), ("max.block.ms", true)]);
}

#[test]
fn no_address_id_or_credential_leaves_the_file() {
    let text = "bootstrap.servers=private:9092\ngroup.id=private\ngroup.instance.id=private\n\
                transactional.id=private\nsasl.jaas.config=M required\n password=\"private\";\n\
                ssl.keystore.key=-----BEGIN\nMIprivate+a==\nprivate words\n\
                compression.type=private";
    let read = (ProducerConfig::parse(text).unwrap(), ConsumerConfig::parse(text).unwrap());
    assert!(!format!("{read:?}").contains("private"), "{read:?}");
}

#[test]
fn a_log_has_to_contain_complete_blocks_that_agree() {
    let block = "INFO ProducerConfig values: \n\tacks = 1\n\tclient.id = a\n\
                 \tenable.idempotence = false\n\tmax.in.flight.requests.per.connection = 5\n\
                 \tretries = 3\n\ttransactional.id = null\n\tvalue.serializer = class S\n\n";
    let twice = |from, to| block.to_string() + &block.replace(from, to);
    for text in [twice("= a", "= b"), block.replace('\t', "app-1 | "), format!("{block:?}")] {
        let config = ProducerConfig::parse(&text).unwrap();
        assert_eq!(
            (config.acks, config.retries, config.is_transactional),
            (Acks::Leader, 3, false)
        );
    }
    let refusal = |text: &str| ProducerConfig::parse(text).unwrap_err();
    assert!(refusal(&twice("= 1", "= -1")).contains("differ in acks"));
    assert!(refusal(&twice("null", "t")).contains("differ in transactional.id"));
    assert!(refusal(&block[..50]).contains("lacks enable.idempotence"));
    assert!(ConsumerConfig::parse(block).unwrap_err().contains("has no block"));
}
