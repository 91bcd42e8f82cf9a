//! Durations, rates and sizes as they are written in plans: `"15s"`, `"500ms"`, `"10000/s"`,
//! `"1KiB"`.
//!
//! Printing and parsing never rounds: a value that is not a whole number of a unit is printed in a
//! smaller unit. Numbers without a unit are rejected, because they are ambiguous.

use serde::de::{Deserializer, Visitor};
use serde::{Deserialize, Serialize, Serializer};
use std::fmt;
use std::str::FromStr;

/// A duration in milliseconds.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Millis(pub u64);

/// A random duration: `"3s"` is always three seconds, `"2s..4s"` any duration from two to four
/// seconds, inclusive.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct DurationRange {
    pub least: Millis,
    pub most: Millis,
}

/// Records per second of all producers together; `None` is as fast as possible, written
/// `"unlimited"`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct Rate {
    pub per_second: Option<u64>,
    /// `"up to 1000/s"`: a run lowers the rate if the cluster does not sustain it.
    pub is_upper_limit: bool,
}

/// The offset of a clock: a duration, negative if the clock is behind.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ClockOffset {
    pub ms: i64,
}

/// How much faster a clock runs than real time, negative if it is slower: `"+5%"`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Drift {
    /// Parts per million.
    pub ppm: i32,
}

/// A part of a whole: `"99.9%"`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Share {
    /// Parts per million, up to [`Share::WHOLE_PPM`].
    pub ppm: u32,
}

/// The time from one node to another and back: a duration, or the name of a typical distance.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct RoundTrip(pub Millis);

/// A size in bytes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Bytes(pub u64);

/// One size, `"1KiB"`, or a range of sizes with both ends, `"64B..32KiB"`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct SizeRange {
    pub least: Bytes,
    pub most: Bytes,
}

/// Longer than any run; prevents overflows in sums of durations.
const DURATION_MS_MAX: u64 = 30 * 24 * 3_600_000;

const DURATION_EXPECTED: &str = "a duration such as \"15s\", \"500ms\", \"1.5s\" or \"2m\"";
const DURATION_RANGE_EXPECTED: &str = "a duration such as \"3s\", or a range such as \"2s..4s\"";
const RATE_EXPECTED: &str = "a rate such as \"10000/s\", or \"unlimited\"";
const OFFSET_EXPECTED: &str = "a duration such as \"5m\", or \"-5m\" for a clock that is behind";
const DRIFT_EXPECTED: &str = "a rate such as \"+5%\", or \"-0.5%\" for a slow clock";
const SHARE_EXPECTED: &str = "a share such as \"99.9%\", with up to three decimals";
const BYTES_EXPECTED: &str = "a size such as \"1KiB\", \"100B\" or \"1MiB\"";
const SIZES_EXPECTED: &str = "a size such as \"1KiB\", or a range such as \"64B..32KiB\"";
const ROUND_TRIP_EXPECTED: &str =
    "\"one-zone\", \"three-zones\", \"two-regions\", or a duration of up to \"200ms\"";
/// The probes of link faults, and the sessions of the profile `fast`, time out after a second.
const ROUND_TRIP_MAX: Millis = Millis(200);

/// Splits `12.5ms` into its number, in thousandths, and its unit.
fn split(text: &str) -> Option<(u64, &str)> {
    let text = text.trim();
    let unit_at = text.find(|c: char| !c.is_ascii_digit() && c != '.').unwrap_or(text.len());
    let (number, unit) = text.split_at(unit_at);
    let (whole, fraction) = number.split_once('.').unwrap_or((number, ""));
    if whole.is_empty() || fraction.len() > 3 || (fraction.is_empty() && number.contains('.')) {
        return None;
    }
    let whole: u64 = whole.parse().ok()?;
    let thousandths: u64 = format!("{fraction:0<3}").parse().ok()?;
    Some((whole.checked_mul(1000)?.checked_add(thousandths)?, unit.trim()))
}

impl FromStr for Millis {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let wrong = || format!("`{text}` is not {DURATION_EXPECTED}");
        let (thousandths, unit) = split(text).ok_or_else(wrong)?;
        let unit_ms: u64 = match unit {
            "ms" => 1,
            "s" => 1000,
            "m" | "min" => 60_000,
            "h" => 3_600_000,
            _ => return Err(wrong()),
        };
        let scaled = thousandths.checked_mul(unit_ms).ok_or_else(wrong)?;
        if scaled % 1000 != 0 {
            return Err(format!("`{text}` is not a whole number of milliseconds"));
        }
        let ms = scaled / 1000;
        if ms > DURATION_MS_MAX {
            return Err(format!("`{text}` is longer than 30 days"));
        }
        Ok(Millis(ms))
    }
}

