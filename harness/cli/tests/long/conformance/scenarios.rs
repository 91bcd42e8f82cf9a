//! What has to be true of every mechanism. Each scenario begins with a healthy cluster.

use super::lab::{BROKERS, Lab, Mechanism};
use super::watcher;
use crate::sandbox::{CommandOutput, KILLED_BY_SIGNAL, LONG_LIMITS, wait_for};
use crate::verdict::{Fault, Verdict};
use rustix::process::Signal;
use std::process::Command;

const UNKNOWN: i32 = 2;
const REFUSED: i32 = 3;

const HEAD: &str = "schema = 1\nname = 'conformance'\n[topic]\npartitions = 3\n[workload]\n\
                    rate = '100/s'\nrecord_bytes = '256B'\n";
const TIME: &str = "[time]\nbaseline = '1s'\ndeadline = '20s'\nrun = '5s'\n";

const KILL: &str = "name = 'kill'";
const TERMINATE: &str = "name = 'terminate'\ngrace = '25s'";
const STALL: &str = "name = 'stall'";
const ISOLATE: &str = "name = 'isolate'";
const CUT: &str = "name = 'cut'\npeers = 'n3'";
const STUTTER: &str = "name = 'stutter'\nstopped = '2s'\nrunning = '1s'";
const CRASH_LOOP: &str = "name = 'crash-loop'\nrunning = '1s'\npause = '1s'";
const FLAP: &str = "name = 'flap'\npeers = 'n3'\ncut = '2s'\nwhole = '1s'";
const LOSS: &str = "name = 'loss'\npeers = 'brokers'\npercent = 10";
const RATE: &str = "name = 'rate'\npeers = 'brokers'\nbytes_per_second = '10KiB'";
const DELAY: &str = "name = 'delay'\npeers = 'brokers'\ndelay = '50ms'";

/// The faults of a lab, except `kill`. Apache Kafka gets one of each kind, because it starts
/// slowly.
fn other_faults(lab: &Lab) -> Vec<&'static str> {
    let more: &[&str] = match lab.mechanism {
        _ if lab.is_kafka => &[CUT],
        Mechanism::Ssh if has_netem() => &[CUT, FLAP, LOSS, RATE, DELAY, STUTTER, CRASH_LOOP],
        Mechanism::Ssh => &[CUT, FLAP, LOSS, RATE, STUTTER, CRASH_LOOP],
        Mechanism::Kubernetes | Mechanism::Podman | Mechanism::Docker => {
            &[CUT, FLAP, LOSS, STUTTER, CRASH_LOOP]
        }
        Mechanism::Command | Mechanism::Http => &[CUT],
    };
    [&[TERMINATE, STALL, ISOLATE], more].concat()
}

fn has_netem() -> bool {
    let output =
        Command::new("unshare").args("--net tc qdisc add dev lo root netem".split(' ')).output();
    output.is_ok_and(|output| output.status.success())
}

/// All faults of a plan are due at once, so only the damage limit keeps them apart.
fn planned(fault: &str, node_id: u32, duration_s: u32) -> String {
    format!("[[fault]]\n{fault}\non = 'n{node_id}'\nfrom = '500ms'\nfor = '{duration_s}s'\n")
}

fn target(entry: &str) -> String {
    format!(
        "[target]\nkind = 'external'\nrecovery = '10s'\nbootstrap = {BROKERS:?}\n[[target.node]]\n\
         {entry}"
    )
}

fn run(lab: &Lab, entry: &str, faults: &str) -> CommandOutput {
    lab.sandbox.write("plan.toml", &format!("{HEAD}{TIME}heal = '8m'\n{faults}{}", target(entry)));
    lab.sandbox.run(["run", "plan.toml", "--json", "--progress", "lines"])
}

