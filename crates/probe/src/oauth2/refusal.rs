//! What a result says about a token, and when a target that refuses it gets a new one.
//!
//! The first refusal gets one at once. After that, a token is kept for as long as the target had been
//! refusing when it was issued, so the pauses double. They count from the issue of the shared token,
//! so a thousand targets that refuse cost as much as one. They are worked out for each target, so
//! that one's success does not shorten another's pause, and one's refusals do not delay another's
//! token.

use std::{
    collections::HashMap,
    hash::{BuildHasher as _, Hash},
    time::Duration,
};

use tokio::time::Instant;

use rollcall_model::Answer;

use super::supply::{Occasion, Token};
use crate::{
    fault::Fault,
    grpc, http,
    trace::{Clue, Trace},
};

/// The shortest time for which the replacement of a refused token is kept, in seconds.
const MIN_PAUSE: u64 = 10;

/// The longest time for which a refused token is kept, in seconds. So long a repaired service may
/// stay critical. That makes 720 tokens in 30 days; Auth0's free plan has 1,000.
const MAX_PAUSE: u64 = 3600;

/// The shortest time for which a token is kept that lacks a scope. Another one helps only once somebody
/// has granted that.
const SCOPE_PAUSE: Duration = Duration::from_secs(300);

/// A target that refuses again sooner than this after it has accepted has a relapse.
const CALM: Duration = Duration::from_secs(180);

/// After more relapses in a row, accepting a token no longer ends the back-off. This is what a load
/// balancer with one bad server looks like, where each new token seems to help.
const MAX_RELAPSES: u8 = 3;

/// Maximum number of targets that a check tells apart. Beyond it all are forgotten, and with them
/// those that are gone; the others return with their next success.
const MAX_TARGETS: usize = 10_000;

/// What a result says about the token that was sent.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Evidence {
    Accepted,
    Refused,
    /// It is valid, but not enough.
    LacksScope,
    /// The target is down or busy.
    None,
}

/// How the targets of one check have taken its tokens.
#[derive(Default)]
pub(super) struct Standings {
    /// Those that have ever accepted one, by their [`Self::key`].
    known: HashMap<u64, Standing>,
    /// All others together, so that instances that come and go do not each begin anew.
    strangers: Standing,
}

#[derive(Default)]
struct Standing {
    /// When the latest back-off began.
    refusing_since: Option<Instant>,
    /// The first acceptance after the latest refusal.
    accepting_since: Option<Instant>,
    relapses: u8,
}

impl Evidence {
    pub(super) fn of(result: &Result<(), Fault>, trace: &Trace) -> Self {
        let Err(fault) = result else { return Self::Accepted };
        if grpc::is_unauthenticated(fault) {
            return Self::Refused;
        }
        // Some servers say it only in the body, which the fault quotes.
        let lacks_scope =
            || trace.clue == Clue::LacksScope || http::names_scope(fault.detail.as_bytes());
        match trace.answer {
            Answer::Http(403) if lacks_scope() => Self::LacksScope,
            Answer::Http(401 | 403 | 301..=303 | 307 | 308) => Self::Refused,
            // It may be a login page, and that may limit how often it is asked.
            Answer::Http(..500) if trace.clue == Clue::Redirected => Self::Refused,
            Answer::Http(429 | 500..) | Answer::None => Self::None,
            Answer::Http(_) | Answer::Grpc(_) => Self::Accepted,
        }
    }
}

impl Standings {
    pub(super) fn key(&self, target: impl Hash) -> u64 {
        self.known.hasher().hash_one(target)
    }

    /// Takes in a result. For a refusal, returns since when the target refuses.
    pub(super) fn observe(
        &mut self,
        key: u64,
        evidence: Evidence,
        now: Instant,
    ) -> Option<Instant> {
        let is_known = self.known.contains_key(&key);
        let standing = self.known.get_mut(&key).unwrap_or(&mut self.strangers);
        match evidence {
            Evidence::Refused | Evidence::LacksScope => return Some(standing.refuse(now)),
            Evidence::None => return None,
            Evidence::Accepted => standing.accepting_since = standing.accepting_since.or(Some(now)),
        }
        if !is_known {
            if self.known.len() >= MAX_TARGETS {
                self.known.clear();
            }
            self.known.insert(key, Standing::default());
        }
        None
    }
}

impl Standing {
    fn refuse(&mut self, now: Instant) -> Instant {
        if let Some(accepted) = self.accepting_since.take() {
            self.relapses = if now - accepted < CALM { self.relapses.saturating_add(1) } else { 0 };
            if self.relapses <= MAX_RELAPSES {
                self.refusing_since = None;
            }
        }
        *self.refusing_since.get_or_insert(now)
    }
}

/// When a token is to be replaced for a target that has been refusing `since` then.
pub(super) fn due(token: &Token, since: Instant, evidence: Evidence) -> Instant {
    let least = match token.occasion {
        _ if evidence == Evidence::LacksScope => SCOPE_PAUSE,
        Occasion::Expiry => Duration::ZERO,
        Occasion::Refusal => Duration::from_secs(MIN_PAUSE),
    };
    let in_vain = token.issued.saturating_duration_since(since);
    token.issued + in_vain.clamp(least, Duration::from_secs(MAX_PAUSE))
}

#[cfg(test)]
mod tests;
