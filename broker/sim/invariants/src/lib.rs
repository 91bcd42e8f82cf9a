//! Invariants of a simulated cluster's internal state. Each one has its own file, with its source.
//!
//! Guarantees: an invariant gets every change right after the step that caused it, and sees all
//! nodes as of their last step. Losses that injected faults can explain are no violations
//! (`view::committed` tracks which copies still count). Nodes are never modified. A violation need
//! not be visible to clients: the checker judges that.
//!
//! The simulation must call [`Invariants::started`] before the first step of a process,
//! [`Invariants::completed`] before a node gets the result of a storage operation,
//! [`Invariants::received`] before it gets a frame, [`Invariants::stepped`] after every step,
//! [`Invariants::resumed`] when a stopped process continues, [`Invariants::shown`] for what
//! consumers see, [`Invariants::ended`] when a process ends, and then [`Invariants::lost`] if a
//! fault destroyed data on its disk.
//!
//! - `driver` updates the `view` of the cluster after each step, and publishes each `event`.
//! - `checks` has the invariants, which subscribe to events.

mod checks;
mod driver;
mod event;
#[cfg(test)]
mod fixture;
#[cfg(test)]
mod tests;
mod view;

pub use driver::{Invariants, Violation};
pub use view::Files;
pub use view::committed::PermittedLoss;
pub use view::replica_logs::is_end_of_move;
pub use view::share_states::ShareState;
pub use view::state::{LogId, Loss};
