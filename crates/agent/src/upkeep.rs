//! What is done to the daemon's own registrations from time to time. Each part is one loop.

pub mod maintenance;
mod reap;
mod stale;
pub mod sweep;
pub mod tag_expiry;

pub(crate) use self::stale::StaleMarker;
pub use self::{reap::Reaper, sweep::Sweeper, tag_expiry::TagExpiry};
