//! `highwater check`: judges stored runs as the run itself did, and checks histories without a run.

use crate::cli::{CheckArgs, CleanupChoice, ViaChoice};
use analysis::stored::{checker_over, facts_of};
use anyhow::Result;
use checker::operations::{Cleanup, NotUnderstood, OperationChecker, Via, number_of};
use console::{Exit, note};
use model::finding::{Check, CheckVerdict, Finding};
use model::history::RecordId;
use reports::formatting::counted;
use serde_json::json;
use std::io::Write;
use std::path::Path;
use std::process::ExitCode;
use std::sync::Mutex;
use std::sync::atomic::{AtomicUsize, Ordering};
use store::RunDir;
use store::history_file::{self, Format};

/// Printed findings of each check; `--json` has all of them.
const FINDINGS_SHOWN: usize = 5;

pub fn check(args: &CheckArgs) -> Result<ExitCode> {
    let mut exit = Exit::Held;
    let mut answers = Vec::new();
    for (path, checked) in args.runs.iter().zip(check_all(args)) {
        let Checked { text, json, exit: path_exit } = match checked {
            // An error in one path must not hide a violation in another.
            Err(error) if args.runs.len() > 1 => not_checked(path, &error),
            checked => checked?,
        };
        exit = exit.worst(path_exit);
        if args.json.is_json {
            answers.push(json);
        } else {
            write!(console::terminal::stdout(), "{text}")?;
        }
    }
    if args.json.is_json {
        let mut out = secrets::stdout();
        match answers.as_slice() {
            [answer] => serde_json::to_writer_pretty(&mut out, answer)?,
            many => serde_json::to_writer_pretty(&mut out, many)?,
        }
        writeln!(out)?;
    }
    Ok(exit.into())
}

/// The result of one path.
struct Checked {
    text: String,
    json: serde_json::Value,
    exit: Exit,
}

/// The result of one of several paths that cannot be checked.
fn not_checked(path: &Path, error: &anyhow::Error) -> Checked {
    let error_text = format!("{error:#}");
    note!("highwater: {error_text}");
    let json = json!({ "file": path, "error": error_text });
    Checked { text: String::new(), json, exit: Exit::for_error(error) }
}

/// The results of all paths, in the order of the arguments.
fn check_all(args: &CheckArgs) -> Vec<Result<Checked>> {
    let cores = runner::environment::cores();
    let jobs = args.jobs.map_or(cores, usize::from).clamp(1, args.runs.len().max(1));
    let next = AtomicUsize::new(0);
    let answers: Mutex<Vec<Option<Result<Checked>>>> =
        Mutex::new(args.runs.iter().map(|_| None).collect());
    std::thread::scope(|scope| {
        for _ in 0..jobs {
            scope.spawn(|| {
                loop {
                    let at = next.fetch_add(1, Ordering::Relaxed);
                    let Some(path) = args.runs.get(at) else { break };
                    let answer = check_path(path, args);
                    answers.lock().expect("no holder of this lock panics")[at] = Some(answer);
                }
            });
        }
    });
    let answers = answers.into_inner().expect("no holder of this lock panics");
    answers.into_iter().map(|answer| answer.expect("each file was checked")).collect()
}

fn check_path(path: &Path, args: &CheckArgs) -> Result<Checked> {
    if path.is_dir() {
        return check_run_directory(path);
    }
    let format = Format::detect(path)?;
    if history_file::holds_operations(path, format)? {
        return check_operations(path, format, args);
    }
    check_bare_history(path, format)
}

fn check_run_directory(path: &Path) -> Result<Checked> {
    if !path.join("run.json").is_file()
        && let Some(instead) = history_file::instead_of_directory(path)
    {
        anyhow::bail!(instead);
    }
    let run = RunDir::open(path)?;
    let facts = facts_of(&run)?;
    let exit = Exit::for_verdict(facts.verdict.verdict)
        .worst(Exit::for_objectives(&facts.verdict.objectives));
    let mut json = serde_json::to_value(facts.verdict_json())?;
    add_common_fields(&mut json["checks"], &facts.verdict.checks, log_name, record_name)?;
    Ok(Checked { text: reports::text::run(&facts), json, exit })
}

/// A history without its run has checks and no promises: nothing says which settings and faults
/// there were.
fn check_bare_history(path: &Path, format: Format) -> Result<Checked> {
    let directory = path.parent().unwrap_or(Path::new("."));
    let mut checker = checker_over(directory, checker::Options::default());
    let why_truncated = history_file::events(path, format, |time, event| {
        checker.feed(&time, &event);
        Ok(())
    })?;
    if let Some(because) = &why_truncated {
        checker.history_is_truncated(because);
    }
    let report = checker.finish();
    let remarks = Remarks { why_truncated, warnings: report.warnings, not_understood: None };
    summarize(path, &report.checks, remarks, log_name, record_name)
}

fn log_name(finding: &Finding) -> serde_json::Value {
    json!(format!("{}-{}", finding.topic, finding.log.partition))
}

fn record_name(id: &RecordId) -> serde_json::Value {
    json!(format!("{}:{}", id.session.0, id.sequence))
}

