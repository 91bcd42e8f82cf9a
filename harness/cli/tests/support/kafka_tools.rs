//! Runs one of Kafka's tools and checks its output.
#![allow(dead_code, reason = "each test program uses a part of this file")]

use std::io::Write;
use std::path::PathBuf;
use std::process::{Child, Command, Stdio};

/// The installation directory of Kafka, if the test can run.
pub fn home() -> Option<PathBuf> {
    let home = skipped::kafka_home()?;
    let tool = script(&home, "kafka-topics");
    assert!(tool.exists(), "HIGHWATER_KAFKA_HOME is set, but {} does not exist", tool.display());
    Some(home)
}

/// The scripts end in `.sh` in Kafka's own distribution, and not in some packages.
fn script(home: &std::path::Path, tool: &str) -> PathBuf {
    let plain = home.join("bin").join(tool);
    if plain.exists() { plain } else { home.join("bin").join(format!("{tool}.sh")) }
}

/// The tools whose script a directory made of Kafka's jars may lack, and their classes.
const CLASSES: [(&str, &str); 4] = [
    ("kafka-acls", "org.apache.kafka.tools.AclCommand"),
    ("kafka-console-share-consumer", "org.apache.kafka.tools.consumer.ConsoleShareConsumer"),
    ("kafka-log-dirs", "org.apache.kafka.tools.LogDirsCommand"),
    ("kafka-share-groups", "org.apache.kafka.tools.consumer.group.ShareGroupCommand"),
];

fn command(home: &std::path::Path, tool: &str) -> Command {
    let script = script(home, tool);
    let class = CLASSES.iter().find(|(name, _)| *name == tool && !script.exists());
    let mut command = match class {
        Some(_) => Command::new(home.join("bin/run-class")),
        None => Command::new(script),
    };
    command.args(class.map(|(_, class)| class));
    command
}

pub struct Tools {
    home: PathBuf,
    bootstrap: String,
}

/// A tool that is killed when the value is dropped, also after a panic.
pub struct RunningTool(pub Child);

impl Drop for RunningTool {
    fn drop(&mut self) {
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

/// The output of a tool: stdout, then stderr.
pub struct ToolOutput {
    pub command: String,
    pub text: String,
}

impl Tools {
    pub fn new(home: PathBuf, bootstrap: &str) -> Tools {
        Tools { home, bootstrap: bootstrap.to_string() }
    }

    /// Runs a tool with the cluster. It must succeed and print no error.
    pub fn run(&self, tool: &str, arguments: &[&str]) -> ToolOutput {
        self.run_with_input(tool, arguments, "")
    }

    pub fn run_with_input(&self, tool: &str, arguments: &[&str], input: &str) -> ToolOutput {
        let arguments = [&["--bootstrap-server", &self.bootstrap], arguments].concat();
        let (success, printed) = self.start(tool, &arguments, input);
        assert!(success, "{}: it failed:\n{}", printed.command, printed.text);
        printed.assert_lacks("ERROR").assert_lacks("Exception");
        printed
    }

    /// Runs a tool that must fail and print this message.
    pub fn refuses(&self, tool: &str, arguments: &[&str], message: &str) {
        let arguments = [&["--bootstrap-server", &self.bootstrap], arguments].concat();
        let (success, printed) = self.start(tool, &arguments, "");
        assert!(!success, "{}: it succeeded:\n{}", printed.command, printed.text);
        printed.assert_contains(message);
    }

    /// Runs a tool that must print this error, whatever its exit code says.
    pub fn reports(&self, tool: &str, arguments: &[&str], message: &str) {
        let arguments = [&["--bootstrap-server", &self.bootstrap], arguments].concat();
        self.start(tool, &arguments, "").1.assert_contains(message);
    }

    /// Starts a tool without waiting for it. Its output can be read.
    pub fn spawn(&self, tool: &str, arguments: &[&str]) -> RunningTool {
        let child = command(&self.home, tool)
            .args(["--bootstrap-server", &self.bootstrap])
            .args(arguments)
            .stdin(Stdio::null())
            .stdout(Stdio::piped())
            .stderr(Stdio::null())
            .spawn();
        RunningTool(child.unwrap_or_else(|error| panic!("{tool}: {error}")))
    }

    /// Runs a tool that needs no cluster.
    pub fn run_offline(&self, tool: &str, arguments: &[&str]) -> ToolOutput {
        let (success, printed) = self.start(tool, arguments, "");
        assert!(success, "{}: it failed:\n{}", printed.command, printed.text);
        printed
    }

    fn start(&self, tool: &str, arguments: &[&str], input: &str) -> (bool, ToolOutput) {
        let mut child = command(&self.home, tool)
            .args(arguments)
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .stderr(Stdio::piped())
            .spawn()
            .unwrap_or_else(|error| panic!("{tool}: {error}"));
        let mut stdin = child.stdin.take().expect("a pipe");
        stdin.write_all(input.as_bytes()).expect("a tool that reads its input");
        drop(stdin);
        let output = child.wait_with_output().expect("a tool that ends");
        let text = [output.stdout, output.stderr].concat();
        let command = format!("{tool} {}", arguments.join(" "));
        // The warning about native libraries ends with an empty line.
        let text = String::from_utf8_lossy(&text).replace("access is enabled\n\n", "\n");
        let output_text = text.split_inclusive('\n').filter(|line| !is_of_java(line)).collect();
        (output.status.success(), ToolOutput { command, text: output_text })
    }
}

/// Whether `java` printed the line: about options in its environment, or about Kafka's use of
/// `sun.misc.Unsafe` (JEP 498) and of native libraries (JEP 472).
fn is_of_java(line: &str) -> bool {
    const BEGINNINGS: [&str; 8] = [
        "NOTE: Picked up JDK_JAVA_OPTIONS: ",
        "WARNING: A terminally deprecated method in sun.misc.Unsafe ",
        "WARNING: sun.misc.Unsafe::",
        "WARNING: Please consider reporting this to the maintainers ",
        "WARNING: A restricted method in java.lang.System ",
        "WARNING: java.lang.System::",
        "WARNING: Use --enable-native-access=",
        "WARNING: Restricted methods will be blocked ",
    ];
    BEGINNINGS.iter().any(|beginning| line.starts_with(beginning))
}

impl ToolOutput {
    pub fn assert_contains(&self, expected: &str) -> &ToolOutput {
        assert!(
            self.text.contains(expected),
            "{}: not in its output: {expected:?}\n{}",
            self.command,
            self.start_of_output()
        );
        self
    }

    pub fn assert_lacks(&self, unexpected: &str) -> &ToolOutput {
        let line = self.text.lines().find(|line| line.contains(unexpected));
        assert_eq!(line, None, "{}: in its output", self.command);
        self
    }

    /// The first line that contains this.
    pub fn line(&self, part: &str) -> &str {
        let line = self.text.lines().find(|line| line.contains(part));
        line.unwrap_or_else(|| {
            panic!("{}: no line with {part:?} in:\n{}", self.command, self.start_of_output())
        })
    }

    /// The line of a table that begins with these fields.
    pub fn table_line(&self, fields: &[&str]) -> &str {
        let begins =
            |line: &&str| line.split_whitespace().take(fields.len()).eq(fields.iter().copied());
        let line = self.text.lines().find(begins);
        line.unwrap_or_else(|| {
            panic!("{}: no line {fields:?} in:\n{}", self.command, self.start_of_output())
        })
    }

    fn start_of_output(&self) -> String {
        self.text.chars().take(4_000).collect()
    }
}
