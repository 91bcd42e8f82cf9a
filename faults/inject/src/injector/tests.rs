use super::*;
use crate::machine::control_group::ControlGroup;
use crate::machine::fuse::Fuse;
use crate::probe::testing::{field, kinds};
use crate::process::{Process, State};
use crate::undo::tests::{Child, eventually};
use model::evidence::EvidenceItem;
use nemesis::Nemesis;
use plan::Schedule;
use plan::target::{Member, Topology};
use std::path::PathBuf;
use std::time::{Duration, Instant};

/// Nodes that are sleeping child processes.
pub(crate) struct SleepingNodes {
    /// First, so that they are unmounted before their directory is removed.
    fuse: BTreeMap<String, Fuse>,
    directory: tempfile::TempDir,
    children: BTreeMap<String, Child>,
    groups: BTreeMap<String, ControlGroup>,
    starts_fail: bool,
}

impl SleepingNodes {
    pub(crate) fn new(names: &[&str]) -> SleepingNodes {
        let directory = tempfile::tempdir().unwrap();
        let mut children = BTreeMap::new();
        for name in names {
            let data = directory.path().join(name);
            std::fs::create_dir_all(data.join("topic-0")).unwrap();
            std::fs::write(data.join("topic-0/00000000000000000000.log"), [7; 100]).unwrap();
            std::fs::write(data.join("meta.properties"), "node.id=1\n").unwrap();
            children.insert(name.to_string(), Child::sleeping(&format!("injector-{name}")));
        }
        let (fuse, groups) = (BTreeMap::new(), BTreeMap::new());
        SleepingNodes { fuse, directory, children, groups, starts_fail: false }
    }

    /// Mounts a node's data at [`SleepingNodes::served_dir`].
    pub(crate) fn serve(&mut self, node: &str) {
        let fuse = Fuse::make(&self.data_dir(node), &self.served_dir(node)).unwrap();
        self.fuse.insert(node.to_string(), fuse);
    }

    /// Moves a node into a control group; `false`: that needs more privileges.
    pub(crate) fn limit(&mut self, node: &str) -> bool {
        let name = format!("injector-{}", self.pid(node).unwrap());
        let Some(group) = crate::machine::control_group::tests::group(&name) else { return false };
        group.add_process(self.pid(node).unwrap()).unwrap();
        self.groups.insert(node.to_string(), group);
        true
    }

    pub(crate) fn served_dir(&self, node: &str) -> PathBuf {
        self.directory.path().join(format!("{node}-served"))
    }

    /// Kills its process without a fault.
    pub(crate) fn ends(&mut self, node: &str) {
        let process = Process::find(self.pid(node).unwrap()).unwrap();
        process.kill().unwrap();
        assert!(process.wait_gone(Duration::from_secs(20)));
    }

    pub(crate) fn undo(&self) -> UndoLog {
        UndoLog::create(&self.directory.path().join(".undo")).unwrap()
    }
}

impl Drop for SleepingNodes {
    fn drop(&mut self) {
        self.children.clear();
        for (_, group) in std::mem::take(&mut self.groups) {
            let _ = group.remove();
        }
    }
}

impl Nodes for SleepingNodes {
    fn pid(&self, node: &str) -> Option<u32> {
        self.children.get(node).map(Child::pid)
    }

    fn start(&mut self, node: &str) -> io::Result<u32> {
        if self.starts_fail {
            return Err(io::Error::other("the port is in use"));
        }
        let child = Child::sleeping(&format!("injector-{node}"));
        let pid = child.pid();
        if let Some(group) = self.groups.get(node) {
            group.add_process(pid)?;
        }
        self.children.insert(node.to_string(), child);
        Ok(pid)
    }

    fn data_dir(&self, node: &str) -> PathBuf {
        self.directory.path().join(node)
    }

    fn fuse(&mut self, node: &str) -> Option<&mut Fuse> {
        self.fuse.get_mut(node)
    }

    fn group(&mut self, node: &str) -> Option<&ControlGroup> {
        self.groups.get(node)
    }

    fn format(&mut self, node: &str) -> io::Result<()> {
        std::fs::write(self.data_dir(node).join("meta.properties"), "node.id=1\nnew=true\n")
    }
}

const FAULT: u32 = 1;

fn inject(fault: Fault) -> Action {
    Action::Inject { fault_id: FAULT, node: "n1".to_string(), fault, peers: Vec::new() }
}

fn heal() -> Action {
    Action::Heal { fault_id: FAULT, node: "n1".to_string() }
}

/// Probes until the fault is confirmed or cleared, and returns the evidence.
fn probed(injector: &mut Injector, nodes: &mut SleepingNodes, expect: Expect) -> Vec<EvidenceItem> {
    probed_of(FAULT, injector, nodes, expect)
}

