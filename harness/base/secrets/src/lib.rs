//! Keeps secrets out of the text that leaves this process.
//!
//! A secret becomes known where it enters: by [`register`] if it was read as one, by
//! [`register_found`] if it is part of a user's text. The terminal, the store and notifications get
//! their text through [`mask`], which also knows the spellings of JSON, TOML, HTML and XML.
//!
//! Not guaranteed: that a secret is masked after a program has encoded it, or that one like `kafka`
//! is masked in highwater's own text.

mod find;
mod writer;

pub use find::is_secret_name;
pub use writer::{Masked, stderr, stdout};

use std::borrow::Cow;
use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::sync::{PoisonError, RwLock};

const MASK: &str = "***";
/// Shorter values are masked only after their name: they are also the numbers and words that
/// commands report.
const WORD_BYTES_MIN: usize = 4;

/// Texts and their replacements, the longest first, because one secret may contain another.
type Replacements = BTreeMap<(Reverse<usize>, String), String>;

/// The secrets that are masked in all text.
static EVERYWHERE: RwLock<Replacements> = RwLock::new(BTreeMap::new());
/// The secrets that only [`mask_foreign`] masks. In highwater's own text, they may also be a key, a
/// name or a number of a stored run, which must stay readable.
static IN_FOREIGN_TEXT: RwLock<Replacements> = RwLock::new(BTreeMap::new());

/// Masks this value from now on. If it has several lines, like a key in PEM format, each is masked.
pub fn register(value: &str) {
    register_found(value);
    for line in value.lines().map(str::trim).filter(|line| !line.starts_with("-----")) {
        match is_common(line) {
            true => add_for_foreign_text(line),
            false => add(&EVERYWHERE, line, ""),
        }
    }
}

/// Masks from now on what looks like a secret in this text, such as `password="…"` in a plan or an
/// argument.
pub fn register_found(text: &str) {
    for found in find::all(text) {
        let (label, value) = (&text[found.label..found.value.start], &text[found.value]);
        add(&EVERYWHERE, value, label);
        // The label loses its escapes when a parser reads the string that contains it.
        add(&EVERYWHERE, value, &label.replace('\\', ""));
        add_for_foreign_text(value);
    }
}

/// Registers the secrets in the arguments and the environment of this process, which its commands
/// inherit.
pub fn register_process() {
    std::env::args_os().for_each(|argument| register_found(&argument.to_string_lossy()));
    for (name, value) in std::env::vars_os() {
        if is_secret_name(&name.to_string_lossy()) {
            add_for_foreign_text(&value.to_string_lossy());
        }
    }
}

/// The text without known secrets. JSON and HTML stay valid.
pub fn mask(text: &str) -> Cow<'_, str> {
    let mut text = Cow::Borrowed(text);
    for ((_, secret), masked) in EVERYWHERE.read().unwrap_or_else(PoisonError::into_inner).iter() {
        if text.contains(secret) {
            text = text.replace(secret, masked).into();
        }
    }
    text
}

/// Like [`mask`]; bytes that are not UTF-8 stay as they are.
pub fn mask_bytes(bytes: &[u8]) -> Vec<u8> {
    let mut masked = Vec::with_capacity(bytes.len());
    for chunk in bytes.utf8_chunks() {
        masked.extend(mask(chunk.valid()).as_bytes());
        masked.extend(chunk.invalid());
    }
    masked
}

/// Masks text that highwater did not write, such as the output of a command: also common words, and
/// whatever looks like a secret. Call it before the text is shortened or wrapped.
pub fn mask_foreign(text: &str) -> String {
    let mut text = mask(text).into_owned();
    for found in find::all(&text).into_iter().rev() {
        text.replace_range(found.value, MASK);
    }
    let words = IN_FOREIGN_TEXT.read().unwrap_or_else(PoisonError::into_inner);
    words.keys().fold(text, |text, (_, word)| mask_word(text, word))
}

/// Masks `word` in the text. A common word stays where it is part of a longer name or of a path.
fn mask_word(mut text: String, word: &str) -> String {
    let continues = |c: char| is_common(word) && (c.is_alphanumeric() || "-_./".contains(c));
    let is_whole = |at: &usize| {
        !text[..*at].ends_with(continues) && !text[at + word.len()..].starts_with(continues)
    };
    let places: Vec<usize> = text.rmatch_indices(word).map(|(at, _)| at).filter(is_whole).collect();
    places.into_iter().for_each(|at| text.replace_range(at..at + word.len(), MASK));
    text
}

/// Whether the value is short, or one word or number.
fn is_common(value: &str) -> bool {
    let consists_of = |kind: fn(&u8) -> bool| value.as_bytes().iter().all(kind);
    let is_word_or_number = consists_of(u8::is_ascii_lowercase) || consists_of(u8::is_ascii_digit);
    value.len() < 6 || (value.len() < 16 && is_word_or_number)
}

fn add_for_foreign_text(value: &str) {
    if value.len() >= WORD_BYTES_MIN {
        add(&IN_FOREIGN_TEXT, value, "");
    }
}

/// Adds the replacements that mask the value where it follows `label`, in each spelling.
fn add(to: &RwLock<Replacements>, value: &str, label: &str) {
    let mut replacements = to.write().unwrap_or_else(PoisonError::into_inner);
    for (label, value) in spellings(label).into_iter().zip(spellings(value)) {
        let secret = format!("{label}{value}");
        replacements.insert((Reverse(secret.len()), secret), label + MASK);
    }
}

/// The text as it is, and as it is escaped in JSON or TOML, in HTML, and in XML.
fn spellings(text: &str) -> [String; 4] {
    let escaped = |characters: &str, escapes: &[&str]| {
        let pairs = characters.chars().zip(escapes);
        pairs.fold(text.to_string(), |text, (character, escape)| text.replace(character, escape))
    };
    [
        text.to_string(),
        escaped("\\\"\t", &["\\\\", "\\\"", "\\t"]),
        escaped("&\"'<>", &["&#38;", "&#34;", "&#39;", "&#60;", "&#62;"]),
        escaped("&\"'<>", &["&amp;", "&quot;", "&apos;", "&lt;", "&gt;"]),
    ]
}

#[cfg(test)]
mod tests;
