//! The guard against mass removal.
//!
//! A healthy fleet must not be published as dead because the daemon's own network is down, and a real
//! outage must not be hidden. So a failure is held only while there is reason to think that the fault
//! is the daemon's: many instances fail together, or nothing answers any more. Then only a limited
//! number of them is published as critical, and the rest keep their previous status until the failure
//! is confirmed in another way, or until a time limit in any case.
//!
//! The limits apply to the instances that were published as critical within the window and have not
//! recovered. While anything is held, these instances continue to count after the window has passed;
//! otherwise a lasting failure would empty a service window by window.

// - A missed heartbeat is held only if the API listens beyond loopback.
// - A check of the node counts as all its instances.
// - Any response is an answer, healthy or not, but a refused connection, a program's result and a
//   silent UDP target are none. An answer over loopback vouches only for targets on loopback and
//   for programs, and a heartbeat only for TTL checks.
// - To count, answers must come both before and after a further failure of the held target. If the
//   answering instances are probed less often than every 10 s, that can take two of their
//   intervals.

use std::{
    collections::{BTreeMap, HashMap, hash_map::Entry},
    num::NonZeroU32,
    time::Duration,
};

use arcstr::ArcStr;
use schemars::JsonSchema;
use serde::Deserialize;

use rollcall_model::{
    CheckKey, InstanceId, ServiceName, closed_set, duration::Period, share::Share,
};

use super::{Crowd, Evidence, Groups, Input, survey::Context};
use crate::self_health::Confidence;

mod hold;
mod spread;
mod trust;

use hold::Hold;
use spread::Spread;
use trust::Trust;

/// Services and zones with fewer instances have no limit of their own.
const SMALLEST_CROWD: usize = 3;

/// The default of [`Config::min_failures`].
const MIN_FAILURES: NonZeroU32 = NonZeroU32::new(5).expect("not zero");

/// Limits how many instances may be published as critical at once, so that a failure of this daemon
/// or its network does not take healthy instances out of service. Metrics and alerts are not
/// affected: they always use the observed status.
#[derive(Debug, Clone, PartialEq, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, default)]
pub struct Config {
    /// Whether the guard is active. Without it, every critical status is published immediately.
    pub enabled: bool,
    /// The period within which failures count as simultaneous.
    pub window: Period,
    /// Fewer instances than this that fail together are never held, unless nothing at all answers
    /// any more and at least three addresses are concerned.
    pub min_failures: NonZeroU32,
    /// The maximum share of all instances that may be published as critical at once. One instance
    /// is always allowed.
    pub max_share: Share,
    /// The maximum share of a service, and of a zone, that may be published as critical at once.
    /// Applies to services and zones with at least three instances. An instance's zone is the value
    /// of `zone` or `availability_zone` in its metadata.
    pub max_service_share: Share,
    /// How long a held failure must persist before it is published, provided that one of three
    /// conditions holds during that time: other instances keep answering; most of the anchors
    /// (`self_health.anchors`) answer; or the target itself refuses connections or responds with an
    /// error while the daemon does not doubt itself. Refusals do not count while more than half of
    /// all instances fail, at least five, in several services and on at least three addresses,
    /// because a firewall may be refusing in their place.
    pub release_after: Period,
    /// The maximum time that a persistent failure is held; after that it is published in any case.
    /// The time starts over whenever the daemon has doubted itself, because its observations until
    /// then were unreliable.
    pub hold_at_most: Period,
    /// Services whose failures are never held and do not count towards the limits, by name or by a
    /// pattern such as `batch-*`.
    pub exempt_services: Vec<String>,
}

impl Default for Config {
    fn default() -> Self {
        Self {
            enabled: true,
            window: Period::from_secs(60),
            min_failures: MIN_FAILURES,
            max_share: Share::percent(15),
            max_service_share: Share::percent(50),
            release_after: Period::from_secs(30),
            hold_at_most: Period::from_secs(600),
            exempt_services: Vec::new(),
        }
    }
}

closed_set! {
    /// Why a failure is held.
    Limit {
        /// Too many of all instances are published as critical.
        All = "all",
        /// Too many instances of the service are published as critical.
        Service = "service",
        /// Too many instances in the zone are published as critical.
        Zone = "zone",
        /// The daemon doubts itself and may have caused the failure.
        Doubt = "doubt",
    }
}

