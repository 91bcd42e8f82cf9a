//! Parses one operation from its EDN map.

use super::cursor::{Cursor, Stop, Walk, closer_of, is_delimiter};
use super::fast_path;
use crate::operation::{
    Atom, Batch, Function, MicroOperation, Names, Operation, Polled, Rebalance, SendOffset, Shape,
    Stage,
};

/// Parses the map at the cursor into `operation`, which must be cleared.
pub(super) fn operation(
    cursor: &mut Cursor,
    names: &mut Names,
    operation: &mut Operation,
) -> Walk<()> {
    let mut parser = OperationParser { cursor, names, operation, value: None };
    parser.map()?;
    parser.correct_value()
}

/// A method that is named after a part of an operation parses that part at the cursor. After
/// `Stop::Mismatch`, its caller moves the cursor back and tries another type, or keeps the text.
struct OperationParser<'a, 'b> {
    cursor: &'a mut Cursor<'b>,
    names: &'a mut Names,
    operation: &'a mut Operation,
    value: Option<ParsedValue>,
}

/// Where the text of `:value` is, and the `:f` with which it was parsed.
#[derive(Clone, Copy)]
struct ParsedValue {
    start: usize,
    end: usize,
    parsed_with: Option<Function>,
}

/// The keys of an operation that have a meaning.
const KEYS: [&str; 10] = [
    ":index",
    ":time",
    ":process",
    ":type",
    ":f",
    ":value",
    ":error",
    ":rebalance-log",
    ":seek-to-beginning?",
    ":poll-ms",
];

/// The name of a keyword, which may be written as a string.
fn keyword(form: &[u8]) -> &[u8] {
    match form {
        [b':', name @ ..] | [b'"', name @ .., b'"'] => name,
        other => other,
    }
}

/// The bytes as text. `at` is their position in the input, for the error.
fn utf8(bytes: &[u8], at: usize) -> Walk<&str> {
    std::str::from_utf8(bytes)
        .map_err(|error| Stop::Wrong { at: at + error.valid_up_to(), expected: "text in UTF-8" })
}

impl OperationParser<'_, '_> {
    fn map(&mut self) -> Walk<()> {
        self.cursor.at += 1;
        loop {
            match self.cursor.skip_blank()? {
                b'}' => break,
                b':' => {
                    let start = self.cursor.at;
                    let key = self.cursor.token()?;
                    self.cursor.skip_blank()?;
                    self.entry(key, start)?;
                }
                _ => {
                    let start = self.cursor.at;
                    let form = self.cursor.form()?;
                    // A history that was converted from JSON has `"type"` in place of `:type`.
                    let known = KEYS.iter().find(|key| keyword(key.as_bytes()) == keyword(form));
                    if form.starts_with(b"\"")
                        && let Some(key) = known
                    {
                        self.cursor.skip_blank()?;
                        self.entry(key.as_bytes(), start)?;
                        continue;
                    }
                    let key = utf8(form, start)?.to_owned();
                    let value = self.form_text()?;
                    self.operation.rest.push((key, value));
                }
            }
        }
        self.cursor.at += 1;
        Ok(())
    }

    /// Parses the value of `key`. If the key is unknown, or the value has an unexpected type, both
    /// are kept as text in `rest`. `key_start` is the position of the key.
    fn entry(&mut self, key: &[u8], key_start: usize) -> Walk<()> {
        let start = self.cursor.at;
        let read = match key {
            b":index" => self.index(),
            b":time" => self.cursor.number().map(|time| self.operation.time_ns = Some(time)),
            b":process" => self.process(),
            b":type" => self.stage(),
            b":f" => self.function(),
            b":value" => self.value(),
            b":error" => self.form_text().map(|error| self.operation.error = Some(error)),
            b":rebalance-log" => self.rebalance_log(),
            b":seek-to-beginning?" => self.seek_to_beginning(),
            b":poll-ms" => self.cursor.number().map(|ms| self.operation.poll_ms = Some(ms)),
            _ => Err(Stop::Mismatch),
        };
        if read != Err(Stop::Mismatch) {
            return read;
        }
        self.cursor.at = start;
        let key = utf8(key, key_start)?.to_owned();
        let value = self.form_text()?;
        self.operation.rest.push((key, value));
        Ok(())
    }

