//! A user without root can cut the network between nodes: with a packet filter if the machine
//! allows user namespaces, and otherwise with the proxy.
//!
//! When the tests run as root, these run the binary as the user `nobody`.

use crate::sandbox::{LONG_LIMITS, PACKET_FILTER, Sandbox};
use crate::verdict::Verdict;

const PLAN: &str = r#"
schema = 1
name = "rootless"
[topic]
partitions = 2
[workload]
rate = "200/s"
record_bytes = "256B"
[time]
setup = "300s"
warm_up = "300s"
baseline = "1s"
run = "4s"
heal = "120s"
settle = "120s"
deadline = "20s"
[[fault]]
name = "cut"
on = "leader"
peers = "followers"
from = "500ms"
for = "1s"
"#;

#[test]
fn an_ordinary_user_cuts_nodes_off_from_each_other() {
    let sandbox = Sandbox::new();
    sandbox.write("plan.toml", PLAN);
    let mut command = sandbox.as_ordinary_user();
    command.args(["run", "plan.toml", "--seed", "5", "--json"]).args(PACKET_FILTER);
    let Some(output) = sandbox.run_command(command).unless_lacking() else { return };
    let verdict = Verdict(output.code(0).json());
    verdict.assert_held();
    assert_eq!(verdict.fault("cut").sum("paths_cut", "count"), 4);
    sandbox.assert_nothing_left();
}

#[test]
fn a_plan_of_a_night_gets_its_packet_filter_after_one_with_the_proxy() {
    let sandbox = Sandbox::new();
    for cuts in ["proxy", "packet-filter"] {
        let plan = format!("{}[target]\ncuts = '{cuts}'\n", PLAN.replace("rootless", cuts));
        sandbox.write(&format!("{cuts}.toml"), &plan);
    }
    let mut command = sandbox.as_ordinary_user();
    command.args(["nightly", "proxy.toml", "packet-filter.toml", "--json"]);
    let Some(output) = sandbox.run_command(command).unless_lacking() else { return };
    let night = output.code(0).json();
    assert_eq!(night["runs"][1]["cell"], "packet-filter", "{night:#}");
    assert_eq!(night["runs"][1]["verdict"], "held", "{night:#}");
    sandbox.assert_nothing_left();
}

#[test]
fn the_default_plan_needs_no_privilege_and_no_other_program() {
    let sandbox = Sandbox::new();
    let mut command = sandbox.as_ordinary_user();
    command.env("PATH", sandbox.path("no-programs"));
    command.args(["run", "--seed", "5", "--json", "--set", "rate=500/s"]).args(LONG_LIMITS);
    let verdict = Verdict(sandbox.run_command(command).code(0).json());
    verdict.assert_held();
    assert!(
        verdict.fault("kill").has("process_dead") && verdict.fault("stall").has("process_stopped")
    );
    for split in ["cut", "isolate"] {
        assert_eq!(verdict.fault(split).last("paths_cut")["by"], "proxy");
    }
    sandbox.assert_nothing_left();
}
