//! The command line: types only. clap generates the parser, the help and the shell completions from
//! them.
#![allow(rustdoc::broken_intra_doc_links, reason = "help texts name tables, such as [target]")]

use crate::output::{JsonArgs, OpenArgs, OutputArgs, StoreArgs};
use crate::plan_options::{
    ApplicationArgs, ClusterArgs, ClusterBArgs, KafkaArgs, MIRROR, MirrorMakerArgs, PlanOptions,
    PropertiesArgs, SetArgs, SoftwareArgs,
};
use clap::{ArgGroup, Args, Parser, Subcommand, ValueEnum};
use plan::Millis;
use std::num::NonZeroUsize;
use std::path::PathBuf;
use std::time::Duration;

const EXAMPLES: &str = "\
Examples:
  highwater run --open                           run the default plan, and show its report
  highwater compare                              compare the cost of durability settings
  highwater audit --bootstrap kafka-1:9092       find the risks of your topics, only by reading
  highwater app --input a --output b -- COMMAND  test whether your program loses records

Exit codes: 0 held or not promised, 1 a promise was broken, 2 unknown, 3 could not run,
4 an objective was missed, 64 invalid usage or plan, 70 a bug in highwater, 130 SIGINT,
143 SIGTERM (after both signals, all faults are healed and the history is kept).";

/// Tests with fault injection whether a Kafka-protocol cluster keeps every acknowledged write
#[derive(Debug, Parser)]
#[command(name = "highwater", version, after_help = EXAMPLES, max_term_width = 100)]
#[command(subcommand_required = false, arg_required_else_help = false)]
pub struct Cli {
    #[command(subcommand)]
    pub command: Command,
    /// Increase log verbosity (-v, -vv)
    #[arg(short, long, global = true, action = clap::ArgAction::Count)]
    pub verbose: u8,
    /// Print only the result
    #[arg(short, long, global = true)]
    pub quiet: bool,
}

#[derive(Debug, Subcommand)]
pub enum Command {
    /// Run load and faults on a cluster, and judge whether it kept its promises (default)
    Run(RunArgs),
    /// Test whether your own program loses or repeats records while its cluster fails
    App(AppArgs),
    /// Find the failures that would lose records or stop writes on a running cluster; only reads
    Audit(AuditArgs),
    /// Check durability and availability during an upgrade or a maintenance; injects no fault
    Watch(WatchArgs),
    /// Write a cluster file and a nightly job for a running cluster; only reads
    Init(InitArgs),
    /// Judge stored runs or check histories, offline
    Check(CheckArgs),
    /// Convert histories between file formats
    #[command(subcommand)]
    History(HistoryCommand),
    /// Write the reports of a stored result again, or show them
    Report(ReportArgs),
    /// Reduce a broken run to a short plan, and measure how often that reproduces the failure
    Shrink(ShrinkArgs),
    /// Show what each durability setting loses and costs under the same faults
    Compare(CompareArgs),
    /// Search for bugs without a plan: choose each fault from the state of the cluster
    Explore(ExploreArgs),
    /// Run plans within a time budget, and write one page about all nights
    Nightly(NightlyArgs),
    /// Run the bundled broker under thousands of random fault schedules, in simulated time
    Sim(SimArgs),
    /// Start, inspect or stop a cluster of bundled brokers
    #[command(subcommand)]
    Cluster(ClusterCommand),
    /// Run one bundled broker in the foreground
    Broker(BrokerArgs),
    /// Build the driver of a client library, for example for an image
    #[command(subcommand)]
    Driver(DriverCommand),
    /// List plans, recipes, faults, roles, checks, defects, targets, workloads or runs
    List(ListArgs),
    /// Check this machine, rehearse a plan on a cluster, or clean up after a crash
    Doctor(DoctorArgs),
    /// Print a completion script for a shell
    Completions { shell: clap_complete::Shell },
    /// Write the manual pages into an existing directory
    #[command(hide = true)]
    Man { directory: PathBuf },
    /// Run a command of `highwater app`, and end its processes when the input ends
    #[command(hide = true)]
    Keep {
        #[arg(last = true, required = true)]
        command: Vec<String>,
    },
}

