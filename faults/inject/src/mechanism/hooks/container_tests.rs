//! Faults on a container of podman, whose root file system is made of directories of this machine.

use super::ssh_tests::output;
use super::tests::{RemoteNodes, heal, inject_fault, probe, until};
use super::{Invocation, RunningAction};
use crate::{HookTarget, Injector, Nodes, UndoLog};
use plan::external::Via;
use plan::fault::{Connections, PacketAction};
use plan::target::Expect;
use plan::{Fault, Millis};
use std::io::ErrorKind;
use std::net::TcpStream;
use std::path::Path;
use std::process::Command;
use std::time::Duration;

const PROGRAM: &str = "podman";
/// Each holds the program of the container, or what it is linked to.
const MOUNTS: [&str; 4] = ["/bin", "/lib", "/lib64", "/usr"];
/// Ignores SIGTERM, as the first process of a container does without a handler.
const SLEEP: [&str; 3] = ["/bin/sh", "-c", "exec /bin/sleep 1000 3> /data/.lock"];
const ISOLATE: Fault = Fault::Isolate { how: PacketAction::Drop, connections: Connections::All };

/// A running container with a network of its own.
struct Container {
    name: String,
    dir: tempfile::TempDir,
}

fn podman(arguments: &[&str]) -> Result<String, String> {
    let output = Command::new(PROGRAM).args(arguments).output().expect("podman starts");
    let text = |bytes: &[u8]| String::from_utf8_lossy(bytes).trim().to_string();
    if output.status.success() { Ok(text(&output.stdout)) } else { Err(text(&output.stderr)) }
}

fn run(target: &HookTarget, fault: Fault, action: &str) -> Result<String, String> {
    let script = Invocation::new(target.clone(), "n1", fault, &[], "1").command(action);
    RunningAction::start(&script.expect("a script")).expect("a shell").wait()
}

impl Container {
    /// `None`: the test cannot run here.
    fn start(name: &str) -> Option<Container> {
        Container::start_with(name, &[])
    }

    fn start_with(name: &str, options: &[&str]) -> Option<Container> {
        let is_installed = Command::new(PROGRAM).arg("--version").output().is_ok();
        if !rustix::process::geteuid().is_root() || !is_installed {
            skipped::skip("root and podman");
            return None;
        }
        let name = format!("highwater-test-{name}-{}", std::process::id());
        let container = Container { name, dir: tempfile::tempdir().expect("a directory") };
        podman(&["network", "create", &container.name]).expect("a network");
        let root = container.dir.path().join("root");
        std::fs::create_dir_all(root.join("data")).expect("created");
        std::fs::write(root.join("data/meta.properties"), "node.id=1\n").expect("written");
        let mut arguments = vec!["run", "--detach", "--name", &container.name];
        arguments.extend(["--network", &container.name, "--network-alias", "kafka-1"]);
        arguments.extend(options);
        // Some machines refuse the default limits.
        arguments.extend(["--ulimit", "nofile=1024:1024", "--ulimit", "nproc=100:100"]);
        let mounts = MOUNTS.into_iter().filter(|path| Path::new(path).exists());
        let mounts: Vec<String> = mounts.map(|path| format!("--volume={path}:{path}:ro")).collect();
        arguments.extend(mounts.iter().map(String::as_str));
        arguments.extend(["--rootfs", root.to_str().expect("a path of ASCII")]);
        podman(&[&arguments[..], &SLEEP].concat()).expect("it starts");
        Some(container)
    }

    fn nodes(&self) -> RemoteNodes {
        let (container, program) = (self.name.clone(), PROGRAM.to_string());
        RemoteNodes(Via::Container { container, program, debug_image: None })
    }

    fn target(&self) -> HookTarget {
        self.nodes().hook("n1").expect("a way").expect("allowed")
    }

    /// The network with the addresses and the names of the container in it.
    fn network(&self) -> String {
        let all = "{{range $name, $one := .NetworkSettings.Networks}}{{$name}} {{$one.IPAddress}} \
                   {{$one.MacAddress}} {{$one.Aliases}}{{end}}";
        podman(&["inspect", "--format", all, &self.name]).expect("it is there")
    }
}

impl Drop for Container {
    fn drop(&mut self) {
        let _ = podman(&["rm", "--force", "--time", "0", &self.name]);
        let _ = podman(&["network", "rm", "--force", &self.name]);
    }
}

