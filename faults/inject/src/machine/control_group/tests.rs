//! Finding the hierarchies of both versions, and the effect of a real control group on a process.

use super::*;
use crate::undo::tests::eventually;
use std::process::{Child, Command, Stdio};

#[test]
fn hierarchies_of_both_versions_are_found() {
    let v1 = "30 29 0:26 / /sys/fs/cgroup/cpu,cpuacct rw,relatime - cgroup cgroup rw,cpu,cpuacct\n\
              31 29 0:27 / /sys/fs/cgroup/memory rw,relatime - cgroup cgroup rw,memory\n\
              32 29 0:28 / /sys/fs/cgroup/unified rw,relatime - cgroup2 cgroup2 rw,nsdelegate\n";
    let (cpu, memory) = ("/sys/fs/cgroup/cpu,cpuacct".into(), "/sys/fs/cgroup/memory".into());
    assert_eq!(Hierarchy::parse(v1), Some(Hierarchy::V1 { cpu, memory }));
    let v2 = "29 23 0:26 / /sys/fs/cgroup rw,nosuid shared:9 - cgroup2 cgroup2 rw,nsdelegate\n";
    let root = "/sys/fs/cgroup".into();
    assert_eq!(Hierarchy::parse(v2), Some(Hierarchy::V2 { root }));
    let names = "33 29 0:29 / /sys/fs/cgroup/systemd rw,relatime - cgroup cgroup rw,name=systemd\n";
    assert_eq!(Hierarchy::parse(names), None);
    assert_eq!(Hierarchy::parse(""), None);
}

#[test]
fn a_counter_is_found_by_its_full_name() {
    let text = "nr_periods 12\nnr_throttled 3\nthrottled_time 9\n";
    assert_eq!((number(text, "nr_periods"), number(text, "nr_throttled")), (12, 3));
    assert_eq!((number(text, "nr"), number(text, "absent")), (0, 0));
}

/// Creates a group; `None`: that needs more privileges.
pub(crate) fn group(name: &str) -> Option<ControlGroup> {
    if let Err(why) = can_make() {
        skipped::skip(why);
        return None;
    }
    let hierarchy = Hierarchy::find().expect("there is one");
    Some(
        ControlGroup::make(hierarchy, &format!("highwater-test-{}-{name}", std::process::id()))
            .expect("a group"),
    )
}

#[test]
fn a_dropped_group_leaves_no_directory() {
    let directory = tempfile::tempdir().expect("a directory");
    let (cpu, memory) = (directory.path().join("cpu"), directory.path().join("memory"));
    fs::create_dir(&cpu).expect("made");
    let hierarchy = Hierarchy::V1 { cpu: cpu.clone(), memory: memory.clone() };
    assert!(
        ControlGroup::make(hierarchy.clone(), "g").is_err(),
        "half of the hierarchy is not there"
    );
    assert!(!cpu.join("g").exists());
    fs::create_dir(&memory).expect("made");
    drop(ControlGroup::make(hierarchy.clone(), "g").expect("made"));
    assert!(!cpu.join("g").exists() && !memory.join("g").exists());
    // An existing group with this name is not removed.
    fs::create_dir(memory.join("g")).expect("made");
    assert!(ControlGroup::make(hierarchy, "g").is_err());
    assert!(!cpu.join("g").exists() && memory.join("g").exists());
}

fn child(script: &str) -> Child {
    Command::new("sh").args(["-c", script]).stdin(Stdio::piped()).spawn().expect("a shell")
}

#[test]
fn a_busy_process_is_throttled_until_the_limit_is_removed() {
    let Some(group) = group("spins") else { return };
    let mut spinning = child("while :; do :; done");
    let process = Process::find(spinning.id()).expect("it runs");
    assert!(!group.contains(&process).expect("readable"));
    group.add_process(spinning.id()).expect("adopted");
    assert!(group.contains(&process).expect("readable"));
    assert_eq!(group.cpu_limit().expect("readable"), None);
    group.limit_cpu(Some(20)).expect("limited");
    assert_eq!(group.cpu_limit().expect("readable"), Some(20));
    eventually(|| group.cpu_use().expect("readable").throttled > 3);
    group.limit_cpu(None).expect("lifted");
    assert_eq!(group.cpu_limit().expect("readable"), None);
    // Only the current period may still be throttled.
    let before = group.cpu_use().expect("readable").throttled;
    let cpu_times = || process.cpu_times().expect("Linux reports the CPU time");
    let earlier = cpu_times();
    eventually(|| cpu_times().since(&earlier).as_secs() >= 1);
    assert!(group.cpu_use().expect("readable").throttled <= before + 1);
    spinning.kill().and_then(|()| spinning.wait().map(|_| ())).expect("a child of this process");
    group.remove().expect("no process is in it");
}

#[test]
fn a_process_above_its_memory_limit_is_killed_and_counted() {
    let Some(group) = group("starves") else { return };
    group.limit_memory(Some(8 << 20)).expect("limited");
    assert_eq!(group.memory_limit().expect("readable"), Some(8 << 20));
    // It waits for a line, so that it is in the group before it allocates memory.
    let mut eating = child("read line; head -c 100000000 /dev/zero | tail | wc -c");
    group.add_process(eating.id()).expect("adopted");
    drop(eating.stdin.take());
    eating.wait().expect("a child of this process");
    let counts = group.memory_use().expect("readable");
    assert!(counts.hits > 0 && counts.killed > 0, "{counts:?}");
    group.limit_memory(None).expect("lifted");
    assert_eq!(group.memory_limit().expect("readable"), None);
    group.remove().expect("no process is in it");
}
