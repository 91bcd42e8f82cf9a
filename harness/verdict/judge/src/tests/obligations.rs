//! A run holds only with the evidence that its plan asks for.

use super::*;
use model::cluster::Observation;
use model::evidence;
use model::fault::{FAILOVER, FaultRecord, OBSERVED, Role};
use model::finding::Scope;
use model::obligation::{Claim, Status};
use model::premise::Basis;
use model::replicas::LogReplicas;
use model::tiers::{LogTiers, TierFacts};

/// When the fault of [`Run::new`] is healed, and when it is cleared.
const HEALED_MS: u64 = 25_000;
const CLEARED_MS: u64 = 26_000;

/// Checks the open obligations of a held run after this change.
#[track_caller]
fn opens(change: impl FnOnce(&mut Run), expected: &[Claim]) -> Judgement {
    let mut run = super::replicas::compared(None, None);
    (run.expected.partitions, run.expected.planned.faults) = (1, 1);
    change(&mut run);
    let judgement = run.judge();
    let open = judgement.obligations.iter().filter(|obligation| obligation.gap().is_some());
    assert_eq!(Vec::from_iter(open.map(|obligation| obligation.claim)), expected);
    let verdict = if expected.is_empty() { VerdictKind::Held } else { VerdictKind::Unknown };
    assert_eq!(judgement.verdict, verdict, "{}", judgement.because);
    assert_eq!(run.found(Kind::Corrupted, 1, None).judge().verdict, VerdictKind::Broken);
    judgement
}

#[test]
fn every_partition_takes_a_write_after_the_last_fault() {
    let last_write = |at_ms| move |run: &mut Run| run.facts.logs[0].last_write_ms = Some(at_ms);
    opens(last_write(CLEARED_MS + 1), &[]);
    let because = opens(last_write(CLEARED_MS), &[Claim::WritesResume]).because;
    assert!(because.contains("queue-0 acknowledged no write in the 64.000 s"), "{because}");
    opens(|run| run.expected.partitions = 2, &[Claim::WritesResume]);
    let added_partition = |run: &mut Run| {
        let mut log = run.facts.logs[0].clone();
        (log.log.partition, log.last_write_ms) = (1, Some(6_000));
        run.facts.producers[0].ok += log.ok;
        run.facts.logs.push(log);
    };
    opens(added_partition, &[Claim::WritesResume]);
    for (at_ms, open) in [(HEALED_MS, &[Claim::WritesResume][..]), (HEALED_MS + 1, &[])] {
        let load_ends_first = |run: &mut Run| {
            run.facts.phases.insert(0, (CLEARED_MS, Phase::Heal));
            last_write(at_ms)(run);
        };
        opens(load_ends_first, open);
    }
}

#[test]
fn writes_that_resume_and_stop_again_are_no_pass() {
    opens(|run| run.expected.final_writes_from_ms = 88_999, &[]);
    let judgement = opens(|run| run.expected.final_writes_from_ms = 89_000, &[Claim::WritesResume]);
    assert!(judgement.because.contains("in the last 1.000 s of the load"), "{}", judgement.because);
}

