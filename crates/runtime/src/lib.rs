//! What every part of a running daemon relies on: supervised tasks, the log and metrics.

pub mod build;
pub(crate) mod cpu;
pub(crate) mod file_lock;
pub(crate) mod files;
pub(crate) mod housekeeping;
pub mod log;
pub mod metrics;
pub(crate) mod printable;
pub(crate) mod refreshes;
pub mod tasks;

#[doc(hidden)]
pub use crate::compat::moved::runtime::*;
