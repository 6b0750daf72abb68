//! Follows the names that the resolver fails for, since the last known addresses hide that from the checks.

use std::{collections::HashMap, time::Duration};

use tokio::time::Instant;

use super::names::Question;

/// Failures that span less time are a hiccup, or all that is known until the next probe.
const CONFIRMED_AFTER: Duration = Duration::from_secs(30);

/// How long a name counts at least after its last failure. If no further lookup comes, its check is gone.
const MIN_VALIDITY: Duration = Duration::from_secs(90);

/// Most names that are followed. One is enough to show an outage.
const MAX_NAMES: usize = 256;

/// What is known while lookups fail.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ResolverOutage {
    /// The present moment as long as it is unconfirmed, or concerns only names that have never resolved.
    pub since: Instant,
    /// Since when a name has been left without its last known addresses.
    pub unbridged_since: Option<Instant>,
    /// What a lookup has said.
    pub detail: String,
}

/// The names whose last lookup has failed, without the fault being theirs.
#[derive(Debug, Default)]
pub(super) struct Failing(HashMap<Question, Failures>);

#[derive(Debug)]
struct Failures {
    /// When the first lookup began.
    since: Instant,
    last: Instant,
    /// The longest time between two, which is about the interval of its check.
    pause: Duration,
    text: String,
}

impl Failures {
    fn is_current(&self) -> bool {
        self.last.elapsed() < MIN_VALIDITY.max(self.pause * 3)
    }
}

impl Failing {
    /// Records the failure of a lookup that `began` then.
    pub(super) fn failed(&mut self, question: &Question, began: Instant, text: &str) {
        let (now, text) = (Instant::now(), text.to_owned());
        if let Some(known) = self.0.get_mut(question) {
            let pause = known.pause.max(now - known.last);
            *known = Failures { since: known.since, last: now, pause, text };
            return;
        }
        if self.0.len() >= MAX_NAMES {
            self.0.retain(|_, it| it.is_current());
        }
        if self.0.len() < MAX_NAMES {
            let first = Failures { since: began, last: now, pause: Duration::ZERO, text };
            self.0.insert(question.clone(), first);
        }
    }

    /// Records that the resolver has answered. Names that it has failed for begin anew if that was long ago: they
    /// may not have been asked for since.
    pub(super) fn answered(&mut self, question: &Question) {
        self.0.retain(|other, it| {
            other != question && (other.resolver != question.resolver || it.is_current())
        });
    }

    /// `expiry` gives the end of a name's last known addresses, or `None` if it has had none.
    pub(super) fn outage(
        &self,
        expiry: impl Fn(&Question) -> Option<Instant>,
    ) -> Option<ResolverOutage> {
        let current = || self.0.iter().filter(|(_, it)| it.is_current());
        current().next()?;
        let confirmed = current().filter(|(_, it)| it.last - it.since >= CONFIRMED_AFTER);
        let lost: Vec<_> = confirmed.filter_map(|(name, it)| Some((it, expiry(name)?))).collect();
        let (now, first) =
            (Instant::now(), lost.iter().map(|(it, _)| it).min_by_key(|it| it.since));
        let unbridged = lost.iter().map(|(it, expiry)| it.since.max(*expiry));
        Some(ResolverOutage {
            since: first.map_or(now, |it| it.since),
            unbridged_since: unbridged.filter(|since| *since <= now).min(),
            detail: first.map(|it| format!("A lookup says: {}", it.text)).unwrap_or_default(),
        })
    }
}

#[cfg(test)]
mod tests {
    use tokio::time::sleep;

    use super::*;
    use crate::dial;

    fn question(name: &str) -> Question {
        Question::of(&name.into(), &dial::Spec::default())
    }

    /// Looks up a name in vain, and waits for the next probe.
    async fn fail(failing: &mut Failing, name: &str, interval: u64) {
        failing.failed(&question(name), Instant::now(), "no answer");
        sleep(Duration::from_secs(interval)).await;
    }

    /// For how many seconds it has lasted, and for how many without addresses.
    fn ages(failing: &Failing, expiry: Option<Instant>) -> Option<(u64, Option<u64>)> {
        let ResolverOutage { since, unbridged_since, .. } = failing.outage(|_| expiry)?;
        Some((since.elapsed().as_secs(), unbridged_since.map(|it| it.elapsed().as_secs())))
    }

    #[tokio::test(start_paused = true)]
    async fn it_counts_from_the_first_failure_and_hides_outages_once_the_addresses_expire() {
        let (mut failing, expiry) = (Failing::default(), Instant::now() + Duration::from_secs(600));
        let mut seen = Vec::new();
        for _ in 0..70 {
            fail(&mut failing, "wiki.test", 10).await;
            seen.push(ages(&failing, Some(expiry)).unwrap());
        }
        assert_eq!([seen[2], seen[3], seen[69]], [(0, None), (40, None), (700, Some(100))]);
        assert_eq!(ages(&failing, None), Some((0, None)), "it has never resolved");
        failing.answered(&question("wiki.test"));
        assert_eq!(ages(&failing, Some(expiry)), None);
    }

    #[tokio::test(start_paused = true)]
    async fn one_failure_is_no_outage_and_a_name_that_nobody_asks_for_ends_it() {
        let (mut failing, expiry) = (Failing::default(), Some(Instant::now()));
        fail(&mut failing, "wiki.test", 80).await;
        assert_eq!(ages(&failing, expiry), Some((0, None)));
        sleep(Duration::from_secs(220)).await;
        fail(&mut failing, "wiki.test", 899).await;
        assert_eq!(ages(&failing, expiry), Some((1199, Some(1199))), "its interval is 5 min");
        sleep(Duration::from_secs(2)).await;
        assert_eq!(ages(&failing, expiry), None);
    }
}
