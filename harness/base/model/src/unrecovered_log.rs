//! Logs that did not recover.

use schemars::JsonSchema;
use serde::{Deserialize, Deserializer, Serialize};

/// A log without a leader or a full ISR after all faults had been undone and the settle time had
/// passed.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct UnrecoveredLog {
    /// Its topic and number; `None`: the cluster did not say which partition it is.
    pub partition: Option<(String, u32)>,
    /// -1: it has none. `None`: not known.
    pub leader: Option<i32>,
    /// Its name and what was observed, for people.
    pub because: String,
}

impl UnrecoveredLog {
    /// Earlier versions stored only the text: `orders-0: leader -1, …`.
    pub fn from_old_format(because: &str) -> UnrecoveredLog {
        let parse = || {
            let (name, state) = because.split_once(": leader ")?;
            let (topic, number) = name.rsplit_once('-')?;
            let leader: i32 = state.split(',').next()?.parse().ok()?;
            Some(((topic.to_string(), number.parse::<u32>().ok()?), leader))
        };
        let (partition, leader) = parse().unzip();
        UnrecoveredLog { partition, leader, because: because.into() }
    }

    /// Reads a list in either format.
    pub fn deserialize_all<'de, D: Deserializer<'de>>(
        from: D,
    ) -> Result<Option<Vec<Self>>, D::Error> {
        #[derive(Deserialize)]
        #[serde(untagged)]
        enum Stored {
            Current(UnrecoveredLog),
            Old(String),
        }
        let read = |stored| match stored {
            Stored::Current(log) => log,
            Stored::Old(text) => UnrecoveredLog::from_old_format(&text),
        };
        Ok(Option::<Vec<Stored>>::deserialize(from)?.map(|all| all.into_iter().map(read).collect()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn both_formats_are_read() {
        let text = "a-b-7: leader -1, in-sync replicas [1] of [1, 2]";
        let log = UnrecoveredLog {
            partition: Some(("a-b".into(), 7)),
            leader: Some(-1),
            because: text.into(),
        };
        let read = UnrecoveredLog::deserialize_all(serde_json::json!([text, log]));
        assert_eq!(read.unwrap(), Some(vec![log; 2]));
    }
}
