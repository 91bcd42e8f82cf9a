//! The command line: lists, help, and error messages that say what happened, where, and what to do
//! next.

use crate::cluster::free_port;
use crate::sandbox::{CommandOutput, Sandbox, wait_for};
use std::fs;
use std::net::{Ipv4Addr, TcpListener};
use std::os::unix::fs::PermissionsExt;
use std::process::{Command, Stdio};

const COULD_NOT_RUN: i32 = 3;
const BAD_USAGE: i32 = 64;
const BUG: i32 = 70;

fn run(args: &[&str]) -> CommandOutput {
    Sandbox::new().run(args)
}

/// Checks exit code and error message; stdout must be empty.
#[track_caller]
fn refused(output: CommandOutput, code: i32, words: &[&str]) {
    let output = output.code(code).stderr_contains(words);
    assert_eq!(output.out, "", "an error has no output on stdout");
}

#[test]
fn invalid_usage_exits_with_64_and_names_the_valid_values() {
    refused(run(&["nonsense"]), BAD_USAGE, &["nonsense", "--help"]);
    refused(run(&["run", "--sed", "1"]), BAD_USAGE, &["--sed", "--seed"]);
    refused(run(&["run", "--seed", "many"]), BAD_USAGE, &["many", "--seed"]);
    refused(run(&["cluster", "up", "--nodes", "0"]), BAD_USAGE, &["--nodes", "1..=9"]);
    refused(run(&["list", "planets"]), BAD_USAGE, &["planets", "plans", "recipes"]);
    refused(run(&["broker"]), BAD_USAGE, &["--config"]);
    refused(run(&["check"]), BAD_USAGE, &["<RUNS>"]);
    refused(
        run(&["run", "--set", "workload.rate"]),
        BAD_USAGE,
        &["workload.rate", "--set", "KEY=VALUE"],
    );
    let property = ["cluster", "up", "--property", "log.segment.bytes"];
    refused(run(&property), BAD_USAGE, &["log.segment.bytes", "--property", "KEY=VALUE"]);
}

/// `check` panics if the operating system refuses a thread, here because its stack is larger than
/// the address space.
#[test]
fn a_panic_exits_with_70() {
    let sandbox = Sandbox::new();
    sandbox.write("history.edn", "");
    let mut command = Command::new(env!("CARGO_BIN_EXE_highwater"));
    command.args(["check", "history.edn"]).env("RUST_MIN_STACK", (1_u64 << 47).to_string());
    let output = sandbox.run_command(command).code(BUG);
    assert!(output.err.contains("panicked"), "{}", output.err);
    assert!(output.err.contains("this is a bug in highwater"), "{}", output.err);
}

#[test]
fn help_and_version_exit_with_0() {
    assert!(run(&["--help"]).code(0).out.contains("Exit codes: 0 held or not promised"));
    assert!(run(&["--version"]).code(0).out.starts_with("highwater "));
    for command in ["run", "check", "report", "compare", "cluster", "broker", "list", "doctor"] {
        let help = run(&[command, "--help"]).code(0).out;
        assert!(help.contains(&format!("Usage: highwater {command}")), "{help}");
    }
}

#[test]
fn the_help_begins_with_the_commands_that_most_users_need() {
    let help = run(&["--help"]).code(0).out;
    let position = |command: &str| help.find(&format!("\n  {command} ")).expect(command);
    assert!(["run", "compare", "audit", "app", "init", "sim"].map(position).is_sorted(), "{help}");
}

#[test]
fn a_renamed_option_is_answered_with_its_new_name() {
    refused(run(&["list", "runs", "--out", "x"]), BAD_USAGE, &["--out is now --store"]);
    refused(run(&["sim", "--for=1s"]), BAD_USAGE, &["--budget"]);
    refused(run(&["nightly", "smoke", "--known", "x"]), BAD_USAGE, &["--accepted"]);
}

#[test]
fn bootstrap_server_is_another_name_of_bootstrap() {
    for command in ["run", "audit", "watch", "explore", "compare", "doctor"] {
        let output = run(&[command, "--bootstrap-server", "no-port"]);
        refused(output, BAD_USAGE, &["--bootstrap: ", "no-port"]);
    }
}

