//! Runs Clippy on all targets, and requires documentation of public items.
//!
//! Any warning is an error. Outside `broker`, every exported module, type, trait, constant and
//! function needs a comment, and one that returns a `Result` a section `# Errors`. Fields and
//! variants need one only if their name and type do not say everything. The compiler's lint cannot
//! tell these apart, so its warnings are filtered here.

use crate::workspace;
use anyhow::{Result, ensure};
use serde::Deserialize;
use std::collections::BTreeSet;
use xshell::{Shell, cmd};

const DOCUMENTATION_LINTS: [&str; 2] = ["missing_docs", "clippy::missing_errors_doc"];

/// A line of Cargo's `--message-format=json`.
#[derive(Deserialize)]
struct Line {
    message: Option<Diagnostic>,
}

#[derive(Deserialize)]
struct Diagnostic {
    message: String,
    code: Option<Code>,
    spans: Vec<Span>,
    rendered: String,
}

#[derive(Deserialize)]
struct Code {
    code: String,
}

#[derive(Deserialize)]
struct Span {
    file_name: String,
}

impl Diagnostic {
    fn is_allowed(&self) -> bool {
        let Some(Code { code }) = &self.code else { return false };
        let is_member = ["field", "variant"].iter().any(|member| self.message.ends_with(member));
        let is_in_broker = self.spans.iter().any(|span| span.file_name.starts_with("broker/"));
        DOCUMENTATION_LINTS.contains(&code.as_str()) && (is_member || is_in_broker)
    }
}

pub fn run(sh: &Shell) -> Result<()> {
    let _directory = sh.push_dir(workspace::root());
    let lints = DOCUMENTATION_LINTS.map(|lint| format!("--warn={lint}"));
    let mut warnings = BTreeSet::new();
    // The long tests are no default targets.
    for targets in ["--all-targets", "--test=*"] {
        let lints = &lints;
        let clippy = cmd!(sh, "cargo clippy --locked --workspace --keep-going {targets}");
        let output = clippy.args(["--message-format=json", "--"]).args(lints);
        let output = output.ignore_status().output()?;
        for line in String::from_utf8(output.stdout)?.lines() {
            let Line { message } = serde_json::from_str(line)?;
            let reported = message.filter(|diagnostic| !diagnostic.is_allowed());
            warnings.extend(reported.map(|diagnostic| diagnostic.rendered));
        }
        if !output.status.success() {
            warnings.insert(String::from_utf8_lossy(&output.stderr).into_owned());
            break;
        }
    }
    warnings.iter().for_each(|warning| eprint!("{warning}"));
    ensure!(warnings.is_empty(), "Clippy has {} warnings or errors", warnings.len());
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_members_and_the_broker_may_lack_documentation() {
        for (code, message, file, is_allowed) in [
            ("missing_docs", "missing documentation for a method", "reports/src/a.rs", false),
            ("missing_docs", "missing documentation for a struct field", "reports/src/a.rs", true),
            ("missing_docs", "missing documentation for a method", "broker/log/src/a.rs", true),
            ("dead_code", "unused field", "broker/log/src/a.rs", false),
        ] {
            let diagnostic = Diagnostic {
                message: message.into(),
                code: Some(Code { code: code.into() }),
                spans: vec![Span { file_name: file.into() }],
                rendered: String::new(),
            };
            assert_eq!(diagnostic.is_allowed(), is_allowed, "{message} in {file}");
        }
    }
}
