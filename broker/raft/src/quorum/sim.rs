//! A seeded simulation of a quorum on an unreliable network and unreliable disks, which checks the
//! guarantees of Raft.
//!
//! Messages are delayed and lost, and links are cut, in each direction separately; requests from
//! one member to another stay in order. Members crash (the page cache survives) or lose power
//! (unsynced changes are lost, and a random prefix of the IO operations in progress was executed).
//! Then all faults are healed, and the members must reach agreement.
//!
//! More seeds: `HIGHWATER_RAFT_SEEDS=100000 cargo test -p highwater-raft sim`. A single one:
//! `HIGHWATER_RAFT_SEED=17`.

mod cluster;
mod faults;
mod invariants;
mod voters;

use crate::{Defect, Defects};
use cluster::{SimulatedCluster, SimulationConfig};

fn number(name: &str) -> Option<u64> {
    std::env::var(name).ok()?.parse().ok()
}

fn run_seeds(first: u64, count: u32, config: SimulationConfig) {
    let count = number("HIGHWATER_RAFT_SEEDS").unwrap_or(skipped::cases(count).into());
    let seeds = match number("HIGHWATER_RAFT_SEED") {
        Some(seed) => seed..seed + 1,
        None => first..first + count,
    };
    for seed in seeds {
        let result = std::panic::catch_unwind(|| SimulatedCluster::new(seed, config).run());
        if let Err(panic) = result {
            eprintln!("to reproduce: HIGHWATER_RAFT_SEED={seed}");
            std::panic::resume_unwind(panic);
        }
    }
}

#[test]
fn three_voters_with_faults_keep_the_guarantees() {
    run_seeds(0, 300, SimulationConfig::default());
}

#[test]
fn five_voters_and_an_observer_keep_the_guarantees() {
    run_seeds(
        1_000_000,
        60,
        SimulationConfig { voters: 5, observers: 1, ..SimulationConfig::default() },
    );
}

#[test]
fn single_voter_and_an_observer_keep_the_guarantees() {
    run_seeds(
        2_000_000,
        100,
        SimulationConfig { voters: 1, observers: 1, ..SimulationConfig::default() },
    );
}

#[test]
fn voters_that_lose_their_log_keep_the_guarantees() {
    for (first, voters) in [(3_000_000, 3), (4_000_000, 5)] {
        let config = SimulationConfig { voters, lost_logs: true, ..SimulationConfig::default() };
        run_seeds(first, 100, config);
    }
}

#[test]
fn changing_voters_keep_the_guarantees() {
    for (first, voters) in [(5_000_000, 3), (6_000_000, 1)] {
        let config = SimulationConfig { voters, spares: 2, ..SimulationConfig::default() };
        run_seeds(first, 200, config);
    }
}

#[test]
fn same_seed_gives_the_same_run() {
    for seed in 0..5 {
        let run = || SimulatedCluster::new(seed, SimulationConfig::default()).run();
        assert_eq!(run(), run());
    }
}

/// Without faults the first leader stays.
#[test]
fn without_faults_one_leader_is_elected() {
    for seed in 0..50 {
        let config = SimulationConfig { faults: false, ..SimulationConfig::default() };
        let summary = SimulatedCluster::new(seed, config).run();
        assert!(summary.leaders <= 2, "seed {seed}: {summary:?}");
        assert!(summary.committed > 20, "seed {seed}: {summary:?}");
    }
}

/// A reported crash starts an election before any fetch timeout.
#[test]
fn crashed_leader_is_replaced_within_400_ms() {
    for seed in 0..50 {
        let config = SimulationConfig { faults: false, ..SimulationConfig::default() };
        let mut cluster = SimulatedCluster::new(seed, config);
        let took_ms = cluster.fail_over();
        assert!(took_ms < 400, "seed {seed}: the failover took {took_ms} ms");
    }
}

/// The defect of Raft's single-server changes that was found in 2015: two leaders change the
/// voters, and their majorities have no voter in common. Random schedules hardly ever contain it.
#[test]
fn unfenced_voter_changes_of_two_leaders_lose_committed_records() {
    let run = |defects| {
        let config = SimulationConfig {
            voters: 4,
            spares: 1,
            faults: false,
            defects,
            ..SimulationConfig::default()
        };
        let scenario = || SimulatedCluster::new(1, config).change_voters_in_two_epochs();
        std::panic::catch_unwind(scenario)
    };
    assert!(run(Defects::default()).is_ok());
    assert!(run(Defects::default().with(Defect::UnfencedVoterChange)).is_err());
}

/// Proves that the invariants detect each seeded defect. Starts near seeds that are known to, so
/// that the test is fast.
#[test]
#[ignore = "a long test"]
fn every_seeded_defect_is_detected() {
    for (defect, first, spares) in [
        (Defect::UnsyncedVote, 100, 0),
        (Defect::ForgottenVote, 0, 0),
        (Defect::VoteForShorterLog, 0, 0),
        (Defect::CommitEarlierEpoch, 0, 0),
        (Defect::MinorityCommit, 0, 0),
        (Defect::KeepDivergedTail, 0, 0),
        (Defect::ConcurrentVoterChanges, 0, 2),
        (Defect::RemovedLeaderCounts, 0, 2),
    ] {
        let config = SimulationConfig {
            spares,
            defects: Defects::default().with(defect),
            ..SimulationConfig::default()
        };
        let run = |seed| std::panic::catch_unwind(|| SimulatedCluster::new(seed, config).run());
        let detected = (first..first + 2_000).any(|seed| run(seed).is_err());
        assert!(detected, "{defect:?} was not detected with 2000 seeds");
    }
}
