//! Checks that a driver can run the plan's workload, and the commands that launch it.

use super::Validator;
use crate::plan::{Consumers, Launch, Plan};
use model::settings::Commits;

impl Validator<'_> {
    pub(super) fn check_driver(&mut self, plan: &Plan) {
        let workload = &plan.workload;
        if workload.client.is_built_in() {
            if !plan.target.launch.is_empty() && plan.clients().len() == 1 {
                let message = "`launch` has no effect: librdkafka runs in highwater's process";
                self.warn("target.launch", message, "add --client java or --client franz-go");
            }
        } else if matches!(workload.name.consumers(), Consumers::ShareGroup | Consumers::Streams) {
            let message = format!("no driver runs the workload `{}`", workload.name.as_str());
            self.error("workload.client", message, "use the client librdkafka");
        } else if workload.commits == Some(Commits::Automatic) {
            let help = "use commits = \"after\", or the client librdkafka";
            self.error("workload.commits", "a driver does not commit automatically", help);
        }
    }

    /// Rejects unknown placeholders in the commands, and returns the entries unchanged.
    pub(super) fn read_launch(&mut self, places: Vec<Launch>) -> Vec<Launch> {
        for (at, Launch { command, cleanup, .. }) in places.iter().enumerate() {
            for (key, text, known) in [
                ("command", command.text.as_str(), "{name}, {client} or {run}"),
                ("cleanup", cleanup.as_deref().unwrap_or_default(), "{run}"),
            ] {
                for unknown in placeholders(text).filter(|placeholder| !known.contains(placeholder))
                {
                    let message = format!("`{key}` has no placeholder {unknown}");
                    self.error(
                        &format!("target.launch.{at}.{key}"),
                        message,
                        format!("use {known}"),
                    );
                }
            }
        }
        places
    }
}

/// The lower-case words in braces, with the braces. JSON and `${name}` of a shell do not match.
fn placeholders(text: &str) -> impl Iterator<Item = &str> {
    text.match_indices('{').filter_map(|(at, _)| {
        let (word, _) = text[at + 1..].split_once('}')?;
        let is_word = !word.is_empty() && word.bytes().all(|byte| byte.is_ascii_lowercase());
        (is_word && !text[..at].ends_with('$')).then(|| &text[at..at + word.len() + 2])
    })
}

#[cfg(test)]
mod tests {
    use crate::{Plan, load};

    fn plan(keys: &str) -> Result<Plan, String> {
        let loaded = load("p", &format!("schema = 1\nname = 'p'\n{keys}"), &[]);
        loaded.map(|loaded| loaded.plan).map_err(|error| error.to_string())
    }

    #[test]
    fn the_driver_follows_the_launch_command() {
        let launch =
            r#"target.launch = [{ command = "run {name} '{\"a\": {}}'", drivers = "/d" }]"#;
        for (client, end) in [("java:3.9.1", "/d/java-3.9.1/driver"), ("sh 'a b'", "sh|a b")] {
            let plan = plan(&format!("workload.client = {client:?}\n{launch}")).unwrap();
            assert_eq!(
                plan.target.launch[0].words(&plan.workload.client, 255).join("|"),
                r#"run|highwater-00000000000000ff-{client}|{"a": {}}|"#.to_string() + end
            );
            assert_eq!(load("p", &plan.to_toml(), &[]).unwrap().plan, plan);
        }
    }

    #[test]
    fn mistakes_are_named() {
        for (keys, expected) in [
            ("workload.client = 'franzgo'", "did you mean `franz-go`"),
            ("workload.client = 'java:2.7.2'", "from 2.8.0"),
            ("workload.client = 'sh \"a'", "not closed"),
            ("workload = { client = 'java', name = 'streams' }", "no driver runs"),
            ("workload = { client = 'java', name = 'groups', commits = 'automatic' }", "\"after\""),
            ("workload.name = 'groups'\nfault = [{ name = 'kill-consumer' }]", "needs a driver"),
            ("target.launch = [{ command = '' }]", "is empty"),
            ("target.launch = [{ command = 'run {pod}' }]", "no placeholder {pod}"),
            ("target.launch = [{ command = 'a', cleanup = 'b {name}' }]", "no placeholder {name}"),
        ] {
            let error = plan(keys).unwrap_err();
            assert!(error.contains(expected), "{error}");
        }
    }
}
