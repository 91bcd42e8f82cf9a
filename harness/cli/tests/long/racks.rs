//! An external cluster whose brokers have racks, and ids that do not begin with 1.

use crate::fixture::free_address;
use crate::sandbox::{LONG_LIMITS, Sandbox, wait_for};
use admin::Admin;
use std::time::Duration;

const IDS: [u32; 3] = [0, 101, 1002];

const PLAN: &str = r#"
schema   = 1
name     = "racks"
topic    = { partitions = 3 }
workload = { rate = "200/s" }
time     = { baseline = "2s", run = "8s" }
fault    = [
  { name = "stall", on = "rack", from = "500ms", for = "2s" },
  { name = "reassign", to = ["n1002", "n0"], from = "5s", for = "1s" },
]

[target]
kind      = "external"
bootstrap = ["BOOTSTRAP"]
node      = [{ inject = "kill -STOP $(cat {id}.pid)", heal = "kill -CONT $(cat {id}.pid)" }]
"#;

#[test]
fn faults_use_the_racks_and_ids_that_the_brokers_report() {
    let sandbox = Sandbox::new();
    let nodes = IDS.map(|id| (id, free_address(), free_address()));
    let voters = nodes.each_ref().map(|(id, _, controller)| format!("{id}@{controller}")).join(",");
    let brokers = nodes.each_ref().map(|(id, broker, controller)| {
        let properties = format!(
            "node.id={id}\nbroker.rack=zone-{id}\nlog.dirs=data-{id}\n\
             process.roles=broker,controller\ncontroller.quorum.voters={voters}\n\
             listeners=PLAINTEXT://{broker},CONTROLLER://{controller}\n\
             controller.listener.names=CONTROLLER\n\
             highwater.cluster.id=JfA92LYDgSQ1x0rYU7qCkQ\n"
        );
        let file = sandbox.write(&format!("{id}.properties"), &properties);
        let running = sandbox.start(["broker", "--config", &file.display().to_string()]);
        sandbox.write(&format!("{id}.pid"), &running.pid().to_string());
        running
    });
    let mut admin = Admin::plaintext(&nodes[0].1, Duration::from_secs(5));
    wait_for("every broker is registered", || match admin.cluster(None) {
        Ok(cluster) if cluster.racks.len() == IDS.len() => Ok(()),
        other => Err(format!("{other:?}\n{}", brokers[0].progress())),
    });
    let plan = PLAN.replace("BOOTSTRAP", &nodes[0].1);
    sandbox.write("wrong.toml", &plan.replace("n1002", "n2"));
    sandbox
        .run(["run", "wrong.toml"])
        .code(3)
        .stderr_contains(&["names n2, but the cluster's nodes are n0, n101, n1002"]);
    sandbox.run_plan(&plan, &LONG_LIMITS).expect("it needs nothing of this machine").assert_held();
    drop(brokers);
    sandbox.assert_nothing_left();
}
