//! Tests of the real program that measure real time, or that have to keep a short timeout. A busy
//! machine can fail them, so they run alone:
//!
//! ```text
//! cargo build --examples && cargo test --test timed -- --test-threads 1
//! ```

#![warn(clippy::cognitive_complexity)]
#![allow(clippy::unwrap_used, reason = "a test that cannot go on may panic")]

mod balancing;
#[path = "../it/fixture.rs"]
mod fixture;
mod gate;
mod hostile;
mod lock;
#[path = "../support/lib.rs"]
mod support;
mod timeouts;
