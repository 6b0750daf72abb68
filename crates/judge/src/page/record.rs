//! A [`Tracker`] as a part of a stored incident.
//!
//! A new field needs a default. During an upgrade, a hub of the last release reads what its successor has written, and would
//! refuse a name that it does not know. So the enums here gain no variant.

use serde::{Deserialize, Serialize};

use rollcall_model::Millis;

use super::{
    Downtime, Hold, Recovery, State, Tracker,
    hold::{Probing, Wait},
};

#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub(super) struct Record {
    page: Phase,
    downtime: Past,
    /// The reason, and when it ends at the latest.
    #[serde(skip_serializing_if = "Option::is_none")]
    hold: Option<(Reason, Option<Millis>)>,
}

#[derive(Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
enum Phase {
    #[default]
    NotDue,
    Delayed,
    /// It waits for any evidence.
    Verifying {
        since: Millis,
        after: Millis,
        #[serde(default)]
        is_repeated: bool,
    },
    Due,
}

#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(default)]
struct Past {
    since: Option<Millis>,
    #[serde(skip_serializing_if = "Option::is_none")]
    seen: Option<Millis>,
    earlier: Millis,
    ended: Option<Millis>,
    page_ended: Option<Millis>,
    #[serde(skip_serializing_if = "Option::is_none")]
    last_error: Option<Millis>,
    #[serde(skip_serializing_if = "Option::is_none")]
    faded: Option<Millis>,
    pages: u32,
    #[serde(rename = "is_confirmed")]
    is_firing: bool,
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    has_relapsed: bool,
}

#[derive(Debug, Clone, Copy, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
enum Reason {
    Muted,
    Recovering,
    Delayed,
    Unconfirmed,
    Verifying,
    LookingAround,
    Dependency,
}

impl From<Hold> for Reason {
    fn from(hold: Hold) -> Self {
        match hold {
            Hold::Muted => Self::Muted,
            Hold::Recovering => Self::Recovering,
            Hold::Delayed => Self::Delayed,
            Hold::Unconfirmed => Self::Unconfirmed,
            Hold::Verifying => Self::Verifying,
            // The next sample finds the reason anew, so a similar one serves for those that have no name here.
            Hold::LookingAround | Hold::Settling | Hold::Agreeing => Self::LookingAround,
            Hold::Dependency => Self::Dependency,
        }
    }
}

impl From<Reason> for Hold {
    fn from(reason: Reason) -> Self {
        match reason {
            Reason::Muted => Self::Muted,
            Reason::Recovering => Self::Recovering,
            Reason::Delayed => Self::Delayed,
            Reason::Unconfirmed => Self::Unconfirmed,
            Reason::Verifying => Self::Verifying,
            Reason::LookingAround => Self::LookingAround,
            Reason::Dependency => Self::Dependency,
        }
    }
}

impl From<Tracker> for Record {
    fn from(tracker: Tracker) -> Self {
        let Tracker { state, downtime, recovery, faded, openings, has_relapsed } = tracker;
        let page = match tracker.wait() {
            Some(Wait { probing: Some(probing), .. }) => Phase::Verifying {
                since: probing.since,
                after: probing.verify_after,
                is_repeated: probing.is_second_round,
            },
            Some(Wait { reason: Hold::Delayed, .. }) => Phase::Delayed,
            None if state == State::Open => Phase::Due,
            Some(_) | None => Phase::NotDue,
        };
        let downtime = Past {
            since: downtime.since,
            seen: downtime.seen,
            earlier: downtime.earlier,
            ended: downtime.ended,
            page_ended: recovery.map(|recovery| recovery.began),
            last_error: recovery.and_then(|recovery| recovery.last_error),
            faded,
            pages: openings,
            is_firing: tracker.page().is_firing(),
            has_relapsed,
        };
        Self { page, downtime, hold: tracker.wait().map(|wait| (wait.reason.into(), wait.until)) }
    }
}

impl From<Record> for Tracker {
    fn from(record: Record) -> Self {
        let past = &record.downtime;
        let recovery = past.page_ended.map(|began| Recovery { began, last_error: past.last_error });
        let state = match record.wait() {
            _ if past.is_firing && record.page == Phase::Due => State::Open,
            relapse if past.is_firing && recovery.is_some() => State::Closing { relapse },
            Some(wait) => State::Held(wait),
            None => State::Quiet,
        };
        let Past { since, seen, earlier, ended, faded, pages, has_relapsed, .. } = *past;
        let downtime = Downtime { since, seen, earlier, ended };
        Self { state, downtime, recovery, faded, openings: pages, has_relapsed }
    }
}

impl Record {
    fn wait(&self) -> Option<Wait> {
        // Not all releases have stored the hold. The phase then implies it.
        let (implied, probing) = match self.page {
            Phase::NotDue => (None, None),
            Phase::Delayed => (Some(Hold::Delayed), None),
            Phase::Verifying { since, after, is_repeated } => {
                let probing = Probing { since, verify_after: after, is_second_round: is_repeated };
                (Some(Hold::Verifying), Some(probing))
            }
            Phase::Due => (Some(Hold::Unconfirmed), None),
        };
        let reason = self.hold.map(|(reason, _)| reason.into()).or(implied)?;
        Some(Wait { reason, until: self.hold.and_then(|(_, until)| until), probing })
    }
}
