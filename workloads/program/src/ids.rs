//! The ids of a run's records: 15 digits, of which the first 8 are those of the run.
//!
//! Digits are valid as a string and as a number, in JavaScript and in a `bigint` column too. They
//! are found in any format that keeps them as text, and differ from those that earlier runs have
//! left in a sink.

use std::collections::BTreeMap;

const RUN_DIGITS: usize = 8;
const RECORD_DIGITS: usize = 7;
/// A run has fewer records than this.
pub const RECORDS_MAX: u32 = 10u32.pow(RECORD_DIGITS as u32);

#[derive(Clone, Debug)]
pub struct Ids {
    prefix: String,
    pub first: u64,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Found {
    pub record: u32,
    /// How often the first part with the id has it.
    pub times: u32,
}

impl Ids {
    pub fn for_run(run: u64) -> Ids {
        // Times since 1970 begin with the digit 1, in any unit. So no id does.
        let prefix = 20_000_000 + run % 80_000_000;
        Ids { prefix: prefix.to_string(), first: prefix * u64::from(RECORDS_MAX) }
    }

    pub fn id(&self, record: u32) -> u64 {
        assert!(record < RECORDS_MAX);
        self.first + u64::from(record)
    }

    /// The ids in the parts of one record or line, in the order of their first occurrence.
    pub fn find<'a>(&self, parts: impl IntoIterator<Item = &'a [u8]>) -> Vec<Found> {
        let (mut found, mut places) = (Vec::<Found>::new(), BTreeMap::new());
        for part in parts {
            let known = found.len();
            for record in self.occurrences(part) {
                let place = *places.entry(record).or_insert(found.len());
                match found.get_mut(place) {
                    None => found.push(Found { record, times: 1 }),
                    Some(earlier) if place >= known => earlier.times += 1,
                    Some(_) => {}
                }
            }
        }
        found
    }

    /// The same, without the counts.
    pub fn records<'a>(&self, parts: impl IntoIterator<Item = &'a [u8]>) -> Vec<u32> {
        self.find(parts).into_iter().map(|found| found.record).collect()
    }

    fn occurrences(&self, text: &[u8]) -> impl Iterator<Item = u32> {
        text.windows(RUN_DIGITS + RECORD_DIGITS).filter_map(|window| {
            let digits = window.strip_prefix(self.prefix.as_bytes())?;
            let number = |sum: u32, digit: &u8| Some(sum * 10 + char::from(*digit).to_digit(10)?);
            digits.iter().try_fold(0, number)
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_ids_of_the_run_are_found_and_counted_in_their_first_part() {
        let (ids, other) = (Ids::for_run(1_234), Ids::for_run(1_235));
        let value = format!(r#"[{{"id":{0}}},"{1}",{2},{1}]"#, ids.id(7), ids.id(0), other.id(3));
        let key = ids.id(7).to_string();
        let expected = [Found { record: 7, times: 1 }, Found { record: 0, times: 2 }];
        assert_eq!(ids.find([value.as_bytes(), key.as_bytes()]), expected);
        assert!(ids.find([&key.as_bytes()[..14], b"\xff"]).is_empty());
    }
}
