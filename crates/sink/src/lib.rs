//! Sinks: tasks that push statuses to other systems. Each has a bounded queue, and none can hold up
//! probing.
//!
//! `alertmanager` and `webhook` decide what a receiver has to be told, from the present state in
//! `observed`, and `messages` from the incidents. `delivery` keeps that on disk until the receiver has it.
//!
//! This crate is internal to `rollcall`, and promises nothing to other programs.

pub mod alertmanager;
mod config;
pub mod consul;
pub mod dead_mans_switch;
mod delivery;
mod farewell;
pub mod links;
pub mod messages;
pub mod observed;
pub mod outboxes;
pub mod recipients;
pub mod samples;
pub mod selection;
mod stall;
#[cfg(any(test, feature = "testing"))]
pub mod testing;
#[cfg(test)]
mod tests;
pub mod webhook;
mod witness;

pub use config::{AlertingConfig, AlertmanagerConfig, Hook, WebhookConfig};
