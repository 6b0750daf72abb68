//! What a daemon knows of the checks that it shares with others, beyond those in its check table.

use std::{collections::BTreeSet, fmt::Debug};

use crate::model::{CheckId, InstanceId, ServiceName, Status};

/// A shared check according to the catalog.
#[derive(Debug, Clone)]
pub(crate) struct SharedCheck {
    pub(crate) instance: InstanceId,
    /// `None` until it has a status.
    pub(crate) check: Option<CheckId>,
    /// What the daemons agree on.
    pub(crate) status: Status,
}

/// The shared checks of a cluster. A daemon that is alone has none.
pub(crate) trait ClusterChecks: Debug + Send + Sync {
    /// Those of a service, whichever daemon owns them.
    fn of_service(&self, service: &ServiceName) -> Vec<SharedCheck>;

    /// Whether the catalog may have changed without this daemon knowing.
    fn is_stale(&self) -> bool;

    /// The services of which one has changed, come or gone since the last call, perhaps without an event.
    fn take_changed(&self) -> BTreeSet<ServiceName>;
}
