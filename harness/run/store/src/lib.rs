//! The files of stored runs: their directories, `run.json`, and histories
//! (docs/reference/run-directory.md).

mod directory;
pub mod history_file;
pub mod quarantine;
pub mod run_record;
mod spill;
mod versioned;

pub use directory::{
    CLUSTER_B, MIRROR_FAULTS, MIRROR_HISTORY, PROGRAM, PROGRAM_HISTORY, REPLICAS, RunDir, Store,
    program_log, replace_file, write_line,
};
pub use spill::FileSpill;
pub use versioned::read_versioned;
