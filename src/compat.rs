//! The paths and method names of version 0.1.0, for code outside this crate. An old path is never
//! reused for something else. Old names in a module that kept its path are hidden re-exports there.

#![allow(missing_docs, reason = "the items are documented where they are defined")]

mod forwarders;
mod methods;
pub(crate) mod moved;
pub(crate) mod view;

pub use crate::{
    daemon::config,
    model::{clock, compact, duration, share, spelling},
    monitor::events as event,
    runtime::{build, log as telemetry, tasks},
};

pub mod consul {
    pub use crate::{compat::moved::consul::*, definition::validate_meta as vet_meta};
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
