//! Translates a plan's cluster, topic and workload into a scenario.
//! Each [`fault`] is translated when the plan's nemesis has chosen its time and its nodes.
//!
//! Nodes, properties, topic, acks, idempotence, rate and times are those of the plan. Client
//! settings that a real run takes from its librdkafka profile have the same values here. A matrix
//! is not supported; each of its cells is a plan.

mod faults;

pub use faults::fault;

use crate::schedule::{
    Cluster, Consumer, Disk, GroupProtocol, Network, Phases, Producer, SCHEMA, SESSION_TIMEOUT_MS,
    Scenario, ShareConsumer, Topic, Transactions,
};
use model::fault::Role;
use model::settings::Commits;
use plan::{Controllers, Plan, WorkloadName};

/// Network and disk latencies of a laptop, without random faults: the plan injects them.
const NETWORK: Network = Network {
    delay_us_min: 30,
    delay_us_mean: 50,
    split_frames: true,
    reset_per_million: 0,
    clog_per_million: 0,
    clog_ms_max: 1,
    dial_timeout_ms: 1_000,
};
const DISK: Disk = Disk {
    cached_us_min: 5,
    cached_us_mean: 10,
    sync_us_min: 300,
    sync_us_mean: 500,
    sector_bytes: 4096,
    unsynced_survives_percent: 50,
    stall_per_million: 0,
    stall_ms_max: 1,
};
/// The group of plans with the workloads `groups` and `share-groups`.
pub const GROUP: &str = "g0";
/// Sends per second if the plan does not set a rate.
const RATE: u64 = 10_000;

/// Why the plan cannot be simulated. `None`: it can.
pub fn refusal(plan: &Plan) -> Option<String> {
    if plan.program.is_some() {
        return Some("cannot simulate a program of your own: use `highwater run`".into());
    }
    if plan.mirror.is_some() {
        return Some("cannot simulate a mirror between two clusters: use `highwater run`".into());
    }
    if !plan.workload.client.is_built_in() {
        return Some(format!(
            "cannot simulate the client `{}`: the simulation has only model clients; remove \
             `client`, or use `highwater run`",
            plan.workload.client
        ));
    }
    if !plan.application.sources.is_empty() {
        return Some("cannot simulate an application's clients: remove [application]".to_owned());
    }
    if plan.target.racks.is_some() || !plan.workload.consumer_racks.is_empty() {
        return Some(
            "cannot simulate racks: remove `racks`, `consumer_racks` and faults that target a rack"
                .to_owned(),
        );
    }
    if plan.target.round_trip.is_some_and(|round_trip| round_trip.0 > plan::Millis(0)) {
        return Some("cannot simulate a `round_trip`: use --set round_trip=one-zone".to_owned());
    }
    let sizes = plan.workload.record_bytes;
    if plan.workload.topics > 1 || sizes.least != sizes.most {
        return Some(
            "cannot simulate several `topics` or a range of `record_bytes`: use `highwater run`"
                .to_owned(),
        );
    }
    if plan.workload.bursts.is_some() {
        return Some("cannot simulate `burst` and `idle`: use `highwater run`".to_owned());
    }
    if plan.workload.name.copies_records() {
        return Some(format!(
            "cannot simulate the workload {} with a plan; `highwater sim` without a plan has such \
             clients",
            plan.workload.name.as_str()
        ));
    }
    use WorkloadName::{Groups, Queue, ShareGroups, Transactions};
    if !matches!(plan.workload.name, Queue | Groups | Transactions | ShareGroups) {
        return Some(format!(
            "cannot simulate the workload {}: it has no model clients; use `highwater run`",
            plan.workload.name.as_str()
        ));
    }
    if !plan.workload.name.has_group() && plan.uses_role(&Role::Coordinator) {
        return Some(format!(
            "cannot simulate the role `coordinator` with the workload {}: \
             only the workloads groups and share-groups have a simulated coordinator",
            plan.workload.name.as_str()
        ));
    }
    // A fault comes first, because it may be the reason for the default of a key.
    if let Some(reason) = plan.faults().find_map(|planned| fault(planned, 1, &[]).err()) {
        return Some(reason);
    }
    let key = untranslated_key(plan)?;
    Some(format!("cannot simulate `{key}` with a plan: remove it, or use `highwater run`"))
}

