//! Random crashes, stalls, disconnections and elections, then recovery. Afterwards every
//! acknowledged record must exist exactly once and in order, and all replicas must be equal. With a
//! sync for each batch, that includes power losses.

use metadata::defect::Defect;
use wire::batch::Producer;

use super::cluster::{Cluster, Sent, batch};

/// A deterministic random generator.
struct Random(u64);

impl Random {
    fn below(&mut self, bound: u64) -> u64 {
        self.0 =
            self.0.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1_442_695_040_888_963_407);
        (self.0 >> 33) % bound
    }

    fn node(&mut self) -> i32 {
        1 + self.below(3) as i32
    }
}

/// An idempotent producer with one batch in flight, which it retries until it is acknowledged.
struct Client {
    sequence: i32,
    in_flight: Option<Sent>,
    since_ms: u64,
    acknowledged: usize,
}

impl Client {
    fn drive(&mut self, cluster: &mut Cluster) {
        if let Some(sent) = self.in_flight {
            let answer = cluster.acked(sent).map(|(error, _)| error);
            match answer {
                Some(0) => {
                    self.acknowledged += 1;
                    self.sequence += 1;
                }
                None if cluster.now_ms < self.since_ms + 2_000 => return,
                _ => {}
            }
            self.in_flight = None;
        }
        let leader = cluster.partition().leader;
        if leader < 0 || !cluster.nodes[&leader].up {
            return;
        }
        let value = format!("v{}", self.sequence);
        let producer = Producer { id: 77, epoch: 0, base_sequence: self.sequence };
        let records = batch(&[&value], Some(producer));
        self.in_flight = Some(cluster.produce_records(leader, -1, records, 1_000));
        self.since_ms = cluster.now_ms;
    }
}

fn down_or_stalled(cluster: &Cluster) -> usize {
    cluster.nodes.values().filter(|node| !node.up || node.stalled).count()
}

fn inject_fault(cluster: &mut Cluster, random: &mut Random, power_losses: bool) {
    let node = random.node();
    match random.below(9) {
        0 | 1 if down_or_stalled(cluster) == 0 => {
            cluster.kill(node);
            if power_losses && random.below(2) == 0 {
                cluster.node(node).disk.power_cut();
            }
        }
        2 if down_or_stalled(cluster) == 0 => {
            cluster.stall(node);
            if random.below(2) == 0 {
                cluster.fence(node);
            }
        }
        3 => {
            let other = random.node();
            if other != node {
                cluster.disconnect(node, other);
            }
        }
        4 => {
            cluster.cut_off_from_controller.insert(node);
        }
        5 => {
            let isr = cluster.partition().isr.clone();
            let leader = isr[random.below(isr.len() as u64) as usize];
            if !cluster.image.brokers[&leader].fenced {
                cluster.elect(leader);
            }
        }
        // A stalled disk. If the node is killed in the meantime, its submitted operations are lost.
        6 if down_or_stalled(cluster) == 0 => cluster.node(node).stall_io = true,
        _ => cluster.heal(),
    }
}

fn heal_all(cluster: &mut Cluster) {
    cluster.heal();
    for id in [1, 2, 3] {
        cluster.node(id).stall_io = false;
        if cluster.nodes[&id].stalled {
            cluster.resume(id);
            cluster.run_until_idle();
        }
        if !cluster.nodes[&id].up {
            cluster.restart(id);
        }
        if cluster.image.brokers[&id].fenced {
            cluster.unfence(id);
        }
        cluster.run_until_idle();
    }
}

fn run(seed: u64, defects: &[Defect], properties: &str, power_losses: bool) -> Result<(), String> {
    let mut random = Random(seed);
    let mut cluster = Cluster::with(&[1, 2, 3], defects, properties);
    cluster.create_topic(&[1, 2, 3], 2);
    let mut client = Client { sequence: 0, in_flight: None, since_ms: 0, acknowledged: 0 };
    for round in 0..60 {
        client.drive(&mut cluster);
        cluster.advance(10 + random.below(150));
        match random.below(10) {
            0..=2 => inject_fault(&mut cluster, &mut random, power_losses),
            3 => heal_all(&mut cluster),
            _ => {}
        }
        let failed = cluster.nodes.values().find_map(|node| node.fatal.clone());
        check(failed.is_none(), || format!("round {round}: {failed:?}"))?;
    }
    heal_all(&mut cluster);
    for _ in 0..60 {
        client.drive(&mut cluster);
        cluster.advance(100);
    }
    // Without new writes, the followers learn the final high watermark.
    cluster.advance(3_000);
    let leader = cluster.partition().leader;
    let values = cluster.consume(leader);
    let acknowledged = client.acknowledged;
    let expected: Vec<String> = (0..values.len()).map(|value| format!("v{value}")).collect();
    check(values == expected, || format!("expected each value once and in order, got {values:?}"))?;
    check(values.len() >= acknowledged, || {
        format!("{acknowledged} values were acknowledged, but only these are left: {values:?}")
    })?;
    check(acknowledged >= 20, || {
        format!("expected at least 20 acknowledged values, got {acknowledged}")
    })?;
    check(cluster.isr() == [1, 2, 3], || {
        format!("expected ISR [1, 2, 3], got {:?}", cluster.isr())
    })?;
    for id in [1, 2, 3] {
        let (replica, expected) = (cluster.offsets(id), cluster.offsets(leader));
        check(replica == expected, || {
            format!("offsets differ: {replica:?} on {id}, {expected:?} on leader {leader}")
        })?;
        let equal = segments(&cluster, id) == segments(&cluster, leader);
        check(equal, || format!("the logs of {id} and {leader} differ"))?;
    }
    Ok(())
}

fn check(holds: bool, otherwise: impl FnOnce() -> String) -> Result<(), String> {
    if holds { Ok(()) } else { Err(otherwise()) }
}

/// The content of a replica's segments.
fn segments(cluster: &Cluster, node: i32) -> Vec<u8> {
    let disk = &cluster.nodes[&node].disk;
    let logs = disk.paths().filter(|path| path.starts_with("orders-0/") && path.ends_with(".log"));
    logs.flat_map(|path| disk.content(path).unwrap_or_default().to_vec()).collect()
}

#[test]
fn acknowledged_records_survive_crashes_stalls_and_disconnections() {
    for seed in 0..60 {
        assert_eq!(run(seed, &[], "", false), Ok(()), "seed {seed}");
    }
}

#[test]
fn with_a_sync_for_each_batch_they_survive_power_losses_too() {
    for seed in 100..160 {
        let properties = "log.flush.interval.messages=1\n";
        assert_eq!(run(seed, &[], properties, true), Ok(()), "seed {seed}");
    }
}

/// The random schedules detect seeded defects.
#[test]
#[ignore = "a long test"]
fn seeded_defects_are_detected() {
    for defect in [
        Defect::AckBeforeIsr,
        Defect::TruncateToHighWatermark,
        Defect::NoEpochFencing,
        Defect::ForgetProducerState,
        Defect::HighWatermarkByMajority,
    ] {
        let caught = (0..200).any(|seed| run(seed, &[defect], "", false).is_err());
        assert!(caught, "{} was not detected by any of 200 schedules", defect.name());
    }
}

#[test]
#[ignore = "a long test"]
fn thousands_of_schedules() {
    for seed in 1_000..6_000 {
        for (properties, power_losses) in [("", false), ("log.flush.interval.messages=1\n", true)] {
            assert_eq!(
                run(seed, &[], properties, power_losses),
                Ok(()),
                "seed {seed} {power_losses}"
            );
        }
    }
}
