//! Replaces the built-in SSH client in builds without the feature `ssh2`.

use super::{CANNOT_LOG_IN, SshAction};

pub(super) fn run(_action: &SshAction) -> Result<String, String> {
    Err(format!(
        "{CANNOT_LOG_IN}this highwater has no SSH client of its own; build it with `--features ssh2`, or remove `login` to use the program `ssh`"
    ))
}
