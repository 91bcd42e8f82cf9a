//! Reads histories from files: in highwater's binary format, as JSON Lines, or in Jepsen's EDN.
//!
//! The first bytes determine the format, or else the file extension. A truncated file returns the
//! events before the truncation and the reason. Errors name the file and the position. A file in a
//! format that cannot be read is refused with the format that can.

use anyhow::{Context, Result, anyhow, bail};
use model::history::codec::{Decoder, FileEnd, HeaderError, MAGIC};
use model::history::embedded::EmbeddedOperations;
use model::history::{Event, Time, edn, json};
use model::operation::{Names, Operation};
use std::fs::File;
use std::io::{BufRead, BufReader, Read};
use std::path::Path;

const PIECE_BYTES: usize = 1 << 20;
/// Some editors write these bytes at the start of a file in UTF-8.
const BYTE_ORDER_MARK: &[u8] = b"\xef\xbb\xbf";

/// How a history is encoded in a file.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Format {
    /// highwater's binary format (`history.hwh`).
    Binary,
    /// One event in each line.
    JsonLines,
    /// Operations of Jepsen's Kafka workload.
    Edn,
}

impl Format {
    /// Determines the format by the file extension.
    pub fn from_extension(path: &Path) -> Option<Format> {
        match path.extension()?.to_str()? {
            "hwh" => Some(Format::Binary),
            "jsonl" | "ndjson" | "json" => Some(Format::JsonLines),
            "edn" => Some(Format::Edn),
            _ => None,
        }
    }

    /// Determines the format of an existing file, by its first bytes and its extension.
    ///
    /// # Errors
    /// The file cannot be read, or has a known but unsupported format, such as gzip or UTF-16.
    pub fn detect(path: &Path) -> Result<Format> {
        let mut first = [0; 512];
        let count = open(path)?.read(&mut first).with_context(|| cannot_read(path))?;
        let first = &first[..count];
        if first.starts_with(&MAGIC) {
            return Ok(Format::Binary);
        }
        if let Some(remedy) = why_unreadable(first) {
            bail!("{} is {remedy}", path.display());
        }
        if let Some(format) = Format::from_extension(path) {
            return Ok(format);
        }
        let text = first.strip_prefix(BYTE_ORDER_MARK).unwrap_or(first).trim_ascii_start();
        let after = text.get(1..).unwrap_or_default().trim_ascii_start();
        Ok(match text.first() {
            // A JSON object begins with a quoted key, and a map of Jepsen with a keyword.
            Some(b'{') if after.starts_with(b"\"") => Format::JsonLines,
            Some(b'{' | b'[' | b'(' | b';' | b'#') => Format::Edn,
            _ => Format::Binary,
        })
    }
}

/// Recognises formats that cannot be read, and says what to do. `None`: it is none of them.
fn why_unreadable(first: &[u8]) -> Option<&'static str> {
    const FORMATS: [(&[u8], &str); 8] = [
        (b"\x1f\x8b", "compressed: decompress it with `gunzip`"),
        (b"\x28\xb5\x2f\xfd", "compressed: decompress it with `unzstd`"),
        (b"\xfd7zXZ", "compressed: decompress it with `unxz`"),
        (b"BZh", "compressed: decompress it with `bunzip2`"),
        (b"PK\x03\x04", "an archive: extract it with `unzip`"),
        (b"\xff\xfe", "text in UTF-16: convert it with `iconv -f UTF-16 -t UTF-8`"),
        (b"\xfe\xff", "text in UTF-16: convert it with `iconv -f UTF-16 -t UTF-8`"),
        (b"JEPSEN", "Jepsen's binary format: use `history.edn` in the same directory"),
    ];
    if let Some((_, remedy)) = FORMATS.iter().find(|(magic, _)| first.starts_with(magic)) {
        return Some(remedy);
    }
    // UTF-16 without a byte order mark: every second byte of ASCII text is 0.
    if matches!(first, [_, 0, _, 0, ..] | [0, _, 0, _, ..]) {
        return Some("text in UTF-16: convert it with `iconv -f UTF-16LE -t UTF-8`");
    }
    // A line of Jepsen's history.txt has columns with tabs: `0	:invoke	:send	[[:send 0 1]]`
    let line = first.split(|byte| *byte == b'\n').next()?;
    let column = line.split(|byte| *byte == b'\t').nth(1)?.trim_ascii();
    let stages: [&[u8]; 4] = [b":invoke", b":ok", b":fail", b":info"];
    stages.contains(&column).then_some(
        "Jepsen's history.txt, which lacks the times of operations: use `history.edn` in the same \
         directory",
    )
}

