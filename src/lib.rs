//! `rollcall` is a health-check daemon with a Consul-compatible service registry. It knows which
//! instances are registered, probes each of them on time, judges the results, and publishes their
//! statuses.
//!
//! **List** who exists → **schedule** when to ask → **probe** → **judge** the answer → **tell**.
//!
//! ```text
//!  LIST                              SCHEDULE      PROBE     JUDGE                  TELL
//!
//!  API, configuration ─┐                                     judge
//!                      ├─▶ agent ──▶ scheduler ──▶ probe ──▶ monitor ──▶ agent ──▶ store ─┬─▶ api
//!  source ─────────────┘                                    (observed)        (published) └─▶ sink
//! ```
//!
//! Registrations are written to the store before they are probed. Consumers only see what is in the
//! store; observed statuses are available separately.
//!
//! The modules below are listed by layer: each uses only those above it.

#![cfg_attr(
    feature = "kubernetes",
    allow(
        clippy::cognitive_complexity,
        reason = "kube turns on a feature of `tracing` with which each line logged counts many \
                  times; tests/run.sh also lints without it"
    )
)]
#![cfg_attr(
    not(feature = "kubernetes"),
    allow(dead_code, reason = "some parts of sources and sinks serve Kubernetes only")
)]

pub mod model;

mod net;

pub mod judge;
pub mod probe;

pub mod runtime;

mod outbound;

pub mod monitor;
pub mod store;

mod definition;
pub mod scheduler;

pub mod source;

pub mod agent;
pub mod sink;

mod cluster;
#[cfg(feature = "kubernetes")]
mod kubernetes;

pub mod api;

pub mod daemon;

pub mod cli;

mod compat;
#[doc(hidden)]
pub use compat::*;

#[cfg(test)]
mod testing;
