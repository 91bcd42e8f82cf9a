//! Derives everything that a report says from the records of a run, while it runs ([`live`]) or
//! from its directory ([`stored`]).
//!
//! [`verdict`] combines the checker, the judge, [`measure`], [`metrics`] and [`replicas`].
//! [`lost_records`], [`nearby`] and [`excerpts`] add the evidence that explains a finding.
//! [`mirror`] joins the results of two clusters and of the mirror between them.

pub mod excerpts;
pub mod live;
pub mod lost_records;
pub mod measure;
pub mod metrics;
pub mod mirror;
pub mod nearby;
mod objectives;
mod outage_incidents;
pub mod program;
pub mod replicas;
pub mod stored;
mod tiers;
pub mod verdict;