pub(super) fn probed_of(
    fault_id: u32,
    injector: &mut Injector,
    nodes: &mut SleepingNodes,
    expect: Expect,
) -> Vec<EvidenceItem> {
    let deadline = Instant::now() + Duration::from_secs(20);
    loop {
        let node = "n1".to_string();
        match injector.act(&Action::Probe { fault_id, node, expect }, nodes) {
            Event::Confirmed { evidence, .. } | Event::Cleared { evidence, .. } => return evidence,
            other => assert!(Instant::now() < deadline, "{other:?}"),
        }
        std::thread::yield_now();
    }
}

fn is_done(event: &Event) -> bool {
    matches!(event, Event::Done { fault_id: FAULT, .. })
}

#[test]
fn a_kill_is_confirmed_by_the_exit_and_cleared_when_a_new_process_runs() {
    let mut nodes = SleepingNodes::new(&["n1"]);
    let mut injector = Injector::new(nodes.undo(), 1);
    let before = nodes.pid("n1").unwrap();
    assert!(is_done(&injector.act(&inject(Fault::Kill), &mut nodes)));
    let evidence = probed(&mut injector, &mut nodes, Expect::InEffect);
    assert_eq!(kinds(&evidence), ["process_dead"]);
    assert_eq!(*field(&evidence, "process_dead", "pid"), before);
    let probe = Action::Probe { fault_id: FAULT, node: "n1".to_string(), expect: Expect::Over };
    assert!(matches!(injector.act(&probe, &mut nodes), Event::NotCleared { .. }));
    assert!(is_done(&injector.act(&heal(), &mut nodes)));
    let after = nodes.pid("n1").unwrap();
    assert_ne!(before, after);
    let evidence = probed(&mut injector, &mut nodes, Expect::Over);
    assert_eq!(kinds(&evidence), ["process_runs"]);
    assert_eq!(*field(&evidence, "process_runs", "pid"), after);
    // Healing again does not start another one.
    assert!(is_done(&injector.act(&heal(), &mut nodes)));
    assert_eq!(nodes.pid("n1"), Some(after));
}

#[test]
fn a_stall_is_confirmed_by_stopped_threads_and_cleared_when_they_have_run() {
    let mut nodes = SleepingNodes::new(&["n1"]);
    let undo = nodes.undo();
    let mut injector = Injector::new(undo.clone(), 1);
    let pid = nodes.pid("n1").unwrap();
    assert!(is_done(&injector.act(&inject(Fault::Stall), &mut nodes)));
    let records = std::fs::read_to_string(undo.path()).unwrap();
    assert!(records.contains("\"stopping\""), "the undo record stands before the fault: {records}");
    let evidence = probed(&mut injector, &mut nodes, Expect::InEffect);
    assert_eq!(kinds(&evidence), ["process_stopped"]);
    assert_eq!(*field(&evidence, "process_stopped", "pid"), pid);
    assert_eq!(*field(&evidence, "process_stopped", "threads"), 1);
    let probe = Action::Probe { fault_id: FAULT, node: "n1".to_string(), expect: Expect::Over };
    assert!(matches!(injector.act(&probe, &mut nodes), Event::NotCleared { .. }));
    assert!(is_done(&injector.act(&heal(), &mut nodes)));
    let evidence = probed(&mut injector, &mut nodes, Expect::Over);
    assert_eq!(kinds(&evidence)[0], "process_runs");
    #[cfg(target_os = "linux")]
    assert!(field(&evidence, "process_resumed", "cpu_ms").as_f64() > Some(0.0));
    assert_eq!(nodes.pid("n1"), Some(pid));
}

#[test]
fn a_process_that_was_killed_while_stopped_is_started_again() {
    let mut nodes = SleepingNodes::new(&["n1"]);
    let mut injector = Injector::new(nodes.undo(), 1);
    assert!(is_done(&injector.act(&inject(Fault::Stall), &mut nodes)));
    probed(&mut injector, &mut nodes, Expect::InEffect);
    let stopped = Process::find(nodes.pid("n1").unwrap()).unwrap();
    stopped.kill().unwrap();
    assert!(stopped.wait_gone(Duration::from_secs(20)));
    assert!(is_done(&injector.act(&heal(), &mut nodes)));
    let evidence = probed(&mut injector, &mut nodes, Expect::Over);
    assert_eq!(kinds(&evidence), ["process_dead", "process_runs"]);
}

