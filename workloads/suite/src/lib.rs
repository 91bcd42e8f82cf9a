//! The workloads of real runs: each is one module in [`workloads`], behind the trait [`Workload`].
//!
//! The other modules are what workloads are built from: the [`Context`] of a run configures
//! clients, a [`Load`] runs them, and [`LogAdmin`] asks the cluster for offsets.
#![allow(clippy::disallowed_methods, reason = "clients run on real threads")]

mod context;
mod driver;
mod group;
mod historical;
mod load;
mod log_admin;
mod reads;
mod settings;
mod workload;
pub mod workloads;

pub use context::{Context, CreatedTopic};
pub use driver::check_driver;
pub use historical::HistoricalReader;
pub use load::{Controls, Load};
pub use log_admin::LogAdmin;
pub use reads::TopicBounds;
pub use settings::Settings;
pub use workload::{Recovery, Workload};
