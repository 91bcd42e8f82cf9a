use super::*;
use crate::process::State;
use std::process::{Command, Stdio};
use std::time::{Duration, Instant};

/// A child process that waits until it is killed, with a unique text in its command line. Dropping
/// it kills it.
pub struct Child(std::process::Child);

impl Child {
    pub fn sleeping(marker: &str) -> Child {
        Child::running("read line", marker)
    }

    /// One that ignores SIGTERM. Waits until the kernel reports that it does.
    #[cfg(target_os = "linux")]
    pub fn deaf(marker: &str) -> Child {
        let child = Child::running("trap '' TERM; read line", marker);
        let status = format!("/proc/{}/status", child.pid());
        let ignores = |line: &str| {
            let mask = line.strip_prefix("SigIgn:").map(str::trim);
            mask.and_then(|mask| u64::from_str_radix(mask, 16).ok())
                .is_some_and(|m| m & 1 << 14 != 0)
        };
        eventually(|| std::fs::read_to_string(&status).unwrap_or_default().lines().any(ignores));
        child
    }

    pub fn running(script: &str, marker: &str) -> Child {
        let mut command = Command::new("sh");
        // Waits for input that never comes: one process with any shell.
        let child = command.args(["-c", script, marker]).stdin(Stdio::piped()).spawn();
        let child = Child(child.expect("a shell can be started"));
        // Until exec, the child has the command line of this process.
        eventually(|| child.process().command_line().contains(marker));
        child
    }

    pub fn pid(&self) -> u32 {
        self.0.id()
    }

    pub fn process(&self) -> Process {
        Process::find(self.pid()).expect("the child is not collected yet")
    }

    /// Closes its input, so that it exits.
    pub fn end_input(&mut self) {
        drop(self.0.stdin.take());
    }

    pub fn collect(&mut self) {
        self.0.wait().expect("it is our child");
    }
}