/// Checks a history of Jepsen's Kafka workload.
fn check_operations(path: &Path, format: Format, args: &CheckArgs) -> Result<Checked> {
    let mut checker = OperationChecker::new(checker::operations::Options {
        via: match args.via {
            ViaChoice::Assign => Via::Assign,
            ViaChoice::Subscribe => Via::Subscribe,
        },
        ww_deps: !args.no_ww_deps,
        cleanup: args.cleanup.map(|cleanup| match cleanup {
            CleanupChoice::Delete => Cleanup::Delete,
            CleanupChoice::Compact => Cleanup::Compact,
        }),
        ..checker::operations::Options::default()
    });
    let (why_truncated, names) = history_file::operations(path, format, |operation, _, line| {
        checker.feed_line(operation, line);
        Ok(())
    })?;
    if let Some(because) = &why_truncated {
        checker.history_is_truncated(because);
    }
    let report = checker.finish(&names);
    let key = |finding: &Finding| match number_of(finding.log) {
        Some(number) => json!(number),
        None => json!(finding.topic),
    };
    let value = |id: &RecordId| json!(id.sequence);
    let (warnings, not_understood) = (report.warnings, report.not_understood);
    summarize(path, &report.checks, Remarks { why_truncated, warnings, not_understood }, key, value)
}

/// What a history lacks, and its irregularities.
struct Remarks {
    why_truncated: Option<String>,
    warnings: Vec<String>,
    not_understood: Option<NotUnderstood>,
}

/// The result for a history with these checks. `key` and `value`: see [`add_common_fields`].
fn summarize(
    path: &Path,
    checks: &[Check],
    remarks: Remarks,
    key: impl Fn(&Finding) -> serde_json::Value,
    value: impl Fn(&RecordId) -> serde_json::Value,
) -> Result<Checked> {
    let Remarks { why_truncated, warnings, not_understood } = remarks;
    let any = |verdict: CheckVerdict| checks.iter().any(|check| check.verdict == verdict);
    let (verdict, exit) = if any(CheckVerdict::Invalid) {
        (CheckVerdict::Invalid, Exit::Broken)
    } else if any(CheckVerdict::Unknown) || why_truncated.is_some() {
        (CheckVerdict::Unknown, Exit::Unknown)
    } else {
        (CheckVerdict::Valid, Exit::Held)
    };
    let verdict = serde_json::to_value(verdict)?;
    let word = verdict.as_str().unwrap_or_default().to_uppercase();
    let mut text = format!("{word}  {}\n", path.display());
    text.extend(why_truncated.as_ref().map(|because| format!("  {because}\n")));
    text.extend(not_understood.as_ref().map(left_out));
    text.extend(warnings.iter().map(|warning| format!("  note: {warning}\n")));
    text.push_str(&without_answer(checks));
    // Anomalies that are allowed are printed too, with the reason.
    let is_shown = |check: &&Check| check.count > 0 || check.verdict == CheckVerdict::Invalid;
    for check in checks.iter().filter(is_shown) {
        let because = check.because.as_deref().unwrap_or_default();
        text.push_str(&format!("  {:<20} {} {because}\n", check.name, check.count));
        let shown = if check.verdict == CheckVerdict::Valid { 1 } else { FINDINGS_SHOWN };
        for finding in check.findings.iter().take(shown) {
            text.push_str(&format!("    {}\n", finding.because.replace('\n', "\n    ")));
        }
    }
    let mut checks_json = serde_json::to_value(checks)?;
    add_common_fields(&mut checks_json, checks, key, value)?;
    let json = json!({
        "file": path,
        "verdict": verdict,
        "cut": why_truncated,
        "not_understood": not_understood,
        "warnings": warnings,
        "checks": checks_json,
    });
    Ok(Checked { text, json, exit })
}

/// The operations that were left out, with examples.
fn left_out(not_understood: &NotUnderstood) -> String {
    let NotUnderstood { count, examples, other_workload } = not_understood;
    if let Some(instead) = other_workload {
        return format!("  {instead}\n");
    }
    let operations = counted(*count, "operation was", "operations were");
    let mut text = format!(
        "  {operations} not understood, so checks that depend on all operations have no answer:\n"
    );
    text.extend(examples.iter().map(|example| format!("    {example}\n")));
    text
}

/// The checks without an answer and without findings, one line for each reason.
fn without_answer(checks: &[Check]) -> String {
    let mut reasons: Vec<(&str, Vec<&str>)> = Vec::new();
    let empty = |check: &&Check| check.count == 0 && check.verdict == CheckVerdict::Unknown;
    for check in checks.iter().filter(empty) {
        let because = check.because.as_deref().unwrap_or_default();
        match reasons.iter_mut().find(|(reason, _)| *reason == because) {
            Some((_, names)) => names.push(&check.name),
            None => reasons.push((because, vec![&check.name])),
        }
    }
    let line = |(because, names): &(&str, Vec<&str>)| match names.as_slice() {
        [name] => format!("  {name:<20} unknown: {because}\n"),
        names => format!("  {:<20} unknown: {because}\n", format!("{} checks", names.len())),
    };
    reasons.iter().map(line).collect()
}

/// Adds the fields to each finding that exist for any history: `key`, `offset`, `values` and `ops`.
/// `key` names a finding's partition, and `value` a record, in the terms of the history's format.
fn add_common_fields(
    checks_json: &mut serde_json::Value,
    checks: &[Check],
    key: impl Fn(&Finding) -> serde_json::Value,
    value: impl Fn(&RecordId) -> serde_json::Value,
) -> Result<()> {
    for (check_json, check) in checks_json.as_array_mut().into_iter().flatten().zip(checks) {
        let findings = check_json.get_mut("findings").and_then(|all| all.as_array_mut());
        for (json, finding) in findings.into_iter().flatten().zip(&check.findings) {
            json["key"] = key(finding);
            json["offset"] = serde_json::json!(finding.first_offset);
            json["values"] = finding.ids.iter().map(&value).collect();
            json["ops"] = serde_json::to_value(&finding.evidence)?;
        }
    }
    Ok(())
}
