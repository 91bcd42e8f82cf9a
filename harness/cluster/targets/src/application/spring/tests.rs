use crate::application::{ConsumerConfig, ProducerConfig};
use model::settings::Isolation;

const PROFILES: &str = "
spring.profiles.group.live: [eu]
spring.kafka.producer.acks: all
---
spring.config.activate.on-profile: eu & !test
spring.kafka.producer.acks: 1
";

/// Each file's name follows `application`, and so does `argument`.
fn read<T>(files: &[(&str, &str)], argument: &str, read: fn(&str) -> T) -> T {
    let directory = tempfile::tempdir().unwrap();
    let path = |end: &str| format!("{}/application{end}", directory.path().display());
    files.iter().for_each(|(end, text)| std::fs::write(path(end), text).unwrap());
    read(&path(argument))
}

#[track_caller]
fn assert_producer(files: &[(&str, &str)], argument: &str, expected: &str) {
    let found = read(files, argument, ProducerConfig::read).map_or_else(
        |why| why,
        |config| {
            config.translation.line("acks", config.acks.as_str())
                + &config.translation.remarks.concat()
        },
    );
    assert!(found.contains(expected), "{files:?} {argument}: {found}");
}

#[test]
fn the_selected_profiles_decide() {
    let files = [(".yml", PROFILES), ("-fast.properties", "spring.kafka.producer.acks=0")];
    for (argument, expected) in [
        (".yml", "append a profile to the path (#default, #eu, #fast, #test)"),
        (".yml#default", "acks=all"),
        (".yml#live", "acks=1"),
        (".yml#live,test", "acks=all"),
        (".yml#fast,live", "acks=0"),
        ("-fast.properties", "acks=0"),
        (".yml#life", "has the profile `life`"),
    ] {
        assert_producer(&files, argument, expected);
    }
    assert_producer(&[files[0], (".properties", "spring.profiles.active=eu")], ".yml", "acks=1");
}

#[test]
fn the_file_of_an_active_profile_does_not_deactivate_the_others() {
    for selection in ["active: kafka,prod", "active: prod\nspring.profiles.group.prod: kafka"] {
        let base = format!("spring.kafka.producer.acks: all\nspring.profiles.{selection}");
        let files = [
            (".yml", base.as_str()),
            ("-prod.yml", "spring.kafka.producer.acks: 1"),
            ("-kafka.yml", "spring.kafka.producer.retries: 2"),
        ];
        assert_producer(&files, "-kafka.yml", "acks=1");
    }
}

#[test]
fn a_profile_has_to_be_selected_only_if_it_changes_what_is_used() {
    let base = "spring.kafka.producer.acks: ${app.level}\napp.level: all";
    for (of_profile, expected) in [
        ("app.level: 1", "none is selected"),
        ("spring.config.import: more.yml", "none is selected"),
        ("spring.kafka.bootstrap-servers: kafka:9092", "acks=all"),
    ] {
        assert_producer(&[(".yml", base), ("-prod.yml", of_profile)], ".yml", expected);
    }
    let included = [(".yml", "spring.profiles.include: a"), ("-a.yml", base)];
    assert_producer(&included, ".yml", "acks=all");
}

#[test]
fn a_separator_beside_a_comment_is_refused() {
    for (separator, expected) in
        [("#---", "acks=0"), ("#---\n\n# for a", "line 2"), ("# for a\n#---", "beside a comment")]
    {
        let text = format!(
            "spring.kafka.producer.acks=0\n{separator}\n\
             spring.config.activate.on-profile=a\nspring.kafka.producer.acks=1"
        );
        assert_producer(&[(".properties", &text)], ".properties#default", expected);
    }
}

#[test]
fn a_value_that_has_become_part_of_its_key_is_not_printed() {
    let text = "spring.kafka: {properties: {token:private, acks: 1}, token:private, \
                template: {token:private}}";
    let config = read(&[(".yml", text)], ".yml", ProducerConfig::read).unwrap();
    assert!(!format!("{config:?}").contains("private"), "{config:?}");
}

#[test]
fn a_key_is_applied_named_or_refused() {
    for (text, expected) in [
        ("{properties.acks: 0, producer.acks: 1}", "spring.kafka.producer.acks=1"),
        ("{producer: {properties: {'[acks]': 0}, acks: 1}}", "producer.properties.acks=0"),
        ("{producer.acks: '${HIGHWATER_UNSET:${own}}'}\nown: 1", "assumed not to be set"),
        ("{admin: &a {acks: 1}, producer: {<<: *a}}", "acks=1"),
        ("{producer.linger-ms: 5}", "reach the client: spring.kafka.producer.linger-ms"),
        ("{producer.acks: '${HIGHWATER_UNSET}'}", "export it"),
        ("{producer.acks: '${own}'}\nown: ${own}", "refer to each other"),
        ("{producer.enable-idempotence: false}", "Spring Boot ignores"),
        ("{client-id: a}\napp.kafka.acks: 1", "code reads app.kafka.acks"),
        ("{client-id: a}\nspring.config.import: more.yml", "does not evaluate"),
        ("{client-id: a}\nspring.cloud.stream.a: b", "Spring Cloud Stream"),
        ("{streams.application-id: a}", "configures Kafka Streams"),
        ("{streams.application-id: a, producer.acks: 1}", "not apply spring.kafka.streams."),
        ("{template.transaction-id-prefix: a}", "not apply spring.kafka.template."),
        ("{", "not valid YAML"),
        ("{producer: {acks: 1, ACKS: all}}", "one key with two values"),
        ("{producer.acks: '${app.ackLevel:1}'}\napp.ack-level: all", "acks=1"),
        ("{producer.acks: '${app.ack-level:all}'}\napp.ackLevel: 1", "acks=1"),
        ("{producer.acks: '${path:all}'}", "invalid value of acks"),
        ("{producer: {acks: 1, retries: '${HIGHWATER_UNSET:}'}}", "acks=1"),
    ] {
        assert_producer(&[(".yml", &format!("spring.kafka: {text}"))], ".yml", expected);
    }
}

#[test]
fn a_consumer_has_the_defaults_and_units_of_spring() {
    let text = "spring.kafka.properties[isolation.level]=read_committed\n\
                spring.kafka.consumer.fetchMaxWait=2s\nspring.kafka.consumer.fetch-min-size=1KB";
    let config = read(&[(".properties", text)], ".properties", ConsumerConfig::read).unwrap();
    assert_eq!((config.auto_commit, config.isolation), (false, Isolation::ReadUncommitted));
    assert_eq!(Vec::from_iter(config.translation.properties.values()), ["1024", "2000"]);
}

#[test]
fn the_keys_of_a_listener_are_named() {
    let files = [(".yml", "spring.kafka.listener.ack-mode: manual")];
    let remarks = read(&files, ".yml", ConsumerConfig::read).unwrap().translation.remarks;
    assert!(remarks.concat().contains("not apply spring.kafka.listener.ack-mode"), "{remarks:?}");
}

#[test]
fn a_file_in_config_is_merged_with_those_above_and_below_it() {
    let root = tempfile::tempdir().unwrap();
    std::fs::create_dir_all(root.path().join("config/a")).unwrap();
    let path = |directory| format!("{}/{directory}/application.yml", root.path().display());
    for (directory, line) in
        [(".", "acks: 1"), ("config", "retries: 2"), ("config/a", "retries: 3")]
    {
        std::fs::write(path(directory), format!("spring.kafka.producer.{line}")).unwrap();
    }
    let config = ProducerConfig::read(&path("config")).unwrap();
    assert_eq!((config.acks.as_str(), config.retries), ("1", 3));
}
