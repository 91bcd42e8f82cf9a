//! Series of runs: the [`comparison`] of settings, the [`nights`] of `highwater nightly`, an
//! [`exploration`], and the trials that [`shrink`] a [`failure`].
//! [`plans`] loads their plans, and that of a single run, and fits them to the cluster.
//! [`audits`] stores the audit of a cluster, and runs the twins that prove its findings.
#![allow(clippy::disallowed_methods, reason = "seeds and time budgets come from real clocks")]

mod application;
pub mod audits;
pub mod comparison;
pub mod exploration;
pub mod failure;
mod files;
pub mod nights;
pub mod plans;
pub mod shrink;
pub mod starting_corpus;
mod verdict;
