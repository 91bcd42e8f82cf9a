//! The largest numbers that a plan accepts.

use super::*;

const HEAD: &str = "schema = 1\nname = \"x\"\n[[fault]]\nname = \"kill\"\non = \"leader\"\n";

#[test]
fn a_number_that_was_never_tried_is_rejected_with_the_reason() {
    for (key, most, above, expected) in [
        ("target.nodes", "31", "32", "use 1 to 31: each is a process"),
        ("topic.partitions", "5000", "5001", "use 1 to 5000"),
        ("workload.producers", "100", "101", "use 1 to 100: each has threads"),
        ("workload.consumers", "100", "101", "use 0 to 100: each has threads"),
        ("workload.rate", "1000000/s", "1000001/s", "use \"unlimited\""),
        ("workload.retries", "2147483647", "2147483648", "librdkafka accepts no more"),
        ("workload.record_bytes", "998976B", "998977B", "max.message.bytes in [topic.properties]"),
        ("workload.record_bytes", "64B..1KiB", "63B..1KiB", "records of 63 bytes"),
        ("workload.record_bytes", "64B..900KiB", "64B..1MiB", "records of 1048576 bytes"),
        ("workload.record_bytes", "1KiB..1KiB", "2KiB..1KiB", "the first size is larger"),
        ("workload.topics", "20", "21", "use 1 to 20"),
        ("time.run", "168h", "169h", "use 10080m or less"),
        ("time.settle", "5s", "4999ms", "a healthy cluster may take longer than 4999ms"),
    ] {
        let set = |value: &str| {
            let controllers = Override::new("target.controllers", 3);
            load("p.toml", HEAD, &[controllers, Override::parse(key, value)])
        };
        set(most).unwrap_or_else(|error| panic!("{error}"));
        let shown = set(above).expect_err(key).to_string();
        assert!(shown.contains(expected), "{shown}");
    }
}

#[test]
fn large_records_need_a_setting_and_have_a_limit() {
    let plan_with = |size: &str| {
        let text = format!(
            "{HEAD}[workload]\nrecord_bytes = \"{size}\"\n[workload.properties]\n\
             \"message.max.bytes\" = 20000000\n"
        );
        load("p.toml", &text, &[])
    };
    plan_with("10MiB").unwrap_or_else(|error| panic!("{error}"));
    let shown = plan_with("11MiB").unwrap_err().to_string();
    assert!(shown.contains("for records of up to 10MiB"), "{shown}");
}

#[test]
fn partitions_that_faults_add_count_as_well() {
    let plan_with = |count: u32| {
        let fault = format!(
            "[[fault]]\nname = \"add-partitions\"\npartitions = 1000\nevery = \"1s\"\n\
             count = {count}\n"
        );
        load("p.toml", &format!("{HEAD}{fault}"), &[])
    };
    plan_with(4).unwrap_or_else(|error| panic!("{error}"));
    let shown = plan_with(5).unwrap_err().to_string();
    assert!(shown.contains("the topic would get 5010 partitions"), "{shown}");

    let recipe = "[[recipe]]\nname = \"grow\"\nevery = \"1s\"\ncount = 5\n\
                  step = [{ do = \"add-partitions\", partitions = 1000 }]\n";
    let shown = load("p.toml", &format!("{HEAD}{recipe}"), &[]).unwrap_err().to_string();
    assert!(shown.contains("the topic would get 5010 partitions"), "{shown}");
}

#[test]
fn bursts_need_both_times_and_a_rate_and_exclude_objectives() {
    let both = "burst = '1s'\nidle = '2s'";
    let with = |keys: &str| load("p.toml", &format!("{HEAD}[workload]\n{keys}\n"), &[]);
    let plan = with(both).expect("valid").plan;
    assert!(plan.workload.bursts.is_some());
    assert_eq!(load("resolved", &plan.to_toml(), &[]).expect("valid").plan, plan);
    for (keys, expected) in [
        ("burst = '1s'".into(), "`idle` is missing"),
        ("idle = '1s'".into(), "`burst` is missing"),
        ("burst = '1s'\nidle = '1h'".into(), "more than half of `time.heal`"),
        (format!("{both}\nrate = 'unlimited'"), "need a limited `rate`"),
        (format!("{both}\n[objectives]\nlongest_outage = '1s'"), "no objective can be met"),
    ] {
        let shown = with(&keys).expect_err(&keys).to_string();
        assert!(shown.contains(expected), "{shown}");
    }
}

#[test]
fn several_topics_are_rejected_where_they_do_not_work() {
    for (more, expected) in [
        ("name = \"exactly-once\"", "sends to one topic only"),
        ("consumers = 34", "102 consumers of all topics"),
        ("[topic]\npartitions = 2000", "6000 partitions of all topics"),
        ("[[fault]]\nname = \"add-partitions\"", "needs a load with one topic"),
    ] {
        let text = format!("{HEAD}[workload]\ntopics = 3\n{more}\n");
        let shown = load("p.toml", &text, &[]).expect_err(more).to_string();
        assert!(shown.contains(expected), "{shown}");
    }
}
