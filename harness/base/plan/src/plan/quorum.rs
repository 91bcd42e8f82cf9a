//! The metadata quorum of a target: static or dynamic, and its nodes. Changes of the voters during
//! a run are in `nemesis/quorum`.

use super::{Controllers, Target};
use serde::Serialize;

/// Where the voters of the metadata quorum are defined.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize)]
#[serde(rename_all = "kebab-case")]
pub enum Quorum {
    /// In each node's configuration (`controller.quorum.voters`); they cannot be changed.
    #[default]
    Static,
    /// In the quorum's own log (KIP-853); voters can be added and removed.
    Dynamic,
}

impl Quorum {
    /// Whether the voters cannot be changed during a run.
    pub fn is_static(&self) -> bool {
        *self == Quorum::Static
    }
}

impl Target {
    /// The number of dedicated controllers, `c1` and so on: first the voters at the beginning of
    /// the run, then the observers.
    pub fn dedicated_controllers(&self) -> u32 {
        self.dedicated_voters().saturating_add(self.observers)
    }

    /// The number of dedicated controllers that are voters at the beginning of the run.
    pub fn dedicated_voters(&self) -> u32 {
        match self.controllers {
            Controllers::Combined => 0,
            Controllers::Dedicated(count) => count,
        }
    }
}