/// If the directory is a run of Jepsen, says which file the user should check instead.
pub fn instead_of_directory(path: &Path) -> Option<String> {
    let has = |name: &str| path.join(name).is_file();
    let shown = path.display();
    if has("history.edn") {
        return Some(format!(
            "{shown} is a run of Jepsen: use `highwater check {shown}/history.edn`"
        ));
    }
    let is_jepsen =
        ["test.jepsen", "test.fressian", "jepsen.log", "history.txt"].into_iter().any(has);
    is_jepsen.then(|| {
        format!(
            "{shown} is a run of Jepsen without `history.edn`, which Jepsen writes at the end of a \
             test: run `lein run analyze` there, and check that file"
        )
    })
}

fn open(path: &Path) -> Result<File> {
    File::open(path).with_context(|| format!("cannot read the history {}", path.display()))
}

fn cannot_read(path: &Path) -> String {
    format!("cannot read {}", path.display())
}

/// Passes every event of a binary or JSON Lines file to `take`. Returns the reason if the file is
/// truncated or empty.
///
/// # Errors
/// The format is EDN, the file cannot be read or is invalid, or `take` fails.
pub fn events(
    path: &Path,
    format: Format,
    take: impl FnMut(Time, Event) -> Result<()>,
) -> Result<Option<String>> {
    match format {
        Format::Binary => read_binary(path, take),
        Format::JsonLines => read_json_lines(path, take),
        Format::Edn => bail!("{} contains operations instead of events", path.display()),
    }
}

/// Whether a file contains operations. EDN always does, the other formats may.
///
/// # Errors
/// A file that is not EDN cannot be opened, or a binary one cannot be read.
pub fn holds_operations(path: &Path, format: Format) -> Result<bool> {
    let mut first = None;
    match format {
        Format::Edn => return Ok(true),
        Format::Binary => {
            let mut decoder = Decoder::new();
            read_in_pieces(path, |piece| {
                decoder.feed(piece);
                // The next reader of the file reports errors.
                first = decoder.next().unwrap_or_default();
                Ok(first.is_none())
            })?;
        }
        Format::JsonLines => {
            let lines = BufReader::new(open(path)?).lines().map_while(Result::ok);
            let line = lines.map(|line| line.trim().to_owned()).find(|line| !line.is_empty());
            first = line.and_then(|line| json::from_line(line.trim_start_matches('\u{feff}')).ok());
        }
    }
    Ok(matches!(first, Some((_, Event::Operation { .. }))))
}

/// Passes the content of a file to `take` in pieces, until it returns false.
fn read_in_pieces(path: &Path, mut take: impl FnMut(&[u8]) -> Result<bool>) -> Result<()> {
    let mut file = open(path)?;
    let mut buffer = vec![0; PIECE_BYTES];
    loop {
        let count = file.read(&mut buffer).with_context(|| cannot_read(path))?;
        if count == 0 {
            return Ok(());
        }
        if !take(&buffer[..count])? {
            return Ok(());
        }
    }
}

