//! Writes values into shell commands.

/// The text as one word of a shell.
pub fn quoted(text: &str) -> String {
    shlex::Quoter::new().allow_nul(true).quote(text).expect("only NUL is an error").into_owned()
}
