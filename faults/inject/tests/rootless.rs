//! Network namespaces without privileges, created by a process of its own: user namespaces need a
//! process with one thread, and the test harness has more. Run as root, it starts itself again as
//! the user `nobody`.

use highwater_inject::NetworkNamespaces;
use highwater_inject::machine::net::can_enter;
use std::process::Command;

const INSIDE: &str = "HIGHWATER_TEST_WITHOUT_PRIVILEGES";
/// The exit code for a skipped test.
const SKIPPED: i32 = 77;

/// Lists and reports its one test as Rust's test harness does.
fn main() {
    let has_option = |option| std::env::args().any(|argument| argument == option);
    if has_option("--ignored") {
        return;
    }
    if has_option("--list") {
        return println!("namespaces_need_no_privileges: test");
    }
    namespaces_need_no_privileges();
    println!("test result: ok. 1 passed");
}

fn namespaces_need_no_privileges() {
    if std::env::var_os(INSIDE).is_some() || !rustix::process::geteuid().is_root() {
        return without_privileges();
    }
    if let Err(error) = Command::new("setpriv").arg("--version").output() {
        return skipped::skip(format!("setpriv: {error}"));
    }
    // The user `nobody` may not read the build directory, but this copy.
    let directory = tempfile::Builder::new().permissions(readable_by_all()).tempdir().unwrap();
    let copy = directory.path().join("rootless");
    std::fs::copy(std::env::current_exe().unwrap(), &copy).unwrap();
    let nobody = ["--reuid", "65534", "--regid", "65534", "--clear-groups", "--"];
    let mut command = Command::new("setpriv");
    let output = command.args(nobody).arg(&copy).env(INSIDE, "1").output().expect("it starts");
    let said = String::from_utf8_lossy(&output.stdout);
    match output.status.code() {
        Some(SKIPPED) => skipped::skip(said),
        _ => assert!(output.status.success(), "{said}{}", String::from_utf8_lossy(&output.stderr)),
    }
}

fn readable_by_all() -> std::fs::Permissions {
    use std::os::unix::fs::PermissionsExt;
    std::fs::Permissions::from_mode(0o755)
}

fn without_privileges() {
    if let Err(why) = can_enter() {
        return skip(&why);
    }
    let mut network = NetworkNamespaces::enter().expect("can_enter has succeeded");
    network.add_node("n1", 1).unwrap();
    let address = network.add_node("n2", 2).unwrap();
    let listener = {
        // In the namespace of the clients.
        let script = format!("ip -brief -4 address | grep -q {address}");
        let status = network.command("n2", "sh").unwrap().args(["-c", &script]).status().unwrap();
        assert!(status.success(), "n2 does not have its address");
        std::net::TcpListener::bind((network.own_address(), 0)).unwrap()
    };
    let port = listener.local_addr().unwrap().port();
    let script = format!("exec 3<>/dev/tcp/{}/{port}", network.own_address());
    match network.command("n1", "bash").unwrap().args(["-c", &script]).status() {
        Ok(status) => assert!(status.success(), "n1 does not reach its clients"),
        Err(error) => skip(&format!("bash: {error}")),
    }
}

/// Run as the user `nobody`, this leaves it to the parent process to report the reason.
fn skip(why: &str) {
    match std::env::var_os(INSIDE) {
        Some(_) => {
            println!("{why}");
            std::process::exit(SKIPPED);
        }
        None => skipped::skip(why),
    }
}
