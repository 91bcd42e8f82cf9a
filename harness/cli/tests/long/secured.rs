//! `smoke` on a running cluster of Apache Kafka with SASL_SSL and Kafka's default timeouts,
//! `HIGHWATER_TEST_REPEATS` times in a row.

use crate::local_ssh;
use crate::sandbox::{KAFKA, Sandbox};
use crate::supervised::{Host, Software, Supervised};
use crate::verdict::Verdict;
use plan::Profile;

#[test]
fn smoke_holds_on_apache_kafka_with_sasl_ssl() {
    let Some(home) = skipped::kafka_home() else { return };
    let repeats = std::env::var("HIGHWATER_TEST_REPEATS");
    let repeats: u32 = repeats.map_or(1, |text| text.parse().expect("a number of runs"));
    let mut sandbox = Sandbox::on(KAFKA);
    local_ssh::install(&mut sandbox);
    let hosts = (0..4).map(|_| Host::local()).collect();
    let cluster =
        Supervised::with_profile(Software::SecuredKafka(home), hosts, Profile::KafkaDefaults, &[]);
    sandbox.write("cluster.toml", &cluster.target("kafka-{id}", ""));
    for run in 1..=repeats {
        let output = sandbox.run(["run", "smoke", "--cluster", "cluster.toml", "--json"]);
        eprintln!("run {run} of {repeats}:\n{}", output.err);
        let verdict = Verdict(output.json());
        verdict.assert_held();
        verdict.assert_all_cleared();
    }
    sandbox.assert_nothing_left();
}
