//! What every part of a running daemon relies on: supervised tasks, the log and metrics.

pub mod build;
pub(crate) mod etcd;
pub(crate) mod files;
pub mod log;
pub mod metrics;
pub(crate) mod outbound;
pub(crate) mod printable;
pub mod tasks;
pub mod traces;