#[derive(Debug, Subcommand)]
pub enum DriverCommand {
    /// Build a shipped driver unless it is in ~/.cache/highwater, and print its program's path
    Build {
        /// java, java:VERSION or franz-go
        name: String,
        /// Take the jars of `java` from this directory, which contains libs/*.jar
        #[arg(long, value_name = "DIR")]
        kafka_home: Option<PathBuf>,
        /// Copy the driver into this new or empty directory, for images and other machines
        #[arg(long, value_name = "DIR")]
        out: Option<PathBuf>,
    },
}

#[derive(Clone, Debug, Args)]
pub struct RunArgs {
    /// Plan file, or name of a shipped plan (`highwater list plans`)
    pub plan: Option<String>,
    /// Seed of the fault schedule; the same seed gives the same schedule [default: random]
    #[arg(long)]
    pub seed: Option<u64>,
    /// Enable a seeded defect of the bundled broker (`highwater list defects`), by default with the
    /// plan that provokes it
    #[arg(long, value_name = "NAME")]
    pub defect: Option<String>,
    /// Duration of load and faults, instead of the plan's time.run
    #[arg(long, value_name = "DURATION")]
    pub time: Option<Millis>,
    /// Print the resolved plan and its fault schedule without running it
    #[arg(long)]
    pub dry_run: bool,
    /// Exit with 1 also for a loss of records that the settings did not promise to keep
    #[arg(long, value_enum, value_name = "WHAT")]
    pub fail_on: Option<FailRunOn>,
    /// Keep the nodes' data even if no promise was broken
    #[arg(long)]
    pub keep_data: bool,
    #[command(flatten)]
    pub options: PlanOptions,
    #[command(flatten)]
    pub output: OutputArgs,
}

const INPUT: &str = "Input (one of the first four)";
const OUTPUTS: &str = "Where the records must arrive";
const PROGRAM: &str = "The program";
const APP_HELP: &str = "\
The program gets the cluster's address in $KAFKA_BOOTSTRAP_SERVERS, by {bootstrap}, or at --port.
Commands, paths, URLs and --config may have these placeholders:
  {bootstrap}  the addresses of the brokers    {instance}  the instance's number, from 1
  {dir}        an empty directory for it       {port}      a free port for it
  {config}     its copy of --config

Example:
  highwater app --input orders --output invoices -- java -jar billing.jar";

#[derive(Clone, Debug, Args)]
#[command(after_help = APP_HELP)]
pub struct AppArgs {
    /// Write the records to this topic
    #[arg(long, value_name = "TOPIC", help_heading = INPUT)]
    pub input: Option<String>,
    /// Append each record to this file, as a line: {dir}/in.log
    #[arg(long, value_name = "PATH", help_heading = INPUT)]
    pub input_file: Option<String>,
    /// POST each record to this URL; a status of 2xx acknowledges it
    #[arg(long, value_name = "URL", help_heading = INPUT)]
    pub input_http: Option<String>,
    /// Run this shell command for each {record}; the exit code 0 acknowledges it
    #[arg(long, value_name = "COMMAND", help_heading = INPUT)]
    pub input_command: Option<String>,
    /// The text of a record, with {id} and optionally {key} and {time}
    /// [default: {"id":"{id}","key":"{key}"}]
    #[arg(long, value_name = "TEMPLATE", help_heading = INPUT)]
    pub record: Option<String>,
    /// Records a second [default: 20/s]
    #[arg(long, value_name = "N/s", help_heading = INPUT)]
    pub rate: Option<String>,

    /// Every record's id must reach these topics
    #[arg(long = "output", value_name = "TOPIC,…", value_delimiter = ',', help_heading = OUTPUTS)]
    pub output_topics: Vec<String>,
    /// Every record's id must be in what this shell command prints, with a line for each row
    #[arg(long, value_name = "COMMAND", help_heading = OUTPUTS)]
    pub output_command: Option<String>,
    /// A record in this topic is not lost
    #[arg(long, value_name = "TOPIC", help_heading = OUTPUTS)]
    pub dead_letter: Option<String>,
    /// How often each record must be in each output [default: at-least-once]
    #[arg(long, help_heading = OUTPUTS)]
    #[arg(value_parser = ["at-least-once", "exactly-once", "at-most-once"])]
    pub promise: Option<String>,
    /// The records of each key must also keep their order
    #[arg(long, help_heading = OUTPUTS)]
    pub ordered: bool,