#[test]
fn open_passes_the_report_to_the_browser() {
    let sandbox = Sandbox::new();
    let browser =
        sandbox.write("browser", "#!/bin/sh\necho \"$1\" > shown.new; mv shown.new shown\n");
    fs::set_permissions(&browser, fs::Permissions::from_mode(0o755)).expect("it is ours");
    let mut command = Command::new(env!("CARGO_BIN_EXE_highwater"));
    command.args(["nightly", "smoek", "--open"]).env("BROWSER", browser);
    sandbox.run_command(command).code(BAD_USAGE);
    let shown = wait_for("the browser has started", || {
        fs::read_to_string(sandbox.path("shown")).map_err(|error| error.to_string())
    });
    assert!(shown.starts_with('/') && shown.ends_with("/store/nights/index.html\n"), "{shown}");
    assert_eq!(sandbox.run(["report", "store/nights"]).code(0).out, "store/nights/index.html\n");
}

#[test]
fn a_directory_does_not_hide_the_shipped_plan_of_its_name() {
    let sandbox = Sandbox::new();
    fs::create_dir(sandbox.path("smoke")).expect("created");
    sandbox.run(["run", "smoke", "--dry-run"]).code(0);
}

#[test]
fn an_unknown_plan_is_reported_with_the_plan_that_was_meant() {
    let similar = "no plan or file `smok`; did you mean `smoke`? (`highwater list plans`)";
    refused(run(&["run", "smok"]), BAD_USAGE, &[similar]);
    let words = ["no plan or file `no-such-plan`", "`highwater list plans`"];
    refused(run(&["run", "no-such-plan"]), BAD_USAGE, &words);
}

#[test]
fn an_error_in_a_plan_is_shown_with_its_line_and_column() {
    let sandbox = Sandbox::new();
    sandbox.write("plan.toml", "schema = 1\nname = \"x\"\n\n[topic]\n  partitons = 3\n");
    let output = sandbox.run(["run", "plan.toml"]).code(BAD_USAGE);
    let expected = "plan.toml:5:3: unknown key `partitons`";
    assert!(output.err.contains(expected), "{}", output.err);
    assert!(output.err.contains("5 |   partitons = 3\n  |   ^^^^^^^^^"), "{}", output.err);
    assert!(output.err.contains("did you mean `partitions`?"), "{}", output.err);
    assert!(!sandbox.path("store").exists(), "an invalid plan creates no files");

    sandbox.write("torn.toml", "schema = 1\nname = \"x\n");
    refused(sandbox.run(["run", "torn.toml"]), BAD_USAGE, &["torn.toml:2:", "^"]);
    sandbox.write("type.toml", "schema = 1\nname = \"x\"\n[target]\nnodes = \"three\"\n");
    refused(sandbox.run(["run", "type.toml"]), BAD_USAGE, &["type.toml:4:9:", "^^^^^^^"]);
}

#[test]
fn more_replicas_than_nodes_are_an_error_in_the_plan() {
    let few = run(&["run", "smoke", "--set", "target.nodes=2", "--set", "replication_factor=3"]);
    refused(few, BAD_USAGE, &["replication_factor", "2", "3"]);
    let none = run(&["run", "smoke", "--set", "target.nodes=0"]);
    refused(none, BAD_USAGE, &["--set target.nodes=0"]);
}

#[test]
fn an_unknown_defect_is_reported_with_the_defect_that_was_meant() {
    let similar = "no defect `ack-before-isp`; did you mean `ack-before-isr`?";
    refused(run(&["run", "--defect", "ack-before-isp"]), BAD_USAGE, &[similar]);
    let words = ["no defect `rot`", "`highwater list defects`"];
    refused(run(&["run", "--defect", "rot"]), BAD_USAGE, &words);
    refused(run(&["run", "smoke", "--defect", "rot"]), BAD_USAGE, &words);
    refused(run(&["cluster", "up", "--defect", "rot"]), BAD_USAGE, &["list defects"]);
}

#[test]
fn a_defect_without_its_own_plan_runs_the_default_plan_with_a_note() {
    let output = run(&["run", "--defect", "unsynced-vote", "--dry-run"]).code(0);
    let output = output.stderr_contains(&["note:", "unsynced-vote", "acked-writes-survive"]);
    assert!(output.out.contains("unsynced-vote"), "{}", output.out);
    let output = run(&["run", "--defect", "ack-before-isr", "--dry-run"]).code(0);
    assert_eq!(output.err, "", "no note: the defect has its own plan");
}