impl fmt::Display for Millis {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.0 {
            0 => f.write_str("0s"),
            ms if ms % 60_000 == 0 => write!(f, "{}m", ms / 60_000),
            ms if ms % 1000 == 0 => write!(f, "{}s", ms / 1000),
            ms => write!(f, "{ms}ms"),
        }
    }
}

impl FromStr for RoundTrip {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let time = match text {
            // The way through the proxy takes about as long as that within a data centre.
            "one-zone" => Some(Millis(0)),
            "three-zones" => Some(Millis(2)),
            "two-regions" => Some(Millis(30)),
            _ => text.parse().ok().filter(|time| *time <= ROUND_TRIP_MAX),
        };
        time.map(RoundTrip).ok_or_else(|| format!("`{text}` is not {ROUND_TRIP_EXPECTED}"))
    }
}

impl fmt::Display for RoundTrip {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}

impl DurationRange {
    /// The range that contains only this duration.
    pub fn exactly(ms: u64) -> DurationRange {
        DurationRange { least: Millis(ms), most: Millis(ms) }
    }
}

impl FromStr for DurationRange {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let wrong = || format!("`{text}` is not {DURATION_RANGE_EXPECTED}");
        let (least, most) = text.split_once("..").unwrap_or((text, text));
        let least: Millis = least.parse().map_err(|_| wrong())?;
        let most: Millis = most.parse().map_err(|_| wrong())?;
        if least > most {
            return Err(format!("`{text}`: the first duration is longer than the second"));
        }
        Ok(DurationRange { least, most })
    }
}

impl fmt::Display for DurationRange {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.least == self.most {
            self.least.fmt(f)
        } else {
            write!(f, "{}..{}", self.least, self.most)
        }
    }
}

impl FromStr for Rate {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        if text.trim() == "unlimited" {
            return Ok(Rate { per_second: None, is_upper_limit: false });
        }
        let wrong = || format!("`{text}` is not {RATE_EXPECTED}");
        let number = text.trim().strip_suffix("/s").ok_or_else(wrong)?.trim();
        let limit = number.strip_prefix("up to ");
        let number: u64 =
            limit.unwrap_or(number).replace(['_', ','], "").parse().map_err(|_| wrong())?;
        if number == 0 {
            return Err("a rate of 0 sends no records; use 1/s or more".to_string());
        }
        if number > 100_000_000 {
            return Err(format!("`{text}` is more than 100000000/s; use \"unlimited\""));
        }
        Ok(Rate { per_second: Some(number), is_upper_limit: limit.is_some() })
    }
}

impl fmt::Display for Rate {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.per_second {
            Some(number) if self.is_upper_limit => write!(f, "up to {number}/s"),
            Some(number) => write!(f, "{number}/s"),
            None => f.write_str("unlimited"),
        }
    }
}

/// Splits a number into its sign and its absolute value.
fn signed(text: &str) -> (i64, &str) {
    let text = text.trim();
    match (text.strip_prefix('-'), text.strip_prefix('+')) {
        (Some(rest), _) => (-1, rest),
        (None, rest) => (1, rest.unwrap_or(text)),
    }
}

impl FromStr for ClockOffset {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let (sign, rest) = signed(text);
        let size: Millis =
            rest.parse().map_err(|_| format!("`{text}` is not {OFFSET_EXPECTED}"))?;
        // `Millis` is at most 30 days, so the cast is lossless.
        Ok(ClockOffset { ms: sign * size.0 as i64 })
    }
}

impl fmt::Display for ClockOffset {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let sign = if self.ms < 0 { "-" } else { "" };
        write!(f, "{sign}{}", Millis(self.ms.unsigned_abs()))
    }
}

impl FromStr for Drift {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let wrong = || format!("`{text}` is not {DRIFT_EXPECTED}");
        let (sign, rest) = signed(text);
        let (thousandths, unit) = split(rest).ok_or_else(wrong)?;
        // A thousandth of a percent is 10 ppm.
        let ppm = i64::try_from(thousandths).ok().and_then(|n| n.checked_mul(10 * sign));
        match ppm.and_then(|ppm| i32::try_from(ppm).ok()) {
            Some(ppm) if unit == "%" => Ok(Drift { ppm }),
            _ => Err(wrong()),
        }
    }
}

impl fmt::Display for Drift {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let sign = if self.ppm < 0 { '-' } else { '+' };
        write!(f, "{sign}{}", percent(self.ppm.unsigned_abs()))
    }
}

fn percent(ppm: u32) -> String {
    let digits = format!("{}.{:04}", ppm / 10_000, ppm % 10_000);
    format!("{}%", digits.trim_end_matches('0').trim_end_matches('.'))
}

