//! The built-in SSH client, with a real server on the loopback interface.

use super::ssh_tests::{Server, assert_stalls, key};
use super::tests::RemoteNodes;
use super::{Invocation, RunningAction};
use crate::undo::tests::orphan;
use crate::{HookTarget, Nodes, UndoLog, is_unreachable, undo};
use plan::Fault;
use plan::external::{ClientProperty, SshLogin, Via};
use std::net::TcpListener;
use std::process::Command;
use std::time::Duration;

fn login(server: &Server) -> SshLogin {
    SshLogin {
        user: "root".to_string(),
        port: server.port,
        key: Some(ClientProperty::File { file: server.path("user") }),
        known_hosts: Some(server.path("known")),
    }
}

fn target(login: SshLogin, process: &str) -> HookTarget {
    let (process, login) = (Some(process.to_string()), Some(login));
    let nodes = RemoteNodes(Via::Ssh { unit: None, process, ssh_config: None, login, data: None });
    let target = nodes.hook("n1").expect("a way").expect("allowed");
    HookTarget { host: "127.0.0.1".to_string(), ..target }
}

fn check(target: &HookTarget) -> Result<String, String> {
    target.check("n1", Fault::Stall).expect("a script").map(|access| access.found)
}

fn act(target: &HookTarget, action: &str) -> Result<String, String> {
    let script = Invocation::new(target.clone(), "n1", Fault::Stall, &[], "1").command(action);
    RunningAction::start(&script.expect("a script")).expect("a thread").wait()
}

#[test]
fn a_process_is_stopped_and_continued() {
    let Some(server) = Server::start() else { return };
    let marker = "login-test-of-a-stalled-broker";
    assert_stalls(&server, target(login(&server), marker), &server.broker(marker));
    let missing = check(&target(login(&server), "no-process-has-this-text")).expect_err("absent");
    assert!(missing.starts_with("exit status: 1: node 1 does not run here"), "{missing}");
}

#[test]
fn a_fault_is_healed_even_if_the_host_accepts_no_new_login() {
    let Some(server) = Server::start() else { return };
    let marker = "login-test-of-a-locked-host";
    let broker = server.broker(marker);
    let target = target(login(&server), marker);
    act(&target, "inject").expect("injected");
    std::fs::write(server.path("authorized"), "").expect("written");
    act(&target, "heal").expect("healed");
    assert_eq!(act(&target, "probe-cleared"), Ok(format!("pid {} runs", broker.pid())));
}

#[test]
fn a_connection_that_was_closed_is_replaced() {
    let Some(server) = Server::start() else { return };
    let marker = "login-test-of-a-closed-connection";
    let _broker = server.broker(marker);
    let target = target(login(&server), marker);
    check(&target).expect("a first connection");
    server.close_connections();
    check(&target).expect("a second one");
}

#[test]
fn the_undo_record_of_a_killed_run_logs_in_and_has_no_key() {
    let Some(server) = Server::start() else { return };
    let marker = "login-test-of-a-killed-run";
    let broker = server.broker(marker);
    let target = target(login(&server), marker);
    let records = server.dir.path().join("undo");
    let log = UndoLog::create(&records).expect("a directory");
    let heal = Invocation::new(target.clone(), "n1", Fault::Stall, &[], "1").command("heal");
    let heal = heal.expect("a script");
    assert!(!serde_json::to_string(&heal).expect("JSON").contains("PRIVATE KEY"));
    log.injecting("n1", heal).expect("recorded");
    act(&target, "inject").expect("injected");
    orphan(&log);
    assert_eq!(undo::clean(&records).expect("read"), [Ok("healed n1: it succeeded".to_string())]);
    assert_eq!(act(&target, "probe-cleared"), Ok(format!("pid {} runs", broker.pid())));
}