    /// Start it so many times [default: 1]
    #[arg(long, value_name = "N", help_heading = PROGRAM)]
    pub instances: Option<u32>,
    /// A template of its configuration file; {config} is the copy with the placeholders replaced
    #[arg(long, value_name = "FILE", help_heading = PROGRAM)]
    pub config: Option<String>,
    /// Make the cluster reachable at this port of localhost too: 9092
    #[arg(long, help_heading = PROGRAM)]
    pub port: Option<u16>,
    /// Create these further topics for it
    #[arg(long, value_name = "TOPIC,…", value_delimiter = ',', help_heading = PROGRAM)]
    pub topic: Vec<String>,
    /// It is stuck after this time without progress [default: 90s]
    #[arg(long, value_name = "DURATION", help_heading = PROGRAM)]
    pub patience: Option<String>,

    /// Add an outage of this length. Java's producer gives up after 120s, and librdkafka after 300s
    #[arg(long, value_name = "DURATION", num_args = 0..=1, default_missing_value = "150s")]
    pub long_outage: Option<String>,
    /// Seed of the fault schedule [default: random]
    #[arg(long)]
    pub seed: Option<u64>,
    /// Print the plan, for `run`, `compare` and `nightly`, without running it
    #[arg(long)]
    pub dry_run: bool,
    /// Keep the nodes' data even if no promise was broken
    #[arg(long)]
    pub keep_data: bool,
    /// The program with its arguments. It must stay in the foreground
    #[arg(last = true, required = true)]
    pub command: Vec<String>,
    #[command(flatten)]
    pub set: SetArgs,
    #[command(flatten)]
    pub software: SoftwareArgs,
    #[command(flatten)]
    pub output: OutputArgs,
}

#[derive(Clone, Debug, Args)]
#[command(group = ArgGroup::new("running").args(["bootstrap", "cluster"]).required(true))]
pub struct WatchArgs {
    /// End after this time, unless the command or Ctrl-C ends the watch earlier [default: 12h]
    #[arg(long, value_name = "DURATION")]
    pub time: Option<Millis>,
    /// Serve Prometheus metrics at this address: 0.0.0.0:9464
    #[arg(long, value_name = "HOST:PORT")]
    pub metrics: Option<String>,
    /// Exit with 1 also for a loss of records that the settings did not promise to keep
    #[arg(long, value_enum, value_name = "WHAT")]
    pub fail_on: Option<FailRunOn>,
    /// Do not delete the watched topic at the end
    #[arg(long)]
    pub keep_data: bool,
    /// Start this command when the load is steady, and watch until it has ended
    #[arg(last = true)]
    pub command: Vec<String>,
    #[command(flatten)]
    pub set: SetArgs,
    #[command(flatten)]
    pub cluster: ClusterArgs,
    #[command(flatten)]
    pub application: ApplicationArgs,
    #[command(flatten)]
    pub output: OutputArgs,
}

#[derive(Clone, Debug, Args)]
pub struct ExploreArgs {
    /// The time for all rounds; one that has begun is completed
    #[arg(long, value_name = "DURATION", value_parser = duration, default_value = "30m")]
    pub budget: Duration,
    /// What to test: replication, client, tiers or mirror [default: what the other options name,
    /// or else replication]
    #[arg(long)]
    pub subject: Option<campaigns::exploration::Subject>,
    /// Seed of the drawn settings and steps [default: random]
    #[arg(long)]
    pub seed: Option<u64>,
    /// Enable a seeded defect of the bundled broker; it does not change what is drawn
    #[arg(long, value_name = "NAME")]
    #[arg(conflicts_with_all = ["target", "kafka", "kafka_home", "bootstrap", "cluster"])]
    pub defect: Option<String>,
    /// Inject only these faults. A running cluster gets network faults, and faults through your own
    /// commands, only if they are named here
    #[arg(long, value_name = "NAME,…", value_delimiter = ',')]
    pub faults: Vec<String>,
    /// Print the plan of one round, with the faults that it may choose, without running it
    #[arg(long)]
    pub dry_run: bool,
    #[command(flatten)]
    pub set: SetArgs,
    #[command(flatten)]
    pub software: SoftwareArgs,
    #[command(flatten)]
    pub cluster: ClusterArgs,
    #[command(flatten)]
    pub application: ApplicationArgs,
    #[command(flatten)]
    pub mirror_maker: MirrorMakerArgs,
    #[command(flatten)]
    pub output: OutputArgs,
}

