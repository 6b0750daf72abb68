//! Tests of the whole crate from outside.

#![warn(clippy::cognitive_complexity)]
#![allow(clippy::unwrap_used, reason = "a test that cannot go on may panic")]

mod access;
mod blackbox;
mod bounds;
mod braked;
mod cli;
mod client;
mod config;
#[cfg(target_os = "linux")]
mod consumers;
mod daemon;
mod datacenters;
mod decisions;
mod dial;
mod discovery;
mod dns;
mod doubt;
mod durable;
mod example;
mod expectations;
mod explain;
mod exposed;
mod fixture;
mod heartbeats;
mod incidents;
mod limits;
mod lock;
mod maintenance;
mod notifications;
mod public_api;
mod registry;
#[cfg(target_os = "linux")]
mod rejected;
mod remote;
mod secrets;
#[cfg(target_os = "linux")]
mod sockets;
#[path = "../support/lib.rs"]
mod support;
mod tidy;
mod tls;
