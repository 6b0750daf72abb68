//! Decides which observed statuses are published. Pure.
//!
//! ```text
//!                     critical               too many at once, or we doubt ourselves
//!    observed ───────────────────────▶ guard ───────────────────────────────────────▶ held as it was
//!        │                               └──────────────▶ published
//!        │ passing, warning
//!        └───────────────────────▶ damping ───────────▶ published
//!                                        └────────────▶ held critical, as long as it flaps
//! ```
//!
//! The observed status is always the truth and goes directly to metrics, events and alerts. What
//! consumers see in the catalog, by DNS and by gRPC passes through this module. It can only hold
//! back a change of status, never invent one. Every hold is limited: a check is published as
//! critical when it has been critical for [`guard::Config::hold_at_most`] since the daemon last
//! doubted itself, and as recovered when it has been healthy for [`damping::Config::hold_at_most`].
//!
//! No I/O, no clock, no log: times are passed in as durations since a fixed start. Asking twice
//! gives the same answer, so after a failed write the caller can simply ask again.

use std::time::Duration;

use rollcall_model::{
    CheckKey, InstanceId, Publication, Reason, ServiceName, closed_set, duration::Period,
};

use crate::{Verdict, self_health::Confidence};

pub mod damping;
pub mod guard;
pub mod survey;
#[cfg(test)]
mod tests;
mod validate;

use arcstr::ArcStr;
use damping::{Damper, Mark};
use guard::{Guard, Limit, Release, Ruling};
use survey::{Context, Path, Survey};

/// The groups that an instance belongs to.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub struct Groups {
    /// The service; `None` for the node itself, which hosts all instances.
    pub service: Option<ServiceName>,
    /// The zone, if known.
    pub zone: Option<ArcStr>,
}

/// The sizes of the groups that an instance belongs to.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct Crowd {
    /// Number of all instances.
    pub all: usize,
    /// Number of instances of the service.
    pub service: usize,
    /// Number of instances of the service that are published as critical.
    pub service_out: usize,
    /// Number of instances in the zone.
    pub zone: usize,
}

closed_set! {
    /// What the last result of a check is based on.
    Evidence {
        /// A client's report, or the published status of another check: not an observation of this
        /// daemon.
        Word = "word",
        /// A response from the target, so the network path to it works.
        Answer = "answer",
        /// No response, which can also be caused by a fault of this daemon or its network.
        Silence = "silence",
        /// No failure: the last probe succeeded, but there were not enough successes yet.
        Nothing = "nothing",
    }
}

impl Evidence {
    /// The evidence of a verdict whose last probe failed for this reason, or succeeded.
    pub fn of_last(reason: Option<Reason>) -> Self {
        reason.map_or(Self::Nothing, Self::of)
    }

    /// The evidence of a failed probe.
    pub const fn of(reason: Reason) -> Self {
        match reason {
            Reason::ConnectionRefused
            | Reason::ConnectionReset
            | Reason::TlsUntrusted
            | Reason::TlsExpired
            | Reason::TlsName
            | Reason::TlsOther
            | Reason::Protocol
            | Reason::Status
            | Reason::Body
            | Reason::Header
            | Reason::NotServing => Self::Answer,
            Reason::Dns
            | Reason::Unreachable
            | Reason::TimeoutConnect
            | Reason::TimeoutTls
            | Reason::TimeoutResponse
            | Reason::Denied
            | Reason::Internal => Self::Silence,
        }
    }
}

/// A check whose status is to be published.
#[derive(Debug)]
pub struct Input<'a> {
    /// The check.
    pub key: &'a CheckKey,
    /// The groups that its instance belongs to.
    pub place: &'a Groups,
    /// The observed verdict; never unknown.
    pub observed: Verdict,
    /// The currently published verdict.
    pub published: Verdict,
    /// How often it has changed into or out of critical since the last decision.
    pub flips: u32,
    /// What the last result is based on.
    pub evidence: Evidence,
    /// Whether the instance is published as critical for another reason.
    pub is_out: bool,
}

closed_set! {
    /// What holds back a status.
    HeldBy {
        /// The guard: the check is critical, but its previous status stays published.
        Guard = "guard",
        /// Damping: the check has recovered, but stays published as critical.
        Damping = "damping",
    }
}

/// The decision about a check's status.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Decision {
    /// The status to publish.
    pub status: Verdict,
    /// What holds back the observed status, if it differs.
    pub held: Option<HeldBy>,
    /// Events to report, with human-readable descriptions.
    pub told: Vec<(Publication, String)>,
}

/// A status that is held back.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Held {
    /// What holds it back.
    pub by: HeldBy,
    /// The start of the hold.
    pub since: Duration,
    /// The latest end of the hold, if the check's status stays the same.
    pub until: Duration,
    /// The exceeded limit, if the guard holds it.
    pub limit: Option<Limit>,
}

