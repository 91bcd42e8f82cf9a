use super::*;
use crate::hook::{HealCommand, HookTarget, NodeAction};
use crate::probe::testing::field;
use crate::undo::tests::orphan;
use crate::{Injector, Nodes, undo};
use plan::external::Via;
use plan::target::{Action, Event, Expect};
use plan::units::Millis;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

/// Nodes that only commands reach. `n2` must not be harmed.
pub struct RemoteNodes(pub Via);

impl Nodes for RemoteNodes {
    fn pid(&self, _: &str) -> Option<u32> {
        None
    }

    fn start(&mut self, _: &str) -> io::Result<u32> {
        unreachable!("only commands start it")
    }

    fn data_dir(&self, _: &str) -> PathBuf {
        unreachable!("it is on another machine")
    }

    fn format(&mut self, _: &str) -> io::Result<()> {
        unreachable!("it is on another machine")
    }

    fn hook(&self, node: &str) -> Option<io::Result<HookTarget>> {
        Some(match node {
            "n2" => Err(io::Error::other("the plan does not allow it")),
            _ => Ok(HookTarget {
                id: 1,
                host: "kafka-1".to_string(),
                broker: None,
                via: self.0.clone(),
                timeout: Duration::from_secs(60),
                healed_within: Duration::from_secs(90),
                hosts: BTreeMap::new(),
                cluster: Default::default(),
            }),
        })
    }
}

fn within(dir: &Path, command: &str) -> String {
    format!("cd '{}' && {command}", dir.display())
}

fn commands(dir: &Path, inject: &str, probe: Option<&str>, heal: &str) -> RemoteNodes {
    let within = |text: &str| within(dir, text);
    let (inject, probe, heal) = (within(inject), probe.map(within), within(heal));
    RemoteNodes(Via::Command { inject, probe, heal })
}

/// Repeats a probe until it has a result.
pub fn until<T>(mut probe: impl FnMut() -> Option<T>) -> T {
    let deadline = Instant::now() + Duration::from_secs(60);
    loop {
        if let Some(result) = probe() {
            return result;
        }
        assert!(Instant::now() < deadline, "no result");
        std::thread::yield_now();
    }
}

pub fn probe(expect: Expect) -> Action {
    Action::Probe { fault_id: 1, node: "n1".to_string(), expect }
}

fn inject(node: &str) -> Action {
    inject_fault(node, Fault::Terminate { grace: Millis(2_000) }, Vec::new())
}

pub fn inject_fault(node: &str, fault: Fault, peers: Vec<Peer>) -> Action {
    Action::Inject { fault_id: 1, node: node.to_string(), fault, peers }
}

pub fn heal() -> Action {
    Action::Heal { fault_id: 1, node: "n1".to_string() }
}

#[test]
fn commands_inject_confirm_and_heal_a_fault() {
    let dir = tempfile::tempdir().unwrap();
    let undo = UndoLog::create(&dir.path().join("undo")).unwrap();
    let mut nodes = commands(
        dir.path(),
        "echo $HIGHWATER_FAULT $HIGHWATER_HOST $HIGHWATER_GRACE $HIGHWATER_HEALED_WITHIN_S > down",
        Some(
            "if [ $HIGHWATER_ACTION = probe-effect ]; then cat down; else [ ! -e down ] && echo \
             up; fi",
        ),
        "rm down",
    );
    let mut injector = Injector::new(undo.clone(), 1);
    let mut act = |action: &Action| injector.act(action, &mut nodes);
    assert!(matches!(act(&inject("n1")), Event::Done { .. }));
    let confirmed = until(|| match act(&probe(Expect::InEffect)) {
        Event::Confirmed { evidence, .. } => Some(evidence),
        _ => None,
    });
    let output = field(&confirmed, "command_confirmed", "output");
    assert_eq!(output, "terminate kafka-1 2s 90");
    assert!(matches!(act(&heal()), Event::Done { .. }));
    until(|| matches!(act(&probe(Expect::Over)), Event::Cleared { .. }).then_some(()));
    assert!(!dir.path().join("down").exists());
}

#[test]
fn a_failed_command_confirms_nothing_and_a_forbidden_node_is_not_touched() {
    let dir = tempfile::tempdir().unwrap();
    let undo = UndoLog::create(&dir.path().join("undo")).unwrap();
    let mut nodes = commands(dir.path(), "echo no route >&2; exit 3", None, "true");
    let mut injector = Injector::new(undo, 1);
    let mut act = |action: &Action| injector.act(action, &mut nodes);
    assert!(matches!(act(&inject("n2")), Event::Failed { error, .. } if error.contains("allow")));
    act(&inject("n1"));
    let reason = until(|| match act(&probe(Expect::InEffect)) {
        Event::NotConfirmed { reason, .. } if reason.contains("route") => Some(reason),
        Event::Confirmed { .. } => panic!("the command failed"),
        _ => None,
    });
    assert_eq!(reason, "exit status: 3: no route");
}