/// Runs faults that all have to be confirmed and healed, with at most one broker down at a time.
fn run_held(lab: &Lab, faults: &[String]) -> Verdict {
    let (output, most_down) = watcher::during(|| run(lab, &lab.entry, &faults.concat()));
    let verdict = Verdict(output.code(0).json());
    verdict.assert_held();
    assert_eq!(verdict.faults().len(), faults.len());
    assert_eq!(most_down, 1, "brokers that were down at the same time");
    assert_eq!(watcher::down(), [""; 0]);
    for fault in verdict.faults() {
        eprintln!(
            "  {} {:?}: {}; {}",
            fault.0["name"],
            fault.nodes(),
            printed(fault, "command_confirmed"),
            printed(fault, "command_cleared")
        );
    }
    verdict
}

fn printed<'a>(fault: Fault<'a>, kind: &str) -> &'a str {
    fault.last(kind)["output"].as_str().expect("a text")
}

fn shell(lab: &Lab, script: &str) -> String {
    let mut command = Command::new("sh");
    command.args(["-c", script]);
    lab.sandbox.run_command(command).code(0).out
}

pub fn splits_change_no_address_and_three_commands_run_the_default_plan(lab: &Lab) {
    if lab.mechanism != Mechanism::Docker {
        return;
    }
    let inspect = || shell(lab, "docker inspect -f '{{json .NetworkSettings}}' $(docker ps -q)");
    let before = inspect();
    run_held(lab, &[planned(ISOLATE, 1, 5), planned(CUT, 2, 2)]);
    assert_eq!(inspect(), before);

    shell(lab, "docker rmi localhost/highwater-helper:1");
    lab.sandbox.run(["init", "--containers", "docker"]).code(0);
    shell(lab, "sh nightly/allow-faults.sh");
    // The lab has a single controller.
    let arguments = "run --cluster nightly/cluster.toml --json --set limits.damaged=1";
    let output = lab.sandbox.run(arguments.split(' '));
    let verdict = Verdict(output.code(0).json());
    verdict.assert_held();
    assert_eq!(verdict.faults().len(), 10);
}

/// Each update begins at another time before the run's stall is due.
pub fn no_fault_begins_during_a_rolling_update(lab: &Lab) {
    if lab.mechanism != Mechanism::Kubernetes || lab.is_kafka {
        return;
    }
    for due_ms in (0..10).map(|round| round * 700) {
        let stall = planned(STALL, 1, 1).replace("500ms", &format!("{due_ms}ms"));
        let time = TIME.replace("5s", "10s");
        let target = target(&lab.entry).replace("'10s'", "'3m'");
        lab.sandbox.write("plan.toml", &format!("{HEAD}{time}{stall}{target}"));
        let mut running = lab.sandbox.start(["run", "plan.toml", "--json"]);
        running.wait_for_progress("1 planned");
        shell(lab, "./kubectl rollout restart sts/kafka && ./kubectl rollout status sts/kafka");
        let verdict = Verdict(running.wait().json());
        eprintln!("  due after {due_ms} ms: {} {}", verdict.0["verdict"], verdict.0["because"]);
        assert_eq!(lab.sandbox.lift_quarantines(), [""; 0]);
        let stall = verdict.fault("stall");
        let mut events = verdict.faults();
        events.retain(|event| event.0["name"] == "pod-replacement");
        if verdict.0["verdict"] == "held" {
            assert_eq!(events.len(), 4);
            assert!(events.iter().all(|event| event.at_ms("cleared_ms") < stall.at_ms("asked_ms")));
        } else {
            // The run had decided on the fault before it saw the update.
            assert!(verdict.0["because"].to_string().contains("another program or person"));
            assert!(!stall.has("command_confirmed"), "{}", stall.0);
            assert!(!events.is_empty(), "the timeline lacks the event that ended the run");
        }
        lab.wait_until_healthy();
    }
}

/// Runs its arguments as `kubectl`. Like an operator whose update has waited for the pod, it
/// deletes the pod once, when highwater has first seen it ready again.
const WAITING_OPERATOR: &str = r#"
case " $* " in *' exec '*) script=$(cat) ;; *) exec "$@" ;; esac
case $script in *'place=pod action=probe-cleared'*)
  if rm "${0%/*}/update-waits" 2> /dev/null; then
    "$1" delete pod kafka-1 --wait=false
    exit 1
  fi
