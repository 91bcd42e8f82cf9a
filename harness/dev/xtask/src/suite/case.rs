//! Runs one test: a Rust test or a shipped plan.

use super::leftovers;
use crate::{interrupt, shipped_plans, workspace};
use anyhow::{Context, Result};
use rustix::process::{Pid, Signal, kill_process_group};
use serde::{Deserialize, Serialize};
use std::ffi::OsString;
use std::fs::{self, File, Permissions};
use std::os::unix::fs::PermissionsExt;
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, ExitStatus, Stdio};
use std::time::{Duration, Instant};

/// A test that runs longer than this hangs.
const TIMEOUT: Duration = Duration::from_mins(45);
/// The same for a test that only gets the processor time that clusters leave.
const COMPUTING_TIMEOUT: Duration = Duration::from_hours(2);
/// How long a run may take to heal its faults after SIGTERM.
pub const HEAL_TIMEOUT: Duration = Duration::from_mins(1);
/// The name of the file with a test's output, in its [`directory`].
pub const OUTPUT: &str = "output.log";

#[derive(Default)]
pub struct Case {
    /// The package's directory, the test program and the test, separated by `::`.
    pub name: String,
    pub load: Load,
    pub program: PathBuf,
    pub arguments: Vec<String>,
    /// The working directory.
    pub directory: PathBuf,
    /// What `highwater run --json` has to print. Without it, the exit code decides.
    pub verdict: Option<&'static str>,
}

/// How a test uses the machine. It may also call [`skipped::needs_whole_machine`].
#[derive(Clone, Copy, Default, PartialEq)]
pub enum Load {
    /// It uses a processor all the time.
    #[default]
    Computes,
    /// It mostly waits for processes or sockets, with timeouts.
    Waits,
    /// It must run alone.
    WholeMachine,
}

#[derive(Clone, Copy, PartialEq)]
pub enum Company {
    BesideOthers,
    Alone,
}

/// What all tests of a suite share.
pub struct Environment<'a> {
    /// The directory for the results, `target/tests`.
    pub out: &'a Path,
    pub variables: &'a [(&'static str, OsString)],
    /// The binary with which the faults of a failed or stopped test are undone.
    pub highwater: &'a Path,
}

#[derive(Deserialize, Serialize)]
pub struct Run {
    pub seconds: f64,
    pub outcome: Outcome,
    /// The rows for docs/reference/kafka-releases.md that the test printed.
    pub releases: Vec<String>,
}

#[derive(Debug, Deserialize, PartialEq, Serialize)]
pub enum Outcome {
    Passed,
    Failed(String),
    Skipped(String),
}

/// Where a failed test leaves its output and its runs.
pub fn directory(out: &Path, name: &str) -> PathBuf {
    out.join("failed").join(name.replace("::", ".").replace([' ', '/', '='], "-"))
}

impl Case {
    /// Runs the test. `None`: it has refused to run beside others. An interrupt stops the test, and
    /// is an error.
    pub fn run(&self, environment: &Environment, company: Company) -> Result<Option<Run>> {
        let timeout = if self.load == Load::Computes { COMPUTING_TIMEOUT } else { TIMEOUT };
        self.run_for(timeout, environment, company)
    }

