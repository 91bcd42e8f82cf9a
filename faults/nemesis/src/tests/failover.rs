//! Faults that last until a failover, and the faults after late ones.

use super::*;

const STALL: &str =
    "[[fault]]\nname = 'stall'\non = 'leader'\nfrom = '1s'\nfor = '100ms'\nfailover = true\n";

fn held_ms(record: &FaultRecord) -> u64 {
    record.healed_ms.unwrap() - record.asked_ms.unwrap()
}

#[test]
fn a_fault_lasts_until_the_failover_and_the_next_one_keeps_its_pause() {
    let next = "[[fault]]\nname = 'kill'\non = 'one'\nfrom = '5100ms'\n";
    let records = ran(&plan(&format!("{DEDICATED}{STALL}{next}")), 1).nemesis.records();
    assert!(kinds(&records[0]).contains(&"failover"), "{records:?}");
    assert!((600..3_000).contains(&held_ms(&records[0])), "{records:?}");
    let pause_ms = records[1].asked_ms.unwrap() - records[0].healed_ms.unwrap();
    assert!((4_000..4_100).contains(&pause_ms), "{pause_ms}");
}

#[test]
fn without_a_failover_a_fault_ends_at_the_limit_or_after_its_own_time() {
    for (hold, least_ms) in [("100ms", 7_000), ("9s", 9_000)] {
        let plan = plan(&format!("{DEDICATED}{}", STALL.replace("100ms", hold)));
        let misbehavior = Misbehavior { observe_every_ms: 20_000, ..Misbehavior::default() };
        let mut cluster = FakeCluster::new(&plan, 1, misbehavior);
        cluster.nemesis.set_failover_limit(7_000);
        cluster.run(&plan);
        let record = &cluster.nemesis.records()[0];
        assert!(kinds(record).contains(&"no_failover"), "{record:?}");
        assert!((least_ms..least_ms + 100).contains(&held_ms(record)), "{record:?}");
    }
}

#[test]
fn a_fault_does_not_wait_for_an_impossible_failover() {
    let plan =
        plan(&format!("{DEDICATED}replication_factor = 1\nmin_insync_replicas = 1\n{STALL}"));
    let record = &ran(&plan, 1).nemesis.records()[0];
    assert!(kinds(record).contains(&"failover_impossible") && held_ms(record) < 200, "{record:?}");
}

#[test]
fn the_limit_follows_from_the_longest_session() {
    let plan = plan(STALL);
    let limit_ms =
        |setting: &str, value| plan.failover_limit_ms(|name| (name == setting).then_some(value));
    assert_eq!(limit_ms("broker.session.timeout.ms", 9_000), 44_000);
    assert_eq!(limit_ms("request.timeout.ms", 60_000), 74_000);
    assert_eq!(limit_ms("zookeeper.session.timeout.ms", 18_000), 50_000);
    assert_eq!(limit_ms("controller.quorum.fetch.timeout.ms", u64::MAX), 300_000);
}

#[test]
fn overdue_faults_overlap_only_if_they_do_in_the_plan() {
    for (second, overlap) in [("2s", true), ("4s", false)] {
        let plan = plan(&format!(
            "[[fault]]\nname = 'kill'\non = 'n1'\nfrom = '1s'\nfor = '3s'\n\
             [[fault]]\nname = 'isolate'\non = 'n1'\nfrom = '{second}'\n"
        ));
        let mut cluster = FakeCluster::new(&plan, 1, Misbehavior::default());
        cluster.run_late(&plan, 10_000);
        let records = cluster.nemesis.records();
        assert_eq!(records[1].asked_ms.unwrap() < records[0].cleared_ms.unwrap(), overlap);
    }
}
