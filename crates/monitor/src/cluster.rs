//! What a daemon knows of the checks that it shares with others, beyond those in its check table.

use std::{collections::BTreeSet, fmt::Debug, sync::Arc, time::Duration};

use rollcall_model::{CheckId, InstanceId, ServiceName, Status, clock::Timestamp};

use super::posts::Posts;

/// How long a daemon has to confirm the status of a shared check. Without a result by then, the status
/// counts as it is, since an alert must not end for lack of results.
pub const CONFIRMATION: Duration = Duration::from_secs(60);

/// A shared check according to the catalog.
#[derive(Debug, Clone)]
pub struct SharedCheck {
    pub instance: InstanceId,
    /// `None` until it has a status.
    pub check: Option<CheckId>,
    /// What the daemons agree on, unless the instance is in maintenance.
    pub status: Status,
    /// When the status of its row last changed.
    pub since: Timestamp,
}

/// The shared checks of a cluster. A daemon that is alone has none.
pub trait ClusterChecks: Debug + Send + Sync {
    /// Those of a service, whichever daemon owns them.
    fn of_service(&self, service: &ServiceName) -> Vec<SharedCheck>;

    /// Whether another daemon has an instance of its own of a service.
    fn runs_elsewhere(&self, service: &ServiceName) -> bool;

    /// Whether other daemons may have found something that this daemon's catalog does not show.
    fn is_stale(&self) -> bool;

    /// A number that changes with the catalog.
    fn index(&self) -> u64;

    /// The services of which one has changed, come or gone since the last call, perhaps without an event.
    fn take_changed(&self) -> BTreeSet<ServiceName>;

    /// The posts to webhooks that the cluster keeps until they are made.
    fn posts(&self) -> Arc<Posts>;
}
