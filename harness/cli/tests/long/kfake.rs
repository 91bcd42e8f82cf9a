//! Another implementation of the protocol: kfake, the broker of franz-go. It does not forward
//! requests to its controller, and has no DescribeQuorum. Go downloads and builds it.

use crate::fixture::free_port;
use crate::sandbox::{CommandOutput, LONG_LIMITS, Sandbox, read, signal, wait_for};
use crate::verdict::Verdict;
use admin::Admin;
use rustix::process::Signal;
use std::process::Command;
use std::time::Duration;

const CONTROLLER: &str = r#"
schema   = 1
name     = "controller"
workload = { name = "groups", rate = "200/s" }
fault    = [{ name = "stall", on = "controller", from = "1s", for = "2s" }]
time     = { baseline = "2s", run = "6s" }
"#;

#[test]
fn smoke_holds_with_a_data_directory() {
    let Some(kfake) = Kfake::start("-data data") else { return };
    // kfake saves the sequences of producers only when it shuts down, so it duplicates a batch that
    // is retried after a kill.
    let output = kfake.run(&["run", "smoke", "--set", "workload.idempotence=false"]);
    Verdict(output.code(0).json()).assert_held();
    kfake.stop();
}

#[test]
fn smoke_is_broken_in_memory() {
    let Some(kfake) = Kfake::start("") else { return };
    // The topic does not return, so every wait for it lasts until its limit.
    let output = kfake.sandbox.run([
        "run",
        "smoke",
        "--cluster",
        "cluster.toml",
        "--json",
        "--set",
        "time.deadline=20s",
    ]);
    assert_eq!(Verdict(output.code(1).json()).promise("durability")["verdict"], "broken");
    kfake.stop();
}

/// Neither DescribeCluster, nor topic ids, nor leader epochs in the metadata.
#[test]
fn a_rehearsed_plan_runs_twice_with_old_api_versions() {
    let Some(kfake) = Kfake::start("-release v2.0") else { return };
    kfake.sandbox.write("plan.toml", CONTROLLER);
    kfake.run(&["doctor", "plan.toml"]).code(0);
    for _ in 0..2 {
        let output = kfake.run(&["run", "plan.toml"]).code(0);
        assert!(!output.err.contains("the cluster is locked"), "{}", output.err);
        Verdict(output.json()).assert_held();
    }
    kfake.stop();
}

/// Its process ends with the sandbox at the latest, because the program is in it.
struct Kfake {
    sandbox: Sandbox,
}

impl Kfake {
    #[track_caller]
    fn start(options: &str) -> Option<Kfake> {
        let sandbox = Sandbox::new();
        let (program, sources) =
            (sandbox.path("kfake"), concat!(env!("CARGO_MANIFEST_DIR"), "/tests/long/kfake"));
        let Ok(built) = Command::new("go")
            .args(["build", "-buildvcs=false", "-o"])
            .arg(&program)
            .current_dir(sources)
            .output()
        else {
            skipped::skip("install Go, which builds kfake");
            return None;
        };
        assert!(built.status.success(), "{}", String::from_utf8_lossy(&built.stderr));
        let ports = [(); 3].map(|()| free_port().to_string());
        sandbox.write(
            "command",
            &format!("exec '{}' {options} {}", program.display(), ports.join(" ")),
        );
        sandbox.write("pid", "");
        let script = sandbox.write("node.sh", include_str!("kfake/node.sh"));
        let start = [("HIGHWATER_ACTION", "heal"), ("HIGHWATER_FAULT", "kill")];
        assert!(Command::new("sh").arg(script).envs(start).status().expect("a shell").success());
        // The last broker is the controller.
        let first = format!("127.0.0.1:{}", ports[0]);
        let mut admin = Admin::plaintext(&first, Duration::from_secs(5));
        wait_for("kfake responds", || {
            admin.cluster(None).map_err(|error| format!("{error}\n{}", read(&sandbox.path("log"))))
        });
        // Every fault hits all three brokers.
        sandbox.write(
            "cluster.toml",
            &format!(
                "[target]\nkind = 'external'\nbootstrap = ['{first}']\ndamaged = 3\n\
             [[target.node]]\nvia = 'command'\ninject = 'sh node.sh'\nheal = 'sh node.sh'\n"
            ),
        );
        Some(Kfake { sandbox })
    }

    fn run(&self, arguments: &[&str]) -> CommandOutput {
        self.sandbox
            .run([arguments, &["--cluster", "cluster.toml", "--json"], &LONG_LIMITS].concat())
    }

    fn stop(self) {
        signal(read(&self.sandbox.path("pid")).trim().parse().expect("a pid"), Signal::KILL);
        self.sandbox.assert_nothing_left();
    }
}