esac
printf '%s\n' "$script" | "$@"
"#;

pub fn a_pod_that_others_delete_during_its_recovery_is_an_event(lab: &Lab) {
    if lab.mechanism != Mechanism::Kubernetes || lab.is_kafka {
        return;
    }
    let operator = lab.sandbox.write("operator.sh", WAITING_OPERATOR);
    let entry = lab.entry.replace("program = '", &format!("program = 'sh {} ", operator.display()));
    let target = target(&entry).replace("'10s'", "'3m'");
    for (name, fault) in [("kill", KILL), ("terminate", TERMINATE)] {
        lab.sandbox.write("update-waits", "");
        let faults = planned(fault, 1, 1) + &planned(STALL, 2, 1).replace("500ms", "2s");
        lab.sandbox.write("plan.toml", &format!("{HEAD}{TIME}{faults}{target}"));
        let verdict = Verdict(lab.sandbox.run(["run", "plan.toml", "--json"]).code(0).json());
        let [own, event, next] = [name, "pod-replacement", "stall"].map(|name| verdict.fault(name));
        eprintln!("  {}\n  {}\n  stall at {} ms", own.0, event.0, next.at_ms("asked_ms"));
        assert_eq!((verdict.faults().len(), event.nodes()), (3, vec!["n1"]));
        assert!(own.has("recovery_disturbed") && !own.has("caught_up"));
        assert!(event.at_ms("cleared_ms") < next.at_ms("asked_ms") && next.has("caught_up"));
    }
}

pub fn a_wrong_entry_or_missing_right_is_refused(lab: &Lab) {
    if !lab.mechanism.is_scripted() {
        return;
    }
    let assert_refused = |entry: &str, fault: &str, expected: &str| {
        let message = run(lab, entry, &planned(fault, 1, 1)).code(REFUSED).err;
        let message = message.split_whitespace().collect::<Vec<_>>().join(" ");
        assert!(message.contains(expected), "{message}");
    };
    let entry_of = |id: &str| lab.entry.replace("{id}", id);
    let swapped = format!("id = 1\n{}[[target.node]]\nid = 2\n{}", entry_of("2"), entry_of("1"));
    assert_refused(&swapped, KILL, "is node 2 of cluster");
    assert_refused(&swapped, ISOLATE, "is node 2 of cluster");
    if lab.mechanism == Mechanism::Ssh && !has_netem() {
        assert_refused(&lab.entry, DELAY, "sch_netem");
    }
    if lab.mechanism == Mechanism::Kubernetes {
        let unsuitable = format!("id = 1\n{}", lab.entry.replace("kafka-{id}", "unsuitable"));
        assert_refused(&unsuitable, STALL, "the broker is pid 1");
        assert_refused(&unsuitable, KILL, "no controller would create the pod again");
        assert_refused(&unsuitable, TERMINATE, "put it on a persistent volume");
        let restricted = lab.entry.replace("--as highwater", "--as restricted");
        assert_refused(&restricted, TERMINATE, "the verb delete on pods");
        assert_refused(&lab.entry, "name = 'cut'\npeers = 'clients'", "they cannot be a peer");
    }
    if lab.entry.contains("debug_image") {
        assert_refused(&lab.entry.replace("debug_image", "#"), CUT, "set `debug_image`");
    }
}

pub fn kills_are_crashes_of_one_broker_at_a_time(lab: &Lab) {
    let before = lab.unclean_starts();
    lab.sandbox.write("shared/2/fail-next-start", "");
    let verdict = run_held(lab, &[planned(KILL, 1, 4), planned(KILL, 2, 1), planned(KILL, 3, 1)]);
    assert_eq!(lab.unclean_starts(), before.map(|count| count + 1));
    let restart = match lab.mechanism {
        Mechanism::Ssh => "restarts by systemd",
        Mechanism::Kubernetes => "by the kubelet",
        _ => return,
    };
    let first = verdict.faults().into_iter().find(|fault| fault.nodes() == ["n1"]);
    assert!(printed(first.expect("a kill of n1"), "command_cleared").contains(restart));
}

