//! Errors and warnings about a plan: what is wrong, where, and what to do.

use std::fmt;
use std::ops::Range;

/// One error or warning.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Problem {
    /// The file, or the `--set` option, that contains the value.
    pub origin: String,
    pub location: Option<Location>,
    pub message: String,
    /// What the user can do.
    pub help: Option<String>,
}

/// A location in a plan file.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Location {
    /// Starts at 1.
    pub line: usize,
    /// Starts at 1, counted in characters.
    pub column: usize,
    /// The number of underlined characters, at least 1.
    pub length: usize,
    /// The text of the line.
    pub source: String,
}

impl Location {
    /// Converts a range of bytes in a text.
    pub fn from_span(text: &str, span: Range<usize>) -> Location {
        let start = text.floor_char_boundary(span.start);
        let line_start = text[..start].rfind('\n').map_or(0, |newline| newline + 1);
        let line_end = text[start..].find('\n').map_or(text.len(), |newline| start + newline);
        let end = text.floor_char_boundary(span.end).clamp(start, line_end);
        Location {
            line: text[..start].matches('\n').count() + 1,
            column: text[line_start..start].chars().count() + 1,
            length: text[start..end].chars().count().max(1),
            source: text[line_start..line_end].trim_end().to_string(),
        }
    }
}

impl fmt::Display for Problem {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.location {
            None => write!(f, "{}: {}", self.origin, self.message)?,
            Some(location) => {
                let margin = " ".repeat(location.line.to_string().len());
                // Tabs are kept, so that the caret is below the text that it marks.
                let indent: String = location
                    .source
                    .chars()
                    .take(location.column - 1)
                    .map(|c| if c == '\t' { '\t' } else { ' ' })
                    .collect();
                writeln!(
                    f,
                    "{}:{}:{}: {}",
                    self.origin, location.line, location.column, self.message
                )?;
                writeln!(f, "{margin} |")?;
                writeln!(f, "{} | {}", location.line, location.source)?;
                write!(f, "{margin} | {indent}{}", "^".repeat(location.length))?;
            }
        }
        match &self.help {
            Some(help) => write!(f, "\n  help: {help}"),
            None => Ok(()),
        }
    }
}

/// All errors of a plan; never empty.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub struct PlanError {
    pub problems: Vec<Problem>,
}

impl fmt::Display for PlanError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for (at, problem) in self.problems.iter().enumerate() {
            if at > 0 {
                f.write_str("\n\n")?;
            }
            problem.fmt(f)?;
        }
        Ok(())
    }
}

/// The help for an unknown word: the name that was probably meant, or all names.
pub fn suggest(word: &str, names: &[&str]) -> String {
    match did_you_mean(word, names.iter().copied()) {
        Some(meant) => format!("did you mean `{meant}`?"),
        None => format!("use one of {}", names.join(", ")),
    }
}

/// The candidate that was probably meant by a misspelt word, if one is similar enough.
pub fn did_you_mean<'a>(word: &str, candidates: impl Iterator<Item = &'a str>) -> Option<&'a str> {
    let close = candidates.map(|candidate| (strsim::levenshtein(word, candidate), candidate));
    let (distance, closest) = close.min_by_key(|(distance, _)| *distance)?;
    let distance_max = 1 + word.chars().count() / 4;
    (distance <= distance_max).then_some(closest)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_problem_shows_its_line_with_a_caret() {
        let text = "schema = 1\n\tnodes = 33 # ü\n";
        let at = text.find("33").unwrap();
        let problem = Problem {
            origin: "p.toml".to_string(),
            location: Some(Location::from_span(text, at..at + 2)),
            message: "too many".to_string(),
            help: Some("fewer".to_string()),
        };
        let shown =
            "p.toml:2:10: too many\n  |\n2 | \tnodes = 33 # ü\n  | \t        ^^\n  help: fewer";
        assert_eq!(problem.to_string(), shown);
    }

    #[test]
    fn locations_at_the_edges_of_a_text_do_not_panic() {
        for text in ["", "\n", "ü", "a\nü"] {
            for start in 0..6 {
                for end in 0..6 {
                    assert!(Location::from_span(text, start..end).line >= 1);
                }
            }
        }
    }

    #[test]
    fn a_similar_word_is_suggested() {
        let words = ["kill", "stall", "wipe"];
        assert_eq!(did_you_mean("kil", words.into_iter()), Some("kill"));
        assert_eq!(did_you_mean("stal", words.into_iter()), Some("stall"));
        assert_eq!(did_you_mean("partition", words.into_iter()), None);
    }
}
