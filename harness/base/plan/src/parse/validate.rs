//! Checks a plan and fills in its defaults.
//!
//! Everything that is rejected here cannot occur in a [`Plan`]. All problems of a plan are reported
//! together.

mod access;
mod application;
mod clients;
mod clocks;
mod consumers;
mod drivers;
mod external;
mod faults;
mod holds;
mod links;
mod load;
mod mirror;
mod mix;
mod parameters;
mod program;
mod ranges;
mod readers;
mod recipes;
mod replace;
mod tiering;
mod topics;
mod voters;
mod workers;

use super::locator::Locator;
use super::raw::*;
use crate::plan::*;
use crate::present::Application;
use crate::problem::{PlanError, Problem};
use crate::units::{Bytes, Millis, Rate, SizeRange};
use model::settings::{Acks, Commits};
use std::collections::BTreeMap;

/// librdkafka's default.
const RETRIES_DEFAULT: u32 = 2_147_483_647;
/// An idempotent producer guarantees order up to this number of requests in flight.
pub(super) const IDEMPOTENT_IN_FLIGHT_MAX: u32 = 5;
/// How often a group member leaves and another one joins.
const CHURN_DEFAULT: Millis = Millis(5_000);
/// An instance of Kafka Streams has to start its virtual machine, and to restore its state.
const STREAMS_CHURN_DEFAULT: Millis = Millis(20_000);
/// Records in one transaction, at most.
const TRANSACTION_RECORDS_DEFAULT: u32 = 10;
/// The share of transactions that the workload aborts.
const ABORTS_DEFAULT: f64 = 0.1;
/// The heap of an Apache Kafka node: enough for a small topic, and small enough for several nodes
/// on one machine.
const HEAP_DEFAULT: Bytes = Bytes(400 << 20);
/// Below this, a node runs out of memory while it starts.
const HEAP_BYTES_MIN: u64 = 128 << 20;
const LOG_DIRS_MAX: u32 = 16;
const NODES_MAX: u32 = ranges::NODES.most as u32;
/// Voters in a quorum.
const CONTROLLERS_MAX: u32 = 9;

/// Brokers are named `n1`, `n2`, …, also those that are controllers too.
const BROKER_PREFIX: char = 'n';
/// Dedicated controllers are named `c1`, `c2`, ….
const CONTROLLER_PREFIX: char = 'c';

/// Collects the errors and warnings of one plan.
///
/// Its methods record errors instead of returning them. A `read_…` method turns keys into a value;
/// after an error it returns a substitute or `None`, so that the other keys are checked too. `path`
/// is the location for errors, such as `fault.0.every`.
pub(crate) struct Validator<'a> {
    locator: &'a Locator<'a>,
    /// False for an external cluster that was not asked for its brokers and controllers yet. The
    /// plan is checked again with them.
    knows_cluster: bool,
    /// The cluster whose part of the plan is checked.
    cluster: ClusterName,
    problems: Vec<Problem>,
    warnings: Vec<Problem>,
}

impl<'a> Validator<'a> {
    fn new(target: &RawTarget, locator: &'a Locator<'a>) -> Self {
        let knows_cluster = target.kind != Some(TargetKind::External) || target.nodes.is_some();
        Validator {
            locator,
            knows_cluster,
            cluster: ClusterName::A,
            problems: Vec::new(),
            warnings: Vec::new(),
        }
    }

    fn error(&mut self, path: &str, message: impl Into<String>, help: impl Into<String>) {
        self.problems.push(self.problem(path, message.into(), help.into()));
    }

    fn warn(&mut self, path: &str, message: impl Into<String>, help: impl Into<String>) {
        self.warnings.push(self.problem(path, message.into(), help.into()));
    }

    /// An empty `help` means none. The `[target]` of cluster B is `[mirror.target]` in the file.
    fn problem(&self, path: &str, message: String, help: String) -> Problem {
        let is_of_b = self.cluster == ClusterName::B && path.starts_with("target");
        let path = if is_of_b { &format!("mirror.{path}") } else { path };
        self.locator.problem(path, message, Some(help).filter(|help| !help.is_empty()))
    }
}