#[test]
fn defects_are_listed_by_subsystem() {
    let text = run(&["list", "defects"]).code(0).out;
    let at = |line: &str| {
        let found =
            text.lines().position(|given| given.trim_end() == line || given.starts_with(line));
        found.unwrap_or_else(|| panic!("{line} is not in\n{text}"))
    };
    assert!(at("raft") < at("  unsynced-vote ") && at("  unsynced-vote ") < at("log"), "{text}");
    assert!(at("controller") < at("  stale-broker-epoch "), "{text}");
    assert!(text.contains("(KIP-903)"), "{text}");
    let rows = run(&["list", "defects", "--json"]).code(0).json();
    let row =
        rows.as_array().and_then(|rows| rows.iter().find(|row| row["name"] == "unsynced-vote"));
    assert_eq!(row.map(|row| row["subsystem"].clone()), Some("raft".into()));
}

#[test]
fn run_and_compare_refer_to_each_other() {
    let words = ["acks-and-min-insync", "[matrix]", "highwater compare"];
    refused(run(&["run", "acks-and-min-insync"]), BAD_USAGE, &words);
    refused(run(&["compare", "smoke"]), BAD_USAGE, &["smoke", "[matrix]", "highwater run smoke"]);
}

#[test]
fn lists_contain_names_and_descriptions() {
    let known = [
        ("plans", "acked-writes-survive"),
        ("recipes", "starve-followers-kill-leader"),
        ("faults", "stall"),
        ("roles", "leader"),
        ("checks", "lost-write"),
        ("defects", "no-epoch-fencing"),
        ("targets", "bundled"),
        ("targets", "kafka"),
        ("workloads", "queue"),
    ];
    for (what, name) in known {
        let text = run(&["list", what]).code(0).out;
        let named = |line: &str| line.trim_start().split("  ").next() == Some(name);
        assert!(text.lines().any(named), "{what}:\n{text}");
        let rows = run(&["list", what, "--json"]).code(0).json();
        let rows = rows.as_array().expect("an array").clone();
        assert!(rows.iter().any(|row| row["name"] == name), "{what}: {rows:?}");
        let described =
            |row: &serde_json::Value| !row["about"].as_str().unwrap_or_default().is_empty();
        assert!(rows.iter().all(described), "each entry has a description: {rows:?}");
    }
    assert!(run(&["list"]).code(0).out.contains("plans, recipes, faults"));
    let runs = run(&["list", "runs"]).code(0).stderr_contains(&["no runs in store"]);
    assert_eq!(runs.out, "", "there are no runs yet");
}

#[test]
fn commands_have_manual_pages() {
    let sandbox = Sandbox::new();
    sandbox.run(["man".as_ref(), sandbox.root().as_os_str()]).code(0);
    for page in ["highwater.1", "highwater-run.1", "highwater-cluster-up.1"] {
        assert!(sandbox.path(page).exists(), "{page}");
    }
}

#[test]
fn completions_are_valid_scripts() {
    let sandbox = Sandbox::new();
    let script = sandbox.run(["completions", "bash"]).code(0).out;
    assert!(script.contains("_highwater") && script.contains("--seed"));
    let file = sandbox.write("completions.bash", &script);
    // If bash is not installed, only the content is checked.
    if let Ok(status) = Command::new("bash").arg("-n").arg(file).status() {
        assert!(status.success(), "bash cannot parse it");
    }
    for shell in ["zsh", "fish"] {
        assert!(sandbox.run(["completions", shell]).code(0).out.contains("highwater"));
    }
}

#[test]
#[cfg(target_os = "linux")]
fn an_error_on_stdout_is_reported() {
    for args in [&["completions", "bash"][..], &["list", "checks"], &["run", "--dry-run"]] {
        let full = fs::File::options().write(true).open("/dev/full").expect("it is always full");
        let mut command = Command::new(env!("CARGO_BIN_EXE_highwater"));
        let output = command.args(args).stdout(full).output().expect("the binary starts");
        let err = String::from_utf8_lossy(&output.stderr);
        assert_eq!(output.status.code(), Some(COULD_NOT_RUN), "{args:?}: {err}");
        assert!(err.contains("No space left on device"), "{args:?}: {err}");
    }
}

