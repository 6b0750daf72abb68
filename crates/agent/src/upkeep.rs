//! What is done to the daemon's own registrations from time to time. Each part is one loop.

pub(crate) mod maintenance;
mod reap;
mod stale;
pub(crate) mod sweep;
pub(crate) mod tag_expiry;

pub(crate) use self::{reap::Reaper, stale::StaleMarker, sweep::Sweeper, tag_expiry::TagExpiry};