    fn form_text(&mut self) -> Walk<String> {
        self.cursor.skip_blank()?;
        let start = self.cursor.at;
        let form = self.cursor.form()?;
        Ok(utf8(form, start)?.to_owned())
    }

    fn index(&mut self) -> Walk<()> {
        let index = self.cursor.number()?;
        self.operation.index = Some(u64::try_from(index).map_err(|_| Stop::Mismatch)?);
        Ok(())
    }

    /// Parses `:process`. `nil` is the same as no process.
    fn process(&mut self) -> Walk<()> {
        let process = self.key()?;
        let is_nil = self.names.text(process) == Some("nil");
        self.operation.process = (!is_nil).then_some(process);
        Ok(())
    }

    fn stage(&mut self) -> Walk<()> {
        let start = self.cursor.at;
        let form = self.cursor.form()?;
        if form == b"nil" {
            return Ok(());
        }
        self.operation.stage = Some(match keyword(form) {
            b"invoke" => Stage::Invoke,
            b"ok" => Stage::Ok,
            b"fail" => Stage::Fail,
            b"info" => Stage::Info,
            _ => {
                return Err(Stop::Wrong { at: start, expected: ":invoke, :ok, :fail or :info" });
            }
        });
        Ok(())
    }

    fn function(&mut self) -> Walk<()> {
        let start = self.cursor.at;
        let form = self.cursor.form()?;
        if form == b"nil" {
            return Ok(());
        }
        self.operation.function = Some(match keyword(form) {
            b"send" => Function::Send,
            b"poll" => Function::Poll,
            b"txn" => Function::Txn,
            b"assign" => Function::Assign,
            b"subscribe" => Function::Subscribe,
            b"crash" => Function::Crash,
            b"debug-topic-partitions" => Function::DebugTopicPartitions,
            _ => Function::Other(self.intern(form, start)?),
        });
        Ok(())
    }

    fn seek_to_beginning(&mut self) -> Walk<()> {
        self.operation.seek_to_beginning = Some(match self.cursor.form()? {
            b"true" => true,
            b"false" => false,
            _ => return Err(Stop::Mismatch),
        });
        Ok(())
    }

    /// The atom for a form that is kept as text. `at` is the position for errors.
    fn intern(&mut self, form: &[u8], at: usize) -> Walk<Atom> {
        let too_many = Stop::Wrong { at, expected: "fewer distinct names" };
        self.names.atom(utf8(form, at)?).ok_or(too_many)
    }

    #[inline]
    fn atom(&mut self) -> Walk<Atom> {
        match self.cursor.number() {
            Ok(number) => match Atom::number(number) {
                Some(atom) => Ok(atom),
                None => self.intern(number.to_string().as_bytes(), self.cursor.at),
            },
            Err(Stop::Mismatch) => {
                let start = self.cursor.at;
                let form = self.cursor.form()?;
                self.intern(form, start)
            }
            Err(stop) => Err(stop),
        }
    }

    /// A key or a process: a number, also if it is written as a string or a keyword, or a name.
    #[inline]
    fn key(&mut self) -> Walk<Atom> {
        if !matches!(self.cursor.peek()?, b'"' | b':') {
            return self.atom();
        }
        let start = self.cursor.at;
        let form = self.cursor.form()?;
        if let Ok(digits) = std::str::from_utf8(keyword(form))
            && digits.bytes().all(|byte| byte.is_ascii_digit())
            && let Some(number) = digits.parse().ok().and_then(Atom::number)
        {
            return Ok(number);
        }
        self.intern(form, start)
    }

    /// Enters a vector or a list. Returns its closing bracket.
    #[inline]
    fn open(&mut self) -> Walk<u8> {
        let byte = self.cursor.peek()?;
        if byte != b'[' && byte != b'(' {
            return Err(Stop::Mismatch);
        }
        self.cursor.at += 1;
        Ok(closer_of(byte))
    }

    /// Leaves a collection if this is its end, and returns whether it was.
    #[inline]
    fn try_close(&mut self, closer: u8) -> Walk<bool> {
        let closed = self.cursor.skip_blank()? == closer;
        self.cursor.at += usize::from(closed);
        Ok(closed)
    }

