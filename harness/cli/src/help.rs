//! The first page of the help, and the answers to options that were renamed.

use crate::cli::Cli;
use clap::error::{ContextKind, ErrorKind};
use clap::{Command, CommandFactory};

/// The headings of the help, with their commands. clap itself prints only one list of commands.
const GROUPS: [(&str, &[&str]); 4] = [
    ("Start with", &["run", "compare", "audit", "app"]),
    ("Your cluster", &["init", "doctor", "nightly", "watch"]),
    ("Find and report bugs", &["explore", "shrink", "check", "report"]),
    ("More", &["list", "sim", "cluster", "broker", "driver", "history", "completions"]),
];

const RENAMED: [(&str, &str); 5] = [
    ("--out", "--store"),
    ("--for", "--time in `watch`, and --budget in `sim`"),
    ("--known", "--accepted"),
    ("--dismiss", "an entry in the file of --accepted"),
    ("--mirror-of", "--bootstrap or --cluster; name the copy with --bootstrap-b or --cluster-b"),
];

/// The command line, with its commands in groups.
pub fn command() -> Command {
    let command = Cli::command();
    let style = *command.get_styles().get_header();
    let mut template = "{about}\n\n{usage-heading} {usage}\n\n".to_string();
    for (heading, names) in GROUPS {
        template += &format!("{style}{heading}:{style:#}\n{}\n", list(&command, names));
    }
    template += &format!("{style}Options:{style:#}\n{{options}}{{after-help}}");
    command.help_template(template)
}

/// These commands with their descriptions, wrapped for the terminal.
fn list(command: &Command, names: &[&'static str]) -> String {
    let entries = names.iter().map(|name| {
        let about = command.find_subcommand(name).and_then(Command::get_about);
        Command::new(name).about(about.expect("each command has a description").clone())
    });
    let group = Command::new("group").subcommands(entries).disable_help_subcommand(true);
    group.max_term_width(100).help_template("{subcommands}").render_help().ansi().to_string()
}

/// If the error is about an option that has another name now, the message that says so.
pub fn renamed(error: &clap::Error) -> Option<String> {
    if error.kind() != ErrorKind::UnknownArgument {
        return None;
    }
    let unknown = error.get(ContextKind::InvalidArg)?.to_string();
    let (old, new) = RENAMED.iter().find(|(old, _)| *old == unknown)?;
    Some(format!("{old} is now {new}"))
}

#[cfg(test)]
mod tests;