#[test]
fn a_promise_does_not_disappear_with_its_evidence() {
    let judgement = opens(|run| run.replicas = None, &[Claim::ReplicasCompared]);
    assert_eq!(part(&judgement, "replicas").verdict, VerdictKind::Unknown);
    opens(|run| run.replicas = Some(ReplicaReport::default()), &[Claim::ReplicasCompared]);
    let omitted = vec![("queue-0".into(), "the cluster refuses it".into())];
    opens(|run| run.replicas = Some(ReplicaReport { logs: Vec::new(), omitted }), &[]);
    opens(|run| run.cluster.clear(), &[Claim::FaultDuringWrites, Claim::PartitionObserved]);
    opens(|run| run.expected.planned.faults = 2, &[Claim::FaultComplete]);
    opens(|run| run.faults[0].cleared_ms = None, &[Claim::FaultComplete]);
    opens(|run| run.facts.producers.clear(), &[Claim::ClientsKnown]);
    opens(|run| run.facts.has_unknown_reader = true, &[Claim::ClientsKnown]);
    for (has, open) in [(false, &[Claim::ShareGroupChecked][..]), (true, &[])] {
        opens(
            |run| (run.expected.checks, run.facts.has_acquisitions) = (&[Scope::ShareGroups], has),
            open,
        );
    }
    opens(|run| run.facts.phases.clear(), &[Claim::RunComplete]);
    for (scope, kind, claim) in [
        (&[Scope::Groups], Kind::Skipped, Claim::GroupChecked),
        (&[Scope::ShareGroups], Kind::ShareNotProcessed, Claim::ShareGroupChecked),
        (&[Scope::Transactions], Kind::TornTransaction, Claim::TransactionsChecked),
    ] {
        let without_operations = |run: &mut Run| {
            (run.expected.checks, run.facts.last_commit_ms) = (scope, Some(60_000));
            run.checks.retain(|check| check.name != kind.as_str());
        };
        opens(without_operations, &[claim]);
    }
    for tiers in [None, Some(TierFacts::default())] {
        let tiered =
            |run: &mut Run| (run.expected.planned.is_tiered, run.facts.tiers) = (true, tiers);
        opens(tiered, &[Claim::RemoteTierRead, Claim::SearchAnswered]);
    }
}

#[test]
fn transactions_commit_again_and_one_is_aborted_unless_the_plan_aborts_none() {
    let transactions = |has_aborts, abort_ms, commit_ms| {
        move |run: &mut Run| {
            (run.expected.checks, run.expected.planned.has_aborts) =
                (&[Scope::Transactions], has_aborts);
            (run.facts.last_abort_ms, run.facts.last_commit_ms) = (abort_ms, Some(commit_ms));
        }
    };
    opens(transactions(true, Some(1), 60_000), &[]);
    opens(transactions(true, Some(1), CLEARED_MS), &[Claim::CommitsResume]);
    let judgement = opens(transactions(true, None, 60_000), &[Claim::TransactionAborted]);
    assert_eq!(part(&judgement, "isolation").verdict, VerdictKind::Unknown);
    let waived = opens(transactions(false, None, 60_000), &[]);
    assert!(waived.not_checked.concat().contains("the plan aborts no transaction"));
}

#[test]
fn a_failure_without_a_fault_is_no_pass() {
    for node in ["n1", "c1"] {
        let failed = [(node.to_string(), "it exited".to_string())].into();
        opens(|run| run.liveness.failed_nodes = failed, &[Claim::NodeAvailable]);
    }
    opens(|run| run.liveness.unrecovered_others = Some("orders-0".into()), &[Claim::NodeAvailable]);
}

#[test]
fn a_planned_failover_happens_or_is_impossible() {
    for (item, open) in [
        (evidence!("failover", "replaced"), &[][..]),
        (evidence!("failover_impossible", "one replica"), &[]),
        (evidence!("no_failover", "not replaced"), &[Claim::Failover]),
        (evidence!("process_runs", "healed early"), &[Claim::Failover]),
    ] {
        let planned = |run: &mut Run| {
            run.faults[0].parameters.insert(FAILOVER.into(), "true".into());
            run.faults[0].evidence.push(item);
        };
        opens(planned, open);
    }
}

#[test]
fn only_the_replacement_of_a_target_during_its_fault_is_counted() {
    let stalled = |node, changed_ms| {
        let run = all(2).fault("stall", &[node], 40_000, Destroys::Nothing);
        let mut run =
            run.last_fault(|fault| fault.role = Role::Leader).seen(changed_ms, 2, 2, &[2, 3]);
        for (at_ms, leader) in [(0, Some(1)), (1, None), (changed_ms, Some(2))] {
            let (voters, observers) = Default::default();
            run.cluster.push(Observation::Quorum { at_ms, leader, epoch: 1, voters, observers });
        }
        let judgement = run.judge();
        let Failovers { injections, leaders, controllers, .. } = judgement.failovers[1];
        let is_named = judgement.not_checked.concat().contains("a failover after `stall`");
        (injections, leaders, controllers, is_named)
    };
    assert_eq!(stalled("n1", 42_000), (1, 1, 1, false));
    for (node, changed_ms) in [("n2", 42_000), ("n1", 39_000), ("n1", 50_000)] {
        assert_eq!(stalled(node, changed_ms), (1, 0, 0, true));
    }
}

