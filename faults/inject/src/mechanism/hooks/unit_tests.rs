//! The script for hosts, in a local shell with a fake `systemctl` and `nft`.

use super::tests::{RemoteNodes, until};
use super::{Invocation, RunningAction};
use crate::Nodes;
use crate::hook::NodeAction;
use crate::undo::tests::Child;
use plan::external::Via;
use plan::{Fault, Millis};
use std::os::unix::fs::PermissionsExt;
use std::path::Path;

/// `HOST`: where the test finds the calls, and sets the main process of the unit.
const SYSTEMCTL: &str = r#"#!/bin/sh
echo "$1" >> 'HOST/calls'
[ "$1" != show ] || cat 'HOST/main'
"#;

/// Keeps the rules in a file.
const NFT: &str = r#"#!/bin/sh
[ "$1" != -f ] || cat > 'HOST/rules'
"#;

fn write_program(host: &Path, name: &str, text: &str) {
    let program = host.join(name);
    std::fs::write(&program, text.replace("HOST", &host.display().to_string())).expect("written");
    let executable = std::fs::Permissions::from_mode(0o755);
    std::fs::set_permissions(&program, executable).expect("executable");
}

fn act(host: &Path, fault: Fault, action: &str) -> Result<String, String> {
    let unit = Some("kafka".to_string());
    let data = Some(host.join("disk").display().to_string());
    let nodes = RemoteNodes(Via::Ssh { unit, process: None, ssh_config: None, login: None, data });
    let target = nodes.hook("n1").expect("a way").expect("allowed");
    let script = Invocation::new(target, "n1", fault, &[], "1").command(action);
    let Some(NodeAction::Command(mut script)) = script else { panic!("not a script") };
    let shown = host.display();
    script.command =
        format!("SSH_PORT=22 PATH='{shown}':$PATH HIGHWATER_DIRECTORY='{shown}' sh -s");
    RunningAction::start(&NodeAction::Command(script)).expect("a shell").wait()
}

#[test]
fn a_broker_that_still_shuts_down_is_restarted_and_not_over() {
    let host = tempfile::tempdir().expect("a directory");
    write_program(host.path(), "systemctl", SYSTEMCTL);
    let act = |action| act(host.path(), Fault::Terminate { grace: Millis(1) }, action);
    let main_is = |broker: &Child| {
        std::fs::write(host.path().join("main"), broker.pid().to_string()).expect("written");
    };

    let broker = Child::deaf("unit-test-of-a-slow-shutdown");
    main_is(&broker);
    assert_eq!(act("inject"), Ok(format!("sent SIGTERM to pid {}", broker.pid())));
    act("heal").expect("healed");
    let calls = std::fs::read_to_string(host.path().join("calls")).expect("the calls");
    assert!(calls.ends_with("restart\n"), "`start` does nothing while the unit is active: {calls}");
    let why = act("probe-cleared").expect_err("the old process runs");
    assert!(why.contains("still shuts down"), "{why}");

    let next = Child::sleeping("unit-test-of-the-next-process");
    main_is(&next);
    assert_eq!(act("probe-cleared"), Ok(format!("pid {} runs", next.pid())));
}

/// A small disk that is mounted in the host's directory.
struct Disk<'a>(&'a Path);

impl Disk<'_> {
    /// `None`: the test cannot run here.
    fn mount(host: &Path) -> Option<Disk<'_>> {
        std::fs::create_dir(host.join("disk")).expect("created");
        let mut mount = std::process::Command::new("mount");
        mount.args(["-t", "tmpfs", "-o", "size=8m", "tmpfs"]).arg(host.join("disk"));
        if !rustix::process::geteuid().is_root() || !mount.status().is_ok_and(|one| one.success()) {
            skipped::skip("root and the right to mount file systems");
            return None;
        }
        Some(Disk(host))
    }

    fn write(&self) -> std::io::Result<()> {
        let file = self.0.join("disk/segment");
        let written = std::fs::write(&file, [1; 64 << 10]);
        std::fs::remove_file(file).and(written)
    }
}

impl Drop for Disk<'_> {
    fn drop(&mut self) {
        let _ = std::process::Command::new("umount").arg("-l").arg(self.0.join("disk")).status();
    }
}

#[test]
fn a_disk_is_full_until_the_fault_is_healed_or_its_time_is_over() {
    let host = tempfile::tempdir().expect("a directory");
    write_program(host.path(), "systemctl", SYSTEMCTL);
    let broker = Child::sleeping("unit-test-of-a-full-disk");
    std::fs::write(host.path().join("main"), broker.pid().to_string()).expect("written");
    let act = |action| act(host.path(), Fault::Full, action);
    let refused = act("check").expect_err("there is no such directory");
    assert!(refused.contains("correct `data` in [[target.node]]"), "{refused}");
    let Some(disk) = Disk::mount(host.path()) else { return };
    act("check").expect("possible");
    for is_killed in [false, true] {
        act("inject").expect("injected");
        assert!(act("probe-effect").expect("in effect").starts_with("there is no space left"));
        disk.write().expect_err("the disk is full");
        if is_killed {
            // The host restarts, so that all processes end.
            let undo = std::fs::read_to_string(host.path().join("highwater-1.undo"));
            let group = undo.expect("it is armed").lines().next().expect("a pid").parse();
            let group = rustix::process::Pid::from_raw(group.expect("a number")).expect("a pid");
            rustix::process::kill_process_group(group, rustix::process::Signal::KILL)
                .expect("killed");
            until(|| disk.write().ok());
        }
        act("heal").expect("healed");
        until(|| act("probe-cleared").ok());
        disk.write().expect("there is space");
        let calls = std::fs::read_to_string(host.path().join("calls")).expect("the calls");
        assert!(calls.contains("start\n"), "a broker that has exited is started: {calls}");
    }
}

#[test]
fn an_isolated_host_can_still_authenticate_logins() {
    let host = tempfile::tempdir().expect("a directory");
    write_program(host.path(), "nft", NFT);
    let isolate = Fault::Isolate { how: Default::default(), connections: Default::default() };
    act(host.path(), isolate, "inject").expect("injected");
    let rules = std::fs::read_to_string(host.path().join("rules")).expect("the rules");
    act(host.path(), isolate, "heal").expect("healed");
    for (chain, port_of_ldap) in [("input", "sport"), ("output", "dport")] {
        let chain = rules.split("chain ").find(|one| one.starts_with(chain)).expect("a chain");
        let (accepted, _) = chain.split_once("counter drop").expect("everything else is dropped");
        assert!(accepted.contains(&format!("tcp {port_of_ldap} {{ 53, 88, 389, 636 }} accept")));
    }
}