    fn run_for(
        &self,
        timeout: Duration,
        environment: &Environment,
        company: Company,
    ) -> Result<Option<Run>> {
        interrupt::check()?;
        let evidence = directory(environment.out, &self.name);
        if evidence.exists() {
            fs::remove_dir_all(&evidence).with_context(|| format!("cannot remove {evidence:?}"))?;
        }
        fs::create_dir_all(&evidence)?;
        // Every user may write here, because some tests run programs as another user.
        let temporary = tempfile::TempDir::with_prefix("hw-")?;
        fs::set_permissions(&temporary, Permissions::from_mode(0o1777))?;

        let mut command = self.command(&evidence, company)?;
        command.envs(environment.variables.iter().cloned()).env("TMPDIR", temporary.path());
        let began = Instant::now();
        let child = command.spawn().with_context(|| format!("cannot start {}", self.name))?;
        let status = wait(child, timeout)?;
        let seconds = began.elapsed().as_secs_f64();
        if !status.is_some_and(|status| status.success()) {
            leftovers::remove(temporary.path(), &evidence, environment.highwater);
        }
        let output = String::from_utf8_lossy(&fs::read(evidence.join(OUTPUT))?).into_owned();
        if company == Company::BesideOthers && output.contains(skipped::NEEDS_WHOLE_MACHINE) {
            fs::remove_dir_all(evidence)?;
            return Ok(None);
        }
        let outcome = match status {
            Some(status) => self.outcome(status, &output),
            None => {
                interrupt::check()?;
                Outcome::Failed(format!("stopped after {} s", timeout.as_secs()))
            }
        };
        if !matches!(outcome, Outcome::Failed(_)) {
            fs::remove_dir_all(evidence)?;
        }
        let rows = output.lines().filter_map(|line| line.strip_prefix("row |"));
        Ok(Some(Run { seconds, outcome, releases: rows.map(|row| format!("|{row}")).collect() }))
    }

    fn command(&self, evidence: &Path, company: Company) -> Result<Command> {
        let mut command = Command::new("nice");
        // A computing test gets a low priority: the clusters of other tests need the processor at
        // once, or their sessions expire.
        let yields = self.load == Load::Computes && company == Company::BesideOthers;
        command.args(["-n", if yields { "15" } else { "0" }]);
        command.arg(&self.program).args(&self.arguments).current_dir(&self.directory);
        for name in workspace::variables_of_cargo_run() {
            command.env_remove(name);
        }
        match company {
            Company::BesideOthers => command.env(skipped::BESIDE_OTHERS, "1"),
            Company::Alone => command.env_remove(skipped::BESIDE_OTHERS),
        };
        let stdout = File::create(evidence.join(OUTPUT))?;
        if self.verdict.is_some() {
            command.env("HIGHWATER_STORE", evidence.join("store"));
            command.stderr(File::create(evidence.join("errors.log"))?);
        } else {
            command.env(skipped::EVIDENCE, evidence).stderr(stdout.try_clone()?);
        }
        command.stdin(Stdio::null()).stdout(stdout).process_group(0);
        Ok(command)
    }

    fn outcome(&self, status: ExitStatus, output: &str) -> Outcome {
        if let Some(expected) = self.verdict {
            return match shipped_plans::check_verdict(output, expected) {
                Ok(()) => Outcome::Passed,
                Err(error) => Outcome::Failed(format!("{error} ({status})")),
            };
        }
        if !status.success() {
            return Outcome::Failed(first_panic(output).unwrap_or_else(|| status.to_string()));
        }
        if let Some(reason) = skipped::reason_in(output) {
            return Outcome::Skipped(reason.into());
        }
        // A test program also succeeds if no test has the name. It writes "test result: ok. 1
        // passed" in three parts, and another thread may log between them.
        let has_passed = |part: &str| {
            let Some((count, _)) = part.split_once(" passed") else { return false };
            count.parse::<u32>().is_ok_and(|count| count > 0)
        };
        if !output.split(". ").any(has_passed) {
            return Outcome::Failed("the program did not run the test".into());
        }
        Outcome::Passed
    }
}

/// Waits for the test to exit. `None`: it was stopped, after `timeout` or an interrupt. It gets
/// SIGTERM first, so that it heals its faults.
fn wait(mut child: Child, timeout: Duration) -> Result<Option<ExitStatus>> {
    let began = Instant::now();
    while began.elapsed() < timeout && interrupt::check().is_ok() {
        if let Some(status) = child.try_wait()? {
            return Ok(Some(status));
        }
        // Most tests take milliseconds, so the first pauses are short.
        let pause = began.elapsed() / 8;
        std::thread::sleep(pause.clamp(Duration::from_millis(2), interrupt::POLL_INTERVAL));
    }
    let (group, terminated) = (Pid::from_child(&child), Instant::now());
    kill_process_group(group, Signal::TERM)?;
    while child.try_wait()?.is_none() {
        if terminated.elapsed() > HEAL_TIMEOUT {
            kill_process_group(group, Signal::KILL)?;
        }
        std::thread::sleep(interrupt::POLL_INTERVAL);
    }
    Ok(None)
}