/// Validates a plan and fills in its defaults. Returns the plan and its warnings.
pub(crate) fn resolve(
    mut raw: RawPlan,
    locator: &Locator<'_>,
) -> Result<(Plan, Vec<Problem>), PlanError> {
    let mut validator = Validator::new(&raw.target, locator);
    match raw.schema {
        Some(SCHEMA) => {}
        Some(other) => validator.error(
            "schema",
            format!("unsupported schema {other}"),
            format!("use schema = {SCHEMA}, the only one that this version of highwater supports"),
        ),
        None => validator.error("", "`schema` is missing", "add the line: schema = 1"),
    }
    validator.check_cluster_keys(&raw);
    if raw.mirror.is_some() && !raw.objectives.is_empty() {
        let help = "remove [objectives]; verdict.json has the RPO and the RTO of the mirror";
        validator.error("objectives", "objectives apply to a plan with one cluster", help);
    }
    if raw.mirror.is_some() && raw.program.take().is_some() {
        let message = "a plan cannot have both a program and a mirror";
        validator.error("program", message, "remove [mirror] or [program]");
    }
    let plan = match raw.mirror.take() {
        Some(mirror) => validator.read_mirrored_plan(raw, mirror),
        None => validator.read_plan(raw),
    };
    let has_faults = plan.clusters().any(|(_, plan)| plan.faults().next().is_some())
        || plan.mirror.as_ref().is_some_and(|mirror| mirror.drill.is_some());
    if !has_faults && validator.problems.is_empty() {
        let help = "add a [[fault]], a [[recipe]] or a [[mix]]";
        validator.warn("", "the plan injects no fault, so the verdict will be unknown", help);
    }
    if validator.problems.is_empty() {
        Ok((plan, validator.warnings))
    } else {
        Err(PlanError { problems: validator.problems })
    }
}

pub(crate) fn resolve_target(raw: RawTarget, locator: &Locator<'_>) -> Result<Target, PlanError> {
    let mut validator = Validator::new(&raw, locator);
    let target = validator.read_target(raw);
    let problems = validator.problems;
    if problems.is_empty() { Ok(target) } else { Err(PlanError { problems }) }
}

fn as_text(properties: BTreeMap<String, Property>) -> BTreeMap<String, String> {
    properties.into_iter().map(|(name, value)| (name, value.0)).collect()
}

/// Whether Kafka allows this character in the name of a topic.
fn is_name_character(character: char) -> bool {
    character.is_ascii_alphanumeric() || matches!(character, '-' | '_' | '.')
}

