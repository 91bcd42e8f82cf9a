//! The tokenizer: whitespace, tokens, numbers and whole forms. It does not recurse.

use super::{DEPTH_MAX, fast_path};

/// Why parsing stopped.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Stop {
    /// The bytes end here, and more may follow.
    Incomplete,
    /// Invalid EDN, or not an operation.
    Wrong { at: usize, expected: &'static str },
    /// Valid EDN of another type than the caller tried to parse.
    Mismatch,
}

/// The result of moving the cursor over a part of the input.
pub(super) type Walk<T> = Result<T, Stop>;

/// The input, and the index of its next byte.
pub(super) struct Cursor<'a> {
    pub(super) bytes: &'a [u8],
    pub(super) at: usize,
}

const BLANK: u8 = 1;
/// Ends a token.
const DELIMITER: u8 = 2;

/// The class of each byte.
const CLASSES: [u8; 256] = {
    let mut classes = [0; 256];
    let mut at = 0;
    while at < 256 {
        classes[at] = match at as u8 {
            b' ' | b'\t' | b'\n' | b'\r' | b',' | 0x0b | 0x0c | 0x1c..=0x1f => BLANK | DELIMITER,
            b'{' | b'}' | b'[' | b']' | b'(' | b')' | b'"' | b';' | b'\\' => DELIMITER,
            _ => 0,
        };
        at += 1;
    }
    classes
};

pub(super) fn is_delimiter(byte: u8) -> bool {
    CLASSES[byte as usize] & DELIMITER != 0
}

pub(super) fn closer_of(open: u8) -> u8 {
    match open {
        b'{' => b'}',
        b'[' => b']',
        _ => b')',
    }
}

impl<'a> Cursor<'a> {
    pub(super) fn new(bytes: &'a [u8], at: usize) -> Cursor<'a> {
        Cursor { bytes, at }
    }

    /// Fails with a syntax error at the current position.
    pub(super) fn wrong<T>(&self, expected: &'static str) -> Walk<T> {
        Err(Stop::Wrong { at: self.at, expected })
    }

    #[inline]
    pub(super) fn peek(&self) -> Walk<u8> {
        self.bytes.get(self.at).copied().ok_or(Stop::Incomplete)
    }

    /// Skips whitespace, comments and discarded forms. Returns the first byte of the next form.
    #[inline]
    pub(super) fn skip_blank(&mut self) -> Walk<u8> {
        loop {
            let byte = self.peek()?;
            if CLASSES[byte as usize] & BLANK != 0 {
                self.at += 1;
            } else if byte == b';' || byte == b'#' {
                if !self.skip_comment_or_discard(byte)? {
                    return Ok(byte);
                }
            } else {
                return Ok(byte);
            }
        }
    }

    /// Skips a comment, or `#_` and the form after it. `false`: there is neither. If it is
    /// incomplete, the position does not change.
    #[cold]
    fn skip_comment_or_discard(&mut self, byte: u8) -> Walk<bool> {
        let start = self.at;
        if byte == b';' {
            self.skip_comment()?;
            return Ok(true);
        }
        if !self.at_discard()? {
            return Ok(false);
        }
        let discarded = self.skip_discarded();
        if discarded.is_err() {
            self.at = start;
        }
        discarded.map(|()| true)
    }

    fn skip_discarded(&mut self) -> Walk<()> {
        // `#_ #_ a b` discards both.
        let mut discards = 0u64;
        loop {
            self.skip_space()?;
            if self.at_discard()? {
                discards += 1;
                self.at += 2;
                continue;
            }
            self.form()?;
            discards -= 1;
            if discards == 0 {
                return Ok(());
            }
        }
    }

    fn skip_comment(&mut self) -> Walk<()> {
        let end = self.bytes[self.at..].iter().position(|byte| *byte == b'\n');
        self.at += end.ok_or(Stop::Incomplete)? + 1;
        Ok(())
    }

    /// Skips whitespace and comments, but not discarded forms. Returns the next byte.
    fn skip_space(&mut self) -> Walk<u8> {
        loop {
            let byte = self.peek()?;
            if CLASSES[byte as usize] & BLANK != 0 {
                self.at += 1;
            } else if byte == b';' {
                self.skip_comment()?;
            } else {
                return Ok(byte);
            }
        }
    }

    /// Whether `#_` follows, which discards the next form.
    fn at_discard(&self) -> Walk<bool> {
        if self.peek()? != b'#' {
            return Ok(false);
        }
        Ok(*self.bytes.get(self.at + 1).ok_or(Stop::Incomplete)? == b'_')
    }

    /// Reads a token: everything up to a delimiter.
    #[inline]
    pub(super) fn token(&mut self) -> Walk<&'a [u8]> {
        let start = self.at;
        let rest = &self.bytes[start..];
        let length = rest.iter().position(|byte| is_delimiter(*byte)).ok_or(Stop::Incomplete)?;
        self.at = start + length;
        Ok(&rest[..length])
    }

