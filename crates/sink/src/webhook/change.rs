//! A change of a check, as it is posted to a webhook.

use std::{fmt, sync::Arc};

use arcstr::ArcStr;
use serde::{Deserialize, Serialize};

use rollcall_model::{CheckKey, ServiceName, Status};
use rollcall_monitor::posts::Pending;

use crate::delivery::Notification;

/// What `to` is for a check that no longer exists.
pub(super) const REMOVED: &str = "removed";

/// A check, by the names that a receiver knows.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(crate) struct Subject {
    pub(super) service: ArcStr,
    pub(super) instance: ArcStr,
    pub(super) check: ArcStr,
}

#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) struct Change {
    #[serde(flatten)]
    pub(super) subject: Subject,
    /// A status, or [`REMOVED`].
    pub(super) to: ArcStr,
    /// Whether other daemons may post about the same check.
    pub(super) is_shared: bool,
    /// The JSON to post; empty once that is done.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub(super) body: String,
    /// Keeps the transition in etcd while it waits here.
    #[serde(skip)]
    pub(super) _pending: Option<Pending>,
}

impl Subject {
    pub(super) fn new(service: &ServiceName, key: &CheckKey) -> Self {
        Self {
            service: service.shared(),
            instance: key.instance.shared(),
            check: key.check.shared(),
        }
    }

    /// `None` only if the file has been edited.
    pub(super) fn parse(&self) -> Option<(ServiceName, CheckKey)> {
        let (instance, check) = (self.instance.parse().ok()?, self.check.parse().ok()?);
        Some((self.service.parse().ok()?, CheckKey { instance, check }))
    }
}

impl Change {
    /// One that the receiver has got.
    pub(super) const fn known(subject: Subject, to: ArcStr, is_shared: bool) -> Self {
        Self { subject, to, is_shared, body: String::new(), _pending: None }
    }
}

impl Notification for Change {
    type Subject = Subject;

    const IS_SUPERSEDED: bool = false;
    const CAPACITY: usize = 10_000;
    const BATCH: usize = 1;

    fn subject(&self) -> Subject {
        self.subject.clone()
    }

    fn is_end(&self) -> bool {
        self.to == Status::Passing.as_str() || self.to == REMOVED
    }

    fn rank(&self) -> u8 {
        0
    }

    fn size(&self) -> usize {
        self.body.len()
    }

    fn is_saved(&self) -> bool {
        true
    }

    fn summary(self: &Arc<Self>) -> Arc<Self> {
        Arc::new(Self::known(self.subject.clone(), self.to.clone(), self.is_shared))
    }
}

impl fmt::Display for Change {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Subject { service, instance, check } = &self.subject;
        write!(f, "{instance}:{check} of {service} is {}", self.to)
    }
}
