//! What a night that cannot run leaves in the store.

use crate::sandbox::{Sandbox, read, read_json};

/// With only the fields that are required.
const BROKEN_NIGHT: &str = r#"{"schema": "highwater/nightly/2", "nights": [{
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

#[test]
fn a_store_of_an_older_format_is_named_as_such_and_left_as_it_is() {
    let sandbox = Sandbox::new();
    for (file, schema, command) in [
        ("store/nights/nightly.json", "highwater/nightly/1", ["nightly", "smoke"]),
        ("store/smoke/old/run.json", "highwater/run/1", ["check", "store/smoke/old"]),
        ("store/smoke/old/run.json", "highwater/run/1", ["report", "store/smoke/old"]),
        ("store/smoke/old/run.json", "highwater/run/1", ["shrink", "store/smoke/old"]),
        ("store/both/old/comparison.json", "highwater/comparison/2", ["report", "store/both/old"]),
    ] {
        let (path, text) = (sandbox.path(file), format!(r#"{{"schema": "{schema}"}}"#));
        std::fs::create_dir_all(path.parent().expect("a directory")).expect("created");
        sandbox.write(file, &text);
        let error = sandbox.run(command).code(3).err;
        assert!(error.contains(schema) && error.contains("changed"), "{command:?}: {error}");
        assert_eq!(read(&path), text);
    }
    let files = std::fs::read_dir(sandbox.path("store/smoke/old")).expect("the run");
    assert_eq!(files.count(), 1);
}