    /// Skips a string, from its opening quote.
    fn skip_string(&mut self) -> Walk<()> {
        let mut at = self.at + 1;
        loop {
            match *self.bytes.get(at).ok_or(Stop::Incomplete)? {
                b'"' => break,
                b'\\' => at += 2,
                _ => at += 1,
            }
        }
        self.at = at + 1;
        Ok(())
    }

    /// Skips a character, from its backslash: `\a`, `\newline`, `\u0041`, `\(`.
    fn skip_character(&mut self) -> Walk<()> {
        self.at += 1;
        // The character itself may be a delimiter.
        self.peek()?;
        self.at += 1;
        self.token().map(|_| ())
    }

    /// Skips `#` and a tag. `true`: the form that it belongs to follows.
    fn skip_dispatch(&mut self) -> Walk<bool> {
        match *self.bytes.get(self.at + 1).ok_or(Stop::Incomplete)? {
            b'{' => {
                self.at += 1;
                Ok(true)
            }
            // `##Inf`
            b'#' => self.token().map(|_| false),
            // `#"…"`: a regular expression, which Clojure's printer writes.
            b'"' => {
                self.at += 1;
                Ok(true)
            }
            byte if is_delimiter(byte) => {
                self.at += 1;
                self.wrong("a tag after `#`")
            }
            _ => self.token().map(|_| true),
        }
    }

    /// Reads one whole form and returns its text, including discarded forms within it.
    pub(super) fn form(&mut self) -> Walk<&'a [u8]> {
        let start = self.at;
        let mut closers = [0u8; DEPTH_MAX];
        let mut depth = 0;
        loop {
            match self.skip_space()? {
                byte @ (b'{' | b'[' | b'(') => {
                    if depth == DEPTH_MAX {
                        return self.wrong("a less deeply nested collection");
                    }
                    closers[depth] = closer_of(byte);
                    depth += 1;
                    self.at += 1;
                    continue;
                }
                byte @ (b'}' | b']' | b')') => {
                    if depth == 0 {
                        return self.wrong("a value");
                    }
                    if closers[depth - 1] != byte {
                        return self.wrong(match closers[depth - 1] {
                            b'}' => "`}`",
                            b']' => "`]`",
                            _ => "`)`",
                        });
                    }
                    depth -= 1;
                    self.at += 1;
                }
                b'"' => self.skip_string()?,
                b'\\' => self.skip_character()?,
                b'#' if depth > 0 && self.at_discard()? => {
                    self.at += 2;
                    continue;
                }
                b'#' => {
                    if self.skip_dispatch()? {
                        continue;
                    }
                }
                _ => {
                    if self.token()?.is_empty() {
                        return self.wrong("a value");
                    }
                }
            }
            if depth == 0 {
                return Ok(&self.bytes[start..self.at]);
            }
        }
    }

    /// Reads an integer. `Mismatch`: there is none, and the position does not change. As in
    /// Clojure, `7N` is 7.
    #[inline]
    pub(super) fn number(&mut self) -> Walk<i64> {
        if let Some((number, end)) = fast_path::number(self.bytes, self.at)
            && is_delimiter(self.bytes[end])
        {
            self.at = end;
            return Ok(number);
        }
        self.general_number()
    }

    /// Reads an integer digit by digit, in the forms that the fast path does not accept.
    fn general_number(&mut self) -> Walk<i64> {
        let start = self.at;
        let mut at = start;
        let sign = self.peek()?;
        if sign == b'-' || sign == b'+' {
            at += 1;
        }
        let first_digit = at;
        let mut number: i64 = 0;
        let byte = loop {
            let byte = *self.bytes.get(at).ok_or(Stop::Incomplete)?;
            let digit = byte.wrapping_sub(b'0');
            if digit > 9 {
                break byte;
            }
            // Accumulated as a negative number, because i64::MIN has no positive counterpart.
            let next = number.checked_mul(10).and_then(|n| n.checked_sub(i64::from(digit)));
            number = next.ok_or(Stop::Mismatch)?;
            at += 1;
        };
        if at == first_digit {
            return Err(Stop::Mismatch);
        }
        let mut end = byte;
        if byte == b'N' {
            at += 1;
            end = *self.bytes.get(at).ok_or(Stop::Incomplete)?;
        }
        if !is_delimiter(end) {
            return Err(Stop::Mismatch);
        }
        if sign != b'-' {
            number = number.checked_neg().ok_or(Stop::Mismatch)?;
        }
        self.at = at;
        Ok(number)
    }
}
