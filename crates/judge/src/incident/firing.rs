//! What a page keeps from its opening until it has closed. Alertmanager knows an alert by its labels, so those that are
//! made from this must not change without a reason.

use std::{
    cmp::Reverse,
    collections::{BTreeSet, HashMap},
};

use arcstr::ArcStr;
use serde::{Deserialize, Serialize};

use rollcall_model::Millis;

use super::sample::Failing;
use crate::{
    page::timing::{SCHEDULED_PROBE, has_passed},
    service::State,
};

/// Most services in [`Firing::now_down`].
const MAX_NOW_DOWN: usize = 8;

/// A page that is open or closing. It is stored: a new field needs a default.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Firing {
    /// When the page opened.
    pub since: Millis,
    /// When its outage began. Earlier releases have not stored that.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) began: Option<Millis>,
    /// The id of an incident, which it shares with the pages that are to ring as one.
    pub group: Option<ArcStr>,
    /// The checks that it names.
    pub checks: BTreeSet<ArcStr>,
    /// Whether its service has been down altogether, or may have been unseen.
    pub(crate) was_down: bool,
    /// The services that have gone down after people were told: its own, or those that depend on it.
    pub now_down: BTreeSet<ArcStr>,
}

/// How the daemons that send the same page come to the same [`Firing::group`].
#[derive(Debug, Clone, Default)]
pub enum Agreement {
    /// There is only this daemon.
    #[default]
    Needless,
    /// Each takes the `groups` that others have given to the pages of services. The one that `leads` decides first.
    Needed { groups: HashMap<ArcStr, Option<ArcStr>>, leads: bool },
    /// They cannot hear each other, so new pages get no group.
    Impossible,
}

impl Agreement {
    /// Whether another daemon has opened the page of a service.
    pub(super) fn is_open_elsewhere(&self, service: &str) -> bool {
        matches!(self, Self::Needed { groups, .. } if groups.contains_key(service))
    }

    /// Whether it is for another daemon to decide on the group of a service's page, and none has.
    pub(super) fn is_pending(&self, service: &str) -> bool {
        matches!(self, Self::Needed { leads: false, .. }) && !self.is_open_elsewhere(service)
    }

    /// The group for the page of a service that opens now. `own` is the one that this daemon would give it.
    pub(super) fn group(&self, service: &str, own: Option<ArcStr>) -> Option<ArcStr> {
        match self {
            Self::Needless => own,
            Self::Needed { groups, .. } => groups.get(service).cloned().unwrap_or(own),
            Self::Impossible => None,
        }
    }
}

impl Firing {
    /// When its outage began, which is before the holds and `notify_after`. Neither an older ticket nor a relapse moves it.
    pub fn began(&self) -> Millis {
        self.began.unwrap_or(self.since)
    }

    /// Takes in that a service has just gone down. That is no news until all that the outage has hit has had a probe.
    pub(super) fn note_down(&mut self, service: &ArcStr, now: Millis) {
        if has_passed(self.since, SCHEDULED_PROBE, now) && self.now_down.len() < MAX_NOW_DOWN {
            self.now_down.insert(service.clone());
        }
    }

    /// Names each check that fails at most of its targets. If there is none, the page keeps its checks, or else names
    /// the one that fails most.
    pub(super) fn name_checks(&mut self, failing: &Failing) {
        let majority = failing.checks.iter().filter(|(_, targets)| targets.counts.pages());
        let mut names: BTreeSet<_> = majority.map(|(id, _)| id.clone()).collect();
        // Another name would be another alert for the same outage. So a check that is named stays, unless it has
        // recovered and another stands for the page.
        let has_majority = !names.is_empty();
        for id in &self.checks {
            let Some(targets) = failing.checks.get(id) else { continue };
            let may_fail = targets.counts.sum(&[State::Critical, State::Pending]) > 0;
            if may_fail || !has_majority {
                names.insert(id.clone());
            }
        }
        if names.is_empty()
            && let Some(worst) = worst_check(failing)
        {
            names.insert(worst.clone());
        }
        if !names.is_empty() {
            self.checks = names;
        }
    }
}

/// The check with the intermittent errors for which a service pages, or else the one that fails at most targets. Of
/// equals, that is the one which failed first.
fn worst_check(failing: &Failing) -> Option<&ArcStr> {
    if let Some(errors) = &failing.errors {
        return Some(&errors.check);
    }
    let critical = failing.checks.iter().filter(|(_, targets)| targets.counts.failing() > 0);
    let (id, _) =
        critical.min_by_key(|(_, targets)| (Reverse(targets.counts.failing()), targets.stamp))?;
    Some(id)
}