    fn value(&mut self) -> Walk<()> {
        let start = self.cursor.at;
        self.operation.clear_value();
        let read = match self.operation.function {
            Some(Function::Send | Function::Poll | Function::Txn) => self.micro_operations(),
            Some(Function::Assign | Function::Subscribe) => self.keys(),
            Some(_) => Err(Stop::Mismatch),
            // `:f` follows later. Micro-operations are vectors, keys almost never.
            None => match self.micro_operations() {
                Err(Stop::Mismatch) => {
                    self.cursor.at = start;
                    self.operation.clear_value();
                    self.keys()
                }
                read => read,
            },
        };
        match read {
            Ok(()) => {}
            Err(Stop::Mismatch) => {
                self.cursor.at = start;
                self.operation.clear_value();
                self.operation.shape = Shape::Verbatim(self.form_text()?);
            }
            Err(stop) => return Err(stop),
        }
        let parsed_with = self.operation.function;
        self.value = Some(ParsedValue { start, end: self.cursor.at, parsed_with });
        Ok(())
    }

    /// Parses `:value` again if its type was guessed wrongly, because it came before `:f`, or
    /// because there are two `:f`.
    fn correct_value(&mut self) -> Walk<()> {
        let Some(ParsedValue { start, end, parsed_with }) = self.value else { return Ok(()) };
        let function = self.operation.function;
        let fits = match function {
            Some(Function::Send | Function::Poll | Function::Txn) => {
                self.operation.shape == Shape::MicroOperations
            }
            Some(Function::Assign | Function::Subscribe) => self.operation.shape == Shape::Keys,
            _ => matches!(self.operation.shape, Shape::Verbatim(_)),
        };
        if fits || (function.is_some() && function == parsed_with) {
            return Ok(());
        }
        let after_map = self.cursor.at;
        self.cursor.at = start;
        if self.operation.function.is_some() {
            self.value()?;
        } else {
            let verbatim = utf8(&self.cursor.bytes[start..end], start)?.to_owned();
            self.operation.clear_value();
            self.operation.shape = Shape::Verbatim(verbatim);
        }
        self.cursor.at = after_map;
        Ok(())
    }

    fn keys(&mut self) -> Walk<()> {
        let closer = self.open()?;
        while !self.try_close(closer)? {
            let key = self.key()?;
            self.operation.keys.push(key);
        }
        self.operation.shape = Shape::Keys;
        Ok(())
    }

    fn micro_operations(&mut self) -> Walk<()> {
        let closer = self.open()?;
        while !self.try_close(closer)? {
            let start = self.cursor.at;
            let (batches, polled) = (self.operation.batches.len(), self.operation.polled.len());
            match self.micro_operation() {
                Ok(micro_operation) => self.operation.micro_operations.push(micro_operation),
                Err(Stop::Mismatch)
                    if matches!(self.cursor.bytes.get(start), Some(b'[' | b'(')) =>
                {
                    self.operation.batches.truncate(batches);
                    self.operation.polled.truncate(polled);
                    self.cursor.at = start;
                    let verbatim = self.form_text()?;
                    let index = self.operation.verbatim.len() as u32;
                    self.operation.verbatim.push(verbatim);
                    self.operation.micro_operations.push(MicroOperation::Verbatim(index));
                }
                Err(stop) => return Err(stop),
            }
        }
        self.operation.shape = Shape::MicroOperations;
        Ok(())
    }

    fn micro_operation(&mut self) -> Walk<MicroOperation> {
        let closer = self.open()?;
        let word = match self.cursor.skip_blank()? {
            b':' => self.cursor.token()?,
            b'"' => self.cursor.form()?,
            _ => return Err(Stop::Mismatch),
        };
        match keyword(word) {
            b"send" => {
                self.cursor.skip_blank()?;
                let key = self.key()?;
                self.cursor.skip_blank()?;
                let (offset, value) = self.sent_value()?;
                self.require_close(closer)?;
                Ok(MicroOperation::Send { key, value, offset })
            }
            b"poll" => {
                if self.try_close(closer)? {
                    return Ok(MicroOperation::PollPending);
                }
                if self.cursor.peek()? == b'n' && self.cursor.token()? == b"nil" {
                    self.require_close(closer)?;
                    return Ok(MicroOperation::PollPending);
                }
                let first = self.operation.batches.len() as u32;
                self.polled_batches()?;
                self.require_close(closer)?;
                let count = self.operation.batches.len() as u32 - first;
                Ok(MicroOperation::Poll { first, count })
            }
            _ => Err(Stop::Mismatch),
        }
    }

