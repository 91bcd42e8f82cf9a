//! The fast path returns what the general parser returns.

use super::super::cursor::Cursor;
use super::super::fast_path;
use crate::operation::{Atom, Polled};
use proptest::prelude::*;

/// Parses with the general parser, which alone accepts a sign.
fn by_general_parser(digits: &str, after: &str) -> Option<(i64, usize)> {
    let text = format!("+{digits}{after}");
    let mut cursor = Cursor::new(text.as_bytes(), 0);
    cursor.number().ok().map(|number| (number, cursor.at - 1))
}

proptest! {
    #[test]
    fn numbers_are_parsed_as_by_the_general_parser(
        digits in "[0-9]{1,18}",
        after in "[ \\]}\n,][ -~]{0,20}",
    ) {
        let text = format!("{digits}{after}");
        let bytes = text.as_bytes();
        if let Some(read) = fast_path::number(bytes, 0) {
            prop_assert_eq!(Some(read), by_general_parser(&digits, &after));
        }
        let mut cursor = Cursor::new(bytes, 0);
        let read = cursor.number().ok().map(|number| (number, cursor.at));
        prop_assert_eq!(read, by_general_parser(&digits, &after));
    }

    #[test]
    fn records_are_read_back_as_written(offset in 0..9_999_999u32, value in 0..9_999_999u32) {
        let text = format!("[{offset} {value}] [1 2]");
        let polled = Polled { offset: Some(i64::from(offset)), value: Atom::from(value) };
        let read = fast_path::pair(text.as_bytes(), 0);
        prop_assert_eq!(read, Some((polled, text.len() - 6)));
    }

    #[test]
    fn only_records_are_parsed_as_records(text in "[\\[\\] 0-9,+N-]{0,24}") {
        let Some((polled, end)) = fast_path::pair(text.as_bytes(), 0) else { return Ok(()) };
        let Some(offset) = polled.offset else { return Err(TestCaseError::fail("no offset")) };
        let Some(value) = polled.value.as_number() else {
            return Err(TestCaseError::fail("no value"))
        };
        let inner = text[1..end - 1].split_once(' ').map(|(a, b)| (a.parse(), b.parse()));
        prop_assert_eq!(inner, Some((Ok(offset), Ok(value))));
    }
}

#[test]
fn other_forms_are_left_to_the_general_parser() {
    for text in [
        "",
        "[",
        "[1 2]",
        "[1  2]       ",
        "[-1 2]      ",
        "[1 2N]      ",
        "[1,2]       ",
        "[12345678 1]        ",
    ] {
        assert_eq!(fast_path::pair(text.as_bytes(), 0), None, "{text}");
    }
}
