//! Share groups (KIP-932) with librdkafka's share consumer: a correct cluster keeps both promises
//! while leaders and coordinators fail, and each promise is broken by a seeded defect. The tests do
//! not need root.

use crate::releases::release;
use crate::sandbox::{LONG_LIMITS, Sandbox, as_stored, sequential};
use crate::verdict::Verdict;

const BROKEN: i32 = 1;

const HEAD: &str = r#"
schema = 1
name = "shared"
[target]
profile = "fast"
[topic]
partitions = 3
[workload]
name = "share-groups"
consumers = 6
rate = "400/s"
record_bytes = "256B"
churn = "3s"
[limits]
damaged = 3
[time]
setup = "300s"
warm_up = "300s"
baseline = "5s"
run = "3s"
settle = "120s"
heal = "300s"
deadline = "20s"
"#;

const FENCED: &str = r#"wait = "fenced", step = "$", timeout = "120s""#;
const ACKNOWLEDGED: &str = r#"wait = "acked", count = 400, since = "$", timeout = "120s""#;

#[track_caller]
fn assert_promises_kept(verdict: &Verdict) {
    verdict.assert_held();
    assert_eq!(verdict.promise("delivery")["verdict"], "held");
    assert_eq!(verdict.check("share-not-processed")["verdict"], "valid");
}

#[test]
fn the_shipped_plan_holds() {
    let sandbox = Sandbox::alone();
    let arguments = ["run", "share-groups", "--seed", "11", "--json"];
    let verdict = Verdict(sandbox.run(arguments.iter().chain(&LONG_LIMITS)).code(0).json());
    assert_promises_kept(&verdict);
    assert_eq!(verdict.promise("acknowledgements")["verdict"], "held");
    let again = sandbox.run(["check", "store/share-groups/latest", "--json"]).code(0).json();
    assert_eq!(as_stored(again), verdict.0, "the stored history gives the same verdict");
    sandbox.assert_nothing_left();
}

#[test]
fn a_share_group_continues_on_bundled_brokers() {
    continues_with_other_leaders_and_coordinators(&[]);
}

/// Earlier releases fail now and then (`docs/findings/share-start-offset.md`).
#[test]
fn a_share_group_continues_on_apache_kafka_4_4() {
    let Some(home) = release("4.4.0") else { return };
    let target = ["--kafka-home", home.to_str().expect("a path in UTF-8")];
    continues_with_other_leaders_and_coordinators(&target);
}

fn continues_with_other_leaders_and_coordinators(target: &[&str]) {
    let sandbox = Sandbox::alone();
    let faults = sequential(&[
        // For longer than a lock.
        (r#""stall-consumer""#, r#"wait = "acked", count = 500, since = "$", timeout = "120s""#),
        (r#""kill", on = "leader""#, FENCED),
        (r#""kill", on = "coordinator""#, FENCED),
        (
            r#""lose-response", on = "all", peers = "clients", api = "share-acknowledge", percent = 20"#,
            ACKNOWLEDGED,
        ),
    ]);
    let verdict = sandbox.run_plan(&format!("{HEAD}{faults}"), target);
    assert_promises_kept(&verdict.expect("these faults are possible on any machine"));
    sandbox.assert_nothing_left();
}

/// Kills the leader of the only partition four times, each time during this other fault.
fn run_with(defect: &str, fault: &str, setting: &str) -> Verdict {
    let mut steps = String::new();
    for round in 0..4 {
        steps += &format!(
            r#"
  {{ id = "other{round}", do = {fault} }},
  {{ wait = "acked", count = 100, since = "other{round}", timeout = "120s" }},
  {{ id = "kill{round}", do = "kill", on = "leader" }},
  {{ heal = "other{round}" }},
  {{ wait = "fenced", step = "kill{round}", timeout = "120s" }},
  {{ heal = "kill{round}" }},
  {{ wait = "cleared", step = "kill{round}", timeout = "120s" }},
  {{ wait = "cleared", step = "other{round}", timeout = "120s" }},
  {{ wait = "isr-full", timeout = "120s" }},"#
        );
    }
    let sandbox = Sandbox::alone();
    sandbox
        .write("shared.toml", &format!("{HEAD}[[recipe]]\nname = \"kills\"\nstep = [{steps}\n]\n"));
    let defects = format!("target.defects=[\"{defect}\"]");
    let settings = ["topic.partitions=1", &defects, setting]
        .into_iter()
        .flat_map(|setting| ["--set", setting]);
    let arguments = ["run", "shared.toml", "--json"].into_iter().chain(settings);
    let verdict = Verdict(sandbox.run(arguments).code(BROKEN).json());
    sandbox.assert_nothing_left();
    verdict
}

/// Storing a state takes long, because the links between the brokers are slow. Records keep coming
/// meanwhile: they have one replica.
#[test]
fn a_leader_that_confirms_before_it_stores_is_found() {
    let slow = r#""delay", on = "all", peers = "brokers", delay = "100ms""#;
    let verdict = run_with("accepted-before-stored", slow, "topic.replication_factor=1");
    assert_eq!(verdict.promise("acknowledgements")["verdict"], "broken");
    assert_eq!(verdict.promise("delivery")["verdict"], "held");
}

/// A stalled member holds records while the others accept later ones.
#[test]
fn a_leader_that_forgets_unacknowledged_records_is_found() {
    let long_locks = "target.properties.group.share.record.lock.duration.ms=30000";
    let verdict =
        run_with("unacknowledged-forgotten", r#""stall-consumer", grace = "30s""#, long_locks);
    assert_eq!(verdict.promise("delivery")["verdict"], "broken");
    assert_eq!(verdict.promise("acknowledgements")["verdict"], "held");
}
