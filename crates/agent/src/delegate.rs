//! The seam for whoever publishes some of the checks in the agent's place.

use std::{fmt::Debug, sync::Arc};

use rollcall_model::CheckKey;
use rollcall_monitor::checks::{Check, Registration};
use rollcall_store::row;

use super::{FileDefinitions, publish::holds::Holds};

/// Puts checks into the check table, marks them as shared, and keeps their rows itself.
pub trait Delegate: Debug + Send + Sync {
    /// Takes its instances out of those of a configuration.
    fn take(&self, registrations: &mut Vec<Registration>, files: Arc<FileDefinitions>);

    /// One of its checks has a new result.
    fn notice(&self, key: &CheckKey);

    /// The row that consumers see of one of its checks.
    fn published(&self, check: &Check) -> Option<row::Check>;

    /// What it holds back from them.
    fn holds(&self) -> &Holds;
}