/// The state of a check with regard to publication.
#[derive(Debug, Clone, Copy, PartialEq)]
pub struct Standing {
    /// The current hold, if there is one.
    pub held: Option<Held>,
    /// The check's penalty points for flapping.
    pub penalty: f64,
    /// Whether it is flapping.
    pub is_flapping: bool,
}

/// The numbers of checks that are held or flapping.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct Counts {
    /// Checks held back by the guard.
    pub guarded: usize,
    /// Checks kept critical by damping.
    pub damped: usize,
    /// Flapping checks.
    pub flapping: usize,
}

/// Decides what to publish for all checks of a daemon.
#[derive(Debug)]
pub struct Policy {
    guard: Guard,
    damper: Damper,
}

/// A check that is critical, with what is known about the results of others.
#[derive(Clone, Copy)]
struct Failure<'a> {
    input: &'a Input<'a>,
    context: Context<'a>,
}

impl Policy {
    /// Creates a policy without any history.
    pub fn new(guard: guard::Config, damping: damping::Config) -> Self {
        Self { guard: Guard::new(guard), damper: Damper::new(damping) }
    }

    /// The period within which failures count as simultaneous.
    pub fn window(&self) -> Duration {
        self.guard.config.window.get()
    }

    /// Restores the instances that were published as critical before a restart, and whether any
    /// status was held back. The guard counts them, so that a restart does not make room for more.
    pub fn recall(
        &mut self,
        now: Duration,
        outs: impl IntoIterator<Item = (InstanceId, Groups)>,
        is_holding: bool,
    ) {
        self.guard.recall(now, outs, is_holding);
    }

    /// Restores what was observed of a check before a restart: its state at a moment, and how often it
    /// had changed into or out of critical since the one before. Nothing is reported.
    pub fn relive(&mut self, then: Duration, key: &CheckKey, is_critical: bool, flips: u32) {
        self.damper.observe(then, key, flips, is_critical);
    }

    /// Applies new settings. Existing holds stay until the next decision about them.
    pub fn configure(&mut self, guard: guard::Config, damping: damping::Config) {
        self.guard.config = guard;
        self.damper.config = damping;
    }

    /// Updates the time and the daemon's confidence. Must be called before decisions, and
    /// occasionally without any.
    pub fn begin(&mut self, now: Duration, confidence: Confidence) {
        self.guard.begin(now, confidence);
        self.damper.begin(now);
    }

    /// Decides what to publish for a check. `crowd` is only called when the numbers matter. Nothing
    /// is known about the results of other checks, and a failure is taken to be current.
    pub fn decide(
        &mut self,
        now: Duration,
        input: &Input<'_>,
        crowd: impl FnOnce() -> Crowd,
    ) -> Decision {
        let failed_at = (input.evidence != Evidence::Nothing).then_some(now);
        let context = Context { path: Path::Network, failed_at, survey: &Survey::default };
        self.decide_in(now, input, context, crowd)
    }

    /// Like [`Policy::decide`], with what is known about the results of other checks.
    #[doc(hidden)]
    pub fn decide_in(
        &mut self,
        now: Duration,
        input: &Input<'_>,
        context: Context<'_>,
        crowd: impl FnOnce() -> Crowd,
    ) -> Decision {
        let mut reports = Vec::new();
        let is_critical = input.observed == Verdict::Critical;
        match self.damper.observe(now, input.key, input.flips, is_critical) {
            Some(Mark::Flapping) => {
                let points = self.damper.penalty(input.key, now);
                reports.push((Publication::Flapping, format!("flapping: {points:.0} points")));
            }
            Some(Mark::Steady) => reports.push((Publication::Steady, "stable again".to_owned())),
            None => {}
        }
        let held = if is_critical {
            self.fail(now, Failure { input, context }, crowd, &mut reports)
        } else {
            self.recover(now, input, crowd, &mut reports)
        };
        let status = if held.is_some() { input.published } else { input.observed };
        Decision { status, held, told: reports }
    }

    fn fail(
        &mut self,
        now: Duration,
        Failure { input, context }: Failure<'_>,
        crowd: impl FnOnce() -> Crowd,
        reports: &mut Vec<(Publication, String)>,
    ) -> Option<HeldBy> {
        if self.damper.release(input.key) {
            self.guard.undamped(now, &input.key.instance);
        }
        if input.published == Verdict::Critical {
            self.guard.forget(input.key);
            return None;
        }
        match self.guard.rule(now, input, context, crowd) {
            Ruling::Pass(release) => {
                let release = release.map(|release| (Publication::Released, release_text(release)));
                reports.extend(release);
                None
            }
            Ruling::Hold { limit, is_new } => {
                if is_new {
                    reports.push((Publication::Held, self.hold_text(limit)));
                }
                Some(HeldBy::Guard)
            }
        }
    }

