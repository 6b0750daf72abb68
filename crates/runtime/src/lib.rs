//! What every part of a running daemon relies on: supervised tasks, the log and metrics.
//!
//! This crate is internal to `rollcall`, and promises nothing to other programs.

pub mod build;
pub mod cpu;
pub mod file_lock;
pub mod files;
pub mod housekeeping;
pub mod log;
pub mod metrics;
pub mod printable;
pub mod refreshes;
pub mod tasks;
