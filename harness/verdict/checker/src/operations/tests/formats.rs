//! A history gives the same results in every format: EDN, highwater's binary format, JSON Lines,
//! and EDN again.

use super::generator::{Generator, Shape};
use crate::operations::{OperationChecker, OperationReport, Options};
use model::history::codec::{Decoder, Encoder, FileEnd};
use model::history::embedded::{EmbeddedOperations, event_of};
use model::history::{Event, Time, edn, json};
use model::operation::{Names, Operation};

fn as_edn(operations: &[Operation], names: &Names) -> String {
    operations.iter().map(|operation| edn::to_line(operation, names) + "\n").collect()
}

fn of_edn(text: &str) -> (Vec<Operation>, Names) {
    let (operations, names, end) = edn::read(text.as_bytes()).expect("what was written");
    assert_eq!(end, edn::FileEnd::Complete);
    (operations, names)
}

/// Encodes and decodes the binary format.
fn through_binary(events: &[(Time, Event)]) -> Vec<(Time, Event)> {
    let (mut encoder, mut bytes) = (Encoder::new(), Vec::new());
    for (time, event) in events {
        encoder.append(time, event, &mut bytes);
    }
    encoder.flush_block(&mut bytes);
    let mut decoder = Decoder::new();
    decoder.feed(&bytes);
    let mut read = Vec::new();
    while let Some(event) = decoder.next().expect("a history") {
        read.push(event);
    }
    assert_eq!(decoder.finish(), Ok(FileEnd::Complete));
    read
}

fn through_json(events: &[(Time, Event)]) -> Vec<(Time, Event)> {
    let lines = events.iter().map(|(time, event)| json::to_line(time, event));
    lines.map(|line| json::from_line(&line).expect("what was written")).collect()
}

fn embedded_operations(events: &[(Time, Event)]) -> (Vec<Operation>, Names) {
    let mut reader = EmbeddedOperations::new();
    let mut operations = Vec::new();
    for (_, event) in events {
        let mut operation = Operation::default();
        reader.read(event, &mut operation).expect("an operation");
        operations.push(operation);
    }
    (operations, reader.into_names())
}

fn report(operations: &[Operation], names: &Names) -> OperationReport {
    let mut checker = OperationChecker::new(Options::default());
    operations.iter().for_each(|operation| checker.feed(operation));
    checker.finish(names)
}

/// Asserts that the reports are the same in every format. Returns the number of anomalies.
pub(crate) fn assert_same_in_every_format(operations: &[Operation], names: &Names) -> u64 {
    let text = as_edn(operations, names);
    let (read, names) = of_edn(&text);
    let expected = report(&read, &names);
    let events: Vec<(Time, Event)> =
        read.iter().map(|operation| event_of(operation, &names).expect("short enough")).collect();
    for embedded in [through_binary(&events), through_json(&events)] {
        let (operations, names) = embedded_operations(&embedded);
        let found = report(&operations, &names);
        assert_eq!((&found.checks, &found.counts), (&expected.checks, &expected.counts));
        assert_eq!(found.warnings, expected.warnings);
        assert_eq!(as_edn(&operations, &names), text);
    }
    expected.checks.iter().map(|check| check.count).sum()
}

#[test]
fn an_edn_history_gives_the_same_report_in_every_format() {
    let mut found = 0;
    for seed in 0..400 {
        let shape = Shape { defects: seed % 3 * 40, ..Shape::small() };
        let history = Generator::new(seed, shape).history();
        found += assert_same_in_every_format(&history, &Names::default());
    }
    assert!(found > 400, "there were too few defects: {found}");
}

#[test]
fn names_and_unknown_forms_are_preserved() {
    let text = "{:index 0, :process :nemesis, :type :info, :f :kill, :value {:a \"n1; \
                \\\"x\\\"\"}}\n\
                {:index 1, :process 0, :type :invoke, :f :txn, :value [[:send \"k\" :v] [:poll] \
                [:r 1 nil]]}\n\
                {:index 2, :process 0, :type :info, :f :txn, :value [[:send \"k\" :v] [:poll] [:r \
                1 nil]], :error [:timeout \"a\\nb\"]}\n";
    let (operations, names) = of_edn(text);
    assert_same_in_every_format(&operations, &names);
}