#[test]
fn the_fault_of_a_failed_run_is_healed_at_its_end() {
    let dir = tempfile::tempdir().unwrap();
    let undo = UndoLog::create(&dir.path().join("undo")).unwrap();
    let mut nodes = commands(dir.path(), "touch down", None, "rm down");
    let mut injector = Injector::new(undo.clone(), 1);
    assert!(matches!(injector.act(&inject("n1"), &mut nodes), Event::Done { .. }));
    drop(injector);
    assert!(!dir.path().join("down").exists());
    assert!(undo.finish().unwrap().is_empty());
}

#[test]
fn a_fault_that_could_not_be_healed_stays_recorded_after_the_run() {
    let dir = tempfile::tempdir().unwrap();
    let records = dir.path().join("undo");
    let undo = UndoLog::create(&records).unwrap();
    let mut nodes = commands(dir.path(), "touch down", None, "[ -e reachable ] && rm down");
    let mut injector = Injector::new(undo.clone(), 1);
    injector.act(&inject("n1"), &mut nodes);
    drop(injector);
    assert_eq!(undo.finish().unwrap(), ["n1".to_string()].into());
    std::fs::write(dir.path().join("reachable"), "").unwrap();
    // The process of the run may run further ones.
    assert_eq!(undo::clean(&records).unwrap(), [Ok("healed n1: it succeeded".to_string())]);
    assert!(!dir.path().join("down").exists());
    assert!(undo::leftovers(&records).unwrap().is_empty());
}

#[test]
fn a_periodic_fault_is_healed_after_its_last_command() {
    let dir = tempfile::tempdir().unwrap();
    let undo = UndoLog::create(&dir.path().join("undo")).unwrap();
    let inject_slowly = "until [ ! -e slow ]; do sleep 0.01; done; touch down";
    let mut nodes = commands(dir.path(), inject_slowly, None, "rm -f down");
    let mut injector = Injector::new(undo, 1);
    let mut act = |action: &Action| injector.act(action, &mut nodes);
    act(&inject("n1"));
    until(|| matches!(act(&probe(Expect::InEffect)), Event::Confirmed { .. }).then_some(()));
    std::fs::write(dir.path().join("slow"), "").unwrap();
    act(&Action::Pulse { fault_id: 1, node: "n1".to_string(), on: true });
    assert!(matches!(act(&heal()), Event::Failed { error, .. } if error.contains("still runs")));
    std::fs::remove_file(dir.path().join("slow")).unwrap();
    until(|| matches!(act(&heal()), Event::Done { .. }).then_some(()));
    until(|| matches!(act(&probe(Expect::Over)), Event::Cleared { .. }).then_some(()));
    assert!(!dir.path().join("down").exists());
}

#[test]
fn a_container_that_cannot_be_asked_is_not_healed() {
    let (container, program) = ("kafka-1".to_string(), "false".to_string());
    let nodes = RemoteNodes(Via::Container { container, program, debug_image: None });
    let target = nodes.hook("n1").expect("a way").expect("allowed");
    let invocation = Invocation::new(target.clone(), "n1", Fault::Stall, &[], "1");
    let heal = invocation.command("heal").expect("a script");
    assert!(RunningAction::start(&heal).unwrap().wait().is_err());
    assert!(target.clean("n1").expect("a script").is_err());
}

#[test]
fn a_command_is_over_when_its_shell_has_exited_and_its_background_process_continues() {
    let dir = tempfile::tempdir().unwrap();
    let background = "(until [ -e go ]; do sleep 0.01; done; echo late >&2 && touch alive) &";
    let nodes = commands(dir.path(), "true", None, &format!("{background} echo started"));
    let target = nodes.hook("n1").expect("a way").expect("allowed");
    let heal = Invocation::new(target, "n1", Fault::Kill, &[], "1").command("heal").unwrap();
    assert_eq!(RunningAction::start(&heal).unwrap().wait().as_deref(), Ok("started"));
    std::fs::write(dir.path().join("go"), "").unwrap();
    until(|| dir.path().join("alive").exists().then_some(()));
}

#[test]
fn a_broker_that_exits_while_it_starts_is_started_again() {
    let dir = tempfile::tempdir().unwrap();
    let nodes = commands(dir.path(), "true", Some("[ -e runs ]"), "touch runs");
    let target = nodes.hook("n1").expect("a way").expect("allowed");
    let invocation = Invocation::new(target, "n1", Fault::Kill, &[], "1");
    let (heal, probe) = (invocation.command("heal").unwrap(), invocation.command("probe-cleared"));
    let mut healing = Healing::start(HealActions { probe, ..heal.into() });
    until(|| healing.poll(Some(false)).ok());
    assert_eq!(healing.attempts(), 1);
    std::fs::remove_file(dir.path().join("runs")).unwrap();
    until(|| healing.poll(Some(false)).err());
    until(|| healing.poll(Some(false)).ok());
    assert_eq!(healing.attempts(), 2);
}

