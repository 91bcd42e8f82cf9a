use super::*;
use crate::undo::tests::{Child, eventually};

#[test]
fn a_process_is_stopped_continued_and_killed() {
    let mut child = Child::sleeping("process-test-stop");
    let process = child.process();
    assert!(process.is_alive());
    assert!(process.command_line().contains("process-test-stop"));
    process.stop().unwrap();
    eventually(|| matches!(process.state(), State::Stopped { threads: 1.. }));
    assert!(process.is_alive(), "a stopped process can still be continued");
    process.resume().unwrap();
    eventually(|| matches!(process.state(), State::Alive(_)));
    process.kill().unwrap();
    eventually(|| matches!(process.state(), State::Zombie | State::Gone));
    child.collect();
    assert_eq!(process.state(), State::Gone);
    process.kill().expect("a missing process is no error");
}

/// The state for a moment after a SIGKILL, when the first thread has exited and others have not. A
/// node that was started then could not use the ports of the old process.
#[cfg(target_os = "linux")]
#[test]
fn a_process_is_alive_until_its_last_thread_has_exited() {
    if std::process::Command::new("python3").arg("--version").output().is_err() {
        return skipped::skip("python3 is missing, whose first thread can end before the others");
    }
    let script = "exec python3 -c 'import ctypes, sys, threading # process-test-threads\n\
        threading.Thread(target=threading.Event().wait).start()\n\
        sys.stdin.read()\n\
        ctypes.CDLL(None).pthread_exit(None)'";
    let mut child = Child::running(script, "process-test-threads");
    let process = child.process();
    child.end_input();
    eventually(|| process.state() == State::Alive('Z'));
    assert!(process.is_alive());
    process.kill().unwrap();
    eventually(|| process.state() == State::Zombie);
    child.collect();
    assert_eq!(process.state(), State::Gone);
}

#[test]
fn a_process_with_a_reused_pid_is_not_signalled() {
    let child = Child::sleeping("process-test-life");
    let mut other = child.process();
    other.start.push('1');
    assert_eq!(other.state(), State::Gone);
    other.kill().unwrap();
    other.stop().unwrap();
    assert!(child.process().is_alive());
    assert!(matches!(child.process().state(), State::Alive(_)));
}

#[test]
fn this_process_and_no_process_at_all() {
    assert!(Process::own().unwrap().is_alive());
    assert_eq!(Process::find(u32::MAX), None);
    for pid in [0, 1, u32::MAX] {
        let process = Process { pid, start: "0".to_string() };
        assert!(process.kill().is_err() || process.state() == State::Gone);
    }
    assert!(with_command_line("no process has this in its command line").is_empty());
}

#[test]
fn a_process_is_found_by_its_command_line() {
    let child = Child::sleeping("process-test-find-me");
    assert_eq!(with_command_line("process-test-find-me"), [child.process()]);
}

#[test]
fn a_thread_that_exits_does_not_hide_the_cpu_time_of_the_others() {
    let before = CpuTimes([(1, 100), (2, 9_000)].into());
    assert_eq!(before.since(&before), Duration::ZERO);
    let after = CpuTimes([(1, 130), (3, 5)].into());
    assert_eq!(after.since(&before), Duration::from_nanos(35));
}