#[test]
fn doctor_lists_what_this_machine_supports() {
    let sandbox = Sandbox::new();
    let text = sandbox.run(["doctor"]).code(0).out;
    assert!(text.contains("bundled cluster") && text.contains("nothing was left behind"), "{text}");
    assert!(text.contains("replace-broker"), "{text}");
    let report = sandbox.run(["doctor", "--json"]).code(0).json();
    assert_eq!(report["left_behind"], serde_json::json!([]));
    assert!(report["abilities"].as_array().is_some_and(|abilities| !abilities.is_empty()));
    assert!(sandbox.run(["doctor", "--clean"]).code(0).out.contains("nothing was left behind"));
    assert!(!sandbox.path("store").exists(), "doctor creates no files");
}

#[test]
fn a_seed_determines_the_fault_schedule() {
    let sandbox = Sandbox::new();
    let schedule = |seed: &str| sandbox.run(["run", "--dry-run", "--seed", seed]).code(0).out;
    let (one, again, other) = (schedule("7"), schedule("7"), schedule("8"));
    assert_eq!(one, again);
    let faults = |text: &str| {
        let (_, faults) = text.split_once("# the fault schedule of seed ").expect("a schedule");
        faults.lines().skip(1).map(String::from).collect::<Vec<_>>()
    };
    assert_ne!(faults(&one), faults(&other));
    assert!(faults(&one).iter().filter(|line| line.contains(" kill ")).count() >= 4, "{one}");
    assert!(faults(&one).iter().filter(|line| line.contains(" stall ")).count() >= 2, "{one}");
    // The output is a plan itself, and resolves to the same output.
    sandbox.write("resolved.toml", &one);
    let resolved = sandbox.run(["run", "resolved.toml", "--dry-run", "--seed", "7"]).code(0);
    assert_eq!(resolved.out, one);
    assert!(!sandbox.path("store").exists(), "a dry run creates no files");
}

#[test]
fn command_line_options_override_the_plan() {
    let args = ["run", "smoke", "--dry-run", "--time", "12s", "--set", "workload.rate=77/s"];
    let plan = run(&args).code(0).out;
    assert!(plan.contains("run = \"12s\"") && plan.contains("rate = \"77/s\""), "{plan}");
    let wrong = run(&["run", "smoke", "--dry-run", "--time", "soon"]);
    refused(wrong, BAD_USAGE, &["--time", "`soon` is not"]);
}

#[test]
fn a_store_that_cannot_be_created_is_reported() {
    let sandbox = Sandbox::new();
    sandbox.write("file", "");
    let output = sandbox.run(["run", "smoke", "--store", "file/store"]);
    refused(output, COULD_NOT_RUN, &["cannot create file/store/smoke", "--store"]);
    let output = sandbox.run(["cluster", "up", "--store", "file/store"]);
    refused(output, COULD_NOT_RUN, &["file/store"]);
}

/// `highwater list … | head -1`
#[test]
fn a_closed_pipe_is_no_error() {
    let mut child = Command::new(env!("CARGO_BIN_EXE_highwater"))
        .args(["list", "defects", "--json"])
        .stdout(Stdio::piped())
        .stderr(Stdio::piped())
        .spawn()
        .expect("the binary starts");
    drop(child.stdout.take());
    let output = child.wait_with_output().expect("it ends");
    assert_eq!((output.status.code(), output.stderr.as_slice()), (Some(0), &b""[..]));
}

/// `highwater run … 2>&1 | head -1`
#[test]
fn the_exit_code_does_not_depend_on_a_reader_of_stderr() {
    let note: &[&str] = &["list", "runs", "--store", "missing"];
    for (args, code) in [(&["run", "nonsense"][..], BAD_USAGE), (note, 0)] {
        let mut child = Command::new(env!("CARGO_BIN_EXE_highwater"))
            .args(args)
            .stderr(Stdio::piped())
            .spawn()
            .expect("the binary starts");
        drop(child.stderr.take());
        assert_eq!(child.wait().expect("it ends").code(), Some(code), "{args:?}");
    }
}

