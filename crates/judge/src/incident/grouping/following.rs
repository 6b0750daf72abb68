//! Chooses the declared dependency that a failing service follows, so that only the dependency pages.
//!
//! A dependency explains the failure in one of three ways, of which the first takes precedence:
//!
//! - It is down, or has just been.
//! - It is not down, but passes on the outage of a dependency of its own.
//! - It has intermittent errors, and so has the service.
//!
//! A *brown-out* is a time in which a service fails many of its probes, and passes some by luck.
//! `docs/reference/incidents.md` gives the rules as users see them, under "Dependents".

use arcstr::ArcStr;

use rollcall_model::Millis;

use super::Situation;
use crate::{
    error_rate::Errors,
    incident::outages::Outage,
    page::timing::{ERRORS_TOGETHER, GRACE, TOGETHER},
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
        if let Some(dependency) = self.down_dependency_of(service) {
            return Some(dependency);
        }
        let sample = self.sample;
        let passing_on = self
            .followable(service)
            .filter(|dependency| self.passes_on_outage(dependency, service));
        let is_suspected = sample.suspected.contains_key(service);
        let upstream = if is_suspected { sample.upstream_of(service) } else { Vec::new() };
        let erring =
            upstream.into_iter().filter(|dependency| self.explains_errors(dependency, service));
        // The service keeps its dependency if that is among these, and otherwise takes the first.
        passing_on.chain(erring).min_by_key(|dependency| !self.follows(service, dependency))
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

    /// The dependency that explains the failure of a service by being down, or by having just been.
    fn down_dependency_of(&self, service: &ArcStr) -> Option<&'a ArcStr> {
        let as_culprit = |dependency: &'a ArcStr| {
            let outage = self.outages.get(dependency)?;
            self.outage_explains(outage, dependency, service).then(|| Culprit {
                has_recovered: outage.until.is_some(),
                is_new: !self.follows(service, dependency),
                down_since: outage.since,
                name: dependency,
            })
        };
        self.followable(service).filter_map(as_culprit).min().map(|culprit| culprit.name)
    }

    /// Whether the outage of a dependency explains the failure of a service.
    fn outage_explains(&self, outage: &Outage, dependency: &ArcStr, service: &ArcStr) -> bool {
        let sample = self.sample;
        let is_followed = self.follows(service, dependency);
        // A few instances that have failed with the dependency do not become news because the others pass.
        let stays = is_followed && !sample.health_of(service).pages();
        if outage.unaffected.contains(service) && !stays {
            return false;
        }
        let since = self.failing_since(service);
        let has_failed_long_before = since + TOGETHER < outage.since;
        if has_failed_long_before {
            return false;
        }
        let Some(outage_ended) = outage.until else { return true };

        // The dependency is back. The service gets a grace in the dependency's incident, if there still is one.
        if self.member(dependency).is_none() {
            return false;
        }
        // In a brown-out, a probe that passes by luck is no recovery. The grace then lasts while the outage is kept.
        let is_brown_out =
            sample.suspected.contains_key(service) || sample.health_of(dependency).pages();
        if is_followed && is_brown_out {
            return true;
        }
        let recovered =
            outage_ended.max(sample.last_failure_of(dependency).unwrap_or(outage_ended));
        let last_failed = since.max(sample.failing[service].last_failed.unwrap_or(since));
        last_failed < recovered + GRACE
    }

    /// Whether a dependency is the middle of a chain: it follows an outage without being down, and takes the service
    /// along.
    fn passes_on_outage(&self, dependency: &ArcStr, service: &ArcStr) -> bool {
        let sample = self.sample;
        let Some(middle) = self.member(dependency) else { return false };
        let failing = &sample.failing[service];
        let since = self.failing_since(service);

        // An outage of a few seconds is over before all instances in the middle have been probed. That excuses no
        // lasting failure of instances, while mere errors stay excused for as long as the middle fails.
        let began_together = (since - middle.since).abs() <= TOGETHER
            && middle.ended.is_none_or(|ended| since < ended);
        let has_only_errors = failing.count == 0;
        let is_excused =
            (has_only_errors && middle.ended.is_none()) || !failing.has_lasted(self.now);

        // In a brown-out, the middle is down only now and then, and what has followed it goes on doing so.
        let has_followed = self
            .member(service)
            .is_some_and(|member| member.dependency.as_ref() == Some(dependency));
        let is_brown_out = has_followed
            && middle.ended.is_none()
            && sample.suspected.get(dependency).is_some_and(|errors| errors.is_recent);

        let is_taken_along = (began_together && is_excused) || is_brown_out;
        if !is_taken_along {
            return false;
        }
        // The middle has followed an outage so far, or begins to in this sample.
        middle.dependency.is_some()
            || (sample.is_failing(dependency) && self.down_dependency_of(dependency).is_some())
    }

    /// Whether the intermittent errors of a service are those of a dependency, which need not be a direct one.
    fn explains_errors(&self, dependency: &ArcStr, service: &ArcStr) -> bool {
        let sample = self.sample;
        let failing = &sample.failing[service];
        let Some(own) = failing.errors.as_ref().or_else(|| sample.suspected.get(service)) else {
            return false;
        };
        // Errors make an instance critical now and then, but an outage that lasts is news.
        if sample.health_of(service).with_errors(0).pages() && failing.has_lasted(self.now) {
            return false;
        }
        let is_followed = self.follows(service, dependency);
        if let Some(errors) = self.errors_to_blame(dependency) {
            return is_followed || (own.since - errors.since).abs() <= ERRORS_TOGETHER;
        }

        // The dependency has no errors. A service that follows it stays until it fails a probe after the grace, since
        // its own errors take minutes to be found over.
        if !is_followed {
            return false;
        }
        let Some(member) = self.member(dependency) else { return false };
        let recovered = member.ended.or(member.tracker.verdict_ended());
        recovered.is_none_or(|recovered| own.last_failed < recovered + GRACE)
    }

    /// The intermittent errors of a dependency. Suspected ones count if it has just gone down, which errors can cause
    /// for a moment.
    fn errors_to_blame(&self, dependency: &ArcStr) -> Option<&'a Errors> {
        let sample = self.sample;
        if let Some(found) = sample.errors_of(dependency) {
            return Some(found);
        }
        let has_just_gone_down = sample.is_down(dependency)
            && sample.failing.get(dependency).is_some_and(|failing| !failing.has_lasted(self.now));
        if has_just_gone_down { sample.suspected.get(dependency) } else { None }
    }
}
