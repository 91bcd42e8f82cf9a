//! No password reaches the terminal, the store or a chat, wherever the user has put it.

use crate::cluster::Cluster;
use crate::sandbox::{CommandOutput, LONG_LIMITS, Sandbox, read};
use std::process::Command;

const JAAS: &str = r#"a.PlainLoginModule required username="ann" password="sesame";"#;

fn assert_masked(sandbox: &Sandbox, output: &CommandOutput) {
    let printed =
        [&output.out, &output.err, &read(&sandbox.path("chat"))].map(String::as_str).concat();
    assert!(!printed.contains("sesame"), "{printed}");
    let mut search = Command::new("grep");
    search.args(["-r", "sesame", "store"]);
    assert_eq!(sandbox.run_command(search).code(1).out, "");
}

#[test]
fn properties_of_java_in_the_wrong_place_are_refused_with_advice() {
    let sandbox = Sandbox::new();
    let target = "[target]\nkind = \"external\"\nbootstrap = [\"127.0.0.1:1\"]\n[target.client]\n";
    for (arguments, text, advice) in [
        ("smoke --cluster file", format!("sasl.jaas.config={JAAS}"), "--command-config"),
        (
            "smoke --cluster file",
            format!("{target}\"sasl.jaas.config\" = {JAAS:?}"),
            "--command-config",
        ),
        ("smoke --cluster file", format!("{target}sasl.jaas.config={JAAS}"), "line 5"),
        ("file", format!("sasl.jaas.config={JAAS}"), "file:1"),
        ("smoke --command-config file", format!("sasl.jaas.config={JAAS}"), "--bootstrap"),
        ("smoke --set workload.properties.sasl.password=sesame", String::new(), "[target.client]"),
    ] {
        sandbox.write("file", &text);
        let night = ["nightly", "--notify", "cat > chat"].into_iter().chain(arguments.split(' '));
        assert_masked(&sandbox, &sandbox.run(night).code(64).stderr_contains(&[advice]));
    }
}

/// The command fails, and prints a secret of the plan, one of the clients and one of the
/// environment.
const PLAN: &str = r#"
schema = 1
name   = "talkative"
topic    = { partitions = 1 }
workload = { producers = 1, consumers = 1, rate = "100/s" }
fault    = [{ name = "stall", on = "leader", from = "100ms", for = "100ms" }]
time     = { baseline = "1s", run = "1s" }

[target]
kind           = "external"
bootstrap      = ["BOOTSTRAP"]
profile        = "fast"
command_config = "client.properties"

[[target.node]]
inject = "TOKEN=\"sesame-1\"; echo $TOKEN $(cut -d= -f2 client.properties) $AGENT_SECRET; false"
heal   = "true"
"#;

#[test]
fn what_a_command_prints_is_masked() {
    let (cluster, sandbox) = (Cluster::up(&[]), Sandbox::new());
    sandbox
        .write("plan.toml", &PLAN.replace("BOOTSTRAP", &cluster.bootstrap.replace(',', "\", \"")));
    sandbox.write("client.properties", "ssl.key.password=sesame-2\n");
    let mut run = Command::new(env!("CARGO_BIN_EXE_highwater"));
    run.args(["run", "plan.toml", "-v"]).args(LONG_LIMITS).env("AGENT_SECRET", "sesame-3");
    assert_masked(&sandbox, &sandbox.run_command(run).stderr_contains(&["*** *** ***"]));
    sandbox.run(["report", "store/talkative/latest"]).code(0);
}

#[test]
fn the_harness_prints_only_through_masked_streams() {
    let unmasked = r"io::std(out|err)(\(\)(\.lock|\.write|[,;])|\))|print(ln)?!\(";
    let mut search = Command::new("grep");
    let crates = [
        "cli",
        "commands/campaigns",
        "run/runner",
        "verdict/analysis",
        "cluster/targets",
        "run/store",
        "base/console",
        "../workloads/suite",
    ];
    let sources = crates.map(|name| format!("{}/../{name}/src", env!("CARGO_MANIFEST_DIR")));
    search.args(["-rnE", unmasked]).args(sources);
    let found = Sandbox::new().run_command(search);
    assert_eq!(found.out, "", "use secrets::stdout() or note!");
    // With a missing directory, grep exits with 2.
    found.code(1);
}
