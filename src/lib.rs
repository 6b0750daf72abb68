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
//! This crate has the daemon and the command line. The other modules come from the inner crates
//! `rollcall-*`, which promise nothing: depend only on this one.

#![warn(missing_debug_implementations, missing_docs, rustdoc::private_intra_doc_links)]

pub mod cli;
mod compat;
pub mod daemon;
mod released;

#[doc(hidden)]
pub use compat::*;
pub use released::*;
