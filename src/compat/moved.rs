//! Public items that have left their module. Each module here is re-exported by the one of its name.

pub(crate) mod agent {
    pub use rollcall_cluster::Config as ClusterConfig;
    pub use rollcall_outbound::datacenters::DATACENTER;

    #[doc(hidden)]
    pub use crate::agent::{Hold as Standstill, passive as pushed};

    pub mod sweep {
        pub use rollcall_agent::upkeep::sweep::SWEEP_EVERY;
    }

    pub mod tag_expiry {
        pub use rollcall_agent::upkeep::tag_expiry::{Config, Pattern, Tier};
    }

    pub mod datacenters {
        pub use rollcall_outbound::datacenters::Config;
    }
}

pub(crate) mod consul {
    pub use rollcall_definition::{
        CheckTls, DecodeError, Invalid, InvalidCheck, Kind, Naming, Programs, ServiceAddress,
        Status, Time, Weights, add,
        compat::{CheckDefinition, ServiceDefinition, type_word},
        decode_json, numbered, same_key, sidecar_id, validate_meta,
    };

    pub mod catalog {
        pub use rollcall_source::consul::Config;
    }
}

pub(crate) mod runtime {
    pub mod traces {
        pub use rollcall_outbound::traces::{Config, Tracer, Transport};
    }
}
