//! The same scenarios for every way in which faults reach an external cluster, on real OpenSSH with
//! systemd, podman, Docker and Kubernetes.
//!
//! Each test starts one lab for all scenarios. `HIGHWATER_SCENARIOS=sabotaged,defect` selects
//! scenarios by parts of their names.

mod agent;
mod lab;
mod scenarios;
mod watcher;

use lab::{Lab, Mechanism};
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::path::PathBuf;
use std::time::Instant;

macro_rules! named {
    ($($scenario:ident),+) => { [$((stringify!($scenario), scenarios::$scenario as fn(&Lab))),+] };
}

fn conforms(mechanism: Mechanism, kafka_home: Option<PathBuf>) {
    let Some(lab) = Lab::start(mechanism, kafka_home) else { return };
    let selected = std::env::var("HIGHWATER_SCENARIOS").unwrap_or_default();
    let mut failed = Vec::new();
    // The last one leaves the defect in the brokers.
    for (name, scenario) in named![
        splits_change_no_address_and_three_commands_run_the_default_plan,
        no_fault_begins_during_a_rolling_update,
        a_pod_that_others_delete_during_its_recovery_is_an_event,
        a_wrong_entry_or_missing_right_is_refused,
        kills_are_crashes_of_one_broker_at_a_time,
        every_other_fault_is_confirmed_and_healed,
        a_sabotaged_fault_gives_unknown,
        the_cluster_heals_after_sigkill_of_highwater,
        a_seeded_defect_is_found
    ] {
        if !selected.split(',').any(|part| name.contains(part)) {
            continue;
        }
        lab.wait_until_healthy();
        let began = Instant::now();
        let has_passed = catch_unwind(AssertUnwindSafe(|| scenario(&lab))).is_ok();
        let result = if has_passed { "ok" } else { "FAILED" };
        eprintln!("{mechanism:?}: {name}: {result} after {:.0?}", began.elapsed());
        failed.extend((!has_passed).then_some(name));
    }
    assert!(failed.is_empty(), "{failed:?}");
}

#[test]
fn systemd_bundled() {
    conforms(Mechanism::Ssh, None);
}

#[test]
fn podman_bundled() {
    conforms(Mechanism::Podman, None);
}

#[test]
fn kubernetes_bundled() {
    conforms(Mechanism::Kubernetes, None);
}

#[test]
fn commands_bundled() {
    conforms(Mechanism::Command, None);
}

#[test]
fn http_bundled() {
    conforms(Mechanism::Http, None);
}

#[test]
fn systemd_apache_kafka() {
    let Some(home) = skipped::kafka_home() else { return };
    conforms(Mechanism::Ssh, Some(home));
}

#[test]
fn kubernetes_apache_kafka() {
    let Some(home) = skipped::kafka_home() else { return };
    conforms(Mechanism::Kubernetes, Some(home));
}

#[test]
fn docker_bundled() {
    conforms(Mechanism::Docker, None);
}

#[test]
fn docker_apache_kafka() {
    let Some(home) = skipped::kafka_home() else { return };
    conforms(Mechanism::Docker, Some(home));
}
