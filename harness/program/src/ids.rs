//! The ids of a run's records: 15 digits, of which the first 8 are those of the run.
//!
//! Digits are valid as a string and as a number, in JavaScript and in a `bigint` column too. They
//! are found in any format that keeps them as text, and differ from those that earlier runs have
//! left in a sink.

const RUN_DIGITS: usize = 8;
const RECORD_DIGITS: usize = 7;
/// A run has fewer records than this.
pub const RECORDS_MAX: u32 = 10u32.pow(RECORD_DIGITS as u32);

#[derive(Clone, Debug)]
pub struct Ids {
    prefix: String,
    pub first: u64,
}

impl Ids {
    pub fn of_run(run: u64) -> Ids {
        // Times since 1970 begin with the digit 1, in any unit. So no id does.
        let prefix = 20_000_000 + run % 80_000_000;
        Ids { prefix: prefix.to_string(), first: prefix * u64::from(RECORDS_MAX) }
    }

    pub fn id(&self, record: u32) -> u64 {
        assert!(record < RECORDS_MAX);
        self.first + u64::from(record)
    }

    /// The numbers of the records whose ids are in these parts of one record or line, each once.
    pub fn find<'a>(&self, parts: impl IntoIterator<Item = &'a [u8]>) -> Vec<u32> {
        let mut records = Vec::new();
        for window in parts.into_iter().flat_map(|part| part.windows(RUN_DIGITS + RECORD_DIGITS)) {
            let Some(digits) = window.strip_prefix(self.prefix.as_bytes()) else { continue };
            if digits.iter().all(u8::is_ascii_digit) {
                records
                    .push(digits.iter().fold(0, |sum, digit| sum * 10 + u32::from(digit - b'0')));
            }
        }
        records.sort_unstable();
        records.dedup();
        records
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_ids_of_the_run_are_found_and_each_once() {
        let (ids, other) = (Ids::of_run(1_234), Ids::of_run(1_235));
        let value = format!(r#"[{{"id":{}}},"{}",{}]"#, ids.id(7), ids.id(0), other.id(3));
        let key = ids.id(7).to_string();
        assert_eq!(ids.find([value.as_bytes(), key.as_bytes()]), [0, 7]);
        assert!(ids.find([&key.as_bytes()[..14], b"\xff"]).is_empty());
    }
}
