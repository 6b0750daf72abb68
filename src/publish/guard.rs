//! The guard against mass removal.
//!
//! The worst failure is not a missed outage, but a healthy fleet published as dead because the
//! observer's own network is down. Therefore only a limited number of instances may be published as
//! critical at once. Failures beyond that are held: the previous status stays published until the
//! failure is confirmed in another way, or until a time limit in any case. The limits apply to the
//! instances published as critical within the window. While anything is held, these instances
//! continue to count after the window has passed; otherwise a lasting failure would empty a service
//! window by window.

use std::{
    cell::LazyCell,
    collections::{BTreeMap, HashMap, hash_map::Entry},
    fmt,
    time::Duration,
};

use arcstr::ArcStr;
use schemars::JsonSchema;
use serde::Deserialize;

use super::{Crowd, Evidence, Place, Sight};
use crate::{
    doubt::Confidence,
    duration::Period,
    model::{CheckKey, InstanceId, ServiceName, closed_set},
    share::Share,
};

mod spread;

use spread::Spread;

/// Services and zones with fewer instances have no limit of their own.
const SMALLEST_CROWD: usize = 3;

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
    /// The maximum share of all instances that may be published as critical at once. One instance
    /// is always allowed.
    pub max_share: Share,
    /// The maximum share of a service, and of a zone, that may be published as critical at once.
    /// Applies to services and zones with at least three instances. An instance's zone is the value
    /// of `zone` or `availability_zone` in its metadata.
    pub max_service_share: Share,
    /// How long a held failure must persist before it is published, provided that one of two
    /// conditions holds during that time. Either most of the configured anchors
    /// (`self_health.anchors`) answer; or the target itself responds with an error (it refuses or
    /// resets connections, or gives an unexpected response) while the daemon does not doubt itself.
    /// The second condition does not apply while more than half of all instances fail, at least five and
    /// across several services, because something between the daemon and the targets may be responding in
    /// their place.
    pub release_after: Period,
    /// The maximum time that a persistent failure is held; after that it is published in any case.
    /// The time starts over whenever the daemon has doubted itself, because its observations until
    /// then were unreliable.
    pub hold_at_most: Period,
    /// Services whose failures are never held and do not count towards the limits.
    pub exempt_services: Vec<String>,
}

impl Default for Config {
    fn default() -> Self {
        Self {
            enabled: true,
            window: Period::from_secs(60),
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
        /// The anchors are reachable, which confirms the failure.
        Confirmed = "confirmed",
        /// The target itself responds with an error.
        Answered = "answered",
        /// The maximum time is over.
        Bound = "bound",
        /// The daemon has not doubted itself for a while, and the limits leave room.
        Room = "room",
        /// Publishing it affects no consumer, or the guard does not apply: the instance is already
        /// published as critical, its client reported the failure, or the guard was turned off for
        /// it.
        Free = "free",
    }
}

/// A failure that is not published yet.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Hold {
    service: Option<ServiceName>,
    pub(super) limit: Limit,
    pub(super) since: Duration,
    /// Since when the target itself has been responding with an error.
    answers_since: Option<Duration>,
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
    place: Place,
    weight: usize,
    /// The instance has recovered, and counts only until the window has passed.
    is_back: bool,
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

/// Since when the daemon has not doubted itself, and since when its observations are confirmed.
#[derive(Debug)]
struct Trust {
    confidence: Confidence,
    clear_since: Option<Duration>,
    confirmed_since: Option<Duration>,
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
            trust: Trust {
                confidence: Confidence::Clear,
                clear_since: Some(Duration::ZERO),
                confirmed_since: None,
            },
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
        outs: impl IntoIterator<Item = (InstanceId, Place)>,
        is_holding: bool,
    ) {
        for (instance, place) in outs {
            if self.is_exempt(&place) {
                continue;
            }
            let out = Out { since: now, place, weight: 1, is_back: false, damped: 0 };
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
                || (is_holding && !out.is_back);
            if !counts {
                tally.change(out, |count| *count -= out.weight);
            }
            counts
        });
        if !self.holds.is_empty() {
            let held = self.holds.iter().map(|(key, hold)| (&key.instance, hold.service.as_ref()));
            let out = self.outs.iter().filter(|(_, out)| !out.is_back);
            let out = out.map(|(instance, out)| (instance, out.place.service.as_ref()));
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
        sight: &Sight<'_>,
        crowd: impl FnOnce() -> Crowd,
    ) -> Ruling {
        if self.lets_by(sight) {
            return Ruling::Pass(self.drop_hold(sight.key, Release::Free));
        }
        // An instance that is already published as critical needs no additional room. If it had
        // recovered, this is a new failure, for which its previous place is still available.
        if let Some(out) = self.outs.get_mut(&sight.key.instance).filter(|out| !out.is_back) {
            out.since = now;
            return Ruling::Pass(self.drop_hold(sight.key, Release::Free));
        }
        let Some(hold) = self.holds.get_mut(sight.key) else {
            let is_doubted = self.trust.confidence == Confidence::Doubtful
                && sight.evidence == Evidence::Silence;
            return self.admit(now, sight, crowd, is_doubted.then_some(Limit::Doubt));
        };
        hold.note(now, sight.evidence);
        let (hold, crowd) = (hold.clone(), LazyCell::new(crowd));
        if let Some(release) = self.due(now, &hold, || *crowd) {
            self.holds.remove(sight.key);
            self.count(now, sight, &crowd);
            return Ruling::Pass(Some(release));
        }
        let after = self.config.release_after.get();
        // A target that has started to recover is not published as critical at this point.
        if sight.evidence == Evidence::Nothing || !self.trust.clear_for(now, hold.since, after) {
            return Ruling::Hold { limit: hold.limit, is_new: false };
        }
        // Instances that have recovered and no longer count may have made room for it.
        self.admit(now, sight, || *crowd, None)
    }

