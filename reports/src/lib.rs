//! Renders the recorded facts and the verdict of a run as HTML, Markdown, JUnit and text for the
//! terminal.
//!
//! Guarantees: rendering never changes a verdict, and the same facts give the same bytes. The HTML
//! file needs no network, server or script, and stays below 2 MB for runs of any size. Text from
//! logs and records is untrusted, and escaped.
//!
//! Modules, from the bottom up:
//! - [`facts`]: the input. [`formatting`], [`count`], `chart` and `style`: what all reports are
//!   made of.
//! - What a run's report says: its [`findings`], grouped by `incident`, its [`outages`], its
//!   `objectives`, the figures of its `mirror` or its `program`, and the `answer`.
//! - Its formats: [`html`], [`markdown`], [`junit`], [`text`].
//! - Reports on many runs: [`compare`], [`nights`], an [`exploration`].
//! - The [`audit`] of a cluster.

pub mod audit;
pub mod compare;
pub mod count;
pub mod exploration;
pub mod facts;
pub mod findings;
pub mod formatting;
pub mod html;
pub mod junit;
pub mod markdown;
pub mod nights;
pub mod outages;
pub mod text;

mod answer;
mod chart;
mod incident;
mod mirror;
mod objectives;
mod program;
pub mod prometheus;
mod style;

pub use incident::violation::{Violation, violations};