pub fn every_other_fault_is_confirmed_and_healed(lab: &Lab) {
    let faults = other_faults(lab).into_iter().zip([1, 2].into_iter().cycle());
    let faults: Vec<String> = faults.map(|(fault, node_id)| planned(fault, node_id, 4)).collect();
    run_held(lab, &faults);
    lab.wait_until_network_is_whole();
}

pub fn a_sabotaged_fault_gives_unknown(lab: &Lab) {
    for (sabotage, fault) in [("lie", STALL), ("lie", CUT), ("soften", KILL)] {
        eprintln!("  {sabotage}: {fault:?}");
        lab.sandbox.write("shared/sabotage", sabotage);
        let output = run(lab, &lab.entry, &planned(fault, 2, 2));
        lab.sandbox.write("shared/sabotage", "");
        let verdict = Verdict(output.code(UNKNOWN).json());
        eprintln!("  {}", verdict.0["because"]);
        assert_eq!(verdict.faults()[0].0["state"], "not-confirmed");
        assert_eq!(lab.sandbox.lift_quarantines().len(), 1);
        lab.wait_until_healthy();
    }
}

pub fn the_cluster_heals_after_sigkill_of_highwater(lab: &Lab) {
    lab.sandbox.write("shared/2/fail-next-start", "");
    let faults = [KILL].into_iter().chain(other_faults(lab));
    // Each of the other faults hits the broker that it does not hit in the scenario above.
    for (fault, node_id) in faults.zip([2].into_iter().chain([2, 1].into_iter().cycle())) {
        eprintln!("  {fault:?}");
        // The undo is due after `run` and three times `heal`. The fault has to be confirmed within
        // `run` and `heal`.
        let heal_s = if lab.is_kafka && fault == TERMINATE {
            30
        } else if lab.is_kafka || lab.mechanism == Mechanism::Kubernetes {
            20
        } else {
            10
        };
        let plan = format!(
            "{HEAD}{TIME}heal = '{heal_s}s'\n{}{}",
            planned(fault, node_id, 4),
            target(&lab.entry)
        );
        lab.sandbox.write("plan.toml", &plan);
        // Otherwise the fault of the previous run would count as the confirmed one.
        let _ = std::fs::remove_file(lab.sandbox.path("store/conformance/latest"));
        let mut running = lab.sandbox.start_until_confirmed("conformance").expect("root");
        running.signal(Signal::KILL);
        assert_eq!(running.wait().code, KILLED_BY_SIGNAL);
        if !lab.mechanism.is_scripted() {
            lab.sandbox.run(["doctor", "--clean"]).code(0);
        }
        lab.wait_until_network_is_whole();
        lab.wait_until_healthy();
        // Instead of waiting until it expires.
        wait_for("the lock is deleted", || {
            lab.admin().delete_topic("highwater-lock").map_err(|error| error.to_string())
        });
        lab.sandbox.run(["doctor", "--clean", "plan.toml"]).code(0);
    }
}

/// Apache Kafka has no seeded defects. With acks=1 it loses records in the same way, which breaks
/// no promise.
pub fn a_seeded_defect_is_found(lab: &Lab) {
    if !lab.is_kafka {
        lab.restart_with("highwater.defects=ack-before-isr");
    }
    let (acks, code) = if lab.is_kafka { ("workload.acks=1", 0) } else { ("workload.acks=all", 1) };
    lab.sandbox.write("cluster.toml", &target(&lab.entry));
    let settings =
        [acks, "target.damaged=3", "recipe.0.count=1", "time.run=10s", "workload.rate=300/s"];
    let arguments = ["run", "defect-ack-before-isr", "--cluster", "cluster.toml", "--json"];
    let settings = settings.into_iter().flat_map(|setting| ["--set", setting]);
    let output = lab.sandbox.run(arguments.into_iter().chain(LONG_LIMITS).chain(settings));
    let verdict = Verdict(output.code(code).json());
    assert!(verdict.found("lost-write") > 0, "{}", verdict.0["because"]);
    verdict.assert_all_cleared();
}