#[test]
fn a_requested_change_of_the_leader_is_no_failover() {
    let replaced = |replicas: &[i32], isr: &[i32], epoch, model, change: fn(&mut FaultRecord)| {
        let run = all(2).fault("stall", &["n1"], 40_000, Destroys::Nothing).last_fault(|fault| {
            (fault.role, fault.partition) = (Role::Leader, Some("queue-0".into()));
            fault.parameters.insert(FAILOVER.into(), "true".into());
            fault.evidence.push(evidence!("failover", "replaced"));
        });
        let mut run = run.last_fault(change).seen(42_000, 2, epoch, isr).on_replicas(replicas);
        run.durability = model;
        let judgement = run.judge();
        let failover =
            judgement.obligations.iter().find(|obligation| obligation.claim == Claim::Failover);
        let is_waived = matches!(failover.expect("it is planned").status, Status::Waived(_));
        assert_eq!(judgement.not_checked.concat().contains("a preferred election"), is_waived);
        (judgement.failovers[1].leaders, is_waived)
    };
    let (isr, preferred) = (DurabilityModel::Isr, &[2, 1, 3]);
    assert_eq!(replaced(preferred, &[1, 2, 3], 2, isr, |_| {}), (0, true));
    assert_eq!(replaced(&[3, 2], &[2, 3], 2, isr, |_| {}), (0, true));
    assert_eq!(replaced(preferred, &[2, 3], 2, isr, |_| {}), (1, false));
    assert_eq!(replaced(preferred, &[1, 2, 3], 2, DurabilityModel::Majority, |_| {}), (1, false));
    // The former leader may have returned to the ISR between two observations.
    assert_eq!(replaced(&[1, 2, 3], &[1, 2, 3], 2, isr, |_| {}), (1, false));
    assert_eq!(replaced(preferred, &[1, 2, 3], 3, isr, |_| {}), (1, false));
    let not_seen = |fault: &mut FaultRecord| fault.evidence.truncate(1);
    assert_eq!(replaced(preferred, &[1, 2, 3], 2, isr, not_seen), (0, false));
    // The fault waits for the successor of another role.
    let elsewhere = |fault: &mut FaultRecord| fault.partition = Some("queue-1".into());
    assert_eq!(replaced(preferred, &[1, 2, 3], 2, isr, elsewhere), (0, false));
    let controller = |fault: &mut FaultRecord| fault.role = Role::Controller;
    assert_eq!(replaced(preferred, &[1, 2, 3], 2, isr, controller), (0, false));
}

#[test]
fn only_a_fault_on_a_leader_that_awaits_no_failover_gets_the_advice_to_wait() {
    let is_advised = |change: fn(&mut FaultRecord)| {
        let run = all(2).last_fault(|fault| fault.role = Role::Leader);
        let run = run.fault("stall", &["n1"], 40_000, Destroys::Nothing);
        let run = run.last_fault(|fault| fault.role = Role::Leader).last_fault(change);
        run.judge().not_checked.concat().contains("`stall`: no leader was replaced")
    };
    assert!(is_advised(|_| {}));
    assert!(!is_advised(|fault| fault.role = Role::Follower));
    assert!(!is_advised(|fault| fault.recipe = Some("zombie-leader".into())));
    assert!(!is_advised(|fault| fault.parameters.extend([(FAILOVER.into(), "true".into())])));
}

#[test]
fn a_run_with_only_faults_on_clients_says_that_no_broker_failed() {
    let on_producer = |run: &mut Run| {
        (run.faults[0].role, run.faults[0].nodes) = (Role::Producer, vec!["p1".into()])
    };
    let judgement = opens(on_producer, &[]);
    assert!(judgement.failovers.is_empty());
    assert!(judgement.not_checked[0].contains("the failure of a broker"));
}

