//! `highwater history convert`: converts a history to another file format.
//!
//! Events that the target format cannot represent are counted and reported. An existing file is
//! never overwritten, and the output of a failed conversion is removed.

use crate::cli::HistoryCommand;
use anyhow::{Context, Result, anyhow};
use console::{Exit, Refused, note};
use model::history::codec::Encoder;
use model::history::operations::{self, OperationConverter};
use model::history::{Event, Time, edn, embedded, json};
use model::operation::{Names, Operation};
use std::collections::BTreeMap;
use std::fs::{File, OpenOptions};
use std::io::{BufWriter, Write};
use std::path::Path;
use std::process::ExitCode;
use store::history_file::{self, Format};

pub fn history(command: &HistoryCommand) -> Result<ExitCode> {
    let HistoryCommand::Convert { from, to } = command;
    let source = Format::detect(from)?;
    let Some(target) = Format::from_extension(to) else {
        let known = "the file name must end in .hwh, .jsonl or .edn";
        return Err(Refused::usage(format!("unknown format of {}: {known}", to.display())).into());
    };
    let file = OpenOptions::new().write(true).create_new(true).open(to).map_err(|error| {
        if error.kind() == std::io::ErrorKind::AlreadyExists {
            let path = to.display();
            anyhow!("cannot create {path}: the file exists; choose another name or delete it")
        } else {
            anyhow!(error).context(format!("cannot create {}", to.display()))
        }
    })?;
    let mut out = BufWriter::with_capacity(1 << 20, file);
    let written = convert(from, source, target, &mut out).and_then(|why_truncated| {
        out.flush().with_context(|| format!("cannot write {}", to.display()))?;
        Ok(why_truncated)
    });
    match written {
        Ok(why_truncated) => {
            if let Some(because) = why_truncated {
                note!("highwater: {because}; {} contains the part before that", to.display());
            }
            Ok(Exit::Held.into())
        }
        Err(error) => {
            let _ = std::fs::remove_file(to);
            Err(error)
        }
    }
}

/// Writes the history in the target format. Returns the reason if the source is truncated.
fn convert(
    from: &Path,
    source: Format,
    target: Format,
    out: &mut BufWriter<File>,
) -> Result<Option<String>> {
    let mut events = Events { format: target, encoder: Encoder::new(), bytes: Vec::new() };
    let why_truncated = match (source, target) {
        (_, Format::Edn) if history_file::holds_operations(from, source)? => {
            let mut lines = EdnLines::new(out);
            let (truncation, _) = history_file::operations(from, source, |operation, names, _| {
                lines.write(operation, names);
                lines.take_error()
            })?;
            truncation
        }
        (_, Format::Edn) => return write_as_operations(from, source, EdnLines::new(out)),
        (Format::Edn, _) => {
            let (truncation, _) = history_file::operations(from, source, |operation, names, _| {
                let (time, event) = embedded::event_of(operation, names)
                    .context("an operation is too long for this format; EDN can represent it")?;
                events.write(&time, &event, out)
            })?;
            truncation
        }
        _ => history_file::events(from, source, |time, event| events.write(&time, &event, out))?,
    };
    events.finish(out)?;
    Ok(why_truncated)
}

/// Converts events to operations, and reports the events that are not part of any operation.
fn write_as_operations(from: &Path, source: Format, mut lines: EdnLines) -> Result<Option<String>> {
    let (mut converter, names) = (OperationConverter::new(), Names::default());
    let mut left_out: BTreeMap<&str, u64> = BTreeMap::new();
    let why_truncated = history_file::events(from, source, |time, event| {
        operations::omitted(&event, |what| *left_out.entry(what).or_default() += 1);
        converter.feed(&time, &event, |operation| lines.write(operation, &names));
        lines.take_error()
    })?;
    converter.finish(|operation| lines.write(operation, &names));
    lines.take_error()?;
    if !left_out.is_empty() {
        let all: Vec<String> =
            left_out.iter().map(|(what, count)| format!("{count} × {what}")).collect();
        note!("highwater: omitted, because EDN cannot represent it: {}", all.join(", "));
    }
    Ok(why_truncated)
}

/// Writes events in the binary format or as JSON Lines.
struct Events {
    format: Format,
    encoder: Encoder,
    bytes: Vec<u8>,
}

impl Events {
    fn write(&mut self, time: &Time, event: &Event, out: &mut BufWriter<File>) -> Result<()> {
        if self.format == Format::JsonLines {
            return Ok(writeln!(out, "{}", json::to_line(time, event))?);
        }
        self.encoder.append(time, event, &mut self.bytes);
        out.write_all(&self.bytes)?;
        self.bytes.clear();
        Ok(())
    }

    fn finish(&mut self, out: &mut BufWriter<File>) -> Result<()> {
        if self.format == Format::Binary {
            self.encoder.flush_block(&mut self.bytes);
            out.write_all(&self.bytes)?;
        }
        Ok(())
    }
}

/// Writes operations as lines, for callbacks that cannot fail. It keeps the first error.
struct EdnLines<'a> {
    out: &'a mut BufWriter<File>,
    text: String,
    failed: std::io::Result<()>,
}

impl EdnLines<'_> {
    fn new(out: &mut BufWriter<File>) -> EdnLines<'_> {
        EdnLines { out, text: String::new(), failed: Ok(()) }
    }

    fn write(&mut self, operation: &Operation, names: &Names) {
        self.text.clear();
        edn::write_line(&mut self.text, operation, names);
        if self.failed.is_ok() {
            self.failed = writeln!(self.out, "{}", self.text);
        }
    }

    fn take_error(&mut self) -> Result<()> {
        Ok(std::mem::replace(&mut self.failed, Ok(()))?)
    }
}
