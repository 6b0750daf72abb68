//! The failing instances of one service, summed up as they are added.

use std::collections::BTreeMap;

use arcstr::ArcStr;

use rollcall_model::{Millis, Reason};

use super::{
    attributes::{Attributes, narrow},
    failure::{Beginning, Component, Failure},
};
use crate::{
    error_rate::Errors,
    incident::{
        foundation::{Foundation, Reliance, Role},
        place::{Place, Symptom},
        stated::StatedCause,
    },
    service::Counts,
};

/// Most failing instances of a service that are named.
const MAX_INSTANCES: usize = 10;

/// Most bytes of a detail that are kept.
const MAX_DETAIL: usize = 256;

/// Most different components of a service that are counted.
const MAX_COMPONENTS: usize = 32;

/// The failing instances of a service. With intermittent errors there may be none.
#[derive(Debug, Default)]
#[expect(clippy::struct_excessive_bools, reason = "independent facts about a service")]
pub(crate) struct Failing {
    /// How many instances fail.
    pub(crate) count: usize,
    /// How many of them have [`Failure::is_muted`].
    pub(crate) muted: usize,
    /// How many of them have [`Failure::is_left_to_hub`].
    pub(crate) left_to_hub: usize,
    /// How many of them have [`Failure::is_unconfirmed`].
    pub(crate) unconfirmed: usize,
    /// How many of them have [`Failure::is_recovering`].
    pub(crate) recovering: usize,

    /// Each instance has been seen to fail at this moment or later.
    pub(crate) oldest_evidence: Millis,
    /// When the first instance began to fail, or the intermittent errors began if that was earlier.
    pub(crate) first: Beginning,
    /// When the last instance began to fail.
    pub(crate) latest: Millis,
    /// When the last instance failed its first probe, which is a little earlier, if that is known.
    pub(crate) latest_onset: Option<Millis>,
    /// The latest failed probe of any of them.
    pub(crate) last_failed: Option<Millis>,
    /// Whether any of them has [`Failure::is_heartbeat`].
    pub(crate) has_heartbeat: bool,
    /// The latest moment at which any of them was still well.
    pub(crate) last_passed: Option<Millis>,
    /// Whether the last result of any of them says nothing about the failure.
    pub(crate) is_undescribed: bool,

    /// What the service rests on that could explain all these failures.
    pub(crate) rests_on: Vec<Reliance>,
    /// A probe that passes at one of its places from then on clears that place.
    pub(crate) suspects_since: Millis,
    /// Whether it is not known when an instance began to fail, until another daemon has sent its [`Failure::trace`].
    pub(crate) lacks_trace: bool,
    /// Whether any instance has such a trace, so that [`Self::symptom`] is more than a guess.
    pub(crate) has_trace: bool,

    /// The names of the instances that were added first.
    pub(crate) instances: Vec<ArcStr>,
    /// The [`Failure::parts`] of the only failing instance. There are none if several instances fail.
    pub(crate) parts: Vec<ArcStr>,
    /// The [`Failure::detail`] of the instance that was added first.
    pub(crate) detail: String,
    /// The [`Failure::last_report`] of the instance that was added first.
    pub(crate) last_report: Option<Millis>,
    /// The symptom, if all instances have the same.
    pub(crate) symptom: Option<Symptom>,
    /// The reason, if all instances have the same.
    pub(crate) reason: Option<Reason>,
    /// The reason of the instance that was added first.
    pub(crate) first_reason: Option<Reason>,
    /// The attributes that all instances have.
    pub(crate) common: Attributes,
    /// The components that they report as failing, by name.
    pub(crate) components: BTreeMap<String, ReportedComponent>,
    /// The passing instances of the service.
    pub(crate) others: Others,
    /// The targets of the service's checks, by the id of the check.
    pub(crate) checks: BTreeMap<ArcStr, Targets>,

    /// The service's errors, once they count and are not merely suspected.
    pub(crate) errors: Option<Errors>,
    /// Whether there are such errors, and no window mutes them.
    pub(crate) has_audible_errors: bool,
    /// Whether most instances are known to err, so that it does not matter which are critical.
    pub(crate) is_measured: bool,

    /// Present if the cause comes in words, and is not to be made from the fields above.
    pub(crate) stated_cause: Option<StatedCause>,
    /// See [`StatedFailure::may_spread`](crate::incident::StatedFailure::may_spread).
    pub(crate) may_spread: bool,
    /// See [`StatedFailure::dependency_lag`](crate::incident::StatedFailure::dependency_lag).
    pub(crate) dependency_lag: Millis,
    /// See [`StatedFailure::is_symptom`](crate::incident::StatedFailure::is_symptom).
    pub(crate) is_symptom: bool,
}

/// A component that instances of a service report as failing.
#[derive(Debug)]
pub(crate) struct ReportedComponent {
    /// How many instances report it.
    pub(crate) instances: usize,
    /// The [`Component::report`] of the first of them.
    pub(crate) report: String,
}

/// The targets of one check of a failing service.
#[derive(Debug, Default)]
pub(crate) struct Targets {
    pub(crate) counts: Counts,
    /// The earliest [`Failure::stamp`] of the targets that fail.
    pub(crate) stamp: Option<Millis>,
}

/// The passing instances of a failing service, and how they differ from the failing ones.
#[derive(Debug, Default)]
pub(crate) struct Others {
    pub(crate) count: usize,
    /// How many have passed a probe since the first failure. The rest may be about to fail.
    pub(crate) confirmed: usize,
    /// For each attribute, whether any of them has the value that all the failing instances have.
    pub(crate) shares: [bool; super::attributes::KEYS.len()],
    /// The attributes that all of them have.
    pub(crate) common: Attributes,
}

