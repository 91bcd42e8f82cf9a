//! Runs the programs of this machine, such as `ip`, `nft` and `mount`.

use std::ffi::OsString;
use std::io::{self, Write};
use std::process::{Command, Stdio};

/// Runs a program until it exits. Returns its output, or an error with what it wrote to stderr.
///
/// # Errors
/// The program cannot be started, or exits with a failure.
pub fn run(program: &str, arguments: &[&str], input: &str) -> io::Result<String> {
    let mut command = Command::new(program);
    command.env("PATH", search_path());
    command.args(arguments).stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped());
    let mut child = command.spawn().map_err(|error| match error.kind() {
        io::ErrorKind::NotFound => {
            io::Error::other(format!("the program `{program}` is missing: install it"))
        }
        _ => error,
    })?;
    if let Some(mut stdin) = child.stdin.take() {
        // A program that exits before it has read its input says why below.
        let _ = stdin.write_all(input.as_bytes());
    }
    let output = child.wait_with_output()?;
    if output.status.success() {
        return Ok(String::from_utf8_lossy(&output.stdout).into_owned());
    }
    let words = String::from_utf8_lossy(&output.stderr);
    let words = words.split_whitespace().collect::<Vec<_>>().join(" ");
    Err(io::Error::other(format!("{program}: {words}")))
}

/// The `PATH` of an ordinary user often lacks the directories of `ip` and `nft`.
fn search_path() -> OsString {
    let mut path = std::env::var_os("PATH").unwrap_or_default();
    path.push(":/usr/local/sbin:/usr/sbin:/sbin");
    path
}