    /// Whether the guard does not apply to a failure.
    fn lets_by(&self, sight: &Sight<'_>) -> bool {
        !self.config.enabled
            || sight.is_out
            || sight.evidence == Evidence::Word
            || self.is_exempt(sight.place)
    }

    /// Whether failures there are never held and do not count.
    fn is_exempt(&self, place: &Place) -> bool {
        let is_named = |service: &ServiceName| {
            self.config.exempt_services.iter().any(|name| name == service.as_str())
        };
        place.service.as_ref().is_some_and(is_named)
    }

    /// Publishes a failure if no limit applies; otherwise holds it.
    fn admit(
        &mut self,
        now: Duration,
        sight: &Sight<'_>,
        crowd: impl FnOnce() -> Crowd,
        limit: Option<Limit>,
    ) -> Ruling {
        let crowd = crowd();
        if let Some(limit) = limit.or_else(|| self.exceeded(sight, &crowd)) {
            let service = sight.place.service.clone();
            let fresh = Hold { service, limit, since: now, answers_since: None };
            let is_new = !self.holds.contains_key(sight.key);
            let held = self.holds.entry(sight.key.clone()).or_insert(fresh);
            held.limit = limit;
            held.note(now, sight.evidence);
            return Ruling::Hold { limit, is_new };
        }
        self.count(now, sight, &crowd);
        Ruling::Pass(self.drop_hold(sight.key, Release::Room))
    }

    /// The limit that publishing this failure would exceed, if any.
    fn exceeded(&self, sight: &Sight<'_>, crowd: &Crowd) -> Option<Limit> {
        let place = sight.place;
        let own = self.outs.get(&sight.key.instance).map_or(0, |out| out.weight);
        let of = |crowd, count: Option<&usize>| {
            let others = count.map_or(0, |count| count.saturating_sub(own));
            crowd >= SMALLEST_CROWD && others + 1 > self.config.max_service_share.of(crowd)
        };
        let service = place.service.as_ref().and_then(|name| self.tally.services.get(name));
        let zone = place.zone.as_ref().and_then(|name| self.tally.zones.get(name));
        if self.tally.all.saturating_sub(own) + weight(place, crowd) > self.most(crowd) {
            Some(Limit::All)
        } else if place.service.is_some() && of(crowd.service, service) {
            Some(Limit::Service)
        } else if place.zone.is_some() && of(crowd.zone, zone) {
            Some(Limit::Zone)
        } else {
            None
        }
    }

    /// The maximum number of instances that may be published as critical at once.
    fn most(&self, crowd: &Crowd) -> usize {
        self.config.max_share.of(crowd.all).max(1)
    }

