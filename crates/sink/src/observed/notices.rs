//! Finds what one check adds to the notices.

use std::{collections::BTreeSet, time::Duration};

use arcstr::ArcStr;

use rollcall_model::{Outcome, Reason, Status, Validity, clock::Timestamp};
use rollcall_monitor::{
    checks::{Check, discovered},
    notices::{CUT_OFF, Notice, Notices, THROTTLED, Topic},
    state::Stats,
};

/// What the lack of a result means for people.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Silence {
    /// The check needs no notice of its own, or not yet.
    Tolerated,
    /// The check has been without a result for too long.
    Overdue,
}

/// When a certificate expires, and for how long it has been issued.
#[derive(Debug, Clone, Copy)]
struct Term {
    expiry: Timestamp,
    lifetime: Duration,
}

impl Term {
    /// Whether less time is left than this `bound` allows a certificate of its lifetime.
    fn is_within(self, bound: fn(Validity) -> Duration, now: Timestamp) -> bool {
        let start = Timestamp::default();
        self.expiry.since(now) < bound(Validity { start, expiry: start.after(self.lifetime) })
    }
}

/// Adds what one check contributes. `silence` is `None` if it has a result.
pub(super) fn add(
    notices: &mut Notices,
    check: &Check,
    stats: &Stats,
    silence: Option<Silence>,
    now: Timestamp,
) {
    let probe = &check.definition.probe;
    let is_unprobed = stats.probes == stats.inconclusive && probe.pushed().is_none();
    let is_unheard = silence.is_some() || is_unprobed;
    // Most checks add nothing, and their metadata is then not read.
    let adds_nothing = !is_unheard && stats.certificate_expiry.is_none();
    if adds_nothing || discovered::has_stated_verdict(&check.meta) {
        return;
    }
    if is_unheard {
        notices.unheard.insert(check.service.shared());
    }
    if silence == Some(Silence::Overdue) {
        notices.add(&without_result(check));
    }
    // Nobody minds the expiry of a certificate that nobody verifies, such as one that a pod makes for itself.
    if stats.certificate_expiry.is_none() || !probe.minds_expiry() {
        return;
    }
    let expiries = [stats.certificate_expiry, stats.chain_expiry].into_iter().flatten();
    notices.expiries.extend(expiries.map(Timestamp::millis));
    if check.slot.lifetimes().own().is_some() {
        notices.certified.insert(check.service.shared());
    }
    let is_refused = matches!(
        stats.last_outcome,
        Some(Outcome::Failure(Reason::TlsExpired | Reason::TlsUntrusted | Reason::TlsName))
    );
    if is_refused || stats.certificate_expiry <= Some(now) {
        notices.rejected.insert(check.service.shared());
    }
    if let Some(notice) = expiring(check, stats, now) {
        notices.add(&notice);
    }
}

/// Adds one notice for all services that the daemon is cut off from, if there are any.
pub(super) fn add_cut(notices: &mut Notices, services: BTreeSet<ArcStr>) {
    if !services.is_empty() {
        notices.add(&Notice::new(Topic::NoResult(CUT_OFF.into()), services, String::new()));
    }
}

fn without_result(check: &Check) -> Notice {
    let stats = check.slot.read();
    let (reason, example) = match stats.last_outcome {
        Some(Outcome::Inconclusive(reason)) => (reason.as_str(), stats.detail.map(String::from)),
        _ if !stats.stale && super::is_throttled(check, &stats) => {
            (THROTTLED, stats.detail.map(String::from))
        }
        _ => ("", None),
    };
    Notice::new(
        Topic::NoResult(reason.into()),
        [check.service.shared()].into(),
        example.unwrap_or_default(),
    )
}

/// The notice about the certificate of a check or its chain, if one is due. A certificate that has expired fails its
/// check, and is then told as an outage.
pub(crate) fn expiring(check: &Check, stats: &Stats, now: Timestamp) -> Option<Notice> {
    let lifetimes = check.slot.lifetimes();
    let own = Term { expiry: stats.certificate_expiry?, lifetime: lifetimes.own()? };
    let first = match (stats.chain_expiry, lifetimes.chain()) {
        (Some(expiry), Some(lifetime)) if expiry < own.expiry => Term { expiry, lifetime },
        _ => own,
    };
    if first.expiry <= now || stats.status == Status::Maintenance {
        return None;
    }
    // The bounds depend on the lifetime, so the certificate that expires later may be the one that is due.
    let urgent = [first, own].into_iter().find(|term| term.is_within(Validity::urgent_within, now));
    let overdue =
        [first, own].into_iter().find(|term| term.is_within(Validity::overdue_within, now));
    let due = urgent.or(overdue);
    let probe = &check.definition.probe;
    // A `certificate` check may have a bound of its own, so only its warning says whether a notice is due.
    let warns = stats.last_outcome == Some(Outcome::Warning(Reason::TlsExpired));
    let expiry = if warns {
        due.unwrap_or(first).expiry
    } else if probe.judges_expiry() || !probe.minds_expiry() {
        return None;
    } else {
        due?.expiry
    };
    let example = check.target.destination().map(ToString::to_string).unwrap_or_default();
    let notice =
        Notice::new(Topic::Certificate(expiry.millis()), [check.service.shared()].into(), example);
    Some(Notice { is_urgent: urgent.is_some(), is_of_issuer: expiry < own.expiry, ..notice })
}
