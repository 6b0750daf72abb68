//! The paths of version 0.1.0, for code outside this crate. An old path is never reused for
//! something else. Old names in a module that kept its path are hidden re-exports there.

#![allow(missing_docs, reason = "the items are documented where they are defined")]

pub use crate::{
    api::dns,
    daemon::config,
    judge::{policy as publish, self_health as doubt},
    model::{clock, compact, duration, share, spelling},
    monitor::events as event,
    runtime::{build, log as telemetry, tasks},
    scheduler::canary as vantage,
    source::consul,
    store::expiry as leases,
};

pub mod metrics {
    pub use crate::{monitor::state::*, runtime::metrics::*};
}

pub mod registry {
    pub use crate::monitor::checks::{checkpoint as snapshot, checkpoint::log as recent, *};
}