#[test]
fn a_wipe_empties_the_disk_only_once_the_process_is_dead() {
    let mut nodes = SleepingNodes::new(&["n1"]);
    let mut injector = Injector::new(nodes.undo(), 1);
    assert!(is_done(&injector.act(&inject(Fault::Wipe), &mut nodes)));
    let evidence = probed(&mut injector, &mut nodes, Expect::InEffect);
    assert_eq!(kinds(&evidence), ["process_dead", "data_deleted"]);
    assert_eq!(*field(&evidence, "data_deleted", "files"), 2);
    assert_eq!(*field(&evidence, "data_deleted", "bytes"), 110);
    let data = nodes.data_dir("n1");
    assert!(!data.join("topic-0").exists());
    assert!(std::fs::read_to_string(data.join("meta.properties")).unwrap().contains("new=true"));
    assert!(is_done(&injector.act(&heal(), &mut nodes)));
    probed(&mut injector, &mut nodes, Expect::Over);
}

#[test]
fn a_directory_without_broker_metadata_is_not_emptied() {
    let mut nodes = SleepingNodes::new(&["n1"]);
    let mut injector = Injector::new(nodes.undo(), 1);
    let data = nodes.data_dir("n1");
    std::fs::remove_file(data.join("meta.properties")).unwrap();
    let process = Process::find(nodes.pid("n1").unwrap()).unwrap();
    assert!(is_done(&injector.act(&inject(Fault::Wipe), &mut nodes)));
    assert!(process.wait_gone(Duration::from_secs(20)));
    let probe = Action::Probe { fault_id: FAULT, node: "n1".to_string(), expect: Expect::InEffect };
    let answer = injector.act(&probe, &mut nodes);
    let Event::NotConfirmed { reason, .. } = answer else { panic!("{answer:?}") };
    assert!(reason.contains("is not a broker's data directory"), "{reason}");
    assert!(data.join("topic-0").exists());
}

#[test]
fn impossible_actions_fail_with_a_reason() {
    let mut nodes = SleepingNodes::new(&["n1"]);
    let mut injector = Injector::new(nodes.undo(), 1);
    nodes.starts_fail = true;
    assert!(is_done(&injector.act(&inject(Fault::Kill), &mut nodes)));
    probed(&mut injector, &mut nodes, Expect::InEffect);
    let answer = injector.act(&heal(), &mut nodes);
    assert!(matches!(&answer, Event::Failed { error, .. } if error == "the port is in use"));
    // There is no process to stop.
    let again = Action::Inject {
        fault_id: 2,
        node: "n1".to_string(),
        fault: Fault::Stall,
        peers: Vec::new(),
    };
    let answer = injector.act(&again, &mut nodes);
    assert!(matches!(&answer, Event::Failed { error, .. } if error == "it was not running"));
}

#[test]
fn a_termination_is_confirmed_by_the_exit_with_its_duration() {
    let mut nodes = SleepingNodes::new(&["n1"]);
    let mut injector = Injector::new(nodes.undo(), 1);
    let before = nodes.pid("n1").unwrap();
    let fault = Fault::Terminate { grace: plan::Millis(60_000) };
    assert!(is_done(&injector.act(&inject(fault), &mut nodes)));
    let evidence = probed(&mut injector, &mut nodes, Expect::InEffect);
    assert_eq!(kinds(&evidence), ["process_dead", "exited_after_sigterm"]);
    assert_eq!(*field(&evidence, "process_dead", "pid"), before);
    assert!(is_done(&injector.act(&heal(), &mut nodes)));
    probed(&mut injector, &mut nodes, Expect::Over);
    assert_ne!(nodes.pid("n1"), Some(before));
}

#[cfg(target_os = "linux")]
#[test]
fn a_process_that_exceeds_the_grace_period_is_killed() {
    let mut nodes = SleepingNodes::new(&["n1"]);
    nodes.children.insert("n1".to_string(), Child::deaf("injector-deaf"));
    let mut injector = Injector::new(nodes.undo(), 1);
    let before = nodes.pid("n1").unwrap();
    let fault = Fault::Terminate { grace: plan::Millis(1) };
    assert!(is_done(&injector.act(&inject(fault), &mut nodes)));
    let evidence = probed(&mut injector, &mut nodes, Expect::InEffect);
    assert_eq!(kinds(&evidence), ["process_dead", "grace_period_exceeded"]);
    assert_eq!(*field(&evidence, "process_dead", "pid"), before);
    assert_eq!(*field(&evidence, "grace_period_exceeded", "grace_ms"), 1);
    assert!(is_done(&injector.act(&heal(), &mut nodes)));
    probed(&mut injector, &mut nodes, Expect::Over);
}