/// A key that [`scenario`] does not translate, and to which the plan gives another value than the
/// simulation has.
fn untranslated_key(plan: &Plan) -> Option<&'static str> {
    let commits = plan.workload.commits;
    let keys = [
        ("target.quorum", !plan.target.quorum.is_static()),
        ("target.log_dirs", plan.target.log_dirs > 1),
        ("topic.replicas", !plan.topic.replicas.is_empty()),
        ("workload.commits", commits.is_some_and(|commits| commits != Commits::After)),
        ("objectives", !plan.objectives.is_empty()),
    ];
    keys.into_iter().find_map(|(key, differs)| differs.then_some(key))
}

/// The plan's scenario, without faults.
pub fn scenario(plan: &Plan, seed: u64) -> Scenario {
    let brokers = u16::try_from(plan.target.nodes).expect("a plan has few nodes");
    let dedicated = match plan.target.controllers {
        Controllers::Combined => 0,
        Controllers::Dedicated(count) => u16::try_from(count).expect("a plan has few controllers"),
    };
    let workload = &plan.workload;
    let rate = workload.rate.per_second.unwrap_or(RATE).max(1);
    let producers = u64::from(workload.producers.max(1));
    let mut properties: std::collections::BTreeMap<String, String> = plan
        .target
        .profile
        .properties()
        .iter()
        .map(|(key, value)| ((*key).to_owned(), (*value).to_owned()))
        .collect();
    properties.extend(plan.node_properties());
    let producer = Producer {
        topic: 0,
        acks: workload.acks,
        idempotence: workload.idempotence,
        retries: workload.retries,
        in_flight_requests_max: workload.in_flight,
        send_every_us: (producers * 1_000_000 / rate).max(1),
        batch_records_max: 500,
        record_bytes: u32::try_from(workload.record_bytes.most.0).unwrap_or(u32::MAX),
        request_timeout_ms: 1_500,
        delivery_timeout_ms: 20_000,
        retry_backoff_ms: 20,
        metadata_refresh_ms: 100,
        compression: 0,
        first_sequence: 0,
        burst_records: 0,
        aborts_after_timeout: false,
        transactions: (workload.name == WorkloadName::Transactions).then(|| Transactions {
            records_max: workload.transaction_records.unwrap_or(1),
            abort_percent: (workload.aborts.unwrap_or(0.0) * 100.0) as u8,
            epoch_per_transaction: false,
            timeout_ms: 20_000,
        }),
    };
    let consumer = Consumer {
        topic: 0,
        group: (workload.name == WorkloadName::Groups).then(|| GROUP.to_owned()),
        fetch_wait_ms: 100,
        fetch_bytes_max: 1 << 20,
        request_timeout_ms: 2_000,
        metadata_refresh_ms: 100,
        lag_every_ms: 0,
        session_timeout_ms: SESSION_TIMEOUT_MS,
        protocol: match workload.group_protocol {
            Some(model::settings::GroupProtocol::Consumer) => GroupProtocol::Consumer,
            _ => GroupProtocol::Classic,
        },
        switches_protocol: false,
        is_static: false,
        fetch_bytes_min: None,
        rack: None,
    };
    let share_consumer = ShareConsumer {
        topic: 0,
        group: GROUP.to_owned(),
        fetch_wait_ms: consumer.fetch_wait_ms,
        records_max: 500,
        process_ms: 1,
        release_percent: 2,
        reject_percent: 1,
        request_timeout_ms: consumer.request_timeout_ms,
        metadata_refresh_ms: consumer.metadata_refresh_ms,
    };
    let (consumers, share_consumers) = match workload.name {
        WorkloadName::ShareGroups => (0, workload.consumers as usize),
        _ => (workload.consumers as usize, 0),
    };
    Scenario {
        schema: SCHEMA.to_owned(),
        seed,
        defects: plan.target.defects.clone(),
        exceeds_promise: true,
        check_invariants: true,
        phases: Phases {
            faults_ms: plan.time.baseline.0 + plan.time.run.0,
            liveness_ms: plan.time.settle.0 + plan.time.heal.0,
            left_out: Vec::new(),
        },
        cluster: Cluster {
            brokers,
            dedicated_controllers: dedicated,
            combined_controllers: brokers,
            dynamic_quorum: false,
            observers: 0,
            racks: 0,
            properties,
            clock_drift_ppm: Vec::new(),
        },
        network: NETWORK,
        disk: DISK,
        topics: vec![Topic {
            name: plan.topic.name.clone(),
            partitions: plan.topic.partitions,
            replication_factor: plan.topic.replication_factor,
            properties: plan.topic.all_properties(),
        }],
        groups: Default::default(),
        producers: vec![producer; producers as usize],
        consumers: vec![consumer; consumers],
        share_consumers: vec![share_consumer; share_consumers],
        copiers: Vec::new(),
        operator: None,
        faults: Vec::new(),
    }
}
