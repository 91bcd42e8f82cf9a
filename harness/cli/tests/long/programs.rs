//! `highwater app` with real programs and the shipped faults.
//!
//! Each loss and each duplicate is counted a second time, without highwater's readers: in the bytes
//! of a broker's log segments, or by a query of the database. Libraries are downloaded once.

mod installed;
mod postgres;

use crate::sandbox::{Sandbox, on_both_targets};
use crate::verdict::Verdict;
use installed::{java, python, source};
use postgres::Postgres;
use std::collections::BTreeSet;
use std::fs;
use std::path::PathBuf;

on_both_targets!(
    rsyslog_loses_lines_with_its_defaults,
    fast_stream_loses_records_with_its_defaults,
    flink_loses_records_with_the_connector_3_2_0,
    kafka_streams_repeats_records_without_transactions,
    a_consumer_that_commits_first_loses_rows,
);

const HELD: i32 = 0;
const BROKEN: i32 = 1;
const TOPICS: &[&str] = &["--input=orders", "--output=invoices"];
const FILE: &[&str] = &["--input-file={dir}/../in.log", "--output=logs"];
const EXACTLY_ONCE: &str = "--promise=exactly-once";
/// The last records only show which earlier ones the program has moved past, and need not arrive.
const LAST_RECORDS: u64 = 12;

struct Run {
    sandbox: Sandbox,
    verdict: Verdict,
}

impl Run {
    #[track_caller]
    fn execute(mut sandbox: Sandbox, code: i32, options: &[&[&str]], command: &[String]) -> Run {
        sandbox.keep_temporary_files_inside();
        let fixed = ["app", "--json", "--keep-data", "--seed", "5"];
        let options = fixed.into_iter().chain(options.concat()).chain(["--"]);
        let arguments = options.chain(command.iter().map(String::as_str));
        let verdict = Verdict(sandbox.run(arguments).code(code).json());
        sandbox.assert_nothing_left();
        Run { sandbox, verdict }
    }

    fn file(&self, name: &str) -> PathBuf {
        self.sandbox.latest("app").join(name)
    }

    /// The ids of the run in these bytes, with their repetitions.
    fn ids_in(&self, bytes: &[u8]) -> Vec<u64> {
        let first = self.verdict.0["program"]["setup"]["first_id"].as_u64().expect("an id");
        let parse = |digits| str::from_utf8(digits).ok()?.parse().ok();
        let numbers = bytes.windows(first.to_string().len()).filter_map(parse);
        numbers.filter(|id| (first..first + 1_000_000).contains(id)).collect()
    }

    fn in_topic(&self, topic: &str) -> Vec<u64> {
        let of_partition = |partition| self.file(&format!("nodes/n1/data/{topic}-{partition}"));
        let files = (0..3).flat_map(|at| fs::read_dir(of_partition(at)).expect("a partition"));
        let files = files.map(|file| file.expect("a file").path());
        let segments = files.filter(|path| path.extension().is_some_and(|name| name == "log"));
        segments.flat_map(|path| self.ids_in(&fs::read(path).expect("a segment"))).collect()
    }

    fn in_input_file(&self) -> Vec<u64> {
        self.ids_in(&fs::read(self.sandbox.path("in.log")).expect("the input"))
    }

    fn reported(&self, kind: &str) -> BTreeSet<u64> {
        let findings = self.verdict.0["program"]["findings"].as_array().expect("findings");
        let own = findings.iter().filter(|finding| finding["kind"] == kind);
        own.flat_map(|finding| self.ids_in(finding["ids"].to_string().as_bytes())).collect()
    }

    #[track_caller]
    fn assert_losses_are_exact(&self, input: &[u64], output: &[u64]) {
        let output = BTreeSet::from_iter(output);
        let end = *output.last().expect("a record has arrived") - LAST_RECORDS;
        let lost = input.iter().filter(|id| **id < end && !output.contains(id));
        assert_eq!(self.reported("lost-record"), lost.copied().collect());
        let is_broken = self.verdict.promise("program-delivery")["verdict"] == "broken";
        assert_eq!(is_broken, !self.reported("lost-record").is_empty());
    }

    #[track_caller]
    fn assert_duplicates_are_exact(&self, mut output: Vec<u64>) {
        output.sort_unstable();
        let repeated = output.array_windows().filter(|[line, next]| line == next);
        assert_eq!(self.reported("duplicate-record"), repeated.map(|[id, _]| *id).collect());
    }

    #[track_caller]
    fn assert_broken(&self, promise: &str) {
        assert_eq!(self.verdict.promise(promise)["verdict"], "broken", "{}", self.verdict.0);
    }
}

fn rsyslog(target: &[&str], settings: &str, code: i32) -> Run {
    let config = format!("--config={}", source(&format!("rsyslog-{settings}.conf")));
    let command = ["/usr/sbin/rsyslogd", "-n", "-f", "{config}", "-i", "{dir}/pid"];
    let options = [target, FILE, &[&config]];
    let run = Run::execute(Sandbox::on(target), code, &options, &command.map(String::from));
    run.assert_losses_are_exact(&run.in_input_file(), &run.in_topic("logs"));
    run
}

