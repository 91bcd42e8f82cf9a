//! What a tiered plan lacks is named before any fault.

use crate::cluster::Cluster;
use crate::sandbox::Sandbox;
use std::process::Command;

const PLAN: &str = r#"
schema = 1
name   = "tiered"
topic  = { tiered = true }
fault  = [{ name = "kill-producer" }]
"#;

#[test]
fn a_machine_without_java_is_refused() {
    let sandbox = Sandbox::new();
    let mut command = Command::new(env!("CARGO_BIN_EXE_highwater"));
    command.args(["run", "tiered-storage"]).env("PATH", sandbox.root());
    sandbox.run_command(command).code(3).stderr_contains(&["`java`", "JDK"]);
}

#[test]
fn an_external_cluster_without_tiered_storage_is_refused() {
    let (cluster, sandbox) = (Cluster::up_with(1, &[]), Sandbox::new());
    sandbox.write("plan.toml", PLAN);
    let output = sandbox.run(["run", "plan.toml", "--bootstrap", &cluster.bootstrap]);
    output.code(3).stderr_contains(&["the cluster has no tiered storage"]);
}
