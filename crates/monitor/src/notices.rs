//! What people should hear of although it is no outage: certificates that are about to expire, checks that stay
//! without a result, services that are slow or warn, and the daemon's `blind_spots`.
//!
//! All checks that see the same certificate share a notice, and so do those that lack a result for the same reason.
//! Each service that is slow or warns has a notice of its own.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use arcstr::ArcStr;
use serde::{Deserialize, Serialize};

mod stored;
mod warnings;

use rollcall_judge::incident::Millis;
use rollcall_model::compact::Pairs;

pub use self::warnings::{Symptom, Warnings};
use super::blind_spots::Cause;

/// Where an agent lists its notices for the hub, among the annotations of its node's Lease.
pub const ANNOTATION: &str = "rollcall.dev/notices";

/// Most bytes of that list.
pub const MAX_SIZE: usize = 6 << 10;

/// The reason in [`Topic::NoResult`] if the daemon is cut off.
pub const CUT_OFF: &str = Cause::CutOff.as_str();

/// The same if the targets answer nothing but 429.
pub const THROTTLED: &str = "throttled";

/// `None` until all checks are known, or there is a blind spot.
pub type Latest = Option<Arc<Notices>>;

/// What a notice is about. It is stored in outboxes, etcd and Leases.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(from = "stored::Topic", into = "stored::Topic")]
pub enum Topic {
    /// The one that expires then.
    Certificate(Millis),
    /// With the name of the `Reason` of their probes or of a blind spot's [`Cause`], or with none if there are no probes.
    NoResult(ArcStr),
    /// This service is slow, or a check of it stays in `warning`.
    Warning(ArcStr),
}

impl Topic {
    /// The service, if it is a [`Self::Warning`].
    pub const fn warned(&self) -> Option<&ArcStr> {
        match self {
            Self::Warning(service) => Some(service),
            Self::Certificate(_) | Self::NoResult(_) => None,
        }
    }

    /// What all notifications about a certificate share, whichever daemon sends them. The shipped rules make the same.
    pub fn certificate_key(&self) -> Option<String> {
        match self {
            Self::Certificate(expiry) => Some(format!("certificate-{}", expiry / 1000)),
            Self::NoResult(_) | Self::Warning(_) => None,
        }
    }

    pub fn is_cut_off(&self) -> bool {
        matches!(self, Self::NoResult(reason) if reason == CUT_OFF)
    }
}

/// Agents and hubs of different releases read each other's: a new field needs a default.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Notice {
    pub topic: Topic,
    pub services: BTreeSet<ArcStr>,
    /// Whether the certificate is in its last days, or the blind spot is a page.
    pub is_urgent: bool,
    /// Whether it is one of the `blind_spots`. It then concerns all services, and names those that lack a result.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_blind_spot: bool,
    /// At a hub, the nodes of the agents that have that blind spot.
    #[serde(skip)]
    pub agents: BTreeSet<ArcStr>,
    /// Whether it is that of an authority, and not the target's own.
    pub is_of_issuer: bool,
    /// An address that presents it, what a probe without a result has said, or a check that is slow or warns.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub example: String,
    /// Present for a [`Topic::Warning`].
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub symptom: Option<Symptom>,
    /// Those of the services that a hub may not know, as an agent reports them.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub labels: BTreeMap<ArcStr, Pairs>,
}

/// The notices at one moment, and what is needed to tell whether an earlier one is over.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Notices {
    pub due: BTreeMap<Topic, Notice>,
    /// The expiries of all certificates that checks have seen last.
    pub expiries: BTreeSet<Millis>,
    /// The services that have presented a certificate since the daemon started.
    pub certified: BTreeSet<ArcStr>,
    /// Those of them whose latest certificate has expired or is rejected.
    pub rejected: BTreeSet<ArcStr>,
    /// The services with a check that has no present result.
    pub unheard: BTreeSet<ArcStr>,
    /// The services whose warning is not due at this moment, but is not known to be over either.
    pub unsettled: BTreeSet<ArcStr>,
    /// The blind spots that may go on, also if they are too young to be due.
    pub lasting: BTreeSet<Cause>,
    /// Whether checks are still unknown, so that it has nothing but blind spots.
    pub is_incomplete: bool,
}

impl Notice {
    /// One that is not urgent.
    pub const fn new(topic: Topic, services: BTreeSet<ArcStr>, example: String) -> Self {
        Self {
            topic,
            services,
            is_urgent: false,
            is_blind_spot: false,
            agents: BTreeSet::new(),
            is_of_issuer: false,
            example,
            symptom: None,
            labels: BTreeMap::new(),
        }
    }
}

impl Notices {
    pub fn add(&mut self, notice: &Notice) {
        let known = self.due.entry(notice.topic.clone()).or_insert_with(|| notice.clone());
        known.services.extend(notice.services.iter().cloned());
        // A Lease has the service of a warning only in its topic.
        known.services.extend(notice.topic.warned().cloned());
        known.labels.extend(notice.labels.clone());
        known.agents.extend(notice.agents.iter().cloned());
        known.is_urgent |= notice.is_urgent;
        known.is_blind_spot |= notice.is_blind_spot;
    }

    /// Whether there is no evidence yet that an earlier notice about these services is over.
    pub fn may_last<'a>(
        &self,
        topic: &Topic,
        mut services: impl Iterator<Item = &'a ArcStr>,
    ) -> bool {
        let cause = Cause::of(topic);
        if cause.is_some_and(|it| self.lasting.contains(&it)) {
            return true;
        }
        match topic {
            // After a cut, the checks have yet to show that they are reached again.
            _ if cause.is_some_and(|it| it != Cause::CutOff) => self.due.contains_key(topic),
            _ if self.is_incomplete => true,
            Topic::Certificate(expiry) => {
                self.due.contains_key(topic)
                    || self.expiries.contains(expiry)
                    || services.any(|it| self.unheard.contains(it) && !self.certified.contains(it))
            }
            Topic::NoResult(_) => services.any(|it| self.unheard.contains(it)),
            Topic::Warning(service) => {
                self.due.contains_key(topic)
                    || self.unsettled.contains(service)
                    || self.unheard.contains(service)
            }
        }
    }
}

/// Those of all agents.
impl<'a> FromIterator<&'a Notice> for Notices {
    fn from_iter<I: IntoIterator<Item = &'a Notice>>(all: I) -> Self {
        let mut notices = Self::default();
        for notice in all {
            notices.add(notice);
        }
        notices
    }
}