impl Failing {
    /// The places that could explain all these failures.
    pub(crate) fn places(&self) -> impl Iterator<Item = &Place> {
        self.rests_on.iter().filter_map(|reliance| reliance.foundation.place())
    }

    /// Whether the service is a lost node.
    pub(crate) fn is_node(&self) -> bool {
        self.rests_on.iter().any(Reliance::is_own_node)
    }

    /// Whether the service is known to have gone down just after something that it uses.
    pub(crate) fn is_affected(&self) -> bool {
        self.rests_on.iter().any(|reliance| reliance.role.summary().is_some())
    }

    /// When the failure became as wide as it is: its errors began, or else its last instance failed.
    pub(crate) fn tipped_at(&self) -> Millis {
        self.errors.as_ref().map_or(self.latest, |errors| errors.since)
    }

    /// When the service was last seen to fail, if that is known. A heartbeat that is overdue is seen all the time.
    pub(crate) fn last_seen(&self, now: Millis) -> Option<Millis> {
        if self.has_heartbeat { Some(now) } else { self.last_failed }
    }

    /// Whether no probe has shown the service to fail since the daemon started.
    pub(crate) fn is_unconfirmed(&self) -> bool {
        self.unconfirmed == self.count
            && self.errors.as_ref().is_none_or(|errors| !errors.is_recent)
    }

    /// Whether windows mute all that fails of the service.
    pub(crate) const fn is_muted(&self) -> bool {
        self.muted == self.count && !self.has_audible_errors
    }

    /// Keeps the suspected places that can explain the failure of one more instance, which has these `places`. Call it
    /// before [`Self::add`].
    pub(super) fn narrow_suspects(&mut self, places: &[Place], symptom: Symptom, since: Millis) {
        if self.count == 0 {
            let suspicion = |place: &Place| {
                let role = Role::Suspect { threshold: place.threshold(symptom)? };
                Some(Reliance { foundation: Foundation::Place(place.clone()), role })
            };
            self.rests_on = places.iter().filter_map(suspicion).collect();
            self.symptom = Some(symptom);
            self.suspects_since = since;
            return;
        }
        let explains_this =
            |place: &Place| places.contains(place) && place.threshold(symptom).is_some();
        self.rests_on.retain(|reliance| reliance.foundation.place().is_some_and(explains_this));
        if self.symptom != Some(symptom) {
            self.symptom = None;
        }
        self.suspects_since = self.suspects_since.min(since);
    }

    /// Adds a failing instance.
    pub(super) fn add(&mut self, failure: Failure) {
        let beginning = failure.beginning();
        let evidence = failure.since.max(failure.last_failed.unwrap_or(failure.since));
        if self.count == 0 {
            self.first = beginning;
            self.oldest_evidence = evidence;
            self.reason = failure.reason;
            self.first_reason = failure.reason;
            shorten(&failure.detail).clone_into(&mut self.detail);
            self.last_report = failure.last_report;
            self.parts = failure.parts;
        } else {
            self.first = self.first.min(beginning);
            self.oldest_evidence = self.oldest_evidence.min(evidence);
            if self.reason != failure.reason {
                self.reason = None;
            }
            self.parts = Vec::new();
        }
        narrow(&mut self.common, &failure.attributes, self.count);
        self.count += 1;
        self.muted += usize::from(failure.is_muted);
        self.left_to_hub += usize::from(failure.is_left_to_hub);
        self.unconfirmed += usize::from(failure.is_unconfirmed);
        self.recovering += usize::from(failure.is_recovering);
        if failure.since >= self.latest {
            self.latest = failure.since;
            self.latest_onset = failure.first_failed;
        }
        self.last_failed = self.last_failed.max(failure.last_failed);
        self.last_passed = self.last_passed.max(failure.last_passed);
        self.is_undescribed |= failure.is_undescribed;
        self.has_heartbeat |= failure.is_heartbeat;
        if self.instances.len() < MAX_INSTANCES {
            self.instances.push(failure.instance);
        }
        for Component { name, report } in failure.components {
            if self.components.len() < MAX_COMPONENTS || self.components.contains_key(&name) {
                let new = ReportedComponent { instances: 0, report };
                self.components.entry(name).or_insert(new).instances += 1;
            }
        }
    }

    /// Adds the errors of the service. Call it after all failing instances are added.
    pub(super) fn add_errors(&mut self, errors: Errors, is_muted: bool) {
        let beginning = Beginning::at(errors.since);
        self.first = if self.count == 0 { beginning } else { self.first.min(beginning) };
        self.last_failed = self.last_failed.max(Some(errors.last_failed));
        self.has_audible_errors = !is_muted;
        self.errors = Some(errors);
    }

    /// Adds an instance of the service that serves, and has last `passed` then. Call it after all failing ones.
    pub(super) fn add_passing(&mut self, attributes: &Attributes, passed: Millis) {
        let others = &mut self.others;
        narrow(&mut others.common, attributes, others.count);
        others.count += 1;
        others.confirmed += usize::from(passed >= self.first.since);
        for (key, shares) in others.shares.iter_mut().enumerate() {
            *shares |= attributes[key] == self.common[key];
        }
    }
}

/// The beginning of a detail, cut between two characters.
fn shorten(detail: &str) -> &str {
    let end = (0..=MAX_DETAIL.min(detail.len())).rfind(|end| detail.is_char_boundary(*end));
    &detail[..end.unwrap_or(0)]
}