#[test]
fn only_a_known_key_of_the_host_is_accepted() {
    let Some(server) = Server::start() else { return };
    let marker = "login-test-of-host-keys";
    let _broker = server.broker(marker);
    let read = |name: &str| std::fs::read_to_string(server.path(name)).expect("a key");
    let (host, other) = (format!("[127.0.0.1]:{}", server.port), key(server.dir.path(), "other"));
    let (ed25519, rsa) = (read("host.pub"), read("host-rsa.pub"));
    let cases = [
        // libssh2 prefers one of the two types.
        (format!("# a comment\nkafka-9 {other}{host} {ed25519}"), None),
        (format!("{host} {rsa}"), None),
        (format!("kafka-9 {ed25519}"), Some("has no valid key of 127.0.0.1")),
        (format!("{host} {ed25519}@revoked * {ed25519}"), Some("has no valid key")),
        (format!("@cert-authority {host} {ed25519}"), Some("has no valid key")),
        (format!("{host} {other}kafka-9 {ed25519}"), Some("the host's key is not the one in")),
    ];
    for (number, (text, refused)) in cases.into_iter().enumerate() {
        // Each file gets a connection of its own.
        let file = server.path(&format!("known-{number}"));
        std::fs::write(&file, &text).expect("written");
        if number == 0 {
            let hashed = Command::new("ssh-keygen").args(["-H", "-f", &file]).output();
            assert!(hashed.expect("ssh-keygen runs").status.success());
        }
        let login = SshLogin { known_hosts: Some(file), ..login(&server) };
        match (check(&target(login, marker)), refused) {
            (Ok(_), None) => {}
            (Err(why), Some(part)) if is_unreachable(&why) && why.contains(part) => {}
            (result, _) => panic!("{text}: {result:?}"),
        }
    }
}

#[test]
fn a_login_that_fails_says_what_to_do() {
    let Some(server) = Server::start() else { return };
    key(server.dir.path(), "other");
    let other = Some(ClientProperty::File { file: server.path("other") });
    let unset = Some(ClientProperty::Env { env: "HIGHWATER_TEST_UNSET".to_string() });
    let silent = TcpListener::bind("127.0.0.1:0").expect("a port");
    // A key without a port is that of all ports.
    let known = std::fs::read_to_string(server.path("host.pub")).expect("a key");
    std::fs::write(server.path("known"), format!("127.0.0.1 {known}")).expect("written");
    for (login, expected) in [
        (SshLogin { key: other, ..login(&server) }, "that root has in authorized_keys"),
        (SshLogin { key: unset, ..login(&server) }, "HIGHWATER_TEST_UNSET is not set"),
        (SshLogin { known_hosts: Some("none".into()), ..login(&server) }, "set `known_hosts`"),
        (SshLogin { port: 1, ..login(&server) }, "whether the host has an SSH server"),
    ] {
        let why = check(&target(login, "none")).expect_err("refused");
        assert!(is_unreachable(&why) && why.contains(expected), "{why}");
    }
    let port = silent.local_addr().expect("its address").port();
    let mut target = target(SshLogin { port, ..login(&server) }, "none");
    target.timeout = Duration::from_millis(200);
    assert!(is_unreachable(&check(&target).expect_err("the host is silent")));
}

/// Where the test below tells the next one the port of its server.
const SERVER_VARIABLE: &str = "HIGHWATER_TEST_SSH_SERVER";

/// libssh2 finds the agent by a variable of the process, so the login runs in another one.
#[test]
fn every_key_of_the_agent_is_tried() {
    let Some(server) = Server::start() else { return };
    key(server.dir.path(), "other");
    let script = r#"eval "$(ssh-agent -s -a agent)" && trap 'kill $SSH_AGENT_PID' EXIT &&
        ssh-add -q other user && "$0" --ignored --exact "$1""#;
    let mut shell = Command::new("sh");
    shell.args(["-c", script]).arg(std::env::current_exe().expect("this program"));
    shell.arg("mechanism::hooks::login_tests::log_in_by_the_agent");
    shell.env(SERVER_VARIABLE, server.port.to_string()).current_dir(server.dir.path());
    let output = shell.output().expect("a shell starts");
    let printed = String::from_utf8_lossy(&output.stdout);
    assert!(output.status.success() && printed.contains("1 passed"), "{output:?}");
}

#[test]
#[ignore = "a child process of every_key_of_the_agent_is_tried"]
fn log_in_by_the_agent() {
    let Ok(port) = std::env::var(SERVER_VARIABLE) else { return };
    let (user, known_hosts) = ("root".to_string(), Some("known".to_string()));
    let login = SshLogin { user, port: port.parse().expect("a port"), key: None, known_hosts };
    assert_eq!(target(login, "none").clean("n1"), Some(Ok(String::new())));
}
