//! Chooses the declared dependency that a failing service follows, so that only the dependency pages.
//!
//! A dependency explains the failure in one of two ways, of which the first takes precedence:
//!
//! - It is out, or has just been: its verdict pages, for dead instances or for errors.
//! - It is not out, but passes on the outage of a dependency of its own.
//!
//! `docs/reference/incidents.md` gives the rules as users see them, under "Dependents".

use arcstr::ArcStr;

use rollcall_model::Millis;

use super::Situation;
use crate::{
    incident::outages::{Outage, margin_of},
    page::timing::{GRACE, TOGETHER},
};

/// A dependency whose outage explains a failure. The least of several is followed, so the fields are in the order of
/// their weight.
#[derive(Debug, PartialEq, Eq, PartialOrd, Ord)]
struct Culprit<'a> {
    has_recovered: bool,
    /// Whether the service would have to change over to it.
    is_new: bool,
    down_since: Millis,
    name: &'a ArcStr,
}

impl<'a> Situation<'a> {
    /// The dependency that explains the failure of a service. There is only one, so that a common dependent does not
    /// join two unrelated outages.
    pub(super) fn dependency_of(&self, service: &ArcStr) -> Option<&'a ArcStr> {
        let passing_on = || {
            let middles =
                self.followable(service).filter(|name| self.passes_on_outage(name, service));
            // The service keeps its dependency if that is among these, and otherwise takes the first.
            middles.min_by_key(|dependency| !self.follows(service, dependency))
        };
        // Errors can show at both ends of a chain before they do in its middle.
        let further_up = || {
            self.sample.suspected.get(service).and(self.followable(service).next())?;
            self.culprit_among(self.sample.upstream_of(service).into_iter(), service)
        };
        self.culprit_among(self.followable(service), service)
            .or_else(passing_on)
            .or_else(further_up)
            .or_else(|| self.dependency_of_past_errors(service))
    }

    /// Whether a service has been failing so far as a follower of this dependency.
    fn follows(&self, service: &ArcStr, dependency: &ArcStr) -> bool {
        self.ongoing_member(service)
            .is_some_and(|member| member.dependency.as_ref() == Some(dependency))
    }

    /// The declared dependencies of a service. There are none if it has gone on failing after the outage of one,
    /// since it is then known to have a fault of its own.
    fn followable(&self, service: &ArcStr) -> impl Iterator<Item = &'a ArcStr> {
        let has_outlasted =
            self.ongoing_member(service).is_some_and(|member| member.outlasted.is_some());
        let declared = if has_outlasted { None } else { self.sample.declared.get(service) };
        declared.into_iter().flatten()
    }

    /// The one of these dependencies that explains the failure of a service by being out, or by having just been.
    fn culprit_among(
        &self,
        dependencies: impl Iterator<Item = &'a ArcStr>,
        service: &ArcStr,
    ) -> Option<&'a ArcStr> {
        let as_culprit = |dependency: &'a ArcStr| {
            let outage = self.outages.get(dependency)?;
            self.outage_explains(outage, dependency, service).then(|| Culprit {
                has_recovered: outage.until.is_some(),
                is_new: !self.follows(service, dependency),
                down_since: outage.since,
                name: dependency,
            })
        };
        dependencies.filter_map(as_culprit).min().map(|culprit| culprit.name)
    }

    /// Whether the outage of a dependency explains the failure of a service.
    fn outage_explains(&self, outage: &Outage, dependency: &ArcStr, service: &ArcStr) -> bool {
        let sample = self.sample;
        let is_followed = self.follows(service, dependency);
        // A few instances that have failed with the dependency do not become news because the others pass.
        let stays = is_followed && !sample.health_of(service).pages();
        let since = self.failing_since(service);
        if outage.unaffected.contains(service) && !stays && !self.may_have_died(dependency, since) {
            return false;
        }
        if !is_followed && self.has_failed_long_before(service, outage, dependency) {
            return false;
        }
        let Some(outage_ended) = outage.until else { return true };

        // The dependency is back. The service gets a grace in the dependency's incident, if there still is one.
        if self.member(dependency).is_none() {
            return false;
        }
        // With errors, the dependency may only have had luck. The grace then lasts while the outage is kept.
        let has_followed = self
            .member(service)
            .is_some_and(|member| member.dependency.as_ref() == Some(dependency));
        if has_followed && sample.suspected.contains_key(service) {
            return true;
        }
        let recovered =
            outage_ended.max(sample.last_failure_of(dependency).unwrap_or(outage_ended));
        let last_failed = since.max(sample.failing[service].last_failed.unwrap_or(since));
        last_failed < recovered + GRACE
    }

    /// Whether a service with errors has not served since about then. That may be bad luck or its end, and dependents fail
    /// before it is known which.
    fn may_have_died(&self, service: &ArcStr, at: Millis) -> bool {
        let health = self.sample.health_of(service);
        let latest = self.sample.failing.get(service).map(|failing| failing.latest);
        health.errors().is_some()
            && health.serving() == 0
            && latest.is_some_and(|latest| latest <= at + TOGETHER)
    }

    /// Whether the failure of a service is too old to be due to the outage of a dependency.
    fn has_failed_long_before(
        &self,
        service: &ArcStr,
        outage: &Outage,
        dependency: &ArcStr,
    ) -> bool {
        // A symptom is only as old as the wait for its cause, unless it has had an incident of its own meanwhile.
        if self.sample.failing[service].is_symptom && self.ongoing_member(service).is_none() {
            return false;
        }
        let since = self.failing_since(service);
        let margin = margin_of(self.sample, dependency).max(margin_of(self.sample, service));
        // An outage may creep from instance to instance, and take a dependent along with the first.
        let began_with_it = self.sample.is_failing(dependency)
            && (since - self.failing_since(dependency)).abs() <= margin;
        since + margin < outage.since && !began_with_it
    }

    /// Whether a dependency is the middle of a chain: it follows an outage without being out, and takes the service
    /// along.
    fn passes_on_outage(&self, dependency: &ArcStr, service: &ArcStr) -> bool {
        let sample = self.sample;
        let Some(middle) = self.member(dependency) else { return false };
        let since = self.failing_since(service);
        // An outage of a few seconds is over before all instances in the middle have been probed. That excuses no
        // lasting failure.
        let began_together = (since - middle.since).abs() <= TOGETHER
            && middle.ended.is_none_or(|ended| since < ended);
        let has_lasted = self.now - sample.failing[service].tipped_at() > TOGETHER;
        if !began_together || has_lasted {
            return false;
        }
        // The middle has followed an outage so far, or begins to in this sample.
        middle.dependency.is_some()
            || (sample.is_failing(dependency)
                && self.culprit_among(self.followable(dependency), dependency).is_some())
    }

    /// The dependency that a service has followed, if only errors are left that have not gone on after its grace. Without
    /// follow-ups, they take minutes to be found over.
    fn dependency_of_past_errors(&self, service: &ArcStr) -> Option<&'a ArcStr> {
        let errors = self.sample.errors_of(service)?;
        let dependency = self.ongoing_member(service)?.dependency.as_ref()?;
        let member = self.member(dependency)?;
        let recovered = member.ended.or(member.tracker.verdict_ended())?;
        (errors.last_failed < recovered + GRACE).then_some(dependency)
    }
}