impl Drop for Child {
    fn drop(&mut self) {
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

pub fn eventually(condition: impl Fn() -> bool) {
    let deadline = Instant::now() + Duration::from_secs(20);
    while !condition() {
        assert!(Instant::now() < deadline, "it did not come to pass");
        std::thread::yield_now();
    }
}

/// Changes the owner in a file of records to a process that has exited.
pub fn orphan(log: &UndoLog) {
    let text = std::fs::read_to_string(log.path()).unwrap();
    let (first, rest) = text.split_once('\n').unwrap();
    let mut header: Header = serde_json::from_str(first).unwrap();
    header.owner.start.push('1');
    let first = serde_json::to_string(&header).unwrap();
    std::fs::write(log.path(), format!("{first}\n{rest}")).unwrap();
}

fn ended(process: &Process) -> bool {
    matches!(process.state(), State::Zombie | State::Gone)
}

#[test]
fn records_of_a_run_in_progress_are_skipped() {
    let directory = tempfile::tempdir().unwrap();
    let log = UndoLog::create(directory.path()).unwrap();
    let child = Child::sleeping("undo-test-in-progress");
    let id = log.starting("n1", "undo-test-in-progress").unwrap();
    log.started(id, child.pid()).unwrap();
    let own = Process::own().unwrap();
    assert_eq!(leftovers(directory.path()).unwrap(), [Leftover::InUse { owner: own }]);
    let skipped = clean(directory.path()).unwrap().remove(0).unwrap();
    assert!(skipped.starts_with("skipped: a run in progress"), "{skipped}");
    assert!(child.process().is_alive());
    assert!(log.path().exists());
}

#[test]
fn processes_of_a_killed_owner_are_killed_stopped_or_not() {
    let directory = tempfile::tempdir().unwrap();
    let log = UndoLog::create(directory.path()).unwrap();
    let (running, stopped) = (Child::sleeping("undo-test-one"), Child::sleeping("undo-test-two"));
    for (child, marker) in [(&running, "undo-test-one"), (&stopped, "undo-test-two")] {
        let id = log.starting("n1", marker).unwrap();
        log.started(id, child.pid()).unwrap();
    }
    log.stopping(&stopped.process()).unwrap();
    let (one, two) = (running.process(), stopped.process());
    two.stop().unwrap();
    eventually(|| matches!(two.state(), State::Stopped { .. }));
    orphan(&log);
    let leftovers = leftovers(directory.path()).unwrap();
    assert_eq!(leftovers.len(), 2, "{leftovers:?}");
    assert!(leftovers[1].to_string().starts_with("stopped process"));
    let done = clean(directory.path()).unwrap();
    assert_eq!(done[0], Ok(format!("killed process {} (n1)", one.pid)));
    assert!(ended(&one) && ended(&two));
    assert!(!log.path().exists());
    assert!(clean(directory.path()).unwrap().is_empty());
}

#[test]
fn a_process_without_a_record_of_its_start_is_found_by_its_marker() {
    let directory = tempfile::tempdir().unwrap();
    let log = UndoLog::create(directory.path()).unwrap();
    log.starting("n1", "undo-test-unrecorded").unwrap();
    let child = Child::sleeping("undo-test-unrecorded");
    let process = child.process();
    orphan(&log);
    let killed = format!("killed process {} (n1)", process.pid);
    assert_eq!(clean(directory.path()).unwrap(), [Ok(killed)]);
    assert!(ended(&process));
}

#[test]
fn a_process_with_another_start_time_or_command_line_is_not_killed() {
    let directory = tempfile::tempdir().unwrap();
    let log = UndoLog::create(directory.path()).unwrap();
    let child = Child::sleeping("undo-test-innocent");
    // The command line differs from the record.
    let id = log.starting("n1", "undo-test-guilty-one").unwrap();
    log.started(id, child.pid()).unwrap();
    // The start time differs from the record.
    let mut other = child.process();
    other.start.push('1');
    log.stopping(&other).unwrap();
    orphan(&log);
    assert!(clean(directory.path()).unwrap().is_empty());
    assert!(child.process().is_alive());
    assert!(!log.path().exists(), "nothing is left to undo, so the records go");
}

#[test]
fn after_a_reboot_only_files_are_removed() {
    let directory = tempfile::tempdir().unwrap();
    let log = UndoLog::create(directory.path()).unwrap();
    let child = Child::sleeping("undo-test-boot");
    let id = log.starting("n1", "undo-test-boot").unwrap();
    log.started(id, child.pid()).unwrap();
    let file = directory.path().join("file");
    log.creating(&file).unwrap();
    std::fs::write(&file, "x").unwrap();
    orphan(&log);
    let text = std::fs::read_to_string(log.path()).unwrap();
    let other = text.replacen("\"boot\":\"", "\"boot\":\"another-", 1);
    std::fs::write(log.path(), other).unwrap();
    assert_eq!(clean(directory.path()).unwrap(), [Ok(format!("removed {}", file.display()))]);
    assert!(child.process().is_alive());
}

#[test]
fn paths_are_removed_and_links_are_not_followed() {
    let directory = tempfile::tempdir().unwrap();
    let outside = directory.path().join("outside");
    std::fs::create_dir_all(outside.join("kept")).unwrap();
    let undo = directory.path().join("undo");
    let log = UndoLog::create(&undo).unwrap();
    assert!(log.creating(&outside).is_err(), "what exists is not ours");
    let (made, link, never) =
        (directory.path().join("made"), directory.path().join("link"), directory.path().join("no"));
    for path in [&made, &link, &never] {
        log.creating(path).unwrap();
    }
    std::fs::create_dir_all(made.join("deep")).unwrap();
    std::os::unix::fs::symlink(&outside, made.join("deep/link")).unwrap();
    std::os::unix::fs::symlink(&outside, &link).unwrap();
    orphan(&log);
    assert_eq!(clean(&undo).unwrap().len(), 2);
    assert!(!made.exists() && link.symlink_metadata().is_err());
    assert!(outside.join("kept").exists());
}

#[test]
fn an_undone_record_is_not_undone_again() {
    let directory = tempfile::tempdir().unwrap();
    let log = UndoLog::create(directory.path()).unwrap();
    let child = Child::sleeping("undo-test-undone");
    let id = log.starting("n1", "undo-test-undone").unwrap();
    log.started(id, child.pid()).unwrap();
    log.undone(id).unwrap();
    orphan(&log);
    assert!(leftovers(directory.path()).unwrap().is_empty());
    log.finish().unwrap();
    assert!(std::fs::read_dir(directory.path()).unwrap().next().is_none());
}

#[test]
fn incomplete_and_foreign_files_are_reported() {
    let directory = tempfile::tempdir().unwrap();
    let log = UndoLog::create(directory.path()).unwrap();
    let file = directory.path().join("file");
    log.creating(&file).unwrap();
    std::fs::write(&file, "x").unwrap();
    orphan(&log);
    let whole = std::fs::read(log.path()).unwrap();
    for length in 0..=whole.len() {
        std::fs::write(log.path(), &whole[..length]).unwrap();
        leftovers(directory.path()).unwrap();
    }
    std::fs::write(directory.path().join("other.jsonl"), "{}\n").unwrap();
    let done = clean(directory.path()).unwrap();
    let is_named =
        |line: &Result<_, String>| matches!(line, Err(why) if why.contains("other.jsonl"));
    assert!(done.iter().any(is_named), "{done:?}");
    assert!(directory.path().join("other.jsonl").exists());
    assert!(clean(&directory.path().join("missing")).unwrap().is_empty());
}

#[test]
fn two_logs_of_one_process_have_files_of_their_own() {
    let directory = tempfile::tempdir().unwrap();
    let (one, two) = (UndoLog::create(directory.path()), UndoLog::create(directory.path()));
    assert_ne!(one.unwrap().path(), two.unwrap().path());
}

#[test]
fn a_short_marker_is_refused() {
    let directory = tempfile::tempdir().unwrap();
    let log = UndoLog::create(directory.path()).unwrap();
    assert!(log.starting("n1", "sleep").is_err());
    assert!(log.starting("n1", "").is_err());
}
