//! Through each shipped driver, a correct cluster keeps its promises, and seeded defects are found.

use crate::local_ssh;
use crate::sandbox::{KAFKA, LONG_LIMITS, Sandbox, kafka};
use crate::shipped_driver::export;
use crate::supervised::{Host, Software, Supervised};
use crate::verdict::Verdict;
use plan::Profile;

macro_rules! with_both_drivers {
    ($($test:ident: $function:ident($($argument:expr),*);)+) => {
        $(mod $test {
            #[test]
            fn java() {
                super::$function("java", $($argument),*);
            }

            #[test]
            fn franz_go() {
                super::$function("franz-go", $($argument),*);
            }
        })+
    };
}

with_both_drivers! {
    queue_holds: holds(&["smoke"]);
    groups_hold: holds(&["groups"]);
    consumer_protocol_holds: holds(&["groups", "--set", "workload.group_protocol=consumer"]);
    transactions_hold: holds(&["transactions"]);
    exactly_once_holds: holds(&["exactly-once"]);
    exactly_once_holds_on_apache_kafka: holds_on_apache_kafka("exactly-once");
    sasl_ssl_works_on_apache_kafka: holds_with_sasl_ssl();
    lost_writes_are_found: finds("defect-ack-before-isr", "ack-before-isr", "lost-write");
    lost_commits_are_found: finds("groups", "load-first-batches", "lost-commit");
    aborted_reads_are_found: finds("transactions", "aborts-not-listed", "G1a");
}

#[test]
fn exactly_once_holds_with_the_oldest_java_client() {
    holds("java:2.8.2", &["exactly-once"]);
}

/// `None`: the test is skipped.
fn run(sandbox: &Sandbox, driver: &str, arguments: &[&str]) -> Option<Verdict> {
    let program = export(sandbox, driver)?;
    let common = ["run", "--seed", "11", "--json", "--client", &program];
    let verdict = Verdict(sandbox.run(common.iter().chain(arguments).chain(&LONG_LIMITS)).json());
    sandbox.assert_nothing_left();
    Some(verdict)
}

fn holds(driver: &str, arguments: &[&str]) {
    run(&Sandbox::new(), driver, arguments).iter().for_each(Verdict::assert_held);
}

fn holds_on_apache_kafka(driver: &str, plan: &str) {
    let Some(target) = kafka() else { return };
    let arguments = [&[plan], target].concat();
    run(&Sandbox::on(target), driver, &arguments).iter().for_each(Verdict::assert_held);
}

fn holds_with_sasl_ssl(driver: &str) {
    let Some(home) = skipped::kafka_home() else { return };
    let mut sandbox = Sandbox::on(KAFKA);
    local_ssh::install(&mut sandbox);
    let hosts = (0..4).map(|_| Host::local()).collect();
    let cluster =
        Supervised::with_profile(Software::SecuredKafka(home), hosts, Profile::KafkaDefaults, &[]);
    sandbox.write("cluster.toml", &cluster.target("kafka-{id}", ""));
    let arguments = ["smoke", "--cluster", "cluster.toml", "--set", "workload.rate=200/s"];
    run(&sandbox, driver, &arguments).iter().for_each(Verdict::assert_held);
}

fn finds(driver: &str, plan: &str, defect: &str, check: &str) {
    let Some(verdict) = run(&Sandbox::new(), driver, &[plan, "--defect", defect]) else { return };
    assert_eq!(verdict.0["verdict"], "broken", "{}", verdict.0["because"]);
    assert!(verdict.invalid().contains(&check), "{:?}", verdict.invalid());
}
