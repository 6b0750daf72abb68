//! Public items that have left their module. Each module here is re-exported by the one of its name.

pub(crate) mod agent {
    pub use crate::{
        agent::{Hold as Standstill, passive as pushed},
        cluster::Config as ClusterConfig,
        outbound::datacenters::DATACENTER,
    };

    pub mod sweep {
        pub use crate::agent::upkeep::sweep::SWEEP_EVERY;
    }

    pub mod tag_expiry {
        pub use crate::agent::upkeep::tag_expiry::{Config, Pattern, Tier};
    }

    pub mod datacenters {
        pub use crate::outbound::datacenters::Config;
    }
}

pub(crate) mod consul {
    pub use crate::{
        definition::compat::type_word,
        definition::{
            compat::{CheckDefinition, ServiceDefinition},
            *,
        },
    };

    pub mod catalog {
        pub use crate::source::consul::Config;
    }
}

pub(crate) mod runtime {
    pub mod traces {
        pub use crate::outbound::traces::{Config, Tracer, Transport};
    }
}

pub(crate) mod serve {
    pub use crate::compat::view::{grpc, http};
}
