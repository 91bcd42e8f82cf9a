//! Operations that the checker does not understand: they are counted, with examples, because no
//! finding may depend on what they did.

use crate::prose::count_of;
use model::operation::{Atom, MicroOperation, Names, Operation, Shape};
use serde::Serialize;
use std::collections::{BTreeMap, BTreeSet};

const EXAMPLES_MAX: usize = 3;
/// The most characters of the history that an example quotes.
const EXAMPLE_CHARS_MAX: usize = 60;
/// The most kinds of operations and micro-operations that are kept to recognise the workload.
const KINDS_MAX: usize = 32;

/// The operations that were left out.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct NotUnderstood {
    pub count: u64,
    /// The first few of them, each with its line and the reason.
    pub examples: Vec<String>,
    /// What to do with a history of another workload; `None`: it contains operations of the Kafka
    /// workload.
    pub other_workload: Option<String>,
}

/// Why an operation is left out.
#[derive(Clone, Debug)]
pub(super) enum Reason {
    Function(Atom),
    NoFunction,
    NoType,
    Value(String),
    /// An entry that tells how a reader moved: its key and its value.
    Move(String, String),
}

#[derive(Default)]
pub(super) struct LeftOut {
    /// The number of operations with a send or a poll.
    pub(super) understood: u64,
    count: u64,
    examples: Vec<(u64, Reason)>,
    /// The unknown values of `:f`.
    functions: BTreeSet<Atom>,
    /// The first words of unknown micro-operations, such as `append`.
    words: BTreeSet<String>,
    processes: BTreeMap<Atom, NamedProcess>,
}

/// A process that has operations of the Kafka workload, and is no number.
struct NamedProcess {
    operations: u64,
    first_line: u64,
}

/// The first part of `:value` that is no send, poll or list of keys.
pub(super) fn unknown_value(operation: &Operation) -> Option<&str> {
    if let Shape::Verbatim(text) = &operation.shape {
        return (text != "nil").then_some(text);
    }
    operation.micro_operations.iter().find_map(|micro| match micro {
        MicroOperation::Verbatim(index) => {
            operation.verbatim.get(*index as usize).map(String::as_str)
        }
        _ => None,
    })
}

/// An entry that would excuse a reader, in a form that was not understood.
pub(super) fn unknown_move(operation: &Operation) -> Option<Reason> {
    let mut rest = operation.rest.iter();
    let found = rest.find(|(key, value)| {
        matches!(key.as_str(), ":rebalance-log" | ":seek-to-beginning?") && value != "nil"
    });
    found.map(|(key, value)| Reason::Move(key.clone(), value.clone()))
}

impl LeftOut {
    pub(super) fn add(&mut self, line: u64, reason: Reason) {
        self.count += 1;
        match &reason {
            Reason::Function(function) if self.functions.len() < KINDS_MAX => {
                self.functions.insert(*function);
            }
            Reason::Value(text) if self.words.len() < KINDS_MAX => {
                let mut words = text.split(|c: char| !c.is_alphanumeric() && c != '-');
                if let Some(first) = words.find(|word| !word.is_empty()) {
                    self.words.insert(first.to_owned());
                }
            }
            _ => {}
        }
        if self.examples.len() < EXAMPLES_MAX {
            self.examples.push((line, reason));
        }
    }

    /// Counts an operation of a process whose name is not a number.
    pub(super) fn add_process(&mut self, line: u64, process: Atom) {
        let has_room = self.processes.len() < KINDS_MAX || self.processes.contains_key(&process);
        if has_room {
            let first = NamedProcess { operations: 0, first_line: line };
            self.processes.entry(process).or_insert(first).operations += 1;
        }
    }

    /// Describes the operations that were left out; `None`: there were none.
    pub(super) fn report(&self, names: &Names) -> Option<NotUnderstood> {
        let short = |text: &str| -> String { text.chars().take(EXAMPLE_CHARS_MAX).collect() };
        let mut count = self.count;
        let mut examples: Vec<String> = self
            .examples
            .iter()
            .map(|(line, reason)| match reason {
                Reason::Function(function) => {
                    format!("line {line}: unknown :f {}", short(&names.show(*function)))
                }
                Reason::NoFunction => format!("line {line}: no :f"),
                Reason::NoType => format!("line {line}: no :type"),
                Reason::Value(text) => format!("line {line}: unknown :value {}", short(text)),
                Reason::Move(key, text) => format!("line {line}: unknown {key} {}", short(text)),
            })
            .collect();
        for (process, NamedProcess { operations, first_line: line }) in &self.processes {
            let name = names.show(*process);
            // The operations of the nemesis are faults, not requests.
            if name.trim_matches([':', '"']) != "nemesis" {
                count += operations;
                examples.push(format!("line {line}: the :process {} is no number", short(&name)));
            }
        }
        examples.truncate(EXAMPLES_MAX);
        let other_workload = if self.understood == 0 { self.other_workload(names) } else { None };
        (count > 0).then_some(NotUnderstood { count, examples, other_workload })
    }

    /// Recognises the other workloads of Jepsen by their operations, and names a checker for them.
    fn other_workload(&self, names: &Names) -> Option<String> {
        let functions: BTreeSet<String> = self
            .functions
            .iter()
            .map(|function| names.show(*function).trim_matches([':', '"']).to_owned())
            .collect();
        let has = |name: &str| functions.contains(name);
        let word = |name: &str| self.words.contains(name);
        // The names of elle-cli's models.
        let model = match () {
            () if word("append") => Some("list-append"),
            () if word("w") || word("r") => Some("rw-register"),
            () if has("transfer") => Some("bank"),
            () if has("cas") || has("write") => Some("cas-register"),
            () if has("acquire") || has("release") => Some("mutex"),
            () if has("add") => Some("set"),
            () => None,
        };
        let seen = || {
            let words = functions.iter().chain(&self.words).map(String::as_str);
            words.take(EXAMPLES_MAX).collect::<Vec<_>>().join(", ")
        };
        match model {
            Some(model) => Some(format!(
                "this is a history of the workload {model}, and highwater checks only Jepsen's \
                 Kafka workload (:send and :poll): use `elle-cli --model {model}` \
                 (https://github.com/ligurio/elle-cli)"
            )),
            None if functions.is_empty() && self.words.is_empty() => None,
            None => Some(format!(
                "this is a history of another workload ({}), and highwater checks only Jepsen's \
                 Kafka workload (:send and :poll): use the checker of the test that wrote it",
                seen()
            )),
        }
    }
}

impl NotUnderstood {
    /// Why checks have no answer.
    pub(super) fn because(&self) -> String {
        format!("{} not understood", count_of(self.count, "operation"))
    }
}