closed_set! {
    /// Why a failure is no longer held although it persists.
    Release {
        /// The anchors or other instances answer, which confirms the failure.
        Confirmed = "confirmed",
        /// The target itself responds with an error.
        Answered = "answered",
        /// The maximum time is over.
        Bound = "bound",
        /// No limit applies to it any more.
        Room = "room",
        /// Publishing it affects no consumer, or the guard does not apply: the instance is already
        /// published as critical, its client reported the failure, or the guard was turned off for
        /// it.
        Free = "free",
    }
}

/// The guard's decision about a failure.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Ruling {
    /// Publish the failure. If it was held, with the reason for its release.
    Pass(Option<Release>),
    /// Hold the failure.
    Hold {
        /// The reason.
        limit: Limit,
        /// Whether the failure was not held before.
        is_new: bool,
    },
}

/// An instance that has been published as critical.
#[derive(Debug)]
struct Out {
    since: Duration,
    groups: Groups,
    weight: usize,
    /// The instance has been removed, and counts only until the window has passed.
    is_gone: bool,
    /// The number of its checks that are healthy but kept critical.
    damped: usize,
}

/// Instances that count towards the limits.
#[derive(Debug, Default)]
struct Tally {
    all: usize,
    services: HashMap<ServiceName, usize>,
    zones: HashMap<ArcStr, usize>,
}

#[derive(Debug)]
pub(super) struct Guard {
    pub(super) config: Config,
    trust: Trust,
    outs: HashMap<InstanceId, Out>,
    tally: Tally,
    holds: BTreeMap<CheckKey, Hold>,
    /// How widespread the failures are, updated while any are held.
    spread: Spread,
    /// Until this time, the guard behaves as if failures were held, because some were before a
    /// restart.
    recalled_until: Duration,
}

impl Guard {
    pub(super) fn new(config: Config) -> Self {
        Self {
            config,
            trust: Trust::default(),
            outs: HashMap::new(),
            tally: Tally::default(),
            holds: BTreeMap::new(),
            spread: Spread::default(),
            recalled_until: Duration::ZERO,
        }
    }

    /// Restores the instances published as critical before a restart, as if they had just failed.
    /// If anything was held then, the guard behaves as if it still were, for as long as that may
    /// have lasted.
    pub(super) fn recall(
        &mut self,
        now: Duration,
        outs: impl IntoIterator<Item = (InstanceId, Groups)>,
        is_holding: bool,
    ) {
        for (instance, groups) in outs {
            if self.is_exempt(&groups) {
                continue;
            }
            let out = Out { since: now, groups, weight: 1, is_gone: false, damped: 0 };
            if let Entry::Vacant(entry) = self.outs.entry(instance) {
                self.tally.change(entry.insert(out), |count| *count += 1);
            }
        }
        if is_holding {
            self.recalled_until = now + self.config.hold_at_most.get();
        }
    }

    /// Updates the daemon's confidence, and forgets instances that failed long ago.
    pub(super) fn begin(&mut self, now: Duration, confidence: Confidence) {
        self.trust.update(now, confidence);
        let window = self.config.window.get();
        let is_holding = !self.holds.is_empty() || now < self.recalled_until;
        let tally = &mut self.tally;
        self.outs.retain(|_, out| {
            let counts = now.saturating_sub(out.since) < window
                || out.damped > 0
                || (is_holding && !out.is_gone);
            if !counts {
                tally.change(out, |count| *count -= out.weight);
            }
            counts
        });
        if !self.holds.is_empty() {
            let held = self.holds.iter().map(|(key, hold)| (&key.instance, hold.service.as_ref()));
            let out = self.outs.iter().filter(|(_, out)| !out.is_gone);
            let out = out.map(|(instance, out)| (instance, out.groups.service.as_ref()));
            self.spread.count(now, held.chain(out));
        }
    }

    pub(super) fn holds(&self) -> &BTreeMap<CheckKey, Hold> {
        &self.holds
    }

    /// Decides about a failure that is not published yet.
    pub(super) fn rule(
        &mut self,
        now: Duration,
        input: &Input<'_>,
        context: Context<'_>,
        crowd: impl FnOnce() -> Crowd,
    ) -> Ruling {
        if self.lets_by(input) {
            return Ruling::Pass(self.drop_hold(input.key, Release::Free));
        }
        // An instance that is already published as critical needs no additional room.
        if let Some(out) = self.outs.get_mut(&input.key.instance).filter(|out| !out.is_gone) {
            out.since = now;
            return Ruling::Pass(self.drop_hold(input.key, Release::Free));
        }
        let crowd = crowd();
        let limit = self.limit(input, context, &crowd);
        let Some(mut hold) = self.holds.remove(input.key) else {
            let Some(limit) = limit else {
                self.count(now, input, &crowd);
                return Ruling::Pass(None);
            };
            let mut hold = Hold::new(now, input.place.service.clone(), limit);
            hold.note(now, input.evidence);
            self.holds.insert(input.key.clone(), hold);
            return Ruling::Hold { limit, is_new: true };
        };
        let survey = (context.survey)();
        hold.hear(now, survey.response(context.path), context.failed_at);
        hold.note(now, input.evidence);
        hold.note_spread(now, self.spread.is_wide(&crowd) && survey.spans_addresses());
        let fits = hold.fits(now, limit, context.failed_at).then_some(Release::Room);
        if let Some(release) = self.due(now, &hold, context.failed_at).or(fits) {
            self.count(now, input, &crowd);
            return Ruling::Pass(Some(release));
        }
        let limit = hold.limit;
        self.holds.insert(input.key.clone(), hold);
        Ruling::Hold { limit, is_new: false }
    }