#[test]
fn a_fault_on_a_worker_without_tasks_tests_no_mirror() {
    for (item, is_test) in
        [(evidence!("process_dead", "dead"), false), (evidence!("worker_copied", "copied"), true)]
    {
        let promise = mirror::real_test(&mirror::Parts {
            clusters: [None, None],
            overlapping_faults: 0,
            worker_faults: &all(2).last_fault(|fault| fault.evidence.push(item)).faults,
            has_failed_over: false,
            missing: &[],
        });
        assert_eq!(!promise.because.contains("No fault hit a worker"), is_test);
    }
}

#[test]
fn an_assumed_setting_is_marked_and_excuses_no_loss() {
    for (basis, has_time, verdict) in [
        (Basis::Reported, true, VerdictKind::NotPromised),
        (Basis::Assumed, false, VerdictKind::Unknown),
    ] {
        let (name, is_assumed) = ("min.insync.replicas", basis == Basis::Assumed);
        let run =
            all(1).topic(|topic| topic.properties.retain(|key, _| !is_assumed || key != name));
        let judgement =
            run.seen(19_000, 1, 1, &[1]).wiped("n1", 30_000).lost(20_000, 25_000).judge();
        assert_eq!(judgement.verdict, verdict);
        assert_eq!(judgement.tested.contains("replicas=1 (assumed)"), is_assumed);
        assert_eq!(judgement.promise.starts_with("assuming"), is_assumed);
        let premise = judgement.premises.iter().find(|premise| premise.name == name).unwrap();
        assert_eq!((premise.basis, premise.at_ms.is_some()), (basis, has_time));
    }
}

#[test]
fn only_what_breaks_liveness_is_listed_as_unrecovered() {
    let mut run = all(2).absent("n2", Some("its disk was full")).absent("n3", None);
    run.liveness.never_recovered = vec![unrecovered("queue", 0, 1)];
    let Unrecovered { nodes, logs } = run.judge().unrecovered;
    assert_eq!((nodes, logs.len()), (vec!["n3".to_string()], 1));
    run.baseline = Some(0.5);
    assert_eq!(run.judge().unrecovered, Unrecovered::default());
}

#[test]
fn files_that_contradict_each_other_prove_nothing() {
    opens(|run| run.expected.observations = run.cluster.len(), &[]);
    opens(|run| run.expected.observations = run.cluster.len() + 1, &[Claim::RunComplete]);
    opens(|run| run.faults[0].cleared_ms = Some(90_000), &[]);
    opens(|run| run.faults[0].cleared_ms = Some(90_001), &[Claim::RunComplete]);
    opens(|run| run.facts.topics[0].settings[0].1.partitions = 2, &[Claim::RunComplete]);
    let changes: [fn(&mut LogReplicas); 4] = [
        |log| log.nodes.truncate(1),
        |log| log.to = 0,
        |log| log.topic.clear(),
        |log| log.log.partition = 1,
    ];
    for change in changes {
        let changed = |run: &mut Run| change(&mut run.replicas.as_mut().unwrap().logs[0]);
        let because = opens(changed, &[Claim::ReplicasCompared]).because;
        assert!(because.contains("replicas of queue-0 were not compared"), "{because}");
    }
}

/// Whether each obligation with this claim is met, waived or open.
fn statuses(run: &Run, claim: Claim) -> Vec<&'static str> {
    let all = run.judge().obligations.into_iter();
    all.filter(|obligation| obligation.claim == claim)
        .map(|obligation| obligation.status.word())
        .collect()
}

#[test]
fn each_tiered_partition_is_read_remotely() {
    for (partition, remote_records, status) in [(0, 1, "met"), (0, 0, "open"), (1, 1, "open")] {
        let mut run = all(2).topic(|topic| topic.message_timestamp_type = "LogAppendTime".into());
        (run.expected.partitions, run.expected.planned.is_tiered) = (1, true);
        let (mut log, topic) = (run.facts.logs[0].log, "queue".into());
        log.partition = partition;
        let logs = vec![LogTiers { log, topic, is_tiered: true, offsets: vec![], remote_records }];
        run.facts.tiers = Some(TierFacts { logs, ..TierFacts::default() });
        assert_eq!(statuses(&run, Claim::RemoteTierRead), [status]);
        assert_eq!(statuses(&run, Claim::SearchAnswered), ["waived"]);
    }
}