#[derive(Clone, Debug, Args)]
pub struct NightlyArgs {
    /// Plan files, or names of shipped plans; every cell of a matrix runs
    #[arg(required = true)]
    pub plans: Vec<String>,
    /// The night ends within this time
    #[arg(long, value_name = "DURATION", value_parser = duration, default_value = "2h")]
    pub budget: Duration,
    /// Spend the rest of the budget on `highwater explore`
    #[arg(long)]
    pub explore: bool,
    /// Inject only these faults in the exploration
    #[arg(long, value_name = "NAME,…", value_delimiter = ',', requires = "explore")]
    pub faults: Vec<String>,
    /// Send the summary to a web hook (as JSON) or to a shell command (as its input)
    #[arg(long, value_name = "URL|COMMAND")]
    pub notify: Vec<String>,
    /// Write Prometheus metrics to this file, or push them: http://HOST:9091/metrics/job/highwater
    #[allow(rustdoc::bare_urls, reason = "a help text")]
    #[arg(long, value_name = "FILE|URL")]
    pub metrics: Vec<String>,
    /// Exit with 1 also for this: a loss of records that the settings did not promise to keep, or a
    /// risk that the audit finds
    #[arg(long, value_enum, value_name = "WHAT", value_delimiter = ',')]
    pub fail_on: Vec<FailOn>,
    /// Risks and findings that do not change the exit code, each with a reason and a date
    #[arg(long, value_name = "FILE")]
    pub accepted: Option<String>,
    /// Keep the histories and logs of this many nights; of older ones only the reports stay
    #[arg(long, value_name = "NIGHTS", default_value_t = 14)]
    pub keep: usize,
    /// Print what would run, in this order, without running it
    #[arg(long)]
    pub dry_run: bool,
    #[command(flatten)]
    pub options: PlanOptions,
    #[command(flatten)]
    pub output: OutputArgs,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub enum FailOn {
    Loss,
    Risk,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub enum FailAuditOn {
    KnownBug,
}

/// A single run has no audit, and so no risks.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub enum FailRunOn {
    Loss,
}

#[derive(Clone, Debug, Args)]
#[command(group = ArgGroup::new("platform").args(["kubernetes", "containers"]))]
#[command(group = ArgGroup::new("place").required(true).multiple(true))]
pub struct InitArgs {
    /// The directory for the files; none is overwritten
    #[arg(value_name = "DIR", default_value = "nightly")]
    pub directory: PathBuf,
    /// Look for a StatefulSet or Strimzi's pods in this namespace of kubectl's current context
    #[arg(long, value_name = "NAMESPACE", group = "place")]
    pub kubernetes: Option<String>,
    /// Look for containers on this machine
    #[arg(long, value_name = "PROGRAM", group = "place", value_parser = ["docker", "podman"])]
    pub containers: Option<String>,
    /// The addresses that the job uses [default: those that the pods or containers advertise]
    #[arg(long, value_name = "HOST:PORT,…", group = "place", value_delimiter = ',')]
    #[arg(visible_alias = "bootstrap-server")]
    pub bootstrap: Vec<String>,
    /// Look into the pods or containers whose names begin so [default: those that look like Kafka]
    #[arg(long, value_name = "PREFIX,…", requires = "platform", value_delimiter = ',')]
    pub name: Vec<String>,
    /// TLS and SASL from a client.properties of Kafka's tools; its content is not copied
    #[arg(long, value_name = "FILE")]
    pub command_config: Option<PathBuf>,
    /// The name that the CronJob's image will have in your registry
    #[arg(long, value_name = "NAME", requires = "kubernetes")]
    pub image: Option<String>,
}

#[derive(Clone, Debug, Args)]
#[command(group = ArgGroup::new("running").args(["bootstrap", "cluster"]).required(true))]
#[command(group = ArgGroup::new("b").args(["bootstrap_b", "cluster_b"]).requires("mirror_prefix"))]
#[command(mut_arg("command_config_b", |arg| arg.requires("b")))]
#[command(mut_arg("kafka", |arg| arg.requires("prove")))]
#[command(mut_arg("kafka_home", |arg| arg.requires("prove")))]
pub struct AuditArgs {
    /// Risks and findings that do not change the exit code, each with a reason and a date
    #[arg(long, value_name = "FILE")]
    pub accepted: Option<String>,
    /// The brokers' exact release of Apache Kafka, for the list of known bugs [default: the range
    /// that they report]
    #[arg(long, value_name = "VERSION")]
    pub release: Option<known_bugs::Release>,
    /// Also exit with 1 for a known bug that may lose data, unless it is accepted
    #[arg(long, value_enum, value_name = "WHAT", conflicts_with = "without")]
    pub fail_on: Option<FailAuditOn>,
    /// Answer whether these can be taken down now, together: broker=2, controller=9, rack=a
    #[arg(long, value_name = "KIND=NAME", value_delimiter = ',', conflicts_with = "prove")]
    pub without: Vec<audit::Without>,
    /// Show each risk and its fix on a local twin; nothing is injected into the audited cluster
    #[arg(long)]
    pub prove: bool,
    #[command(flatten)]
    pub cluster: ClusterArgs,
    #[command(flatten)]
    pub properties: PropertiesArgs,
    #[command(flatten)]
    pub cluster_b: ClusterBArgs,
    /// Audit cluster B, and compare each copy with its source. PREFIX: what the mirror puts before
    /// the names of topics, such as "A."; "" if it keeps them
    #[arg(long, value_name = "PREFIX", requires = "b", help_heading = MIRROR)]
    pub mirror_prefix: Option<String>,
    #[command(flatten)]
    pub twins: KafkaArgs,
    #[command(flatten)]
    pub output: OutputArgs,
}

#[derive(Clone, Debug, Args)]
pub struct CompareArgs {
    /// Plan file with a [matrix], or name of a shipped one
    pub plan: Option<String>,
    /// Seed of the fault schedule of the first trial; each further one adds 1 [default: random]
    #[arg(long)]
    pub seed: Option<u64>,
    /// How often each cell runs. With fewer than 3, no difference in cost counts
    #[arg(long, default_value_t = 3, value_parser = clap::value_parser!(u32).range(1..=100))]
    pub trials: u32,
    /// Shorten the timeouts and the faults of the default comparison, and leave out its rising
    /// load. It then shows which settings lose records, but not how many they lose in production
    #[arg(long, conflicts_with = "plan")]
    pub quick: bool,
    /// The most columns that run at the same time, on small clusters of bundled brokers [default:
    /// by the number of processors]
    #[arg(long, value_name = "N")]
    pub jobs: Option<NonZeroUsize>,
    /// Estimate downtime and lost records a year from the failure rates, write rate and SLO in this
    /// file (docs/guide/year.md)
    #[arg(long, value_name = "FILE")]
    pub year: Option<String>,
    /// Print the runs without starting them
    #[arg(long)]
    pub dry_run: bool,
    #[command(flatten)]
    pub options: PlanOptions,
    #[command(flatten)]
    pub output: OutputArgs,
}

#[derive(Clone, Debug, Args)]
#[command(mut_arg("overrides", |arg| arg.requires("plan")))]
pub struct SimArgs {
    /// Simulate the cluster, load and faults of this plan. Without it, every seed runs a random
    /// schedule
    pub plan: Option<String>,
    /// Run only the schedule of this seed
    #[arg(long, conflicts_with = "seeds")]
    #[arg(value_parser = clap::value_parser!(u64).range(..u64::MAX))]
    pub seed: Option<u64>,
    /// Run the schedules of these seeds, excluding the last: 0..1000
    #[arg(long, value_name = "A..B", value_parser = seeds)]
    pub seeds: Option<Seeds>,
    /// Run schedules for this time: 90s, 10m, 8h
    #[arg(long, value_name = "DURATION", value_parser = duration)]
    pub budget: Option<Duration>,
    /// Number of schedules to run in parallel [default: one per core]
    #[arg(long, value_name = "N")]
    pub jobs: Option<NonZeroUsize>,
    /// Enable a seeded defect of the broker (`highwater list defects`), and stop at the first
    /// schedule that detects it
    #[arg(long, value_name = "NAME")]
    pub defect: Option<String>,
    /// Run one schedule from a file and print its timeline
    #[arg(
        long,
        value_name = "FILE",
        conflicts_with_all = ["plan", "seed", "seeds", "defect", "budget"]
    )]
    pub replay: Option<PathBuf>,
    /// Judge only what clients observe, as a real run does, without invariants on the brokers'
    /// internal state
    #[arg(long)]
    pub clients_only: bool,
    /// Print how often the schedules reached each state
    #[arg(long)]
    pub states: bool,
    /// Store the first failure of each check as it is, without shrinking it
    #[arg(long)]
    pub no_shrink: bool,
    #[command(flatten)]
    pub set: SetArgs,
    #[command(flatten)]
    pub json: JsonArgs,
    #[command(flatten)]
    pub store: StoreArgs,
}