    /// At most `most` held checks to probe now, because only their next result is missing for a
    /// decision.
    pub(super) fn overdue(&mut self, now: Duration, most: usize) -> Vec<CheckKey> {
        let after = self.config.release_after.get();
        let holds = self.holds.iter_mut();
        let asking = holds.filter_map(|(key, hold)| hold.asks_for_probe(now, after).then_some(key));
        asking.take(most).cloned().collect()
    }

    /// Whether the guard does not apply to a failure.
    fn lets_by(&self, input: &Input<'_>) -> bool {
        !self.config.enabled
            || input.is_out
            || input.evidence == Evidence::Word
            || self.is_exempt(input.place)
    }

    /// Whether failures there are never held and do not count.
    fn is_exempt(&self, groups: &Groups) -> bool {
        let is_named = |service: &ServiceName| {
            rollcall_model::pattern::any_matches(&self.config.exempt_services, service.as_str())
        };
        groups.service.as_ref().is_some_and(is_named)
    }

    /// The reason to hold a failure, if there is one.
    fn limit(&self, input: &Input<'_>, context: Context<'_>, crowd: &Crowd) -> Option<Limit> {
        let is_silent = input.evidence == Evidence::Silence;
        let is_unreliable = is_silent && self.trust.confidence == Confidence::Doubtful;
        let limit =
            is_unreliable.then_some(Limit::Doubt).or_else(|| self.exceeded(input, crowd))?;
        (self.are_many(input, crowd) || (context.survey)().is_cut_off()).then_some(limit)
    }

    /// Whether at least `min_failures` instances fail together, this one included.
    fn are_many(&self, input: &Input<'_>, crowd: &Crowd) -> bool {
        let least = usize::try_from(self.config.min_failures.get()).unwrap_or(usize::MAX);
        let own = &input.key.instance;
        // The checks of an instance are adjacent.
        let mut previous = None;
        let held = self.holds.keys().map(|key| &key.instance);
        let held =
            held.filter(|id| previous.replace(*id) != Some(*id) && !self.outs.contains_key(*id));
        let out = self.outs.iter().filter(|(id, out)| out.damped == 0 && *id != own);
        let others = held.filter(|id| *id != own).map(|_| 1).chain(out.map(|(_, out)| out.weight));
        weight(input.place, crowd) + others.take(least).sum::<usize>() >= least
    }

    /// The limit that publishing this failure would exceed, if any.
    fn exceeded(&self, input: &Input<'_>, crowd: &Crowd) -> Option<Limit> {
        let groups = input.place;
        let own = self.outs.get(&input.key.instance).map_or(0, |out| out.weight);
        let of = |crowd, count: Option<&usize>| {
            let others = count.map_or(0, |count| count.saturating_sub(own));
            crowd >= SMALLEST_CROWD && others + 1 > self.config.max_service_share.of(crowd)
        };
        let service = groups.service.as_ref().and_then(|name| self.tally.services.get(name));
        let zone = groups.zone.as_ref().and_then(|name| self.tally.zones.get(name));
        if self.tally.all.saturating_sub(own) + weight(groups, crowd) > self.most(crowd) {
            Some(Limit::All)
        } else if groups.service.is_some() && of(crowd.service, service) {
            Some(Limit::Service)
        } else if groups.zone.is_some() && of(crowd.zone, zone) {
            Some(Limit::Zone)
        } else {
            None
        }
    }

    /// The maximum number of instances that may be published as critical at once.
    fn most(&self, crowd: &Crowd) -> usize {
        self.config.max_share.of(crowd.all).max(1)
    }

