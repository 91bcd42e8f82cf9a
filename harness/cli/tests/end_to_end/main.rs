//! Runs the binary as a user does: the command line, clusters of real processes, real clients, and
//! faults of each mechanism.
//!
//! The tests take minutes. Every fault on every target, and each of Apache Kafka's own tools, is in
//! the long tests (`cargo xtask test --long`); raw protocol requests are in `protocol`. All modules
//! form one test program, because linking each further one would take long.
#![allow(clippy::disallowed_methods, reason = "a test runs processes and waits for them")]

mod access;
mod application;
mod application_load;
mod audit;
mod cli;
#[path = "../support/cluster.rs"]
mod cluster;
mod compare;
mod defect;
#[path = "../support/dump.rs"]
mod dump;
mod explore;
mod external;
mod foreign;
mod gate;
mod history;
mod init;
mod kafka_tools;
mod killed;
mod launch;
mod mechanisms;
mod mirror;
mod mirror_maker;
mod nights;
mod objectives;
mod obligations;
mod outages;
mod own_driver;
mod paused;
mod program;
mod refused;
mod releases;
mod removed_evidence;
mod run;
#[path = "../support/sandbox.rs"]
mod sandbox;
mod schemas;
mod secrets;
#[path = "../support/shipped_driver.rs"]
mod shipped_driver;
mod shipped_drivers;
mod sim;
mod splits;
mod tiering;
#[path = "../support/kafka_tools.rs"]
mod tools;
#[path = "../support/verdict.rs"]
mod verdict;
mod watch;