    fn require_close(&mut self, closer: u8) -> Walk<()> {
        if self.try_close(closer)? { Ok(()) } else { Err(Stop::Mismatch) }
    }

    /// A value, or a pair of offset and value.
    fn sent_value(&mut self) -> Walk<(SendOffset, Atom)> {
        if self.cursor.peek()? != b'[' {
            return Ok((SendOffset::Absent, self.atom()?));
        }
        let start = self.cursor.at;
        match self.pair() {
            Ok((offset, value)) => {
                Ok((offset.map_or(SendOffset::Unknown, SendOffset::Known), value))
            }
            Err(Stop::Mismatch) => {
                self.cursor.at = start;
                Ok((SendOffset::Absent, self.atom()?))
            }
            Err(stop) => Err(stop),
        }
    }

    #[inline]
    fn pair(&mut self) -> Walk<(Option<i64>, Atom)> {
        let closer = self.open()?;
        let offset = match self.cursor.skip_blank()? {
            b'n' => match self.cursor.token()? {
                b"nil" => None,
                _ => return Err(Stop::Mismatch),
            },
            _ => Some(self.cursor.number()?),
        };
        if self.cursor.skip_blank()? == closer {
            return Err(Stop::Mismatch);
        }
        let value = self.atom()?;
        self.require_close(closer)?;
        Ok((offset, value))
    }

    /// `{key [[offset value] …], …}`
    fn polled_batches(&mut self) -> Walk<()> {
        if self.cursor.peek()? != b'{' {
            return Err(Stop::Mismatch);
        }
        self.cursor.at += 1;
        while !self.try_close(b'}')? {
            let key = self.key()?;
            if !is_delimiter(self.cursor.peek()?) {
                return self.cursor.wrong("whitespace after a key");
            }
            self.cursor.skip_blank()?;
            let closer = self.open()?;
            let first = self.operation.polled.len() as u32;
            self.fast_pairs();
            while !self.try_close(closer)? {
                let (offset, value) = self.pair()?;
                self.operation.polled.push(Polled { offset, value });
            }
            let count = self.operation.polled.len() as u32 - first;
            self.operation.batches.push(Batch { key, first, count });
        }
        Ok(())
    }

    /// Parses as many records as the fast path accepts; the general parser reads the rest.
    fn fast_pairs(&mut self) {
        let Cursor { bytes, at } = self.cursor;
        while let Some((polled, past)) = fast_path::pair(bytes, *at) {
            self.operation.polled.push(polled);
            *at = past + usize::from(bytes.get(past) == Some(&b' '));
        }
    }

    fn rebalance_log(&mut self) -> Walk<()> {
        let closer = self.open()?;
        let mut log = Vec::new();
        while !self.try_close(closer)? {
            log.push(self.rebalance()?);
        }
        self.operation.rebalance_log = Some(log);
        Ok(())
    }

    fn rebalance(&mut self) -> Walk<Rebalance> {
        if self.cursor.peek()? != b'{' {
            return Err(Stop::Mismatch);
        }
        self.cursor.at += 1;
        let mut rebalance = Rebalance { kind: None, keys: Vec::new(), rest: Vec::new() };
        while !self.try_close(b'}')? {
            let key = self.form_text()?;
            self.cursor.skip_blank()?;
            match key.as_str() {
                ":type" | "\"type\"" => rebalance.kind = Some(self.form_text()?),
                ":keys" | "\"keys\"" => {
                    let closer = self.open()?;
                    while !self.try_close(closer)? {
                        rebalance.keys.push(self.key()?);
                    }
                }
                _ => {
                    let value = self.form_text()?;
                    rebalance.rest.push((key, value));
                }
            }
        }
        Ok(rebalance)
    }
}