fn rsyslog_loses_lines_with_its_defaults(target: &[&str]) {
    rsyslog(target, "defaults", BROKEN).assert_broken("program-delivery");
}

#[test]
fn rsyslog_holds_when_tuned() {
    rsyslog(&[], "tuned", HELD);
}

/// Of a program that copies `orders` to `invoices`.
fn copier(target: &[&str], code: i32, more: &[&str], command: &[String]) -> Run {
    let run = Run::execute(Sandbox::on(target), code, &[target, TOPICS, more], command);
    run.assert_losses_are_exact(&run.in_topic("orders"), &run.in_topic("invoices"));
    run
}

fn fast_stream(settings: &str) -> [String; 3] {
    [python(&["faststream[kafka]==0.7.9"]), source("fast_stream.py"), settings.into()]
}

fn fast_stream_loses_records_with_its_defaults(target: &[&str]) {
    copier(target, BROKEN, &[], &fast_stream("defaults")).assert_broken("program-delivery");
}

#[test]
fn fast_stream_holds_when_tuned() {
    copier(&[], HELD, &[], &fast_stream("tuned"));
}

fn flink(connector: &str) -> Vec<String> {
    let artifacts = [
        &format!("org.apache.flink:flink-connector-kafka:{connector}-1.19"),
        "org.apache.flink:flink-clients:1.19.1",
        "org.apache.flink:flink-connector-base:1.19.1",
    ];
    java(&artifacts, &[&source("flink/Billing.java"), "{dir}"])
}

/// FLINK-35749
fn flink_loses_records_with_the_connector_3_2_0(target: &[&str]) {
    copier(target, BROKEN, &[], &flink("3.2.0")).assert_broken("program-delivery");
}

#[test]
fn flink_holds_with_the_connector_3_3_0() {
    copier(&[], HELD, &[], &flink("3.3.0"));
}

#[test]
fn kafka_connect_holds_with_a_file_source() {
    let artifacts =
        ["org.apache.kafka:connect-runtime:4.3.1", "org.apache.kafka:connect-file:4.3.1"];
    let script = ["sh".into(), source("connect.sh"), "{dir}".into(), "{port}".into()];
    let command = [&script[..], &java(&artifacts, &[])].concat();
    let run = Run::execute(Sandbox::new(), HELD, &[FILE], &command);
    run.assert_losses_are_exact(&run.in_input_file(), &run.in_topic("logs"));
}

fn kafka_streams(guarantee: &str) -> Vec<String> {
    let arguments = [&source("streams/Billing.java"), guarantee, "{dir}"];
    java(&["org.apache.kafka:kafka-streams:4.3.1"], &arguments)
}

fn kafka_streams_repeats_records_without_transactions(target: &[&str]) {
    let run = copier(target, BROKEN, &[EXACTLY_ONCE], &kafka_streams("at_least_once"));
    run.assert_broken("program-duplicates");
    run.assert_duplicates_are_exact(run.in_topic("invoices"));
}

#[test]
fn kafka_streams_holds_exactly_once_with_transactions() {
    copier(&[], HELD, &[EXACTLY_ONCE, "--ordered"], &kafka_streams("exactly_once_v2"));
}

/// The example of the guide.
fn billing(target: &[&str], mode: &str, code: i32, more: &[&str]) -> Run {
    let sandbox = Sandbox::on(target);
    let database = Postgres::start();
    let query = "select id from invoices";
    let list = format!("psql '{}' -Atc '{query}'", database.url());
    let script = source("../../../../../docs/guide/billing.py");
    let python = python(&["confluent-kafka==2.17.0", "psycopg==3.3.11"]);
    let options = [target, &["--input=orders", "--output-command", &list], more];
    let run = Run::execute(sandbox, code, &options, &[python, script, mode.into(), database.url()]);
    let rows = run.ids_in(&database.query(query));
    run.assert_losses_are_exact(&run.in_topic("orders"), &rows);
    run.assert_duplicates_are_exact(rows);
    run
}

fn a_consumer_that_commits_first_loses_rows(target: &[&str]) {
    billing(target, "commit-first", BROKEN, &[]).assert_broken("program-delivery");
}

#[test]
fn a_consumer_that_commits_afterwards_repeats_rows() {
    let run = billing(&[], "commit-afterwards", BROKEN, &[EXACTLY_ONCE]);
    run.assert_broken("program-duplicates");
    assert_eq!(run.verdict.promise("program-delivery")["verdict"], "held");
}

#[test]
fn a_consumer_with_a_unique_key_holds_exactly_once() {
    billing(&[], "unique-key", HELD, &[EXACTLY_ONCE, "--ordered"]);
}

#[test]
fn a_correct_program_that_falls_behind_holds() {
    let command = [python(&["confluent-kafka==2.17.0"]), source("slow.py")];
    copier(&[], HELD, &["--ordered"], &command);
}
