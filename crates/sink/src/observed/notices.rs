//! Finds what one check adds to the notices.

use std::{collections::BTreeSet, time::Duration};

use arcstr::ArcStr;

use rollcall_model::{Outcome, Reason, Status, Validity, clock::Timestamp};
use rollcall_monitor::{
    checks::{Check, discovered},
    notices::{CUT_OFF, Notice, Notices, THROTTLED, Topic},
    state::Stats,
};

/// `is_overdue` is `None` if the check has a result, and otherwise whether it has long been without.
pub(super) fn add(
    notices: &mut Notices,
    (check, stats): (&Check, &Stats),
    is_overdue: Option<bool>,
    now: Timestamp,
) {
    let probe = &check.definition.probe;
    let is_unprobed = stats.probes == stats.inconclusive && probe.pushed().is_none();
    let is_unheard = is_overdue.is_some() || is_unprobed;
    // Most checks add nothing, and their metadata is then not read.
    let adds_nothing = !is_unheard && stats.certificate_expiry.is_none();
    if adds_nothing || discovered::has_stated_verdict(&check.meta) {
        return;
    }
    if is_unheard {
        notices.unheard.insert(check.service.shared());
    }
    if is_overdue == Some(true) {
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
    if let Some(notice) = expiring(check, stats, now) {
        notices.add(&notice);
    }
}

/// Adds one notice for all services that the daemon is cut off from, if there are any.
pub(super) fn add_cut(notices: &mut Notices, services: BTreeSet<ArcStr>) {
    if !services.is_empty() {
        let (topic, example) = (Topic::NoResult(CUT_OFF.into()), String::new());
        notices.add(&Notice::new(topic, services, example));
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

/// One that has expired fails its check, and is then told as an outage.
pub(crate) fn expiring(check: &Check, stats: &Stats, now: Timestamp) -> Option<Notice> {
    let lifetimes = check.slot.lifetimes();
    let own = stats.certificate_expiry.zip(lifetimes.own())?;
    let first = stats.chain_expiry.zip(lifetimes.chain()).filter(|it| it.0 < own.0).unwrap_or(own);
    if first.0 <= now || stats.status == Status::Maintenance {
        return None;
    }
    let within = |bound: fn(Validity) -> Duration| {
        [first, own].into_iter().find(|(expiry, lifetime)| {
            let start = Timestamp::default();
            expiry.since(now) < bound(Validity { start, expiry: start.after(*lifetime) })
        })
    };
    let (urgent, overdue) = (within(Validity::urgent_within), within(Validity::overdue_within));
    // A `certificate` check may have a bound of its own.
    let warns = stats.last_outcome == Some(Outcome::Warning(Reason::TlsExpired));
    let (expiry, _) = if warns || check.definition.probe.judges_expiry() {
        warns.then(|| urgent.or(overdue).unwrap_or(first))?
    } else {
        urgent.or(overdue).filter(|_| check.definition.probe.minds_expiry())?
    };
    let example = check.target.destination().map(ToString::to_string).unwrap_or_default();
    let notice =
        Notice::new(Topic::Certificate(expiry.millis()), [check.service.shared()].into(), example);
    Some(Notice { is_urgent: urgent.is_some(), is_of_issuer: expiry < own.0, ..notice })
}