    fn due(&self, now: Duration, hold: &Hold, crowd: impl FnOnce() -> Crowd) -> Option<Release> {
        let after = self.config.release_after.get();
        let answers = |since| self.trust.clear_for(now, since, after);
        if self.trust.confirmed_for(now, hold.since, after) {
            Some(Release::Confirmed)
        } else if hold.answers_since.is_some_and(answers) && !self.spread.is_wide(&crowd()) {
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

    /// Lets removed instances count only until the window has passed, like recovered ones.
    pub(super) fn bury(&mut self, is_gone: impl Fn(&InstanceId) -> bool) {
        let outs = self.outs.iter_mut().filter(|(id, out)| !out.is_back && is_gone(id));
        for (_, out) in outs {
            out.is_back = true;
            out.damped = 0;
        }
    }

    fn count(&mut self, now: Duration, sight: &Sight<'_>, crowd: &Crowd) {
        let out = Out {
            since: now,
            place: sight.place.clone(),
            weight: weight(sight.place, crowd),
            is_back: false,
            damped: 0,
        };
        self.tally.change(&out, |count| *count += out.weight);
        if let Some(before) = self.outs.insert(sight.key.instance.clone(), out) {
            self.tally.change(&before, |count| *count -= before.weight);
        }
    }

    /// Ends the hold on a recovered check. Its instance counts as recovered too, unless something
    /// else keeps it published as critical.
    pub(super) fn recovered(&mut self, sight: &Sight<'_>) {
        self.holds.remove(sight.key);
        if !sight.is_out
            && let Some(out) = self.outs.get_mut(&sight.key.instance)
        {
            out.is_back = true;
        }
    }

    /// Whether a healthy instance may be kept critical: only within the limit for all instances and
    /// the share of its service, however small the service is, and not while a real failure is held for
    /// lack of room. This never applies to a service's last instance.
    pub(super) fn lets_damp(&self, sight: &Sight<'_>, crowd: &Crowd) -> bool {
        let share = self.config.max_service_share;
        let is_counted = self.outs.contains_key(&sight.key.instance);
        let more = if is_counted { 0 } else { weight(sight.place, crowd) };
        self.holds.is_empty()
            && self.tally.all + more <= self.most(crowd)
            && (sight.place.service.is_none() || crowd.service_out <= share.of(crowd.service))
    }

    /// Counts an instance as critical because one of its healthy checks is kept critical.
    pub(super) fn damped(&mut self, now: Duration, sight: &Sight<'_>, crowd: &Crowd) {
        if !self.outs.contains_key(&sight.key.instance) {
            self.count(now, sight, crowd);
        }
        if let Some(out) = self.outs.get_mut(&sight.key.instance) {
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
fn weight(place: &Place, crowd: &Crowd) -> usize {
    if place.service.is_some() { 1 } else { crowd.all }
}

impl Hold {
    fn note(&mut self, now: Duration, evidence: Evidence) {
        self.answers_since = match evidence {
            Evidence::Silence | Evidence::Nothing => None,
            Evidence::Answer | Evidence::Word => self.answers_since.or(Some(now)),
        };
    }
}

impl Tally {
    fn change(&mut self, out: &Out, by: impl Fn(&mut usize)) {
        by(&mut self.all);
        if let Some(service) = &out.place.service {
            let count = self.services.entry(service.clone()).or_default();
            by(count);
            if *count == 0 {
                self.services.remove(service);
            }
        }
        if let Some(zone) = &out.place.zone {
            let count = self.zones.entry(zone.clone()).or_default();
            by(count);
            if *count == 0 {
                self.zones.remove(zone);
            }
        }
    }
}

impl Trust {
    fn update(&mut self, now: Duration, confidence: Confidence) {
        self.confidence = confidence;
        let since =
            |is_so, before: Option<Duration>| if is_so { before.or(Some(now)) } else { None };
        self.clear_since = since(confidence != Confidence::Doubtful, self.clear_since);
        self.confirmed_since = since(confidence == Confidence::Confirmed, self.confirmed_since);
    }

    fn clear_for(&self, now: Duration, begin: Duration, time: Duration) -> bool {
        self.clear_since.is_some_and(|since| now.saturating_sub(since.max(begin)) >= time)
    }

    fn confirmed_for(&self, now: Duration, begin: Duration, time: Duration) -> bool {
        self.confirmed_since.is_some_and(|since| now.saturating_sub(since.max(begin)) >= time)
    }
}
