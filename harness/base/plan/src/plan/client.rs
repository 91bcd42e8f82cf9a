//! The client library of the load, and the commands that start its driver in other places.

use crate::problem::did_you_mean;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use std::fmt;

/// The value of `workload.client`.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(try_from = "String", into = "String")]
pub enum Client {
    /// Runs in highwater's process. Every other client runs in a process of its own, its driver.
    #[default]
    Librdkafka,
    /// The Java client, with its release if the plan names one.
    Java(Option<String>),
    FranzGo,
    /// The user's own driver.
    Command(CommandLine),
}

impl Client {
    /// Whether it runs in highwater's own process, and so needs no driver.
    pub fn is_built_in(&self) -> bool {
        *self == Client::Librdkafka
    }
}

impl TryFrom<String> for Client {
    type Error = String;

    fn try_from(text: String) -> Result<Client, String> {
        let has_driver =
            |release: &str| release_numbers(release).is_some_and(|numbers| numbers >= [2, 8, 0]);
        match (text.as_str(), text.strip_prefix("java:")) {
            ("librdkafka", _) => Ok(Client::Librdkafka),
            ("franz-go", _) => Ok(Client::FranzGo),
            ("java", _) => Ok(Client::Java(None)),
            (_, Some(release)) if has_driver(release) => {
                Ok(Client::Java(Some(release.to_string())))
            }
            (_, Some(_)) => {
                Err(format!("`{text}` has no driver; use a release from 2.8.0 on: java:3.9.1"))
            }
            _ if text.contains([' ', '/']) => Ok(Client::Command(text.try_into()?)),
            _ => Err(match did_you_mean(&text, ["librdkafka", "java", "franz-go"].into_iter()) {
                Some(meant) => format!("unknown client `{text}`; did you mean `{meant}`?"),
                None => format!(
                    "unknown client `{text}`; use librdkafka, java, java:VERSION, franz-go, or \
                     the command of a driver, with a path or an argument: ./driver"
                ),
            }),
        }
    }
}

/// The numbers of a release such as `3.9.1`.
pub fn release_numbers(release: &str) -> Option<[u32; 3]> {
    let numbers: Option<Vec<u32>> = release.split('.').map(|part| part.parse().ok()).collect();
    numbers?.try_into().ok()
}

impl fmt::Display for Client {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Client::Librdkafka => f.write_str("librdkafka"),
            Client::Java(None) => f.write_str("java"),
            Client::Java(Some(release)) => write!(f, "java:{release}"),
            Client::FranzGo => f.write_str("franz-go"),
            Client::Command(command) => f.write_str(&command.text),
        }
    }
}

impl From<Client> for String {
    fn from(client: Client) -> String {
        client.to_string()
    }
}

/// A program with its arguments, quoted as for a shell. No shell runs it.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(try_from = "String", into = "String")]
pub struct CommandLine {
    pub text: String,
    pub words: Vec<String>,
}

impl TryFrom<String> for CommandLine {
    type Error = &'static str;

    fn try_from(text: String) -> Result<CommandLine, Self::Error> {
        match shlex::split(&text) {
            None => Err("the command has a quote that is not closed"),
            Some(words) if words.is_empty() => Err("the command is empty"),
            Some(words) => Ok(CommandLine { text, words }),
        }
    }
}

impl From<CommandLine> for String {
    fn from(command: CommandLine) -> String {
        command.text
    }
}

/// A table `[[target.launch]]`: one place in which drivers run.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Launch {
    /// For reports.
    /// Default: `place 1`, …
    pub name: Option<String>,
    /// Quoted as for a shell, but no shell runs it. The driver's command is appended. It must pass
    /// stdin and stdout on, without a terminal.
    /// Required.
    pub command: CommandLine,
    /// In that place, the directory with `franz-go/driver`, `java/driver` or `java-VERSION/driver`.
    /// Default: `/opt/highwater/drivers`
    pub drivers: Option<String>,
    /// A shell command for the end of each run. After a SIGKILL of highwater, `doctor --clean` or
    /// the next night runs it.
    pub cleanup: Option<String>,
}

impl Launch {
    /// The whole command, in which only `{client}` remains to be replaced.
    pub fn words(&self, client: &Client, run: u64) -> Vec<String> {
        let directory = self.drivers.as_deref().unwrap_or("/opt/highwater/drivers");
        let driver = match client {
            Client::Command(command) => command.words.clone(),
            _ => vec![format!("{directory}/{}/driver", client.to_string().replace(':', "-"))],
        };
        self.command.words.iter().map(|word| expanded(word, run)).chain(driver).collect()
    }

    /// The command `cleanup` with the id of this run filled in; `None`: the place has none.
    pub fn cleanup_of(&self, run: u64) -> Option<String> {
        self.cleanup.as_deref().map(|command| expanded(command, run))
    }
}

/// The text with the placeholders `{name}` and `{run}` filled in. `{client}` remains.
fn expanded(text: &str, run: u64) -> String {
    text.replace("{name}", "highwater-{run}-{client}").replace("{run}", &format!("{run:016x}"))
}
