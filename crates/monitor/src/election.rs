//! Elections among the daemons of a cluster, for work that only one of them should do.

use std::{fmt::Debug, sync::Arc};

use serde_json::Value;

/// Where a daemon campaigns. One that is alone needs no election.
pub trait Elections: Debug + Send + Sync {
    /// Makes this daemon a candidate for `name`, which has no slash, until the result is dropped.
    fn campaign(&self, name: &str) -> Box<dyn Candidacy>;
}

/// A candidate in one election. The oldest leads, also among those of one daemon.
pub trait Candidacy: Debug + Send + Sync {
    /// Whether to do the work now. It is cheap.
    ///
    /// A daemon that has been unable to tell for some seconds leads, since work that is done twice is
    /// better than none.
    fn leads(&self) -> bool;

    /// Sets the JSON object that the other candidates get while this one leads.
    fn proclaim(&self, value: Value);

    /// What the leader proclaims; `None` if that is this daemon, or none is known.
    fn proclamation(&self) -> Option<Arc<Value>>;
}