/// The disk fills up before or during a run. The test mounts a small file system in its own mount
/// namespace.
#[test]
#[cfg(target_os = "linux")]
fn a_full_disk_is_reported() {
    let sandbox = Sandbox::new();
    fs::create_dir(sandbox.path("disk")).expect("a directory");
    // The harness or a broker reports it, whichever writes first.
    let words = ["is the disk full?", "No space left on device (os error 28); free disk space"];
    for size in ["40k", "3m"] {
        let script = format!(
            "mount -t tmpfs -o size={size} tmpfs disk || exit 99; cd disk || exit 99; \
             exec {} run smoke --progress none --set time.heal=3s",
            env!("CARGO_BIN_EXE_highwater")
        );
        let mut command = Command::new("unshare");
        command.args(["--user", "--map-root-user", "--mount", "sh", "-c", &script]);
        let output = command.current_dir(sandbox.root()).output();
        let Ok(output) = output else { return skipped::skip("the program unshare") };
        let err = String::from_utf8_lossy(&output.stderr);
        if output.status.code() == Some(99) || err.contains("unshare") {
            return skipped::skip(format!("mount namespaces: {err}"));
        }
        assert_eq!(output.status.code(), Some(COULD_NOT_RUN), "{size}: {err}");
        let is_reported = words.iter().any(|words| err.contains(words));
        assert!(is_reported && !err.contains("panicked"), "{size}: {err}");
        sandbox.assert_nothing_left();
    }
}

#[test]
fn a_night_that_cannot_begin_sends_a_message() {
    let sandbox = Sandbox::new();
    let night = ["nightly", "smoek", "--notify", "cat > mail"];
    refused(sandbox.run(night), BAD_USAGE, &["smoek"]);
    let mail = fs::read_to_string(sandbox.path("mail")).expect("a message");
    assert!(mail.starts_with("**unknown** · ") && mail.contains("smoek"), "{mail}");
}

#[test]
fn a_path_that_is_no_run_and_no_history_is_reported() {
    let sandbox = Sandbox::new();
    for command in ["check", "report"] {
        refused(sandbox.run([command, "gone"]), COULD_NOT_RUN, &["gone"]);
        fs::create_dir_all(sandbox.path("empty")).expect("a directory");
        let words = ["not a run directory", "run.json", "highwater list runs"];
        refused(sandbox.run([command, "empty"]), COULD_NOT_RUN, &words);
    }
    sandbox.write("text", "this is no history");
    refused(
        sandbox.run(["check", "text"]),
        COULD_NOT_RUN,
        &["text is not a history; expected a .hwh, .jsonl or .edn file"],
    );
    sandbox.write("nothing", "");
    let nothing = sandbox.run(["check", "nothing"]);
    assert!(nothing.code != 0, "an empty file is no valid history: {nothing:?}");
    assert!(!nothing.err.contains("panicked"), "{nothing:?}");
}

#[test]
fn commands_on_a_cluster_that_is_not_up_are_reported() {
    let status = run(&["cluster", "status"]);
    refused(status, COULD_NOT_RUN, &["no cluster is up in store", "highwater cluster up"]);
    let down = run(&["cluster", "down"]);
    assert!(!down.err.contains("highwater cluster up"), "{}", down.err);
    refused(down, COULD_NOT_RUN, &["no cluster is up in store"]);
}

/// Runs a single broker with further properties.
fn broker(sandbox: &Sandbox, extra: &str) -> CommandOutput {
    let data = sandbox.path("data");
    let text = format!(
        "process.roles=broker,controller\nnode.id=1\ncontroller.quorum.voters=1@127.0.0.1:1\n\
         listeners=PLAINTEXT://127.0.0.1:0,CONTROLLER://127.0.0.1:1\n\
         controller.listener.names=CONTROLLER\nlog.dirs={}\n{extra}",
        data.display()
    );
    sandbox.write("server.properties", &text);
    sandbox.run(["broker", "--config", "server.properties"])
}

