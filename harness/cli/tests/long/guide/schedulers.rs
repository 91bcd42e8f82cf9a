//! Executes the commands of `docs/guide/nightly.md` as cron, systemd and a runner of GitHub Actions
//! do.

use crate::local_ssh;
use crate::sandbox::{Sandbox, read, read_json};
use crate::supervised::{Software, Supervised};
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

const GUIDE: &str = include_str!("../../../../../docs/guide/nightly.md");
/// The paths in the guide.
const DIRECTORY: &str = "/srv/highwater";
const PROGRAM: &str = "/usr/local/bin/highwater";

const PLAN: &str = r#"
schema = 1
name = "settings"
[topic]
partitions = 1
min_insync_replicas = 2
[workload]
rate = "100/s"
[[fault]]
name = "change-config"
key = "min.insync.replicas"
value = "1"
from = "500ms"
for = "500ms"
[time]
baseline = "1s"
run = "2s"
"#;

/// The first block of code below a heading.
fn block(heading: &str) -> &'static str {
    let (_, section) = GUIDE.split_once(heading).expect("the guide has this section");
    let code = section.split("```").nth(1).expect("the section has a block of code");
    code.split_once('\n').expect("the language and the code").1
}

/// Replaces the guide's paths by those of the test.
fn here(text: &str, directory: &Path) -> String {
    text.replace(DIRECTORY, directory.to_str().expect("a path of ASCII"))
        .replace(PROGRAM, env!("CARGO_BIN_EXE_highwater"))
}

/// The command of a line in the crontab, in cron's environment. `programs`: replacements of `mail`
/// and `ssh`.
fn cron(directory: &Path, programs: &Path) -> Command {
    let line = block("## With cron").trim();
    // Cron ends the command there.
    assert!(!line.contains('%'), "{line}");
    let (schedule, command) = line.split_at(line.find("cd ").expect("a command"));
    assert_eq!(schedule.split_whitespace().count(), 5, "{schedule}");
    let mut shell = Command::new("/bin/sh");
    shell.arg("-c").arg(here(command, directory)).env_clear();
    shell.env("HOME", directory).env("LOGNAME", "root").env("SHELL", "/bin/sh");
    shell.env("PATH", format!("{}:/usr/bin:/bin", programs.display()));
    shell.current_dir(directory.parent().expect("it has one"));
    shell
}

/// A command of the unit, which systemd runs without a shell.
fn systemd(key: &str, directory: &Path, programs: &Path) -> Command {
    let unit = block("## With a systemd timer");
    let value = |key: &str| {
        let line = unit.lines().find_map(|line| line.strip_prefix(key)?.strip_prefix('='));
        here(line.unwrap_or_else(|| panic!("the unit has no {key}")), directory)
    };
    // After a minus, systemd ignores the exit code.
    let start = value(key).trim_start_matches('-').to_string();
    assert!(!start.contains(['*', '\'', '"', '$', '&', '|']), "systemd runs no shell: {start}");
    let mut words = start.split(' ');
    let mut command = Command::new(words.next().expect("a program"));
    command.args(words).current_dir(value("WorkingDirectory")).env_clear();
    let path = "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin";
    command.env("PATH", format!("{}:{path}", programs.display()));
    command
}

/// The steps of the workflow that run commands, each in a shell that ends at the first error, as
/// the runner starts it.
fn workflow(directory: &Path, programs: &Path, summary: &Path) -> Vec<Command> {
    let steps = block("## With GitHub Actions").lines();
    let steps = steps.filter_map(|line| line.trim().strip_prefix("- run: "));
    let step = |command: &str| {
        let mut shell = Command::new("bash");
        shell.args(["-e", "-c", command]).current_dir(directory);
        let path = std::env::var("PATH").expect("a search path");
        let program = Path::new(env!("CARGO_BIN_EXE_highwater")).parent().expect("a directory");
        shell.env("PATH", format!("{}:{}:{path}", programs.display(), program.display()));
        shell.env("GITHUB_STEP_SUMMARY", summary).env_remove("HIGHWATER_STORE");
        shell
    };
    steps.map(step).collect()
}

#[test]
fn the_commands_of_the_guide_work() {
    let mut sandbox = Sandbox::new();
    local_ssh::install(&mut sandbox);
    let cluster = Supervised::local(Software::Bundled, &[]);
    let (directory, programs) = (sandbox.path("srv"), sandbox.path("programs"));
    fs::create_dir_all(directory.join("plans")).expect("created");
    fs::write(directory.join("plans/settings.toml"), PLAN).expect("written");
    fs::write(directory.join("staging.toml"), cluster.target("kafka-{id}", "")).expect("written");
    let mail = sandbox.path("mail");
    let program =
        sandbox.write("programs/mail", &format!("#!/bin/sh\ncat > '{}'\n", mail.display()));
    local_ssh::make_executable(&program);
    let summary: PathBuf = sandbox.path("step-summary.md");

    let unit = ["ExecStart", "ExecStopPost"].map(|key| systemd(key, &directory, &programs));
    let commands = [cron(&directory, &programs)].into_iter().chain(unit);
    for mut command in commands.chain(workflow(&directory, &programs, &summary)) {
        let output = command.output().expect("a shell or highwater starts");
        assert!(output.status.success(), "{command:?}: {output:?}");
    }
    for file in [mail, summary] {
        assert!(read(&file).starts_with("**held** · "), "{}: {}", file.display(), read(&file));
    }
    let nights = read_json(&directory.join("store/nights/nightly.json"));
    let cells = nights["nights"].as_array().expect("nights").iter();
    let cells: Vec<_> = cells.map(|night| night["runs"][0]["cell"].clone()).collect();
    assert_eq!(cells, ["settings", "smoke", "smoke"]);
    sandbox.assert_nothing_left();
}
