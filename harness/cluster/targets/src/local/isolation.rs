//! Isolates the run from the machine's network and mounts, as far as the plan's faults need it.

use anyhow::Result;
use console::Refused;
use inject::NetworkNamespaces;
use inject::machine::{control_group, disk, fuse, namespace};
use plan::fault::{CutMechanism, Needs};
use plan::{Plan, TargetKind};
use std::process::{Command, Stdio};
use std::sync::OnceLock;

/// Enters the namespaces that the plan's faults need. Without root this is only possible while the
/// process has a single thread. May be called again. `None`: the nodes share this process's
/// network, and the proxy makes the plan's cuts.
///
/// # Errors
/// This machine lacks what one of the plan's faults needs. The error names these faults.
pub fn enter(plan: &Plan) -> Result<Option<NetworkNamespaces>> {
    // With a mirror, cluster B and the workers have needs too. They get no network namespaces,
    // because the proxy makes all cuts then.
    plan.clusters().skip(1).try_for_each(|(_, other)| enter(other).map(drop))?;
    if plan.target.kind == TargetKind::External {
        return Ok(None);
    }
    let needs = plan.needs();
    let refused = |need: Needs, error: std::io::Error| {
        let faults: Vec<&str> = need
            .faults()
            .filter(|fault| plan.faults().any(|planned| planned.name() == *fault))
            .map(|fault| fault.as_str())
            .collect();
        let why = format!("{} needs {}: {error}", faults.join(", "), need.about());
        anyhow::Error::from(Refused::could_not_run(why))
    };
    for need in &needs {
        provide(*need, plan.target.kind).map_err(|error| refused(*need, error))?;
    }
    if !needs.contains(&Needs::Cuts) || plan.target.cuts == Some(CutMechanism::Proxy) {
        return Ok(None);
    }
    // A launch command cannot reach its server from another network namespace.
    if plan.target.cuts.is_none() && !plan.target.launch.is_empty() {
        return Ok(None);
    }
    let entered = has_packet_filter()
        .and_then(|()| NetworkNamespaces::enter().map_err(|error| error.to_string()));
    match entered {
        Ok(namespaces) => Ok(Some(namespaces)),
        Err(why) if plan.target.cuts.is_none() => {
            tracing::info!(why, "there is no packet filter; the proxy cuts the network");
            Ok(None)
        }
        Err(why) => {
            let why =
                format!("{why}\nto use the proxy, remove cuts = \"packet-filter\" from [target]");
            Err(refused(Needs::Cuts, std::io::Error::other(why)))
        }
    }
}

/// Checks that this machine can meet a need, and enters a mount namespace if it has mounts. No
/// cluster may be running: its mounts would then exist twice.
///
/// # Errors
/// This machine cannot meet the need, or the namespace cannot be entered.
pub fn provide(need: Needs, target: TargetKind) -> std::io::Result<()> {
    if matches!(need, Needs::Disks | Needs::Fuse) {
        namespace::separate_mounts()?;
    }
    let checked = match need {
        Needs::Disks => disk::can_make(&std::env::temp_dir()),
        Needs::Fuse => fuse::can_make(&std::env::temp_dir()),
        Needs::ControlGroups => control_group::can_make(),
        Needs::Clocks if target == TargetKind::Kafka && clock::SHIM.is_empty() => {
            Err("this system cannot preload a library".into())
        }
        Needs::Nothing | Needs::Cuts | Needs::Proxy | Needs::Clocks => Ok(()),
    };
    checked.map_err(std::io::Error::other)
}

/// Checks that cuts can use a packet filter. A child process tries it, because a process cannot
/// return from a user namespace that turns out to be useless. It runs this program, because
/// AppArmor decides for each program.
///
/// # Errors
/// Why there is no packet filter.
pub fn has_packet_filter() -> Result<(), String> {
    static RESULT: OnceLock<Result<(), String>> = OnceLock::new();
    let attempt = || {
        let output = std::env::current_exe().and_then(|program| {
            Command::new(program)
                .args(["doctor", "--try-packet-filter"])
                .stdin(Stdio::null())
                .output()
        });
        let output = output.map_err(|error| format!("cannot start this program again: {error}"))?;
        if !output.status.success() {
            return Err(String::from_utf8_lossy(&output.stdout).trim().to_string());
        }
        Ok(())
    };
    RESULT.get_or_init(attempt).clone()
}