fn read_binary(
    path: &Path,
    mut take: impl FnMut(Time, Event) -> Result<()>,
) -> Result<Option<String>> {
    let mut decoder = Decoder::new();
    let mut events = 0u64;
    let explain = |error| match error {
        HeaderError::Magic => {
            anyhow!("{} is not a history; expected a .hwh, .jsonl or .edn file", path.display())
        }
        error => anyhow!(error).context(format!("cannot read {}", path.display())),
    };
    read_in_pieces(path, |piece| {
        decoder.feed(piece);
        while let Some((time, event)) = decoder.next().map_err(explain)? {
            events += 1;
            take(time, event)?;
        }
        Ok(true)
    })?;
    Ok(match decoder.finish().map_err(explain)? {
        FileEnd::Complete if events == 0 => Some(format!("{} is empty", path.display())),
        FileEnd::Complete => None,
        FileEnd::Truncated { byte, because } => {
            Some(format!("{} is truncated at byte {byte}: {because}", path.display()))
        }
    })
}

fn read_json_lines(
    path: &Path,
    mut take: impl FnMut(Time, Event) -> Result<()>,
) -> Result<Option<String>> {
    let mut file = BufReader::with_capacity(PIECE_BYTES, open(path)?);
    let mut line = Vec::new();
    let mut number = 0u64;
    loop {
        line.clear();
        if file.read_until(b'\n', &mut line).with_context(|| cannot_read(path))? == 0 {
            let empty = format!("{} is empty", path.display());
            return Ok((number == 0).then_some(empty));
        }
        number += 1;
        let is_whole = line.ends_with(b"\n");
        let text = String::from_utf8_lossy(&line);
        if text.trim().is_empty() {
            continue;
        }
        match json::from_line(text.trim_start_matches('\u{feff}').trim_end()) {
            Ok((time, event)) => take(time, event)?,
            // The writer was killed while it wrote this line.
            Err(_) if !is_whole => {
                let place = path.display();
                return Ok(Some(format!("{place} is truncated in line {number}")));
            }
            Err(error) if number == 1 => bail!(
                "{}:1: not an event of highwater ({error}); a history of Jepsen must be in EDN: \
                 use its `history.edn`",
                path.display()
            ),
            Err(error) => bail!("{}:{number}: {error}", path.display()),
        }
    }
}

/// Passes every operation of a file to `take`, with the line at which it begins (in the binary
/// format: its number). Returns the reason if the file is truncated or empty, and the names in its
/// operations.
///
/// # Errors
/// The file cannot be read, is invalid or has an event that is no operation, or `take` fails.
pub fn operations(
    path: &Path,
    format: Format,
    mut take: impl FnMut(&Operation, &Names, u64) -> Result<()>,
) -> Result<(Option<String>, Names)> {
    if format == Format::Edn {
        return read_edn(path, take);
    }
    let (mut embedded, mut operation) = (EmbeddedOperations::new(), Operation::default());
    let mut number = 0;
    let why_truncated = events(path, format, |_, event| {
        number += 1;
        embedded.read(&event, &mut operation).with_context(|| path.display().to_string())?;
        take(&operation, embedded.names(), number)
    })?;
    Ok((why_truncated, embedded.into_names()))
}

fn read_edn(
    path: &Path,
    mut take: impl FnMut(&Operation, &Names, u64) -> Result<()>,
) -> Result<(Option<String>, Names)> {
    let mut reader = edn::Reader::new();
    let mut operation = Operation::default();
    let mut count = 0u64;
    let not_edn = || format!("{} is not an EDN history", path.display());
    let mut is_first = true;
    read_in_pieces(path, |piece| {
        let mark = if is_first { BYTE_ORDER_MARK } else { &[] };
        is_first = false;
        reader.feed(piece.strip_prefix(mark).unwrap_or(piece));
        while reader.next(&mut operation).with_context(not_edn)? {
            count += 1;
            let line = reader.line();
            take(&operation, reader.names(), line)?;
        }
        Ok(true)
    })?;
    let why_truncated = match reader.finish().with_context(not_edn)? {
        edn::FileEnd::Complete if count == 0 => Some(format!("{} is empty", path.display())),
        edn::FileEnd::Complete => None,
        edn::FileEnd::Truncated { line, because, .. } => {
            Some(format!("{} is truncated at line {line}: {because}", path.display()))
        }
    };
    Ok((why_truncated, reader.into_names()))
}
