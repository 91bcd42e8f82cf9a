//! Streams for text that people read: lines are wrapped at words to 100 columns, or to `$COLUMNS`.
//!
//! A path, or a command in backticks, is never broken, even if it is longer than a line. The
//! command after `repeat` is continued with backslashes. Lines that quote a plan stay as they are.
//! Data, such as JSON, goes to `secrets::stdout()` instead.

use secrets::Masked;
use std::io::{self, Write};

const COLUMNS: usize = 100;
/// The deepest indentation of a continuation line.
const INDENT_MAX: usize = 50;

/// The standard output stream, with secrets masked and lines wrapped. Secrets are masked first,
/// because a line break would hide one with spaces from the mask.
pub fn stdout() -> impl Write {
    Masked::new(Wrapped(secrets::stdout()))
}

/// [`stdout`] for text, or a stream that does not wrap lines for JSON.
pub fn stdout_unless(is_json: bool) -> Box<dyn Write> {
    if is_json { Box::new(secrets::stdout()) } else { Box::new(stdout()) }
}

/// Like [`stdout`], for the standard error stream.
pub fn stderr() -> impl Write {
    Masked::new(Wrapped(secrets::stderr()))
}

/// Prints a line on stderr, which may have no reader any more. `eprintln!` would panic then, and
/// end the run before its faults are healed.
#[macro_export]
macro_rules! note {
    ($($text:tt)*) => {
        $crate::terminal::print_note(format_args!($($text)*))
    };
}

/// See [`note`].
pub fn print_note(line: std::fmt::Arguments<'_>) {
    let _ = writeln!(stderr(), "{line}");
}

/// A stream that wraps long lines. Each write must consist of whole lines.
struct Wrapped<W>(W);

impl<W: Write> Write for Wrapped<W> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.0.write_all(wrapped(&String::from_utf8_lossy(bytes)).as_bytes())?;
        Ok(bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        self.0.flush()
    }
}

pub(crate) fn wrapped(text: &str) -> String {
    let columns = std::env::var("COLUMNS").ok().and_then(|columns| columns.parse().ok());
    let columns = columns.filter(|columns| *columns > INDENT_MAX).unwrap_or(COLUMNS);
    text.split('\n').map(|line| wrapped_line(line, columns)).collect::<Vec<_>>().join("\n")
}

fn wrapped_line(line: &str, columns: usize) -> String {
    let width = |text: &str| text.chars().count();
    let quotes_a_plan =
        line.trim_start_matches(|c: char| c == ' ' || c.is_ascii_digit()).starts_with('|');
    if width(line) <= columns || quotes_a_plan {
        return line.to_string();
    }
    let is_command =
        ["repeat  ", "  fix $  ", "  try $  "].iter().any(|label| line.starts_with(label));
    let continuation = if is_command { " \\" } else { "" };
    let (label, text) = line.split_at(label_end(line));
    let indent = width(label).max(2);
    let (mut out, mut column) = (label.to_string(), width(label));
    for word in words(text, is_command) {
        let needed = width(word.trim_end()) + continuation.len();
        if column > indent && column + needed > columns && !word.trim().is_empty() {
            // A long word is indented less, so that it fits.
            let indent_that_fits = columns.saturating_sub(needed).max(2);
            column = indent.min(indent_that_fits);
            out.truncate(out.trim_end().len());
            out += &format!("{continuation}\n{:column$}", "");
        }
        out += word;
        column += width(word);
    }
    out
}

/// Where the text of a line such as `  why  one × three` begins: after the last two or more spaces
/// near its start. 0 if it has no label.
fn label_end(line: &str) -> usize {
    let start = &line.as_bytes()[..line.len().min(INDENT_MAX)];
    start.windows(2).rposition(|pair| pair == b"  ").map_or(0, |at| at + 2)
}

/// Each word with the space after it. Quoted text is part of one word, and so is the unit of a
/// number.
fn words(text: &str, is_command: bool) -> Vec<&str> {
    let (mut words, mut start) = (Vec::new(), 0);
    for (at, _) in text.match_indices(' ') {
        let (word, rest) = (&text[start..at], &text[at + 1..]);
        let is_quoted = match is_command {
            // A shell cannot split a text that ends inside quotes.
            true => shlex::split(word).is_none(),
            false => has_open_backtick(word) && rest.contains('`'),
        };
        let is_unit = matches!(rest.split([' ', '.', ',', ';']).next(), Some("s" | "ms" | "%"));
        if !is_quoted && !is_unit {
            words.push(&text[start..=at]);
            start = at + 1;
        }
    }
    words.push(&text[start..]);
    words
}

/// Whether the word ends inside backticks. An escaped backtick opens no quote.
fn has_open_backtick(word: &str) -> bool {
    let mut is_open = false;
    for (at, _) in word.match_indices('`') {
        is_open = !is_open && !word[..at].ends_with('\\');
    }
    is_open
}

#[cfg(test)]
mod tests {
    use super::wrapped_line;

    #[test]
    fn text_continues_below_its_column() {
        assert_eq!(wrapped_line("  why  one × three four", 18), "  why  one × three\n       four");
        assert_eq!(wrapped_line("killed at 3.9 s.", 14), "killed at\n  3.9 s.");
        assert_eq!(wrapped_line("an odd ` quote is a word", 14), "an odd ` quote\n  is a word");
    }

    #[test]
    fn commands_paths_and_quoted_plans_can_be_copied() {
        assert_eq!(wrapped_line("then run `a b c` now", 12), "then run\n  `a b c`\n  now");
        assert_eq!(
            wrapped_line(r"repeat  run 'it'\''s a b' -q", 24),
            "repeat  run \\\n        'it'\\''s a b' \\\n        -q"
        );
        let double_quoted = wrapped_line(r#"repeat  run "it's a b""#, 20);
        assert_eq!(double_quoted, "repeat  run \\\n        \"it's a b\"");
        for line in ["report   a/very/long/path", "12 | name = \"a long name\""] {
            assert_eq!(wrapped_line(line, 12), line);
        }
    }
}
