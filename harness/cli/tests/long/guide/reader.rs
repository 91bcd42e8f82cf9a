//! Follows a page of `docs/guide`: saves its files, and runs its commands in one shell.

use crate::fixture::{free_port, new_topic};
use crate::local_ssh;
use crate::sandbox::{Sandbox, read};
use crate::supervised::{Host, Software, Supervised};
use std::os::unix::fs::symlink;
use std::path::Path;
use std::process::Command;

const DOCS: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../../docs");
/// The address of the user's cluster in the guides.
const BOOTSTRAP: &str = "kafka-1:9092";

/// What applies to the commands that contain the rule's text. Without a rule, a command runs as it
/// is written, and must exit with 0.
#[derive(Clone, Copy)]
pub enum Rule<'a> {
    Exit(u8),
    /// Replaces the rule's text by this one.
    Replace(&'a str),
    /// Adds `--dry-run`: highwater loads the plan, the files and the options, and starts nothing.
    DryRun,
    Omit,
}

pub struct Reader {
    page: String,
    /// Dropped before the sandbox, so that no other test starts beside it.
    cluster: Option<Supervised>,
    sandbox: Sandbox,
}

impl Reader {
    /// Saves each block of TOML that begins with a comment such as `# mine.toml` under that name.
    pub fn open(name: &str) -> Reader {
        // The guides use the shipped limits, which suit an idle machine.
        let mut sandbox = Sandbox::alone();
        local_ssh::install(&mut sandbox);
        let page = read(&Path::new(DOCS).join(format!("guide/{name}.md")));
        for block in page.split("```").filter_map(|block| block.strip_prefix("toml\n# ")) {
            let file = block.split_whitespace().next().expect("a name").trim_end_matches('.');
            sandbox.write(file, &format!("# {block}"));
        }
        let reader = Reader { page, cluster: None, sandbox };
        reader.link("docs", DOCS);
        reader.link("programs/highwater", env!("CARGO_BIN_EXE_highwater"));
        reader.write("producer.properties", "acks=all\nlinger.ms=5\n");
        reader
    }

    /// Starts the user's cluster: three bundled brokers in the rack `a`, which `staging.toml`
    /// describes. Its topic `orders` has `min.insync.replicas=1`.
    pub fn with_cluster(mut self) -> Reader {
        // Each node needs an address of its own, which no other test uses.
        let [high, low] = free_port().to_be_bytes();
        let host = |id| Host { address: format!("127.{high}.{low}.{id}"), ..Host::local() };
        let properties = &["broker.rack=a", "min.insync.replicas=2"];
        let cluster = Supervised::start(Software::Bundled, (1..=3).map(host).collect(), properties);
        let orders = new_topic("orders", 1, 3, &[("min.insync.replicas", "1")]);
        cluster.admin().create_topic(&orders).expect("created");
        cluster.wait_until_in_sync();
        self.write("staging.toml", &cluster.target("kafka-{id}", ""));
        self.cluster = Some(cluster);
        self
    }

    /// Ignores the page from this heading on.
    pub fn until(mut self, heading: &str) -> Reader {
        self.page.truncate(self.page.find(heading).expect("the page has this heading"));
        self
    }

    pub fn write(&self, name: &str, text: &str) {
        self.sandbox.write(name, text);
    }

    pub fn link(&self, name: &str, original: impl AsRef<Path>) {
        symlink(original, self.sandbox.path(name)).expect("linked");
    }

    /// Runs the page's commands in order. Each rule must apply to one at least.
    pub fn follow(self, rules: &[(&str, Rule<'_>)]) {
        let commands = commands_in(&self.page);
        assert!(!commands.is_empty(), "the page is missing, or has no commands");
        for (text, _) in rules {
            assert!(commands.iter().any(|command| command.contains(text)), "no command has {text}");
        }
        let mut script: String =
            commands.iter().filter_map(|command| script_for(command, rules)).collect();
        if let Some(cluster) = &self.cluster {
            script = script.replace(BOOTSTRAP, &cluster.bootstrap());
        }
        let mut shell = Command::new("sh");
        shell.args(["-xc", &script]).env("BROWSER", "true");
        // Releases and drivers are kept in the build directory, not in the user's cache.
        shell.env("XDG_CACHE_HOME", env!("CARGO_TARGET_TMPDIR"));
        println!("{}", self.sandbox.run_command(shell).code(0).out);
        self.sandbox.assert_nothing_left();
    }
}

/// The lines of all `sh` blocks, and the indented lines that call highwater.
fn commands_in(page: &str) -> Vec<String> {
    let mut commands = Vec::new();
    let mut is_shell = false;
    for line in page.replace("\\\n", "").lines() {
        if line.starts_with("```") {
            is_shell = line == "```sh";
        } else if is_shell || line.starts_with("    highwater ") {
            commands.push(line.trim().to_string());
        }
    }
    commands.retain(|line| !line.is_empty() && !line.starts_with('#'));
    commands
}

/// The lines of the script that run a command and check its exit code. `None`: it is omitted.
fn script_for(written: &str, rules: &[(&str, Rule<'_>)]) -> Option<String> {
    let mut command = written.to_string();
    let mut expected = 0;
    for (text, rule) in rules.iter().filter(|(text, _)| written.contains(text)) {
        match rule {
            Rule::Exit(code) => expected = *code,
            Rule::Replace(replacement) => command = command.replace(text, replacement),
            Rule::DryRun => {
                let mut words: Vec<&str> = command.split(' ').collect();
                // After `highwater` and its command, and so before any `--` or comment.
                words.insert(2, "--dry-run");
                command = words.join(" ");
            }
            Rule::Omit => return None,
        }
    }
    Some(format!("{command}\n[ $? = {expected} ] || exit 1\n"))
}