#[test]
fn a_restart_by_others_is_not_reported_as_repeated_healing() {
    let dir = tempfile::tempdir().unwrap();
    let nodes = commands(dir.path(), "true", None, "[ -e tried ] || ! touch tried");
    let target = nodes.hook("n1").expect("a way").expect("allowed");
    let invocation = Invocation::new(target, "n1", Fault::Kill, &[], "1");
    let heal = HealActions::from(invocation.command("heal").unwrap());
    let mut hooked = HookedFault {
        on: FaultOnNode { fault_id: 1, node_id: 1 },
        fault: Fault::Kill,
        record: None,
        inject: Attempt::from_start(RunningAction::start(&invocation.command("inject").unwrap())),
        is_withdrawn: false,
        rhythm: Rhythm::default(),
        effect_probe: None,
        effect: None,
        healing: Some(Healing::start(heal.clone())),
        heal,
        cleared: Vec::new(),
        invocation,
    };
    let undo = UndoLog::create(&dir.path().join("undo")).unwrap();
    until(|| hooked.probe_cleared(None, &undo).ok());
    let mut is_reported = |recovery| {
        let evidence = hooked.probe_cleared(Some(recovery), &undo).unwrap();
        evidence.iter().any(|item| item.kind == "heal_repeated")
    };
    assert!(is_reported(Recovery::Complete(Vec::new())));
    assert!(!is_reported(Recovery::CompleteAfterRestart(Vec::new())));
}

#[test]
fn a_command_that_does_not_end_is_killed() {
    let heal = HealCommand {
        command: "sleep 1000 & sleep 1000".to_string(),
        directory: String::new(),
        environment: BTreeMap::new(),
        input: String::new(),
        timeout_ms: 50,
    };
    let why = RunningAction::start(&NodeAction::Command(heal)).unwrap().wait().unwrap_err();
    assert_eq!(why, "the command did not end within 0 s");
}

#[test]
fn the_fault_of_a_killed_run_is_healed_by_its_command() {
    let dir = tempfile::tempdir().unwrap();
    let records = dir.path().join("undo");
    let heal = HealCommand {
        command: format!("echo $WHO > '{}'", dir.path().join("healed").display()),
        directory: String::new(),
        environment: BTreeMap::from([("WHO".to_string(), "n1".to_string())]),
        input: String::new(),
        timeout_ms: 60_000,
    };
    let log = UndoLog::create(&records).unwrap();
    log.injecting("n1", NodeAction::Command(heal)).unwrap();
    orphan(&log);
    assert_eq!(undo::clean(&records).unwrap(), [Ok("healed n1: it succeeded".to_string())]);
    assert_eq!(std::fs::read_to_string(dir.path().join("healed")).unwrap(), "n1\n");
}

#[test]
fn the_command_of_a_killed_run_begins_in_the_directory_of_that_run() {
    let dir = tempfile::tempdir().unwrap();
    let text = |command: &str| command.to_string();
    let nodes =
        RemoteNodes(Via::Command { inject: text("true"), probe: None, heal: text("rm down") });
    let target = nodes.hook("n1").expect("a way").expect("allowed");
    let heal = Invocation::new(target, "n1", Fault::Stall, &[], "1").command("heal");
    let Some(NodeAction::Command(mut heal)) = heal else { panic!("not a command") };
    assert_eq!(Path::new(&heal.directory), std::env::current_dir().unwrap());
    // As if that run had been started elsewhere.
    heal.directory = dir.path().display().to_string();
    std::fs::write(dir.path().join("down"), "").unwrap();
    let records = dir.path().join("undo");
    let log = UndoLog::create(&records).unwrap();
    log.injecting("n1", NodeAction::Command(heal)).unwrap();
    orphan(&log);
    assert_eq!(undo::clean(&records).unwrap(), [Ok("healed n1: it succeeded".to_string())]);
    assert!(!dir.path().join("down").exists());
}

/// Each command waits for the file of the other one.
#[test]
fn the_faults_of_a_killed_run_are_healed_at_the_same_time() {
    let dir = tempfile::tempdir().unwrap();
    let records = dir.path().join("undo");
    let log = UndoLog::create(&records).unwrap();
    for (node, other) in [("n1", "n2"), ("n2", "n1")] {
        let meet = format!("touch {node}; until [ -e {other} ]; do sleep 0.01; done");
        let heal = HealCommand {
            command: within(dir.path(), &meet),
            directory: String::new(),
            environment: BTreeMap::new(),
            input: String::new(),
            timeout_ms: 60_000,
        };
        log.injecting(node, NodeAction::Command(heal)).unwrap();
    }
    orphan(&log);
    let healed = ["n1", "n2"].map(|node| Ok(format!("healed {node}: it succeeded")));
    assert_eq!(undo::clean(&records).unwrap(), healed);
}
