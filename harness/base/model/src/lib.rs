//! The data types that load, faults, checkers, judge and reports exchange.
//!
//! Guarantees: plain data, except for [`random`] and the formats of [`history`]. Names are stable,
//! because they are written to disk. Terms are Jepsen's for operations and anomalies, and Kafka's
//! for everything else.
//!
//! Modules, by the stage of a run that produces their types:
//! - the load: [`history`], [`operation`], [`program`], [`settings`], [`workload`];
//! - the faults: [`fault`], [`evidence`](mod@evidence);
//! - the observation of the cluster: [`admin`], [`cluster`], [`metrics`], [`replicas`],
//!   [`tiers`], [`unrecovered_log`], [`unrecovered_node`];
//! - the analysis: [`facts`], [`finding`], [`loss_timeline`], [`objective`], [`obligation`],
//!   [`outage_incident`], [`outages`], [`premise`], [`text`], [`verdict`].

pub mod admin;
pub mod cluster;
pub mod evidence;
pub mod facts;
pub mod fault;
pub mod finding;
pub mod history;
pub mod loss_timeline;
pub mod metrics;
pub mod objective;
pub mod obligation;
pub mod operation;
pub mod outage_incident;
pub mod outages;
pub mod premise;
pub mod program;
pub mod random;
pub mod replicas;
pub mod settings;
pub mod text;
pub mod tiers;
pub mod unrecovered_log;
pub mod unrecovered_node;
pub mod verdict;
pub mod workload;
