//! The risks of the brokers and of the controller quorum.

use crate::risk::{OBSERVED, Remedy, Risk, Rule, named};
use crate::snapshot::{ELR, MIN_ISR, Quorum, Snapshot, UNCLEAN};
use crate::twin::{Twin, round_up_to_odd};
use judge::guarantee::majority;
use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

/// Settings whose names begin so must be equal on all brokers: they decide whether records are
/// accepted, replicated and kept. Others, such as addresses and numbers of threads, may differ.
const UNIFORM_PREFIXES: [&str; 22] = [
    MIN_ISR,
    UNCLEAN,
    "auto.create.topics.enable",
    "broker.session.timeout.ms",
    "controlled.shutdown.enable",
    "default.replication.factor",
    "inter.broker.protocol.version",
    "log.cleaner.delete.retention.ms",
    "log.cleaner.enable",
    "log.cleanup.policy",
    "log.flush.interval.",
    "log.message.",
    "log.retention.",
    "message.max.bytes",
    "offsets.retention.minutes",
    "offsets.topic.",
    "producer.id.expiration.ms",
    "replica.lag.time.max.ms",
    "share.coordinator.state.topic.",
    "transaction.max.timeout.ms",
    "transaction.state.log.",
    "transactional.id.expiration.ms",
];

pub(super) fn risks<'a>(snapshot: &Snapshot) -> Vec<Risk<'a>> {
    let mut risks = vec![
        without_controller(snapshot),
        down(snapshot),
        without_rack(snapshot),
        without_elr(snapshot),
        with_temporary_logs(snapshot),
    ];
    if let Quorum::Kraft(voters) = &snapshot.quorum {
        risks.extend([no_spare_voter(voters), quorum_in_one_rack(snapshot, voters)]);
    }
    let settings = snapshot.brokers.values().filter_map(|broker| broker.settings.as_ref());
    let names: BTreeSet<&String> = settings.flat_map(BTreeMap::keys).collect();
    for name in names {
        if UNIFORM_PREFIXES.iter().any(|prefix| name.starts_with(prefix)) {
            risks.push(differing(snapshot, name));
        }
    }
    risks.into_iter().flatten().collect()
}

/// A risk that is a present state of the cluster, with a manual fix. `None`: `names` is empty.
fn observed<'a>(rule: Rule, names: Vec<String>, cause: &str, fix: &str) -> Option<Risk<'a>> {
    (!names.is_empty()).then(|| Risk {
        rule,
        cause: cause.into(),
        subjects: named(names),
        remedy: Remedy::Manual(fix.into()),
        twin: OBSERVED,
    })
}

fn without_controller<'a>(snapshot: &Snapshot) -> Option<Risk<'a>> {
    let Quorum::Unreachable(brokers) = &snapshot.quorum else { return None };
    let brokers = Vec::from_iter(brokers.iter().map(i32::to_string)).join(", ");
    let cause = format!(
        "requests to broker {brokers} succeed, except those for the controller: the quorum has no \
         majority, or its leader is stalled or cut off from the brokers"
    );
    let fix = "Start the controllers that are down, and check the network to them. Do not stop a \
               broker until then: it cannot start without a controller.";
    observed(Rule::NoActiveController, vec!["controller quorum".into()], &cause, fix)
}

fn down<'a>(snapshot: &Snapshot) -> Option<Risk<'a>> {
    let brokers = snapshot.brokers.keys().filter(|id| snapshot.is_down(**id));
    let mut names: Vec<String> = brokers.map(|id| format!("broker {id}")).collect();
    if let Quorum::Kraft(voters) = &snapshot.quorum {
        let silent = voters.iter().filter(|(id, is_up)| !**is_up && !snapshot.is_down(**id));
        names.extend(silent.map(|(id, _)| format!("controller {id}")));
    }
    let cause = "not among the live brokers, or not fetching from the quorum leader";
    let fix = "Start the nodes. If a broker is retired, reassign its replicas and unregister it.";
    observed(Rule::NodeDown, names, cause, fix)
}

fn without_rack<'a>(snapshot: &Snapshot) -> Option<Risk<'a>> {
    let lacks_rack = |id: &i32| !snapshot.racks.is_empty() && !snapshot.racks.contains_key(id);
    let names = snapshot.live_brokers().filter(lacks_rack).map(|id| format!("broker {id}"));
    let fix = "Set broker.rack, restart these brokers one at a time, and audit again.";
    observed(Rule::RackMissing, names.collect(), "only other brokers have broker.rack", fix)
}