#[test]
fn a_broker_that_cannot_start_gives_the_reason_and_a_remedy() {
    let sandbox = Sandbox::new();
    let gone = sandbox.run(["broker", "--config", "gone.properties"]);
    refused(
        gone,
        COULD_NOT_RUN,
        &["gone.properties", "pass the path of an existing server.properties"],
    );

    let output = broker(&sandbox, "broker.session.timeout.ms=soon\n");
    let words = ["server.properties", "broker.session.timeout.ms", "soon", "line 7"];
    refused(output, COULD_NOT_RUN, &words);

    let output = broker(&sandbox, "highwater.defects=rot\n");
    refused(output, COULD_NOT_RUN, &["highwater.defects", "rot", "ack-before-isr"]);

    sandbox.write("file", "");
    let output = broker(&sandbox, &format!("log.dirs={}\n", sandbox.path("file/data").display()));
    refused(output, COULD_NOT_RUN, &["file/data", "log.dirs"]);

    let taken = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).expect("a free port");
    let port = taken.local_addr().expect("its address").port();
    let listeners = format!("listeners=PLAINTEXT://127.0.0.1:{port},CONTROLLER://127.0.0.1:0\n");
    let output = broker(&sandbox, &listeners);
    // The broker's log is on stdout.
    let output =
        output.code(COULD_NOT_RUN).stderr_contains(&[&format!("127.0.0.1:{port}"), "in use"]);
    assert!(output.err.contains("listeners"), "the property to change: {}", output.err);
}

#[test]
fn two_brokers_cannot_use_the_same_data_directory() {
    let sandbox = Sandbox::new();
    let [broker_port, controller_port] = [(); 2].map(|()| free_port());
    let text = format!(
        "process.roles=broker,controller\nnode.id=1\n\
         controller.quorum.voters=1@127.0.0.1:{controller_port}\n\
         listeners=PLAINTEXT://127.0.0.1:{broker_port},CONTROLLER://127.0.0.1:{controller_port}\n\
         controller.listener.names=CONTROLLER\nlog.dirs={}\n",
        sandbox.path("data").display()
    );
    sandbox.write("server.properties", &text);
    let mut first = sandbox.start(["broker", "--config", "server.properties"]);
    // Without connecting to it: a connection to a free local port may connect to itself (TCP
    // simultaneous open).
    wait_for("the broker has formatted its directory", || {
        first.assert_runs();
        let marker = sandbox.path("data").join("meta.properties");
        if marker.exists() { Ok(()) } else { Err(format!("no {}", marker.display())) }
    });
    let second = sandbox.run(["broker", "--config", "server.properties"]).code(COULD_NOT_RUN);
    second.stderr_contains(&[
        "another process uses the data directory",
        "set log.dirs to another directory",
    ]);
    first.signal(rustix::process::Signal::TERM);
    assert_eq!(first.wait().code, 0, "SIGTERM causes a controlled shutdown");
}

#[test]
fn every_property_is_listed_with_its_default() {
    let text = run(&["broker", "--list-properties"]).code(0).out;
    for name in ["process.roles=", "log.dirs=", "replica.lag.time.max.ms=", "min.insync.replicas=1"]
    {
        assert!(text.lines().any(|line| line.starts_with(name)), "{name} is not in\n{text}");
    }
}

#[test]
fn the_shipped_comparison_has_a_cell_for_each_combination() {
    let sandbox = Sandbox::new();
    let runs = sandbox.run(["compare", "--dry-run"]).code(0).out;
    for column in [
        "without faults",
        "broker-kill",
        "gc-stall",
        "network-split",
        "rolling-restart",
        "two-brokers-down",
        "lost-disk",
    ] {
        assert!(runs.contains(&format!("{column}, 6 settings: 3 trials")), "{column}:\n{runs}");
    }
    let combined =
        sandbox.run(["compare", "--dry-run", "--set", "controllers=combined"]).code(0).out;
    assert!(
        combined.contains("not run  lost-disk: ") && combined.contains("gc-stall, 6"),
        "{combined}"
    );
    assert!(!sandbox.path("store").exists(), "a dry run creates no files");
}

#[test]
fn a_closed_pipe_does_not_change_the_exit_code() {
    let sandbox = Sandbox::new();
    for (arguments, code) in
        [(&["check", "one", "two"][..], COULD_NOT_RUN), (&["list", "plans"], 0)]
    {
        let (_, closed) = std::io::pipe().expect("a pipe");
        let mut command = std::process::Command::new(env!("CARGO_BIN_EXE_highwater"));
        let status = command.args(arguments).current_dir(sandbox.root()).stdout(closed).status();
        assert_eq!(status.expect("it starts").code(), Some(code), "{arguments:?}");
    }
}
