//! What a night that cannot run leaves in the store.

use crate::sandbox::{Sandbox, read, read_json};

/// With only the fields that every version has written.
const BROKEN_NIGHT: &str = r#"{"schema": "highwater/nightly/1", "nights": [{
  "started_wall_ms": 1, "duration_ms": 1, "controls": [], "not_run": [], "runs": [{
    "cell": "old", "seed": 7, "duration_ms": 1, "verdict": "broken", "because": "", "resolved": [], "changes": [],
    "findings": [{"fingerprint": "old: lost-write", "count": 3, "promised": true, "since_wall_ms": 1}]}]}]}"#;

#[test]
fn a_night_that_cannot_run_is_the_latest_and_keeps_open_findings() {
    let sandbox = Sandbox::new();
    let file = |name: &str| sandbox.path("store/nights").join(name);
    let assert_pages = |verdict: &str, text: &str| {
        assert!(read(&file("summary.md")).starts_with(verdict), "{}", read(&file("summary.md")));
        for page in ["summary.md", "index.html", "junit.xml"] {
            assert!(read(&file(page)).contains(text), "{page} lacks `{text}`");
        }
    };
    sandbox.run(["nightly", "smoek"]).code(64);
    assert_pages("**unknown**", "smoek");
    assert!(read_json(&file("nightly.json"))["nights"][0]["commit"].is_string());

    sandbox.write("store/nights/nightly.json", BROKEN_NIGHT);
    let mut night = std::process::Command::new("env");
    night.args(["-u", "COLUMNS", env!("CARGO_BIN_EXE_highwater"), "nightly", "smoek"]);
    let printed = sandbox.run_command(night).code(1).out;
    assert!(printed.starts_with("BROKEN  no plan has run; a promise"), "{printed}");
    assert!(printed.lines().all(|line| line.chars().count() <= 100), "{printed}");
    assert_pages("**broken**", "old: lost-write");
    let accepted = "[[finding]]\nmatch = 'old: lost-write'\nreason = 'OPS-7'\nuntil = 2999-01-01";
    sandbox.write("accepted.toml", accepted);
    sandbox.run(["nightly", "smoek", "--accepted", "accepted.toml"]).code(64);
    assert_pages("**broken**", "accepted: OPS-7");
    sandbox.run(["nightly", "smoek"]).code(1);
    // No plan fits into this budget.
    sandbox.run(["nightly", "smoke", "--budget", "1s", "--accepted", "accepted.toml"]).code(2);
    assert!(read(&file("summary.md")).contains("closed: old: lost-write"));
    sandbox.run(["nightly", "smoek"]).code(64);

    sandbox.write("store/nights/nightly.json", "{");
    sandbox.run(["nightly", "smoke"]).code(3);
    assert_pages("**unknown**", "move it away");
    assert_eq!(read(&file("nightly.json")), "{", "it may be repaired");
}
