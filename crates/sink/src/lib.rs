//! Sinks: tasks that push statuses to other systems. Each has a bounded queue, and none can hold up
//! probing.
//!
//! `alertmanager` and `webhook` decide what a receiver has to be told, from the present state in
//! `observed`, and `messages` from the incidents. `delivery` keeps that on disk until the receiver has it.

pub(crate) mod alertmanager;
mod config;
pub(crate) mod consul;
pub(crate) mod dead_mans_switch;
mod delivery;
mod farewell;
pub(crate) mod links;
pub(crate) mod messages;
pub(crate) mod observed;
pub(crate) mod outboxes;
pub(crate) mod recipients;
pub(crate) mod samples;
pub(crate) mod selection;
mod stall;
#[cfg(test)]
pub(crate) mod testing;
#[cfg(test)]
mod tests;
pub(crate) mod webhook;

pub(crate) use config::{AlertingConfig, Hook, WebhookConfig};

pub use crate::compat::file::{Alerting, Webhook};
