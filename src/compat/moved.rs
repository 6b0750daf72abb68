//! Public items that have left their module. Each module here is re-exported by the one of its name.

pub(crate) mod agent {
    pub use crate::outbound::datacenters::DATACENTER;

    pub mod datacenters {
        pub use crate::outbound::datacenters::Config;
    }
}

pub(crate) mod consul {
    pub use crate::definition::*;

    pub mod catalog {
        pub use crate::source::consul::Config;
    }
}

pub(crate) mod runtime {
    pub mod traces {
        pub use crate::outbound::traces::{Config, Tracer, Transport};
    }
}
