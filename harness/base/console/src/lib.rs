//! What the process exchanges with its user: text, progress, signals and the exit code.
#![allow(clippy::disallowed_methods, reason = "the time budget of a night is real time")]

mod browser;
mod exit;
mod interrupt;
mod progress;
pub mod terminal;

pub use browser::Browser;
pub use exit::{Exit, Refused};
pub use interrupt::Interrupt;
pub use progress::{Progress, ProgressMode};