fn first_panic(output: &str) -> Option<String> {
    let (_, panic) = output.split_once("panicked at ")?;
    let (location, message) = panic.split_once(":\n")?;
    Some(format!("{:.500} ({location})", message.lines().next()?))
}

#[cfg(test)]
mod tests {
    use super::*;

    const PASS: &str = "echo test result: ok. 1 passed";

    fn script(text: &str) -> Case {
        let arguments = vec!["-c".into(), text.into()];
        let (name, directory) = ("test".into(), ".".into());
        Case { name, program: "sh".into(), arguments, directory, ..Case::default() }
    }

    fn run(case: &Case, timeout: Duration, company: Company) -> Option<Outcome> {
        let out = tempfile::tempdir().unwrap();
        let environment =
            Environment { out: out.path(), variables: &[], highwater: "true".as_ref() };
        let outcome = case.run_for(timeout, &environment, company).unwrap()?.outcome;
        let has_output = directory(out.path(), "test").join(OUTPUT).exists();
        assert_eq!(has_output, matches!(outcome, Outcome::Failed(_)));
        Some(outcome)
    }

    fn outcome(case: Case) -> Outcome {
        run(&case, TIMEOUT, Company::Alone).unwrap()
    }

    #[test]
    fn a_test_passes_fails_or_is_skipped() {
        assert_eq!(outcome(script(PASS)), Outcome::Passed);
        let skip = format!("echo skipped the test a::b: no root >&2; {PASS}");
        assert_eq!(outcome(script(&skip)), Outcome::Skipped("no root".into()));
        let panic = "echo panicked at a.rs:1:2:; echo lost; false";
        assert_eq!(outcome(script(panic)), Outcome::Failed("lost (a.rs:1:2)".into()));
        assert!(matches!(outcome(script("echo test result: ok. 0 passed")), Outcome::Failed(_)));
        assert!(matches!(outcome(script("true")), Outcome::Failed(_)));
    }

    #[test]
    fn a_thread_may_log_while_the_result_is_printed() {
        let interleaved = "printf 'test result: ok'; echo INFO listening >&2; echo . 1 passed";
        assert_eq!(outcome(script(interleaved)), Outcome::Passed);
    }

    #[test]
    fn a_program_may_run_several_tests() {
        assert_eq!(outcome(script("echo 'test result: ok. 40 passed; 0 failed'")), Outcome::Passed);
    }

    #[test]
    fn a_plan_passes_only_with_its_expected_verdict() {
        let plan = |text| Case { verdict: Some("broken"), ..script(text) };
        let passes = |text| outcome(plan(text)) == Outcome::Passed;
        assert!(passes(r#"echo '{"verdict": "broken"}'; false"#));
        assert!(!passes(r#"echo '{"verdict": "held"}'"#) && !passes("true"));
    }

    #[test]
    fn a_stopped_test_has_failed() {
        let outcome = run(&script("exec sleep 600"), Duration::ZERO, Company::Alone);
        assert!(matches!(outcome, Some(Outcome::Failed(_))));
    }

    #[test]
    fn a_test_can_refuse_to_run_beside_others() {
        let (variable, refusal) = (skipped::BESIDE_OTHERS, skipped::NEEDS_WHOLE_MACHINE);
        let case = script(&format!("[ -z \"${variable}\" ] && {PASS} || ! echo {refusal}"));
        assert_eq!(run(&case, TIMEOUT, Company::BesideOthers), None);
        assert_eq!(outcome(case), Outcome::Passed);
    }
}
