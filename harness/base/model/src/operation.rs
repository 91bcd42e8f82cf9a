//! Operations as Jepsen defines them, with the terms of its Kafka workload.
//!
//! Guarantees: plain data without behaviour. An operation that is read from a file and written
//! again is unchanged. Micro-operations are stored in flat vectors, so that one [`Operation`] can
//! be reused without allocations.

use std::collections::BTreeMap;

/// Atoms below this are indexes into [`Names`], counted from `i64::MIN`.
const NAMES_END: i64 = i64::MIN + (1 << 32);

/// A key, a value or a process: an integer, or an index into [`Names`] for any other EDN value (a
/// keyword, a string, a vector, …).
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Atom(i64);

impl Atom {
    /// The atom of an integer. `None`: the number is in the range of the indexes into [`Names`],
    /// and has to be stored as a name.
    pub fn number(number: i64) -> Option<Atom> {
        (number >= NAMES_END).then_some(Atom(number))
    }

    /// The integer. `None`: the atom is an index into [`Names`].
    pub fn as_number(self) -> Option<i64> {
        (self.0 >= NAMES_END).then_some(self.0)
    }

    /// A number that is unique among the atoms of a history.
    pub fn raw(self) -> i64 {
        self.0
    }

    /// The inverse of [`Atom::raw`].
    pub fn from_raw(raw: i64) -> Atom {
        Atom(raw)
    }
}

impl From<u32> for Atom {
    fn from(number: u32) -> Atom {
        Atom(i64::from(number))
    }
}

/// The EDN text of the atoms that are not integers.
#[derive(Clone, Debug, Default)]
pub struct Names {
    texts: Vec<String>,
    index: BTreeMap<String, u32>,
}

impl Names {
    /// The atom of a text, always the same one. `None`: all 2^32 are in use.
    pub fn atom(&mut self, text: &str) -> Option<Atom> {
        if let Some(index) = self.index.get(text) {
            return Some(Atom(i64::MIN + i64::from(*index)));
        }
        let index = u32::try_from(self.texts.len()).ok()?;
        self.texts.push(text.to_owned());
        self.index.insert(text.to_owned(), index);
        Some(Atom(i64::MIN + i64::from(index)))
    }

    /// The text of an atom that is not an integer.
    pub fn text(&self, atom: Atom) -> Option<&str> {
        let index = atom.raw().wrapping_sub(i64::MIN);
        self.texts.get(usize::try_from(index).ok()?).map(String::as_str)
    }

    /// The atom as EDN.
    pub fn show(&self, atom: Atom) -> String {
        match (atom.as_number(), self.text(atom)) {
            (Some(number), _) => number.to_string(),
            (None, Some(text)) => text.to_owned(),
            (None, None) => format!("#unnamed {}", atom.raw().wrapping_sub(i64::MIN)),
        }
    }
}

/// Jepsen's `:type`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Stage {
    Invoke,
    Ok,
    /// Definitely did not take effect.
    Fail,
    /// Indeterminate.
    Info,
}

/// Jepsen's `:f`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Function {
    Send,
    Poll,
    Txn,
    Assign,
    Subscribe,
    Crash,
    DebugTopicPartitions,
    Other(Atom),
}

/// The offset of a send, with the EDN form that states it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum SendOffset {
    /// `value`
    Absent,
    /// `[nil value]`
    Unknown,
    /// `[offset value]`
    Known(i64),
}

/// One send or poll in the `:value` of an operation.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum MicroOperation {
    Send {
        key: Atom,
        value: Atom,
        offset: SendOffset,
    },
    /// `[:poll]`: a poll without a result.
    PollPending,
    /// `count` elements of [`Operation::batches`] starting at `first`, one for each key.
    Poll {
        first: u32,
        count: u32,
    },
    /// Any other EDN form, as an index into [`Operation::verbatim`].
    Verbatim(u32),
}

/// The records of one key that one poll returned: `count` elements of [`Operation::polled`]
/// starting at `first`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Batch {
    pub key: Atom,
    pub first: u32,
    pub count: u32,
}

/// One record that a poll returned. Its offset is `None` if the history has `nil` there.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Polled {
    pub offset: Option<i64>,
    pub value: Atom,
}

/// The type of an operation's `:value`.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub enum Shape {
    #[default]
    Absent,
    /// [`Operation::micro_operations`]
    MicroOperations,
    /// [`Operation::keys`]
    Keys,
    /// Any other EDN text.
    Verbatim(String),
}

/// One entry of a `:rebalance-log`: keys were assigned to or revoked from this process.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Rebalance {
    /// `:assigned`, `:revoked` or `:lost`, as EDN text.
    pub kind: Option<String>,
    pub keys: Vec<Atom>,
    /// Its other keys and values as EDN text.
    pub rest: Vec<(String, String)>,
}

/// One line of a history: an invocation, a completion, or an operation of the nemesis.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Operation {
    pub index: Option<u64>,
    /// Since the run began.
    pub time_ns: Option<i64>,
    /// A number for clients, a name for the nemesis.
    pub process: Option<Atom>,
    pub stage: Option<Stage>,
    pub function: Option<Function>,
    pub shape: Shape,
    pub micro_operations: Vec<MicroOperation>,
    pub batches: Vec<Batch>,
    pub polled: Vec<Polled>,
    pub verbatim: Vec<String>,
    /// The keys of assign and subscribe.
    pub keys: Vec<Atom>,
    /// EDN text.
    pub error: Option<String>,
    pub rebalance_log: Option<Vec<Rebalance>>,
    pub seek_to_beginning: Option<bool>,
    pub poll_ms: Option<i64>,
    /// All other keys and values as EDN text, in their original order.
    pub rest: Vec<(String, String)>,
}

impl Operation {
    /// Resets every field and keeps the allocated memory.
    pub fn clear(&mut self) {
        self.index = None;
        self.time_ns = None;
        self.process = None;
        self.stage = None;
        self.function = None;
        self.error = None;
        self.rebalance_log = None;
        self.seek_to_beginning = None;
        self.poll_ms = None;
        self.rest.clear();
        self.clear_value();
    }

    /// Resets only the fields that hold `:value`, and keeps the allocated memory.
    pub fn clear_value(&mut self) {
        self.shape = Shape::Absent;
        self.micro_operations.clear();
        self.batches.clear();
        self.polled.clear();
        self.verbatim.clear();
        self.keys.clear();
    }

    /// The batches of a [`MicroOperation::Poll`]; empty if the range is not within this operation.
    pub fn batches_of(&self, first: u32, count: u32) -> &[Batch] {
        part(&self.batches, first, count)
    }

    /// The records of one of this operation's batches, in the order of the poll.
    pub fn polled_of(&self, batch: &Batch) -> &[Polled] {
        part(&self.polled, batch.first, batch.count)
    }
}

/// The `count` elements from `first` on. Empty if the range exceeds `whole`, which only an
/// operation created by hand can cause.
fn part<T>(whole: &[T], first: u32, count: u32) -> &[T] {
    let first = first as usize;
    whole.get(first..first.saturating_add(count as usize)).unwrap_or_default()
}
