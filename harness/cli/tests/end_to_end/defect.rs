//! A seeded defect loses acknowledged records, and the run must detect it.

use crate::sandbox::{LONG_LIMITS, Sandbox, read, read_json};
use crate::verdict::Verdict;
use serde_json::{Value, json};
use std::path::Path;

const BROKEN: i32 = 1;

/// The followers are stopped until the leader alone has acknowledged 200 records. Their sessions
/// outlast that, so one of them is elected when the leader is killed, and lacks the records. So the
/// loss does not depend on the machine's speed.
const CERTAIN: [&str; 10] = [
    "--set",
    "recipe.0.count=1",
    "--set",
    "recipe.0.with.acked=200",
    "--set",
    "recipe.0.with.within=\"5m\"",
    "--set",
    "target.properties.broker.session.timeout.ms=600000",
    "--set",
    "target.properties.replica.lag.time.max.ms=600000",
];

#[test]
fn a_broker_that_acknowledges_before_its_followers_have_the_record_is_detected() {
    let sandbox = Sandbox::new();
    let arguments = ["run", "--defect", "ack-before-isr", "--seed", "11", "--time", "5s", "--json"];
    let output = sandbox.run(arguments.iter().chain(&CERTAIN).chain(&LONG_LIMITS)).code(BROKEN);
    let verdict = Verdict(output.json());
    assert_eq!(verdict.0["defects"], json!(["ack-before-isr"]));
    assert_eq!(verdict.promise("durability")["verdict"], "broken");
    assert_eq!(verdict.check("lost-write")["verdict"], "invalid");
    assert!(verdict.found("lost-write") >= 100, "{}", verdict.check("lost-write"));
    the_lost_records_are_explained(&sandbox.latest("defect-ack-before-isr"), &verdict);
    the_loss_has_its_window(&verdict.0);
    the_page_has_the_operations_near_it(&sandbox.latest("defect-ack-before-isr"));
    the_output_fits_100_columns(&sandbox);
    sandbox.assert_nothing_left();
}

/// The killed leader alone had the records. It truncated its log when it followed the next leader,
/// which was elected without them.
fn the_lost_records_are_explained(run: &Path, verdict: &Verdict) {
    let explained = read_json(&run.join("forensics.json"));
    assert_eq!(explained["schema"], "highwater/forensics/1");
    assert_eq!(explained["unreadable"], json!([]));
    let biographies = explained["biographies"].as_array().expect("a list");
    let count = |biography: &Value| biography["count"].as_u64().expect("a count");
    let lost: u64 = biographies.iter().map(count).sum();
    assert_eq!((lost, &explained["omitted"]), (verdict.found("lost-write"), &json!(0)));

    let killed = verdict.fault("kill").nodes()[0];
    let largest = &biographies[0];
    let (by, removal) = (&largest["acknowledged_by"], &largest["removal"]);
    assert_eq!(by["leader"], killed, "{largest:#}");
    assert_eq!(removal["what"], "election", "{largest:#}");
    assert_ne!(removal["leader"], killed, "{largest:#}");
    assert!(removal["leader_epoch"].as_i64() > by["leader_epoch"].as_i64(), "{largest:#}");
    let first_offset = largest["first_offset"].as_i64();
    assert!(removal["log_end_offset"].as_i64() <= first_offset, "{largest:#}");
    let copy = &largest["copies"][0];
    assert_eq!((&copy["node"], &copy["fate"]["what"]), (&json!(killed), &json!("truncated")));
    let page = read(&run.join("report.html"));
    for part in ["was in sync but lacked the records", "No setting is at fault", "truncated at"] {
        assert!(page.contains(part), "{part}");
    }
}

/// The records were acknowledged between the faults of the recipe, and the last fault destroyed
/// them.
fn the_loss_has_its_window(verdict: &Value) {
    let losses = verdict["losses"].as_array().expect("loss windows");
    let count: u64 = losses.iter().filter_map(|loss| loss["count"].as_u64()).sum();
    let check = verdict["checks"].as_array().expect("checks").iter();
    let lost = check.filter(|check| check["name"] == "lost-write").map(|check| &check["count"]);
    assert_eq!(lost.collect::<Vec<_>>(), [count], "{losses:?}");
    for loss in losses {
        assert!(loss["last_ack_ms"].as_u64() >= loss["first_ack_ms"].as_u64(), "{loss}");
        assert!(loss["fault"].is_u64() && loss["exposure_ms"].is_u64(), "{loss}");
        // The ISR stayed full: the leader did not wait for it.
        assert_eq!(loss["one_copy_ms"], 0, "{loss}");
    }
}

fn the_page_has_the_operations_near_it(run: &Path) {
    let facts = read_json(&run.join("facts.json"));
    let nearby = facts["nearby"].as_array().expect("operations");
    let lost = nearby.iter().find(|near| near["check"] == "lost-write" && near["number"] == 1);
    let operations = lost.expect("those of the first loss")["operations"].as_array();
    let own = operations.into_iter().flatten().filter(|operation| operation["concerned"] == true);
    let own: Vec<&Value> = own.collect();
    assert!(!own.is_empty(), "{nearby:?}");
    assert!(
        own.iter().any(|operation| operation["operation"] == "send" && operation["result"] == "ok"),
        "{own:?}"
    );
    let page = std::fs::read_to_string(run.join("report.html")).expect("the page");
    assert!(page.contains("Loss windows") && page.contains("<th>in the finding</th>"));
}

fn the_output_fits_100_columns(sandbox: &Sandbox) {
    let check = "check store/defect-ack-before-isr/latest";
    for arguments in
        [check, "list runs", "list defects", "list plans", "doctor", "run unclean-election"]
    {
        let mut command = std::process::Command::new("env");
        command.args(["-u", "COLUMNS", env!("CARGO_BIN_EXE_highwater")]).args(arguments.split(' '));
        let output = sandbox.run_command(command);
        let text = output.out + &output.err;
        assert!(text.lines().count() > 1, "{arguments}: {text}");
        assert_eq!(text.lines().find(|line| line.chars().count() > 100), None, "{arguments}");
    }
}