#[test]
fn a_stutter_alternates_and_ends_with_a_running_process() {
    let mut nodes = SleepingNodes::new(&["n1"]);
    let mut injector = Injector::new(nodes.undo(), 1);
    let process = Process::find(nodes.pid("n1").unwrap()).unwrap();
    let fault = Fault::Stutter { stopped: plan::Millis(200), running: plan::Millis(300) };
    assert!(is_done(&injector.act(&inject(fault), &mut nodes)));
    probed(&mut injector, &mut nodes, Expect::InEffect);
    let pulse = |on| Action::Pulse { fault_id: FAULT, node: "n1".to_string(), on };
    for _ in 0..2 {
        assert!(is_done(&injector.act(&pulse(false), &mut nodes)));
        eventually(|| matches!(process.state(), State::Alive(_)));
        assert!(is_done(&injector.act(&pulse(true), &mut nodes)));
        eventually(|| matches!(process.state(), State::Stopped { .. }));
    }
    assert!(is_done(&injector.act(&heal(), &mut nodes)));
    let evidence = probed(&mut injector, &mut nodes, Expect::Over);
    assert_eq!(*field(&evidence, "times_stopped", "count"), 3);
    assert_eq!(nodes.pid("n1"), Some(process.pid));
}

#[test]
fn a_crash_loop_kills_repeatedly_and_leaves_the_last_process() {
    let mut nodes = SleepingNodes::new(&["n1"]);
    let mut injector = Injector::new(nodes.undo(), 1);
    let fault = Fault::CrashLoop { running: plan::Millis(300), pause: plan::Millis(200) };
    assert!(is_done(&injector.act(&inject(fault), &mut nodes)));
    probed(&mut injector, &mut nodes, Expect::InEffect);
    let pulse = |on| Action::Pulse { fault_id: FAULT, node: "n1".to_string(), on };
    // A pulse without a process, as when the killed one takes long to exit: it does not count as an
    // exit.
    assert!(is_done(&injector.act(&pulse(true), &mut nodes)));
    for _ in 0..2 {
        assert!(is_done(&injector.act(&pulse(false), &mut nodes)));
        let process = Process::find(nodes.pid("n1").unwrap()).unwrap();
        assert!(process.is_alive());
        assert!(is_done(&injector.act(&pulse(true), &mut nodes)));
        eventually(|| !process.is_alive());
    }
    assert!(is_done(&injector.act(&heal(), &mut nodes)));
    let evidence = probed(&mut injector, &mut nodes, Expect::Over);
    assert_eq!(kinds(&evidence), ["process_runs", "times_killed"]);
    assert_eq!(*field(&evidence, "times_killed", "count"), 3);
    let last = nodes.pid("n1");
    assert!(is_done(&injector.act(&pulse(true), &mut nodes)), "nothing beats any more");
    assert_eq!(nodes.pid("n1"), last);
}

/// The nemesis and the injector, with real processes.
#[test]
fn a_schedule_on_real_processes_is_carried_out_and_healed() {
    let text = "schema = 1\nname = \"x\"\n[limits]\nrecovery_wait = \"0s\"\n\
        [[fault]]\nname = \"kill\"\non = \"n1\"\nfrom = \"0s\"\nfor = \"10ms\"\n\
        [[fault]]\nname = \"stall\"\non = \"n2\"\nfrom = \"10ms\"\nfor = \"10ms\"\n\
        [[fault]]\nname = \"kill\"\non = \"one\"\nfrom = \"20ms\"\nfor = \"10ms\"\n";
    let plan = plan::load("x", text, &[]).unwrap().plan;
    let names = ["n1", "n2", "n3"];
    let mut nodes = SleepingNodes::new(&names);
    let mut injector = Injector::new(nodes.undo(), 1);
    let member = |(at, name): (usize, &&str)| Member { id: at as i32 + 1, name: name.to_string() };
    let brokers: Vec<Member> = names.iter().enumerate().map(member).collect();
    let topology = Topology { brokers: brokers.clone(), controllers: brokers, spares: Vec::new() };
    let mut nemesis = Nemesis::new(&plan, Schedule::new(&plan, 1), topology);
    let began = Instant::now();
    let mut event = Event::Begin;
    while !nemesis.is_finished() {
        assert!(began.elapsed() < Duration::from_secs(60));
        let now_ms = began.elapsed().as_millis() as u64;
        let mut actions = nemesis.on_event(now_ms, event);
        while !actions.is_empty() {
            let answers: Vec<Event> =
                actions.iter().map(|action| injector.act(action, &mut nodes)).collect();
            actions = answers.into_iter().flat_map(|e| nemesis.on_event(now_ms, e)).collect();
        }
        event = Event::Tick;
    }
    for record in nemesis.records() {
        assert_eq!(record.state, model::fault::FaultState::Cleared, "{record:?}");
        let first = if record.name == "stall" { "process_stopped" } else { "process_dead" };
        assert_eq!(kinds(&record.evidence)[..2], [first, "process_runs"], "{record:?}");
    }
    for name in names {
        let process = Process::find(nodes.pid(name).unwrap()).unwrap();
        assert!(matches!(process.state(), State::Alive(_)), "{name}");
    }
}
