//! The HTTP, gRPC and DNS listeners and everything they serve.
//!
//! Handlers read from the `DaemonView` and never probe themselves; a probe requested by a client runs
//! through [`OnDemand`], which the daemon provides. They change state only through the agent
//! (registrations with this daemon), the store (entries that others are responsible for) and the
//! daemon's own controls ([`ReloadHandle`], `DaemonView::leave`).
//!
//! [`serve::http_on`] and [`serve::grpc_on`] each run one listener until told to stop.
//!
//! This crate is internal to `rollcall`, and promises nothing to other programs.

mod accept;
pub mod auth;
pub mod blackbox;
mod blocking;
mod clients;
pub mod compat;
mod consul;
pub mod dns;
mod drain;
mod error;
pub mod exposition;
mod fired;
mod grpc;
mod gzip;
mod heartbeat;
mod idempotency;
mod limits;
mod listen;
mod middleware;
pub mod native;
mod offload;
mod on_demand;
pub mod overload;
mod owner;
mod params;
mod peer;
mod places;
mod public;
mod reflection;
mod reload;
mod request;
mod revisions;
mod route;
pub mod router;
pub mod serve;
mod socket;
mod state;
#[cfg(test)]
mod tests;
pub mod tls;
mod traced;
mod unknown_keys;
mod view;
mod web;

#[cfg(any(test, fuzzing))]
pub use self::consul::fuzz;

pub use limits::Limits;
pub use listen::Listeners;
pub use listen::{Binding, Listen};
pub use on_demand::{OnDemand, PendingProbe};
pub use reload::{ReloadHandle, ReloadReport, ReloadRequest, ReloadRequests, reload_channel};
pub use view::DaemonView;
pub use view::Readiness;

pub use rollcall_monitor::status_page::StatusPage;