/// A property of a broker.
#[derive(Clone, Debug)]
pub struct Property {
    pub name: String,
    pub value: String,
}

impl std::str::FromStr for Property {
    type Err = &'static str;

    fn from_str(argument: &str) -> Result<Property, Self::Err> {
        let (name, value) = argument
            .split_once('=')
            .ok_or("expected KEY=VALUE, for example log.segment.bytes=1048576")?;
        Ok(Property { name: name.trim().into(), value: value.trim().into() })
    }
}

/// Seeds from one number to before another.
#[derive(Clone, Debug)]
pub struct Seeds(pub std::ops::Range<u64>);

fn seeds(text: &str) -> Result<Seeds, String> {
    let read = |number: &str| number.trim().parse::<u64>().ok();
    let range = text.split_once("..").and_then(|(from, to)| Some(read(from)?..read(to)?));
    match range {
        Some(range) if !range.is_empty() => Ok(Seeds(range)),
        _ => Err("expected two numbers and the first one smaller, as in 0..1000".to_owned()),
    }
}

fn duration(text: &str) -> Result<Duration, String> {
    let millis: Millis = text.parse()?;
    Ok(Duration::from_millis(millis.0))
}

#[derive(Clone, Debug, Args)]
pub struct CheckArgs {
    /// Run directories or history files (.hwh, .jsonl, or .edn from Jepsen's Kafka workload)
    #[arg(required = true)]
    pub runs: Vec<PathBuf>,
    /// EDN: how consumers got their partitions, which determines what counts as an anomaly
    #[arg(long, value_enum, default_value_t = ViaChoice::Assign)]
    pub via: ViaChoice,
    /// EDN: ignore write-write dependencies, so that cycles of write-read dependencies are invalid
    #[arg(long)]
    pub no_ww_deps: bool,
    /// EDN: the topics' cleanup policy, which the history does not record
    #[arg(long, value_enum)]
    pub cleanup: Option<CleanupChoice>,
    /// Number of files to check in parallel [default: one per core]
    #[arg(long, value_name = "N")]
    pub jobs: Option<NonZeroUsize>,
    #[command(flatten)]
    pub json: JsonArgs,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub enum ViaChoice {
    Assign,
    /// Consumer groups: a rebalance may move a consumer between its polls
    Subscribe,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub enum CleanupChoice {
    Delete,
    Compact,
}

#[derive(Clone, Debug, Subcommand)]
pub enum HistoryCommand {
    /// Convert a history; the file extensions select the formats: .hwh, .jsonl (JSON Lines), .edn
    /// (Jepsen)
    Convert {
        /// History file to read
        from: PathBuf,
        /// File to write; an existing file is not overwritten
        to: PathBuf,
    },
}

#[derive(Clone, Debug, Args)]
pub struct ShrinkArgs {
    /// Directory of a broken run
    pub run: PathBuf,
    /// Which failure, if the run has several; new ones come before known ones
    #[arg(long, value_name = "NUMBER", default_value_t = 1)]
    pub failure: usize,
    /// The time for all trials
    #[arg(long, value_name = "DURATION", value_parser = duration, default_value = "30m")]
    pub budget: Duration,
    /// How often the short plan runs at the end, and on each release
    #[arg(long, default_value_t = 5, value_parser = clap::value_parser!(u32).range(1..=100))]
    pub trials: u32,
    /// Also run the short plan on these releases of Apache Kafka: 3.9.1,4.3.1
    #[arg(long, value_name = "VERSION,…", value_delimiter = ',')]
    pub releases: Vec<String>,
    /// Provoke the failure on the cluster of --cluster or --bootstrap, although it could also lose
    /// records of other topics
    #[arg(long)]
    pub allow_repeated_failures: bool,
    /// Print the failure and the plan of its faults, without running anything
    #[arg(long)]
    pub dry_run: bool,
    #[command(flatten)]
    pub options: PlanOptions,
    #[command(flatten)]
    pub output: OutputArgs,
}

#[derive(Clone, Debug, Args)]
pub struct ReportArgs {
    /// Directory of a run, a comparison, an audit, an exploration or the nights
    pub run: PathBuf,
    /// Print the report in this format on stdout instead of writing all files
    #[arg(long, value_enum, conflicts_with = "open")]
    pub format: Option<ReportFormat>,
    /// For a comparison: estimate downtime and lost records a year from the assumptions in this
    /// file (docs/guide/year.md)
    #[arg(long, value_name = "FILE")]
    pub year: Option<String>,
    #[command(flatten)]
    pub open: OpenArgs,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub enum ReportFormat {
    Html,
    Json,
    Junit,
    Markdown,
    Text,
}

#[derive(Clone, Debug, Subcommand)]
pub enum ClusterCommand {
    /// Start a cluster; returns when all brokers are registered
    Up {
        /// Number of brokers
        #[arg(long, default_value_t = 3, value_parser = clap::value_parser!(u32).range(1..=9))]
        nodes: u32,
        /// Number of dedicated controllers; with 0 every broker is also a controller
        #[arg(long, default_value_t = 0, value_parser = clap::value_parser!(u32).range(0..=5))]
        controllers: u32,
        /// Number of log directories of each broker
        #[arg(long, default_value_t = 1, value_parser = clap::value_parser!(u32).range(1..=16))]
        log_dirs: u32,
        /// Print the bootstrap servers and each node's pid, ports and directory as JSON on stdout
        #[arg(long)]
        json: bool,
        /// Set a broker property, by Kafka's name
        #[arg(long = "property", value_name = "KEY=VALUE")]
        properties: Vec<Property>,
        /// Enable a seeded defect of the broker (`highwater list defects`)
        #[arg(long, value_name = "NAME")]
        defect: Option<String>,
        /// Use Kafka's default timeouts instead of short ones
        #[arg(long)]
        kafka_defaults: bool,
        #[command(flatten)]
        store: StoreArgs,
    },
    /// Show the cluster's processes, quorum, leaders and ISRs
    Status {
        /// Print the state as JSON on stdout
        #[arg(long)]
        json: bool,
        #[command(flatten)]
        store: StoreArgs,
    },
    /// Stop the cluster and delete its data
    Down {
        #[command(flatten)]
        store: StoreArgs,
    },
}

#[derive(Clone, Debug, Args)]
pub struct BrokerArgs {
    /// The broker's server.properties
    #[arg(long, value_name = "FILE", required_unless_present = "list_properties")]
    pub config: Option<PathBuf>,
    /// Clock file to follow instead of the machine's wall clock; runs with clock faults create one
    /// for each node
    #[arg(long, value_name = "FILE", hide_short_help = true)]
    pub clock: Option<PathBuf>,
    /// Print all supported properties with their defaults
    #[arg(long)]
    pub list_properties: bool,
}

#[derive(Clone, Debug, Args)]
pub struct ListArgs {
    /// What to list; without it, the possible values are printed
    #[arg(value_enum)]
    pub what: Option<ListSubject>,
    #[command(flatten)]
    pub json: JsonArgs,
    #[command(flatten)]
    pub store: StoreArgs,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub enum ListSubject {
    Plans,
    Recipes,
    Faults,
    Roles,
    Checks,
    Defects,
    Targets,
    Workloads,
    Runs,
}

#[derive(Clone, Debug, Args)]
pub struct DoctorArgs {
    /// Rehearse this plan, without its faults, on the running cluster that it, --cluster or
    /// --bootstrap describes
    pub plan: Option<String>,
    /// Remove what interrupted runs have left behind: processes, mounts, network namespaces,
    /// control groups. With a plan also on its cluster: faults, topics, the lock
    #[arg(long)]
    pub clean: bool,
    /// Allow faults again on the cluster with this id, after you have checked it. `doctor` without
    /// arguments lists the quarantines
    #[arg(long, value_name = "CLUSTER_ID", conflicts_with_all = ["clean", "plan"])]
    pub lift_quarantine: Option<String>,
    /// Only try to create network namespaces with a packet filter, and print why that fails
    #[arg(long, hide = true)]
    pub try_packet_filter: bool,
    #[command(flatten)]
    pub options: PlanOptions,
    #[command(flatten)]
    pub json: JsonArgs,
    #[command(flatten)]
    pub store: StoreArgs,
}
