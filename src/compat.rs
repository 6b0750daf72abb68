//! What programs outside this crate were written against, and the daemon does not use any more.
//!
//! Here are old paths, and the released shapes of types that have gone on to grow under other names.
//! Old methods, and the shapes that they take, are in the module `compat` of their type's crate. Each
//! is re-exported where it was. An old path is never reused for something else.
//!
//! New settings go into the daemon's own types:
//!
//! - Of a service, an instance or a list of targets: `ServiceEntry`, `WrittenInstance`,
//!   `DiscoveryEntry`. The running daemon gets them in the metadata of instances, or as a `derived`
//!   setting.
//! - Of a check: `CheckEntry`, and its `over` if `check_defaults` may have them. The running daemon
//!   gets them in the probe's `CommonSettings`, like `critical_latency`.
//! - Of a check or service in Consul's form: the types of `rollcall_definition`.
//! - Of a probe: `HttpSpec`, `GrpcSpec`; of credentials: `AuthSpec`. Their errors have no front.
//! - Of a receiver: `WebhookConfig`, `AlertingConfig`; of `/metrics`: `runtime::metrics::Settings`.
//! - Of the whole file: the list in `daemon/config/settings.rs`; of what the API serves:
//!   `DaemonView`.

#![allow(missing_docs, reason = "the items are documented where they are defined")]

pub(crate) mod file;
pub(crate) mod moved;

#[doc(hidden)]
pub use crate::{
    daemon::config,
    model::{clock, compact, duration, share, spelling},
    monitor::events as event,
    runtime::{build, log as telemetry, tasks},
};

pub mod consul {
    pub use self::validate_meta as vet_meta;
    pub use crate::{compat::moved::consul::*, source::consul::mesh};
}

pub mod dns {
    pub use crate::api::dns::{Incoming as Asking, *};
}

pub mod doubt {
    pub use crate::judge::self_health::{
        Headroom as Room, Reachability as Sight, SelfHealth as Doubt, *,
    };
}

pub mod leases {
    pub use crate::store::expiry::{Expirer as Keeper, *};
}

pub mod metrics {
    pub use crate::{
        monitor::state::{
            CheckState as Slot, ClassState as ClassSlot, Sample as Glance, Stats as Facts, *,
        },
        runtime::metrics::{SelfHealthMetrics as Doubts, *},
    };
}

pub mod publish {
    pub use crate::judge::policy::{
        Groups as Place, HeldBy as Brake, Input as Sight, Policy as Board, *,
    };
}

pub mod registry {
    pub use crate::monitor::checks::{
        CheckSpec as Assigned, CheckTable as Registry, Command as Order, CommandSenders as Orders,
        DirtySet as News, InstanceView as Listed, checkpoint::log as recent, *,
    };

    pub mod snapshot {
        pub use crate::monitor::checks::checkpoint::{Checkpoint as Snapshot, *};
    }
}

pub mod vantage {
    pub use crate::scheduler::canary::{Canary as Vantage, *};
}
