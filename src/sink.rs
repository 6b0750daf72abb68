//! Sinks: tasks that push statuses to other systems. Each has a bounded queue, and none can hold up
//! probing.

pub(crate) mod alertmanager;
mod config;
pub(crate) mod consul;
mod queue;
#[cfg(feature = "kubernetes")]
pub(crate) mod readiness_gate;
pub(crate) mod webhook;

pub use config::{Alerting, Webhook};