impl Share {
    /// 100 % in parts per million.
    pub const WHOLE_PPM: u32 = 1_000_000;
}

impl FromStr for Share {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let Some((thousandths, "%")) = split(text) else {
            return Err(format!("`{text}` is not {SHARE_EXPECTED}"));
        };
        // A thousandth of a percent is 10 ppm.
        match u32::try_from(thousandths.saturating_mul(10)) {
            Ok(ppm) if ppm <= Share::WHOLE_PPM => Ok(Share { ppm }),
            _ => Err(format!("`{text}` is more than 100%")),
        }
    }
}

impl fmt::Display for Share {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&percent(self.ppm))
    }
}

impl FromStr for Bytes {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let wrong = || format!("`{text}` is not {BYTES_EXPECTED}");
        let (thousandths, unit) = split(text).ok_or_else(wrong)?;
        let unit_bytes: u64 = match unit {
            "B" => 1,
            "KiB" => 1 << 10,
            "MiB" => 1 << 20,
            "GiB" => 1 << 30,
            _ => return Err(wrong()),
        };
        let scaled = thousandths.checked_mul(unit_bytes).ok_or_else(wrong)?;
        if scaled % 1000 != 0 {
            return Err(format!("`{text}` is not a whole number of bytes"));
        }
        Ok(Bytes(scaled / 1000))
    }
}

impl fmt::Display for Bytes {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for (shift, unit) in [(30, "GiB"), (20, "MiB"), (10, "KiB")] {
            if self.0 != 0 && self.0.is_multiple_of(1 << shift) {
                return write!(f, "{}{unit}", self.0 >> shift);
            }
        }
        write!(f, "{}B", self.0)
    }
}

impl FromStr for SizeRange {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let (least, most) = text.split_once("..").unwrap_or((text, text));
        let (least, most) = (least.parse()?, most.parse()?);
        if least > most {
            return Err(format!("`{text}`: the first size is larger than the second"));
        }
        Ok(SizeRange { least, most })
    }
}

impl fmt::Display for SizeRange {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.least == self.most {
            true => self.least.fmt(f),
            false => write!(f, "{}..{}", self.least, self.most),
        }
    }
}

/// Deserializes a `T` from a string with its `FromStr`.
struct Text<T> {
    expected: &'static str,
    parsed: std::marker::PhantomData<T>,
}

impl<T: FromStr<Err = String>> Visitor<'_> for Text<T> {
    type Value = T;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.expected)
    }

    fn visit_str<E: serde::de::Error>(self, text: &str) -> Result<T, E> {
        text.parse().map_err(E::custom)
    }
}

/// Gives a type with a parser of its own its JSON Schema.
macro_rules! schema {
    ($type:ty, $schema:tt) => {
        impl schemars::JsonSchema for $type {
            fn inline_schema() -> bool {
                true
            }

            fn schema_name() -> std::borrow::Cow<'static, str> {
                stringify!($type).into()
            }

            fn json_schema(_: &mut schemars::SchemaGenerator) -> schemars::Schema {
                schemars::json_schema!($schema)
            }
        }
    };
}
pub(crate) use schema;

/// Implements `Serialize`, `Deserialize` and `JsonSchema` for a type that plans write as a string.
/// `$title`: what the reference calls the type.
macro_rules! as_text {
    ($type:ty, $title:literal, $expected:expr) => {
        schema!($type, { "type": "string", "title": $title });

        impl<'de> Deserialize<'de> for $type {
            fn deserialize<D: Deserializer<'de>>(from: D) -> Result<Self, D::Error> {
                let visitor = Text { expected: $expected, parsed: std::marker::PhantomData };
                from.deserialize_any(visitor)
            }
        }
        impl Serialize for $type {
            fn serialize<S: Serializer>(&self, to: S) -> Result<S::Ok, S::Error> {
                to.collect_str(self)
            }
        }
    };
}