    /// Why a held failure is to be published beyond the limits, if it is.
    fn due(&self, now: Duration, hold: &Hold, failed_at: Option<Duration>) -> Option<Release> {
        let after = self.config.release_after.get();
        let answers = |since| self.trust.clear_for(now, since, after);
        let is_own = hold.wide_at.is_none_or(|wide| failed_at.is_some_and(|failed| failed > wide));
        if self.trust.confirmed_for(now, hold.since, after) || hold.is_witnessed(now, after) {
            Some(Release::Confirmed)
        } else if hold.answers_since.is_some_and(answers) && is_own {
            Some(Release::Answered)
        } else if self.trust.clear_for(now, hold.since, self.config.hold_at_most.get()) {
            Some(Release::Bound)
        } else {
            None
        }
    }

    /// The latest end of a hold, assuming that the daemon does not doubt itself from now on.
    pub(super) fn until(&self, now: Duration, hold: &Hold) -> Duration {
        let trusted = self.trust.clear_since.unwrap_or(now);
        hold.since.max(trusted) + self.config.hold_at_most.get()
    }

    /// Lets removed instances count only until the window has passed.
    pub(super) fn forget_instances(&mut self, is_gone: impl Fn(&InstanceId) -> bool) {
        let outs = self.outs.iter_mut().filter(|(id, out)| !out.is_gone && is_gone(id));
        for (_, out) in outs {
            out.is_gone = true;
            out.damped = 0;
        }
    }

    fn count(&mut self, now: Duration, input: &Input<'_>, crowd: &Crowd) {
        let out = Out {
            since: now,
            groups: input.place.clone(),
            weight: weight(input.place, crowd),
            is_gone: false,
            damped: 0,
        };
        self.tally.change(&out, |count| *count += out.weight);
        if let Some(before) = self.outs.insert(input.key.instance.clone(), out) {
            self.tally.change(&before, |count| *count -= before.weight);
        }
    }

    /// Ends the hold on a recovered check. Its instance stops counting, unless something
    /// else keeps it published as critical.
    pub(super) fn recovered(&mut self, input: &Input<'_>) {
        self.holds.remove(input.key);
        if !input.is_out {
            self.discount(&input.key.instance);
        }
    }

    pub(super) fn discount(&mut self, instance: &InstanceId) {
        if let Some(out) = self.outs.remove(instance) {
            self.tally.change(&out, |count| *count -= out.weight);
        }
    }

    /// Whether a healthy instance may be kept critical: only within the limit for all instances and
    /// the share of its service, however small the service is, and not while a real failure is held for
    /// lack of room. This never applies to a service's last instance.
    pub(super) fn lets_damp(&self, input: &Input<'_>, crowd: &Crowd) -> bool {
        let share = self.config.max_service_share;
        let is_counted = self.outs.contains_key(&input.key.instance);
        let more = if is_counted { 0 } else { weight(input.place, crowd) };
        self.holds.is_empty()
            && self.tally.all + more <= self.most(crowd)
            && (input.place.service.is_none() || crowd.service_out <= share.of(crowd.service))
    }

    /// Counts an instance as critical because one of its healthy checks is kept critical.
    pub(super) fn damped(&mut self, now: Duration, input: &Input<'_>, crowd: &Crowd) {
        if !self.outs.contains_key(&input.key.instance) {
            self.count(now, input, crowd);
        }
        if let Some(out) = self.outs.get_mut(&input.key.instance) {
            out.damped += 1;
        }
    }

    /// Records that a check of the instance is no longer kept critical.
    pub(super) fn undamped(&mut self, now: Duration, instance: &InstanceId) {
        if let Some(out) = self.outs.get_mut(instance) {
            out.damped = out.damped.saturating_sub(1);
            out.since = now;
        }
    }

    /// Forgets a removed check.
    pub(super) fn forget(&mut self, key: &CheckKey) {
        self.holds.remove(key);
    }

    fn drop_hold(&mut self, key: &CheckKey, release: Release) -> Option<Release> {
        self.holds.remove(key).map(|_| release)
    }
}

/// The number of instances that a failure affects: a check of the node itself affects all of them.
fn weight(groups: &Groups, crowd: &Crowd) -> usize {
    if groups.service.is_some() { 1 } else { crowd.all }
}

impl Tally {
    fn change(&mut self, out: &Out, by: impl Fn(&mut usize)) {
        by(&mut self.all);
        if let Some(service) = &out.groups.service {
            let count = self.services.entry(service.clone()).or_default();
            by(count);
            if *count == 0 {
                self.services.remove(service);
            }
        }
        if let Some(zone) = &out.groups.zone {
            let count = self.zones.entry(zone.clone()).or_default();
            by(count);
            if *count == 0 {
                self.zones.remove(zone);
            }
        }
    }
}
