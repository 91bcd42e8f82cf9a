//! Reads the secrets that a plan refers to.

use super::{HealCommand, RunningAction};
use plan::external::ClientProperty;
use std::collections::BTreeMap;
use std::path::Path;
use std::process::Output;

const COMMAND_TIMEOUT_MS: u64 = 30_000;

/// Like [`resolve`]. What a reference leads to is masked from now on.
///
/// # Errors
/// As [`resolve`].
pub fn read(reference: &ClientProperty, directory: &str) -> Result<String, String> {
    let value = resolve(reference, directory)?;
    if !matches!(reference, ClientProperty::Text(_)) {
        secrets::register(&value);
    }
    Ok(value)
}

/// The value. The error names the reference, and never contains a value. `directory`: where
/// relative paths begin; empty: in that of this process.
///
/// # Errors
/// The variable is not set, the file cannot be read, or the command fails.
pub fn resolve(reference: &ClientProperty, directory: &str) -> Result<String, String> {
    match reference {
        ClientProperty::Text(text) => Ok(text.clone()),
        ClientProperty::Env { env } => {
            std::env::var(env).map_err(|_| format!("the environment variable {env} is not set"))
        }
        ClientProperty::File { file } => std::fs::read_to_string(Path::new(directory).join(file))
            .map(|text| without_line_end(&text))
            .map_err(|error| format!("cannot read {file}: {error}")),
        ClientProperty::Command { command } => {
            let shell = HealCommand {
                command: command.clone(),
                directory: directory.to_string(),
                environment: BTreeMap::new(),
                input: String::new(),
                timeout_ms: COMMAND_TIMEOUT_MS,
            };
            let running = RunningAction::run(&shell, printed).map_err(|error| error.to_string());
            running.and_then(RunningAction::wait).map_err(|why| format!("`{command}`: {why}"))
        }
    }
}

fn without_line_end(text: &str) -> String {
    text.trim_end_matches(['\r', '\n']).to_string()
}

/// The whole standard output. After a failure, only the errors: the output may contain the secret.
fn printed(output: &Output) -> Result<String, String> {
    let text = |bytes: &[u8]| without_line_end(&String::from_utf8_lossy(bytes));
    match output.status.success() {
        true => Ok(text(&output.stdout)),
        false => {
            Err(format!("{}: {}", output.status, secrets::mask_foreign(&text(&output.stderr))))
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_secret_is_what_a_command_prints_and_not_in_its_errors() {
        let read =
            |command: &str| read(&ClientProperty::Command { command: command.to_string() }, "");
        let long = "x".repeat(2_000);
        assert_eq!(read(&format!("echo {long}")), Ok(long));
        let error = read("cat; printf sesame; echo no session >&2; exit 2").expect_err("failed");
        assert!(error.ends_with("exit status: 2: no session"), "{error}");
        let env = "HIGHWATER_TEST_UNSET".to_string();
        let error = super::read(&ClientProperty::Env { env }, "").expect_err("not set");
        assert_eq!(error, "the environment variable HIGHWATER_TEST_UNSET is not set");
    }

    #[test]
    fn relative_paths_begin_in_the_given_directory() {
        let dir = tempfile::tempdir().expect("a directory");
        std::fs::write(dir.path().join("token"), "sesame\n").expect("written");
        let directory = dir.path().to_str().expect("UTF-8");
        let file = ClientProperty::File { file: "token".to_string() };
        let command = ClientProperty::Command { command: "cat token".to_string() };
        for reference in [file, command] {
            assert_eq!(read(&reference, directory).as_deref(), Ok("sesame"));
        }
    }
}