as_text!(Millis, "duration", DURATION_EXPECTED);
as_text!(DurationRange, "duration range", DURATION_RANGE_EXPECTED);
as_text!(RoundTrip, "text", ROUND_TRIP_EXPECTED);
as_text!(Rate, "rate", RATE_EXPECTED);
as_text!(ClockOffset, "signed duration", OFFSET_EXPECTED);
as_text!(Drift, "drift", DRIFT_EXPECTED);
as_text!(Share, "share", SHARE_EXPECTED);
as_text!(SizeRange, "size range", SIZES_EXPECTED);
as_text!(Bytes, "size", BYTES_EXPECTED);

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    #[test]
    fn durations_parse_with_their_units() {
        for (text, ms) in [("15s", 15_000), ("500ms", 500), ("1.5s", 1500), ("2m", 120_000)] {
            assert_eq!(text.parse::<Millis>(), Ok(Millis(ms)));
        }
        for wrong in
            ["", "15", "s", "1.s", "1.2345s", "0.5ms", "-1s", "15 parsecs", "1e3s", "99999h"]
        {
            assert!(wrong.parse::<Millis>().is_err(), "{wrong}");
        }
        assert!("18446744073709551615h".parse::<Millis>().is_err());
    }

    #[test]
    fn a_round_trip_is_a_name_or_a_short_duration() {
        assert_eq!("two-regions".parse(), Ok(RoundTrip(Millis(30))));
        assert_eq!("200ms".parse(), Ok(RoundTrip(Millis(200))));
        assert!(["201ms", "30", "far"].iter().all(|text| text.parse::<RoundTrip>().is_err()));
    }

    #[test]
    fn ranges_rates_and_sizes_parse_with_their_units() {
        let between = "2s..4s".parse::<DurationRange>().unwrap();
        assert_eq!((between.least.0, between.most.0), (2000, 4000));
        assert!("4s..2s".parse::<DurationRange>().is_err());
        assert_eq!("10000/s".parse::<Rate>().unwrap().per_second, Some(10_000));
        assert_eq!("up to 1,000/s".parse::<Rate>().unwrap().to_string(), "up to 1000/s");
        assert_eq!("unlimited".parse::<Rate>().unwrap().per_second, None);
        assert!("10000".parse::<Rate>().is_err() && "0/s".parse::<Rate>().is_err());
        assert_eq!("1KiB".parse::<Bytes>(), Ok(Bytes(1024)));
        assert_eq!("1.5KiB".parse::<Bytes>(), Ok(Bytes(1536)));
        assert!("1kb".parse::<Bytes>().is_err());
    }

    #[test]
    fn clock_offsets_and_drifts_have_a_sign() {
        for (text, ms) in
            [("5m", 300_000), ("-5m", -300_000), ("+1.5s", 1_500), ("-1h", -3_600_000)]
        {
            assert_eq!(text.parse::<ClockOffset>(), Ok(ClockOffset { ms }));
        }
        for (text, ppm) in
            [("+5%", 50_000), ("-0.5%", -5_000), ("100%", 1_000_000), ("-12.345%", -123_450)]
        {
            assert_eq!(text.parse::<Drift>(), Ok(Drift { ppm }));
        }
        for wrong in ["", "-", "--5m", "5", "31d"] {
            assert!(wrong.parse::<ClockOffset>().is_err(), "{wrong}");
        }
        for wrong in ["", "5", "5s", "+-5%", "0.0001%", "99999999%"] {
            assert!(wrong.parse::<Drift>().is_err(), "{wrong}");
        }
        assert_eq!(Drift { ppm: 50_000 }.to_string(), "+5%");
        assert_eq!(Drift { ppm: -123_450 }.to_string(), "-12.345%");
        assert_eq!(ClockOffset { ms: -300_000 }.to_string(), "-5m");
    }

    #[test]
    fn shares_are_percentages_up_to_the_whole() {
        for (text, ppm) in [("99.9%", 999_000), ("99.999%", 999_990), ("100%", 1_000_000)] {
            assert_eq!(text.parse::<Share>(), Ok(Share { ppm }));
            assert_eq!(Share { ppm }.to_string(), text);
        }
        for wrong in ["", "0.999", "-1%", "100.1%", "99.9999%", "9999999999999999%"] {
            assert!(wrong.parse::<Share>().is_err(), "{wrong}");
        }
    }

    proptest! {
        #[test]
        fn printed_values_parse_back(ms in 0..DURATION_MS_MAX, more in 0..1000u64, size: u32) {
            let between = DurationRange { least: Millis(ms), most: Millis(ms + more) };
            prop_assert_eq!(Millis(ms).to_string().parse::<Millis>(), Ok(Millis(ms)));
            if ms + more <= DURATION_MS_MAX {
                prop_assert_eq!(between.to_string().parse::<DurationRange>(), Ok(between));
            }
            let behind = ClockOffset { ms: -(ms as i64) };
            prop_assert_eq!(behind.to_string().parse::<ClockOffset>(), Ok(behind));
            // Whole thousandths of a percent.
            let drift = Drift { ppm: (size % 900_000) as i32 / 10 * 10 };
            prop_assert_eq!(drift.to_string().parse::<Drift>(), Ok(drift));
            let bytes = Bytes(u64::from(size));
            prop_assert_eq!(bytes.to_string().parse::<Bytes>(), Ok(bytes));
        }
    }
}