#[test]
fn nodes_that_do_not_return_are_named_once_and_explain_missing_writes() {
    let mut run = all(2).absent("n2", Some("a full disk")).absent("n3", Some("a full disk"));
    run.facts.logs[0].last_write_ms = None;
    assert_eq!(statuses(&run, Claim::NodeAvailable), ["met", "open", "open"]);
    assert_eq!(statuses(&run, Claim::WritesResume), ["waived"]);
    assert!(run.judge().because.contains("(and 1 more)"));
}

#[test]
fn anomalies_without_a_finding_are_no_pass() {
    let mut run = all(2).found(Kind::Corrupted, 1, None);
    run.checks.iter_mut().for_each(|check| check.findings.clear());
    let judgement = run.judge();
    assert_eq!(judgement.verdict, VerdictKind::Unknown);
    assert_eq!(part(&judgement, "integrity").checks, ["corrupted", "phantom"]);
}

fn observe(run: &mut Run) {
    run.faults[0].parameters.insert(OBSERVED.into(), "true".into());
}

fn watch(run: &mut Run) {
    observe(run);
    (run.expected.planned.is_watch, run.expected.planned.faults) = (true, 0);
}

#[test]
fn events_replace_faults_only_in_a_watch_which_needs_one() {
    opens(observe, &[Claim::FaultDuringWrites]);
    opens(watch, &[]);
    let calm = |run: &mut Run| {
        watch(run);
        run.faults.clear();
    };
    assert!(opens(calm, &[Claim::EventDuringWrites]).because.contains("Nothing happened"));
    let between_writes = |run: &mut Run| {
        watch(run);
        run.facts.logs[0].in_flight_ms = vec![(1_000, 2_000)];
    };
    assert!(opens(between_writes, &[Claim::EventDuringWrites]).because.contains("No event hit"));
    let unfinished = |run: &mut Run| {
        watch(run);
        (run.faults[0].state, run.faults[0].cleared_ms) = (FaultState::Confirmed, None);
    };
    assert!(opens(unfinished, &[Claim::FaultComplete]).because.contains("had not ended"));
}

#[test]
fn a_watch_names_brokers_that_led_nothing() {
    let not_checked = |run: &Run| run.judge().not_checked.join("\n");
    let mut run = all(2).seen(30_000, 1, 1, &[1, 2]);
    assert!(!not_checked(&run).contains("the failover of"));
    watch(&mut run);
    assert!(not_checked(&run).contains("the failover of n2, n3:"));
}

#[test]
fn a_loss_in_a_watch_is_broken_unless_an_operator_may_have_caused_it() {
    for (leader, verdict) in
        [(2, VerdictKind::Broken), (3, VerdictKind::Unknown), (-1, VerdictKind::Unknown)]
    {
        let mut run = all(2).seen(19_000, 1, 0, &[1, 2]).seen(21_000, leader, 1, &[leader]);
        watch(&mut run);
        let judgement = run.lost(10_000, 20_000).judge();
        assert_eq!(judgement.verdict, verdict, "{}", judgement.because);
        assert!(judgement.because.contains("were lost"), "{}", judgement.because);
        assert!(!judgement.because.contains("no copy was destroyed"), "no watch sees that");
    }
}

#[test]
fn in_a_watch_an_operator_may_have_deleted_the_records_or_the_topic() {
    let [mut trimmed, mut recreated] = [all(2), all(2).seen(30_000, 1, 0, &[1, 2, 3])];
    trimmed.facts.logs[0].start = Some(7);
    let Some(Observation::Partition(state)) = recreated.cluster.last_mut() else { panic!() };
    state.recreated_id = Some([1; 16]);
    for mut run in [trimmed, recreated] {
        watch(&mut run);
        run.faults.clear();
        is(run.lost(10_000, 20_000), VerdictKind::Unknown, "an operator may have deleted");
    }
}