    fn recover(
        &mut self,
        now: Duration,
        input: &Input<'_>,
        crowd: impl FnOnce() -> Crowd,
        reports: &mut Vec<(Publication, String)>,
    ) -> Option<HeldBy> {
        let may_damp = self.damper.config.enabled
            && input.published == Verdict::Critical
            && input.evidence != Evidence::Word
            && self.damper.is_flapping(input.key);
        if may_damp {
            let crowd = crowd();
            if self.guard.lets_damp(input, &crowd) {
                if self.damper.hold(now, input.key) {
                    self.guard.damped(now, input, &crowd);
                    reports.push((Publication::Damped, self.damp_text()));
                }
                return Some(HeldBy::Damping);
            }
        }
        if self.damper.release(input.key) {
            self.guard.undamped(now, &input.key.instance);
            reports
                .push((Publication::Released, "the observed status is published again".to_owned()));
        }
        self.guard.recovered(input);
        None
    }

    fn hold_text(&self, limit: Limit) -> String {
        let config = &self.guard.config;
        let why = match limit {
            Limit::All => format!("more than {} of all instances", config.max_share),
            Limit::Service => format!("more than {} of the service", config.max_service_share),
            Limit::Zone => format!("more than {} of the zone", config.max_service_share),
            Limit::Doubt => {
                return format!(
                    "the daemon doubts itself; previous status kept for at most {}",
                    config.hold_at_most
                );
            }
        };
        format!("{why} at once; previous status kept for at most {}", config.hold_at_most)
    }

    fn damp_text(&self) -> String {
        let at_most = Period::from(self.damper.config.hold_at_most.get());
        format!("kept critical until it is stable, for at most {at_most}")
    }

    /// The checks that need another decision as time passes: those held back and those flapping.
    pub fn pending(&self) -> Vec<CheckKey> {
        self.guard.holds().keys().chain(self.damper.flapping()).cloned().collect()
    }

    /// At most `most` held checks to probe now, because only their next result is missing for a
    /// decision. A check is not named again while the daemon keeps hearing from other instances.
    #[doc(hidden)]
    pub fn overdue(&mut self, now: Duration, most: usize) -> Vec<CheckKey> {
        self.guard.overdue(now, most)
    }

    /// Whether nothing is held back, and nothing is flapping or has been lately.
    pub fn is_idle(&self) -> bool {
        self.guard.holds().is_empty() && self.damper.is_empty()
    }

    /// Whether the guard holds back any status.
    pub fn is_guarding(&self) -> bool {
        !self.guard.holds().is_empty()
    }

    /// The limit because of which the guard holds back a check, if it does.
    pub fn limit(&self, key: &CheckKey) -> Option<Limit> {
        self.guard.holds().get(key).map(|hold| hold.limit)
    }

    /// Forgets a removed check.
    pub fn forget(&mut self, now: Duration, key: &CheckKey) {
        self.guard.forget(key);
        if self.damper.release(key) {
            self.guard.undamped(now, &key.instance);
        }
        self.damper.forget(key);
    }

    /// Stops counting an instance as taken out: another daemon has put it back, or taking it out has
    /// failed.
    #[doc(hidden)]
    pub fn discount(&mut self, instance: &InstanceId) {
        self.guard.discount(instance);
    }

    /// Marks instances as removed. They stop counting when the window has passed.
    pub fn bury(&mut self, is_gone: impl Fn(&InstanceId) -> bool) {
        self.guard.forget_instances(is_gone);
    }

    /// The current state of a check.
    pub fn standing(&self, now: Duration, key: &CheckKey) -> Standing {
        let guarded = self.guard.holds().get(key).map(|hold| Held {
            by: HeldBy::Guard,
            since: hold.since,
            until: self.guard.until(now, hold),
            limit: Some(hold.limit),
        });
        let damped = self.damper.held(key).map(|(since, until)| Held {
            by: HeldBy::Damping,
            since,
            until,
            limit: None,
        });
        Standing {
            held: guarded.or(damped),
            penalty: self.damper.penalty(key, now),
            is_flapping: self.damper.is_flapping(key),
        }
    }

    /// The numbers of checks that are held or flapping.
    pub fn counts(&self) -> Counts {
        Counts {
            guarded: self.guard.holds().len(),
            damped: self.damper.count_held(),
            flapping: self.damper.flapping().count(),
        }
    }
}

fn release_text(release: Release) -> String {
    match release {
        Release::Confirmed => "it keeps failing while the anchors or other instances respond",
        Release::Answered => "it keeps reporting that it is unhealthy",
        Release::Bound => "the maximum hold time has passed",
        Release::Room => "it keeps failing, and no limit applies to it any more",
        Release::Free => "the guard no longer applies to it",
    }
    .to_owned()
}