#[test]
fn each_fault_on_a_container_takes_effect_and_ends() {
    let Some(container) = Container::start("faults") else { return };
    let undo = UndoLog::create(&container.dir.path().join("undo")).expect("a directory");
    let mut nodes = container.nodes();
    let mut injector = Injector::new(undo, 1);
    for (fault, effect) in [
        (Fault::Kill, "the container is exited"),
        (Fault::Terminate { grace: Millis(900) }, "it still ran after 1 s, and was killed"),
        (Fault::Stall, "the container is paused"),
    ] {
        let found = container.target().check("n1", fault).expect("a script").expect("possible");
        assert_eq!(found.found, "pid 1 is node 1");
        let mut act = |action: &_| injector.act(action, &mut nodes);
        act(&inject_fault("n1", fault, Vec::new()));
        let confirmed = until(|| output(act(&probe(Expect::InEffect))));
        assert!(confirmed.ends_with(effect), "{confirmed}");
        act(&heal());
        until(|| output(act(&probe(Expect::Over))));
    }
}

#[test]
fn an_isolation_drops_packets_and_changes_no_address_or_name() {
    let Some(container) = Container::start_with("cut", &["--cap-add=NET_ADMIN"]) else { return };
    let (network, act) = (container.network(), |action| run(&container.target(), ISOLATE, action));
    let address = format!("{}:9092", network.split(' ').nth(1).expect("an address"));
    let connect = |ms| {
        let stream =
            TcpStream::connect_timeout(&address.parse().unwrap(), Duration::from_millis(ms));
        stream.expect_err("nothing listens").kind()
    };
    act("check").expect("possible");
    for undo in ["heal", "clean"] {
        act("inject").expect("injected");
        until(|| {
            assert_eq!(connect(100), ErrorKind::TimedOut);
            act("probe-effect").ok()
        });
        assert_eq!(container.network(), network);
        act(undo).expect("healed");
        act("probe-cleared").expect("over");
        assert_eq!(connect(60_000), ErrorKind::ConnectionRefused);
    }
}

#[test]
fn a_cut_without_a_helper_image_is_refused_with_the_next_step() {
    let Some(container) = Container::start("no-image") else { return };
    for (image, advice) in [(None, "set `debug_image`"), (Some("missing"), "helper-image.sh")] {
        let mut target = container.target();
        let Via::Container { debug_image, .. } = &mut target.via else { unreachable!() };
        *debug_image = image.map(String::from);
        let why = run(&target, ISOLATE, "check").expect_err("refused");
        assert!(why.contains(advice), "{why}");
    }
}

#[test]
fn a_restart_by_the_policy_of_a_container_is_reported() {
    let Some(container) = Container::start_with("policy", &["--restart=always"]) else { return };
    let act = |action| run(&container.target(), Fault::Stall, action);
    act("inject").expect("injected");
    let pid = podman(&["inspect", "--format", "{{.State.Pid}}", &container.name]);
    let pid = rustix::process::Pid::from_raw(pid.expect("a text").parse().expect("a number"));
    act("heal").expect("healed");
    rustix::process::kill_process(pid.expect("a pid"), rustix::process::Signal::KILL)
        .expect("killed");
    until(|| act("probe-cleared").ok().filter(|printed| printed.contains("its restart policy")));
}

#[test]
fn a_container_that_would_be_removed_is_not_killed() {
    let Some(container) = Container::start_with("removed", &["--rm"]) else { return };
    let why = run(&container.target(), Fault::Kill, "inject").expect_err("refused");
    assert!(why.contains("without --rm"), "{why}");
}

#[test]
fn a_killed_container_is_started_again_even_if_it_has_not_exited_yet() {
    let Some(container) = Container::start("late-exit") else { return };
    // As on a busy machine: the container still runs when `kill` has returned.
    let slow = container.dir.path().join("slow");
    std::fs::write(&slow, format!("[ \"$1\" = kill ] || exec {PROGRAM} \"$@\"")).expect("written");
    let mut target = container.target();
    let program = format!("sh {}", slow.display());
    target.via = Via::Container { container: container.name.clone(), program, debug_image: None };
    let started_at = || podman(&["inspect", "--format", "{{.State.StartedAt}}", &container.name]);
    for action in ["heal", "clean"] {
        let before = started_at();
        run(&target, Fault::Kill, "inject").expect("injected");
        run(&target, Fault::Kill, action).expect("healed");
        assert_ne!(started_at(), before, "{action}");
        run(&target, Fault::Kill, "probe-cleared").expect("it runs");
    }
}

#[test]
fn a_clean_up_heals_what_a_run_on_another_machine_has_left() {
    let Some(container) = Container::start("other-machine") else { return };
    let target = container.target();
    podman(&["pause", &container.name]).expect("paused");
    assert_eq!(target.clean("n1"), Some(Ok("healed: it was paused".to_string())));
    podman(&["stop", "--time", "0", &container.name]).expect("stopped");
    assert_eq!(target.clean("n1"), Some(Ok("healed: it had exited".to_string())));
    run(&target, Fault::Kill, "probe-cleared").expect("it runs");
}