fn with_temporary_logs<'a>(snapshot: &Snapshot) -> Option<Risk<'a>> {
    let is_temporary = |path: &str| {
        ["/tmp", "/var/tmp", "/dev/shm"].iter().any(|root| Path::new(path.trim()).starts_with(root))
    };
    let brokers = snapshot.brokers.iter().filter(|(_, broker)| {
        let paths = broker.setting("log.dirs").or(broker.setting("log.dir"));
        paths.is_some_and(|paths| paths.split(',').any(is_temporary))
    });
    let names = brokers.map(|(id, _)| format!("broker {id}")).collect();
    let fix = "One broker at a time: stop it, move its data to a persistent disk, and set \
               log.dirs. Accept the risk if a persistent volume is mounted there.";
    observed(Rule::TemporaryLogDirs, names, "log.dirs is in a temporary directory", fix)
}

fn differing<'a>(snapshot: &Snapshot, name: &str) -> Option<Risk<'a>> {
    let mut values: BTreeMap<&str, Vec<String>> = BTreeMap::new();
    for (id, broker) in snapshot.brokers.iter().filter(|(_, broker)| broker.settings.is_some()) {
        values.entry(broker.setting(name).unwrap_or("not set")).or_default().push(id.to_string());
    }
    if values.len() < 2 {
        return None;
    }
    let values = values.iter().map(|(value, ids)| format!("{value} on broker {}", ids.join(", ")));
    let cause = format!("{name} is {}", values.collect::<Vec<_>>().join("; "));
    let fix = "Give it the same value in each broker's file, and delete dynamic values of single \
               brokers.";
    observed(Rule::SettingsDiffer, vec![name.to_string()], &cause, fix)
}

fn without_elr<'a>(snapshot: &Snapshot) -> Option<Risk<'a>> {
    (snapshot.has_elr == Some(false)).then(|| Risk {
        rule: Rule::ElrDisabled,
        cause: format!(
            "{ELR}=0 (KIP-966). Enabling it makes the controller's {MIN_ISR} the default of all \
             brokers, so audit again afterwards"
        ),
        subjects: named(["all topics"]),
        remedy: Remedy::Tool("kafka-features.sh", format!("upgrade --feature {ELR}=1")),
        twin: Ok(Twin::last_replica_standing()),
    })
}

fn no_spare_voter<'a>(voters: &BTreeMap<i32, bool>) -> Option<Risk<'a>> {
    let (count, up) = (voters.len(), voters.values().filter(|is_up| **is_up).count());
    let fix = match count {
        ..3 => {
            "Run three controllers. In a dynamic quorum (KIP-853), add each with \
                `kafka-metadata-quorum.sh add-controller`."
        }
        _ => "Start the controllers that are down.",
    };
    // One more voter fails. After the fix, it is the only one that is down.
    let (down_now, down_if_fixed) = ((count - up + 1).min(count), 1);
    (up <= majority(count)).then(|| Risk {
        rule: Rule::NoSpareVoter,
        cause: format!("voters: {count}, up: {up}, needed for a majority: {}", majority(count)),
        subjects: named(["controller quorum"]),
        remedy: Remedy::Manual(fix.into()),
        twin: Ok(Twin::voters_down(count, down_now, down_if_fixed)),
    })
}

fn quorum_in_one_rack<'a>(snapshot: &Snapshot, voters: &BTreeMap<i32, bool>) -> Option<Risk<'a>> {
    let ids: Vec<i32> = voters.keys().copied().collect();
    let (count, most) = (ids.len(), snapshot.most_in_one_rack(&ids));
    // The fix spreads an odd number of voters evenly over three racks.
    let most_if_fixed = round_up_to_odd(count).div_ceil(3);
    (snapshot.rack_count() > 1 && most > 1 && count - most < majority(count)).then(|| Risk {
        rule: Rule::QuorumInOneRack,
        cause: format!("{most} of {count} voters are in one rack"),
        subjects: named(["controller quorum"]),
        remedy: Remedy::Manual("Spread three or five controllers evenly over three racks.".into()),
        twin: Ok(Twin::voters_down(count, most, most_if_fixed)),
    })
}
