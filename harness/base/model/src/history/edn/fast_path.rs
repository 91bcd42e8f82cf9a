//! A fast path for the bulk of a history: small integers, and polled records exactly as Jepsen
//! writes them.
//!
//! Guarantees: `Some` is what the general parser would return. `None` means that the general parser
//! must be used. Eight bytes are loaded at once, so the last few bytes of a buffer always take the
//! general path.

use crate::operation::{Atom, Polled};

/// The character `0` in each of eight bytes.
const ZEROS: u64 = 0x3030_3030_3030_3030;
const LOW_BITS: u64 = 0x7f7f_7f7f_7f7f_7f7f;
const HIGH_BITS: u64 = 0x8080_8080_8080_8080;
/// Added to the low seven bits of a value of ten or more, it sets the high bit.
const BEYOND_NINE: u64 = 0x7676_7676_7676_7676;

/// Parses `[12 34]` at `at`. Also returns the offset after it.
#[inline]
pub(super) fn pair(bytes: &[u8], at: usize) -> Option<(Polled, usize)> {
    if *bytes.get(at)? != b'[' {
        return None;
    }
    let (offset, blank) = digits(bytes, at + 1)?;
    let (value, closer) = digits(bytes, blank + 1)?;
    if bytes[blank] != b' ' || bytes[closer] != b']' {
        return None;
    }
    let value = Atom::number(i64::from(value))?;
    Some((Polled { offset: Some(i64::from(offset)), value }, closer + 1))
}

/// Parses a number of one to fifteen digits, which is enough for `:time`. Also returns the offset
/// of the byte after it, which exists and is not a digit.
#[inline]
pub(super) fn number(bytes: &[u8], at: usize) -> Option<(i64, usize)> {
    const POWERS: [i64; 8] = [1, 10, 100, 1_000, 10_000, 100_000, 1_000_000, 10_000_000];
    if let Some((number, end)) = digits(bytes, at) {
        return Some((i64::from(number), end));
    }
    // The number has eight digits or more: `high` is the value of the first eight.
    let (word, 8) = load_digits(bytes, at)? else { return None };
    let high = i64::from(combine_digits(word));
    if !bytes.get(at + 8)?.is_ascii_digit() {
        return Some((high, at + 8));
    }
    let (low, end) = digits(bytes, at + 8)?;
    Some((high * POWERS[end - at - 8] + i64::from(low), end))
}

/// Parses a number of one to seven digits. Also returns the offset of the byte after it, which
/// exists and is not a digit.
#[inline]
pub(super) fn digits(bytes: &[u8], at: usize) -> Option<(u32, usize)> {
    let (word, count @ 1..8) = load_digits(bytes, at)? else { return None };
    // The shift drops the bytes after the number, and pads it with leading zeros.
    Some((combine_digits(word << (64 - 8 * count)), at + count as usize))
}

/// Loads eight bytes, converts digits to their values, and counts the leading digits.
#[inline]
fn load_digits(bytes: &[u8], at: usize) -> Option<(u64, u32)> {
    let eight = bytes.get(at..at.checked_add(8)?)?;
    let word = u64::from_le_bytes(eight.try_into().ok()?);
    // Digits become 0 to 9, and every other byte becomes ten or more.
    let word = word ^ ZEROS;
    let non_digits = ((word & LOW_BITS).wrapping_add(BEYOND_NINE) | word) & HIGH_BITS;
    Some((word, non_digits.trailing_zeros() / 8))
}

/// The value of eight digits, the most significant one in the lowest byte: neighbours are combined
/// in three steps.
#[inline]
fn combine_digits(digits: u64) -> u32 {
    let twos = digits.wrapping_mul(10).wrapping_add(digits >> 8) & 0x00ff_00ff_00ff_00ff;
    let fours = twos.wrapping_mul(100).wrapping_add(twos >> 16) & 0x0000_ffff_0000_ffff;
    fours.wrapping_mul(10_000).wrapping_add(fours >> 32) as u32
}
