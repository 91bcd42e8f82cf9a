//! Finds what looks like a secret: the value of a name such as `password`, of an authorization
//! header, and the password in a URL.

use std::ops::Range;

/// The ends of the names of secrets.
const NAMES: [&str; 9] = [
    "password",
    "sshpass",
    "passwd",
    "passphrase",
    "secret",
    "token",
    "api_key",
    "api-key",
    "access_key",
];
/// What precedes the credentials in an authorization header.
const SCHEMES: [&str; 2] = ["bearer ", ": basic "];
/// Options and headers in commands, whose value follows after a blank.
const OPTIONS: [&str; 7] =
    ["--password ", "--token ", "--secret ", "--api-key ", "sshpass -p ", "-api-key: ", "-token: "];
/// The quotes around a value. The first one is an escaped quote, inside a quoted string.
const QUOTES: [&str; 3] = ["\\\"", "\"", "'"];

pub struct Found {
    /// Where the text begins that announces the value.
    pub label: usize,
    pub value: Range<usize>,
}

/// Whether a variable or a property with this name holds a secret.
pub fn is_secret_name(name: &str) -> bool {
    let name = name.to_ascii_lowercase();
    NAMES.iter().any(|end| name.ends_with(end))
}

/// All values that look like secrets, in the order of the text and without overlaps.
pub fn all(text: &str) -> Vec<Found> {
    let lower = text.to_ascii_lowercase();
    let (mut all, mut previous_end) = (Vec::new(), 0);
    for (label, _) in lower.char_indices() {
        if label < previous_end {
            continue;
        }
        let Some((rest, length)) = value_after_label(&lower[label..]) else { continue };
        // Such as `{ env = "NAME" }`, or a variable or a command of a shell.
        let is_reference = rest.starts_with(['{', '$', '`', '=']);
        if length > 0 && !is_reference && !rest.starts_with(crate::MASK) {
            let start = text.len() - rest.len();
            previous_end = start + length;
            all.push(Found { label, value: start..previous_end });
        }
    }
    all
}

/// If the text begins with a label: the text from its value on, and the length of that value.
fn value_after_label(text: &str) -> Option<(&str, usize)> {
    let unquoted = |rest| str::trim_start_matches(rest, ['\\', '"', '\'']);
    if let Some(rest) = OPTIONS.iter().find_map(|option| text.strip_prefix(option)).map(unquoted) {
        return Some((rest, first_word(rest).len()));
    }
    if let Some(rest) =
        [" -u ", " --user "].iter().find_map(|option| text.strip_prefix(option)).map(unquoted)
    {
        let (user, password) = first_word(rest).split_once(':')?;
        return Some((&rest[user.len() + 1..], password.len()));
    }
    if let Some(rest) = NAMES.iter().find_map(|name| text.strip_prefix(name)) {
        return assigned_value(rest);
    }
    if let Some(rest) = SCHEMES.iter().find_map(|scheme| text.strip_prefix(scheme)) {
        // Not "bearer token" in a sentence.
        return (!crate::is_common(first_word(rest))).then_some((rest, first_word(rest).len()));
    }
    // The password in `scheme://user:password@host/path`.
    let rest = text.strip_prefix("://")?;
    let authority = first_word(rest).split('/').next()?;
    let (credentials, _host) = authority.rsplit_once('@')?;
    let (user, password) = credentials.split_once(':')?;
    Some((&rest[user.len() + 1..], password.len()))
}

/// Like [`value_after_label`], for the `text` that follows a name: `=value`, `="value"` or
/// `: "value"`. After a colon only a quoted value counts, so "invalid token: expired" has none.
fn assigned_value(text: &str) -> Option<(&str, usize)> {
    let separated = text.trim_start_matches(['\\', '"', '\'']).trim_start_matches([' ', '\t']);
    let rest = separated.strip_prefix(['=', ':'])?.trim_start_matches([' ', '\t']);
    let Some(quote) = QUOTES.iter().find(|quote| rest.starts_with(**quote)) else {
        return separated.starts_with('=').then(|| (rest, first_word(rest).len()));
    };
    let rest = &rest[quote.len()..];
    let line = rest.lines().next()?;
    let mut ends = line.match_indices(quote).map(|(at, _)| at);
    Some((rest, ends.find(|at| !line[..*at].ends_with('\\')).unwrap_or(line.len())))
}

fn first_word(text: &str) -> &str {
    text.split(|c: char| c.is_whitespace() || "\"'\\".contains(c)).next().unwrap_or_default()
}