impl Validator<'_> {
    /// The plan of one cluster.
    fn read_plan(&mut self, mut raw: RawPlan) -> Plan {
        let spares = raw.target.spares;
        raw.add_voter_defaults(self.cluster);
        raw.add_tiering_defaults();
        raw.add_long_outage();
        raw.matrix.remove(super::cells::EXCLUDE);
        let has_optional =
            raw.target.optional_faults.unwrap_or(raw.target.kind != Some(TargetKind::External));
        let name = self.read_name(raw.name);
        let target = self.read_target(raw.target);
        let topic = self.read_topic(raw.topic, &target);
        let workload = self.read_workload(raw.workload);
        self.check_consumer_racks(&workload.consumer_racks, &target);
        let time = self.read_time(raw.time, &target, &workload);
        let limits = Limits {
            damaged: raw.limits.damaged.unwrap_or(Damaged::Minority),
            recovery_wait: raw.limits.recovery_wait.unwrap_or(Millis(10_000)),
            others_offline: raw.limits.others_offline.unwrap_or(Millis(30_000)),
            highest_rate: raw.limits.highest_rate,
        };
        let program = raw.program.and_then(|program| self.read_program(program, &target, &topic));
        let mut plan = Plan {
            schema: SCHEMA,
            name,
            about: raw.about.unwrap_or_default(),
            target,
            topic,
            workload,
            time,
            limits,
            objectives: raw.objectives,
            mirror: None,
            program,
            faults: Vec::new(),
            recipes: Vec::new(),
            mixes: Vec::new(),
            application: Application { sources: raw.application, ..Application::default() },
            left_out: None,
            matrix: raw.matrix,
        };
        self.check_application(&plan);
        self.check_placement(&plan);
        self.check_driver(&plan);
        let damaged = plan.limits.damaged.among(plan.target.nodes as usize);
        self.require_consent("limits.damaged", "the plan", damaged, &plan);
        self.add_entries(raw.fault, raw.recipe, raw.mix, has_optional, &mut plan);
        self.check_several_topics(&plan);
        self.check_idle_times(&plan);
        self.check_tiered_topic(&plan);
        self.leave_out_store_faults(&mut plan);
        plan.target.spares = self.read_spares(spares, &plan);
        plan
    }

    /// Adds the faults, recipes and mixes that name the validator's cluster.
    fn add_entries(
        &mut self,
        faults: Vec<RawFault>,
        recipes: Vec<RawRecipe>,
        mixes: Vec<RawMix>,
        has_optional: bool,
        plan: &mut Plan,
    ) {
        let own = self.cluster;
        let is_own = |cluster: Option<ClusterName>| cluster.unwrap_or_default() == own;
        let given = faults.into_iter().enumerate().filter(|(_, raw)| is_own(raw.cluster));
        let given = self.select_faults(given, has_optional, plan).into_iter();
        plan.faults = given
            .filter_map(|(at, raw)| self.read_fault(&format!("fault.{at}"), raw, plan))
            .collect();
        let given = recipes.into_iter().enumerate().filter(|(_, raw)| is_own(raw.cluster));
        plan.recipes = given
            .filter_map(|(at, raw)| self.read_recipe(&format!("recipe.{at}"), raw, plan))
            .collect();
        self.check_total_partitions(plan);
        let given = mixes.into_iter().enumerate().filter(|(_, raw)| is_own(raw.cluster));
        plan.mixes =
            given.filter_map(|(at, raw)| self.read_mix(&format!("mix.{at}"), raw, plan)).collect();
    }

    fn read_name(&mut self, name: Option<String>) -> String {
        let name = name.unwrap_or_default();
        let is_legal = name.chars().all(is_name_character);
        if name.is_empty() {
            let help = "add the line: name = \"…\"; it names the run's directory in store/";
            self.error("name", "`name` is missing", help);
        } else if !is_legal || name.starts_with('.') || name.len() > 100 {
            let message = format!("`{name}` is not a valid name of a plan");
            let help = "use letters, digits, `-`, `_` and `.`, at most 100 characters, \
                        no `.` at the beginning";
            self.error("name", message, help);
        }
        name
    }

    /// Rejects properties that have a key of their own in the section, so that a plan cannot set
    /// the same value twice. `fields`: each property with its key, or "" if highwater sets it.
    fn reject_properties_with_key(
        &mut self,
        section: &str,
        given: &BTreeMap<String, String>,
        fields: &[(&str, &str)],
    ) {
        for (property, field) in fields {
            if given.contains_key(*property) {
                let path = format!("{section}.properties");
                let message = format!("`{property}` cannot be set as a property");
                let help = match *field {
                    "" => "remove it: highwater sets it".to_string(),
                    field => format!("use the key `{field}` in [{section}]"),
                };
                self.error(&path, message, help);
            }
        }
    }

    fn read_target(&mut self, raw: RawTarget) -> Target {
        self.check_external_keys(&raw);
        let is_external = raw.kind == Some(TargetKind::External);
        // The size of an external cluster is known when the plan is about to run. Until then, the
        // plan may use any number of brokers.
        let nodes = raw.nodes.unwrap_or(if is_external { NODES_MAX } else { 3 });
        let nodes_max = if is_external { u32::MAX } else { NODES_MAX };
        if !is_external {
            self.check_range("target.nodes", nodes.into(), "nodes", &ranges::NODES);
        }
        let controllers = raw.controllers.unwrap_or(Controllers::Combined);
        let count = match controllers {
            Controllers::Combined => nodes,
            Controllers::Dedicated(count) => count,
        };
        if is_external {
            // Its quorum is as its operators configured it.
        } else if count > CONTROLLERS_MAX {
            let message = format!("a quorum of {count} controllers is out of range");
            let help = format!("use 1, 3 or 5, and at most {CONTROLLERS_MAX}");
            self.error("target.controllers", message, help);
        } else if count > 0 && count % 2 == 0 {
            let message = format!(
                "a quorum of {count} controllers tolerates no more failures than one of {}",
                count.saturating_sub(1)
            );
            self.warn("target.controllers", message, "use an odd number of controllers");
        }
        let properties = as_text(raw.properties);
        const FIELDS: [(&str, &str); 6] = [
            ("highwater.defects", "defects"),
            ("process.roles", "controllers"),
            ("controller.quorum.voters", "controllers"),
            ("controller.quorum.bootstrap.servers", "quorum"),
            ("broker.rack", "racks"),
            ("log.dirs", "log_dirs"),
        ];
        self.reject_properties_with_key("target", &properties, &FIELDS);
        let kind = raw.kind.unwrap_or(TargetKind::Bundled);
        let defects = raw.defects.unwrap_or_default();
        let is_kafka = kind == TargetKind::Kafka;
        if is_kafka && !defects.is_empty() {
            let message = "only the bundled broker has seeded defects";
            self.error("target.defects", message, "remove `defects`, or set kind = \"bundled\"");
        }
        for (key, given) in [
            ("kafka_home", raw.kafka_home.is_some()),
            ("heap", raw.heap.is_some()),
            ("features", raw.features.is_some()),
        ] {
            if given && !is_kafka {
                let message = format!("`{key}` applies only to Apache Kafka");
                let help = format!("set kind = \"kafka\", or remove `{key}`");
                self.error(&format!("target.{key}"), message, help);
            }
        }
        if raw.heap.is_some_and(|heap| heap.0 < HEAP_BYTES_MIN) {
            let help = format!("use {} or more", Bytes(HEAP_BYTES_MIN));
            self.error("target.heap", "Apache Kafka does not start with such a small heap", help);
        }
        let log_dirs = raw.log_dirs.unwrap_or(1);
        if !(1..=LOG_DIRS_MAX).contains(&log_dirs) {
            let help = format!("use 1 to {LOG_DIRS_MAX}");
            let message = format!("{log_dirs} log directories are out of range");
            self.error("target.log_dirs", message, help);
        }
        let is_bundled = kind == TargetKind::Bundled;
        let profile = if is_bundled { Profile::Fast } else { Profile::KafkaDefaults };
        // Rejected numbers are replaced by the nearest valid ones, because later checks create a
        // name for each node.
        let mut target = Target {
            kind,
            nodes: nodes.clamp(1, nodes_max),
            controllers: match controllers {
                Controllers::Combined => Controllers::Combined,
                Controllers::Dedicated(count) => Controllers::Dedicated(count.min(CONTROLLERS_MAX)),
            },
            profile: raw.profile.unwrap_or(profile),
            defects,
            kafka_home: raw.kafka_home,
            heap: is_kafka.then(|| raw.heap.unwrap_or(HEAP_DEFAULT)),
            features: raw.features.unwrap_or_default(),
            upgrade_to: raw.upgrade_to,
            log_dirs,
            racks: None,
            // Set when the faults are known.
            spares: 0,
            quorum: raw.quorum.unwrap_or_default(),
            observers: raw.observers.unwrap_or(0),
            cuts: raw.cuts,
            round_trip: raw.round_trip,
            properties,
            prefix: self.read_prefix(raw.prefix),
            bootstrap: raw.bootstrap.unwrap_or_default(),
            damaged: raw.damaged,
            unavailable: raw.unavailable.unwrap_or_default(),
            recovery: raw.recovery.or((kind == TargetKind::External).then_some(external::RECOVERY)),
            command_config: raw.command_config,
            durability: raw.durability,
            default_replication_factor: raw.default_replication_factor,
            client: self.read_client_properties(raw.client),
            node: self.read_node_access(raw.node),
            launch: self.read_launch(raw.launch),
        };
        self.limit_observers(&mut target);
        if is_external {
            // Only the cluster knows the names of its nodes.
            target.racks = raw.racks.filter(|racks| !racks.is_empty());
        } else if let Some(lists) = raw.racks {
            let nodes = parameters::node_names(&target);
            target.racks = self.read_racks("target.racks", &lists, &nodes).map(|_| lists);
        }
        target
    }

    fn check_topic_name(&mut self, path: &str, name: &str) {
        let is_legal = name.chars().all(is_name_character);
        if name.len() > 249 || !is_legal || ["", ".", ".."].contains(&name) {
            let message = format!("`{name}` is not a valid topic name");
            let help = "use letters, digits, `-`, `_` and `.`, at most 249 characters";
            self.error(path, message, help);
        }
    }

    fn read_topic(&mut self, raw: RawTopic, target: &Target) -> Topic {
        let name = raw.name.unwrap_or_else(|| "highwater".to_string());
        self.check_topic_name("topic.name", &name);
        let partitions = raw.partitions.unwrap_or(10);
        self.check_range("topic.partitions", partitions.into(), "partitions", &ranges::PARTITIONS);
        let nodes = target.nodes;
        let default_factor = nodes.min(target.default_replication_factor.map_or(3, u32::from));
        let factor = raw.replication_factor.unwrap_or(default_factor as u16);
        if factor == 0 {
            self.error("topic.replication_factor", "`replication_factor` is 0", "use 1 or more");
        } else if u32::from(factor) > nodes && target.kind == TargetKind::External {
            let message =
                format!("{factor} replicas need {factor} brokers, but the cluster has {nodes}");
            let help = format!("use --set topic.replication_factor={nodes}, or a larger cluster");
            self.error("topic.replication_factor", message, help);
        } else if u32::from(factor) > nodes {
            let message = format!(
                "{factor} replicas need {factor} brokers, but [target] has nodes = {nodes}"
            );
            let help = format!("raise nodes to {factor}, or lower replication_factor to {nodes}");
            self.error("topic.replication_factor", message, help);
        }
        let min_insync = raw.min_insync_replicas.unwrap_or(factor.saturating_sub(1).max(1));
        if min_insync == 0 {
            self.error("topic.min_insync_replicas", "`min_insync_replicas` is 0", "use 1 or more");
        } else if min_insync > factor {
            let message = format!(
                "`min_insync_replicas` is {min_insync}, above the replication factor {factor}: \
                 the brokers will refuse every send with acks=all"
            );
            let help = format!("use {factor} or less");
            self.warn("topic.min_insync_replicas", message, help);
        }
        let properties = as_text(raw.properties);
        const FIELDS: [(&str, &str); 2] = [
            ("min.insync.replicas", "min_insync_replicas"),
            ("unclean.leader.election.enable", "unclean"),
        ];
        const FLUSH_FIELDS: [(&str, &str); 2] =
            [("flush.messages", "flush"), ("flush.ms", "flush")];
        self.reject_properties_with_key("topic", &properties, &FIELDS);
        // An external cluster is tested with its own settings, so it gets no defaults. Its topics
        // may also flush in ways that only properties can express.
        let is_local = target.kind != TargetKind::External;
        if is_local || raw.flush.is_some_and(|flush| flush != Flush::None) {
            self.reject_properties_with_key("topic", &properties, &FLUSH_FIELDS);
        }
        Topic {
            name,
            partitions,
            replication_factor: factor,
            replicas: raw.replicas,
            min_insync_replicas: raw.min_insync_replicas.or(is_local.then_some(min_insync)),
            unclean: raw.unclean.or(is_local.then_some(false)),
            flush: raw.flush.unwrap_or(Flush::None),
            tiered: raw.tiered,
            untiered_twin: raw.untiered_twin,
            properties,
        }
    }

    fn read_workload(&mut self, raw: RawWorkload) -> Workload {
        let acks = raw.acks.map_or(Acks::All, |acks| acks.0);
        let idempotence = raw.idempotence.unwrap_or(acks == Acks::All);
        let retries = raw.retries.unwrap_or(RETRIES_DEFAULT);
        let in_flight = raw.in_flight.unwrap_or(IDEMPOTENT_IN_FLIGHT_MAX);
        if idempotence && acks != Acks::All {
            let message =
                format!("idempotence needs acks = \"all\", but acks = \"{}\"", acks.as_str());
            let help = "remove `idempotence`: its default follows `acks`";
            self.error("workload.idempotence", message, help);
        }
        if idempotence && retries == 0 {
            let message = "idempotence needs `retries` of 1 or more";
            self.error("workload.retries", message, "remove `retries`");
        }
        if idempotence && in_flight > IDEMPOTENT_IN_FLIGHT_MAX {
            let message = format!(
                "idempotence guarantees order only up to {IDEMPOTENT_IN_FLIGHT_MAX} requests in \
                 flight"
            );
            let help =
                format!("use {IDEMPOTENT_IN_FLIGHT_MAX} or less, or set idempotence = false");
            self.error("workload.in_flight", message, help);
        }
        let producers = raw.producers.unwrap_or(2);
        let consumers = raw.consumers.unwrap_or(2);
        let rate = raw.rate.unwrap_or(Rate { per_second: Some(1000), is_upper_limit: false });
        for (key, value, what, range) in [
            ("retries", retries, "retries", &ranges::RETRIES),
            ("in_flight", in_flight, "requests in flight", &ranges::IN_FLIGHT),
            ("producers", producers, "producers", &ranges::PRODUCERS),
            ("consumers", consumers, "consumers", &ranges::CONSUMERS),
        ] {
            self.check_range(&format!("workload.{key}"), value.into(), what, range);
        }
        if let Some(per_second) = rate.per_second {
            self.check_range("workload.rate", per_second, "records a second", &ranges::RATE);
        }
        let name = raw.name.as_ref().map_or(WorkloadName::Queue, |name| name.0);
        let is_group = name.has_group();
        let commits_by_itself = name.consumers() == Consumers::Group;
        let is_transactional = name.is_transactional();
        let has_transactions = name.needs_transactions();
        let is_streams = name.consumers() == Consumers::Streams;
        let is_share_group = name.consumers() == Consumers::ShareGroup;
        // Each key, whether the plan has it, whether it applies, and a workload that it applies to.
        let given = [
            ("commits", raw.commits.is_some(), commits_by_itself, "groups"),
            ("churn", raw.churn.is_some(), is_group || is_transactional, "groups"),
            (
                "transaction_records",
                raw.transaction_records.is_some(),
                has_transactions,
                "transactions",
            ),
            ("aborts", raw.aborts.is_some(), has_transactions, "transactions"),
            ("group_protocol", raw.group_protocol.is_some(), is_group && !is_share_group, "groups"),
            (
                "consumer_racks",
                !raw.consumer_racks.is_empty(),
                !is_share_group && !is_streams,
                "queue",
            ),
            ("kafka_home", raw.kafka_home.is_some(), is_streams, "streams"),
        ];
        for (key, is_given, applies, workload) in given {
            if is_given && !applies {
                let message = format!("`{key}` does not apply to the workload `{}`", name.as_str());
                let help = format!("set name = \"{workload}\", or remove `{key}`");
                self.error(&format!("workload.{key}"), message, help);
            }
        }
        if has_transactions {
            self.check_transactions(&raw, name, idempotence);
        }
        if raw.churn.is_some_and(|churn| churn.0 > 0 && churn < ranges::CHURN_MIN) {
            let message = "clients would be replaced before they have done anything";
            let help = format!("use {} or more, or \"0s\" for never", ranges::CHURN_MIN);
            self.error("workload.churn", message, help);
        }
        if is_group && consumers == 0 {
            let message = "a group needs at least one member";
            self.error("workload.consumers", message, "use 1 or more consumers");
        }
        let commits =
            commits_by_itself.then(|| raw.commits.map_or(Commits::After, |commits| commits.0));
        let churn_default = if is_streams { STREAMS_CHURN_DEFAULT } else { CHURN_DEFAULT };
        let churn = (is_group || is_transactional).then(|| raw.churn.unwrap_or(churn_default));
        let properties = as_text(raw.properties);
        const FIELDS: [(&str, &str); 9] = [
            ("acks", "acks"),
            ("request.required.acks", "acks"),
            ("enable.idempotence", "idempotence"),
            ("retries", "retries"),
            ("message.send.max.retries", "retries"),
            ("max.in.flight", "in_flight"),
            ("max.in.flight.requests.per.connection", "in_flight"),
            ("bootstrap.servers", ""),
            ("statistics.interval.ms", ""),
        ];
        self.reject_properties_with_key("workload", &properties, &FIELDS);
        self.reject_security_properties(&properties);
        let record_bytes =
            raw.record_bytes.unwrap_or(SizeRange { least: Bytes(1024), most: Bytes(1024) });
        self.check_record_bytes(record_bytes, properties.contains_key("message.max.bytes"));
        Workload {
            name,
            client: raw.client,
            producers,
            consumers,
            rate,
            bursts: self.read_bursts(raw.burst, raw.idle, rate),
            record_bytes,
            topics: raw.topics.unwrap_or(1),
            acks,
            idempotence,
            retries,
            in_flight,
            commits,
            transaction_records: has_transactions
                .then(|| raw.transaction_records.unwrap_or(TRANSACTION_RECORDS_DEFAULT)),
            aborts: has_transactions.then(|| raw.aborts.unwrap_or(ABORTS_DEFAULT)),
            churn,
            group_protocol: self
                .read_group_protocol(raw.group_protocol.map(|protocol| protocol.0), name),
            consumer_racks: raw.consumer_racks,
            kafka_home: raw.kafka_home,
            properties,
        }
    }

    /// Rejects sizes out of range. `larger`: the plan sets `message.max.bytes` of the clients.
    fn check_record_bytes(&mut self, sizes: SizeRange, larger: bool) {
        use ranges::{LARGE_RECORD_BYTES_MAX, RECORD_BYTES_MAX, RECORD_BYTES_MIN};
        let most = if larger { LARGE_RECORD_BYTES_MAX } else { RECORD_BYTES_MAX };
        let is_outside = |size: &Bytes| !(RECORD_BYTES_MIN..=most).contains(&size.0);
        let Some(record_bytes) = [sizes.least, sizes.most].into_iter().find(is_outside) else {
            return;
        };
        let message = format!("records of {} bytes are out of range", record_bytes.0);
        let help = format!(
            "use {RECORD_BYTES_MIN}B to {RECORD_BYTES_MAX}B; for records of up to {}, set \
             message.max.bytes in [workload.properties] and max.message.bytes in \
             [topic.properties]",
            Bytes(LARGE_RECORD_BYTES_MAX)
        );
        self.error("workload.record_bytes", message, help);
    }

    fn check_transactions(&mut self, raw: &RawWorkload, name: WorkloadName, idempotence: bool) {
        if name.is_transactional() && !idempotence {
            let message = "transactions need idempotence and acks = \"all\"";
            self.error("workload.idempotence", message, "remove `acks` and `idempotence`");
        }
        if let Some(records) = raw.transaction_records {
            let what = "records in a transaction";
            let range = &ranges::TRANSACTION_RECORDS;
            self.check_range("workload.transaction_records", records.into(), what, range);
        }
        if raw.aborts.is_some_and(|share| !(0.0..=1.0).contains(&share)) {
            self.error(
                "workload.aborts",
                "`aborts` is a share of all transactions",
                "use 0.0 to 1.0",
            );
        }
    }

    fn read_time(&mut self, raw: RawTime, target: &Target, workload: &Workload) -> Time {
        let time = Time {
            setup: raw.setup.unwrap_or(Millis(60_000)),
            warm_up: raw.warm_up.unwrap_or(Millis(60_000)),
            baseline: raw.baseline.unwrap_or(Millis(5_000)),
            run: raw.run.unwrap_or(Millis(60_000)),
            heal: raw.heal.unwrap_or(Millis(30_000)).max(target.recovery.unwrap_or(Millis(0))),
            settle: raw.settle.unwrap_or(Millis(60_000)),
            check: raw.check.unwrap_or(Millis(120_000)),
            deadline: raw.deadline.unwrap_or(Millis(1_000)),
            operator: raw.operator,
            throughput: raw.throughput,
        };
        let parts = [
            ("setup", time.setup),
            ("run", time.run),
            ("heal", time.heal),
            ("settle", time.settle),
            ("check", time.check),
            ("deadline", time.deadline),
        ];
        for (part, value) in parts {
            if value.0 == 0 {
                let message = format!("`{part}` is 0");
                self.error(&format!("time.{part}"), message, "use a longer duration");
            }
        }
        if time.run > ranges::RUN_MAX {
            let message = format!("a run of {} is out of range", time.run);
            let help =
                format!("use {} or less, and start further runs with other seeds", ranges::RUN_MAX);
            self.error("time.run", message, help);
        }
        // The longer of the two minimum times applies, with its reason.
        let (least, until) = std::cmp::max(
            (ranges::settle_min(target.profile), "all replicas are in sync"),
            (ranges::settle_min_of_group(target, workload), "a group has replaced a member"),
        );
        if time.settle.0 > 0 && time.settle < least {
            let message = format!(
                "a healthy cluster may take longer than {} until {until}, and would be reported as \
                 broken",
                time.settle
            );
            self.error("time.settle", message, format!("use {least} or more"));
        }
        time
    }
}
