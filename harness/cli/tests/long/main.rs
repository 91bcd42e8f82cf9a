//! Tests that take too long for the default suite: every fault on every target, every way to kill
//! the harness, groups and transactions under faults, and every seeded defect on real processes.
//!
//! `cargo xtask test --long` runs them. Each test covers one subject on one target, and can be run
//! by name: `cargo xtask test --long links::lost_responses`.
#![allow(clippy::disallowed_methods, reason = "a test runs processes and waits for them")]

mod absent;
mod audit;
mod client_faults;
mod clocks;
mod cluster;
mod compare;
mod conformance;
#[allow(dead_code, reason = "the tests of the protocol use the rest")]
#[path = "../protocol/connection.rs"]
mod connection;
mod crash_loops;
mod defects;
mod disks;
mod effects;
mod explore;
mod failover;
#[path = "../support/cluster.rs"]
mod fixture;
mod foreign;
mod groups;
mod guide;
mod history;
mod hosts;
mod kafka_target;
mod kfake;
mod killed;
mod limits;
mod links;
mod local_ssh;
mod many_hosts;
mod metrics;
mod mirror;
mod mirror_releases;
mod mirror_workers;
mod networks;
mod nights;
mod own_settings;
mod power;
mod programs;
mod racks;
mod rehearsal;
mod releases;
mod replicas;
mod rootless;
mod run;
#[path = "../support/sandbox.rs"]
mod sandbox;
mod secured;
mod share_groups;
#[path = "../support/shipped_driver.rs"]
mod shipped_driver;
mod shipped_drivers;
mod shrink;
mod streams;
mod supervised;
mod tiered_storage;
mod topics;
mod unsupervised;
#[path = "../support/verdict.rs"]
mod verdict;
mod voters;
mod watch;
mod zookeeper;
